"""A steady load, as applications produce it: pipelined idempotent producers and transactions, read by all three kinds of group at once.

The clients use librdkafka's default timeouts. The producers keep their rate without waiting for responses, so several requests are in
flight whenever a broker is slow.

Invariant: the groups keep running after the producers have stopped, until each has read the whole log or `CATCH_UP_S` has passed.
"""

from __future__ import annotations

import contextlib
import functools
import threading
import time
from collections.abc import Mapping
from typing import Any

import attrs
from confluent_kafka import KafkaError, KafkaException, Message, Producer

from jepsen_like.chaos.results import class_of_all
from jepsen_like.chaos.session import SILENT, Session, partition_of
from jepsen_like.chaos.share_worker import MEMBERS, ShareWorker
from jepsen_like.chaos.systems import wait_until
from jepsen_like.chaos.transactional_worker import COPY_KEYS, TransactionalWorker, end_transactions
from jepsen_like.chaos.worker import Worker, WorkerContext, WorkloadSettings
from jepsen_like.chaos.workload import FINAL_GROUP, final_reads
from jepsen_like.checker.group_reads import group_reads
from jepsen_like.checker.operations import index_history
from jepsen_like.checker.version_orders import version_orders
from jepsen_like.history import History

CATCH_UP_S = 120.0
"""Longer than the default group session timeout (45 s) and record lock duration (30 s) together."""
DEFAULT_RECORD_LOCK_MS = 30_000
OPERATIONS_PER_S = 4.0
"""The most transactions, polls or share fetches of one client. The clients compete for CPU time too, so they work in large batches."""
_SEND_INTERVAL_S = 0.05
_COMMIT_INTERVAL_S = 1.0
_FLUSH_TIMEOUT_S = 120.0
_CLOSE_TIMEOUT_S = 10.0
_MEMBERS_PER_GROUP = 2


class SteadyLoad:
    """The clients. The producers run until `place.stop` is set, and the groups until `finish` or `stop`."""

    def __init__(self, place: WorkerContext) -> None:
        settings = attrs.evolve(place.settings, operations_per_s=OPERATIONS_PER_S)
        self._place = attrs.evolve(place, settings=settings)
        self._stop_groups = threading.Event()
        reading = attrs.evolve(self._place, stop=self._stop_groups)
        self._producers = [
            *_workers(PipelinedProducer, settings.workers, self._place),
            *_workers(TransactionalWorker, settings.transactional_workers, self._place),
        ]
        self._members = [
            *_workers(ClassicMember, _MEMBERS_PER_GROUP, reading),
            *_workers(ConsumerMember, _MEMBERS_PER_GROUP, reading),
            *_workers(ShareWorker, MEMBERS, reading),
        ]
        self.workers = [*self._producers, *self._members]

    def finish(self) -> list[str]:
        """Stops the producers, reads the log back and lets the groups catch up. Returns a sentence for each step that did not complete."""
        place, transactional = self._place, self._place.settings.transactional_workers
        place.stop.set()
        for producer in self._producers:
            producer.join(_FLUSH_TIMEOUT_S + _CLOSE_TIMEOUT_S)
        problems = [f"{producer.name} did not stop." for producer in self._producers if producer.is_alive()]
        cluster: dict[str, Any] = {"known": place.known, "client": place.client, "topic": place.topic, "recording": place.recording}
        problems += [f"The last transaction of {name} could not be ended." for name in end_transactions(count=transactional, **cluster)]
        keys = [*place.settings.keys, *(COPY_KEYS if transactional else ())]
        if not final_reads(keys=keys, stop=threading.Event(), must_read_all=True, **cluster):
            problems.append("The final reads did not get past every known offset.")
        if not wait_until(lambda: not self._lagging_groups(), timeout_s=CATCH_UP_S):
            problems.append(f"These groups did not catch up within {CATCH_UP_S:.0f} s: {', '.join(self._lagging_groups())}.")
        self.stop()
        for member in self._members:
            member.join(_CLOSE_TIMEOUT_S)
        return problems + [f"{worker.name} ended with {worker.error!r}." for worker in self.workers if worker.error is not None]

    def stop(self) -> None:
        """Tells every client to stop, without waiting."""
        self._place.stop.set()
        self._stop_groups.set()

    def _lagging_groups(self) -> list[str]:
        recording = self._place.recording
        log = {key: recording.values_read(FINAL_GROUP, key) for key in self._place.settings.keys}
        return [group for group in recording.groups() if any(values - recording.values_read(group, key) for key, values in log.items())]


def history_options(settings: WorkloadSettings) -> Mapping[str, object]:
    """Returns what the checker needs to know about this load."""
    return {"subscribe": True, "shared": settings.keys, "held_ms": DEFAULT_RECORD_LOCK_MS}


