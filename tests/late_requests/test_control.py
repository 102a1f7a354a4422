"""Late and repeated messages between brokers and the controller."""

from __future__ import annotations

from collections.abc import Callable

import attrs
import msgpack
import pytest

from raftkafka.base.errors import ErrorCode, PeerError
from raftkafka.base.ids import NodeId
from raftkafka.broker.quorum.control_frames import (
    NODE,
    ControlMessage,
    ControlReply,
    Forward,
    ForwardReply,
    Hello,
    decode_control_with_epoch,
    encode_control,
)
from raftkafka.broker.quorum.controller_channel import RETRY_BACKOFF_MS
from raftkafka.metadata.control_messages import (
    AllocateProducerIds,
    AllocateProducerIdsReply,
    AlterPartition,
    AlterPartitionItem,
    AlterPartitionReply,
    AssignedReplica,
    AssignReplicas,
    AssignReplicasReply,
    BrokerHeartbeat,
    BrokerHeartbeatReply,
    IsrMember,
    MetadataApplied,
    RegisterBroker,
    RegisterBrokerReply,
)
from raftkafka.metadata.topics import PartitionRegistration
from raftkafka.protocol.api_keys import ApiKey
from raftkafka.protocol.framing import write_message
from raftkafka.protocol.messages.create_topics import CreatableReplicaAssignment, CreatableTopic, CreateTopicsRequest
from raftkafka.protocol.messages.delete_topics import DeleteTopicsRequest
from tests.broker.one_node import OneNode
from tests.broker.test_channel import Net
from tests.broker.test_control_links import TO_2
from tests.broker.test_control_links import Net as LinksNet
from tests.broker.test_lifecycle import LifecycleHarness
from tests.controller.world import World
from tests.late_requests.coverage import covers
from tests.late_requests.remote_broker import RemoteBroker, image_of


def forwarded(api_key: ApiKey, version: int, request: object) -> Forward:
    return Forward(
        api_key=api_key, api_version=version, client_id=None, client_host="", principal=NODE, body=write_message(request, version)
    )


ASSIGNMENT = CreatableReplicaAssignment(partition_index=0, broker_ids=[2, 3])
TOPIC = CreatableTopic(name="t", num_partitions=-1, replication_factor=-1, assignments=[ASSIGNMENT])
CREATE_TOPIC = forwarded(ApiKey.CREATE_TOPICS, 7, CreateTopicsRequest(topics=[TOPIC]))
DELETE_TOPIC = forwarded(ApiKey.DELETE_TOPICS, 5, DeleteTopicsRequest(topic_names=["t"]))


class Cluster:
    """A controller, and the brokers 2 and 3 with the replicas of topic `t`. Broker 2 leads it."""

    def __init__(self) -> None:
        self.node = OneNode(broker_session_timeout_ms="9000")
        self.leader = RemoteBroker(self.node, 2).join()
        self.follower = RemoteBroker(self.node, 3).join()
        self.leader.call(CREATE_TOPIC)

    @property
    def partition(self) -> PartitionRegistration:
        return image_of(self.node).topics.by_name["t"].partitions[0]

    def proposal(self, *members: RemoteBroker) -> AlterPartition:
        item = AlterPartitionItem(
            topic_id=image_of(self.node).topics.by_name["t"].topic_id,
            partition=0,
            leader_epoch=self.partition.leader_epoch,
            partition_epoch=self.partition.partition_epoch,
            new_isr=tuple(IsrMember(node_id=member.node_id, broker_epoch=member.broker_epoch) for member in members),
        )
        return AlterPartition(node_id=self.leader.node_id, broker_epoch=self.leader.broker_epoch, partitions=(item,))

    def assignment(self, directory: int = 0) -> AssignReplicas:
        topic_id = image_of(self.node).topics.by_name["t"].topic_id
        replica = AssignedReplica(topic_id=topic_id, partition=0, directory=self.leader.directories[directory])
        return AssignReplicas(node_id=self.leader.node_id, broker_epoch=self.leader.broker_epoch, replicas=(replica,))


@pytest.fixture
def cluster() -> Cluster:
    return Cluster()


