"""One transactional process of the workload. Its writes must be atomic, and its copies must happen exactly once.

A *write* sends values to some keys. A *copy* consumes records for the copiers' group, sends values, and commits the consumed offsets in the
same transaction. Some transactions are deliberately aborted.

Invariants
- A transaction is ok if the coordinator confirmed the commit. It is fail if no commit was requested, if a later abort succeeded, or if a
  successor aborted it (`is_fenced`). Any other outcome is info, and marks the session as `broken`.
- A send that is not acknowledged marks the session as `broken` too. After the abort, librdkafka could reuse its sequence number, and the
  broker would then drop a record of the next transaction as a duplicate.
- After an aborted copy, the consumer rewinds and consumes the same records again.

Source: KIP-98, KIP-447 (the group metadata is sent with the offsets, so that a replaced member cannot commit).
"""

from __future__ import annotations

import contextlib
import functools
import time
from collections.abc import Callable, Sequence
from typing import Any

from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaError, KafkaException, Message, Producer, TopicPartition

from jepsen_like.chaos.clients.keys import key_of, partition_of, topic_of
from jepsen_like.chaos.clients.session import SILENT, BaseSession, record_of
from jepsen_like.chaos.clients.tuning import SHORT_TIMEOUTS, Tuning
from jepsen_like.chaos.clients.worker import WorkerContext
from jepsen_like.history import OpType
from raftkafka.tools.librdkafka.clients import flush, records_of, unwrap_fatal_error

GROUP = "copiers"
_MAX_CONSUMED = 100

Send = tuple[str, int]


