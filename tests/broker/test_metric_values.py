"""Each metric changes correctly when the event that it measures occurs."""

from __future__ import annotations

import itertools
from typing import Any

import pytest

from raftkafka.base.errors import ErrorCode
from raftkafka.base.ids import PartitionKey, TopicId
from raftkafka.base.observed import observed
from raftkafka.broker.metrics.request_counts import ROUNDED, error_codes, rounded
from raftkafka.broker.metrics.text import value_at
from raftkafka.protocol.framing import encode_request
from raftkafka.protocol.messages.fetch import FetchPartition, FetchRequest, FetchTopic
from raftkafka.protocol.messages.find_coordinator import FindCoordinatorRequest, FindCoordinatorResponse
from raftkafka.protocol.messages.metadata import MetadataRequest, MetadataRequestTopic, MetadataResponse
from raftkafka.protocol.messages.offset_commit import (
    OffsetCommitRequest,
    OffsetCommitRequestPartition,
    OffsetCommitRequestTopic,
    OffsetCommitResponse,
)
from raftkafka.storage.record_batch import build_batch
from tests.broker.one_node import OneNode
from tests.broker.records import produce, produce_values, record
from tests.broker.test_metrics import consume, scrape

REQUESTS = "kafka_network_requestmetrics"
TRAFFIC = "kafka_server_brokertopicmetrics"


def fetch_later(node: OneNode, topic: str, *, wait_ms: int, session_epoch: int = -1) -> Any:
    """Sends a consumer fetch that must wait for more data, and returns its connection."""
    requested = FetchTopic(topic=topic, partitions=[FetchPartition(partition=0, fetch_offset=0, partition_max_bytes=1 << 20)])
    request = FetchRequest(
        replica_id=-1, max_wait_ms=wait_ms, min_bytes=1 << 20, max_bytes=1 << 20, session_epoch=session_epoch, topics=[requested]
    )
    connection = node.connect()
    node.send(connection, encode_request(1, 11, 1, "test", request)[4:])
    return connection


def test_fetch_wait_counts_as_remote_and_total_time() -> None:
    node = OneNode()
    node.create_topic("orders")
    fetch_later(node, "orders", wait_ms=300)
    waiting = scrape(node)
    assert waiting['kafka_server_delayedoperationpurgatory_numdelayedoperations{delayedOperation="Fetch"}'] == 1
    assert waiting['kafka_server_delayedoperationpurgatory_purgatorysize{delayedOperation="Fetch"}'] == 1
    node.run(400)
    samples = scrape(node)
    for name, value in (("totaltimems", 300), ("remotetimems", 300), ("localtimems", 0)):
        assert samples[f'{REQUESTS}_{name}{{request="FetchConsumer",quantile="0.99"}}'] == value
    assert samples[f'{REQUESTS}_totaltimems_count{{request="FetchConsumer"}}'] == 1
    assert samples['kafka_server_delayedoperationpurgatory_numdelayedoperations{delayedOperation="Fetch"}'] == 0


def test_local_time_is_measured_at_the_end_of_the_turn() -> None:
    node = OneNode()
    node.create_topic("orders")
    requests: Any = node.node.components.services.requests
    requests._clock_ms = lambda: node.now_ms + 7
    produce_values(node, "orders", b"a")
    samples = scrape(node)
    assert samples[f'{REQUESTS}_localtimems{{request="Produce",quantile="0.50"}}'] == 7
    assert samples[f'{REQUESTS}_totaltimems{{request="Produce",quantile="0.50"}}'] == 7
    assert samples[f'{REQUESTS}_remotetimems{{request="Produce",quantile="0.50"}}'] == 0


def test_rounding_error_is_at_most_one_64th() -> None:
    assert [rounded(number) for number in (-1, 0, 1, 127, 128, 129, 1_000)] == [0, 0, 1, 127, 128, 128, 1_000]
    for number in range(1, 300_000, 7):
        assert number & ROUNDED[number.bit_length()] == rounded(number)
        assert 0 <= number - rounded(number) <= number / 64


