"""A checked load on one topic: an idempotent librdkafka producer writes numbered records, a consumer reads them, and a `Ledger` compares.

The console, the balance demo, the benchmark and the cluster tests use it. A record's value is the id of the workload, a space and its
number, padded with spaces. Records of other producers are ignored.
"""

from __future__ import annotations

import contextlib
import threading
import time
import uuid
from collections import Counter, deque
from collections.abc import Mapping, Sequence
from typing import Any

from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaError, KafkaException, Message, Producer, TopicPartition

from raftkafka.cluster.ledger import Ledger
from raftkafka.cluster.threads import BackgroundThread
from raftkafka.tools.librdkafka.clients import flush, retry_offset_fetch

_TICK_S = 0.01
_CATCH_UP_S = 0.5
"""After a stall, the producer makes up for at most this much of the missed sending time."""
_REQUEST_TIMEOUT_S = 10.0
_FLUSH_TIMEOUT_S = 75.0


class Workload:
    """Runs in two threads from construction until `stop`. Hold `lock` to change the `ledger`, or to read it consistently.

    `client` is a librdkafka config for both clients, and `producer` and `consumer` add to it. `rates` has the records per second for each
    partition, and may be replaced at any time. The consumer is the only member of a group, and reads from the beginning. An `endless`
    workload uses bounded memory and has no `verdict`. Its consumer starts at the end and joins no group, so it restarts without delay.
    """

    def __init__(
        self,
        client: Mapping[str, Any],
        topic: str,
        rates: Sequence[float],
        *,
        record_bytes: int = 0,
        producer: Mapping[str, Any] | None = None,
        consumer: Mapping[str, Any] | None = None,
        endless: bool = False,
    ) -> None:
        self.topic = topic
        self.rates = rates
        self.record_bytes = record_bytes
        self.lock = threading.Condition()
        self.ledger = Ledger(len(rates), remembered=10_000 if endless else None)
        self.sent = [0] * len(rates)
        self.latencies_ms: deque[float] = deque(maxlen=2_000)
        self.producer_errors: Counter[str] = Counter()
        """The records that failed, by error name."""
        self.consumer_errors: Counter[str] = Counter()
        self.connection_errors: Counter[str] = Counter()
        """The errors that concern no record, from most of which the clients recover automatically."""
        self._prefix = f"{uuid.uuid4().hex[:8]} ".encode()
        self._client = {**client, "log_level": 0, "error_cb": lambda error: self.connection_errors.update([error.name()])}
        self._producer_config = {**self._client, "acks": "all", "enable.idempotence": True, **(producer or {})}
        reader = Consumer({**self._client, "group.id": f"{topic}-readers", "auto.offset.reset": "earliest", **(consumer or {})})
        if endless:
            ends = [reader.get_watermark_offsets(TopicPartition(topic, each), timeout=_REQUEST_TIMEOUT_S)[1] for each in range(len(rates))]
            reader.assign([TopicPartition(topic, partition, end) for partition, end in enumerate(ends)])
        else:
            reader.subscribe([topic])
        self._stop_producing, self._stop_consuming = threading.Event(), threading.Event()
        self._producing = BackgroundThread(self._produce, name="workload-producer")
        self._consuming = BackgroundThread(self._consume, args=(reader,), name="workload-consumer")
        self._producing.start()
        self._consuming.start()

    @property
    def is_running(self) -> bool:
        return self._producing.is_alive() and self._consuming.is_alive()

    @property
    def errors(self) -> list[str]:
        """A line for each kind of error that a client has reported."""
        sources = {"producer": self.producer_errors, "consumer": self.consumer_errors, "connection": self.connection_errors}
        return [f"{source}: {count} x {name}" for source, errors in sources.items() for name, count in errors.items()]

    def stop_producing(self) -> None:
        """Stops the producer, and waits for the records in flight."""
        self._stop_producing.set()
        self._producing.join()

    def abandon(self) -> None:
        """Tells both clients to stop without waiting for them, so it works in any state of the cluster."""
        self._stop_producing.set()
        self._stop_consuming.set()

    def stop(self) -> None:
        """Stops both clients, and waits for them."""
        self.stop_producing()
        self.abandon()
        self._consuming.join()

    def verdict(self, *, timeout_s: float = 60.0) -> list[str]:
        """Stops the load, and reads the topic again from its beginning. Returns the violated guarantees, but not the clients' errors."""
        self.stop_producing()
        logs = self._read_back(time.monotonic() + timeout_s)
        ends = [(state, log[-1][0] if log else -1) for state, log in zip(self.ledger.partitions, logs, strict=True)]
        with self.lock:
            self.lock.wait_for(lambda: all(state.last_offset >= last for state, last in ends), timeout_s)
        self.stop()
        return list(self.ledger.problems(logs))

    def _produce(self) -> None:
        """Replaces the producer after a fatal error, such as a sequence gap after data loss. Its remaining records count as failed."""
        while not self._stop_producing.is_set():
            producer = Producer(self._producer_config)
            try:
                self._send_until_stopped(producer)
                flush(producer, _FLUSH_TIMEOUT_S)
            except KafkaException as error:
                self.connection_errors[error.args[0].name()] += 1
            with contextlib.suppress(KafkaException):
                producer.purge(in_queue=True, in_flight=True)
                producer.poll(0)

    def _send_until_stopped(self, producer: Producer) -> None:
        # The partitions start out of step, so that equal rates do not make the records come in bursts.
        owed = [-partition / len(self.sent) for partition in range(len(self.sent))]
        polled_at = time.monotonic()
        while not self._stop_producing.is_set():
            producer.poll(_TICK_S)
            now = time.monotonic()
            elapsed_s, polled_at = min(now - polled_at, _CATCH_UP_S), now
            for partition, rate in enumerate(self.rates):
                owed[partition] += rate * elapsed_s
                while owed[partition] >= 1:
                    owed[partition] -= 1
                    value = (b"%b%d" % (self._prefix, self.sent[partition])).ljust(self.record_bytes)
                    with contextlib.suppress(BufferError):  # The queue is full after a long time without acknowledgements.
                        producer.produce(self.topic, value, partition=partition, on_delivery=self._delivered)
                        self.sent[partition] += 1

    def _delivered(self, error: KafkaError | None, message: Message) -> None:
        with self.lock:
            if error is not None:
                self.producer_errors[error.name()] += 1
                return
            self.latencies_ms.append(1000 * (message.latency() or 0.0))
            self.ledger.note_acknowledgement(message.partition() or 0, message.offset(), self._number(message), time.monotonic())

    def _consume(self, consumer: Consumer) -> None:
        while not self._stop_consuming.is_set():
            for message in consumer.consume(500, 0.1):
                if (error := message.error()) is not None:
                    if not retry_offset_fetch(consumer, error):
                        self.consumer_errors[error.name()] += 1
                elif self._is_own(message):
                    with self.lock:
                        self.ledger.note_read(message.partition() or 0, message.offset() or 0, self._number(message))
                        self.lock.notify_all()
        consumer.close()

    def _read_back(self, deadline: float) -> list[list[tuple[int, int]]]:
        """Returns the offset and number of every record, by partition. A record of another producer has the number -1."""
        consumer = Consumer({**self._client, "group.id": "unused", "enable.auto.commit": False, "enable.partition.eof": True})
        consumer.assign([TopicPartition(self.topic, partition, OFFSET_BEGINNING) for partition in range(len(self.sent))])
        logs: list[list[tuple[int, int]]] = [[] for _ in self.sent]
        unfinished = set(range(len(logs)))
        while unfinished and time.monotonic() < deadline:
            for message in consumer.consume(1000, 0.1):
                partition, error = message.partition() or 0, message.error()
                state = self.ledger.partitions[partition]
                if error is None:
                    logs[partition].append((message.offset() or 0, self._number(message) if self._is_own(message) else -1))
                # A new leader's high watermark may still be too low, so the first end of a partition need not be its last.
                elif error.code() == KafkaError._PARTITION_EOF and len(logs[partition]) >= state.acknowledged:
                    unfinished.discard(partition)
        consumer.close()
        return logs

    def _is_own(self, message: Message) -> bool:
        return (message.value() or b"").startswith(self._prefix)

    def _number(self, message: Message) -> int:
        return int((message.value() or b"")[len(self._prefix) : len(self._prefix) + 20])
