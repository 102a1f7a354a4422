"""Tests real brokers with kafka-python, which negotiates nearly the same protocol versions as the Java client."""

from __future__ import annotations

import threading
from collections.abc import Callable, Iterator
from contextlib import closing

import pytest
from kafka import KafkaAdminClient, KafkaConsumer, KafkaProducer, TopicPartition
from kafka.admin import NewTopic
from kafka.codec import has_lz4, has_snappy
from kafka.errors import TopicAlreadyExistsError
from kafka.structs import OffsetAndMetadata

from raftkafka.cluster.waiting import TIMEOUT_S, wait_until
from tests.cluster.real_cluster import RealCluster

pytestmark = [pytest.mark.cluster, pytest.mark.essential]

Names = Callable[[str], str]


@pytest.fixture
def admin(shared_cluster: RealCluster) -> Iterator[KafkaAdminClient]:
    with closing(KafkaAdminClient(bootstrap_servers=shared_cluster.bootstrap)) as client:
        yield client


@pytest.fixture
def topic(admin: KafkaAdminClient, fresh_name: Names) -> str:
    """A new topic of four partitions."""
    name = fresh_name("kafka-python")
    admin.create_topics([NewTopic(name, num_partitions=4, replication_factor=3)])
    return name


def producer(cluster: RealCluster, **settings: object) -> KafkaProducer:
    return KafkaProducer(bootstrap_servers=cluster.bootstrap, acks="all", enable_idempotence=True, **settings)


def consumer(cluster: RealCluster, *topics: str, group: str | None = None, **settings: object) -> KafkaConsumer:
    client = KafkaConsumer(
        *topics, bootstrap_servers=cluster.bootstrap, group_id=group, auto_offset_reset="earliest", enable_auto_commit=False, **settings
    )
    # Without the metadata of its topics, a member would join twice, and the second join can hang. See docs/reference/kafka-python.md.
    for topic in topics:
        assert client.partitions_for_topic(topic)
    return client


def read(client: KafkaConsumer, count: int) -> list[object]:
    """Polls until at least `count` records have arrived, and returns them in order."""
    records: list[object] = []

    def enough() -> bool:
        for found in client.poll(timeout_ms=500).values():
            records.extend(found)
        return len(records) >= count

    wait_until(enough, what=f"{count} records")
    return records


@pytest.mark.parametrize(
    "codec",
    [
        None,
        "gzip",
        pytest.param("lz4", marks=pytest.mark.skipif(not has_lz4(), reason="kafka-python needs lz4, which has no wheel for Python 3.15")),
        pytest.param("snappy", marks=pytest.mark.skipif(not has_snappy(), reason="kafka-python wants python-snappy")),
        "zstd",
    ],
)
def test_records_round_trip(shared_cluster: RealCluster, topic: str, codec: str | None) -> None:
    headers = [("trace", b"\x00\xff"), ("empty", b"")]
    with closing(producer(shared_cluster, compression_type=codec)) as client:
        futures = [client.send(topic, key=b"k", value=b"value %d" % number, headers=headers, partition=0) for number in range(300)]
        futures += [client.send(topic, key=None, value=b"no key", partition=0), client.send(topic, key=b"gone", value=None, partition=0)]
        assert [future.get(timeout=TIMEOUT_S).offset for future in futures] == list(range(302))
    with closing(consumer(shared_cluster)) as client:
        client.assign([TopicPartition(topic, 0)])
        *first, no_key, tombstone = read(client, 302)
    assert [(each.key, each.value, list(each.headers)) for each in first] == [
        (b"k", b"value %d" % number, headers) for number in range(300)
    ]
    assert (no_key.key, no_key.value, tombstone.key, tombstone.value) == (None, b"no key", b"gone", None)


def test_message_of_almost_a_megabyte(shared_cluster: RealCluster, topic: str) -> None:
    large = bytes(range(256)) * 4000
    with closing(producer(shared_cluster, max_request_size=2_000_000)) as client:
        client.send(topic, value=large, partition=2).get(timeout=TIMEOUT_S)
    with closing(consumer(shared_cluster)) as client:
        client.assign([TopicPartition(topic, 2)])
        assert read(client, 1)[0].value == large


