"""Records a run of a project: the lines that its report can show, and the trace for the viewer."""

from __future__ import annotations

import io
from collections.abc import Callable, Hashable, Mapping
from functools import partial
from typing import Any

import attrs

from raftkafka.base.texts import phrase
from raftkafka.simulation.faults import Fault
from raftkafka.simulation.world import World
from raftkafka.teaching.labs.projects.checker import Checker, Finding, common_length
from raftkafka.teaching.labs.projects.interface import CLIENT, Entry, Host, Message, name_of
from raftkafka.teaching.labs.projects.message_summaries import summary_of
from raftkafka.teaching.labs.projects.node import Node
from raftkafka.teaching.labs.projects.steps import Step, StepLog
from raftkafka.teaching.labs.projects.value_text import value_text
from raftkafka.trace.buffer import TraceBuffer
from raftkafka.trace.event_log import TraceLine
from raftkafka.trace.phrases import Category
from raftkafka.trace.replica_states import ReplicaChange, ReplicaState

MAX_PRINTED_LINES, MAX_PRINTED_CHARS = 20_000, 300
_STATE_AFTER = {"kill": "down", "power-off": "down", "pause": "paused"}


class _Output(io.TextIOBase):
    """Passes each line that the student's code prints to `sink`, or discards it."""

    def __init__(self) -> None:
        self.sink: Callable[[str], object] | None = None
        self._unfinished = ""

    def write(self, text: str) -> int:
        if self.sink is None:
            self._unfinished = ""
        else:
            *lines, rest = (self._unfinished + text).split("\n")
            self._unfinished = rest[:MAX_PRINTED_CHARS]
            for line in lines:
                self.sink(line[:MAX_PRINTED_CHARS])
        return len(text)


OUTPUT: Any = _Output()
"""All runs share this stream, because `logging` keeps the one that it sees first."""


@attrs.frozen
class Line:
    """An event. `mark` is `>` for the mistake and `!` for the damage. A report always shows the events that are `notable`."""

    at_us: int
    host: str
    text: str
    notable: bool = False
    mark: str = ""
    step: Step | None = None
    """The step during which the event happened."""
    is_output: bool = False


@attrs.frozen
class Failure:
    """A finding and its step. A finding between steps, such as a stall, has the last step of its node."""

    finding: Finding
    step: Step | None
    is_in_step: bool


