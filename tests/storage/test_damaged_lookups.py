"""Whatever file of a log is damaged, a read never silently skips records."""

from __future__ import annotations

import random
from itertools import product

import pytest

from raftkafka.base.errors import ApiError
from raftkafka.base.scheduler import run_to_completion
from raftkafka.config.topic import LogConfig
from raftkafka.simulation.faults.file_damage import damage_file
from raftkafka.storage.record_batch import read_header
from tests.storage.log_world import DIRECTORY, LogWorld

BATCH_COUNT = 24
CONFIG = LogConfig(segment_bytes=1_000, index_interval_bytes=100, retention_ms=-1)


def skipped_offsets(world: LogWorld) -> list[int]:
    """Returns the offsets at which a read succeeds without their batch. Reads backwards, so that no position is cached."""
    skipped = []
    for offset in reversed(range(world.log.log_end_offset)):
        try:
            read = world.log.read(offset, max_bytes=1 << 20)
        except ApiError:
            break
        if not read.records or read_header(read.records[0]).base_offset != offset:
            skipped.append(offset)
    return skipped


@pytest.mark.slow
@pytest.mark.parametrize("suffix", [".index", ".log"])
def test_read_after_a_restart_returns_its_offset_or_fails(suffix: str) -> None:
    failures = []
    for seed in range(200):
        rng = random.Random(seed)
        world = LogWorld(CONFIG)
        for number in range(BATCH_COUNT):
            world.append(b"value %d" % number)
        world.shut_down_cleanly()
        path = rng.choice([path for path in world.disk.files_in(DIRECTORY) if path.endswith(suffix)])
        description = damage_file(world.disk, path, rng)
        world.restart()
        if skipped := skipped_offsets(world):
            failures.append(f"{description}: {skipped}")
    assert not failures, "\n".join(failures)


def misplaced_timestamps(world: LogWorld) -> list[int]:
    """Returns the timestamps whose lookup succeeds with a wrong offset. The record at offset n has the timestamp 1000 + n."""
    misplaced = []
    for offset in range(BATCH_COUNT):
        try:
            found = world.log.offset_for_timestamp(1000 + offset)
        except ApiError:
            assert world.log.damage.needs_examination
            run_to_completion(world.manager.examining(world.log))
            found = world.log.offset_for_timestamp(1000 + offset)
        if world.log.damage.is_in_doubt:
            break
        if found != (1000 + offset, offset):
            misplaced.append(1000 + offset)
    return misplaced


@pytest.mark.slow
@pytest.mark.parametrize(("suffix", "positions"), [(".timeindex", range(48)), (".log", range(177, 237))], ids=["time index", "batch"])
def test_lookup_by_timestamp_returns_its_offset_or_finds_the_damage(suffix: str, positions: range) -> None:
    failures = []
    for position, bit in product(positions, (0, 2, 3)):
        world = LogWorld(CONFIG)
        for number in range(BATCH_COUNT):
            world.append(b"value %03d" % number, timestamp=1000 + number)
        world.shut_down_cleanly()
        path = f"{DIRECTORY}/{0:020d}{suffix}"
        world.disk.overwrite_externally(path, position, bytes([world.disk.read_file(path)[position] ^ 1 << bit]))
        world.restart()
        if misplaced := misplaced_timestamps(world):
            failures.append(f"bit {bit} of byte {position}: {misplaced}")
    assert not failures, "\n".join(failures)
