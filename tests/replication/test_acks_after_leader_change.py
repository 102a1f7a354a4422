"""A former leader responds to its producers only once it knows the outcome of their appends.

A leader move on a healthy cluster must not duplicate the records of a non-idempotent producer, and no leader change may acknowledge
records that were lost.
"""

from __future__ import annotations

import random
from collections import Counter

import pytest

from raftkafka.base.errors import ErrorCode
from raftkafka.base.ids import NodeId
from raftkafka.base.rules import Rule
from raftkafka.config.broker import BrokerSettings
from raftkafka.metadata.records import PartitionChangeRecord
from raftkafka.simulation.components.replication.world import KEY, SETTLE_MS, Node, Response, World, batch
from raftkafka.storage.record_batch import patch_offset_and_epoch
from raftkafka.storage.removal import Reason


def world_with_blocked_fetches(*, nodes: int = 3, settings: BrokerSettings | None = None) -> World:
    """Returns a cluster in which broker 1 leads. Its appends reach brokers 2 and 3, but their fetch requests do not reach it."""
    world = World(nodes=nodes, settings=settings or BrokerSettings(replica_lag_time_max_ms=1_000))
    world.create_topic()
    world.produce(1, "a")
    world.advance(SETTLE_MS)
    world.blocked |= {(2, 1), (3, 1)}
    return world


def reassign(world: World, *replicas: int, leader: int) -> None:
    ids = tuple(NodeId(node_id) for node_id in replicas)
    world.commit_metadata(PartitionChangeRecord(topic_id=KEY.topic_id, partition=0, leader=NodeId(leader), replicas=ids, isr=ids))


def test_former_leader_acknowledges_records_that_the_new_leader_has() -> None:
    world = world_with_blocked_fetches()
    response = world.produce(1, "b")
    world.run()
    world.elect(2)
    assert response.times == 0
    world.heal()
    world.advance(SETTLE_MS)
    assert (response.produced.error_code, response.produced.base_offset) == (0, 1)
    assert [world[n].values() for n in (1, 2, 3)] == [["a", "b"]] * 3


def test_former_leader_rejects_records_after_truncating_them() -> None:
    """KIP-951: the error names the leader and its epoch."""
    world = World()
    world.create_topic()
    world.produce(1, "a")
    world.advance(SETTLE_MS)
    world.partition_network((1, 2), (1, 3))
    response = world.produce(1, "b")
    world.elect(2)
    world.advance(100)
    assert response.times == 0, "the former leader does not know the outcome yet"
    world.heal()
    world.advance(SETTLE_MS)
    assert (response.produced.error_code, response.produced.current_leader) == (ErrorCode.NOT_LEADER_OR_FOLLOWER, (2, 1))
    assert world[1].values() == ["a"]


def test_each_request_gets_the_outcome_of_its_own_records() -> None:
    world = world_with_blocked_fetches()
    kept = world.produce(1, "b")
    world.run()
    world.partition_network((1, 2), (1, 3))
    lost = world.produce(1, "c")
    world.elect(2)
    taken = world.produce(2, "d")  # The same offset that "c" has on the old leader.
    world.heal()
    world.advance(SETTLE_MS)
    assert (kept.produced.error_code, lost.produced.error_code, taken.produced.error_code) == (0, ErrorCode.NOT_LEADER_OR_FOLLOWER, 0)
    assert world[1].values() == ["a", "b", "d"]


class SlowWorld(World):
    """A cluster whose `busy` node receives all messages before it processes pending work."""

    busy = -1

    def process_pending(self, node: Node) -> None:
        if node.node_id == self.busy:
            replicas = node.manager._replicas
            outputs, replicas.outputs = replicas.outputs, []
            for output in outputs:
                self._execute(node, output)
        else:
            super().process_pending(node)


