"""Shows on both systems whose value counts if only the brokers, or only a separate controller, set a config.

The configured nodes set each numeric key to twice its default where that is valid, so the tests that describe configs include new keys.
"""

from __future__ import annotations

import signal
import time
import uuid
from collections.abc import Iterator, Mapping
from concurrent.futures import Future
from contextlib import closing, contextmanager, suppress
from typing import Any

import attrs
import pytest
from confluent_kafka import Consumer, Producer
from confluent_kafka.admin import AclBinding, AdminClient, AlterConfigOpType, ConfigEntry, ConfigResource, NewTopic, PartitionMetadata

from raftkafka.base.errors import ErrorCode
from raftkafka.broker.config.broker_config import EFFECTIVE_KEYS
from raftkafka.cluster import systems
from raftkafka.cluster.bench.measures import READY_TIMEOUT_S
from raftkafka.cluster.layout import HOST, NodeLayout
from raftkafka.cluster.nodes import Nodes
from raftkafka.cluster.waiting import TIMEOUT_S, wait_until
from raftkafka.config.definition import INT, LONG, ConfigDef
from raftkafka.metadata.config_defs import BROKER_DEFS, GROUP_DEFS, TOPIC_DEFS, InvalidValue, parse_value
from raftkafka.protocol.messages.alter_client_quotas import AlterClientQuotasRequest, EntityData, EntryData, OpData
from raftkafka.protocol.messages.consumer_group_heartbeat import ConsumerGroupHeartbeatRequest
from raftkafka.protocol.messages.create_topics import CreatableTopic, CreateTopicsRequest
from raftkafka.protocol.messages.find_coordinator import FindCoordinatorRequest
from raftkafka.protocol.messages.init_producer_id import InitProducerIdRequest
from raftkafka.protocol.messages.join_group import JoinGroupRequest, JoinGroupRequestProtocol
from raftkafka.protocol.messages.metadata import MetadataRequest, MetadataRequestTopic
from raftkafka.protocol.messages.share_group_heartbeat import ShareGroupHeartbeatRequest
from raftkafka.security.authorizer import STANDARD_AUTHORIZER
from tests.differential.brokers import JVM_FLAGS
from tests.differential.pair import STARTING, Broker, on_errors
from tests.java.apache_kafka import kafka_home
from tests.testing.raw_metadata import metadata_from

pytestmark = pytest.mark.cluster


def doubled_defaults() -> Iterator[tuple[str, int]]:
    """Yields each numeric key of Apache Kafka that we implement with twice its default, if that is a valid and different value."""
    for key, definition in BROKER_DEFS.items():
        if key in EFFECTIVE_KEYS and definition.type in (INT, LONG) and not definition.own:
            value = 2 * int(definition.kafka_default or definition.default or 0)
            with suppress(InvalidValue):
                if parse_value(definition, str(value)) > 0:
                    yield key, value


CONFIGS = {
    **dict(doubled_defaults()),
    "auto.leader.rebalance.enable": "false",
    "broker.heartbeat.interval.ms": 2_000,
    "broker.session.timeout.ms": 600_000,
    "compression.type": "gzip",
    "controller.quota.window.size.seconds": 50,
    "default.replication.factor": 2,
    "delete.topic.enable": "false",
    "group.consumer.max.size": 1,
    "group.consumer.min.session.timeout.ms": 10_000,
    "group.share.max.size": 1,
    "log.cleaner.dedupe.buffer.size": 16 * 2**20,  # Twice the default would fill the heap of the JVM.
    "log.cleaner.max.compaction.lag.ms": 3_600_000,
    "log.cleaner.min.cleanable.ratio": 0.25,
    "log.cleanup.policy": "compact,delete",
    "log.message.timestamp.type": "LogAppendTime",
    "log.retention.bytes": 10**9,
    "log.retention.hours": 1,
    "message.max.bytes": 2_000_000,
    "min.insync.replicas": 2,
    "num.partitions": 3,
    "offsets.topic.num.partitions": 2,
    "super.users": "User:ANONYMOUS",
    "transaction.state.log.min.isr": 1,
    "transaction.state.log.num.partitions": 2,
    "unclean.leader.election.enable": "true",
}
ON_KAFKA = (pytest.mark.java, pytest.mark.sweep)


