"""Divides the process's limit on open files among everything that opens descriptors.

Invariant: the shares add up to no more than the limit, and each user enforces its own share. No number of connections can therefore make a
write to a log fail.
"""

from __future__ import annotations

import attrs

_UNCOUNTED = 24
"""The descriptors of the two event loops and the HTTP listener, and those that are open only briefly, such as a module being imported."""
_PER_PERSIST_THREAD = 3
_MIN_SHARED = 8


class TooFewDescriptors(Exception):
    """The limit on open files is too low to run a node."""


@attrs.frozen(kw_only=True)
class DescriptorBudget:
    """How many descriptors each user may hold."""

    connections: int
    """Accepted connections on all Kafka listeners, from the start of their TLS handshake, and this node's links."""
    beyond_limits: int
    """Further connections and links, which clients cannot use."""
    http_connections: int
    persist_threads: int
    files: int


def divide(limit: int, *, in_use: int) -> DescriptorBudget:
    """`in_use` counts the descriptors that stay open: inherited ones, locks and listeners. Raises `TooFewDescriptors`."""
    beyond_limits = min(128, limit // 8)
    http_connections = min(64, limit // 32)
    persist_threads = max(2, min(16, limit // 64))
    shared = limit - in_use - _UNCOUNTED - beyond_limits - http_connections - persist_threads * _PER_PERSIST_THREAD
    if shared < _MIN_SHARED:
        raise TooFewDescriptors(f"the limit of {limit} open files is too low, because {in_use} are in use; raise it with `ulimit -n 4096`")
    connections = min(limit // 2, shared * 3 // 4)  # files can do with few descriptors, because they are reopened when needed
    return DescriptorBudget(
        connections=connections,
        beyond_limits=beyond_limits,
        http_connections=http_connections,
        persist_threads=persist_threads,
        files=shared - connections,
    )