def test_other_records_at_the_same_offset_do_not_acknowledge_truncated_ones() -> None:
    world = SlowWorld()
    world.create_topic()
    world.advance(SETTLE_MS)
    world.partition_network((1, 2), (1, 3))
    lost = world.produce(1, "b")
    world.elect(2)
    world.produce(2, "c")
    world.advance(SETTLE_MS)
    world.busy = 1
    world.heal()
    world.advance(SETTLE_MS)
    assert (world[1].values(), world[1].partition().high_watermark) == (["c"], 1)
    world.busy = -1
    world.process_pending(world[1])
    assert lost.produced.error_code == ErrorCode.NOT_LEADER_OR_FOLLOWER


def test_reelected_leader_completes_its_waiting_requests() -> None:
    world = world_with_blocked_fetches()
    response = world.produce(1, "b")
    for leader in (2, 3, 1):
        world.elect(leader)
    assert response.times == 0
    world.heal()
    world.advance(SETTLE_MS)
    assert response.produced.error_code == 0
    assert [world[n].values() for n in (1, 2, 3)] == [["a", "b"]] * 3


def test_request_survives_several_leader_changes() -> None:
    world = world_with_blocked_fetches()
    response = world.produce(1, "b")
    world.run()
    world.elect(2)
    world.elect(3)
    world.elect(-1)
    world.advance(SETTLE_MS)
    world.elect(3)
    world.heal()
    world.advance(SETTLE_MS)
    assert response.produced.error_code == 0
    assert world[3].values() == ["a", "b"]


def response_after_deletion_at_new_leader(*, pending: int, deleted: int, settings: BrokerSettings | None = None) -> Response:
    """Broker 1 is isolated with a batch of `pending` records. Broker 2 then commits and deletes `deleted` records at the same offsets."""
    world = World(settings=settings or BrokerSettings())
    world.create_topic()
    world.advance(SETTLE_MS)
    world.partition_network((1, 2), (1, 3))
    response = world.produce(1, *["lost"] * pending)
    world.elect(2, isr=(2, 3))
    world.produce(2, *["other"] * deleted)
    world.advance(SETTLE_MS)
    world[2].manager.delete_records([(KEY, deleted)], timeout_ms=100, now_ms=world.now_ms, done=Response())
    world.advance(SETTLE_MS)
    assert response.times == 0
    world.heal()
    world.advance(600)
    assert world[1].partition().high_watermark == deleted
    return response


@pytest.mark.parametrize(("pending", "deleted"), [(1, 5), (3, 3), (5, 2)])
def test_log_restart_does_not_acknowledge_records_that_no_other_replica_had(pending: int, deleted: int) -> None:
    response = response_after_deletion_at_new_leader(pending=pending, deleted=deleted)
    assert response.produced.error_code == ErrorCode.NOT_LEADER_OR_FOLLOWER


def test_keeping_waiters_through_a_log_restart_acknowledges_lost_records() -> None:
    broken = BrokerSettings(disabled_rules=frozenset({Rule.FAIL_ACKS_ON_LOG_RESTART}))
    assert response_after_deletion_at_new_leader(pending=1, deleted=5, settings=broken).produced.error_code == 0


def test_gap_at_the_start_of_the_leaders_log_does_not_acknowledge_records() -> None:
    """The log of broker 2 starts at offset 1, but compaction has left no batch, and so no leader epoch, below offset 5."""
    world = World()
    world.create_topic()
    world.produce(1, "a")
    world.advance(SETTLE_MS)
    world.partition_network((1, 2), (1, 3))
    lost = world.produce(1, "b")
    world.elect(3, isr=(2, 3))
    compacted = batch("z")
    patch_offset_and_epoch(compacted, 0, base_offset=5, leader_epoch=1)
    log = world[2].partition().log
    log.truncate_fully_and_start_at(1, Reason.RETENTION)
    log.advance_log_start(1)
    log.append_as_follower(compacted)
    world.elect(2, isr=(2,))
    world[2].partition().high_watermark = 6
    world.heal()
    world.advance(600)
    assert lost.produced.error_code == ErrorCode.NOT_LEADER_OR_FOLLOWER
    assert world[1].values() == ["z"]


