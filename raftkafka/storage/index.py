"""The sparse indexes of a segment: the offset index, the time index and the aborted transaction index.

Offset and time entries are kept in memory as packed arrays and written in bulk (at a roll, a flush or a clean shutdown), because recovery
can rebuild them from the batches. So an append needs no second system call.

Invariants
- Within one index, the offsets, positions and timestamps of the entries strictly increase.
- The file holds a prefix of the entries in memory.
- An offset entry (o, p) means that the batch at position p ends with offset o.
- A time entry (t, o) means that no record up to offset o, which ends a batch, has a timestamp later than t.

Sources: Apache Kafka's file formats (the entry layouts); KIP-33 (time index), KIP-98 (transaction index).
"""

from __future__ import annotations

import abc
import struct
import sys
from array import array
from bisect import bisect_left, bisect_right
from collections.abc import Iterable
from contextlib import closing
from itertools import islice
from operator import attrgetter, lt
from typing import ClassVar, NamedTuple

from crc32c import crc32c

from raftkafka.base.disk import Disk, append_to_file

OFFSET_ENTRY_BYTES = 8
MAX_RELATIVE_OFFSET = 2**31 - 1
"""An index entry stores an offset in 31 bits, relative to the segment's base offset. A batch beyond that range starts a new segment."""
_TIME_ENTRY = struct.Struct(">qI")
_ABORTED_ENTRY = struct.Struct(">hqqqq")
_ABORTED_VERSION = 0
_ABORTED_PER_BLOCK = 64


class _SparseIndex(abc.ABC):
    """Entries that pair a relative offset with a value, and the file that stores them."""

    __slots__ = ("_base_offset", "_disk", "_offsets", "_values", "_written", "path")

    _ENTRY_BYTES: ClassVar[int]
    _VALUE_TYPE_CODE: ClassVar[str]

    def __init__(self, disk: Disk, path: str, base_offset: int) -> None:
        self.path = path
        self._disk = disk
        self._base_offset = base_offset
        self._offsets = array("I")
        self._values: array[int] = array(self._VALUE_TYPE_CODE)
        self._written = 0

    def __len__(self) -> int:
        return len(self._offsets)

    @property
    def is_written(self) -> bool:
        """Whether the file has all entries."""
        return self._written == len(self._offsets)

    def load(self) -> None:
        """Reads the valid entries from the file, and truncates the file after them."""
        data = self._disk.read_file(self.path) if self._disk.exists(self.path) else b""
        self._offsets, self._values = self._decode(data[: len(data) - len(data) % self._ENTRY_BYTES])
        self._written = len(self._offsets)
        if self._written * self._ENTRY_BYTES != len(data):
            self._truncate_file(self._written)

    def clear(self) -> None:
        """Removes all entries from memory and from the file."""
        del self._offsets[:]
        del self._values[:]
        self._truncate_file(0)

    def write(self) -> None:
        """Appends the unwritten entries to the file."""
        if self.is_written and self._disk.exists(self.path):
            return
        append_to_file(self._disk, self.path, self._encode(self._offsets[self._written :], self._values[self._written :]))
        self._written = len(self._offsets)

    def _keep_first(self, count: int) -> None:
        del self._offsets[count:]
        del self._values[count:]
        if self._written > count:
            self._truncate_file(count)

    def _truncate_file(self, entries: int) -> None:
        _truncate(self._disk, self.path, entries * self._ENTRY_BYTES)
        self._written = entries

    @abc.abstractmethod
    def _decode(self, data: bytes) -> tuple[array[int], array[int]]:
        """Returns the offsets and the values of the valid entries in `data`, which has only complete entries."""

    @abc.abstractmethod
    def _encode(self, offsets: array[int], values: array[int]) -> bytes:
        """Returns these entries in the format of the file."""


