"""The share group behaviour that differs from Apache Kafka's, on a node that is killed."""

from __future__ import annotations

import pytest

from raftkafka.base.errors import ErrorCode
from raftkafka.coordinator.share_states import SHARE_STATE_TOPIC
from raftkafka.protocol.messages.find_coordinator import FindCoordinatorRequest, FindCoordinatorResponse
from raftkafka.protocol.messages.initialize_share_group_state import (
    InitializeShareGroupStateRequest,
    InitializeShareGroupStateResponse,
    InitializeStateData,
    PartitionData,
)
from raftkafka.storage.record_batch import batches
from tests.broker.one_node import OneNode
from tests.broker.test_transactions import Client
from tests.share.test_isolation import member_of
from tests.share.test_one_node import ACCEPT, Member, offsets_of, write

pytestmark = pytest.mark.slow


def fetching_member(node: OneNode) -> Member:
    """Returns a member that has fetched once from an empty topic. Its group starts at the latest offset."""
    node.request(FindCoordinatorRequest(coordinator_keys=["workers"]), FindCoordinatorResponse, version=4)
    member = Member(node, node.create_topic("jobs"), "a")
    member.join("jobs")
    assert member.acquired(wait_ms=1_000) == []
    return member


def after_a_kill(member: Member) -> Member:
    """Kills and restarts the node, and returns the member with a new connection."""
    member.node.restart()
    member.node.run(2_000)
    return Member(member.node, member.topic_id, member.name, group=member.group)


def test_unacknowledged_first_records_are_delivered_again() -> None:
    node = OneNode(share_coordinator_state_topic_num_partitions="1")
    member = fetching_member(node)
    write(node, "jobs", [b"1", b"2"])
    assert member.acquired() == [(0, 1, 1)]
    assert after_a_kill(member).acquired(wait_ms=1_000) == [(0, 1, 1)]


def test_state_is_loaded_from_the_one_record_that_compaction_left() -> None:
    """The node sets only `offsets.topic.replication.factor`, and the state topic follows it."""
    node = OneNode(share_coordinator_state_topic_num_partitions="1", log_cleaner_backoff_ms="100")
    member = fetching_member(node)
    write(node, "jobs", *[[b"job"]] * 5)
    assert member.acquired() == [(0, 4, 1)]
    for offset in (0, 2, 4):
        assert member.acknowledge((offset, offset, ACCEPT)) == ErrorCode.NONE
    assert node.node.components.services.image.topics.by_name[SHARE_STATE_TOPIC].partitions[0].replicas == (1,)
    (log,) = [log for log in node.node.components.logs if log.topic == SHARE_STATE_TOPIC]
    log.roll()
    node.run(2_000)
    assert sum(header.record_count for data in log.read(0, max_bytes=1 << 20).records for _, header in batches(data)) == 1
    assert after_a_kill(member).acquired(wait_ms=1_000) == [(1, 1, 1), (3, 3, 1)]


def test_markers_are_not_delivered_and_do_not_hold_back_the_start_offset() -> None:
    client = Client(has_own_epoch=True, share_coordinator_state_topic_num_partitions="1")
    member = member_of(client, "workers")
    for _ in range(2):
        assert (client.send(), client.end()) == (0, 0)
    assert member.acquired(wait_ms=1_000) == [(0, 0, 1), (2, 2, 1)]
    member = after_a_kill(member)
    assert member.acquired(wait_ms=1_000) == [(0, 0, 1), (2, 2, 1)]
    assert member.acknowledge((0, 0, ACCEPT), (2, 2, ACCEPT)) == ErrorCode.NONE
    assert offsets_of(member.node, "workers").topics[0].partitions[0].start_offset == 4


def test_initialization_that_is_retried_after_a_kill_does_not_reset_the_group() -> None:
    node = OneNode(share_coordinator_state_topic_num_partitions="1")
    member = fetching_member(node)
    topic = InitializeStateData(topic_id=member.topic_id, partitions=[PartitionData(partition=0, state_epoch=100, start_offset=0)])
    request = InitializeShareGroupStateRequest(group_id="workers", topics=[topic])
    assert node.request(request, InitializeShareGroupStateResponse, version=0).results[0].partitions[0].error_code == ErrorCode.NONE
    member = after_a_kill(member)
    write(node, "jobs", [b"1", b"2"])
    assert member.acquired(wait_ms=1_000) == [(0, 1, 1)]
    assert member.acknowledge((0, 1, ACCEPT)) == ErrorCode.NONE
    member = after_a_kill(member)
    assert node.request(request, InitializeShareGroupStateResponse, version=0).results[0].partitions[0].error_code == ErrorCode.NONE
    assert member.acquired(wait_ms=1_000) == []
