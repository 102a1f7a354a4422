"""A checked workload: an idempotent producer that records acknowledgements, a group consumer that records what it reads, and a checker.

`Load` runs both clients in threads while the test injects faults. `verify` then checks the log, read from the beginning:
- every acknowledged record is present, at the acknowledged offset;
- no record is duplicated, and each partition has its records in the order in which they were produced;
- the group consumer read every record of the log, once and in order.
"""

from __future__ import annotations

import threading
import time
from collections import defaultdict
from collections.abc import Iterator
from contextlib import contextmanager
from itertools import pairwise

from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaError, KafkaException, Message, Producer, TopicPartition

from raftkafka.cluster.waiting import TIMEOUT_S, wait_until
from raftkafka.tools.librdkafka.clients import retry_offset_fetch
from tests.cluster.real_cluster import RealCluster

PARTITIONS = 3
_PAUSE_S = 0.002


class Writer:
    """Produces sequentially numbered records to every partition in turn, with acks=all and idempotence, until it is stopped."""

    def __init__(self, cluster: RealCluster, topic: str, **settings: object) -> None:
        self.acknowledged: dict[int, list[tuple[int | None, int]]] = defaultdict(list)
        """The offset and number of each acknowledged record, by partition, in acknowledgement order. The offset is None if librdkafka only
        learned that the record was a duplicate, which happens when a retry arrives after more than five later batches.
        """
        self.errors: list[KafkaError] = []
        self.ack_times: list[float] = []
        self.ack_times_of: dict[int, list[float]] = defaultdict(list)
        self._topic = topic
        self._producer = Producer(
            {
                "bootstrap.servers": cluster.bootstrap,
                "acks": "all",
                "enable.idempotence": True,
                "linger.ms": 2,
                "delivery.timeout.ms": 60_000,
                # By default, the backoff grows to 10 s while a broker is down, and would count as a gap after its next restart.
                "reconnect.backoff.max.ms": 100,
            }
            | settings
        )
        self._stopped = threading.Event()
        self._thread = threading.Thread(target=self._run, daemon=True)
        self._thread.start()

    @property
    def ack_count(self) -> int:
        return len(self.ack_times)

    def wait_for_acks(self, count: int = 100, *, timeout_s: float = TIMEOUT_S) -> None:
        """Waits until `count` more records are acknowledged in every partition."""
        goal = {partition: len(self.acknowledged[partition]) + count for partition in range(PARTITIONS)}
        wait_until(
            lambda: all(len(self.acknowledged[partition]) >= wanted for partition, wanted in goal.items()),
            timeout_s=timeout_s,
            what=f"{count} more acknowledgements in each partition; {self.errors[-3:]}",
        )

    def stop(self) -> None:
        """Stops producing and waits for in-flight records."""
        self._stopped.set()
        self._thread.join(timeout=90)
        assert not self._thread.is_alive(), "the producer did not stop"

    def longest_gap_s(self, since: float) -> float:
        """Returns the longest gap between acknowledgements after `since`."""
        moments = [since, *(moment for moment in self.ack_times if moment > since)]
        return max(after - before for before, after in pairwise(moments))

    def longest_gap_of_a_partition_s(self, since: float) -> float:
        """Returns the longest gap between acknowledgements of any single partition after `since`."""
        return max(
            after - before
            for times in self.ack_times_of.values()
            for before, after in pairwise([since, *(moment for moment in times if moment > since)])
        )

    def _run(self) -> None:
        number = 0
        while not self._stopped.is_set():
            for partition in range(PARTITIONS):
                try:
                    self._producer.produce(self._topic, value=str(number), partition=partition, on_delivery=self._on_delivery)
                except BufferError:
                    self._producer.poll(0.1)
                    break
            else:
                number += 1
            self._producer.poll(_PAUSE_S)
        self._producer.flush(75)

    def _on_delivery(self, error: KafkaError | None, message: Message) -> None:
        if error is not None:
            self.errors.append(error)
            return
        self.acknowledged[message.partition()].append((message.offset(), int(message.value())))
        self.ack_times.append(time.monotonic())
        self.ack_times_of[message.partition()].append(self.ack_times[-1])


class GroupReader:
    """The only member of a consumer group. It reads the topic with auto-commit until it is stopped."""

    def __init__(self, cluster: RealCluster, topic: str) -> None:
        self.seen: dict[int, list[tuple[int, int]]] = defaultdict(list)
        """The offset and number of each consumed record, by partition, in order of arrival."""
        self.errors: list[KafkaError] = []
        self._consumer = Consumer(
            {
                "bootstrap.servers": cluster.bootstrap,
                "group.id": f"{topic}-readers",
                "auto.offset.reset": "earliest",
                "auto.commit.interval.ms": 200,
            }
        )
        self._consumer.subscribe([topic])
        self._stopped = threading.Event()
        self._thread = threading.Thread(target=self._run, daemon=True)
        self._thread.start()

    def stop(self) -> None:
        self._stopped.set()
        self._thread.join(timeout=60)
        assert not self._thread.is_alive(), "the consumer did not stop"

    def _run(self) -> None:
        while not self._stopped.is_set():
            message = self._consumer.poll(0.1)
            if message is None:
                continue
            if (error := message.error()) is None:
                self.seen[message.partition()].append((message.offset(), int(message.value())))
            elif not retry_offset_fetch(self._consumer, error):
                self.errors.append(error)
        self._consumer.close()


