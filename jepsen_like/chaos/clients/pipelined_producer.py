"""Producers that do not wait for a response before they send more, so that a fault hits several requests in flight.

A process of a history has one operation at a time, so each send gets a process number of its own. The send also names its producer, which
lets the checker verify the order of sends that overlap.
"""

from __future__ import annotations

import contextlib
import functools
import time
from collections.abc import Mapping
from typing import Any

import attrs
from confluent_kafka import KafkaError, KafkaException, Message, Producer

from jepsen_like.chaos.clients.keys import partition_of
from jepsen_like.chaos.clients.session import SILENT
from jepsen_like.chaos.clients.worker import Worker
from jepsen_like.history import OpType
from raftkafka.tools.librdkafka.clients import flush, unwrap_fatal_error

RECORDS_PER_SEND = 5
"""Each record is a batch of its own, so one send fills the five requests that an idempotent producer may have in flight."""
_MAX_QUEUED_RECORDS = 400
_SEND_INTERVAL_S = 0.05
_FLUSH_TIMEOUT_S, _STEADY_FLUSH_TIMEOUT_S = 20.0, 120.0


@attrs.define(eq=False)
class _Send:
    """A send operation whose delivery reports are still arriving."""

    process: int
    producer_id: int
    key: str
    values: list[int]
    offsets: dict[int, int | None] = attrs.field(factory=dict)
    errors: set[str] = attrs.field(factory=set)


class PipelinedProducer(Worker):
    """An idempotent producer. In a steady load it keeps its rate and librdkafka's defaults, and a fatal error ends the run."""

    def run(self) -> None:
        while not self._context.stop.is_set():
            producer = Producer({**self._context.client, "client.id": self._context.task.name, **self._config()}, logger=SILENT)
            try:
                self._produce(producer)
            except KafkaException:  # a fatal error, such as a gap in the sequence
                if self._context.settings.is_steady:
                    raise
            finally:
                with contextlib.suppress(KafkaException), unwrap_fatal_error():
                    producer.purge(in_queue=True, in_flight=True, blocking=False)
                    producer.poll(0)

    def _config(self) -> Mapping[str, Any]:
        settings = self._context.settings
        small_batches = {} if settings.is_steady else {"batch.num.messages": 1}
        return {**settings.tuning.common, **settings.tuning.producer, "enable.idempotence": True, **small_batches}

    def _produce(self, producer: Producer) -> None:
        settings = self._context.settings
        producer_id = next(self._context.numbers.processes)
        start_s, sent = time.monotonic(), 0
        while not self._context.stop.is_set():
            if settings.is_steady:
                due = int((time.monotonic() - start_s) * settings.steady_records_per_s / settings.workers) - sent
            else:
                due = RECORDS_PER_SEND if len(producer) < _MAX_QUEUED_RECORDS else 0
            if due:
                self._send(producer, producer_id, due)
                sent += due
            next_send_s = time.monotonic() + _SEND_INTERVAL_S
            while (left_s := next_send_s - time.monotonic()) > 0:
                producer.poll(max(left_s, 0.001))  # A delivery report is timed when it is polled.
        flush(producer, _STEADY_FLUSH_TIMEOUT_S if settings.is_steady else _FLUSH_TIMEOUT_S)

    def _send(self, producer: Producer, producer_id: int, count: int) -> None:
        context = self._context
        values = [next(context.numbers.values) for _ in range(count)]
        send = _Send(next(context.numbers.processes), producer_id, self._rng.choice(context.settings.keys), values)
        context.recording.invoke(send.process, "send", [["send", send.key, value] for value in values])
        for value in values:
            report = functools.partial(self._delivered, send, value)
            try:
                producer.produce(context.topic, value=str(value), partition=partition_of(send.key), on_delivery=report)
            except BufferError:
                report(KafkaError(KafkaError._QUEUE_FULL), None)

    def _delivered(self, send: _Send, value: int, error: KafkaError | None, message: Message | None) -> None:
        """Completes the send after its last report. No error is definite, because an earlier attempt may have been appended."""
        send.offsets[value] = message.offset() if error is None and message is not None else None
        if error is not None:
            send.errors.add(error.name())
        if len(send.offsets) < len(send.values):
            return
        done = [*(["send", send.key, [send.offsets[each], each]] for each in send.values), ["producer", send.producer_id]]
        kind = OpType.INFO if send.errors else OpType.OK
        self._context.recording.complete(kind, send.process, "send", done, ", ".join(sorted(send.errors)) or None)


class ProducerWithoutRetries(PipelinedProducer):
    """A producer with `retries=0` and no idempotence, so that the history shows the errors that other producers hide."""

    def _config(self) -> Mapping[str, Any]:
        timeouts = {"request.timeout.ms": 3_000, "socket.timeout.ms": 4_000, "message.timeout.ms": 5_000}
        return {**self._context.settings.tuning.common, **timeouts, "acks": "all", "retries": 0}
