"""Tests KIP-848 consumer groups with librdkafka and Apache Kafka's Java consumer, while members and brokers are killed."""

from __future__ import annotations

import itertools
import select
import time
from collections import Counter
from collections.abc import Callable, Iterator, Sequence

import pytest
from confluent_kafka import Consumer, Producer, TopicPartition
from confluent_kafka.admin import AdminClient

from raftkafka.cluster.waiting import TIMEOUT_S, wait_until
from raftkafka.coordinator.partitions import partition_for
from raftkafka.group.coordinator import OFFSETS_TOPIC
from raftkafka.tools.librdkafka.clients import retry_offset_fetch
from tests.cluster.real_cluster import RealCluster
from tests.java import apache_kafka

pytestmark = pytest.mark.cluster

PARTITIONS = 6
QUICK = {"group.consumer.min.session.timeout.ms": "1000", "group.consumer.session.timeout.ms": "6000"}
Start = Callable[..., RealCluster]


class Readers:
    """A topic with a continuous producer, and the consumers of one group, which are polled in turn."""

    def __init__(self, cluster: RealCluster, group: str = "readers") -> None:
        self.cluster, self.group, self.topic = cluster, group, f"{group}-topic"
        cluster.create_topic(self.topic, partitions=PARTITIONS, replicas=min(3, len(cluster.node_ids)))
        self.producer = Producer({"bootstrap.servers": cluster.bootstrap, "acks": "all", "enable.idempotence": True, "linger.ms": 5})
        self.numbers = itertools.count()
        self.written = 0
        self.read: Counter[int] = Counter()
        self.consumers: list[Consumer] = []

    def start(self, protocol: str = "consumer", **settings: object) -> Consumer:
        consumer = Consumer(
            {
                "bootstrap.servers": self.cluster.bootstrap,
                "group.id": self.group,
                "group.protocol": protocol,
                "auto.offset.reset": "earliest",
                "auto.commit.interval.ms": 200,
                **settings,
            }
        )
        consumer.subscribe([self.topic])
        self.consumers.append(consumer)
        return consumer

    def stop(self, consumer: Consumer) -> None:
        self.consumers.remove(consumer)
        consumer.close()

    def close(self) -> None:
        for consumer in list(self.consumers):
            self.stop(consumer)

    def run_for(self, seconds: float) -> None:
        """Produces records and polls every consumer for this many seconds."""
        until = time.monotonic() + seconds
        while time.monotonic() < until:
            number = next(self.numbers)
            self.producer.produce(self.topic, str(number), partition=number % PARTITIONS)
            self.written += 1
            self.producer.poll(0)
            self._poll()

    def _poll(self) -> None:
        for consumer in self.consumers:
            for message in consumer.consume(100, timeout=0.005):
                if (error := message.error()) is None:
                    self.read[int(message.value() or b"")] += 1
                else:
                    assert retry_offset_fetch(consumer, error), error

    def wait_for(self, *shares: int) -> None:
        """Waits until the consumers' assignments have these sizes, in any order."""

        def shared() -> Sequence[int] | None:
            self.run_for(0.1)
            now = sorted(len(consumer.assignment()) for consumer in self.consumers)
            return now if now == sorted(shares) else None

        wait_until(shared, what=f"shares of {shares}")

    def read_all(self, others: frozenset[int] = frozenset()) -> None:
        """Waits until every produced record has been consumed. `others` holds the records that external consumers have read."""
        assert self.producer.flush(TIMEOUT_S) == 0

        def all_read() -> bool:
            self._poll()
            return len(self.read.keys() | others) == self.written

        wait_until(all_read, what="every record read")

    def wait_for_commits(self) -> None:
        """Waits until the group has committed the end offset of each partition. Auto-commit runs on a timer, so it lags
        behind consumption.
        """
        ends = Counter(number % PARTITIONS for number in range(self.written))

        def all_committed() -> bool:
            self._poll()
            committed = self.consumers[0].committed([TopicPartition(self.topic, each) for each in ends], timeout=TIMEOUT_S)
            return {each.partition: each.offset for each in committed} == ends

        wait_until(all_committed, what=f"commits of {dict(ends)}")


ReadersOf = Callable[[RealCluster], Readers]


