"""Removes, shortens or corrupts one file of a simulated disk.

Any file can be damaged, also one that this module does not know. It knows a format only to avoid damage that leaves another valid file,
which no broker can detect. docs/internals/simulation.md gives the reason for each exception.
"""

from __future__ import annotations

import contextlib
import random
from collections.abc import Callable

from raftkafka.base.errors import CorruptRecord
from raftkafka.simulation.disk import SimDisk
from raftkafka.storage.record_batch import CRC_START, HEADER_SIZE, batches
from raftkafka.storage.segment import LOG_SUFFIX, TIME_INDEX_SUFFIX, TRANSACTION_INDEX_SUFFIX

LENGTH_BYTES = range(8, 12)
MAGIC_POSITION = 16
CHECKED_HEADER_BYTES: tuple[int, ...] = (*LENGTH_BYTES, *range(MAGIC_POSITION, CRC_START))
"""The length, the magic byte and the checksum. A broker that reads only headers believes every other field, as Apache Kafka does."""
ZEROED_BYTES = (1, 8, 64, 512, 4096)
HIGHEST_BIT = 7

Operation = Callable[[SimDisk, str, random.Random], str]
"""Damages a file, and returns a description of what it did."""


def can_damage(disk: SimDisk, path: str) -> bool:
    """Returns whether any damage to this file is detectable. Nothing shows that an aborted transaction is missing from its index."""
    return not (path.endswith(TRANSACTION_INDEX_SUFFIX) and disk.stored_bytes(path))


def damage_file(disk: SimDisk, path: str, rng: random.Random) -> str:
    """Damages a file in a random way, and returns a description of the damage."""
    operations: tuple[Operation, ...]
    if not disk.stored_bytes(path):
        operations = (remove,)
    elif path.endswith(TIME_INDEX_SUFFIX):
        operations = (remove, _empty)
    elif _is_oldest_segment(disk, path):  # Without it, the log would start later, and a consumer would miss records.
        operations = (_empty, _shorten, _zero_bytes, _flip_bit)
    else:
        operations = (remove, _shorten, _zero_bytes, _flip_bit)
    return rng.choice(operations)(disk, path, rng)


def _is_oldest_segment(disk: SimDisk, path: str) -> bool:
    segments = [each for each in disk.files_in(path.rpartition("/")[0]) if each.endswith(LOG_SUFFIX)]
    return path == min(segments, default=None)


def remove(disk: SimDisk, path: str, rng: random.Random) -> str:
    """Removes a file or a whole directory."""
    disk.remove_externally(path)
    return f"{path} is removed"


def _empty(disk: SimDisk, path: str, rng: random.Random) -> str:
    disk.shorten_externally(path, 0)
    return f"{path} is emptied"


def _shorten(disk: SimDisk, path: str, rng: random.Random) -> str:
    size_bytes = len(disk.stored_bytes(path))
    boundaries = [batch.start for batch in _batches_of(disk, path)]
    is_at_boundary = bool(boundaries) and rng.random() < 0.5
    kept_bytes = rng.choice(boundaries) if is_at_boundary else rng.randrange(size_bytes)
    disk.shorten_externally(path, kept_bytes)
    return f"{path} is shortened from {size_bytes} to {kept_bytes} bytes{', a batch boundary' if is_at_boundary else ''}"


def _zero_bytes(disk: SimDisk, path: str, rng: random.Random) -> str:
    size_bytes = len(disk.stored_bytes(path))
    found = _batches_of(disk, path)
    start = rng.choice(found).start if found and rng.random() < 0.5 else rng.randrange(size_bytes)
    end = min(start + rng.choice(ZEROED_BYTES), size_bytes)
    for batch in found:
        if start < batch.start + HEADER_SIZE and batch.start < end:  # a header that loses a field must lose its magic byte too
            start = min(start, batch.start + MAGIC_POSITION)
            end = max(end, batch.start + MAGIC_POSITION + 1)
    disk.overwrite_externally(path, start, bytes(end - start))
    return f"{path} has zeros in bytes {start} to {end - 1} of {size_bytes}"


def _flip_bit(disk: SimDisk, path: str, rng: random.Random) -> str:
    data = disk.stored_bytes(path)
    found = _batches_of(disk, path)
    position = _position_in(rng.choice(found), rng) if found else rng.randrange(len(data))
    is_text = data.isascii() and data.decode().replace("\n", "").isprintable()
    bit = HIGHEST_BIT if is_text else rng.randrange(8)  # any other bit could turn a digit into another digit
    disk.overwrite_externally(path, position, bytes([data[position] ^ 1 << bit]))
    return f"{path} has bit {bit} of byte {position} of {len(data)} flipped"


def _position_in(batch: range, rng: random.Random) -> int:
    """Returns a position in the records of a batch, or in a header field that is checked."""
    records = batch[HEADER_SIZE:]
    if records and rng.random() < 0.5:
        return rng.choice(records)
    return batch[rng.choice(CHECKED_HEADER_BYTES)]


def _batches_of(disk: SimDisk, path: str) -> list[range]:
    """Returns the byte range of each batch of a segment, or nothing for another kind of file."""
    found = []
    if path.endswith(LOG_SUFFIX):
        with contextlib.suppress(CorruptRecord):  # a power failure may have torn the tail
            for position, header in batches(disk.stored_bytes(path)):
                found.append(range(position, position + header.size_bytes))
    return found
