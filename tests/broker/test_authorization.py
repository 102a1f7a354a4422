"""ACL enforcement on one node, including fetch sessions, forwarded requests and clients that claim to be brokers."""

from __future__ import annotations

import struct
from collections.abc import Collection, Mapping
from typing import Any

import pytest

from raftkafka.base.errors import DecodeError, ErrorCode, PeerError
from raftkafka.base.ids import NodeId
from raftkafka.broker.network.connection import Connection
from raftkafka.broker.network.inter_broker_client import CLIENT_PREFIX
from raftkafka.broker.quorum.control_frames import Forward, ForwardReply, Hello, decode_control, encode_control
from raftkafka.client.connection import api_of
from raftkafka.metadata.acls import AclResource, Operation, Permission
from raftkafka.protocol.framing import encode_request, read_message, write_message
from raftkafka.protocol.messages import alter_share_group_offsets, delete_share_group_offsets, txn_offset_commit
from raftkafka.protocol.messages.consumer_group_describe import ConsumerGroupDescribeRequest, ConsumerGroupDescribeResponse
from raftkafka.protocol.messages.consumer_group_heartbeat import ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse
from raftkafka.protocol.messages.create_acls import AclCreation, CreateAclsRequest, CreateAclsResponse
from raftkafka.protocol.messages.create_topics import CreatableTopic, CreateTopicsRequest, CreateTopicsResponse
from raftkafka.protocol.messages.delete_acls import DeleteAclsFilter, DeleteAclsRequest, DeleteAclsResponse
from raftkafka.protocol.messages.describe_topic_partitions import DescribeTopicPartitionsRequest, DescribeTopicPartitionsResponse
from raftkafka.protocol.messages.fetch import FetchPartition, FetchRequest, FetchResponse, FetchTopic
from raftkafka.protocol.messages.find_coordinator import FindCoordinatorRequest, FindCoordinatorResponse
from raftkafka.protocol.messages.incremental_alter_configs import (
    AlterableConfig,
    AlterConfigsResource,
    IncrementalAlterConfigsRequest,
    IncrementalAlterConfigsResponse,
)
from raftkafka.protocol.messages.metadata import MetadataRequest, MetadataRequestTopic, MetadataResponse
from raftkafka.protocol.messages.offset_delete import OffsetDeleteRequestTopic
from raftkafka.protocol.messages.offset_fetch import OffsetFetchRequest, OffsetFetchRequestGroup, OffsetFetchRequestTopic
from raftkafka.protocol.messages.produce import PartitionProduceData, ProduceRequest, ProduceResponse, TopicProduceData
from raftkafka.protocol.messages.share_fetch import ShareFetchRequest, ShareFetchResponse
from raftkafka.protocol.messages.write_txn_markers import (
    WritableTxnMarker,
    WritableTxnMarkerTopic,
    WriteTxnMarkersRequest,
    WriteTxnMarkersResponse,
)
from raftkafka.protocol.registry import APIS
from raftkafka.security.authorizer import STANDARD_AUTHORIZER
from raftkafka.security.tls import TlsError
from raftkafka.storage.record_batch import CRC_START, TRANSACTIONAL_FLAG, build_batch
from tests.broker.one_node import CLUSTER_ID, OneNode
from tests.broker.records import produce, record
from tests.share.test_one_node import ACCEPT, Member

TOPIC = "orders"
DENIED = 29


def secured_node() -> OneNode:
    node = OneNode(authorizer_class_name=STANDARD_AUTHORIZER, super_users="User:ANONYMOUS")
    node.create_topic(TOPIC)
    return node


def connect(node: OneNode, user: str) -> Connection:
    connection = node.connect()
    connection.principal = f"User:{user}"
    return connection


def allow(node: OneNode, user: str, operation: int, name: str = TOPIC, kind: AclResource = AclResource.TOPIC, *, host: str = "*") -> None:
    rule = AclCreation(
        resource_type=kind,
        resource_name=name,
        principal=f"User:{user}",
        host=host,
        operation=operation,
        permission_type=Permission.ALLOW,
    )
    node.request(CreateAclsRequest(creations=[rule]), CreateAclsResponse, version=3)


