"""Tests the capture of a real node together with its reader."""

from __future__ import annotations

import subprocess
import sys
import time
import weakref
from pathlib import Path
from typing import cast

import pytest

from jepsen_like.application import thresholds
from jepsen_like.application.capture_files import LiveCaptures, decode_captures, read_captures
from jepsen_like.application.observations import Broker
from jepsen_like.application.window import Window
from raftkafka.base.errors import DiskError, ErrorCode
from raftkafka.broker.node import BrokerNode
from raftkafka.protocol.api_keys import ApiKey
from raftkafka.protocol.framing import encode_request
from raftkafka.protocol.messages.fetch import FetchPartition, FetchRequest, FetchResponse, FetchTopic
from raftkafka.protocol.messages.produce import PartitionProduceData, ProduceRequest, ProduceResponse, TopicProduceData
from raftkafka.server import client_capture
from raftkafka.server.client_capture import CapturingNode, ClientCapture
from raftkafka.storage.record_batch import HEADER_SIZE, Record, build_batch, read_header, with_header
from tests.broker.one_node import OneNode

pytestmark = pytest.mark.slow


def captured(directory: Path, **configs: str) -> tuple[OneNode, bytes]:
    """Returns a node that has the topic `t`, and the topic's id."""
    one = OneNode()
    topic_id = one.create_topic("t", partitions=1, **configs)
    one.node = cast(BrokerNode, CapturingNode(one.node, ClientCapture(one.node, str(directory))))
    one.run(1)
    return one, topic_id


def produce_request(*, acks: int = 1, partition: int = 0, sequence: int = -1) -> ProduceRequest:
    producer = {"producer_id": 5, "producer_epoch": 0, "base_sequence": sequence} if sequence >= 0 else {}
    batch = build_batch([Record(0, 1_700_000_000_000, b"k", b"v")] * 3, **producer)  # type: ignore[arg-type]
    data = TopicProduceData(name="t", partition_data=[PartitionProduceData(index=partition, records=batch)])
    return ProduceRequest(acks=acks, timeout_ms=1_000, topic_data=[data])


@pytest.mark.parametrize("configs", [{}, {"compression_type": "gzip"}, {"message_timestamp_type": "LogAppendTime"}])
def test_capture_shows_where_each_attempt_was_stored(tmp_path: Path, configs: dict[str, str]) -> None:
    one, _ = captured(tmp_path, **configs)
    for request in (produce_request(sequence=0), produce_request(sequence=0), produce_request(partition=9)):
        one.request(request, ProduceResponse, version=9)
    one.send(one.connect(), encode_request(ApiKey.PRODUCE, 9, 1, "test", produce_request(acks=0))[4:])
    seen = read_captures(tmp_path)
    assert [(each.offset, each.is_acknowledged, each.error) for each in seen.sends] == [
        (0, True, 0),
        (None, True, 0),
        (None, False, ErrorCode.UNKNOWN_TOPIC_OR_PARTITION),
        (3, False, 0),
    ]
    assert seen.traits["test"] == {
        "acks": {"0", "1"},
        "idempotence": {"on", "off"},
        "transactions": {"off"},
        "produce timeout": {"1000 ms"},
    }


@pytest.mark.parametrize(
    ("configs", "later_ms"), [({}, 0), ({"message_timestamp_type": "LogAppendTime"}, 0), ({"compression_type": "gzip"}, 1)]
)
def test_changed_batch_is_not_taken_for_one_that_the_broker_holds_back(tmp_path: Path, configs: dict[str, str], later_ms: int) -> None:
    def frame(value: bytes, created_ms: int) -> bytes:
        batch = build_batch([Record(0, created_ms, b"k", value)])
        without_timestamp = with_header(batch[HEADER_SIZE:], read_header(batch)._replace(max_timestamp=-1))
        data = TopicProduceData(name="t", partition_data=[PartitionProduceData(index=0, records=bytes(without_timestamp))])
        return encode_request(ApiKey.PRODUCE, 9, 1, "test", ProduceRequest(acks=1, timeout_ms=1_000, topic_data=[data]))[4:]

    one = OneNode()
    one.create_topic("t", partitions=1, **configs)
    capture = ClientCapture(one.node, str(tmp_path))
    one.node = cast(BrokerNode, CapturingNode(one.node, capture))
    one.run(1)
    capture.received(one.connect(), memoryview(frame(b"held back", 1_700_000_000_000)))
    one.send(one.connect(), frame(b"appended", 1_700_000_000_000 + later_ms))
    assert [send.offset for send in read_captures(tmp_path).sends] == [None, 0]


def test_batch_that_is_appended_after_its_connection_closed_counts_as_stored(tmp_path: Path) -> None:
    one = OneNode()
    one.create_topic("t", partitions=1)
    capture = ClientCapture(one.node, str(tmp_path))
    capture.stepped([], 0)
    frame = encode_request(ApiKey.PRODUCE, 9, 1, "test", produce_request())[4:]
    connection = one.connect()
    capture.received(connection, memoryview(frame))
    capture.closed(connection)
    one.send(connection, frame)  # A transactional batch waits for its verification, which a closed connection does not cancel.
    capture.stepped([], 0)
    assert [(send.offset, send.is_acknowledged) for send in read_captures(tmp_path).sends] == [(0, False)]


