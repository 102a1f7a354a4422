"""`Cluster.produce` and `Cluster.read`."""

from __future__ import annotations

from concurrent.futures import ThreadPoolExecutor

import psutil
import pytest
from confluent_kafka import Producer
from kafka.partitioner.default import murmur2

from raftkafka.cluster.waiting import wait_until
from raftkafka.faults.kinds import Runtime, kinds_of
from raftkafka.protocol.registry import APIS
from raftkafka.testing import ClusterError, Record
from raftkafka.testing.plugin import Kafka

pytestmark = pytest.mark.cluster

HELPER = "raftkafka-testing"
"""The client id of `produce` and `read`. Only a fault that names it affects them."""
CLIENT_FAULTS = {name: kind for name, kind in kinds_of(Runtime.REAL).items() if kind.targets_clients}


def texts(kafka: Kafka, topic: str) -> list[str | None]:
    return [record.text for record in kafka.read(topic)]


def test_text_bytes_keys_and_tombstones_come_back_and_no_client_stays_open(kafka: Kafka) -> None:
    topic = kafka.topic(partitions=2)
    assert kafka.read(topic) == []
    kafka.produce(topic, "주문", (b"\xff", b"\x00\xfe"), ("k", None), "", partition=1)
    kafka.produce(topic, "first", partition=0)
    records = kafka.read(topic)
    assert records[:2] == [Record(0, 0, None, b"first"), Record(1, 0, None, "주문".encode())] and records[1].text == "주문"
    assert records[2:] == [Record(1, 1, b"\xff", b"\x00\xfe"), Record(1, 2, b"k", None), Record(1, 3, None, b"")]
    assert kafka.cluster._supervisor is not None
    supervisor = psutil.Process(kafka.cluster._supervisor._process.pid)
    ports = {int(address.rpartition(":")[2]) for address in kafka.bootstrap.split(",")}
    wait_until(lambda: not [each for each in supervisor.net_connections() if each.raddr and each.raddr.port in ports])


def test_many_records_are_partitioned_by_key_as_in_java(kafka: Kafka) -> None:
    topic = kafka.topic(partitions=3)
    keys = [f"{'é' * (number % 7)}{number}".encode() for number in range(500)]
    kafka.produce(topic, *((key, b"x" * 3000) for key in keys))
    expected = sorted((((murmur2(key) & 0x7FFFFFFF) % 3, key) for key in keys), key=lambda each: each[0])
    assert [(record.partition, record.key) for record in kafka.read(topic)] == expected


def test_records_without_keys_go_to_the_partitions_in_turn(kafka: Kafka) -> None:
    topic = kafka.topic(partitions=2)
    kafka.produce(topic, "a", "b", "c")
    assert [(record.partition, record.text) for record in kafka.read(topic)] == [(0, "a"), (0, "c"), (1, "b")]


def test_turns_continue_from_call_to_call_and_skip_records_with_keys(kafka: Kafka) -> None:
    topic = kafka.topic(partitions=2)
    for number in range(4):
        kafka.produce(topic, ("key", "keyed"), str(number))
    keyless = [(record.partition, record.text) for record in kafka.read(topic) if record.key is None]
    assert keyless == [(0, "0"), (0, "2"), (1, "1"), (1, "3")]


def test_small_records_fit_a_topic_with_a_small_size_limit(kafka: Kafka) -> None:
    topic = kafka.topic(config={"max.message.bytes": "500"})
    values = [f"{number:0100}" for number in range(50)]
    kafka.produce(topic, *values)
    assert texts(kafka, topic) == values
    with pytest.raises(ClusterError, match=r"failed with 1 of 2 .*MESSAGE_TOO_LARGE"):
        kafka.produce(topic, "fits", "x" * 500)


@pytest.mark.parametrize("compression", ["gzip", "snappy", "lz4", "zstd"])
def test_compressed_records_are_read(kafka: Kafka, compression: str) -> None:
    topic = kafka.topic()
    producer = Producer({**kafka.confluent_config(), "compression.type": compression, "log_level": 0})
    producer.produce(topic, "x" * 1000)
    assert not producer.flush(60)
    assert texts(kafka, topic) == ["x" * 1000]


def test_read_ends_at_an_open_transaction(kafka: Kafka) -> None:
    topic = kafka.topic()
    producer = Producer({**kafka.confluent_config(), "transactional.id": kafka.group(), "log_level": 0})
    producer.init_transactions(60)
    kafka.produce(topic, "before")
    producer.begin_transaction()
    producer.produce(topic, "open")
    assert not producer.flush(60)
    kafka.produce(topic, "after")
    assert texts(kafka, topic) == ["before"]
    producer.abort_transaction(60)
    assert texts(kafka, topic) == ["before", "after"]


