"""The members of a run's share group. Each client process runs a series of sessions that fetch and accept the other workers' records.

Invariant: an `accept` operation is ok only for the offsets whose acknowledgement the brokers have confirmed, and lists only those.
"""

from __future__ import annotations

import contextlib
import threading
import time
from collections.abc import Iterable, Mapping

from confluent_kafka import KafkaException, Message, ShareConsumer
from confluent_kafka.admin import (  # type: ignore[attr-defined]
    AdminClient,
    AlterConfigOpType,
    ConfigEntry,
    ConfigResource,
    ResourceType,
)

from jepsen_like.chaos.clients.keys import key_of
from jepsen_like.chaos.clients.session import CLOSING_THREAD, SILENT, record_of
from jepsen_like.chaos.clients.worker import Worker, WorkerContext
from jepsen_like.chaos.recording import record_join
from jepsen_like.history import OpType

MEMBERS = 3
CRASH_EVERY_S = 20.0
RECORD_LOCK_MS = 10_000
"""The acquisition lock duration of a record (`group.share.record.lock.duration.ms`)."""
_TAKE_S = 0.2
_REST_S = 120.0


class ShareSession:
    """The consumer of one process number."""

    def __init__(self, context: WorkerContext) -> None:
        tuning = context.settings.tuning
        self.process = next(context.numbers.processes)
        self._accept_timeout_s = tuning.attempt_timeout_s
        self._topic = context.topic
        self._recording = context.recording
        settings = {**context.client, "client.id": f"chaos-{self.process}", "group.id": group_of(self._topic), **tuning.common}
        self._consumer = ShareConsumer(settings, logger=SILENT)
        self._consumer.subscribe([self._topic])

    def take(self) -> int:
        """Polls once, accepts the records, and returns their number."""
        self._recording.invoke(self.process, "take", {})
        taken: dict[str, list[list[int]]] = {}
        error: str | None = None
        try:
            for key, offset, value in self._records(self._consumer.poll(_TAKE_S)):
                taken.setdefault(key, []).append([offset, value])
        except KafkaException as failed:
            error = failed.args[0].name()
        self._recording.complete(OpType.OK if taken or error is None else OpType.FAIL, self.process, "take", taken, error)
        if taken:
            self._accept({key: [offset for offset, _ in records] for key, records in taken.items()})
        return sum(map(len, taken.values()))

    def close(self) -> None:
        """Closes the consumer in a background thread. Its unaccepted records are redelivered to other members."""

        def close() -> None:
            with contextlib.suppress(KafkaException, RuntimeError):
                self._consumer.close()

        threading.Thread(target=close, name=CLOSING_THREAD, daemon=True).start()

    def _records(self, messages: Iterable[Message] | None) -> Iterable[tuple[str, int, int]]:
        return [record_of(message, self._topic) for message in messages or () if message.error() is None]

    def _accept(self, offsets: dict[str, list[int]]) -> None:
        self._recording.invoke(self.process, "accept", offsets)
        accepted: dict[str, list[int]] = {}
        rejected: list[str] = []
        try:
            for partition, failed in self._consumer.commit_sync(self._accept_timeout_s).items():
                key = key_of(partition.partition)
                if failed is None and key in offsets:
                    accepted[key] = offsets[key]
                elif failed is not None:
                    rejected.append(failed.args[0].name())
        except KafkaException as failed:
            rejected.append(failed.args[0].name())
        kind = OpType.OK if accepted else OpType.INFO
        self._recording.complete(kind, self.process, "accept", accepted or offsets, ", ".join(sorted(set(rejected))) or None)


class ShareWorker(Worker):
    """A member of the share group."""

    def run(self) -> None:
        context = self._context
        while not context.stop.is_set():
            session = ShareSession(context)
            if context.settings.is_steady:
                record_join(context.recording, session.process, group_of(context.topic), context.settings.keys)
            end_s = time.monotonic() + self._rng.uniform(0.5, 1.5) * CRASH_EVERY_S
            while not context.stop.wait(context.settings.interval_s) and time.monotonic() < end_s:
                session.take()
            session.close()


def drain_share_group(context: WorkerContext) -> bool:
    """Consumes the remaining records with a new member, until none arrives for longer than the lock duration. Returns false on timeout."""
    session = ShareSession(context)
    deadline = silent_since = time.monotonic()
    deadline += _REST_S
    try:
        while time.monotonic() < deadline:
            if session.take():
                silent_since = time.monotonic()
            elif time.monotonic() - silent_since > 1.2 * RECORD_LOCK_MS / 1000:
                return True
        return False
    finally:
        session.close()


def reset_share_group_to_earliest(client: Mapping[str, str], topic: str) -> None:
    """Sets the share group's `share.auto.offset.reset` to earliest, so that it gets all records. Raises `KafkaException`."""
    entry = ConfigEntry("share.auto.offset.reset", "earliest", incremental_operation=AlterConfigOpType.SET)
    resource = ConfigResource(ResourceType.GROUP, group_of(topic), incremental_configs=[entry])
    admin = AdminClient({**client, "log_level": 0})
    for done in admin.incremental_alter_configs([resource]).values():
        done.result(30)


def group_of(topic: str) -> str:
    """The share group of a run."""
    return f"{topic}-takers"
