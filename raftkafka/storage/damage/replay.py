"""Rebuilds the leader epochs, the transaction indexes and the producer state of a log that was scanned at startup.

Up to the first hole, they follow from the batches alone. From there on, the batches no longer tell everything, so the log keeps what its
files said: the transaction indexes and the producer snapshots, as far as no intact batch contradicts them, and the leader epochs that
began in a hole.
"""

from __future__ import annotations

from bisect import bisect_left
from collections import defaultdict
from collections.abc import Generator, Sequence

from raftkafka.base.disk import Disk
from raftkafka.storage import producer_snapshots
from raftkafka.storage.damage.examination import SEGMENT_US
from raftkafka.storage.damage.holes import Hole
from raftkafka.storage.damage.snapshot_correction import SnapshotCorrection
from raftkafka.storage.index import AbortedTransaction
from raftkafka.storage.leader_epochs import LeaderEpochCache
from raftkafka.storage.partition_log import PartitionLog
from raftkafka.storage.producers import ProducerStates
from raftkafka.storage.record_batch import ControlType, read_end_transaction_marker
from raftkafka.storage.recovery.producer_replay import BATCHES_PER_STEP, WALK_US, replay_batch, replay_hole
from raftkafka.storage.segment import LogSegment


class Replay:
    """One pass over a log whose holes are known. `known_aborts` are the entries that its transaction indexes had.

    The log has the leader epochs of its checkpoint file, which are complete below `stored_end_offset`.
    """

    def __init__(self, disk: Disk, log: PartitionLog, known_aborts: Sequence[AbortedTransaction], *, stored_end_offset: int) -> None:
        self._disk = disk
        self._log = log
        self._known_aborts = known_aborts
        self._stored_end_offset = stored_end_offset
        self._producers = ProducerStates()
        self._epochs = LeaderEpochCache(lambda: log.log_end_offset)
        self._passed_holes: list[Hole] = []
        """The holes since the last batch. Their leader epochs depend on the next one."""
        self._aborts: dict[int, AbortedTransaction] = {}
        """The new entries of the transaction indexes, by the offset of their markers."""
        self._marker_offsets: dict[int, list[int]] = defaultdict(list)
        """The offsets of the intact markers, by producer id."""
        self._commit_offsets: set[int] = set()
        """The offsets of the intact commit markers."""
        self._proved_from_offset = 0
        """An open transaction that began before this offset may have ended in a hole."""

    def replaying(self) -> Generator[int, None, None]:
        """Replays the log in steps, and replaces its derived state. Raises `CorruptRecord` or `DiskError`."""
        disk, log = self._disk, self._log
        holes = [hole for segment in log.segments for hole in segment.holes if hole.start_offset < hole.end_offset]
        intact_end_offset = holes[0].start_offset if holes else log.log_end_offset
        first_offset = log.segments[0].base_offset
        producer_snapshots.load_newest(disk, log.directory, self._producers, first_offset, first_offset)
        if log.has_gaps:  # Compaction may have removed the marker of a transaction whose records were all deleted.
            self._producers.set_open_transactions(())
        # Without a hole, all snapshots are written anew. One from the time of a hole lacks the batches that were in it.
        producer_snapshots.delete_after(disk, log.directory, log.log_end_offset if holes else first_offset)
        correction = SnapshotCorrection(disk, log.directory)
        for segment in log.segments:
            correction.correct_until(segment.base_offset)
            if first_offset < segment.base_offset <= intact_end_offset:
                producer_snapshots.write(disk, log.directory, self._producers, segment.base_offset)
            elif self._proved_from_offset:
                self._load_snapshot(segment.base_offset)
            yield from self._replaying_segment(segment, correction)
            yield SEGMENT_US
        correction.correct_until(log.log_end_offset)
        for entry in self._plausible_aborts():
            if entry.last_offset >= intact_end_offset and (possible := self._possible_part(entry, holes)) is not None:
                self._aborts[entry.last_offset] = _merged(possible, self._aborts.get(entry.last_offset))
        self._replace_indexes()
        self._assign_hole_epochs(next_epoch=None)
        log.epochs.clear()
        log.epochs.extend(self._epochs.entries)
        log.epochs.truncate_from_start(log.log_start_offset)
        yield from log.reloading_producers()
        yield from log.deriving_lost_commits()
        log.indexes_rebuilt()

    def _plausible_aborts(self) -> list[AbortedTransaction]:
        """Returns the stored entries, except those whose marker offset is corrupt.

        The transaction of such an entry ends at an intact abort marker that no stored entry names.
        """
        unnamed_offsets = self._aborts.keys() - {entry.last_offset for entry in self._known_aborts}
        entries = []
        for entry in self._known_aborts:
            marker_offsets = self._marker_offsets[entry.producer_id]
            index = bisect_left(marker_offsets, entry.first_offset)
            ends_earlier = index < len(marker_offsets) and marker_offsets[index] < entry.last_offset
            if not (ends_earlier and marker_offsets[index] in unnamed_offsets):
                entries.append(entry)
        return entries

    def _possible_part(self, entry: AbortedTransaction, holes: Sequence[Hole]) -> AbortedTransaction | None:
        """Returns a stored entry from the producer's previous marker on, or None if the log has another batch in place of its marker."""
        marker_offsets = self._marker_offsets[entry.producer_id]
        earlier_count = bisect_left(marker_offsets, entry.last_offset)
        has_marker = entry.last_offset in marker_offsets[earlier_count : earlier_count + 1]
        has_abort_marker = has_marker and entry.last_offset not in self._commit_offsets
        is_in_hole = any(hole.start_offset <= entry.last_offset < hole.end_offset for hole in holes)
        if not (has_abort_marker or is_in_hole or entry.last_offset >= self._log.log_end_offset):
            return None
        return entry._replace(first_offset=max(entry.first_offset, marker_offsets[earlier_count - 1] + 1)) if earlier_count else entry

    def _load_snapshot(self, offset: int) -> None:
        """Continues with the producer state that was stored at this offset, if there is one."""
        stored = ProducerStates()
        producer_snapshots.load_newest(self._disk, self._log.directory, stored, offset, offset)
        if len(stored):
            self._producers = stored
            self._proved_from_offset = 0

    def _replaying_segment(self, segment: LogSegment, correction: SnapshotCorrection) -> Generator[int, None, None]:
        for count, item in enumerate(segment.walk_with_holes(), 1):
            if isinstance(item, Hole):
                correction.pass_hole(item.start_offset)
                self._passed_holes.append(item)
                replay_hole(self._producers, item, self._known_aborts)
                if item.may_have_markers and item.start_offset < item.end_offset:
                    self._proved_from_offset = item.end_offset
                continue
            position, header = item
            correction.pass_batch(header)
            if self._passed_holes:
                self._assign_hole_epochs(next_epoch=header.partition_leader_epoch)
            if header.partition_leader_epoch != self._epochs.latest_epoch:
                self._epochs.assign(header.partition_leader_epoch, header.base_offset)
            if header.is_control:
                self._marker_offsets[header.producer_id].append(header.last_offset)
                marker = read_end_transaction_marker(segment.read_batch(position, header))
                if marker is not None and marker.control_type is ControlType.COMMIT:
                    self._commit_offsets.add(header.last_offset)
            entry = replay_batch(self._producers, segment, position, header)
            if entry is not None:
                self._aborts[entry.last_offset] = entry._replace(first_offset=max(entry.first_offset, self._proved_from_offset))
            if count % BATCHES_PER_STEP == 0:
                yield BATCHES_PER_STEP * WALK_US

    def _assign_hole_epochs(self, *, next_epoch: int | None) -> None:
        """Assigns the epochs of the holes before a batch of `next_epoch`, or of those at the end of the log."""
        for hole in self._passed_holes:
            for epoch, start_offset in self._epochs_of(hole, next_epoch):
                if epoch > self._epochs.latest_epoch and start_offset < hole.end_offset:
                    self._epochs.assign(epoch, start_offset)
        self._passed_holes = []

    def _epochs_of(self, hole: Hole, next_epoch: int | None) -> list[tuple[int, int]]:
        """Returns the epochs of a hole with their start offsets, from the first source that agrees with the batches around it.

        The checkpoint file may be corrupt, and lacks the epochs that began after the last flush. Without any source, the hole gets the
        later epoch. A follower then sets its records of the earlier one aside, because they may have diverged.
        """
        stored = self._log.epochs
        starts = [hole.start_offset, *(start for _, start in stored.entries if hole.start_offset < start < hole.end_offset)]
        from_file = [(stored.epoch_at(start), start) for start in starts]
        from_headers = [(header.partition_leader_epoch, header.base_offset) for header in hole.headers]
        if next_epoch is None:
            is_recorded = hole.end_offset <= self._stored_end_offset and bool(stored.entries)
            return from_file if is_recorded or not from_headers else from_headers
        for entries in (from_file if stored.latest_epoch >= next_epoch else [], from_headers):
            if entries and all(self._epochs.latest_epoch <= epoch <= next_epoch for epoch, _ in entries):
                return entries
        return [(next_epoch, hole.start_offset)]

    def _replace_indexes(self) -> None:
        """Gives each entry to the segment of its marker. The active segment also gets those beyond the end (`lost_end.py`)."""
        segments = self._log.segments
        entries: dict[LogSegment, list[AbortedTransaction]] = {segment: [] for segment in segments}
        for offset in sorted(self._aborts):
            entries[segments.at(offset)].append(self._aborts[offset])
        for segment in segments:
            segment.transaction_index.replace(entries[segment])


def _merged(known: AbortedTransaction, replayed: AbortedTransaction | None) -> AbortedTransaction:
    """Returns a stored entry, corrected by what the batches prove. It may be corrupt, and release 0.6.0 left out corrupt batches."""
    if replayed is None:
        return known._replace(last_stable_offset=min(known.last_stable_offset, known.last_offset + 1))
    if known.producer_id == replayed.producer_id and known.first_offset < replayed.first_offset:
        return replayed._replace(
            first_offset=known.first_offset, last_stable_offset=min(known.last_stable_offset, replayed.last_stable_offset)
        )
    return replayed
