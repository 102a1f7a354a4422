"""Reads a partition's files without the broker's code, to decide independently which batches are still readable.

A batch is *readable* if its checksum is correct, and it is anywhere in a segment, even behind corrupt bytes.

Sources: Apache Kafka's record batch format (magic 2), and its formats of `.txnindex`, `partition.metadata` and the offset checkpoints.
"""

from __future__ import annotations

import base64
import math
import re
import struct
from collections.abc import Collection, Iterator
from itertools import pairwise
from pathlib import Path
from typing import NamedTuple

import attrs
import xxhash
from crc32c import crc32c

from raftkafka.simulation.disk_cases.cases import LOG_DIR, SECOND_LOG_DIR
from raftkafka.simulation.disk_cases.runtime import Files

HEADER = struct.Struct(">qiibIhiqqqhii")
MAGIC_POSITION = 16
CHECKSUM_START = 21
LENGTH_END = 12
_CONTROL_FLAG = 0x20
_CONTROL_TYPE_POSITION = HEADER.size + 8
"""The position of the lower byte of a marker's type. Five fields of one byte and the key's version precede the type."""
_TOMBSTONE = re.compile(rb".\x00[\x80-\xff]*[\x00-\x7f]\x00.(\d+)\x01\x00", re.DOTALL)
"""Matches a record's length, attributes, timestamp delta, offset delta, numeric key, null value and empty headers."""
_ABORTED_TRANSACTION = struct.Struct(">hqqqq")
_BOUNDS_HEADER = struct.Struct("=Q16xQ64x")
"""The format and the checksum in the first row of `log-bounds`."""
_BOUNDS_FORMAT = int.from_bytes(b"bounds\x00\x05")
_PARTITION_METADATA = re.compile(rb"version: 0\ntopic_id: ([\w+/-]{22})\n?")

BatchId = tuple[int, int]
"""The base offset and the checksum of a batch. The checksum identifies its records, but does not cover the offset."""


class Abort(NamedTuple):
    producer_id: int
    first_offset: int
    marker_offset: int


@attrs.frozen(kw_only=True)
class Batch:
    """A batch with a correct checksum. `commits` is None unless the batch is a transaction marker."""

    position: int
    size_bytes: int
    base_offset: int
    end_offset: int
    crc: int
    producer_id: int
    commits: bool | None
    is_empty: bool = False
    leader_epoch: int = 0
    deleted_key: bytes | None = None
    """The key of a tombstone. It identifies the batch, whose checksum the cleaner changes."""

    @property
    def id(self) -> BatchId:
        return self.base_offset, self.crc


@attrs.frozen(kw_only=True)
class StoredLog:
    """What is readable of one replica. `aborted` has the entries of its transaction indexes."""

    start_offset: int = 0
    batches: tuple[Batch, ...] = ()
    aborted: frozenset[Abort] = frozenset()
    on_disk: frozenset[BatchId] = frozenset()
    """Also has the batches that no broker serves: those in stray logs, and those that a later segment hides."""
    has_topic_id: bool = True
    """Whether the file `partition.metadata` is readable."""
    is_restored: bool = False
    """Whether the broker has recorded that an operator has put deleted segments back."""
    may_have_gaps: bool = False
    """Whether the broker has recorded that the log was compacted."""
    has_unreadable_bytes: bool = False
    accepted_loss: bytes = b""
    """The content of the file that lists the holes whose loss an operator has accepted."""

    @property
    def ids(self) -> set[BatchId]:
        return {batch.id for batch in self.batches if not batch.is_empty}

    def first_gap(self, offset: int) -> int:
        """Returns the first offset from `offset` on that no readable batch has. Offsets before the first segment do not count."""
        offset = max(offset, self.start_offset)
        for batch in self.batches:
            if batch.base_offset <= offset < batch.end_offset:
                offset = batch.end_offset
        return offset

    def without(self, batch_ids: Collection[BatchId]) -> StoredLog:
        batches = tuple(batch for batch in self.batches if batch.id not in batch_ids)
        return attrs.evolve(self, batches=batches, on_disk=self.on_disk.difference(batch_ids))

    def before(self, end_offset: int) -> StoredLog:
        """Returns the log as it would be after a truncation."""
        batches = tuple(batch for batch in self.batches if batch.end_offset <= end_offset)
        return attrs.evolve(self, batches=batches, aborted=frozenset(each for each in self.aborted if each.marker_offset < end_offset))


