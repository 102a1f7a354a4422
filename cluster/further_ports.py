"""Which ports each node has beside those that its `server.properties` names: for its HTTP door, and for clients of other machines.

Invariant: no node gets a port that another cluster here has, running or not, or that somebody listens on. Two clusters that are started at
the same moment may still choose alike: then one node's door stays closed, and nothing else happens.
"""

from __future__ import annotations

import json
from collections.abc import Iterable

import attrs

from raftkafka.cluster.layout import CLUSTER_FILE, ClusterLayout, NodeLayout, clusters_home
from raftkafka.cluster.port_numbers import HIGHEST_PORT
from raftkafka.cluster.ports import is_free
from raftkafka.cluster.processes import ProcessState, process_state
from raftkafka.operating_system import ephemeral_ports

FIRST_PORT, LAST_PORT = 9404, 9999
"""From the port on which Prometheus users look for a Java program's metrics."""
ADVERTISED_ABOVE = 20_000
"""So far above its port is the one that a node advertises: 29092, as in many a compose file."""


def with_further_ports(layout: ClusterLayout) -> ClusterLayout:
    """The layout in which each node has a port for its HTTP door, and one for others if the cluster is advertised. A node keeps those that
    it has while it runs, or they are free; what is new to one that runs holds from its next start on."""
    taken = _ports_of_clusters(except_for=layout)
    taken.update(port for node in layout.nodes for port in (node.port, node.controller_port))
    for node in layout.nodes:
        runs = process_state(node) is not ProcessState.STOPPED
        others = taken.union(port for each in layout.nodes if each != node for port in (each.http_port, each.advertised_port))
        http_port = node.http_port
        if not (http_port and runs):
            http_port = _first_free(http_port, range(FIRST_PORT, LAST_PORT + 1), others)
        advertised = node.advertised
        if not (runs and node.advertised_host == layout.advertised_host):
            advertised = _advertised(layout.advertised_host, node, others | {http_port})
        layout = layout.with_node(attrs.evolve(node, http_port=http_port, advertised=advertised))
    return layout


def _advertised(host: str, node: NodeLayout, taken: set[int]) -> str:
    if not host:
        return ""
    usual = (port for port in range(node.port + ADVERTISED_ABOVE, HIGHEST_PORT + 1) if port not in ephemeral_ports())
    port = _first_free(node.advertised_port, (*usual, *range(FIRST_PORT, LAST_PORT + 1)), taken)
    return f"{f'[{host}]' if ':' in host else host}:{port}" if port else ""


def _first_free(before: int, ports: Iterable[int], taken: set[int]) -> int:
    """The port of before if it is free, or else the first that is; 0 when none is."""
    return next((port for port in (*([before] if before else []), *ports) if port not in taken and is_free(port)), 0)


def _ports_of_clusters(*, except_for: ClusterLayout) -> set[int]:
    """All ports that the other clusters of this folder have; a file that cannot be read has none to tell."""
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
