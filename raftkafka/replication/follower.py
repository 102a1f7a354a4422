"""How a follower handles a fetch response: it appends, truncates where its log diverges, or restarts its log if it is out of range.

Invariants
- The follower applies only a response to its last request for the partition, in the current leader epoch. It never applies the response of
  an older leader (KIP-320).
- The follower truncates by leader epoch (KIP-101, KIP-279, KIP-595). It finds the largest epoch that both logs contain, and truncates to
  the smaller of the two end offsets of that epoch. It does not truncate to its high watermark, which lags behind the leader's and could
  discard committed records.
- The follower's high watermark is the leader's, capped at the follower's log end offset. It does not move back when a new leader's high
  watermark is still lower, because committed records stay committed.
- A member of the ISR or the ELR never empties its log to fetch it again, because the controller could elect it meanwhile.
- The follower deletes records only if the leader has deleted them, if they are an ordinary divergence, or if the leader has shown them
  (`refetch.py`). It keeps all other records that are in its way as a stray log.
"""

from __future__ import annotations

import enum
from itertools import pairwise

from raftkafka.base.disk import Buffer
from raftkafka.base.errors import CorruptRecord, ErrorCode
from raftkafka.base.observed import observed
from raftkafka.base.rules import Rule
from raftkafka.metadata.damage_marks import Mark
from raftkafka.protocol.fetch_codec import FetchPartitionResult
from raftkafka.replication.partition import UNKNOWN_OFFSET, Partition
from raftkafka.replication.refetch import Refetch, deleted_end_offset_of, has_records, refetch_offset, restart_offset_of
from raftkafka.replication.replicas import Replicas
from raftkafka.storage.damage.lost_end import accept_end
from raftkafka.storage.record_batch import HEADER_SIZE, batches, read_base_offset
from raftkafka.storage.removal import Disposal, Reason

UNKNOWN_EPOCH = -1


class FetchAction(enum.Enum):
    """The fetcher's next action for a partition."""

    MOVED = "moved"  # The log changed. Fetch again immediately, which acknowledges the change.
    IDLE = "idle"  # Nothing changed. Keep waiting for new data.
    RETRY = "retry"  # Fetch again after a backoff.
    WAIT_FOR_METADATA = "wait-for-metadata"  # This broker's metadata is stale. Stop fetching until it changes.


def apply_fetched(replicas: Replicas, partition: Partition, result: FetchPartitionResult) -> FetchAction:
    """Applies one partition's fetch result to the local log, and returns the fetcher's next action.

    Raises `CorruptRecord` if the records are damaged or do not continue the log, and `ApiError` if the log fails.
    """
    if partition.refetch is not None and partition.refetch.has_begun:
        return _continue_refetch(replicas, partition, partition.refetch, result)
    if result.error_code:
        return _handle_error(replicas, partition, result)
    if result.diverging_epoch is not None:
        return _truncate_to_divergence(replicas, partition, result, *result.diverging_epoch)
    log = partition.log
    if result.snapshot_id is not None:
        leader_start_offset, _ = result.snapshot_id
        partition.note_peer_start(leader_start_offset)
    if _has_unverifiable_tail(partition, result.log_start_offset):
        return _restart_log(replicas, partition, result)
    if log.damage.is_unconfirmed:
        log.damage.confirm()
    if log.damage.expected_end_offset:
        accept_end(log, leader_epoch=None)
    if partition.refetch is not None:
        _update_high_watermark(replicas, partition, result.high_watermark)
        _follow_log_start(replicas, partition, result.log_start_offset)
        return _begin_showing(partition)
    end_offset, high_watermark = log.log_end_offset, partition.high_watermark
    for buffer in result.records:
        if len(buffer) >= HEADER_SIZE:
            if read_base_offset(buffer) < log.log_end_offset and not _make_room(replicas, partition, buffer):
                return FetchAction.MOVED
            if not log.append_as_follower(buffer).size_bytes:  # A leader sends only whole batches, so their length is corrupt.
                raise CorruptRecord(f"the fetched records end within the batch at offset {log.log_end_offset}")
    _update_high_watermark(replicas, partition, result.high_watermark)
    start_moved = result.log_start_offset > log.deleted_end_offset and _follow_log_start(replicas, partition, result.log_start_offset)
    partition.leader_deleted_end_offset = result.log_start_offset
    log_moved = start_moved or log.log_end_offset != end_offset
    if log_moved or partition.high_watermark != high_watermark:
        replicas.mark_dirty(partition)
    return FetchAction.MOVED if log_moved else FetchAction.IDLE


