"""Records the steps of a run: what started each call of the student's code, what it read and changed, and what it sent.

Invariant: recording runs none of the student's code, so a recorded run behaves as the same run does without recording.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping
from typing import Any

import attrs

from raftkafka.base.texts import phrase
from raftkafka.simulation.events import US_PER_MS
from raftkafka.teaching.labs.projects.attributes import AttributeReader, Key
from raftkafka.teaching.labs.projects.checker import common_length
from raftkafka.teaching.labs.projects.interface import Host, Message, name_of
from raftkafka.teaching.labs.projects.node import Node
from raftkafka.teaching.labs.projects.reads import ReadTracer
from raftkafka.teaching.labs.projects.value_text import log_text, value_text
from raftkafka.trace.buffer import StringTable

LATE_US = 30 * US_PER_MS
"""A message that takes longer than this was delayed by a fault. Most messages take less than 5 ms."""
MAX_RECORDED_CHARS, MAX_WORK = 2_000_000, 1_500_000
"""After this many characters of changes, or this many formatted values, the remaining steps record only the disk."""
MAX_TRACED_STEPS = 4_000
"""Tracing what a step reads is slow. Only a run in which messages multiply has more steps."""
MAX_SHOWN_MESSAGES = 8
"""The viewer lists this many of the messages that one step sends."""
LOG = Key("disk.log", is_on_disk=True)


@attrs.frozen(kw_only=True)
class Transmission:
    """A message to one host. `step` sent it, unless it comes from a client or the controller."""

    sender: str
    receiver: str
    text: str
    sent_us: int
    step: Step | None


@attrs.frozen
class Change:
    """The texts of a value before and after a step. None means that the value does not exist."""

    before: str | None
    after: str | None


@attrs.define(eq=False, kw_only=True)
class Step:
    """One call of a student's code. It handles a `message` or a `timer`, or else it is the start of the process."""

    number: int
    node: int
    at_us: int
    message: Transmission | None
    timer: str | None
    epoch: int = 0
    """The node's term or leader epoch after the step."""
    reads: set[str] | None = None
    """The names of the attributes that the step has read, or None if they are unknown."""
    changes: dict[Key, Change] = attrs.field(factory=dict)
    sent: list[Transmission] = attrs.field(factory=list)
    truncates_log: bool = False
    has_attributes: bool = True
    """False if the limits of the recording were reached before this step."""

    @property
    def is_start(self) -> bool:
        return self.message is None and self.timer is None

    @property
    def is_late(self) -> bool:
        return self.message is not None and self.at_us - self.message.sent_us > LATE_US

    @property
    def trigger_text(self) -> str:
        """A phrase that says what started the step."""
        if self.message is not None:
            return phrase("projects.receives", message=self.message.text, host=self.message.sender)
        return phrase("projects.starts") if self.timer is None else phrase("projects.timer-fires", name=self.timer)


