"""One logical process of the workload: a confluent-kafka producer and consumer, and their operations.

Invariants
- The start and the completion of every operation are recorded, even if it ends with an exception.
- A send that fails, or whose outcome is unknown, marks the session as `broken`. The worker then replaces it with a session that has a new
  process number.
- `positions` holds the next offset to read for each assigned key.
"""

from __future__ import annotations

import contextlib
import functools
import logging
import threading
import time
from collections.abc import Mapping, Sequence
from typing import Any

from confluent_kafka import Consumer, KafkaException, Message, Producer, TopicPartition

from jepsen_like.chaos.clients.keys import COPIES, TOPIC, copies_of, key_of, partition_of, topic_of
from jepsen_like.chaos.clients.results import class_of, class_of_all
from jepsen_like.chaos.clients.tuning import SHORT_TIMEOUTS, Tuning
from jepsen_like.chaos.clients.worker import WorkerContext
from jepsen_like.history import OpType
from raftkafka.tools.librdkafka.clients import retry_offset_fetch

SEND_TIMEOUT_S = 10.0
POLL_TIMEOUT_S = 0.05
MAX_MESSAGES = 500
COMMIT_TIMEOUT_S = 5.0
CLOSING_THREAD = "closing"
"""The name of the threads that close clients."""

SILENT = logging.getLogger("jepsen_like.chaos.clients")
SILENT.addHandler(logging.NullHandler())
SILENT.propagate = False


class BaseSession:
    """The state of a session with a new process number. A subclass creates its producer and its consumer."""

    _producer: Producer
    _consumer: Consumer

    def __init__(self, context: WorkerContext) -> None:
        self.process = next(context.numbers.processes)
        self.broken = False
        self._topic = context.topic
        self._recording = context.recording
        self._rebalanced: set[str] = set()

    def close(self) -> None:
        """Closes the clients in a background thread."""
        threading.Thread(target=self._close, name=CLOSING_THREAD, daemon=True).start()

    def _close(self) -> None:
        with contextlib.suppress(KafkaException):
            self._producer.purge(in_queue=True, in_flight=True, blocking=False)
            self._producer.poll(0)
        del self._producer  # otherwise it would keep requesting metadata for its topics, which recreates them after deletion
        with contextlib.suppress(KafkaException, RuntimeError):
            self._consumer.close()