def become_follower(replicas: Replicas, partition: Partition) -> None:
    """Prepares a log for following. Normally it truncates nothing, because the first fetch finds any divergence.

    There are two exceptions. A leader epoch far beyond the partition's is corruption (the batch checksum does not cover the epoch), so
    those records are removed. A log without any epochs cannot be compared with the leader's, so only its committed records are kept.
    """
    log = partition.log
    if log.latest_epoch() > partition.leader_epoch:
        _, offset = log.epochs.end_offset_for(partition.leader_epoch)
        _truncate(replicas, partition, max(offset, log.log_start_offset), reason="damaged-epoch")
    if log.log_end_offset > partition.high_watermark:
        has_epochs = log.latest_epoch() >= 0
        offset = replicas.decisions.offset_to_follow_from(
            log_end_offset=log.log_end_offset, high_watermark=partition.high_watermark, has_epochs=has_epochs
        )
        if offset < log.log_end_offset:
            _truncate(replicas, partition, offset, reason="high-watermark" if has_epochs else "no-epochs")


def _handle_error(replicas: Replicas, partition: Partition, result: FetchPartitionResult) -> FetchAction:
    code = ErrorCode(result.error_code)
    if code is ErrorCode.OFFSET_OUT_OF_RANGE:
        return _restart_log(replicas, partition, result)
    if code is ErrorCode.FENCED_LEADER_EPOCH:
        return FetchAction.WAIT_FOR_METADATA
    if code is ErrorCode.CORRUPT_MESSAGE and result.records and partition.refetch is None:
        return _copy_hole(replicas, partition, result)
    return FetchAction.RETRY


def _copy_hole(replicas: Replicas, partition: Partition, result: FetchPartitionResult) -> FetchAction:
    """Continues after a hole of the leader."""
    if _is_marked(replicas, partition) and not partition.log.damage.may_be_damaged:
        return FetchAction.RETRY  # A heartbeat that removes the mark may be in flight, and it must still be true when it arrives.
    if partition.log.damage.expected_end_offset:
        accept_end(partition.log, leader_epoch=None)
    partition.log.append_hole(result.records[0], set(result.aborted_transactions or ()))
    replicas.mark_dirty(partition)
    return FetchAction.MOVED


def awaits_mark(replicas: Replicas, partition: Partition) -> bool:
    """Returns whether a damaged follower must not fetch yet, because it could join the ISR as an intact replica.

    A controller of release 0.6.0 marks no replica, so the follower waits only if the partition has a mark.
    """
    registration = replicas.image.partition(partition.key)
    if registration is None or not registration.damaged:
        return False
    counts_as_progress = partition.refetch is None and not partition.is_leaving
    return counts_as_progress and partition.log.damage.is_damaged and replicas.node_id not in registration.damaged


def _is_marked(replicas: Replicas, partition: Partition) -> bool:
    """Returns whether the metadata marks this replica as damaged."""
    registration = replicas.image.partition(partition.key)
    return registration is not None and replicas.node_id in registration.damaged


def _follow_log_start(replicas: Replicas, partition: Partition, offset: int) -> bool:
    """Deletes the records that the leader has deleted, and returns whether there were any.

    Segments that an operator has put back stay until this follower sees the leader delete records again.
    """
    log = partition.log
    partition.note_peer_start(offset)
    is_new_deletion = not log.damage.is_restored or UNKNOWN_OFFSET < partition.leader_deleted_end_offset < offset
    has_moved = is_new_deletion and log.advance_log_start(min(offset, partition.high_watermark))
    if has_moved:
        replicas.needs_checkpoint = True
    return has_moved


def _begin_showing(partition: Partition) -> FetchAction:
    """Makes the next fetches of a damaged follower request the records that it will remove."""
    if partition.log.damage.is_damaged:
        offset = refetch_offset(partition.log)
        partition.refetch = Refetch(start_offset=offset, next_offset=offset)
    else:
        partition.refetch = None
    return FetchAction.MOVED


