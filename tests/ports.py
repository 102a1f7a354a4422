"""Ports for programs that a test starts as a user would, such as a start script or a Connect worker, and ports on which nothing listens."""

from __future__ import annotations

import itertools
import random

from raftkafka.cluster.network.ports import Reservation, node_ports

_PORTS = range(10_000, 11_000)
"""No cluster chooses these, and the kernel gives them to no outgoing connection."""
_CLUSTER_PORTS = [hundred + ten for hundred in range(13_000, 22_000, 100) for ten in range(20, 90, 10)]
_candidates = itertools.cycle(random.SystemRandom().sample(_PORTS, len(_PORTS)))


def unused_ports(count: int) -> list[int]:
    """Returns free ports that this process has not used recently. Such a program cannot inherit a socket, so they are released at once."""
    with Reservation() as ports:
        return [ports.take_range(1, firsts=itertools.islice(_candidates, len(_PORTS)), ports_of=lambda port: [port]) for _ in range(count)]


def free_first_port(node_count: int) -> int:
    """Returns the first port of a free range, for a cluster that a test starts with `--port`.

    The ports are released until the command reserves them. The range is therefore random, and apart from `FIRST_PORTS`, which every search
    for a cluster's ports tries in the same order.
    """
    choices = random.SystemRandom().sample(_CLUSTER_PORTS, len(_CLUSTER_PORTS))
    with Reservation() as ports:
        return ports.take_range(node_count, firsts=choices, ports_of=node_ports)
