"""Compaction keeps the offsets topic small."""

from __future__ import annotations

import pytest

from raftkafka.base.errors import ErrorCode
from raftkafka.broker.network.connection import Connection
from raftkafka.protocol.framing import encode_request, read_message, read_response_header
from raftkafka.protocol.messages.find_coordinator import FindCoordinatorRequest, FindCoordinatorResponse
from raftkafka.protocol.messages.offset_commit import (
    OffsetCommitRequest,
    OffsetCommitRequestPartition,
    OffsetCommitRequestTopic,
    OffsetCommitResponse,
)
from tests.broker.one_node import OneNode

OFFSET_COMMIT, VERSION = 8, 7
METADATA = "m" * 4_000


def commit(node: OneNode, offset: int, connection: Connection) -> None:
    partition = OffsetCommitRequestPartition(partition_index=0, committed_offset=offset, committed_metadata=METADATA)
    request = OffsetCommitRequest(group_id="g", topics=[OffsetCommitRequestTopic(name="t", partitions=[partition])])
    node.send(connection, encode_request(OFFSET_COMMIT, VERSION, offset, "test", request)[4:])
    (frame,) = node.frames(connection)
    _, start = read_response_header(memoryview(frame), OFFSET_COMMIT, VERSION)
    response, _ = read_message(OffsetCommitResponse, VERSION, frame, start)
    assert response.topics[0].partitions[0].error_code == ErrorCode.NONE


@pytest.mark.slow
def test_overwritten_commits_are_compacted_away() -> None:
    node = OneNode()
    node.create_topic("t")
    node.request(FindCoordinatorRequest(coordinator_keys=["g"]), FindCoordinatorResponse, version=4)
    connection = node.connect()
    for offset in range(1_000):
        commit(node, offset, connection)
    node.run(60_000)
    sizes = [log.size_bytes for log in node.node.components.logs if log.topic == "__consumer_offsets"]
    assert 0 < sum(sizes) < 1_500_000, f"{1_000 * len(METADATA)} bytes were written"