REQUESTS: dict[type, Callable[[Cluster], ControlMessage]] = {
    RegisterBroker: lambda cluster: cluster.leader.register_request(),
    BrokerHeartbeat: lambda cluster: attrs.evolve(cluster.leader.heartbeat_request(), want_shutdown=True),
    AlterPartition: lambda cluster: cluster.proposal(cluster.leader),
    AssignReplicas: Cluster.assignment,
    AllocateProducerIds: lambda cluster: AllocateProducerIds(node_id=cluster.leader.node_id, broker_epoch=cluster.leader.broker_epoch),
    Forward: lambda cluster: DELETE_TOPIC,
}
"""For each request, one that changes the metadata when it is processed."""


@covers(*REQUESTS)
@pytest.mark.parametrize("kind", REQUESTS)
@pytest.mark.parametrize("meanwhile", ["overtaken", "controller returned"])
def test_late_request_is_rejected_and_its_retry_is_accepted(cluster: Cluster, kind: type, meanwhile: str) -> None:
    request = REQUESTS[kind](cluster)
    late = cluster.leader.prepare(request)
    if meanwhile == "overtaken":
        cluster.leader.call(cluster.leader.heartbeat_request())
    else:
        cluster.follower.depose_controller()
    offset = image_of(cluster.node).offset

    assert cluster.leader.deliver(late).error == ErrorCode.NOT_CONTROLLER
    assert image_of(cluster.node).offset == offset
    cluster.leader.call(request)
    assert image_of(cluster.node).offset > offset


@covers(BrokerHeartbeat, AlterPartition, AssignReplicas, AllocateProducerIds)
@pytest.mark.parametrize("kind", [BrokerHeartbeat, AlterPartition, AssignReplicas, AllocateProducerIds])
def test_request_of_the_previous_process_is_rejected(cluster: Cluster, kind: type) -> None:
    late = cluster.leader.prepare(REQUESTS[kind](cluster))
    successor = RemoteBroker(cluster.node, 2, process=1).join()
    cluster.leader.deliver(late)
    (response,) = cluster.node.frames(successor.connection)
    assert getattr(decode_control_with_epoch(memoryview(response))[0], "error", None) == ErrorCode.STALE_BROKER_EPOCH


@covers(AlterPartition)
def test_first_copy_of_a_rejected_expansion_does_not_add_the_follower_later(cluster: Cluster) -> None:
    """After the rejection, the leader commits records without the follower, which must therefore not become electable."""
    leader, follower = cluster.leader, cluster.follower
    leader.call(cluster.proposal(leader))
    expansion = cluster.proposal(leader, follower)
    first_copy = leader.prepare(expansion)
    assert follower.call(follower.heartbeat_request(want_fence=True)).is_fenced
    assert leader.call(expansion).partitions[0].error == ErrorCode.INELIGIBLE_REPLICA
    assert not follower.call(follower.heartbeat_request()).is_fenced

    leader.deliver(first_copy)
    assert cluster.partition.isr == (2,)


@covers(AlterPartition)
def test_resent_proposal_fails_after_any_change_to_the_partition(cluster: Cluster) -> None:
    leader, follower = cluster.leader, cluster.follower
    shrink = cluster.proposal(leader)
    leader.call(shrink)
    leader.call(cluster.proposal(leader, follower))
    assert leader.call(shrink).partitions[0].error == ErrorCode.INVALID_UPDATE_VERSION

    shrink = cluster.proposal(leader)
    for want_fence in (True, False):
        follower.call(follower.heartbeat_request(want_fence=want_fence))
    for want_fence in (True, False):
        leader.call(leader.heartbeat_request(want_fence=want_fence))
    assert cluster.partition.leader == 2
    assert leader.call(shrink).partitions[0].error == ErrorCode.FENCED_LEADER_EPOCH


@covers(AlterPartition, AssignReplicas)
def test_resent_requests_do_not_change_a_recreated_topic(cluster: Cluster) -> None:
    shrink, assignment = cluster.proposal(cluster.leader), cluster.assignment()
    cluster.leader.call(DELETE_TOPIC)
    cluster.leader.call(CREATE_TOPIC)
    before = cluster.partition
    cluster.leader.call(shrink)
    cluster.leader.call(assignment)
    assert cluster.partition == before


