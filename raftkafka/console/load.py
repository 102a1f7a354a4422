"""The demo producer and consumer, which show how faults affect clients: `python -m raftkafka.console.load ADDRESSES TOPIC RATE FILE`.

FILE is a client properties file with credentials. It is an empty string for a plaintext cluster.

This runs as a separate process, to keep librdkafka and its CPU time out of the console. It produces numbered records to the partitions in
round-robin order, consumes them, and prints its counters as a line of JSON ten times per second. It exits on SIGTERM or when stdout is
closed.

Invariants
- A record counts as lost if it was acknowledged and the consumer read a later record of the same partition without seeing it.
- A record counts as duplicated if the log has it at two offsets. Reading the same offset twice does not count.
"""

from __future__ import annotations

import contextlib
import itertools
import json
import sys
import threading
import time
import uuid
from collections import deque
from collections.abc import Mapping
from functools import partial
from typing import Any

import attrs
from confluent_kafka import KafkaError, KafkaException, Message, TopicPartition
from confluent_kafka.admin import AdminClient
from confluent_kafka.cimpl import NewTopic

from raftkafka.tools.command_line.properties_file import librdkafka_settings, read_properties
from raftkafka.tools.librdkafka.clients import end_on_sigterm, open_consumer, open_producer

REPORT_INTERVAL_S = 0.1
PARTITIONS = 6
REPLICAS = 3
_REMEMBERED = 20_000
_BATCH = 500
_REQUEST_TIMEOUT_S = 10.0
_CATCH_UP_S = 0.2
"""After a stall, the producer makes up for at most this much of the missed sending time."""
_GAP_S = 0.05
"""Shorter gaps between the acknowledgements of a partition are not reported."""


@attrs.define(kw_only=True, eq=False)
class Partition:
    """The state of one partition. The records that this run produces to it are numbered from 0."""

    next_number: int = 0
    last_read: int = -1
    last_offset: int = -1
    seen: set[int] = attrs.field(factory=set)
    acknowledged: deque[int] = attrs.field(factory=deque)
    """The numbers of acknowledged records that the consumer has not reached yet."""
    acknowledged_at: float = 0.0
    longest_gap_s: float = 0.0


