"""The limits and the extra APIs that Apache Kafka does not have, on real nodes that are killed or isolated."""

from __future__ import annotations

import contextlib
from collections.abc import Callable
from typing import Any

import pytest
import trio
from confluent_kafka import Producer

from raftkafka.base.errors import ErrorCode
from raftkafka.broker.requests.router import MAX_REQUEST_BYTES
from raftkafka.client.cluster import open_cluster
from raftkafka.client.connection import RequestFailed, connect
from raftkafka.cluster.process_control.processes import start_process
from raftkafka.cluster.security.securing import security_of
from raftkafka.cluster.waiting import TIMEOUT_S, wait_until
from raftkafka.protocol.messages.balance_cluster import BalanceClusterRequest
from raftkafka.protocol.messages.create_topics import CreatableTopic, CreateTopicsRequest
from raftkafka.protocol.messages.describe_failures import DescribeFailuresRequest
from raftkafka.protocol.messages.fetch import FetchPartition, FetchRequest, FetchTopic
from raftkafka.protocol.messages.incremental_alter_configs import AlterableConfig, AlterConfigsResource, IncrementalAlterConfigsRequest
from raftkafka.protocol.messages.metadata import MetadataRequest, MetadataRequestTopic
from tests.cluster.real_cluster import RealCluster

pytestmark = [pytest.mark.cluster, pytest.mark.slow]

Start = Callable[..., RealCluster]
MIB = 1 << 20
FETCH = FetchRequest(
    max_wait_ms=0,
    max_bytes=50 * MIB,
    topics=[FetchTopic(topic="orders", partitions=[FetchPartition(partition=0, fetch_offset=0, partition_max_bytes=50 * MIB)])],
)


def response_of(cluster: RealCluster, node_id: int, request: object, *, version: int) -> Any:
    """Sends a request to one node on a new connection. Returns None if the connection fails."""

    async def send() -> Any:
        security = security_of(cluster.layout.directory)
        with contextlib.suppress(RequestFailed):
            async with connect("127.0.0.1", cluster.node(node_id).port, security=security) as connection:
                return await connection.request(request, version=version)

    return trio.run(send)


def test_new_leader_limits_the_size_of_responses_and_requests(own_cluster: Start) -> None:
    cluster = own_cluster()
    cluster.create_topic("orders", replicas=3)
    producer = Producer({"bootstrap.servers": cluster.bootstrap})
    for _ in range(12):
        producer.produce("orders", bytes(MIB // 2))
    assert producer.flush(TIMEOUT_S) == 0
    killed = cluster.leader_of("orders")
    cluster.kill(killed)

    def fetched_backlog() -> bytes | None:
        response = response_of(cluster, cluster.leader_of("orders"), FETCH, version=11)
        data = response and response.responses[0].partitions[0]
        return bytes(data.records) if data and data.high_watermark >= 12 else None

    assert 3 * MIB < len(wait_until(fetched_backlog, what="the new leader serves the backlog")) <= 4 * MIB
    leader = cluster.leader_of("orders")
    names = [MetadataRequestTopic(name=f"{number:0100}") for number in range(MAX_REQUEST_BYTES // 100)]
    assert response_of(cluster, leader, MetadataRequest(topics=names, allow_auto_topic_creation=False), version=9) is None
    wait_until(lambda: "split it into smaller requests" in cluster.log_of(leader), what="the broker logs why it closed the connection")


def test_killed_follower_rejoins_the_isr_while_its_leader_admits_no_client(own_cluster: Start) -> None:
    cluster = own_cluster()
    cluster.create_topic("orders", replicas=3)
    leader = cluster.leader_of("orders")
    follower, other = (node_id for node_id in cluster.node_ids if node_id != leader)

    def isr() -> set[int]:
        response = response_of(cluster, other, MetadataRequest(topics=[MetadataRequestTopic(name="orders")]), version=9)
        return set(response.topics[0].partitions[0].isr_nodes) if response else {-1}

    cluster.kill(follower)
    wait_until(lambda: isr() == {leader, other}, what="the killed follower leaves the ISR")
    limit = AlterConfigsResource(
        resource_type=4, resource_name=str(leader), configs=[AlterableConfig(name="max.connections", config_operation=0, value="0")]
    )
    change = IncrementalAlterConfigsRequest(resources=[limit])

    def rejects_clients() -> bool:
        response_of(cluster, leader, change, version=1)
        return response_of(cluster, leader, FETCH, version=11) is None

    wait_until(rejects_clients, what="the leader rejects clients")
    start_process(cluster.node(follower))
    wait_until(lambda: isr() == {1, 2, 3}, what="the follower fetches from the leader and rejoins the ISR")


def test_extra_apis_are_served_after_the_controller_is_killed(own_cluster: Start) -> None:
    cluster = own_cluster()
    killed = cluster.controller_id()
    cluster.kill(killed)
    survivor = next(node_id for node_id in cluster.node_ids if node_id != killed)

    def fenced() -> list[int]:
        response = response_of(cluster, survivor, BalanceClusterRequest(execute=False, timeout_ms=5_000), version=0)
        return [broker.broker_id for broker in response.brokers if broker.state == "fenced"] if response else []

    wait_until(lambda: fenced() == [killed], what="BalanceCluster reports the killed node")
    assert wait_until(lambda: response_of(cluster, survivor, DescribeFailuresRequest(), version=0), what="a response").count == 0


def test_isolated_broker_disconnects_a_consumer_because_it_could_miss_a_revoked_acl(own_cluster: Start) -> None:
    cluster = own_cluster(secured=True)

    async def create_topic() -> None:
        async with open_cluster(cluster.bootstrap, security=security_of(cluster.layout.directory)) as client:
            topic = CreatableTopic(name="orders", num_partitions=1, replication_factor=1)
            response = await client.send_to_controller(CreateTopicsRequest(topics=[topic], timeout_ms=15_000))
            assert response.topics[0].error_code == ErrorCode.NONE

    trio.run(create_topic)
    leader = cluster.leader_of("orders")
    wait_until(lambda: response_of(cluster, leader, FETCH, version=11), what="the leader serves a consumer")
    cluster.partition(leader)
    wait_until(
        lambda: (
            response_of(cluster, leader, DescribeFailuresRequest(), version=0) and response_of(cluster, leader, FETCH, version=11) is None
        ),
        what="the isolated leader responds to other requests, but disconnects the consumer",
    )
