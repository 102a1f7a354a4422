"""Describes the notable events of a simulated run in a student's language, for the trace in a report."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

import attrs

from raftkafka.base.observed import ObservedEvent
from raftkafka.base.texts import catalogue, phrase, say, templates_of
from raftkafka.simulation.events import US_PER_MS, US_PER_SECOND
from raftkafka.simulation.faults import Fault, FaultPlan
from raftkafka.simulation.world import CLIENT_PORT
from raftkafka.teaching.labs.calls import Call

RAFT_FUNCTIONS = frozenset({"grant_vote", "check_append", "advance_commit_index"})
_FAULT_ENDS = {"kill": "restart", "stop": "restart", "power-off": "restart", "pause": "resume"}


@attrs.frozen
class EventLine:
    """One line of a trace. `key` names its text in `labs.toml`."""

    at_us: int
    node: str
    key: str
    values: Mapping[str, Any] = attrs.field(factory=dict)

    def text(self, language: str, *, mark: str = " ") -> str:
        return f"{mark} {self.at_us / US_PER_SECOND:7.3f} s  {self.node:<3} {say(f'labs.{self.key}', language, **self.values)}"


def node_event(at_us: int, node: str, event: ObservedEvent, *, is_raft_lab: bool) -> EventLine | None:
    """Returns the line for an event that a node has logged, or None if the event does not concern this kind of lab."""
    is_about_partition = "partition" in event.fields
    key = f"{'partition' if is_about_partition else 'raft'}-{event.kind}"
    if is_about_partition == is_raft_lab or key not in catalogue("labs"):
        return None
    return EventLine(at_us, node, key, {name: list(value) if type(value) is tuple else value for name, value in event.fields.items()})


def fault_events(plan: FaultPlan, *, start_us: int, duration_ms: int) -> list[EventLine]:
    """Returns a line for the beginning and for the end of each fault. All faults end after `duration_ms`."""
    lines = []
    for fault in plan.faults:
        kind, node = _described_kind(fault), "".join(fault.machines[:1])
        values = {"peer": fault.peer, "fault": fault_name(fault)}
        begins = f"fault-{kind}" if f"fault-{kind}" in catalogue("labs") else "fault-other"
        lines.append(EventLine(start_us + fault.at_ms * US_PER_MS, node, begins, values))
        lines.append(
            EventLine(start_us + min(fault.end_ms, duration_ms) * US_PER_MS, node, f"fault-{_FAULT_ENDS.get(kind, 'end')}", values)
        )
    return lines


def fault_name(fault: Fault) -> str:
    """Returns the name of a fault in a student's words. A kind that only a lecturer's lab uses keeps the words of its plan."""
    key = f"labs.name-{_described_kind(fault)}"
    values = {"node": fault.node, "peer": fault.peer, "plan_line": " ".join(str(fault).split()[3:])}
    return phrase(key if templates_of(key) else "labs.name-other", **values)


def _described_kind(fault: Fault) -> str:
    """The texts for `refuse` speak of fetches, which is true only for the port that followers fetch from."""
    return "other" if fault.kind == "refuse" and fault.amount != CLIENT_PORT else fault.kind


class EntryHistory:
    """Remembers how each Raft entry reached each node. Nodes log no event for that, and a trace needs it to explain `check_append`."""

    def __init__(self) -> None:
        self._arrivals_us: dict[tuple[str, int, int], int] = {}
        """The time of the latest arrival, by node, index and term."""
        self._led_terms: set[tuple[str, int]] = set()

    def observed(self, line: EventLine) -> None:
        if line.key == "raft-became-leader":
            self._led_terms.add((line.node, line.values["epoch"]))

    def answered(self, at_us: int, node: str, call: Call, kept: int | None) -> None:
        """Records the entries that a node adds after `check_append` has returned `kept`."""
        for index, term in enumerate(call.arguments["entry_terms"], call.arguments["prev_log_index"] + 1):
            if kept is not None and index > kept:
                self._arrivals_us[node, index, term] = at_us

    def lines_before(self, at_us: int, node: str, call: Call) -> tuple[EventLine, ...]:
        """Returns lines for the origin of the entries that a call of `check_append` concerns, and for its request."""
        log, previous = call.arguments["log"], call.arguments["prev_log_index"]
        lines = []
        for index in sorted({previous, previous + 1, call.arguments["last_log_index"]} & set(log)):
            values = {"index": index, "term": log[index]}
            if (node, log[index]) in self._led_terms:
                lines.append(EventLine(at_us, node, "entry-own", values))
            elif (node, index, log[index]) in self._arrivals_us:
                lines.append(EventLine(self._arrivals_us[node, index, log[index]], node, "entry-received", values))
        key = "request-entries" if call.arguments["entry_terms"] else "request-heartbeat"
        return (*lines, EventLine(at_us, node, key, {"index": previous, "term": call.arguments["prev_log_term"], "first": previous + 1}))
