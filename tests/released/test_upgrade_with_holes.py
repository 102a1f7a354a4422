"""Tests a rolling upgrade from release 0.6.0 under load while replicas have holes.

The two versions repair a hole differently. A node of 0.6.0 requests the missing offsets with an API that later versions lack, and its
controller does not mark a damaged replica.
"""

from __future__ import annotations

import contextlib
import threading
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest
from confluent_kafka import KafkaError, Message, Producer

from raftkafka.cluster.threads import BackgroundThread
from raftkafka.cluster.waiting import TIMEOUT_S, poll_until, wait_until
from tests.cluster.real_cluster import RealCluster
from tests.released import damage
from tests.released.damage import Records
from tests.released.damaged_logs import stand_ins_of
from tests.released.releases import checkout, running_from
from tests.sweeps import with_sweep

pytestmark = [pytest.mark.cluster, pytest.mark.long]

SETTINGS = {"offsets.topic.num.partitions": "1", "transaction.state.log.num.partitions": "1"}
REPLICAS = {f"replicas-{''.join(map(str, order))}": order for order in ((1, 2, 3), (1, 3, 2), (2, 1, 3), (2, 3, 1), (3, 1, 2), (3, 2, 1))}
"""With every order of the replicas, the second upgraded node follows both an old and a new leader."""
INTERVAL_S = 0.02
CATCH_UP_S = 3
"""The time that a follower gets to catch up."""


class Writer:
    """An idempotent producer that appends to all topics until `close`."""

    def __init__(self, cluster: RealCluster) -> None:
        self.errors: list[KafkaError] = []
        self.acknowledged: Records = {topic: {} for topic in REPLICAS}
        settings = {"enable.idempotence": True, "reconnect.backoff.max.ms": 100, "log_level": 0}
        self._producer = Producer({"bootstrap.servers": cluster.bootstrap, **settings})
        self._is_closing = threading.Event()
        self._thread = BackgroundThread(self._produce, name="writer")
        self._thread.start()

    def wait_for_acks(self) -> None:
        goals = {topic: len(records) + 20 for topic, records in self.acknowledged.items()}
        wait_until(lambda: all(len(self.acknowledged[topic]) >= goal for topic, goal in goals.items()), what="acks in every topic")

    def close(self) -> None:
        self._is_closing.set()
        self._thread.join()

    def finish(self) -> Records:
        """Returns the acknowledged records, and fails unless these are all that were sent."""
        self.close()
        assert (self._producer.flush(TIMEOUT_S), self.errors) == (0, [])
        return self.acknowledged

    def _produce(self) -> None:
        number = 0
        while not self._is_closing.wait(INTERVAL_S):
            number += 1
            for topic in REPLICAS:
                self._producer.produce(topic, f"load-{number}", partition=0, on_delivery=self._delivered)
            self._producer.poll(0)

    def _delivered(self, error: KafkaError | None, message: Message) -> None:
        if error is not None:
            self.errors.append(error)
            return
        assert message.offset() not in self.acknowledged[message.topic()], "two records were acknowledged with the same offset"
        self.acknowledged[message.topic()][message.offset()] = message.value().decode()


@pytest.fixture
def cluster(tmp_path: Path) -> Iterator[RealCluster]:
    with contextlib.closing(RealCluster(tmp_path / "home", settings=SETTINGS)) as cluster:
        yield cluster


def make_holes(cluster: RealCluster, node_id: int) -> None:
    for topic in REPLICAS:
        directory = damage.directory_of(cluster, node_id, topic)
        damage.remove_marker_segments(directory)
        damage.corrupt_batch(directory, 9, 0)


def upgrade(
    cluster: RealCluster, plan: str, *, after_start: Callable[[int], None], while_down: Callable[[int], None] = lambda node_id: None
) -> Records:
    """Upgrades one node at a time under load, and returns the records of that load. `make roll` restarts the controller last."""
    controller_id = cluster.controller_id()
    order = sorted(cluster.node_ids, key=lambda node_id: node_id == controller_id, reverse=plan == "controller-first")
    with contextlib.closing(Writer(cluster)) as writer:
        writer.wait_for_acks()
        for node_id in order:
            (cluster.kill if plan == "killed" else cluster.stop)(node_id)
            while_down(node_id)
            writer.wait_for_acks()
            cluster.start(node_id)
            after_start(node_id)
            writer.wait_for_acks()
        return writer.finish()


