"""Examines a log that may be damaged: finds its holes, and rebuilds its indexes, leader epochs and producer state.

The log stays online meanwhile. An examination continues across appends, and starts again after a truncation or a retention.

Invariants
- An examination changes no segment file.
- What the derived state says about a hole is kept, because the batches can no longer say it.
"""

from __future__ import annotations

from collections.abc import Callable, Generator

from raftkafka.base.disk import Disk
from raftkafka.base.errors import CorruptRecord
from raftkafka.storage import producer_snapshots
from raftkafka.storage.damage.holes import Hole
from raftkafka.storage.damage.lost_markers import KnownAborts, lost_markers
from raftkafka.storage.damage.scan import SegmentContent, SegmentScanner, first_header
from raftkafka.storage.index import AbortedTransaction
from raftkafka.storage.leader_epochs import LeaderEpochCache
from raftkafka.storage.partition_log import PartitionLog
from raftkafka.storage.producers import ProducerStates
from raftkafka.storage.record_batch import NO_EPOCH
from raftkafka.storage.recovery.producer_replay import BATCHES_PER_STEP, WALK_US, replay_batch, replay_marker
from raftkafka.storage.segment import LogSegment

SEGMENT_US = 200
"""The estimated time to replace the indexes of a small segment."""


def examining(disk: Disk, log: PartitionLog) -> Generator[int, None, None]:
    """Examines an open log in steps, until it needs no examination or goes offline. Raises `DiskError`."""
    has_failed = False
    while log.damage is not None and log.damage.needs_examination and log.offline_reason is None:
        version = log.segments.version
        try:
            for step_us in _examining_once(disk, log):
                yield step_us
                if log.segments.version != version or log.offline_reason is not None:
                    break
        except CorruptRecord as error:  # The files have changed since their scan, or an intact batch has invalid records.
            if has_failed:
                log.failed(error)
            else:
                log.found_damage(str(error))
            has_failed = True


def _examining_once(disk: Disk, log: PartitionLog) -> Generator[int, None, None]:
    segments = log.segments
    epoch = NO_EPOCH
    for index, segment in enumerate(segments):
        if not segment.is_suspect:
            continue
        scanner = SegmentScanner(
            segment,
            may_have_gaps=log.has_gaps,
            index_interval_bytes=log.config.index_interval_bytes,
            epoch=epoch,
            following=None if segment is segments.active else first_header(segments[index + 1]),
        )
        content = yield from scanner.scanning()
        epoch = content.last_epoch
        missing = apply_scan(disk, log.directory, segment, scanner, content, is_active=segment is segments.active)
        if missing is not None:
            segments.insert(missing)
        log.holes_changed()
        yield SEGMENT_US

    def known_aborts() -> KnownAborts:
        return KnownAborts(entries=[entry for segment in segments for entry in segment.transaction_index.entries], is_complete=True)

    current = None if log.producers_skip_holes else log.producers
    # The indexes no longer list the aborts among the records that the log has lost at its end.
    decided_offset = 0 if log.expected_end_offset else log.decided_offset
    replay = Replay(disk, log, known_aborts, current=current, decided_offset=decided_offset)
    yield from replay.replaying()
    log.examined(replay.epochs.entries, replay.producers, has_holes=replay.has_holes)


def apply_scan(
    disk: Disk, directory: str, segment: LogSegment, scanner: SegmentScanner, content: SegmentContent, *, is_active: bool
) -> LogSegment | None:
    """Gives a segment the holes and the indexes that a scan has found.

    If a sealed segment ends early with an intact batch, the files after it may be missing. The result is then a segment without a file,
    which the caller must add to the log.
    """
    end_offset = segment.next_offset
    last_hole = scanner.last_hole(end_offset)
    is_followed_by_gap = last_hole is not None and last_hole.position == last_hole.end_position > 0 and not is_active
    if last_hole is None or is_followed_by_gap:
        segment.reindex(content.index_entries, content.holes, end_offset=content.end_offset)
    else:
        segment.reindex(content.index_entries, [*content.holes, last_hole], end_offset=end_offset)
    if segment.size_bytes and not is_active:
        segment.write_indexes(closing=True)
        segment.release()
    return missing_segment(disk, directory, start_offset=content.end_offset, end_offset=end_offset) if is_followed_by_gap else None


