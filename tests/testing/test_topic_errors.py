"""The option `topic` of error injection, with requests that hold two topics."""

from __future__ import annotations

import time
from collections.abc import Iterator
from typing import Any

import pytest
import trio
from kafka import KafkaConsumer

from raftkafka.base.errors import ErrorCode
from raftkafka.client.cluster import open_cluster
from raftkafka.client.connection import RequestFailed
from raftkafka.cluster.waiting import TIMEOUT_S, wait_until
from raftkafka.protocol.messages.fetch import FetchPartition, FetchRequest, FetchTopic, ForgottenTopic
from raftkafka.protocol.messages.init_producer_id import InitProducerIdRequest
from raftkafka.protocol.messages.produce import PartitionProduceData, ProduceRequest, TopicProduceData
from raftkafka.storage.record_batch import Record, build_batch, decode_records
from raftkafka.testing import Cluster, ClusterError
from tests.testing.test_cluster import send

pytestmark = pytest.mark.cluster

BY_NAME_AND_BY_ID = pytest.mark.parametrize("version", [12, 13])
REJECTED = ErrorCode.NOT_LEADER_OR_FOLLOWER


@pytest.fixture(scope="module")
def cluster() -> Iterator[Cluster]:
    with Cluster(nodes=1) as started:
        yield started


class Client:
    """Sends requests for the topics `hit` and `other` in one version."""

    def __init__(self, cluster: Cluster, version: int) -> None:
        self.cluster, self.version = cluster, version
        self.hit, self.other = (cluster.create_topic(f"{name}-{time.time_ns()}") for name in ("hit", "other"))
        self.ids = {topic.name: topic.topic_id for topic in self._call(lambda client: client.metadata()).topics}
        self.names = {bytes(topic_id): name for name, topic_id in self.ids.items()}

    def _call(self, work: Any) -> Any:
        async def run() -> Any:
            async with open_cluster(self.cluster.bootstrap, timeout_s=TIMEOUT_S) as client:
                return await work(client)

        return trio.run(run)

    def send(self, request: object) -> Any:
        return self._call(lambda client: client.send(request, max_version=self.version, once=True))

    def produce(self, *topics: str, **batch: Any) -> dict[str, tuple[int, int]]:
        """Returns the error code and the offset for each topic."""
        data = [PartitionProduceData(index=0, records=build_batch([Record(0, int(time.time() * 1000), None, b"a")], **batch))]
        entries = [TopicProduceData(name=topic, topic_id=self.ids[topic], partition_data=data) for topic in topics]
        response = self.send(ProduceRequest(acks=-1, timeout_ms=60_000, topic_data=entries))
        return {
            topic.name or self.names[bytes(topic.topic_id)]: (each.error_code, each.base_offset)
            for topic in response.responses
            for each in topic.partition_responses
        }

    def fetch(self, *topics: str, forget: str = "", **fields: Any) -> Any:
        partitions = [FetchPartition(partition=0, partition_max_bytes=1000)]
        entries = [FetchTopic(topic=topic, topic_id=self.ids[topic], partitions=partitions) for topic in topics]
        forgotten = [ForgottenTopic(topic=forget, topic_id=self.ids[forget], partitions=[0])] if forget else []
        return self.send(FetchRequest(topics=entries, forgotten_topics_data=forgotten, **fields))

    def fetched(self, response: Any) -> dict[str, tuple[int, int]]:
        """Returns the error code and the number of records for each topic."""
        return {
            topic.topic or self.names[bytes(topic.topic_id)]: (each.error_code, len(decode_records(each.records)) if each.records else 0)
            for topic in response.responses
            for each in topic.partitions
        }


@BY_NAME_AND_BY_ID
@pytest.mark.parametrize("execute", [False, True])
def test_produce_error_affects_and_counts_only_its_topic(cluster: Cluster, version: int, execute: bool) -> None:
    client = Client(cluster, version)
    hit, other = client.hit, client.other
    with cluster.inject_error("Produce", REJECTED.name, topic=hit, skip=1, times=1, execute=execute) as fault:
        assert client.produce(other) == {other: (0, 0)}
        assert client.produce(hit) == {hit: (0, 0)}
        assert client.produce(other) == {other: (0, 1)}
        assert client.produce(hit, other) == {hit: (REJECTED, -1), other: (0, 2)}
        assert client.produce(hit, other) == {hit: (0, 1 + execute), other: (0, 3)}
        assert fault.count == 1 and f"for topic {hit}" in fault.text


