"""Opens a log whose files are damaged, with every batch that is still intact.

Invariants
- Only the bytes after the last intact batch leave the log, so that appends can follow it. They are kept in a `.corrupt` file.
- After a power failure, the log also ends at its first hole above the recovery point, like any log that was not durable there.
- The log starts where it started before. Missing segments at its start are a hole, so no follower deletes its own copy of them.
"""

from __future__ import annotations

from collections.abc import Callable, Generator, Mapping, Sequence
from itertools import pairwise

from crc32c import crc32c

from raftkafka.base.disk import Disk
from raftkafka.base.observed import ObservedEvent, observed
from raftkafka.storage import producer_snapshots
from raftkafka.storage.checkpoints import OFFSET_GAPS_FILE
from raftkafka.storage.damage.examination import SEGMENT_US, Replay, apply_scan, missing_segment
from raftkafka.storage.damage.holes import Hole
from raftkafka.storage.damage.lost_markers import KnownAborts, lost_markers
from raftkafka.storage.damage.patch import saving_bytes
from raftkafka.storage.damage.scan import SegmentScanner, first_header
from raftkafka.storage.index import MAX_RELATIVE_OFFSET, combined_checksum, decode_aborted
from raftkafka.storage.partition_log import PartitionLog
from raftkafka.storage.record_batch import NO_EPOCH
from raftkafka.storage.recovery.consistency import Expectation
from raftkafka.storage.segment import LogSegment


class DamagedSegments:
    """Scans the segments of a log at startup. `segments` and `lost_end` hold the result."""

    def __init__(
        self,
        disk: Disk,
        directory: str,
        base_offsets: Sequence[int],
        *,
        expected: Expectation,
        recovery_point: int,
        index_interval_bytes: int,
        observe: Callable[[ObservedEvent], None],
        before_loss: Callable[[], None],
    ) -> None:
        self.segments = [LogSegment(disk, directory, base_offset) for base_offset in base_offsets]
        self.lost_end: Hole | None = None
        """The offsets that the log had after its present end, if any."""
        self._disk = disk
        self._directory = directory
        self._expected = expected
        self._recovery_point = recovery_point
        self._index_interval_bytes = index_interval_bytes
        self._observe = observe
        self._before_loss = before_loss
        self._has_gaps = disk.exists(f"{directory}/{OFFSET_GAPS_FILE}")

    def loading(self) -> Generator[int, None, None]:
        """Finds the end of the log, and the holes before it. Raises `DiskError`."""
        if not self.segments:
            return
        for segment in self.segments:
            segment.load_for_scan()
        self._remove_empty_segments()
        yield from self._loading_last()
        yield from self._loading_sealed()
        first_offset, start_offset = self.segments[0].base_offset, self._expected.bounds.start_offset
        if self._expected.knows_start and start_offset < first_offset:
            self.segments.insert(0, missing_segment(self._disk, self._directory, start_offset=start_offset, end_offset=first_offset))
        if self._expected.may_be_torn:
            yield from self._truncating_torn_end()

    def _remove_empty_segments(self) -> None:
        """Deletes the empty files after the first one. Such a file would hide the records of its predecessor from its name on."""
        for segment in self.segments[1:]:
            if not segment.size_bytes:
                segment.close()
                self._disk.delete(segment.log_path)
                self.segments.remove(segment)

    def _loading_last(self) -> Generator[int, None, None]:
        """Loads the last segment that has an intact batch, and removes the bytes after that batch."""
        while True:
            segment = self.segments[-1]
            end_offset = segment.next_offset = max(self._expected.bounds.end_offset, segment.base_offset)
            scanner = self._scanner(len(self.segments) - 1, NO_EPOCH)
            content = yield from scanner.scanning()
            hole = scanner.last_hole(max(end_offset, content.end_offset))
            if hole is None or hole.has_intact_headers:
                segment.next_offset = max(end_offset, content.end_offset)
                apply_scan(self._disk, self._directory, segment, scanner, content, is_active=True)
                return
            self.lost_end = hole
            segment.reindex(content.index_entries, [*content.holes, hole], end_offset=hole.end_offset)
            yield from self._removing_from(segment, hole, reason="no intact batch follows")
            if content.end_position or len(self.segments) == 1:
                return
            self.segments.pop().delete()

    def _loading_sealed(self) -> Generator[int, None, None]:
        loaded = []
        epoch = NO_EPOCH
        for index, (segment, following) in enumerate(pairwise(self.segments)):
            segment.next_offset = following.base_offset
            scanner = self._scanner(index, epoch)
            content = yield from scanner.scanning()
            epoch = content.last_epoch
            if self._has_gaps and following.base_offset - segment.base_offset > MAX_RELATIVE_OFFSET // 2:
                segment.next_offset = content.end_offset  # A gap this wide has forced a new segment.
            missing = apply_scan(self._disk, self._directory, segment, scanner, content, is_active=False)
            loaded += [segment] if missing is None else [segment, missing]
            yield SEGMENT_US
        self.segments[:-1] = loaded

    def _truncating_torn_end(self) -> Generator[int, None, None]:
        """Ends the log at its first hole above the recovery point. The later batches may be ones that a truncation had removed."""
        for index, segment in enumerate(self.segments):
            hole = next((hole for hole in segment.holes if hole.start_offset >= self._recovery_point), None)
            if hole is None or (index == 0 and not segment.size_bytes):
                continue
            while len(self.segments) > index + 1:
                dropped = self.segments.pop()
                self._observe(observed("log-segment-dropped", directory=self._directory, base_offset=dropped.base_offset))
                yield from saving_bytes(self._disk, dropped, position=0, end_position=dropped.size_bytes)
                dropped.delete()
            yield from self._removing_from(segment, hole, reason="a power failure may have torn the data")
            return

    def _removing_from(self, segment: LogSegment, hole: Hole, *, reason: str) -> Generator[int, None, None]:
        """Truncates a segment at the start of a hole, after saving the bytes from there on."""
        removed_bytes = segment.size_bytes - hole.position
        if self._expected.may_be_torn:  # Otherwise the recorded end of the log shows whether records were lost.
            self._before_loss()
        if removed_bytes:
            yield from saving_bytes(self._disk, segment, position=hole.position, end_position=segment.size_bytes)
            self._observe(
                observed(
                    "log-tail-truncated",
                    directory=self._directory,
                    end_offset=hole.start_offset,
                    removed_bytes=removed_bytes,
                    reason=reason,
                )
            )
        segment.truncate_at_position(hole.position, end_offset=hole.start_offset)

    def _scanner(self, index: int, epoch: int) -> SegmentScanner:
        is_last = index == len(self.segments) - 1
        return SegmentScanner(
            self.segments[index],
            may_have_gaps=self._has_gaps,
            index_interval_bytes=self._index_interval_bytes,
            epoch=epoch,
            following=None if is_last else first_header(self.segments[index + 1]),
            is_open_ended=is_last,
        )


