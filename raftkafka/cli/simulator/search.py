"""`raftkafka sim-search`: shares a given CPU time among the searches, and reports failures and the pairs that never met."""

from __future__ import annotations

import sys
import textwrap
import time
from collections import Counter
from collections.abc import Iterator, Sequence
from pathlib import Path

import attrs

from raftkafka.base.atomic_files import write_atomically
from raftkafka.base.rules import Rule
from raftkafka.cli.simulator.arguments import RunInput, profile_of
from raftkafka.cli.simulator.jobs import Job, Report, SearchJob, SearchReport, Workers, run_job, run_search_job
from raftkafka.cli.simulator.many import QUIET_INTERVAL_S
from raftkafka.simulation.profiles import SEARCH
from raftkafka.simulation.search.exclusions import describe_exclusions
from raftkafka.simulation.search.pairs import Meetings, PairCoverage, coverage_of
from raftkafka.simulation.search.searches import CLUSTER, CLUSTER_WEIGHT, SEARCHES
from raftkafka.simulation.search.swarm import draw_swarm

SHOWN_PAIRS = 4
"""A table with at most this many missing pairs lists them. A longer list is summarized by this many rows."""
WIDTH = 100


@attrs.frozen(kw_only=True)
class SearchOptions:
    """What to search, and for how long."""

    first_seed: int
    cpu_minutes: float
    broken_rules: tuple[Rule, ...] = ()
    keep_going: bool = False
    pairs_file: Path | None = None
    processes: int = 1
    only: tuple[str, ...] = ()
    """The names of the searches to run. If there are none, all searches run."""


@attrs.define(kw_only=True)
class _Progress:
    """The progress of one search. The jobs that are submitted and have not finished yet are in flight."""

    weight: int
    next_seed: int
    submitted_jobs: int = 0
    finished_jobs: int = 0
    seeds: int = 0
    cpu_s: float = 0.0

    @property
    def used_share(self) -> float:
        """The CPU time per unit of weight, with an estimate for the jobs in flight."""
        job_s = self.cpu_s / self.finished_jobs if self.finished_jobs else 1.0
        return self.submitted_jobs * job_s / self.weight


@attrs.define
class _Totals:
    searches: dict[str, _Progress]
    failed: int = 0
    meetings: Meetings = attrs.field(factory=Meetings)

    @property
    def cpu_s(self) -> float:
        return sum(progress.cpu_s for progress in self.searches.values())

    def add(self, report: Report | SearchReport) -> None:
        progress = self.searches[CLUSTER if isinstance(report, Report) else report.job.search]
        progress.finished_jobs += 1
        progress.cpu_s += report.cpu_s
        if isinstance(report, SearchReport):
            progress.seeds += len(report.job.seeds)
            self.failed += len(report.failures)
            return
        progress.seeds += 1
        if report.failure is None:
            self.meetings |= report.meetings.with_ingredients(draw_swarm(report.job.seed).ingredients)
        else:
            self.failed += 1

    def __str__(self) -> str:
        counts = {name: progress.seeds for name, progress in self.searches.items() if progress.seeds}
        seeds = sum(counts.values())
        parts = f" ({', '.join(f'{name} {count}' for name, count in counts.items())})" if len(counts) > 1 else ""
        return f"{seeds} {'seed' if seeds == 1 else 'seeds'} in {self.cpu_s / 60:.1f} CPU minutes, {self.failed} failed{parts}"


def search(options: SearchOptions) -> int:
    """Runs the search. Returns 0 if it spent its time and every seed passed, else 1."""
    print(f"starting at seed {options.first_seed}", flush=True)
    weights = search_weights()
    totals = _Totals({name: _Progress(weight=weights[name], next_seed=options.first_seed) for name in options.only or weights})
    was_interrupted = False
    try:
        _run_seeds(options, totals)
    except KeyboardInterrupt:
        print("\ninterrupted", file=sys.stderr)
        was_interrupted = True
    coverage = coverage_of(totals.meetings)
    if options.pairs_file is not None:
        write_atomically(options.pairs_file, _missing_pairs_text(coverage))
    if CLUSTER in totals.searches and (options.keep_going or not totals.failed):
        _print_coverage(coverage)
        print(f"{options.pairs_file or '--pairs FILE (make: PAIRS=FILE)'} lists every pair that never met.")
    print(totals)
    return 1 if totals.failed or was_interrupted else 0


