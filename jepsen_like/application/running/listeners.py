"""Gives each instance of the application a listener of its own on every node.

A broker's metadata names the listener that a client came through, so an instance stays on its own ports. The brokers can then tell
instances apart even if they share a client id or run in containers, and a fault can hold back the requests of just one of them. The run's
own clients use the first listener.
"""

from __future__ import annotations

import random
from collections.abc import Mapping

import attrs

from raftkafka.broker.config.listeners import HostPort
from raftkafka.cluster.advertising import listening_host
from raftkafka.cluster.layout import HOST, ClusterError
from raftkafka.cluster.node_files import settings_of, write_settings
from raftkafka.cluster.nodes import Nodes
from raftkafka.cluster.process_table import owner_of

_OTHER_FIRST_PORTS = range(13_000, 22_000, 50)


@attrs.frozen(kw_only=True)
class Listeners:
    """`bootstrap` has the addresses for each instance, and `bound_host` is the address on which the nodes listen."""

    bootstrap: Mapping[int, str]
    bound_host: str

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
    nodes, host = cluster.layout.nodes, advertised_host or HOST
    bound_host, count = listening_host(host), instances * len(nodes)
    if first_port is None:
        firsts = [nodes[-1].port + 1, *random.SystemRandom().sample(_OTHER_FIRST_PORTS, len(_OTHER_FIRST_PORTS))]
        first_port = next((each for each in firsts if cluster.ports.take(*range(each, each + count), host=bound_host)), None)
        if first_port is None:
            raise ClusterError(f"there are no free ports on {bound_host}.")
    for port in range(first_port, first_port + count):
        if not cluster.ports.take(port, host=bound_host):
            owner = f" by {owner_of(port)}" if owner_of(port) else ""
            raise ClusterError(f"--port: port {port} is in use{owner}. The run needs the ports {first_port} to {first_port + count - 1}.")
    numbers = range(1, instances + 1)
    ports = {(each, node.node_id): first_port + (each - 1) * len(nodes) + index for each in numbers for index, node in enumerate(nodes)}
    for node in nodes:
        settings = settings_of(node)
        own = {listener_of(each): ports[each, node.node_id] for each in numbers}
        write_settings(
            node,
            {
                "listeners": ",".join([settings["listeners"], *(f"{name}://{HostPort(bound_host, port)}" for name, port in own.items())]),
                "advertised.listeners": ",".join(
                    [settings["advertised.listeners"], *(f"{name}://{HostPort(host, port)}" for name, port in own.items())]
                ),
                "listener.security.protocol.map": ",".join(f"{name}:PLAINTEXT" for name in ("PLAINTEXT", "CONTROLLER", *own)),
            },
        )
    cluster.tested_listeners = [listener_of(each) for each in numbers]
    bootstrap = {each: ",".join(str(HostPort(host, ports[each, node.node_id])) for node in nodes) for each in numbers}
    return Listeners(bootstrap=bootstrap, bound_host=bound_host)