def _continue_refetch(replicas: Replicas, partition: Partition, refetch: Refetch, result: FetchPartitionResult) -> FetchAction:
    """Verifies the records that the leader shows. Once it has shown all, the log is truncated and the follower fetches as usual."""
    log = partition.log
    if not log.damage.is_damaged or refetch_offset(log) < refetch.start_offset:
        return _begin_showing(partition)
    if log.damage.needs_examination:
        return FetchAction.RETRY
    if result.error_code == ErrorCode.KAFKA_STORAGE_ERROR:
        return _follow_damaged_leader(replicas, partition, if_marked=FetchAction.RETRY)
    if result.error_code and result.error_code != ErrorCode.OFFSET_OUT_OF_RANGE:
        return _handle_error(replicas, partition, result)
    offset = refetch.next_offset
    refetch.advance(log, result)
    if refetch.has_got_placeholder:
        return _follow_damaged_leader(replicas, partition, if_marked=FetchAction.WAIT_FOR_METADATA)
    if refetch.next_offset < log.log_end_offset:
        return FetchAction.MOVED if refetch.next_offset > offset else FetchAction.RETRY
    registration = replicas.image.partition(partition.key)
    has_consent = registration is not None and (replicas.node_id, Mark.MAY_SET_ASIDE) in registration.marks
    if refetch.lacked_by_leader and not has_consent:
        refetch.awaits_consent = True
        return FetchAction.WAIT_FOR_METADATA
    disposal: Disposal = Reason.DAMAGE
    has_last_copy_of_corrupt_bytes = refetch.leader_lacks_hole and log.damage.may_hide_records
    if refetch.has_diverged or has_last_copy_of_corrupt_bytes or (has_consent and (refetch.lacked_by_leader or log.may_be_compacted)):
        disposal = log.new_stray_log("the log is damaged, and may have records that the leader lacks", replicas.outputs.append)
    partition.refetch = None
    _truncate(replicas, partition, refetch_offset(log), reason="damaged", disposal=disposal)
    return FetchAction.MOVED


def _follow_damaged_leader(replicas: Replicas, partition: Partition, *, if_marked: FetchAction) -> FetchAction:
    """Handles a leader that cannot show the records, although the metadata does not mark it. The follower keeps its log.

    A controller of release 0.6.0 marks no replica, so the follower continues at its log end offset, as if both were marked. A later
    controller keeps a marked follower out of the ISR until it has marked the leader too.
    """
    if _is_marked(replicas, partition):
        return if_marked
    partition.refetch = None
    return FetchAction.MOVED


def _restart_log(replicas: Replicas, partition: Partition, result: FetchPartitionResult) -> FetchAction:
    """Empties the log and restarts it at the leader's log start offset.

    Used when the leader no longer has the next records and no epoch shows where the logs diverge.
    """
    start_offset = restart_offset_of(result)
    deleted_end_offset = deleted_end_offset_of(result)
    if start_offset < 0:
        return FetchAction.RETRY
    log = partition.log
    replicas.outputs.append(
        observed("log-restarted", partition=str(partition), log_end_offset=log.log_end_offset, log_start_offset=start_offset)
    )
    disposal: Disposal
    if log.damage.is_restored or deleted_end_offset < min(start_offset, log.log_end_offset):
        disposal = log.new_stray_log("the leader's log starts after the end of this one", replicas.outputs.append)
    elif log.log_end_offset <= deleted_end_offset and not log.damage.is_unconfirmed:
        disposal = Reason.RETENTION
    else:
        disposal = _divergence(replicas, partition, max(log.log_start_offset, deleted_end_offset))
    # The high watermark jumps to the new start, which proves nothing about the records that producers wait for.
    replicas.reject_acks_from(partition, start_offset if replicas.unsafe_skips(Rule.FAIL_ACKS_ON_LOG_RESTART) else 0)
    partition.refetch = None  # An empty log has nothing to repair.
    with partition.moving_log_bounds():
        log.truncate_fully_and_start_at(start_offset, disposal)
        log.advance_log_start(deleted_end_offset)
    replicas.mark_dirty(partition)
    return FetchAction.MOVED


def _divergence(replicas: Replicas, partition: Partition, offset: int) -> Disposal:
    """Decides what happens to the records from `offset` on, which the leader does not have."""
    log = partition.log
    registration = replicas.image.partition(partition.key)
    if log.damage.is_unconfirmed:
        why = "the files of the log were changed, and it diverges from the leader's log"
    elif offset < max(partition.high_watermark, log.compacted_keys_end_offset()):  # After a kill, the high watermark may be outdated.
        why = "the leader lacks these committed records"
    elif log.damage.is_damaged:
        why = "the log is damaged, and the leader lacks its last records"
    elif registration is not None and registration.leader in registration.damaged:
        why = "the leader is damaged, and may have lost these records"
    else:
        return Reason.DIVERGENCE
    return log.new_stray_log(why, replicas.outputs.append)