def revoke(node: OneNode, user: str) -> None:
    wanted = DeleteAclsFilter(
        resource_type_filter=1, pattern_type_filter=1, principal_filter=f"User:{user}", operation=1, permission_type=1
    )
    node.request(DeleteAclsRequest(filters=[wanted]), DeleteAclsResponse, version=3)


def write(node: OneNode, connection: Connection | None = None) -> int:
    return produce(node, TOPIC, build_batch([record(b"x")]), connection=connection).error_code


def fetch(node: OneNode, connection: Connection, offset: int | None = 0, **other: Any) -> FetchResponse:
    partitions = [FetchPartition(partition=0, fetch_offset=offset or 0, partition_max_bytes=100_000)]
    topics = [] if offset is None else [FetchTopic(topic=TOPIC, partitions=partitions)]
    request = FetchRequest(max_wait_ms=500, min_bytes=1, topics=topics, **other)
    return node.request(request, FetchResponse, version=12, connection=connection)


def test_revoked_acl_applies_to_the_next_fetch_of_a_session() -> None:
    node = secured_node()
    allow(node, "bob", Operation.READ)
    assert write(node) == 0
    consumer = connect(node, "bob")
    first = fetch(node, consumer, session_epoch=0)
    assert first.responses[0].partitions[0].records
    revoke(node, "bob")
    assert write(node) == 0
    second = fetch(node, consumer, None, session_id=first.session_id, session_epoch=1)
    assert [each.error_code for each in second.responses[0].partitions] == [DENIED]
    assert not second.responses[0].partitions[0].records


def test_client_cannot_fetch_as_a_follower() -> None:
    node = secured_node()
    allow(node, "bob", Operation.READ)
    response = fetch(node, connect(node, "bob"), 5, replica_id=1)
    assert response.responses[0].partitions[0].error_code == DENIED
    assert fetch(node, connect(node, "bob")).responses[0].partitions[0].high_watermark == 0


NODES_ONLY = (52, 53, 54, 56, 58, 59, 62, 63, 67, 70, 73, 82)
"""The Raft, registration, ISR and Envelope APIs. Apache Kafka's nodes use them between each other, whereas ours use control frames."""


def test_client_cannot_act_as_a_node() -> None:
    node = secured_node()
    allow(node, "bob", Operation.ALL)
    for key in NODES_ONLY:
        with pytest.raises(DecodeError, match="is not supported"):
            node.send(connect(node, "bob"), struct.pack(">hhihb", key, 0, 1, -1, 0) + bytes(100))
    hello = Hello(cluster_id=CLUSTER_ID, node_id=NodeId(2), incarnation_id=b"i" * 16)
    impostor = node.connect("CONTROLLER")
    impostor.principal = "User:bob"
    with pytest.raises(PeerError, match="not authorized to act as node 2"):
        node.send(impostor, encode_control(hello)[4:])
    marker = WritableTxnMarker(
        producer_id=1,
        producer_epoch=0,
        transaction_result=True,
        topics=[WritableTxnMarkerTopic(name=TOPIC, partition_indexes=[0])],
        coordinator_epoch=9,
    )
    marked = node.request(WriteTxnMarkersRequest(markers=[marker]), WriteTxnMarkersResponse, version=1, connection=connect(node, "bob"))
    assert [each.error_code for each in marked.markers[0].topics[0].partitions] == [31]
    assert fetch(node, connect(node, "bob")).responses[0].partitions[0].high_watermark == 0


def test_controller_authorizes_the_principal_of_a_forwarded_request() -> None:
    """This holds even if the broker allowed the request, as it would before it learns of an ACL change."""
    node = secured_node()
    allow(node, "bob", Operation.CREATE, "his", host="10.0.0.1")
    peer = node.connect("CONTROLLER")
    peer.principal = "User:ANONYMOUS"
    node.send(peer, encode_control(Hello(cluster_id=CLUSTER_ID, node_id=NodeId(2), incarnation_id=b"i" * 16))[4:])
    node.frames(peer)

    def forwarded(principal: str, host: str) -> int:
        body = write_message(CreateTopicsRequest(topics=[CreatableTopic(name="his", num_partitions=1, replication_factor=1)]), 7)
        forward = Forward(api_key=19, api_version=7, client_id=None, client_host=host, body=body, principal=principal)
        node.send(peer, encode_control(forward, correlation_id=1)[4:])
        node.run(1_000)
        replies = [decode_control(memoryview(frame))[0] for frame in node.frames(peer)]
        (reply,) = [each for each in replies if isinstance(each, ForwardReply)]
        response, _ = read_message(CreateTopicsResponse, 7, reply.body)
        return response.topics[0].error_code

    assert forwarded("", "/10.0.0.1") == DENIED, "a request without a principal"
    assert forwarded("User:bob", "/10.0.0.2") == DENIED
    assert forwarded("User:bob", "/10.0.0.1") == 0


