"""Registration, heartbeats, fencing, controlled shutdown (KIP-631, KIP-841)."""

from __future__ import annotations

import attrs
import pytest

from raftkafka.base.errors import ErrorCode
from raftkafka.base.ids import NodeId
from raftkafka.config.broker import BrokerSettings
from raftkafka.controller.cluster_control import SHUTDOWN_WAIT_MS
from raftkafka.metadata.control_messages import AllocateProducerIds, RegisterBroker
from raftkafka.metadata.records import BrokerRegistrationChangeRecord, PartitionChangeRecord, decode_batch
from raftkafka.protocol.messages.unregister_broker import UnregisterBrokerRequest
from tests.controller.world import CLUSTER_ID, World

SESSION_MS = BrokerSettings().broker_session_timeout_ms


@pytest.fixture
def world() -> World:
    return World(min_insync_replicas=1).join(1, 2, 3)


def test_broker_epoch_is_the_offset_of_the_registration() -> None:
    world = World()
    reply = world.register(1)
    assert reply.broker_epoch == world.image.offset == world.epoch(1)
    assert world.image.brokers[NodeId(1)].fenced


def test_broker_stays_fenced_until_it_has_applied_its_own_registration() -> None:
    world = World()
    epoch = world.register(1).broker_epoch
    reply = world.heartbeat(1, applied=epoch - 1)
    assert (reply.is_fenced, reply.is_caught_up) == (True, False)
    reply = world.heartbeat(1, applied=epoch)
    assert (reply.is_fenced, reply.is_caught_up) == (False, True)


def test_fencing_and_unfencing_keep_the_broker_epoch(world: World) -> None:
    epoch = world.epoch(2)
    world.kill(2)
    assert world.image.brokers[NodeId(2)].fenced
    world.heartbeat(2)
    assert (world.image.brokers[NodeId(2)].fenced, world.epoch(2)) == (False, epoch)


@pytest.mark.parametrize("claimed", ["current", "previous", "zero", "later", "unknown"])
def test_only_the_last_broker_epoch_counts_as_a_clean_restart(world: World, claimed: str) -> None:
    """A marker with any other epoch was left by an earlier process, and says nothing about the records written since (KIP-966)."""
    previous = world.epoch(1)
    world.kill(1)
    world.join(1)
    current = world.epoch(1)
    world.create("t", [[1, 2]], configs={"min.insync.replicas": "2"})
    world.kill(1)
    assert world.partition("t").elr == (1,)
    epochs = {"current": current, "previous": previous, "zero": 0, "later": current + 1, "unknown": -1}
    assert world.register(1, previous_epoch=epochs[claimed]).error == ErrorCode.NONE
    assert world.partition("t").elr == ((1,) if claimed == "current" else ())


def test_duplicate_registration_is_rejected_while_session_is_valid(world: World) -> None:
    assert world.register(2).error == ErrorCode.DUPLICATE_BROKER_REGISTRATION
    world.now_ms += SESSION_MS - 1
    assert world.register(2).error == ErrorCode.DUPLICATE_BROKER_REGISTRATION


def test_new_process_may_register_once_the_connection_of_the_old_one_has_closed(world: World) -> None:
    world.create("t", [[2, 1]])
    old_epoch = world.epoch(2)
    world.controller.broker_disconnected(NodeId(2), world.now_ms)
    assert world.register(2).broker_epoch > old_epoch
    assert (world.partition("t").leader, world.partition("t").isr) == (1, (1,))
    assert world.heartbeat(2, epoch=old_epoch).error == ErrorCode.STALE_BROKER_EPOCH


def test_heartbeat_after_disconnect_restores_the_session(world: World) -> None:
    world.controller.broker_disconnected(NodeId(2), world.now_ms)
    world.heartbeat(2)
    assert world.register(2).error == ErrorCode.DUPLICATE_BROKER_REGISTRATION


def test_new_process_may_register_immediately_after_controller_failover(world: World) -> None:
    """After a full cluster restart, brokers do not have to wait for the sessions that the new controller assumed."""
    world.controller.lost_leadership(world.now_ms)
    world.controller.gained_leadership(2, world.image, world.now_ms)
    assert world.register(2).error == ErrorCode.NONE


def test_repeated_registration_of_the_same_process_keeps_its_epoch() -> None:
    world = World()
    first = world.register(1, incarnation=b"i" * 16)
    world.heartbeat(1)
    again = world.register(1, incarnation=b"i" * 16)
    assert again.broker_epoch == first.broker_epoch
    assert not world.image.brokers[NodeId(1)].fenced


def test_registration_with_another_cluster_id_is_rejected(world: World) -> None:
    request = RegisterBroker(node_id=NodeId(4), cluster_id="other", incarnation_id=b"x" * 16, listeners=())
    assert world.call(request).error == ErrorCode.INCONSISTENT_CLUSTER_ID