@covers(RegisterBroker)
def test_resent_registration_keeps_the_broker_epoch(cluster: Cluster) -> None:
    before = cluster.leader.registration
    assert cluster.leader.call(cluster.leader.register_request()).broker_epoch == before.broker_epoch
    assert cluster.leader.registration == before


@covers(RegisterBroker)
def test_registration_of_an_exited_process_does_not_replace_its_successor(cluster: Cluster) -> None:
    """The successor would get STALE_BROKER_EPOCH until it is restarted."""
    exited = RemoteBroker(cluster.node, 4)
    late = exited.prepare(exited.register_request())
    successor = RemoteBroker(cluster.node, 4, process=1).register()

    with pytest.raises(PeerError, match="a newer process of node 4"):
        exited.deliver(late)
    assert not successor.call(successor.heartbeat_request()).is_fenced


@covers(RegisterBroker)
def test_registration_of_an_exited_process_makes_that_of_its_successor_unclean() -> None:
    world = World().join(1)
    world.create("t", [[1]])
    epoch = world.epoch(1)
    world.kill(1)
    world.register(1, previous_epoch=epoch)
    assert world.partition("t").elr == (1,)
    assert world.register(1, previous_epoch=epoch).error == ErrorCode.NONE
    assert world.partition("t").elr == ()


@covers(Hello)
def test_hello_of_an_exited_process_does_not_fence_its_successor(cluster: Cluster) -> None:
    exited = RemoteBroker(cluster.node, 4, says_hello=False)
    successor = RemoteBroker(cluster.node, 4, process=1).join()

    with pytest.raises(PeerError, match="a newer process of node 4"):
        exited.say_hello()
    assert not successor.registration.fenced


@covers(Hello)
def test_late_hello_of_the_same_process_is_not_a_restart(cluster: Cluster) -> None:
    old_connection = RemoteBroker(cluster.node, 4, says_hello=False)
    broker = RemoteBroker(cluster.node, 4).join()
    old_connection.say_hello()
    assert not broker.registration.fenced


@covers(Hello)
def test_broker_gets_responses_again_after_a_proxy_has_passed_on_an_old_connection(cluster: Cluster) -> None:
    exited = RemoteBroker(cluster.node, 2, process=9)
    cluster.node.node.connection_closed(exited.connection, cluster.node.now_ms)
    assert not cluster.leader.call(cluster.leader.heartbeat_request()).is_fenced


@covers(BrokerHeartbeat)
def test_last_heartbeat_of_an_exited_process_unfences_it_for_one_session() -> None:
    world = World().join(1)
    last = world.heartbeat_request(1)
    world.kill(1)
    assert not world.call(last).is_fenced

    world.controller.tick(world.controller.session_deadline_ms(NodeId(1)))
    world.commit()
    assert world.image.brokers[NodeId(1)].fenced


@covers(AllocateProducerIds)
def test_resent_allocation_gets_a_new_block(cluster: Cluster) -> None:
    request = REQUESTS[AllocateProducerIds](cluster)
    first, second = cluster.leader.call(request), cluster.leader.call(request)
    assert second.first_producer_id >= first.first_producer_id + first.count


@covers(Forward)
def test_resent_admin_request_takes_effect_again(cluster: Cluster) -> None:
    """This is the window that Apache Kafka has too."""
    cluster.leader.call(DELETE_TOPIC)
    cluster.follower.call(CREATE_TOPIC)
    cluster.leader.call(DELETE_TOPIC)
    assert "t" not in image_of(cluster.node).topics.by_name


@covers(MetadataApplied)
def test_old_reports_neither_confirm_a_change_nor_take_a_confirmation_back() -> None:
    world = World().join(1, 2)
    old_epoch = world.epoch(1)
    world.kill(1)
    world.join(1)
    responses = world.start(
        CreateTopicsRequest(topics=[CreatableTopic(name="t", num_partitions=1, replication_factor=1)], timeout_ms=5_000)
    )
    world.commit()
    offset = world.image.offset

    def report(node_id: int, *, broker_epoch: int, applied_offset: int) -> None:
        world.controller.metadata_applied(NodeId(node_id), broker_epoch, applied_offset, world.now_ms)

    report(2, broker_epoch=world.epoch(2), applied_offset=offset)
    report(1, broker_epoch=old_epoch, applied_offset=offset)
    assert not responses
    report(2, broker_epoch=world.epoch(2), applied_offset=offset - 1)
    report(1, broker_epoch=world.epoch(1), applied_offset=offset)
    assert responses