def test_key_store_is_read_only_after_authorization() -> None:
    """Otherwise any client could probe which files exist (CVE-2026-112375)."""
    node = secured_node()
    looked_at: list[str] = []

    def check(dynamic: Mapping[str, str], changed: Collection[str]) -> None:
        looked_at.extend(dynamic.values())
        raise TlsError("/etc/secret cannot be read: Permission denied.")

    node.node.components.services.check_tls = check
    change = AlterableConfig(name="listener.name.plaintext.ssl.keystore.location", config_operation=0, value="/etc/secret")
    request = IncrementalAlterConfigsRequest(resources=[AlterConfigsResource(resource_type=4, resource_name="1", configs=[change])])

    def send_request(connection: Connection | None) -> tuple[int, str | None]:
        (result,) = node.request(request, IncrementalAlterConfigsResponse, version=1, connection=connection).responses
        return result.error_code, result.error_message

    assert send_request(connect(node, "bob")) == (ErrorCode.CLUSTER_AUTHORIZATION_FAILED, "Cluster authorization failed.")
    assert looked_at == []
    assert send_request(None) == (ErrorCode.INVALID_REQUEST, "/etc/secret cannot be read: Permission denied.")


def test_write_and_read_are_separate_permissions() -> None:
    node = secured_node()
    allow(node, "ann", Operation.WRITE)
    assert write(node, connect(node, "ann")) == 0
    assert fetch(node, connect(node, "ann")).responses[0].partitions[0].error_code == DENIED
    assert write(node, connect(node, "bob")) == DENIED


def test_topic_write_permission_does_not_cover_transactional_ids() -> None:
    node = secured_node()
    allow(node, "ann", Operation.WRITE)
    batch = build_batch([record(b"x")], producer_id=7, producer_epoch=0, base_sequence=0, is_transactional=True)
    data = TopicProduceData(name=TOPIC, partition_data=[PartitionProduceData(index=0, records=batch)])
    request = ProduceRequest(transactional_id="payments", acks=-1, timeout_ms=1_000, topic_data=[data])
    response = node.request(request, ProduceResponse, version=9, connection=connect(node, "ann"))
    assert response.responses[0].partition_responses[0].error_code == ErrorCode.TRANSACTIONAL_ID_AUTHORIZATION_FAILED


def test_regex_subscription_matches_only_authorized_topics() -> None:
    node = secured_node()
    known = node.create_topic("his")
    allow(node, "bob", Operation.READ, "his")
    allow(node, "bob", Operation.READ, "readers", AclResource.GROUP)
    node.request(FindCoordinatorRequest(key="readers"), FindCoordinatorResponse, version=3)  # creates the offsets topic
    node.run(1_000)
    request = ConsumerGroupHeartbeatRequest(
        group_id="readers",
        member_id="m",
        member_epoch=0,
        rebalance_timeout_ms=9_000,
        subscribed_topic_regex="[a-z]+",
        topic_partitions=[],
    )
    bob = connect(node, "bob")
    request.member_epoch = node.request(request, ConsumerGroupHeartbeatResponse, version=1, connection=bob).member_epoch
    joined = node.request(request, ConsumerGroupHeartbeatResponse, version=1, connection=bob)
    assert joined.assignment is not None, joined
    assert [each.topic_id for each in joined.assignment.topic_partitions] == [known]