class OffsetIndex(_SparseIndex):
    """Maps an offset to its position in the segment file, to within `index.interval.bytes`. Its values are the positions."""

    __slots__ = ()

    _ENTRY_BYTES = OFFSET_ENTRY_BYTES
    _VALUE_TYPE_CODE = "I"

    def append(self, last_offset: int, position: int) -> None:
        """Adds an entry for the batch at `position` that ends with `last_offset`, unless the relative offset is too large."""
        if last_offset - self._base_offset <= MAX_RELATIVE_OFFSET:
            self._offsets.append(last_offset - self._base_offset)
            self._values.append(position)

    def floor(self, offset: int) -> int:
        """Returns the nearest indexed position at or before the batch that contains `offset`."""
        index = bisect_right(self._offsets, offset - self._base_offset) if offset >= self._base_offset else 0
        return self._values[index - 1] if index else 0

    def floor_position(self, position: int) -> int:
        """Returns the nearest indexed batch position at or before `position`."""
        index = bisect_right(self._values, position)
        return self._values[index - 1] if index else 0

    def last_position(self) -> int:
        """Returns the position of the last indexed batch, or 0 if there is none."""
        return self._values[-1] if self._values else 0

    def truncate_to_position(self, size_bytes: int) -> None:
        """Removes the entries for batches at or after position `size_bytes`."""
        self._keep_first(bisect_left(self._values, size_bytes))

    def _decode(self, data: bytes) -> tuple[array[int], array[int]]:
        """Discards a preallocated or torn tail."""
        numbers = array("I", data)
        if sys.byteorder == "little":
            numbers.byteswap()
        offsets, positions = numbers[::2], numbers[1::2]
        whole = len(positions)
        while whole and positions[whole - 1] == 0:
            whole -= 1
        return offsets[:whole], positions[:whole]

    def _encode(self, offsets: array[int], values: array[int]) -> bytes:
        numbers = array("I", bytes(len(offsets) * OFFSET_ENTRY_BYTES))
        numbers[::2] = offsets
        numbers[1::2] = values
        if sys.byteorder == "little":
            numbers.byteswap()
        return numbers.tobytes()


class TimeIndex(_SparseIndex):
    """Maps a timestamp to the offset from which to search for it, to within `index.interval.bytes`. Its values are the timestamps."""

    __slots__ = ()

    _ENTRY_BYTES = _TIME_ENTRY.size
    _VALUE_TYPE_CODE = "q"

    def append(self, timestamp: int, offset: int) -> None:
        """Adds an entry, unless `timestamp` is not later than the last entry's or the relative offset is too large."""
        if (not self._values or timestamp > self._values[-1]) and offset - self._base_offset <= MAX_RELATIVE_OFFSET:
            self._values.append(timestamp)
            self._offsets.append(offset - self._base_offset)

    def last(self) -> tuple[int, int] | None:
        """Returns the (timestamp, offset) of the last entry, or None."""
        return (self._values[-1], self._base_offset + self._offsets[-1]) if self._values else None

    def floor(self, timestamp: int) -> int:
        """Returns an offset at or before the first record whose timestamp is at least `timestamp`."""
        index = bisect_left(self._values, timestamp)
        return self._base_offset + self._offsets[index - 1] if index else self._base_offset

    def truncate_to(self, end_offset: int) -> None:
        """Removes the entries at or above `end_offset`."""
        self._keep_first(bisect_left(self._offsets, max(end_offset - self._base_offset, 0)))

    def _decode(self, data: bytes) -> tuple[array[int], array[int]]:
        """Stops at the first invalid entry."""
        timestamps, offsets = _read_columns(data)
        whole = len(timestamps)
        if not all(map(lt, timestamps, islice(timestamps, 1, None))):
            whole = next(index for index in range(1, whole) if timestamps[index - 1] >= timestamps[index])
        return offsets[:whole], timestamps[:whole]

    def _encode(self, offsets: array[int], values: array[int]) -> bytes:
        return b"".join(_TIME_ENTRY.pack(*pair) for pair in zip(values, offsets, strict=True))


class AbortedTransaction(NamedTuple):
    """An aborted transaction. Its records lie between the two offsets (inclusive), and `last_offset` is the offset of its marker."""

    producer_id: int
    first_offset: int
    last_offset: int
    last_stable_offset: int