class StepLog:
    """The steps of one run, in order. `running` is the step that has begun and not yet ended."""

    def __init__(self, node_ids: Collection[int], shown_form: Callable[[Mapping[str, Any]], Mapping[str, Any]]) -> None:
        self._shown_form = shown_form
        self.steps: list[Step] = []
        self.running: Step | None = None
        self._reader = AttributeReader(node_ids)
        self._tracer = ReadTracer()
        self._transmissions: dict[tuple[int, str], tuple[Message, Transmission]] = {}
        """By the identity of the message and its receiver. Keeping the message prevents the reuse of its identity."""
        self._attributes: dict[int, Mapping[Key, str]] = {}
        self._disks: dict[int, tuple[Mapping[str, Any], Mapping[Key, str]]] = {}
        self._recorded_chars = 0

    def transmission_of(self, target: Host, message: Message) -> Transmission | None:
        """Returns the record of a message to a host, or None if it was not sent."""
        known = self._transmissions.get((id(message), name_of(target)))
        return None if known is None else known[1]

    def sent(self, target: Host, message: Message, now_us: int) -> Transmission:
        step = self.running if self.running is not None and self.running.node == message.sender else None
        sender, receiver = name_of(message.sender), name_of(target)
        transmission = Transmission(sender=sender, receiver=receiver, text=value_text(message), sent_us=now_us, step=step)
        self._transmissions[id(message), receiver] = message, transmission
        if step is not None:
            step.sent.append(transmission)
        return transmission

    def begin(self, node: Node, now_us: int, *, timer: str | None) -> Step:
        """Begins the step in which a node handles the message `node.handling` or a timer, or starts."""
        transmission = None
        if node.handling is not None:
            # The first message of a process does not pass through the network.
            transmission = self.transmission_of(node.id, node.handling) or self.sent(node.id, node.handling, now_us)
        self.running = Step(number=len(self.steps), node=node.id, at_us=now_us, message=transmission, timer=timer)
        self.steps.append(self.running)
        return self.running

    def traced(self, action: Callable[[], object]) -> object:
        """Runs the student's code for the running step, and records what it reads."""
        assert self.running is not None
        if self.running.number >= MAX_TRACED_STEPS:
            return action()
        self.running.reads = set()
        return self._tracer.run(action, self.running.reads)

    def end(self, node: Node, solution: object, *, epoch: int) -> None:
        """Ends the running step, and records how it has changed the student's object and the disk."""
        step, self.running = self.running, None
        assert step is not None
        step.epoch = epoch
        step.has_attributes = self._recorded_chars < MAX_RECORDED_CHARS and self._reader.formatter.work < MAX_WORK
        if step.has_attributes:
            before = self._attributes.get(node.id, {})
            after = self._attributes[node.id] = self._reader.read(solution)
            step.changes = _changes(before, after)
            if step.is_start:  # A new process sets every attribute, even one that gets its former value.
                step.changes |= {key: Change(before.get(key), text) for key, text in after.items()}
            self._recorded_chars += sum(len(key.name) + len(change.after or "") for key, change in step.changes.items())
        self._record_disk(step, node.stored)

    def values_after(self, last: Step) -> dict[Key, str]:
        """Returns the attributes and the disk of a step's node after that step."""
        values: dict[Key, str | None] = {}
        for step in self.steps[: last.number + 1]:
            if step.node == last.node:
                values.update((key, change.after) for key, change in step.changes.items())
        return {key: text for key, text in values.items() if text is not None}

    def as_json(self) -> dict[str, Any]:
        """Returns the steps for `trace/viewer/steps.js`, which names the fields of each row. Keys and texts are indexes into tables."""
        texts = StringTable()
        keys: dict[Key, int] = {}

        def index(text: str | None) -> int | None:
            return None if text is None else texts.index(text)

        def message_row(message: Transmission) -> list[int | None]:
            return [index(message.sender), index(message.text), message.sent_us, None if message.step is None else message.step.number]

        rows = [
            [
                step.at_us,
                index(name_of(step.node)),
                step.epoch,
                None if step.message is None else message_row(step.message),
                index(step.timer),
                [[keys.setdefault(key, len(keys)), index(change.after)] for key, change in step.changes.items()],
                [[index(message.receiver), index(message.text)] for message in step.sent[:MAX_SHOWN_MESSAGES]],
                len(step.sent),
            ]
            for step in self.steps
        ]
        recorded = sum(step.has_attributes for step in self.steps)
        return {"rows": rows, "keys": list(map(list, keys)), "texts": texts.table, "with_attributes": recorded, "late_us": LATE_US}

    def _record_disk(self, step: Step, stored: Mapping[str, Any]) -> None:
        stored_before, before = self._disks.get(step.node, ({"log": []}, {}))
        if stored is stored_before:
            return
        shown = self._shown_form(stored)
        after = {Key(f"disk.{name}", is_on_disk=True): value_text(value) for name, value in shown.items() if name != "log"}
        after[LOG] = before[LOG] if before and shown["log"] == self._shown_form(stored_before)["log"] else log_text(shown["log"])
        self._disks[step.node] = stored, after
        step.changes |= _changes(before, after)
        step.truncates_log = common_length(stored_before["log"], stored["log"]) < len(stored_before["log"])


def _changes(before: Mapping[Key, str], after: Mapping[Key, str]) -> dict[Key, Change]:
    if before == after:
        return {}
    return {key: Change(before.get(key), after.get(key)) for key in {**after, **before} if before.get(key) != after.get(key)}