def record_counts(history: History) -> list[str]:
    """Returns sentences for the report: how many records were written, lost and duplicated, and what each group has read."""
    indexed = index_history(history)
    groups = group_reads(indexed)
    final = groups.pop(FINAL_GROUP, None)
    if final is None:
        return ["The log was not read back, so lost and duplicated records were not counted."]
    transactions = [each for each in indexed.completions if each.f == "txn" and each.ok and each.sends]
    duplicated = sum(len(order.repeated) for order in version_orders(indexed).values())
    return [
        f"Records: {sum(map(len, indexed.committed.values()))} committed"
        f" ({sum(len(each.sends) for each in transactions)} in {len(transactions)} transactions),"
        f" {len(final.missed(indexed))} lost, {duplicated} duplicated.",
        *(
            f"Group {name}: {len(group.counts)} records read, {len(group.missed(indexed))} missed, {group.redelivered} redelivered."
            for name, group in sorted(groups.items())
        ),
    ]


def _workers(kind: type[Worker], count: int, place: WorkerContext) -> list[Worker]:
    return [kind(number, place) for number in range(1, count + 1)]


@attrs.define(eq=False)
class _Send:
    """A send operation whose delivery reports are still arriving."""

    process: int
    key: str
    values: list[int]
    offsets: dict[int, int | None] = attrs.field(factory=dict)
    errors: dict[int, KafkaError] = attrs.field(factory=dict)


class PipelinedProducer(Worker):
    """An idempotent producer. A process of a history has one operation at a time, so each send gets a process number of its own."""

    kind = "producer"

    def _work(self) -> None:
        place = self._place
        settings = {**place.client, **place.settings.tuning.common, "client.id": self.name, "enable.idempotence": True}
        producer = Producer(settings, logger=SILENT)
        records_per_s = place.settings.steady_records_per_s / place.settings.workers
        start_s, sent = time.monotonic(), 0
        try:
            while not place.stop.wait(_SEND_INTERVAL_S):
                due = int((time.monotonic() - start_s) * records_per_s) - sent
                if due:
                    self._send(producer, due)
                    sent += due
                producer.poll(0)  # raises on a fatal error, which ends the run
            producer.flush(_FLUSH_TIMEOUT_S)
        finally:
            with contextlib.suppress(KafkaException):
                producer.purge(in_queue=True, in_flight=True, blocking=False)
                producer.poll(0)

    def _send(self, producer: Producer, count: int) -> None:
        place = self._place
        values = [next(place.known.values) for _ in range(count)]
        send = _Send(process=next(place.known.processes), key=self._rng.choice(place.settings.keys), values=values)
        place.recording.invoke(send.process, "send", [["send", send.key, value] for value in values])
        for value in values:
            report = functools.partial(self._delivered, send, value)
            try:
                producer.produce(place.topic, value=str(value), partition=partition_of(send.key), on_delivery=report)
            except BufferError:
                report(KafkaError(KafkaError._QUEUE_FULL), None)

    def _delivered(self, send: _Send, value: int, error: KafkaError | None, message: Message | None) -> None:
        send.offsets[value] = message.offset() if error is None and message is not None else None
        if error is not None:
            send.errors[value] = error
        if len(send.offsets) < len(send.values):
            return
        kind = class_of_all([send.errors[each].code() if each in send.errors else None for each in send.values])
        done = [["send", send.key, [send.offsets[each], each]] for each in send.values]
        names = sorted({each.name() for each in send.errors.values()})
        self._place.recording.complete(kind, send.process, "send", done, ", ".join(names) or None)
        ends = [offset + 1 for offset in send.offsets.values() if offset is not None]
        self._place.known.note({send.key: max(ends, default=0)})


class ClassicMember(Worker):
    """A member of a group with the classic protocol, which commits the offsets of what it has read."""

    kind = "classic member"

    def _work(self) -> None:
        _consume(self._place, protocol="classic")


class ConsumerMember(Worker):
    """A member of a group with the consumer protocol (KIP-848), which commits the offsets of what it has read."""

    kind = "consumer member"

    def _work(self) -> None:
        _consume(self._place, protocol="consumer")


def _consume(place: WorkerContext, *, protocol: str) -> None:
    group = f"{place.topic}-{protocol}"
    session = Session(
        process=next(place.known.processes),
        client=place.client,
        topic=place.topic,
        group=group,
        protocol=protocol,
        recording=place.recording,
        tuning=place.settings.tuning,
    )
    try:
        place.recording.join(session.process, group, place.settings.keys)
        session.subscribe(place.settings.keys)
        committed_s = time.monotonic()
        while not place.stop.wait(1 / place.settings.operations_per_s):
            session.poll()
            if time.monotonic() - committed_s >= _COMMIT_INTERVAL_S:
                session.commit()
                committed_s = time.monotonic()
    finally:
        session.close()
