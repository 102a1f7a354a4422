"""The high watermark, the offsets that clients may see, and the acks settings (KIP-966 part 1)."""

from __future__ import annotations

import pytest

from raftkafka.base.errors import ApiError, ErrorCode
from raftkafka.base.ids import NodeId, PartitionKey, TopicId
from raftkafka.replication.offset_queries import EARLIEST, LATEST, LATEST_TIERED, MAX_TIMESTAMP
from raftkafka.replication.values import ListedOffset
from raftkafka.simulation.components.replication.world import KEY, SETTLE_MS, START_MS, World, batch
from raftkafka.storage.log_manager import STOPPING
from tests.replication.controller_steps import change_isr


def list_offset(world: World, timestamp: int, *, node_id: int = 1, replica_id: int = -1, epoch: int = -1) -> ListedOffset:
    return world[node_id].manager.list_offsets(KEY, timestamp, isolation_level=0, current_leader_epoch=epoch, replica_id=replica_id)


def alone(*, min_insync_replicas: int) -> World:
    """Returns three replicas whose leader is partitioned from both followers. They are still in the ISR."""
    world = World(min_insync_replicas=min_insync_replicas)
    world.create_topic()
    world.produce(1, "a")
    world.advance(SETTLE_MS)
    world.partition_network((1, 2), (1, 3))
    return world


def test_acks_0_and_1_complete_on_the_leaders_append() -> None:
    world = alone(min_insync_replicas=3)
    assert world.produce(1, "b", acks=1).produced.base_offset == 1
    assert world.produce(1, "c", acks=0).produced.base_offset == 2


def test_acks_all_is_rejected_under_min_isr() -> None:
    world = alone(min_insync_replicas=2)
    change_isr(world, 1)
    result = world.produce(1, "b").produced
    assert (result.error_code, result.base_offset) == (ErrorCode.NOT_ENOUGH_REPLICAS, -1)
    assert world[1].values() == ["a"]
    assert world.produce(1, "c", acks=1).produced.error_code == 0


def test_acks_all_is_rejected_when_isr_members_seem_down() -> None:
    """The controllers may be down too. Then the ISR cannot shrink, and a timeout would tell the producer nothing."""
    world = alone(min_insync_replicas=2)
    world[1].manager.unreachable.refused(NodeId(2), world.now_ms)
    waiting = world.produce(1, "b", timeout_ms=300)
    world.advance(10)
    assert waiting.times == 0, "broker 3 may still be alive, which would satisfy min.insync.replicas"
    world[1].manager.unreachable.refused(NodeId(3), world.now_ms)
    rejected = world.produce(1, "c").produced
    assert (rejected.error_code, rejected.base_offset) == (ErrorCode.NOT_ENOUGH_REPLICAS, -1)
    world.advance(400)
    assert waiting.produced.error_code == ErrorCode.NOT_ENOUGH_REPLICAS_AFTER_APPEND
    assert world[1].values() == ["a", "b"]


def test_unreachable_member_counts_again_after_a_fetch() -> None:
    world = alone(min_insync_replicas=2)
    for node_id in (2, 3):
        world[1].manager.unreachable.refused(NodeId(node_id), world.now_ms)
    world.heal()
    world.advance(600)
    assert world.produce(1, "b").times == 0
    world.advance(100)
    assert world[1].partition().high_watermark == 2


def test_high_watermark_is_frozen_under_min_isr() -> None:
    world = alone(min_insync_replicas=2)
    response = world.produce(1, "b")
    change_isr(world, 1)
    world.advance(3_000, step_ms=100)
    assert world[1].partition().high_watermark == 1
    assert response.times == 0
    world.heal()
    world.advance(600)
    assert sorted(world.isr()) == [1, 2, 3]
    assert response.produced.error_code == 0


def test_isr_shrink_after_the_append_gives_not_enough_replicas_after_append() -> None:
    world = alone(min_insync_replicas=2)
    response = world.produce(1, "b", timeout_ms=1_000)
    change_isr(world, 1)
    world.advance(1_100)
    assert response.produced.error_code == ErrorCode.NOT_ENOUGH_REPLICAS_AFTER_APPEND
    assert world[1].values() == ["a", "b"]


def test_acks_all_times_out_when_a_member_does_not_fetch() -> None:
    world = alone(min_insync_replicas=1)
    response = world.produce(1, "b", timeout_ms=300)
    world.advance(400)
    assert response.produced.error_code == ErrorCode.REQUEST_TIMED_OUT


