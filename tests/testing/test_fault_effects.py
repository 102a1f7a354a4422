"""Each kind of fault has its effect on real brokers, as clients see it."""

from __future__ import annotations

import contextlib
import socket
import struct
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import psutil
import pytest
from confluent_kafka import Consumer, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, ConfigResource

from raftkafka.cluster.process_control.process_table import command_line_of, is_paused
from raftkafka.cluster.waiting import TIMEOUT_S, wait_until
from raftkafka.testing import Cluster, ClusterError
from raftkafka.testing.plugin import Kafka
from tests.testing.test_cluster import pid_of, send

pytestmark = pytest.mark.cluster

API_VERSIONS = struct.pack(">ihhih", 10, 18, 0, 1, -1)
DAY_MS = 86_400_000


def records_of(kafka: Kafka, topic: str) -> list[Any]:
    """Appends a marker, and returns all records before it."""
    send(kafka.bootstrap, topic, "end", **{"enable.idempotence": True})
    consumer = Consumer({**kafka.confluent_config(), "group.id": "unused", "enable.auto.commit": False, "fetch.wait.max.ms": 10})
    consumer.assign([TopicPartition(topic, 0, 0)])
    records = []
    while (message := consumer.poll(TIMEOUT_S)) is not None and message.value() != b"end":
        records.append(message)
    consumer.close()
    return records


def values_of(kafka: Kafka, topic: str) -> list[str]:
    return [record.value().decode() for record in records_of(kafka, topic)]


def replicas_of(kafka: Kafka, topic: str) -> list[int]:
    admin = AdminClient(kafka.confluent_config())
    return list(admin.list_topics(topic, timeout=TIMEOUT_S).topics[topic].partitions[0].replicas)


def log_bytes(cluster: Cluster, node_id: int, topic: str) -> int:
    return sum(path.stat().st_size for path in cluster.log_path(node_id).parent.glob(f"data/{topic}-0/*.log"))


def connected_producer(kafka: Kafka, topic: str, **settings: object) -> Producer:
    """Returns a producer that has written the record `first`."""
    producer = Producer({**kafka.confluent_config(), "linger.ms": 0, "log_level": 0, **settings})
    produce(producer, topic, "first")
    return producer


def produce(producer: Producer, topic: str, value: str) -> float:
    """Returns the seconds until the record was acknowledged."""
    errors: list[object] = []
    began = time.monotonic()
    producer.produce(topic, value=value, partition=0, on_delivery=lambda error, _: errors.append(error))
    producer.flush(60)
    assert errors == [None]
    return time.monotonic() - began


@contextlib.contextmanager
def client_socket(cluster: Cluster, node_id: int) -> Iterator[socket.socket]:
    host, port = cluster.bootstrap_servers.split(",")[node_id - 1].split(":")
    with socket.create_connection((host, int(port)), timeout=TIMEOUT_S) as connection:
        yield connection


def round_trip_s(connection: socket.socket) -> float:
    began = time.monotonic()
    connection.sendall(API_VERSIONS)
    (size,) = struct.unpack(">i", connection.recv(4))
    while size:
        size -= len(connection.recv(size))
    return time.monotonic() - began


# --- leadership


def test_forced_election_moves_the_leader_and_back(kafka: Kafka) -> None:
    cluster, topic = kafka.cluster, kafka.topic()
    replicas = replicas_of(kafka, topic)
    with cluster.inject(f"elect-leader leader:{topic}:0 n{replicas[2]}"):
        wait_until(lambda: cluster.leader_of(topic) == replicas[2])
    wait_until(lambda: replicas_of(kafka, topic) == replicas)


def test_flapping_keeps_electing_leaders_and_loses_nothing(kafka: Kafka) -> None:
    cluster, topic = kafka.cluster, kafka.topic()
    producer = connected_producer(kafka, topic, **{"enable.idempotence": True, "retry.backoff.ms": 10})
    leaders = [cluster.leader_of(topic)]
    with cluster.inject(f"flap-leader leader:{topic} 100 ms"):
        for number in range(3):
            wait_until(lambda: leaders.append(cluster.leader_of(topic)) or leaders[-1] != leaders[-2])  # type: ignore[func-returns-value]
            produce(producer, topic, str(number))
    records = records_of(kafka, topic)
    assert [record.value() for record in records] == [b"first", b"0", b"1", b"2"]
    assert records[-1].leader_epoch() >= 3


