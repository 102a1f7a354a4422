"""Rebuilds producer state from the log where a snapshot is not enough: at startup, and when a producer retries an older batch.

Sources: KIP-98, KIP-360.
"""

from __future__ import annotations

from collections import defaultdict, deque
from collections.abc import Callable, Generator, Iterable, Iterator
from itertools import chain

from raftkafka.base.errors import CorruptRecord
from raftkafka.storage.damage.holes import Hole, is_transactional_data, may_be_marker
from raftkafka.storage.index import AbortedTransaction
from raftkafka.storage.producers import KEPT_BATCHES, NO_OFFSET, ProducerStates
from raftkafka.storage.record_batch import CONTROL_FLAG, BatchHeader, read_end_transaction_marker, validate
from raftkafka.storage.recovery.segment_scan import BATCH_US, BYTES_PER_US
from raftkafka.storage.segment import LogSegment
from raftkafka.storage.segments import SegmentList

RECALLED_BYTES = 8 << 20
"""How far before a producer snapshot to search for the batches that the snapshot omits."""

BATCHES_PER_STEP = 250
WALK_US = 3
"""The estimated time to read one batch header and update its producer's state."""


def replaying_producers(
    segments: SegmentList,
    producers: ProducerStates,
    start_offset: int,
    *,
    end_offset: int | None,
    rebuild_index_from: int | None = None,
    write_snapshot: Callable[[int], None] = lambda offset: None,
) -> Generator[int, None, None]:
    """Replays the log from `start_offset` into `producers`, in steps. `producers` must hold the state at that offset.

    With `rebuild_index_from`, the transaction index (which ends there) is rebuilt from that offset too. The batches and holes from
    `end_offset` on are skipped.

    A rebuild also calls `write_snapshot` with the base offset of each later segment, as a roll does. The next replay could otherwise start
    before a marker that compaction has removed, and would leave its transaction open. And once retention has deleted the earlier segments,
    only that snapshot knows their producers.

    Raises `CorruptRecord` if the offsets are out of order, or if a batch that decides the state is corrupt. It reads only the headers of
    the other batches.
    """
    batch_count = 0
    for segment in segments:
        if rebuild_index_from is not None and segment.base_offset > start_offset:
            write_snapshot(segment.base_offset)
        if segment.next_offset <= start_offset or (end_offset is not None and segment.base_offset >= end_offset):
            continue
        decisive = _DecisiveBatches(segment.next_offset)
        next_offset = segment.base_offset
        for item in segment.walk_with_holes(segment.find(start_offset)[0]):
            batch_count += 1
            if batch_count % BATCHES_PER_STEP == 0:
                yield BATCHES_PER_STEP * WALK_US
            if isinstance(item, Hole):
                if end_offset is not None and item.start_offset >= end_offset:
                    break
                if item.start_offset >= start_offset:
                    replay_hole(producers, item, segment.transaction_index.entries)
                continue
            position, header = item
            if header.base_offset < next_offset or header.next_offset > segment.next_offset:  # No checksum covers a base offset.
                raise CorruptRecord(f"{segment.log_path} at position {position}: offset {header.base_offset} is out of order")
            if end_offset is not None and header.base_offset >= end_offset:
                break
            next_offset = header.next_offset
            aborted = replay_batch(producers, segment, position, header)
            decisive.note(producers, position, header)
            if aborted is not None and rebuild_index_from is not None and aborted.last_offset >= rebuild_index_from:
                segment.transaction_index.append(aborted)
        for position, header in decisive:
            is_scanned = rebuild_index_from is not None and header.base_offset >= rebuild_index_from  # A crash recovery has verified it.
            if not is_scanned:
                validate(segment.read_batch(position, header))
                yield BATCH_US + header.size_bytes // BYTES_PER_US


class _DecisiveBatches:
    """The batches of a segment that the producer state depends on.

    Those are the last ones of each producer, the first of its transaction, and each batch before a gap in the offsets. A corrupt length
    causes such a gap if it leads to a later batch.
    """

    def __init__(self, end_offset: int) -> None:
        self._end_offset = end_offset
        self._recent: dict[int, deque[tuple[int, BatchHeader]]] = defaultdict(lambda: deque(maxlen=KEPT_BATCHES))
        self._opening: dict[int, tuple[int, BatchHeader]] = {}
        self._before_gaps: dict[int, tuple[int, BatchHeader]] = {}
        """The batches at whose end offsets no other batch begins, by that offset."""

    def note(self, producers: ProducerStates, position: int, header: BatchHeader) -> None:
        """Takes note of a batch that `producers` has just replayed."""
        self._before_gaps.pop(header.base_offset, None)
        if header.next_offset != self._end_offset:
            self._before_gaps[header.next_offset] = (position, header)
        entry = producers.get(header.producer_id)
        if entry is not None and not header.is_control:
            self._recent[header.producer_id].append((position, header))
            if entry.transaction_first_offset == header.base_offset:
                self._opening[header.producer_id] = (position, header)

    def __iter__(self) -> Iterator[tuple[int, BatchHeader]]:
        return chain(self._before_gaps.values(), self._opening.values(), *self._recent.values())