class TransactionIndex:
    """The aborted transactions whose markers are in a segment, in marker order. Aborts are rare, so each entry is written immediately."""

    __slots__ = ("_block_first_offsets", "_disk", "_entries", "checksum", "path")

    def __init__(self, disk: Disk, path: str) -> None:
        self.path = path
        self.checksum = 0
        """The CRC-32C of the file. The format has no checksum of its own, so `log-bounds` stores one for each log."""
        self._disk = disk
        self._entries: list[AbortedTransaction] = []
        self._block_first_offsets: dict[int, int] = {}
        """The lowest first offset in each full block of entries, computed when a lookup first passes the block."""

    @property
    def entries(self) -> list[AbortedTransaction]:
        return self._entries

    def overlapping(self, start_offset: int, end_offset: int) -> list[AbortedTransaction]:
        """Returns the entries that have records in [start_offset, end_offset), in marker order.

        One long transaction holds the last stable offset back, so the search may have to pass many entries that begin after the range. It
        skips them a block at a time.
        """
        entries = self._entries
        found: list[AbortedTransaction] = []
        index = bisect_left(entries, start_offset, key=attrgetter("last_offset"))
        while index < len(entries):
            block = index // _ABORTED_PER_BLOCK
            after = (block + 1) * _ABORTED_PER_BLOCK
            if after > len(entries) or self._first_offset_of(block) < end_offset:
                found += [each for each in entries[index:after] if each.first_offset < end_offset]
            if after > len(entries) or entries[after - 1].last_stable_offset >= end_offset:
                break
            index = after
        return found

    def is_stable_to(self, end_offset: int) -> bool:
        """Returns whether the entries prove that no later segment has the abort marker of a transaction that began before `end_offset`."""
        return bool(self._entries) and self._entries[-1].last_stable_offset >= end_offset

    def _first_offset_of(self, block: int) -> int:
        if block not in self._block_first_offsets:
            entries = self._entries[block * _ABORTED_PER_BLOCK : (block + 1) * _ABORTED_PER_BLOCK]
            self._block_first_offsets[block] = min(each.first_offset for each in entries)
        return self._block_first_offsets[block]

    def load(self) -> None:
        """Reads the entries from the file, and truncates a torn last entry."""
        data = self._disk.read_file(self.path) if self._disk.exists(self.path) else b""
        self._set_entries(decode_aborted(data))
        if len(self._entries) * _ABORTED_ENTRY.size != len(data):
            _truncate(self._disk, self.path, len(self._entries) * _ABORTED_ENTRY.size)

    def create(self) -> None:
        """Creates the file if it does not exist."""
        append_to_file(self._disk, self.path, b"")

    def append(self, aborted: AbortedTransaction) -> None:
        data = encode_aborted([aborted])
        self._entries.append(aborted)
        self.checksum = crc32c(data, self.checksum)
        append_to_file(self._disk, self.path, data)

    def truncate_to(self, end_offset: int) -> None:
        """Removes the transactions whose markers are at or above `end_offset`."""
        keep = len(self._entries)
        while keep and self._entries[keep - 1].last_offset >= end_offset:
            keep -= 1
        if keep < len(self._entries):
            self._set_entries(self._entries[:keep])
            _truncate(self._disk, self.path, keep * _ABORTED_ENTRY.size)

    def clear(self) -> None:
        """Removes all entries from memory and from the file."""
        self._set_entries([])
        _truncate(self._disk, self.path, 0)

    def replace(self, entries: list[AbortedTransaction]) -> None:
        """Replaces all entries atomically and durably. It blocks on the disk, but only if they differ."""
        if entries != self._entries:
            self._disk.replace_file(self.path, encode_aborted(entries))
            self._set_entries(entries)

    def _set_entries(self, entries: list[AbortedTransaction]) -> None:
        self._entries = entries
        self._block_first_offsets.clear()
        self.checksum = crc32c(encode_aborted(entries)) if entries else 0


def decode_aborted(data: bytes) -> list[AbortedTransaction]:
    """Returns the entries of a transaction index, up to the first one that is incomplete or has another version."""
    entries = []
    for version, *numbers in _ABORTED_ENTRY.iter_unpack(data[: len(data) - len(data) % _ABORTED_ENTRY.size]):
        if version != _ABORTED_VERSION:
            break
        entries.append(AbortedTransaction(*numbers))
    return entries


def combined_checksum(checksums: Iterable[int]) -> int:
    """Returns the checksum of all transaction indexes of a log. It is never 0, which stands for an unknown checksum."""
    return 1 + sum(checksums)


def encode_aborted(entries: Iterable[AbortedTransaction]) -> bytes:
    """Returns the content of a transaction index with these entries."""
    return b"".join(_ABORTED_ENTRY.pack(_ABORTED_VERSION, *entry) for entry in entries)


def _truncate(disk: Disk, path: str, size_bytes: int) -> None:
    if disk.exists(path):
        with closing(disk.open(path)) as file:
            file.truncate(size_bytes)


def _read_columns(data: bytes) -> tuple[array[int], array[int]]:
    """Splits time index entries into timestamps and offsets. It copies byte columns for speed: a large segment has about
    100,000 entries.
    """
    count = len(data) // _TIME_ENTRY.size
    timestamps, offsets = bytearray(count * 8), bytearray(count * 4)
    for column in range(8):
        timestamps[column::8] = data[column :: _TIME_ENTRY.size]
    for column in range(4):
        offsets[column::4] = data[8 + column :: _TIME_ENTRY.size]
    columns = array("q", bytes(timestamps)), array("I", bytes(offsets))
    if sys.byteorder == "little":
        for each in columns:
            each.byteswap()
    return columns
