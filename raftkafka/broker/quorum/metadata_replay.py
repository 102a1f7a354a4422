"""Replaying and writing metadata in slices: a log or a snapshot of many thousand partitions takes longer than one step may.

Each function is part of a work for `base.slices`: it yields about how many microseconds a bit took, and returns what came of it.
"""

from __future__ import annotations

from collections.abc import Generator, Iterable, Sequence

from raftkafka.base.slices import BIT_US
from raftkafka.metadata.image import (
    ImageReplay,
    MetadataDelta,
    MetadataImage,
    join_snapshot,
    open_snapshot,
    records_of,
)
from raftkafka.metadata.records import AclRecord, Record, encode, read_batch
from raftkafka.raft.messages import Entry, EntryKind

US_PER_RECORD = 12
"""About how long it takes to decode and replay a record, or to encode one."""
US_PER_ACL_RECORD = 36
"""Replaying an ACL also updates its indexes."""


def replay_entries(image: MetadataImage, entries: Sequence[Entry]) -> Generator[int, None, tuple[MetadataImage, MetadataDelta]]:
    """The image after these entries, of which there is at least one, and what they changed."""
    replay = ImageReplay(image)
    yield from _replay(
        replay, ((record, entry.offset) for entry in entries if entry.kind is EntryKind.DATA for record in read_batch(entry.data))
    )
    return replay.finish(offset=entries[-1].offset, epoch=entries[-1].epoch)


def load_snapshot(data: bytes) -> Generator[int, None, MetadataImage]:
    """The image that a snapshot holds."""
    empty, records = open_snapshot(data)
    replay = ImageReplay(empty)
    yield from _replay(replay, ((record, empty.offset) for record in records))
    image, _ = replay.finish(offset=empty.offset, epoch=empty.epoch)
    return image


def write_snapshot(image: MetadataImage) -> Generator[int, None, bytes]:
    """The snapshot of an image."""
    encoded: list[bytes] = []
    for record in records_of(image):
        encoded.append(encode(record))
        if len(encoded) % (BIT_US // 2 // US_PER_RECORD) == 0:
            yield BIT_US // 2
    return join_snapshot(image, encoded)


def _replay(replay: ImageReplay, records: Iterable[tuple[Record, int]]) -> Generator[int, None, None]:
    spent_us = 0
    for record, offset in records:
        replay.record(record, offset)
        spent_us += US_PER_ACL_RECORD if isinstance(record, AclRecord) else US_PER_RECORD
        if spent_us >= BIT_US // 2:
            yield spent_us
            spent_us = 0
