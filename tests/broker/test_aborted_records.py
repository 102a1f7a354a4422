"""Aborted records stay hidden from read_committed consumers after DeleteRecords, wherever the log then starts."""

from __future__ import annotations

import pytest

from raftkafka.protocol.messages.fetch import FetchPartition, FetchRequest, FetchResponse, FetchTopic
from raftkafka.storage.record_batch import ControlType, batches, decode_records, read_end_transaction_marker
from tests.broker.one_node import OneNode
from tests.broker.records import produce_values
from tests.broker.test_delete_records import delete
from tests.broker.test_transactions import Client

READ_COMMITTED = 1


def write_transactions(client: Client) -> dict[int, bytes]:
    """Writes three-batch transactions, mixed with plain records, across several segments. Returns the committed values by offset."""
    committed = {}
    for number in range(4):
        commits = number % 2 == 1
        for sequence in range(3):
            value = b"%d/%d" % (number, sequence)
            _, offset = client.stable
            assert client.send(sequence, value) == 0
            assert produce_values(client.cluster, "orders", b"plain").base_offset == offset + 1
            committed |= {offset: value, offset + 1: b"plain"} if commits else {offset + 1: b"plain"}
        assert client.end(commits=commits) == 0
        client.cluster.run(100)
    return committed


def committed_from(node: OneNode, offset: int) -> dict[int, bytes]:
    """Reads from this offset like a read_committed consumer, which drops an aborted transaction from its first offset to its marker."""
    found: dict[int, bytes] = {}
    while True:
        partition = FetchPartition(partition=0, fetch_offset=offset, partition_max_bytes=200)
        request = FetchRequest(
            max_wait_ms=0, min_bytes=0, isolation_level=READ_COMMITTED, topics=[FetchTopic(topic="orders", partitions=[partition])]
        )
        (result,) = node.request(request, FetchResponse, version=11).responses[0].partitions
        assert result.error_code == 0
        if not result.records:
            return found
        begun = {each.producer_id: each.first_offset for each in reversed(result.aborted_transactions or [])}
        for position, header in batches(result.records):
            if header.is_control:
                marker = read_end_transaction_marker(result.records, position)
                if marker is not None and marker.control_type is ControlType.ABORT:
                    begun.pop(header.producer_id, None)
            elif not (header.is_transactional and header.last_offset >= begun.get(header.producer_id, header.next_offset)):
                found |= {
                    record.offset: record.value or b"" for record in decode_records(result.records, position) if record.offset >= offset
                }
            offset = header.next_offset


@pytest.mark.slow
@pytest.mark.parametrize(("restarts", "step"), [(False, 1), (True, 5)])
def test_aborted_records_stay_hidden_for_every_log_start_offset(restarts: bool, step: int) -> None:
    """The log start offset falls inside transactions and segments. A restart rebuilds the producer state from the remaining log."""
    client = Client(has_own_epoch=True, segment_bytes=200)
    committed = write_transactions(client)
    _, end_offset = client.stable
    node = client.cluster
    for start_offset in range(0, end_offset, step):
        assert delete(node, "orders", start_offset) == (0, start_offset)
        if restarts:
            node.run(1_000)  # until the log start offset is checkpointed
            node.restart()
            node.run(2_000)
        for offset in range(start_offset, end_offset, step):
            assert committed_from(node, offset) == {each: value for each, value in committed.items() if each >= offset}
    assert client.stable == (end_offset, end_offset)


def test_open_transaction_survives_deletion_of_its_first_records() -> None:
    """The last stable offset stays at the log start offset until the transaction commits."""
    client = Client(has_own_epoch=True, segment_bytes=200)
    for sequence in range(4):
        assert client.send(sequence, b"%d" % sequence) == 0
    assert delete(client.cluster, "orders", 3) == (0, 3)
    assert client.stable == (3, 4)
    client.cluster.run(1_000)
    client.cluster.restart()
    client.cluster.run(2_000)
    assert client.stable == (3, 4)
    assert client.send(4, b"4") == 0
    assert committed_from(client.cluster, 3) == {}
    assert client.end() == 0
    client.cluster.run(100)
    assert committed_from(client.cluster, 3) == {3: b"3", 4: b"4"}
