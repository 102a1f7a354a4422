"""Real nodes keep their records when replicas are damaged, and each repair that the manual describes works.

`tests/simulation/test_damaged_replicas.py` and `test_damage_on_several_replicas.py` there have the many variants.
"""

from __future__ import annotations

import json
import shutil
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path

import pytest
from confluent_kafka import Consumer, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic

from raftkafka.cluster.display.status import status_of
from raftkafka.cluster.faults.command import inject
from raftkafka.cluster.faults.plans import parse_plan
from raftkafka.cluster.layout import ClusterError
from raftkafka.cluster.waiting import TIMEOUT_S, wait_until
from raftkafka.storage.record_batch import HEADER_SIZE, batches
from raftkafka.testing import Cluster
from raftkafka.tools.librdkafka.clients import records_of
from tests.cluster.real_cluster import RealCluster

pytestmark = [pytest.mark.cluster, pytest.mark.long]

Start = Callable[..., RealCluster]
VALUES = [b"record-%d" % number for number in range(100)]


def produce(cluster: RealCluster, topic: str, values: list[bytes]) -> None:
    errors = []
    producer = Producer({"bootstrap.servers": cluster.bootstrap, "enable.idempotence": True, "batch.num.messages": 7})
    for value in values:
        producer.produce(topic, value, on_delivery=lambda error, _: errors.append(error))
    assert producer.flush(TIMEOUT_S) == 0
    assert errors == [None] * len(values)


def consume(cluster: RealCluster, topic: str, count: int) -> list[bytes | None]:
    """Returns the first `count` values of a topic's only partition."""
    consumer = Consumer({"bootstrap.servers": cluster.bootstrap, "group.id": "g", "enable.auto.commit": False})
    values: list[bytes | None] = []

    def has_all() -> bool:
        values.extend(message.value() for message in records_of(consumer, consumer.consume(count, 0.1)))
        return len(values) >= count

    try:
        consumer.assign([TopicPartition(topic, 0, 0)])
        wait_until(has_all, what=f"{count} records of {topic}")
    finally:
        consumer.close()
    return values


def segment_of(cluster: RealCluster, node_id: int, topic: str) -> Path:
    return cluster.node(node_id).data_dir / f"{topic}-0" / f"{0:020}.log"


def test_replica_that_lost_its_last_batch_or_its_directory_is_not_elected_after_all_nodes_were_killed(own_cluster: Start) -> None:
    cluster = own_cluster()
    for topic in ("shortened", "removed"):
        cluster.create_topic(topic, replicas=3, config={"min.insync.replicas": "2"})
        produce(cluster, topic, VALUES)
    cluster.kill(1, 2, 3)
    segment = segment_of(cluster, 1, "shortened")
    data = segment.read_bytes()
    segment.write_bytes(data[: max(position for position, _ in batches(data))])
    shutil.rmtree(segment_of(cluster, 1, "removed").parent)

    cluster.start(1, 2)
    for topic in ("shortened", "removed"):
        assert consume(cluster, topic, len(VALUES)) == VALUES
        assert f"log-incomplete topic={topic}" in cluster.log_of(1)
    cluster.start(3)
    cluster.wait_healed()
    assert segment.read_bytes() == data


def run_advised_election(cluster: RealCluster, *, loss: str) -> None:
    """Waits until the status names this loss, and runs the command that it gives, as a shell would."""
    text = wait_until(lambda: text if loss in (text := status_of(cluster.layout).text) else None, what=f"a status with {loss!r}")
    (command,) = text.partition("To accept that loss, run:\n")[2].splitlines()
    subprocess.run(command, shell=True, check=True, timeout=TIMEOUT_S)


def with_stale_follower(cluster: RealCluster) -> tuple[int, int]:
    """Returns the stopped leader of the topic t, which has all `VALUES`, and its stopped follower, which has the first 30."""
    cluster.create_topic("t", replicas=2, config={"min.insync.replicas": "1"})
    produce(cluster, "t", VALUES[:30])
    partition = cluster.partition_view("t")
    assert partition is not None
    (follower,) = set(partition.replicas) - {partition.leader_id}
    cluster.stop(follower)
    produce(cluster, "t", VALUES[30:])
    cluster.stop(partition.leader_id)
    return partition.leader_id, follower


def flip_bit_in(segment: Path, value: bytes) -> None:
    with segment.open("r+b") as file:
        position = file.read().index(value)
        file.seek(position)
        file.write(bytes([value[0] ^ 1]))


