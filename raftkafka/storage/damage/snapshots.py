"""Writes a producer snapshot at the end of a hole, if a replay of the log would find the wrong open transactions there.

Only a later snapshot shows that a transaction has ended in a hole. A truncation or a lost end of the log can delete that snapshot. The
transaction would then be open again, and the producer's next marker would decide it a second time.

Invariant: such a snapshot depends on nothing after the next hole that may have a marker. A transaction may have been aborted in that hole,
and it must still be open when a repair fetches its marker again.
"""

from __future__ import annotations

from collections.abc import Generator, Sequence
from itertools import pairwise, zip_longest

import attrs

from raftkafka.base.disk import Disk
from raftkafka.storage import producer_snapshots
from raftkafka.storage.damage.holes import Hole
from raftkafka.storage.damage.markers import uncommitted_transactions
from raftkafka.storage.producers import ProducerStates
from raftkafka.storage.recovery.producer_replay import replaying_producers
from raftkafka.storage.segments import SegmentList


@attrs.frozen(kw_only=True)
class HoleSnapshots:
    """Writes and reads the snapshots at the holes of one log. Its methods raise `CorruptRecord` or `DiskError`."""

    _disk: Disk
    _directory: str
    _segments: SegmentList
    _producers: ProducerStates
    _holes: Sequence[Hole]

    def writing_at_hole_ends(self) -> Generator[int, None, None]:
        """Writes the snapshots in steps. It leaves those alone that a roll has written at the start of a segment."""
        for hole, following in self._holes_with_markers():
            is_segment_start = self._segments.at(hole.end_offset).base_offset == hole.end_offset
            if not (is_segment_start and hole.end_offset in producer_snapshots.offsets(self._disk, self._directory)):
                yield from self._writing(hole.end_offset, hole, following)

    def writing_before_truncation(self, offset: int) -> Generator[int, None, None]:
        """Saves what the snapshots after `offset` prove, before a truncation deletes them.

        It first replays the log up to there, because a marker may be corrupt although no read has found that hole yet.
        """
        needs_replay = self._producers.last_change_offset >= offset
        if needs_replay and producer_snapshots.paths_after(self._disk, self._directory, offset):
            yield from self._replaying_until(offset)
        yield from self.writing_at_hole_ends()  # An examination may not have got that far.
        for hole, following in self._holes_with_markers():
            if hole.start_offset < offset < hole.end_offset:
                yield from self._writing(offset, hole, following)

    def ending_hole(self, producer_id: int, holes: Sequence[Hole]) -> Hole | None:
        """Returns the first of these holes after which a snapshot shows no open transaction of a producer. It leaves out the last one."""
        for hole, following in pairwise(holes):
            stored = self._stored_between(hole, following)
            if stored is not None and producer_id not in dict(stored.open_transactions()):
                return hole
        return None

    def _holes_with_markers(self) -> list[tuple[Hole, Hole | None]]:
        """Returns each hole that may have had a transaction marker, together with the next such hole."""
        holes = [hole for hole in self._holes if hole.may_have_markers]
        return list(zip_longest(holes, holes[1:]))

    def _writing(self, offset: int, hole: Hole, following: Hole | None) -> Generator[int, None, None]:
        """Writes a snapshot in which only the transactions are open that the log has not committed.

        A transaction with a later commit marker ends too, because its first batches may belong to one that was committed in the hole.
        """
        later = self._producers if following is None else self._stored_between(hole, following)
        if later is None:
            return
        replayed = yield from self._replaying_until(offset)
        aborts = [entry for segment in self._segments for entry in segment.transaction_index.overlapping(offset, offset)]
        still_open = {each for each in uncommitted_transactions(aborts, later) if each[1] < offset}
        if offset == hole.end_offset and still_open == set(replayed.open_transactions()):
            return
        replayed.set_open_transactions(still_open)
        producer_snapshots.write(self._disk, self._directory, replayed, offset)

    def _replaying_until(self, offset: int) -> Generator[int, None, ProducerStates]:
        """Returns the producer state that the log would have after a truncation to this offset."""
        replayed = ProducerStates()
        start_offset = producer_snapshots.load_newest(self._disk, self._directory, replayed, self._segments[0].base_offset, offset)
        yield from replaying_producers(self._segments, replayed, start_offset, end_offset=offset)
        return replayed

    def _stored_between(self, hole: Hole, following: Hole) -> ProducerStates | None:
        """Returns the state of the newest snapshot between two holes, or None if no snapshot there has a producer."""
        stored = ProducerStates()
        producer_snapshots.load_newest(self._disk, self._directory, stored, hole.end_offset, following.start_offset)
        return stored if len(stored) else None