class Recorder:
    """The events, the steps and the failures of one run, and the stored and synced disks at the moment of its first finding."""

    def __init__(self, world: World, checker: Checker) -> None:
        self.lines: list[Line] = []
        self.disks: dict[int, tuple[Mapping[str, Any], Mapping[str, Any]]] = {}
        self.step_log = StepLog(checker.nodes, checker.shown_form)
        self.failures: list[Failure] = []
        self._world = world
        self._checker = checker
        self._buffer = TraceBuffer(list(world.machines))
        self._states: dict[int, ReplicaState] = {}
        self._machine_states: dict[str, str] = {}
        self._faults: dict[Fault, list[Any]] = {}
        self._printed_lines = 0

    def sent(self, target: Host, message: Message) -> Callable[[], None]:
        """Records a message, and returns the function to call when it arrives."""
        source = name_of(message.sender)
        if self.step_log.transmission_of(target, message) is None:  # The node does not send the copies that the network makes.
            transmission = self.step_log.sent(target, message, self._world.now_us)
            self._add(source, phrase("projects.sends", message=transmission.text, host=transmission.receiver))
        row = self._buffer.message(self._world.now_us, source, name_of(target), summary_of(message, self._checker.SUBJECT))
        return lambda: self._buffer.arrived(row, self._world.now_us)

    def network_changed(self, text: str) -> None:
        self._add("", text, Category.FAULT, notable=True)

    def responded(self, node: int, request: Message, fields: Mapping[str, Any]) -> None:
        response, now_us = Message(f"{request.type}Response", node, fields), self._world.now_us
        self._add(name_of(node), phrase("projects.responds", request=value_text(request), response=value_text(response)), Category.LOG)
        self.step_log.sent(CLIENT, response, now_us)
        summary = summary_of(response, self._checker.SUBJECT, request)
        self._buffer.arrived(self._buffer.message(now_us, name_of(node), CLIENT, summary), now_us + 1)

    def stepping(self, node: Node, action: Callable[[], object], *, timer: Hashable) -> Callable[[], object]:
        """Begins a step, and returns the action to run in place of the student's. `stepped` must follow."""
        handles_timer = not node.is_starting and node.handling is None
        step = self.step_log.begin(node, self._world.now_us, timer=value_text(timer) if handles_timer else None)
        self._add(name_of(node.id), step.trigger_text)
        return partial(self.step_log.traced, action)

    def applied(self, node: int, index: int, command: object) -> None:
        self._add(name_of(node), phrase("projects.applies", index=index, command=value_text(command)), Category.HIGH_WATERMARK)

    def restored(self, node: int, state: object) -> None:
        self._add(name_of(node), phrase("snapshots.restores", state=value_text(state)), Category.HIGH_WATERMARK)

    def synced(self, node: int) -> None:
        self._add(name_of(node), phrase("projects.syncs"))

    def printed(self, node: int, line: str) -> None:
        self._printed_lines += 1
        if self._printed_lines <= MAX_PRINTED_LINES:
            self._add(name_of(node), phrase("projects.prints", line=line), Category.NODE, is_output=True)

    def milestone(self, host: Host, text: str) -> None:
        self._add(name_of(host), text, Category.LEADER, notable=True)

    def disk_changed(self, node: Node, before: Mapping[str, Any]) -> None:
        names = [name for name in self._checker.EMPTY_DISK if name != "log" and node.stored.get(name) != before.get(name)]
        changes = [f"{name} = {value_text(node.stored.get(name))}" for name in names]
        old_log, new_log = (self._checker.written_form(disk)["log"] for disk in (before, node.stored))
        changes += _log_changes(old_log, new_log)
        if changes:
            self._add(name_of(node.id), phrase("projects.writes", changes="; ".join(changes)), Category.LOG)

    def stepped(self, node: Node, solution: object) -> None:
        self._machine(name_of(node.id), "up")
        state = self._checker.state_of(node)
        self.step_log.end(node, solution, epoch=state.leader_epoch)
        if state != self._states.get(node.id):
            self._buffer.replica(self._world.now_us, ReplicaChange(name_of(node.id), self._checker.SUBJECT, None, state))
            self._states[node.id] = state

    def fault_changed(self, fault: Fault, phase: str) -> None:
        now_us, name = self._world.now_us, phrase(f"projects.fault-{fault.kind}", node=fault.node, peer=fault.peer, ms=fault.amount)
        if phase == "begin":
            self._faults[fault] = [now_us, None, list(fault.machines or self._world.machines), fault.kind, fault, name]
            if fault.kind in _STATE_AFTER and self._machine_states.get(fault.node) != "down":
                self._machine(fault.node, _STATE_AFTER[fault.kind])
        else:
            self._faults[fault][1] = now_us
        text = phrase("events.fault-begins" if phase == "begin" else "events.fault-ends", fault=name)
        self._add("".join(fault.machines[:1]), text, Category.FAULT, notable=True)

    def found(self, finding: Finding) -> None:
        is_first = not self.disks
        step = next((step for step in reversed(self.step_log.steps) if finding.node in (None, step.node)), None)
        self.failures.append(Failure(finding, step, is_in_step=step is not None and step is self.step_log.running))
        self.disks = self.disks or {number: (node.stored, node.synced) for number, node in self._checker.nodes.items()}
        host = name_of(finding.node or "") if is_first else ""
        self._add(host, finding.text, Category.VIOLATION, notable=True, mark=">" if is_first else "!")

    def trace(self, translate: Callable[[str], str]) -> dict[str, Any]:
        """Returns the recorded part of the viewer's data."""
        end_us = self._world.now_us + 1
        faults = [
            [start_us, until_us, hosts, kind, str(attrs.evolve(fault, duration_ms=(until_us - start_us) // 1000)), translate(name)]
            for start_us, stop_us, hosts, kind, fault, name in self._faults.values()
            for until_us in [end_us if stop_us is None else stop_us]
        ]
        return self._buffer.content(end_us=end_us, faults=faults)

    def _machine(self, name: str, state: str) -> None:
        if self._machine_states.get(name) != state:
            self._machine_states[name] = state
            self._buffer.machine(self._world.now_us, name, state)

    def _add(
        self, host: str, text: str, category: Category | None = None, *, notable: bool = False, mark: str = "", is_output: bool = False
    ) -> None:
        """Only a line with a category is an event in the viewer, which draws the messages."""
        self.lines.append(Line(self._world.now_us, host, text, notable, mark, self.step_log.running, is_output))
        if category is not None:
            where = "" if category in (Category.FAULT, Category.VIOLATION) else self._checker.SUBJECT
            self._buffer.event(TraceLine(at_us=self._world.now_us, who=host or "world", what=category, where=where, text=text))


def _log_changes(before: list[Entry], after: list[Entry]) -> list[str]:
    """Returns the Python statements that turn one value of `disk.log` into another."""
    changes = []
    if after and after[0] in before[1:] and after[0] != before[0]:
        discarded = before.index(after[0])
        changes.append(f"del log[:{discarded}]")
        before = before[discarded:]
    kept = common_length(before, after)
    if kept < len(before):
        changes.append(f"del log[{kept}:]")
    if kept < len(after):
        changes.append(f"log += {value_text(after[kept:])}")
    return changes
