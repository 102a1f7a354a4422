"""Gives each instance of the application a listener of its own on every node.

A broker's metadata names the listener that a client came through, so an instance stays on its own ports. The brokers can then tell
instances apart even if they share a client id or run in containers, and a fault can hold back the requests of just one of them. The run's
own clients use the first listener.
"""

from __future__ import annotations

import random
from collections.abc import Mapping, Sequence

import attrs

from raftkafka.broker.config.listeners import HostPort
from raftkafka.cluster.folder.node_files import settings_of, write_settings
from raftkafka.cluster.layout import HOST, ClusterError, NodeLayout
from raftkafka.cluster.network.advertising import listening_host
from raftkafka.cluster.network.ports import may_choose
from raftkafka.cluster.nodes import Nodes
from raftkafka.cluster.process_control.process_table import owner_of

_OTHER_FIRST_PORTS = range(13_000, 22_000, 50)


@attrs.frozen(kw_only=True)
class Listeners:
    """`bootstrap` has the addresses for each instance, and `bound_host` is the address on which the nodes listen."""

    bootstrap: Mapping[int, str]
    bound_host: str
    ports: Sequence[int]

    @property
    def instances(self) -> dict[str, int]:
        """The instance of each listener."""
        return {listener_of(instance): instance for instance in self.bootstrap}


def listener_of(instance: int) -> str:
    return f"INSTANCE{instance}"


def add_listeners(cluster: Nodes, instances: int, *, advertised_host: str | None, first_port: int | None) -> Listeners:
    """Configures a cluster that has not started. The ports are consecutive: all nodes for instance 1, then for instance 2, and so on.

    Raises `ClusterError` if a port that the user has chosen is in use.
    """
    nodes = cluster.layout.nodes
    host = advertised_host or HOST
    bound_host = listening_host(host)
    ports = _take_ports(cluster, instances * len(nodes), bound_host=bound_host, first_port=first_port)
    unused_ports = iter(ports)

    bootstrap = {}
    ports_by_node: dict[int, dict[str, int]] = {node.node_id: {} for node in nodes}
    for instance in range(1, instances + 1):
        addresses = []
        for node in nodes:
            port = next(unused_ports)
            ports_by_node[node.node_id][listener_of(instance)] = port
            addresses.append(str(HostPort(host, port)))
        bootstrap[instance] = ",".join(addresses)

    for node in nodes:
        _add_to_settings(node, ports_by_node[node.node_id], bound_host=bound_host, advertised_host=host)
    cluster.tested_listeners = [listener_of(instance) for instance in bootstrap]
    return Listeners(bootstrap=bootstrap, bound_host=bound_host, ports=ports)


def _take_ports(cluster: Nodes, count: int, *, bound_host: str, first_port: int | None) -> range:
    """Reserves consecutive ports from `first_port` on, or else wherever they are free. Raises `ClusterError`."""
    if first_port is not None:
        ports = range(first_port, first_port + count)
        for port in ports:
            if not cluster.ports.take(port, host=bound_host):
                owner = owner_of(port)
                user = f" by {owner}" if owner else ""
                raise ClusterError(f"--port: port {port} is in use{user}. The run needs the ports {ports[0]} to {ports[-1]}.")
        return ports
    after_the_nodes = cluster.layout.nodes[-1].port + 1
    others = random.SystemRandom().sample(_OTHER_FIRST_PORTS, len(_OTHER_FIRST_PORTS))
    for candidate in (after_the_nodes, *filter(may_choose, others)):
        ports = range(candidate, candidate + count)
        if cluster.ports.take(*ports, host=bound_host):
            return ports
    raise ClusterError(f"there are no free ports on {bound_host}.")


def _add_to_settings(node: NodeLayout, ports: Mapping[str, int], *, bound_host: str, advertised_host: str) -> None:
    """Adds a listener for each name and port to a node's configuration."""
    settings = settings_of(node)
    bound = [settings["listeners"]]
    advertised = [settings["advertised.listeners"]]
    for name, port in ports.items():
        bound.append(f"{name}://{HostPort(bound_host, port)}")
        advertised.append(f"{name}://{HostPort(advertised_host, port)}")
    protocols = [f"{name}:PLAINTEXT" for name in ("PLAINTEXT", "CONTROLLER", *ports)]
    write_settings(
        node,
        {"listeners": ",".join(bound), "advertised.listeners": ",".join(advertised), "listener.security.protocol.map": ",".join(protocols)},
    )
