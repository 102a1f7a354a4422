"""Parses `bootstrap.servers`, the addresses that a client uses for its first connection."""

from __future__ import annotations


def parse_bootstrap(text: str) -> list[tuple[str, int]]:
    """Parses `host:port,[v6]:port,PLAINTEXT://host:port`. Raises `ValueError` with Apache Kafka's message for an invalid address.

    As in Apache Kafka's clients, `:port` means this machine.
    """
    addresses = []
    for part in filter(None, (each.strip() for each in text.split(","))):
        host, colon, port = part.rpartition("://")[2].rpartition(":")
        if not colon or not port.isdecimal() or not 0 < int(port) < 1 << 16:
            raise ValueError(f"Invalid url in bootstrap.servers: {part}")
        addresses.append((host.strip("[]") or "localhost", int(port)))
    if not addresses:
        raise ValueError("No bootstrap urls given in bootstrap.servers")
    return addresses
