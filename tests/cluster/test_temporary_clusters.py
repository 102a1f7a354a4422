"""The clusters of chaos runs and of the benchmark keep their ports, and do not mistake another cluster for their own."""

from __future__ import annotations

import contextlib
from pathlib import Path

import attrs
import pytest

from jepsen_like.chaos.systems import make_cluster
from raftkafka.cluster import systems
from raftkafka.cluster.bench import measures
from raftkafka.cluster.layout import NodeLayout, save_layout
from raftkafka.cluster.ports import Reservation
from raftkafka.cluster.processes import listener_addresses
from tests.cluster.real_cluster import RealCluster

pytestmark = [pytest.mark.cluster, pytest.mark.slow]


def is_free(port: int) -> bool:
    with Reservation() as other:
        return other.take(port)


def test_ports_are_reserved_from_their_choice_until_the_node_exits(tmp_path: Path) -> None:
    cluster = systems.raftkafka(tmp_path, 1)
    node = cluster.layout.node(1)
    try:
        assert not is_free(node.port) and not is_free(node.controller_port)
        cluster.start()
        assert not is_free(node.port) and not is_free(node.controller_port)
    finally:
        cluster.stop()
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
        measures.start_and_wait(cluster.system)
        assert cluster.view() is not None
        save_layout(attrs.evolve(cluster.system.layout, cluster_id="MkU3OEVBNTcwNTJENDM2Qg"))
        assert cluster.view() is None
        assert not measures.ready(cluster.system, 1)