def test_registration_with_another_brokers_directory_is_rejected(world: World) -> None:
    request = RegisterBroker(node_id=NodeId(4), cluster_id=CLUSTER_ID, incarnation_id=b"x" * 16, listeners=(), directories=(b"d" * 16,))  # type: ignore[arg-type]
    assert world.call(request).error == ErrorCode.NONE
    assert world.call(attrs.evolve(request, node_id=NodeId(5))).error == ErrorCode.INVALID_REGISTRATION


def test_heartbeat_from_unregistered_broker_is_rejected(world: World) -> None:
    world.kill(3)
    world.call(UnregisterBrokerRequest(broker_id=3))
    assert world.heartbeat(3, epoch=5).error == ErrorCode.BROKER_ID_NOT_REGISTERED


def test_broker_is_fenced_when_its_session_expires(world: World) -> None:
    world.create("t")
    world.now_ms += 100
    for node in (2, 3):
        world.heartbeat(node)
    world.now_ms += SESSION_MS - 101
    world.controller.tick(world.now_ms)
    assert world.controller.next_deadline_ms() == world.now_ms + 1
    world.now_ms += 1
    world.controller.tick(world.now_ms)
    world.commit()
    assert world.image.brokers[NodeId(1)].fenced
    assert world.partition("t").leader == 2


def test_controller_pause_does_not_expire_sessions(world: World) -> None:
    world.now_ms += 60_000
    world.controller.stalled(60_000, world.now_ms)
    world.controller.tick(world.now_ms)
    world.commit()
    assert not any(broker.fenced for broker in world.image.brokers.values())
    world.now_ms += SESSION_MS
    world.controller.tick(world.now_ms)
    world.commit()
    assert all(broker.fenced for broker in world.image.brokers.values())


def test_loss_of_a_broker_moves_all_its_leaders_in_one_entry(world: World) -> None:
    world.create("t", [[1, 2, 3]] * 20)
    before = len(world.log.entries)
    world.lose(1)
    (entry,) = world.log.entries[before:]
    records = decode_batch(entry)
    assert sum(isinstance(record, PartitionChangeRecord) for record in records) == 20
    assert [record.fenced for record in records if isinstance(record, BrokerRegistrationChangeRecord)] == [True]
    world.commit()
    assert all(world.partition("t", index).leader == 2 for index in range(20))


def test_fenced_broker_is_not_fenced_again(world: World) -> None:
    world.kill(1)
    before = len(world.log.entries)
    world.kill(1)
    assert len(world.log.entries) == before


def test_unfenced_broker_becomes_leader_of_offline_partitions(world: World) -> None:
    world.create("t", [[1], [2]])
    world.kill(1)
    assert world.partition("t", 0).leader == -1
    world.heartbeat(1)
    assert (world.partition("t", 0).leader, world.partition("t", 0).isr) == (1, (1,))


def test_controlled_shutdown_moves_leaders_and_waits_until_all_live_brokers_know(world: World) -> None:
    world.create("t", [[1, 2, 3], [2, 3, 1]])
    replies = world.start(world.heartbeat_request(1, want_shutdown=True))
    world.commit()
    assert world.partition("t", 0).leader == 2
    assert world.partition("t", 1).isr == (2, 3)
    world.apply_everywhere(but=[1, 3])
    assert replies == []
    world.apply_everywhere(but=[1])
    assert [reply.should_shutdown for reply in replies] == [True]
    world.commit()
    assert world.image.brokers[NodeId(1)].fenced


def test_shutdown_heartbeat_gets_a_timely_response_when_brokers_lag() -> None:
    world = World(broker_session_timeout_ms=3 * SHUTDOWN_WAIT_MS).join(1, 2, 3)  # No session may expire during the wait.
    replies = world.start(world.heartbeat_request(1, want_shutdown=True))
    world.commit()
    world.now_ms = world.controller.next_deadline_ms()
    world.controller.tick(world.now_ms)
    assert [(reply.should_shutdown, reply.is_fenced) for reply in replies] == [(False, False)]
    replies = world.start(world.heartbeat_request(1, want_shutdown=True))
    world.apply_everywhere()
    assert [reply.should_shutdown for reply in replies] == [True]


def test_shutdown_of_an_earlier_process_does_not_fence_its_successor(world: World) -> None:
    """The process is killed while its shutdown waits for broker 3, and the next process is unfenced before broker 3 catches up."""
    epoch = world.epoch(1)
    world.start(world.heartbeat_request(1, want_shutdown=True))
    world.start(
        RegisterBroker(node_id=NodeId(1), cluster_id=CLUSTER_ID, incarnation_id=b"i" * 16, listeners=(), previous_broker_epoch=epoch)
    )
    world.commit()
    world.start(world.heartbeat_request(1))
    world.commit()
    assert world.image.brokers[NodeId(1)].is_active
    world.apply_everywhere()
    world.commit()
    assert world.image.brokers[NodeId(1)].is_active


def test_last_broker_may_shut_down(world: World) -> None:
    for node in (2, 3):
        world.kill(node)
    assert world.heartbeat(1, want_shutdown=True).should_shutdown


def test_fenced_broker_may_shut_down_immediately(world: World) -> None:
    world.kill(1)
    assert world.heartbeat(1, want_shutdown=True).should_shutdown