def _make_room(replicas: Replicas, partition: Partition, records: Buffer) -> bool:
    """Moves the log end offset back to fetched batches that begin before it, unless they may be corrupt. That has two valid causes.

    After DeleteRecords, the leader's log start offset may be in the middle of a batch. An empty follower appends the whole batch, and then
    advances its log start offset. And a leader sends batches without records for the whole of a hole whose loss was accepted.

    Returns False if the follower must not append the batches, because it first has to fetch earlier ones again.
    """
    log = partition.log
    end_offset = log.log_end_offset
    headers = [header for _, header in batches(records) if header.base_offset <= end_offset]
    is_contiguous = all(header.next_offset == following.base_offset for header, following in pairwise(headers))
    if not headers or not is_contiguous or headers[-1].next_offset <= end_offset:
        return True
    if end_offset == log.log_start_offset:
        with partition.moving_log_bounds():
            log.truncate_fully_and_start_at(headers[0].base_offset, Reason.RETENTION)
    elif not any(map(has_records, headers)):
        stray = log.new_stray_log("an operator has accepted that the leader lacks these records", replicas.outputs.append)
        offset = _kept_end_offset(replicas, partition, lost_from_offset=headers[0].base_offset)
        _truncate(replicas, partition, offset, reason="accepted-loss", disposal=stray)
        return offset == headers[0].base_offset
    return True


def _kept_end_offset(replicas: Replicas, partition: Partition, *, lost_from_offset: int) -> int:
    """Returns where a log ends if it gives up its last records. It keeps nothing if the cleaner has used those to remove older ones."""
    registration = replicas.image.partition(partition.key)
    is_eligible = registration is not None and registration.is_eligible(replicas.node_id)
    if is_eligible or lost_from_offset >= partition.log.compacted_keys_end_offset():
        return lost_from_offset
    return partition.log.log_start_offset


def _has_unverifiable_tail(partition: Partition, leader_log_start_offset: int) -> bool:
    """Returns whether the tail of this log may have diverged while the leader has deleted all the records needed to check it.

    No consumer would read that tail, but the next high watermark would acknowledge it, and its producer state would be trusted.
    """
    log = partition.log
    return (
        leader_log_start_offset >= log.log_end_offset > partition.high_watermark
        and UNKNOWN_EPOCH < log.latest_epoch() < partition.leader_epoch
    )


def _truncate_to_divergence(
    replicas: Replicas, partition: Partition, result: FetchPartitionResult, leader_epoch: int, leader_end_offset: int
) -> FetchAction:
    """Truncates the log to the point where it diverges from the leader's (KIP-279).

    `leader_epoch` is the leader's largest epoch that is not above this log's last epoch, and `leader_end_offset` is where that epoch ends
    in the leader's log.
    """
    log = partition.log
    offset = replicas.decisions.truncation_offset(
        epoch_start_offsets=dict(log.epochs.entries),
        log_end_offset=log.log_end_offset,
        high_watermark=partition.high_watermark,
        leader_epoch=leader_epoch,
        leader_end_offset=leader_end_offset,
    )
    if offset < log.deleted_end_offset:  # After an unclean election, the leader has new records at offsets that this log has deleted.
        return _restart_log(replicas, partition, result)
    offset = _kept_end_offset(replicas, partition, lost_from_offset=min(offset, log.log_end_offset))
    if offset > log.log_start_offset:
        log.verify_batch(offset)  # A corrupt header can make an earlier batch seem to have this offset.
    _truncate(replicas, partition, offset, reason="diverged")
    if log.log_end_offset == log.log_start_offset and log.last_deleted_epoch() > leader_epoch:
        # The deleted batches diverge too. If they stayed in the file, a recovery would take the leader's older epoch for corruption.
        log.truncate_fully_and_start_at(log.log_start_offset, Reason.RETENTION)
    return FetchAction.MOVED


def _truncate(replicas: Replicas, partition: Partition, offset: int, *, reason: str, disposal: Disposal | None = None) -> None:
    log = partition.log
    removed = log.log_end_offset - offset
    if removed or reason != "diverged":
        replicas.outputs.append(
            observed(
                "log-truncated",
                partition=str(partition),
                offset=offset,
                removed=removed,
                below_high_watermark=offset < partition.high_watermark,
                reason=reason,
            )
        )
    replicas.reject_acks_from(partition, offset)
    with partition.moving_log_bounds():
        log.truncate_to(offset, disposal or _divergence(replicas, partition, offset))
    replicas.mark_dirty(partition)


def _update_high_watermark(replicas: Replicas, partition: Partition, leader_high_watermark: int) -> None:
    high_watermark = min(leader_high_watermark, partition.log.log_end_offset)
    unsafe_lower = high_watermark < partition.high_watermark and replicas.unsafe_skips(Rule.KEEP_HIGH_WATERMARK)
    if high_watermark > partition.high_watermark or unsafe_lower:
        partition.high_watermark = high_watermark
