"""Lets a reader pass a hole with empty batches, as compaction leaves them, and with the transaction markers that the log's state implies.

A follower derives its transaction index from the markers. Without them, a transaction that ended in the hole would stay open there, and the
producer's next marker would decide it again. The markers decide nothing: they repeat what this log already serves to consumers.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from itertools import pairwise

from raftkafka.storage.index import MAX_RELATIVE_OFFSET, AbortedTransaction
from raftkafka.storage.leader_epochs import LeaderEpochCache
from raftkafka.storage.producers import ProducerStates
from raftkafka.storage.record_batch import (
    NO_TIMESTAMP,
    ControlType,
    build_batch,
    build_end_transaction_marker,
    patch_offset_and_epoch,
    read_header,
    with_header,
)
from raftkafka.storage.segments import SegmentList

MAX_EMPTY_BATCH_OFFSETS = MAX_RELATIVE_OFFSET // 4


def pass_deleted_holes(segments: SegmentList, producers: ProducerStates, log_start_offset: int) -> None:
    """Corrects the state of the producers that have no batch after a hole below the log start offset. No repair fetches that hole again.

    It may have their last batches or their markers, or one of its corrupt headers may have opened a transaction. So their transactions
    end. The outcomes do not matter, because all their records are deleted.
    """
    holes = [hole for segment in segments for hole in segment.holes]
    end_offset = max((hole.end_offset for hole in holes if hole.end_offset <= log_start_offset), default=0)
    producers.deleted_hole_end_offset = max(producers.deleted_hole_end_offset, end_offset)
    in_later_holes = {header.producer_id for hole in holes if hole.end_offset > end_offset for header in hole.batches}
    for producer_id, first_offset in producers.open_transactions():
        entry = producers.get(producer_id)
        if entry is None or producer_id in in_later_holes:
            continue
        if max([first_offset, *(batch.last_offset for batch in entry.batches)]) < end_offset:
            producers.end_transaction(producer_id, end_offset - 1)


def uncommitted_transactions(aborts: Sequence[AbortedTransaction], producers: ProducerStates) -> list[tuple[int, int]]:
    """Returns the (producer id, first offset) of the open transactions, and of these aborted ones."""
    aborted = [(entry.producer_id, entry.first_offset) for entry in aborts if entry.first_offset < entry.last_offset]
    return [*producers.open_transactions(), *aborted]


def known_markers(aborts: Sequence[AbortedTransaction], producers: ProducerStates) -> dict[int, tuple[int, ControlType]]:
    """Returns the producer id and the type of each marker that is needed at an exact offset, if that offset is in a hole.

    Those are the abort markers, and a commit marker in place of the first batch of each aborted or open transaction. That commit marker
    ends the producer's earlier transaction, which would otherwise share the outcome of this one.
    """
    markers = {offset: (producer_id, ControlType.COMMIT) for producer_id, offset in uncommitted_transactions(aborts, producers)}
    return markers | {entry.last_offset: (entry.producer_id, ControlType.ABORT) for entry in aborts}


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


def covering_batches(markers: Mapping[int, bytes], epochs: LeaderEpochCache, *, start_offset: int, end_offset: int) -> bytes:
    """Returns the markers within these offsets, and empty batches for all other offsets.

    A batch begins wherever a leader epoch does, so that a follower learns of the epoch.
    """
    boundaries = {*range(start_offset, end_offset, MAX_EMPTY_BATCH_OFFSETS), *markers, *(offset + 1 for offset in markers)}
    boundaries.update(offset for _, offset in epochs.entries)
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