def missing_segment(disk: Disk, directory: str, *, start_offset: int, end_offset: int) -> LogSegment:
    """Returns a segment that has no file, and is one hole."""
    segment = LogSegment(disk, directory, start_offset)
    hole = Hole(start_offset=start_offset, end_offset=end_offset, position=0, end_position=0)
    segment.reindex([], [hole], end_offset=end_offset)
    segment.transaction_index.load()
    return segment


class Replay:
    """Derives the leader epochs, the producer state and the transaction indexes from the batches of a log whose holes are known.

    `current` is the producer state at the end of the log, if that is known. `known_aborts` must be as recent as that state.
    The transactions that began below `decided_offset` are known to have ended.
    """

    def __init__(
        self, disk: Disk, log: PartitionLog, known_aborts: Callable[[], KnownAborts], *, current: ProducerStates | None, decided_offset: int
    ) -> None:
        self.producers = ProducerStates()
        self.epochs = LeaderEpochCache(lambda: log.log_end_offset)
        self.has_holes = any(hole.start_offset < hole.end_offset for segment in log.segments for hole in segment.holes)
        self._disk = disk
        self._log = log
        self._known_aborts = known_aborts
        self._current = current
        self._decided_offset = decided_offset

    def replaying(self) -> Generator[int, None, None]:
        """Replays the log in steps, and replaces its transaction indexes. Raises `CorruptRecord` or `DiskError`."""
        disk, log = self._disk, self._log
        first_offset = log.segments[0].base_offset
        producer_snapshots.load_newest(disk, log.directory, self.producers, first_offset, first_offset)
        if log.has_gaps:  # Compaction may have removed the marker of a transaction whose records were all deleted.
            self.producers.forget_open_transactions()
        if not self.has_holes:  # A snapshot from the time of a hole lacks the batches that were in it.
            producer_snapshots.delete_after(disk, log.directory, first_offset)
        indexes = []
        for segment in log.segments:
            if not self.has_holes and segment.base_offset > first_offset:
                producer_snapshots.write(disk, log.directory, self.producers, segment.base_offset)
            aborted = yield from self._replaying_segment(segment)
            indexes.append((segment.transaction_index, aborted))
            if segment is not log.segments.active:
                yield SEGMENT_US
        for index, aborted in indexes:  # In one step, because an entry may move to the index of another segment.
            index.replace(aborted)
        self.epochs.extend(entry for entry in log.epochs.entries if entry[1] >= log.log_end_offset)  # A leader's epoch without records.
        self.epochs.truncate_from_start(log.log_start_offset)

    def _replaying_segment(self, segment: LogSegment) -> Generator[int, None, list[AbortedTransaction]]:
        aborted: list[AbortedTransaction] = []
        for count, item in enumerate(segment.walk_with_holes(), 1):
            if isinstance(item, Hole):
                aborted += self._replay_hole(item)
                continue
            position, header = item
            if header.partition_leader_epoch != self.epochs.latest_epoch:
                self.epochs.assign(header.partition_leader_epoch, header.base_offset)
            entry = replay_batch(self.producers, segment, position, header)
            if entry is not None:
                aborted.append(entry)
            if count % BATCHES_PER_STEP == 0:
                yield BATCHES_PER_STEP * WALK_US
        return aborted

    def _replay_hole(self, hole: Hole) -> list[AbortedTransaction]:
        """Returns the aborted transactions whose markers were in the hole."""
        known_epochs = self._log.epochs
        starts = [hole.start_offset, *(start for _, start in known_epochs.entries if hole.start_offset < start < hole.end_offset)]
        for start_offset in starts:
            epoch = known_epochs.epoch_at(start_offset)
            if epoch > self.epochs.latest_epoch and start_offset < hole.end_offset:
                self.epochs.assign(epoch, start_offset)
        aborts = self._known_aborts()
        later_state = producer_snapshots.load_first_from(self._disk, self._log.directory, hole.end_offset)
        after = self._current if later_state is None else later_state
        decided_offset = self._decided_offset if after is None else 0  # A snapshot tells more exactly where a transaction has ended.
        hole.markers = lost_markers(hole, self.producers, after, aborts, decided_offset=decided_offset)
        by_offset = {entry.last_offset: entry for entry in aborts.within(hole)}
        for marker in hole.markers:
            entry = replay_marker(self.producers, marker)
            if entry is not None:
                by_offset.setdefault(entry.last_offset, entry)
        return [by_offset[offset] for offset in sorted(by_offset)]
