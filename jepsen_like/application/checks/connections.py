"""Reports why the brokers closed connections of the application. A client sees only the disconnection, and its log rarely says more."""

from __future__ import annotations

from collections.abc import Iterator

import attrs

from jepsen_like.application import kinds
from jepsen_like.application.findings import Incident
from jepsen_like.application.observations import Observations, grouped

MAX_REASONS = 3
"""Random bytes give each connection a reason of its own."""


def check_connections(seen: Observations) -> Iterator[Incident]:
    """Yields an incident for each of the most frequent reasons."""
    by_reason = grouped(seen.rejections, lambda rejection: rejection.reason)
    for rejections in sorted(by_reason.values(), key=len, reverse=True)[:MAX_REASONS]:
        first = rejections[0]
        yield Incident(
            kind=attrs.evolve(kinds.CONNECTION_CLOSED, summary=f"{kinds.CONNECTION_CLOSED.summary}: {first.reason}"),
            client=None,
            fault=None,
            at_s=first.at_s,
            count=len(rejections),
            example=f"At {seen.when(first.at_s)}, node {first.node_id} closed a connection of the application for that reason.",
        )
