"""DeleteRecords on a complete node: the error codes, and the log start offset afterwards."""

from __future__ import annotations

import pytest

from raftkafka.base.errors import ErrorCode
from raftkafka.protocol.messages.delete_records import (
    DeleteRecordsPartition,
    DeleteRecordsRequest,
    DeleteRecordsResponse,
    DeleteRecordsTopic,
)
from raftkafka.protocol.messages.list_offsets import ListOffsetsPartition, ListOffsetsRequest, ListOffsetsResponse, ListOffsetsTopic
from tests.broker.one_node import OneNode
from tests.broker.records import produce_values

EARLIEST = -2


@pytest.fixture
def node() -> OneNode:
    node = OneNode()
    node.create_topic("events")
    for value in (b"a", b"b", b"c"):
        produce_values(node, "events", value)
    return node


def delete(node: OneNode, topic: str, offset: int, *, partition: int = 0, version: int = 2) -> tuple[int, int]:
    """Sends DeleteRecords, and returns the error code and the low watermark."""
    requested = DeleteRecordsTopic(name=topic, partitions=[DeleteRecordsPartition(partition_index=partition, offset=offset)])
    response = node.request(DeleteRecordsRequest(topics=[requested], timeout_ms=1_000), DeleteRecordsResponse, version=version)
    (result,) = response.topics[0].partitions
    return result.error_code, result.low_watermark


def earliest(node: OneNode) -> int:
    requested = ListOffsetsTopic(name="events", partitions=[ListOffsetsPartition(partition_index=0, timestamp=EARLIEST)])
    response = node.request(ListOffsetsRequest(replica_id=-1, topics=[requested]), ListOffsetsResponse, version=7)
    return response.topics[0].partitions[0].offset


@pytest.mark.parametrize("version", [0, 1, 2])
def test_records_before_the_offset_are_deleted(node: OneNode, version: int) -> None:
    assert delete(node, "events", 2, version=version) == (ErrorCode.NONE, 2)
    assert earliest(node) == 2


def test_invalid_deletions_are_rejected(node: OneNode) -> None:
    assert delete(node, "events", 4) == (ErrorCode.OFFSET_OUT_OF_RANGE, -1)
    assert delete(node, "nothing", 0) == (ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, -1)
    assert delete(node, "events", 0, partition=7) == (ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, -1)
    node.create_topic("state", cleanup_policy="compact")
    assert delete(node, "state", 0) == (ErrorCode.POLICY_VIOLATION, -1)
    node.create_topic("__consumer_offsets")
    assert delete(node, "__consumer_offsets", 0) == (ErrorCode.INVALID_TOPIC_EXCEPTION, -1)


def test_log_start_offset_is_checkpointed_soon_after_a_deletion(node: OneNode) -> None:
    delete(node, "events", 2)
    node.run(150)
    assert b"events 0 2" in node.disk.read_file("data/log-start-offset-checkpoint")
