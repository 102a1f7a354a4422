"""A move between log directories can be cancelled after any of its steps without losing a record."""

from __future__ import annotations

import random
from collections.abc import Iterator
from itertools import count, islice

import attrs
import pytest

from raftkafka.base.disk import Persist
from raftkafka.base.errors import ApiError
from raftkafka.base.scheduler import run_to_completion
from raftkafka.storage.checkpoints import checkpoint_line, encode_checkpoint_lines
from raftkafka.storage.log_manager import LogManager
from tests.storage.log_world import replicated
from tests.storage.test_holes import VALUES, filled, stop
from tests.storage.test_log_moves import CONFIG, PLACE, World, finish_move


def moving() -> tuple[World, str, str]:
    """Returns a multi-segment log whose move has been requested, with its source and target directories."""
    world = World(1)
    for _ in range(30):
        world.append()
    source, target = ("a", "b") if world.where == "a" else ("b", "a")
    world.manager.move(PLACE, target)
    return world, source, target


def steps_of_move(world: World, target: str, pending: list[Persist]) -> Iterator[None]:
    """Yields after every tick and every fsync until the old log is gone. `pending` holds the fsyncs that have not completed."""
    while world.directories() != [target]:
        world.now_ms += 1
        world.manager.tick(world.now_ms, world.now_ms)
        pending += [output for output in world.manager.drain() if isinstance(output, Persist)]
        yield
        while pending:
            complete(world, pending.pop(0))
            yield


def complete(world: World, persist: Persist) -> None:
    world.disk.persist(persist)
    world.manager.persisted(persist.token)


def assert_nothing_is_lost(world: World, where: str) -> None:
    """Checks that the log accepts another record, ends up in one directory, and has all records before and after a restart."""
    world.append()
    finish_move(world)
    assert (world.where, world.directories(), world.found()) == (where, [where], world.values)
    assert len(list(world.manager.placement.online())) == 2
    world.disk.kill()
    world.start()
    assert (world.where, world.found()) == (where, world.values)


@pytest.mark.slow
@pytest.mark.parametrize("cancellation", ["move back", "graceful shutdown", "kill"])
def test_cancelling_a_move_after_any_step_loses_nothing(cancellation: str) -> None:
    for limit in count():
        world, source, target = moving()
        pending: list[Persist] = []
        done = len(list(islice(steps_of_move(world, target, pending), limit)))
        world.append()
        if cancellation == "move back":
            world.manager.move(PLACE, source)
        elif cancellation == "graceful shutdown":
            run_to_completion(world.manager.closing())
        if cancellation != "kill":
            for persist in pending:
                complete(world, persist)
            world.process_pending()
        if cancellation != "move back":
            world.disk.kill()
            world.start()
        assert_nothing_is_lost(world, source if cancellation == "move back" else target)
        if done < limit:
            break
    assert limit > 5


@pytest.mark.slow
@pytest.mark.parametrize("move_steps", [2, 6, 8])
def test_cancelling_the_start_that_resumes_a_move_after_any_step_loses_nothing(move_steps: int) -> None:
    for limit in count():
        world, _, target = moving()
        list(islice(steps_of_move(world, target, []), move_steps))
        world.disk.kill()
        world.manager = LogManager(disk=world.disk, log_dirs=["a", "b"], default_config=CONFIG, rng=random.Random(99))
        world.manager.identify()
        done = len(list(islice(world.manager.loading(), limit)))
        run_to_completion(world.manager.closing())
        world.process_pending()
        world.disk.kill()
        world.start()
        assert_nothing_is_lost(world, target)
        if done < limit:
            break
    assert limit > 2


def test_log_that_has_lost_its_end_is_not_moved() -> None:
    """The copy would not know where the log had ended, and could be elected without the operator's consent."""
    world, source, target = moving()
    world.log.damage.expected_end_offset = world.log.log_end_offset + 1
    world.manager.tick(world.now_ms, world.now_ms)
    assert not list(world.manager.moves)
    with pytest.raises(ApiError, match="is damaged"):
        world.manager.move(PLACE, target)
    assert world.where == source


@pytest.mark.parametrize("is_moved", [False, True])
def test_backup_on_the_other_disk_does_not_replace_the_log(is_moved: bool) -> None:
    world, source, target = moving()
    if not is_moved:
        world.manager.move(PLACE, source)
    finish_move(world)
    where, directory = world.where, world.log.directory
    backup = {path: world.disk.read_file(path) for path in world.disk.files_in(directory)}
    world.append()
    world.disk.kill()
    other = target if where == source else source
    world.disk.make_dir(other + directory.removeprefix(where))
    for path, data in backup.items():
        world.disk.replace_file(other + path.removeprefix(where), data)
    world.start()
    assert (world.where, world.found()) == (where, world.values)


@pytest.mark.parametrize("is_moved", [False, True])
def test_disk_that_returns_with_its_own_bounds_does_not_replace_the_log(is_moved: bool) -> None:
    world, source, target = moving()
    if not is_moved:
        world.manager.move(PLACE, source)
    finish_move(world)
    where, directory = world.where, world.log.directory
    paths = (*world.disk.files_in(directory), f"{where}/log-bounds")
    backup = {path: world.disk.read_file(path) for path in paths}
    backup[f"{where}/recovery-point-offset-checkpoint"] = encode_checkpoint_lines([checkpoint_line(PLACE, 0)])
    world.append()
    world.disk.kill()
    other = target if where == source else source
    world.disk.make_dir(other + directory.removeprefix(where))
    for path, data in backup.items():
        world.disk.replace_file(other + path.removeprefix(where), data)
    world.start()
    assert (world.where, world.found()) == (where, world.values)


