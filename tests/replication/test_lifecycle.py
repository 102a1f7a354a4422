"""The replica lifecycle: partition creation, reassignment and deletion, link failures and leader changes."""

from __future__ import annotations

import re

from raftkafka.base.ids import NodeId, PartitionKey, TopicId
from raftkafka.metadata.records import PartitionChangeRecord, PartitionRecord
from raftkafka.replication.values import LeadershipGained, LeadershipLost, OpenLeaderLink
from raftkafka.simulation.components.replication.world import KEY, SETTLE_MS, START_MS, TOPIC, World
from tests.replication.controller_steps import change_isr


def test_deleting_a_topic_removes_all_replicas_and_logs() -> None:
    world = World()
    world.create_topic()
    world.run()
    world.partition_network((1, 2), (1, 3))
    waiting = world.produce(1, "a")
    world.delete_topic()
    assert waiting.produced.error_code == 6  # NOT_LEADER_OR_FOLLOWER
    world.heal()
    world.advance(1_000)
    assert all(world[n].manager.partition(KEY) is None and world[n].logs.get(KEY) is None for n in (1, 2, 3))


def test_recreated_topic_does_not_inherit_old_records() -> None:
    """A topic is identified by its id, even on a broker that was down during both the deletion and the creation."""
    world = World()
    world.create_topic()
    world.produce(1, "old")
    world.run()
    world.stop(3)
    change_isr(world, 1, 2)
    world.delete_topic()
    key = PartitionKey(TopicId(b"another-topic-id"), 0)
    world.create_topic(1, 2, 3, key=key)
    world.produce(1, "new", key=key)
    world.restart(3)
    world.advance(1_000)
    assert [world[n].values(key) for n in (1, 2, 3)] == [["new"]] * 3
    assert world[3].logs.get(KEY) is None


def test_stray_log_is_set_aside_and_never_deleted() -> None:
    """A broker cannot distinguish a topic that was deleted while it was down from one that the metadata has lost."""
    world = World()
    world.create_topic()
    world.produce(1, "the last copy")
    world.run()
    world.stop(3)
    world.delete_topic()
    world.restart(3)
    assert world[3].logs.get(KEY) is None
    world[3].logs.tick(START_MS + 10 * 24 * 3_600_000, 0)
    (name,) = [name for name in world[3].disk.list_dir("data") if name.startswith("events-0")]
    assert re.fullmatch(r"events-0\.[^.]+-stray", name)
    assert b"the last copy" in world[3].disk.read_file(f"data/{name}/{0:020d}.log")
    assert not [name for name in world[1].disk.list_dir("data") if name.endswith("-stray")]


def test_directory_with_another_topic_name_is_no_replica() -> None:
    """It may be a backup of any partition. The replica then counts as missing, although the directory had all that was recorded."""
    world = World()
    world.create_topic()
    world.produce(1, "a")
    world.run()
    world.stop(3)
    world[3].disk.rename("data/events-0", "data/events-1.backup-0")
    world.restart(3)
    assert world[3].partition().log.directory == "data/events-0"
    assert KEY in world[3].logs.verification.incomplete
    assert [name for name in world[3].disk.list_dir("data") if name.endswith("-stray")]


def test_reassignment_removes_the_old_replica_and_fills_the_new_one() -> None:
    world = World(nodes=4)
    world.create_topic(1, 2, 3)
    world.produce(1, "a")
    world.run()
    ids = (NodeId(1), NodeId(2), NodeId(4))
    world.commit_metadata(
        PartitionChangeRecord(topic_id=KEY.topic_id, partition=0, leader=NodeId(1), replicas=ids, isr=(NodeId(1), NodeId(2))),
    )
    world.advance(600)
    assert world[3].manager.partition(KEY) is None
    assert world[4].values() == ["a"]
    assert sorted(world.isr()) == [1, 2, 4]


def test_partition_without_a_leader_is_not_fetched_until_it_has_one() -> None:
    world = World()
    world.create_topic()
    world.produce(1, "a")
    world.run()
    world.stop(1)
    world.elect(-1)
    before = world.fetches
    world.advance(2_000, step_ms=50)
    assert world.fetches == before
    world.elect(3, isr=(2, 3))
    response = world.produce(3, "b")
    world.advance(SETTLE_MS)
    assert response.produced.error_code == 0


def test_leadership_changes_are_reported_to_coordinators() -> None:
    world = World()
    world.create_topic()
    world.elect(2)
    world.elect(2)
    assert world[1].outputs == [LeadershipGained(KEY, TOPIC, 0), LeadershipLost(KEY, TOPIC)]
    assert world[2].outputs == [LeadershipGained(KEY, TOPIC, 1), LeadershipGained(KEY, TOPIC, 2)]
    world.delete_topic()
    assert world[2].outputs[-1] == LeadershipLost(KEY, TOPIC)


