"""Every log operation copes with any batch that a client ever wrote, or fails with an expected error.

The batches are appended as a follower would append them, from a leader that did not validate them.
"""

from __future__ import annotations

import random

import attrs
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from raftkafka.base.errors import ApiError
from raftkafka.storage.record_batch import (
    ControlType,
    Record,
    build_batch,
    build_end_transaction_marker,
    patch_offset_and_epoch,
    read_header,
)
from raftkafka.storage.removal import Reason
from tests.storage.compact_world import SMALL as SMALL_COMPACTED
from tests.storage.compact_world import CompactWorld
from tests.storage.log_world import SMALL, LogWorld
from tests.storage.odd_batches import altered, batch_of, damaged_batches, odd_batches, one_record

TIME = 1_000_000
MARKER = build_end_transaction_marker(producer_id=7, producer_epoch=0, control_type=ControlType.ABORT, coordinator_epoch=0, timestamp=TIME)
GOOD = {
    "good": build_batch([Record(0, TIME + 1, b"key", b"good")]),
    "earlier": build_batch([Record(0, TIME - 50, b"key", b"earlier")]),
    "a transaction": build_batch([Record(0, TIME, b"k", b"t")], producer_id=7, producer_epoch=0, base_sequence=0, is_transactional=True),
    "its end": MARKER,
    "a marker of another kind": altered(batch_of(one_record(key=b"\0\0\0\x02"), time_ms=TIME), attributes=0x20),
    "times near 2^63": batch_of(one_record(time=2**63 - 1), one_record(time=-(2**63), offset=1), time_ms=2**62),
}
ODD = {
    what: batch
    for what, batch in {**damaged_batches(TIME), **odd_batches(TIME), **GOOD}.items()
    if read_header(batch).last_offset_delta >= 0
}
ODD = {
    what: batch
    for what, batch in {**damaged_batches(TIME), **odd_batches(TIME), **GOOD}.items()
    if read_header(batch).last_offset_delta >= 0 and read_header(batch).record_count >= 0
}


def copy(world: LogWorld | CompactWorld, names: list[str], *, gap: int = 0) -> None:
    """Appends these batches as a follower does."""
    for name in names:
        batch = bytearray(ODD[name])
        patch_offset_and_epoch(batch, 0, base_offset=world.log.log_end_offset + gap, leader_epoch=1)
        world.log.append_as_follower(batch)


def run_all_queries(world: LogWorld | CompactWorld) -> None:
    log = world.log
    assert log.offline_reason is None
    for timestamp in (0, 1, TIME - 2, TIME, TIME + 1, TIME + 7, 2**62, 2**63 - 1):
        found = log.offset_for_timestamp(timestamp)
        assert found is None or (found[0] >= timestamp and log.log_start_offset <= found[1] < log.log_end_offset)
    latest = log.offset_of_max_timestamp()
    assert latest is None or latest[1] < log.log_end_offset
    for offset in range(log.log_start_offset, log.log_end_offset):
        assert log.read(offset, max_bytes=100).next_offset > offset
        assert log.producers.first_unstable_offset(offset) is None or log.last_stable_offset(offset) <= offset
    log.aborted_transactions(log.log_start_offset, log.log_end_offset)
    assert log.offline_reason is None


names = st.lists(st.sampled_from(sorted(ODD)), min_size=1, max_size=25)