def end_compacted_transactions(segments: SegmentList, producers: ProducerStates) -> None:
    """Ends the open transactions of which the cleaner has left no record.

    It removes only the records of finished transactions, and later their markers. A replay opens such a transaction again if it begins at
    an old snapshot, or if the log has lost its end. No marker would ever end it. An open transaction whose records were all deleted looks
    the same, and its outcome no longer matters.
    """
    for producer_id, first_offset in producers.open_transactions():
        if not _may_have_records(segments, producer_id, first_offset):
            producers.end_transaction(producer_id, first_offset)


def _may_have_records(segments: SegmentList, producer_id: int, start_offset: int) -> bool:
    """Returns whether the log has a record of this producer, or a hole, from `start_offset` on."""
    for segment in segments.from_offset(start_offset):
        if any(hole.end_offset > start_offset for hole in segment.holes):
            return True
        for _, header in segment.walk(segment.find(start_offset)[0]):
            if header.producer_id == producer_id and header.record_count:
                return True
    return False


def replay_batch(producers: ProducerStates, segment: LogSegment, position: int, header: BatchHeader) -> AbortedTransaction | None:
    """Updates the producer state for one batch of a segment. Returns the transaction that it has aborted, if any."""
    if header.producer_id < 0 and not header.is_transactional:
        return None
    marker = None
    if header.producer_id < 0 or may_be_marker(header) or _leaves_transaction(producers, header):
        batch = segment.read_batch(position, header)
        validate(batch)  # One flipped bit turns an abort into a commit, hides a marker, or ends a transaction early.
        marker = read_end_transaction_marker(batch) if header.is_control else None
    if header.producer_id < 0:
        return None
    if not header.is_control:
        producers.appended(header, header.base_offset, header.last_offset)
    return None if marker is None else producers.marker_appended(header, header.last_offset, marker)


def _leaves_transaction(producers: ProducerStates, header: BatchHeader) -> bool:
    """Returns whether a batch is not transactional, although its producer has an open transaction."""
    entry = None if header.is_transactional else producers.get(header.producer_id)
    return entry is not None and entry.transaction_first_offset != NO_OFFSET


def replay_hole(producers: ProducerStates, hole: Hole, aborts: Iterable[AbortedTransaction]) -> None:
    """Updates the producer state with what is still known of a hole: its headers, and the abort markers that a transaction index lists.

    A consumer may get a corrupt batch, so its transaction must hold the last stable offset back like any other. The batch changes no
    producer epoch or sequence number, because a wrong one would lock its producer out.
    """
    known: dict[int, BatchHeader | AbortedTransaction] = {header.last_offset: header for header in hole.batches}
    known |= {entry.last_offset: entry for entry in aborts if hole.start_offset <= entry.last_offset < hole.end_offset}
    for offset, item in sorted(known.items()):
        if isinstance(item, AbortedTransaction):
            producers.end_transaction(item.producer_id, offset)
        elif is_transactional_data(item):
            producers.begin_transaction(item.producer_id, item.base_offset)


def recalled_batches(segments: SegmentList, end_offset: int) -> list[BatchHeader]:
    """Returns the headers of the last idempotent batches before `end_offset`, oldest first. A producer may retry any that it
    has in flight.
    """
    headers: list[BatchHeader] = []
    wanted_bytes = RECALLED_BYTES
    for segment in reversed(list(segments)):
        if segment.base_offset >= end_offset or not segment.size_bytes:
            continue
        end = segment.size_bytes if segment.next_offset <= end_offset else segment.find(end_offset)[0]
        begin = segment.offset_index.floor_position(max(end - wanted_bytes, 0))
        found = [header for position, header in segment.walk(begin) if position < end]
        headers[:0] = [header for header in found if header.producer_id >= 0 and not header.attributes & CONTROL_FLAG]
        wanted_bytes -= end - begin
        if wanted_bytes <= 0:
            break
    return headers
