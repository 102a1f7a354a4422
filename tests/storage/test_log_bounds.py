"""The `log-bounds` file on a real disk, and the log manager's reports of incomplete and corrupt logs."""

from __future__ import annotations

import random
from itertools import count
from pathlib import Path

import pytest

from raftkafka.base.disk import Persist
from raftkafka.base.errors import ApiError
from raftkafka.base.ids import NO_DIRECTORY_ID, DirectoryId, PartitionKey, TopicId
from raftkafka.server.disk import PosixDisk
from raftkafka.simulation.disk import SimDisk
from raftkafka.storage.bounds_file import BOUNDS_FILE, MIN_ROWS, BoundsFile, LogBounds, LogState, RecordedLog, read_bounds
from raftkafka.storage.checkpoints import HIGH_WATERMARK_FILE, LOG_START_OFFSET_FILE, PARTITION_METADATA_FILE, encode_partition_metadata
from raftkafka.storage.directories.log_directory import LISTING_ALL_LOGS
from raftkafka.storage.log_manager import LogManager
from raftkafka.storage.record_batch import HEADER_SIZE
from raftkafka.storage.recovery.running_marker import RUNNING_FILE
from raftkafka.storage.removal import Reason
from tests.storage.compact_world import CompactWorld
from tests.storage.log_world import DIRECTORY, KEY, SMALL, LogWorld


def filled() -> LogWorld:
    world = LogWorld()
    for number in range(30):
        world.append(b"value-%d" % number)
    return world


def test_rows_stay_writable_after_the_file_has_grown(tmp_path: Path) -> None:
    disk = PosixDisk(str(tmp_path))
    file = BoundsFile(disk, BOUNDS_FILE, {}, lists_all_logs=False, directory_count=1)
    keys = [PartitionKey(KEY.topic_id, partition) for partition in range(5 * MIN_ROWS)]
    rows = [file.put(key, RecordedLog(LogState.COMPLETE, LogBounds())) for key in keys]
    for key, row in zip(keys, rows, strict=True):
        row.words[row.end_offset_index] = 1_000 + key.partition
    file.remove(keys[0])
    recorded = read_bounds(disk, BOUNDS_FILE)
    assert recorded is not None
    assert {key: each.bounds.end_offset for key, each in recorded.logs.items()} == {key: 1_000 + key.partition for key in keys[1:]}


@pytest.mark.parametrize("seed", range(10))
def test_file_lists_all_logs_exactly_if_it_has_lost_no_row(seed: int) -> None:
    rng, disk = random.Random(seed), SimDisk()
    row = RecordedLog(LogState.COMPLETE, LogBounds())
    keys = [PartitionKey(KEY.topic_id, partition) for partition in range(3 * MIN_ROWS)]
    file = BoundsFile(disk, BOUNDS_FILE, dict.fromkeys(keys[:seed], row), lists_all_logs=True, directory_count=1)
    for key in rng.choices(keys, k=100):
        if rng.random() < 0.3:
            file.remove(key)
        else:
            file.put(key, row)
    assert read_bounds(disk, BOUNDS_FILE).lists_all_logs
    row_bytes = 96
    position = rng.choice(list(file.rows.values())).number * row_bytes
    if seed % 2:
        disk.shorten_externally(BOUNDS_FILE, position)
    else:
        disk.overwrite_externally(BOUNDS_FILE, position, bytes(row_bytes))
    assert not read_bounds(disk, BOUNDS_FILE).lists_all_logs


@pytest.mark.parametrize("change", ["truncate", "restart", "delete records", "delete log"])
def test_records_that_the_broker_removes_itself_are_not_missed(change: str) -> None:
    world = filled()
    if change == "truncate":
        world.log.truncate_to(9, Reason.DIVERGENCE)
    elif change == "restart":
        world.log.truncate_fully_and_start_at(100, Reason.DIVERGENCE)
    elif change == "delete records":
        world.log.advance_log_start(20)
        assert world.log.retention(2_000, 30) > 0
        world.log.remove_retired(below_offset=world.log.log_start_offset)
    else:
        world.manager.delete(KEY, 0, Reason.TOPIC_DELETION)
        world.manager.create(KEY._replace(topic_id=bytes(16)), "events", world.config, 0)
    world.disk.kill()
    manager = LogManager(disk=world.disk, log_dirs=["data"])
    manager.load(0)
    assert not manager.lost and not manager.verification.incomplete


