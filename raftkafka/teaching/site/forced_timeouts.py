"""Explains each election timeout that a student has forced: how the election ended, or why there was none."""

from __future__ import annotations

import re
from collections.abc import Sequence
from typing import NamedTuple

from raftkafka.base.observed import ObservedEvent
from raftkafka.base.texts import joined, phrase
from raftkafka.broker.node import BrokerNode
from raftkafka.raft.election import LEADER_IS_ALIVE
from raftkafka.raft.roles import Leader
from raftkafka.simulation.trace_recorder import RunRecorder
from raftkafka.simulation.world import World

FORCED = re.compile(r"fault begins: \d+ ms \+\d+ election-timeout ")
STARTS = ("prospective", "candidate")
"""The events with which a node starts a pre-vote or an election."""
DEFEATS = ("following", "round-lost", "round-undecided", "epoch-increased", "pre-vote-withdrawn")


class _Event(NamedTuple):
    who: str
    what: ObservedEvent


class _Timeout(NamedTuple):
    """`obstacle` says why the timeout can have no effect. `first_event` is the index of the first event after it."""

    at_us: int
    node: str
    obstacle: str
    first_event: int


class TimeoutRecorder(RunRecorder):
    """A recorder that also keeps the events that follow a forced timeout."""

    def __init__(self, world: World) -> None:
        super().__init__(world)
        self._timeouts: list[_Timeout] = []
        self._events: list[_Event] = []

    def line(self, who: str, text: str) -> None:
        super().line(who, text)
        if FORCED.match(text):
            self._timeouts.append(_Timeout(self._world.now_us, who, self._obstacle(who), len(self._events)))

    def observed(self, who: str, what: ObservedEvent) -> None:
        super().observed(who, what)
        if self._timeouts and "partition" not in what.fields:  # A partition's events have some of the same names.
            self._events.append(_Event(who, what))

    def outcomes(self) -> list[dict[str, str]]:
        """Returns the time in seconds and an explanation for each forced timeout."""
        return [
            {"at": f"{each.at_us / 1e6:.3f}", "text": each.obstacle or _outcome(each.node, self._events[each.first_event :])}
            for each in self._timeouts
        ]

    def _obstacle(self, name: str) -> str:
        process = self._world.machines[name].process
        if process is None or process.paused or not isinstance(process.node, BrokerNode):
            return phrase("events.timeout-not-running", node=name)
        raft = process.node.components.raft.state
        if isinstance(raft.role, Leader):
            return phrase("events.timeout-leads", node=name)
        return "" if raft.may_campaign else phrase("events.timeout-observer", node=name)


def _outcome(node: str, events: Sequence[_Event]) -> str:
    """Describes the first attempt of a node to be elected."""
    attempt = _first_attempt(node, events)
    own = {what.kind: what.fields for who, what in attempt if who == node}
    if "became-leader" in own:
        return phrase("events.timeout-won", node=node, term=own["became-leader"]["epoch"])
    reasons = {who: what.fields["reason"] for who, what in attempt if what.kind == "pre-vote-rejected" and f"n{what.fields['to']}" == node}
    if "pre-vote-withdrawn" in own and not reasons:
        return phrase("events.timeout-withdrawn", node=node, other=f"n{own['pre-vote-withdrawn']['for_node']}")
    if own.keys().isdisjoint(DEFEATS):
        return phrase("events.timeout-interrupted", node=node)
    if "candidate" in own:
        return phrase("events.timeout-lost", node=node, term=own["candidate"]["epoch"])
    if not reasons:
        return phrase("events.timeout-unanswered", node=node)
    if set(reasons.values()) == {LEADER_IS_ALIVE}:
        return phrase("events.timeout-leader-alive", node=node, voters=", ".join(sorted(reasons)))
    return phrase("events.timeout-rejected", node=node, reasons=joined("; ", [joined(": ", each) for each in sorted(reasons.items())]))


def _first_attempt(node: str, events: Sequence[_Event]) -> list[_Event]:
    """Returns the events from the start of a node's pre-vote or election until it restarts or starts another attempt."""
    found: list[_Event] = []
    last_start = ""
    for event in events:
        kind = event.what.kind if event.who == node else ""
        if kind == "started" or (kind in STARTS and last_start and (last_start, kind) != STARTS):
            break
        if kind in STARTS:
            last_start = kind
        if last_start:
            found.append(event)
    return found
