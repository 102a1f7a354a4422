"""Runs a chaos test of an application with one job, and prints what each tenth of its faults has cost.

    python -m tests.jepsen_like.run_cost --config chaos.toml --time 3000

The arguments are those of `raftkafka chaos`. A *gap* lasts from the end of a trial's last fault to the first fault of the next trial, so it
includes the service's recovery. In a run without trials, each fault counts as one. The CPU time and the memory are those of the run's own
process, without the brokers and the service. Trials differ in length, so the share of a core is the steadier measure.
"""

from __future__ import annotations

import resource
import runpy
import statistics
import sys
import threading
import time
from bisect import bisect_right
from collections.abc import Iterator, Sequence
from itertools import pairwise
from typing import NamedTuple
from unittest import mock

import psutil

from jepsen_like.application.live import watch
from jepsen_like.application.observations import grouped

PARTS = 10
SAMPLE_INTERVAL_S = 0.5


class Sample(NamedTuple):
    at_s: float
    cpu_s: float
    memory_mb: float


def take_sample() -> Sample:
    return Sample(time.time(), time.process_time(), psutil.Process().memory_info().rss / 1e6)


def gaps_of(course: watch.Course) -> dict[float, float]:
    """Returns the gap before each trial but the first, by the time of the trial's first fault."""
    starts_s = course.trial_began_s or [fault.at_s for fault in course.faults]
    trials = grouped(course.faults, lambda fault: bisect_right(starts_s, fault.at_s)).values()
    return {after[0].at_s: after[0].at_s - max(fault.until_s for fault in before) for before, after in pairwise(trials)}


def table_of(course: watch.Course, samples: Sequence[Sample]) -> Iterator[str]:
    during = [sample for sample in samples if course.faults[0].at_s <= sample.at_s <= course.faults[-1].until_s]
    if len(during) <= PARTS:
        yield "The faults were too short to be measured."
        return
    all_gaps_s = gaps_of(course)
    yield "tenth  trials  median gap  longest gap  CPU per trial  share of a core  memory"
    borders = [during[(len(during) - 1) * part // PARTS] for part in range(PARTS + 1)]
    for number, (first, last) in enumerate(pairwise(borders), 1):
        gaps_s = [gap_s for at_s, gap_s in all_gaps_s.items() if first.at_s <= at_s < last.at_s]
        cpu_s = last.cpu_s - first.cpu_s
        per_trial = f"{statistics.median(gaps_s):9.1f} s {max(gaps_s):10.1f} s {cpu_s / len(gaps_s):12.2f} s" if gaps_s else ""
        yield f"{number:5} {len(gaps_s):7} {per_trial:39} {cpu_s / (last.at_s - first.at_s):16.1%} {last.memory_mb:4.0f} MB"
    end = samples[-1]
    children = resource.getrusage(resource.RUSAGE_CHILDREN)
    yield f"After the last fault: {end.at_s - during[-1].at_s:.0f} s, with {end.cpu_s - during[-1].cpu_s:.0f} s of CPU time."
    yield f"Whole run: {end.at_s - samples[0].at_s:.0f} s, and at most {max(sample.memory_mb for sample in samples):.0f} MB."
    yield f"CPU time: {end.cpu_s:.0f} s in the run, and {children.ru_utime + children.ru_stime:.0f} s in its child processes."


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