REPLIES = (RegisterBrokerReply, BrokerHeartbeatReply, AlterPartitionReply, AssignReplicasReply, AllocateProducerIdsReply, ForwardReply)


@covers(*REPLIES)
@pytest.mark.parametrize("kind", REPLIES)
@pytest.mark.parametrize("meanwhile", ["connection lost", "controller returned"])
def test_only_the_response_to_the_latest_attempt_counts(kind: Callable[..., ControlReply], meanwhile: str) -> None:
    """A leader that believed the rejection would stop waiting for a follower that the latest attempt adds to the ISR."""
    net = Net()
    net.channel.controller_changed(NodeId(2))
    net.send_request()
    if meanwhile == "connection lost":
        net.channel.connection_lost(NodeId(2), 0)
        net.channel.tick(RETRY_BACKOFF_MS)
    else:
        net.channel.controller_changed(NodeId(3))
        net.channel.controller_changed(NodeId(2))
    first_id, latest_id = net.sent[0][1], net.sent[-1][1]

    net.channel.reply(first_id, kind(error=ErrorCode.INELIGIBLE_REPLICA), 100)
    net.channel.reply(latest_id, kind(), 100)
    net.channel.reply(latest_id, kind(), 100)
    assert net.responses == [kind()]
    assert latest_id > first_id


@covers(BrokerHeartbeatReply)
def test_lease_of_a_slow_response_starts_when_its_heartbeat_was_sent() -> None:
    deadlines_ms = []
    for delay_ms in (0, 400):
        broker = LifecycleHarness()
        broker.lifecycle.tick(1_000)
        broker.lifecycle.tick(1_000 + delay_ms)
        broker.respond(BrokerHeartbeatReply(is_caught_up=True, is_fenced=False))
        deadlines_ms.append(broker.lifecycle.session.deadline_ms)
    assert deadlines_ms == [3_400, 3_400]


def test_request_on_the_controllers_own_link_is_attributed_to_its_process() -> None:
    """A broker uses that link while it has none of its own, and the order of its requests counts across both."""
    links = LinksNet().links
    links.link_frame(TO_2, memoryview(encode_control(Hello(cluster_id="c", node_id=NodeId(2), incarnation_id=b"process")))[4:])
    received = links.link_frame(TO_2, memoryview(encode_control(DELETE_TOPIC, correlation_id=7, controller_epoch=3))[4:])
    assert received is not None
    assert (received.incarnation_id, received.correlation_id, received.controller_epoch) == (b"process", 7, 3)


def test_broker_sends_its_raft_epoch_with_each_request(cluster: Cluster) -> None:
    components = cluster.node.node.components
    cluster.node.frames(cluster.leader.connection)
    components.channel.controller_changed(cluster.leader.node_id)
    components.channel.request(DELETE_TOPIC, lambda reply: None, deadline_ms=cluster.node.now_ms + 1_000)
    cluster.node.tick()
    frame = cluster.node.frames(cluster.leader.connection)[0]
    assert decode_control_with_epoch(memoryview(frame))[2] == components.raft.state.epoch


def test_release_0_4_0_can_resend_a_request_with_the_same_correlation_id(cluster: Cluster) -> None:
    frame = encode_control(cluster.leader.heartbeat_request(), correlation_id=1)[4:]
    assert [cluster.leader.deliver(frame).error for _ in range(2)] == [ErrorCode.NONE] * 2


def test_epoch_follows_the_fields_that_release_0_4_0_reads() -> None:
    request = AllocateProducerIds(node_id=NodeId(2), broker_epoch=5)
    payload = encode_control(request, correlation_id=7, controller_epoch=3)[12:]
    assert msgpack.unpackb(payload) == [1, 10, 7, [2, 5, {"epoch": 3}]]