def test_graceful_shutdown_keeps_replica_in_elr(world: World) -> None:
    world.create("t", [[1]])
    epoch = world.epoch(1)
    assert world.heartbeat(1, want_shutdown=True).should_shutdown
    assert (world.partition("t").leader, world.partition("t").elr) == (-1, (1,))
    world.register(1, previous_epoch=epoch)
    assert world.partition("t").elr == (1,)
    world.heartbeat(1)
    assert (world.partition("t").leader, world.partition("t").leader_recovery_state) == (1, 0)


def test_repeated_registration_as_unclean_removes_broker_from_elr(world: World) -> None:
    """A broker registers before it opens its logs, and may discover lost data only afterwards."""
    world.create("t", [[1]])
    epoch = world.epoch(1)
    world.heartbeat(1, want_shutdown=True)
    world.register(1, previous_epoch=epoch, incarnation=b"i" * 16)
    assert world.partition("t").elr == (1,)
    broker_epoch = world.epoch(1)
    assert world.register(1, previous_epoch=-1, incarnation=b"i" * 16).broker_epoch == broker_epoch
    assert world.partition("t").elr == ()


def test_unregistered_broker_leaves_isr_and_elr(world: World) -> None:
    world.create("t")
    world.kill(1)
    response = world.call(UnregisterBrokerRequest(broker_id=1))
    assert response.error_code == 0
    assert NodeId(1) not in world.image.brokers
    assert 1 not in {*world.partition("t").isr, *world.partition("t").elr}
    response = world.call(UnregisterBrokerRequest(broker_id=1))
    assert (response.error_code, response.error_message) == (ErrorCode.BROKER_ID_NOT_REGISTERED, "Broker ID 1 is not currently registered")


def test_producer_id_blocks_never_overlap(world: World) -> None:
    blocks = [world.call(AllocateProducerIds(node_id=NodeId(n), broker_epoch=world.epoch(n))) for n in (1, 2, 1)]
    assert [(block.first_producer_id, block.count) for block in blocks] == [(0, 1_000), (1_000, 1_000), (2_000, 1_000)]
    assert world.image.next_producer_id == 3_000
    assert world.call(AllocateProducerIds(node_id=NodeId(1), broker_epoch=0)).error == ErrorCode.STALE_BROKER_EPOCH


def test_new_controller_fences_broker_that_exited_just_before_its_election(world: World) -> None:
    world.create("t")
    world.controller.lost_leadership(world.now_ms)
    world.lose(1)
    world.now_ms += 200
    world.controller.gained_leadership(2, world.image, world.now_ms)
    world.commit()
    assert world.partition("t").leader == 2


def test_exit_of_old_process_does_not_fence_new_process(world: World) -> None:
    earlier = world.image.brokers[NodeId(1)].incarnation_id
    world.kill(1)
    world.join(1)
    world.controller.broker_lost(NodeId(1), earlier, world.now_ms)
    world.commit()
    assert not world.image.brokers[NodeId(1)].fenced
    world.controller.lost_leadership(world.now_ms)
    world.controller.broker_lost(NodeId(1), earlier, world.now_ms)
    world.controller.gained_leadership(2, world.image, world.now_ms)
    world.commit()
    assert not world.image.brokers[NodeId(1)].fenced


def test_new_controller_ignores_exits_older_than_the_session_timeout(world: World) -> None:
    world.controller.lost_leadership(world.now_ms)
    world.lose(1)
    world.now_ms += SESSION_MS
    world.controller.gained_leadership(2, world.image, world.now_ms)
    world.commit()
    assert not world.image.brokers[NodeId(1)].fenced


def test_heartbeat_response_carries_the_last_fencing_offset() -> None:
    """A broker that was fenced while it was isolated must apply that metadata before it relies on the response."""
    world = World().join(1, 2, 3)
    unfenced = world.heartbeat(1).fencing_offset
    assert world.image.brokers[NodeId(1)].broker_epoch < unfenced <= world.image.offset
    world.now_ms += SESSION_MS
    world.heartbeat(2)
    world.controller.tick(world.now_ms)
    world.commit()
    assert world.image.brokers[NodeId(1)].fenced
    again = world.heartbeat(1, applied=unfenced)
    assert not again.is_fenced
    assert again.fencing_offset == world.image.offset
    assert again.session_timeout_ms == SESSION_MS


def test_fence_request_waits_until_new_controller_has_heard_all_brokers() -> None:
    world = World(min_insync_replicas=1).join(1, 2, 3)
    world.create("t", assignments=[[3, 1, 2]])
    world.controller.lost_leadership(world.now_ms)
    world.controller.gained_leadership(2, world.image, world.now_ms)
    assert not world.heartbeat(3, want_fence=True).is_fenced
    world.register(1)  # A new process with an empty disk.
    assert not world.heartbeat(3, want_fence=True).is_fenced  # Broker 2 may also have restarted.
    assert (world.partition("t").leader, world.partition("t").isr) == (3, (3, 2))
    world.heartbeat(2)
    assert world.heartbeat(3, want_fence=True).is_fenced
    assert world.partition("t").leader == 2