class Session(BaseSession):
    """The clients of one process number."""

    def __init__(self, context: WorkerContext, *, group: str, protocol: str = "classic", tuning: Tuning = SHORT_TIMEOUTS) -> None:
        super().__init__(context)
        self.positions: dict[str, int] = {}
        self.seen: dict[str, int] = {}
        """The highest offset plus one that this process has seen in sends and polls, by key."""
        own = {**context.client, "client.id": f"chaos-{self.process}"}
        self._producer = Producer(
            {
                **own,
                "enable.idempotence": True,
                "acks": "all",
                "message.timeout.ms": int(SEND_TIMEOUT_S * 1000),
                **tuning.common,
                **tuning.producer,
            },
            logger=SILENT,
        )
        self._consumer = Consumer(
            {
                **own,
                "group.id": group,
                "enable.auto.commit": False,
                "enable.auto.offset.store": False,
                "auto.offset.reset": "earliest",
                "check.crcs": True,
                "topic.metadata.propagation.max.ms": 5000,
                **tuning.member(protocol),
            },
            logger=SILENT,
        )

    # --- operations

    def send(self, sends: Sequence[tuple[str, int]]) -> None:
        """Sends values to keys and waits for all delivery reports."""
        self._recording.invoke(self.process, "send", [["send", key, value] for key, value in sends])
        offsets: list[int | None] = [None] * len(sends)
        codes: list[int | None] = [None] * len(sends)
        left = set(range(len(sends)))
        texts: list[str] = []

        def delivered(place: int, error: Any, message: Message) -> None:
            left.discard(place)
            if error is None:
                offsets[place] = message.offset()
            else:
                codes[place] = error.code()
                texts.append(error.name())

        for place, (key, value) in enumerate(sends):
            try:
                self._producer.produce(
                    self._topic,
                    value=str(value),
                    partition=partition_of(key),
                    on_delivery=functools.partial(delivered, place),
                )
            except (KafkaException, BufferError) as error:
                left.discard(place)
                codes[place] = error.args[0].code() if isinstance(error, KafkaException) else -184
                texts.append(str(error))
        deadline = time.monotonic() + SEND_TIMEOUT_S + 5
        while left and time.monotonic() < deadline:
            with contextlib.suppress(KafkaException):  # a fatal error of the producer; the records' own errors follow
                self._producer.poll(0.2)
        for place in left:
            codes[place] = -192
            texts.append("no delivery report from the client library")
        kind = class_of_all(codes)
        self.broken |= kind is not OpType.OK
        done = [["send", key, [offset, value]] for (key, value), offset in zip(sends, offsets, strict=True)]
        self._recording.complete(kind, self.process, "send", done, ", ".join(sorted(set(texts))) or None)
        for (key, _), offset in zip(sends, offsets, strict=True):
            if offset is not None:
                self.seen[key] = max(self.seen.get(key, 0), offset + 1)

    def poll(self, timeout_s: float = POLL_TIMEOUT_S) -> int:
        """Polls once and returns the number of records. An error without records counts as a failed poll, since reading has no effect."""
        self._recording.invoke(self.process, "poll", [["poll"]])
        read: dict[str, list[list[int]]] = {}
        error: str | None = None
        try:
            first = self._consumer.poll(timeout_s)
            messages = [] if first is None else [first, *self._consumer.consume(MAX_MESSAGES - 1, 0)]
            for message in messages:
                trouble = message.error()
                if trouble is not None:
                    error = trouble.name()
                    retry_offset_fetch(self._consumer, trouble)
                    continue
                key, offset, value = record_of(message, self._topic)
                read.setdefault(key, []).append([offset, value])
        except KafkaException as failed:
            error = failed.args[0].name()
        except ValueError as failed:
            error = f"a value that was never sent: {failed}"
        kind = OpType.OK if read or error is None else OpType.FAIL
        rebalanced = [["rebalance", sorted(self._rebalanced)]] if self._rebalanced else []
        self._rebalanced.clear()
        self._recording.complete(kind, self.process, "poll", [["poll", read], *rebalanced], error)
        for key, records in read.items():
            self.positions[key] = records[-1][0] + 1
            self.seen[key] = max(self.seen.get(key, 0), self.positions[key])
        return sum(map(len, read.values()))

    def assign(self, positions: Mapping[str, int]) -> None:
        """Assigns these keys to the consumer, each at its given position."""
        keys = sorted(positions)
        self._recording.invoke(self.process, "assign", keys)
        self._consumer.assign([TopicPartition(topic_of(key, self._topic), partition_of(key), positions[key]) for key in keys])
        self.positions = dict(positions)
        self._recording.complete(OpType.OK, self.process, "assign", keys)

    def subscribe(self, keys: Sequence[str]) -> None:
        """Subscribes to the topic as a group member. The group assigns the keys."""
        self._recording.invoke(self.process, "subscribe", list(keys))
        self._consumer.subscribe([self._topic], on_assign=self._on_rebalance, on_revoke=self._on_rebalance, on_lost=self._on_rebalance)
        self._recording.complete(OpType.OK, self.process, "subscribe", list(keys))

    def _on_rebalance(self, _consumer: Consumer, partitions: Sequence[TopicPartition]) -> None:
        """Notes that a rebalance during a poll has assigned or revoked keys. The group's offsets now determine their positions."""
        for partition in partitions:
            key = key_of(partition.partition)
            self._rebalanced.add(key)
            self.positions.pop(key, None)

    def commit(self) -> None:
        """Commits this process's positions in its group."""
        positions = dict(self.positions)
        if not positions:
            return
        self._recording.invoke(self.process, "commit", positions)
        error: str | None = None
        kind = OpType.OK
        try:
            offsets = [TopicPartition(self._topic, partition_of(key), offset) for key, offset in sorted(positions.items())]
            for response in self._consumer.commit(offsets=offsets, asynchronous=False) or ():
                if response.error is not None:
                    kind, error = OpType.INFO, response.error.name()
        except KafkaException as failed:
            kind, error = class_of(failed.args[0].code()), failed.args[0].name()
        self._recording.complete(kind, self.process, "commit", positions, error)

    def committed(self, keys: Sequence[str]) -> dict[str, int]:
        """Returns the group's committed offsets, or an empty result if the coordinator does not respond."""
        self._recording.invoke(self.process, "committed", {})
        try:
            requested = [TopicPartition(self._topic, partition_of(key)) for key in keys]
            responses = self._consumer.committed(requested, timeout=COMMIT_TIMEOUT_S)
        except KafkaException as failed:
            self._recording.complete(OpType.FAIL, self.process, "committed", {}, failed.args[0].name())
            return {}
        successful = [response for response in responses if response.error is None]
        found = {key_of(response.partition): response.offset if response.offset >= 0 else None for response in successful}
        self._recording.complete(OpType.OK, self.process, "committed", found)
        return {key: offset for key, offset in found.items() if offset is not None}

    def crash(self) -> None:
        """Records that this process has ended for good. Its clients are closed in the background, because that can be slow."""
        self._recording.invoke(self.process, "crash", None)
        self._recording.complete(OpType.INFO, self.process, "crash", None)
        self.close()


def record_of(message: Message, topic: str) -> tuple[str, int, int]:
    """Returns the key, offset and value of a record in a run on `topic`. Raises `ValueError` if the value is not a number."""
    partition = message.partition()
    offset = message.offset()
    value = message.value()
    assert partition is not None and offset is not None
    return key_of(partition, COPIES if message.topic() == copies_of(topic) else TOPIC), offset, int(value or b"")
