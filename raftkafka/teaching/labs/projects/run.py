"""One simulated run of a student's nodes. A case drives it: it injects faults, sends requests, and waits for what the nodes must do.

Invariant: a run depends only on the student's file, the seed and the case. It seeds the `random` module, which the student's code uses.
"""

from __future__ import annotations

import contextlib
import random
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from functools import partial
from typing import Any, NoReturn, cast

import attrs

from raftkafka.base.texts import joined, phrase
from raftkafka.broker.node_port import NodePort
from raftkafka.faults.kinds import ALL
from raftkafka.simulation.events import US_PER_MS, US_PER_SECOND
from raftkafka.simulation.faults import ACTIONS, Fault, FaultPlan, Nemesis
from raftkafka.simulation.network import NetworkSettings
from raftkafka.simulation.world import World, WorldSettings
from raftkafka.teaching.labs.contracts import PROGRESS, SAFETY
from raftkafka.teaching.labs.projects.checker import Checker, Finding, text_id
from raftkafka.teaching.labs.projects.interface import CLIENT, CONTROLLER, Disk, Host, Message, name_of, number_of
from raftkafka.teaching.labs.projects.node import Node
from raftkafka.teaching.labs.projects.process import Process, deliver
from raftkafka.teaching.labs.projects.recorder import OUTPUT, Recorder
from raftkafka.teaching.labs.projects.search.observer import Observer
from raftkafka.teaching.labs.projects.search.storms import StormDetector
from raftkafka.teaching.labs.projects.stalls.diagnosis import STORM_US, Diagnosis, Stall, Wait
from raftkafka.teaching.labs.projects.stalls.traffic import Received, Sent, Traffic
from raftkafka.teaching.labs.solution import SolutionError, StudentCode, UsageError

NETWORK = NetworkSettings(min_delay_us=2_000, mean_extra_delay_us=1_500)
UNRELIABLE = "heavy-tails"
"""While this fault is active, the network also loses messages, and duplicates them if the project allows that."""
LOSS_SHARE = DUPLICATE_SHARE = 0.1
MAX_STEPS = 40_000
"""The limit on the calls and messages of one run. The reference solutions need about a tenth of it."""
MAX_STEPS_PER_SECOND = 10_000
"""The limit within one simulated second. At this rate, a run of a few seconds would exceed `MAX_STEPS` anyway."""
ENTRIES_PER_STEP = 10
"""This many entries in a message take about as long as one step."""
AFTERMATH_MS = 2_000
"""How long a run continues after a mistake, to show the damage."""

Rule = Callable[[Host, Message], Sequence[int] | None]
"""Decides the fate of a message to a host: one extra delay in ms for each copy that is delivered, or `HOLD`."""
DELIVER = (0,)
DROP = ()
HOLD = None


def deliver_late(*, delay_ms: int) -> Sequence[int]:
    """Returns the fate of a message that arrives once, after an extra delay."""
    return (delay_ms,)


def deliver_copies(*, delays_ms: Sequence[int]) -> Sequence[int]:
    """Returns the fate of a message that is duplicated. One copy arrives after each extra delay."""
    return delays_ms


class _Over(BaseException):
    """Ends the case."""


def deliver_all(target: Host, message: Message) -> Sequence[int]:
    return DELIVER


def _text_of(stall: Stall) -> str:
    text = phrase(text_id(stall.key), node=name_of(stall.node or ""), **stall.values)
    return joined(" ", [text, stall.note]) if stall.note else text


