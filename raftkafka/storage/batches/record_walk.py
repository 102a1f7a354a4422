"""Validates the uncompressed records of a batch and finds their max timestamp, without creating record objects.

A record is a chain of length-prefixed fields. The walk reads every length, the timestamp delta and the offset delta, and skips the rest.
Most producers send records of equal size, so consecutive records with the same layout are checked together. A slice of the batch whose step
is the record size (a *column*) holds the same byte of each record, and one comparison checks the whole column. This checks the same bytes
at a tenth of the cost.

Invariants
- If a walk returns, it has checked every structural byte: the lengths are consistent, the record count matches, and no bytes follow the
  last record.

Sources: the record batch chapter of the Kafka protocol guide (the record fields, zigzag varints).
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

import attrs

from raftkafka.base.errors import CorruptRecord
from raftkafka.storage.record_batch import read_varint

MIN_COLUMN_RECORDS = 16
"""The fewest remaining records for which a column check is worthwhile."""
MAX_LENGTH_BYTES = 5
ATTRIBUTES_BYTES = 1
MAX_TIME_BYTES = 10
HUGE = 1 << 62
MAX_STRIDE = 512
"""The most records to walk one by one before trying a column check again."""

_POSITIVE = bytes(range(0, 256, 2))
_NEGATIVE = bytes(range(1, 256, 2))
"""The possible first bytes of non-negative and negative numbers. A zigzag varint keeps the sign in its lowest bit."""
_LAST = bytes(range(128))
_CONTINUED = bytes(range(128, 256))
"""The bytes after which a varint continues. It ends with a byte in `_LAST`."""

_BLOCK = 8192
_LOW_LAST = bytes(delta << 1 & 0x7F for delta in range(64))
_LOW_CONTINUED = bytes(delta << 1 & 0x7F | 0x80 for delta in range(64)) * (_BLOCK // 64)
_HIGH_LAST = bytes(delta >> 6 for delta in range(_BLOCK))
_HIGH_CONTINUED = bytes(delta >> 6 | 0x80 for delta in range(_BLOCK))
"""The first and second bytes of consecutive offset deltas. A third byte is constant within a block."""


@attrs.define
class WalkedRecords:
    """The result of a walk."""

    latest: int = -1
    """The largest timestamp delta, zigzag-encoded (twice its value), or -1 if all deltas are negative."""
    lacks_key: bool = False
    """Whether some record has no key."""
    has_consecutive_offsets: bool = True
    """Whether the offset deltas are 0, 1, 2 and so on."""
    has_huge_delta: bool = False
    """Whether a timestamp delta is so large that adding it to the base timestamp may overflow 64 bits."""


def walk_records(plain: bytes, count: int) -> WalkedRecords:
    """Checks that `plain` holds exactly `count` well-formed records. Raises `CorruptRecord` if it does not."""
    seen = WalkedRecords()
    position = done = 0
    stride = 1
    try:
        while count - done >= MIN_COLUMN_RECORDS:
            stride = min(stride, count - done)
            start, position = _walk_each(plain, position, done, stride, seen)
            done += stride
            alike = _count_alike(plain, start, position, done, count - done, seen)
            position += alike * (position - start)
            done += alike
            stride = 1 if alike >= MIN_COLUMN_RECORDS else min(2 * stride, MAX_STRIDE)
        if done < count:
            _, position = _walk_each(plain, position, done, count - done, seen)
    except IndexError:
        raise CorruptRecord("its records end too early, or are damaged") from None
    if position != len(plain):
        raise CorruptRecord(f"its {count} records end at {position} instead of {len(plain)}")
    return seen


def time_deltas(plain: bytes, count: int) -> Iterator[int]:
    """Yields the timestamp deltas of records that have already been validated."""
    position = 0
    for _ in range(count):
        zigzag_length, position = _read(plain, position)
        timestamp_delta, _ = read_varint(plain, position + ATTRIBUTES_BYTES)
        yield timestamp_delta
        position += zigzag_length >> 1


def _walk_each(plain: bytes, position: int, done: int, count: int, seen: WalkedRecords) -> tuple[int, int]:
    """Walks `count` records one by one, starting with record number `done`. Returns the start and end positions of the last one.

    The common cases are inlined, because this loop determines the cost per record.
    """
    latest = seen.latest
    start = position
    for number in range(done << 1, (done + count) << 1, 2):
        start = position
        length = plain[position]
        position += 1
        if length >= 0x80:
            byte = plain[position]
            if byte < 0x80:
                length = length & 0x7F | byte << 7
                position += 1
            else:
                length, position = _read(plain, start)
        end = (position << 1) + length  # Twice the end position. A negative length makes it odd, so it never matches.
        time = plain[position + 1]  # Skips the unused attributes byte.
        position += 2
        if time >= 0x80:
            byte = plain[position]
            if byte < 0x80:
                time = time & 0x7F | byte << 7
                position += 1
            else:
                time, position = _read(plain, position - 1, MAX_TIME_BYTES)
                seen.has_huge_delta = seen.has_huge_delta or time >= HUGE
        if time > latest and not time & 1:
            latest = time
        offset = plain[position]
        position += 1
        if offset >= 0x80:
            byte = plain[position]
            if byte < 0x80:
                offset = offset & 0x7F | byte << 7
                position += 1
            else:
                offset, position = _read(plain, position - 1)
        if offset != number:
            seen.has_consecutive_offsets = False
        size = plain[position]
        position += 1
        if size >= 0x80:
            size, position = _read(plain, position - 1)
        if size & 1:
            seen.lacks_key = True
        else:
            position += size >> 1
        size = plain[position]
        position += 1
        if size >= 0x80:
            byte = plain[position]
            if byte < 0x80:
                size = size & 0x7F | byte << 7
                position += 1
            else:
                size, position = _read(plain, position - 1)
        if not size & 1:
            position += size >> 1
        if plain[position]:
            position = _walk_headers(plain, position, [])
        else:
            position += 1
        if position << 1 != end:
            raise IndexError("the field lengths do not match the record length")
    seen.latest = latest
    return start, position


def _walk_headers(plain: bytes, position: int, lengths: list[int]) -> int:
    """Skips a record's headers, whose count is at `position`. Appends the positions of all length bytes to `lengths`."""
    begin = position
    count, position = _read(plain, position)
    lengths += range(begin, position)
    if count & 1 or count >> 1 > len(plain) - position:
        raise IndexError("an impossible number of headers")
    for _ in range(count >> 1):
        begin = position
        size, position = _read(plain, position)
        if size & 1:
            raise IndexError("a header without a key")
        lengths += range(begin, position)
        begin = position = position + (size >> 1)
        size, position = _read(plain, position)
        lengths += range(begin, position)
        if not size & 1:
            position += size >> 1
    return position