def test_quantiles_use_the_nearest_rank() -> None:
    counts = {1: 50, 2: 45, 90: 5}
    assert [value_at(counts, share) for share in (0.5, 0.51, 0.95, 0.96, 0.999)] == [1, 2, 2, 90, 90]
    assert str(value_at({}, 0.5)) == "nan"


def test_request_bytes_is_the_frame_size() -> None:
    node = OneNode()
    node.create_topic("orders")
    sizes = []
    for count in (1, 1, 200):
        before = node.node.components.services.requests.received.copy()
        produce_values(node, "orders", *[b"value"] * count)
        sizes += [size for _, _, size in node.node.components.services.requests.received - before]
    samples = scrape(node)
    assert samples[f'{REQUESTS}_requestbytes{{request="Produce",quantile="0.50"}}'] == sizes[0] > 60
    assert samples[f'{REQUESTS}_requestbytes{{request="Produce",quantile="0.99"}}'] == sizes[2] > 1_000


def test_errors_are_counted_by_name_and_successes_as_none() -> None:
    node = OneNode()
    node.create_topic("orders")
    produce_values(node, "orders", b"a")
    assert produce_values(node, "nothing", b"a").error_code == ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
    requested = MetadataRequest(
        topics=[MetadataRequestTopic(name=name) for name in ("orders", "no", "none")], allow_auto_topic_creation=False
    )
    node.request(requested, MetadataResponse, version=9)
    samples = scrape(node)
    assert samples[f'{REQUESTS}_errors_total{{request="Produce",error="NONE"}}'] == 1
    assert samples[f'{REQUESTS}_errors_total{{request="Produce",error="UNKNOWN_TOPIC_OR_PARTITION"}}'] == 1
    assert samples[f'{REQUESTS}_errors_total{{request="Metadata",error="UNKNOWN_TOPIC_OR_PARTITION"}}'] == 2
    assert samples[f'{REQUESTS}_errors_total{{request="Metadata",error="NONE"}}'] == 0


def test_nested_error_codes_are_found() -> None:
    from raftkafka.protocol.messages.metadata import MetadataResponsePartition, MetadataResponseTopic

    message = MetadataResponse(
        topics=[MetadataResponseTopic(error_code=3), MetadataResponseTopic(partitions=[MetadataResponsePartition(error_code=5)])]
    )
    assert sorted(error_codes(message)) == [3, 5]


def flawed(change: str) -> bytes:
    batch = bytearray(build_batch([record(b"a"), record(b"b")]))
    match change:
        case "crc":
            batch[-1] ^= 1
        case "magic":
            batch[16] = 1
        case "offset":
            batch[7] = 9
    return bytes(batch)


@pytest.mark.parametrize(
    ("change", "name"),
    [
        ("crc", "invalidmessagecrcrecords"),
        ("magic", "invalidmagicnumberrecords"),
        ("offset", "invalidoffsetorsequencerecords"),
        ("no key", "nokeycompactedtopicrecords"),
    ],
)
def test_rejected_records_are_counted_by_reason(change: str, name: str) -> None:
    node = OneNode()
    node.create_topic("orders", **({"cleanup_policy": "compact"} if change == "no key" else {}))
    assert produce(node, "orders", flawed(change)).error_code
    samples = scrape(node)
    names = ("invalidmessagecrcrecords", "invalidmagicnumberrecords", "invalidoffsetorsequencerecords", "nokeycompactedtopicrecords")
    counts = {each: samples[f"{TRAFFIC}_{each}_total"] for each in names}
    assert counts == {**dict.fromkeys(names, 0), name: 2 if change == "no key" else 1}


