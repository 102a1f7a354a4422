"""Checks whether ports are free, identifies the process that holds one, and finds a free range for a cluster."""

from __future__ import annotations

import contextlib
import errno
import os
import socket
from collections.abc import Sequence

from raftkafka.cluster.hints import advise
from raftkafka.cluster.layout import HOST, ClusterError, NodeLayout, controller_port_of
from raftkafka.cluster.process_table import owner_of
from raftkafka.operating_system import rejects_overlapping_binds

_MAX_SHARES = 6
"""The HTTP ports of nodes, 9404 to 9999, have six different hundreds digits."""


def is_free(port: int) -> bool:
    """Whether a server could listen on this port of the loopback address now, without taking it from another server."""
    return _can_bind(HOST, port) and not is_shadowing(port)


def may_choose(port: int) -> bool:
    """Whether a search for a free port may return this one: it is free, and it does not belong to another pytest-xdist worker.

    The port of a stopped node is free, but its cluster needs it again. Parallel tests therefore share out the ports by their hundreds
    digit, which a broker port has in common with the ports that are derived from it.
    """
    worker, count = os.environ.get("PYTEST_XDIST_WORKER", "").removeprefix("gw"), os.environ.get("PYTEST_XDIST_WORKER_COUNT", "")
    if worker.isdecimal() and count.isdecimal():
        shares = max(1, min(int(count), _MAX_SHARES))
        if port // 100 % 10 % shares != int(worker) % shares:
            return False
    return is_free(port)


def is_shadowing(port: int) -> bool:
    """Whether a bind to this port could succeed although another server listens on it on all addresses.

    macOS allows that bind, and then sends the other server's local clients to the new one. A typical victim is Kafka in Docker on 9092.
    """
    if rejects_overlapping_binds():
        return False
    for wildcard in ("0.0.0.0", "::"):
        with contextlib.suppress(OSError):  # IPv6 may be disabled
            if not _can_bind(wildcard, port):
                return True
    return False


def unused_ports(count: int) -> list[int]:
    """Returns distinct free ports that the kernel has chosen. A server must set SO_REUSEADDR to bind one, as servers usually do."""
    return [_reserve_port() for _ in range(count)]


def _reserve_port() -> int:
    """Leaves a connection in TIME_WAIT on a new port, so that the kernel gives the port to no other process before its server starts."""
    with socket.create_server((HOST, 0)) as listener, socket.create_connection(listener.getsockname()) as client:
        accepted, _ = listener.accept()
        accepted.close()
        client.recv(1)  # the side that closes first keeps the TIME_WAIT state
        port: int = listener.getsockname()[1]
        return port


def require_free(nodes: Sequence[NodeLayout], *, node_count: int) -> None:
    """Raises `ClusterError` if a port of these nodes is in use. The message names the port, its owner if known, and an alternative."""
    for node in nodes:
        for port in (node.port, node.controller_port):
            if not is_free(port):
                owner = owner_of(port)
                held = f" by {owner}" if owner else ""
                raise ClusterError(
                    f"port {port} is in use{held}, and node {node.node_id} needs it. Stop that process, "
                    f"or start a cluster on other ports: {advise('other', 'cluster', PORT=free_range(node_count))}"
                )


def free_range(node_count: int) -> int:
    """Returns the first port of a free range for a cluster of this size, below the ephemeral port range."""
    for first in range(11_092, 22_000, 100):
        ports = range(first, first + node_count)
        if may_choose(first) and all(is_free(port) and is_free(controller_port_of(port)) for port in ports):
            return first
    return 11_092


def _can_bind(host: str, port: int) -> bool:
    with socket.socket(socket.AF_INET6 if ":" in host else socket.AF_INET, socket.SOCK_STREAM) as probe:
        probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        try:
            probe.bind((host, port))
        except OSError as error:
            if error.errno in (errno.EADDRINUSE, errno.EACCES):
                return False
            raise
        return True