@BY_NAME_AND_BY_ID
def test_batch_behind_a_rejected_batch_is_rejected_only_in_its_topic(cluster: Cluster, version: int) -> None:
    client = Client(cluster, version)
    hit, other = client.hit, client.other
    granted = wait_until(lambda: (each := client.send(InitProducerIdRequest(transactional_id=None))).error_code == 0 and each)
    producer = {"producer_id": granted.producer_id, "producer_epoch": 0}
    with cluster.inject(f"inject-error topic={hit} times=1"):
        assert client.produce(hit, other, base_sequence=0, **producer) == {hit: (REJECTED, -1), other: (0, 0)}
        assert client.produce(hit, other, base_sequence=1, **producer) == {hit: (REJECTED, -1), other: (0, 1)}
        assert client.produce(hit, base_sequence=0, **producer) == {hit: (0, 0)}


def test_each_topic_gets_the_error_of_its_own_fault(cluster: Cluster) -> None:
    client = Client(cluster, 13)
    hit, other, duplicate = client.hit, client.other, ErrorCode.DUPLICATE_SEQUENCE_NUMBER
    with cluster.inject(f"inject-error topic={hit}"), cluster.inject(f"inject-error topic={other} error={duplicate.name}"):
        assert client.produce(hit, other) == {hit: (REJECTED, -1), other: (duplicate, -1)}
    assert client.produce(hit, other) == {hit: (0, 0), other: (0, 1)}


@BY_NAME_AND_BY_ID
def test_fetch_error_affects_only_the_sessions_and_the_partitions_of_its_topic(cluster: Cluster, version: int) -> None:
    client = Client(cluster, version)
    hit, other = client.hit, client.other
    client.produce(hit, other)
    both, unrelated = client.fetch(hit, other, session_epoch=0).session_id, client.fetch(other, session_epoch=0).session_id
    with cluster.inject_error("Fetch", REJECTED.name, topic=hit, times=1) as fault:
        assert client.fetch(session_id=unrelated, session_epoch=1).error_code == 0
        assert client.fetch(session_id=both, session_epoch=1).error_code == ErrorCode.FETCH_SESSION_ID_NOT_FOUND
        response = client.fetch(hit, other, session_epoch=0, min_bytes=1_000_000, max_wait_ms=3_600_000)
        assert (client.fetched(response), response.session_id, fault.count) == ({hit: (REJECTED, 0), other: (0, 1)}, 0, 1)
        response = client.fetch(hit, other, session_epoch=0)
        assert client.fetched(response) == {hit: (0, 1), other: (0, 1)}
        assert client.fetch(session_id=response.session_id, session_epoch=1).error_code == 0


@BY_NAME_AND_BY_ID
def test_delay_counts_the_fetches_whose_session_holds_its_topic(cluster: Cluster, version: int) -> None:
    client = Client(cluster, version)
    session_id = client.fetch(client.hit, client.other, session_epoch=0).session_id
    with cluster.delay_responses("Fetch", ms=1, topic=client.hit) as fault:
        assert (client.fetch(session_id=session_id, session_epoch=1).error_code, fault.count) == (0, 1)
        assert (client.fetch(session_id=session_id, session_epoch=2, forget=client.hit).error_code, fault.count) == (0, 1)
        assert (client.fetch(session_id=session_id, session_epoch=3).error_code, fault.count) == (0, 1)


def test_only_a_request_with_the_topic_is_dropped(cluster: Cluster) -> None:
    client = Client(cluster, 13)
    with cluster.drop_response("Produce", topic=client.hit, execute=False):
        assert client.produce(client.other) == {client.other: (0, 0)}
        with pytest.raises(RequestFailed):
            client.produce(client.hit, client.other)
    assert client.produce(client.hit, client.other) == {client.hit: (0, 0), client.other: (0, 1)}


def test_consumer_with_a_session_reads_the_other_topic_and_later_catches_up(cluster: Cluster) -> None:
    hit, other = cluster.create_topic("session-hit"), cluster.create_topic("session-other")
    send(cluster.bootstrap, hit, "first")
    consumer = KafkaConsumer(hit, other, **cluster.kafka_python_config(), auto_offset_reset="earliest", consumer_timeout_ms=60_000)
    assert next(consumer).value == b"first"
    with cluster.inject_error("Fetch", REJECTED.name, topic=hit) as fault:
        wait_until(lambda: consumer.poll(20) or fault.count)  # until the fetch that was already waiting has ended
        send(cluster.bootstrap, hit, "held back")
        send(cluster.bootstrap, other, "served")
        assert next(consumer).value == b"served"
    assert next(consumer).value == b"held back"
    consumer.close()


def test_topic_is_rejected_for_other_apis(cluster: Cluster) -> None:
    with pytest.raises(ClusterError, match="only with the APIs Produce and Fetch, not with OffsetCommit"):
        cluster.inject_error("OffsetCommit", "NOT_COORDINATOR", topic="orders")