def joined(first: Records, second: Records) -> Records:
    return {topic: first[topic] | second[topic] for topic in first}


@pytest.mark.parametrize("plan", with_sweep(["controller-last", "controller-first", "killed"], sample=["controller-last"]))
def test_each_node_repairs_a_hole_that_it_got_while_it_was_down(plan: str, cluster: RealCluster, tmp_path: Path) -> None:
    """The first node has an old controller and old leaders, and the last node has only new ones."""
    with running_from(checkout("0.6.0", tmp_path / "old"), cluster):
        cluster.up()
    committed = damage.fill(cluster, REPLICAS)

    def check_repair(node_id: int) -> None:
        damage.wait_for_holes_only_in(cluster, ())
        found = damage.read(cluster, committed)
        filled = {topic: {offset: value for offset, value in found[topic].items() if "load" not in value} for topic in found}
        assert damage.wrong_records(filled, readable=committed, committed=committed) == [], f"after the upgrade of node {node_id}"

    written = upgrade(cluster, plan, while_down=lambda node_id: make_holes(cluster, node_id), after_start=check_repair)

    everything = joined(committed, written)
    assert damage.wrong_records_of_any_replica(cluster, readable=everything, committed=everything) == []


@pytest.mark.sweep
@pytest.mark.parametrize("plan", ["controller-last", "controller-first", "killed"])
def test_a_hole_in_every_replica_does_not_stop_the_upgrade(plan: str, cluster: RealCluster, tmp_path: Path) -> None:
    with running_from(checkout("0.6.0", tmp_path / "old"), cluster):
        cluster.up()
        committed = damage.fill(cluster, REPLICAS)
        cluster.stop(*cluster.node_ids)
        for node_id in cluster.node_ids:
            make_holes(cluster, node_id)
        cluster.start(*cluster.node_ids)
    readable = damage.read(cluster, committed)
    assert damage.wrong_records(readable, readable=readable, committed=committed) == []
    cluster.wait_healed()

    def is_fully_replicated() -> bool:
        return cluster.nodes.snapshot().replication.is_fully_replicated

    if plan == "controller-first":  # The new controller takes the old replicas for intact, so it keeps the new ones out of the ISR.
        controller_id = cluster.controller_id()
        for node_id in sorted(cluster.node_ids, key=lambda node_id: node_id != controller_id):
            cluster.stop(node_id)
            cluster.start(node_id)
    else:
        written = upgrade(cluster, plan, after_start=lambda node_id: wait_until(is_fully_replicated, what="full ISRs"))
        readable, committed = joined(readable, written), joined(committed, written)

    damage.wait_for_holes_only_in(cluster, REPLICAS)
    assert damage.wrong_records(damage.read(cluster, readable), readable=readable, committed=committed) == []
    damage.accept_loss(cluster)
    assert damage.wrong_records_of_any_replica(cluster, readable=readable, committed=committed) == []


@pytest.mark.sweep
def test_a_hole_that_only_an_upgraded_node_can_fill_is_repaired_when_the_upgrade_ends(cluster: RealCluster, tmp_path: Path) -> None:
    """An old node cannot read from a new one, so the hole stays until the old leader is upgraded."""
    source = checkout("0.6.0", tmp_path / "old")
    with running_from(source, cluster):
        cluster.up()
    committed = damage.fill(cluster, REPLICAS)
    cluster.stop(1)
    cluster.start(1)
    cluster.wait_healed()
    cluster.stop(2, 3)
    for node_id in (2, 3):
        make_holes(cluster, node_id)
    with running_from(source, cluster):
        cluster.start(2, 3)
    damage.make_leader(cluster, 3, REPLICAS)

    for node_id in (2, 3):
        cluster.stop(node_id)
        cluster.start(node_id)

    damage.wait_for_holes_only_in(cluster, ())
    assert damage.wrong_records_of_any_replica(cluster, readable=committed, committed=committed) == []