class Ledger:
    """Counts the records that were sent, acknowledged, consumed, lost and duplicated."""

    def __init__(self, partitions: int) -> None:
        self.partitions = [Partition() for _ in range(partitions)]
        self.sent = self.acknowledged = self.failed = self.read = self.lost = self.duplicated = 0
        self.latencies_ms: deque[float] = deque(maxlen=2_000)

    def was_acknowledged(self, partition: int, number: int, took_ms: float, now: float) -> None:
        """Notes that the broker acknowledged a record."""
        state = self.partitions[partition]
        self.acknowledged += 1
        self.latencies_ms.append(took_ms)
        if state.acknowledged_at:
            state.longest_gap_s = max(state.longest_gap_s, now - state.acknowledged_at)
        state.acknowledged_at = now
        state.acknowledged.append(number)
        self._count_lost(state)

    def was_read(self, partition: int, offset: int, number: int) -> None:
        """Notes that the consumer read a record at this offset."""
        state = self.partitions[partition]
        if offset <= state.last_offset:
            return  # the consumer may read an offset again after a rebalance or a restart
        state.last_offset = offset
        self.read += 1
        if number in state.seen:
            self.duplicated += 1
        state.seen.add(number)
        state.last_read = max(state.last_read, number)
        self._count_lost(state)

    def _count_lost(self, state: Partition) -> None:
        """Counts lost records. Records are produced in order, so the consumer must have seen every acknowledged record up to the last one
        it read.
        """
        while state.acknowledged and state.acknowledged[0] <= state.last_read:
            number = state.acknowledged.popleft()
            if number not in state.seen:
                self.lost += 1
        if len(state.seen) > _REMEMBERED:
            state.seen = {number for number in state.seen if number > state.last_read - _REMEMBERED // 2}

    def report(self, now: float) -> dict[str, Any]:
        """Returns the counters for the page. The acknowledgement gaps cover the time since the previous call."""
        ordered = sorted(self.latencies_ms)
        gaps = []
        for state in self.partitions:
            waiting = now - state.acknowledged_at if state.acknowledged_at else 0.0
            gaps.append(round(max(state.longest_gap_s, waiting), 3))
            state.longest_gap_s = 0.0
        return {
            "sent": self.sent,
            "acknowledged": self.acknowledged,
            "failed": self.failed,
            "read": self.read,
            "lost": self.lost,
            "doubled": self.duplicated,
            "latency": [round(ordered[int(len(ordered) * share)], 2) for share in (0.5, 0.99)] if ordered else [],
            "gaps": [gap if gap >= _GAP_S else 0 for gap in gaps],
        }


class Load:
    """The producer and the consumer, driven by one loop."""

    def __init__(self, addresses: str, topic: str, rate: float, client_file: str) -> None:
        self._topic = topic
        self._interval_s = 1 / rate
        self._run = uuid.uuid4().hex[:8]
        self._lock = threading.Lock()
        settings = {
            **(read_properties(client_file) if client_file else {}),
            "bootstrap.servers": addresses,
            "client.id": "console",
            "reconnect.backoff.ms": "20",
            "reconnect.backoff.max.ms": "200",
        }
        self._open_producer = partial(
            open_producer, {**settings, "linger.ms": "0", "retry.backoff.ms": "20", "topic.metadata.refresh.interval.ms": "5000"}
        )
        self._producer = self._open_producer()
        self._consumer = open_consumer({**settings, "group.id": topic, "fetch.wait.max.ms": "50"})
        count = partitions_of(settings, topic)
        self._ledger = Ledger(count)
        ends = [
            self._consumer.get_watermark_offsets(TopicPartition(topic, number), timeout=_REQUEST_TIMEOUT_S)[1] for number in range(count)
        ]
        self._consumer.assign([TopicPartition(topic, number, end) for number, end in enumerate(ends)])

    def run(self) -> None:
        """Produces, consumes and reports until the process is terminated."""
        threading.Thread(target=self._poll_delivery_reports, daemon=True).start()
        due = reported_at = time.monotonic()
        places = itertools.cycle(range(len(self._ledger.partitions)))
        while True:
            now = time.monotonic()
            while due <= now:
                self._send(next(places))
                due = max(due + self._interval_s, now - _CATCH_UP_S)
            for message in self._consumer.consume(_BATCH, max(0.001, min(0.01, due - now))):
                self._read(message)
            if now - reported_at >= REPORT_INTERVAL_S:
                reported_at = now
                with self._lock:
                    report = self._ledger.report(now)
                sys.stdout.write(json.dumps(report) + "\n")
                sys.stdout.flush()

    def _poll_delivery_reports(self) -> None:
        """Polls for delivery reports in a separate thread, so that their times are measured accurately."""
        while True:
            try:
                self._producer.poll(1)
            except KafkaException:
                self._replace_producer()

    def _replace_producer(self) -> None:
        """Replaces the producer after a fatal error, such as a sequence gap after data loss. Its remaining records count as failed."""
        failed = self._producer
        failed.purge(in_queue=True, in_flight=True)
        failed.poll(0)
        self._producer = self._open_producer()

    def _send(self, partition: int) -> None:
        state = self._ledger.partitions[partition]
        number = state.next_number
        try:
            self._producer.produce(
                self._topic, f"{self._run} {number}", partition=partition, on_delivery=partial(self._delivered, partition, number)
            )
        except (BufferError, KafkaException):
            return  # the queue is full after a long time without acknowledgements, or the producer is about to be replaced
        state.next_number += 1
        self._ledger.sent += 1

    def _delivered(self, partition: int, number: int, error: KafkaError | None, message: Message) -> None:
        with self._lock:
            if error is not None:
                self._ledger.failed += 1
            else:
                self._ledger.was_acknowledged(partition, number, (message.latency() or 0.0) * 1000, time.monotonic())

    def _read(self, message: Message) -> None:
        if message.error() is not None:
            return
        run, _, number = (message.value() or b"").partition(b" ")
        if run.decode(errors="replace") == self._run:
            with self._lock:
                self._ledger.was_read(message.partition() or 0, message.offset() or 0, int(number))
        self._consumer.store_offsets(message)


def partitions_of(settings: Mapping[str, str], topic: str) -> int:
    """Returns the number of partitions of the topic. Creates the topic if it does not exist."""
    admin = AdminClient(dict(librdkafka_settings(settings)))
    found = admin.list_topics(timeout=_REQUEST_TIMEOUT_S)
    if topic not in found.topics:
        wanted = NewTopic(topic, num_partitions=PARTITIONS, replication_factor=min(REPLICAS, len(found.brokers)))
        admin.create_topics([wanted])[topic].result(_REQUEST_TIMEOUT_S)
        return PARTITIONS
    return len(found.topics[topic].partitions)


if __name__ == "__main__":
    end_on_sigterm()
    with contextlib.suppress(BrokenPipeError):
        Load(sys.argv[1], sys.argv[2], float(sys.argv[3]), sys.argv[4]).run()
