"""Chooses ports for the user's programs, and keeps other runs from choosing the same ones.

Such a program cannot inherit a socket, so its port is free before it starts and whenever it is down. The run therefore listens on a second
port, the port's *claim*, for as long as it lasts. Every run takes the claim before it uses the port.
"""

from __future__ import annotations

import random
import threading
from collections.abc import Hashable

from jepsen_like.chaos.options import ChaosError
from raftkafka.cluster.network.ports import Reservation

PORTS = range(32_100, 32_430)
"""These ports and their claims are above those that a cluster chooses, and below the ephemeral ports of Linux and macOS."""


class FreePorts:
    """Gives each purpose a port of its own, which stays the same until `close`. It is safe to use from several threads."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._claims = Reservation()
        self._ports: dict[Hashable, int] = {}

    def port_for(self, purpose: Hashable) -> int:
        """Returns the port of this purpose. Raises `ChaosError` if no port is free."""
        with self._lock:
            if purpose not in self._ports:
                self._ports[purpose] = self._claim_a_port()
            return self._ports[purpose]

    def close(self) -> None:
        """Lets other runs choose the ports."""
        with self._lock:
            self._claims.close()

    def _claim_a_port(self) -> int:
        for port in random.SystemRandom().sample(PORTS, len(PORTS)):
            claim = port + len(PORTS)
            if port not in self._ports.values() and self._claims.take(claim, port):
                self._claims.release(port)
                return port
        raise ChaosError(f"none of the ports {PORTS[0]} to {PORTS[-1]} is free for the application.")
