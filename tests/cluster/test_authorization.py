"""Sends every API with and without the ACLs that it requires. Our broker and Apache Kafka must return the same errors at each step."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

import attrs
import pytest

from raftkafka.broker.handlers import SUPPORTED_APIS
from raftkafka.client.cluster import ClusterClient
from raftkafka.client.connection import api_of
from raftkafka.cluster.nodes import Nodes
from raftkafka.metadata.acls import CLUSTER_NAME, AclResource, Operation
from raftkafka.protocol import messages
from raftkafka.protocol.registry import APIS
from tests.cluster.secured_system import ADMIN, BOB, allow, as_user, delete_acls_of, secured_system

pytestmark = [pytest.mark.cluster, pytest.mark.slow, pytest.mark.essential]

TOPIC, GROUP, CLUSTER, TXN = AclResource.TOPIC, AclResource.GROUP, AclResource.CLUSTER, AclResource.TRANSACTIONAL_ID
_CODE_OF = {TOPIC: 29, GROUP: 30, CLUSTER: 31, TXN: 53}
_DENIALS = frozenset((29, 30, 31, 53, 65))
_NAME_OF = {TOPIC: "orders", GROUP: "readers", CLUSTER: CLUSTER_NAME, TXN: "payments"}


def _of(module: str, cls: str, /, **fields: Any) -> Any:
    """Builds a protocol message, or a nested struct, given its module and class name."""
    import importlib

    return getattr(importlib.import_module(f"{messages.__name__}.{module}"), cls)(**fields)


@attrs.frozen
class Case:
    """A request and the permissions that it requires, in the order in which they are checked.

    While a permission is missing, the expected error is the authorization error of its resource type.
    """

    request: Any
    steps: tuple[tuple[Any, ...], ...] = ()
    version: int | None = None
    needs_group: bool = False
    """Whether the share group must exist. Otherwise Apache Kafka reports the missing group first, or reports nothing."""

    @property
    def name(self) -> str:
        return api_of(self.request).name


T, G, X = "orders", "readers", "payments"


def _alter(kind: int, name: str) -> Any:
    configs = [_of("incremental_alter_configs", "AlterableConfig", name="retention.ms", config_operation=0, value="1000")]
    resource = _of("incremental_alter_configs", "AlterConfigsResource", resource_type=kind, resource_name=name, configs=configs)
    return _of("incremental_alter_configs", "IncrementalAlterConfigsRequest", resources=[resource], validate_only=True)


def _describe(kind: int, name: str) -> Any:
    resource = _of("describe_configs", "DescribeConfigsResource", resource_type=kind, resource_name=name, configuration_keys=None)
    return _of("describe_configs", "DescribeConfigsRequest", resources=[resource])


def _filter(cls: str, module: str) -> dict[str, int]:
    return {"resource_type_filter": 1, "pattern_type_filter": 1, "operation": 1, "permission_type": 1}


def share_cases() -> list[Case]:
    """Returns the cases for the share group APIs and the share coordinator APIs."""
    read, describe, delete = Operation.READ, Operation.DESCRIBE, Operation.DELETE
    member = {"group_id": "queue", "member_id": "AAAAAAAAAAAAAAAAAAAAAA"}
    described = _of("describe_share_group_offsets", "DescribeShareGroupOffsetsRequestTopic", topic_name=T, partitions=[0])
    group = _of("describe_share_group_offsets", "DescribeShareGroupOffsetsRequestGroup", group_id="queue", topics=[described])
    altered = _of("alter_share_group_offsets", "AlterShareGroupOffsetsRequestPartition", partition_index=0, start_offset=0)
    altered = _of("alter_share_group_offsets", "AlterShareGroupOffsetsRequestTopic", topic_name=T, partitions=[altered])
    deleted = _of("delete_share_group_offsets", "DeleteShareGroupOffsetsRequestTopic", topic_name=T)
    heartbeat = _of("share_group_heartbeat", "ShareGroupHeartbeatRequest", member_epoch=0, subscribed_topic_names=[T], **member)
    fetch = {"max_wait_ms": 10, "max_records": 1, "batch_size": 1}
    return [
        Case(heartbeat, ((GROUP, read, "queue"), (TOPIC, describe))),
        # This group has no members. The topics of members require further permissions, which the broker's own tests cover.
        Case(_of("share_group_describe", "ShareGroupDescribeRequest", group_ids=["idle"]), ((GROUP, describe, "idle"),)),
        Case(_of("share_fetch", "ShareFetchRequest", share_session_epoch=0, **member, **fetch), ((GROUP, read, "queue"),)),
        Case(_of("share_acknowledge", "ShareAcknowledgeRequest", share_session_epoch=1, **member), ((GROUP, read, "queue"),)),
        Case(
            _of("describe_share_group_offsets", "DescribeShareGroupOffsetsRequest", groups=[group]),
            ((GROUP, describe, "queue"), (TOPIC, describe)),
            needs_group=True,
        ),
        Case(
            _of("alter_share_group_offsets", "AlterShareGroupOffsetsRequest", group_id="queue", topics=[altered]),
            ((GROUP, read, "queue"), (TOPIC, read)),
            needs_group=True,
        ),
        Case(
            _of("delete_share_group_offsets", "DeleteShareGroupOffsetsRequest", group_id="queue", topics=[deleted]),
            ((GROUP, delete, "queue"), (TOPIC, read)),
            needs_group=True,
        ),
        *(Case(_state(name), ((CLUSTER, Operation.CLUSTER_ACTION),)) for name in _STATES),
    ]


_STATES = ("initialize_share_group_state", "read_share_group_state", "write_share_group_state", "delete_share_group_state")
_STATES += ("read_share_group_state_summary",)


def _state(module: str) -> Any:
    """Builds a request that a partition leader sends to the share coordinator."""
    name = "".join(map(str.capitalize, module.split("_")))
    of_topics = module.removesuffix("_summary")  # Both read requests have the same topics.
    partition = _of(of_topics, "PartitionData", partition=0)
    topic = _of(of_topics, f"{of_topics.split('_')[0].capitalize()}StateData", topic_id=b"t" * 16, partitions=[partition])
    return _of(module, f"{name}Request", group_id="queue", topics=[topic])


def cases() -> list[Case]:
    read, write, delete, alter, describe = Operation.READ, Operation.WRITE, Operation.DELETE, Operation.ALTER, Operation.DESCRIBE
    action, create = Operation.CLUSTER_ACTION, Operation.CREATE
    partition = [_of("list_offsets", "ListOffsetsPartition", partition_index=0, timestamp=-1)]
    commit = [_of("offset_commit", "OffsetCommitRequestPartition", partition_index=0, committed_offset=1, committed_metadata="")]
    txn_commit = [_of("txn_offset_commit", "TxnOffsetCommitRequestPartition", partition_index=0, committed_offset=1, committed_metadata="")]
    fetched = [_of("fetch", "FetchPartition", partition=0, fetch_offset=0, partition_max_bytes=1000)]
    fetch = {"max_wait_ms": 10, "min_bytes": 0, "topics": [_of("fetch", "FetchTopic", topic=T, partitions=fetched)]}
    epochs = [_of("offset_for_leader_epoch", "OffsetForLeaderPartition", partition=0, leader_epoch=0)]
    member = {"group_id": G, "member_id": "m"}
    new = [_of("create_topics", "CreatableTopic", name="fresh", num_partitions=1, replication_factor=1)]
    acl = _of(
        "create_acls", "AclCreation", resource_type=2, resource_name="x", principal="User:x", host="*", operation=3, permission_type=3
    )
    no_acl = _of("delete_acls", "DeleteAclsFilter", **(_filter("", "") | {"principal_filter": "User:nobody"}))
    scram = _of("alter_user_scram_credentials", "ScramCredentialDeletion", name="nobody", mechanism=1)
    marker = {"producer_id": 1, "producer_epoch": 0, "transaction_result": False, "coordinator_epoch": 0}
    marked = _of(
        "write_txn_markers",
        "WritableTxnMarker",
        **marker,
        topics=[_of("write_txn_markers", "WritableTxnMarkerTopic", name=T, partition_indexes=[0])],
    )
    produced = _of("produce", "TopicProduceData", name=T, partition_data=[_of("produce", "PartitionProduceData", index=0, records=b"")])
    quota = _of("describe_client_quotas", "DescribeClientQuotasRequest", components=[], strict=False)
    txn = {"transactional_id": X, "producer_id": 7, "producer_epoch": 0}
    old_txn = {f"v3_and_below_{name}": value for name, value in txn.items()}
    return [
        Case(_of("produce", "ProduceRequest", acks=1, timeout_ms=1000, topic_data=[produced]), ((TOPIC, write),), version=9),
        Case(_of("produce", "ProduceRequest", transactional_id=X, acks=1, timeout_ms=9, topic_data=[]), (), version=9),
        Case(_of("fetch", "FetchRequest", **fetch), ((TOPIC, read),), version=12),
        Case(_of("fetch", "FetchRequest", replica_id=1, **fetch), ((TOPIC, read, CLUSTER, action),), version=12),
        Case(
            _of(
                "list_offsets",
                "ListOffsetsRequest",
                replica_id=-1,
                topics=[_of("list_offsets", "ListOffsetsTopic", name=T, partitions=partition)],
            ),
            ((TOPIC, describe),),
        ),
        Case(_of("metadata", "MetadataRequest", topics=[_of("metadata", "MetadataRequestTopic", name=T)]), ((TOPIC, describe),)),
        Case(
            _of(
                "offset_commit",
                "OffsetCommitRequest",
                **member,
                topics=[_of("offset_commit", "OffsetCommitRequestTopic", name=T, partitions=commit)],
            ),
            ((GROUP, read), (TOPIC, read)),
            version=9,
        ),
        Case(
            _of(
                "offset_fetch",
                "OffsetFetchRequest",
                groups=[
                    _of(
                        "offset_fetch",
                        "OffsetFetchRequestGroup",
                        group_id=G,
                        topics=[_of("offset_fetch", "OffsetFetchRequestTopics", name=T, partition_indexes=[0])],
                    )
                ],
            ),
            ((GROUP, describe), (TOPIC, describe)),
            version=8,
        ),
        Case(_of("find_coordinator", "FindCoordinatorRequest", key_type=0, coordinator_keys=[G]), ((GROUP, describe),)),
        Case(_of("find_coordinator", "FindCoordinatorRequest", key_type=1, coordinator_keys=[X]), ((TXN, describe),)),
        Case(
            _of(
                "join_group",
                "JoinGroupRequest",
                group_id=G,
                session_timeout_ms=10_000,
                rebalance_timeout_ms=10_000,
                member_id="",
                protocol_type="consumer",
                protocols=[_of("join_group", "JoinGroupRequestProtocol", name="range", metadata=b"")],
            ),
            ((GROUP, read),),
        ),
        Case(_of("heartbeat", "HeartbeatRequest", generation_id=1, **member), ((GROUP, read),)),
        Case(
            _of("leave_group", "LeaveGroupRequest", group_id=G, members=[_of("leave_group", "MemberIdentity", member_id="m")]),
            ((GROUP, read),),
        ),
        Case(
            _of("sync_group", "SyncGroupRequest", generation_id=1, protocol_type="consumer", protocol_name="r", **member), ((GROUP, read),)
        ),
        Case(_of("describe_groups", "DescribeGroupsRequest", groups=[G]), ((GROUP, describe),)),
        Case(_of("create_topics", "CreateTopicsRequest", topics=new, validate_only=True), ((TOPIC, create, "fresh"),)),
        Case(_of("create_topics", "CreateTopicsRequest", topics=new, validate_only=True), ((TOPIC, create, "fresh", CLUSTER, create),)),
        Case(
            _of("delete_topics", "DeleteTopicsRequest", topics=[_of("delete_topics", "DeleteTopicState", name="doomed")], timeout_ms=5_000),
            ((TOPIC, delete, "doomed"),),
        ),
        Case(
            _of(
                "delete_records",
                "DeleteRecordsRequest",
                topics=[
                    _of(
                        "delete_records",
                        "DeleteRecordsTopic",
                        name=T,
                        partitions=[_of("delete_records", "DeleteRecordsPartition", partition_index=0, offset=0)],
                    )
                ],
                timeout_ms=1000,
            ),
            ((TOPIC, delete),),
        ),
        Case(_of("init_producer_id", "InitProducerIdRequest", transactional_id=X, transaction_timeout_ms=1000), ((TXN, write),)),
        Case(_of("init_producer_id", "InitProducerIdRequest", transactional_id=None), ((CLUSTER, Operation.IDEMPOTENT_WRITE),)),
        Case(_of("init_producer_id", "InitProducerIdRequest", transactional_id=None), ((CLUSTER, write, T, TOPIC, write),)),
        Case(
            _of(
                "offset_for_leader_epoch",
                "OffsetForLeaderEpochRequest",
                replica_id=-1,
                topics=[_of("offset_for_leader_epoch", "OffsetForLeaderTopic", topic=T, partitions=epochs)],
            ),
            ((TOPIC, describe),),
        ),
        Case(
            _of(
                "add_partitions_to_txn",
                "AddPartitionsToTxnRequest",
                v3_and_below_topics=[_of("add_partitions_to_txn", "AddPartitionsToTxnTopic", name=T, partitions=[0])],
                **old_txn,
            ),
            ((TXN, write), (TOPIC, write)),
            version=3,
        ),
        Case(_of("add_offsets_to_txn", "AddOffsetsToTxnRequest", group_id=G, **txn), ((TXN, write), (GROUP, read))),
        Case(_of("end_txn", "EndTxnRequest", committed=False, **txn), ((TXN, write),)),
        Case(_of("write_txn_markers", "WriteTxnMarkersRequest", markers=[marked]), ((CLUSTER, action),)),
        Case(
            _of(
                "txn_offset_commit",
                "TxnOffsetCommitRequest",
                group_id=G,
                topics=[_of("txn_offset_commit", "TxnOffsetCommitRequestTopic", name=T, partitions=txn_commit)],
                **txn,
            ),
            ((TXN, write), (GROUP, read), (TOPIC, read)),
            version=5,
        ),
        Case(_of("describe_acls", "DescribeAclsRequest", **_filter("", "")), ((CLUSTER, describe),)),
        Case(_of("create_acls", "CreateAclsRequest", creations=[acl]), ((CLUSTER, alter),)),
        Case(_of("delete_acls", "DeleteAclsRequest", filters=[no_acl]), ((CLUSTER, alter),)),
        Case(_describe(2, T), ((TOPIC, Operation.DESCRIBE_CONFIGS),)),
        Case(_describe(4, "1"), ((CLUSTER, Operation.DESCRIBE_CONFIGS),)),
        Case(_describe(32, G), ((GROUP, Operation.DESCRIBE_CONFIGS),)),
        Case(_alter(2, T), ((TOPIC, Operation.ALTER_CONFIGS),)),
        Case(_alter(4, "1"), ((CLUSTER, Operation.ALTER_CONFIGS),)),
        Case(_alter(32, G), ((GROUP, Operation.ALTER_CONFIGS),)),
        Case(
            _of(
                "alter_configs",
                "AlterConfigsRequest",
                resources=[_of("alter_configs", "AlterConfigsResource", resource_type=2, resource_name=T)],
                validate_only=True,
            ),
            ((TOPIC, Operation.ALTER_CONFIGS),),
        ),
        Case(
            _of(
                "alter_replica_log_dirs",
                "AlterReplicaLogDirsRequest",
                dirs=[
                    _of(
                        "alter_replica_log_dirs",
                        "AlterReplicaLogDir",
                        path="/nowhere",
                        topics=[_of("alter_replica_log_dirs", "AlterReplicaLogDirTopic", name=T, partitions=[0])],
                    )
                ],
            ),
            ((CLUSTER, alter),),
        ),
        Case(_of("describe_log_dirs", "DescribeLogDirsRequest", topics=None), ((CLUSTER, describe),)),
        Case(
            _of(
                "create_partitions",
                "CreatePartitionsRequest",
                topics=[_of("create_partitions", "CreatePartitionsTopic", name=T, count=9, assignments=None)],
                timeout_ms=1000,
                validate_only=True,
            ),
            ((TOPIC, alter),),
        ),
        Case(_of("delete_groups", "DeleteGroupsRequest", groups_names=["gone"]), ((GROUP, delete, "gone"),)),
        Case(
            _of(
                "elect_leaders", "ElectLeadersRequest", topic_partitions=[_of("elect_leaders", "TopicPartitions", topic=T, partitions=[0])]
            ),
            ((CLUSTER, alter),),
        ),
        Case(_of("alter_partition_reassignments", "AlterPartitionReassignmentsRequest", topics=[]), ((CLUSTER, alter),)),
        Case(_of("list_partition_reassignments", "ListPartitionReassignmentsRequest", topics=None), ((CLUSTER, describe),)),
        Case(
            _of(
                "offset_delete",
                "OffsetDeleteRequest",
                group_id=G,
                topics=[
                    _of(
                        "offset_delete",
                        "OffsetDeleteRequestTopic",
                        name=T,
                        partitions=[_of("offset_delete", "OffsetDeleteRequestPartition", partition_index=0)],
                    )
                ],
            ),
            ((GROUP, delete), (TOPIC, read)),
        ),
        Case(quota, ((CLUSTER, Operation.DESCRIBE_CONFIGS),)),
        Case(
            _of(
                "alter_client_quotas",
                "AlterClientQuotasRequest",
                entries=[
                    _of(
                        "alter_client_quotas",
                        "EntryData",
                        entity=[_of("alter_client_quotas", "EntityData", entity_type="user", entity_name="x")],
                        ops=[_of("alter_client_quotas", "OpData", key="producer_byte_rate", value=9.0, remove=False)],
                    )
                ],
                validate_only=True,
            ),
            ((CLUSTER, Operation.ALTER_CONFIGS),),
        ),
        Case(
            _of(
                "describe_user_scram_credentials",
                "DescribeUserScramCredentialsRequest",
                users=[_of("describe_user_scram_credentials", "UserName", name="nobody")],
            ),
            ((CLUSTER, describe),),
        ),
        Case(_of("alter_user_scram_credentials", "AlterUserScramCredentialsRequest", deletions=[scram]), ((CLUSTER, alter),)),
        Case(
            _of(
                "describe_quorum",
                "DescribeQuorumRequest",
                topics=[
                    _of(
                        "describe_quorum",
                        "RequestTopicData",
                        topic_name="__cluster_metadata",
                        partitions=[_of("describe_quorum", "RequestPartitionData", partition_index=0)],
                    )
                ],
            ),
            ((CLUSTER, describe),),
        ),
        Case(_of("update_features", "UpdateFeaturesRequest", feature_updates=[], validate_only=True), ((CLUSTER, alter),)),
        Case(_of("describe_cluster", "DescribeClusterRequest"), ()),
        Case(
            _of(
                "describe_producers",
                "DescribeProducersRequest",
                topics=[_of("describe_producers", "TopicRequest", name=T, partition_indexes=[0])],
            ),
            ((TOPIC, read),),
        ),
        Case(_of("unregister_broker", "UnregisterBrokerRequest", broker_id=999), ((CLUSTER, alter),)),
        Case(_of("describe_transactions", "DescribeTransactionsRequest", transactional_ids=[X]), ((TXN, describe),)),
        Case(_of("list_transactions", "ListTransactionsRequest"), ()),
        Case(_of("list_groups", "ListGroupsRequest"), ()),
        Case(
            _of(
                "consumer_group_heartbeat",
                "ConsumerGroupHeartbeatRequest",
                group_id="new",
                member_id="m",
                member_epoch=0,
                rebalance_timeout_ms=9_000,
                subscribed_topic_names=[T],
                topic_partitions=[],
            ),
            ((GROUP, read, "new"), (TOPIC, describe)),
        ),
        Case(_of("consumer_group_describe", "ConsumerGroupDescribeRequest", group_ids=[G]), ((GROUP, describe),)),
        Case(_of("list_config_resources", "ListConfigResourcesRequest", resource_types=[16]), ((CLUSTER, Operation.DESCRIBE_CONFIGS),)),
        *share_cases(),
        Case(
            _of(
                "describe_topic_partitions",
                "DescribeTopicPartitionsRequest",
                topics=[_of("describe_topic_partitions", "TopicRequest", name=T)],
                response_partition_limit=9,
            ),
            ((TOPIC, describe),),
        ),
    ]


CASES = cases()
_SESSION = frozenset({"ApiVersions", "SaslHandshake", "SaslAuthenticate"})
_OTHERS = frozenset({"AddRaftVoter", "RemoveRaftVoter"})
"""The APIs that are not tested because they would change the quorum that the test depends on."""


def test_every_api_has_a_case() -> None:
    served = {APIS[key].name for key in SUPPORTED_APIS}
    assert served - _SESSION - _OTHERS == {case.name for case in CASES}


@pytest.fixture(scope="module", params=["ours", pytest.param("apache", marks=[pytest.mark.java])])
def system(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Nodes]:
    with secured_system(request.param, tmp_path_factory.mktemp(request.param)) as running:

        async def prepare(client: ClusterClient) -> None:
            topics = [_of("create_topics", "CreatableTopic", name=name, num_partitions=1, replication_factor=1) for name in (T, "doomed")]
            response = await client.send_to_controller(_of("create_topics", "CreateTopicsRequest", topics=topics))
            assert [topic.error_code for topic in response.topics] == [0, 0]
            await client.coordinator_id(G)
            await client.coordinator_id(X, 1)

        as_user(running, ADMIN, prepare)
        yield running


@pytest.mark.parametrize("case", CASES, ids=lambda case: case.name)
def test_api_requires_its_permissions(system: Nodes, case: Case) -> None:
    if case.needs_group and system.name != "raftkafka":
        pytest.skip("there is no such share group")

    async def denials(client: ClusterClient) -> set[int]:
        return _codes(await client.send(case.request, max_version=case.version)) & _DENIALS

    as_user(system, ADMIN, lambda client: delete_acls_of(client, BOB))
    for step in case.steps:
        kind, operation, *rest = step
        name = rest.pop(0) if rest and isinstance(rest[0], str) else _NAME_OF[kind]
        assert as_user(system, BOB, denials) == {_CODE_OF[kind]}, f"without {operation.name} on {kind.name} {name}"
        if rest:  # an alternative permission is also sufficient
            kind, operation = rest
            name = _NAME_OF[kind]
        as_user(system, ADMIN, lambda client, k=kind, o=operation, n=name: allow(client, BOB, o, k, n))
    assert as_user(system, BOB, denials) == set()


def _renamed(value: Any) -> Any:
    """Returns a copy of the value in which the topic name is replaced by a topic that does not exist."""
    if isinstance(value, list):
        return [_renamed(item) for item in value]
    if attrs.has(type(value)):
        return attrs.evolve(value, **{field.name: _renamed(getattr(value, field.name)) for field in attrs.fields(type(value))})
    return "nowhere" if value == T else value


@pytest.mark.parametrize("case", [case for case in CASES if _renamed(case.request) != case.request], ids=lambda case: case.name)
def test_unauthorized_client_cannot_tell_whether_a_topic_exists(system: Nodes, case: Case) -> None:
    if case.name in ("AlterShareGroupOffsets", "ElectLeaders") and system.name != "raftkafka":
        pytest.skip("the error response of Apache Kafka contains the topic id or a dump of the request")

    async def allow_all_but_topics(client: ClusterClient) -> None:
        await delete_acls_of(client, BOB)
        for kind in (GROUP, TXN):
            await allow(client, BOB, Operation.ALL, kind, "*")

    as_user(system, ADMIN, allow_all_but_topics)
    about_one, about_none = (
        as_user(system, BOB, lambda client, request=request: client.send(request, max_version=case.version))
        for request in (case.request, _renamed(case.request))
    )
    assert _renamed(about_one) == about_none


def _codes(response: Any) -> set[int]:
    """Returns all error codes of a response, including nested ones."""
    found = set()
    for field in attrs.fields(type(response)):
        value = getattr(response, field.name)
        # that code only tells whether the response may include the configs
        if field.name.endswith("error_code") and field.name != "topic_config_error_code":
            found.add(int(value))
        for item in value if isinstance(value, list) else ():
            if attrs.has(type(item)):
                found |= _codes(item)
    return found
