"""`raftkafka sim-search`: runs seeds of the general search for a given CPU time, and reports failures and the pairs that never met."""

from __future__ import annotations

import itertools
import sys
import textwrap
import time
from collections import Counter
from collections.abc import Sequence
from pathlib import Path

import attrs

from raftkafka.base.atomic_files import write_atomically
from raftkafka.base.rules import Rule
from raftkafka.cli.sim_input import RunInput, profile_of
from raftkafka.cli.sim_jobs import Job, Report, Workers
from raftkafka.cli.sim_many import QUIET_INTERVAL_S
from raftkafka.simulation.profiles import SEARCH
from raftkafka.simulation.search.exclusions import describe_exclusions
from raftkafka.simulation.search.pairs import Meetings, PairCoverage, coverage_of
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


@attrs.define
class _Totals:
    seeds: int = 0
    failed: int = 0
    cpu_s: float = 0.0
    meetings: Meetings = attrs.field(factory=Meetings)

    def add(self, report: Report) -> None:
        self.seeds += 1
        self.cpu_s += report.cpu_s
        if report.failure is None:
            self.meetings |= report.meetings.with_ingredients(draw_swarm(report.job.seed).ingredients)
        else:
            self.failed += 1

    def __str__(self) -> str:
        return f"{self.seeds} {'seed' if self.seeds == 1 else 'seeds'} in {self.cpu_s / 60:.1f} CPU minutes, {self.failed} failed"


def search(options: SearchOptions) -> int:
    """Runs the search. Returns 0 if it spent its time and every seed passed, else 1."""
    print(f"starting at seed {options.first_seed}", flush=True)
    totals = _Totals()
    was_interrupted = False
    try:
        _run_seeds(options, totals)
    except KeyboardInterrupt:
        print("\ninterrupted", file=sys.stderr)
        was_interrupted = True
    coverage = coverage_of(totals.meetings)
    if options.pairs_file is not None:
        write_atomically(options.pairs_file, _missing_pairs_text(coverage))
    if options.keep_going or not totals.failed:
        _print_coverage(coverage)
        print(f"{options.pairs_file or '--pairs FILE (make: PAIRS=FILE)'} lists every pair that never met.")
    print(totals)
    return 1 if totals.failed or was_interrupted else 0


def print_exclusions() -> None:
    """Prints each combination that the search avoids, and its reason."""
    for combination, reason in describe_exclusions():
        print(textwrap.fill(combination, WIDTH, break_on_hyphens=False))
        print(textwrap.fill(reason, WIDTH, initial_indent="    ", subsequent_indent="    ", break_on_hyphens=False))


def _run_seeds(options: SearchOptions, totals: _Totals) -> None:
    profile = profile_of(SEARCH)
    jobs = (Job(seed=seed, profile=profile, broken_rules=options.broken_rules) for seed in itertools.count(options.first_seed))
    last_progress_s = time.monotonic()
    with Workers(options.processes) as workers:
        for report in workers.reports(jobs):
            totals.add(report)
            if report.failure is not None:
                _print_failure(report)
                if not options.keep_going:
                    return
            if totals.cpu_s >= options.cpu_minutes * 60:
                return
            if time.monotonic() - last_progress_s >= QUIET_INTERVAL_S:
                last_progress_s = time.monotonic()
                print(totals, file=sys.stderr, flush=True)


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
