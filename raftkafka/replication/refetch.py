"""The repair of a damaged follower: it lets the leader show that it has the records, and then truncates its log and fetches them again.

A leader that is not marked as damaged may have corruption that no read has found yet. So the follower first fetches every batch that it is
about to remove, verifies the checksums, and stores nothing. If the leader finds damage that way, the leader epoch ends, and the follower
keeps its log. These fetches do not count as the follower's progress.

Invariant: a follower truncates only in a leader epoch in which it cannot join the ISR with its earlier progress. Either the metadata marks
it as damaged, or it has not reported any progress in this epoch.
"""

from __future__ import annotations

from bisect import bisect_left

import attrs

from raftkafka.base.disk import Buffer
from raftkafka.base.errors import CorruptRecord, ErrorCode
from raftkafka.base.ids import NodeId
from raftkafka.metadata.topics import PartitionRegistration
from raftkafka.protocol.fetch_codec import FetchPartitionResult
from raftkafka.storage.damage.holes import shows_hole
from raftkafka.storage.partition_log import PartitionLog
from raftkafka.storage.record_batch import NO_TIMESTAMP, BatchHeader, batches, crc_matches


@attrs.define
class Refetch:
    """The leader has shown the records from `start_offset` up to `next_offset`."""

    start_offset: int = -1
    next_offset: int = -1
    last_epoch: int = -1
    lacked_by_leader: list[range] = attrs.field(factory=list)
    """The offsets that the leader has not shown, although the follower can read a record or a marker among them."""
    leader_lacks_hole: bool = False
    """Whether the leader has shown neither a record nor a marker for some offset of the follower's holes."""
    has_diverged: bool = False
    """Whether the follower has other records than the leader at some offset, although their logs agree at its end."""
    has_got_placeholder: bool = False
    """Whether the leader has a hole, for which release 0.6.0 sends placeholders. The metadata marks no replica of that release."""
    awaits_consent: bool = False
    """Whether the leader has shown all that it has, and the follower keeps its log until an operator accepts the loss of the rest."""

    @property
    def has_begun(self) -> bool:
        """Whether the leader has responded to a fetch at the log end offset, and has found no divergence."""
        return self.start_offset >= 0

    def fetch_offset(self, log: PartitionLog) -> int:
        return self.next_offset if self.has_begun else log.log_end_offset

    def advance(self, log: PartitionLog, result: FetchPartitionResult) -> None:
        """Advances past what the leader has sent, or past the offsets before its log start offset. Raises `CorruptRecord`."""
        if result.error_code == ErrorCode.OFFSET_OUT_OF_RANGE:
            self.next_offset = log.log_start_offset  # After the truncation, the log would restart and lose its first records too.
            self._skip_to(log, deleted_end_offset_of(result), is_expected=not log.damage.is_restored)
            self._skip_to(log, restart_offset_of(result), is_expected=False)
        for records in result.records:
            self._verify(log, records)

    def _verify(self, log: PartitionLog, records: Buffer) -> None:
        """Advances past the fetched batches. Raises `CorruptRecord` at a corrupt one."""
        for position, header in batches(records):
            if not crc_matches(records, header, position):
                raise CorruptRecord(f"wrong checksum in the batch at offset {header.base_offset}")
            if header.base_offset < log.log_end_offset and not self.last_epoch <= header.partition_leader_epoch <= log.latest_epoch():
                raise CorruptRecord(f"the batch at offset {header.base_offset} has leader epoch {header.partition_leader_epoch}")
            self.last_epoch = header.partition_leader_epoch
            self.has_got_placeholder |= shows_hole(header, may_be_compacted=log.may_be_compacted)
            self._skip_to(log, header.base_offset, is_expected=log.may_be_compacted)
            if not has_records(header):
                # The cleaner keeps the timestamp of a batch that it empties, and never turns a record into a marker.
                may_be_cleaned = log.may_be_compacted and header.max_timestamp != NO_TIMESTAMP and not header.is_control
                self._skip_to(log, header.next_offset, is_expected=may_be_cleaned, marker=header if header.is_control else None)
            elif _has_other_batch(log, header):
                self.has_diverged = True
            self.next_offset = max(self.next_offset, header.next_offset)

    def _skip_to(self, log: PartitionLog, offset: int, *, is_expected: bool, marker: BatchHeader | None = None) -> None:
        """Advances past offsets for which the leader has no records. It may have a transaction marker there."""
        if offset > self.next_offset:
            if not is_expected and _can_read_more(log, marker, start_offset=self.next_offset, end_offset=offset):
                self.lacked_by_leader.append(range(self.next_offset, min(offset, log.log_end_offset)))
            if not is_expected and marker is None:
                holes = log.damage.holes
                self.leader_lacks_hole |= any(self.next_offset < hole.end_offset and hole.start_offset < offset for hole in holes)
            self.next_offset = offset