def wait_for_repair(segment: Path, original: bytes) -> None:
    def is_repaired() -> bool:
        try:
            return segment.read_bytes() == original
        except FileNotFoundError:  # A log that is truncated to its start has no file until its next append.
            return False

    wait_until(is_repaired, what="the repair")


def test_running_leader_with_a_corrupt_batch_hands_over_and_fetches_again(own_cluster: Start) -> None:
    cluster = own_cluster()
    cluster.create_topic("t", replicas=3)
    produce(cluster, "t", VALUES)
    damaged = cluster.leader_of("t")
    segment = segment_of(cluster, damaged, "t")
    original = segment.read_bytes()
    with segment.open("r+b") as file:
        file.write(bytes(HEADER_SIZE))

    assert consume(cluster, "t", len(VALUES)) == VALUES
    wait_for_repair(segment, original)
    cluster.wait_healed()
    assert "repaired from another replica: t-0" in status_of(cluster.layout).text


def test_restart_repairs_a_corrupt_record_that_only_consumers_have_noticed(own_cluster: Start) -> None:
    cluster = own_cluster()
    cluster.create_topic("t", replicas=3)
    produce(cluster, "t", VALUES)
    damaged = cluster.leader_of("t")
    segment = segment_of(cluster, damaged, "t")
    original = segment.read_bytes()
    flip_bit_in(segment, VALUES[50])
    assert consume(cluster, "t", len(VALUES)) != VALUES  # As in Apache Kafka, the leader sends what it wrote without a check.

    cluster.stop(damaged)
    cluster.start(damaged)
    assert consume(cluster, "t", len(VALUES)) == VALUES
    wait_for_repair(segment, original)


def test_replica_whose_directory_was_moved_away_fetches_everything_again(own_cluster: Start, tmp_path: Path) -> None:
    cluster = own_cluster()
    cluster.create_topic("t", replicas=3)
    produce(cluster, "t", VALUES)
    damaged = cluster.leader_of("t")
    cluster.stop(damaged)
    segment = segment_of(cluster, damaged, "t")
    shutil.move(segment.parent, tmp_path / "moved")
    cluster.start(damaged)
    cluster.wait_healed()
    assert segment.read_bytes() == (tmp_path / "moved" / segment.name).read_bytes()


def assert_wipe_is_rejected(cluster: RealCluster, node_id: int) -> None:
    """Neither the command nor the fault may delete the log of the topic t from this node."""
    with pytest.raises(ClusterError, match="only live in-sync replica of 1 partition, such as t-0"):
        cluster.wipe(node_id)
    lines: list[str] = []
    with pytest.raises(ClusterError, match="not every fault could be injected"):
        inject(cluster.layout, parse_plan(f"0 ms +100 wipe n{node_id}"), say=lines.append)
    assert "would lose t-0" in "".join(lines)
    assert segment_of(cluster, node_id, "t").stat().st_size


def test_wipe_does_not_count_on_a_damaged_replica(own_cluster: Start) -> None:
    cluster = own_cluster()
    leader, follower = with_stale_follower(cluster)
    flip_bit_in(segment_of(cluster, leader, "t"), VALUES[10])
    cluster.start(leader)
    wait_until(lambda: f"Start node {follower}, which may have those records." in status_of(cluster.layout).text, what="the status")
    assert_wipe_is_rejected(cluster, follower)


def test_wipe_does_not_count_on_a_node_that_is_down_but_not_yet_fenced(own_cluster: Start) -> None:
    cluster = own_cluster(node_count=5, settings={"broker.session.timeout.ms": "600000", "like.kafka": "true"})
    admin = AdminClient({"bootstrap.servers": cluster.bootstrap})
    admin.create_topics([NewTopic("t", 1, replica_assignment=[[4, 5]])])["t"].result(TIMEOUT_S)
    produce(cluster, "t", VALUES)
    cluster.wipe(4, kill=True)
    assert_wipe_is_rejected(cluster, 5)


def test_status_names_the_stopped_replica_that_may_have_the_records_of_a_hole(own_cluster: Start) -> None:
    cluster = own_cluster()
    leader, follower = with_stale_follower(cluster)
    with segment_of(cluster, leader, "t").open("r+b") as file:
        file.write(bytes(HEADER_SIZE))
    cluster.start(leader)
    wait_until(lambda: f"Start node {follower}, which may have those records." in status_of(cluster.layout).text, what="the status")
    assert not json.loads(status_of(cluster.layout).line)["well"]
    cluster.start(follower)
    assert consume(cluster, "t", len(VALUES)) == VALUES