@attrs.frozen
class Setup:
    """A running cluster of controller 1 and brokers 2 and 3."""

    system: str
    nodes: Nodes
    admin: AdminClient
    on_brokers: bool
    """Whether the brokers set `CONFIGS`. Otherwise the controller does."""

    def create(self, topic: NewTopic) -> None:
        self.admin.create_topics([topic])[topic.topic].result(TIMEOUT_S)

    def partitions(self, topic: str) -> dict[int, PartitionMetadata]:
        return wait_until(lambda: self.admin.list_topics(timeout=TIMEOUT_S).topics.get(topic)).partitions

    def shape(self, topic: str) -> tuple[int, int]:
        """Returns the partition count and the replication factor."""
        partitions = self.partitions(topic)
        return len(partitions), len(partitions[0].replicas)

    def describe(self, kind: str, name: str) -> dict[str, str]:
        """Returns the configs of a resource, as soon as a broker knows it."""
        resource = ConfigResource(kind, name)

        def described() -> dict[str, ConfigEntry] | None:
            future = self.admin.describe_configs([resource])[resource]
            return None if future.exception(TIMEOUT_S) else future.result()

        return {key: entry.value for key, entry in wait_until(described).items()}

    def send(self, request: Any, version: int, *, node_id: int = 2) -> Any:
        """Sends a request with the client id "client", and returns the response."""
        with closing(Broker(self.nodes.node(node_id).port)) as broker:
            broker.write(request, version, "")
            return broker.read(request, version, "", on_errors(*STARTING))

    def send_to_coordinator(self, key: str, request: Any, version: int, *, key_type: int = 0) -> Any:
        coordinator = self.send(FindCoordinatorRequest(key=key, key_type=key_type), 3)
        return self.send(request, version, node_id=coordinator.node_id)

    def request_metadata(self, topic: str, *, node_id: int = 2, may_create: bool = True) -> int:
        """Returns a broker's error code for a topic."""
        request = MetadataRequest(topics=[MetadataRequestTopic(name=topic)], allow_auto_topic_creation=may_create)
        return self.send(request, 9, node_id=node_id).topics[0].error_code

    def wait_for_earlier_changes(self) -> None:
        """Changes the metadata, and waits until broker 2 has applied that change, and thus all earlier ones."""
        marker = f"marker-{uuid.uuid4()}"
        self.create(NewTopic(marker, 1, 1))
        wait_until(lambda: self.request_metadata(marker, may_create=False) == ErrorCode.NONE)

    def stays_missing(self, topic: str) -> bool:
        self.wait_for_earlier_changes()
        return self.request_metadata(topic, may_create=False) != ErrorCode.NONE

    def live_brokers(self) -> set[int]:
        """Returns the unfenced brokers that broker 2 names, or none if it does not respond."""
        try:
            response = metadata_from((HOST, self.nodes.node(2).port), [])
        except OSError:
            return set()
        return {broker.node_id for broker in response.brokers} if response else set()


@pytest.fixture(
    scope="module",
    params=[
        ("raftkafka", "broker"),
        pytest.param(("raftkafka", "controller"), marks=pytest.mark.sweep),
        pytest.param(("kafka", "broker"), marks=ON_KAFKA),
        pytest.param(("kafka", "controller"), marks=ON_KAFKA),
    ],
    ids="-".join,
)
def cluster(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Setup]:
    system, configured_role = request.param
    directory = tmp_path_factory.mktemp(system)
    if system == "kafka":
        kafka_home()
        nodes = systems.apache_kafka(directory, 3, jvm_flags=JVM_FLAGS)
    else:
        nodes = systems.raftkafka(directory, 3)
    with closing(nodes):
        for node in nodes.layout.nodes:
            write_properties(node, nodes.node(1), configured_role)
        nodes.start(nodes.node_ids)
        setup = Setup(system, nodes, AdminClient({"bootstrap.servers": nodes.node(2).address, "log_level": 0}), configured_role == "broker")
        wait_until(lambda: setup.live_brokers() == {2, 3}, timeout_s=READY_TIMEOUT_S)
        yield setup


