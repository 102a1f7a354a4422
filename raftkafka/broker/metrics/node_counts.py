"""The metric counters of a node that belong neither to requests nor to replicas."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Mapping

import attrs

from raftkafka.broker.metrics.commit_times import CommitTimes
from raftkafka.broker.metrics.counter_history import CounterHistory, Growth, Key
from raftkafka.broker.metrics.events import NodeEvents


@attrs.define(eq=False, kw_only=True)
class NodeCounts:
    """The counters of one node, and their earlier values (`history`). `clock` returns the node's time in ms."""

    clock: Callable[[], int]
    started_ms: int = 0
    started_from_snapshot: bool = False
    """Whether the node had a metadata snapshot when it started."""
    commits: CommitTimes = attrs.field(factory=CommitTimes)
    flushes: Counter[int] = attrs.field(factory=Counter)
    """The fsyncs of log files, counted by duration in ms."""
    controller_queue_times: Counter[int] = attrs.field(factory=Counter)
    """The requests to this controller, counted by how many ms of the event loop turn passed before it started processing them."""
    controller_processing_times: Counter[int] = attrs.field(factory=Counter)
    """The requests to this controller, counted by processing time in ms."""
    open_connections: Counter[str] = attrs.field(factory=Counter)
    """The number of open connections on each listener."""
    opened_connections: Counter[str] = attrs.field(factory=Counter)
    history: CounterHistory = attrs.field(factory=CounterHistory)
    events: NodeEvents = attrs.field(init=False)

    def __attrs_post_init__(self) -> None:
        self.events = NodeEvents(self.clock)

    def growth(self, name: str, counts: Mapping[Key, int], now_ms: int) -> Growth[Key]:
        """Returns the recent increase of counters that were zero when the node started."""
        return self.history.growth(name, counts, started_ms=self.started_ms, now_ms=now_ms)