def test_consumers_skip_a_hole_after_the_advised_election(own_cluster: Start) -> None:
    cluster = own_cluster()
    leader, _ = with_stale_follower(cluster)
    segment = segment_of(cluster, leader, "t")
    (_, first), *_ = batches(segment.read_bytes())
    with segment.open("r+b") as file:
        file.write(bytes(HEADER_SIZE))
    cluster.start(leader)
    run_advised_election(cluster, loss="which consumers then skip.")
    assert consume(cluster, "t", len(VALUES) - first.record_count) == VALUES[first.record_count :]


@pytest.mark.parametrize("repair", ["restore the files", "unclean election"])
def test_partition_whose_acknowledged_records_are_on_no_replica_waits_for_the_operator(
    own_cluster: Start, tmp_path: Path, repair: str
) -> None:
    cluster = own_cluster()
    leader, follower = with_stale_follower(cluster)
    segment = segment_of(cluster, leader, "t")
    shutil.move(segment, tmp_path / "saved")
    cluster.start(leader, follower)
    loss = f"- t-0: the offsets 30 to 99. Node {follower} would lead."
    if repair == "unclean election":
        run_advised_election(cluster, loss=loss)
        produce(cluster, "t", [b"new"])
        assert consume(cluster, "t", 31) == [*VALUES[:30], b"new"]
    else:
        wait_until(lambda: loss in status_of(cluster.layout).text, what="the status")
        assert f"was 100, but the best replica, on node {follower}, now ends at 30." in status_of(cluster.layout).text
        cluster.stop(leader)
        shutil.move(tmp_path / "saved", segment)
        cluster.start(leader)
        assert consume(cluster, "t", len(VALUES)) == VALUES
    cluster.wait_healed()


def test_operator_chooses_between_diverging_logs_if_neither_is_known_to_be_committed(own_cluster: Start) -> None:
    cluster = own_cluster()
    cluster.create_topic("t", replicas=2, config={"min.insync.replicas": "2"})
    produce(cluster, "t", VALUES[:30])
    older, newer = cluster.partition_view("t").replicas
    cluster.stop(newer)
    for node_id, other_id, value in ((older, newer, b"older"), (newer, older, b"newer")):
        producer = Producer({"bootstrap.servers": cluster.bootstrap, "acks": 1})
        producer.produce("t", value)
        assert producer.flush(TIMEOUT_S) == 0
        cluster.stop(node_id)
        cluster.start(other_id)
    wait_until(lambda: cluster.partition_view("t").leader_id == older, what="the last leader")
    cluster.stop(older)
    for node_id in (older, newer):  # The nodes take their files for copies.
        (cluster.node(node_id).data_dir / ".kafka_cleanshutdown").unlink()
        (cluster.node(node_id).data_dir / "meta.properties").touch()
    cluster.start(older, newer)
    reason = f"the log on node {newer} diverges from that on node {older}"
    wait_until(lambda: reason in status_of(cluster.layout).text, what="the status")
    cluster.stop(newer)
    run_advised_election(cluster, loss=f"Node {older} would lead.")
    cluster.start(newer)
    assert consume(cluster, "t", 31) == [*VALUES[:30], b"older"]


def test_status_names_a_better_log_than_that_of_the_first_replica(own_cluster: Start, tmp_path: Path) -> None:
    cluster = own_cluster()
    cluster.create_topic("t", replicas=3, config={"min.insync.replicas": "1"})
    first, second, last = cluster.partition_view("t").replicas
    for node_id, values in ((first, VALUES[:30]), (second, VALUES[30:])):
        produce(cluster, "t", values)
        cluster.stop(node_id)
    cluster.stop(last)
    cluster.start(first, second)
    advice = f"Node {first} would lead, although the log on node {second} is better, and ends at offset 100."
    wait_until(lambda: advice in status_of(cluster.layout).text, what=f"a status with {advice!r}")
    plan = tmp_path / "plan.json"
    plan.write_text(json.dumps({"version": 1, "partitions": [{"topic": "t", "partition": 0, "replicas": [second, first]}]}))
    reassign = ["reassign-partitions", "--bootstrap-server", cluster.bootstrap, "--reassignment-json-file", str(plan), "--execute"]
    subprocess.run([sys.executable, "-m", "raftkafka.cli.main", *reassign], check=True, timeout=TIMEOUT_S)
    run_advised_election(cluster, loss=f"Node {second} would lead.")
    assert consume(cluster, "t", len(VALUES)) == VALUES


