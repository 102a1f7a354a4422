"""Recovery checkpoints: after a process is killed, a log reopens without a full scan."""

from __future__ import annotations

import random

import msgpack
import pytest

from raftkafka.config.topic import LogConfig
from raftkafka.storage.record_batch import ControlType
from raftkafka.storage.recovery import checkpoint as recovery_checkpoint
from raftkafka.storage.removal import Reason
from tests.storage.log_world import DIRECTORY, LogWorld

CONFIG = LogConfig(index_interval_bytes=100, retention_ms=-1)
"""A config with a recovery checkpoint about every 50 batches."""


@pytest.fixture
def world() -> LogWorld:
    world = LogWorld(CONFIG)
    world.manager.registered(7)
    return world


def append(world: LogWorld, producer_id: int, epoch: int, *, transactional: bool = False) -> None:
    entry = world.log.producers.get(producer_id)
    sequence = 0 if entry is None else entry.last_sequence + 1
    value = b"%d" % world.log.log_end_offset
    world.append(value, epoch=epoch, producer_id=producer_id, producer_epoch=0, base_sequence=sequence, is_transactional=transactional)


def fill(world: LogWorld, count: int = 200, *, epoch: int = 0) -> None:
    """Appends batches from three producers, one of which alternately commits and aborts transactions."""
    for _ in range(count):
        number = world.log.log_end_offset
        append(world, number % 2, epoch)
        if number % 40 == 0:
            append(world, 9, epoch, transactional=True)
            world.end_transaction(ControlType.ABORT if number % 80 else ControlType.COMMIT, producer_id=9, epoch=epoch)


def state(world: LogWorld) -> object:
    log = world.log
    segments = [
        (
            segment.base_offset,
            segment.size_bytes,
            segment.max_timestamp,
            segment.max_timestamp_offset,
            segment.transaction_index.entries,
            len(segment.offset_index),
        )
        for segment in log.segments
    ]
    return log.log_end_offset, log.epochs.entries, segments, log.producers.encode(), world.values()


def test_restart_after_a_kill_reads_little_and_recovers_everything(world: LogWorld) -> None:
    fill(world, 2000)
    fill(world, 50, epoch=3)
    before = state(world)
    moved_bytes = world.disk.moved_bytes
    world.restart()
    moved_bytes = world.disk.moved_bytes - moved_bytes
    assert state(world) == before
    assert moved_bytes < world.log.size_bytes / 2, "a full scan would read the whole log"


def test_data_after_the_checkpoint_is_scanned(world: LogWorld) -> None:
    fill(world)
    end_offset = world.log.log_end_offset
    segment = world.log.segments.active
    world.disk.flip_bit(segment.log_path, segment.size_bytes - 1)
    world.restart()
    assert world.give_up_holes() == [(end_offset - 1, end_offset)]


def test_checkpoint_from_another_boot_is_ignored(world: LogWorld) -> None:
    fill(world)
    world.flush()
    world.disk.crash(random.Random(0))
    assert recovery_checkpoint.find(world.disk, DIRECTORY) is None


def test_checkpoint_from_another_mount_is_ignored(world: LogWorld, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(world.disk, "mount_id", lambda _path: "mounted")
    fill(world)
    assert recovery_checkpoint.find(world.disk, DIRECTORY) is not None
    monkeypatch.setattr(world.disk, "mount_id", lambda _path: "mounted again")
    assert recovery_checkpoint.find(world.disk, DIRECTORY) is None


def test_torn_checkpoint_is_ignored(world: LogWorld) -> None:
    fill(world)
    before = state(world)
    file = world.disk.open(f"{DIRECTORY}/{recovery_checkpoint.FILE_NAME}")
    for size_bytes in (file.size_bytes - 1, 20, 0):
        file.truncate(size_bytes)
        assert recovery_checkpoint.find(world.disk, DIRECTORY) is None
    world.restart()
    assert state(world) == before


def test_checkpoint_with_any_corrupt_byte_is_ignored(world: LogWorld) -> None:
    fill(world)
    path = f"{DIRECTORY}/{recovery_checkpoint.FILE_NAME}"
    for position in range(len(world.disk.peek(path))):
        assert recovery_checkpoint.find(world.disk, DIRECTORY) is not None
        world.disk.flip_bit(path, position)
        assert recovery_checkpoint.find(world.disk, DIRECTORY) is None
        world.disk.flip_bit(path, position)


def test_checkpoint_of_version_1_is_ignored(world: LogWorld) -> None:
    fill(world)
    before = state(world)
    world.disk.replace_file(f"{DIRECTORY}/{recovery_checkpoint.FILE_NAME}", msgpack.packb((1, world.disk.boot_id, 0, 0, 7, [], b"")))
    world.restart()
    assert state(world) == before


def test_truncation_below_the_checkpoint_deletes_it(world: LogWorld) -> None:
    fill(world)
    checkpoint = recovery_checkpoint.find(world.disk, DIRECTORY)
    assert checkpoint is not None
    world.log.truncate_to(checkpoint.end_offset, Reason.DIVERGENCE)
    assert recovery_checkpoint.find(world.disk, DIRECTORY) == checkpoint
    world.log.truncate_to(checkpoint.end_offset - 1, Reason.DIVERGENCE)
    assert recovery_checkpoint.find(world.disk, DIRECTORY) is None


def test_no_checkpoint_when_the_log_has_too_many_producers(world: LogWorld, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(recovery_checkpoint, "MAX_PRODUCERS", 2)
    fill(world)
    assert recovery_checkpoint.find(world.disk, DIRECTORY) is None


def test_records_whose_deletion_a_kill_has_undone_get_their_epochs_back(world: LogWorld) -> None:
    fill(world, 20)
    fill(world, 20, epoch=3)
    epochs = world.log.epochs.entries
    world.flush()
    world.log.advance_log_start(30)
    fill(world, epoch=3)
    row = world.log.bounds_row
    row.words[row.last_epoch_index + 1] = 0  # The kill came between the stores of the new offset and of its complement.
    world.restart()
    assert world.log.log_start_offset == 0
    assert world.log.epochs.entries == epochs
