"""A coordinator's write or a marker succeeds only if it was itself committed, whatever else moves the high watermark past its offset."""

from __future__ import annotations

from collections.abc import Callable

import pytest

from raftkafka.base.errors import ErrorCode
from raftkafka.base.ids import NodeId, TopicId
from raftkafka.broker.coordinators.coordinator_log import ReplicaCoordinatorLog
from raftkafka.coordinator.timers import Instant
from raftkafka.metadata.records import PartitionChangeRecord
from raftkafka.replication import values
from raftkafka.replication.markers import MarkerEntry
from raftkafka.simulation.components.replication.world import KEY, Node, Response, World
from tests.coordinator.fake_session import FakeSession
from tests.coordinator.test_runtime import Outcome, Runtime, records


class CoordinatorWorld(World):
    """Three replicas. Broker 1 leads, runs a coordinator on the partition, and is isolated from the other two."""

    def __init__(self) -> None:
        self.is_notified = False
        """Whether the coordinator gets the replica manager's outputs now. Otherwise they wait, in order."""
        super().__init__()
        self.log = ReplicaCoordinatorLog(self[1].manager)
        self.log.topic_id = KEY.topic_id
        self.session = FakeSession()
        self.runtime = Runtime(self.log, commit_timeout_ms=60_000, **self.session.arguments())  # type: ignore[arg-type]
        self.is_notified = True
        self.create_topic()
        self.advance(20)
        self.partition_network((1, 2), (1, 3))

    @property
    def instant(self) -> Instant:
        return Instant(self.now_ms, self.now_ms)

    def process_pending(self, node: Node) -> None:
        super().process_pending(node)
        while self.is_notified and node.node_id == 1 and node.outputs:
            match output := node.outputs.pop(0):
                case values.LeadershipGained():
                    node.manager.watch_high_watermark(output.key)
                    self.runtime.elected(0, output.leader_epoch, self.instant)
                case values.LeadershipLost():
                    self.runtime.resigned(0, self.instant)
                case values.HighWatermarkAdvanced():
                    self.runtime.high_watermark_advanced(0, output.high_watermark, self.instant)
            self.runtime.work()

    def write(self) -> Callable[[], list[bool]]:
        """Appends a coordinator's record. The returned function says for each response whether it was a success."""
        outcome = Outcome()
        self.runtime.shard(0).handle.append(records("mine"), outcome, self.instant)
        return lambda: [error is None for error in outcome.errors]

    def write_marker(self) -> Callable[[], list[bool]]:
        """Like `write`, for a marker in a partition that has no coordinator."""
        self.is_notified = False
        response = Response()
        marker = MarkerEntry(key=KEY, producer_id=7, producer_epoch=1, commits=True, coordinator_epoch=0, has_own_epoch=True)
        self[1].manager.write_markers([marker], timeout_ms=60_000, wall_ms=self.now_ms, now_ms=self.now_ms, done=response)
        return lambda: [response.produced.error_code == ErrorCode.NONE] if response.times else []

    def recover(self) -> None:
        self.heal()
        self.advance(200)


def commit_others_at_broker_2(world: CoordinatorWorld) -> None:
    world.elect(2, isr=(2, 3))
    world.produce(2, "other", "other")
    world.advance(20)


def truncation(world: CoordinatorWorld) -> None:
    commit_others_at_broker_2(world)
    world.recover()


def log_restart(world: CoordinatorWorld) -> None:
    commit_others_at_broker_2(world)
    world[2].manager.delete_records([(KEY, 2)], timeout_ms=100, now_ms=world.now_ms, done=Response())
    world.advance(20)
    world.recover()


def leadership_regained_after_a_truncation(world: CoordinatorWorld) -> None:
    """The log ends where it ended before, so only the loss of the leadership shows that the record is another one."""
    world.elect(2, isr=(2, 3))
    world.produce(2, "other")
    world.recover()
    world.elect(1)
    world.advance(200)


def topic_recreation(world: CoordinatorWorld) -> None:
    key = KEY._replace(topic_id=TopicId(b"n" * 16))
    world.delete_topic(KEY.topic_id)
    world.log.topic_id = key.topic_id
    world.create_topic(key=key)
    world.produce(1, "other", "other", key=key)
    world.recover()
    assert world[1].partition(key).high_watermark == 2


def reassignment_away_and_back(world: CoordinatorWorld) -> None:
    for replicas in ((2, 3), (1, 2, 3)):
        ids = tuple(map(NodeId, replicas))
        world.commit_metadata(PartitionChangeRecord(topic_id=KEY.topic_id, partition=0, leader=NodeId(2), replicas=ids, isr=ids[-2:]))
    world.produce(2, "other", "other")
    world.recover()


def offline_directory(world: CoordinatorWorld) -> None:
    world[1].partition().log.offline_reason = "the disk has failed"
    truncation(world)


LOSSES = [truncation, log_restart, leadership_regained_after_a_truncation, topic_recreation, reassignment_away_and_back, offline_directory]


@pytest.mark.parametrize("write", [CoordinatorWorld.write, CoordinatorWorld.write_marker])
@pytest.mark.parametrize("loss", LOSSES)
def test_lost_write_fails(loss: Callable[[CoordinatorWorld], None], write: Callable[[CoordinatorWorld], Callable[[], list[bool]]]) -> None:
    world = CoordinatorWorld()
    successes = write(world)
    loss(world)
    assert successes() == [False]


@pytest.mark.parametrize("loss", LOSSES)
def test_lost_write_fails_if_a_lapse_ends_before_the_coordinator_learns_of_the_loss(loss: Callable[[CoordinatorWorld], None]) -> None:
    """The replica's high watermark then belongs to other records, so the coordinator must not read it."""
    world = CoordinatorWorld()
    successes = world.write()
    world.session.lapse()
    world.runtime.check_session(world.instant)
    world.is_notified = False
    loss(world)
    world.session.renew()
    world.runtime.check_session(world.instant)
    world.is_notified = True
    world.process_pending(world[1])
    assert successes() == [False]


@pytest.mark.parametrize("write", [CoordinatorWorld.write, CoordinatorWorld.write_marker])
def test_write_survives_a_new_epoch_of_the_same_leader(write: Callable[[CoordinatorWorld], Callable[[], list[bool]]]) -> None:
    world = CoordinatorWorld()
    successes = write(world)
    world.elect(1)
    assert (world[1].partition().leader_epoch, successes()) == (1, [])
    world.recover()
    assert successes() == [True]
    assert world[2].partition().log.log_end_offset == 1
