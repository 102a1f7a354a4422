"""A node with a long log recovery joins the quorum at once, and no step of the recovery blocks it for long."""

from __future__ import annotations

from types import SimpleNamespace

import pytest

from raftkafka.base.errors import PeerError
from raftkafka.base.ids import NodeId, PartitionKey, TopicId
from raftkafka.base.scheduler import STEP_US
from raftkafka.broker.membership.lifecycle import BrokerState
from raftkafka.broker.services import Services
from raftkafka.protocol.framing import encode_request
from raftkafka.protocol.messages.metadata import MetadataRequest
from raftkafka.storage.record_batch import Record, build_batch, patch_offset_and_epoch
from raftkafka.storage.recovery.segment_scan import BATCH_US
from tests.broker.one_node import OneNode

BATCHES = 20_000


def killed_with_a_large_log() -> tuple[OneNode, PartitionKey]:
    """Returns a node that has just restarted after a crash and must recover `BATCHES` batches."""
    node = OneNode()
    key = PartitionKey(TopicId(node.create_topic("large")), 0)
    batch = bytearray(build_batch([Record(0, 1_000, None, b"x")]))
    data = bytearray()
    for offset in range(BATCHES):
        patch_offset_and_epoch(batch, 0, base_offset=offset, leader_epoch=0)
        data += batch
    node.disk.open(f"data/large-0/{0:020d}.log", create=True).append([data])
    node.restart()
    return node, key


def test_quorum_and_registration_do_not_wait_for_log_recovery() -> None:
    node, key = killed_with_a_large_log()
    while node.node.components.lifecycle.state is not BrokerState.RECOVERY:
        node.tick()
    components = node.node.components
    assert components.raft.status(node.now_ms).leader_id == NodeId(1)
    assert not components.logs.ready
    assert components.lifecycle is not None and components.lifecycle.fenced
    node.run(5_000)
    assert not components.lifecycle.fenced
    partition = components.replicas.partition(key)
    assert partition is not None and partition.leader is not None
    assert partition.log.log_end_offset == BATCHES


def test_logs_are_opened_and_closed_in_short_steps() -> None:
    node, _ = killed_with_a_large_log()
    node.run(5_000)
    node.node.begin_shutdown(node.now_ms)
    node.run(5_000)
    assert node.node.stopped
    assert node.node.components.scheduler.spent_us > BATCHES
    assert node.node.components.scheduler.longest_step_us <= STEP_US
    kinds = [event.kind for event in node.observed]
    assert "closing-logs" in kinds


def test_log_without_idempotent_batches_is_scanned_once() -> None:
    node, _ = killed_with_a_large_log()
    node.run(5_000)
    assert node.node.components.scheduler.spent_us < 1.3 * BATCHES * BATCH_US


def test_shutdown_does_not_wait_for_log_recovery() -> None:
    node, key = killed_with_a_large_log()
    node.tick()
    node.node.begin_shutdown(node.now_ms)
    node.run(500)
    assert node.node.stopped
    node.restart()
    node.run(5_000)
    partition = node.node.components.replicas.partition(key)
    assert partition is not None and partition.log.log_end_offset == BATCHES


def test_client_waits_for_long_recovery_if_there_is_no_other_broker(monkeypatch: pytest.MonkeyPatch) -> None:
    node, _ = killed_with_a_large_log()
    client = node.connect()
    node.send(client, encode_request(3, 4, 1, "test", MetadataRequest(topics=[]))[4:])
    monkeypatch.setattr("raftkafka.base.scheduler.BUDGET_US", 0)  # simulates a very long recovery
    for _ in range(2_000):
        node.tick()
    assert node.closed == []


def test_client_is_disconnected_during_long_recovery_if_other_brokers_exist(monkeypatch: pytest.MonkeyPatch) -> None:
    """The client would otherwise wait until its request times out. A closed connection makes it try another broker."""
    node, _ = killed_with_a_large_log()
    monkeypatch.setattr("raftkafka.base.scheduler.BUDGET_US", 0)  # simulates a very long recovery
    monkeypatch.setattr(Services, "alive_brokers", lambda _: [SimpleNamespace(node_id=NodeId(2))])
    early, late = node.connect(), node.connect()
    request = encode_request(3, 4, 1, "test", MetadataRequest(topics=[]))[4:]
    node.send(early, request)
    for _ in range(900):
        node.tick()
    assert node.closed == []
    for _ in range(200):
        node.tick()
    assert [connection for connection, _ in node.closed] == [early]
    with pytest.raises(PeerError, match="opening its logs"):
        node.send(late, request)
