"""The answers that producers are owed: what was appended here, and is not yet held by all who must hold it.

An answer outlives the leadership. A leader that is replaced goes on waiting as a follower: it fetches from the new leader, and so learns
what became of the records. Refused at once, they would be sent again, though the new leader may have them: a producer without sequence
numbers would find them twice.

Invariants
- Records are committed when the high watermark of this replica has passed them. A follower takes that only from a leader whose log begins
  as its own does (`follower`), so the records are the same.
- What is cut off the log is refused, with the new leader's name, when no replica can bring it back: when others are committed in its
  place, or when every in-sync replica has followed the new leader (`Leader.agreed`). One that has not yet may be the next leader, and have
  the records: then they are in this log again, known by their leader epoch and offset.
- What was never cut is answered in the order of the offsets.
- A lapse of the broker's session changes nothing here. When the session expires, idempotent batches get REQUEST_TIMED_OUT: their outcome is
  unknown, and their producers can safely retry them at the new leader. Other batches wait on, because a retry could duplicate them.
- The appends of coordinators do not wait here: an offset that is committed again, or a group that forms again, doubles nothing, so they are
  refused when the leadership goes and ask the next coordinator.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Iterable

from raftkafka.base.errors import ErrorCode
from raftkafka.base.rules import Rule
from raftkafka.replication.deadlines import Deadlines
from raftkafka.replication.partition import AckWaiter, Partition, PendingProduce
from raftkafka.replication.replicas import Replicas


class Acknowledgements:
    """Answers what waits in `Partition.acks`, `disk_acks` and `cut_acks`."""

    def __init__(self, replicas: Replicas) -> None:
        self._replicas = replicas
        self._outlive = replicas.applies(Rule.ANSWERS_OUTLIVE_LEADERSHIP)
        self.deadlines: Deadlines[PendingProduce] = Deadlines(granularity_ms=16)

    def wait(self, pending: PendingProduce, deadline_ms: int, *, for_all: bool) -> None:
        """Answers the request when all its `waiters` are complete, or when the time is up. They wait `for_all` replicas, or for the disk of
        this one."""
        pending.remaining = len(pending.waiters)
        for waiter in pending.waiters:
            acks = waiter.partition.acks if for_all else waiter.partition.disk_acks
            if acks and acks[-1].required_offset > waiter.required_offset:
                waiter.required_offset = acks[-1].required_offset  # a duplicate of earlier records: behind the others, which keeps order
            acks.append(waiter)
        self.deadlines.set(pending, deadline_ms)

    def waiting(self) -> list[Partition]:
        """The partitions that somebody waits for, each once."""
        return list({waiter.partition: None for request in self.deadlines for waiter in request.waiters if waiter.request is not None})

    def settle(self, partition: Partition) -> None:
        """Answers what is committed, and refuses what certainly never will be."""
        if partition.cut_acks:
            self._settle_cut(partition)
        if partition.acks:
            self._complete_until(partition.high_watermark, partition.acks)
        if partition.disk_acks:
            self._complete_until(partition.held_end_offset, partition.disk_acks)
        if partition.leader is None and partition.log.offline_reason is not None:
            self._give_up(partition)

    def _complete_until(self, end_offset: int, acks: deque[AckWaiter]) -> None:
        while acks and (acks[0].required_offset <= end_offset or acks[0].request is None):
            self._complete(acks.popleft())

    def _settle_cut(self, partition: Partition) -> None:
        log, high_watermark = partition.log, partition.high_watermark
        agreed = partition.is_agreed if partition.leader is None else partition.leader.agreed
        undecided: list[AckWaiter] = []
        gone: list[AckWaiter] = []
        for waiter in partition.cut_acks:
            offset = waiter.required_offset
            if waiter.header:  # this broker may be the leader again before the producer has heard of the truncation
                self._replicas.gaps.rejected(*partition.key, waiter.header, ErrorCode.NOT_LEADER_OR_FOLLOWER)
            is_back = offset <= log.log_end_offset and log.epochs.epoch_at(offset - 1) == waiter.leader_epoch
            if is_back and offset <= high_watermark:
                self._complete(waiter)
            elif not is_back and (agreed or offset <= high_watermark):
                gone.append(waiter)
            elif waiter.request is not None:
                undecided.append(waiter)
        partition.cut_acks = undecided
        self._refuse(partition, gone)

    def session_expired(self) -> None:
        """Another broker may be the leader without this one knowing. Producers that can retry safely stop waiting here."""
        for partition in self._replicas.by_key.values():
            if partition.owes_answers and self._replicas.may_be_replaced(partition):
                waiting = (*partition.cut_acks, *partition.acks, *partition.disk_acks)
                self._time_out(waiter for waiter in waiting if waiter.is_numbered)
                self._replicas.touched[partition] = None

    def leadership_lost(self, partition: Partition) -> None:
        """Another broker leads, or none: what waits waits on, and learns from the next leader what became of it."""
        if not self._outlive:
            self._refuse(partition, self._take(partition))

    def removed(self, partition: Partition) -> None:
        """The partition is deleted, with all that was appended here."""
        self._refuse(partition, self._take(partition))

    def _give_up(self, partition: Partition) -> None:
        """This broker will not learn what becomes of the records. They may still be committed, so the answer is that of a time-out: clients
        take any other for a promise that nothing was stored."""
        self._time_out(self._take(partition))

    def _time_out(self, waiters: Iterable[AckWaiter]) -> None:
        for waiter in waiters:
            if waiter.request is not None:
                waiter.result.error_code = int(ErrorCode.REQUEST_TIMED_OUT)
                self._complete(waiter)

    @staticmethod
    def _take(partition: Partition) -> list[AckWaiter]:
        waiting = [*partition.cut_acks, *partition.acks, *partition.disk_acks]
        if waiting:
            partition.cut_acks, partition.acks, partition.disk_acks = [], deque(), deque()
        return waiting

    def _refuse(self, partition: Partition, waiters: Iterable[AckWaiter]) -> None:
        for waiter in waiters:
            if waiter.request is not None:
                waiter.result.error_code = int(ErrorCode.NOT_LEADER_OR_FOLLOWER)
                waiter.result.current_leader = self._replicas.leader_hint(partition.key)
                self._complete(waiter)

    def _complete(self, waiter: AckWaiter) -> None:
        request = waiter.request
        if request is None:
            return
        waiter.request = None
        request.remaining -= 1
        if request.remaining == 0:
            self.deadlines.discard(request)
            request.waiters.clear()
            request.done(request.results)

    def tick(self, now_ms: int) -> None:
        """Answers the requests whose time is up."""
        for request in self.deadlines.expire(now_ms):
            for waiter in request.waiters:
                if waiter.request is not None:
                    waiter.request = None
                    self._replicas.touched[waiter.partition] = None
                    leader = waiter.partition.leader
                    is_short = leader is not None and leader.short_of_replicas
                    waiter.result.error_code = int(ErrorCode.NOT_ENOUGH_REPLICAS_AFTER_APPEND if is_short else ErrorCode.REQUEST_TIMED_OUT)
            request.waiters.clear()
            request.done(request.results)