@pytest.mark.parametrize("version", [4, 12, 17])
def test_delivery_begins_at_the_requested_offset(tmp_path: Path, version: int) -> None:
    one, topic_id = captured(tmp_path)
    one.request(produce_request(), ProduceResponse, version=9)
    topic = FetchTopic(topic="t", topic_id=topic_id, partitions=[FetchPartition(partition=0, fetch_offset=1, partition_max_bytes=1_000)])
    one.request(FetchRequest(topics=[topic]), FetchResponse, version=version)
    seen = read_captures(tmp_path)
    assert [(each.partition, each.start_offset, each.end_offset) for each in seen.deliveries] == [(seen.sends[0].partition, 1, 3)]


def test_file_that_a_kill_cut_short_is_read_up_to_there(tmp_path: Path) -> None:
    one, _ = captured(tmp_path)
    one.request(produce_request(), ProduceResponse, version=9)
    data = next(tmp_path.iterdir()).read_bytes()
    states = {
        tuple((each.offset, each.is_acknowledged) for each in decode_captures({Broker(1): data[:end]}).sends)
        for end in range(len(data) + 1)
    }
    assert states == {(), ((None, False),), ((0, False),), ((0, True),)}


def test_capture_that_reaches_its_limit_says_so_and_the_node_continues(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    one, _ = captured(tmp_path)
    monkeypatch.setattr(client_capture, "MAX_FILE_BYTES", 0)
    responses = [one.request(produce_request(), ProduceResponse, version=9) for _ in range(2)]
    assert responses[1].responses[0].partition_responses[0].base_offset == 3
    seen = read_captures(tmp_path)
    assert len(seen.sends) == 1
    assert "Node 1 stopped recording" in seen.gaps[0]


def test_analysis_stops_at_its_limit_and_says_so(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    one, _ = captured(tmp_path)
    monkeypatch.setattr(thresholds, "MAX_OBSERVATIONS", 5)
    for _ in range(10):
        one.request(produce_request(), ProduceResponse, version=9)
    seen = read_captures(tmp_path)
    assert (len(seen.sends), len(seen.gaps), "limit of 5 requests" in seen.gaps[0]) == (3, 1, True)


def test_listener_tells_the_instances_from_each_other_and_from_the_run(tmp_path: Path) -> None:
    one, _ = captured(tmp_path)
    live = LiveCaptures(tmp_path, {"OTHER": 1, "PLAINTEXT": 2}, kept_topics=())
    for count in (1, 2):
        one.request(produce_request(), ProduceResponse, version=9)
        with live.now() as seen:
            assert [(each.client, each.is_acknowledged) for each in seen.sends] == [("test (instance 2)", True)] * count
    seen = read_captures(tmp_path, {"OTHER": 1})
    assert (seen.requests, seen.sends, len(seen.inputs)) == ([], [], 2)


def test_forgotten_batches_count_towards_the_limit_and_can_be_read_again(tmp_path: Path) -> None:
    live = LiveCaptures(tmp_path, {"PLAINTEXT": 1}, kept_topics=())
    for start_count in (1, 2):  # Each start of a node adds a file.
        one, _ = captured(tmp_path)
        for _ in range(3):
            one.request(produce_request(), ProduceResponse, version=9)
        with live.now() as seen:
            assert len(seen.sends) == 3 * start_count
    live.narrow(Window(baseline_end_s=0, since_s=time.time()))
    with live.now() as seen:
        assert (len(seen.requests), seen.item_count) == (1, 12)
    live.forget()
    with live.now() as seen:
        assert (len(seen.requests), seen.item_count) == (6, 12)


def test_forgotten_batch_with_acks_0_is_freed_although_its_connection_stays_open(tmp_path: Path) -> None:
    one, _ = captured(tmp_path)
    connection = one.connect()
    for correlation_id in (1, 2):
        one.send(connection, encode_request(ApiKey.PRODUCE, 9, correlation_id, "test", produce_request(acks=0))[4:])
    live = LiveCaptures(tmp_path, {"PLAINTEXT": 1}, kept_topics=())
    with live.now() as seen:
        first = weakref.ref(seen.sends[0])
    live.narrow(Window(baseline_end_s=0, since_s=time.time()))
    assert first() is None


def test_missing_directory_is_reported(tmp_path: Path) -> None:
    with pytest.raises(DiskError, match=r"client\.capture\.dir"):
        ClientCapture(OneNode(is_up=False).node, str(tmp_path / "missing"))


def test_broker_without_the_config_neither_wraps_its_node_nor_imports_the_capture() -> None:
    program = (
        "import sys; from raftkafka.server import main; from tests.broker.one_node import OneNode; node = OneNode(is_up=False).node;"
        "assert main._captured(node, node) is node; assert not [name for name in sys.modules if 'capture' in name]"
    )
    subprocess.run([sys.executable, "-c", program], check=True, cwd=Path(__file__).parents[3])
