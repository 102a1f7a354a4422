"""Interrupting a storage task after any of its steps loses nothing: cleaning, loading and recovery, closing, retention and deletion."""

from __future__ import annotations

import contextlib
import random
from collections.abc import Callable, Generator, Iterator
from itertools import count, islice

import attrs
import pytest

from raftkafka.base.disk import Persist, write_new_file
from raftkafka.base.ids import PartitionKey, TopicId
from raftkafka.base.scheduler import run_to_completion
from raftkafka.config.broker import BrokerSettings
from raftkafka.storage.bounds_file import BOUNDS_FILE
from raftkafka.storage.cleaner import log_cleaner as cleaner
from raftkafka.storage.log_manager import LogManager
from raftkafka.storage.record_batch import ControlType
from raftkafka.storage.removal import Reason
from tests.storage.compact_world import SMALL, CompactWorld, PowerFailure
from tests.storage.test_cleaner_transactions import PRODUCER, send

pytestmark = [pytest.mark.slow, pytest.mark.essential]

TABLE = {b"a": b"3", b"b": b"3", b"first": b"1"}


def durable_log(world: CompactWorld | None = None) -> CompactWorld:
    """Returns a flushed log of small segments, which the cleaner merges. Every transaction ends in a later segment than it begins in."""
    world = world or CompactWorld()
    world.append((b"first", b"1"))
    for value, end in ((b"2", ControlType.COMMIT), (b"3", ControlType.COMMIT), (b"aborted", ControlType.ABORT)):
        send(world, b"a", value)
        send(world, b"b", value)
        world.log.roll()
        world.end_transaction(end, PRODUCER)
    world.flush()
    return world


def assert_nothing_is_lost(world: CompactWorld) -> None:
    """Checks that the table, log end offset and producer state are intact, before and after cleaning and another restart."""
    for _ in range(2):
        assert world.committed_values() == TABLE
        assert world.log.log_end_offset == world.log.last_stable_offset(10) == 10
        assert world.append((b"b", b"aborted"), producer_id=PRODUCER, base_sequence=5, is_transactional=True).duplicate
        offsets = [header.base_offset for header in world.headers()]
        assert offsets == sorted(set(offsets))
        world.clean(roll=False)
        assert not [name for name in world.files() if name.endswith((".cleaned", ".replaced", ".swap"))]
        world.restart()


def ticks(world: CompactWorld, is_done: Callable[[], bool]) -> Iterator[None]:
    """Yields after every tick, and after every fsync that it asks for."""
    while not is_done():
        world.now_ms += 5
        world.manager.tick(world.now_ms, world.wall_ms)
        yield
        while outputs := world.manager.drain():
            for output in outputs:
                if isinstance(output, Persist):
                    world.disk.persist(output)
                    world.manager.persisted(output.token)
                    yield
                else:
                    world.observed.append(output)


def interrupted(prepare: Callable[[], CompactWorld], task: Callable[[CompactWorld], Iterator[object]]) -> Iterator[CompactWorld]:
    """Yields one world for each step of the task, in which the task has run up to that step."""
    for limit in count():
        world = prepare()
        steps = task(world)
        if len(list(islice(steps, limit))) < limit:
            assert limit > 2, "the task has too few steps to interrupt"
            return
        yield world


def kill(world: CompactWorld) -> None:
    world.restart()


def lose_power(world: CompactWorld) -> None:
    world.lose_power(world.disk.operations)


def shut_down(world: CompactWorld) -> None:
    run_to_completion(world.manager.closing())
    world.process_pending()
    world.lose_power(world.disk.operations)


def truncate(world: CompactWorld) -> None:
    """Cancels a round of the cleaner in a process that continues."""
    world.log.truncate_to(world.append((b"a", b"unreplicated")).base_offset, Reason.DIVERGENCE)
    world.process_pending()
    world.clean(roll=False)


def cleaning(world: CompactWorld) -> Iterator[None]:
    return ticks(world, lambda: any(event.kind == "log-cleaned" for event in world.observed))