@pytest.mark.parametrize("replication_factor", [2, 3])
def test_reassignment_moves_the_partition_off_its_leader_and_back(kafka: Kafka, replication_factor: int) -> None:
    cluster, topic = kafka.cluster, kafka.topic(replication_factor=replication_factor)
    send(kafka.bootstrap, topic, "a")
    replicas = replicas_of(kafka, topic)
    with cluster.inject(f"reassign leader:{topic}") as fault:
        wait_until(lambda: sorted(replicas_of(kafka, topic)) == sorted({1, 2, 3} - set(fault.nodes)))
        with pytest.raises(ClusterError, match="another leadership fault is active"):
            cluster.inject(f"elect-leader leader:{topic}")
    wait_until(lambda: replicas_of(kafka, topic) == replicas)
    assert values_of(kafka, topic) == ["a"]


def test_unclean_election_loses_acknowledged_records_and_restores_the_topic(kafka: Kafka) -> None:
    cluster, topic = kafka.cluster, kafka.topic(config={"min.insync.replicas": "2"})
    send(kafka.bootstrap, topic, "kept")
    replicas = replicas_of(kafka, topic)
    with cluster.inject(f"unclean-election leader:{topic} 600000 ms"):
        assert send(kafka.bootstrap, topic, "lost", acks="all") == [1]
    assert values_of(kafka, topic) == ["kept"]
    wait_until(lambda: replicas_of(kafka, topic) == replicas)
    admin = AdminClient(kafka.confluent_config())
    (described,) = admin.describe_configs([ConfigResource(ConfigResource.Type.TOPIC, topic)]).values()
    assert described.result(TIMEOUT_S)["min.insync.replicas"].value == "2"


@pytest.mark.parametrize(("kind", "offline"), [("offline-partition", [1]), ("offline-topic", [0, 1, 2])])
def test_partitions_have_no_leader_while_the_brokers_respond_and_lose_nothing(kafka: Kafka, kind: str, offline: list[int]) -> None:
    cluster, topic = kafka.cluster, kafka.topic(partitions=3)
    producer = connected_producer(kafka, topic)
    replicas = replicas_of(kafka, topic)

    def leaderless() -> list[int]:
        partitions = producer.list_topics(topic, timeout=TIMEOUT_S).topics[topic].partitions
        return sorted(number for number, partition in partitions.items() if partition.leader < 0)

    with cluster.inject(f"{kind} leader:{topic}:1"):
        wait_until(lambda: leaderless() == offline)
    wait_until(lambda: not leaderless() and replicas_of(kafka, topic) == replicas)
    assert values_of(kafka, topic) == ["first"]


def test_crash_that_waits_for_a_write_truncates_it_however_late_it_comes(kafka: Kafka) -> None:
    cluster, topic = kafka.cluster, kafka.topic()
    producer = connected_producer(kafka, topic, acks=1)
    wait_until(lambda: len({log_bytes(cluster, node_id, topic) for node_id in cluster.node_ids}) == 1)
    leader = cluster.leader_of(topic)
    with cluster.inject(f"kill-with-lag all 1500 ms topic={topic}"):
        time.sleep(2)
        produce(producer, topic, "truncated")
        wait_until(lambda: cluster.leader_of(topic) != leader)
    assert values_of(kafka, topic) == ["first"]


def test_crash_that_waits_for_a_request_hits_the_node_that_gets_it(kafka: Kafka) -> None:
    cluster, topic = kafka.cluster, kafka.topic()
    producer = connected_producer(kafka, topic, **{"enable.idempotence": True})
    leader = cluster.leader_of(topic)
    with cluster.inject(f"kill-undetected all topic={topic}"):
        assert cluster.leader_of(topic) == leader
        produce(producer, topic, "retried")
        assert cluster.leader_of(topic) != leader
    assert values_of(kafka, topic) == ["first", "retried"]


