"""The fault plan exercise: a student writes faults that make a cluster with one disabled safety rule lose an acknowledged record.

The student's name determines the variant: the disabled rule, the seed, and so the roles of the nodes, and the record that must be lost.
A plan is checked by two replays. It must lose that record with the rule disabled, and nothing with the rule enabled.

Invariant: a submitted file contributes only fault lines. It cannot choose the seed, the rule or a config.
"""

from __future__ import annotations

import functools
import random
import re
import unicodedata
from textwrap import fill
from typing import Any

import attrs

from raftkafka.base.rules import Rule
from raftkafka.base.texts import named, phrase, say, translate
from raftkafka.faults.kinds import InvalidFault
from raftkafka.faults.parser import InvalidTarget, is_client
from raftkafka.simulation.faults import Fault, FaultPlan
from raftkafka.simulation.invariants.registry import INVARIANTS
from raftkafka.simulation.script import Script
from raftkafka.simulation.trace_recorder import RunRecorder
from raftkafka.simulation.world import Violation, World
from raftkafka.teaching.cluster_state import PARTITION, ClusterState
from raftkafka.teaching.director import run_of
from raftkafka.teaching.lessons import PROFILE
from raftkafka.trace.buffer import in_all_languages
from raftkafka.trace.focus import Focus

NODES = ("n1", "n2", "n3", "n4", "n5")
"""With five voters, the quorum survives the loss of two replicas."""
KINDS = ("kill", "power-off", "pause", "isolate", "cut", "cut-one-way")
MAX_FAULTS = 10
MAX_NAME_LENGTH = 100
MAX_FILE_LENGTH = 100_000
FIRST_TARGETS = range(3, 12)
MIN_GAP_MS = 150
"""The record to lose is appended at least this long after the previous one, so that a fault fits easily between them."""
DURATION_MS = 10_000
STUDENT = "student "
RULES = {
    Rule.ACKS_ALL_WAITS: "plan.flaw-early-acknowledgement",
    Rule.COUNT_WHOLE_ISR: "plan.flaw-majority-commit",
    Rule.ELECT_FROM_ISR: "plan.flaw-unclean-election",
}
"""The safety rules that a variant may disable, each with the message that says what the cluster then does."""
DATA_LOSS = named("violations.named.data-loss", "data loss")


@attrs.frozen(kw_only=True)
class Variant:
    """The exercise of one student. The roles and times are those of the run without faults."""

    rule: Rule
    seed: int
    replicas: tuple[str, ...]
    """The partition leader, followed by the followers in the order in which the controller would elect them."""
    controller: str
    offset: int
    previous_ms: int
    appended_ms: int
    """The times at which the leader appends the record before `offset`, and the record at `offset`."""

    def script(self, plan: FaultPlan, *, is_broken: bool) -> Script:
        """Returns the run of this variant. It ignores all invariants, because most of them would end it before a record is lost."""
        return attrs.evolve(_script(self.seed), plan=plan, broken_rules=(self.rule.value,) if is_broken else ())


@attrs.frozen(kw_only=True)
class PlanReport:
    """The result of checking a plan. `trace` is the viewer's data for the run with the disabled rule, if the plan could be replayed."""

    passed: bool
    text: str
    trace: dict[str, Any] | None = None


class _InvalidPlan(Exception):
    """A submitted file cannot be replayed. The argument is a `Phrase` that says why."""


def exercise_file(student: str, language: str) -> str:
    """Returns the file that a student starts from, with the task in its comments. Raises `ValueError` for an invalid name."""
    name = student.strip()
    if not _is_valid_name(name):
        raise ValueError(say("plan.bad-name", language, limit=MAX_NAME_LENGTH))
    variant = variant_of(name)
    task = say(
        "plan.task",
        language,
        **attrs.asdict(variant, recurse=False),
        flaw=phrase(RULES[variant.rule]),
        rule_name=variant.rule.value,
        leader=variant.replicas[0],
        first=variant.replicas[1],
        second=variant.replicas[2],
        duration_ms=DURATION_MS,
        limit=MAX_FAULTS,
    )
    width = 110 if language == "en" else 66  # A Korean syllable takes two columns.
    lines = [fill(line, width, initial_indent="# ", subsequent_indent="# ") or "#" for line in task.split("\n")]
    return "\n".join([*lines, "", STUDENT + name, "", ""])


def check_plan(text: str, *, student: str | None, language: str) -> PlanReport:
    """Replays a submitted file. If `student` is given, the file must name that student. An invalid file fails with an explanation."""
    try:
        name, plan = _parse(text, student)
    except _InvalidPlan as error:
        return PlanReport(passed=False, text=translate(error.args[0], language))
    variant = variant_of(name)
    lost, end_ms, trace = _replay(variant, plan, is_broken=True)
    if not lost:
        outcome = "nothing-lost"
    elif lost[0] != variant.offset:
        outcome = "other-record"
    else:
        outcome = "lost-anyway" if _replay(variant, plan, is_broken=False)[0] else "passed"
    first = lost[0] if lost else None
    message = say(f"plan.{outcome}", language, offset=variant.offset, first=first, lost_ms=end_ms, rule_name=variant.rule.value)
    focus = Focus(view="logs", partition=PARTITION, offset=variant.offset, caption=message, at_us=trace["end_us"] if lost else None)
    trace.update(title=say("plan.title", language, student=name), command="", focus=focus.as_json())
    return PlanReport(passed=outcome == "passed", text=message, trace=in_all_languages(trace))


