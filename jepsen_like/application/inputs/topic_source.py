"""Produces the inputs to a topic. An input is accepted when the brokers have acknowledged it."""

from __future__ import annotations

import contextlib
import functools
from typing import TYPE_CHECKING

from confluent_kafka import KafkaError, KafkaException, Producer

from jepsen_like.application.inputs.ledger import Ledger
from jepsen_like.application.inputs.settings import InputRecord, encoded
from jepsen_like.application.inputs.source import FeedError

if TYPE_CHECKING:
    from confluent_kafka import Message

_MAX_QUEUED_RECORDS = 20_000
_AFTER_TRUNCATION = (KafkaError.OUT_OF_ORDER_SEQUENCE_NUMBER, KafkaError.UNKNOWN_PRODUCER_ID, KafkaError._FATAL)
"""The errors of a producer whose acknowledged records are gone. `produce` reports any fatal error as the last of them."""
_PRODUCER_CONFIG: dict[str, str | int | bool] = {
    "client.id": "raftkafka-input",
    "enable.idempotence": True,
    "partitioner": "murmur2_random",  # The Java client chooses the same partitions, which a join with another topic relies on.
    # The input must resume quickly after a fault, even with a silent broker, or the application would seem to recover slowly.
    "reconnect.backoff.max.ms": 500,
    "socket.timeout.ms": 3_000,
    "socket.connection.setup.timeout.ms": 3_000,
    "topic.metadata.refresh.interval.ms": 1_000,
    "metadata.max.age.ms": 900_000,  # By default, the topic would expire after three refresh intervals.
    "queue.buffering.max.kbytes": 2**31 - 1,  # Only `_MAX_QUEUED_RECORDS` limits the queue.
    "log_level": 0,
}


class TopicSource:
    """A `Source` with an idempotent producer.

    After an unclean election, the new leader lacks the producer's last sequence numbers, which librdkafka treats as a fatal error. A new
    producer then takes over. It does not repeat the pending records, because some of them may be stored, so their outcome stays unknown.
    """

    def __init__(self, topic: str, ledger: Ledger, *, bootstrap: str) -> None:
        self.last_failure: str | None = None
        self._topic = topic
        self._ledger = ledger
        self._config = {"bootstrap.servers": bootstrap, **_PRODUCER_CONFIG}
        self._producer = Producer(self._config)

    def has_room(self) -> bool:
        return len(self._producer) < _MAX_QUEUED_RECORDS

    def send(self, record: InputRecord) -> None:
        try:
            self._producer.produce(
                self._topic,
                value=encoded(record.value or ""),
                # A key from a JSON file can contain half of a surrogate pair, which has no encoding.
                key=None if record.key is None else record.key.encode(errors="replace"),
                headers=[(header.name, header.value.encode(errors="replace")) for header in record.headers],
                on_delivery=functools.partial(self._note_outcome, record.id),
            )
        except KafkaException as error:
            self._replace_producer(error)

    def poll(self) -> None:
        try:
            self._producer.poll(0)
        except KafkaException as error:
            self._replace_producer(error)

    def end_input(self) -> None:
        """Does nothing, because the producer sends its queue without being asked."""

    def is_drained(self) -> bool:
        return len(self._producer) == 0

    def stop_waiting(self) -> None:
        raise FeedError(f"the brokers did not accept {len(self._producer)} records")

    def close(self) -> None:
        self._drop_pending_records()
        del self._producer

    def _replace_producer(self, error: KafkaException) -> None:
        """Starts a new producer after a truncation of the log. Raises `FeedError` for any other error."""
        cause: KafkaError = error.args[0]
        if cause.code() not in _AFTER_TRUNCATION:
            raise FeedError(f"its producer failed: {error}") from None
        self._drop_pending_records()
        self._producer = Producer(self._config)

    def _drop_pending_records(self) -> None:
        self._producer.purge()
        # The queued callbacks refer to this object, which would keep the producer and its connections alive.
        with contextlib.suppress(KafkaException):  # The queue may still hold the fatal error.
            self._producer.flush(0)

    def _note_outcome(self, record_id: str, error: KafkaError | None, _message: Message) -> None:
        if error is None:
            self._ledger.accept(record_id)
        elif not error.name().startswith("_PURGE"):
            self.last_failure = f"the brokers did not accept a record: {error.str()}"
