"""Shows that Apache Kafka and raftkafka respond alike to a consumer after the fault `truncate-and-regrow`."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import closing, suppress
from typing import Any

import pytest

from jepsen_like.chaos.steps import start_nodes
from jepsen_like.chaos.systems import make_cluster
from raftkafka.base.errors import ErrorCode
from raftkafka.base.ids import TopicPartition
from raftkafka.cluster.faults.injector import Injector
from raftkafka.cluster.layout import ClusterError
from raftkafka.cluster.leadership import elect_unclean
from raftkafka.cluster.waiting import wait_until
from raftkafka.protocol.messages.create_topics import CreatableTopicConfig
from raftkafka.protocol.messages.fetch import FetchPartition, FetchRequest, FetchTopic
from raftkafka.protocol.messages.offset_for_leader_epoch import OffsetForLeaderEpochRequest, OffsetForLeaderPartition, OffsetForLeaderTopic
from tests.differential.test_metadata_faults import create_topic, topic_on
from tests.java.apache_kafka import kafka_home
from tests.testing.test_cluster import send

pytestmark = [pytest.mark.cluster, pytest.mark.long]


@pytest.fixture(params=["raftkafka", pytest.param("kafka", marks=[pytest.mark.java, pytest.mark.sweep])])
def injector(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Injector]:
    if request.param == "kafka":
        kafka_home()  # This skips the test without Java.
    with closing(make_cluster(request.param, tmp_path_factory.mktemp(request.param), 3)) as cluster:
        start_nodes(cluster, tmp_path_factory.mktemp("logs"))
        yield Injector(cluster)


def truncate_and_regrow(injector: Injector, topic: str) -> None:
    """Leaves node 2 as the leader of a log of five records, of which those at the offsets 2 and 3 have replaced others."""
    nodes = injector.nodes

    def try_to_elect_node_2() -> bool:
        with suppress(ClusterError):
            injector.admin(lambda client: elect_unclean(client, TopicPartition(topic, 0)))
        return topic_on(injector, 3, topic).partitions[0].leader_id == 2

    send(nodes.bootstrap, topic, "kept", "kept", acks="all")
    nodes.stop([2])
    wait_until(lambda: topic_on(injector, 3, topic).partitions[0].isr_nodes == [1])
    assert send(nodes.bootstrap, topic, "lost", "lost", acks="all") == [2, 3]
    nodes.kill([1])
    nodes.start([2])
    wait_until(try_to_elect_node_2, timeout_s=180)
    assert send(nodes.bootstrap, topic, "new", "new", "new", acks="all") == [2, 3, 4]


def test_only_the_leader_epochs_show_that_a_log_was_truncated_and_has_grown_again(injector: Injector) -> None:
    create_topic(injector, "regrown", [1, 2], CreatableTopicConfig(name="min.insync.replicas", value="1"))
    old_epoch = topic_on(injector, 1, "regrown").partitions[0].leader_epoch
    truncate_and_regrow(injector, "regrown")
    new_epoch = topic_on(injector, 2, "regrown").partitions[0].leader_epoch

    def fetch_at_the_former_end(last_fetched_epoch: int) -> Any:
        partition = FetchPartition(partition=0, fetch_offset=4, last_fetched_epoch=last_fetched_epoch, partition_max_bytes=1000)
        request = FetchRequest(topics=[FetchTopic(topic="regrown", partitions=[partition])])
        return injector.admin(lambda client: client.send(request, 2, max_version=12)).responses[0].partitions[0]

    def end_of_the_old_epoch(node_id: int, current_epoch: int) -> tuple[int, int]:
        partition = OffsetForLeaderPartition(partition=0, current_leader_epoch=current_epoch, leader_epoch=old_epoch)
        request = OffsetForLeaderEpochRequest(replica_id=-1, topics=[OffsetForLeaderTopic(topic="regrown", partitions=[partition])])
        response = injector.admin(lambda client: client.send(request, node_id)).topics[0].partitions[0]
        return response.error_code, response.end_offset

    without_an_epoch = fetch_at_the_former_end(-1)
    assert (without_an_epoch.error_code, b"new" in bytes(without_an_epoch.records)) == (ErrorCode.NONE, True)
    assert fetch_at_the_former_end(old_epoch).diverging_epoch.end_offset == 2
    assert end_of_the_old_epoch(2, new_epoch) == (ErrorCode.NONE, 2)
    assert end_of_the_old_epoch(2, old_epoch) == (ErrorCode.FENCED_LEADER_EPOCH, -1)
    assert end_of_the_old_epoch(2, new_epoch + 1) == (ErrorCode.UNKNOWN_LEADER_EPOCH, -1)
    assert end_of_the_old_epoch(3, new_epoch) == (ErrorCode.NOT_LEADER_OR_FOLLOWER, -1)
