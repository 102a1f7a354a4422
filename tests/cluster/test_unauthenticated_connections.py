"""Tests that idle or oversized unauthenticated connections cost little memory and do not affect other clients (CVE-2022-34917)."""

from __future__ import annotations

import contextlib
import select
import socket
import struct
from collections.abc import Iterator
from pathlib import Path

import pytest

from raftkafka.client.cluster import ClusterClient
from raftkafka.cluster.bench.measures import memory_mb
from raftkafka.cluster.waiting import TIMEOUT_S, wait_until
from tests.cluster.secured_system import ADMIN, as_user, secured_system

pytestmark = [pytest.mark.cluster, pytest.mark.slow]

CONNECTIONS = 1_000
IDLE_MS = 4_000
MAX_MB = 40
"""The allowed memory growth. A connection costs about 10 KB, while a buffer for one announced frame would take 500 MB."""


@contextlib.contextmanager
def connected(port: int, first_bytes: bytes) -> Iterator[list[socket.socket]]:
    with contextlib.ExitStack() as stack:
        connections = []
        for _ in range(CONNECTIONS):
            connection = stack.enter_context(socket.create_connection(("127.0.0.1", port), timeout=TIMEOUT_S))
            connection.sendall(first_bytes)
            connections.append(connection)
        yield connections


def wait_until_closed(connections: list[socket.socket]) -> None:
    """Waits until the broker has closed all the connections."""
    poll = select.poll()
    for connection in connections:
        poll.register(connection, select.POLLIN)
    wait_until(lambda: len(poll.poll(0)) == len(connections), what="the broker to close every connection")


@pytest.mark.parametrize("first_bytes", [b"", struct.pack(">i", 500_000_000) + b"x"], ids=["silent", "announcing 500 MB"])
def test_thousand_unauthenticated_connections_cost_little_and_are_closed(tmp_path: Path, first_bytes: bytes) -> None:
    with secured_system("ours", tmp_path, connections_max_idle_ms=IDLE_MS, socket_listen_backlog_size=CONNECTIONS) as system:
        before_mb = memory_mb(system)
        with connected(system.node(1).port, first_bytes) as connections:

            async def ask(client: ClusterClient) -> int:
                return len(await client.brokers())

            assert as_user(system, ADMIN, ask) == 1
            assert memory_mb(system) - before_mb < MAX_MB
            wait_until_closed(connections)