def is_truncated_by_a_crash(kafka: Kafka) -> bool:
    cluster, topic = kafka.cluster, kafka.topic()
    producer = connected_producer(kafka, topic, acks=1)
    wait_until(lambda: len({log_bytes(cluster, node_id, topic) for node_id in cluster.node_ids}) == 1)
    leader = cluster.leader_of(topic)
    with cluster.inject(f"kill-with-lag n{leader} 500 ms"):
        produce(producer, topic, "truncated")
        wait_until(lambda: cluster.leader_of(topic) != leader)
    return values_of(kafka, topic) == ["first"]


def test_crash_of_a_leader_with_lagging_followers_truncates_acks_1_records(kafka: Kafka) -> None:
    """On a stalled machine the record may arrive only after the crash, so there are several attempts."""
    assert any(is_truncated_by_a_crash(kafka) for _ in range(10))


def test_crash_with_lag_that_is_ended_early_reports_the_real_lag(kafka: Kafka) -> None:
    (record,) = kafka.cluster.run_plan(f"0 ms +100 kill-with-lag leader:{kafka.topic()}:0 30000 ms")
    assert "after only" in record["text"]


@pytest.mark.parametrize(
    ("role", "topic"), [("group-coordinator", "__consumer_offsets"), ("transaction-coordinator", "__transaction_state")]
)
def test_coordinator_is_the_leader_of_the_partition_that_stores_its_state(kafka: Kafka, role: str, topic: str) -> None:
    cluster, name = kafka.cluster, kafka.group(role)
    if role == "group-coordinator":
        consumer = Consumer({**kafka.confluent_config(), "group.id": name})
        consumer.commit(offsets=[TopicPartition(kafka.topic(), 0, 0)], asynchronous=False)
        consumer.close()
    else:
        Producer({**kafka.confluent_config(), "transactional.id": name, "log_level": 0}).init_transactions(60)
    logs = cluster.log_path(1).parents[1].glob(f"node*/data/{topic}-*/*.log")
    (partition,) = {int(path.parent.name.rpartition("-")[2]) for path in logs if name.encode() in path.read_bytes()}
    coordinator = cluster.leader_of(topic, partition)
    with cluster.inject(f"elect-leader {role}:{name}") as fault:
        assert fault.nodes == [coordinator] and cluster.leader_of(topic, partition) != coordinator
    with cluster.inject(f"delay-clients {role} 1 ms") as fault:
        assert "the coordinator of" in fault.text


# --- processes, disks and clocks


def test_stall_pauses_a_node_repeatedly(kafka: Kafka) -> None:
    pid = pid_of(kafka.cluster, 2)
    with kafka.cluster.inject("stall n2 100 ms"):
        for _ in range(2):
            wait_until(lambda: is_paused(pid))
            wait_until(lambda: not is_paused(pid))
    assert not is_paused(pid)


def test_wiped_leader_replicates_its_log_again_before_the_fault_is_over(kafka: Kafka) -> None:
    cluster, topic = kafka.cluster, kafka.topic()
    send(kafka.bootstrap, topic, "a", "b")
    cluster.wait_until_healthy()
    leader = cluster.leader_of(topic)
    size = log_bytes(cluster, leader, topic)
    with cluster.inject(f"wipe n{leader}"):
        assert log_bytes(cluster, leader, topic) == 0
    assert (log_bytes(cluster, leader, topic), cluster.isr_of(topic)) == (size, [1, 2, 3])
    assert values_of(kafka, topic) == ["a", "b"]


def test_slow_disks_delay_acknowledgements(kafka: Kafka) -> None:
    topic, flushed = kafka.topic(), kafka.topic(config={"flush.messages": "1"})
    producer = connected_producer(kafka, topic, acks=1)
    with kafka.cluster.inject("slow-disk all 150 ms"):
        assert produce(producer, topic, "a") >= 0.15
    produce(producer, flushed, "first")
    with kafka.cluster.inject("slow-fsync all 200 ms"):
        assert produce(producer, flushed, "a") >= 0.2


def test_leader_exits_when_its_disk_is_full_and_loses_nothing(kafka: Kafka) -> None:
    cluster, topic = kafka.cluster, kafka.topic()
    producer = connected_producer(kafka, topic, **{"enable.idempotence": True})
    with cluster.inject(f"disk-full leader:{topic} 5000 bytes") as fault:
        (node_id,) = fault.nodes
        pid = pid_of(cluster, node_id)
        produce(producer, topic, "x" * 6000)
        wait_until(lambda: not command_line_of(pid))
        assert "the disk is full" in cluster.log_of(node_id)
    assert cluster.isr_of(topic) == [1, 2, 3]
    assert values_of(kafka, topic) == ["first", "x" * 6000]