def test_request_on_a_former_leader_times_out() -> None:
    world = world_with_blocked_fetches()
    response = world.produce(1, "b", timeout_ms=300)
    world.elect(2)
    world.advance(400)
    assert response.produced.error_code == ErrorCode.REQUEST_TIMED_OUT
    world.heal()
    world.advance(SETTLE_MS)
    assert response.times == 1
    assert not world[1].partition().acks


def test_deleting_the_partition_fails_waiting_requests() -> None:
    world = world_with_blocked_fetches()
    response = world.produce(1, "b")
    world.elect(2)
    world.delete_topic()
    assert response.produced.error_code == ErrorCode.NOT_LEADER_OR_FOLLOWER
    assert world[1].manager.partition(KEY) is None


def test_removed_leader_replica_stays_until_its_requests_complete() -> None:
    """This is the last step of a reassignment in which the leader is not among the remaining replicas."""
    world = world_with_blocked_fetches(nodes=4)
    kept = world.produce(1, "b")
    world.run()
    reassign(world, 2, 3, leader=2)
    assert kept.times == 0
    assert world[1].manager.partition(KEY) is not None
    world.heal()
    world.advance(SETTLE_MS)
    assert kept.produced.error_code == 0
    assert world[1].manager.partition(KEY) is None
    assert world[1].logs.get(KEY) is None
    assert set(world[2].leader().followers) == {3}, "the new leader does not track the removed replica"


def test_removed_replica_learns_of_truncation_from_a_later_leader() -> None:
    world = World()
    world.create_topic()
    world.advance(SETTLE_MS)
    world.partition_network((1, 2), (1, 3))
    lost = world.produce(1, "b")
    reassign(world, 2, 3, leader=2)
    world.elect(3)
    world.heal()
    world.advance(SETTLE_MS)
    assert (lost.produced.error_code, lost.produced.current_leader) == (ErrorCode.NOT_LEADER_OR_FOLLOWER, (3, 2))
    assert world[1].manager.partition(KEY) is None


def test_removed_replica_is_deleted_when_its_requests_time_out() -> None:
    world = world_with_blocked_fetches()
    response = world.produce(1, "b", timeout_ms=300)
    reassign(world, 2, 3, leader=2)
    world.advance(400)
    assert response.produced.error_code == ErrorCode.REQUEST_TIMED_OUT
    assert world[1].manager.partition(KEY) is None


def test_removed_and_readded_replica_rejoins_the_isr() -> None:
    world = world_with_blocked_fetches()
    response = world.produce(1, "b")
    world.run()
    reassign(world, 2, 3, leader=2)
    world.commit_metadata(PartitionChangeRecord(topic_id=KEY.topic_id, partition=0, replicas=(NodeId(2), NodeId(3), NodeId(1))))
    world.heal()
    world.advance(600)
    assert response.produced.error_code == 0
    assert sorted(world.isr()) == [1, 2, 3]


def test_disk_failure_on_a_former_leader_rejects_its_requests() -> None:
    world = world_with_blocked_fetches()
    response = world.produce(1, "b")
    world[1].partition().log.offline_reason = "the disk is gone"
    world.elect(2)
    assert response.produced.error_code == ErrorCode.NOT_LEADER_OR_FOLLOWER


def test_idempotent_retry_gets_the_original_offset() -> None:
    world = world_with_blocked_fetches()
    records = batch("b", producer_id=7, producer_epoch=0, base_sequence=0)
    first = world.produce(1, records=bytearray(records))
    world.run()
    world.elect(2)
    again = world.produce(2, records=bytearray(records))
    world.heal()
    world.advance(SETTLE_MS)
    assert first.produced.base_offset == again.produced.base_offset == 1