@pytest.mark.parametrize(("is_empty", "has_rebooted"), [(True, True), (True, False), (False, True)])
def test_only_an_empty_log_may_vanish_in_a_power_failure_after_a_clean_shutdown(is_empty: bool, has_rebooted: bool) -> None:
    """A clean shutdown does not fsync an empty log. Reporting its loss would remove the broker from the ELR of that partition."""
    world = LogWorld() if is_empty else filled()
    world.manager.verification.reported()
    world.shut_down_cleanly()
    world.disk.kill()
    if has_rebooted:
        world.disk.crash(random.Random(0))
    world.disk.remove_externally(DIRECTORY)
    manager = LogManager(disk=world.disk, log_dirs=["data"])
    manager.load(0)
    manager.create(KEY, "events", world.config, 0, is_new=False)
    assert (KEY in manager.verification.incomplete) == (not (is_empty and has_rebooted))


@pytest.mark.parametrize("was_restarted", [True, False])
def test_late_start_after_a_power_failure_is_no_damage(was_restarted: bool) -> None:
    """The power failure has kept the checkpoint of the recovery point, but not that of the log start offset."""
    world = LogWorld()
    if was_restarted:
        world.log.truncate_fully_and_start_at(100, Reason.DIVERGENCE)
    for number in range(30):
        world.append(b"value-%d" % number)
    world.flush()
    world.disk.crash(random.Random(0))
    world.disk.delete(f"data/{LOG_START_OFFSET_FILE}")
    if not was_restarted:
        world.disk.remove_externally(f"{DIRECTORY}/{0:020}.log")
    manager = LogManager(disk=world.disk, log_dirs=["data"])
    manager.load(0)
    (log,) = manager
    assert log.log_start_offset > log.deleted_end_offset == 0
    assert not log.damage.holes


@pytest.mark.slow
@pytest.mark.parametrize("is_clean", [True, False], ids=["stopped", "killed"])
@pytest.mark.parametrize("name", [BOUNDS_FILE, *LISTING_ALL_LOGS, LOG_START_OFFSET_FILE])
def test_no_flipped_bit_in_a_file_of_the_log_directory_deletes_a_record(name: str, is_clean: bool) -> None:
    """A replica that believes a wrong log start offset also makes the other replicas delete the records."""
    path = f"data/{name}"
    for position in count():
        world = filled()
        world.log.advance_log_start(9)
        world.manager.verification.reported()
        world.flush()
        expected = world.values()
        if is_clean:
            world.shut_down_cleanly()
        world.disk.kill()
        used = world.disk.read_file(path).rstrip(b"\0")
        if position == len(used):
            break
        world.disk.overwrite_externally(path, position, bytes([used[position] ^ 2]))
        world.restart()
        assert world.values(9) == expected, position
        assert world.log.log_start_offset == 9 or not is_clean, position


@pytest.mark.parametrize("is_clean", [True, False], ids=["stopped", "killed"])
@pytest.mark.parametrize("wrong_offset", [3, 90])
def test_corrupt_checkpoint_does_not_turn_a_later_start_into_a_deletion(wrong_offset: int, is_clean: bool) -> None:
    """The followers would delete the records that an operator has removed only from this replica."""
    world = filled()
    world.log.advance_log_start(1)
    world.shut_down_cleanly()
    world.disk.remove_externally(world.log.segments[0].log_path)
    world.restart()
    start_offset = world.log.log_start_offset
    assert start_offset > 3
    if is_clean:
        world.shut_down_cleanly()
    world.disk.replace_file(f"data/{LOG_START_OFFSET_FILE}", b"0\n1\nevents 0 %d\n" % wrong_offset)
    world.restart()
    assert (world.log.deleted_end_offset, world.log.log_start_offset) == (1, start_offset)


@pytest.mark.parametrize("is_clean", [True, False], ids=["stopped", "killed"])
def test_no_missing_file_of_the_log_directory_brings_deleted_records_back(is_clean: bool) -> None:
    for name in (BOUNDS_FILE, *LISTING_ALL_LOGS, LOG_START_OFFSET_FILE):
        world = filled()
        world.log.advance_log_start(9)
        world.flush()
        if is_clean:
            world.shut_down_cleanly()
        world.disk.remove_externally(f"data/{name}")
        world.restart()
        assert world.log.log_start_offset == 9, name


def test_kill_before_the_next_checkpoint_does_not_undo_a_deletion() -> None:
    world = filled()
    world.flush()
    world.log.advance_log_start(9)
    world.restart()
    assert world.log.log_start_offset == 9


