"""Ports for programs that a test starts as a user would, such as a start script or a Connect worker, and ports on which nothing listens."""

from __future__ import annotations

import itertools
import random

from raftkafka.cluster.ports import Reservation

_PORTS = range(10_000, 11_000)
"""No cluster chooses these, and the kernel gives them to no outgoing connection."""
_candidates = itertools.cycle(random.SystemRandom().sample(_PORTS, len(_PORTS)))


def unused_ports(count: int) -> list[int]:
    """Returns free ports that this process has not used recently. Such a program cannot inherit a socket, so they are released at once."""
    with Reservation() as ports:
        return [ports.take_range(1, firsts=itertools.islice(_candidates, len(_PORTS)), ports_of=lambda port: [port]) for _ in range(count)]
