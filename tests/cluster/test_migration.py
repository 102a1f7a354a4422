"""Follows docs/operate/moving-on.md: MirrorMaker copies topics to and from Apache Kafka while clients are running."""

from __future__ import annotations

import re
import subprocess
import threading
from collections.abc import Iterator
from pathlib import Path

import pytest
from confluent_kafka import Consumer, KafkaException, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, ConfigResource, NewTopic

from raftkafka.cluster import systems
from raftkafka.cluster.bench.measures import start_and_wait
from raftkafka.cluster.layout import ClusterError
from raftkafka.cluster.waiting import TIMEOUT_S, wait_until
from raftkafka.testing import Cluster
from raftkafka.tools.librdkafka.clients import records_of
from tests.java.apache_kafka import java_command, kafka_home

pytestmark = [pytest.mark.slow, pytest.mark.cluster, pytest.mark.java]

PAGE = Path(__file__).parents[2] / "docs" / "operate" / "moving-on.md"
PARTITIONS = 2
SETTINGS = {"retention.ms": "86400000", "cleanup.policy": "compact,delete"}
GROUP = "billing"
JVM = ("-Xmx512m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1")
ONE_NODE = "".join(
    f"{key}replication.factor = 1\n"
    for key in (
        "",
        "offset-syncs.topic.",
        "checkpoints.topic.",
        "heartbeats.topic.",
        "offset.storage.",
        "status.storage.",
        "config.storage.",
    )
)
QUICK = "offset.flush.interval.ms = 1000\n"
"""A busy MirrorMaker postpones the translation of the last offset until its next flush, which by default comes after a minute."""
NO_PLUGIN_SCAN = "plugin.discovery = service_load\n"
"""By default, each of MirrorMaker's two workers scans all jars for plugins, which takes most of a minute on a busy machine."""


@pytest.fixture
def apache_kafka(tmp_path: Path) -> Iterator[str]:
    """Starts one Apache Kafka broker and yields its bootstrap servers."""
    kafka_home()
    system = systems.apache_kafka(tmp_path / "kafka", 1, lambda *_: {"offsets.topic.num.partitions": 3}, jvm_flags=JVM)
    try:
        start_and_wait(system)
        yield system.bootstrap
    finally:
        system.close()


@pytest.fixture
def ours() -> Iterator[str]:
    with Cluster(nodes=1) as cluster:
        yield cluster.bootstrap


class Application:
    """An application that produces numbers to a topic and consumes them in a group, until it is stopped. `read` holds the
    consumed numbers.
    """

    def __init__(self, bootstrap: str, topic: str) -> None:
        self.topic = topic
        self.sent = 0
        self.read: list[int] = []
        self._bootstrap = bootstrap
        self._stop = threading.Event()
        self._thread = threading.Thread(target=self._work, daemon=True)
        self._thread.start()

    def stop(self) -> None:
        self._stop.set()
        self._thread.join(TIMEOUT_S)

    def consume_rest(self, consumer: Consumer) -> bool:
        """Consumes and commits the available records. Returns whether all records have been consumed."""
        if read := numbers_of(consumer):
            self.read += read
            consumer.commit(asynchronous=False)
        return len(self.read) >= self.sent

    def produce_more(self, count: int) -> None:
        producer = Producer({"bootstrap.servers": self._bootstrap, "enable.idempotence": True, "log_level": 0})
        for _ in range(count):
            self._produce(producer)
        assert producer.flush(TIMEOUT_S) == 0

    def _produce(self, producer: Producer) -> None:
        producer.produce(self.topic, key=str(self.sent), value=str(self.sent), partition=self.sent % PARTITIONS)
        self.sent += 1

    def _work(self) -> None:
        producer = Producer({"bootstrap.servers": self._bootstrap, "enable.idempotence": True, "log_level": 0})
        consumer = consumer_of(self._bootstrap, GROUP)
        consumer.subscribe([self.topic])
        while not self._stop.wait(0.01):
            self._produce(producer)
            self.consume_rest(consumer)
        assert producer.flush(TIMEOUT_S) == 0
        # MirrorMaker translates an offset exactly only at the end of the log.
        wait_until(lambda: self.consume_rest(consumer), what="the consumer to catch up")
        consumer.close()


