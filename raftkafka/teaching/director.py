"""Plays a run of a lesson: waits for its conditions, injects its faults, and checks its statements against the state of the cluster.

A run is simulated twice. The first pass injects each fault when the instructions reach it, and so turns the conditions into a plain fault
plan. The second pass replays that plan, as a browser or `raftkafka sim --plan` would, and takes the steps from it.

Invariants
- A lesson names no times and depends on no seed, so it stays true when a code change shifts the timing of the simulator.
- Conditions are evaluated only after all events of a microsecond, so a step describes the state that the viewer shows for its time.
"""

from __future__ import annotations

import contextlib
import re
from collections import ChainMap
from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Any, assert_never, cast

import attrs

from raftkafka.base.rules import UnknownRule, rule_named
from raftkafka.base.texts import ENGLISH
from raftkafka.broker.config.loader import ConfigError
from raftkafka.faults.kinds import InvalidFault
from raftkafka.simulation.events import US_PER_MS
from raftkafka.simulation.faults import ACTIONS, Fault, FaultPlan
from raftkafka.simulation.profiles import DEFAULT, ProfileError, load_profile
from raftkafka.simulation.run import Result, Run
from raftkafka.simulation.script import Script
from raftkafka.simulation.settings_paths import UnknownSetting, with_settings
from raftkafka.teaching.cluster_state import ClusterState
from raftkafka.teaching.expressions import evaluate, explain, fill, match_pattern, shown
from raftkafka.teaching.lessons import BROKEN, GOOD, LOST, Instruction, LessonError, Part, Prediction, Step, Text, Verb
from raftkafka.trace.event_log import EventLog, TraceLine

MAX_DURATION_MS = 20_000
"""The simulated time within which all instructions of a run must complete."""
TAIL_MS = 300
"""How long a run continues after its last step."""
MAX_SEEDS = 50
"""How many seeds are tried to meet the `given` conditions."""
VIEWS = ("logs", "raft", "timeline")
CONTENTS = ("value", "sequence")
FIRST_FOCUS: Mapping[str, Any] = {"view": "logs", "partition": "records-0", "messages": None, "clients": True, "contents": []}


@attrs.frozen(kw_only=True)
class PlayedStep:
    """A step with the values of the run in its texts. `focus` tells the viewer what to show, and `nodes` holds the state of each node."""

    at_us: int
    caption: Text
    text: Text
    prediction: Prediction | None
    focus: Mapping[str, Any]
    nodes: tuple[Mapping[str, Any], ...]


@attrs.frozen(kw_only=True)
class PlayedPart:
    """A run that has matched its lesson. `script` reproduces it."""

    script: Script
    steps: tuple[PlayedStep, ...]
    closing: Text


class _Finished(Exception):
    """Ends the first pass after the last step."""


class _OtherSeed(Exception):
    """A `given` condition does not hold with this seed."""


def play(part: Part) -> PlayedPart:
    """Simulates a run. Raises `LessonError` if a condition is never met, a statement is false, or the outcome is not the stated one."""
    script = plan_of(part.script, part.steps)
    director = _Director(run_of(script), part.steps, injects=False)
    try:
        result = director.direct()
    except _OtherSeed as error:
        raise LessonError(f"{error} does not hold when the run is replayed") from None
    outcome = f"{BROKEN}{result.violations[0].invariant}" if result.violations else LOST if result.allowed_losses else GOOD
    if outcome.split()[:2] != part.end.split()[:2]:  # An invariant keeps its id, but its name may change.
        raise LessonError(f"{part.title[ENGLISH]}: the run ends with {outcome!r}, but the lesson says {part.end!r}")
    return PlayedPart(script=script, steps=tuple(director.played), closing=director.filled(part.closing))


def plan_of(script: Script, steps: Sequence[Step]) -> Script:
    """Returns the script with the seed, the faults and the duration that make a run follow these steps. Raises `LessonError`."""
    first_seed = script.seed or 0
    if not chooses_its_duration(steps):
        return attrs.evolve(script, seed=first_seed)
    unmet = ""
    for seed in range(first_seed, first_seed + MAX_SEEDS):
        director = _Director(run_of(attrs.evolve(script, seed=seed, settings={**script.settings, "duration_ms": MAX_DURATION_MS})), steps)
        try:
            with contextlib.suppress(_Finished):
                director.direct()
        except _OtherSeed as error:
            unmet = str(error)
            continue
        duration_ms = max(director.state.now, 0) + TAIL_MS
        faults = sorted((*script.plan.faults, *director.faults(until_ms=duration_ms)), key=lambda fault: fault.at_ms)
        return attrs.evolve(script, seed=seed, plan=FaultPlan(tuple(faults)), settings={**script.settings, "duration_ms": duration_ms})
    raise LessonError(f"{unmet} holds with none of {MAX_SEEDS} seeds")


