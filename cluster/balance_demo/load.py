"""A skewed, verified load: a librdkafka producer and a group consumer on one topic, with a different rate for each partition.

The producer is idempotent and uses acks=all. Each record holds a sequence number within its partition. `verdict` compares the consumed
records with the acknowledged ones, and reports loss, duplicates and reordering.
"""

from __future__ import annotations

import threading
import time
from collections.abc import Callable, Sequence
from itertools import pairwise

from confluent_kafka import Consumer, KafkaError, Message, Producer

RECORD_BYTES = 4096
_TICK_S = 0.01
_MAX_BEHIND_S = 0.5
_END_TIMEOUT_S = 60.0


def zipf(count: int) -> list[float]:
    """Returns fractions that sum to 1 and fall as 1/rank. With 24 partitions, the first gets 26% and the last 1%."""
    whole = sum(1 / rank for rank in range(1, count + 1))
    return [1 / rank / whole for rank in range(1, count + 1)]


class SkewedLoad:
    """Runs from construction until `stop`. `shares` is each partition's fraction of `bytes_per_second`, and may be changed at any time.

    `acked_bytes` and `consumed_bytes` are counters by partition. Each has one writing thread, and any thread may read them.
    """

    def __init__(self, bootstrap: str, topic: str, shares: Sequence[float], *, bytes_per_second: float) -> None:
        self.shares = list(shares)
        self.errors: list[str] = []
        """All errors that the clients reported, including those from which they recover automatically."""
        self.acked_bytes = [0] * len(shares)
        self.consumed_bytes = [0] * len(shares)
        self.ack_times: list[list[float]] = [[] for _ in shares]
        self._acked: list[list[int]] = [[] for _ in shares]
        self._seen: list[list[tuple[int, int]]] = [[] for _ in shares]
        """The sequence numbers of acknowledged records, and the (offset, sequence number) of consumed records, by partition."""
        self._topic = topic
        self._bytes_per_second = bytes_per_second
        self._is_over = threading.Event()
        self._is_read = threading.Event()
        self._threads = [threading.Thread(target=run, args=(bootstrap,), daemon=True) for run in (self._produce, self._consume)]
        for thread in self._threads:
            thread.start()

    def stop(self) -> None:
        """Flushes and stops the producer, then stops the consumer once it has read all acknowledged records."""
        self._is_over.set()
        self._threads[0].join()
        deadline = time.monotonic() + _END_TIMEOUT_S
        while not self._has_read_all() and time.monotonic() < deadline:
            time.sleep(0.05)
        self._is_read.set()
        self._threads[1].join()

    def verdict(self) -> list[str]:
        """Returns the client errors and violated guarantees, or an empty list. Call it after `stop`."""
        problems = list(self.errors)
        for partition, (acked, seen) in enumerate(zip(self._acked, self._seen, strict=True)):
            missing = set(acked) - {number for _, number in seen}
            if missing:
                problems.append(f"partition {partition}: {len(missing)} acknowledged records were not read, such as {min(missing)}")
            if any(after != (before[0] + 1, before[1] + 1) for before, after in pairwise(seen)):
                problems.append(f"partition {partition}: the consumer saw reordered, duplicated or missing records")
        return problems

    @property
    def record_count(self) -> int:
        """The number of acknowledged records."""
        return sum(map(len, self._acked))

    def longest_pause_s(self, partition: int) -> float:
        """The longest time between two acknowledgements of a partition."""
        return max((after - before for before, after in pairwise(self.ack_times[partition])), default=0.0)

    def _has_read_all(self) -> bool:
        return all(not acked or (bool(seen) and seen[-1][1] >= acked[-1]) for acked, seen in zip(self._acked, self._seen, strict=True))

    def _note(self, who: str) -> Callable[[KafkaError], None]:
        return lambda error: self.errors.append(f"{who}: {error}")

    def _produce(self, bootstrap: str) -> None:
        producer = Producer(
            {
                "bootstrap.servers": bootstrap,
                "acks": "all",
                "enable.idempotence": True,
                "linger.ms": 50,
                "error_cb": self._note("producer"),
                "log_level": 0,
            }
        )
        padding = bytes(RECORD_BYTES - 8)
        next_numbers = [0] * len(self.shares)
        owed = [0.0] * len(self.shares)
        at = time.monotonic()
        while not self._is_over.is_set():
            producer.poll(_TICK_S)
            now = time.monotonic()
            elapsed, at = min(now - at, _MAX_BEHIND_S), now
            for partition, share in enumerate(self.shares):
                owed[partition] += share * self._bytes_per_second * elapsed / RECORD_BYTES
                while owed[partition] >= 1:
                    owed[partition] -= 1
                    value = next_numbers[partition].to_bytes(8, "big") + padding
                    next_numbers[partition] += 1
                    producer.produce(self._topic, value=value, partition=partition, on_delivery=self._delivered)
        left = producer.flush(_END_TIMEOUT_S)
        if left:
            self.errors.append(f"producer: {left} records were not acknowledged")

    def _delivered(self, error: KafkaError | None, message: Message) -> None:
        if error is not None:
            self.errors.append(f"producer: {error}")
            return
        partition, _, number = _read(message)
        self._acked[partition].append(number)
        self.acked_bytes[partition] += RECORD_BYTES
        self.ack_times[partition].append(time.monotonic())

    def _consume(self, bootstrap: str) -> None:
        consumer = Consumer(
            {
                "bootstrap.servers": bootstrap,
                "group.id": f"{self._topic}-readers",
                "auto.offset.reset": "earliest",
                "error_cb": self._note("consumer"),
                "log_level": 0,
            }
        )
        consumer.subscribe([self._topic])
        while not self._is_read.is_set():
            for message in consumer.consume(500, 0.1):
                error = message.error()
                if error is not None:
                    self.errors.append(f"consumer: {error}")
                    continue
                partition, offset, number = _read(message)
                self._seen[partition].append((offset, number))
                self.consumed_bytes[partition] += RECORD_BYTES
        consumer.close()


def _read(message: Message) -> tuple[int, int, int]:
    """Returns the partition, the offset (-1 if the producer did not learn it) and the sequence number of a record."""
    partition, offset, value = message.partition(), message.offset(), message.value()
    assert partition is not None and isinstance(value, bytes)
    return partition, -1 if offset is None else offset, int.from_bytes(value[:8], "big")