def deriving_state(
    disk: Disk, log: PartitionLog, *, expected: Expectation, transaction_indexes: Mapping[int, bytes], lost_end: Hole | None
) -> Generator[int, None, None]:
    """Rebuilds the derived state of a log that `DamagedSegments` has loaded. Raises `CorruptRecord` or `DiskError`.

    `transaction_indexes` holds the files as the previous process left them, by base offset.
    """
    if expected.may_be_torn:
        producer_snapshots.delete_after(disk, log.directory, log.recovery_point)
    aborts = _known_aborts(log, expected, transaction_indexes)
    end_offset = log.log_end_offset
    state_after_end = producer_snapshots.load_first_from(disk, log.directory, end_offset + 1)
    log.epochs.truncate_from_end(end_offset)
    # Without a checksum, nothing shows that a transaction which ended among the lost records was not aborted.
    decided_offset = expected.bounds.decided_offset if expected.bounds.index_checksum else 0
    replay = Replay(disk, log, lambda: aborts, current=None, decided_offset=decided_offset)
    yield from replay.replaying()
    if lost_end is not None and lost_end.start_offset == end_offset:
        log.lost_markers = lost_markers(lost_end, replay.producers, state_after_end, aborts, decided_offset=decided_offset)
    producer_snapshots.delete_after(disk, log.directory, end_offset)
    if replay.has_holes:  # The newest snapshot also knows the batches in the holes.
        yield from log.reloading_producers()
    log.examined(replay.epochs.entries, replay.producers, has_holes=replay.has_holes)


def _known_aborts(log: PartitionLog, expected: Expectation, transaction_indexes: Mapping[int, bytes]) -> KnownAborts:
    entries = [entry for _, data in sorted(transaction_indexes.items()) for entry in decode_aborted(data)]
    recorded = expected.bounds
    if not recorded.index_checksum:  # An index is believed, as in Apache Kafka, unless its segment is missing.
        return KnownAborts(entries=entries, is_complete=all(segment.size_bytes or not segment.holes for segment in log.segments))
    first_offset = log.segments.from_offset(recorded.start_offset)[0].base_offset
    checksum = combined_checksum(crc32c(data) for base_offset, data in transaction_indexes.items() if base_offset >= first_offset)
    return KnownAborts(entries=entries, is_complete=checksum == recorded.index_checksum)