@pytest.mark.parametrize("prefix", ["backup-", "z-"])
def test_backup_beside_the_log_does_not_replace_it(prefix: str) -> None:
    world = filled()
    directory = world.log.directory
    backup = {path: world.disk.read_file(path) for path in world.disk.files_in(directory)}
    world.log.append_as_follower(replicated(len(VALUES), 2, b"newer"))
    stop(world, "stopped")
    world.disk.make_dir(directory.replace("/", f"/{prefix}"))
    for path, data in backup.items():
        world.disk.replace_file(path.replace("/", f"/{prefix}", 1), data)
    world.restart()
    assert (world.log.directory, world.values()) == (directory, [*VALUES, b"newer"])


@pytest.mark.parametrize(("name", "has_checkpoints"), [("old-0", True), ("events-1.2027-01-00", True), ("events-1.2027-01-00", False)])
def test_backup_under_another_name_does_not_replace_the_log_despite_a_later_generation(name: str, has_checkpoints: bool) -> None:
    """The generations of two partitions say nothing about each other."""
    world, source, _ = moving()
    world.manager.move(PLACE, source)
    if has_checkpoints:
        world.manager.checkpoint({})
        world.process_pending()
    world.disk.make_dir(f"{source}/{name}")
    world.disk.replace_file(f"{source}/{name}/partition.metadata", world.disk.read_file(f"{source}/events-0/partition.metadata"))
    world.disk.replace_file(f"{source}/{name}/generation", b"99 0")
    world.disk.kill()
    world.start()
    assert (world.log.directory, world.found()) == (f"{source}/events-0", world.values)


def test_moved_log_stays_unconfirmed() -> None:
    """Otherwise a divergence would delete its restored records."""
    world, _, target = moving()
    world.log.damage.is_unconfirmed = True
    finish_move(world)
    assert world.where == target and world.log.damage.is_unconfirmed


@pytest.mark.parametrize("position", [1, 13, 62], ids=["base offset", "leader epoch", "record"])
def test_move_reports_a_corrupt_batch_that_this_process_has_written(position: int) -> None:
    world, _, _ = moving()
    world.append()
    segment = world.log.segments.active
    batch_position, _ = segment.find(world.log.log_end_offset - 1)
    world.disk.flip_bit(segment.log_path, batch_position + position)
    for now_ms in range(50):
        world.manager.tick(now_ms, now_ms)
    assert world.log.damage.is_in_doubt


def test_restart_keeps_an_unfinished_copy_if_the_source_has_a_corrupt_batch(monkeypatch: pytest.MonkeyPatch) -> None:
    """A start verifies a sealed segment only from its last index entry on, and the copy may be the only place where the batch is intact."""
    monkeypatch.setattr("tests.storage.test_log_moves.CONFIG", attrs.evolve(CONFIG, index_interval_bytes=1))
    world, _, target = moving()
    world.manager.tick(1, 1)
    (copy,) = (name for name in world.disk.list_dir(target) if name.endswith("-future"))
    first_segment = world.log.segments[0].log_path.rpartition("/")[2]
    copied = world.disk.read_file(f"{target}/{copy}/{first_segment}")
    assert copied and len(world.log.segments) > 1
    run_to_completion(world.manager.closing())
    while not world.manager.shut_down:
        world.process_pending()
    position, _ = world.log.segments[0].find(3)
    world.disk.flip_bit(world.log.segments[0].log_path, position + 62)

    world.start()

    (stray,) = (name for name in world.disk.list_dir(target) if name.endswith("-stray"))
    assert world.disk.read_file(f"{target}/{stray}/{first_segment}") == copied
    assert world.log.damage.is_in_doubt


@pytest.mark.parametrize("index", [0, 1], ids=["oldest segment", "later segment"])
def test_copy_that_has_lost_a_segment_does_not_replace_its_source(index: int) -> None:
    world, source, _ = moving()
    (move,) = world.manager.moves
    while move.lag:
        world.manager.tick(1, 1)
    world.process_pending()
    world.disk.remove_externally(move.copy.segments[index].log_path)
    for _ in range(20):
        world.tick()
    assert (world.where, world.found()) == (source, world.values)
    world.disk.kill()
    world.start()
    assert (world.where, world.found()) == (source, world.values)


@pytest.mark.parametrize("has_saved_bytes", [False, True])
def test_source_with_a_corrupt_file_of_an_earlier_release_becomes_a_stray_log(has_saved_bytes: bool) -> None:
    world, source, target = moving()
    if has_saved_bytes:
        world.disk.replace_file(f"{world.log.segments[0].log_path}.73.corrupt", b"the last copy")
    for _ in range(20):
        world.tick()
    assert world.where == target
    assert any(name.endswith("-stray") for name in world.disk.list_dir(source)) == has_saved_bytes