def test_clock_faults_shift_the_log_append_time(kafka: Kafka) -> None:
    cluster, topic = kafka.cluster, kafka.topic(config={"message.timestamp.type": "LogAppendTime"})
    producer = connected_producer(kafka, topic)
    with cluster.inject(f"clock-skew all {DAY_MS} ms"):
        produce(producer, topic, "skewed")
    produce(producer, topic, "normal")
    cluster.inject(f"wall-clock-jump all {-DAY_MS} ms").remove()
    produce(producer, topic, "jumped")
    cluster.restore()
    produce(producer, topic, "restored")
    days = {record.value(): round((record.timestamp()[1] - time.time() * 1000) / DAY_MS) for record in records_of(kafka, topic)}
    assert days == {b"first": 0, b"skewed": 1, b"normal": 0, b"jumped": -1, b"restored": 0}


# --- connections


def test_connections_between_nodes_are_reset(kafka: Kafka) -> None:
    def connections() -> set[Any]:
        return {(each.laddr, each.raddr) for each in psutil.Process(pid_of(kafka.cluster, 1)).net_connections() if each.raddr}

    def between_nodes() -> set[Any]:
        others = [psutil.Process(pid_of(kafka.cluster, node_id)).net_connections() for node_id in (2, 3)]
        return connections() & {(each.raddr, each.laddr) for other in others for each in other}

    with client_socket(kafka.cluster, 1) as client:
        round_trip_s(client)
        before = between_nodes()
        with kafka.cluster.inject("drop-connections n1"):
            assert len(before & connections()) < len(before) / 2, "only a connection that has not sent a request yet may be left"


def test_client_connections_are_reset(kafka: Kafka) -> None:
    with client_socket(kafka.cluster, 1) as affected, client_socket(kafka.cluster, 2) as other:
        round_trip_s(affected)
        round_trip_s(other)
        with kafka.cluster.inject("drop-client-connections n1"), client_socket(kafka.cluster, 1) as new:
            with pytest.raises(ConnectionResetError):
                affected.recv(1)
            round_trip_s(other)
            round_trip_s(new)


def test_isolated_clients_get_no_response_while_replication_continues(kafka: Kafka) -> None:
    cluster, topic = kafka.cluster, kafka.topic(config={"min.insync.replicas": "3"})
    follower = replicas_of(kafka, topic)[1]
    producer = connected_producer(kafka, topic, acks="all")
    with client_socket(cluster, follower) as old:
        round_trip_s(old)
        with cluster.inject(f"isolate-clients n{follower}"), client_socket(cluster, follower) as new:
            for connection in (old, new):
                connection.settimeout(0.2)
                with pytest.raises(TimeoutError):
                    round_trip_s(connection)
            produce(producer, topic, "needs all three replicas")
    with client_socket(cluster, follower) as healed:
        round_trip_s(healed)


def test_responses_to_clients_are_delayed(kafka: Kafka) -> None:
    with client_socket(kafka.cluster, 3) as old:
        round_trip_s(old)
        with kafka.cluster.inject("delay-clients n3 150 ms"), client_socket(kafka.cluster, 3) as new:
            assert min(round_trip_s(old), round_trip_s(new)) >= 0.149


def test_response_faults_affect_only_their_target(kafka: Kafka) -> None:
    cluster, topic = kafka.cluster, kafka.topic(replication_factor=1)
    leader = cluster.leader_of(topic)
    producer = connected_producer(kafka, topic, **{"enable.idempotence": False, "retry.backoff.ms": 10, "client.id": topic})
    with (
        cluster.inject(f"inject-error n{leader % 3 + 1} client={topic}") as elsewhere,
        cluster.inject(f"drop-response n{leader} times=1") as lost,
    ):
        produce(producer, topic, "twice")
        assert (elsewhere.count, lost.count) == (0, 1)
    assert values_of(kafka, topic) == ["first", "twice", "twice"]


