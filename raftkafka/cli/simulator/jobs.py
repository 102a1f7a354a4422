"""Runs simulations in worker processes, one per core. Jobs and reports are immutable values.

Invariant: apart from `cpu_s`, a report depends only on its job, not on the process that ran it or on when it finished.
"""

from __future__ import annotations

import gc
import multiprocessing
import os
import threading
import time
import traceback
from collections import Counter, deque
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from concurrent.futures import Future, ProcessPoolExecutor
from itertools import islice
from typing import TypeVar

import attrs

from raftkafka.base.rules import Rule
from raftkafka.operating_system import is_linux
from raftkafka.simulation.faults import FaultPlan
from raftkafka.simulation.garbage import THRESHOLDS
from raftkafka.simulation.profiles import Profile
from raftkafka.simulation.run import run_seed
from raftkafka.simulation.search.pairs import Meetings
from raftkafka.simulation.search.searches import SEARCHES
from raftkafka.simulation.shrink import Case, Failure, failure_of, first_failure
from raftkafka.simulation.world import Violation

AnyJob = TypeVar("AnyJob")
AnyReport = TypeVar("AnyReport")


@attrs.frozen(kw_only=True)
class Job:
    """The input of one simulation in a worker process."""

    seed: int
    profile: Profile
    broken_rules: tuple[Rule, ...] = ()
    plan: FaultPlan | None = None


@attrs.frozen(kw_only=True)
class Report:
    """The result of a job. `failure` is None if the run passed. `faults` counts the injected faults by kind."""

    job: Job
    failure: Failure | None
    virtual_ms: int = 0
    events: int = 0
    acknowledged: int = 0
    faults: Mapping[str, int] = attrs.field(factory=dict)
    meetings: Meetings = attrs.field(factory=Meetings)
    cpu_s: float = attrs.field(default=0.0, eq=False)


def run_job(job: Job) -> Report:
    """Runs a job in the current process."""
    began_s = time.process_time()
    try:
        result = run_seed(job.seed, profile=job.profile, plan=job.plan, broken_rules=job.broken_rules)
    except Exception as error:  # An exception is reported with its seed, like an invariant violation.
        details = f"{error}\n{traceback.format_exc()}"
        failure = Failure(invariant=f"no exception: {type(error).__name__}", text=details)
        return Report(job=job, failure=failure, cpu_s=time.process_time() - began_s)
    return Report(
        job=job,
        failure=first_failure(result),
        virtual_ms=result.virtual_ms,
        events=result.events,
        acknowledged=result.acknowledged,
        faults=Counter(fault.kind for fault in result.plan.faults),
        meetings=result.meetings,
        cpu_s=time.process_time() - began_s,
    )


@attrs.frozen(kw_only=True)
class SearchJob:
    """Consecutive seeds of one of the searches in `SEARCHES`."""

    search: str
    seeds: range
    broken_rules: tuple[Rule, ...] = ()


@attrs.frozen(kw_only=True)
class SearchReport:
    """The result of a `SearchJob`, with the failure of each seed that failed."""

    job: SearchJob
    failures: Mapping[int, Failure]
    cpu_s: float = attrs.field(default=0.0, eq=False)


def run_search_job(job: SearchJob) -> SearchReport:
    """Runs a job of a search in the current process."""
    began_s = time.process_time()
    failures = {}
    for seed in job.seeds:
        try:
            SEARCHES[job.search].run(seed, frozenset(job.broken_rules))
        except Violation as violation:
            lines = (violation.text, violation.before, violation.after, *getattr(violation, "__notes__", ()))
            failures[seed] = Failure(invariant=violation.invariant, text="\n".join(filter(None, lines)))
        except Exception as error:
            failures[seed] = Failure(invariant=f"no exception: {type(error).__name__}", text=f"{error}\n{traceback.format_exc()}")
    return SearchReport(job=job, failures=failures, cpu_s=time.process_time() - began_s)


def reduce_gc_frequency() -> None:
    """Makes garbage collections rare. A simulation allocates many objects but few cycles, and imported objects never become garbage."""
    gc.freeze()
    gc.set_threshold(*THRESHOLDS)


def _prepare_worker() -> None:
    reduce_gc_frequency()
    threading.Thread(target=_exit_with_parent, daemon=True).start()


def _exit_with_parent() -> None:
    """Ends this worker when its parent has exited. After a signal, the parent may not have shut the pool down."""
    parent = multiprocessing.parent_process()
    assert parent is not None
    parent.join()
    os._exit(1)


class Workers:
    """A pool of processes that run jobs. Leaving the context manager shuts them down."""

    def __init__(self, count: int) -> None:
        self.count = count
        context = multiprocessing.get_context("fork" if is_linux() else "spawn")
        self._pool = ProcessPoolExecutor(count, mp_context=context, initializer=_prepare_worker)

    def __enter__(self) -> Workers:
        return self

    def __exit__(self, *_: object) -> None:
        self._pool.shutdown(wait=True, cancel_futures=True)

    def reports(self, jobs: Iterable[Job]) -> Iterator[Report]:
        """Yields the reports of simulations in job order."""
        return self.map(run_job, jobs)

    def map(self, run: Callable[[AnyJob], AnyReport], jobs: Iterable[AnyJob]) -> Iterator[AnyReport]:
        """Yields the result of `run` for each job, in order. It submits only enough jobs to keep all processes busy."""
        in_flight: deque[Future[AnyReport]] = deque()
        remaining = iter(jobs)
        while True:
            in_flight.extend(self._pool.submit(run, job) for job in islice(remaining, 2 * self.count - len(in_flight)))
            if not in_flight:
                return
            yield in_flight.popleft().result()

    def failures(self, seed: int, cases: Sequence[Case], broken_rules: tuple[Rule, ...]) -> Sequence[Failure | None]:
        """Runs several cases of one seed in parallel, and returns the failure of each, or None if it passed."""
        return [each.result() for each in [self._pool.submit(_failure, seed, case, broken_rules) for case in cases]]


def _failure(seed: int, case: Case, broken_rules: tuple[Rule, ...]) -> Failure | None:
    return failure_of(seed, case, broken_rules, run=run_seed)
