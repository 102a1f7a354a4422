"""The holes of a damaged log, and the stand-in batches that take their place for a reader.

A stand-in is an empty batch, as compaction leaves it, or a copy of a lost transaction marker. It lets a consumer or a follower continue
after a hole. A follower that stores a stand-in has the same hole, and knows that.

Invariants
- No reader skips a hole while a live replica may have its records.
- A consumer skips a hole only if no replica has its records, or if Apache Kafka would skip them too.
"""

from __future__ import annotations

import enum
from collections.abc import Iterable, Iterator
from typing import NamedTuple

import attrs

from raftkafka.base.errors import ApiError, ErrorCode
from raftkafka.storage.index import MAX_RELATIVE_OFFSET
from raftkafka.storage.leader_epochs import LeaderEpochCache
from raftkafka.storage.record_batch import (
    HEADER_SIZE,
    BatchHeader,
    EndTransactionMarker,
    build_batch,
    build_end_transaction_marker,
    read_header,
    with_header,
)

STAND_IN_SEQUENCE = -2
"""The base sequence that identifies a stand-in. Clients do not read that field of an empty batch or of a marker."""
MAX_EMPTY_BATCH_OFFSETS = MAX_RELATIVE_OFFSET // 4


class LostMarker(NamedTuple):
    """A transaction marker that was in a hole. The offset of a commit marker is not known, and is any free offset of the hole."""

    offset: int
    producer_id: int
    producer_epoch: int
    timestamp: int
    content: EndTransactionMarker

    def encode(self) -> bytes:
        """Returns the marker as a batch without an offset."""
        return build_end_transaction_marker(
            producer_id=self.producer_id,
            producer_epoch=self.producer_epoch,
            control_type=self.content.control_type,
            coordinator_epoch=self.content.coordinator_epoch,
            timestamp=self.timestamp,
        )


@attrs.define(eq=False, kw_only=True)
class Hole:
    """Offsets that a segment cannot read, and the bytes of its file that are in their place. Either range may be empty."""

    start_offset: int
    end_offset: int
    position: int
    end_position: int
    has_intact_headers: bool = False
    """Whether the bytes are still batches with these offsets, and only their checksums are wrong."""
    may_have_markers: bool = True
    """False if the sizes of the corrupt batches show that none of them is a transaction marker."""
    marker_producer_ids: tuple[int, ...] = ()
    """The producers whose markers are in the hole, according to the headers that can still be parsed."""
    later_batches: tuple[tuple[int, int], ...] = ()
    """A sparse index (base offset, position) of the batches among the bytes whose offsets belong to later segments. See `overlap.py`."""
    markers: tuple[LostMarker, ...] = ()
    """The markers that ended the transactions which were open before the hole, in offset order."""

    def __str__(self) -> str:
        return f"{self.start_offset}-{self.end_offset - 1}"

    def unavailable(self) -> ApiError:
        """Returns the retriable error for a reader that must wait for the records of this hole."""
        return ApiError(ErrorCode.KAFKA_STORAGE_ERROR, f"The offsets {self} cannot be read, and must be fetched from another replica")


class Availability(enum.IntEnum):
    """What a replica knows about the other copies of the records in its holes."""

    UNKNOWN = 0
    """A live replica may have them."""
    ON_STOPPED_REPLICA = 1
    """Only a replica that is down may have them."""
    LOST = 2
    """No replica has them."""


@attrs.define(eq=False)
class LogDamage:
    """The damage of one log. An intact log has no such object."""

    holes: list[Hole] = attrs.Factory(list)
    """The holes that contain offsets above the log start offset, in order."""
    needs_examination: bool = True
    """Whether the log may have other holes than these, or a transaction index that does not match its batches."""
    availability: Availability = Availability.UNKNOWN
    lacking: dict[int, int] = attrs.Factory(dict)
    """The replicas that have none of the records in the holes, each with the broker epoch in which it said so."""

    def set_holes(self, found: Iterable[Hole], *, start_offset: int, end_offset: int) -> None:
        """Replaces the holes with those that have offsets in this range. A hole that was filled stays until the log is examined."""
        holes = dict.fromkeys([*found, *self.holes] if self.needs_examination else found)
        in_range = [hole for hole in holes if max(hole.start_offset, start_offset) < min(hole.end_offset, end_offset)]
        self.holes = sorted(in_range, key=lambda hole: hole.start_offset)

    def earliest_offset(self, log_start_offset: int) -> int:
        """Returns the offset after any missing oldest segments. Raises KAFKA_STORAGE_ERROR while a live replica may have them."""
        hole = self.hole_at(log_start_offset)
        if hole is None or hole.position < hole.end_position:
            return log_start_offset
        if self.availability is Availability.UNKNOWN:
            raise hole.unavailable()
        return hole.end_offset

    def may_skip(self, hole: Hole, *, log_start_offset: int, is_for_follower: bool) -> bool:
        """Returns whether a reader gets stand-ins for a hole. A follower need not wait for a stopped replica, because it keeps the hole."""
        if self.availability is Availability.ON_STOPPED_REPLICA:
            return is_for_follower or hole.end_offset == self.earliest_offset(log_start_offset)
        return self.availability is Availability.LOST

    def hole_at(self, offset: int) -> Hole | None:
        """Returns the hole that contains `offset`, or None."""
        return next((hole for hole in self.holes if hole.start_offset <= offset < hole.end_offset), None)

    def overlaps(self, *, start_offset: int, end_offset: int) -> bool:
        """Returns whether any offset of this range is in a hole."""
        return any(hole.start_offset < end_offset and start_offset < hole.end_offset for hole in self.holes)


def is_stand_in(header: BatchHeader) -> bool:
    """Returns whether a batch is a stand-in. A producer can send neither an empty batch nor a marker."""
    return header.base_sequence == STAND_IN_SEQUENCE and (header.record_count == 0 or header.is_control)


def stand_ins(hole: Hole, epochs: LeaderEpochCache, *, start_offset: int, end_offset: int) -> bytes:
    """Returns the batches that stand for this part of a hole."""
    parts: list[bytes] = []
    offset = start_offset
    for marker in hole.markers:
        if start_offset <= marker.offset < end_offset:
            parts += empty_batches(epochs, start_offset=offset, end_offset=marker.offset, sequence=STAND_IN_SEQUENCE)
            batch = marker.encode()
            header = read_header(batch)._replace(
                base_offset=marker.offset, partition_leader_epoch=epochs.epoch_at(marker.offset), base_sequence=STAND_IN_SEQUENCE
            )
            parts.append(bytes(with_header(batch[HEADER_SIZE:], header)))
            offset = marker.offset + 1
    parts += empty_batches(epochs, start_offset=offset, end_offset=end_offset, sequence=STAND_IN_SEQUENCE)
    return b"".join(parts)


def empty_batches(epochs: LeaderEpochCache, *, start_offset: int, end_offset: int, sequence: int) -> Iterator[bytes]:
    """Yields empty batches that cover these offsets. Each leader epoch gets its own, so that a follower learns where the epoch begins."""
    offset = start_offset
    while offset < end_offset:
        later_epoch_starts = [start for _, start in epochs.entries if start > offset]
        next_offset = min(end_offset, offset + MAX_EMPTY_BATCH_OFFSETS, *later_epoch_starts)
        header = read_header(build_batch([], base_offset=offset, leader_epoch=epochs.epoch_at(offset), base_sequence=sequence))
        yield bytes(with_header(b"", header._replace(last_offset_delta=next_offset - offset - 1)))
        offset = next_offset
