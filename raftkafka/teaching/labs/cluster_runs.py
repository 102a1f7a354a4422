"""Runs the simulator with a student's functions inside its nodes, and shrinks a run that fails.

A run is checked twice. The contract checks each answer, which finds the moment at which the run goes wrong. The run then continues with the
wrong answer, so that the simulator's invariants can show the damage that follows.
"""

from __future__ import annotations

import functools
from collections.abc import Callable, Sequence
from typing import Any

import attrs

from raftkafka.base.observed import ObservedEvent
from raftkafka.simulation.events import US_PER_MS
from raftkafka.simulation.run import Result, Run
from raftkafka.simulation.shrink import Budget, Case, Failure, shrink
from raftkafka.simulation.trace_recorder import RunRecorder
from raftkafka.simulation.world import Violation, World
from raftkafka.teaching.labs.calls import Call
from raftkafka.teaching.labs.catalog import Scenario
from raftkafka.teaching.labs.contracts import PROGRESS, SAFETY, WrongAnswer, mistake_in
from raftkafka.teaching.labs.event_lines import RAFT_FUNCTIONS, EntryHistory, EventLine, fault_events, node_event
from raftkafka.teaching.labs.solution import Solution, SolutionError

MAX_WRONG_ANSWERS = 100
MAX_EVENTS = 100_000
"""These two limits end a run in which the nodes retry forever. A run with a correct solution has a few thousand events."""
SHRINK_TRIES = 100
SHRINK_EVENTS = 15_000
"""Shrinking stops after this many simulated events, which take about two seconds. Unlike a time limit, this is repeatable."""
RECOVERY_MS = 15_000
"""How long a cluster may take to recover after its faults have ended."""
AFTERMATH_MS = 1_500
"""How long a run continues after a wrong answer that does no visible damage."""
RESTATED_INVARIANTS = ("Q13", "D3a")
"""These invariants only repeat a contract. They would end the run before the damage becomes visible."""
WRONG_ANSWER = "lab"
_NO_DAMAGE = (WRONG_ANSWER, "simulation")
"""The grader itself ended the run, or an assertion in a node did. Neither tells a student more than the wrong answer does."""


@attrs.frozen(kw_only=True)
class Moment:
    """When and on which node a call went wrong. `context` has lines that explain the call's arguments."""

    at_us: int
    node: str
    problem: WrongAnswer | SolutionError
    context: tuple[EventLine, ...] = ()