def write_properties(node: NodeLayout, controller: NodeLayout, configured_role: str) -> None:
    role = "controller" if node == controller else "broker"
    settings = {
        **(CONFIGS if role == configured_role else {}),
        "authorizer.class.name": STANDARD_AUTHORIZER,
        "allow.everyone.if.no.acl.found": "true",
        "auto.create.topics.enable": "true" if node.node_id == 2 else "false",
        "transaction.state.log.replication.factor": 1 if node == controller else 2,
        "node.id": node.node_id,
        "process.roles": role,
        "listeners": f"CONTROLLER://{node.controller_address}" if node == controller else f"PLAINTEXT://{node.address}",
        "controller.listener.names": "CONTROLLER",
        "controller.quorum.voters": f"1@{controller.controller_address}",
        "leader.imbalance.check.interval.seconds": 1 if node == controller else 3_600,
        "log.dirs": node.data_dir,
        "offsets.topic.replication.factor": 1 if node == controller else 2,
        "zookeeper.connection.timeout.ms": 18_000,  # Both systems ignore a removed key.
    }
    if role == configured_role == "controller":  # On Apache Kafka, a restarted broker may have to wait for its old session to end.
        settings["broker.session.timeout.ms"] = 40_000
    node.properties_path.write_text("".join(f"{key}={value}\n" for key, value in settings.items()))


def error_of(futures: dict[object, Future]) -> str | None:
    (future,) = futures.values()
    error = future.exception(TIMEOUT_S)
    return error.args[0].name() if error else None


def creation(*topics: str) -> CreateTopicsRequest:
    return CreateTopicsRequest(topics=[CreatableTopic(name=name, num_partitions=1, replication_factor=1) for name in topics])


@contextmanager
def mutation_quota(cluster: Setup, partitions_per_second: float) -> Iterator[None]:
    """Limits the requests of `Setup.send`."""

    def alter(*, remove: bool) -> None:
        entity = EntityData(entity_type="client-id", entity_name="client")
        change = OpData(key="controller_mutation_rate", value=partitions_per_second, remove=remove)
        cluster.send(AlterClientQuotasRequest(entries=[EntryData(entity=[entity], ops=[change])]), 1)
        cluster.wait_for_earlier_changes()

    alter(remove=False)
    try:
        yield
    finally:
        alter(remove=True)


def test_requested_topic_gets_the_defaults_of_the_controller(cluster: Setup) -> None:
    cluster.create(NewTopic("requested", -1, -1))
    assert cluster.shape("requested") == ((1, 1) if cluster.on_brokers else (3, 2))


def test_automatic_topic_gets_the_defaults_of_the_node_that_sets_them(cluster: Setup) -> None:
    cluster.request_metadata("automatic")
    assert cluster.shape("automatic") == (3, 2)


def test_internal_topic_gets_the_configs_of_the_broker(cluster: Setup) -> None:
    with closing(Consumer({"bootstrap.servers": cluster.nodes.node(2).address, "group.id": "any"})):
        assert cluster.shape("__consumer_offsets") == (2 if cluster.on_brokers else 50, 2)


def test_broker_decides_whether_a_topic_is_created_automatically(cluster: Setup) -> None:
    cluster.request_metadata("unwanted", node_id=3)
    assert cluster.stays_missing("unwanted")


def test_broker_takes_only_the_minimum_isr_from_the_controller(cluster: Setup) -> None:
    described = cluster.describe("broker", "2")
    keys = CONFIGS.keys() - {"super.users", "leader.imbalance.check.interval.seconds", "broker.heartbeat.interval.ms"}
    keys -= {key for key, definition in BROKER_DEFS.items() if definition.internal}  # DescribeConfigs does not list those.
    configured = {key for key in keys if described[key] == str(CONFIGS[key])}
    assert configured == (keys - {"min.insync.replicas"} if cluster.on_brokers else {"min.insync.replicas"})


def inheriting(definitions: Mapping[str, ConfigDef]) -> set[str]:
    """Returns the topic or group configs whose default `CONFIGS` changes."""
    return {key for key, definition in definitions.items() if CONFIGS.keys() & definition.inherits}


def changed(values: Mapping[str, str], definitions: Mapping[str, ConfigDef]) -> set[str]:
    """Returns those of these configs that do not have their usual default."""
    return {key for key in inheriting(definitions) if values[key] != definitions[key].default}


