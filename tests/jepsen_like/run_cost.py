"""Runs a chaos test of an application with one job, and prints what each tenth of its faults has cost.

    python -m tests.jepsen_like.run_cost --config chaos.toml --time 3000

The arguments are those of `raftkafka chaos`. A *gap* lasts from the end of a trial's last fault to the first fault of the next trial, so it
includes the service's recovery. In a run without trials, each fault counts as one. The CPU time and the memory are those of the run's own
process, without the brokers and the service.

Each tenth has other trials, and their costs differ. To show growth, the last lines therefore compare each trial of the first third of the
run with its own repetitions in the last third.
"""

from __future__ import annotations

import resource
import runpy
import statistics
import sys
import threading
import time
from bisect import bisect_right
from collections.abc import Callable, Iterator, Sequence
from itertools import pairwise
from typing import NamedTuple
from unittest import mock

import psutil

from jepsen_like.application.live import watch
from jepsen_like.application.observations import grouped
from jepsen_like.application.selection import split_repetition

PARTS = 10
SAMPLE_INTERVAL_S = 0.5


class Sample(NamedTuple):
    at_s: float
    cpu_s: float
    memory_mb: float


class TrialCost(NamedTuple):
    """What a trial has cost from its first fault to the first fault of the next trial. `gap_s` is the gap at its end."""

    name: str
    at_s: float
    gap_s: float
    cpu_s: float


def take_sample() -> Sample:
    return Sample(time.time(), time.process_time(), psutil.Process().memory_info().rss / 1e6)


def cpu_time_at(samples: Sequence[Sample], at_s: float) -> float:
    """Returns the CPU time that the run had used by a time, interpolated between two samples."""
    index = bisect_right(samples, at_s, key=lambda sample: sample.at_s)
    before, after = samples[index - 1], samples[index]
    return before.cpu_s + (after.cpu_s - before.cpu_s) * (at_s - before.at_s) / (after.at_s - before.at_s)


def costs_of(course: watch.Course, samples: Sequence[Sample]) -> list[TrialCost]:
    """Returns the cost of each trial but the last."""
    starts_s = course.trial_began_s or [fault.at_s for fault in course.faults]
    trials = grouped(course.faults, lambda fault: bisect_right(starts_s, fault.at_s)).values()
    costs = []
    for faults, next_faults in pairwise(trials):
        first = faults[0]
        next_s = next_faults[0].at_s
        name, _ = split_repetition(first.trial or first.kind)
        gap_s = next_s - max(fault.until_s for fault in faults)
        cpu_s = cpu_time_at(samples, next_s) - cpu_time_at(samples, first.at_s)
        costs.append(TrialCost(name=name, at_s=first.at_s, gap_s=gap_s, cpu_s=cpu_s))
    return costs


def comparison_of(costs: Sequence[TrialCost], title: str, seconds_of: Callable[[TrialCost], float]) -> str:
    """Compares the trials that ran in both the first and the last third, each by the median of its repetitions there."""
    third = len(costs) // 3
    early = grouped(costs[:third], lambda cost: cost.name)
    late = grouped(costs[len(costs) - third :], lambda cost: cost.name)
    names = [name for name in early if name in late]
    if len(names) < 2:
        return f"{title}: too few trials were repeated for a comparison."
    early_s = [statistics.median(map(seconds_of, early[name])) for name in names]
    late_s = [statistics.median(map(seconds_of, late[name])) for name in names]
    lower, median, upper = statistics.quantiles([after - before for before, after in zip(early_s, late_s, strict=True)])
    return (
        f"{title} of the same {len(names)} trials: a mean of {statistics.mean(early_s):.2f} s in the first third, and "
        f"{statistics.mean(late_s):.2f} s in the last. The median change is {median:+.2f} s (quartiles {lower:+.2f} and {upper:+.2f})."
    )


def table_of(course: watch.Course, samples: Sequence[Sample]) -> Iterator[str]:
    during = [sample for sample in samples if course.faults[0].at_s <= sample.at_s <= course.faults[-1].until_s]
    if len(during) <= PARTS:
        yield "The faults were too short to be measured."
        return
    costs = costs_of(course, samples)
    yield "tenth  trials  median gap  longest gap  CPU per trial  share of a core  memory"
    borders = [during[(len(during) - 1) * part // PARTS] for part in range(PARTS + 1)]
    for number, (first, last) in enumerate(pairwise(borders), 1):
        gaps_s = [cost.gap_s for cost in costs if first.at_s <= cost.at_s < last.at_s]
        cpu_s = last.cpu_s - first.cpu_s
        per_trial = f"{statistics.median(gaps_s):9.1f} s {max(gaps_s):10.1f} s {cpu_s / len(gaps_s):12.2f} s" if gaps_s else ""
        yield f"{number:5} {len(gaps_s):7} {per_trial:39} {cpu_s / (last.at_s - first.at_s):16.1%} {last.memory_mb:4.0f} MB"
    end = samples[-1]
    children = resource.getrusage(resource.RUSAGE_CHILDREN)
    yield f"After the last fault: {end.at_s - during[-1].at_s:.0f} s, with {end.cpu_s - during[-1].cpu_s:.0f} s of CPU time."
    yield f"Whole run: {end.at_s - samples[0].at_s:.0f} s, and at most {max(sample.memory_mb for sample in samples):.0f} MB."
    yield f"CPU time: {end.cpu_s:.0f} s in the run, and {children.ru_utime + children.ru_stime:.0f} s in its child processes."
    yield comparison_of(costs, "CPU time", lambda cost: cost.cpu_s)
    yield comparison_of(costs, "Gap", lambda cost: cost.gap_s)


def main() -> None:
    course = watch.Course()
    samples: list[Sample] = []

    def keep_sampling() -> None:
        while True:
            samples.append(take_sample())
            time.sleep(SAMPLE_INTERVAL_S)

    threading.Thread(target=keep_sampling, daemon=True).start()
    sys.argv[1:1] = ["chaos"]
    try:
        with mock.patch.object(watch, "Course", return_value=course):
            runpy.run_module("raftkafka", run_name="__main__")
    finally:
        if course.faults:
            print("\n".join(table_of(course, [*samples, take_sample()])))


if __name__ == "__main__":
    main()