def test_status_says_what_an_election_without_a_stopped_replica_would_lose(own_cluster: Start) -> None:
    cluster = own_cluster()
    leader, follower = with_stale_follower(cluster)
    cluster.start(follower)
    run_advised_election(cluster, loss=f"- t-0: any records from offset 30 on, which node {leader} may have.")
    assert consume(cluster, "t", 30) == VALUES[:30]


def test_status_warns_that_the_records_above_the_high_watermark_can_replace_others(own_cluster: Start) -> None:
    cluster = own_cluster()
    _, follower = with_stale_follower(cluster)
    (cluster.node(follower).data_dir / "replication-offset-checkpoint").write_text("0\n1\nt 0 14\n")
    cluster.start(follower)
    run_advised_election(cluster, loss=f"The offsets 14 to 29 of node {follower} may be uncommitted, and would then replace other records.")


def test_status_names_the_offsets_that_only_a_damaged_follower_has(own_cluster: Start) -> None:
    cluster = own_cluster()
    cluster.create_topic("t", replicas=2, config={"min.insync.replicas": "1", "segment.ms": "1"})
    for value in VALUES[:4]:  # Each record gets a segment of its own.
        produce(cluster, "t", [value])
    leader = cluster.leader_of("t")
    (follower,) = set(cluster.partition_view("t").replicas) - {leader}
    cluster.stop(follower)
    cluster.stop(leader)
    for segment in sorted(segment_of(cluster, leader, "t").parent.glob("*.log"))[:2]:
        for path in segment.parent.glob(f"{segment.stem}.*"):
            path.unlink()
    sorted(segment_of(cluster, follower, "t").parent.glob("*.log"))[1].unlink()
    cluster.start(leader)
    cluster.start(follower)
    run_advised_election(cluster, loss="- t-0: the offsets 0 to 1, which the leader lacks.")


def test_status_warns_that_an_election_leaves_transactions_open(own_cluster: Start) -> None:
    """The follower misses the commit, both in the topic and in the coordinator's log."""
    topic_settings = {"num.partitions": "1", "replication.factor": "2", "min.isr": "1"}
    cluster = own_cluster(settings={f"transaction.state.log.{name}": value for name, value in topic_settings.items()})
    producer = Producer({"bootstrap.servers": cluster.bootstrap, "transactional.id": "p"})
    producer.init_transactions(TIMEOUT_S)
    leader, follower = cluster.partition_view("__transaction_state").replicas
    topic = NewTopic("t", num_partitions=1, replica_assignment=[[leader, follower]], config={"min.insync.replicas": "1"})
    admin = AdminClient({"bootstrap.servers": cluster.bootstrap})
    admin.create_topics([topic])["t"].result(TIMEOUT_S)
    producer.begin_transaction()
    producer.produce("t", b"value")
    assert producer.flush(TIMEOUT_S) == 0
    cluster.stop(follower)
    producer.commit_transaction(TIMEOUT_S)
    cluster.stop(leader)
    cluster.start(follower)
    warnings = ("Transactions would be open from the offset 0.", "kafka-transactions abort --topic", "kafka-transactions find-hanging")

    def has_all_warnings() -> bool:
        text = status_of(cluster.layout).text
        return all(warning in text for warning in warnings)

    wait_until(has_all_warnings, what=f"a status with {warnings}")


def test_only_replica_serves_the_records_around_a_hole_and_all_of_them_when_the_file_is_restored() -> None:
    with Cluster(nodes=1) as cluster:
        cluster.create_topic("t", partitions=1, config={"segment.bytes": "1048576"})
        values = [b"%d" % number * 600_000 for number in range(3)]
        for value in values:
            cluster.produce("t", value)
        middle = cluster.log_path(1).parent / "data" / "t-0" / f"{1:020}.log"
        original = middle.read_bytes()
        middle.write_bytes(original[:100])
        assert [(record.offset, record.value) for record in cluster.read("t")] == [(0, values[0]), (2, values[2])]
        assert "log-damaged topic=t partition=0" in cluster.log_of(1)
        cluster.wait_until_healthy()

        cluster.stop(1)
        middle.write_bytes(original)
        cluster.start(1)
        assert [record.value for record in cluster.read("t")] == values
