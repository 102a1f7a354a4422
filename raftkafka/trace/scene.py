"""What is filmed, as the parts of this package see it."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Protocol

from raftkafka.broker.node_port import NodePort


class Scene(Protocol):
    """A world of many nodes, or one real node."""

    @property
    def now_us(self) -> int:
        """Microseconds, from where the scene counts them."""

    def nodes(self) -> Iterable[NodePort]:
        """Those that run now."""
