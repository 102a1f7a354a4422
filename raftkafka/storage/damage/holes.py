"""The holes of a damaged log, and the empty batches with which a reader passes one."""

from __future__ import annotations

from collections.abc import Iterable, Iterator

import attrs

from raftkafka.storage.index import MAX_RELATIVE_OFFSET, AbortedTransaction
from raftkafka.storage.leader_epochs import LeaderEpochCache
from raftkafka.storage.producers import ProducerStates
from raftkafka.storage.record_batch import (
    NO_TIMESTAMP,
    BatchHeader,
    ControlType,
    build_batch,
    build_end_transaction_marker,
    patch_offset_and_epoch,
    read_header,
    with_header,
)

MAX_EMPTY_BATCH_OFFSETS = MAX_RELATIVE_OFFSET // 4


@attrs.frozen(kw_only=True)
class Hole:
    """Offsets that a segment cannot read, and the bytes of its file that are in their place. Either range may be empty."""

    start_offset: int
    end_offset: int
    position: int = 0
    end_position: int = 0
    headers: tuple[BatchHeader, ...] = ()
    """If the bytes are still batches with these offsets, and only their checksums are wrong, the headers of those batches."""
    is_missing: bool = True
    """Whether the batches are absent, because a file was removed or shortened. Otherwise they are corrupt."""

    def __str__(self) -> str:
        return f"{self.start_offset}-{self.end_offset - 1}"

    @property
    def has_bytes(self) -> bool:
        return self.position < self.end_position


def empty_batches(
    *, start_offset: int, end_offset: int, epochs: LeaderEpochCache, aborts: Iterable[AbortedTransaction], producers: ProducerStates
) -> bytes:
    """Returns batches without records, as compaction leaves them, that cover these offsets.

    They include the abort markers that the transaction index lists there. A follower's transactions would otherwise stay open.
    """
    parts: list[bytes] = []
    offset = start_offset
    for aborted in aborts:
        if offset <= aborted.last_offset < end_offset:
            parts += _empty_batches(epochs, start_offset=offset, end_offset=aborted.last_offset)
            marker = bytearray(abort_marker(aborted, producers))
            patch_offset_and_epoch(marker, 0, base_offset=aborted.last_offset, leader_epoch=epochs.epoch_at(aborted.last_offset))
            parts.append(bytes(marker))
            offset = aborted.last_offset + 1
    parts += _empty_batches(epochs, start_offset=offset, end_offset=end_offset)
    return b"".join(parts)


def abort_marker(aborted: AbortedTransaction, producers: ProducerStates) -> bytes:
    """Returns the marker of an entry of the transaction index. The entry has no epochs, so the marker gets the producer's latest ones."""
    producer = producers.get(aborted.producer_id)
    return build_end_transaction_marker(
        producer_id=aborted.producer_id,
        producer_epoch=0 if producer is None else producer.producer_epoch,
        control_type=ControlType.ABORT,
        coordinator_epoch=0 if producer is None else producer.coordinator_epoch,
        timestamp=NO_TIMESTAMP if producer is None else producer.last_timestamp,
    )


def _empty_batches(epochs: LeaderEpochCache, *, start_offset: int, end_offset: int) -> Iterator[bytes]:
    """Yields one batch for each leader epoch in the range, so that a follower learns where the epoch begins."""
    offset = start_offset
    while offset < end_offset:
        later_epoch_starts = [start for _, start in epochs.entries if start > offset]
        next_offset = min(end_offset, offset + MAX_EMPTY_BATCH_OFFSETS, *later_epoch_starts)
        header = read_header(build_batch([], base_offset=offset, leader_epoch=epochs.epoch_at(offset)))
        yield bytes(with_header(b"", header._replace(last_offset_delta=next_offset - offset - 1)))
        offset = next_offset