@pytest.fixture
def readers_of() -> Iterator[ReadersOf]:
    """A function that makes `Readers`; their consumers are closed also when the test fails."""
    made: list[Readers] = []

    def make(cluster: RealCluster) -> Readers:
        made.append(Readers(cluster))
        return made[-1]

    yield make
    for readers in made:
        readers.close()


def test_group_rebalances_across_a_coordinator_failure(own_cluster: Start, readers_of: ReadersOf) -> None:
    cluster = own_cluster(settings=QUICK)
    readers = readers_of(cluster)
    first = readers.start()
    readers.wait_for(6)
    readers.start()
    readers.wait_for(3, 3)
    cluster.kill(cluster.leader_of(OFFSETS_TOPIC, partition_for(readers.group, 5)))
    readers.run_for(1)
    readers.start()
    readers.wait_for(2, 2, 2)
    readers.stop(first)
    readers.wait_for(3, 3)
    readers.read_all()
    readers.wait_for_commits()


@pytest.mark.java
@pytest.mark.parametrize("protocol", ["consumer", "classic"])
def test_partitions_of_a_killed_java_consumer_are_reassigned(own_cluster: Start, readers_of: ReadersOf, protocol: str) -> None:
    """The group coordinator is killed first."""
    cluster = own_cluster(settings=QUICK)
    readers = readers_of(cluster)
    session = {"session.timeout.ms": 6000} if protocol == "classic" else {}
    readers.start(protocol, **session)
    readers.wait_for(6)
    arguments = ["--bootstrap-server", readers.cluster.bootstrap, "--topic", readers.topic, "--group", readers.group]
    for name, value in {"group.protocol": protocol, **session}.items():
        arguments += ["--command-property", f"{name}={value}"]
    java = apache_kafka.start_tool("kafka-console-consumer", *arguments)

    def has_printed() -> bool:
        readers.run_for(0.1)
        readable, _, _ = select.select([java.stdout], [], [], 0)
        return bool(readable)

    try:
        readers.wait_for(3)
        wait_until(has_printed, what="the Java consumer's first record")
        cluster.kill(cluster.leader_of(OFFSETS_TOPIC, partition_for(readers.group, 5)))
        readers.run_for(2)
        readers.wait_for(3)
    finally:
        java.kill()
    printed = frozenset(int(line) for line in java.communicate()[0].split())
    assert printed, "the Java consumer has read nothing"
    readers.wait_for(6)
    readers.read_all(printed)


@pytest.mark.parametrize("strategy", ["range", "cooperative-sticky"])
@pytest.mark.long
def test_group_migrates_between_protocols_under_load(own_cluster: Start, readers_of: ReadersOf, strategy: str) -> None:
    """No record is skipped or consumed twice, because each member commits its offsets before it gives up a partition."""
    readers = readers_of(own_cluster(node_count=1, settings={"group.initial.rebalance.delay.ms": "0"}))
    admin = AdminClient({"bootstrap.servers": readers.cluster.bootstrap})

    def kind() -> str:
        return str(admin.list_consumer_groups().result(TIMEOUT_S).valid[0].type.name)

    def is_stable() -> bool:
        readers.run_for(0.2)
        return str(admin.list_consumer_groups().result(TIMEOUT_S).valid[0].state.name) == "STABLE"

    def settle() -> None:
        """Waits until each partition's owner reads it. The sizes of the assignments alone may be those from before the last change."""
        readers.wait_for(2, 2, 2)
        count = readers.written + PARTITIONS  # The partitions get their records in turn.
        while readers.written < count:
            readers.run_for(0.05)
        readers.read_all()

    settings = {"partition.assignment.strategy": strategy}
    old = [readers.start("classic", **settings) for _ in range(3)]
    readers.wait_for(2, 2, 2)
    assert kind() == "CLASSIC"
    settle()
    first = readers.written  # records consumed while the classic group was still forming are not checked
    new = []
    for member in old:
        readers.stop(member)
        new.append(readers.start())
        settle()
    assert kind() == "CONSUMER"
    for member in new:
        wait_until(is_stable, what="all members are at the group epoch")  # a downgrade fences the others
        readers.stop(member)
        readers.start("classic", **settings)
        settle()

    def is_classic() -> bool:
        readers.run_for(0.2)
        return kind() == "CLASSIC"

    wait_until(is_classic, what="a classic group")
    readers.wait_for(2, 2, 2)
    readers.read_all()
    assert [number for number, times in readers.read.items() if times > 1 and number >= first] == []
