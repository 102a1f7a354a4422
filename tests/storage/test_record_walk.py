"""The record walk accepts, rejects and reports the same as a simple reference parser."""

from __future__ import annotations

import random

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from raftkafka.base.errors import CorruptRecord
from raftkafka.storage.batches.record_walk import WalkedRecords, time_deltas, walk_records
from raftkafka.storage.record_batch import HEADER_SIZE, Record, build_batch, write_varint

TIME = 1_700_000_000_000


def plain_records(records: list[Record]) -> bytes:
    return build_batch(records)[HEADER_SIZE:]


def number(plain: bytes, position: int, max_bytes: int) -> tuple[int, int]:
    """Returns a zigzag varint and the position after it."""
    value = 0
    for index in range(max_bytes):
        byte = plain[position + index]
        value += (byte % 128) * 128**index
        if byte < 128:
            return (value // 2 if value % 2 == 0 else -(value + 1) // 2), position + index + 1
    raise ValueError("too long")


def parse(plain: bytes, count: int) -> WalkedRecords:
    """The reference parser. Returns the expected walk result, and raises any exception for malformed records."""
    position = 0
    times: list[int] = []
    offsets: list[int] = []
    lacks_key = False
    for _ in range(count):
        length, position = number(plain, position, 5)
        end = position + length
        assert length >= 0
        time, position = number(plain, position + 1, 10)
        offset, position = number(plain, position, 5)
        key_size, position = number(plain, position, 5)
        position += max(key_size, 0)
        value_size, position = number(plain, position, 5)
        position += max(value_size, 0)
        header_count, position = number(plain, position, 5)
        assert 0 <= header_count <= len(plain)
        for _ in range(header_count):
            size, position = number(plain, position, 5)
            assert size >= 0
            size, position = number(plain, position + size, 5)
            position += max(size, 0)
        assert position == end
        times.append(time)
        offsets.append(offset)
        lacks_key = lacks_key or key_size < 0
    assert position == len(plain)
    latest = max((2 * time for time in times if time >= 0), default=-1)
    return WalkedRecords(latest, lacks_key, offsets == list(range(count)), any(abs(time) >= 2**61 for time in times))


def agree(plain: bytes, count: int) -> bool:
    """Asserts that the walk and the reference parser agree, and returns whether they accept the records."""
    try:
        expected = parse(plain, count)
    except (AssertionError, IndexError, ValueError):
        with pytest.raises(CorruptRecord):
            walk_records(plain, count)
        return False
    assert walk_records(plain, count) == expected
    return True


def uniform(count: int, *, step_ms: float = 0, size: int = 10, key: bytes | None = b"key", first_ms: int = 0) -> list[Record]:
    headers = [("trace", b"0123"), ("none", None)] if size % 2 else []
    return [Record(0, TIME + first_ms * (index > 0) + int(index * step_ms), key, b"v" * size, headers) for index in range(count)]


@pytest.mark.parametrize(
    "count", [1, 15, 16, 17, 63, 64, 65, 200, 8193, *(pytest.param(count, marks=pytest.mark.slow) for count in (8191, 8192, 20_000))]
)
@pytest.mark.parametrize("step_ms", [0, 0.01, 1, -1])
def test_records_of_one_size(count: int, step_ms: float) -> None:
    assert agree(plain_records(uniform(count, step_ms=step_ms)), count)


@pytest.mark.parametrize("first_ms", [0, 63, 64, 9_000, 10**9, 2**40, -1, -64, -70_000, -(2**40)])
@pytest.mark.parametrize("size", [0, 3, 60, 200, 9_000])
def test_times_and_sizes_of_every_length(first_ms: int, size: int) -> None:
    assert agree(plain_records(uniform(40, first_ms=first_ms, size=size, key=None)), 40)


@settings(deadline=None)
@given(st.data())
def test_random_layouts_and_mutations(data: st.DataObject) -> None:
    """Mixes runs of records with the same layout. Then changes one byte, truncates the data, or passes a wrong count."""
    size = st.sampled_from([None, 0, 1, 63, 64, 130])
    blob = size.map(lambda length: None if length is None else b"x" * length)
    header = st.tuples(st.sampled_from(["", "a", "trace"]), blob)
    shape = st.tuples(blob, blob, st.lists(header, max_size=2), st.sampled_from([0, 1, 70, -3, 10_000]), st.integers(1, 90))
    records: list[Record] = []
    for key, value, headers, time, repeat in data.draw(st.lists(shape, min_size=1, max_size=5)):
        records += [Record(0, TIME + time, key, value, headers)] * repeat
    plain = plain_records(records)
    assert agree(plain, len(records))
    assert list(time_deltas(plain, len(records))) == [record.timestamp - records[0].timestamp for record in records]
    agree(plain, len(records) + data.draw(st.sampled_from([-1, 1, 1000])))
    agree(plain[: data.draw(st.integers(0, len(plain) - 1))], len(records))
    damaged = bytearray(plain)
    damaged[data.draw(st.integers(0, len(plain) - 1))] = data.draw(st.integers(0, 255))
    agree(bytes(damaged), len(records))


@pytest.mark.slow
@pytest.mark.parametrize("count", [20, pytest.param(70, marks=pytest.mark.slow)])
def test_every_byte_in_a_run_of_equal_records_is_checked(count: int) -> None:
    """A corrupt length that no column check covers would be stored."""
    plain = plain_records(uniform(count, size=3, step_ms=1))
    taken = 0
    for position in range(len(plain)):
        for value in (0, 1, 0x7F, 0x80, 0xFF, plain[position] ^ 2):
            taken += agree(plain[:position] + bytes([value]) + plain[position + 1 :], count)
    assert 0 < taken < 6 * len(plain)


@pytest.mark.parametrize("delta", [2**61, 2**62, 2**63 - 1, -(2**63), -(2**62)])
def test_huge_timestamp_deltas_are_reported(delta: int) -> None:
    body = bytearray(1)
    for value in (delta, 0, -1, -1, 0):
        write_varint(body, value)
    assert agree(bytes([len(body) << 1]) + body, 1)


def test_garbage_is_rejected_quickly() -> None:
    random_bytes = random.Random(1).randbytes
    for size in range(200):
        agree(random_bytes(size), 1 + size // 10)
    with pytest.raises(CorruptRecord):
        walk_records(b"", 2**31 - 1)