@pytest.mark.parametrize(("topic", "code", "state"), [(TOPIC, DENIED, ""), ("missing", 0, "Stable")])
def test_group_description_is_hidden_only_by_assigned_topics(topic: str, code: int, state: str) -> None:
    node = secured_node()
    allow(node, "bob", Operation.DESCRIBE, "readers", AclResource.GROUP)
    node.request(FindCoordinatorRequest(key="readers"), FindCoordinatorResponse, version=3)  # creates the offsets topic
    node.run(1_000)
    join = ConsumerGroupHeartbeatRequest(
        group_id="readers", member_id="m", rebalance_timeout_ms=9_000, subscribed_topic_names=[topic], topic_partitions=[]
    )
    node.request(join, ConsumerGroupHeartbeatResponse, version=1)
    request = ConsumerGroupDescribeRequest(group_ids=["readers"])
    (group,) = node.request(request, ConsumerGroupDescribeResponse, version=1, connection=connect(node, "bob")).groups
    assert (group.error_code, group.group_state) == (code, state)


def test_metadata_does_not_reveal_unauthorized_topics() -> None:
    node = secured_node()
    allow(node, "bob", Operation.DESCRIBE, "his")
    node.create_topic("his")
    request = MetadataRequest(topics=[MetadataRequestTopic(name=name) for name in (TOPIC, "nowhere")], allow_auto_topic_creation=False)
    named = node.request(request, MetadataResponse, version=12, connection=connect(node, "bob"))
    assert {topic.name: (topic.error_code, topic.topic_id) for topic in named.topics} == {
        TOPIC: (DENIED, bytes(16)),
        "nowhere": (DENIED, bytes(16)),
    }
    assert named.brokers, "every client may list the brokers"
    everything = node.request(MetadataRequest(topics=None), MetadataResponse, version=12, connection=connect(node, "bob"))
    assert [topic.name for topic in everything.topics] == ["his"]


@pytest.mark.parametrize("version", range(4, 19))
def test_write_permission_does_not_allow_fetch_by_name_or_id(version: int) -> None:
    node = secured_node()
    allow(node, "ann", Operation.WRITE)
    assert write(node) == 0
    topic = FetchTopic(topic=TOPIC, topic_id=id_of_topic(node), partitions=[FetchPartition(partition_max_bytes=100_000)])
    response = node.request(FetchRequest(topics=[topic]), FetchResponse, version=version, connection=connect(node, "ann"))
    assert [(each.error_code, bytes(each.records)) for each in response.responses[0].partitions] == [(DENIED, b"")]


def id_of_topic(node: OneNode) -> bytes:
    return node.node.components.services.image.topics.by_name[TOPIC].topic_id


def test_client_cannot_use_the_fetch_session_of_a_follower() -> None:
    node = secured_node()
    allow(node, "bob", Operation.READ)
    session_id = fetch(node, node.connect(), replica_id=2, session_epoch=0).session_id
    assert fetch(node, connect(node, "bob"), session_id=session_id, session_epoch=1).error_code == ErrorCode.FETCH_SESSION_ID_NOT_FOUND


def test_client_that_claims_to_be_a_follower_keeps_client_limits() -> None:
    node = secured_node()
    connection = connect(node, "bob")
    fetch(node, connection, replica_id=2)
    assert not connection.is_follower


def member_with_a_record(node: OneNode) -> Member:
    node.request(FindCoordinatorRequest(coordinator_keys=["workers"]), FindCoordinatorResponse, version=4)
    allow(node, "bob", Operation.READ)
    allow(node, "*", Operation.READ, "workers", AclResource.GROUP)
    member = Member(node, id_of_topic(node), "a")
    member.connection.principal = "User:bob"
    member.join(TOPIC)
    assert member.acquired() == []
    assert write(node) == 0
    assert member.acquired() == [(0, 0, 1)]
    return member


def test_revoked_acl_applies_to_the_next_request_of_a_share_session() -> None:
    node = secured_node()
    member = member_with_a_record(node)
    revoke(node, "bob")
    assert write(node) == 0
    naming_nothing = ShareFetchRequest(group_id="workers", member_id="a", share_session_epoch=member.session_epoch, max_records=9)
    response = node.request(naming_nothing, ShareFetchResponse, version=2, connection=member.connection)
    assert [(each.error_code, each.acquired_records) for each in response.responses[0].partitions] == [(DENIED, [])]
    member.session_epoch += 1
    assert member.acknowledge((0, 0, ACCEPT)) == DENIED