def restart_offset_of(result: FetchPartitionResult) -> int:
    """Returns the offset at which a follower restarts its log, or -1 if the leader has not sent one."""
    if result.error_code == ErrorCode.OFFSET_OUT_OF_RANGE and result.snapshot_id is not None:
        start_offset, _ = result.snapshot_id
        return start_offset
    return result.log_start_offset


def deleted_end_offset_of(result: FetchPartitionResult) -> int:
    """Returns the leader's `deleted_end_offset`. A leader of an earlier release sends only its log start offset."""
    is_out_of_range = result.error_code == ErrorCode.OFFSET_OUT_OF_RANGE
    return result.last_stable_offset if is_out_of_range and result.last_stable_offset >= 0 else result.log_start_offset


def _can_read_more(log: PartitionLog, marker: BatchHeader | None, *, start_offset: int, end_offset: int) -> bool:
    """Returns whether a log has a readable record between these offsets, or another marker than the leader's. Raises `ApiError`."""

    def is_more(own: BatchHeader) -> bool:
        is_same_marker = own.is_control and marker is not None and own.producer_id == marker.producer_id
        return own.record_count > 0 and own.base_offset < end_offset and not is_same_marker

    offset = max(start_offset, log.log_start_offset)
    while offset < min(end_offset, log.log_end_offset):
        hole = log.damage.hole_at(offset)
        if hole is not None:
            offset = hole.end_offset
            continue
        read = log.read(offset, max_bytes=1)
        if any(is_more(header) for buffer in read.records for _, header in batches(buffer)):
            return True
        offset = max(read.next_offset, offset + 1)
    return False


def _has_other_batch(log: PartitionLog, header: BatchHeader) -> bool:
    """Returns whether a log has a batch of another leader epoch at the offset of the leader's batch."""
    offset, epoch = header.base_offset, header.partition_leader_epoch
    hole = log.damage.hole_at(offset)
    if hole is None:
        return log.log_start_offset <= offset < log.log_end_offset and not log.epochs.agrees_with(epoch, offset)
    index = bisect_left(hole.batches, offset, key=lambda each: each.last_offset)
    if index == len(hole.batches) or hole.batches[index].base_offset > offset:
        return False
    own = hole.batches[index]
    return own.partition_leader_epoch != epoch and own.crc != header.crc  # Either field alone may be the corrupt one.


def has_records(header: BatchHeader) -> bool:
    """Returns whether a batch has records of a producer."""
    return header.record_count > 0 and not header.is_control


def begin_refetch(node_id: NodeId, log: PartitionLog, registration: PartitionRegistration) -> Refetch | None:
    """Returns the repair of a follower, or None if it follows as usual. Call it only where the module's invariant holds."""
    if not log.damage.is_damaged or registration.is_eligible(node_id) or registration.leader in registration.damaged:
        return None
    return Refetch()


def refetch_offset(log: PartitionLog) -> int:
    """Returns the offset from which a damaged log fetches again, which is its first damaged offset.

    A compacted log starts anew. The leader may have removed a tombstone or a marker that the batches before the hole still need.
    """
    if log.may_be_compacted:
        return log.log_start_offset
    return max(log.damage.unaccepted_holes[0].start_offset, log.log_start_offset)
