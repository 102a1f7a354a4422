"""Validates the batches that a follower has fetched, and splits them into portions that fit into segments.

Invariants
- Every batch in a portion is complete and intact, comes after the previous batch, and has no older leader epoch (D12). A follower appends
  exactly the leader's bytes.
- The offset range of a portion fits into one segment. A heavily compacted log can have arbitrarily large offset gaps.

Sources: KIP-101; docs/internals/invariants.md D4, D12.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import NamedTuple

from raftkafka.base.errors import CorruptRecord
from raftkafka.storage.batch_times import with_max_timestamp
from raftkafka.storage.index import MAX_RELATIVE_OFFSET
from raftkafka.storage.record_batch import BatchHeader, batches, crc_matches


class Portion(NamedTuple):
    """Consecutive batches for one write: their bytes, and the position and header of each.

    The headers have the true max timestamps, even where the bytes do not.
    """

    data: memoryview
    found: list[tuple[int, BatchHeader]]
    is_dense: bool
    """Whether the offsets are contiguous."""


def portions(view: memoryview, *, next_offset: int, epoch: int, room_bytes: int, segment_bytes: int) -> Iterator[Portion]:
    """Splits a fetched buffer into portions of complete batches. A partial last batch is ignored.

    The first portion has at most `room_bytes` and the others at most `segment_bytes`, but each has at least one batch. Raises
    `CorruptRecord` for an invalid batch, after yielding the portions before it.
    """
    found: list[tuple[int, BatchHeader]] = []
    start = end = 0
    is_dense = True
    problem: CorruptRecord | None = None
    try:
        for position, header in batches(view):
            _check(header, next_offset, epoch)
            if not crc_matches(view, header, position):
                raise CorruptRecord(f"wrong checksum in the batch at offset {header.base_offset}")
            if found and (
                position + header.size_bytes - start > room_bytes or header.last_offset - found[0][1].base_offset > MAX_RELATIVE_OFFSET // 2
            ):
                yield Portion(view[start:position], found, is_dense)
                found, start, room_bytes, is_dense = [], position, segment_bytes, True
            if header.max_timestamp < header.base_timestamp:
                header = with_max_timestamp(header, view, position)
            found.append((position - start, header))
            end = position + header.size_bytes
            is_dense = is_dense and header.base_offset == next_offset
            next_offset, epoch = header.next_offset, header.partition_leader_epoch
    except CorruptRecord as error:
        problem = error
    if found:
        yield Portion(view[start:end], found, is_dense)
    if problem is not None:
        raise problem


def _check(header: BatchHeader, next_offset: int, epoch: int) -> None:
    if header.base_offset < next_offset:
        raise CorruptRecord(f"a batch at offset {header.base_offset} follows one that ends before {next_offset}")
    if header.partition_leader_epoch < epoch:
        raise CorruptRecord(f"a batch of epoch {header.partition_leader_epoch} follows epoch {epoch} at offset {header.base_offset}")