class ProjectRun:
    """The nodes, their checker and the network between them. With `records`, it also keeps what a report and the viewer show."""

    def __init__(self, code: StudentCode, checker: type[Checker], *, stage: int, seed: int, node_count: int, records: bool) -> None:
        settings = WorldSettings(node_count=node_count, network=NETWORK, max_clock_drift_ppm=0, max_wall_offset_ms=0)
        self.code = code
        self.world = World(seed, make_node=lambda node_id, disk, rng: cast(NodePort, Process(self, self.nodes[node_id])), settings=settings)
        self.nodes = {number: Node(number, machine, checker.EMPTY_DISK) for number, machine in enumerate(self.world.machines.values(), 1)}
        self.checker = checker(self.nodes, self, stage=stage)
        self.recorder = Recorder(self.world, self.checker) if records else None
        self.first_mistake: Finding | None = None
        self.first_damage: Finding | None = None
        self.is_over = False
        self.is_checking_disk = False
        """A change of the disk is noticed only later, so the student's line that is running did not make it."""
        self.running = 0
        """The node whose code is running, or ran last."""
        self.rule: Rule = deliver_all
        self.favoured: int | None = None
        """The only node whose long timers fire on time, if any. A case uses this to choose the next candidate."""
        self.without_timers: Collection[int] = ()
        """The nodes whose timers do not fire at all for now. They still handle messages."""
        self.down_minority: Collection[int] = ()
        """The nodes that an outage run keeps down. The explanation of a stall names them, and never blames them."""
        self.to_controller: Callable[[Message], None] | None = None
        self.responses: dict[Message, Mapping[str, Any]] = {}
        self.watcher: Observer | None = None
        """The search, if it drives this run."""
        self.traffic: Traffic | None = Traffic()
        self.lacks_traffic = False
        """Whether the run has stalled without keeping its `traffic`. It then has no finding, and must be played again with it."""
        self.diagnosis: type[Diagnosis] = Diagnosis
        """The class that explains a lack of progress."""
        self.extra_patience_ms = 0
        """What the drivers add to the handout's time limits."""
        self.cost = 0
        """The steps so far. A long message counts as several."""
        self.iterations = 0
        """The function calls and loop iterations of the student's code so far."""
        self.is_abandoned = False
        """Whether this schedule of the search has ended without a verdict, because it needed too many steps."""
        self._rng = self.world.rng("messages")
        self._held: list[tuple[Host, Message, Callable[[], None]]] = []
        self._active_faults: list[tuple[Fault, Callable[[], None]]] = []
        self._unreliable = 0
        self._rate_checked_us = 0
        self._storm_detector: StormDetector | None = None
        self._steps = 0
        self._last_wait = Wait(0, 0)
        self._requests: list[Message] = []
        self.world.checks.append(self._stop_if_over)

    def play(self, case: Callable[[], None]) -> None:
        """Runs a case until it returns or the checker has ended the run. The result is void if `Libraries.must_repeat_run`."""
        state = random.getstate()
        random.seed(self.world.seed)
        recorder = self.recorder
        OUTPUT.sink = None if recorder is None else lambda line: recorder.printed(self.running, line)
        try:
            with (
                contextlib.redirect_stdout(OUTPUT),
                contextlib.redirect_stderr(OUTPUT),
                self.code.libraries.watching(Message, Disk, Process, OUTPUT),
                contextlib.suppress(_Over),
            ):
                case()
        finally:
            random.setstate(state)
            OUTPUT.sink = None
            self.traffic = None  # The grader keeps the runs that have failed.
            self.world.heap.abandon()

    @property
    def finding(self) -> Finding | None:
        """What best explains the failure of the run, or None if it passed."""
        return self.first_mistake or self.first_damage

    @property
    def finding_keys(self) -> list[str]:
        """The keys of the mistake and of the damage. A shrunken run must have the same."""
        return [finding.key for finding in (self.first_mistake, self.first_damage) if finding is not None]

    # For the nodes' processes and the checker

    def count_work(self, *, entries: int = 0, iterations: int = 0) -> None:
        self.cost += entries // ENTRIES_PER_STEP
        self.iterations += iterations

    def count_step(self, node: int) -> None:
        self._steps += 1
        self.cost += 1
        if self._steps % MAX_STEPS_PER_SECOND == 0:
            self._watch_for_storm(node)
        if self._steps > MAX_STEPS:
            if self._storm_detector is not None and not self._storm_detector.is_storm(self.world.now_us):
                self.is_over = self.is_abandoned = True
            self._end_storm(node, phrase("projects.too-many-steps", steps=f"{MAX_STEPS:,}"))

    def fail(self, node: int, error: SolutionError) -> None:
        self._end(node, "error", PROGRESS, error.args[0])

    def mistake(self, node: int, key: str, /, *, kind: str = SAFETY, **values: object) -> None:
        if self.first_mistake is None and not self.is_over:
            text = phrase(text_id(key), node=name_of(node), **values)
            self.first_mistake = self._found(node, key, kind, text)
            self.world.heap.schedule_after(AFTERMATH_MS * US_PER_MS, partial(setattr, self, "is_over", True))

    def damage(self, key: str, /, **values: object) -> None:
        self._end(self.running, key, SAFETY, phrase(f"projects.{key}", **values))

    def milestone(self, host: Host, key: str, /, **values: object) -> None:
        if self.recorder is not None:
            self.recorder.milestone(host, phrase(f"projects.{key}", **values))

    def send(self, target: Host, message: Message) -> None:
        """Sends a message, unless the case's rule or an unreliable network decides otherwise."""
        if self.traffic is not None:
            sender = self.nodes.get(cast(int, message.sender))
            self.traffic.sent.append(Sent(self.world.now_us, target, message, sender is not None and sender.handling is not None))
        if self.watcher is not None:
            self.watcher.sent(message)
        if self._storm_detector is not None:
            self._storm_detector.sent(target, message)
        delays_ms = self.rule(target, message)
        if self._unreliable and message.sender != CLIENT:
            chance = self._rng.random()
            if chance < LOSS_SHARE:
                delays_ms = DROP
            elif chance > 1 - DUPLICATE_SHARE and not self.checker.KEEPS_ORDER:
                delays_ms = deliver_copies(delays_ms=[0, self._rng.randrange(100)])
        if delays_ms is None:
            self._held.append((target, message, self._transmission(target, message)))
            return
        if not delays_ms and self.recorder is not None:
            self.recorder.sent(target, message)
        for delay_ms in delays_ms:
            transmit = self._transmission(target, message)
            if delay_ms:
                self.world.heap.schedule_after(delay_ms * US_PER_MS, transmit)
            else:
                transmit()

    def respond(self, node: Node, request: Message, fields: Mapping[str, Any]) -> None:
        """A client ignores all responses but the first. The checker sees every one."""
        request = self._requests[number_of(request) - 1]  # The student's code has a copy, which it may have changed.
        if self.recorder is not None:
            self.recorder.responded(node.id, request, fields)
        self.responses.setdefault(request, fields)
        self.checker.responded(node, request, fields)

    # For the cases

    def request(self, node: int, kind: str, **fields: Any) -> Message:
        """Sends a client's request. Its response appears in `responses`."""
        request = Message(kind, CLIENT, fields, len(self._requests) + 1)
        self._requests.append(request)
        self.send(node, request)
        return request

    def succeeded(self, request: Message) -> bool:
        return "error" not in self.responses.get(request, ["error"])

    def wait(self, duration_ms: int) -> None:
        start_us = self.world.now_us
        self.world.run_for(duration_ms)
        self._last_wait = Wait(start_us, self.world.now_us)

    def wait_until(self, condition: Callable[[], object], timeout_ms: int) -> bool:
        start_us, previous = self.world.now_us, self._last_wait
        is_reached = self.world.run_until(lambda: bool(condition()), timeout_ms=timeout_ms)
        if self.world.now_us > start_us:
            is_retry = previous.has_timed_out and not is_reached
            self._last_wait = Wait(previous.start_us if is_retry else start_us, self.world.now_us, has_timed_out=not is_reached)
        return is_reached

    def stalled(self, node: int | None, key: str, /, **values: object) -> NoReturn:
        """Fails the run, because the nodes did not do what every correct solution does. The diagnosis may name another node or cause."""
        if self.first_mistake is None and (diagnosis := self._diagnosis_of(self._last_wait)) is not None:
            stall = diagnosis.explained(Stall(node, key, values))
            text = _text_of(stall)
            if self.down_minority:
                names = ", ".join(map(name_of, sorted(self.down_minority)))
                text = joined(" ", [text, phrase("projects.minority-is-down", nodes=names)])
            self._end(stall.node, stall.key, PROGRESS, text, diagnosis.exchange(stall.hosts))
        raise _Over

    def favour(self, node: int | None, *, without_timers: Collection[int] = ()) -> None:
        """Chooses whose timers fire on time, and lets the overdue timers of those nodes fire now."""
        self._last_wait = Wait(self.world.now_us, self.world.now_us)
        resumed = set(self.without_timers) - set(without_timers)
        self.favoured = node
        self.without_timers = without_timers
        for other in self.nodes.values():
            if node in (None, other.id) or other.id in resumed:
                deliver(other, Process.release_timers)

    def release(self, matches: Callable[[Host, Message], bool] = lambda target, message: True) -> None:
        """Transmits messages that the rule has held."""
        held, self._held = self._held, []
        for target, message, transmit in held:
            if matches(target, message):
                transmit()
            else:
                self._held.append((target, message, transmit))

    def deliver_copy(self, target: int, message: Message) -> None:
        """Transmits a message that was sent earlier, as a network does that delays and duplicates."""
        self._transmission(target, message)()

    def note_network(self, key: str, /, **values: object) -> None:
        """Records a change of the network that is none of the simulator's faults."""
        if self.recorder is not None:
            self.recorder.network_changed(phrase(f"projects.{key}", **values))

    def inject(self, kind: str, node: int, peer: Host | None = None, amount: int = 0) -> Fault:
        """Starts one of the simulator's faults. It lasts until `end` or `heal`."""
        at_ms, peer_name = self.world.now_us // US_PER_MS, name_of(peer or "")
        fault = Fault(at_ms=at_ms, duration_ms=0, kind=kind, node=name_of(node), peer=peer_name, amount=amount)
        self._fault_changed(fault, "begin")
        self._active_faults.append((fault, ACTIONS[kind](self.world, fault)))
        return fault

    def end(self, *faults: Fault) -> None:
        for active in [each for each in self._active_faults if each[0] in faults]:
            self._active_faults.remove(active)
            self._fault_changed(active[0], "end")
            active[1]()

    def heal(self) -> None:
        """Ends the injected faults, the rule and the favour, and transmits all held messages."""
        self.rule = deliver_all
        self.end(*(fault for fault, _ in self._active_faults))
        self.release()
        self.world.network.holds.release_all()
        self.favour(None)

    @contextlib.contextmanager
    def plan(self, plan: FaultPlan) -> Iterator[None]:
        """Injects the faults of a plan, whose times count from now, and ends them all on exit."""
        self.world.start_us = self.world.now_us
        nemesis = Nemesis(self.world, plan, on_change=self._fault_changed)
        yield
        nemesis.end_all()

    # Implementation

    def _transmission(self, target: Host, message: Message) -> Callable[[], None]:
        """Records a message as sent, and returns the action that puts it on the network."""
        arrived = None if self.recorder is None else self.recorder.sent(target, message)

        def arrive() -> None:
            if target == CONTROLLER:
                assert self.to_controller is not None
                if self.traffic is not None:
                    self.traffic.received.append(Received(self.world.now_us, target, message, {}))
                self.to_controller(message)
            elif (node := self.nodes[cast(int, target)]).machine.process is None:
                return
            else:
                deliver(node, lambda process: process.receive(message))
            if arrived is not None:
                arrived()

        network = self.world.network
        path = name_of(message.sender), name_of(target)
        return partial(network.send_datagram, *path, arrive, in_order=self.checker.KEEPS_ORDER, message_type=message.type)

    def _fault_changed(self, fault: Fault, phase: str) -> None:
        self._last_wait = Wait(self.world.now_us, self.world.now_us)
        if (fault.kind, fault.node) == (UNRELIABLE, ALL):
            self._unreliable += 1 if phase == "begin" else -1
        if self.recorder is not None:
            self.recorder.fault_changed(fault, phase)

    def _watch_for_storm(self, node: int) -> None:
        """Ends a storm early, so that a solution with one in every run is graded quickly. The search has its own rule for storms."""
        now_us = self.world.now_us
        if self.watcher is not None:
            if self._steps >= MAX_STEPS // 2 and self._storm_detector is None:
                self._storm_detector = StormDetector(now_us)
        elif now_us - self._rate_checked_us < US_PER_SECOND:
            self._end_storm(node, phrase("projects.too-many-steps-at-once", steps=f"{MAX_STEPS_PER_SECOND:,}"))
        self._rate_checked_us = now_us

    def _end_storm(self, node: int, text: str) -> None:
        wait = Wait(max(0, self.world.now_us - 2 * STORM_US), self.world.now_us, has_timed_out=True)
        if not self.is_over and (diagnosis := self._diagnosis_of(wait)) is not None:
            stall = diagnosis.storm(node)
            self._end(stall.node, "too-many-steps", PROGRESS, joined(" ", [text, _text_of(stall)]), diagnosis.exchange(stall.hosts))
            if stall.key != "cause-unknown" and self.first_damage is not None:
                self.first_damage = attrs.evolve(self.first_damage, place="")  # The line that made the last step is not to blame.
        if self.code.running_line():
            raise UsageError("")  # The student's code may be in a loop that sends.

    def _diagnosis_of(self, wait: Wait) -> Diagnosis | None:
        """Returns the diagnosis of a wait. Without the traffic there is none, and the run ends."""
        if self.traffic is None:
            self.lacks_traffic = self.is_over = True
            return None
        running = [node.id for node in self.nodes.values() if node.is_running]
        with_timers = [node for node in running if self.favoured in (None, node) and node not in self.without_timers]
        return self.diagnosis(self.checker, self.traffic, wait, with_timers=with_timers, down_minority=self.down_minority)

    def _end(self, node: int | None, key: str, kind: str, text: str, exchange: Sequence[str] = ()) -> None:
        if not self.is_over:
            self.first_damage = self._found(node, key, kind, text, exchange)
            self.is_over = True

    def _found(self, node: int | None, key: str, kind: str, text: str, exchange: Sequence[str] = ()) -> Finding:
        place = "" if self.is_checking_disk else self.code.running_line()
        finding = Finding(key=key, kind=kind, text=text, at_us=self.world.now_us, node=node, place=place, exchange=exchange)
        if self.recorder is not None:
            self.recorder.found(finding)
        return finding

    def _stop_if_over(self, world: World) -> None:
        if self.is_over:
            raise _Over