def chooses_its_duration(steps: Sequence[Step]) -> bool:
    """Returns whether a run needs the first pass, which ends it after its last step. Any other run follows its script as it is."""
    return any(each.verb in (Verb.DO, Verb.GIVEN) for step in steps for each in step.instructions)


def run_of(script: Script) -> Run:
    """Prepares the run that a script describes. Raises `LessonError` if the script names something that does not exist."""
    try:
        profile = with_settings(load_profile(script.profile or DEFAULT), script.settings)
        rules = tuple(map(rule_named, script.broken_rules))
    except (ProfileError, UnknownSetting, UnknownRule) as error:
        raise LessonError(str(error)) from None
    ignored = script.ignored_invariants
    try:
        run = Run(
            script.seed or 0, profile=profile, plan=script.plan, broken_rules=rules, ignored_invariants=ignored, sink=None, detailed=False
        )
    except ConfigError as error:
        raise LessonError(str(error)) from None
    for fault in script.plan.faults:
        _check_targets(fault, run)
    return run


def _check_targets(fault: Fault, run: Run) -> None:
    for name in fault.machines:
        if name not in run.world.machines:
            raise LessonError(f"there is no node {name!r}; the nodes are {', '.join(run.world.machines)}")


class _Director:
    """Executes the instructions as a generator, which yields whenever it must wait for the simulation.

    Without `injects`, the faults are already in the run's plan, and `do` and `undo` only wait for them.
    """

    def __init__(self, run: Run, steps: Sequence[Step], *, injects: bool = True) -> None:
        self.played: list[PlayedStep] = []
        self.state = ClusterState(run)
        self._run, self._world, self._injects = run, run.world, injects
        self._names: ChainMap[str, Any] = ChainMap({}, cast("dict[str, Any]", self.state))
        self._variables = self._names.maps[0]
        self._focus = dict(FIRST_FOCUS)
        self._events: list[TraceLine] = []
        self._ended: list[Fault] = []
        self._active: list[tuple[Fault, Callable[[], None]]] = []
        self._current: Instruction | None = None
        self._progress = self._perform(steps)
        self._is_done = False
        run.world.checks.append(lambda _: self._advance() if not self._is_done and run.world.heap.is_instant_over() else None)
        if any(each.verb is Verb.SEE for step in steps for each in step.instructions):
            run.world.trace.watcher = EventLog(run.world, self._events.append, verbose=True)

    def direct(self) -> Result:
        """Runs the simulation. Raises `LessonError` if it ends before the last step."""
        result = self._run.run()
        if not self._is_done:
            self.state.violation = result.violations[0].invariant if result.violations else ""
            self._advance()
        if not self._is_done:
            assert self._current is not None
            values = explain(self._current.argument, self._names) if self._current.verb is Verb.UNTIL else ""
            reason = f"the run has ended with {str(result.violations[0]).splitlines()[0]}" if result.violations else ""
            raise LessonError("; ".join(filter(None, (f"{self._current} never happens", reason, values))))
        return result

    def faults(self, *, until_ms: int) -> list[Fault]:
        """Returns the injected faults. Those that no instruction has ended last until `until_ms`."""
        return [*self._ended, *(attrs.evolve(fault, duration_ms=until_ms - fault.at_ms) for fault, _ in self._active)]

    def filled(self, text: Text) -> Text:
        """Returns a text with the current values in place of its expressions."""
        return {language: fill(each, self._names) for language, each in text.items()}

    def _advance(self) -> None:
        try:
            self._is_done = next(self._progress, True) is True
        except LessonError as error:
            raise LessonError(f"{self._current}: {error}" if self._current is not None else str(error)) from None
        self._events.clear()
        if self._is_done and self._injects:
            raise _Finished

    def _perform(self, steps: Sequence[Step]) -> Iterator[None]:
        for step in steps:
            prediction = step.prediction
            if prediction is not None:  # Its values are those of the previous step, which the student sees while predicting.
                choices = tuple(map(self.filled, prediction.choices))
                prediction = attrs.evolve(prediction, question=self.filled(prediction.question), choices=choices)
            self._focus.update(nodes=[], offset=None)
            for instruction in step.instructions:
                self._current = instruction
                yield from self._execute(instruction)
            self.played.append(
                PlayedStep(
                    at_us=self._world.now_us,
                    caption=self.filled(step.caption),
                    text=self.filled(step.text),
                    prediction=prediction,
                    focus=dict(self._focus),
                    nodes=self._node_states(),
                )
            )

    def _execute(self, instruction: Instruction) -> Iterator[None]:
        argument = instruction.argument
        while not self._world.start_us and instruction.verb is not Verb.SEE:  # Only events can be observed before the topic exists.
            yield
        match instruction.verb:
            case Verb.UNTIL:
                while not evaluate(argument, self._names):
                    yield
            case Verb.SEE:
                while not self._take_event(argument):
                    yield
            case Verb.WAIT:
                duration = re.fullmatch(r"([0-9]{1,6}) ms", argument)
                if duration is None:
                    raise LessonError("expected a line like 'wait 200 ms'")
                yield from self._sleep_until(self._world.now_us + int(duration[1]) * US_PER_MS, lambda: None)
            case Verb.DO | Verb.UNDO:
                yield from self._change_fault(fill(argument, self._names), begins=instruction.verb is Verb.DO)
            case Verb.LET:
                name, equals, expression = (each.strip() for each in argument.partition("="))
                if not equals or not name.isidentifier():
                    raise LessonError("expected a line like 'let old = leader'")
                self._variables[name] = evaluate(expression, self._names)
            case Verb.GIVEN:
                if not evaluate(argument, self._names):
                    raise _OtherSeed(instruction)
            case Verb.CHECK:
                if not evaluate(argument, self._names):
                    when = f"at {self.state.now} ms" + (f", when {self.state.violation} is violated" if self.state.violation else "")
                    raise LessonError(f"this is false {when}; {explain(argument, self._names)}")
            case Verb.SHOW:
                self._show(*argument.partition(" ")[::2])
            case _:
                assert_never(instruction.verb)

    def _sleep_until(self, at_us: int, action: Callable[[], None]) -> Iterator[None]:
        self._world.heap.at(at_us, action)
        while self._world.now_us < at_us:
            yield

    def _change_fault(self, text: str, *, begins: bool) -> Iterator[None]:
        """Begins or ends a fault at the next whole millisecond, because a fault plan has no finer times."""
        at_ms = self.state.now + 1
        try:
            fault = Fault.parse(f"{at_ms} ms +0 {text}")
        except InvalidFault as error:
            raise LessonError(str(error)) from None
        _check_targets(fault, self._run)

        def begin() -> None:
            self._active.append((fault, ACTIONS[fault.kind](self._world, fault)))

        def end() -> None:
            found = next((each for each in self._active if attrs.evolve(each[0], at_ms=at_ms) == fault), None)
            if found is None:
                raise LessonError(f"{self._current}: no earlier 'do' has started this fault")
            self._active.remove(found)
            self._ended.append(attrs.evolve(found[0], duration_ms=at_ms - found[0].at_ms))
            found[1]()

        action = (begin if begins else end) if self._injects else lambda: None
        yield from self._sleep_until(self._world.start_us + at_ms * US_PER_MS, action)

    def _take_event(self, pattern: str) -> bool:
        """Looks for `ACTOR CATEGORY: TEXT` among the events of this microsecond, and keeps the values that it captures."""
        actor_and_category, _, words = pattern.partition(": ")
        actor, category = actor_and_category.split()
        while self._events:
            event = self._events.pop(0)
            who = match_pattern(actor, event.who, self._variables, is_whole=True) if event.what.value == category else None
            rest = match_pattern(words, f"{event.where} {event.text}", {**self._variables, **who}) if who is not None else None
            if who is not None and rest is not None:
                nodes = {str(node): node for node in self.state.nodes}
                self._variables.update({name: nodes.get(value, value) for name, value in {**who, **rest}.items()})
                return True
        return False

    def _show(self, what: str, value: str) -> None:
        match what:
            case "view" if value in VIEWS:
                self._focus["view"] = value
            case "partition" if value:
                self._focus["partition"] = fill(value, self._names)
            case "messages" if value:
                self._focus["messages"] = [] if value == "none" else value.split()
            case "clients" if value in ("yes", "no"):
                self._focus["clients"] = value == "yes"
            case "contents" if value == "none" or (value and set(value.split()) <= set(CONTENTS)):
                self._focus["contents"] = [] if value == "none" else value.split()
            case "nodes" if value:
                self._focus["nodes"] = shown(evaluate(value, self._names)).split(", ")
            case "offset" if value and isinstance(offset := evaluate(value, self._names), int):
                self._focus["offset"] = offset
            case _:
                raise LessonError(
                    f"expected view {'|'.join(VIEWS)}, partition NAME, messages KINDS, clients yes|no, "
                    f"contents {'|'.join(CONTENTS)}|none, nodes NODES or offset N"
                )

    def _node_states(self) -> tuple[Mapping[str, Any], ...]:
        names = ("up", "leads", "epoch", "end", "hw", "role", "term", "last_index", "commit_index", "snapshot_index")
        state = self.state
        return tuple(
            {"name": str(node), "is_controller": node is state.controller, "in_isr": node in state.isr, "in_elr": node in state.elr}
            | {name: getattr(node, name) for name in names}
            for node in state.nodes
        )
