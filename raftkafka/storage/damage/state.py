"""The owner of everything that a log knows about damage to its files, and about other changes that no broker has made."""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping, Sequence

import attrs

from raftkafka.base.disk import Disk
from raftkafka.base.errors import DiskError
from raftkafka.storage.bounds_file import LogBounds
from raftkafka.storage.damage.holes import Hole
from raftkafka.storage.record_batch import BatchHeader
from raftkafka.storage.segments import SegmentList

ACCEPTED_LOSS_FILE = "accepted-loss"
"""The file in a partition's directory with the holes that an operator has accepted, one range such as `4-7` per line."""
RESTORED_FILE = "restored-segments"
"""The empty file in a partition's directory that stands for `LogDamage.is_restored`."""
_SAVED_BYTES_SUFFIX = ".corrupt"
"""The suffix of the files in which release 0.6.0 kept the bytes that it took out of a segment."""


@attrs.define(eq=False, repr=False)
class LogDamage:
    """The damage of one log. Its fields keep their initial values as long as only brokers have touched the log's files."""

    _disk: Disk
    _directory: str
    _segments: SegmentList

    holes: Sequence[Hole] = ()
    """The holes that have offsets above the log start offset, in order. They include the accepted ones."""
    needs_examination: bool = False
    """Whether a read has found corrupt data, so that the log may have other holes than these."""
    expected_end_offset: int = 0
    """If the log has lost its last records, the offset at which it had ended. It is 0 again once the log continues."""
    expected_last_epoch: int = 0
    """The leader epoch of the last of those records, or 0 if it is unknown."""
    is_unconfirmed: bool = False
    """Whether the files are not those that this broker wrote, and the log has neither led nor matched a leader's log since."""
    is_restored: bool = False
    """Whether an operator has put back segments that this broker had deleted, and no records have been deleted since."""
    lost_commits: Mapping[int, int] = attrs.field(factory=dict)
    """The producer ids of the commit markers that the holes have lost, by the offsets at which readers get them."""
    on_change: Callable[[str | None], None] = lambda reason: None
    """Called after a change. The argument describes new damage. A log has no listener until the log manager has added it."""
    _accepted: Sequence[Hole] = ()

    @property
    def unaccepted_holes(self) -> list[Hole]:
        """The holes that make the replica a damaged one."""
        return [hole for hole in self.holes if not self.is_accepted(hole)]

    @property
    def is_damaged(self) -> bool:
        return bool(self.holes) and bool(self.unaccepted_holes)

    @property
    def may_be_damaged(self) -> bool:
        """Whether the controller must mark the replica. It cannot wait for an examination, which takes minutes in a large log."""
        return self.is_damaged or self.needs_examination

    @property
    def is_in_doubt(self) -> bool:
        """Whether the log may lack records. A copy of its batches would not show that."""
        return self.may_be_damaged or self.expected_end_offset > 0

    @property
    def may_hide_records(self) -> bool:
        """Whether the log has bytes that no read returns. They may be the records of a present or former hole, which a copy lacks."""
        return any(hole.has_bytes for segment in self._segments for hole in segment.holes)

    @property
    def needs_scan(self) -> bool:
        """Whether the next process must scan the whole log. No file lists the holes, so a hole ends as soon as its files are back."""
        return bool(self.holes) or self.may_hide_records or self.needs_examination or self.is_unconfirmed

    def has_bytes_that_a_copy_lacks(self) -> bool:
        """Returns whether the log's directory must become a stray log when a copy of its batches replaces it."""
        try:
            return self.may_hide_records or any(name.endswith(_SAVED_BYTES_SUFFIX) for name in self._disk.list_dir(self._directory))
        except DiskError:
            return True

    def is_accepted(self, hole: Hole) -> bool:
        """Returns whether an operator has accepted the loss of all offsets of a hole. A start may have merged several holes into it."""
        accepted_end_offset = hole.start_offset
        for each in sorted(self._accepted, key=lambda each: each.start_offset):
            if each.start_offset <= accepted_end_offset < each.end_offset:
                accepted_end_offset = each.end_offset
        return accepted_end_offset >= hole.end_offset

    def hole_at(self, offset: int) -> Hole | None:
        """Returns the hole that contains `offset`, or None."""
        return next((hole for hole in self.holes if hole.start_offset <= offset < hole.end_offset), None)

    def restoration_gap_at(self, offset: int) -> Hole | None:
        """Returns the gap after restored segments if it contains `offset` or ends there, and otherwise None."""
        gaps = filter(self.is_accepted, self.holes if self.is_restored else ())
        return next((gap for gap in gaps if gap.start_offset <= offset <= gap.end_offset), None)

    def offset_of_corrupt_copy(self, batch: BatchHeader) -> int | None:
        """Returns the offset at which an unaccepted hole seems to have this idempotent batch, or None.

        Either the checksum or the producer's fields of that copy may be the corrupt part.
        """
        for header in (header for hole in self.unaccepted_holes for header in hole.batches):
            has_same_producer = (header.producer_id, header.producer_epoch) == (batch.producer_id, batch.producer_epoch)
            if header.crc == batch.crc or (has_same_producer and header.base_sequence == batch.base_sequence):
                return header.base_offset
        return None

    def expect_end(self, bounds: LogBounds) -> None:
        """Records where the log had ended before it lost its last records. Empty bounds mean that none are missing."""
        self.expected_end_offset = bounds.end_offset
        self.expected_last_epoch = bounds.last_epoch
        self.is_unconfirmed |= bounds.end_offset > 0  # The files may come back, and only a scan can verify them.

    def suspect(self, reason: str) -> None:
        """Requests an examination of the whole log, because a read has found corrupt data."""
        if not self.needs_examination:
            self.needs_examination = True
            self._segments.version += 1  # Ends a round of the cleaner.
            self.on_change(reason)

    def update(self, *, start_offset: int, end_offset: int) -> None:
        """Collects the holes of the segments between the log's offsets. Raises `DiskError`."""
        found = (hole for segment in self._segments for hole in segment.holes)
        holes = tuple(hole for hole in found if max(hole.start_offset, start_offset) < min(hole.end_offset, end_offset))
        if holes != self.holes:
            self.holes = holes
            self._forget_unused_consent()
            self.on_change(None)

    def load(self, *, start_offset: int, end_offset: int, deleted_end_offset: int) -> None:
        """Like `update`, for a log that has just been scanned at startup.

        Restored segments need not reach `deleted_end_offset`, up to which this broker had deleted its segments. That gap is no damage.
        """
        path = f"{self._directory}/{ACCEPTED_LOSS_FILE}"
        text = self._disk.read_file(path) if self._disk.exists(path) else b""
        ranges = re.findall(rb"^(\d+)-(\d+)$", text, re.MULTILINE)
        self._accepted = [Hole(start_offset=int(first), end_offset=int(last) + 1) for first, last in ranges]
        self.is_unconfirmed = True
        self.update(start_offset=start_offset, end_offset=end_offset)
        self._forget_unused_consent()
        if gaps := [hole for hole in self.unaccepted_holes if hole.is_missing and hole.end_offset == deleted_end_offset]:
            self._store_accepted([*self._accepted, *gaps])

    def confirm(self) -> None:
        """Records that the log leads, or matches the leader's log."""
        if self.is_unconfirmed:
            self.is_unconfirmed = False
            self.on_change(None)

    def set_restored(self, is_restored: bool) -> None:
        """Sets `is_restored`, also for the next process. Raises `DiskError`."""
        if is_restored != self.is_restored:
            self._store(RESTORED_FILE, b"" if is_restored else None)
            self.is_restored = is_restored

    def accept_loss(self) -> None:
        """Makes readers and the cleaner pass the present holes from now on. No segment changes. Raises `DiskError`."""
        self._store_accepted(self.holes)
        self.on_change(None)

    def _forget_unused_consent(self) -> None:
        """Forgets the accepted offsets that are no longer in a hole, because new damage to them needs new consent."""
        remaining = [hole for hole in self.holes if self.is_accepted(hole)]
        if _offset_count(remaining) < _offset_count(self._accepted):
            self._store_accepted(remaining)

    def _store_accepted(self, holes: Sequence[Hole]) -> None:
        self._store(ACCEPTED_LOSS_FILE, "".join(f"{hole}\n" for hole in holes).encode() if holes else None)
        self._accepted = holes

    def _store(self, name: str, data: bytes | None) -> None:
        """Durably writes a file of the log's directory, or deletes it if `data` is None."""
        path = f"{self._directory}/{name}"
        if data is None:
            self._disk.delete(path)
            self._disk.fsync(path)
        else:
            self._disk.replace_file(path, data)


def _offset_count(holes: Sequence[Hole]) -> int:
    return sum(hole.end_offset - hole.start_offset for hole in holes)
