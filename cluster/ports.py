"""Checks whether ports are free, identifies the process that holds one, and finds a free range for a cluster."""

from __future__ import annotations

import contextlib
import errno
import socket
from collections.abc import Sequence

from raftkafka.cluster.hints import advise
from raftkafka.cluster.layout import HOST, ClusterError, NodeLayout, controller_port_of
from raftkafka.cluster.process_table import owner_of
from raftkafka.operating_system import rejects_overlapping_binds


def is_free(port: int) -> bool:
    """Whether a server could listen on this port of the loopback address now, without taking it from another server."""
    return _can_bind(HOST, port) and not is_shadowing(port)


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
    """Returns distinct free ports that the kernel has chosen."""
    probes = [socket.socket() for _ in range(count)]
    try:
        for probe in probes:
            probe.bind((HOST, 0))
        return [probe.getsockname()[1] for probe in probes]
    finally:
        for probe in probes:
            probe.close()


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
        if all(is_free(port) and is_free(controller_port_of(port)) for port in ports):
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
