"""Derives metrics from the events that a node logs, so that the log and the metrics always agree.

The runtime passes each event to this module. The components that emit the events do not know about metrics.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable

from raftkafka.base.failures import UNEXPECTED_FAILURE
from raftkafka.base.ids import NO_NODE
from raftkafka.base.observed import ObservedEvent
from raftkafka.base.texts import phrase

COUNTED = frozenset({"isr-change-rejected", "group-assigned", "group-stable", "share-group-assigned", "snapshot-installed"})
"""The event kinds that are counted without looking at their fields."""
ELECTION_BEGINS = frozenset({"prospective", "candidate"})
CONTROLLER_COMPONENTS = frozenset({"controller", "balancer"})
SESSION_TIMED_OUT = phrase("reasons.session-timed-out")


class NodeEvents:
    """The event counts of one node since it started. `clock` returns the node's time in ms."""

    def __init__(self, clock: Callable[[], int]) -> None:
        self.counts: Counter[str] = Counter()
        """The number of events of each kind in `COUNTED`."""
        self.new_controllers = 0
        """How often this node has learned of a new active controller."""
        self.timed_out_brokers = 0
        """How often this controller has fenced a broker because its session timed out."""
        self.controller_failures = 0
        """The number of unexpected errors in the controller."""
        self.expired_offsets = 0
        self.elections: Counter[int] = Counter()
        """The quorum elections that this node took part in, counted by how many ms it had no leader."""
        self.snapshot_ms: int | None = None
        """The time at which this node last wrote a metadata snapshot."""
        self.without_leader_since_ms: int | None = None
        self.last_cleaning: ObservedEvent | None = None
        self._clock = clock
        self._election_since_ms: int | None = None

    def note(self, event: ObservedEvent) -> None:
        """Updates the counts for an event. Most kinds of event are only logged, and are ignored here."""
        kind, fields = event.kind, event.fields
        if kind in COUNTED:
            self.counts[kind] += 1
        elif kind in ELECTION_BEGINS:
            self._election_since_ms = self._election_since_ms or self._clock()
        elif kind == "metadata-leader":
            self._led_by(fields["leader"])
        elif kind == "broker-fenced":
            self.timed_out_brokers += fields["why"] == SESSION_TIMED_OUT
        elif kind == UNEXPECTED_FAILURE:
            self.controller_failures += fields.get("part") in CONTROLLER_COMPONENTS
        elif kind == "offsets-expired":
            self.expired_offsets += fields["tombstones"]
        elif kind == "snapshot-saved":
            self.snapshot_ms = self._clock()
        elif kind == "log-cleaned":
            self.last_cleaning = event

    def _led_by(self, leader_id: int) -> None:
        if leader_id == NO_NODE:
            self.without_leader_since_ms = self._clock()
            return
        self.without_leader_since_ms = None
        self.new_controllers += 1
        if self._election_since_ms is not None:
            self.elections[self._clock() - self._election_since_ms] += 1
            self._election_since_ms = None
