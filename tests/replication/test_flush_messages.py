"""With `flush.messages`, a replica acknowledges a record only after flushing it (Apache Kafka: UnifiedLog.append, `flushInterval`)."""

from __future__ import annotations

import attrs
import pytest

from raftkafka.base.errors import ErrorCode
from raftkafka.base.ids import TopicPartition
from raftkafka.config.topic import LogConfig
from raftkafka.metadata.configs import ResourceType
from raftkafka.metadata.records import ConfigRecord
from raftkafka.simulation.components.replication.world import KEY, SETTINGS, SETTLE_MS, TOPIC, World
from tests.replication.controller_steps import change_isr


def durable_world(*, nodes: int = 3, flush_messages: int = 1) -> World:
    world = World(nodes=nodes, log_config=LogConfig(flush_messages=flush_messages))
    world.create_topic(*range(1, nodes + 1))
    world.advance(SETTLE_MS)
    for node_id in world.nodes:
        world.flush(node_id)
    return world


def test_acks_1_waits_for_the_leaders_flush() -> None:
    world = durable_world()
    response = world.produce(1, "a", acks=1)
    world.advance(SETTLE_MS)
    assert response.times == 0
    world.flush(1)
    assert response.produced.error_code == 0


def test_acks_0_waits_for_nothing() -> None:
    assert durable_world().produce(1, "a", acks=0).times == 1


def test_acks_all_waits_for_the_flush_of_every_isr_member() -> None:
    world = durable_world()
    response = world.produce(1, "a")
    for node_id in (2, 1, 3):
        world.advance(SETTLE_MS)
        assert response.times == 0
        assert [world[n].partition().high_watermark for n in (1, 2, 3)] == [0, 0, 0]
        world.flush(node_id)
    world.run()
    assert response.produced.error_code == 0
    assert [world[n].values() for n in (1, 2, 3)] == [["a"]] * 3


def test_follower_without_a_fetch_session_reports_its_flush_before_a_long_poll_ends() -> None:
    settings = attrs.evolve(SETTINGS, max_incremental_fetch_session_cache_slots=0, replica_fetch_wait_max_ms=500)
    world = World(nodes=2, settings=settings, log_config=LogConfig(flush_messages=1))
    world.create_topic(1, 2)
    world.create_topic(1, 2, key=KEY._replace(partition=1))  # The follower keeps fetching this idle partition.
    world.advance(SETTLE_MS)
    response = world.produce(1, "a")
    for node_id in (1, 2):
        world.advance(20)
        world.flush(node_id)
    world.advance(20)
    assert response.produced.error_code == 0


def test_single_replica_commits_after_its_flush() -> None:
    world = durable_world(nodes=1)
    response = world.produce(1, "a")
    world.advance(SETTLE_MS)
    assert (response.times, world[1].partition().high_watermark) == (0, 0)
    world.flush(1)
    assert (response.produced.error_code, world[1].partition().high_watermark) == (0, 1)


def test_high_watermark_does_not_stop_inside_a_batch() -> None:
    world = durable_world(nodes=1, flush_messages=2)
    world.produce(1, "a", "b", "c")
    world.advance(SETTLE_MS)
    assert world[1].partition().high_watermark == 0
    world.flush(1)
    assert world[1].partition().high_watermark == 3


def test_appends_during_a_flush_share_the_next_flush() -> None:
    world = durable_world(nodes=1)
    first = world.produce(1, "a")
    logs = world[1].logs
    logs.tick(world.now_ms, world.now_ms)
    (persist,) = logs.drain()
    others = [world.produce(1, letter) for letter in "bcd"]
    logs.tick(world.now_ms, world.now_ms)
    assert logs.drain() == []
    logs.persisted(persist.token)  # type: ignore[union-attr]
    world.process_pending(world[1])
    assert (first.times, [response.times for response in others]) == (1, [0, 0, 0])
    assert world.flush(1) == 1
    assert [response.produced.error_code for response in others] == [0, 0, 0]


