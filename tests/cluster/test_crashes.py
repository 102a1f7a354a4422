"""Kills, pauses, isolates and stops brokers under load. No acknowledged record is lost, duplicated or reordered, and the cluster recovers.

The load is an idempotent acks=all producer and a group consumer (`workload.py`). The topic has three partitions, three replicas and
`min.insync.replicas=2`. `tests/simulation/test_outages.py` limits the gaps between acknowledgements, and `make bench` measures them.
"""

from __future__ import annotations

import signal
import time
from collections.abc import Callable

import pytest
from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaError, Producer, TopicPartition
from confluent_kafka.admin import AdminClient

from raftkafka.cluster.process_control.processes import send_signal, start_process
from raftkafka.cluster.waiting import TIMEOUT_S, wait_until
from raftkafka.tools.librdkafka.clients import records_of
from tests.cluster.real_cluster import RealCluster
from tests.cluster.workload import PARTITIONS, Load, load_on

pytestmark = [pytest.mark.cluster, pytest.mark.slow, pytest.mark.essential]

Start = Callable[..., RealCluster]

SHORT_TIMEOUTS = {"request.timeout.ms": 3000, "socket.timeout.ms": 5000, "topic.metadata.refresh.interval.ms": 1000}
"""Short client timeouts, for faults that leave connections open. The client must detect such a fault itself, which takes librdkafka minutes
by default. (As in Apache Kafka, a leader that is isolated from the controllers does not know that it has been replaced.)
"""


def leader_that_is_not_the_controller(cluster: RealCluster, topic: str) -> int:
    controller = cluster.controller_id()
    return next(leader for leader in (cluster.leader_of(topic, partition) for partition in range(PARTITIONS)) if leader != controller)


def kill_and_heal(cluster: RealCluster, load: Load, node_id: int) -> None:
    """Kills a node, checks that all partitions stay available, and restarts the node."""
    cluster.kill(node_id)
    load.wait_for_acks()
    cluster.start(node_id)
    cluster.wait_healed()
    load.wait_for_acks()


def test_killed_leader(own_cluster: Start) -> None:
    cluster = own_cluster()
    with load_on(cluster) as load:
        kill_and_heal(cluster, load, leader_that_is_not_the_controller(cluster, load.topic))
        load.finish_and_verify()
        assert not load.producer_errors


def test_killed_controller_that_is_also_a_partition_leader(own_cluster: Start) -> None:
    cluster = own_cluster()
    with load_on(cluster) as load:
        controller = cluster.controller_id()
        assert controller in {cluster.leader_of(load.topic, partition) for partition in range(PARTITIONS)}
        kill_and_heal(cluster, load, controller)
        load.finish_and_verify()
        assert not load.producer_errors


def test_active_controller_killed_three_times(own_cluster: Start) -> None:
    cluster = own_cluster()
    with load_on(cluster) as load:
        for _ in range(3):
            kill_and_heal(cluster, load, cluster.controller_id())
        load.finish_and_verify()
        assert not load.producer_errors


def test_all_nodes_killed_at_once_and_restarted(own_cluster: Start) -> None:
    cluster = own_cluster()
    with load_on(cluster) as load:
        cluster.kill(1, 2, 3)
        cluster.start(1, 2, 3)
        cluster.wait_healed()
        load.wait_for_acks()
        load.finish_and_verify()
        assert not load.producer_errors


def test_no_write_is_acknowledged_while_two_of_three_nodes_are_down(own_cluster: Start) -> None:
    """Without a quorum the ISR cannot shrink. The surviving leader still knows that its followers are down, and rejects writes."""
    cluster = own_cluster()
    with load_on(cluster, **SHORT_TIMEOUTS) as load:
        survivor = cluster.leader_of(load.topic, 0)
        others = [node_id for node_id in cluster.node_ids if node_id != survivor]
        cluster.kill(*others)
        replicated = load.sent[0] + 1  # at most; their acknowledgements may still be in flight
        wait_until(lambda: load.sent[0] > replicated + 100, what="the producer to send more records")
        time.sleep(3)  # The survivor's session lapses meanwhile.
        error = produce_one(cluster, load.topic, b"refused", retries=0, partition=0)
        assert error is not None
        assert error.code() == KafkaError.NOT_ENOUGH_REPLICAS
        assert load.ledger.partitions[0].acknowledged <= replicated
        assert read_values(cluster, load.topic, count=1)
        cluster.start(*others)
        cluster.wait_healed()
        load.wait_for_acks()
        load.finish_and_verify()


