"""`raftkafka sim-many`: runs many seeds on all cores, and prints progress, failures and a summary."""

from __future__ import annotations

import sys
import time
from collections import Counter
from collections.abc import Iterator, Sequence

import attrs

from raftkafka.base.rules import Rule
from raftkafka.cli.simulator.arguments import RunInput, repeat_command
from raftkafka.cli.simulator.jobs import Job, Report, Workers
from raftkafka.cli.simulator.one_run import simulate
from raftkafka.simulation.profiles import Profile

QUIET_INTERVAL_S = 10.0
"""The interval between progress lines when stderr is not a terminal."""


@attrs.frozen(kw_only=True)
class SeedBatch:
    """A batch of `count` seeds that starts at `first_seed`. The seeds rotate through `profiles`, which are pairs of name and profile."""

    first_seed: int
    count: int
    profiles: Sequence[tuple[str, Profile]]
    broken_rules: tuple[Rule, ...] = ()
    keep_going: bool = False
    processes: int = 1

    def jobs(self) -> Iterator[Job]:
        """Yields the jobs in seed order."""
        for seed in range(self.first_seed, self.first_seed + self.count):
            yield Job(seed=seed, profile=self.profile_of(seed)[1], broken_rules=self.broken_rules)

    def profile_of(self, seed: int) -> tuple[str, Profile]:
        """Returns the profile of a seed. It does not depend on `first_seed`."""
        return self.profiles[seed % len(self.profiles)]


def run_many(batch: SeedBatch) -> int:
    """Returns 0 if every seed passed, else 1. It reports the lowest failing seed, or all of them with `keep_going`."""
    stats = BatchStats(batch.count)
    failed: list[Report] = []
    with Workers(batch.processes) as workers:
        reports = workers.reports(batch.jobs())
        try:
            for report in reports:
                stats.add(batch.profile_of(report.job.seed)[0], report)
                if report.failure is not None:
                    failed.append(report)
                    if not batch.keep_going:
                        break
                    stats.end()
                    print(f"seed {report.job.seed} failed: {report.failure.invariant}", file=sys.stderr, flush=True)
        except KeyboardInterrupt:
            print("\ninterrupted", file=sys.stderr)
    stats.end()
    for report in failed:
        _print_failure(batch, report, briefly=len(failed) > 1)
    print(stats.summary(with_table=len(batch.profiles) > 1))
    return 1 if failed or stats.seeds < batch.count else 0


def _print_failure(batch: SeedBatch, report: Report, *, briefly: bool) -> None:
    name, profile = batch.profile_of(report.job.seed)
    assert report.failure is not None
    if briefly:
        command = repeat_command(report.job.seed, name, tuple(rule.value for rule in batch.broken_rules))
        first_line = (report.failure.text.splitlines() or [""])[0]
        print(f"seed {report.job.seed}, profile {name}: {report.failure.invariant}: {first_line}\n    {command}")
    else:
        simulate(RunInput(seed=report.job.seed, profile_name=name, profile=profile, broken_rules=batch.broken_rules))


class BatchStats:
    """The statistics of the runs so far, and the progress line that shows them."""

    def __init__(self, count: int) -> None:
        self.seeds = 0
        self._count = count
        self._began = time.monotonic()
        self._last_printed = self._began
        self._faults: Counter[str] = Counter()
        self._seeds_of: Counter[str] = Counter()
        self._failed_of: Counter[str] = Counter()
        self._virtual_ms_of: Counter[str] = Counter()
        self._faults_of: Counter[str] = Counter()
        self._acknowledged_of: Counter[str] = Counter()

    def add(self, profile: str, report: Report) -> None:
        """Counts a finished run and updates the progress line."""
        self.seeds += 1
        self._faults.update(report.faults)
        self._seeds_of[profile] += 1
        self._failed_of[profile] += report.failure is not None
        self._virtual_ms_of[profile] += report.virtual_ms
        self._faults_of[profile] += sum(report.faults.values())
        self._acknowledged_of[profile] += report.acknowledged
        now = time.monotonic()
        if sys.stderr.isatty():
            print(f"\r\x1b[K{self._line()}", end="", file=sys.stderr, flush=True)
        elif now - self._last_printed >= QUIET_INTERVAL_S:
            self._last_printed = now
            print(self._line(), file=sys.stderr, flush=True)

    def end(self) -> None:
        """Clears the progress line."""
        if sys.stderr.isatty():
            print("\r\x1b[K", end="", file=sys.stderr, flush=True)

    def summary(self, *, with_table: bool) -> str:
        """Returns the summary: the number of seeds, the elapsed time, the failures and the injected faults."""
        failed = self._failed_of.total()
        verdict = "all passed" if not failed and self.seeds == self._count else f"{failed} failed"
        kinds = ", ".join(f"{count} {kind}" for kind, count in sorted(self._faults.items()))
        lines = [f"{self._line()}: {verdict}", f"faults: {kinds or 'none'}"]
        if with_table:
            lines.append(f"{'profile':<26} {'seeds':>6} {'failed':>6} {'virtual s':>10} {'faults':>8} {'acknowledged':>12}")
            for name, seeds in sorted(self._seeds_of.items()):
                lines.append(
                    f"{name:<26} {seeds:>6} {self._failed_of[name]:>6} {self._virtual_ms_of[name] / 1000:>10.0f}"
                    f" {self._faults_of[name]:>8} {self._acknowledged_of[name]:>12}"
                )
        return "\n".join(lines)

    def _line(self) -> str:
        seconds = max(time.monotonic() - self._began, 0.001)
        per_second, virtual_per_second = self.seeds / seconds, self._virtual_ms_of.total() / 1000 / seconds
        left = f", {(self._count - self.seeds) / per_second:.0f} s left" if 0 < self.seeds < self._count else ""
        return (
            f"{self.seeds}/{self._count} seeds in {seconds:.0f} s, {per_second:.1f} seeds/s, {virtual_per_second:.0f} virtual s/s, "
            f"{self._faults.total()} faults, {self._acknowledged_of.total()} batches acknowledged{left}"
        )