def test_batch_from_before_the_restart_is_verified_when_it_is_read() -> None:
    world = filled()
    world.flush()
    world.disk.flip_bit(world.log.segments[0].log_path, HEADER_SIZE + 8)
    world.restart()
    assert world.log.offline_reason is None
    with pytest.raises(ApiError, match="wrong checksum"):
        world.values()
    assert list(world.manager.damage_changes) == [KEY]
    assert world.give_up_holes() == [(0, 1)]


def test_corrupt_segment_that_the_cleaner_finds_is_reported() -> None:
    world = CompactWorld()
    for number in range(30):
        world.append((b"key", b"value-%d" % number))
    world.disk.flip_bit(world.log.segments[0].log_path, HEADER_SIZE + 8)
    world.clean()
    assert list(world.manager.damage_changes) == [world.log.key]
    assert "log-damaged" in [event.kind for event in world.observed]


@pytest.mark.parametrize(("directory_id", "is_incomplete"), [(NO_DIRECTORY_ID, False), (DirectoryId(b"removed log dir."), True)])
def test_log_is_incomplete_if_its_assigned_directory_is_gone(directory_id: DirectoryId, is_incomplete: bool) -> None:
    """The `log-bounds` files of the remaining directories do not know the log."""
    world = LogWorld()
    world.manager.verification.reported()
    key = PartitionKey(TopicId(b"on the dead disk"), 0)
    world.manager.create(key, "other", SMALL, 0, directory_id=directory_id, is_new=False)
    assert (key in world.manager.verification.incomplete) == is_incomplete


@pytest.mark.parametrize("is_old_release", [False, True])
@pytest.mark.parametrize("checkpoint", ["intact", "empty", "missing"])
def test_clean_shutdown_proves_a_log_complete_only_with_a_record_of_its_end(checkpoint: str, is_old_release: bool) -> None:
    """The high watermark lags on a follower. So its checkpoint suffices only for a release that has written nothing better."""
    world = filled()
    world.manager.verification.reported()
    world.shut_down_cleanly()
    if is_old_release:
        world.disk.remove_externally(f"data/{RUNNING_FILE}")
    world.disk.remove_externally(f"data/{BOUNDS_FILE}")
    if checkpoint == "empty":
        world.disk.shorten_externally(f"data/{HIGH_WATERMARK_FILE}", 0)
    elif checkpoint == "missing":
        world.disk.remove_externally(f"data/{HIGH_WATERMARK_FILE}")
    world.restart()
    assert (KEY in world.manager.verification.incomplete) == (checkpoint != "intact" or not is_old_release)


def test_log_is_incomplete_after_a_start_that_could_not_record_its_bounds() -> None:
    """The failure of a disk also withdraws the running marker, so the next process cannot tell this exit from a power failure."""
    world = filled()
    world.disk.capacity_bytes = 0
    world.restart()
    world.disk.capacity_bytes = None
    world.disk.delete(f"data/{RUNNING_FILE}")
    world.restart()
    assert KEY in world.manager.verification.incomplete
    world.manager.verification.reported()
    world.restart()
    assert KEY not in world.manager.verification.incomplete


def test_missing_log_must_reach_its_recovery_point_after_a_power_failure() -> None:
    world = filled()
    world.flush()
    end_offset = world.log.log_end_offset
    world.disk.persist(Persist(0, syncs=(f"data/{BOUNDS_FILE}",)))
    world.disk.crash(random.Random(0))
    world.disk.remove_externally(DIRECTORY)
    world.start(is_new=False)
    assert world.log.damage.expected_end_offset == end_offset


@pytest.mark.parametrize("is_graceful", [False, True])
def test_log_of_another_topic_does_not_inherit_the_checkpointed_offsets(is_graceful: bool) -> None:
    world = filled()
    values = world.values()
    files = {path: world.disk.read_file(path) for path in world.disk.files_in(DIRECTORY)}
    world.log.advance_log_start(20)
    world.flush()
    if is_graceful:
        world.shut_down_cleanly()
    world.disk.kill()
    for path, content in files.items():
        world.disk.replace_file(path, content)
    other_key = PartitionKey(TopicId(b"another-topic-id"), 0)
    world.disk.replace_file(f"{DIRECTORY}/{PARTITION_METADATA_FILE}", encode_partition_metadata(other_key.topic_id))
    manager = LogManager(disk=world.disk, log_dirs=["data"])
    manager.load(0)
    world.log = manager.get(other_key)
    assert world.values() == values
    assert manager.checkpointed_high_watermark(other_key) == 0
