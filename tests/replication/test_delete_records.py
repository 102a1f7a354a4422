"""DeleteRecords (KIP-107): the leader advances its log start offset immediately, and the response waits for the live replicas."""

from __future__ import annotations

import attrs
import pytest

from raftkafka.base.errors import ErrorCode
from raftkafka.config.topic import LogConfig
from raftkafka.replication.delete_records import TO_HIGH_WATERMARK, DeletedRecords
from raftkafka.simulation.components.replication.world import KEY, Response, World
from tests.replication.controller_steps import change_isr


@pytest.fixture
def world() -> World:
    """Three replicas that have five records."""
    world = World()
    world.create_topic(1, 2, 3)
    world.run()
    world.produce(1, "a", "b", "c", "d", "e")
    world.run()
    world.advance(200)
    return world


def delete(world: World, offset: int, *, timeout_ms: int = 500, node_id: int = 1) -> Response:
    response = Response()
    world[node_id].manager.delete_records([(KEY, offset)], timeout_ms=timeout_ms, now_ms=world.now_ms, done=response)
    world.process_pending(world[node_id])
    return response


def log_starts(world: World) -> list[int]:
    return [world[node_id].partition().log.log_start_offset for node_id in (1, 2, 3)]


def test_response_waits_for_every_replica(world: World) -> None:
    response = delete(world, 3)
    assert world[1].partition().log.log_start_offset == 3
    assert response.times == 0
    world.run()
    assert log_starts(world) == [3, 3, 3]
    assert response.value == [DeletedRecords(low_watermark=3)]


def test_minus_one_deletes_up_to_the_high_watermark(world: World) -> None:
    response = delete(world, TO_HIGH_WATERMARK)
    world.run()
    assert log_starts(world) == [5, 5, 5]
    assert response.value == [DeletedRecords(low_watermark=5)]


def test_offset_below_the_log_start_is_a_no_op(world: World) -> None:
    delete(world, 3)
    world.run()
    response = delete(world, 1)
    assert response.value == [DeletedRecords(low_watermark=3)]


@pytest.mark.parametrize("offset", [6, -2])
def test_offset_outside_the_committed_range_is_rejected(world: World, offset: int) -> None:
    response = delete(world, offset)
    assert response.value == [DeletedRecords(error_code=ErrorCode.OFFSET_OUT_OF_RANGE)]
    assert log_starts(world) == [0, 0, 0]


@pytest.mark.parametrize(
    ("policy", "code"),
    [(("compact",), ErrorCode.POLICY_VIOLATION), (("compact", "delete"), ErrorCode.NONE)],
)
def test_compact_only_topic_rejects_deletion(world: World, policy: tuple[str, ...], code: ErrorCode) -> None:
    world[1].partition().log.configure(attrs.evolve(LogConfig(), cleanup_policy=policy))
    response = delete(world, 3)
    world.run()
    assert isinstance(response.value, list)
    assert response.value[0].error_code == code


def test_follower_rejects_deletion(world: World) -> None:
    assert delete(world, 3, node_id=2).value == [DeletedRecords(error_code=ErrorCode.NOT_LEADER_OR_FOLLOWER)]


def test_unreachable_replica_causes_a_timeout(world: World) -> None:
    world.partition_network((1, 3))
    response = delete(world, 3, timeout_ms=300)
    world.advance(250)
    assert response.times == 0
    world.advance(100)
    assert response.value == [DeletedRecords(low_watermark=0, error_code=ErrorCode.REQUEST_TIMED_OUT)]
    assert log_starts(world) == [3, 3, 0]
    world.heal()
    world.advance(1_000)
    assert log_starts(world) == [3, 3, 3]


def test_fenced_replica_is_not_waited_for(world: World) -> None:
    world.partition_network((1, 3))
    response = delete(world, 3, timeout_ms=60_000)
    world.run()
    assert response.times == 0
    world.fence(3)
    assert response.value == [DeletedRecords(low_watermark=3)]


def test_leader_change_fails_the_request(world: World) -> None:
    world.partition_network((1, 3))
    response = delete(world, 3, timeout_ms=60_000)
    world.run()
    world.elect(2)
    assert isinstance(response.value, list)
    assert response.value[0].error_code == ErrorCode.NOT_LEADER_OR_FOLLOWER


