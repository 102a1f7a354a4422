"""Late and repeated requests to the share coordinator, and the ListOffsets request that computes a share group's lag."""

from __future__ import annotations

from typing import Any

import pytest

from raftkafka.base.errors import ErrorCode, PeerError
from raftkafka.base.ids import NodeId, PartitionKey, TopicId
from raftkafka.broker.coordinators.share_state_fence import with_epochs
from raftkafka.broker.coordinators.share_state_messages import request_of, requests_in, results_in
from raftkafka.broker.network.connection import Connection
from raftkafka.broker.network.inter_broker_client import CLIENT_PREFIX
from raftkafka.coordinator.share_states import SHARE_STATE_TOPIC, ShareKey, ShareStateRequest, ShareStateResult, StateApi
from raftkafka.group.coordinator import OFFSETS_TOPIC
from raftkafka.metadata.records import PartitionChangeRecord
from raftkafka.protocol.api_keys import ApiKey
from raftkafka.protocol.framing import encode_request
from raftkafka.protocol.messages.find_coordinator import FindCoordinatorRequest, FindCoordinatorResponse
from raftkafka.protocol.messages.list_offsets import ListOffsetsPartition, ListOffsetsRequest, ListOffsetsResponse, ListOffsetsTopic
from raftkafka.protocol.registry import APIS
from tests.broker.one_node import OneNode
from tests.late_requests.coverage import covers
from tests.late_requests.remote_broker import image_of
from tests.share.test_one_node import Member, write

GROUP = "workers"
CHANGES = {
    StateApi.INITIALIZE: ShareStateRequest(state_epoch=99, start_offset=1),
    StateApi.WRITE: ShareStateRequest(state_epoch=99, start_offset=1),
    StateApi.DELETE: ShareStateRequest(),
}
"""Requests that Kafka's own epochs do not stop, and that take back the group's progress."""


class Coordinator:
    """A node that coordinates a share group whose start offset is 5. The test sends the requests of other brokers."""

    def __init__(self) -> None:
        self.node = OneNode(share_coordinator_state_topic_num_partitions="1", offsets_topic_num_partitions="1")
        self.node.request(FindCoordinatorRequest(coordinator_keys=[GROUP]), FindCoordinatorResponse, version=4)
        self.key = PartitionKey(TopicId(self.node.create_topic("jobs")), 0)
        Member(self.node, self.key.topic_id, "a").join("jobs")
        self.state_epoch = self.summary().state_epoch
        self.call(StateApi.READ, ShareStateRequest())
        self.call(StateApi.WRITE, ShareStateRequest(state_epoch=self.state_epoch, start_offset=5))

    def prepare(self, api: StateApi, request: ShareStateRequest) -> Any:
        """Returns the message that a broker would send now."""
        return request_of(api, GROUP, {self.key: with_epochs(image_of(self.node), ShareKey(GROUP, self.key), request)})

    def deliver(self, api: StateApi, message: object) -> ShareStateResult:
        return results_in(self.node.request(message, APIS[api].response, version=APIS[api].max_version))[self.key]

    def call(self, api: StateApi, request: ShareStateRequest) -> ShareStateResult:
        return self.deliver(api, self.prepare(api, request))

    def summary(self) -> ShareStateResult:
        return self.call(StateApi.SUMMARIZE, ShareStateRequest())

    def elect(self, topic: str, *leaders: int) -> None:
        """Commits one leader change of an internal topic after another."""
        components = self.node.node.components
        assert components.controller is not None
        topic_id = image_of(self.node).topics.by_name[topic].topic_id
        for leader in leaders:
            record = PartitionChangeRecord(topic_id=topic_id, partition=0, leader=NodeId(leader))
            components.controller._append([record], self.node.now_ms)
            self.node.run(100)


@pytest.fixture
def coordinator() -> Coordinator:
    return Coordinator()


@covers(ApiKey.INITIALIZE_SHARE_GROUP_STATE, ApiKey.WRITE_SHARE_GROUP_STATE, ApiKey.DELETE_SHARE_GROUP_STATE)
@pytest.mark.parametrize(
    ("api", "topic"),
    [*((api, SHARE_STATE_TOPIC) for api in CHANGES), (StateApi.INITIALIZE, OFFSETS_TOPIC), (StateApi.DELETE, OFFSETS_TOPIC)],
)
def test_change_from_before_a_coordinator_returned_is_rejected(coordinator: Coordinator, api: StateApi, topic: str) -> None:
    late = coordinator.prepare(api, CHANGES[api])
    coordinator.elect(topic, -1, 1)

    assert coordinator.deliver(api, late).error_code == ErrorCode.NOT_COORDINATOR
    assert coordinator.summary().start_offset == 5
    assert coordinator.call(api, CHANGES[api]).error_code == ErrorCode.NONE
    assert coordinator.summary().start_offset != 5


