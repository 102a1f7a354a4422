"""Finds the committed transactions whose markers are in the holes of a log, and gives each of those markers an offset.

No file has the offset of a commit marker, and each offset has room for one marker. So only a transaction that no other marker ends gets
one. It gets the latest offset that is possible, because a follower that ends before the true marker must not have passed the new one.

If a snapshot shows that the transaction had ended in an earlier hole, that hole gets a marker too. A follower may keep what it has got for
the earlier hole, and fetch the true batches of the later one.
"""

from __future__ import annotations

from collections import defaultdict, deque
from collections.abc import Generator, Mapping, Sequence
from itertools import chain

import attrs

from raftkafka.storage.damage.holes import Hole, may_be_marker
from raftkafka.storage.damage.markers import known_markers
from raftkafka.storage.damage.snapshots import HoleSnapshots
from raftkafka.storage.index import AbortedTransaction
from raftkafka.storage.producers import ProducerStates
from raftkafka.storage.record_batch import ControlType, read_end_transaction_marker
from raftkafka.storage.recovery.producer_replay import BATCHES_PER_STEP, WALK_US
from raftkafka.storage.segments import SegmentList


@attrs.frozen
class _LostCommit:
    """A commit marker that was in one of these holes."""

    producer_id: int
    holes: Sequence[Hole]

    @property
    def header_offsets(self) -> list[int]:
        """The offsets of the corrupt batches that still look like this producer's markers."""
        headers = (header for hole in self.holes for header in hole.headers)
        return [header.base_offset for header in headers if header.producer_id == self.producer_id and may_be_marker(header)]


def finding_lost_commits(
    segments: SegmentList, producers: ProducerStates, snapshots: HoleSnapshots
) -> Generator[int, None, dict[int, int]]:
    """Returns the producer id of each lost commit marker by its new offset. Raises `CorruptRecord` or `DiskError`."""
    if not any(segment.holes for segment in segments):
        return {}
    aborts = [entry for segment in segments for entry in segment.transaction_index.entries]
    known = known_markers(aborts, producers)
    outcomes = _Outcomes(aborts, producers)
    holes: list[Hole] = []
    lost: list[_LostCommit] = []
    awaiting_commit: dict[int, int] = {}  # producer id -> the number of holes before its last committed batch
    for count, item in enumerate((item for segment in segments for item in segment.walk_with_holes()), 1):
        if count % BATCHES_PER_STEP == 0:
            yield BATCHES_PER_STEP * WALK_US
        if isinstance(item, Hole):
            holes.append(item)
            continue
        position, header = item
        if not header.is_transactional:
            continue
        if not header.is_control and outcomes.is_committed(header.producer_id, header.base_offset):
            awaiting_commit[header.producer_id] = len(holes)
        elif candidates := holes[awaiting_commit.pop(header.producer_id, len(holes)) :]:
            segment = segments.at(header.base_offset)
            marker = read_end_transaction_marker(segment.read_batch(position, header)) if header.is_control else None
            if marker is None or marker.control_type is not ControlType.COMMIT:
                lost.append(_LostCommit(header.producer_id, candidates))
    lost += [_LostCommit(producer_id, holes[first:]) for producer_id, first in awaiting_commit.items() if first < len(holes)]
    placed = _placed(lost, known)
    earlier = [_LostCommit(each.producer_id, [hole]) for each in lost if (hole := snapshots.ending_hole(each.producer_id, each.holes))]
    return placed | _placed(earlier, known | {offset: (producer_id, ControlType.COMMIT) for offset, producer_id in placed.items()})


def _placed(lost: Sequence[_LostCommit], known: Mapping[int, tuple[int, ControlType]]) -> dict[int, int]:
    """Returns the producer id of each lost commit marker by its new offset. It leaves out those that a `known` marker replaces."""
    known_offsets = defaultdict(list)
    for offset, (producer_id, _) in known.items():
        known_offsets[producer_id].append(offset)
    placed: dict[int, int] = {}
    # The markers with the fewest possible offsets choose first.
    for commit in sorted(lost, key=lambda each: (not each.header_offsets, -each.holes[0].start_offset)):
        ranges = [range(hole.start_offset, hole.end_offset) for hole in commit.holes]
        if any(offset in offsets for offsets in ranges for offset in known_offsets[commit.producer_id]):
            continue
        possible_offsets = chain(commit.header_offsets, *map(reversed, reversed(ranges)))
        free_offset = next((offset for offset in possible_offsets if offset not in placed and offset not in known), None)
        if free_offset is not None:
            placed[free_offset] = commit.producer_id
    return placed


class _Outcomes:
    """Tells which transactional batches a `read_committed` consumer gets. Each producer's offsets must be looked up in ascending order."""

    def __init__(self, aborts: Sequence[AbortedTransaction], producers: ProducerStates) -> None:
        self._open_from = dict(producers.open_transactions())
        self._aborts: dict[int, deque[AbortedTransaction]] = defaultdict(deque)
        for entry in aborts:
            self._aborts[entry.producer_id].append(entry)

    def is_committed(self, producer_id: int, offset: int) -> bool:
        aborts = self._aborts[producer_id]
        while aborts and aborts[0].last_offset < offset:
            aborts.popleft()
        is_aborted = bool(aborts) and aborts[0].first_offset <= offset
        return not is_aborted and offset < self._open_from.get(producer_id, offset + 1)
