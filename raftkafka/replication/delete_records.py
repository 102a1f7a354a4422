"""The DeleteRecords API: advances the log start offset, then waits until every live replica has done the same.

Invariants
- The leader advances its log start offset during the call. It never deletes records at or above its high watermark.
- A request completes when the *low watermark* reaches the requested offset. The low watermark is the lowest log start offset among the
  replicas on live brokers, so the records stay deleted whichever of them leads next. The leader does not wait for a replica that is down.
  That replica learns the new log start offset when it returns.
- A leader whose session has expired reports no success, because a replica that its metadata shows as down may be the new leader.
- A request that times out, or whose leader loses the leadership, may still have deleted the records.

Source: KIP-107.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence

import attrs

from raftkafka.base.errors import ApiError, ErrorCode
from raftkafka.base.ids import PartitionKey
from raftkafka.replication.deadlines import Deadlines
from raftkafka.replication.partition import Leader, Partition
from raftkafka.replication.replicas import Replicas

TO_HIGH_WATERMARK = -1
UNKNOWN_LOW_WATERMARK = -1


@attrs.define
class DeletedRecords:
    """The result for one partition."""

    low_watermark: int = UNKNOWN_LOW_WATERMARK
    error_code: int = 0


DeleteDone = Callable[[list[DeletedRecords]], None]


@attrs.define(eq=False)
class _Waiter:
    """One partition of a pending request. `request` is None once the waiter is complete."""

    leader: Leader
    offset: int
    result: DeletedRecords
    request: _Pending | None


@attrs.define(eq=False)
class _Pending:
    results: list[DeletedRecords]
    done: DeleteDone
    waiters: list[_Waiter] = attrs.field(factory=list)
    remaining: int = 0


class DeleteRecordsService:
    """Advances log start offsets on the leader, and holds the requests that wait for the followers."""

    def __init__(self, replicas: Replicas) -> None:
        self._replicas = replicas
        self.waiting: dict[Partition, list[_Waiter]] = {}
        """The waiters of each partition."""
        self.deadlines: Deadlines[_Pending] = Deadlines(granularity_ms=16)

    def delete(self, entries: Sequence[tuple[PartitionKey, int]], *, timeout_ms: int, now_ms: int, done: DeleteDone) -> None:
        """Deletes the records below the given offset in each partition (-1 means the high watermark). Calls `done` with one result per
        entry.
        """
        pending = _Pending([], done)
        for key, offset in entries:
            result = DeletedRecords()
            pending.results.append(result)
            try:
                leader = self._replicas.find(key).require_leader()
                offset = self._move_start(leader, offset)
            except ApiError as error:
                result.error_code = int(error.code)
                continue
            result.low_watermark = self._low_watermark(leader)
            if result.low_watermark < offset:
                waiter = _Waiter(leader, offset, result, pending)
                pending.waiters.append(waiter)
                self.waiting.setdefault(leader.partition, []).append(waiter)
        if not pending.waiters:
            done(pending.results)
            return
        pending.remaining = len(pending.waiters)
        self.deadlines.set(pending, now_ms + timeout_ms)

    def _move_start(self, leader: Leader, offset: int) -> int:
        """Advances the leader's log start offset. Returns the requested offset, with -1 resolved to the high watermark."""
        partition = leader.partition
        self._replicas.reject_if_replaceable(partition)
        config = partition.log.config
        if config.compact and not config.delete:
            raise ApiError(
                ErrorCode.POLICY_VIOLATION,
                f"cannot delete records from {partition}: its cleanup.policy is compact and does not include delete",
            )
        if offset == TO_HIGH_WATERMARK:
            offset = partition.high_watermark
        if not 0 <= offset <= partition.high_watermark:
            raise ApiError(
                ErrorCode.OFFSET_OUT_OF_RANGE,
                f"offset {offset} is not between 0 and the high watermark {partition.high_watermark} of {partition}",
            )
        if partition.log.advance_log_start(offset):
            self._replicas.needs_checkpoint = True
            partition.state_changed = True  # Wakes the followers' fetches, whose responses carry the new offset.
            self._replicas.mark_dirty(partition)
        return offset

    def _low_watermark(self, leader: Leader) -> int:
        """Returns the low watermark. It is unknown while the metadata has a change of the partition that the leader has not applied yet."""
        registration = self._replicas.image.partition(leader.partition.key)
        is_outdated = registration is not None and registration.partition_epoch > leader.partition.partition_epoch
        return UNKNOWN_LOW_WATERMARK if is_outdated else leader.low_watermark()

    def low_watermark_moved(self, leader: Leader) -> None:
        """Completes the waiters that the low watermark has reached. Called when a follower reports its offsets, or metadata changes."""
        waiters = self.waiting.get(leader.partition)
        if waiters is None:
            return
        low_watermark = self._low_watermark(leader)
        for waiter in waiters:
            waiter.result.low_watermark = low_watermark
        still = [waiter for waiter in waiters if waiter.request is not None and waiter.offset > low_watermark]
        self._keep(leader.partition, still)
        for waiter in waiters:
            if waiter.offset <= low_watermark:
                self._complete(waiter)

    def brokers_changed(self) -> None:
        """Rechecks all waiters, because the set of live brokers may have changed."""
        for partition in list(self.waiting):
            if partition.leader is not None:
                self.low_watermark_moved(partition.leader)

    def leadership_lost(self, partition: Partition) -> None:
        """Fails the partition's waiters. Followers no longer report their log start offsets to this broker."""
        for waiter in self.waiting.pop(partition, ()):
            waiter.result.error_code = int(ErrorCode.NOT_LEADER_OR_FOLLOWER)
            self._complete(waiter)

    def session_expired(self) -> None:
        """Fails the waiters of the partitions that may have another leader now."""
        for partition in list(self.waiting):
            if self._replicas.may_be_replaced(partition):
                self.leadership_lost(partition)

    def tick(self, now_ms: int) -> None:
        """Fails the requests whose deadline has passed."""
        for request in self.deadlines.expire(now_ms):
            for waiter in request.waiters:
                if waiter.request is not None:
                    waiter.request = None
                    waiter.result.error_code = int(ErrorCode.REQUEST_TIMED_OUT)
                    partition = waiter.leader.partition
                    self._keep(partition, [each for each in self.waiting.get(partition, ()) if each.request is not None])
            request.done(request.results)

    def _keep(self, partition: Partition, waiters: list[_Waiter]) -> None:
        if waiters:
            self.waiting[partition] = waiters
        else:
            self.waiting.pop(partition, None)

    def _complete(self, waiter: _Waiter) -> None:
        request = waiter.request
        if request is None:
            return
        waiter.request = None
        request.remaining -= 1
        if request.remaining == 0:
            self.deadlines.discard(request)
            request.done(request.results)