@pytest.mark.parametrize("api", CHANGES)
def test_change_on_an_older_link_is_rejected_even_if_the_newer_link_has_closed(coordinator: Coordinator, api: StateApi) -> None:
    node = coordinator.node

    def send(connection: Connection, client_id: str, api: StateApi, request: ShareStateRequest) -> None:
        node.send(
            connection, encode_request(api, APIS[api].max_version, 1, CLIENT_PREFIX + client_id, coordinator.prepare(api, request))[4:]
        )

    older, newer = node.connect(), node.connect()
    send(newer, "2/ab/2", StateApi.SUMMARIZE, ShareStateRequest())
    node.node.connection_closed(newer, node.now_ms)
    send(node.connect(), "3/cd/1", StateApi.SUMMARIZE, ShareStateRequest())

    with pytest.raises(PeerError, match="newer link"):
        send(older, "2/ab/1", api, CHANGES[api])
    assert coordinator.summary().start_offset == 5


@covers(ApiKey.READ_SHARE_GROUP_STATE, ApiKey.WRITE_SHARE_GROUP_STATE)
def test_requests_of_an_earlier_partition_leader_are_rejected(coordinator: Coordinator) -> None:
    coordinator.call(StateApi.READ, ShareStateRequest(leader_epoch=2))
    before = coordinator.summary()
    late = ShareStateRequest(state_epoch=coordinator.state_epoch, leader_epoch=0, start_offset=1)
    for api in (StateApi.READ, StateApi.WRITE):
        assert coordinator.call(api, late).error_code == ErrorCode.FENCED_LEADER_EPOCH
    assert coordinator.summary() == before


@covers(ApiKey.READ_SHARE_GROUP_STATE, ApiKey.READ_SHARE_GROUP_STATE_SUMMARY, ApiKey.INITIALIZE_SHARE_GROUP_STATE)
@pytest.mark.parametrize("api", [StateApi.READ, StateApi.SUMMARIZE, StateApi.INITIALIZE])
def test_repeated_request_writes_nothing(coordinator: Coordinator, api: StateApi) -> None:
    topic_id = image_of(coordinator.node).topics.by_name[SHARE_STATE_TOPIC].topic_id
    partition = coordinator.node.node.components.replicas.partition(PartitionKey(topic_id, 0))
    assert partition is not None
    end_offset = partition.log.log_end_offset
    assert coordinator.call(api, ShareStateRequest(state_epoch=coordinator.state_epoch)).error_code == ErrorCode.NONE
    assert partition.log.log_end_offset == end_offset


@covers(ApiKey.WRITE_SHARE_GROUP_STATE)
def test_recreated_group_rejects_a_write_for_the_old_group(coordinator: Coordinator) -> None:
    """The new group has the same state epoch, and would skip the records that the old one has consumed."""
    late = coordinator.prepare(StateApi.WRITE, ShareStateRequest(state_epoch=coordinator.state_epoch, start_offset=7))
    coordinator.call(StateApi.DELETE, ShareStateRequest())
    coordinator.call(StateApi.INITIALIZE, ShareStateRequest(state_epoch=coordinator.state_epoch))
    assert coordinator.deliver(StateApi.WRITE, late).error_code == ErrorCode.FENCED_STATE_EPOCH
    assert (coordinator.summary().start_offset, coordinator.summary().leader_epoch) == (-1, 0)


@pytest.mark.parametrize("api", CHANGES)
def test_request_of_release_0_4_0_has_no_epochs_and_is_accepted(coordinator: Coordinator, api: StateApi) -> None:
    coordinator.elect(SHARE_STATE_TOPIC, -1, 1)
    assert coordinator.deliver(api, request_of(api, GROUP, {coordinator.key: CHANGES[api]})).error_code == ErrorCode.NONE


def test_broker_sends_the_epochs_and_a_former_group_coordinator_sends_no_deletion(
    coordinator: Coordinator, monkeypatch: pytest.MonkeyPatch
) -> None:
    components = coordinator.node.node.components
    sent: list[ShareStateRequest] = []
    monkeypatch.setattr(
        type(components.peers), "send", lambda self, to, api, message, done, deadline_ms: sent.extend(requests_in(message).values())
    )

    def delete() -> None:
        components.services.share.send_state_requests(StateApi.DELETE, GROUP, {coordinator.key: ShareStateRequest()}, lambda *_: None)
        coordinator.node.node.mark_dirty()
        coordinator.node.tick()

    coordinator.elect(SHARE_STATE_TOPIC, 2)  # Broker 2 becomes the share coordinator in epoch 1, so a deletion leaves this node.
    delete()
    assert sent == [ShareStateRequest(share_coordinator_epoch=1, group_coordinator_epoch=0)]

    sent.clear()
    coordinator.elect(OFFSETS_TOPIC, 2)  # This node is no longer the group coordinator.
    delete()
    assert sent == []


@covers(ApiKey.LIST_OFFSETS)
def test_repeated_list_offsets_changes_nothing(coordinator: Coordinator) -> None:
    node = coordinator.node
    write(node, "jobs", [b"1", b"2"])
    request = ListOffsetsRequest(topics=[ListOffsetsTopic(name="jobs", partitions=[ListOffsetsPartition(partition_index=0, timestamp=-1)])])
    before = image_of(node).offset, coordinator.summary()
    offsets = [node.request(request, ListOffsetsResponse, version=11).topics[0].partitions[0].offset for _ in range(2)]
    assert offsets == [2, 2]
    assert (image_of(node).offset, coordinator.summary()) == before