@pytest.mark.parametrize("has_copied_hole", with_sweep([False, True], sample=[True]))
def test_stand_ins_of_an_old_leader_hide_no_records_of_a_stopped_replica(
    has_copied_hole: bool, cluster: RealCluster, tmp_path: Path
) -> None:
    """Node 3 has the only intact replica, and is down while node 2 catches up with node 1."""
    source = checkout("0.6.0", tmp_path / "old")
    with running_from(source, cluster):
        cluster.up()
        committed = damage.fill(cluster, {"events": (1, 2, 3)})
        cluster.stop(3)
        cluster.stop(1, 2)
        damage.remove_segments(damage.directory_of(cluster, 1, "events"), 5)
        damage.remove_replica(damage.directory_of(cluster, 2, "events"))
        cluster.start(1)
        if has_copied_hole:
            cluster.start(2)
            wait_until(lambda: stand_ins_of(cluster, 2, "events"), what="stand-ins on node 2")
            cluster.stop(2)
    cluster.start(2)
    poll_until(lambda: 2 in cluster.partition_view("events").isr, timeout_s=CATCH_UP_S)  # The leader may withhold its stand-ins.

    cluster.start(3)
    cluster.stop(1)
    cluster.start(1)

    damage.wait_for_holes_only_in(cluster, ())
    assert damage.wrong_records_of_any_replica(cluster, readable=committed, committed=committed) == []


@pytest.mark.sweep
def test_segment_that_returns_during_the_upgrade_repairs_all_replicas(cluster: RealCluster, tmp_path: Path) -> None:
    """The old leader has given the hole up, so it still sends stand-ins while the intact replica is in sync."""
    with running_from(checkout("0.6.0", tmp_path / "old"), cluster):
        cluster.up()
        committed = damage.fill(cluster, {"events": (1, 2, 3)})
        cluster.stop(*cluster.node_ids)
        path = damage.segment_of(damage.directory_of(cluster, 3, "events"), 5)
        backup = path.read_bytes()
        for node_id in cluster.node_ids:
            damage.remove_segments(damage.directory_of(cluster, node_id, "events"), 5)
        cluster.start(*cluster.node_ids)
    wait_until(lambda: "records-lost" in cluster.log_of(1), what="node 1 gives the hole up")
    damage.make_leader(cluster, 1, ["events"])

    for node_id in (3, 2, 1):
        cluster.stop(node_id)
        if node_id == 3:
            path.write_bytes(backup)
        cluster.start(node_id)
        poll_until(lambda node_id=node_id: node_id in cluster.partition_view("events").isr, timeout_s=CATCH_UP_S)

    damage.wait_for_holes_only_in(cluster, ())
    assert damage.wrong_records_of_any_replica(cluster, readable=committed, committed=committed) == []


def test_old_follower_does_not_take_the_later_start_of_a_new_leader_for_a_deletion(cluster: RealCluster, tmp_path: Path) -> None:
    """As a leader, it would make node 3 delete the only copy of the oldest records."""
    source = checkout("0.6.0", tmp_path / "old")
    with running_from(source, cluster):
        cluster.up()
        committed = damage.fill(cluster, {"events": (1, 2, 3)})
    cluster.stop(1)
    damage.remove_segments(damage.directory_of(cluster, 1, "events"), 0, 1, 2)
    cluster.start(1)
    cluster.wait_healed()
    damage.make_leader(cluster, 1, ["events"])
    cluster.stop(2)
    damage.remove_replica(damage.directory_of(cluster, 2, "events"))
    with running_from(source, cluster):
        cluster.start(2)
    poll_until(lambda: 2 in cluster.partition_view("events").isr, timeout_s=CATCH_UP_S)

    for node_id in (2, 3):
        cluster.stop(node_id)
        cluster.start(node_id)
        cluster.wait_healed()
    damage.make_leader(cluster, 2, ["events"])
    cluster.stop(3)
    cluster.start(3)
    cluster.wait_healed()
    damage.make_leader(cluster, 3, ["events"])
    assert damage.read(cluster, committed) == committed
