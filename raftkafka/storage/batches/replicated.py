"""Validates the batches that a follower has fetched, and splits them into portions that fit into segments.

Invariants
- Every batch in a portion is complete and intact, comes after the previous batch, and has no older leader epoch (D12). A follower appends
  exactly the leader's bytes.
- The offset range of a portion fits into one segment. A heavily compacted log can have arbitrarily large offset gaps.

Sources: KIP-101; docs/internals/invariants.md D4, D12.
"""

from __future__ import annotations

from collections.abc import Iterator

import attrs

from raftkafka.base.errors import CorruptRecord
from raftkafka.storage.batches.times import with_max_timestamp
from raftkafka.storage.index import MAX_RELATIVE_OFFSET
from raftkafka.storage.record_batch import LENGTH_OVERHEAD, BatchHeader, batches, crc_matches
from raftkafka.storage.segment import Extent


@attrs.define
class Portion:
    """Consecutive batches for one write: their bytes, and the position, header and extent of each.

    The headers have the true max timestamps, even where the bytes do not.
    """

    data: memoryview
    found: list[tuple[int, BatchHeader]]
    extents: list[Extent]
    is_dense: bool
    """Whether the offsets are contiguous."""


def portions(view: memoryview, *, next_offset: int, epoch: int, room_bytes: int, segment_bytes: int) -> Iterator[Portion]:
    """Splits a fetched buffer into portions of complete batches. A partial last batch is ignored.

    The first portion has at most `room_bytes` and the others at most `segment_bytes`, but each has at least one batch. Raises
    `CorruptRecord` for an invalid batch, after yielding the portions before it. If the batch before it skips offsets or begins an epoch,
    that one is left out too: no checksum covers those fields, so it may be the corrupt one.
    """
    found: list[tuple[int, BatchHeader]] = []
    extents: list[Extent] = []
    start = end = 0
    is_dense = was_dense = True
    is_last_suspect = False
    problem: CorruptRecord | None = None
    try:
        for position, header in batches(view):
            base_offset, size_bytes = header.base_offset, header.batch_length + LENGTH_OVERHEAD
            last_offset = base_offset + header.last_offset_delta
            if base_offset < next_offset:
                raise CorruptRecord(f"a batch at offset {base_offset} follows one that ends before {next_offset}")
            if header.partition_leader_epoch < epoch:
                raise CorruptRecord(f"a batch of epoch {header.partition_leader_epoch} follows epoch {epoch} at offset {base_offset}")
            if not crc_matches(view, header, position):
                raise CorruptRecord(f"wrong checksum in the batch at offset {base_offset}")
            if found and (position + size_bytes - start > room_bytes or last_offset - extents[0].base_offset > MAX_RELATIVE_OFFSET // 2):
                yield Portion(view[start:position], found, extents, is_dense)
                found, extents, start, room_bytes, is_dense = [], [], position, segment_bytes, True
            if header.max_timestamp < header.base_timestamp:
                header = with_max_timestamp(header, view, position)
            found.append((position - start, header))
            extents.append(Extent(base_offset, last_offset, size_bytes, header.max_timestamp))
            end = position + size_bytes
            was_dense, is_dense = is_dense, is_dense and base_offset == next_offset
            is_last_suspect = base_offset > next_offset or header.partition_leader_epoch > epoch >= 0
            next_offset, epoch = last_offset + 1, header.partition_leader_epoch
    except CorruptRecord as error:
        problem = error
        if is_last_suspect:
            end, is_dense = start + found.pop()[0], was_dense
            extents.pop()
    if found:
        yield Portion(view[start:end], found, extents, is_dense)
    if problem is not None:
        raise problem