def test_partition_below_min_isr_rejects_writes_and_serves_reads(own_cluster: Start) -> None:
    """With five nodes the quorum survives, so the ISR shrinks to the one remaining replica, below `min.insync.replicas`."""
    cluster = own_cluster(node_count=5)
    cluster.create_topic("guarded", replicas=3, config={"min.insync.replicas": "2"})
    assert produce_one(cluster, "guarded", b"before") is None
    found = cluster.partition_view("guarded")
    assert found is not None
    killed = found.replicas[1:]
    cluster.kill(*killed)
    wait_until(lambda: (view := cluster.partition_view("guarded")) and view.isr == found.replicas[:1], what="an ISR of one")

    error = produce_one(cluster, "guarded", b"refused", retries=0)
    assert error is not None
    assert error.code() == KafkaError.NOT_ENOUGH_REPLICAS
    assert read_values(cluster, "guarded", count=1) == [b"before"]

    cluster.start(*killed)
    cluster.wait_healed()
    assert produce_one(cluster, "guarded", b"after") is None
    assert read_values(cluster, "guarded", count=2) == [b"before", b"after"]


def produce_one(cluster: RealCluster, topic: str, value: bytes, *, partition: int = -1, **settings: object) -> KafkaError | None:
    """Produces one record with acks=all. Returns the delivery error, or None."""
    errors: list[KafkaError | None] = []
    producer = Producer({"bootstrap.servers": cluster.bootstrap, "acks": "all"} | settings)
    producer.produce(topic, value, partition=partition, on_delivery=lambda error, _: errors.append(error))
    assert producer.flush(TIMEOUT_S) == 0
    return errors[0]


def read_values(cluster: RealCluster, topic: str, *, count: int) -> list[bytes]:
    """Returns the first values of partition 0."""
    # Auto-commit must be off. If this group's coordinator is down, close() would block on the commit until the sessions of other groups
    # expire.
    client = Consumer({"bootstrap.servers": cluster.bootstrap, "group.id": "nobody", "enable.auto.commit": False})
    try:
        client.assign([TopicPartition(topic, 0, OFFSET_BEGINNING)])
        return [message.value() for message in client.consume(count, TIMEOUT_S) if message.error() is None]
    finally:
        client.close()


def test_killed_group_coordinator_keeps_the_members_and_their_committed_offsets(own_cluster: Start) -> None:
    cluster = own_cluster()
    with load_on(cluster) as load:
        group = "two-members"
        members = [member_of(cluster, group, load.topic) for _ in range(2)]
        seen: list[tuple[int, int]] = []

        def read_on() -> bool:
            batches = [records_of(member, member.consume(500, 0.05)) for member in members]
            for message in (message for batch in batches for message in batch):
                seen.append((message.partition(), message.offset()))
            everything_is_read = {partition for partition, _ in seen} == set(range(PARTITIONS)) and len(seen) > 1000
            # Both members must consume in this round, because a member that has only just joined has nothing to commit.
            return everything_is_read and all(batches) and sorted(len(member.assignment()) for member in members) == [1, 2]

        wait_until(read_on, what="both members read")
        held = [member.assignment() for member in members]
        for member in members:
            member.commit(asynchronous=False)
        committed = committed_offsets(members)
        cluster.kill(coordinator_of(cluster, group))
        seen.clear()
        wait_until(read_on, what="both members read on")
        assert [member.assignment() for member in members] == held
        assert len(seen) == len(set(seen)), "records were read twice"
        assert committed_offsets(members) == committed
        for member in members:
            member.close()
        load.stop_producing()


