"""Which port a controller gets beside the port of its broker."""

from __future__ import annotations

from raftkafka.operating_system import ephemeral_ports

LOWEST_PORT, HIGHEST_PORT = 1024, 65_535
_DISTANCES = (10_000, -10_000, -20_000, -30_000, -40_000, -50_000)


def controller_port_of(port: int) -> int:
    """The controller port that belongs to a client port: 10000 above, or the next such step that is a port, and none that the system hands
    out to outgoing connections, which would take it now and then.
    """
    possible = [port + distance for distance in _DISTANCES if LOWEST_PORT <= port + distance <= HIGHEST_PORT]
    return next((each for each in possible if each not in ephemeral_ports()), possible[0])
