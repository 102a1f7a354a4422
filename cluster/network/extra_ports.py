"""Chooses and reserves the ports that are not in a node's `server.properties`: its HTTP port, and its port for remote clients.

Invariant: a node never gets a port that is in use, or that belongs to another cluster in this directory, even a stopped one.
"""

from __future__ import annotations

import itertools
import json
from collections.abc import Iterable

import attrs

from raftkafka.cluster.layout import CLUSTER_FILE, HOST, ClusterLayout, NodeLayout, clusters_home
from raftkafka.cluster.network.advertising import listening_host, listening_host_of
from raftkafka.cluster.network.port_numbers import HIGHEST_PORT
from raftkafka.cluster.network.ports import Reservation, has_address, may_choose
from raftkafka.cluster.process_control.processes import ProcessState, process_state
from raftkafka.operating_system import ephemeral_ports

FIRST_PORT, LAST_PORT = 9404, 9999
"""9404 is the port on which Prometheus users expect a Java program's metrics."""
ADVERTISED_ABOVE = 20_000
"""The advertised port is this far above the broker port, which gives 29092 as in many Docker Compose files."""


def with_extra_ports(layout: ClusterLayout, ports: Reservation) -> ClusterLayout:
    """Returns the layout with an HTTP port for each node, and an advertised port if the cluster has an advertised host.

    A node keeps its ports while it runs or while they are free. A change takes effect at the node's next start.
    """
    taken = _ports_of_clusters(except_for=layout)
    taken.update(port for node in layout.nodes for port in (node.port, node.controller_port))
    host = layout.advertised_host
    before = next((node for node in layout.nodes if node.advertised_host == host), None)
    bound = "" if not host else listening_host(host) if before is None else listening_host_of(before)
    for node in layout.nodes:
        runs = process_state(node) is not ProcessState.STOPPED
        others = taken.union(port for each in layout.nodes if each != node for port in (each.http_port, each.advertised_port))
        http_port = node.http_port
        if not (http_port and runs):
            http_port = _take_first(ports, HOST, http_port, range(FIRST_PORT, LAST_PORT + 1), others)
        advertised = node.advertised
        if not (runs and node.advertised_host == host):
            advertised = _advertised(ports, node, host, bound, others | {http_port}) if host else ""
        layout = layout.with_node(attrs.evolve(node, http_port=http_port, advertised=advertised, listening_host=bound))
    return layout


def _advertised(ports: Reservation, node: NodeLayout, host: str, bound: str, taken: set[int]) -> str:
    usual = (port for port in range(node.port + ADVERTISED_ABOVE, HIGHEST_PORT + 1) if port not in ephemeral_ports())
    # If the address is gone, the node gets a port anyway, and its start reports the address.
    reserved_on = bound if has_address(bound) else HOST
    port = _take_first(ports, reserved_on, node.advertised_port, (*usual, *range(FIRST_PORT, LAST_PORT + 1)), taken)
    return f"{f'[{host}]' if ':' in host else host}:{port}" if port else ""


def _take_first(ports: Reservation, host: str, before: int, others: Iterable[int], taken: set[int]) -> int:
    """Reserves and returns the previous port if it is free, or else the first free one of the others. Returns 0 if none is free."""
    candidates = itertools.chain([before] if before else [], filter(may_choose, others))
    return next((port for port in candidates if port not in taken and ports.take(port, host=host)), 0)


def _ports_of_clusters(*, except_for: ClusterLayout) -> set[int]:
    """Returns the ports of the other clusters in this directory. Unreadable `cluster.json` files are skipped."""
    ports: set[int] = set()
    for path in clusters_home().glob(f"*/{CLUSTER_FILE}"):
        if path.parent.name == except_for.name:
            continue
        try:
            nodes = json.loads(path.read_text())["nodes"]
            ports.update(int(node.get(key, 0)) for node in nodes for key in ("port", "controller_port", "http_port"))
            ports.update(int(node["advertised"].rpartition(":")[2]) for node in nodes if node.get("advertised"))
        except (OSError, ValueError, TypeError, KeyError, AttributeError):
            continue
    return ports
