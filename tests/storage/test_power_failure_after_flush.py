"""A power failure does not harm what a flush has made durable."""

from __future__ import annotations

from raftkafka.base.disk import Persist
from tests.storage.log_world import LogWorld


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
