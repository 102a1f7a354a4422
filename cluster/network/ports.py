"""Reserves ports. The only way to learn that a port is free is to listen on it, and the socket is then kept.

A node inherits the sockets that were reserved for it, so no other process can take a port between the check and the node's start.
Another program, such as Apache Kafka or an earlier release, cannot inherit them. Its ports are released just before it is launched, and
only the check of the cluster id shows that it has got them.
"""

from __future__ import annotations

import contextlib
import errno
import os
import socket
import time
from collections.abc import Callable, Collection, Iterable, Sequence

import psutil

from raftkafka.cluster.hints import advise
from raftkafka.cluster.layout import HOST, ClusterError, NodeLayout, controller_port_of
from raftkafka.cluster.process_control.process_table import owner_of
from raftkafka.operating_system import rejects_overlapping_binds

Address = tuple[str, int]

FIRST_PORTS = range(11_092, 22_000, 100)
"""A cluster that cannot have the default ports begins at one of these, which are below the ephemeral port range."""
MAX_SHARES = 6
"""Parallel test workers divide the ports by their hundreds digit. The nodes' HTTP ports, 9404 to 9999, have only six such digits."""
_RELEASE_S = 0.5
"""A killed process closes its sockets a moment after it has left the process table."""
_POLL_S = 0.02


class Reservation:
    """The listening sockets that a command holds until it hands them to its nodes."""

    def __init__(self) -> None:
        self._sockets: dict[Address, socket.socket] = {}

    def take(self, *ports: int, host: str = HOST) -> bool:
        """Reserves all of these ports, or none if one of them is in use."""
        taken: dict[Address, socket.socket] = {}
        try:
            for port in ports:
                if (host, port) not in self._sockets:
                    taken[host, port] = listen(host, port)
        except OSError as error:
            for listener in taken.values():
                listener.close()
            if error.errno not in (errno.EADDRINUSE, errno.EACCES, errno.EADDRNOTAVAIL, errno.EAFNOSUPPORT):
                raise
            return False
        self._sockets |= taken
        return True

    def take_range(self, node_count: int, *, firsts: Iterable[int] = FIRST_PORTS, ports_of: Callable[[int], Sequence[int]]) -> int:
        """Reserves `ports_of` each of `node_count` consecutive broker ports, and returns the first broker port."""
        for first in filter(may_choose, firsts):
            if self.take(*(each for port in range(first, first + node_count) for each in ports_of(port))):
                return first
        raise ClusterError("there are no free ports for a cluster.")

    def require(self, node: NodeLayout, addresses: Iterable[Address], *, except_ports: Collection[int] = (), node_count: int = 1) -> None:
        """Reserves a node's addresses, apart from the ports that it has already.

        Raises a `ClusterError` that names the port, its owner if known, and an alternative.
        """
        for host, port in addresses:
            if not has_address(host):
                raise ClusterError(_lost_address(node, host))
            deadline = time.monotonic() + _RELEASE_S
            while port not in except_ports and not self.take(port, host=host):
                if time.monotonic() >= deadline:
                    owner = owner_of(port)
                    raise ClusterError(
                        f"port {port} is in use{f' by {owner}' if owner else ''}, and node {node.node_id} needs it. Stop that process, "
                        f"or start a cluster on other ports: {advise('other', 'cluster', PORT=free_range(node_count))}"
                    )
                time.sleep(_POLL_S)

    def hand_over(self, addresses: Iterable[Address]) -> list[socket.socket]:
        """Returns the sockets that are reserved for these addresses. The caller must close them."""
        return [self._sockets.pop(address) for address in addresses if address in self._sockets]

    def release(self, port: int) -> None:
        """Frees one port for a program that cannot inherit its socket."""
        self._sockets.pop((HOST, port)).close()

    def close(self) -> None:
        """Frees the ports that have not been handed over."""
        for listener in self.hand_over(list(self._sockets)):
            listener.close()

    def __enter__(self) -> Reservation:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()


def listen(host: str, port: int) -> socket.socket:
    """Returns a socket that listens on this address, without taking it from another server. Raises `OSError`."""
    if port and _overlaps_another_server(host, port):
        raise OSError(errno.EADDRINUSE, os.strerror(errno.EADDRINUSE))
    listener = _bound(host, port)
    try:
        listener.listen()
    except OSError:
        listener.close()
        raise
    return listener


def node_ports(port: int) -> tuple[int, int]:
    """Returns a broker port and its controller port."""
    return port, controller_port_of(port)


def free_range(node_count: int) -> int:
    """Returns a first port to suggest for a cluster of this size. The command that starts the cluster reserves the ports."""
    with Reservation() as ports:
        return ports.take_range(node_count, ports_of=node_ports)


def may_choose(port: int) -> bool:
    """Whether a search for a free port may try this one, because it does not belong to another pytest-xdist worker.

    The port of a stopped node is free, but its cluster needs it again. Parallel tests therefore share out the ports by their hundreds
    digit, which a broker port has in common with the ports that are derived from it.
    """
    worker = os.environ.get("PYTEST_XDIST_WORKER", "").removeprefix("gw")
    count = os.environ.get("PYTEST_XDIST_WORKER_COUNT", "")
    if not (worker.isdecimal() and count.isdecimal()):
        return True
    shares = max(1, min(int(count), MAX_SHARES))
    return port // 100 % 10 % shares == int(worker) % shares


def has_address(host: str) -> bool:
    """Whether this machine has an IP address now."""
    try:
        _bound(host, 0).close()
    except OSError:
        return False
    return True


def _lost_address(node: NodeLayout, host: str) -> str:
    remedy = f"correct `listeners` in {node.properties_path}"
    if host == node.advertised_host:
        remedy = f"pass another address to `raftkafka cluster up --name {node.cluster} --advertise`, or '' to serve only this machine"
    return f"node {node.node_id} listens on {host}, but this machine does not have that address now. Reconnect that network, or {remedy}."


def _overlaps_another_server(host: str, port: int) -> bool:
    """Whether a bind could succeed although another server has this port, where one of the two listens on all addresses.

    macOS allows that bind, and then sends each client to the server with the more specific address. So a node on 127.0.0.1 would take the
    clients of Kafka in Docker, and a node on all addresses would lose its local clients to a server on 127.0.0.1.
    """
    if rejects_overlapping_binds():
        return False
    for other_host in _overlapping_hosts(host):
        try:
            _bound(other_host, port).close()
        except OSError as error:  # IPv6 may be disabled, which gives another error
            if error.errno == errno.EADDRINUSE:
                return True
    return False


def _overlapping_hosts(host: str) -> list[str]:
    """Returns the addresses on which another server would share clients with a server on `host`."""
    wildcards = ["0.0.0.0", "::"]
    if host not in ("", *wildcards):
        return wildcards
    own_addresses = {HOST, "::1"}
    for interface in psutil.net_if_addrs().values():
        own_addresses.update(entry.address for entry in interface if entry.family in (socket.AF_INET, socket.AF_INET6))
    # A socket on "::" accepts IPv4 clients too, but one on "0.0.0.0" accepts no IPv6 clients.
    reachable = [address for address in sorted(own_addresses) if host == "::" or ":" not in address]
    return [*wildcards, *reachable]


def _bound(host: str, port: int) -> socket.socket:
    with contextlib.ExitStack() as on_error:
        bound = on_error.enter_context(socket.socket(socket.AF_INET6 if ":" in host else socket.AF_INET, socket.SOCK_STREAM))
        bound.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        bound.bind((host, port))
        on_error.pop_all()
    return bound