def test_oversized_batch_counts_as_rejected_bytes_but_not_as_failed() -> None:
    node = OneNode()
    node.create_topic("orders", max_message_bytes="100")
    batch = build_batch([record(b"x" * 200)])
    assert produce(node, "orders", batch).error_code == ErrorCode.MESSAGE_TOO_LARGE
    samples = scrape(node)
    assert samples[f"{TRAFFIC}_bytesrejected_total"] == len(batch)
    assert samples[f"{TRAFFIC}_failedproducerequests_total"] == 0


def test_total_and_failed_requests_are_counted_by_topic() -> None:
    node = OneNode()
    node.create_topic("orders", cleanup_policy="compact")
    assert produce(node, "orders", flawed("no key")).error_code == ErrorCode.INVALID_RECORD
    keyed = build_batch([record(b"a", key=b"k")])
    for _ in range(2):
        assert produce(node, "orders", keyed).error_code == 0
        node.run(3_000)  # heartbeats reset the traffic meter
    consume(node, "orders")
    samples = scrape(node)
    for labels in ("", '{topic="orders"}'):
        assert samples[f"{TRAFFIC}_totalproducerequests_total{labels}"] == 3
        assert samples[f"{TRAFFIC}_failedproducerequests_total{labels}"] == 1
        assert samples[f"{TRAFFIC}_totalfetchrequests_total{labels}"] == 1
        assert samples[f"{TRAFFIC}_failedfetchrequests_total{labels}"] == 0


def test_fetch_sessions_are_counted_with_their_partitions() -> None:
    node = OneNode()
    node.create_topic("orders")
    fetch_later(node, "orders", wait_ms=0, session_epoch=0)
    samples = scrape(node)
    assert samples["kafka_server_fetchsessioncache_numincrementalfetchsessions"] == 1
    assert samples["kafka_server_fetchsessioncache_numincrementalfetchpartitionscached"] == 1


def test_committed_offsets_are_counted() -> None:
    node = OneNode()
    node.create_topic("orders", partitions=2)
    node.request(FindCoordinatorRequest(coordinator_keys=["readers"]), FindCoordinatorResponse, version=4)
    partitions = [OffsetCommitRequestPartition(partition_index=number, committed_offset=5) for number in range(2)]
    request = OffsetCommitRequest(group_id="readers", topics=[OffsetCommitRequestTopic(name="orders", partitions=partitions)])
    for _ in range(20):
        result = node.request(request, OffsetCommitResponse, version=8)
        if not any(each.error_code for each in result.topics[0].partitions):
            break
        node.run(100)
    samples = scrape(node)
    assert samples["kafka_coordinator_group_groupmetadatamanager_numoffsets"] == 2
    assert samples["kafka_server_group_coordinator_metrics_offset_commit_count"] == 2
    assert samples["kafka_server_group_coordinator_metrics_offset_commit_rate"] > 0
    assert samples["kafka_server_group_coordinator_metrics_partition_load_time_max"] >= 0
    assert str(samples["kafka_server_transaction_coordinator_metrics_partition_load_time_max"]) == "nan", (
        "the transaction coordinator has loaded no partition"
    )


def test_connections_are_counted_by_listener() -> None:
    node = OneNode()
    connections = [node.connect() for _ in range(3)]
    node.node.connection_closed(connections[0], node.now_ms)
    samples = scrape(node)
    labels = '{listener="PLAINTEXT",networkProcessor="0"}'
    assert samples[f"kafka_server_socket_server_metrics_connection_count{labels}"] == 2
    assert samples[f"kafka_server_socket_server_metrics_connection_creation_total{labels}"] == 3


def test_metadata_commits_have_a_rate_and_a_latency() -> None:
    node = OneNode()
    before = scrape(node)
    node.run(70_000)
    scrape(node)
    node.run(70_000)
    assert scrape(node)["kafka_server_raft_metrics_append_records_rate"] == 0, "nothing has happened for a minute"
    node.create_topic("orders")
    samples = scrape(node)
    assert samples["kafka_server_raft_metrics_append_records_rate"] > 0
    assert samples["kafka_server_raft_metrics_commit_latency_max"] >= 0
    committed = "kafka_controller_kafkacontroller_lastcommittedrecordoffset"
    assert samples[committed] > before[committed]


