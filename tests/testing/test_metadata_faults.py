"""What clients see of racks, and of the faults of metadata, addresses, followers and truncated logs."""

from __future__ import annotations

import contextlib
import socket
import time
from collections.abc import Iterator
from typing import Any

import pytest
from confluent_kafka import Consumer, TopicPartition

from raftkafka.base.errors import ErrorCode
from raftkafka.cluster.waiting import TIMEOUT_S, wait_until
from raftkafka.protocol.api_keys import ApiKey
from raftkafka.protocol.framing import encode_request
from raftkafka.protocol.messages.metadata import MetadataRequest, MetadataRequestTopic, MetadataResponse
from raftkafka.testing import Cluster, ClusterError
from tests.testing.raw_metadata import VERSION, metadata_from
from tests.testing.test_cluster import send

pytestmark = pytest.mark.cluster


@pytest.fixture(scope="module")
def shared_cluster() -> Iterator[Cluster]:
    """These faults affect all topics, so they do not use the cluster of the other tests."""
    with Cluster(racks=["east", "west"]) as cluster:
        yield cluster


@pytest.fixture
def cluster(shared_cluster: Cluster) -> Iterator[Cluster]:
    shared_cluster.create_topic("orders", partitions=1, replication_factor=3)
    yield shared_cluster
    shared_cluster.restore()
    shared_cluster.delete_topic("orders")


def address_of(cluster: Cluster, node_id: int) -> tuple[str, int]:
    host, port = cluster.bootstrap_servers.split(",")[node_id - 1].split(":")
    return host, int(port)


def response_of(cluster: Cluster, node_id: int, topics: list[MetadataRequestTopic] | None) -> MetadataResponse:
    """Repeats the request, because a fault resets the connections when it begins."""
    return wait_until(lambda: metadata_from(address_of(cluster, node_id), topics))


def partition_on(cluster: Cluster, node_id: int) -> Any:
    topic = wait_until(lambda: next((each for each in response_of(cluster, node_id, None).topics if each.name == "orders"), None))
    return topic.partitions[0]


def follower_of(cluster: Cluster) -> int:
    return next(node_id for node_id in cluster.node_ids if node_id != cluster.leader_of("orders"))


def test_nodes_get_the_racks_in_turn(cluster: Cluster) -> None:
    brokers = response_of(cluster, 1, []).brokers
    assert {broker.node_id: broker.rack for broker in brokers} == {1: "east", 2: "west", 3: "east"}


@pytest.mark.parametrize("options", [{"racks": ["a", ""]}, {"racks": ["a\nnode.id=7"]}, {"racks": ["a"], "settings": {"broker.rack": "b"}}])
def test_invalid_racks_are_rejected(options: dict[str, Any]) -> None:
    with pytest.raises(ClusterError, match="rack"):
        Cluster(**options)


def test_stale_broker_names_the_old_leader_and_is_the_only_one_that_responds(cluster: Cluster) -> None:
    stale = follower_of(cluster)
    before = partition_on(cluster, stale)
    with cluster.inject(f"stale-metadata n{stale} 30 ms") as fault:
        wait_until(lambda: cluster.leader_of("orders") not in (before.leader_id, stale))
        assert partition_on(cluster, stale) == before
        assert metadata_from(address_of(cluster, before.leader_id), None) is None
        assert fault.count > 0
    wait_until(lambda: partition_on(cluster, stale).leader_epoch > before.leader_epoch)


def test_incomplete_metadata_lacks_the_topic_however_it_is_requested(cluster: Cluster) -> None:
    before = partition_on(cluster, 2)
    by_name = [MetadataRequestTopic(name="orders")]
    topic_id = response_of(cluster, 2, by_name).topics[0].topic_id
    with cluster.inject("incomplete-metadata n2 topic=orders"):
        assert "orders" not in [topic.name for topic in response_of(cluster, 2, None).topics]
        (named,) = response_of(cluster, 2, by_name).topics
        assert (named.error_code, named.name, named.partitions) == (ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, "orders", [])
        (by_id,) = response_of(cluster, 2, [MetadataRequestTopic(name=None, topic_id=topic_id)]).topics
        assert (by_id.error_code, by_id.topic_id) == (ErrorCode.UNKNOWN_TOPIC_ID, topic_id)
    assert partition_on(cluster, 2) == before


