"""Fault plans: faults with their times, from a file in the simulator's format or at random from a seed.

    1000 ms +2000 kill leader           starts at 1 s and lasts 2 s

Invariant: the same seed, faults and duration give the same random plan.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from random import Random

import attrs

from raftkafka.cluster.faults.scenarios import SCENARIOS
from raftkafka.cluster.faults.vocabulary import KINDS, NETWORK_PARTITIONS, Fault, InvalidFault, parse_fault, suggestion

DEFAULT_FAULTS = "kill,pause,stop,rolling,partition,delay,kill-all"
NO_FAULTS = "none"
MAX_STEPS = 10_000

FIRST_AFTER_S = 5.0
QUIET_S = (2.0, 6.0)
QUIET_AT_THE_END_S = 3.0
KAFKA_FAILOVER_S = 9.0
"""The time after which Apache Kafka's controller fences a silent broker."""

_LINE = re.compile(r"([0-9]{1,10})\s+ms\s+\+([0-9]{1,10})\s+(\S.*)")
_SIMULATOR_KEYWORDS = ("format", "seed", "profile", "break", "overlook", "set")
"""The lines of a plan file that configure the simulator."""


@attrs.frozen(kw_only=True)
class Step:
    """A fault that starts `at_s` after the start of the plan and lasts `duration_s`. `seed` selects its target."""

    at_s: float
    duration_s: float
    fault: Fault
    seed: int = 0
    lane: int | None = None
    """The steps of one lane never overlap: a step that recovers late postpones the later ones. A step without a lane starts on time."""


def plan_length_s(steps: Sequence[Step]) -> float:
    """Returns the time at which the last fault is removed, if no step is postponed."""
    return max((step.at_s + step.duration_s for step in steps), default=0.0)


def parse_plan(text: str, *, seed: int = 0, lane: int | None = None) -> tuple[Step, ...]:
    """Parses one step per line, and ignores comments and the simulator's settings. Raises `InvalidFault` with the line number."""
    rng = Random(f"plan {seed}")
    steps: list[Step] = []
    for number, line in enumerate(text.split("\n"), start=1):
        words = line.partition("#")[0].strip()
        if words.startswith("format") and words.split() != ["format", "1"]:
            raise InvalidFault(f"line {number}: the plan was written by a newer version of raftkafka; this one reads only format 1.")
        if not words or words.split()[0] in _SIMULATOR_KEYWORDS:
            continue
        if len(steps) == MAX_STEPS:
            raise InvalidFault(f"a plan may have at most {MAX_STEPS} faults.")
        match = _LINE.fullmatch(words)
        try:
            if match is None:
                raise InvalidFault(f"{words[:200]!r} is not a valid fault; expected a line like '1200 ms +300 kill n2'.")
            fault = parse_fault(match[3])
        except InvalidFault as error:
            raise InvalidFault(f"line {number}: {error}") from None
        steps.append(Step(at_s=int(match[1]) / 1000, duration_s=int(match[2]) / 1000, fault=fault, seed=rng.randrange(1 << 32), lane=lane))
    if not steps:
        raise InvalidFault("the plan contains no fault.")
    return tuple(sorted(steps, key=lambda step: step.at_s))


def faults_named(text: str) -> tuple[Fault, ...]:
    """Parses a comma-separated list of faults. A scenario stands for its faults, and `NO_FAULTS` for none. Raises `InvalidFault`."""
    from_scenarios = _scenario_faults()
    entries = [entry.strip() for entry in text.split(",") if entry.strip()] or [""]
    if [entry.lower() for entry in entries] == [NO_FAULTS]:
        return ()
    return tuple(fault for entry in entries for fault in from_scenarios.get(entry) or [parse_fault(entry)])


def _scenario_faults() -> dict[str, list[Fault]]:
    return {name: list(dict.fromkeys(step.fault for step in parse_plan(scenario.plan))) for name, scenario in SCENARIOS.items()}


def random_plan(
    *, seed: int, faults: Sequence[Fault], time_s: float, interval_s: float | None = None, overlap: int = 1, failover_s: float = 0.0
) -> tuple[Step, ...]:
    """Returns the faults for a run of `time_s` seconds, in order of time. A very short run still gets one shortened fault.

    Up to `overlap` faults are active at once, each from an independent lane. In a lane, every fault occurs once before any is repeated.
    With `interval_s`, a fault begins in the middle of each interval and ends within it. `failover_s` is the time that the cluster needs to
    detect a failure; it is added to the faults that would otherwise end unnoticed.
    """
    steps: list[Step] = []
    end_s = time_s - min(QUIET_AT_THE_END_S, time_s / 4)
    for lane in range(overlap):
        rng = Random(f"nemesis {seed}{f' {lane}' if lane else ''}")
        bag: list[Fault] = []
        at_s = min(FIRST_AFTER_S, time_s / 4) if interval_s is None else min(interval_s, time_s) / 2
        at_s += rng.uniform(0, min(QUIET_S[0], time_s / 4)) if lane else 0.0
        while faults and at_s < end_s:
            if not bag:
                bag = rng.sample(list(faults), len(faults))
            fault = bag.pop()
            duration_s = min(rng.uniform(*KINDS[fault.kind].duration_s) + _detection_s(fault, failover_s), end_s - at_s)
            if interval_s is not None:
                duration_s = min(duration_s, interval_s / 2)
            steps.append(Step(at_s=round(at_s, 1), duration_s=round(duration_s, 1), fault=fault, seed=rng.randrange(1 << 32), lane=lane))
            at_s += duration_s + rng.uniform(*QUIET_S) if interval_s is None else interval_s
    return tuple(sorted(steps, key=lambda step: step.at_s))


def scenario_plan(name: str, *, seed: int = 0, failover_s: float = 0.0) -> tuple[Step, ...]:
    """Returns the steps of a named scenario, each of which waits for the recovery of the previous one. Raises `InvalidFault`."""
    if name not in SCENARIOS:
        raise InvalidFault(
            f"there is no scenario {name[:200]!r}. {suggestion(name[:200], SCENARIOS)}The scenarios are: {', '.join(SCENARIOS)}."
        )
    steps, added_s = [], 0.0
    for step in parse_plan(SCENARIOS[name].plan, seed=seed, lane=0):
        detection_s = _detection_s(step.fault, failover_s)
        steps.append(attrs.evolve(step, at_s=step.at_s + added_s, duration_s=step.duration_s + detection_s))
        added_s += detection_s
    return tuple(steps)


def _detection_s(fault: Fault, failover_s: float) -> float:
    is_failure = fault.kind in ("kill", "kill-with-lag", "pause", "wipe", "disk-full") or fault.kind in NETWORK_PARTITIONS
    return failover_s if is_failure else 0.0
