"""The fault-injecting TCP proxy, tested with plain sockets. The test process acts as node 1."""

from __future__ import annotations

import os
import socket
import struct
import subprocess
import sys
import threading
import time
from collections.abc import Iterator
from pathlib import Path

import attrs
import pytest

from jepsen_like.chaos import run
from jepsen_like.chaos.proxy import Proxies, node_of_connection
from raftkafka.cluster import systems
from raftkafka.cluster.waiting import TIMEOUT_S

SHORT_S = 0.15


@pytest.fixture
def wire() -> Iterator[tuple[Proxies, socket.socket, socket.socket]]:
    """Proxies, and the two ends of a connection from node 1 to node 2 through one of them."""
    proxies = Proxies(pids=lambda: {1: os.getpid()})
    with socket.create_server(("127.0.0.1", 0)) as listener:
        port = proxies.add(node_id=2, target_port=listener.getsockname()[1])
        with socket.create_connection(("127.0.0.1", port)) as one:
            two, _ = listener.accept()
            with two:
                one.settimeout(TIMEOUT_S)
                two.settimeout(TIMEOUT_S)
                yield proxies, one, two
    proxies.close()


def silent(sock: socket.socket) -> bool:
    """Whether no data arrives for a short time."""
    sock.settimeout(SHORT_S)
    try:
        return not sock.recv(1, socket.MSG_PEEK)
    except TimeoutError:
        return True
    finally:
        sock.settimeout(TIMEOUT_S)


def test_data_and_close_are_forwarded_in_both_directions(wire: tuple[Proxies, socket.socket, socket.socket]) -> None:
    _, one, two = wire
    one.sendall(b"there" * 100_000)
    received = b""
    while len(received) < 500_000:
        received += two.recv(1 << 16)
    two.sendall(b"back")
    assert one.recv(10) == b"back"
    two.close()
    assert one.recv(10) == b""


def test_one_way_partition_buffers_one_direction_until_it_heals(
    wire: tuple[Proxies, socket.socket, socket.socket],
) -> None:
    proxies, one, two = wire
    proxies.shape(cuts={(1, 2)}, delays_ms={})
    one.sendall(b"held")
    assert silent(two)
    two.sendall(b"open")
    assert one.recv(10) == b"open"
    proxies.shape(cuts=(), delays_ms={})
    assert two.recv(10) == b"held"


def test_partition_between_other_nodes_has_no_effect(wire: tuple[Proxies, socket.socket, socket.socket]) -> None:
    proxies, one, two = wire
    proxies.shape(cuts={(1, 3), (3, 2)}, delays_ms={})
    one.sendall(b"passes")
    assert two.recv(10) == b"passes"


def test_delay_affects_only_its_direction(wire: tuple[Proxies, socket.socket, socket.socket]) -> None:
    proxies, one, two = wire
    proxies.shape(cuts=(), delays_ms={(1, 2): 100})
    began = time.monotonic()
    one.sendall(b"late")
    assert two.recv(10) == b"late"
    assert time.monotonic() - began >= 0.1
    proxies.shape(cuts=(), delays_ms={(1, 2): 600_000})  # far longer than the sockets' timeout
    two.sendall(b"soon")
    assert one.recv(10) == b"soon"


def test_new_connection_is_not_forwarded_during_a_partition() -> None:
    proxies = Proxies(pids=lambda: {1: os.getpid()})
    with socket.create_server(("127.0.0.1", 0)) as listener:
        port = proxies.add(node_id=2, target_port=listener.getsockname()[1])
        proxies.shape(cuts={(1, 2)}, delays_ms={})
        with socket.create_connection(("127.0.0.1", port)):
            listener.settimeout(SHORT_S)
            with pytest.raises(TimeoutError):
                listener.accept()
            proxies.shape(cuts=(), delays_ms={})
            listener.settimeout(TIMEOUT_S)
            listener.accept()[0].close()
    proxies.close()


def test_proxy_survives_a_connection_that_was_reset_before_it_was_accepted() -> None:
    busy, released = threading.Event(), threading.Event()

    def pids() -> dict[int, int]:
        busy.set()
        released.wait(TIMEOUT_S)
        return {}

    proxies = Proxies(pids=pids)
    with socket.create_server(("127.0.0.1", 0)) as listener:
        listener.settimeout(TIMEOUT_S)
        address = ("127.0.0.1", proxies.add(node_id=2, target_port=listener.getsockname()[1]))
        with socket.create_connection(address):
            assert busy.wait(TIMEOUT_S)
            with socket.create_connection(address) as reset:
                reset.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
            released.set()
            with listener.accept()[0], socket.create_connection(address):
                listener.accept()[0].close()
    proxies.close()


def test_the_node_behind_a_connection_is_found_by_its_process() -> None:
    with socket.create_server(("127.0.0.1", 0)) as listener:
        port = listener.getsockname()[1]
        program = f"import socket, sys; s = socket.create_connection(('127.0.0.1', {port})); sys.stdin.read()"
        with subprocess.Popen([sys.executable, "-c", program], stdin=subprocess.PIPE) as other:
            accepted, (_, peer_port) = listener.accept()
            pids = {1: os.getpid(), 2: other.pid}
            assert node_of_connection(peer_port=peer_port, local_port=port, pids=pids) == 2
            assert node_of_connection(peer_port=peer_port, local_port=port, pids={1: os.getpid()}) is None
            accepted.close()
            other.communicate()


@pytest.mark.slow
@pytest.mark.cluster
def test_run_fails_when_the_proxies_cannot_identify_a_node(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    """Node 1 has connected through a proxy. The process of node 2 has no connection, like a wrapper whose child is the JVM."""
    proxies = Proxies(pids=lambda: {1: os.getpid(), 2: os.getppid()})
    cluster = attrs.evolve(systems.raftkafka(tmp_path / "nodes", 1), network=proxies)
    monkeypatch.setattr(run, "make_cluster", lambda *_, **__: cluster)
    with socket.create_server(("127.0.0.1", 0)) as listener:
        port = proxies.add(node_id=2, target_port=listener.getsockname()[1])
        with (
            socket.create_connection(("127.0.0.1", port)),
            listener.accept()[0],
            pytest.raises(run.ChaosError, match="cannot inject network faults: the connections of node 2 were not found"),
        ):
            run.run_chaos(run.Options(system="kafka", directory=tmp_path))
