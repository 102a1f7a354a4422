"""A disk that was not in `log.dirs` returns with an earlier log of a partition."""

from __future__ import annotations

from raftkafka.base.ids import NodeId
from raftkafka.metadata.records import PartitionChangeRecord
from raftkafka.simulation.components.replication.world import KEY, SETTLE_MS, World


def test_replica_that_was_added_meanwhile_keeps_its_log_after_a_kill() -> None:
    world = World(nodes=2, log_dirs=("a", "b"))
    world.create_topic(1, 2)
    world.produce(1, "old")
    world.advance(SETTLE_MS)
    node = world[2]
    remaining = "b" if node.partition().log.directory.startswith("a") else "a"

    def restart(*log_dirs: str) -> None:
        node.log_dirs = log_dirs
        world.restart(2)

    def reassign(*replicas: int, adding: tuple[NodeId, ...] = ()) -> None:
        world.commit_metadata(
            PartitionChangeRecord(topic_id=KEY.topic_id, partition=KEY.partition, replicas=replicas, isr=(1,), adding_replicas=adding)
        )

    world.stop(2)
    reassign(1)
    restart(remaining)
    reassign(1, 2, adding=(NodeId(2),))
    world.produce(1, "new")
    world.advance(SETTLE_MS)
    assert node.values() == ["old", "new"]

    world.stop(2)
    restart("a", "b")
    assert node.values() == ["old", "new"]
