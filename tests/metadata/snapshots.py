"""Writes and reads a metadata snapshot in one call. A node does the same in many short steps."""

from __future__ import annotations

from raftkafka.base.disk import Buffer
from raftkafka.metadata.image import MetadataImage, join_snapshot, open_snapshot, records_of
from raftkafka.metadata.records import encode


def to_snapshot(image: MetadataImage) -> bytes:
    """Serializes the image: a format version, its offset and epoch, the cluster id, and the records that recreate it."""
    return join_snapshot(image, [encode(record) for record in records_of(image)])


def from_snapshot(data: Buffer) -> MetadataImage:
    """Returns the image in a snapshot. Raises `DecodeError` or `NewerFormat`."""
    empty, records = open_snapshot(data)
    image, _ = empty.apply(list(records), empty.offset, empty.epoch)
    return image