def use_every_helper(kafka: Kafka) -> None:
    cluster, topic = kafka.cluster, kafka.topic()
    kafka.produce(topic, "a")
    follower = next(node_id for node_id in cluster.isr_of(topic) if node_id != cluster.leader_of(topic))
    cluster.elect_leader(follower, topic)
    cluster.inject(f"elect-leader leader:{topic}:0").remove()
    assert cluster.controller() in cluster.node_ids
    cluster.wait_until_healthy()
    assert texts(kafka, topic) == ["a"]
    cluster.delete_topic(topic)


def test_helpers_use_up_no_injected_error(kafka: Kafka) -> None:
    faults = {api.name: kafka.cluster.drop_response(api.name, times=1, execute=False) for api in APIS.values()}
    use_every_helper(kafka)
    assert [name for name, fault in faults.items() if fault.count] == []


@pytest.mark.parametrize("name", CLIENT_FAULTS)
def test_helpers_are_exempt_from_client_faults(kafka: Kafka, name: str) -> None:
    amount = CLIENT_FAULTS[name].amount
    with kafka.cluster.inject(f"{name} all {amount.high if amount else ''}") as fault:
        use_every_helper(kafka)
        assert fault.count == 0


@pytest.mark.parametrize("method", ["isolate", "pause"])
def test_helpers_avoid_a_node_that_misses_changes(kafka: Kafka, method: str) -> None:
    cluster, old = kafka.cluster, kafka.topic()
    cluster.elect_leader(1, old)
    getattr(cluster, method)(1)
    wait_until(lambda: cluster.leader_of(old) != 1)
    for topic in (old, kafka.topic(replication_factor=2)):
        for number in range(3):
            kafka.produce(topic, str(number))
            assert len(kafka.read(topic)) == number + 1


def test_only_committed_records_are_read(kafka: Kafka) -> None:
    topic = kafka.topic()
    producer = Producer({**kafka.confluent_config(), "transactional.id": kafka.group(), "log_level": 0})
    producer.init_transactions(60)
    for value in ("aborted", "committed"):
        producer.begin_transaction()
        producer.produce(topic, value)
        assert not producer.flush(60)
        assert texts(kafka, topic) == []
        if value == "aborted":
            producer.abort_transaction(60)
    with kafka.cluster.inject("slow-links all 200 ms"):  # The marker is committed long after the response to the producer.
        producer.commit_transaction(60)
        assert texts(kafka, topic) == ["committed"]


def test_read_waits_for_a_topic_and_its_records(kafka: Kafka) -> None:
    topic = kafka.group("later")
    with ThreadPoolExecutor() as pool:
        reading = pool.submit(kafka.read, topic, at_least=2, timeout_s=120)
        kafka.cluster.create_topic(topic)
        kafka.produce(topic, "a")
        kafka.produce(topic, "b")
        assert [record.text for record in reading.result()] == ["a", "b"]
    assert len(kafka.read(topic, at_least=1)) == 2


def test_faults_neither_lose_nor_duplicate_records(kafka: Kafka) -> None:
    cluster, topic = kafka.cluster, kafka.topic()
    with cluster.drop_response("Produce", client=HELPER, topic=topic) as dropped:
        kafka.produce(topic, "a")
        assert dropped.count == 1
    cluster.kill(cluster.leader_of(topic))
    kafka.produce(topic, "b")
    with cluster.inject_error("Fetch", "NOT_LEADER_OR_FOLLOWER", client=HELPER, topic=topic, times=2):
        assert texts(kafka, topic) == ["a", "b"]


def test_errors_say_what_is_missing(kafka: Kafka) -> None:
    topic = kafka.topic()
    for call in (kafka.read, kafka.produce):
        with pytest.raises(ClusterError, match="there is no topic nothing"):
            call("nothing")
    with pytest.raises(TypeError, match="not list"):
        kafka.produce(topic, ["a"])  # type: ignore[arg-type]
    with pytest.raises(ClusterError, match=f"there is no partition {topic}-7"):
        kafka.produce(topic, "a", partition=7)
    with (
        kafka.cluster.inject_error("Produce", "MESSAGE_TOO_LARGE", client=HELPER),
        pytest.raises(ClusterError, match=r"failed with 0 of 2 .*TOO_LARGE"),
    ):
        kafka.produce(topic, "a", "b")
    with (
        kafka.cluster.inject_error("Produce", "NOT_ENOUGH_REPLICAS", client=HELPER),
        pytest.raises(ClusterError, match=r"timed out .* 0 of 1 records"),
    ):
        kafka.produce(topic, "a", timeout_s=0.3)
    with pytest.raises(ClusterError, match=f"timed out after 0.2 s with 0 committed records of topic {topic}"):
        kafka.read(topic, at_least=1, timeout_s=0.2)