@pytest.mark.parametrize("expires_first", [True, False], ids=["new request", "waiting request"])
def test_leader_with_an_expired_session_reports_no_success(world: World, expires_first: bool) -> None:
    """Its metadata may be outdated, so a follower that it believes to be fenced may be the new leader."""
    manager = world[1].manager
    manager.session_expired = lambda now_ms: expires_first
    manager.check_session(world.now_ms)
    response = delete(world, 3)
    manager.session_expired = lambda now_ms: True
    manager.check_session(world.now_ms)
    assert [result.error_code for result in response.value] == [ErrorCode.NOT_LEADER_OR_FOLLOWER]
    assert log_starts(world) == [0 if expires_first else 3, 0, 0]


def test_follower_with_the_whole_log_learns_a_missed_deletion_without_a_delay(world: World) -> None:
    """Its first fetch adds it to the ISR, so it may lead soon. The leader could hold that fetch, because the session exists already."""
    world.create_topic(2, 3, key=KEY._replace(partition=1))
    world.stop(3)
    world.fence(3)
    change_isr(world, 1, 2)
    delete(world, 3)
    world.run()
    world.partition_network((1, 3))
    world.restart(3)
    world.run()
    world.elect(2)
    world.run()
    assert log_starts(world) == [3, 3, 3]


def test_restarted_replica_learns_the_log_start_from_the_new_leader(world: World) -> None:
    world.stop(3)
    world.fence(3)
    change_isr(world, 1, 2)
    response = delete(world, 3)
    world.run()
    assert response.value == [DeletedRecords(low_watermark=3)]
    world.elect(2)
    world.run()
    world.restart(3)
    world.advance(2_000)
    assert log_starts(world) == [3, 3, 3]


def test_each_request_completes_independently(world: World) -> None:
    world.partition_network((1, 3))
    first = delete(world, 2, timeout_ms=300)
    second = delete(world, 4, timeout_ms=60_000)
    world.advance(400)
    assert first.times == 1 and second.times == 0
    world.heal()
    world.advance(600)
    assert second.value == [DeletedRecords(low_watermark=4)]


def test_follower_drops_an_unverifiable_tail() -> None:
    """Otherwise the epoch 3 records that only replica 3 has would stay below its log start offset, along with their producer state."""
    world = World()
    for node_id in (1, 2):
        world.seed(node_id, (1, "ab"), (4, "ef"))
    world.seed(3, (1, "ab"), (3, "cd"))
    world.partition_network((1, 3))
    world.create_topic(1, 2, 3, isr=(1, 2), epoch=4)
    world.run()
    delete(world, 4)
    world.run()
    assert log_starts(world)[:2] == [4, 4]
    world.heal()
    world.advance(200)
    log = world[3].partition().log
    assert (log.log_start_offset, log.log_end_offset) == (4, 4)
    assert [segment.base_offset for segment in log.segments] == [4]


def test_follower_keeps_committed_segments_until_retention() -> None:
    world = World()
    world.create_topic(1, 2, 3)
    world.produce(1, "a", "b")
    world.run()
    world.advance(200)
    world.stop(3)
    delete(world, 2)
    world.run()
    world.elect(2)
    world.run()
    world.restart(3)
    world.advance(500)
    assert [segment.base_offset for segment in world[2].partition().log.segments] == [0]
    assert log_starts(world) == [2, 2, 2]


@pytest.mark.parametrize("offset", [3, 4])
def test_empty_follower_joins_when_the_log_starts_inside_a_batch(offset: int) -> None:
    """The follower stores the whole batch, like the other replicas, and has the same log start offset."""
    world = World()
    world.partition_network((1, 3), (2, 3))
    world.create_topic(1, 2, 3, isr=(1, 2))
    world.produce(1, "a", "b")
    world.produce(1, "c", "d", "e")
    world.run()
    world.advance(200)
    delete(world, offset)
    world.heal()
    world.advance(2_000)
    assert log_starts(world) == [offset] * 3
    assert set(world.isr()) == {1, 2, 3}
    log = world[3].partition().log
    assert log.first_batch_offset() == 2
    assert world[3].values() == world[1].values()


