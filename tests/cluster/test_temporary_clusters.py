"""`Nodes` in temporary clusters: their ports stay reserved, another cluster is not taken for theirs, and no process is left."""

from __future__ import annotations

import contextlib
from pathlib import Path

import attrs
import psutil
import pytest

from jepsen_like.chaos.options import ChaosError
from jepsen_like.chaos.steps import start_nodes
from jepsen_like.chaos.systems import make_cluster
from raftkafka.cluster import systems
from raftkafka.cluster.bench import measures
from raftkafka.cluster.layout import ClusterError, NodeLayout, save_layout
from raftkafka.cluster.network.ports import Reservation
from raftkafka.cluster.nodes import KilledInShutdown, Nodes
from raftkafka.cluster.process_control import processes
from raftkafka.cluster.process_control.processes import listener_addresses
from raftkafka.cluster.waiting import wait_until
from tests.cluster.real_cluster import RealCluster

pytestmark = [pytest.mark.cluster, pytest.mark.slow]


def is_free(port: int) -> bool:
    with Reservation() as other:
        return other.take(port)


def dummies(directory: Path, count: int) -> Nodes:
    """Returns nodes that bind nothing and ignore SIGTERM."""
    cluster = systems.raftkafka(directory, count)
    cluster.foreign_command = lambda path: ["sh", "-c", 'trap "" TERM; exec tail -f "$0"', str(path)]
    return cluster


def test_ports_are_reserved_from_their_choice_until_the_node_exits(tmp_path: Path) -> None:
    cluster = systems.raftkafka(tmp_path, 1)
    node = cluster.layout.node(1)
    try:
        assert not is_free(node.port) and not is_free(node.controller_port)
        cluster.start([1])
        assert not is_free(node.port) and not is_free(node.controller_port)
    finally:
        cluster.close()
    assert is_free(node.port)


@pytest.mark.parametrize(("host", "address"), [("localhost", "127.0.0.1"), ("", "0.0.0.0")])
def test_listener_with_a_host_name_is_reserved_at_its_address(tmp_path: Path, host: str, address: str) -> None:
    node = NodeLayout(node_id=1, port=9092, controller_port=0, directory=tmp_path)
    node.properties_path.write_text(f"listeners=PLAINTEXT://{host}:9092\n")
    assert listener_addresses(node) == [(address, 9092)]


def test_node_serves_on_the_socket_that_was_reserved_for_a_host_name(tmp_path: Path) -> None:
    with contextlib.closing(RealCluster(tmp_path, node_count=1)) as cluster:
        path = cluster.node(1).properties_path
        path.write_text(path.read_text().replace("\nlisteners=PLAINTEXT://127.0.0.1", "\nlisteners=PLAINTEXT://localhost"))
        cluster.up()


def test_broker_of_another_cluster_is_not_taken_for_ready(tmp_path: Path) -> None:
    with contextlib.closing(make_cluster("raftkafka", tmp_path, 1)) as cluster:
        measures.start_and_wait(cluster)
        assert cluster.view() is not None
        cluster.layout = attrs.evolve(cluster.layout, cluster_id="MkU3OEVBNTcwNTJENDM2Qg")
        save_layout(cluster.layout)
        assert not cluster.wait_until_ready(cluster.layout.nodes, timeout_s=0.1)
        assert cluster.view() is None
        assert not measures.ready(cluster, 1)


def test_foreign_program_gets_its_ports_released_at_its_launch(tmp_path: Path) -> None:
    with contextlib.closing(dummies(tmp_path, 2)) as cluster:
        cluster.start([1])
        assert [is_free(node.port) for node in cluster.layout.nodes] == [True, False]


def test_node_that_exits_at_its_start_ends_the_wait_with_its_log(tmp_path: Path) -> None:
    cluster = systems.raftkafka(tmp_path, 1, lambda _: {"num.partitions": "many"})
    with contextlib.closing(cluster), pytest.raises(ChaosError, match=r"(?s)node 1 exited during startup.*num\.partitions"):
        start_nodes(cluster, tmp_path)


def test_node_whose_shutdown_makes_no_progress_is_killed_and_reported(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(processes, "SHUTDOWN_STALL_S", 0.1)
    with contextlib.closing(dummies(tmp_path, 1)) as cluster:
        cluster.start([1])
        pid = cluster.pids()[1]
        wait_until(cluster.node(1).log_path.read_bytes, what="the node to ignore SIGTERM")
        with pytest.raises(KilledInShutdown, match="node 1 made no shutdown progress"):
            cluster.stop([1])
        assert not psutil.pid_exists(pid)


def test_no_node_starts_after_close(tmp_path: Path) -> None:
    cluster = dummies(tmp_path, 1)
    cluster.close()
    with pytest.raises(ClusterError, match="is not started again"):
        cluster.start([1])
