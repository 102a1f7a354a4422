"""Writes transactions to small segments, damages those segments, and checks what `read_committed` consumers get from each replica.

Every topic has one partition and the same transactions T0 to T7. Each has three batches (d) of two records, and a commit marker (C) or an
abort marker (A). The batches are so large that the segments are always these:

    segment       0       1          2          3       4          5          6       7          8          9 to 11
    batches       d d     d C d      d d A      d d     d A d      d d C      d d     d C d      d d A      like 3 to 5
    transaction   T0      T0, T1     T1         T2      T2, T3     T3         T4      T4, T5     T5         T6, T7

If a broker forgets the abort marker in segment 4, the next marker commits T2. If it forgets the commit marker in segment 7, the next marker
aborts T4.
"""

from __future__ import annotations

import shutil
import subprocess
from collections.abc import Collection, Mapping, Sequence
from pathlib import Path

from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaError, Message, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, AlterConfigOpType, ConfigEntry, ConfigResource, NewTopic, ResourceType

from raftkafka.cluster.display.status import status_of
from raftkafka.cluster.waiting import TIMEOUT_S, poll_until, wait_until
from raftkafka.protocol.messages.alter_partition_reassignments import (
    AlterPartitionReassignmentsRequest,
    ReassignablePartition,
    ReassignableTopic,
)
from raftkafka.protocol.messages.elect_leaders import ElectLeadersRequest, TopicPartitions
from raftkafka.storage.record_batch import HEADER_SIZE, batches
from tests.cluster.real_cluster import RealCluster
from tests.released.contents import READ_TO_THE_END
from tests.released.requests import request

Records = dict[str, dict[int, str]]
"""The values of records without their padding, by topic and offset."""

ABORT_MARKER_SEGMENT, COMMIT_MARKER_SEGMENT = 4, 7
_COMMITS = (True, False, False, True, True, False, False, True)
_SEGMENT_OFFSETS = (0, 4, 9, 14, 18, 23, 28, 32, 37, 42, 46, 51)
_VALUE_BYTES = 180
_TOPIC_CONFIG = {"internal.segment.bytes": "1024", "min.insync.replicas": "2", "retention.ms": "-1"}
_PREFERRED_ELECTION = 0


# --- writing


def fill(cluster: RealCluster, replicas: Mapping[str, Sequence[int]]) -> Records:
    """Creates topics with these replicas, writes the transactions, and returns the committed records. Later segments are large."""
    admin = AdminClient({"bootstrap.servers": cluster.bootstrap})
    topics = [NewTopic(topic, 1, replica_assignment=[list(node_ids)], config=_TOPIC_CONFIG) for topic, node_ids in replicas.items()]
    for future in admin.create_topics(topics).values():
        future.result(TIMEOUT_S)
    committed: Records = {topic: {} for topic in replicas}
    producer = Producer({"bootstrap.servers": cluster.bootstrap, "transactional.id": "fill", "linger.ms": 10_000, "retry.backoff.ms": 10})
    producer.init_transactions(TIMEOUT_S)
    for number, commits in enumerate(_COMMITS):
        producer.begin_transaction()
        for first_offset in range(7 * number, 7 * number + 6, 2):
            for topic in replicas:
                for offset in (first_offset, first_offset + 1):
                    value = f"{'committed' if commits else 'aborted'}-{offset}"
                    producer.produce(topic, value.ljust(_VALUE_BYTES), key=f"{offset:02}", partition=0)
                    if commits:
                        committed[topic][offset] = value
            assert producer.flush(TIMEOUT_S) == 0
        (producer.commit_transaction if commits else producer.abort_transaction)(TIMEOUT_S)
    assert read(cluster, committed) == committed
    for topic, node_ids in replicas.items():
        found = [int(path.stem) for path in sorted(directory_of(cluster, node_ids[0], topic).glob("*.log"))]
        assert found == list(_SEGMENT_OFFSETS), f"{topic} has other segments than the docstring says: {found}"
    set_config(cluster, replicas, "internal.segment.bytes", str(1 << 30))
    return committed


