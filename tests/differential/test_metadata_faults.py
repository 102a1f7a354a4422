"""Shows that Apache Kafka really sends the Metadata responses that `stale-metadata`, `incomplete-metadata` and `change-port` cause."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import closing

import pytest

from jepsen_like.chaos.steps import start_nodes
from jepsen_like.chaos.systems import make_cluster
from raftkafka.base.errors import ErrorCode
from raftkafka.cluster.faults.injector import Injector
from raftkafka.cluster.layout import HOST
from raftkafka.cluster.waiting import wait_until
from raftkafka.faults.parser import parse_fault
from raftkafka.protocol.messages.create_topics import CreatableReplicaAssignment, CreatableTopic, CreatableTopicConfig, CreateTopicsRequest
from raftkafka.protocol.messages.metadata import MetadataRequestTopic, MetadataResponse, MetadataResponseTopic
from tests.java.apache_kafka import kafka_home
from tests.testing.raw_metadata import metadata_from

pytestmark = [pytest.mark.cluster, pytest.mark.java, pytest.mark.long]


@pytest.fixture(scope="module")
def injector(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Injector]:
    kafka_home()  # This skips the tests without Java.
    with closing(make_cluster("kafka", tmp_path_factory.mktemp("kafka"), 3)) as cluster:
        start_nodes(cluster, tmp_path_factory.mktemp("logs"))
        yield Injector(cluster)


def ask(injector: Injector, node_id: int, topics: list[MetadataRequestTopic] | None = None) -> MetadataResponse:
    return wait_until(lambda: metadata_from((HOST, injector.nodes.node(node_id).port), topics))


def topic_on(injector: Injector, node_id: int, name: str) -> MetadataResponseTopic:
    return wait_until(lambda: next((topic for topic in ask(injector, node_id).topics if topic.name == name), None))


def create_topic(injector: Injector, name: str, replicas: list[int], *configs: CreatableTopicConfig) -> None:
    assignment = CreatableReplicaAssignment(partition_index=0, broker_ids=replicas)
    topic = CreatableTopic(name=name, num_partitions=-1, replication_factor=-1, assignments=[assignment], configs=list(configs))
    injector.admin(lambda client: client.send(CreateTopicsRequest(topics=[topic], timeout_ms=30_000), replicas[0]))


def test_isolated_broker_names_the_old_leader_and_lacks_a_new_topic(injector: Injector) -> None:
    controller = injector.view().quorum.leader_id
    successor, lagging = (node_id for node_id in injector.nodes.node_ids if node_id != controller)
    create_topic(injector, "old", [controller, successor, lagging])
    before = topic_on(injector, lagging, "old")
    isolation = injector.inject(parse_fault(f"isolate n{lagging}"))
    election = injector.inject(parse_fault(f"elect-leader leader:old:0 n{successor}"))
    create_topic(injector, "new", [controller, successor])
    topic_id = topic_on(injector, controller, "new").topic_id

    assert topic_on(injector, controller, "old").partitions[0].leader_id == successor
    assert ask(injector, lagging).topics == [before]
    (by_name,) = ask(injector, lagging, [MetadataRequestTopic(name="new")]).topics
    assert by_name == MetadataResponseTopic(error_code=ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, name="new")
    (by_id,) = ask(injector, lagging, [MetadataRequestTopic(name=None, topic_id=topic_id)]).topics
    assert by_id == MetadataResponseTopic(error_code=ErrorCode.UNKNOWN_TOPIC_ID, name=None, topic_id=topic_id)
    injector.remove([isolation])
    assert injector.end(election)


def test_broker_leads_with_the_same_id_at_another_port(injector: Injector) -> None:
    create_topic(injector, "moved", [1, 2, 3])
    topic_on(injector, 2, "moved")
    fault = injector.inject(parse_fault("change-port n1"))
    wait_until(lambda: topic_on(injector, 2, "moved").partitions[0].leader_id == 1)
    (port,) = [broker.port for broker in ask(injector, 2).brokers if broker.node_id == 1]
    assert port != injector.nodes.node(1).port
    assert injector.end(fault)