def test_broker_with_stale_acls_disconnects_share_consumers(monkeypatch: pytest.MonkeyPatch) -> None:
    node = secured_node()
    member = member_with_a_record(node)
    monkeypatch.setattr(node.node.components.services, "has_current_acls", lambda now_ms: False)
    node.send(member.connection, encode_request(78, 2, 1, "a", ShareFetchRequest(group_id="workers", member_id="a"))[4:])
    assert [connection for connection, _ in node.closed] == [member.connection]
    assert node.frames(member.connection) == []


def test_topic_pages_skip_unauthorized_topics() -> None:
    node = secured_node()
    for name in ("a", "z"):
        node.create_topic(name)
        allow(node, "bob", Operation.DESCRIBE, name)
    request = DescribeTopicPartitionsRequest(response_partition_limit=1)
    page = node.request(request, DescribeTopicPartitionsResponse, version=0, connection=connect(node, "bob"))
    assert ([topic.name for topic in page.topics], page.next_cursor.topic_name) == (["a"], "z")


@pytest.mark.parametrize(
    ("api_key", "version", "topic_class"), [(9, 7, OffsetFetchRequestTopic), (47, 0, OffsetDeleteRequestTopic)], ids=["fetch", "delete"]
)
def test_denied_topics_are_not_compared_pairwise(api_key: int, version: int, topic_class: type, monkeypatch: pytest.MonkeyPatch) -> None:
    """With the thousands of topics that fit into a request, that would take minutes."""
    node = secured_node()
    allow(node, "bob", Operation.ALL, "g", AclResource.GROUP)
    compared: list[object] = []
    monkeypatch.setattr(topic_class, "__eq__", lambda _, other: compared.append(other))
    request = APIS[api_key].request(group_id="g", topics=[topic_class(name=f"t{number}") for number in range(50)])
    assert len(node.request(request, APIS[api_key].response, version=version, connection=connect(node, "bob")).topics) == 50
    assert len(compared) == 0


@pytest.mark.parametrize(("creates", "code"), [("true", DENIED), ("false", ErrorCode.UNKNOWN_TOPIC_OR_PARTITION)])
def test_create_permission_is_checked_only_with_auto_creation_enabled(creates: str, code: int) -> None:
    node = OneNode(authorizer_class_name=STANDARD_AUTHORIZER, super_users="User:ANONYMOUS", auto_create_topics_enable=creates)
    allow(node, "bob", Operation.DESCRIBE)
    request = MetadataRequest(topics=[MetadataRequestTopic(name=TOPIC)], allow_auto_topic_creation=True)
    assert node.request(request, MetadataResponse, version=12, connection=connect(node, "bob")).topics[0].error_code == code


def test_share_offset_changes_report_the_unauthorized_topic() -> None:
    node, alter, delete = secured_node(), alter_share_group_offsets, delete_share_group_offsets
    allow(node, "bob", Operation.ALL, "g", AclResource.GROUP)
    bob = connect(node, "bob")
    topic = alter.AlterShareGroupOffsetsRequestTopic(topic_name=TOPIC, partitions=[alter.AlterShareGroupOffsetsRequestPartition()])
    altered = node.request(alter.AlterShareGroupOffsetsRequest(group_id="g", topics=[topic]), APIS[91].response, version=0, connection=bob)
    assert [(each.topic_name, each.partitions[0].error_code) for each in altered.responses] == [(TOPIC, DENIED)]
    request = delete.DeleteShareGroupOffsetsRequest(group_id="g", topics=[delete.DeleteShareGroupOffsetsRequestTopic(topic_name=TOPIC)])
    deleted = node.request(request, APIS[92].response, version=0, connection=bob)
    assert [(each.topic_name, each.error_code) for each in deleted.responses] == [(TOPIC, DENIED)]
    node.create_topic("his")
    allow(node, "bob", Operation.READ, "his")
    node.request(FindCoordinatorRequest(key="g"), FindCoordinatorResponse, version=3)  # creates the offsets topic
    node.run(1_000)
    both = [topic, alter.AlterShareGroupOffsetsRequestTopic(topic_name="his", partitions=topic.partitions)]
    altered = node.request(alter.AlterShareGroupOffsetsRequest(group_id="g", topics=both), APIS[91].response, version=0, connection=bob)
    assert {each.topic_name: each.partitions[0].error_code for each in altered.responses} == {TOPIC: DENIED, "his": 0}


