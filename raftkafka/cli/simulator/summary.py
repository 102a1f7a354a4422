"""Summarizes a simulation on about one screen: its faults, elections and ISR changes."""

from __future__ import annotations

import re

import attrs

from raftkafka.base.observed import ObservedEvent
from raftkafka.simulation.events import US_PER_SECOND
from raftkafka.simulation.faults.held_messages import HELD, RELEASED
from raftkafka.simulation.world import World
from raftkafka.trace.event_log import MARKED, EventLog, TraceLine
from raftkafka.trace.phrases import Category
from raftkafka.trace.replica_states import QUORUM, ReplicaChange, ReplicaState

MERGED_US = US_PER_SECOND
"""The same change to several partitions within this time takes one line."""
_PLAN_TIME = re.compile(r"\d+ ms \+\d+ ")


class Summary(EventLog):
    """A trace watcher that collects the summary.

    It reads elections and ISR changes from the leaders' states, because the controller reports no event for an ISR that shrinks when it
    fences a broker.
    """

    def __init__(self, world: World) -> None:
        super().__init__(world, self._keep_fault)
        self._world = world
        self._groups: list[list[TraceLine]] = []
        self._leaders: dict[str, tuple[str, ReplicaState]] = {}

    def lines(self) -> list[TraceLine]:
        """Returns the summary. A line for several partitions has the time and the name of the first."""
        return [attrs.evolve(first, where=f"{first.where} +{len(rest)}") if rest else first for first, *rest in self._groups]

    def sent(self, connection: int, source: str, target: str, data: bytes | None) -> None:
        """Does nothing, because the summary has no messages."""

    def observed(self, who: str, what: ObservedEvent) -> None:
        if what.kind == "partition-offline":
            self._add("", Category.LEADER, str(what.fields["partition"]), "has no leader")
        elif what.kind in (HELD, RELEASED):
            super().observed(who, what)

    def changed(self, change: ReplicaChange) -> None:
        who, subject, state = change.who, change.subject, change.after
        leader, known = self._leaders.get(subject, ("", state))
        if not state.leads or state.leader_epoch < known.leader_epoch:  # A replaced leader may not know of its successor yet.
            return
        self._leaders[subject] = who, state
        if subject == QUORUM:
            if not leader or state.leader_epoch > known.leader_epoch:
                self._add(who, Category.ELECTION, subject, f"is elected leader in epoch {state.leader_epoch}")
            return
        if leader not in ("", who):
            self._add(who, Category.LEADER, subject, f"replaces {leader} as leader")
        for node_id in sorted(set(known.isr) ^ set(state.isr)):
            self._add(f"n{node_id}", Category.ISR, subject, "joins the ISR" if node_id in state.isr else "leaves the ISR")

    def _keep_fault(self, line: TraceLine) -> None:
        if line.what in MARKED:
            # The plan counts its time from the start of the clients, which would be a second, different time on the line.
            text = "all faults end" if line.text == "heals" else _PLAN_TIME.sub("", line.text)
            self._groups.append([attrs.evolve(line, text=text)])

    def _add(self, who: str, what: Category, where: str, text: str) -> None:
        line = TraceLine(at_us=self._world.now_us, who=who, what=what, where=where, text=text)
        for group in reversed(self._groups):
            first = group[0]
            # A line must not move before a fault, or before an earlier change of the same kind to its own partition.
            is_earlier_change = (
                first.what is what and any(each.where == where for each in group) and (what is not Category.ISR or first.who == who)
            )
            if first.what in MARKED or line.at_us - first.at_us > MERGED_US or is_earlier_change:
                break
            if (first.who, first.text) == (who, text):
                group.append(line)
                return
        self._groups.append([line])