def search_weights() -> dict[str, int]:
    """Returns the weight of each search by its name, starting with the search of whole clusters."""
    return {CLUSTER: CLUSTER_WEIGHT, **{name: each.weight for name, each in SEARCHES.items()}}


def print_exclusions() -> None:
    """Prints each combination that the search avoids, and its reason."""
    for combination, reason in describe_exclusions():
        print(textwrap.fill(combination, WIDTH, break_on_hyphens=False))
        print(textwrap.fill(reason, WIDTH, initial_indent="    ", subsequent_indent="    ", break_on_hyphens=False))


def _run_seeds(options: SearchOptions, totals: _Totals) -> None:
    last_progress_s = time.monotonic()
    with Workers(options.processes) as workers:
        for report in workers.map(_run_job, _jobs(options, totals)):
            totals.add(report)
            if isinstance(report, SearchReport):
                _print_search_failures(report)
            elif report.failure is not None:
                _print_failure(report)
            if totals.failed and not options.keep_going:
                return
            if totals.cpu_s >= options.cpu_minutes * 60:
                return
            if time.monotonic() - last_progress_s >= QUIET_INTERVAL_S:
                last_progress_s = time.monotonic()
                print(totals, file=sys.stderr, flush=True)


def _jobs(options: SearchOptions, totals: _Totals) -> Iterator[Job | SearchJob]:
    """Yields jobs without end, each for the search that has used the least of its share of the CPU time."""
    profile = profile_of(SEARCH)
    while True:
        name, progress = min(totals.searches.items(), key=lambda each: each[1].used_share)
        seeds = range(progress.next_seed, progress.next_seed + (1 if name == CLUSTER else SEARCHES[name].seeds_per_job))
        progress.next_seed = seeds.stop
        progress.submitted_jobs += 1
        if name == CLUSTER:
            yield Job(seed=seeds.start, profile=profile, broken_rules=options.broken_rules)
        else:
            yield SearchJob(search=name, seeds=seeds, broken_rules=options.broken_rules)


def _run_job(job: Job | SearchJob) -> Report | SearchReport:
    return run_job(job) if isinstance(job, Job) else run_search_job(job)


def _print_search_failures(report: SearchReport) -> None:
    """Prints the first failure of a job in full, and one line for each further failure."""
    job = report.job
    rules = f" --break {','.join(rule.value for rule in job.broken_rules)}" if job.broken_rules else ""
    for number, (seed, failure) in enumerate(report.failures.items()):
        first_line, _, details = failure.text.partition("\n")
        print(f"seed {seed} of the search {job.search} failed: {failure.invariant}: {first_line}")
        if number == 0:
            if details:
                print(textwrap.indent(details.rstrip(), "    "))
            print(f"    Repeat it with: raftkafka sim-search --only {job.search} --seed {seed}{rules}", flush=True)


def _print_failure(report: Report) -> None:
    job, failure = report.job, report.failure
    assert failure is not None
    given = RunInput(seed=job.seed, profile_name=SEARCH, profile=job.profile, broken_rules=job.broken_rules)
    swarm = draw_swarm(job.seed)
    first_line = failure.text.partition("\n")[0]
    print(f"seed {job.seed} failed: {failure.invariant}: {first_line}")
    print(f"    faults: {', '.join(swarm.kinds)}")
    print(f"    workloads and conditions: {', '.join(swarm.ingredients) or 'only producers'}")
    print(f"    Repeat it with: {given.command()}")
    print(f"    Shrink it with: {given.command(target='sim-shrink')}", flush=True)


def _print_coverage(coverage: Sequence[PairCoverage]) -> None:
    print("Pairs that met in a run that passed:")
    for table in coverage:
        print(f"  {table.title}: {table.possible - len(table.missing)} of {table.possible}")
        if len(table.missing) > SHOWN_PAIRS:
            counts = Counter(name for pair in table.missing for name in dict.fromkeys(pair))
            rows = ", ".join(f"{name} ({count})" for name, count in counts.most_common(SHOWN_PAIRS))
            print(f"    most pairs are missing for: {rows}")
        elif table.missing:
            print(f"    never met: {', '.join(' + '.join(pair) for pair in table.missing)}")


def _missing_pairs_text(coverage: Sequence[PairCoverage]) -> str:
    lines = []
    for table in coverage:
        lines.append(f"# {table.title}: {len(table.missing)} of {table.possible} pairs never met")
        lines += [" + ".join(pair) for pair in table.missing]
    return "\n".join(lines) + "\n"