def batch_at(data: bytes, position: int, *, verifies_checksum: bool = True) -> Batch | None:
    """Returns the batch that starts at a position, or None if it is incomplete or corrupt."""
    if position + HEADER.size > len(data):
        return None
    base_offset, length, epoch, magic, crc, attributes, last_offset_delta, _, _, producer_id, *_, count = HEADER.unpack_from(data, position)
    end = position + LENGTH_END + length
    if magic != 2 or not position + HEADER.size <= end <= len(data):
        return None
    if verifies_checksum and crc32c(data[position + CHECKSUM_START : end]) != crc:
        return None
    tombstone = _TOMBSTONE.fullmatch(data, position + HEADER.size, end)
    return Batch(
        position=position,
        size_bytes=end - position,
        base_offset=base_offset,
        end_offset=base_offset + last_offset_delta + 1,
        crc=crc,
        producer_id=producer_id,
        commits=data.startswith(b"\1", position + _CONTROL_TYPE_POSITION) if attributes & _CONTROL_FLAG and count else None,
        is_empty=count == 0,
        leader_epoch=epoch,
        deleted_key=tombstone[1] if tombstone else None,
    )


def readable_batches(data: bytes) -> Iterator[Batch]:
    """Yields the readable batches of a segment. After corrupt bytes, it tries every later position."""
    position = 0
    while position < len(data):
        batch = batch_at(data, position)
        if batch is not None:
            yield batch
        position += 1 if batch is None else batch.size_bytes


def read_log(files: Files, topic: str, topic_id: bytes) -> StoredLog:
    """Reads a node's replica of a topic. It is empty if its directory may belong to an earlier topic with the same name."""
    has_moved = bool(files.below(f"{SECOND_LOG_DIR}/{topic}-0"))
    directory = f"{SECOND_LOG_DIR if has_moved else LOG_DIR}/{topic}-0"
    paths = [path for path in _all_files(files) if re.fullmatch(rf"({directory}|[^/]+/{topic}-0\.[^/]+-stray)/\d{{20}}\.log", path)]
    segments = {path: list(readable_batches(files.read(path))) for path in paths}
    on_disk = frozenset(batch.id for batches in segments.values() for batch in batches)
    contents = {path.removeprefix(f"{directory}/"): files.read(path) for path in files.below(directory)}
    named = _PARTITION_METADATA.fullmatch(contents.get("partition.metadata", b""))
    if not (base64.urlsafe_b64decode(named[1] + b"==") == topic_id if named else _is_recorded(files, topic_id)):
        return StoredLog(on_disk=on_disk)
    own = {int(Path(path).stem): batches for path, batches in segments.items() if path.startswith(f"{directory}/")}
    batches = [batch for start, end in pairwise([*own, math.inf]) for batch in own[int(start)] if batch.end_offset <= end]
    return StoredLog(
        start_offset=min(own, default=0),
        batches=tuple(sorted(batches, key=lambda batch: batch.base_offset)),
        on_disk=on_disk,
        has_topic_id=named is not None,
        is_restored="restored-segments" in contents,
        may_have_gaps="offset-gaps" in contents,
        has_unreadable_bytes=sum(batch.size_bytes for batch in batches) < sum(len(contents[f"{start:020d}.log"]) for start in own),
        accepted_loss=contents.get("accepted-loss", b""),
        aborted=frozenset(each for name, data in contents.items() if name.endswith(".txnindex") for each in _aborted_transactions(data)),
    )


def has_future_log(files: Files) -> bool:
    """Returns whether a node is copying a log to another log directory."""
    return any("-future/" in path for path in _all_files(files))


def _all_files(files: Files) -> list[str]:
    return [*files.below(LOG_DIR), *files.below(SECOND_LOG_DIR)]


def recovery_point(files: Files, topic: str) -> int:
    """Returns the offset up to which a node has recorded that its replica is fsynced, or 0."""
    return _checkpointed_offset(files, "recovery-point-offset-checkpoint", topic)


def stored_high_watermark(files: Files, topic: str) -> int:
    """Returns the high watermark with which a node starts, or 0."""
    return _checkpointed_offset(files, "replication-offset-checkpoint", topic)


def _checkpointed_offset(files: Files, name: str, topic: str) -> int:
    paths = files.below(f"{LOG_DIR}/{name}")
    found = re.search(rb"^%b 0 (\d+)$" % topic.encode(), files.read(paths[0]), re.MULTILINE) if paths else None
    return int(found[1]) if found else 0


def _is_recorded(files: Files, topic_id: bytes) -> bool:
    """Returns whether `log-bounds` shows that the node has had a replica of this topic."""
    data = b"".join(map(files.read, files.below(f"{LOG_DIR}/log-bounds")))
    if len(data) < _BOUNDS_HEADER.size:
        return False
    format_name, checksum = _BOUNDS_HEADER.unpack_from(data)
    rows = data[_BOUNDS_HEADER.size :]
    return format_name == _BOUNDS_FORMAT and checksum in (0, xxhash.xxh3_64_intdigest(rows)) and topic_id in rows


def _aborted_transactions(index: bytes) -> Iterator[Abort]:
    whole_entries = index[: len(index) - len(index) % _ABORTED_TRANSACTION.size]
    for version, producer_id, first_offset, marker_offset, _ in _ABORTED_TRANSACTION.iter_unpack(whole_entries):
        if version == 0 and 0 <= first_offset <= marker_offset:
            yield Abort(producer_id, first_offset, marker_offset)