def test_follower_whose_committed_records_diverge_keeps_none_before_the_later_start_of_the_leader() -> None:
    """An unclean election has given up some of the follower's records, and the leader has lost those that would show which."""
    world = World()
    world.seed(1, (1, "abcdef"))
    world.seed(2, (2, "wxyz"), start_offset=4)
    world.partition_network((1, 2))
    world.create_topic(2, 1, isr=(2,), epoch=2)
    world[1].partition().high_watermark = 6
    world[2].partition().log.deleted_end_offset = 0
    world.heal()
    world.advance(1_000)
    assert world[1].values() == list("wxyz")
    assert world[1].disk.exists(f"{world[1].partition().log.directory}.1-stray")


@pytest.mark.parametrize("earlier_end_offset", [-1, 8])
def test_follower_that_has_lost_its_end_keeps_no_records_before_the_later_start_of_the_leader(earlier_end_offset: int) -> None:
    """Its files may be a backup with an uncommitted tail. Its stored high watermark then belongs to other files."""
    world = World()
    world.seed(1, (1, "ab??"))
    world.seed(2, (2, "efgh"), start_offset=4)
    world.partition_network((1, 2))
    world.create_topic(2, 1, isr=(2,), epoch=2)
    world[1].partition().high_watermark = 4
    world[1].partition().log.damage.expected_end_offset = 8
    world[2].partition().leader.followers[1].log_end_offset = earlier_end_offset  # A restart of a follower begins no leader epoch.
    world[2].partition().log.deleted_end_offset = 0
    world.heal()
    world.advance(1_000)
    assert world[1].values() == list("efgh")
    assert world[1].disk.exists(f"{world[1].partition().log.directory}.1-stray")


@pytest.mark.parametrize("is_in_sync", [False, True])
def test_follower_that_ends_at_the_later_start_of_the_leader_serves_its_records_only_if_it_is_in_sync(is_in_sync: bool) -> None:
    """The leader can compare none of those records. An unclean election may have given them up while the follower was out of sync."""
    world = World()
    world.seed(1, (1, "abcd"))
    world.seed(2, (2, "wxyz"), start_offset=4)
    world.partition_network((1, 2))
    world.create_topic(2, 1, isr=(2, 1) if is_in_sync else (2,), epoch=2)
    world[1].partition().high_watermark = 4
    world[2].partition().log.deleted_end_offset = 0
    world.heal()
    world.advance(1_000)
    assert world[1].values() == list("abcdwxyz" if is_in_sync else "wxyz")
    assert world[1].disk.exists(f"{world[1].partition().log.directory}.1-stray") is not is_in_sync


@pytest.mark.parametrize("deleted_end_offset", [1, 2])
def test_follower_keeps_no_deleted_batch_of_an_epoch_that_its_leader_lacks(deleted_end_offset: int) -> None:
    """After an unclean election, the leader's next batch has an older epoch. A recovery would take that order for corruption."""
    world = World()
    world.seed(1, (2, "ab"))
    world.seed(2, (1, "wxyz"))
    world.partition_network((1, 2))
    world.create_topic(2, 1, isr=(2,), epoch=3)
    log = world[1].partition().log
    world[1].partition().high_watermark = deleted_end_offset
    log.advance_log_start(deleted_end_offset)
    world.heal()
    world.advance(1_000)
    assert log.log_end_offset == 4
    assert {header.partition_leader_epoch for segment in log.segments for _, header in segment.walk()} == {1}


def test_follower_that_has_missed_a_leader_change_keeps_its_restored_segments() -> None:
    """Its leader has adopted a later start from the leader in between, which is no new deletion."""
    world = World()
    for node_id in (1, 2, 3):
        world.seed(node_id, (0, "abcdef"))
    world.create_topic(1, 2, 3)
    world.advance(1_000)
    world[3].partition().log.damage.is_restored = True
    world.metadata_delayed.add(3)
    world.elect(2, isr=(1, 2))
    world[2].partition().log.advance_log_start(4)
    world.advance(1_000)
    world.elect(1, isr=(1, 2))
    world.records_per_image = 10
    world.metadata_delayed.clear()
    world.publish()
    world.advance(1_000)
    assert (world[1].values(), world[3].values()) == (list("ef"), list("abcdef"))
