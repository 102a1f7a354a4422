"""A follower stores the batches that release 0.6.0 sends for a hole only if no stopped replica may have the records."""

from __future__ import annotations

from raftkafka.simulation.components.replication.world import SETTLE_MS, World
from raftkafka.storage.damage.holes import PLACEHOLDER_SEQUENCE
from raftkafka.storage.record_batch import build_batch, read_header, with_header


def test_follower_waits_at_a_placeholder_while_another_replica_is_down() -> None:
    world = World()
    world.seed(1, (0, "ab"))
    world.seed(2, (0, "ab"))
    world.stop(3)
    world.fence(3)
    world.create_topic(1, 2, 3, isr=(1,), epoch=1)
    leader_log = world[1].partition().log
    header = read_header(build_batch([], base_offset=2, leader_epoch=1, base_sequence=PLACEHOLDER_SEQUENCE))
    leader_log.append_as_follower(with_header(b"", header._replace(last_offset_delta=0)))
    assert leader_log.log_end_offset == 3
    world.advance(SETTLE_MS)
    assert world[2].partition().log.log_end_offset == 2

    world.fence(3, fenced=False)
    world.advance(2 * SETTLE_MS)
    assert world[2].partition().log.log_end_offset == 3