def set_config(cluster: RealCluster, topics: Collection[str], key: str, value: str) -> None:
    admin = AdminClient({"bootstrap.servers": cluster.bootstrap})
    change = [ConfigEntry(key, value, incremental_operation=AlterConfigOpType.SET)]
    resources = [ConfigResource(ResourceType.TOPIC, topic, incremental_configs=change) for topic in topics]
    for future in admin.incremental_alter_configs(resources).values():
        future.result(TIMEOUT_S)


# --- damaging the files of a stopped node


def directory_of(cluster: RealCluster, node_id: int, topic: str) -> Path:
    return cluster.node(node_id).data_dir / f"{topic}-0"


def segment_of(directory: Path, segment: int) -> Path:
    return directory / f"{_SEGMENT_OFFSETS[segment]:020}.log"


def remove_segments(directory: Path, *segments: int, suffixes: Sequence[str] = (".log", ".index", ".timeindex")) -> None:
    for segment in segments:
        for suffix in suffixes:
            segment_of(directory, segment).with_suffix(suffix).unlink(missing_ok=suffix != ".log")


def remove_marker_segments(directory: Path) -> None:
    remove_segments(directory, ABORT_MARKER_SEGMENT, COMMIT_MARKER_SEGMENT)


def remove_replica(directory: Path) -> None:
    shutil.rmtree(directory)


def corrupt_batch(directory: Path, segment: int, batch: int) -> None:
    """Flips a bit in the last record of a batch, so that only its checksum is wrong. The padding of a value then ends with `!`."""
    path = segment_of(directory, segment)
    data = bytearray(path.read_bytes())
    position, header = list(batches(bytes(data)))[batch]
    data[position + header.size_bytes - 2] ^= 1
    path.write_bytes(data)


def erase_header(directory: Path, segment: int, batch: int) -> None:
    """Overwrites the header of a batch with zeros, so that the batch cannot be parsed."""
    path = segment_of(directory, segment)
    data = bytearray(path.read_bytes())
    position, _ = list(batches(bytes(data)))[batch]
    data[position : position + HEADER_SIZE] = bytes(HEADER_SIZE)
    path.write_bytes(data)


# --- reading


def read(cluster: RealCluster, expected: Records) -> Records:
    """Reads the topics of `expected` with `read_committed`, each to its end, and at least up to its last expected offset.

    At bytes that are no batches, the consumer seeks to the next expected offset. It does not verify checksums, because librdkafka can lose
    its position after a wrong one. `wrong_records` notices a changed value instead.
    """
    settings = {"isolation.level": "read_committed", "fetch.error.backoff.ms": 50, "log_level": 0}
    consumer = Consumer({"bootstrap.servers": cluster.bootstrap, **READ_TO_THE_END, **settings})
    found: Records = {topic: {} for topic in expected}
    sought = dict.fromkeys(expected, -1)
    unfinished = set(expected)

    def handle(message: Message) -> None:
        topic, error = message.topic(), message.error()
        if error is None:
            assert message.offset() not in found[topic], f"{topic} delivered offset {message.offset()} twice"
            found[topic][message.offset()] = message.value().decode().rstrip()
        elif error.code() == KafkaError._PARTITION_EOF:
            if message.offset() > max(expected[topic], default=-1):
                unfinished.discard(topic)
        elif error.code() == KafkaError.INVALID_MSG and message.offset() >= sought[topic]:
            sought[topic] = min(offset for offset in expected[topic] if offset > message.offset())
            consumer.seek(TopicPartition(topic, 0, sought[topic]))

    def has_finished() -> bool:
        message = consumer.poll(0.1)
        if message is not None:
            handle(message)
        return not unfinished

    try:
        consumer.assign([TopicPartition(topic, 0, OFFSET_BEGINNING) for topic in expected])
        poll_until(has_finished, timeout_s=TIMEOUT_S, interval_s=0)
    finally:
        consumer.close()
    stuck = {topic: max(found[topic], default=None) for topic in unfinished}
    assert not stuck, f"the consumer did not get past these offsets: {stuck}\n{status_of(cluster.layout, everything=True).text}"
    return found


