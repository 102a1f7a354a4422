"""Describes the notable events of a simulated run in a student's language, for the trace in a report."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

import attrs

from raftkafka.base.observed import ObservedEvent
from raftkafka.simulation.events import US_PER_MS, US_PER_SECOND
from raftkafka.simulation.faults import FaultPlan
from raftkafka.teaching.labs.texts import all_texts, say

RAFT_FUNCTIONS = frozenset({"grant_vote", "check_append", "advance_commit_index"})
_FAULT_ENDS = {"kill": "restart", "stop": "restart", "power-off": "restart", "pause": "resume"}


@attrs.frozen
class EventLine:
    """One line of a trace. `key` names its text in `texts.toml`."""

    at_us: int
    node: str
    key: str
    values: Mapping[str, Any] = attrs.field(factory=dict)

    def text(self, language: str, *, mark: str = " ") -> str:
        return f"{mark} {self.at_us / US_PER_SECOND:7.3f} s  {self.node:<3} {say(self.key, language, **self.values)}"


def node_event(at_us: int, node: str, event: ObservedEvent, *, is_raft_lab: bool) -> EventLine | None:
    """Returns the line for an event that a node has logged, or None if the event does not concern this kind of lab."""
    is_about_partition = "partition" in event.fields
    key = f"{'partition' if is_about_partition else 'raft'}-{event.kind}"
    if is_about_partition == is_raft_lab or key not in all_texts():
        return None
    return EventLine(at_us, node, key, {name: list(value) if type(value) is tuple else value for name, value in event.fields.items()})


def fault_events(plan: FaultPlan, *, start_us: int, duration_ms: int) -> list[EventLine]:
    """Returns a line for the beginning and for the end of each fault. All faults end after `duration_ms`."""
    lines = []
    for fault in plan.faults:
        kind, node = fault.kind.value, "".join(fault.machines[:1])
        values = {"peer": fault.peer, "fault": " ".join(str(fault).split()[3:])}
        begins = f"fault-{kind}" if f"fault-{kind}" in all_texts() else "fault-other"
        lines.append(EventLine(start_us + fault.at_ms * US_PER_MS, node, begins, values))
        lines.append(
            EventLine(start_us + min(fault.end_ms, duration_ms) * US_PER_MS, node, f"fault-{_FAULT_ENDS.get(kind, 'end')}", values)
        )
    return lines
