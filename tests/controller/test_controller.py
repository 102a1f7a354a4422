"""The controller as a replicated state machine: pending and committed state, delayed responses, and failover (Q18)."""

from __future__ import annotations

import pytest

from raftkafka.base.errors import ErrorCode
from raftkafka.base.ids import NodeId
from raftkafka.metadata.acls import WILDCARD, AclResource, Operation, Permission
from raftkafka.metadata.control_messages import AllocateProducerIds, AlterPartition, RegisterBroker
from raftkafka.protocol.messages.alter_client_quotas import AlterClientQuotasRequest, EntityData, EntryData, OpData
from raftkafka.protocol.messages.alter_configs import AlterConfigsRequest, AlterConfigsResource
from raftkafka.protocol.messages.create_acls import AclCreation, CreateAclsRequest
from raftkafka.protocol.messages.create_partitions import CreatePartitionsRequest, CreatePartitionsTopic
from raftkafka.protocol.messages.create_topics import CreatableTopic, CreateTopicsRequest
from raftkafka.protocol.messages.delete_topics import DeleteTopicsRequest
from raftkafka.protocol.messages.incremental_alter_configs import AlterableConfig, IncrementalAlterConfigsRequest
from raftkafka.protocol.messages.incremental_alter_configs import AlterConfigsResource as IncrementalResource
from raftkafka.protocol.messages.unregister_broker import UnregisterBrokerRequest
from raftkafka.protocol.messages.update_features import FeatureUpdateKey, UpdateFeaturesRequest
from tests.controller.world import World


def create_request(name: str, timeout_ms: int = 5_000) -> CreateTopicsRequest:
    return CreateTopicsRequest(topics=[CreatableTopic(name=name, num_partitions=1, replication_factor=3)], timeout_ms=timeout_ms)


@pytest.fixture
def world() -> World:
    return World().join(1, 2, 3)


def test_first_controller_finalizes_features(world: World) -> None:
    assert dict(world.image.features) == {
        "metadata.version": 30,
        "eligible.leader.replicas.version": 1,
        "group.version": 1,
        "share.version": 1,
        "transaction.version": 2,
    }
    world.controller.lost_leadership(world.now_ms)
    before = len(world.log.entries)
    world.controller.gained_leadership(2, world.image, world.now_ms)
    assert len(world.log.entries) == before


def test_response_waits_for_commit_and_all_live_brokers(world: World) -> None:
    replies = world.start(create_request("t"))
    assert replies == []
    world.commit()
    assert replies == []
    world.apply_everywhere(but=[3])
    assert replies == []
    world.apply_everywhere()
    assert [topic.error_code for topic in replies[0].topics] == [0]


def test_fenced_brokers_are_not_waited_for(world: World) -> None:
    replies = world.start(create_request("t"))
    world.commit()
    world.apply_everywhere(but=[3])
    assert replies == []
    world.kill(3)
    assert len(replies) == 1


def test_response_is_sent_at_timeout_when_a_broker_lags(world: World) -> None:
    replies = world.start(create_request("t", timeout_ms=700))
    world.commit()
    world.apply_everywhere(but=[3])
    deadline = world.controller.next_deadline_ms()
    assert deadline == world.now_ms + 700
    world.controller.tick(deadline - 1)
    assert replies == []
    world.controller.tick(deadline)
    assert [topic.error_code for topic in replies[0].topics] == [0]


ALTERED = IncrementalResource(resource_type=2, resource_name="t", configs=[AlterableConfig(name="retention.ms", value="7")])
LIMITED = EntryData(entity=[EntityData(entity_type="user", entity_name="u")], ops=[OpData(key="producer_byte_rate", value=7.0)])


@pytest.mark.parametrize("request_", [IncrementalAlterConfigsRequest(resources=[ALTERED]), AlterClientQuotasRequest(entries=[LIMITED])])
def test_config_and_quota_responses_wait_for_all_live_brokers(world: World, request_: object) -> None:
    """The client can then read its own write from any broker."""
    world.call(create_request("t"))
    replies = world.start(request_)
    world.commit()
    world.apply_everywhere(but=[3])
    assert replies == []
    world.apply_everywhere()
    assert len(replies) == 1


ALLOWED = AclCreation(
    resource_type=AclResource.TOPIC,
    resource_name="t",
    principal="User:u",
    host=WILDCARD,
    operation=Operation.READ,
    permission_type=Permission.ALLOW,
)
RAISED = UpdateFeaturesRequest(feature_updates=[FeatureUpdateKey(feature="transaction.version", max_version_level=1, upgrade_type=2)])


@pytest.mark.parametrize("request_", [AlterClientQuotasRequest(entries=[LIMITED]), RAISED])
def test_retried_change_also_waits_for_all_live_brokers(world: World, request_: object) -> None:
    """The retry changes nothing, but a lagging broker would still use the old value."""
    first = world.start(request_)
    world.commit()
    world.apply_everywhere(but=[3])
    again = world.start(request_)
    assert first == again == []
    world.apply_everywhere()
    assert len(first) == len(again) == 1


