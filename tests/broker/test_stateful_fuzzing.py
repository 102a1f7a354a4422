"""Fuzzes requests from clients that are inside a group, a transaction or a share session.

Each request must get a response without an unexpected error, and the resulting state must load after a crash.
`test_request_fuzzing.py` fuzzes clients without such state.
"""

from __future__ import annotations

import random
from typing import Any

import pytest

from raftkafka.base.failures import UNEXPECTED_FAILURE
from raftkafka.broker.network.connection import Connection
from raftkafka.protocol.framing import encode_request, read_message, read_response_header
from raftkafka.protocol.messages.find_coordinator import FindCoordinatorRequest, FindCoordinatorResponse
from raftkafka.protocol.registry import APIS
from tests.broker.fuzzing_client import ODD_STRINGS, TOPICS, FuzzingClient
from tests.broker.one_node import OneNode
from tests.sweeps import with_sweep

BY_NAME = {api.name: api for api in APIS.values()}
SUBJECTS = {
    "transactions": """InitProducerId AddPartitionsToTxn AddOffsetsToTxn TxnOffsetCommit EndTxn Produce Produce Fetch ListOffsets
        WriteTxnMarkers DescribeProducers DescribeTransactions ListTransactions OffsetFetch DeleteRecords DeleteGroups""",
    "groups": """ConsumerGroupHeartbeat ConsumerGroupHeartbeat ConsumerGroupHeartbeat JoinGroup JoinGroup SyncGroup Heartbeat LeaveGroup
        OffsetCommit OffsetFetch OffsetDelete DescribeGroups ConsumerGroupDescribe ListGroups DeleteGroups CreatePartitions""",
    "share": """ShareGroupHeartbeat ShareFetch ShareFetch ShareFetch ShareAcknowledge Produce Produce ShareGroupDescribe DeleteRecords
        DescribeShareGroupOffsets AlterShareGroupOffsets DeleteShareGroupOffsets DeleteGroups IncrementalAlterConfigs""",
    "share state": """InitializeShareGroupState ReadShareGroupState WriteShareGroupState DeleteShareGroupState
        ReadShareGroupStateSummary ShareGroupHeartbeat ShareFetch ShareFetch Produce DescribeShareGroupOffsets""",
    "topics": """CreateTopics CreatePartitions DeleteTopics AlterConfigs IncrementalAlterConfigs DescribeConfigs Metadata Produce Fetch
        AlterUserScramCredentials DescribeUserScramCredentials AlterPartitionReassignments ElectLeaders FindCoordinator""",
}
"""The APIs that a client uses in each scenario. An API that is listed twice is sent twice as often."""
CLIENTS = 12
REQUESTS_PER_CLIENT = 80
RESPONSE_TIMEOUT_MS = 120_000
SMALL = {
    f"{topic}.{key}": "1"
    for topic in ("transaction.state.log", "share.coordinator.state.topic")
    for key in ("num.partitions", "replication.factor", "min.isr")
}


@pytest.mark.slow
@pytest.mark.parametrize("seed", with_sweep(range(3), sample=[0]))
@pytest.mark.parametrize("subject", SUBJECTS)
def test_every_request_gets_a_response_without_unexpected_errors(subject: str, seed: int) -> None:
    run_clients(SUBJECTS[subject].split(), random.Random(seed))


def run_clients(api_names: list[str], rng: random.Random) -> None:
    node = OneNode(**SMALL)
    topic_ids = [node.create_topic(name, partitions=2) for name in TOPICS]
    for key_type in range(3):
        find = FindCoordinatorRequest(key_type=key_type, coordinator_keys=["g:AAAAAAAAAAAAAAAAAAAAAQ:0"])
        node.request(find, FindCoordinatorResponse, version=6)
    for _ in range(CLIENTS):
        name, client_id = (rng.choice(ODD_STRINGS if rng.random() < 0.2 else "gh") for _ in range(2))
        client = FuzzingClient(rng, name=name, topic_ids=topic_ids)
        connection = node.connect()
        for _ in range(REQUESTS_PER_CLIENT):
            api = BY_NAME[rng.choice(api_names)]
            version = rng.choice([api.max_version, rng.randint(api.min_version, api.max_version)])
            request = client.request(api.request, version)
            node.send(connection, encode_request(api.key, version, 1, client_id, request)[4:])
            frame = memoryview(await_response(node, connection, request))
            client.observe(request, read_message(api.response, version, frame, read_response_header(frame, api.key, version)[1])[0])
        if rng.random() < 0.3:
            node.restart()
        node.run(rng.choice([1_000, 1_000, 50_000]))
    assert failures(node) == []


def await_response(node: OneNode, connection: Connection, request: Any) -> bytes:
    deadline_ms = node.now_ms + RESPONSE_TIMEOUT_MS
    while not (frames := node.frames(connection)):
        assert node.now_ms < deadline_ms and not node.closed, failures(node) or f"no response to {request}"
        node.run(100)
    return frames[0]


def failures(node: OneNode) -> list[str]:
    return [each.fields["traceback"] for each in node.observed if each.kind == UNEXPECTED_FAILURE]