def test_client_cannot_close_an_inter_broker_link_by_using_its_client_id() -> None:
    node = secured_node()
    client, broker = connect(node, "alice"), node.connect()
    node.send(client, encode_request(3, 9, 1, f"{CLIENT_PREFIX}2/a/99", MetadataRequest())[4:])
    node.send(broker, encode_request(3, 9, 1, f"{CLIENT_PREFIX}2/a/1", MetadataRequest())[4:])
    assert (client.is_peer, broker.is_peer) == (False, True)


@pytest.mark.parametrize("name", [None, "", TOPIC])
def test_metadata_request_by_id_is_authorized_by_id_and_not_by_name(name: str | None) -> None:
    node = secured_node()
    hidden_id = node.create_topic("hidden")
    allow(node, "alice", Operation.DESCRIBE)
    request = MetadataRequest(topics=[MetadataRequestTopic(topic_id=hidden_id, name=name)])
    (topic,) = node.request(request, MetadataResponse, version=13, connection=connect(node, "alice")).topics
    assert (topic.error_code, topic.name, topic.topic_id, topic.partitions) == (DENIED, None, hidden_id, [])


@pytest.mark.parametrize(("is_transactional", "code"), [(False, ErrorCode.NONE), (True, ErrorCode.TRANSACTIONAL_ID_AUTHORIZATION_FAILED)])
def test_only_transactional_records_need_the_acl_of_the_transactional_id(is_transactional: bool, code: ErrorCode) -> None:
    node = secured_node()
    allow(node, "alice", Operation.WRITE)
    batch = bytearray(build_batch([record(b"v")]))
    batch[CRC_START + 1] |= TRANSACTIONAL_FLAG if is_transactional else 0
    data = [TopicProduceData(name=TOPIC, partition_data=[PartitionProduceData(index=0, records=bytes(batch))])]
    request = ProduceRequest(transactional_id="other", acks=1, timeout_ms=1_000, topic_data=data)
    response = node.request(request, ProduceResponse, version=9, connection=connect(node, "alice"))
    assert response.responses[0].partition_responses[0].error_code == code


def test_unauthorized_groups_and_resources_keep_their_place_in_the_response() -> None:
    node = secured_node()
    allow(node, "alice", Operation.DESCRIBE, "open", AclResource.GROUP)
    allow(node, "alice", Operation.ALTER_CONFIGS)
    names = ["hidden", "open"]

    def send_request(request: Any, version: int) -> Any:
        return node.request(request, api_of(request).response, version=version, connection=connect(node, "alice"))

    fetched = send_request(OffsetFetchRequest(groups=[OffsetFetchRequestGroup(group_id=name) for name in names]), 10)
    assert [group.group_id for group in fetched.groups] == names
    assert [found.key for found in send_request(FindCoordinatorRequest(coordinator_keys=names), 4).coordinators] == names
    resources = [AlterConfigsResource(resource_type=2, resource_name=name) for name in ("hidden", TOPIC)]
    assert [each.resource_name for each in send_request(IncrementalAlterConfigsRequest(resources=resources), 1).responses] == [
        "hidden",
        TOPIC,
    ]


def test_transactional_offset_commit_by_topic_id_needs_read_permission() -> None:
    node = secured_node()
    hidden_id = node.create_topic("hidden")
    allow(node, "alice", Operation.WRITE, "t", AclResource.TRANSACTIONAL_ID)
    allow(node, "alice", Operation.READ, "g", AclResource.GROUP)
    partitions = [txn_offset_commit.TxnOffsetCommitRequestPartition()]
    topics = [txn_offset_commit.TxnOffsetCommitRequestTopic(topic_id=hidden_id, partitions=partitions)]
    request = txn_offset_commit.TxnOffsetCommitRequest(transactional_id="t", group_id="g", topics=topics)
    (topic,) = node.request(request, txn_offset_commit.TxnOffsetCommitResponse, version=6, connection=connect(node, "alice")).topics
    assert (topic.topic_id, topic.partitions[0].error_code) == (hidden_id, DENIED)