def consumer_of(bootstrap: str, group: str) -> Consumer:
    settings = {"bootstrap.servers": bootstrap, "group.id": group, "auto.offset.reset": "earliest", "enable.auto.commit": False}
    return Consumer({**settings, "log_level": 0})


def numbers_of(consumer: Consumer) -> list[int]:
    """Returns the numbers that the consumer can read right now."""
    first = consumer.poll(0.01)
    messages = [] if first is None else [first, *consumer.consume(100, timeout=0)]
    return [int(message.value() or b"") for message in records_of(consumer, messages)]


def committed(bootstrap: str, topic: str) -> int:
    """Returns the sum of the group's committed offsets, or -1 if a partition has no committed offset."""
    consumer = consumer_of(bootstrap, GROUP)
    try:
        answers = consumer.committed([TopicPartition(topic, number) for number in range(PARTITIONS)], timeout=10)
    except KafkaException:  # the first request triggers the creation of the offsets topic
        return -1
    finally:
        consumer.close()
    offsets = [answer.offset for answer in answers]
    return sum(offsets) if min(offsets) >= 0 else -1


def create(bootstrap: str, topic: str) -> None:
    admin = AdminClient({"bootstrap.servers": bootstrap, "log_level": 0})
    admin.create_topics([NewTopic(topic, PARTITIONS, 1, config=SETTINGS)])[topic].result(TIMEOUT_S)


def settings_of(bootstrap: str, topic: str) -> dict[str, str]:
    resource = ConfigResource(ConfigResource.Type.TOPIC, topic)
    admin = AdminClient({"bootstrap.servers": bootstrap, "log_level": 0})
    described = admin.describe_configs([resource])[resource].result(TIMEOUT_S)
    return {key: described[key].value for key in SETTINGS}


def configuration(page_part: str, *, source: str, target: str, topic: str) -> str:
    """Returns the properties block of a section of the page, adapted to these addresses, this topic and single-node clusters."""
    (block,) = re.findall(r"```properties\n(.*?)```", page_part, flags=re.DOTALL)
    assert isinstance(block, str)
    names = re.search(r"clusters = (\w+), (\w+)", block)
    assert names is not None
    for name, address in ((names[1], source), (names[2], target)):
        block = re.sub(rf"(?m)^{name}\.bootstrap\.servers = .*$", f"{name}.bootstrap.servers = {address}", block)
    return re.sub(r"(?m)^(\w+->\w+\.topics) = .*$", rf"\1 = {topic}", block) + ONE_NODE + QUICK + NO_PLUGIN_SCAN


@pytest.mark.parametrize(("part", "way"), [(1, "to Apache Kafka"), (2, "back")], ids=["to-apache-kafka", "from-apache-kafka"])
def test_running_application_migrates_between_clusters(part: int, way: str, ours: str, apache_kafka: str, tmp_path: Path) -> None:
    source, target = (ours, apache_kafka) if way == "to Apache Kafka" else (apache_kafka, ours)
    create(source, "orders")
    application = Application(source, "orders")
    properties = tmp_path / "moving.properties"
    properties.write_text(configuration(PAGE.read_text().split("\n## ")[part], source=source, target=target, topic="orders"))
    with (tmp_path / "mirror-maker.log").open("w") as log:
        mirror_maker = subprocess.Popen(java_command("connect-mirror-maker", str(properties)), stdout=log, stderr=log)
    try:
        wait_until(lambda: committed(target, "orders") > 0, what="offsets of the group in the other cluster", interval_s=0.2)
        application.stop()
        assert settings_of(target, "orders") == SETTINGS
        wait_until(
            lambda: committed(target, "orders") == len(application.read),
            what="the target cluster has all committed offsets",
            interval_s=0.2,
        )
        application.produce_more(20)
        consumer = consumer_of(target, GROUP)
        consumer.subscribe(["orders"])
        wait_until(lambda: application.consume_rest(consumer), what="the rest of the records", interval_s=0.2)
        consumer.close()
        assert sorted(application.read) == list(range(application.sent)), "the group did not resume at its committed offsets"
    except (AssertionError, ClusterError) as error:
        raise AssertionError(f"{error}\n{(tmp_path / 'mirror-maker.log').read_text()[-3000:]}") from None
    finally:
        application.stop()
        mirror_maker.terminate()
        mirror_maker.wait(TIMEOUT_S)
