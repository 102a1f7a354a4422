"""Produce requests that wait for their records to be committed. Apache Kafka calls this the produce purgatory.

A request keeps waiting when its broker loses the leadership. The former leader fetches from the new leader, and so learns whether the
records survived. If it rejected the request immediately, the producer would retry although the new leader may have the records, and a
non-idempotent producer would write duplicates at every leader move.

Invariants
- A waiter succeeds only if its records have stayed in this log from the append until the high watermark passes them. A follower accepts a
  high watermark only from a leader whose log matches its own (see `follower.py`), so the committed records are then the waiter's records.
- A waiter fails with NOT_LEADER_OR_FOLLOWER as soon as its records leave this log, by a truncation, a log restart or the removal of the
  replica. As in Apache Kafka, that error does not promise that no other replica has the records. A follower that has not yet fetched
  from the new leader may still have them, and keeps them if it is elected first.
- A short lapse of the broker's session changes nothing here. When the session expires, idempotent batches get REQUEST_TIMED_OUT: their
  outcome is unknown, and their producers can safely retry them at the new leader. Other batches keep waiting, because a retry could
  duplicate them.
- Coordinator appends do not wait here. Repeating an offset commit or a rebalance is harmless, so these operations fail when the leadership
  moves, and the client retries them at the next coordinator.
"""

from __future__ import annotations

from collections import deque

from raftkafka.base.errors import ErrorCode
from raftkafka.base.rules import Rule
from raftkafka.replication.deadlines import Deadlines
from raftkafka.replication.partition import AckWaiter, Partition, PendingProduce
from raftkafka.replication.replicas import Replicas


class Acknowledgements:
    """Completes the waiters in `Partition.acks` and `Partition.disk_acks`. Both queues are sorted by offset."""

    def __init__(self, replicas: Replicas) -> None:
        self._replicas = replicas
        self._unsafe_reject_on_leader_change = replicas.unsafe_skips(Rule.RESOLVE_ACKS_AS_FOLLOWER)
        self.deadlines: Deadlines[PendingProduce] = Deadlines(granularity_ms=16)

    def wait(self, pending: PendingProduce, deadline_ms: int, *, for_all: bool) -> None:
        """Holds the request until all its `waiters` are complete or the deadline passes.

        With `for_all` they wait for the high watermark. Otherwise they wait only for the flush of the local log.
        """
        pending.remaining = len(pending.waiters)
        for waiter in pending.waiters:
            acks = waiter.partition.acks if for_all else waiter.partition.disk_acks
            if acks and acks[-1].required_offset > waiter.required_offset:
                # A retried duplicate waits at the tail, so that the queue stays sorted by offset.
                waiter.required_offset = acks[-1].required_offset
            acks.append(waiter)
        self.deadlines.set(pending, deadline_ms)

    def waiting(self) -> list[Partition]:
        """Returns the partitions that have waiting requests, each partition once."""
        return list({waiter.partition: None for request in self.deadlines for waiter in request.waiters if waiter.request is not None})

    def process_pending(self, partition: Partition) -> None:
        """Completes the waiters whose records are committed. A follower whose log is offline cannot learn the outcome of the others."""
        if partition.acks:
            self._complete_until(partition.high_watermark, partition.acks)
        if partition.disk_acks:
            self._complete_until(partition.ack_end_offset, partition.disk_acks)
        if partition.leader is None and partition.log.offline_reason is not None:
            self.reject_from(partition, 0)

    def _complete_until(self, end_offset: int, acks: deque[AckWaiter]) -> None:
        while acks and (acks[0].required_offset <= end_offset or acks[0].request is None):
            self._complete(acks.popleft())

    def reject_from(self, partition: Partition, offset: int) -> None:
        """Fails the waiters that need a record at or above `offset`. Call it before those records leave the log."""
        for acks in (partition.acks, partition.disk_acks):
            rejected: deque[AckWaiter] = deque()
            while acks and acks[-1].required_offset > offset:
                rejected.appendleft(acks.pop())
            for waiter in rejected:
                self._record_possible_gap(waiter)
                if waiter.request is not None:
                    waiter.result.error_code = int(ErrorCode.NOT_LEADER_OR_FOLLOWER)
                    waiter.result.current_leader = self._replicas.leader_hint(partition.key)
                    self._complete(waiter)

    def leadership_lost(self, partition: Partition) -> None:
        """Handles the loss of the leadership. The waiters stay, and fetching from the next leader reveals the outcome of their appends."""
        if self._unsafe_reject_on_leader_change:
            self.reject_from(partition, 0)

    def session_expired(self) -> None:
        """Times out the idempotent waiters, which can retry safely. Another broker may have become the leader without this one knowing."""
        for partition in self._replicas.by_key.values():
            if partition.has_pending_acks and self._replicas.may_be_replaced(partition):
                for waiter in (*partition.acks, *partition.disk_acks):
                    if waiter.is_idempotent and waiter.request is not None:
                        waiter.result.error_code = int(ErrorCode.REQUEST_TIMED_OUT)
                        self._record_possible_gap(waiter)
                        self._complete(waiter)
                self._replicas.mark_dirty(partition)

    def _record_possible_gap(self, waiter: AckWaiter) -> None:
        """Records that a failed waiter's batch may be missing if this broker is the leader again when the next batch arrives.

        A waiter that times out needs this too, because it has left its queue by the time that its batch is truncated.
        """
        self._replicas.gaps.rejected(*waiter.partition.key, waiter.header, ErrorCode.NOT_LEADER_OR_FOLLOWER)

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
        """Fails the requests whose deadline has passed."""
        for request in self.deadlines.expire(now_ms):
            for waiter in request.waiters:
                if waiter.request is not None:
                    waiter.request = None
                    self._record_possible_gap(waiter)
                    self._replicas.mark_dirty(waiter.partition)
                    leader = waiter.partition.leader
                    is_short = leader is not None and leader.short_of_replicas
                    waiter.result.error_code = int(ErrorCode.NOT_ENOUGH_REPLICAS_AFTER_APPEND if is_short else ErrorCode.REQUEST_TIMED_OUT)
            request.waiters.clear()
            request.done(request.results)
