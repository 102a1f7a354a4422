"""Lets a reader pass a hole with empty batches, as compaction leaves them, and with the transaction markers that the log's state implies.

A follower derives its transaction index from the markers. Without them, a transaction that ended in the hole would stay open there, and the
producer's next marker would decide it again. The markers decide nothing: they repeat what this log already serves to consumers.
"""

from __future__ import annotations

from collections.abc import Generator, Mapping, Sequence
from itertools import pairwise

from raftkafka.storage.damage.holes import Hole, may_be_marker
from raftkafka.storage.index import MAX_RELATIVE_OFFSET, AbortedTransaction
from raftkafka.storage.leader_epochs import LeaderEpochCache
from raftkafka.storage.producers import ProducerStates
from raftkafka.storage.record_batch import (
    NO_TIMESTAMP,
    ControlType,
    build_batch,
    build_end_transaction_marker,
    patch_offset_and_epoch,
    read_end_transaction_marker,
    read_header,
    with_header,
)
from raftkafka.storage.recovery.producer_replay import BATCHES_PER_STEP, WALK_US
from raftkafka.storage.segments import SegmentList

MAX_EMPTY_BATCH_OFFSETS = MAX_RELATIVE_OFFSET // 4


def finding_open_transactions(segments: SegmentList) -> Generator[int, None, dict[int, set[int]]]:
    """Returns the producers that need a marker in each hole, by its start offset. Raises `CorruptRecord` or `DiskError`.

    Each has an open transaction before the hole. A hole may have no room for more markers than it has lost, so a producer is left out if
    its first marker after the hole is a commit.
    """
    found: dict[int, set[int]] = {}
    producer_ids: set[int] = set()
    before_last_hole: set[int] = set()
    with_later_marker: set[int] = set()
    if not any(segment.holes for segment in segments):
        return found
    for count, item in enumerate((item for segment in segments for item in segment.walk_with_holes()), 1):
        if count % BATCHES_PER_STEP == 0:
            yield BATCHES_PER_STEP * WALK_US
        if isinstance(item, Hole):
            if item.start_offset < item.end_offset:
                found[item.start_offset] = before_last_hole = producer_ids
                producer_ids, with_later_marker = set(), set()
            continue
        position, header = item
        if header.is_control:
            producer_ids.discard(header.producer_id)
            if header.producer_id in before_last_hole and header.producer_id not in with_later_marker:
                with_later_marker.add(header.producer_id)
                marker = read_end_transaction_marker(segments.at(header.base_offset).read_batch(position, header))
                if marker is not None and marker.control_type is ControlType.COMMIT:
                    before_last_hole.discard(header.producer_id)
        elif header.is_transactional:
            producer_ids.add(header.producer_id)
    return found


def end_deleted_transactions(segments: SegmentList, producers: ProducerStates, log_start_offset: int) -> None:
    """Ends the open transactions that have no batch after a hole below the log start offset.

    Their markers may be in that hole, which no repair fetches again. Their outcomes do not matter, because all their records are deleted.
    """
    if not (open_transactions := producers.open_transactions()):
        return
    passed = (hole for segment in segments for hole in segment.holes if hole.end_offset <= log_start_offset and hole.may_have_markers)
    end_offset = max((hole.end_offset for hole in passed), default=0)
    for producer_id, first_offset in open_transactions:
        entry = producers.get(producer_id)
        if entry is not None and max([first_offset, *(batch.last_offset for batch in entry.batches)]) < end_offset:
            producers.end_transaction(producer_id, max(end_offset - 1, producers.last_change_offset))


def markers_of(hole: Hole, open_before: set[int], aborts: Sequence[AbortedTransaction], producers: ProducerStates) -> dict[int, bytes]:
    """Returns the markers of a hole by offset. `aborts` are the entries of the transaction indexes that overlap the hole.

    The offset of a commit marker is not known, so it gets the first free one. If the true marker comes later, it changes nothing. An
    aborted transaction within the hole begins with a commit marker, so that its abort marker cannot end an earlier transaction.
    """
    ended = [entry for entry in aborts if entry.last_offset < hole.end_offset]
    within = [entry for entry in ended if entry.first_offset >= hole.start_offset]
    markers = {entry.first_offset: marker_of(entry.producer_id, ControlType.COMMIT, producers) for entry in within}
    markers |= {entry.last_offset: marker_of(entry.producer_id, ControlType.ABORT, producers) for entry in ended}
    uncommitted = [*producers.open_transactions(), *((entry.producer_id, entry.first_offset) for entry in aborts)]
    began_before = {producer_id for producer_id, first_offset in uncommitted if first_offset < hole.start_offset}
    had_marker = {header.producer_id for header in hole.headers if may_be_marker(header)}
    without_marker = open_before - began_before - {entry.producer_id for entry in within}
    committed = sorted(without_marker, key=lambda producer_id: (producer_id not in had_marker, producer_id))
    free_offsets = (offset for offset in range(hole.start_offset, hole.end_offset) if offset not in markers)
    return markers | {offset: marker_of(each, ControlType.COMMIT, producers) for each, offset in zip(committed, free_offsets, strict=False)}


def marker_of(producer_id: int, control_type: ControlType, producers: ProducerStates) -> bytes:
    """Returns a marker with the latest epochs of its producer."""
    producer = producers.get(producer_id)
    return build_end_transaction_marker(
        producer_id=producer_id,
        producer_epoch=0 if producer is None else producer.producer_epoch,
        control_type=control_type,
        coordinator_epoch=0 if producer is None else producer.coordinator_epoch,
        timestamp=NO_TIMESTAMP if producer is None else producer.last_timestamp,
    )


def covering_batches(
    markers: Mapping[int, bytes], epochs: LeaderEpochCache, producers: ProducerStates, *, start_offset: int, end_offset: int
) -> bytes:
    """Returns the markers within these offsets, and empty batches for all other offsets.

    A batch begins wherever a leader epoch does, so that a follower learns of the epoch. One also begins wherever an open transaction does,
    because a `read_committed` consumer gets only the batches that end by then.
    """
    boundaries = {*range(start_offset, end_offset, MAX_EMPTY_BATCH_OFFSETS), *markers, *(offset + 1 for offset in markers)}
    boundaries.update(offset for _, offset in (*epochs.entries, *producers.open_transactions()))
    base_offsets = sorted(offset for offset in boundaries if start_offset <= offset < end_offset)
    parts = []
    for offset, next_offset in pairwise([*base_offsets, end_offset]):
        batch = bytearray(markers.get(offset) or _empty_batch(offset_count=next_offset - offset))
        patch_offset_and_epoch(batch, 0, base_offset=offset, leader_epoch=epochs.epoch_at(offset))
        parts.append(batch)
    return b"".join(parts)


def _empty_batch(*, offset_count: int) -> bytes:
    header = read_header(build_batch([]))
    return bytes(with_header(b"", header._replace(last_offset_delta=offset_count - 1)))
