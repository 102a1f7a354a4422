"""A startup deletes what a crash has left unfinished. No corrupt header may make it delete intact batches too."""

from __future__ import annotations

from itertools import count

import pytest

from raftkafka.base.disk import write_new_file
from raftkafka.base.errors import CorruptRecord
from raftkafka.base.failures import Failures
from raftkafka.simulation.disk import KilledMidStep, SimDisk
from raftkafka.storage.cleaner import swap
from raftkafka.storage.damage.replay import Replay
from raftkafka.storage.record_batch import HEADER_SIZE, batches
from tests.storage.log_world import DIRECTORY, KEY, LogWorld, replicated
from tests.storage.test_holes import ONE_SEGMENT, STOPS, VALUES, filled, place_of, stop


def stored_bytes(disk: SimDisk) -> bytes:
    """Returns the content of all segments, including those of stray logs."""
    directories = [f"data/{name}" for name in disk.list_dir("data") if name.startswith("events-0")]
    return b"".join(disk.read_file(path) for each in directories for path in disk.files_in(each) if path.endswith(".log"))


def flip_bit(disk: SimDisk, path: str, position: int) -> None:
    disk.overwrite_externally(path, position, bytes([disk.read_file(path)[position] ^ 1]))


@pytest.mark.parametrize("how", [*STOPS, "rebooted"])
def test_restored_segment_with_a_corrupt_first_header_is_no_unfinished_write(how: str) -> None:
    restored = [replicated(offset, 0, value) for offset, value in enumerate(VALUES[:4])]
    path = f"{DIRECTORY}/{0:020d}.log"
    for position in range(HEADER_SIZE):
        world = LogWorld(ONE_SEGMENT)
        world.flush()
        stop(world, how)
        write_new_file(world.disk, path, b"".join(restored))
        flip_bit(world.disk, path, position)
        if how == "rebooted":
            world.reboot()
        else:
            world.restart()
        assert all(batch in stored_bytes(world.disk) for batch in restored[1:]), position
        if how == "stopped":
            assert world.values(1) == VALUES[1:4], position


def interrupted_swap(change_count: int) -> tuple[LogWorld, str] | None:
    """Kills a broker that replaces its first two segments with a copy. Returns the path of that copy, or None if the swap has ended."""
    world = filled()
    world.flush()
    old = [world.log.segments[0], world.log.segments[1]]
    path = old[0].log_path
    cleaned = swap.new_cleaned_segment(world.disk, DIRECTORY, 0)
    write_new_file(world.disk, cleaned.log_path, b"".join(world.disk.read_file(segment.log_path) for segment in old))
    swap.finish_cleaned_segment(cleaned)
    world.disk.changes_before_kill = change_count
    try:
        world.log.swap_in(old)
    except KilledMidStep:
        world.disk.changes_before_kill = None
        return world, cleaned.log_path if world.disk.exists(cleaned.log_path) else path
    return None


@pytest.mark.slow
def test_corrupt_last_header_of_a_cleaned_segment_covers_no_later_segment() -> None:
    for change_count in count():
        for header_position in range(HEADER_SIZE):
            if (interrupted := interrupted_swap(change_count)) is None:
                assert change_count > 4
                return
            world, path = interrupted
            batch_position, header = max(batches(world.disk.read_file(path)))
            flip_bit(world.disk, path, batch_position + header_position)
            world.restart()
            assert world.values(header.next_offset) == VALUES[header.next_offset :], (change_count, header_position)


@pytest.mark.parametrize("failure", ["full disk", "bug"])
def test_log_that_fails_to_open_keeps_its_checkpointed_offsets(failure: str, monkeypatch: pytest.MonkeyPatch) -> None:
    world = filled()
    world.log.advance_log_start(2)
    world.flush()
    path, position = place_of(world, 5)
    stop(world, "stopped")
    flip_bit(world.disk, path, position + HEADER_SIZE)
    world.restart()
    world.log.damage.suspect("a read has found a corrupt batch")
    assert world.give_up_holes() == [(5, 6)]
    stop(world, "stopped")

    with monkeypatch.context() as patch:
        if failure == "bug":
            patch.setattr(Replay, "replaying", None)
            patch.setattr(Failures, "contain", lambda *_, **__: None)
        else:
            world.disk.capacity_bytes = 0
        world.restart()
    assert world.log.offline_reason is not None
    world.disk.capacity_bytes = None
    world.manager.checkpoint({KEY: world.log.log_end_offset})
    world.process_pending()

    world.reboot()
    assert world.values() == VALUES[2:5] + VALUES[6:]
    assert world.manager.checkpointed_high_watermark(KEY) == len(VALUES)


def test_accepted_loss_survives_a_power_failure_that_undoes_log_bounds() -> None:
    world = filled()
    world.flush()
    path, position = place_of(world, 3)
    stop(world, "stopped")
    flip_bit(world.disk, path, position + HEADER_SIZE)
    world.restart()
    former_bounds = world.disk.read_file("data/log-bounds")
    world.log.damage.suspect("a read has found a corrupt batch")
    assert world.give_up_holes() == [(3, 4)]
    world.disk.kill()
    world.disk.replace_file("data/log-bounds", former_bounds)
    world.reboot()
    assert world.values() == VALUES[:3] + VALUES[4:]


@pytest.mark.parametrize("failure", ["unreadable at the start", "corrupt"])
def test_offline_log_does_not_make_a_reboot_a_power_failure_for_the_other_logs(failure: str) -> None:
    world = filled()
    other_key = KEY._replace(partition=1)
    other = world.manager.create(other_key, "events", world.config, 0)
    other.append_as_follower(replicated(0, 0, b"other"))
    other_path = other.segments.active.log_path
    if failure == "corrupt":
        other.failed(CorruptRecord("a truncation has found invalid data"))
    else:
        stop(world, "stopped")
        world.disk.failing = {other_path}
        world.restart()
    path, position = place_of(world, len(VALUES) - 2)
    stop(world, "stopped")
    world.disk.failing = set()
    flip_bit(world.disk, path, position + HEADER_SIZE)
    world.reboot()
    assert world.values(len(VALUES) - 1) == VALUES[-1:]
    assert other_key in world.manager.verification.incomplete