@pytest.mark.parametrize("interrupt", [kill, lose_power, shut_down, truncate])
def test_interrupted_cleaning_loses_nothing(interrupt: Callable[[CompactWorld], None], monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(cleaner, "TICK_BUDGET_US", 1)  # one step for each tick
    for world in interrupted(durable_log, cleaning):
        interrupt(world)
        assert_nothing_is_lost(world)


@pytest.mark.parametrize("seed", range(4))
def test_a_power_failure_at_any_disk_operation_of_a_merge_or_of_its_recovery_loses_nothing(seed: int) -> None:
    """A power failure keeps any subset of the renames and deletions in a directory."""
    for operation in count():
        world = durable_log()
        world.disk.left = operation
        with contextlib.suppress(PowerFailure):
            world.clean(roll=False)
            break
        rng = random.Random(1000 * seed + operation)
        world.disk.crash(rng)
        world.disk.left = rng.randrange(12)
        with contextlib.suppress(PowerFailure):
            run_to_completion(loading(world))
        world.lose_power(rng.randrange(1000))
        assert_nothing_is_lost(world)
    assert operation > 30


def test_a_swap_file_of_an_earlier_release_replaces_the_old_segments() -> None:
    cleaned, world = durable_log(), durable_log()
    cleaned.clean(roll=False)
    assert len(cleaned.log.segments) < len(world.log.segments)
    for path in cleaned.log.segments[0].paths:
        write_new_file(world.disk, f"{path}.swap", cleaned.disk.read_file(path))
    world.log.note_gaps()
    world.disk.delete(f"data/{BOUNDS_FILE}")  # Earlier releases did not write it.
    world.restart()
    assert world.log.segments[0].size_bytes == cleaned.log.segments[0].size_bytes
    assert_nothing_is_lost(world)


def loading(world: CompactWorld) -> Generator[int, None, None]:
    world.disk.kill()
    world.manager = LogManager(disk=world.disk, log_dirs=["data"], default_config=world.config)
    world.manager.identify()
    return world.manager.loading()


def after_kill() -> CompactWorld:
    world = durable_log()
    world.manager.registered(5)
    return world


def after_power_failure_without_checkpoints() -> CompactWorld:
    world = durable_log()
    world.disk.delete("data/recovery-point-offset-checkpoint")
    world.disk.persist(Persist(0, syncs=("data/recovery-point-offset-checkpoint",)))
    world.disk.crash(random.Random(0))
    return world


def after_shutdown() -> CompactWorld:
    world = durable_log()
    run_to_completion(world.manager.closing())
    world.process_pending()
    return world


def after_shutdown_with_a_damaged_tail() -> CompactWorld:
    """The marker says that the shutdown was clean, but this log needs recovery."""
    world = after_shutdown()
    file = world.disk.open(world.log.segments.active.log_path)
    file.append([bytes(20)])
    file.close()
    return world


@pytest.mark.parametrize("interrupt", [kill, lose_power, shut_down])
@pytest.mark.parametrize(
    "prepare", [after_kill, after_power_failure_without_checkpoints, after_shutdown, after_shutdown_with_a_damaged_tail]
)
def test_interrupted_loading_loses_nothing(prepare: Callable[[], CompactWorld], interrupt: Callable[[CompactWorld], None]) -> None:
    for world in interrupted(prepare, loading):
        interrupt(world)
        assert_nothing_is_lost(world)


def closing(world: CompactWorld) -> Iterator[object]:
    yield from world.manager.closing()
    yield from ticks(world, lambda: world.manager.shut_down)


@pytest.mark.parametrize("interrupt", [kill, lose_power])
def test_interrupted_closing_loses_nothing(interrupt: Callable[[CompactWorld], None]) -> None:
    for world in interrupted(durable_log, closing):
        interrupt(world)
        assert_nothing_is_lost(world)


@pytest.mark.parametrize("interrupt", [kill, lose_power, shut_down])
def test_interrupted_deletion_of_segments_and_of_another_log_loses_nothing_else(interrupt: Callable[[CompactWorld], None]) -> None:
    other = PartitionKey(TopicId(b"another-topic-id"), 0)

    def prepare() -> CompactWorld:
        world = durable_log(CompactWorld(attrs.evolve(SMALL, file_delete_delay_ms=10), BrokerSettings(log_cleaner_enable=False)))
        world.manager.create(other, "other", world.config, world.now_ms)
        world.manager.delete(other, world.now_ms, Reason.TOPIC_DELETION)
        world.log.advance_log_start(world.log.segments[1].base_offset)
        world.manager.retention.begin()
        return world

    for world in interrupted(prepare, lambda world: ticks(world, lambda: world.now_ms > 30)):
        interrupt(world)
        assert world.committed_values() == {
            key: value for key, value in TABLE.items() if key != b"first" or world.log.log_start_offset == 0
        }
        assert world.log.log_end_offset == 10
        assert not [name for name in [*world.files(), *world.disk.list_dir("data")] if name.endswith((".deleted", "-delete"))]
