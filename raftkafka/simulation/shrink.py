"""Shrinks a failing run. It removes faults, then makes them shorter, earlier and smaller, and then reduces the cluster and the workload.

    faults: delta debugging ── durations ── times ── amounts ── settings of the profile ──┐
       ▲                                                                                  │ until nothing gets smaller
       └──────────────────────────────────────────────────────────────────────────────────┘

Invariants
- The result violates the same invariant with the same seed as the original run.
- The result depends only on the seed, the profile, the plan and the budget, not on the degree of parallelism. Candidates are ordered, and
  the first failing one is chosen.

Source: Zeller and Hildebrandt, "Simplifying and Isolating Failure-Inducing Input" (2002): `ddmin`.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from itertools import islice
from typing import Protocol

import attrs

from raftkafka.base.rules import Rule
from raftkafka.simulation.faults import Fault, FaultPlan
from raftkafka.simulation.profiles import Profile
from raftkafka.simulation.run import Result, run_seed
from raftkafka.simulation.settings_paths import setting, with_settings

SMALLEST_SETTINGS = {
    "workload.share_start_ms": 0,
    "duration_ms": 500,
    "workload.admin_interval_ms": 0,
    "workload.group_members": 0,
    "workload.consumers": 0,
    "workload.topics": 1,
    "workload.partitions": 1,
    "workload.producers": 1,
    "workload.replication_factor": 1,
    "node_count": 1,
    "workload.max_in_flight": 1,
    "workload.max_records_per_batch": 1,
    "workload.batches_per_second": 1,
}
"""The profile settings that shrinking may lower, in order, and their minimum values. Missing settings are skipped."""

ROUND_MS = (1_000, 100, 10)
SHARES = (0, 1 / 8, 1 / 4, 1 / 2, 3 / 4, 7 / 8)
"""The values to try, as fractions of the distance from the minimum to the current value. Finer steps are not worth the extra runs."""


@attrs.frozen
class Case:
    """A profile and a fault plan, which are the two things that shrinking reduces."""

    profile: Profile
    plan: FaultPlan


@attrs.frozen(kw_only=True)
class Failure:
    """The first violation of a run. `before` and `after` are the conflicting states, if the invariant reports them."""

    invariant: str
    text: str
    before: str = ""
    after: str = ""


@attrs.frozen(kw_only=True)
class Budget:
    """The limit on the number of runs in a search."""

    max_tries: int = 400


@attrs.frozen(kw_only=True)
class Shrunk:
    """The smallest failing case found. `tries` is the number of runs that a sequential search would need."""

    plan: FaultPlan
    profile: Profile
    violation: Failure
    tries: int


class NothingFails(Exception):
    """The run to shrink has no violation."""


class RunSeed(Protocol):
    """The signature of `run.run_seed`, so that tests can replace it."""

    def __call__(self, seed: int, *, profile: Profile, plan: FaultPlan, broken_rules: tuple[Rule, ...]) -> Result: ...


class Evaluate(Protocol):
    """Runs up to `width` cases in parallel, and returns the failure of each, if any."""

    @property
    def width(self) -> int: ...

    def __call__(self, cases: Sequence[Case]) -> Sequence[Failure | None]: ...


Progress = Callable[[int, Case], None]
"""Called with the number of tries and the new case whenever a smaller failing case is found."""


def shrink(
    seed: int,
    profile: Profile,
    plan: FaultPlan,
    broken_rules: tuple[Rule, ...] = (),
    *,
    run: RunSeed = run_seed,
    budget: Budget | None = None,
    evaluate: Evaluate | None = None,
    progress: Progress = lambda tries, case: None,
) -> Shrunk:
    """Returns the smallest case, within the budget, that violates the same invariant as this one. Raises `NothingFails`.

    By default the cases run sequentially in this process; `evaluate` overrides that.
    """
    search = _Search(
        evaluate=evaluate or SequentialEvaluator(seed, broken_rules, run=run),
        max_tries=(budget or Budget()).max_tries,
        progress=progress,
        case=Case(_with_numbers_chosen(profile, seed), plan),
    )
    search.run()
    return Shrunk(plan=search.case.plan, profile=search.case.profile, violation=search.failure, tries=search.tries)


def _with_numbers_chosen(profile: Profile, seed: int) -> Profile:
    """Returns the profile with the seed's integer choices fixed as settings, so that they can be lowered."""
    drawn = profile.drawn(seed)
    numbers = {path: value for path in profile.choices if type(value := setting(drawn, path)) is int}
    return with_settings(profile, numbers)