def test_log_has_the_configs_of_the_broker_except_for_the_minimum_isr(cluster: Setup) -> None:
    cluster.create(NewTopic("described", 1, 2))
    expected = inheriting(TOPIC_DEFS) - {"min.insync.replicas"} if cluster.on_brokers else {"min.insync.replicas"}
    assert changed(cluster.describe("topic", "described"), TOPIC_DEFS) == expected


def test_response_to_a_creation_shows_the_log_configs_of_the_controller(cluster: Setup) -> None:
    values = {config.name: config.value for config in cluster.send(creation("shown"), 7).topics[0].configs}
    assert changed(values, TOPIC_DEFS) == (set() if cluster.on_brokers else inheriting(TOPIC_DEFS))


def test_broker_decides_which_records_are_appended(cluster: Setup) -> None:
    cluster.create(NewTopic("appended", 1, 2))
    cluster.partitions("appended")
    producer = Producer({"bootstrap.servers": cluster.nodes.node(2).address, "message.max.bytes": 3_000_000})
    errors = []
    for key, value in ((b"large", bytes(1_500_000)), (None, b"compaction needs a key")):
        producer.produce("appended", value, key, on_delivery=lambda error, _: errors.append(error and error.name()))
        producer.flush(TIMEOUT_S)
    assert errors == ([None, "INVALID_RECORD"] if cluster.on_brokers else ["MSG_SIZE_TOO_LARGE", None])


def test_group_has_the_configs_of_the_broker(cluster: Setup) -> None:
    assert changed(cluster.describe("group", "described"), GROUP_DEFS) == (inheriting(GROUP_DEFS) if cluster.on_brokers else set())


def test_broker_decides_the_limits_of_every_kind_of_group(cluster: Setup) -> None:
    for member_id, expected in (("first", ErrorCode.NONE), ("second", ErrorCode.GROUP_MAX_SIZE_REACHED)):
        member = {"member_id": member_id, "member_epoch": 0, "subscribed_topic_names": ["missing"]}
        for request in (
            ConsumerGroupHeartbeatRequest(group_id="consumers", rebalance_timeout_ms=600_000, topic_partitions=[], **member),
            ShareGroupHeartbeatRequest(group_id="shares", **member),
        ):
            response = cluster.send_to_coordinator(request.group_id, request, 1)
            assert response.error_code == (expected if cluster.on_brokers else ErrorCode.NONE)
    protocols = [JoinGroupRequestProtocol(name="range")]
    join = JoinGroupRequest(group_id="classic", session_timeout_ms=7_000, protocol_type="any", protocols=protocols)
    expected = ErrorCode.INVALID_SESSION_TIMEOUT if cluster.on_brokers else ErrorCode.MEMBER_ID_REQUIRED
    assert cluster.send_to_coordinator("classic", join, 5).error_code == expected


def test_broker_decides_the_configs_of_transactions(cluster: Setup) -> None:
    request = InitProducerIdRequest(transactional_id="slow", transaction_timeout_ms=1_000_000)
    response = cluster.send_to_coordinator("slow", request, 4, key_type=1)
    assert response.error_code == (ErrorCode.NONE if cluster.on_brokers else ErrorCode.INVALID_TRANSACTION_TIMEOUT)
    assert cluster.shape("__transaction_state") == (2 if cluster.on_brokers else 50, 2)


def test_controller_decides_the_window_of_the_mutation_quota(cluster: Setup) -> None:
    """At this rate, the default window of 11 s allows a burst of 0.011 partitions, and the configured one of 1,100 s allows 1.1."""
    with mutation_quota(cluster, 0.001):
        response = cluster.send(creation("first", "second", "third"), 7)
        assert [topic.error_code for topic in response.topics].count(ErrorCode.NONE) == (1 if cluster.on_brokers else 2)
        cluster.request_metadata("throttled")
        assert cluster.stays_missing("throttled")


