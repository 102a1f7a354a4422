"""A share group on a full node: members join, acquire and acknowledge records, and accepted records are never redelivered."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

import pytest

from raftkafka.base.errors import ErrorCode
from raftkafka.base.ids import id_to_text
from raftkafka.broker.metrics.page import metrics_page
from raftkafka.coordinator.share_states import ShareStateResult
from raftkafka.protocol.messages import share_acknowledge, share_fetch
from raftkafka.protocol.messages.alter_share_group_offsets import (
    AlterShareGroupOffsetsRequest,
    AlterShareGroupOffsetsResponse,
)
from raftkafka.protocol.messages.alter_share_group_offsets import AlterShareGroupOffsetsRequestPartition as AlterPartition
from raftkafka.protocol.messages.alter_share_group_offsets import AlterShareGroupOffsetsRequestTopic as AlterTopic
from raftkafka.protocol.messages.delete_groups import DeleteGroupsRequest, DeleteGroupsResponse
from raftkafka.protocol.messages.delete_share_group_offsets import DeleteShareGroupOffsetsRequest, DeleteShareGroupOffsetsResponse
from raftkafka.protocol.messages.delete_share_group_offsets import DeleteShareGroupOffsetsRequestTopic as DeleteTopic
from raftkafka.protocol.messages.describe_share_group_offsets import (
    DescribeShareGroupOffsetsRequest,
    DescribeShareGroupOffsetsRequestGroup,
    DescribeShareGroupOffsetsRequestTopic,
    DescribeShareGroupOffsetsResponse,
)
from raftkafka.protocol.messages.find_coordinator import FindCoordinatorRequest, FindCoordinatorResponse
from raftkafka.protocol.messages.incremental_alter_configs import (
    AlterableConfig,
    AlterConfigsResource,
    IncrementalAlterConfigsRequest,
    IncrementalAlterConfigsResponse,
)
from raftkafka.protocol.messages.share_group_heartbeat import ShareGroupHeartbeatRequest, ShareGroupHeartbeatResponse
from raftkafka.share.share_partition import SharePartition
from raftkafka.storage.record_batch import Record, batches, build_batch, decode_records
from tests.broker.one_node import OneNode
from tests.broker.records import produce
from tests.broker.test_metrics import scrape

ACCEPT, RELEASE, REJECT, RENEW = 1, 2, 3, 4


class Member:
    """A share consumer with one connection to the node, which is its coordinator and its leader."""

    def __init__(self, node: OneNode, topic_id: bytes, name: str, *, group: str = "workers") -> None:
        self.node, self.topic_id, self.name, self.group = node, topic_id, name, group
        self.connection = node.connect()
        self.epoch = self.session_epoch = 0

    def beat(self, *topics: str) -> ShareGroupHeartbeatResponse:
        request = ShareGroupHeartbeatRequest(
            group_id=self.group, member_id=self.name, member_epoch=self.epoch, subscribed_topic_names=list(topics) or None
        )
        response = self.node.request(request, ShareGroupHeartbeatResponse, version=1)
        if not response.error_code:
            self.epoch = response.member_epoch
        return response

    def join(self, topic: str) -> list[int]:
        """Joins, and sends heartbeats until it has an assignment."""
        response = self.beat(topic)
        for _ in range(20):
            assert response.error_code == ErrorCode.NONE, response.error_message
            if response.assignment and response.assignment.topic_partitions:
                return response.assignment.topic_partitions[0].partitions
            self.node.run(response.heartbeat_interval_ms)
            response = self.beat()
        raise AssertionError("the member got no partitions")

    def fetch(self, *acknowledgements: tuple[int, int, int], max_records: int = 500, wait_ms: int = 100, partition: int = 0) -> Any:
        """Sends a ShareFetch for one partition, with acknowledgements as (first offset, last offset, type)."""
        told = [
            share_fetch.AcknowledgementBatch(first_offset=first, last_offset=last, acknowledge_types=[kind])
            for first, last, kind in acknowledgements
        ]
        requested = share_fetch.FetchPartition(partition_index=partition, acknowledgement_batches=told)
        request = share_fetch.ShareFetchRequest(
            group_id=self.group,
            member_id=self.name,
            share_session_epoch=self.session_epoch,
            max_wait_ms=wait_ms,
            min_bytes=1,
            max_records=max_records,
            batch_size=max_records,
            topics=[share_fetch.FetchTopic(topic_id=self.topic_id, partitions=[requested])],
        )
        response = self.node.request(request, share_fetch.ShareFetchResponse, version=2, connection=self.connection)
        if not response.error_code:
            self.session_epoch += 1
        return response

    def acquired(self, *acknowledgements: tuple[int, int, int], **options: Any) -> list[tuple[int, int, int]]:
        """Fetches, and returns the acquired ranges as (first offset, last offset, delivery count)."""
        response = self.fetch(*acknowledgements, **options)
        assert response.error_code == ErrorCode.NONE, response.error_message
        return [
            (each.first_offset, each.last_offset, each.delivery_count)
            for topic in response.responses
            for partition in topic.partitions
            for each in partition.acquired_records
        ]

    def acknowledge(self, *acknowledgements: tuple[int, int, int], epoch: int | None = None, renews: bool = False) -> int:
        """Sends a ShareAcknowledge, and returns the error code of the partition."""
        told = [
            share_acknowledge.AcknowledgementBatch(first_offset=a, last_offset=b, acknowledge_types=[kind])
            for a, b, kind in acknowledgements
        ]
        partition = share_acknowledge.AcknowledgePartition(partition_index=0, acknowledgement_batches=told)
        request = share_acknowledge.ShareAcknowledgeRequest(
            group_id=self.group,
            member_id=self.name,
            share_session_epoch=self.session_epoch if epoch is None else epoch,
            is_renew_ack=renews,
            topics=[share_acknowledge.AcknowledgeTopic(topic_id=self.topic_id, partitions=[partition])] if acknowledgements else [],
        )
        response = self.node.request(request, share_acknowledge.ShareAcknowledgeResponse, version=2, connection=self.connection)
        assert response.error_code == ErrorCode.NONE, response.error_message
        self.session_epoch += 1
        return response.responses[0].partitions[0].error_code if acknowledgements else 0


def configure(node: OneNode, group: str, **configs: str) -> None:
    changes = [AlterableConfig(name=name.replace("_", "."), config_operation=0, value=value) for name, value in configs.items()]
    request = IncrementalAlterConfigsRequest(resources=[AlterConfigsResource(resource_type=32, resource_name=group, configs=changes)])
    response = node.request(request, IncrementalAlterConfigsResponse, version=1)
    assert response.responses[0].error_code == 0, response.responses[0].error_message


def write(node: OneNode, topic: str, *values: Sequence[bytes]) -> None:
    """Produces one batch for each sequence of values."""
    for each in values:
        produce(node, topic, build_batch([Record(0, 0, None, value) for value in each]))


@pytest.fixture
def node() -> OneNode:
    return OneNode(share_coordinator_state_topic_num_partitions="2")


@pytest.fixture
def topic_id(node: OneNode) -> bytes:
    node.request(FindCoordinatorRequest(coordinator_keys=["workers"]), FindCoordinatorResponse, version=4)
    topic_id = node.create_topic("jobs")
    configure(node, "workers", share_auto_offset_reset="earliest")
    return topic_id


def test_each_record_goes_to_one_member_and_never_again_once_accepted(node: OneNode, topic_id: bytes) -> None:
    a, b = Member(node, topic_id, "a"), Member(node, topic_id, "b")
    assert a.join("jobs") == [0] and b.join("jobs") == [0]
    write(node, "jobs", [b"1", b"2"], [b"3"])
    assert a.acquired(max_records=2) == [(0, 1, 1)]
    assert b.acquired() == [(2, 2, 1)]
    assert a.acquired((0, 1, ACCEPT)) == []
    assert b.acknowledge((2, 2, RELEASE)) == ErrorCode.NONE
    assert a.acquired() == [(2, 2, 2)]
    response = a.fetch((2, 2, ACCEPT))
    assert response.responses[0].partitions[0].acknowledge_error_code == ErrorCode.NONE
    node.restart()
    node.run(2_000)
    again = Member(node, topic_id, "a")
    assert again.acquired(wait_ms=1_000) == []
    write(node, "jobs", [b"4"])
    assert again.acquired(wait_ms=1_000) == [(3, 3, 1)]


def test_fetch_returns_the_batches_of_the_log(node: OneNode, topic_id: bytes) -> None:
    member = Member(node, topic_id, "a")
    member.join("jobs")
    write(node, "jobs", [b"1", b"2"], [b"3"])
    (partition,) = member.fetch().responses[0].partitions
    values = [record.value for position, _ in batches(partition.records) for record in decode_records(partition.records, position)]
    assert values == [b"1", b"2", b"3"]
    assert id_to_text(member.topic_id)


def test_records_are_released_when_the_connection_closes(node: OneNode, topic_id: bytes) -> None:
    a, b = Member(node, topic_id, "a"), Member(node, topic_id, "b")
    a.join("jobs")
    b.join("jobs")
    write(node, "jobs", [b"1", b"2"], [b"3"])
    assert a.acquired() == [(0, 2, 1)]
    node.node.connection_closed(a.connection, node.now_ms)
    assert b.acquired(wait_ms=100) == [(0, 2, 2)]
    assert b.acknowledge((0, 2, ACCEPT)) == ErrorCode.NONE


def test_later_member_gets_the_records_of_a_disconnected_one(node: OneNode, topic_id: bytes) -> None:
    a = Member(node, topic_id, "a")
    a.join("jobs")
    write(node, "jobs", [b"1", b"2"], [b"3"])
    assert a.acquired() == [(0, 2, 1)]
    node.node.connection_closed(a.connection, node.now_ms)
    node.run(1_000)
    assert Member(node, topic_id, "b").acquired(wait_ms=100) == [(0, 2, 2)]


def offsets_of(node: OneNode, group: str) -> Any:
    requested = DescribeShareGroupOffsetsRequestGroup(group_id=group, topics=None)
    request = DescribeShareGroupOffsetsRequest(groups=[requested])
    return node.request(request, DescribeShareGroupOffsetsResponse, version=1).groups[0]


def test_offsets_are_described_altered_and_deleted(node: OneNode, topic_id: bytes) -> None:
    member = Member(node, topic_id, "a")
    member.join("jobs")
    write(node, "jobs", [b"1", b"2", b"3", b"4"])
    assert member.acquired() == [(0, 3, 1)]
    assert member.acknowledge((1, 1, ACCEPT)) == ErrorCode.NONE
    (partition,) = offsets_of(node, "workers").topics[0].partitions
    assert (partition.start_offset, partition.lag) == (0, 3)
    topics = [AlterTopic(topic_name="jobs", partitions=[AlterPartition(partition_index=0, start_offset=3)]), AlterTopic(topic_name="none")]
    alter = AlterShareGroupOffsetsRequest(group_id="workers", topics=topics)
    assert node.request(alter, AlterShareGroupOffsetsResponse, version=0).error_code == ErrorCode.NON_EMPTY_GROUP
    assert member.acknowledge((0, 0, ACCEPT), epoch=-1) == ErrorCode.NONE
    member.epoch = -1
    member.beat()
    assert node.request(alter, AlterShareGroupOffsetsResponse, version=0).error_code == ErrorCode.NONE
    other = Member(node, topic_id, "b")
    other.join("jobs")
    assert other.acquired() == [(3, 3, 1)]
    other.acknowledge(epoch=-1)
    other.epoch = -1
    other.beat()
    delete = DeleteShareGroupOffsetsRequest(group_id="workers", topics=[DeleteTopic(topic_name="jobs"), DeleteTopic(topic_name="none")])
    deleted = node.request(delete, DeleteShareGroupOffsetsResponse, version=0)
    assert [topic.error_code for topic in deleted.responses] == [ErrorCode.NONE, ErrorCode.UNKNOWN_TOPIC_OR_PARTITION]
    assert offsets_of(node, "workers").topics == []
    assert (offsets_of(node, "nobody").error_code, offsets_of(node, "nobody").topics) == (ErrorCode.NONE, [])
    made = AlterShareGroupOffsetsRequest(group_id="new", topics=topics[:1])
    assert node.request(made, AlterShareGroupOffsetsResponse, version=0).error_code == ErrorCode.NONE
    assert offsets_of(node, "new").topics[0].partitions[0].start_offset == 3


def test_share_metrics(node: OneNode, topic_id: bytes) -> None:
    assert scrape(node)["kafka_server_sharesessioncache_sharesessionscount"] == 0, "no share session exists yet"
    configure(node, 'work"ers', share_auto_offset_reset="earliest", share_record_lock_duration_ms="15000")
    member = Member(node, topic_id, "a", group='work"ers')
    member.join("jobs")
    write(node, "jobs", [b"1", b"2", b"3"], [b"4", b"5"])
    assert member.acquired() == [(0, 4, 1)]
    assert member.acknowledge((0, 1, ACCEPT), (2, 2, REJECT)) == ErrorCode.NONE
    assert member.acknowledge((0, 0, ACCEPT)) == ErrorCode.INVALID_RECORD_STATE
    labels = '{group="work\\"ers",topic="jobs",partition="0"}'
    page = "".join(metrics_page(node.node.components))
    assert f"kafka_server_sharepartitionmetrics_inflightmessagecount{labels} 2\n" in page
    node.run(16_000)
    page = "".join(metrics_page(node.node.components))
    assert f"kafka_server_sharepartitionmetrics_acquisitionlocktimeout_total{labels} 2\n" in page
    node.node.connection_closed(member.connection, node.now_ms)
    samples = scrape(node)
    traffic, group = "kafka_server_brokertopicmetrics", "kafka_server_group_coordinator_metrics"
    assert samples[f'{traffic}_totalsharefetchrequests_total{{topic="jobs"}}'] == 1
    assert samples[f"{traffic}_totalshareacknowledgementrequests_total"] == 2
    assert samples[f"{traffic}_failedshareacknowledgementrequests_total"] == 1
    acknowledgements = {
        kind: samples[f'kafka_server_sharegroupmetrics_recordacknowledgements_total{{ackType="{kind}"}}'] for kind in ("Accept", "Reject")
    }
    assert acknowledgements == {"Accept": 2, "Reject": 1}
    assert samples["kafka_server_sharegroupmetrics_partitionloadtimems_count"] == 1
    assert samples["kafka_server_sharesessioncache_sharesessionevictions_total"] == 1
    assert samples["kafka_server_share_coordinator_metrics_write_total"] >= 2
    assert samples[f'{group}_group_count{{protocol="share"}}'] == samples[f'{group}_share_group_count{{state="Stable"}}'] == 1
    assert samples[f"{group}_share_group_rebalance_count"] >= 1


def test_partition_listed_twice_in_an_acknowledgement_gets_one_result(node: OneNode, topic_id: bytes) -> None:
    member = Member(node, topic_id, "a")
    member.join("jobs")
    write(node, "jobs", [b"1", b"2"])
    assert member.acquired() == [(0, 1, 1)]
    acknowledgements = [
        share_acknowledge.AcknowledgementBatch(first_offset=each, last_offset=each, acknowledge_types=[ACCEPT]) for each in (0, 1)
    ]
    twice = [share_acknowledge.AcknowledgePartition(acknowledgement_batches=[each]) for each in acknowledgements]
    topics = [share_acknowledge.AcknowledgeTopic(topic_id=topic_id, partitions=twice)]
    request = share_acknowledge.ShareAcknowledgeRequest(group_id="workers", member_id="a", share_session_epoch=1, topics=topics)
    (response,) = node.request(request, share_acknowledge.ShareAcknowledgeResponse, version=2).responses[0].partitions
    assert response.error_code == ErrorCode.NONE
    assert offsets_of(node, "workers").topics[0].partitions[0].start_offset == 2


def test_negative_start_offset_is_rejected(node: OneNode, topic_id: bytes) -> None:
    topics = [AlterTopic(topic_name="jobs", partitions=[AlterPartition(start_offset=-5)])]
    response = node.request(AlterShareGroupOffsetsRequest(group_id="workers", topics=topics), AlterShareGroupOffsetsResponse, version=0)
    assert response.responses[0].partitions[0].error_code == ErrorCode.INVALID_REQUEST


@pytest.mark.parametrize("method", ["acquire", "acknowledge", "durable", "written", "expire", "release", "log_ends_at"])
def test_unexpected_exception_loses_only_unwritten_state(
    node: OneNode, topic_id: bytes, monkeypatch: pytest.MonkeyPatch, method: str
) -> None:
    member = Member(node, topic_id, "a")
    member.join("jobs")
    write(node, "jobs", [b"1"], [b"2"])
    monkeypatch.setattr(SharePartition, method, lambda *_: 1 / 0)
    member.fetch()
    member.acknowledge((0, 0, ACCEPT))
    node.run(31_000)
    node.node.connection_closed(member.connection, node.now_ms)
    successor = Member(node, topic_id, "b")
    if method == "log_ends_at":  # it runs only when the share-partition is loaded again
        successor.fetch()
    assert node.node.components.services.failures.count
    monkeypatch.undo()
    assert successor.acquired()[-1][1] == 1, "records that were not accepted are redelivered"


def test_group_can_be_recreated_after_a_retried_deletion(node: OneNode, topic_id: bytes, monkeypatch: pytest.MonkeyPatch) -> None:
    topics = [AlterTopic(topic_name="jobs", partitions=[AlterPartition(start_offset=0)])]
    for _ in range(5):  # each request increases the state epoch
        node.request(AlterShareGroupOffsetsRequest(group_id="workers", topics=topics), AlterShareGroupOffsetsResponse, version=0)

    def delete() -> int:
        return node.request(DeleteGroupsRequest(groups_names=["workers"]), DeleteGroupsResponse, version=2).results[0].error_code

    def unreachable(api: Any, group_id: str, questions: Any, told: Any, instant: Any) -> None:
        told(dict.fromkeys(questions, ShareStateResult(error_code=ErrorCode.COORDINATOR_NOT_AVAILABLE)), instant)

    monkeypatch.setattr(node.node.components.services.share.coordinator, "handle_request", unreachable)
    assert delete() == ErrorCode.COORDINATOR_NOT_AVAILABLE
    monkeypatch.undo()
    assert delete() == ErrorCode.NONE
    assert Member(node, topic_id, "a").join("jobs") == [0]


def test_described_offsets_keep_the_order_of_the_request_and_an_unknown_topic_has_none(node: OneNode, topic_id: bytes) -> None:
    node.create_topic("more")
    Member(node, topic_id, "a").join("jobs")
    for names in (["jobs", "more"], ["more", "jobs"]):
        topics = [DescribeShareGroupOffsetsRequestTopic(topic_name=name, partitions=[0]) for name in ("unknown", *names)]
        request = DescribeShareGroupOffsetsRequest(groups=[DescribeShareGroupOffsetsRequestGroup(group_id="workers", topics=topics)])
        (group,) = node.request(request, DescribeShareGroupOffsetsResponse, version=1).groups
        assert [topic.topic_name for topic in group.topics] == [*names, "unknown"]
        assert [(each.start_offset, each.error_code) for each in group.topics[-1].partitions] == [(-1, ErrorCode.NONE)]