def test_min_isr_is_capped_at_the_replication_factor() -> None:
    world = World(nodes=1, min_insync_replicas=2)
    world.create_topic(1)
    assert world.produce(1, "a").produced.error_code == 0


def test_request_for_two_partitions_completes_when_both_are_committed() -> None:
    world = World()
    other = PartitionKey(KEY.topic_id, 1)
    world.create_topic()
    world.create_topic(1, 2, 3, key=other)
    world.run()
    from raftkafka.replication.values import ProduceEntry
    from raftkafka.simulation.components.replication.world import Response

    response = Response()
    entries = [ProduceEntry(KEY, "events", batch("a")), ProduceEntry(other, "events", batch("b"))]
    world[1].manager.produce(entries, acks=-1, timeout_ms=1_000, wall_ms=world.now_ms, now_ms=world.now_ms, done=response)
    world.process_pending(world[1])
    assert response.times == 0
    world.run()
    assert isinstance(response.value, list) and response.times == 1
    assert [(r.partition, r.error_code, r.base_offset) for r in response.value] == [(0, 0, 0), (1, 0, 0)]


def test_duplicate_of_uncommitted_records_waits_for_them_and_gets_their_offset() -> None:
    world = alone(min_insync_replicas=1)
    first = world.produce(1, records=batch("b", producer_id=7, producer_epoch=0, base_sequence=0))
    again = world.produce(1, records=batch("b", producer_id=7, producer_epoch=0, base_sequence=0))
    assert first.times == again.times == 0
    world.heal()
    world.run()
    assert first.produced.base_offset == again.produced.base_offset == 1
    assert world[1].values() == ["a", "b"]


def test_producer_is_deduplicated_by_the_next_leader() -> None:
    """D16: a new leader's producer state is derived from its log."""
    world = World()
    world.create_topic()
    world.produce(1, records=batch("a", producer_id=7, producer_epoch=0, base_sequence=0))
    world.run()
    world.elect(2)
    again = world.produce(2, records=batch("a", producer_id=7, producer_epoch=0, base_sequence=0))
    world.advance(SETTLE_MS)
    assert again.produced.base_offset == 0
    assert world[2].values() == ["a"]


def test_produce_error_names_the_new_leader() -> None:
    """KIP-951: the error names the leader and its epoch."""
    world = alone(min_insync_replicas=1)
    world.elect(2, isr=(2, 3))
    rejected = world.produce(1, "c").produced
    assert (rejected.error_code, rejected.current_leader) == (ErrorCode.NOT_LEADER_OR_FOLLOWER, (2, 1))


def test_broker_that_is_shutting_down_names_the_new_leader() -> None:
    """A storage error without a leader hint would make librdkafka wait for most of a second."""
    world = alone(min_insync_replicas=1)
    world.elect(2, isr=(2, 3))
    world[1].partition().log.offline_reason = STOPPING
    rejected = world.produce(1, "c").produced
    assert (rejected.error_code, rejected.current_leader) == (ErrorCode.NOT_LEADER_OR_FOLLOWER, (2, 1))
    fetched = world.consume(1, 0, version=17).result
    assert (fetched.error_code, fetched.current_leader) == (ErrorCode.NOT_LEADER_OR_FOLLOWER, (2, 1))


def test_request_keeps_waiting_across_an_epoch_bump() -> None:
    world = alone(min_insync_replicas=1)
    response = world.produce(1, "b")
    world.elect(1)
    assert response.times == 0
    world.heal()
    world.advance(SETTLE_MS)
    assert response.produced.error_code == 0


def test_new_leader_withholds_the_latest_offset_until_it_catches_up() -> None:
    """KIP-207: otherwise the latest offset could be lower than one that the previous leader returned."""
    world = World(nodes=2)
    world.seed(1, (1, "abc"))
    world.seed(2, (1, "abc"))
    world.partition_network((1, 2))
    world.create_topic(1, 2, epoch=2)
    for timestamp in (LATEST, START_MS, MAX_TIMESTAMP):
        with pytest.raises(ApiError) as raised:
            list_offset(world, timestamp)
        assert raised.value.code is ErrorCode.OFFSET_NOT_AVAILABLE
    assert list_offset(world, EARLIEST).offset == 0
    assert list_offset(world, LATEST, replica_id=2).offset == 3
    world.heal()
    world.advance(SETTLE_MS)
    assert list_offset(world, LATEST) == ListedOffset(offset=3, leader_epoch=2)
    assert list_offset(world, START_MS) == ListedOffset(timestamp=START_MS, offset=0, leader_epoch=1)