class ClusterRun:
    """One simulated run with a solution. With `stops_early`, it ends soon after the first wrong answer."""

    def __init__(self, load: Callable[[], Solution], scenario: Scenario, *, stops_early: bool = False, records: bool = False) -> None:
        self.scenario = scenario
        self._solution = load()  # Each run starts with fresh global variables, so that it can be repeated.
        self._stops_early = stops_early
        self._moments: list[Moment] = []
        self._events: list[EventLine] = []
        self._entries = EntryHistory()
        self.is_raft_lab = not RAFT_FUNCTIONS.isdisjoint(self._solution.functions)
        self._run = Run(
            scenario.seed,
            profile=attrs.evolve(scenario.profile, liveness_ms=RECOVERY_MS),
            plan=scenario.plan,
            broken_rules=(),
            ignored_invariants=RESTATED_INVARIANTS,
            sink=None,
            detailed=False,
            replacements=lambda node_id: {name: functools.partial(self._decide, f"n{node_id}", name) for name in self._solution.functions},
        )
        world = self._run.world
        world.checks.append(self._stop_if_hopeless)
        self.recorder = RunRecorder(world) if records else None
        if self.recorder is not None:
            world.trace.watcher = self.recorder
            world.trace.listeners.insert(0, self._observed)
        self.result: Result = self._run.run()

    @property
    def passed(self) -> bool:
        return not self._moments and not self.result.violations

    @property
    def damage(self) -> Violation | None:
        """The first invariant or progress check that failed, if any."""
        first = self.result.violations[0] if self.result.violations else None
        return None if first is None or (self._moments and first.invariant in _NO_DAMAGE) else first

    @property
    def moment(self) -> Moment | None:
        """The call that best explains the failure: an error, the last unsafe answer before the damage, or else the first wrong answer."""
        errors = [each for each in self._moments if isinstance(each.problem, SolutionError)]
        unsafe = [each for each in self._moments if isinstance(each.problem, WrongAnswer) and each.problem.mistake.kind == SAFETY]
        return next(iter(errors or (unsafe[-1:] if self.damage else unsafe) or self._moments), None)

    @property
    def violated(self) -> set[str]:
        """The properties that the solution violated in this run."""
        kinds = {each.problem.mistake.kind if isinstance(each.problem, WrongAnswer) else PROGRESS for each in self._moments}
        return kinds or {PROGRESS if each.invariant == PROGRESS else SAFETY for each in self.result.violations[:1]}

    @property
    def end_us(self) -> int:
        return self._run.world.now_us

    def events(self) -> list[EventLine]:
        """Returns the notable events of a recorded run, in order."""
        world = self._run.world
        faults = (
            fault_events(self.result.plan, start_us=world.start_us, duration_ms=self._run.profile.duration_ms) if world.start_us else []
        )
        return sorted((each for each in (*faults, *self._events) if each.at_us <= self.end_us), key=lambda each: each.at_us)

    def _decide(self, node: str, function: str, /, **arguments: Any) -> Any:
        call, now_us = Call.of(function, arguments), self._run.world.now_us
        try:
            answer = self._solution.answer(call)
        except SolutionError as error:
            self._add_moment(node, call, error)
            return call.standard_answer()  # The run ends after this event.
        mistake = mistake_in(call, answer)
        if mistake is not None:
            self._add_moment(node, call, WrongAnswer(call, answer, mistake, self._solution.printed))
        if function == "check_append":
            self._entries.answered(now_us, node, call, answer)
        return answer

    def _add_moment(self, node: str, call: Call, problem: WrongAnswer | SolutionError) -> None:
        now_us = self._run.world.now_us
        context = self._entries.lines_before(now_us, node, call) if call.function == "check_append" else ()
        self._moments.append(Moment(at_us=now_us, node=node, problem=problem, context=context))

    def _observed(self, node: str, event: ObservedEvent) -> None:
        line = node_event(self._run.world.now_us, node, event, is_raft_lab=self.is_raft_lab)
        if line is not None:
            self._events.append(line)
            self._entries.observed(line)

    def _stop_if_hopeless(self, world: World) -> None:
        if self._moments:
            is_late = self._stops_early and world.now_us > self._moments[0].at_us + AFTERMATH_MS * US_PER_MS
            if is_late or len(self._moments) >= MAX_WRONG_ANSWERS or isinstance(self._moments[-1].problem, SolutionError):
                raise Violation("the function gave a wrong answer", invariant=WRONG_ANSWER)
        if world.heap.event_count > MAX_EVENTS:
            raise Violation(f"the run did not finish within {MAX_EVENTS} events", invariant=PROGRESS)


def shrunken(load: Callable[[], Solution], failed: ClusterRun) -> ClusterRun | None:
    """Returns a recording of a smaller run that fails in the same way, or None if the failure cannot be repeated."""
    evaluate = _Evaluator(load, failed)
    budget = Budget(max_tries=SHRINK_TRIES)
    small = shrink(failed.scenario.seed, failed.scenario.profile, failed.result.plan, evaluate=evaluate, budget=budget)
    recorded = evaluate.run(Case(small.profile, small.plan), records=True)
    return None if recorded.passed else recorded


@attrs.define
class _Evaluator:
    """Implements `shrink.Evaluate`. It keeps the numbers of nodes and replicas, because a single node shows no replication."""

    load: Callable[[], Solution]
    failed: ClusterRun
    width: int = 1
    events: int = 0

    def __call__(self, cases: Sequence[Case]) -> Sequence[Failure | None]:
        return [self._failure(case) for case in cases]

    def run(self, case: Case, *, records: bool = False) -> ClusterRun:
        scenario = attrs.evolve(self.failed.scenario, profile=case.profile, plan=case.plan)
        return ClusterRun(self.load, scenario, stops_early=self.failed.damage is None, records=records)

    def _failure(self, case: Case) -> Failure | None:
        now, before = (profile.drawn(self.failed.scenario.seed) for profile in (case.profile, self.failed.scenario.profile))
        if (now.node_count, now.workload.replication_factor) != (before.node_count, before.workload.replication_factor):
            return None
        if self.events > SHRINK_EVENTS:
            return None
        run = self.run(case) if self.events else self.failed  # The first case is the run that failed.
        self.events += run.result.events
        if run.passed:
            return None
        return Failure(invariant=run.damage.invariant if run.damage and self.failed.damage else WRONG_ANSWER, text="")