def failure_of(seed: int, case: Case, broken_rules: tuple[Rule, ...], *, run: RunSeed = run_seed) -> Failure | None:
    """Runs a case and returns its first violation, if any."""
    try:
        result = run(seed, profile=case.profile, plan=case.plan, broken_rules=broken_rules)
    except Exception as error:  # Bugs in the workload or the simulator can be shrunk too.
        return Failure(invariant=f"no exception: {type(error).__name__}", text=str(error))
    return first_failure(result)


def first_failure(result: Result) -> Failure | None:
    """Returns the first violation of a run, if any."""
    for violation in result.violations:
        return Failure(invariant=violation.invariant, text=violation.text, before=violation.before, after=violation.after)
    return None


class SequentialEvaluator:
    """Evaluates cases sequentially in this process."""

    width = 1

    def __init__(self, seed: int, broken_rules: tuple[Rule, ...], *, run: RunSeed = run_seed) -> None:
        self._seed = seed
        self._broken_rules = broken_rules
        self._run = run

    def __call__(self, cases: Sequence[Case]) -> Sequence[Failure | None]:
        return [failure_of(self._seed, case, self._broken_rules, run=self._run) for case in cases]


class _Search:
    """The state of a search, including the smallest failing case so far."""

    def __init__(self, *, evaluate: Evaluate, max_tries: int, progress: Progress, case: Case) -> None:
        self.case = case
        self.tries = 0
        self._evaluate = evaluate
        self._max_tries = max_tries
        self._progress = progress
        self._known_good: dict[str, None] = {}
        (failure,) = evaluate([case])
        self.tries += 1
        if failure is None:
            raise NothingFails("this run violates no invariant")
        self.failure = failure

    def run(self) -> None:
        """Repeats all shrinking steps until none makes progress."""
        self._try_first(shorter_runs(self.case))
        before: Case | None = None
        while before != self.case and self.tries < self._max_tries:
            before = self.case
            self._remove_faults()
            for step in (shorter_fault, earlier_fault, smaller_amount, rounder_times):
                for index in range(len(self.case.plan.faults)):
                    while index < len(self.case.plan.faults) and self._try_first(step(self.case, index)):
                        pass
            for path in SMALLEST_SETTINGS:
                while self._try_first(smaller_setting(self.case, path)):
                    pass

    def _remove_faults(self) -> None:
        """Applies `ddmin` to the plan's faults, after first trying an empty plan."""
        if self._try_first(iter([attrs.evolve(self.case, plan=FaultPlan())])):
            return
        parts = 2
        while len(faults := self.case.plan.faults) > 1:
            parts = min(parts, len(faults))
            chunks = [faults[len(faults) * index // parts : len(faults) * (index + 1) // parts] for index in range(parts)]
            if self._try_first(self._with_faults(iter(chunks))):
                parts = 2
            elif parts > 2 and self._try_first(self._with_faults(_complements(chunks))):
                parts = max(parts - 1, 2)
            elif parts == len(faults) or self.tries >= self._max_tries:
                return
            else:
                parts *= 2

    def _with_faults(self, choices: Iterable[tuple[Fault, ...]]) -> Iterator[Case]:
        return (attrs.evolve(self.case, plan=FaultPlan(faults)) for faults in choices)

    def _try_first(self, candidates: Iterator[Case]) -> bool:
        """Adopts the first candidate that violates the same invariant. Returns false if there is none or the budget is exhausted."""
        unknown = (each for each in candidates if str(each) not in self._known_good)
        while batch := list(islice(unknown, max(0, min(self._evaluate.width, self._max_tries - self.tries)))):
            for case, failure in zip(batch, self._evaluate(batch), strict=True):
                self.tries += 1
                if failure is not None and failure.invariant == self.failure.invariant:
                    self.case, self.failure = case, failure
                    self._progress(self.tries, case)
                    return True
                self._known_good[str(case)] = None
        return False


def _complements(chunks: list[tuple[Fault, ...]]) -> Iterator[tuple[Fault, ...]]:
    for left_out in range(len(chunks)):
        yield tuple(fault for index, chunk in enumerate(chunks) if index != left_out for fault in chunk)


# Shrinking steps. Each yields smaller cases, starting with the largest reduction.


def shorter_runs(case: Case) -> Iterator[Case]:
    """Yields cases with a shorter run, which makes every later try cheaper."""
    for duration_ms in _lower(case.profile.duration_ms, SMALLEST_SETTINGS["duration_ms"]):
        faults = tuple(fault for fault in case.plan.faults if fault.at_ms < duration_ms)
        yield Case(attrs.evolve(case.profile, duration_ms=duration_ms), FaultPlan(faults))


def shorter_fault(case: Case, index: int) -> Iterator[Case]:
    """Yields cases in which one fault ends earlier."""
    fault = case.plan.faults[index]
    for duration_ms in _lower(fault.duration_ms, 0):
        yield _with_fault(case, index, attrs.evolve(fault, duration_ms=duration_ms))


def earlier_fault(case: Case, index: int) -> Iterator[Case]:
    """Yields cases in which one fault, and all later faults, start earlier."""
    faults = case.plan.faults
    previous_ms = faults[index - 1].at_ms if index else 0
    gap_ms = faults[index].at_ms - previous_ms
    for smaller_gap_ms in _lower(gap_ms, 0):
        sooner_ms = gap_ms - smaller_gap_ms
        moved = tuple(attrs.evolve(each, at_ms=each.at_ms - sooner_ms) for each in faults[index:])
        yield attrs.evolve(case, plan=FaultPlan(faults[:index] + moved))


def smaller_amount(case: Case, index: int) -> Iterator[Case]:
    """Yields cases in which one fault has a smaller amount."""
    fault = case.plan.faults[index]
    sign = -1 if fault.amount < 0 else 1
    for amount in _lower(abs(fault.amount), 1):
        yield _with_fault(case, index, attrs.evolve(fault, amount=sign * amount))


def rounder_times(case: Case, index: int) -> Iterator[Case]:
    """Yields cases in which one fault's times are rounded, for readability."""
    fault = case.plan.faults[index]
    for unit in ROUND_MS:
        at_ms, duration_ms = _round_down(fault.at_ms, unit), _round_down(fault.duration_ms, unit)
        for changed in ((at_ms, duration_ms), (at_ms, fault.duration_ms), (fault.at_ms, duration_ms)):
            if changed != (fault.at_ms, fault.duration_ms):
                yield _with_fault(case, index, attrs.evolve(fault, at_ms=changed[0], duration_ms=changed[1]))


def smaller_setting(case: Case, path: str) -> Iterator[Case]:
    """Yields cases with a lower value for one setting, such as the cluster size or the number of clients."""
    value = setting(case.profile, path)
    if not isinstance(value, int):
        return
    rounder = [_round_down(value, unit) for unit in ROUND_MS if path.endswith("_ms") and value % unit and value > unit]
    for lower in [*_lower(value, SMALLEST_SETTINGS[path]), *rounder]:
        profile = with_settings(case.profile, {path: lower})
        yield Case(profile, _plan_that_fits(case.plan, profile))


def _plan_that_fits(plan: FaultPlan, profile: Profile) -> FaultPlan:
    """Drops the faults that start after the run ends, or that affect machines which no longer exist."""
    names = {f"n{node_id}" for node_id in range(1, profile.node_count + 1)}
    return FaultPlan(tuple(fault for fault in plan.faults if fault.at_ms < profile.duration_ms and names.issuperset(fault.machines)))


def _with_fault(case: Case, index: int, fault: Fault) -> Case:
    return attrs.evolve(case, plan=FaultPlan.of(case.plan.with_fault(index, fault).faults))


def _lower(value: int, smallest: int) -> Iterator[int]:
    """Yields some values in [smallest, value), in ascending order. Every step strictly decreases a value, so shrinking terminates."""
    span = value - smallest
    if span <= len(SHARES):
        yield from range(smallest, value)
    else:
        yield from (smallest + int(span * share) for share in SHARES)


def _round_down(value: int, unit: int) -> int:
    return value // unit * unit