def student_of(text: str) -> str | None:
    """Returns the name that selects the variant of a submitted file, or None if the file does not have exactly one valid name."""
    names = [line.removeprefix(STUDENT).strip() for line in map(str.strip, text.split("\n")) if line.startswith(STUDENT)]
    return names[0] if len(names) == 1 and _is_valid_name(names[0]) else None


def looks_like_plan(text: str) -> bool:
    """Returns whether a file with any name has a student's line and a fault line."""
    return student_of(text) is not None and re.search(r"^[ \t]*\d+ ms \+\d", text, re.MULTILINE) is not None


@functools.lru_cache(maxsize=16)
def variant_of(student: str) -> Variant:
    """Returns the variant for a name. Case and Unicode normalization do not matter."""
    rng = random.Random(f"fault-plan/{_normalized(student)}")
    rule, first_target = rng.choice(list(RULES)), rng.choice(FIRST_TARGETS)
    while True:
        variant = _observe(rule, seed=rng.randrange(1_000_000), first_target=first_target)
        if variant is not None:
            return variant


def _script(seed: int) -> Script:
    settings = {"node_count": len(NODES), "duration_ms": DURATION_MS, "workload.crowded_brokers": 0, "workload.consumers": 0}
    return Script(plan=FaultPlan(), seed=seed, profile=PROFILE, ignored_invariants=tuple(INVARIANTS), settings=settings)


class _Observed(Exception):
    """Ends a run without faults. The argument is the variant, or None if the seed is unsuitable."""


def _observe(rule: Rule, *, seed: int, first_target: int) -> Variant | None:
    """Runs a seed without faults. It is unsuitable if the controller holds a replica, because that would make some variants harder."""
    run = run_of(attrs.evolve(_script(seed), broken_rules=(rule.value,)))
    state = ClusterState(run)
    appended_ms: list[int] = []

    def watch(world: World) -> None:
        leader = state.leader if world.start_us else None
        if leader is None or leader.end <= len(appended_ms):
            return
        appended_ms.append(state.now)
        if state.controller in state.replicas or state.now > DURATION_MS // 2:
            raise _Observed(None)
        if len(appended_ms) > first_target and appended_ms[-1] - appended_ms[-2] >= MIN_GAP_MS:
            variant = Variant(
                rule=rule,
                seed=seed,
                replicas=tuple(map(str, state.replicas)),
                controller=str(state.controller),
                offset=len(appended_ms) - 1,
                previous_ms=appended_ms[-2],
                appended_ms=appended_ms[-1],
            )
            raise _Observed(variant)

    run.world.checks.append(watch)
    try:
        run.run()
    except _Observed as observed:
        found: Variant | None = observed.args[0]
        return found
    return None


def _replay(variant: Variant, plan: FaultPlan, *, is_broken: bool) -> tuple[tuple[int, ...], int, dict[str, Any]]:
    """Returns the offsets of the first acknowledged records that a partition leader lacks, the plan time at the end, and the trace.

    The run ends as soon as a record is lost.
    """
    run = run_of(variant.script(plan, is_broken=is_broken))
    state, recorder = ClusterState(run), RunRecorder(run.world)
    run.world.trace.watcher = recorder
    lost: list[int] = []
    checked: list[object] = []

    def watch(_: World) -> None:
        leader = state.leader
        current = [leader, leader is not None and leader.leads, state.acked]
        if current != checked:  # Only an election or an acknowledgement can reveal a loss, and reading the log is slow.
            checked[:] = current
            lost.extend(state.lost)
        if lost:
            raise Violation(phrase("violations.data-loss", name=PARTITION, leader=leader, offset=lost[0]), invariant=DATA_LOSS)

    run.world.checks.append(watch)
    result = run.run()
    return tuple(lost), state.now, recorder.content(result, run.broken_rules)


def _parse(text: str, student: str | None) -> tuple[str, FaultPlan]:
    if len(text) > MAX_FILE_LENGTH:
        raise _InvalidPlan(phrase("plan.too-long", limit=MAX_FILE_LENGTH))
    faults: list[Fault] = []
    for number, line in enumerate(map(str.strip, text.split("\n")), start=1):
        if not line.startswith(STUDENT) and (words := line.partition("#")[0].strip()):
            faults.append(_fault(words, number))
    name = student_of(text)
    if name is None:
        raise _InvalidPlan(phrase("plan.no-student"))
    if student is not None and _normalized(student) != _normalized(name):
        raise _InvalidPlan(phrase("plan.other-student", named=repr(name), student=repr(student)))
    if len(faults) > MAX_FAULTS:
        raise _InvalidPlan(phrase("plan.too-many", limit=MAX_FAULTS, count=len(faults)))
    return name, FaultPlan.of(faults)


def _fault(line: str, number: int) -> Fault:
    try:
        fault = Fault.parse(line)
    except InvalidTarget:
        raise _InvalidPlan(phrase("plan.bad-node", line=number)) from None
    except InvalidFault:
        fault = None
    if fault is None or fault.kind not in KINDS:
        raise _InvalidPlan(phrase("plan.bad-fault", line=number, kinds=", ".join(KINDS)))
    if not set(fault.machines) <= set(NODES) or is_client(fault.node) or is_client(fault.peer):
        raise _InvalidPlan(phrase("plan.bad-node", line=number))
    if not 0 <= fault.at_ms < DURATION_MS or fault.duration_ms < 0:
        raise _InvalidPlan(phrase("plan.bad-time", line=number, limit=DURATION_MS))
    return fault


def _is_valid_name(name: str) -> bool:
    return 0 < len(name) <= MAX_NAME_LENGTH and name.isprintable()


def _normalized(name: str) -> str:
    return unicodedata.normalize("NFC", name.strip()).casefold()