def _count_alike(plain: bytes, start: int, end: int, done: int, left: int, seen: WalkedRecords) -> int:
    """Validates up to `left` following records that have the same layout as the record from `start` to `end`. Returns their number."""
    size = end - start
    lengths, times, offsets = _layout(plain, start)
    count = min(left, (len(plain) - end) // size, _same_size(done, len(offsets)))
    if len(times) > MAX_LENGTH_BYTES:
        return 0
    for position in lengths:
        if count < MIN_COLUMN_RECORDS:
            return 0
        column = plain[position + size : position + size * count + 1 : size]
        byte = plain[position : position + 1]
        if column != byte * count:
            count -= len(column.lstrip(byte))
    numbers = _numbers(done, count, len(offsets))
    if any(plain[at + size : at + size * count + 1 : size] != column for at, column in zip(offsets, numbers, strict=True)):
        return 0  # Fall back to walking one by one, which detects the problem.
    columns = [plain[position + size : position + size * count + 1 : size] for position in times]
    for column in columns:
        kind = _LAST if column is columns[-1] else _CONTINUED
        if column.translate(None, kind):
            count = min(count, len(column) - len(column.lstrip(kind)))
    if count:
        seen.latest = max(seen.latest, _latest([column[:count] for column in columns]))
    return count


def _layout(plain: bytes, start: int) -> tuple[list[int], range, range]:
    """Returns the byte positions of a record's lengths, timestamp delta and offset delta."""
    position = _skip_varint(plain, start)
    lengths = [*range(start, position)]
    times = range(position + 1, _skip_varint(plain, position + 1))
    offsets = range(times.stop, _skip_varint(plain, times.stop))
    position = offsets.stop
    for _ in ("key", "value"):
        size, after = _read(plain, position)
        lengths += range(position, after)
        position = after if size & 1 else after + (size >> 1)
    if plain[position]:
        _walk_headers(plain, position, lengths)
    else:
        lengths.append(position)
    return lengths, times, offsets


def _same_size(done: int, offset_bytes: int) -> int:
    """Returns how many offset deltas from `done` on are encoded in `offset_bytes` bytes and share the same third byte."""
    if offset_bytes == 1:
        return max(64 - done, 0)
    if offset_bytes > 3 or done >> 20:  # Batches of a million records are not worth optimizing.
        return 0
    return _BLOCK - done % _BLOCK if (done >= _BLOCK) == (offset_bytes == 3) else 0


def _numbers(done: int, count: int, offset_bytes: int) -> Sequence[bytes]:
    """Returns the expected columns of consecutive offset deltas from `done` on."""
    if offset_bytes == 1:
        return (_LOW_LAST[done : done + count],)
    first = done % _BLOCK
    low = _LOW_CONTINUED[first : first + count]
    if offset_bytes == 2:
        return low, _HIGH_LAST[first : first + count]
    return low, _HIGH_CONTINUED[first : first + count], bytes([done // _BLOCK]) * count


def _latest(columns: Sequence[bytes]) -> int:
    """Returns the largest value in these varint columns, still zigzag-encoded, or -1 if all are negative."""
    low = columns[0]
    if len(columns) == 1:
        last = low[-1]
        if not last & 1 and not low.translate(None, _POSITIVE[: (last >> 1) + 1]):
            return last  # The last record has the largest timestamp.
        return max(low.translate(None, _NEGATIVE), default=-1)
    numbers = zip(*reversed(columns), strict=True)
    if low.translate(None, _POSITIVE):
        return max((_read(bytes(reversed(number)), 0)[0] for number in numbers if not number[-1] & 1), default=-1)
    return _read(bytes(reversed(max(numbers))), 0)[0]


def _skip_varint(plain: bytes, position: int) -> int:
    """Returns the position after the varint at `position`."""
    while plain[position] >= 0x80:
        position += 1
    return position + 1


def _read(plain: bytes, position: int, max_bytes: int = MAX_LENGTH_BYTES) -> tuple[int, int]:
    """Returns the varint at `position`, still zigzag-encoded, and the position after it."""
    value = 0
    for shift in range(0, 7 * max_bytes, 7):
        byte = plain[position]
        position += 1
        value |= (byte & 0x7F) << shift
        if byte < 0x80:
            return value, position
    raise IndexError("a varint is too long")