def test_only_appends_that_reach_flush_messages_wait() -> None:
    world = durable_world(nodes=1, flush_messages=3)
    responses = [world.produce(1, letter, acks=1) for letter in "abcd"]
    assert [response.times for response in responses] == [1, 1, 0, 0]
    assert world.flush(1) == 1
    assert [response.times for response in responses] == [1, 1, 1, 1]


def test_restarted_follower_acknowledges_only_after_a_flush() -> None:
    """The writes of a killed process are still in the page cache, and may never have reached the disk."""
    world = durable_world()
    world.produce(1, "a")
    world.run()
    world.stop(3)
    change_isr(world, 1, 2)
    world.restart(3)
    world.advance(SETTLE_MS)
    assert world[1].leader().followers[3].log_end_offset <= 0  # type: ignore[index]
    world.flush(3)
    world.run()
    assert world[1].leader().followers[3].log_end_offset == 1  # type: ignore[index]


def test_new_config_applies_to_existing_records() -> None:
    world = World(nodes=1)
    world.create_topic(1)
    world.produce(1, "a")
    log = world[1].partition().log
    log.configure(LogConfig(flush_messages=1))
    world[1].partition().request_flush_if_needed()
    assert log.recovery_point == 0
    world.flush(1)
    assert log.recovery_point == 1


def test_truncated_follower_flushes_and_resumes_fetching() -> None:
    world = durable_world()
    response = world.produce(1, "a")
    for _ in range(4):
        world.run()
        for node_id in (1, 2, 3):
            world.flush(node_id)
    assert response.times == 1
    world.partition_network((1, 2), (1, 3))
    lost = world.produce(1, "b")
    world.flush(1)
    world.elect(2)
    world.heal()
    for _ in range(10):
        world.advance(SETTLE_MS)
        for node_id in (1, 2, 3):
            world.flush(node_id)
    assert lost.produced.error_code == ErrorCode.NOT_LEADER_OR_FOLLOWER
    after = world.produce(2, "c")
    for _ in range(10):
        world.advance(SETTLE_MS)
        for node_id in (1, 2, 3):
            world.flush(node_id)
    assert after.produced.error_code == 0
    assert [world[n].values() for n in (1, 2, 3)] == [["a", "c"]] * 3


@pytest.mark.parametrize("acks", [1, -1])
def test_request_times_out_if_the_flush_hangs(acks: int) -> None:
    world = durable_world(nodes=1)
    response = world.produce(1, "a", acks=acks, timeout_ms=300)
    world.advance(400)
    assert response.produced.error_code == ErrorCode.REQUEST_TIMED_OUT


def test_removing_the_config_releases_waiting_requests() -> None:
    world = durable_world()
    response = world.produce(1, "a")
    world.advance(SETTLE_MS)
    assert response.times == 0
    for node in world.nodes.values():
        node.log_config = LogConfig()
    world.commit_metadata(ConfigRecord(resource_type=ResourceType.TOPIC, resource_name=TOPIC, name="flush.messages", value=None))
    world.run()
    assert response.produced.error_code == 0


@pytest.mark.parametrize("config", [LogConfig(flush_messages=1), LogConfig(flush_ms=10)])
def test_records_are_flushed_after_a_move_to_another_directory(config: LogConfig) -> None:
    """The copy is synced before it receives the last records. Without a flush, the request would wait until the next append."""
    world = World(nodes=1, log_config=config, log_dirs=("one", "two"))
    world.create_topic(1)
    world.produce(1, "a", acks=1)
    node, source = world[1], world[1].partition().log
    node.logs.move(TopicPartition(TOPIC, 0), "two")
    while not any(move.synced for move in node.logs.moves):
        world.tick(1)
        world.flush(1)
    response = world.produce(1, "b", acks=1)
    for _ in range(5):
        world.tick(20)
        world.flush(1)
    assert node.partition().log is not source
    assert node.partition().log.recovery_point == 2
    assert response.produced.error_code == 0