def wrong_records(found: Records, *, readable: Records, committed: Records) -> list[str]:
    """Returns a line for each topic that lacks a readable record, and for each that has a record which was not committed.

    A committed record that is not `readable` may come from a batch with a wrong checksum, which Apache Kafka serves too.
    """
    lines = []
    for topic, records in found.items():
        if missing := [offset for offset, value in readable[topic].items() if records.get(offset) != value]:
            lines.append(f"{topic} lacks the offsets {missing}")
        if unexpected := {offset: value for offset, value in records.items() if committed[topic].get(offset) != value.rstrip(" !")}:
            lines.append(f"{topic} delivered {unexpected}")
    return lines


def wrong_records_of_any_replica(cluster: RealCluster, *, readable: Records, committed: Records) -> list[str]:
    """Makes each node the leader of all topics in turn, and returns its `wrong_records`."""
    lines = []
    for node_id in cluster.node_ids:
        make_leader(cluster, node_id, readable)
        lines += [f"node {node_id}: {line}" for line in wrong_records(read(cluster, readable), readable=readable, committed=committed)]
    return lines


def make_leader(cluster: RealCluster, node_id: int, topics: Collection[str]) -> None:
    """Makes a node the preferred leader of these topics, and waits until all nodes know that it leads them."""
    replicas = sorted(cluster.node_ids, key=lambda each: each != node_id)
    order = [ReassignableTopic(name=topic, partitions=[ReassignablePartition(partition_index=0, replicas=replicas)]) for topic in topics]
    partitions = [TopicPartitions(topic=topic, partitions=[0]) for topic in topics]

    def leads() -> bool:
        address = cluster.node(node_id).address
        request(address, AlterPartitionReassignmentsRequest(topics=order))
        request(address, ElectLeadersRequest(election_type=_PREFERRED_ELECTION, topic_partitions=partitions))
        views = cluster.nodes.views().values()
        return all(view and all(each.leader_id == node_id for each in view.partitions if each.topic in topics) for view in views)

    wait_until(leads, what=f"node {node_id} leads {list(topics)}", interval_s=0.1)


# --- the state of the replicas


def holes_of(cluster: RealCluster) -> dict[str, dict[int, list[tuple[int, int]]]]:
    """Returns the start and end offsets of the holes that the running nodes report, by topic and node."""
    holes: dict[str, dict[int, list[tuple[int, int]]]] = {}
    for node in cluster.nodes.snapshot().nodes:
        node_id, view = node.node_id, node.report.responses.view
        if not cluster.nodes.is_running(node_id):
            continue
        assert view is not None, f"node {node_id} does not respond"
        topics = {partition.topic_id: partition.topic for partition in view.partitions}
        for log in view.logs:
            if log.holes:
                holes.setdefault(topics[log.topic_id], {})[node_id] = [(hole.start_offset, hole.end_offset) for hole in log.holes]
    return holes


def wait_for_holes_only_in(cluster: RealCluster, topics: Collection[str]) -> None:
    """Waits until every replica is in sync, and exactly these topics have a damaged replica."""
    is_settled = poll_until(lambda: cluster.nodes.is_healthy() and holes_of(cluster).keys() == set(topics), timeout_s=TIMEOUT_S)
    assert is_settled, f"only {sorted(topics)} should have holes: {holes_of(cluster)}\n{status_of(cluster.layout, everything=True).text}"


def accept_loss(cluster: RealCluster) -> None:
    """Runs the unclean election that the status prints, as a shell would, and waits until no replica is damaged."""
    heading = "To accept that loss, run:\n"
    text = wait_until(lambda: text if heading in (text := status_of(cluster.layout).text) else None, what="the status gives the command")
    subprocess.run(text.partition(heading)[2].splitlines()[0], shell=True, check=True, timeout=TIMEOUT_S)
    wait_for_holes_only_in(cluster, ())