def test_committed_change_succeeds_when_controller_is_deposed(world: World) -> None:
    """A client that retried would get TOPIC_ALREADY_EXISTS for its own topic."""
    replies = world.start(create_request("t"))
    world.commit()
    assert replies == []
    world.controller.lost_leadership(world.now_ms)
    assert [topic.error_code for topic in replies[0].topics] == [0]


def test_deposed_controller_fails_acl_change_that_is_not_applied_everywhere(world: World) -> None:
    """A live broker may not have the change yet. A retry at the next controller succeeds once all brokers have it."""
    replies = world.start(CreateAclsRequest(creations=[ALLOWED]))
    world.commit()
    assert replies == []
    world.controller.lost_leadership(world.now_ms)
    assert [result.error_code for result in replies[0].results] == [ErrorCode.NOT_CONTROLLER]


def test_applied_offset_from_stale_broker_epoch_is_ignored(world: World) -> None:
    replies = world.start(create_request("t"))
    world.commit()
    world.apply_everywhere(but=[3])
    world.controller.metadata_applied(NodeId(3), world.epoch(3) - 1, world.image.offset, world.now_ms)
    assert replies == []


def test_error_based_on_uncommitted_state_waits_for_commit(world: World) -> None:
    first, second = world.start(create_request("t")), world.start(create_request("t"))
    assert (first, second) == ([], [])
    world.commit()
    assert [topic.error_code for topic in second[0].topics] == [ErrorCode.TOPIC_ALREADY_EXISTS]
    world.apply_everywhere()
    assert [topic.error_code for topic in first[0].topics] == [0]


def test_deposed_controller_discards_pending_state_and_fails_requests(world: World) -> None:
    uncommitted = world.start(create_request("t"))
    assert "t" in world.controller.pending.topics.by_name
    world.controller.lost_leadership(world.now_ms)
    assert [topic.error_code for topic in uncommitted[0].topics] == [ErrorCode.NOT_CONTROLLER]
    assert "t" not in world.controller.pending.topics.by_name
    assert not world.controller.active
    assert world.controller.next_deadline_ms() > 2**60
    del world.log.entries[world.image.offset + 1 :]
    world.controller.gained_leadership(2, world.image, world.now_ms)
    assert [topic.error_code for topic in world.call(create_request("t")).topics] == [0]


def test_request_fails_when_log_rejects_the_append(world: World) -> None:
    world.log.leading = False
    pending = world.controller.pending
    replies = world.start(create_request("t"))
    assert [topic.error_code for topic in replies[0].topics] == [ErrorCode.NOT_CONTROLLER]
    world.lose(1)
    assert world.controller.pending is pending


def test_pending_becomes_the_committed_image(world: World) -> None:
    world.start(create_request("t"))
    pending = world.controller.pending
    world.commit()
    assert pending == world.image
    assert world.controller.pending is world.image


def test_inactive_controller_rejects_every_request(world: World) -> None:
    world.controller.lost_leadership(world.now_ms)
    code = ErrorCode.NOT_CONTROLLER
    register = RegisterBroker(node_id=NodeId(1), cluster_id="c", incarnation_id=bytes(16), listeners=())
    controls = [register, world.heartbeat_request(1), AlterPartition(node_id=NodeId(1), broker_epoch=1, partitions=())]
    for request in [*controls, AllocateProducerIds(node_id=NodeId(1), broker_epoch=1)]:
        assert [reply.error for reply in world.start(request)] == [code]
    (reply,) = world.start(UnregisterBrokerRequest(broker_id=1))
    assert reply.error_code == code
    (reply,) = world.start(DeleteTopicsRequest(topic_names=["a", "b"]))
    assert [(r.name, r.error_code) for r in reply.responses] == [("a", code), ("b", code)]
    (reply,) = world.start(CreatePartitionsRequest(topics=[CreatePartitionsTopic(name="a", count=1, assignments=None)]))
    assert [(r.name, r.error_code) for r in reply.results] == [("a", code)]
    (reply,) = world.start(IncrementalAlterConfigsRequest(resources=[IncrementalResource(resource_type=2, resource_name="a")]))
    assert [(r.resource_name, r.error_code) for r in reply.responses] == [("a", code)]
    (reply,) = world.start(AlterConfigsRequest(resources=[AlterConfigsResource(resource_type=2, resource_name="a")]))
    assert [(r.resource_name, r.error_code) for r in reply.responses] == [("a", code)]


def test_decisions_emit_events(world: World) -> None:
    world.create("t")
    world.propose_isr("t", [1, 2])
    assert str(world.controller.drain()[-1]) == "isr-shrunk partition=t-0 old_isr=[1, 2, 3] isr=[1, 2] elr=[]"
    world.kill(1)
    assert [str(line).split(" old_leader")[0] for line in world.controller.drain()] == [
        "broker-fenced node=1 why=its process is gone",
        "leader-elected partition=t-0 leader=2",
    ]