class Load:
    """A topic with a running producer and a running group consumer."""

    def __init__(self, cluster: RealCluster, *, topic: str, config: dict[str, str], **writer_settings: object) -> None:
        self.topic = topic
        self._cluster = cluster
        cluster.create_topic(topic, partitions=PARTITIONS, replicas=3, config=config)
        self.reader = GroupReader(cluster, topic)
        self.writer = Writer(cluster, topic, **writer_settings)

    def finish_and_verify(self) -> None:
        """Stops the producer, waits until the consumer reaches the end of the log, and runs `verify`."""
        self.writer.stop()
        log = read_all(self._cluster, self.topic)
        try:
            wait_until(
                lambda: all(self._caught_up(partition, records) for partition, records in log.items()),
                what="the consumer reaches the log end",
            )
        finally:
            self.reader.stop()
        verify(self.writer, self.reader, log)

    def stop(self) -> None:
        """Signals both threads to stop without waiting, so it works in any state of the cluster."""
        self.reader._stopped.set()
        self.writer._stopped.set()

    def _caught_up(self, partition: int, records: list[tuple[int, int]]) -> bool:
        seen = self.reader.seen[partition]
        return not records or (bool(seen) and seen[-1][0] >= records[-1][0])


@contextmanager
def load_on(cluster: RealCluster, *, topic: str = "load", config: dict[str, str] | None = None, **settings: object) -> Iterator[Load]:
    """Yields a load once both clients are making progress, and always stops it on exit."""
    load = Load(cluster, topic=topic, config=config or {"min.insync.replicas": "2"}, **settings)
    try:
        load.writer.wait_for_acks()
        wait_until(
            lambda: all(load.reader.seen[partition] for partition in range(PARTITIONS)), what="the consumer has read from every partition"
        )
        yield load
    finally:
        load.stop()


def read_all(cluster: RealCluster, topic: str) -> dict[int, list[tuple[int, int]]]:
    """Returns the offset and number of every record up to the high watermark, by partition."""
    client = Consumer(
        {"bootstrap.servers": cluster.bootstrap, "group.id": "nobody", "enable.auto.commit": False, "auto.offset.reset": "error"}
    )
    try:
        return {partition: _read_partition(client, topic, partition) for partition in range(PARTITIONS)}
    finally:
        client.close()


def _read_partition(client: Consumer, topic: str, partition: int) -> list[tuple[int, int]]:
    end = end_offset(client, topic, partition, timeout_s=TIMEOUT_S)
    client.assign([TopicPartition(topic, partition, OFFSET_BEGINNING)])
    records: list[tuple[int, int]] = []
    deadline = time.monotonic() + TIMEOUT_S
    while not records or records[-1][0] < end - 1:
        if end == 0:
            break
        assert time.monotonic() < deadline, f"{topic}-{partition}: {len(records)} records, not {end}, in {TIMEOUT_S:.0f} s"
        for message in client.consume(1000, 0.5):
            assert message.error() is None, message.error()
            records.append((message.offset(), int(message.value())))
    client.unassign()
    return records


def end_offset(client: Consumer, topic: str, partition: int, *, timeout_s: float) -> int:
    """Returns the high watermark of a partition, even if its leader is just changing. `timeout_s` limits each attempt."""
    return wait_until(lambda: _offsets(client, topic, partition, timeout_s), what=f"the offsets of {topic}-{partition}")[1]


def _offsets(client: Consumer, topic: str, partition: int, timeout_s: float) -> tuple[int, int] | None:
    """Returns the start and end offsets of a partition, or None during a leader change, which librdkafka does not retry here."""
    try:
        start, end = client.get_watermark_offsets(TopicPartition(topic, partition), timeout=timeout_s)
    except KafkaException as error:
        if error.args[0].code() == KafkaError.NOT_LEADER_FOR_PARTITION:
            return None
        raise
    return start, end


def verify(writer: Writer, reader: GroupReader, log: dict[int, list[tuple[int, int]]]) -> None:
    """Checks the three guarantees that the module docstring lists."""
    for partition, records in log.items():
        numbers = [number for _, number in records]
        assert [offset for offset, _ in records] == list(range(len(records))), f"partition {partition} has gaps"
        assert numbers == sorted(set(numbers)), f"partition {partition}: {_first_disorder(records)}"
        there, anywhere = set(records), set(numbers)
        lost = [each for each in writer.acknowledged[partition] if each not in there and not (each[0] is None and each[1] in anywhere)]
        assert not lost, f"partition {partition}: {len(lost)} acknowledged records are lost, the first are {lost[:5]}"
        seen = reader.seen[partition]
        assert seen == records, (
            f"partition {partition}: the group's consumer saw {len(seen)}, the log has {len(records)}; {_first_difference(seen, records)}"
        )


def _first_disorder(records: list[tuple[int, int]]) -> str:
    for before, after in pairwise(records):
        if after[1] <= before[1]:
            return f"record {after[1]} at offset {after[0]} comes after record {before[1]}"
    return "in order"


def _first_difference(seen: list[tuple[int, int]], records: list[tuple[int, int]]) -> str:
    for position, (one, other) in enumerate(zip(seen, records, strict=False)):
        if one != other:
            around = slice(max(0, position - 1), position + 3)
            return f"at position {position} it saw {seen[around]}, the log has {records[around]}"
    return "one ends before the other"
