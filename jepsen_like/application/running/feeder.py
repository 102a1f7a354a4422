"""Produces the input of a run at a steady rate, from a thread.

The checks do not rely on this producer's acknowledgements. The input is whatever the brokers have stored.
"""

from __future__ import annotations

import itertools
import threading
import time
from collections.abc import Iterator

from confluent_kafka import KafkaException, Producer

from jepsen_like.application.inputs import MAX_RECORDS, Input, InputRecord

DEFAULT_RECORDS_PER_S = 40.0
BURST_S = 0.25
"""The records come in bursts, so that a consumer has several of them in hand when a fault hits."""
DUPLICATE_EVERY = 20
HELD_BACK_SHARE = 0.1
"""This share of a file is fed only after the last fault."""
FLUSH_TIMEOUT_S = 30.0
_QUEUE_WAIT_S = 0.1


class Feeder:
    """`keys` has the key of every id so far. The records of a file are spread over `expected_s`, unless the user has chosen a rate."""

    def __init__(self, source: Input, bootstrap: str, *, expected_s: float) -> None:
        self.keys: dict[str, str] = {}
        self.error: str | None = None
        self._source = source
        self._bootstrap = bootstrap
        self._records = iter(source)
        self._early = int(len(source.records) * (1 - HELD_BACK_SHARE)) or None
        self._records_per_s = source.records_per_s or (self._early / expected_s if self._early else DEFAULT_RECORDS_PER_S)
        self._poison_due, self._healed, self._finishing, self._closing = (threading.Event() for _ in range(4))
        self._thread = threading.Thread(target=self._run, name="feeder", daemon=True)

    @property
    def is_done(self) -> bool:
        return not self._thread.is_alive()

    @property
    def is_exhausted(self) -> bool:
        """Whether the templates have used up their ids."""
        return not self._source.records and len(self.keys) >= MAX_RECORDS

    def start(self) -> None:
        self._thread.start()

    def feed_poison(self) -> None:
        """Adds the poison record, if there is one, to the next burst."""
        self._poison_due.set()

    def feed_the_rest(self) -> None:
        """Releases the records of a file that were held back."""
        self._healed.set()

    def finish(self) -> None:
        """Ends the input after the current burst."""
        self._finishing.set()

    def close(self) -> None:
        """Drops what is not sent yet, and waits for the thread."""
        self._closing.set()
        self._finishing.set()
        if self._thread.is_alive():
            self._thread.join()

    def _run(self) -> None:
        settings = {"client.id": "raftkafka-input", "enable.idempotence": True, "partitioner": "murmur2_random", "log_level": 0}
        producer = Producer({"bootstrap.servers": self._bootstrap, "reconnect.backoff.max.ms": 500, **settings})
        try:
            for key, value in self._due():
                self._produce(producer, key, value)
            deadline_s = time.monotonic() + FLUSH_TIMEOUT_S
            while producer.flush(_QUEUE_WAIT_S) and not self._closing.is_set():
                if time.monotonic() > deadline_s:
                    self.error = f"the brokers did not accept {len(producer)} records"
                    break
        except KafkaException as error:
            self.error = str(error)
        finally:
            producer.purge()

    def _due(self) -> Iterator[tuple[str, str]]:
        """Yields the key and the value of each record when its time has come."""
        begin_s, count = time.monotonic(), 0
        repeats: list[InputRecord] = []
        while not self._closing.is_set():
            is_last = self._finishing.is_set()
            due = 1 + int((time.monotonic() - begin_s) * self._records_per_s)
            if self._early is not None:
                due = len(self._source.records) if self._healed.is_set() else min(due, self._early)
            if self._poison_due.is_set() and self._source.poison is not None:
                self._poison_due.clear()
                yield "poison", self._source.poison
            yield from ((each.key, each.value) for each in repeats)
            repeats = []
            for record in itertools.islice(self._records, max(0, due - count)):
                count += 1
                self.keys[record.id] = record.key
                repeats += [record] if self._source.has_duplicates and count % DUPLICATE_EVERY == 2 else []
                yield record.key, record.value
            if is_last:
                return
            self._finishing.wait(BURST_S)

    def _produce(self, producer: Producer, key: str, value: str) -> None:
        while not self._closing.is_set():
            try:
                producer.produce(self._source.topic, value.encode(errors="surrogateescape"), key.encode(errors="replace"))
                producer.poll(0)
                return
            except BufferError:
                producer.poll(_QUEUE_WAIT_S)