@settings(deadline=None, max_examples=settings.default.max_examples * 6 // 10)
@given(names=names, more=names, seed=st.integers(0, 9), gap=st.sampled_from([0, 0, 3, 2**31 + 5, 2**33]))
def test_reads_restarts_and_truncation_work_with_any_stored_batch(names: list[str], more: list[str], seed: int, gap: int) -> None:
    world = LogWorld(attrs.evolve(SMALL, retention_ms=1_000, producer_id_expiration_ms=1_000))
    copy(world, names)
    copy(world, more[:1], gap=gap)
    if not gap:
        run_all_queries(world)
    end_offset = world.log.log_end_offset
    world.shut_down_cleanly()
    world.restart()
    assert (world.log.offline_reason, world.log.log_end_offset) == (None, end_offset)
    copy(world, more)
    world.flush()
    copy(world, names)
    world.power_failure(seed)
    if not gap:
        run_all_queries(world)
    world.log.truncate_to(world.log.log_end_offset - 1, Reason.DIVERGENCE)
    copy(world, more)
    world.log.configure(world.config)
    world.log.retention(TIME + 100, world.log.log_end_offset)
    world.log.retention(TIME + 5_000, world.log.log_end_offset)
    assert world.log.offline_reason is None


@settings(deadline=None, max_examples=settings.default.max_examples * 6 // 10)
@given(names=names, more=names)
def test_compaction_works_with_any_stored_batch(names: list[str], more: list[str]) -> None:
    world = CompactWorld(SMALL_COMPACTED)
    copy(world, names)
    copy(world, more)
    world.append((b"key", b"last"), epoch=1)
    world.log.roll()
    world.clean()
    assert not [event for event in world.observed if event.kind == "log-not-cleaned"]
    run_all_queries(world)
    world.restart()
    run_all_queries(world)


@pytest.mark.parametrize("is_clean", [True, False])
@pytest.mark.parametrize("what", ["no latest time, NONE", "no latest time, ZSTD", "a latest time of 0, LZ4"])
def test_lookups_and_retention_use_record_timestamps(what: str, is_clean: bool) -> None:
    world = LogWorld(attrs.evolve(SMALL, retention_ms=1_000))
    world.log.configure(world.config)
    copy(world, ["earlier", *[what] * 20])
    for _ in range(3):
        assert world.log.offset_for_timestamp(TIME) == (TIME, 2)
        assert world.log.offset_of_max_timestamp() == (TIME, 2)
        if is_clean:
            world.shut_down_cleanly()
        world.restart()
    world.log.configure(world.config)
    assert world.log.retention(TIME + 999, world.log.log_end_offset) == 0
    assert world.log.retention(TIME + 1_001, world.log.log_end_offset) > 0


def test_max_timestamp_lookup_ignores_an_overstated_header() -> None:
    world = LogWorld()
    copy(world, ["a latest time that no record has, NONE", "good", "a latest time that no record has, GZIP"])
    assert world.log.offset_of_max_timestamp() == (TIME + 1, 3)


def test_max_timestamp_lookup_ignores_overstated_headers_in_other_segments() -> None:
    world = LogWorld()
    copy(world, ["a latest time that no record has, NONE"] * 20 + ["good"] + ["a latest time that no record has, NONE"] * 20)
    assert len(world.log.segments) > 3
    assert world.log.offset_of_max_timestamp() == (TIME + 1, 60)


def test_max_timestamp_lookup_returns_the_first_record_although_a_later_segment_overstates_its_timestamp() -> None:
    world = LogWorld()
    copy(world, ["good"] * 20 + ["a latest time that no record has, NONE", "good"] * 10)
    assert world.log.offset_of_max_timestamp() == (TIME + 1, 0)


def test_disk_corruption_still_takes_the_log_offline() -> None:
    """Only a batch with a correct checksum can have come from a client."""
    world = LogWorld()
    copy(world, ["a latest time that no record has, GZIP"])
    world.disk.flip_bit(world.log.segments.active.log_path, 90)
    with pytest.raises(ApiError):
        world.log.offset_for_timestamp(TIME)


@pytest.mark.parametrize("gap", [3, 2**31 + 5, 2**32 + 5])
def test_killed_follower_keeps_records_after_an_offset_gap(gap: int) -> None:
    world = LogWorld()
    copy(world, ["good"] * 3)
    copy(world, ["good"], gap=gap)
    copy(world, ["good"] * 3)
    end_offset = world.log.log_end_offset
    assert end_offset == gap + 7
    world.restart()
    assert (world.log.offline_reason, world.log.log_end_offset) == (None, end_offset)
    assert len(world.values()) == 7
    world.log.truncate_to(gap, Reason.DIVERGENCE)
    assert world.log.log_end_offset == 3


def test_log_that_begins_with_a_gap() -> None:
    world = LogWorld()
    copy(world, ["good"], gap=2**33)
    copy(world, ["good"] * 20)
    assert (world.log.log_start_offset, world.log.log_end_offset) == (0, 2**33 + 21)
    for is_clean in (False, True, False):
        if is_clean:
            world.shut_down_cleanly()
        world.restart()
        assert world.log.offline_reason is None
        assert len(world.values()) == 21
    world.log.configure(attrs.evolve(SMALL, retention_ms=1_000))
    assert world.log.retention(TIME + 5_000, world.log.log_end_offset) > 2
    assert world.log.log_start_offset > 2**33


def test_random_bytes_with_a_correct_checksum() -> None:
    rng = random.Random(1)
    world = LogWorld()
    for _ in range(300):
        payload = rng.randbytes(rng.randrange(40))
        batch = batch_of(b"", time_ms=TIME, payload=payload, attributes=rng.randrange(8), max_timestamp=rng.choice([-1, TIME]))
        patch = bytearray(batch)
        patch_offset_and_epoch(patch, 0, base_offset=world.log.log_end_offset, leader_epoch=1)
        world.log.append_as_follower(patch)
    run_all_queries(world)
