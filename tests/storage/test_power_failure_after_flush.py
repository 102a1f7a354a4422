"""A power failure does not harm what a flush has made durable."""

from __future__ import annotations

from raftkafka.base.disk import Persist
from raftkafka.storage.removal import Reason
from tests.storage.log_world import DIRECTORY, KEY, LogWorld


def test_torn_batch_does_not_discredit_the_flushed_batch_before_it() -> None:
    """The header of the torn batch reads as zeros from its leader epoch on, which must not make the previous epoch look corrupt."""
    world = LogWorld()
    world.append(b"flushed", epoch=3)
    plan = world.log.plan_flush(world.log.log_end_offset)
    world.disk.persist(Persist(0, writes=world.log.take_writes(), syncs=plan.syncs))
    path = world.log.segments.active.log_path
    world.disk.open(path).append([(1).to_bytes(8, "big") + (70).to_bytes(4, "big") + bytes(70)])
    world.disk.persist(Persist(0, syncs=(path,)))
    world.power_failure(1)
    assert world.values() == [b"flushed"]


def test_checkpoint_in_flight_does_not_raise_the_recovery_point_after_a_truncation() -> None:
    world = LogWorld()
    for _ in range(3):
        world.append(b"value")
    plan = world.log.plan_flush(3)
    world.disk.persist(Persist(0, writes=world.log.take_writes(), syncs=plan.syncs))
    world.log.flushed(3)
    world.manager.checkpoint({KEY: 3})
    in_flight = [output for output in world.manager.drain() if isinstance(output, Persist)]
    world.log.truncate_to(1, Reason.DIVERGENCE)
    for persist in in_flight:
        world.disk.persist(persist)
    assert in_flight
    assert b"events 0 3" not in world.disk.read_file("data/recovery-point-offset-checkpoint")


def test_flush_covers_an_expired_segment_whose_removal_is_not_yet_durable() -> None:
    """Recovery would otherwise truncate the log in that segment, and drop the flushed segments after it."""
    for seed in range(20):
        world = LogWorld()
        world.append(b"expired")
        world.log.roll()
        world.append(b"flushed")
        world.log.advance_log_start(1)
        assert world.log.retention(0, high_watermark=2) == 1
        plan = world.log.plan_flush(2)
        world.disk.persist(Persist(0, writes=world.log.take_writes(), syncs=plan.syncs))
        world.power_failure(seed)
        assert world.values()[-1:] == [b"flushed"]


def _three_segments() -> LogWorld:
    world = LogWorld()
    for _ in range(3):
        world.append(b"value")
        world.log.roll()
    world.flush()
    return world


def _begin_checkpoint(world: LogWorld, now_ms: int) -> list[Persist]:
    """Runs a retention check, and returns the writes that it begins."""
    world.manager.retention.begin()
    world.manager.tick(now_ms, 0)
    return [output for output in world.manager.drain() if isinstance(output, Persist)]


def _complete(world: LogWorld, persists: list[Persist]) -> None:
    for persist in persists:
        world.disk.persist(persist)
        world.manager.persisted(persist.token)


def _segment_exists(world: LogWorld, base_offset: int) -> bool:
    return world.disk.exists(f"{DIRECTORY}/{base_offset:020}.log")


def test_checkpoint_removes_only_the_segments_below_its_own_log_start_offset() -> None:
    """After a power failure, the log would otherwise seem to have lost its first segment."""
    world = _three_segments()
    world.log.advance_log_start(1)
    first = _begin_checkpoint(world, 1)
    world.log.advance_log_start(2)
    second = _begin_checkpoint(world, 2)
    _complete(world, first + second)  # The second write waits for the first, so it has not begun.
    assert (_segment_exists(world, 0), _segment_exists(world, 1)) == (False, True)
    world.process_pending()
    assert not _segment_exists(world, 1)


def test_segment_stays_while_an_earlier_checkpoint_of_its_log_start_offset_is_in_flight() -> None:
    world = _three_segments()
    world.log.advance_log_start(1)
    world.manager.checkpoint({KEY: 3})
    in_flight = [output for output in world.manager.drain() if isinstance(output, Persist)]
    _complete(world, _begin_checkpoint(world, 1))
    assert _segment_exists(world, 0)
    _complete(world, in_flight)
    world.process_pending()
    assert not _segment_exists(world, 0)