def member_of(cluster: RealCluster, group: str, topic: str) -> Consumer:
    settings = {"group.id": group, "auto.offset.reset": "earliest", "enable.auto.commit": False}
    member = Consumer({"bootstrap.servers": cluster.bootstrap} | settings)
    member.subscribe([topic])
    return member


def committed_offsets(members: list[Consumer]) -> dict[int, int]:
    """Returns the committed offsets of the members' assigned partitions."""
    return {each.partition: each.offset for member in members for each in member.committed(member.assignment(), timeout=TIMEOUT_S)}


def coordinator_of(cluster: RealCluster, group: str) -> int:
    admin = AdminClient({"bootstrap.servers": cluster.bootstrap})
    return int(admin.describe_consumer_groups([group])[group].result(TIMEOUT_S).coordinator.id)


def test_graceful_leader_shutdown(own_cluster: Start) -> None:
    cluster = own_cluster()
    with load_on(cluster) as load:
        leader = leader_that_is_not_the_controller(cluster, load.topic)
        cluster.stop(leader)
        load.wait_for_acks()
        cluster.start(leader)
        cluster.wait_healed()
        load.finish_and_verify()
        assert not load.producer_errors


def test_rolling_restart_of_all_nodes(own_cluster: Start) -> None:
    cluster = own_cluster()
    with load_on(cluster) as load:
        for node_id in cluster.node_ids:
            cluster.stop(node_id)
            cluster.start(node_id)
            cluster.wait_healed()
        load.wait_for_acks()
        load.finish_and_verify()
        assert not load.producer_errors


def test_paused_leader_is_replaced_and_rejoins_without_data_loss(own_cluster: Start) -> None:
    cluster = own_cluster()
    with load_on(cluster, **SHORT_TIMEOUTS) as load:
        leader = cluster.leader_of(load.topic, 0)
        cluster.pause(leader)
        wait_until(lambda: (view := cluster.partition_view(load.topic, 0)) and view.leader_id not in (leader, -1), what="another leader")
        load.wait_for_acks()
        cluster.resume(leader)
        cluster.wait_healed()
        load.wait_for_acks()
        load.finish_and_verify()
        assert not load.producer_errors


@pytest.mark.parametrize("one_way", [False, True], ids=["both ways", "one way"])
def test_leader_isolated_by_a_network_partition(own_cluster: Start, one_way: bool) -> None:
    """Clients can still reach the old leader, which must not acknowledge records that the other replicas lack."""
    cluster = own_cluster()
    with load_on(cluster, **SHORT_TIMEOUTS) as load:
        leader = cluster.leader_of(load.topic, 0)
        cluster.partition(leader, one_way=one_way)
        wait_until(lambda: _moved(cluster, load.topic, leader), what="another leader")
        load.wait_for_acks()
        cluster.heal()
        cluster.wait_healed()
        load.wait_for_acks()
        load.finish_and_verify()


def _moved(cluster: RealCluster, topic: str, leader: int) -> bool:
    found = cluster.partition_view(topic, 0)
    return found is not None and found.leader_id not in (leader, -1)


def test_network_partition_injected_during_startup_is_applied(own_cluster: Start) -> None:
    cluster = own_cluster(node_count=1)
    for delay_s in (0.0, 0.05, 0.15):
        cluster.kill(1)
        cluster.node(1).faults_path.unlink(missing_ok=True)
        before = cluster.log_of(1).count("network-faults-changed")
        start_process(cluster.node(1))
        time.sleep(delay_s)
        cluster.node(1).faults_path.write_text('{"cut_to": [9]}')
        send_signal(cluster.node(1), signal.SIGUSR1)
        wait_until(
            lambda before=before: cluster.log_of(1).count("network-faults-changed") > before, what="the node applies the network partition"
        )
        assert [node.node_id for node in cluster.nodes.running()] == [1]
