"""Records a simulated run for the trace viewer, and builds the viewer's HTML page.

Invariant: the recording of a seed is byte-for-byte identical on every machine.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Sequence
from typing import Any

from raftkafka.base.observed import ObservedEvent
from raftkafka.base.rule_texts import RULE_TEXTS
from raftkafka.base.rules import Rule, rule_named
from raftkafka.base.texts import joined, named, phrase
from raftkafka.broker.node import BrokerNode
from raftkafka.broker.node_port import NodePort
from raftkafka.simulation.events import US_PER_MS
from raftkafka.simulation.faults import FaultPlan
from raftkafka.simulation.invariants.registry import INVARIANTS
from raftkafka.simulation.profiles import DEFAULT, Profile
from raftkafka.simulation.record_contents import RecordContents
from raftkafka.simulation.run import Result
from raftkafka.simulation.world import World
from raftkafka.trace.buffer import TraceBuffer
from raftkafka.trace.event_log import EventLog
from raftkafka.trace.facts import MAX_RECORDS, Facts
from raftkafka.trace.focus import Focus
from raftkafka.trace.messages import MessageReader
from raftkafka.trace.moment import key_moment
from raftkafka.trace.page import page
from raftkafka.trace.replica_states import QUORUM, ReplicaChange, ReplicaStates

MACHINE_STATES = {
    "starts": "up",
    "resumes": "up",
    "is paused": "paused",
    "is killed": "down",
    "loses power": "down",
    "stopped cleanly": "down",
    "process ends": "down",
}
"""Maps the prefix of a trace line to the state that the machine enters."""


class RunRecorder:
    """A `Watcher` that records a whole run for the trace viewer."""

    def __init__(self, world: World) -> None:
        self._world = world
        self._buffer = TraceBuffer(list(world.machines))
        self._states = ReplicaStates(world)
        self._event_log = EventLog(world, self._buffer.event)
        self._reader = MessageReader(self._states.topic_name)
        self._facts = Facts(world, self._buffer.fact)
        self._contents = RecordContents(world, self._facts)
        self._in_flight: dict[tuple[int, str], deque[tuple[bytes, list[list[int]]]]] = {}

    def line(self, who: str, text: str) -> None:
        if who in self._world.machines:
            for words, state in MACHINE_STATES.items():
                if text.startswith(words):
                    self._buffer.machine(self._world.now_us, who, state)
        self._event_log.line(who, text)

    def observed(self, who: str, what: ObservedEvent) -> None:
        self._event_log.observed(who, what)

    def sent(self, connection: int, source: str, target: str, data: bytes | None) -> None:
        if data is None:
            return
        now_us = self._world.now_us
        rows = [self._buffer.message(now_us, source, target, message) for message in self._reader.read(connection, source, data)]
        self._in_flight.setdefault((connection, source), deque()).append((data, rows))

    def arrived(self, connection: int, source: str, target: str, data: bytes) -> None:
        under_way = self._in_flight.get((connection, source))
        while under_way:
            sent, rows = under_way.popleft()
            if sent is data:
                for row in rows:
                    self._buffer.arrived(row, self._world.now_us)
                return

    def processed(self, who: str, node: NodePort) -> None:
        if not isinstance(node, BrokerNode):
            return
        for change in self._states.changes(who, node):
            self._buffer.replica(self._world.now_us, change)
            self._event_log.changed(change)
            if not _may_have_new_contents(change):
                continue
            if change.subject == QUORUM:
                self._facts.read_metadata_log(who, node, self._states.topic_name)
            else:
                self._contents.read(who, node, change.subject)
        self._facts.read(who, node)

    def more(self) -> dict[str, Any]:
        """Returns the data recorded since the previous call, for a page that displays a run in progress."""
        return {**self._buffer.more(), "end_us": self._world.now_us}

    def content(self, result: Result, broken_rules: Sequence[Rule] = ()) -> dict[str, Any]:
        """Returns the complete data for the viewer page."""
        recorded = self._buffer.content(end_us=self._world.now_us, faults=self.faults(result.plan, result.profile.drawn(result.seed)))
        return {**recorded, **outcome_of(recorded, result, broken_rules)}

    def faults(self, plan: FaultPlan, profile: Profile) -> list[list[Any]]:
        """Returns a row for each fault: start time, end time, affected machines, kind and text."""
        begin_us = self._world.start_us
        heal_us = begin_us + profile.duration_ms * US_PER_MS
        return [
            [
                begin_us + fault.at_ms * US_PER_MS,
                min(begin_us + fault.end_ms * US_PER_MS, heal_us),
                list(fault.machines or self._world.machines),
                fault.kind,
                str(fault),
            ]
            for fault in plan.faults
        ]


def _may_have_new_contents(change: ReplicaChange) -> bool:
    """Returns whether a replica may have appended or replaced a record below `MAX_RECORDS`."""
    before, after = change.before, change.after
    if before is None or before.epochs != after.epochs:
        return True
    return before.log_end_offset < min(after.log_end_offset, MAX_RECORDS)


def outcome_of(recorded: dict[str, Any], result: Result, broken_rules: Sequence[Rule]) -> dict[str, Any]:
    """Returns the outcome of a recorded run for the viewer: verdict, violations, summary and disabled rules."""
    first = result.violations[0] if result.violations else None
    return {
        "seed": result.seed,
        "digest": result.digest,
        "verdict": "good" if first is None else f"BROKEN: {first.invariant}: {first.text.splitlines()[0]}",
        "summary": phrase("events.summary", count=result.acknowledged, seconds=f"{result.virtual_ms / 1000:g}"),
        "violations": [
            {
                "invariant": each.invariant,
                "statement": statement_of(each.invariant),
                "text": each.text,
                "before": each.before,
                "after": each.after,
            }
            for each in result.violations
        ],
        "figures": {"acknowledged": result.acknowledged, "lost": result.allowed_losses, "seconds": round(result.virtual_ms / 1000, 1)},
        "rules": [describe_rule(rule) for rule in broken_rules],
        "moment": key_moment(recorded, first.invariant if first else "", first.text if first else ""),
    }


def statement_of(invariant: str) -> str:
    """Returns the statement of the invariant with this title. It is empty for other checks, whose messages are self-explanatory."""
    known = INVARIANTS.get(invariant.partition(" ")[0])
    return named(f"invariants.{known.id}", known.statement) if known is not None and known.title == invariant else ""


def describe_rule(rule: Rule) -> dict[str, str]:
    """Returns the description of a safety rule."""
    text = RULE_TEXTS[rule]
    return {
        "name": rule.value,
        "sentence": named(f"rules.{rule.value}.sentence", text.sentence),
        "hazard": named(f"rules.{rule.value}.hazard", text.hazard),
    }


def title_of(seed: int, profile: str, broken_rules: Sequence[str]) -> str:
    """Returns the display title of a run."""
    shown = [phrase("events.seed", seed=seed)]
    if profile != DEFAULT:
        shown.append(phrase("events.profile", profile=profile))
    if broken_rules:
        shown.append(phrase("events.without-rules", rules=", ".join(broken_rules)))
    return joined(", ", shown)


def page_of(
    recorder: RunRecorder,
    result: Result,
    *,
    broken_rules: Sequence[str] = (),
    command: str = "",
    focus: Focus | None = None,
    title: str = "",
) -> str:
    """Returns the viewer's HTML page for a recorded run. `command` is the command line that reproduces the run.

    The page opens at the key moment of the run, unless `focus` says otherwise.
    """
    content = {
        **recorder.content(result, [rule_named(name) for name in broken_rules]),
        "title": title or title_of(result.seed, result.profile.name, broken_rules),
        "command": command,
        "focus": (focus or Focus()).as_json(),
    }
    return page(title or f"raftkafka, seed {result.seed}", content)
