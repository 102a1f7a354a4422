"""The segments of one log, oldest first. The last is the active segment, which receives appends.

Invariants
- There is always at least one segment, and base offsets strictly increase.

Sources: Apache Kafka's file formats.
"""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Iterator, Sequence

from raftkafka.base.disk import Disk
from raftkafka.config.topic import LogConfig
from raftkafka.storage.batches.times import TimedRecord
from raftkafka.storage.damage.holes import Hole
from raftkafka.storage.index import combined_checksum
from raftkafka.storage.record_batch import NO_TIMESTAMP
from raftkafka.storage.removal import Disposal, remove_segment, truncate_segment
from raftkafka.storage.segment import LogSegment


class SegmentList:
    """Finds, adds and removes segments."""

    __slots__ = ("_bases", "_segments", "active", "version")

    def __init__(self, segments: Sequence[LogSegment]) -> None:
        assert segments
        self._segments = list(segments)
        self._bases = [segment.base_offset for segment in segments]
        self.active = self._segments[-1]
        self.version = 0
        """A counter that increases whenever segments are removed, replaced, truncated or suspected of damage."""

    def __len__(self) -> int:
        return len(self._segments)

    def __iter__(self) -> Iterator[LogSegment]:
        return iter(self._segments)

    def __getitem__(self, index: int) -> LogSegment:
        return self._segments[index]

    @property
    def size_bytes(self) -> int:
        return sum(segment.size_bytes for segment in self._segments)

    def bytes_between(self, *, start_offset: int, end_offset: int) -> int:
        """Returns the size of the segments from the one whose range includes `start_offset`, up to those that start at `end_offset`."""
        return sum(segment.size_bytes for segment in self.from_offset(start_offset) if segment.base_offset < end_offset)

    def index_checksum(self, start_offset: int) -> int:
        """Returns the checksum of the transaction indexes of the segment whose range includes `start_offset`, and of all later ones."""
        return combined_checksum(segment.transaction_index.checksum for segment in self.from_offset(start_offset))

    def at(self, offset: int) -> LogSegment:
        """Returns the segment that contains `offset`, or the next one with records if compaction left a gap there."""
        for segment in self.from_offset(offset):
            if segment.next_offset > offset:
                return segment
        return self.active

    def from_offset(self, offset: int) -> Sequence[LogSegment]:
        """Returns the segment whose range includes `offset`, and all later segments."""
        return self._segments[max(bisect_right(self._bases, offset) - 1, 0) :]

    def offset_for_timestamp(self, timestamp: int, log_start_offset: int) -> TimedRecord | None:
        """Returns the first record whose timestamp is at least `timestamp`, or None."""
        for segment in self._segments:
            if segment.next_offset > log_start_offset:
                found = segment.offset_for_timestamp(timestamp, log_start_offset)
                if found is not None:
                    return found
        return None

    def offset_of_max_timestamp(self, log_start_offset: int) -> TimedRecord | None:
        """Returns the first record with the max timestamp, or None if the log is empty."""
        found: TimedRecord | None = None
        segments = [segment for segment in self._segments if segment.size_bytes and segment.next_offset > log_start_offset]
        for segment in sorted(segments, key=lambda segment: segment.max_timestamp, reverse=True):
            if found is not None and (found.timestamp, -found.offset) > (segment.max_timestamp, -segment.base_offset):
                break
            latest = segment.offset_of_max_timestamp()  # It may be below `max_timestamp` if no record has a header's value.
            if latest is not None and (found is None or (latest.timestamp, -latest.offset) > (found.timestamp, -found.offset)):
                found = latest
        return found

    def add(self, segment: LogSegment) -> None:
        """Adds a new active segment, and frees the indexes of the segment before the previously active one."""
        if len(self._segments) > 1:
            self._segments[-2].release()
        self._segments.append(segment)
        self._bases.append(segment.base_offset)
        self.active = segment

    def replace_all(self, disk: Disk, segment: LogSegment, disposal: Disposal) -> None:
        """Removes all segments, newest first, and makes this segment the only one."""
        self.version += 1
        self._remove_after(disk, self._bases[0], disposal)
        remove_segment(disk, self.active, disposal)
        self._segments = [segment]
        self._bases = [segment.base_offset]
        self.active = segment

    def truncate_to(self, disk: Disk, offset: int, disposal: Disposal) -> int:
        """Removes the batch that contains `offset` and all later batches, newest first. Returns the new end offset."""
        self.version += 1
        self._remove_after(disk, offset, disposal)
        truncate_segment(self.active, offset, disposal)
        return self.active.next_offset

    def _remove_after(self, disk: Disk, offset: int, disposal: Disposal) -> None:
        """Durably removes the segments that begin after `offset`, newest first.

        The earlier segments may be deleted soon. A power failure that brought back only a later one would make the log start there.
        """
        removed = None
        while self.active.base_offset > offset:
            removed = self._segments.pop()
            remove_segment(disk, removed, disposal)
            self._bases.pop()
            self.active = self._segments[-1]
        if removed is not None:
            disk.fsync(removed.log_path)

    def replace(self, old: Sequence[LogSegment], cleaned: LogSegment) -> None:
        """Replaces adjacent segments, whose files are already gone, with one segment."""
        self.version += 1
        first = self._segments.index(old[0])
        assert self._segments[first : first + len(old)] == list(old)
        assert old[-1] is not self.active
        self._segments[first : first + len(old)] = [cleaned]
        self._bases[first : first + len(old)] = [cleaned.base_offset]

    def insert(self, segment: LogSegment) -> None:
        """Adds a segment before the active one, at the place of its base offset."""
        self.version += 1
        index = bisect_right(self._bases, segment.base_offset)
        assert index < len(self._segments)
        self._segments.insert(index, segment)
        self._bases.insert(index, segment.base_offset)

    def take_first(self, count: int) -> list[LogSegment]:
        """Removes and returns the oldest segments, without touching their files."""
        self.version += 1
        taken = self._segments[:count]
        del self._segments[:count]
        del self._bases[:count]
        return taken

    def expired(self, config: LogConfig, *, wall_ms: int, high_watermark: int, log_start_offset: int, holes: Sequence[Hole]) -> int:
        """Returns how many of the oldest segments have expired by size, by age or by the log start offset.

        A segment that extends past the high watermark never expires. `holes` are those whose records another replica may have.
        """
        excess = self.size_bytes - config.retention_bytes if config.delete and config.retention_bytes >= 0 else -1
        count = 0
        for segment in self._segments:
            if (segment.size_bytes == 0 and segment is self.active) or segment.next_offset > high_watermark:
                break
            below_start = segment is not self.active and segment.next_offset <= log_start_offset
            too_large = excess >= segment.size_bytes
            too_old = config.delete and 0 <= config.retention_ms < wall_ms - self.latest_time(segment, wall_ms, holes)
            if not (below_start or too_large or too_old):
                break
            excess -= segment.size_bytes
            count += 1
        return count

    def latest_time(self, first: LogSegment, wall_ms: int, holes: Sequence[Hole] = ()) -> int:
        """Returns a segment's max timestamp. If it has none or has a hole, the next segment counts too, and at last the current time."""
        latest = NO_TIMESTAMP
        for segment in self.from_offset(first.base_offset):
            latest = max(latest, segment.max_timestamp)
            if segment.max_timestamp != NO_TIMESTAMP and not any(hole in holes for hole in segment.holes):
                return latest
        return wall_ms