def test_offsets_above_the_high_watermark_are_not_listed() -> None:
    world = alone(min_insync_replicas=1)
    world.produce(1, "b", acks=1)
    assert list_offset(world, LATEST).offset == 1
    assert list_offset(world, LATEST, replica_id=2).offset == 2
    assert list_offset(world, START_MS + 1_000_000) == ListedOffset()
    assert list_offset(world, LATEST_TIERED) == ListedOffset()


def test_offset_query_of_another_leader_epoch_is_fenced() -> None:
    """KIP-320."""
    world = World()
    world.create_topic(epoch=5)
    for epoch, code in ((4, ErrorCode.FENCED_LEADER_EPOCH), (6, ErrorCode.UNKNOWN_LEADER_EPOCH)):
        with pytest.raises(ApiError) as raised:
            list_offset(world, LATEST, epoch=epoch)
        assert raised.value.code is code
        with pytest.raises(ApiError) as raised:
            world[1].manager.offset_for_leader_epoch(KEY, current_leader_epoch=epoch, epoch=5)
        assert raised.value.code is code
    with pytest.raises(ApiError) as raised:
        list_offset(world, LATEST, node_id=2)
    assert raised.value.code is ErrorCode.NOT_LEADER_OR_FOLLOWER


def test_offset_for_leader_epoch_uses_the_largest_epoch_not_above_it() -> None:
    """KIP-279."""
    world = World(nodes=1)
    world.seed(1, (1, "ab"), (4, "c"))
    world.create_topic(1, epoch=6)
    ends = [world[1].manager.offset_for_leader_epoch(KEY, current_leader_epoch=6, epoch=epoch) for epoch in (0, 1, 3, 4, 6, 7)]
    assert ends == [(0, 0), (1, 2), (1, 2), (4, 3), (6, 3), (-1, -1)]


def test_unknown_topic_id_and_unknown_partition_have_different_errors() -> None:
    world = World()
    world.create_topic()
    other = PartitionKey(TopicId(b"another-topic-id"), 0)
    assert world.produce(1, "a", key=other).produced.error_code == ErrorCode.UNKNOWN_TOPIC_ID
    assert world.produce(1, "a", key=PartitionKey(KEY.topic_id, 9)).produced.error_code == ErrorCode.UNKNOWN_TOPIC_OR_PARTITION


def test_high_watermark_survives_a_restart() -> None:
    world = World(nodes=1)
    world.create_topic(1)
    world.produce(1, "a", "b")
    world.advance(6_000, step_ms=500)
    world.stop(1)
    world.restart(1)
    assert world[1].partition().high_watermark == 2


@pytest.mark.parametrize("is_truncated", [False, True], ids=["the log has lost its end", "an unclean leader has truncated the log"])
def test_former_high_watermark_does_not_commit_new_records_after_a_restart(is_truncated: bool) -> None:
    world = World(nodes=2, min_insync_replicas=2)
    world.seed(1, (1, "abc" if is_truncated else "a"))
    world.seed(2, (1, "a"))
    world[1].logs.checkpoint({KEY: 3})
    world.flush(1)
    world.create_topic(2, 1, isr=(2,), epoch=2)
    world.controller_responds = False
    world.run()
    world.elect(1, isr=(1,))
    world.produce(1, "x", "y", acks=1)
    world.advance(200)
    world.flush(1)
    assert (world[1].partition().high_watermark, world[1].values()) == (1, ["a", "x", "y"])
    world.stop(1)
    world.restart(1)
    assert world[1].partition().high_watermark == 1


def test_coordinator_is_notified_when_its_append_is_committed() -> None:
    from raftkafka.replication.values import HighWatermarkAdvanced

    world = World()
    world.create_topic()
    world.run()
    manager = world[1].manager
    manager.watch_high_watermark(KEY)
    result = manager.append_local(KEY, bytes(batch("a")), wall_ms=world.now_ms, now_ms=world.now_ms)
    world.process_pending(world[1])
    assert result.base_offset == 0
    world[1].outputs.clear()
    world.run()
    assert world[1].outputs == [HighWatermarkAdvanced(KEY, 1)]
    assert len(manager.read_local(KEY, 0, 1 << 20)) == len(batch("a"))
    assert manager.read_local(KEY, 1, 1 << 20) == b""


def test_coordinator_cannot_append_under_min_isr() -> None:
    world = alone(min_insync_replicas=2)
    change_isr(world, 1)
    with pytest.raises(ApiError) as raised:
        world[1].manager.append_local(KEY, bytes(batch("x")), wall_ms=0, now_ms=world.now_ms)
    assert raised.value.code is ErrorCode.NOT_ENOUGH_REPLICAS