class TransactionalSession(BaseSession):
    """The clients of one process number under a transactional id."""

    def __init__(
        self, context: WorkerContext, *, transactional_id: str, protocol: str = "classic", tuning: Tuning = SHORT_TIMEOUTS
    ) -> None:
        super().__init__(context)
        self.is_fenced = False
        """Whether a later session has taken over the transactional id and aborted the open transaction."""
        self._protocol = protocol
        self._tuning = tuning
        own = {**context.client, "client.id": f"chaos-{self.process}", **tuning.common}
        self._producer = Producer(
            {
                **own,
                "transactional.id": transactional_id,
                "transaction.timeout.ms": tuning.transaction_timeout_s * 1000,
                # librdkafka looks for the successor of a group coordinator that has left the cluster only when one of its connections opens
                # or closes. Without this setting, `send_offsets_to_transaction` can block forever, whatever the other timeouts are.
                "connections.max.idle.ms": 2000,
                **tuning.producer,
            },
            logger=SILENT,
        )
        self._consumer = Consumer(
            {
                **own,
                "group.id": f"{self._topic}-{GROUP}",
                "enable.auto.commit": False,
                "enable.auto.offset.store": False,
                "auto.offset.reset": "error",  # see `_reset_offsets`
                "isolation.level": "read_committed",
                **tuning.member(protocol),
            },
            logger=SILENT,
        )
        self._consumer.subscribe([self._topic], on_assign=self._on_rebalance, on_revoke=self._on_rebalance, on_lost=self._on_rebalance)

    def open(self) -> bool:
        """Initializes the transactional id, which completes the previous session's open transaction. Returns whether that succeeded."""
        try:
            self._producer.init_transactions(self._tuning.call_timeout_s)
        except KafkaException:
            self.broken = True
        return not self.broken

    # --- operations

    def write(self, sends: Sequence[Send], *, aborts: bool, before_end: Callable[[], None] | None = None) -> None:
        """Sends values in a transaction. `before_end` is called after the last delivery report, before the commit or abort."""
        self._recording.invoke(self.process, "txn", [["send", key, value] for key, value in sends])
        try:
            self._producer.begin_transaction()
            done = self._send(sends)
            if before_end is not None:
                before_end()
            kind, error = self._end(aborts=aborts)
        except KafkaException as failed:
            kind, error = self._abort_after_error(failed)
            done = [["send", key, [None, value]] for key, value in sends]
        self._complete(kind, done, error)

    def copy(self, sends: Sequence[Send], *, aborts: bool) -> None:
        """Consumes records, then sends values and commits the offsets in one transaction. Does nothing if no records arrive."""
        self._recording.invoke(self.process, "txn", [["poll"], *(["send", key, value] for key, value in sends)])
        read = self._consume()
        offsets = {key: records[-1][0] + 1 for key, records in read.items()}
        rebalanced = [["rebalance", sorted(self._rebalanced)]] if self._rebalanced else []
        if not read:
            self._complete(OpType.OK, [["poll", {}], *rebalanced], None)
            return
        done: list[Any] = [["send", key, [None, value]] for key, value in sends]
        try:
            self._producer.begin_transaction()
            done = self._send(sends)
            positions = [TopicPartition(topic_of(key, self._topic), partition_of(key), offset) for key, offset in offsets.items()]
            self._producer.send_offsets_to_transaction(positions, self._consumer.consumer_group_metadata(), self._tuning.attempt_timeout_s)
            kind, error = self._end(aborts=aborts)
        except KafkaException as failed:
            kind, error = self._abort_after_error(failed)
        if kind is not OpType.OK:
            self._rewind()
        self._complete(kind, [["poll", read], *done, ["offsets", GROUP, offsets], *rebalanced], error)

    def crash(self) -> None:
        """Abandons this session, and closes its clients in the background."""
        self.close()

    # --- internals

    def _complete(self, kind: OpType, done: list[Any], error: str | None) -> None:
        self._recording.complete(kind, self.process, "txn", done, error)
        if kind is OpType.OK:
            self._rebalanced.clear()

    def _send(self, sends: Sequence[Send]) -> list[Any]:
        """Sends the values and waits for the delivery reports. A failed send makes the later commit fail."""
        offsets: dict[int, int | None] = {}

        def delivered(place: int, error: Any, message: Message) -> None:
            offsets[place] = None if error is not None else message.offset()

        try:
            for place, (key, value) in enumerate(sends):
                response = functools.partial(delivered, place)
                self._producer.produce(topic_of(key, self._topic), value=str(value), partition=partition_of(key), on_delivery=response)
            flush(self._producer, self._tuning.call_timeout_s)
        finally:
            self.broken |= any(offsets.get(place) is None for place in range(len(sends)))
        return [["send", key, [offsets.get(place), value]] for place, (key, value) in enumerate(sends)]

    def _end(self, *, aborts: bool) -> tuple[OpType, str | None]:
        if aborts:
            self.broken |= not self._abort()
            return OpType.FAIL, "deliberately aborted"
        deadline = time.monotonic() + self._tuning.call_timeout_s
        while True:
            try:
                with unwrap_fatal_error():
                    self._producer.commit_transaction(self._tuning.attempt_timeout_s)
            except KafkaException as failed:
                error = failed.args[0]
                if error.txn_requires_abort() and self._abort():
                    return OpType.FAIL, error.name()
                if not error.retriable() or time.monotonic() > deadline:
                    self.broken = True
                    return OpType.FAIL if self.is_fenced else OpType.INFO, error.name()
            else:
                return OpType.OK, None

    def _abort_after_error(self, failed: KafkaException) -> tuple[OpType, str]:
        """Aborts after an error. No commit was requested, so the transaction has definitely failed."""
        # If the abort fails too, confluent-kafka never frees `failed`, and the frames of its traceback would keep the producer connected.
        failed.__traceback__ = None
        self.broken |= not self._abort()
        return OpType.FAIL, failed.args[0].name()

    def _abort(self) -> bool:
        try:
            with unwrap_fatal_error():
                self._producer.abort_transaction(self._tuning.call_timeout_s)
        except KafkaException:
            return False
        return True

    def _consume(self) -> dict[str, list[list[int]]]:
        read: dict[str, list[list[int]]] = {}
        with contextlib.suppress(KafkaException):  # reading has no effect: the next copy tries again
            messages = self._consumer.consume(_MAX_CONSUMED, 0.1)
            if resets := list(filter(_is_offset_reset, messages)):
                self._reset_offsets(resets)
                return {}
            for message in records_of(self._consumer, messages):
                key, offset, value = record_of(message, self._topic)
                read.setdefault(key, []).append([offset, value])
        return read

    def _reset_offsets(self, resets: Sequence[Message]) -> None:
        """Rewinds to the committed offsets. A partition starts at its earliest offset if its committed one is missing or out of range.

        `auto.offset.reset=earliest` would process records twice, because librdkafka can take UNSTABLE_OFFSET_COMMIT for a missing offset.
        """
        try:
            starts = self._consumer.committed(self._consumer.assignment(), self._tuning.attempt_timeout_s)
        except KafkaException:
            self._rewind()
            return
        rejected = {(message.partition(), message.offset()) for message in resets}
        for start in starts:
            if start.error is None and (start.offset < 0 or (start.partition, start.offset) in rejected):
                start.offset = OFFSET_BEGINNING
        self._reassign(starts)

    def _rewind(self) -> None:
        """Rewinds to the group's committed offsets."""
        with contextlib.suppress(KafkaException):
            self._reassign([TopicPartition(each.topic, each.partition) for each in self._consumer.assignment()])

    def _reassign(self, starts: list[TopicPartition]) -> None:
        """Assigns all partitions again at these offsets. `seek` would block forever on a partition that is being rebalanced."""
        if self._protocol == "consumer":  # this protocol allows only incremental assignment
            self._consumer.incremental_unassign(starts)
            self._consumer.incremental_assign(starts)
        else:
            self._consumer.assign(starts)

    def _on_rebalance(self, _consumer: Consumer, partitions: Sequence[TopicPartition]) -> None:
        self._rebalanced.update(key_of(partition.partition) for partition in partitions)


def _is_offset_reset(message: Message) -> bool:
    error = message.error()
    return error is not None and error.code() == KafkaError._AUTO_OFFSET_RESET
