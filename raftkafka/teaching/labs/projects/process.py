"""Runs a student's class as the process of a simulated machine, and gives it its environment (`env` in the handouts).

Invariants
- Each process runs the student's file anew and has its own state of the imported modules, so nodes share no variable, and only
  the disk survives a restart.
- The checker has seen the current disk before it sees a message, a response or a sync.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Hashable, Mapping, Sequence
from typing import Any, Protocol, cast

from raftkafka.base.texts import phrase
from raftkafka.simulation.events import US_PER_MS
from raftkafka.simulation.world import World
from raftkafka.teaching.labs.projects.checker import Checker
from raftkafka.teaching.labs.projects.interface import (
    CLIENT,
    CONTROLLER,
    Disk,
    Host,
    Message,
    attach_sender_state,
    copied,
    copy_of,
    require_entries,
    short,
    values_of,
)
from raftkafka.teaching.labs.projects.node import Node
from raftkafka.teaching.labs.projects.recorder import Recorder
from raftkafka.teaching.labs.projects.search.observer import Observer
from raftkafka.teaching.labs.projects.stalls.traffic import Received, TimerFired, TimerSet, Traffic
from raftkafka.teaching.labs.solution import IsolatedCode, SolutionError, StudentCode, UsageError

NEVER_MS = 10**9
LONG_TIMER_MS, POSTPONED_MS = 100, 1_500
"""While a scripted case favours one node, each long timer of the others fires once this much later. Short timers may drive other work."""


class Surroundings(Protocol):
    """The parts of `run.ProjectRun` that a process uses."""

    code: StudentCode
    world: World
    nodes: dict[int, Node]
    checker: Checker
    recorder: Recorder | None
    watcher: Observer | None
    traffic: Traffic | None
    is_over: bool
    is_checking_disk: bool
    running: int
    favoured: int | None
    without_timers: Collection[int]
    to_controller: Callable[[Message], None] | None

    def count_step(self, node: int) -> None: ...

    def count_work(self, *, entries: int = 0, iterations: int = 0) -> None: ...

    def fail(self, node: int, error: SolutionError) -> None: ...

    def send(self, target: Host, message: Message) -> None: ...

    def respond(self, node: Node, request: Message, fields: Mapping[str, Any]) -> None: ...


def deliver(node: Node, action: Callable[[Process], None]) -> None:
    """Runs an action in a node's process. A paused process runs it when it resumes, and a node that is down never does."""
    running = node.machine.process
    if running is not None:
        running.deliver(lambda now_ms: action(cast(Process, running.node)))


def pending_timers(node: Node) -> dict[Hashable, int]:
    """Returns in how many ms each timer of a node will fire."""
    running = node.machine.process
    return {} if running is None else cast(Process, running.node).pending_timers()