def test_late_transaction_is_counted() -> None:
    node = OneNode()
    topic_id = node.create_topic("orders")
    batch = build_batch([record(b"a", timestamp=node.now_ms)], producer_id=7, producer_epoch=0, base_sequence=0, is_transactional=True)
    key = PartitionKey(TopicId(topic_id), 0)
    node.node.components.replicas.append_local(key, batch, wall_ms=node.now_ms, now_ms=node.now_ms)
    name = "kafka_server_replicamanager_partitionswithlatetransactionscount"
    assert scrape(node)[name] == 0
    assert scrape(node)["kafka_server_replicamanager_produceridcount"] == 1
    node.now_ms += 21 * 60_000
    node.tick()
    assert scrape(node)[name] == 1


def test_flushes_are_counted() -> None:
    node = OneNode()
    node.create_topic("orders", flush_messages="1")
    name = "kafka_log_logflushstats_logflushrateandtimems_count"
    before = scrape(node)[name]
    produce_values(node, "orders", b"a")
    assert scrape(node)[name] > before


def test_idle_ratio_reflects_busy_time() -> None:
    node = OneNode()
    services: Any = node.node.components.services
    busy_ns = [0]
    services.request_timer = lambda: busy_ns[0]
    name = "kafka_server_kafkarequesthandlerpool_requesthandleravgidle_percent"
    assert scrape(node)[name] == 1
    node.run(60_000)
    busy_ns[0] += 15_000 * 1_000_000
    assert scrape(node)[name] == pytest.approx(0.75, abs=0.02)


def test_log_cleaning_updates_the_recopy_percent() -> None:
    node = OneNode(log_cleaner_backoff_ms="100")
    node.create_topic("orders", cleanup_policy="compact", segment_ms="1000", min_cleanable_dirty_ratio="0")
    for _ in range(8):
        produce(node, "orders", build_batch([record(b"x" * 500, key=b"same", timestamp=node.now_ms)]))
        node.run(1_500)
    samples = scrape(node)
    assert 0 < samples["kafka_log_logcleaner_cleaner_recopy_percent"] < 100


def test_logged_events_are_counted() -> None:
    node = OneNode()
    events = node.node.components.counts.events
    before = scrape(node)
    assert before["kafka_controller_kafkacontroller_newactivecontrollerscount"] == 1
    assert before["kafka_server_raft_metrics_election_latency_max"] >= 0
    events.note(observed("isr-change-rejected", partition="orders-0", error="INELIGIBLE_REPLICA"))
    events.note(observed("broker-fenced", node=2, why="its session timed out"))
    events.note(observed("broker-fenced", node=2, why="it shut down"))
    events.note(observed("unexpected-failure", part="controller"))
    events.note(observed("unexpected-failure", part="fetch"))
    samples = scrape(node)
    assert samples["kafka_server_replicamanager_failedisrupdates_total"] == 1
    assert samples["kafka_controller_kafkacontroller_timedoutbrokerheartbeatcount"] == 1
    assert samples["kafka_controller_kafkacontroller_metadataerrorcount"] == 1


def test_controller_reports_queue_and_processing_time(monkeypatch: pytest.MonkeyPatch) -> None:
    node = OneNode()
    into_the_turn_ms = itertools.cycle([2, 7])
    monkeypatch.setattr(node.node, "_clock_ms", lambda: node.now_ms + next(into_the_turn_ms))
    node.create_topic("t")
    samples, prefix = scrape(node), "kafka_controller_controllereventmanager_eventqueue"
    assert [samples[f'{prefix}{name}{{quantile="0.999"}}'] for name in ("timems", "processingtimems")] == [2, 5]
