"""Replays and encodes metadata in steps, because a log or snapshot with thousands of partitions takes too long for one step.

Each function is a generator for a task of the cooperative scheduler. It yields the estimated microseconds of each step, and returns its
result.
"""

from __future__ import annotations

from collections.abc import Generator, Iterable, Sequence

from raftkafka.base.scheduler import STEP_US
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
"""The estimated time to decode and replay a record, or to encode one."""
US_PER_ACL_RECORD = 36
"""The same estimate for an ACL record, whose replay also updates the ACL indexes."""


def replay_entries(image: MetadataImage, entries: Sequence[Entry]) -> Generator[int, None, tuple[MetadataImage, MetadataDelta]]:
    """Applies at least one entry to an image, and returns the new image and the delta."""
    replay = ImageReplay(image)
    yield from _replay(
        replay, ((record, entry.offset) for entry in entries if entry.kind is EntryKind.DATA for record in read_batch(entry.data))
    )
    return replay.finish(offset=entries[-1].offset, epoch=entries[-1].epoch)


def load_snapshot(data: bytes) -> Generator[int, None, MetadataImage]:
    """Decodes a snapshot into an image."""
    empty, records = open_snapshot(data)
    replay = ImageReplay(empty)
    yield from _replay(replay, ((record, empty.offset) for record in records))
    image, _ = replay.finish(offset=empty.offset, epoch=empty.epoch)
    return image


def write_snapshot(image: MetadataImage) -> Generator[int, None, bytes]:
    """Encodes an image as a snapshot."""
    encoded: list[bytes] = []
    for record in records_of(image):
        encoded.append(encode(record))
        if len(encoded) % (STEP_US // 2 // US_PER_RECORD) == 0:
            yield STEP_US // 2
    return join_snapshot(image, encoded)


def _replay(replay: ImageReplay, records: Iterable[tuple[Record, int]]) -> Generator[int, None, None]:
    spent_us = 0
    for record, offset in records:
        replay.record(record, offset)
        spent_us += US_PER_ACL_RECORD if isinstance(record, AclRecord) else US_PER_RECORD
        if spent_us >= STEP_US // 2:
            yield spent_us
            spent_us = 0