def test_other_brokers_reset_the_connection_of_a_metadata_request(cluster: Cluster) -> None:
    """An orderly close of a new connection would look like a broker that requires SASL."""
    request = encode_request(ApiKey.METADATA, VERSION, 1, "billing", MetadataRequest(topics=[]))
    with cluster.inject("incomplete-metadata n2 topic=orders"):
        for _ in range(2):  # The first connection may meet the reset with which the fault begins.
            with socket.create_connection(address_of(cluster, 1), timeout=TIMEOUT_S) as connection:
                connection.sendall(request)
                with pytest.raises(ConnectionResetError):
                    connection.recv(1)


def test_isolated_leader_resets_the_connection_of_a_client_that_looks_for_it(cluster: Cluster) -> None:
    request = encode_request(ApiKey.METADATA, VERSION, 1, "billing", MetadataRequest(topics=[MetadataRequestTopic(name="orders")]))
    leader_id = cluster.leader_of("orders")

    def is_disconnected() -> bool:
        with socket.create_connection(address_of(cluster, leader_id), timeout=TIMEOUT_S) as connection:
            connection.sendall(request)
            return not connection.recv(1)

    with cluster.inject(f"isolate n{leader_id}"), pytest.raises(ConnectionResetError):
        wait_until(is_disconnected)


def test_broker_leads_at_another_port_and_then_returns_to_its_own(cluster: Cluster) -> None:
    leader, other = cluster.leader_of("orders"), follower_of(cluster)
    own_address = address_of(cluster, leader)

    def advertised_port() -> int | None:
        return next((broker.port for broker in response_of(cluster, other, []).brokers if broker.node_id == leader), None)

    with cluster.inject("change-port leader:orders:0"):
        wait_until(lambda: partition_on(cluster, other).leader_id == leader)
        assert advertised_port() not in (None, own_address[1])
        with pytest.raises(ConnectionRefusedError):
            socket.create_connection(own_address)
        assert send(cluster.bootstrap_servers, "orders", "a", acks="all") == [0]
    wait_until(lambda: advertised_port() == own_address[1])


def test_follower_loses_its_replica_while_the_leader_stays(cluster: Cluster) -> None:
    follower = follower_of(cluster)
    before = partition_on(cluster, follower)
    with cluster.inject(f"reassign-follower n{follower}"):
        wait_until(lambda: follower not in partition_on(cluster, follower).replica_nodes)
        assert partition_on(cluster, follower).leader_id == before.leader_id
    wait_until(lambda: partition_on(cluster, follower).replica_nodes == before.replica_nodes)


def test_brokers_name_an_undetected_dead_leader_until_its_session_expires() -> None:
    with Cluster(settings={"broker.session.timeout.ms": "600000"}) as cluster:
        cluster.create_topic("orders", partitions=3, replication_factor=3)
        controller = cluster.controller()
        before = wait_until(lambda: response_of(cluster, controller, None).topics)
        victim = next(node_id for node_id in cluster.node_ids if node_id != controller)
        cluster.inject(f"kill-undetected n{victim}")
        time.sleep(1)  # After a plain kill, the election takes about 40 ms.
        with pytest.raises(ConnectionRefusedError):
            socket.create_connection(address_of(cluster, victim))
        leaders = [partition.leader_id for partition in response_of(cluster, controller, None).topics[0].partitions]
        assert victim in leaders
        assert leaders == [partition.leader_id for partition in before[0].partitions]


def test_second_fault_of_the_metadata_is_rejected(cluster: Cluster) -> None:
    with cluster.inject("incomplete-metadata n1"), pytest.raises(ClusterError, match="another fault of the metadata"):
        cluster.inject("incomplete-metadata n2")


def test_consumer_fetches_only_when_the_log_has_grown_past_its_former_end(cluster: Cluster) -> None:
    bootstrap = cluster.bootstrap_servers
    send(bootstrap, "orders", "kept")
    leader = cluster.leader_of("orders")
    config = {"bootstrap.servers": bootstrap, "group.id": "unused", "enable.auto.commit": False, "log_level": 0}
    with cluster.inject("truncate-and-regrow leader:orders:0 30 ms") as fault, contextlib.closing(Consumer(config)) as consumer:
        wait_until(lambda: cluster.leader_of("orders") != leader)
        consumer.assign([TopicPartition("orders", 0, 0)])
        wait_until(lambda: fault.count > 0, what="a held Fetch request")
        assert consumer.poll(1) is None
        for number in range(5):
            send(bootstrap, "orders", str(number))
        assert consumer.poll(TIMEOUT_S).value() == b"kept"
