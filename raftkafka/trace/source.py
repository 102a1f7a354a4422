"""The interface through which this package reads the traced system."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Protocol

from raftkafka.broker.node_port import NodePort


class TraceSource(Protocol):
    """The traced system: a simulated cluster or one real node."""

    @property
    def now_us(self) -> int:
        """The current time in microseconds. The source chooses the origin."""

    def nodes(self) -> Iterable[NodePort]:
        """Returns the nodes that are running."""