def test_controller_authorizes_a_creation_and_the_broker_a_description(cluster: Setup) -> None:
    """The client is a super user only on the configured nodes, and the ACLs deny it access on the others."""
    cluster.create(NewTopic("hidden", 1, 1))
    for kind, name, pattern, operation, permission in (
        ("broker", "kafka-cluster", "literal", "all", "allow"),
        ("broker", "kafka-cluster", "literal", "create", "deny"),
        ("topic", "denied", "prefixed", "create", "deny"),
        ("topic", "hidden", "literal", "all", "deny"),
    ):
        assert error_of(cluster.admin.create_acls([AclBinding(kind, name, pattern, "User:*", "*", operation, permission)])) is None
    cluster.wait_for_earlier_changes()

    denied = ErrorCode.TOPIC_AUTHORIZATION_FAILED
    assert cluster.request_metadata("hidden") == (ErrorCode.NONE if cluster.on_brokers else denied)
    cluster.request_metadata("denied-automatic")
    assert cluster.stays_missing("denied-automatic")
    errors = {topic.name: topic.error_code for topic in cluster.send(creation("allowed", "denied"), 7).topics}
    # Our broker also checks a request that it forwards. docs/reference/configuration.md gives the reason.
    is_denied = cluster.on_brokers or cluster.system == "raftkafka"
    assert errors == {"allowed": ErrorCode.NONE, "denied": denied if is_denied else ErrorCode.NONE}


def test_controller_decides_whether_topics_can_be_deleted(cluster: Setup) -> None:
    cluster.create(NewTopic("deleted", 1, 1))
    assert error_of(cluster.admin.delete_topics(["deleted"])) == (None if cluster.on_brokers else "TOPIC_DELETION_DISABLED")


def test_controller_checks_the_limits_of_group_configs(cluster: Setup) -> None:
    entry = ConfigEntry("consumer.session.timeout.ms", "20000", incremental_operation=AlterConfigOpType.SET)
    altered = cluster.admin.incremental_alter_configs([ConfigResource("group", "limited", incremental_configs=[entry])])
    assert error_of(altered) == ("INVALID_CONFIG" if cluster.on_brokers else None)


def test_controller_checks_a_compaction_lag_against_its_default_for_the_other(cluster: Setup) -> None:
    expected = None if cluster.on_brokers else "INVALID_CONFIG"
    assert error_of(cluster.admin.create_topics([NewTopic("late", 1, 1, config={"min.compaction.lag.ms": "7200000"})])) == expected
    cluster.create(NewTopic("delayed", 1, 1))
    entry = ConfigEntry("min.compaction.lag.ms", "7200000", incremental_operation=AlterConfigOpType.SET)
    assert error_of(cluster.admin.incremental_alter_configs([ConfigResource("topic", "delayed", incremental_configs=[entry])])) == expected


@pytest.mark.sweep
def test_controller_decides_whether_preferred_leaders_are_elected(cluster: Setup) -> None:
    cluster.nodes.signal([3], signal.SIGTERM)
    wait_until(lambda: not cluster.nodes.is_running(3))
    cluster.create(NewTopic("preferred", 1, replica_assignment=[[3, 2]]))
    cluster.nodes.start([3])
    wait_until(lambda: len(cluster.partitions("preferred")[0].isrs) == 2, timeout_s=READY_TIMEOUT_S)
    if cluster.on_brokers:
        wait_until(lambda: cluster.partitions("preferred")[0].leader == 3)
    else:
        time.sleep(5)  # This spans several of the controller's checks.
        assert cluster.partitions("preferred")[0].leader == 2


@pytest.mark.sweep
def test_controller_decides_when_a_paused_broker_is_fenced(cluster: Setup) -> None:
    cluster.nodes.signal([3], signal.SIGSTOP)
    try:
        if cluster.on_brokers:
            wait_until(lambda: cluster.live_brokers() == {2})
        else:
            time.sleep(12)  # This is longer than the default session timeout of either system.
            assert cluster.live_brokers() == {2, 3}
    finally:
        cluster.nodes.signal([3], signal.SIGCONT)
    wait_until(lambda: cluster.live_brokers() == {2, 3})


@pytest.mark.sweep
def test_controller_decides_whether_an_unclean_election_is_allowed(cluster: Setup) -> None:
    """This test comes last, because it leaves a broker stopped."""
    cluster.create(NewTopic("unclean", 1, replica_assignment=[[3, 2]], config={"min.insync.replicas": "1"}))
    for node_id in (2, 3):
        cluster.nodes.signal([node_id], signal.SIGTERM)
        wait_until(lambda node_id=node_id: not cluster.nodes.is_running(node_id))
    cluster.nodes.start([2])
    wait_until(lambda: cluster.live_brokers() == {2}, timeout_s=READY_TIMEOUT_S)
    assert cluster.partitions("unclean")[0].leader == (-1 if cluster.on_brokers else 2)
