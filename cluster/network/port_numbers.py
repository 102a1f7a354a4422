"""Derives a node's controller port from its broker port."""

from __future__ import annotations

from raftkafka.operating_system import ephemeral_ports

LOWEST_PORT, HIGHEST_PORT = 1024, 65_535
_DISTANCES = (10_000, -10_000, -20_000, -30_000, -40_000, -50_000)


def controller_port_of(port: int) -> int:
    """Returns the broker port plus 10000, or else minus a multiple of 10000.

    It avoids the ephemeral port range, where an outgoing connection would occasionally take the port.
    """
    possible = [port + distance for distance in _DISTANCES if LOWEST_PORT <= port + distance <= HIGHEST_PORT]
    return next((each for each in possible if each not in ephemeral_ports()), possible[0])