def test_metadata_older_than_the_alter_partition_response_is_ignored() -> None:
    world = World()
    world.create_topic()
    world.run()
    world.partition_network((1, 3))
    world.produce(1, "a")
    world.metadata_delayed.add(1)
    world.advance(2_000)
    leader = world[1].leader()
    assert leader.isr == (1, 2)
    world[1].image, delta = world[1].image.apply(
        [
            PartitionRecord(
                topic_id=KEY.topic_id,
                partition=0,
                replicas=(NodeId(1), NodeId(2), NodeId(3)),
                isr=(NodeId(1), NodeId(2), NodeId(3)),
                leader=NodeId(1),
            )
        ],
        99,
        1,
    )
    world[1].manager.apply_metadata(world[1].image, delta, world.now_ms)
    assert leader.isr == (1, 2)


def test_failover_does_not_wait_for_a_long_poll_to_end() -> None:
    """Node 3 has a fetch waiting at node 2 for another partition. When node 2 is elected, node 3 requests the new partition immediately."""
    world = World()
    world.create_topic()
    world.create_topic(2, 3, 1, key=PartitionKey(KEY.topic_id, 1))
    world.advance(100)
    world.stop(1)
    world.elect(2, isr=(2, 3))
    response = world.produce(2, "a")
    world.run()
    assert response.produced.error_code == 0  # no time has passed


def test_follower_retries_until_the_new_leader_learns_of_its_election() -> None:
    world = World()
    world.create_topic()
    world.run()
    world.stop(1)
    world.metadata_delayed.add(2)
    world.elect(2, isr=(2, 3))
    world.run()
    world.advance(15)
    world.metadata_delayed.clear()
    world.publish()
    response = world.produce(2, "a")
    world.advance(25)
    assert response.produced.error_code == 0


def test_follower_reconnects_to_an_unreachable_leader() -> None:
    world = World()
    world.create_topic()
    world.produce(1, "a")
    world.run()
    world.stop(1)
    world.advance(3_000, step_ms=50)
    assert 1 not in world[2].links
    world.restart(1)
    world.advance(1_500)
    response = world.produce(1, "b")
    world.run()
    assert response.produced.error_code == 0


def test_follower_backs_off_if_the_leader_closes_every_connection() -> None:
    world = World()
    world.create_topic()
    world.stop(1)
    manager = world[2].manager
    manager.fetch_failed(NodeId(1), world.now_ms)
    connections = 0
    for _ in range(10_000):
        world.now_ms += 1
        manager.tick(world.now_ms, world.now_ms)
        if any(isinstance(output, OpenLeaderLink) for output in manager.process_pending(world.now_ms)):
            connections += 1
            manager.leader_link_opened(NodeId(1), world.now_ms)
            manager.fetch_failed(NodeId(1), world.now_ms)
    with_longest_backoff = 10_000 // world[2].settings.replica_fetch_backoff_ms
    assert with_longest_backoff <= connections < with_longest_backoff + 10


def test_follower_reconnects_after_a_fetch_timeout() -> None:
    world = World()
    world.create_topic()
    world.advance(100)
    world.partition_network((1, 2))
    link = world[2].links[NodeId(1)]
    world.advance(32_000, step_ms=500)
    assert world[2].links.get(NodeId(1)) != link


def test_follower_opens_a_new_session_if_the_leader_lost_the_old_one() -> None:
    world = World()
    world.create_topic()
    world.advance(100)
    world[1].manager._fetches.sessions._sessions.clear()  # As if another process responded on the same connection.
    world.advance(600)
    response = world.produce(1, "a")
    world.advance(SETTLE_MS)
    assert response.produced.error_code == 0
    assert "fetch-session-rejected" in world[2].kinds()


def test_follower_refetches_records_lost_in_a_power_failure() -> None:
    import random

    world = World(min_insync_replicas=2)
    world.create_topic()
    for letter in "abcdef":
        world.produce(1, letter)
        world.run()
    world.stop(3)
    change_isr(world, 1, 2)
    world.restart(3, power_failure=random.Random(3))
    world.advance(1_000)
    assert world[3].values() == list("abcdef")
    assert sorted(world.isr()) == [1, 2, 3]


def test_idle_partitions_cause_no_extra_fetch_requests() -> None:
    world = World(nodes=2)
    for partition in range(200):
        world.create_topic(1, 2, key=PartitionKey(KEY.topic_id, partition))
    world.run()
    before = world.fetches
    response = world.produce(1, "a", key=PartitionKey(KEY.topic_id, 77))
    world.run()
    assert response.produced.error_code == 0
    assert world.fetches - before == 1
