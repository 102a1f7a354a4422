"""What a node counts for monitoring beside its requests and its replicas."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable

import attrs

from raftkafka.broker.metrics.commit_times import CommitTimes
from raftkafka.broker.metrics.events import NodeEvents
from raftkafka.broker.metrics.recently import Recently


@attrs.define(eq=False, kw_only=True)
class NodeCounts:
    """The counts of one node, and what they were before (`recently`). `clock` is the node's time, in ms."""

    clock: Callable[[], int]
    started_ms: int = 0
    started_from_snapshot: bool = False
    """Whether the node had a snapshot of the metadata when it started."""
    commits: CommitTimes = attrs.field(factory=CommitTimes)
    flushes: Counter[int] = attrs.field(factory=Counter)
    """How often files of logs were made stable, by how long that took, in ms."""
    waits_for_controller: Counter[int] = attrs.field(factory=Counter)
    """Requests to this controller, by how many ms of their turn had passed before it began with them."""
    decisions: Counter[int] = attrs.field(factory=Counter)
    """The same, by how many ms it worked at them."""
    open_connections: Counter[str] = attrs.field(factory=Counter)
    """By listener."""
    opened_connections: Counter[str] = attrs.field(factory=Counter)
    recently: Recently = attrs.field(factory=Recently)
    events: NodeEvents = attrs.field(init=False)

    def __attrs_post_init__(self) -> None:
        self.events = NodeEvents(self.clock)