def test_paused_node_can_be_killed_or_stopped_while_a_rule_is_added(kafka: Kafka) -> None:
    cluster = kafka.cluster
    for end_process in (cluster.kill, cluster.stop):
        cluster.pause(1)
        with cluster.delay_responses("ListGroups", ms=1):
            end_process(1)
        cluster.start(1)
        assert not is_paused(pid_of(cluster, 1))


def test_rule_that_is_removed_during_a_pause_is_gone_afterwards(kafka: Kafka) -> None:
    with kafka.cluster.drop_response("ApiVersions", times=None):
        kafka.cluster.pause(1)
    kafka.cluster.resume(1)
    with client_socket(kafka.cluster, 1) as connection:
        round_trip_s(connection)


# --- the list of active faults


def active(cluster: Cluster) -> list[tuple[str, list[int]]]:
    return [(fault.kind, fault.nodes) for fault in cluster.active_faults()]


def test_active_faults_follow_the_nodes_and_can_be_removed(kafka: Kafka) -> None:
    cluster = kafka.cluster
    cluster.pause(1, 2)
    cluster.resume(1)
    cluster.isolate(2)
    assert active(cluster) == [("pause", [2]), ("cut", [2])]
    cluster.kill(2)
    cluster.heal()
    assert active(cluster) == [("kill", [2])]
    cluster.active_faults()[0].remove()
    assert active(cluster) == [] and command_line_of(pid_of(cluster, 2))


def test_fault_is_active_as_long_as_it_has_an_effect(kafka: Kafka) -> None:
    cluster, topic = kafka.cluster, kafka.topic()
    cluster.inject("wall-clock-jump n1 100 ms").remove()
    cluster.delay_responses("Produce", ms=1, times=1)
    assert [(fault.kind, fault.needs_restore) for fault in cluster.active_faults()] == [
        ("wall-clock-jump", True),
        ("delay-responses", False),
    ]
    send(kafka.bootstrap, topic, "a")
    assert active(cluster) == [("wall-clock-jump", [1])]
    cluster.restore()
    assert active(cluster) == []


def test_fault_of_a_running_plan_is_active_and_can_be_removed(kafka: Kafka) -> None:
    with ThreadPoolExecutor() as pool:
        plan = pool.submit(kafka.cluster.run_plan, "0 ms +500000 delay-clients n3 1 ms")
        (fault,) = wait_until(kafka.cluster.active_faults)
        fault.remove()
        assert [record["number"] for record in plan.result()] == [fault.number]


# --- plans and scenarios


def test_zone_is_a_rack_and_a_plan_returns_after_recovery(caplog: pytest.LogCaptureFixture) -> None:
    with Cluster(nodes=1, settings={"broker.rack": "east"}) as cluster:
        pid = pid_of(cluster, 1)
        with pytest.raises(ClusterError, match="The zones are: east"):
            cluster.inject("kill zone:west")
        (record,) = cluster.run_plan("0 ms +10 kill zone")
        assert (record["text"], record["nodes"]) == ("kill zone east (node 1)", [1])
        assert record["began_s"] < record["ended_s"] < record["recovered_s"]
        assert pid_of(cluster, 1) != pid
        with pytest.raises(ClusterError, match="there is no topic"):
            cluster.run_plan("0 ms +10 kill leader")
        with pytest.raises(ClusterError, match=r"need broker\.rack=west, but node 1 was started without that"):
            cluster.run_plan("set properties.broker.rack west\n0 ms +10 pause n1")
        assert cluster.run_plan("set properties.broker.rack east\nset node_count 5\n0 ms +10 slow-disk 2")
        assert "sets node_count to 5, but the cluster has 1" in caplog.text


@pytest.mark.long
def test_rolling_restart_scenario_replaces_every_process(kafka: Kafka) -> None:
    cluster, topic = kafka.cluster, kafka.topic()
    before = {pid_of(cluster, node_id) for node_id in cluster.node_ids}
    (record,) = cluster.run_scenario("rolling-restart")
    assert not before & {pid_of(cluster, node_id) for node_id in cluster.node_ids}
    assert sorted(record["nodes"]) == cluster.isr_of(topic) == [1, 2, 3]