def duplicates_after_leader_changes(seed: int, *, settings: BrokerSettings, pause: int) -> Counter[str]:
    """Runs non-idempotent producers while the leader changes, and returns the duplicated values.

    The leader changes every `pause` steps, if its followers have fetched from it by then. Otherwise a follower could become the leader with
    records that the former leader has already truncated and rejected.
    """
    rng = random.Random(seed)
    world = World(settings=settings)
    world.create_topic()
    world.advance(SETTLE_MS)
    leader, sent = 1, 0
    waiting: dict[str, Response] = {}
    for step in range(5_000):
        if step > 1_200 and not waiting:
            break
        has_settled = all(each.log_end_offset >= 0 for each in world[leader].leader().followers.values())
        if step % pause == pause - 1 and step < 1_200 and has_settled:
            leader = rng.choice([n for n in (1, 2, 3) if n != leader])
            world.elect(leader)
        if rng.random() < 0.3 and step < 1_200:
            waiting[f"r{sent}"] = world.produce(leader, f"r{sent}")
            sent += 1
        if not world.deliver_any(rng):
            world.advance(5)
        for value, response in list(waiting.items()):
            if response.times:
                del waiting[value]
                if response.produced.error_code:
                    waiting[value] = world.produce(leader, value)
    assert not waiting
    world.advance(1_000)
    found = Counter(world[leader].values())
    assert len(found) == sent, "records are missing"
    return Counter({value: count for value, count in found.items() if count > 1})


@pytest.mark.slow
@pytest.mark.parametrize("pause", [6, 10, 60])
@pytest.mark.parametrize("seed", range(3))
def test_leader_changes_do_not_duplicate_non_idempotent_records(seed: int, pause: int) -> None:
    assert not duplicates_after_leader_changes(seed, settings=BrokerSettings(), pause=pause)


def test_rejecting_on_leader_change_duplicates_records() -> None:
    broken = BrokerSettings(disabled_rules=frozenset({Rule.RESOLVE_ACKS_AS_FOLLOWER}))
    assert any(duplicates_after_leader_changes(seed, settings=broken, pause=60) for seed in range(3))


def test_fetch_of_a_leaving_replica_does_not_count_after_it_is_readded() -> None:
    """The former leader has not heard that it was added again, so it deletes its log as soon as its producers have their responses."""
    world = world_with_blocked_fetches()
    world.produce(1, "b")
    world.run()
    reassign(world, 2, 3, leader=2)
    apply = world.apply
    world.apply = lambda node: None if node is world[1] else apply(node)
    world.commit_metadata(PartitionChangeRecord(topic_id=KEY.topic_id, partition=0, replicas=(NodeId(2), NodeId(3), NodeId(1))))
    world.heal()
    world.advance(600)
    assert world[1].logs.get(KEY) is None
    assert 1 not in world.isr()


def test_former_leader_with_an_unverifiable_tail_does_not_join_the_isr() -> None:
    """Broker 2 has deleted the records that would show the divergence. If broker 1 joined, its election would commit the lost batches."""
    world = World()
    world.create_topic()
    world.advance(SETTLE_MS)
    world.partition_network((1, 2), (1, 3))
    lost = [world.produce(1, "lost") for _ in range(5)]
    world.elect(2, isr=(2, 3))
    world.produce(2, *["other"] * 3)
    world.advance(SETTLE_MS)
    world[2].manager.delete_records([(KEY, 3)], timeout_ms=100, now_ms=world.now_ms, done=Response())
    world.advance(SETTLE_MS)
    world.heal()
    while 1 not in world.isr():
        if not world.deliver():
            world.tick(10)
    world.elect(1)
    world.advance(600)
    assert [response.produced.error_code for response in lost] == [ErrorCode.NOT_LEADER_OR_FOLLOWER] * 5
    assert world[1].values() == []
