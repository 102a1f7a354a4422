"""Tests scaling under load: nodes are added and removed, one loses its disk, all are restarted, and clients lose no records.

The load comes from `workload`: an idempotent producer with acks=all, and a consumer group with one member.
"""

from __future__ import annotations

import json
import os
import signal
import subprocess
import sys
from collections.abc import Callable

import pytest
from confluent_kafka import Producer

from raftkafka.cluster.layout import ClusterError, NodeState
from raftkafka.cluster.waiting import TIMEOUT_S, wait_until
from raftkafka.tools.run import run_tool
from tests.cluster.real_cluster import RealCluster
from tests.cluster.workload import Load

pytestmark = [pytest.mark.cluster, pytest.mark.slow]

BOTH = ("broker", "controller")


def voters(cluster: RealCluster) -> list[int]:
    view = cluster.view()
    return sorted(view.quorum.end_offsets) if view is not None else []


@pytest.mark.long
def test_all_three_nodes_are_replaced_by_new_ones_under_load(
    own_cluster: Callable[..., RealCluster], capsys: pytest.CaptureFixture[str]
) -> None:
    cluster = own_cluster()
    load = Load(cluster)
    load.wait_for_acks()

    # Replace each node. The new node gets its share of the replicas and becomes a voter; the old node is drained and removed.
    for old in (1, 2, 3):
        new = cluster.scale_out(roles=BOTH)
        assert new == old + 3
        wait_until(lambda new=new: new in voters(cluster), what=f"node {new} votes")  # type: ignore[misc]
        load.wait_for_acks()
        cluster.scale_in(old)
        assert not cluster.layout.directory.joinpath(f"node{old}").exists()
        load.wait_for_acks()

    assert cluster.node_ids == voters(cluster) == [4, 5, 6]
    view = cluster.view()
    assert view is not None
    assert sorted(view.fenced) == [4, 5, 6], "the old brokers must be unregistered"
    assert all(set(each.replicas) <= {4, 5, 6} and each.healthy for each in view.partitions)
    for node_id in cluster.node_ids:
        assert "throttled" not in described(cluster, "brokers", str(node_id), capsys)
    assert "throttled" not in described(cluster, "topics", "load", capsys)

    load.finish_and_verify()
    assert not load.producer_errors
    assert not load.consumer_errors

    # Without a spare broker, draining fails before it changes anything.
    with pytest.raises(ClusterError, match=r"Broker 4 cannot be drained: .* has 3 replicas, and there would be only 2 other live brokers"):
        cluster.scale_in(4)
    assert cluster.layout.in_state(NodeState.LEAVING) == ()


def described(cluster: RealCluster, kind: str, name: str, capsys: pytest.CaptureFixture[str]) -> str:
    capsys.readouterr()
    arguments = ["--bootstrap-server", cluster.bootstrap, "--describe", "--entity-type", kind, "--entity-name", name]
    assert run_tool("configs", arguments) == 0
    return capsys.readouterr().out


def test_a_node_loses_its_disk_and_all_are_restarted_under_load(
    own_cluster: Callable[..., RealCluster], capsys: pytest.CaptureFixture[str]
) -> None:
    cluster = own_cluster()
    load = Load(cluster)
    load.wait_for_acks()

    cluster.create_topic("single", partitions=3, replicas=1)
    with pytest.raises(ClusterError, match=r"node 2 is the only live in-sync replica of 1 partition, such as single-\d"):
        cluster.wipe(2)
    assert run_tool("topics", ["--bootstrap-server", cluster.bootstrap, "--delete", "--topic", "single"]) == 0
    wait_until(lambda: (view := cluster.view()) and all(each.topic != "single" for each in view.partitions), what="single is gone")

    before = directory_id(cluster, 2)
    cluster.wipe(2, kill=True)
    load.wait_for_acks()
    cluster.start(2)
    assert directory_id(cluster, 2) != before
    cluster.wait_healed()
    wait_until(lambda: voters(cluster) == [1, 2, 3], what="node 2 votes again")
    load.wait_for_acks()

    pids = {node.node_id: node.pid_path.read_text() for node in cluster.layout.nodes}
    leader = cluster.controller_id()
    # Simulate an interrupted rolling restart in which node 1 (or 2) has already been restarted.
    first = 1 if leader != 1 else 2
    (cluster.layout.directory / "roll.json").write_text(json.dumps({str(first): int(pids[first])}))
    capsys.readouterr()
    cluster.roll()
    text = capsys.readouterr().out
    assert f"continuing: node {first} was already restarted" in text
    order = [int(line.split()[-1]) for line in text.splitlines() if "restarting node" in line]
    assert order[-1:] == [leader]
    changed = [node.node_id for node in cluster.layout.nodes if node.pid_path.read_text() != pids[node.node_id]]
    assert changed == [node_id for node_id in (1, 2, 3) if node_id != first]

    load.finish_and_verify()
    assert not load.producer_errors
    assert not load.consumer_errors


def test_interrupted_scale_out_resumes_and_a_dead_node_can_be_removed(own_cluster: Callable[..., RealCluster]) -> None:
    cluster = own_cluster()
    cluster.create_topic("big", partitions=4, replicas=3)
    producer = Producer({"bootstrap.servers": cluster.bootstrap, "acks": "all"})
    for number in range(400):
        producer.produce("big", bytes(10_000), partition=number % 4)
    assert producer.flush(TIMEOUT_S) == 0

    command = [sys.executable, "-m", "raftkafka.cli.main", "cluster", "scale-out", "--name", "test", "--throttle", "20000"]
    environment = os.environ | {"RAFTKAFKA_HOME": str(cluster.layout.directory.parent), "PYTHONUNBUFFERED": "1"}
    process = subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True, env=environment)
    assert process.stdout is not None
    lines = []
    while not lines or "moving replicas to node 4" not in lines[-1]:
        lines.append(process.stdout.readline())
        assert lines[-1], f"it ended too early: {lines} {process.stderr and process.stderr.read()}"
    process.send_signal(signal.SIGINT)
    _, errors = process.communicate(timeout=TIMEOUT_S)
    assert (process.returncode, "interrupted" in errors) == (1, True), errors
    cluster.reload()
    assert [node.node_id for node in cluster.layout.in_state(NodeState.JOINING)] == [4]
    assert (cluster.layout.directory / "throttles.json").exists()

    assert cluster.scale_out() == 4
    assert cluster.layout.in_state(NodeState.JOINING) == ()
    assert not (cluster.layout.directory / "throttles.json").exists()
    view = cluster.view()
    assert view is not None
    assert sum(4 in each.replicas for each in view.partitions) == 3
    assert voters(cluster) == [1, 2, 3]

    cluster.kill(4)
    stray = cluster.node(4).data_dir / "big-0.1-stray"
    stray.mkdir()
    cluster.scale_in(4)
    assert stray.exists(), "a stray log may be the last copy of its records"
    cluster.wait_healed()
    view = cluster.view()
    assert view is not None
    assert sorted(view.fenced) == [1, 2, 3]


def directory_id(cluster: RealCluster, node_id: int) -> str:
    lines = (cluster.node(node_id).data_dir / "meta.properties").read_text().splitlines()
    return next(line for line in lines if line.startswith("directory.id="))