def test_group_rebalances_when_a_member_joins_and_leaves(shared_cluster: RealCluster, topic: str, fresh_name: Names) -> None:
    group = fresh_name("group")
    held: list[set[TopicPartition]] = [set(), set()]
    leave = [threading.Event(), threading.Event()]

    def member(number: int) -> None:
        with closing(consumer(shared_cluster, topic, group=group)) as client:
            while not leave[number].is_set():
                client.poll(timeout_ms=100)
                held[number] = client.assignment()
            held[number] = set()

    threads = [threading.Thread(target=member, args=(number,), daemon=True) for number in (0, 1)]
    for thread in threads:
        thread.start()
    try:
        wait_until(lambda: [len(each) for each in held] == [2, 2], what="two partitions each")
        leave[0].set()
        wait_until(lambda: [len(each) for each in held] == [0, 4], what="the remaining member gets all partitions")
    finally:
        for event in leave:
            event.set()
        for thread in threads:
            thread.join(timeout=TIMEOUT_S)


def test_group_resumes_after_the_committed_offset(shared_cluster: RealCluster, topic: str, fresh_name: Names) -> None:
    group = fresh_name("group")
    with closing(producer(shared_cluster)) as client:
        for number in range(10):
            client.send(topic, value=b"%d" % number, partition=1).get(timeout=TIMEOUT_S)
    with closing(consumer(shared_cluster, topic, group=group)) as client:
        read(client, 10)
        client.seek(TopicPartition(topic, 1), 6)
        client.commit()
        assert client.committed(TopicPartition(topic, 1)) == 6
    with closing(consumer(shared_cluster, topic, group=group)) as client:
        assert [each.value for each in read(client, 4)] == [b"6", b"7", b"8", b"9"]


def test_offsets_by_time_and_watermarks(shared_cluster: RealCluster, topic: str) -> None:
    with closing(producer(shared_cluster)) as client:
        for timestamp in (1_000_000, 2_000_000, 3_000_000):
            client.send(topic, value=b"x", partition=0, timestamp_ms=timestamp).get(timeout=TIMEOUT_S)
    partition = TopicPartition(topic, 0)
    with closing(consumer(shared_cluster)) as client:
        assert (client.beginning_offsets([partition])[partition], client.end_offsets([partition])[partition]) == (0, 3)
        found = client.offsets_for_times({partition: 1_500_000})[partition]
        assert (found.offset, found.timestamp) == (1, 2_000_000)


def test_admin_describes_topics_quorum_and_producers(shared_cluster: RealCluster, admin: KafkaAdminClient, topic: str) -> None:
    with closing(producer(shared_cluster)) as client:
        client.send(topic, value=b"x", partition=0).get(timeout=TIMEOUT_S)
    assert topic in admin.list_topics()
    described = admin.describe_topics([topic])[0]
    assert sorted(sorted(each["isr_nodes"]) for each in described["partitions"]) == [[1, 2, 3]] * 4
    assert admin.describe_cluster()["cluster_id"] == shared_cluster.layout.cluster_id
    with pytest.raises(TopicAlreadyExistsError):
        admin.create_topics([NewTopic(topic, num_partitions=1, replication_factor=1)])


def test_transaction_commits_records_and_offsets_atomically(shared_cluster: RealCluster, topic: str, fresh_name: Names) -> None:
    group = fresh_name("group")
    with (
        closing(producer(shared_cluster, transactional_id=fresh_name("transactional"))) as client,
        closing(consumer(shared_cluster, group=group, isolation_level="read_committed")) as reader,
    ):
        client.init_transactions()
        for value, offset, end in ((b"kept", 5, client.commit_transaction), (b"dropped", 9, client.abort_transaction)):
            client.begin_transaction()
            for partition in range(2):
                client.send(topic, value=value, partition=partition)
            client.send_offsets_to_transaction({TopicPartition(topic, 3): OffsetAndMetadata(offset, "", -1)}, group)
            end()
        client.begin_transaction()
        client.send(topic, value=b"last", partition=0).get(timeout=TIMEOUT_S)
        client.commit_transaction()
        reader.assign([TopicPartition(topic, partition) for partition in range(2)])
        reader.seek_to_beginning()
        assert sorted(record.value for record in read(reader, 3)) == [b"kept", b"kept", b"last"]
        assert reader.committed(TopicPartition(topic, 3)) == 5