class Process:
    """One process of a node. It has the parts of `NodePort` that a machine uses when its node opens no connections."""

    stopped = False
    wall_offset_ms = 0

    def __init__(self, run: Surroundings, node: Node) -> None:
        self._run = run
        self._node = node
        self._code = IsolatedCode(run.code)
        self._timers: dict[Hashable, tuple[int, bool]] = {}
        """The deadline of each timer, and whether it may still be postponed."""
        self._postponed: dict[Hashable, bool] = {}
        """The timers that are overdue, and whether each is a long one."""
        self._solution: Any = None
        self._lost_power = node.recover()
        self._written = run.checker.written_form(node.stored)
        """The values of the disk that the checker has seen last."""
        self._disk = Disk(copied(self._written), self._sync)

    def start(self, now_ms: int, wall_ms: int) -> None:
        run, node = self._run, self._node
        run.checker.started(node, lost_power=self._lost_power)
        run.running = node.id
        try:
            defined = self._code.load()
        except SolutionError as error:
            run.fail(node.id, error)
            return
        run.count_work(iterations=run.code.steps)
        node.is_starting = True
        self._call(lambda: self._construct(defined))
        node.is_starting = False
        if (message := run.checker.first_message()) is not None:
            self.receive(message)

    def receive(self, message: Message) -> None:
        run, node = self._run, self._node
        if run.traffic is not None:
            run.traffic.received.append(Received(run.world.now_us, node.id, message, node.stored))
        if run.is_over or run.checker.is_outdated(node, message):
            return
        run.checker.received(node, message)
        node.handling = message
        if message.sender == CLIENT:
            self._call(lambda: self._solution.on_request(copy_of(message)))
        else:
            self._call(lambda: self._solution.on_message(copy_of(message)))
        node.handling = None

    def tick(self, now_ms: int) -> None:
        for name in list(self._timers):
            deadline_ms, is_long = self._timers.get(name, (now_ms + 1, False))
            if deadline_ms > now_ms:
                continue
            if self._node.id in self._run.without_timers:
                self._timers[name] = (now_ms + NEVER_MS, False)
                self._postponed.setdefault(name, is_long)
                continue
            if is_long and self._run.favoured not in (None, self._node.id):
                self._timers[name] = (now_ms + POSTPONED_MS, False)
                self._postponed[name] = True
                continue
            self._cancel_timer(name)
            if self._run.traffic is not None:
                self._run.traffic.timers_fired.append(TimerFired(self._run.world.now_us, self._node.id, name))
            self._call(lambda name=name: self._solution.on_timer(name), timer=name)  # type: ignore[misc]

    def release_timers(self) -> None:
        """Lets the postponed timers fire now."""
        while self._postponed:
            name, is_long = self._postponed.popitem()
            self._timers[name] = (0, is_long)

    def pending_timers(self) -> dict[Hashable, int]:
        """Returns in how many ms each timer will fire."""
        now_ms = self._node.machine.clock.now_ms()
        return {name: max(0, deadline_ms - now_ms) for name, (deadline_ms, _) in self._timers.items()}

    def next_deadline_ms(self) -> int:
        return min(self._timers.values())[0] if self._timers else self._node.machine.clock.now_ms() + NEVER_MS

    def process_pending(self, now_ms: int) -> Sequence[Any]:
        return ()

    def _construct(self, defined: Mapping[str, Any]) -> None:
        name = self._run.checker.CLASS_NAME
        node_class = defined.get(name)
        if not isinstance(node_class, type):
            raise UsageError(phrase("projects.no-class", name=name))
        self._solution = node_class(self._environment())

    def _environment(self) -> Any:
        class Env:
            id = self._node.id
            peers = tuple(each for each in self._run.nodes if each != self._node.id)
            disk = self._disk
            send, respond, apply = self._send, self._respond, self._apply
            set_timer, cancel_timer = self._set_timer, self._cancel_timer
            now = staticmethod(lambda: self._run.world.now_us // US_PER_MS)
            if self._run.checker.log_limit is not None:
                log_limit = self._run.checker.log_limit
                snapshot, restore = self._snapshot, self._restore

        return Env()

    def _call(self, action: Callable[[], object], *, timer: Hashable = None) -> None:
        run = self._run
        if run.is_over:
            return
        run.count_step(self._node.id)
        run.running = self._node.id
        if run.recorder is not None:
            action = run.recorder.stepping(self._node, action, timer=timer)
        try:
            self._code.call(action)
            run.count_work(iterations=run.code.steps)
            run.code.guarded(self._show_disk)
        except SolutionError as error:
            run.fail(self._node.id, error)
        if run.recorder is not None:
            run.recorder.stepped(self._node, self._solution)
        if run.watcher is not None:
            run.watcher.stepped(self._node)

    def _show_disk(self) -> None:
        """Shows the checker how the student's code has changed the disk."""
        node, current = self._node, values_of(self._disk)
        if current == self._written:
            return
        log = current.pop("log", None)
        if not isinstance(log, list):
            raise UsageError(phrase("projects.not-a-list", what="disk.log", value=short(log)))
        checker, old_log = self._run.checker, self._written["log"]
        require_entries(log[len(old_log) :] if log[: len(old_log)] == old_log else log, "disk.log")
        for name, empty in checker.EMPTY_DISK.items():
            if name != "log" and name not in checker.UNTYPED_ON_DISK and type(current.get(name)) not in (int, type(empty)):
                raise UsageError(phrase("projects.not-an-integer", what=f"disk.{name}", value=short(current.get(name))))
        written = {**copied(current), "log": list(log)}
        before, node.stored = node.stored, checker.stored_form(node, written)
        self._written = written
        if self._run.recorder is not None:
            self._run.recorder.disk_changed(node, before)
        self._run.is_checking_disk = True
        self._run.checker.disk_changed(node, before)
        self._run.is_checking_disk = False

    # The methods of `env` and of its disk

    def _sync(self) -> None:
        self._show_disk()
        node = self._node
        if node.synced is not node.stored:
            node.flush()
            if self._run.recorder is not None:
                self._run.recorder.synced(node.id)
            self._run.checker.disk_changed(node, node.stored)

    def _send(self, to: Host, type: str, **fields: Any) -> None:
        run = self._run
        if not isinstance(to, int | str) or not (to in run.nodes or (to == CONTROLLER and run.to_controller is not None)):
            raise UsageError(phrase("projects.no-such-node", node=short(to), nodes=list(run.nodes)))
        if not isinstance(type, str) or "sender" in fields or any(name.startswith("_") for name in fields):
            raise UsageError(phrase("projects.bad-message"))
        _require_fields(type, fields, run.checker.REQUIRED_FIELDS.get(type, {}))
        message = Message(type, self._node.id, copied(fields))
        self._show_disk()
        run.count_step(self._node.id)
        run.count_work(entries=sum([len(value) for value in fields.values() if isinstance(value, list)]))
        attach_sender_state(message, run.checker.sender_state(self._node, message))
        run.send(to, message)
        run.checker.sent(self._node, to, message)

    def _respond(self, request: Message, **fields: Any) -> None:
        if not isinstance(request, Message) or request.sender != CLIENT:
            raise UsageError(phrase("projects.not-a-request", value=short(request)))
        if fields.get("error") is None:
            fields.pop("error", None)
            _require_fields(f"respond({request.type})", fields, self._run.checker.REQUIRED_FIELDS[f"{request.type}Response"])
        self._show_disk()
        self._run.count_step(self._node.id)
        self._run.respond(self._node, request, copied(fields))

    def _apply(self, index: int, command: str | None) -> None:
        if type(index) is not int:
            raise UsageError(phrase("projects.not-an-integer", what="index", value=short(index)))
        self._show_disk()
        if self._run.recorder is not None:
            self._run.recorder.applied(self._node.id, index, command)
        self._run.checker.applied(self._node, index, command)

    def _snapshot(self) -> object:
        # This and `_restore` do not show the disk, because a node calls them between its changes of the snapshot and of the log.
        return self._run.checker.snapshot_taken(self._node)

    def _restore(self, state: object) -> None:
        if self._run.recorder is not None:
            self._run.recorder.restored(self._node.id, state)
        self._run.checker.restored(self._node, state)

    def _set_timer(self, name: Hashable, ms: float) -> None:
        if not isinstance(ms, int | float) or not 0 <= ms < NEVER_MS:
            raise UsageError(phrase("projects.bad-timer", value=short(ms)))
        self._postponed.pop(name, None)
        self._timers[name] = (self._node.machine.clock.now_ms() + round(ms), ms >= LONG_TIMER_MS)
        if self._run.traffic is not None and ms >= LONG_TIMER_MS and self._node.handling is not None:
            self._run.traffic.timers_set.append(TimerSet(self._node.handling, self._node.id, name))

    def _cancel_timer(self, name: Hashable) -> None:
        self._postponed.pop(name, None)
        self._timers.pop(name, None)


def _require_fields(what: str, fields: Mapping[str, Any], required: Mapping[str, type]) -> None:
    for name, kind in required.items():
        if name not in fields:
            raise UsageError(phrase("projects.missing-field", what=what, field=name, fields=", ".join(required)))
        if kind is int and type(fields[name]) is not int:
            raise UsageError(phrase("projects.not-an-integer", what=f"{what}: {name}", value=short(fields[name])))
        if kind is list and not isinstance(fields[name], list | tuple):
            raise UsageError(phrase("projects.not-a-list", what=f"{what}: {name}", value=short(fields[name])))
