"""One transactional process of the workload: what it writes is there as a whole, and what it copies is copied once.

A *write* sends values to some keys. A *copy* consumes what the group of the copiers has not consumed yet, sends a value for it, and commits
the offsets with the same transaction. Some are aborted on purpose.

Invariants
- ok: the coordinator has said that it is committed. fail: no commit was asked for, or an abort has succeeded after it, or a successor has
  aborted it (`is_fenced`). Anything else is info, and then the session is `broken`.
- What an aborted copy has consumed is consumed again: the consumer goes back.

Source: KIP-98, KIP-447 (the group's metadata goes with the offsets, so that a member that was replaced commits nothing).
"""

from __future__ import annotations

import contextlib
import functools
import threading
import time
from collections.abc import Callable, Mapping, Sequence
from typing import Any

from confluent_kafka import Consumer, KafkaException, Message, Producer, TopicPartition

from jepsen_like.chaos.recording import Recording
from jepsen_like.chaos.session import SILENT, key_of, partition_of, record_of, topic_of
from jepsen_like.chaos.tuning import SHORT_TIMEOUTS, Tuning
from jepsen_like.history import OpType

GROUP = "copiers"
_MAX_CONSUMED = 100

Send = tuple[str, int]


class TransactionalSession:
    """The clients of one process number under a transactional id."""

    def __init__(
        self,
        *,
        process: int,
        transactional_id: str,
        client: Mapping[str, str],
        topic: str,
        recording: Recording,
        protocol: str = "classic",
        tuning: Tuning = SHORT_TIMEOUTS,
    ) -> None:
        self.process = process
        self.broken = False
        self.is_fenced = False
        """A later session has the transactional id now, and has ended what was open."""
        self.seen: dict[str, int] = {}
        """The end of what this process knows to be committed, of each key."""
        self._topic = topic
        self._protocol = protocol
        self._recording = recording
        self._tuning = tuning
        self._rebalanced: set[str] = set()
        own = {**client, "client.id": f"chaos-{process}", **tuning.common}
        self._producer = Producer(
            {
                **own,
                "transactional.id": transactional_id,
                "transaction.timeout.ms": tuning.transaction_timeout_s * 1000,
                **tuning.producer,
            },
            logger=SILENT,
        )
        self._consumer = Consumer(
            {
                **own,
                "group.id": f"{topic}-{GROUP}",
                "enable.auto.commit": False,
                "enable.auto.offset.store": False,
                "auto.offset.reset": "earliest",
                "isolation.level": "read_committed",
                **tuning.member(protocol),
            },
            logger=SILENT,
        )
        self._consumer.subscribe([topic], on_assign=self._moved, on_revoke=self._moved, on_lost=self._moved)

    def open(self) -> bool:
        """Takes over the transactional id, which ends what its user before has left open; whether that succeeded."""
        try:
            self._producer.init_transactions(self._tuning.call_timeout_s)
        except KafkaException:
            self.broken = True
        return not self.broken

    # --- operations

    def write(self, sends: Sequence[Send], *, aborts: bool, before_end: Callable[[], None] | None = None) -> None:
        """Sends values in a transaction. `before_end` is called between the last answer and the end."""
        self._recording.invoke(self.process, "txn", [["send", key, value] for key, value in sends])
        try:
            self._producer.begin_transaction()
            done = self._send(sends)
            if before_end is not None:
                before_end()
            kind, error = self._end(aborts=aborts)
        except KafkaException as failed:
            kind, error = self._give_up(failed)
            done = [["send", key, [None, value]] for key, value in sends]
        self._complete(kind, done, error)

    def copy(self, sends: Sequence[Send], *, aborts: bool) -> None:
        """Consumes, and sends values in the transaction that commits the consumed offsets; nothing when there is nothing to consume."""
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
            kind, error = self._give_up(failed)
        if kind is not OpType.OK:
            self._go_back()
        self._complete(kind, [["poll", read], *done, ["offsets", GROUP, offsets], *rebalanced], error)

    def crash(self) -> None:
        """This process is never heard of again; its clients are closed behind everybody's back."""
        threading.Thread(target=self._close, daemon=True).start()

    # --- how

    def _complete(self, kind: OpType, done: list[Any], error: str | None) -> None:
        self._recording.complete(kind, self.process, "txn", done, error)
        if kind is not OpType.OK:
            return
        self._rebalanced.clear()
        for micro in done:
            if micro[0] == "send" and micro[2][0] is not None:
                self.seen[micro[1]] = max(self.seen.get(micro[1], 0), micro[2][0] + 1)

    def _send(self, sends: Sequence[Send]) -> list[Any]:
        """Sends, and waits for the answers; what failed comes up when the transaction is to be committed."""
        offsets: dict[int, int | None] = {}

        def delivered(place: int, error: Any, message: Message) -> None:
            offsets[place] = None if error is not None else message.offset()

        for place, (key, value) in enumerate(sends):
            answer = functools.partial(delivered, place)
            self._producer.produce(topic_of(key, self._topic), value=str(value), partition=partition_of(key), on_delivery=answer)
        self._producer.flush(self._tuning.call_timeout_s)
        return [["send", key, [offsets.get(place), value]] for place, (key, value) in enumerate(sends)]

    def _end(self, *, aborts: bool) -> tuple[OpType, str | None]:
        if aborts:
            self.broken |= not self._abort()
            return OpType.FAIL, "aborted on purpose"
        deadline = time.monotonic() + self._tuning.call_timeout_s
        while True:
            try:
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

    def _give_up(self, failed: KafkaException) -> tuple[OpType, str]:
        """Something went wrong before a commit was asked for, so there will be none."""
        self.broken |= not self._abort()
        return OpType.FAIL, failed.args[0].name()

    def _abort(self) -> bool:
        try:
            self._producer.abort_transaction(self._tuning.call_timeout_s)
        except KafkaException:
            return False
        return True

    def _consume(self) -> dict[str, list[list[int]]]:
        read: dict[str, list[list[int]]] = {}
        with contextlib.suppress(KafkaException):  # reading has no effect: the next copy tries again
            for message in self._consumer.consume(_MAX_CONSUMED, 0.1):
                if message.error() is None:
                    key, offset, value = record_of(message, self._topic)
                    read.setdefault(key, []).append([offset, value])
        return read

    def _go_back(self) -> None:
        """To what the group has committed; `seek` would wait for ever for a key that is changing hands."""
        with contextlib.suppress(KafkaException):
            keys = [TopicPartition(each.topic, each.partition) for each in self._consumer.assignment()]
            if self._protocol == "consumer":  # whose members may not replace all that they have
                self._consumer.incremental_unassign(keys)
                self._consumer.incremental_assign(keys)
            else:
                self._consumer.assign(keys)

    def _moved(self, _consumer: Consumer, partitions: Sequence[TopicPartition]) -> None:
        self._rebalanced.update(key_of(partition.partition) for partition in partitions)

    def _close(self) -> None:
        with contextlib.suppress(KafkaException):
            self._producer.purge(in_queue=True, in_flight=True, blocking=False)
            self._producer.poll(0)
        del self._producer  # which would go on asking for its topics, and so make them again when they are deleted
        with contextlib.suppress(KafkaException, RuntimeError):
            self._consumer.close()
