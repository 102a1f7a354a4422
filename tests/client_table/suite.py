"""Runs a copy service with each client library under the default faults: versions with a public bug, their fixes, and current versions.

    python -m tests.client_table.suite [--seeds 1,2,3] [--jobs N] [--only buggy|fixed|current] [--output DIR] [NAME ...]

`cases.py` lists the bugs and the versions, and docs/internals/client-tests.md describes the method.
"""

from __future__ import annotations

import functools
import os
import shlex
import subprocess
import sys
from collections.abc import Mapping, Sequence
from pathlib import Path

import attrs
import click

from tests.client_table.builds import build, environment
from tests.client_table.cases import BUGS, FURTHER_BUGS, LIBRARIES, Bug, Client
from tests.client_table.on_kafka import confirm_report
from tests.client_table.reports import Report, write_label
from tests.jepsen_like.buggy_services.runner import MissingToolchain, Run, in_parallel, parse_seeds, run_config

ROLES = ("buggy", "fixed", "current")


@attrs.frozen
class Case:
    """A client, and why it runs. Its role is one of `ROLES`, or "other" for a version that only the command line names."""

    role: str
    client: Client
    bug: Bug | None = None

    def shows_bug(self, run: Run) -> bool:
        finding = self.bug.finding if self.bug else None
        return run.result == "failed" and finding in (None, *(kind for kind, _ in run.errors))

    def warns_of_bug(self, run: Run) -> bool:
        return self.bug is not None and self.bug.warning in run.warnings

    def __str__(self) -> str:
        return f"{self.bug.name} {self.role}" if self.bug else self.role


@attrs.frozen
class Outcome:
    """The run of a client. `is_confirmed` says whether its failure also occurred on Apache Kafka."""

    client: Client
    run: Run
    is_confirmed: bool = False


def select_cases(names: Sequence[str], only: str | None = None, options: Sequence[str] = ()) -> list[Case]:
    """Returns the cases of these names, or all cases, with further chaos options. Raises `ValueError`."""
    cases = []
    for name in names or [*BUGS, *LIBRARIES]:
        if bug := BUGS.get(name) or FURTHER_BUGS.get(name):
            cases += [Case("buggy", bug.buggy, bug), Case("fixed", bug.fixed, bug)]
        else:
            client = Client.parse(name)
            cases.append(Case("current" if client.is_current else "other", client))
    return [
        attrs.evolve(case, client=attrs.evolve(case.client, options=(*case.client.options, *options)))
        for case in cases
        if only in (None, case.role)
    ]


def run_client(client: Client, seed: int, output: Path, *, confirms: bool) -> Outcome:
    """Runs a client, which must be built. If it `confirms`, it repeats a failure on Apache Kafka."""
    run = run_config(
        client.folder / "chaos.toml",
        name=f"{client.library}-{client.version}-{client.mode}",
        seed=seed,
        options=client.chaos_options,
        environment=environment(client),
        output=output,
    )
    folder = run.path.parent
    if (folder / "report.json").exists():
        write_label(folder, client, seed)
    if run.result != "failed" or not confirms:
        return Outcome(client, run)
    print(f"{client} failed with seed {seed}, and now runs on Apache Kafka. The report is {run.path}", flush=True)
    print(f"{client}: {confirm_report(Report.read(folder))}", flush=True)
    return Outcome(client, run, is_confirmed=bool(Report.read(folder).confirmed_errors))


def summarize(cases: Sequence[Case], outcomes: Sequence[Outcome], first_seed: int) -> tuple[list[str], list[str]]:
    """Returns the totals, and a line for each case whose outcome is not the expected one."""
    by_case = {case: [outcome for outcome in outcomes if outcome.client == case.client] for case in cases}
    totals = []
    if buggy := [case for case in by_case if case.role == "buggy"]:
        failed_seeds = [{outcome.run.seed for outcome in by_case[case] if case.shows_bug(outcome.run)} for case in buggy]
        totals.append(f"Bugs found with seed {first_seed}: {sum(first_seed in seeds for seeds in failed_seeds)} of {len(buggy)}")
        totals.append(f"Bugs found with any seed: {sum(bool(seeds) for seeds in failed_seeds)} of {len(buggy)}")
        if warned := [case for case in buggy if any(case.warns_of_bug(outcome.run) for outcome in by_case[case])]:
            totals.append(f"Bugs that a warning shows: {len(warned)}")
    for role in ("fixed", "current", "other"):
        if results := [{outcome.run.result for outcome in each} for case, each in by_case.items() if case.role == role]:
            totals.append(f"{role.capitalize()} versions that passed with every seed: {results.count({'passed'})} of {len(results)}")
    problems = [f"{case.client} ({case}): {problem}" for case, each in by_case.items() if (problem := _problem(case, each))]
    return totals, problems


def _problem(case: Case, outcomes: Sequence[Outcome]) -> str | None:
    if not outcomes:
        return "not built"
    if case.role == "buggy":
        return None if any(case.shows_bug(each.run) or case.warns_of_bug(each.run) for each in outcomes) else "the bug was not found"
    wrong = [outcome.run for outcome in outcomes if outcome.run.result != "passed" and not outcome.is_confirmed]
    if case.bug and case.bug.remaining_bug:
        wrong = [run for run in wrong if run.result != "failed" or (case.bug.finding is not None and case.shows_bug(run))]
    return ", ".join(f"{run.result} with seed {run.seed}" for run in wrong) or None


def _build_all(cases: Sequence[Case]) -> Mapping[Client, list[Case]]:
    """Returns the clients that could be built, each with its cases. Cases with the same client share their runs."""
    built: dict[Client, list[Case]] = {}
    for case in cases:
        try:
            build(case.client)
            built.setdefault(case.client, []).append(case)
        except (MissingToolchain, subprocess.CalledProcessError) as error:
            print(f"Skipped {case.client}: {error}", flush=True)
    return built


@click.command(
    help="Run copy services under the default faults. A NAME is a bug, or LIBRARY[@VERSION][:MODE]. By default, all bugs and all "
    "current versions run.",
    epilog=f"\b\nLibraries: {', '.join(LIBRARIES)}\nBugs:\n" + "\n".join(f"  {name}" for name in (*BUGS, *FURTHER_BUGS)),
)
@click.option("--seeds", type=parse_seeds, default="1,2,3", show_default=True, metavar="N,N", help="The seeds of the runs.")
@click.option("--jobs", type=click.IntRange(min=1), default=os.cpu_count() or 1, show_default=True, help="The number of parallel runs.")
@click.option("--only", type=click.Choice(ROLES), help="Run only the buggy, the fixed or the current versions.")
@click.option("--output", type=click.Path(path_type=Path), default="reports/client_table", show_default=True, help="The reports' folder.")
@click.option("--chaos-options", default="", metavar="TEXT", help="Further options for raftkafka chaos. The page ignores such runs.")
@click.option("--confirm/--no-confirm", default=True, show_default=True, help="Repeat the failure of a current version on Apache Kafka.")
@click.argument("names", nargs=-1, metavar="[NAME]...")
def command(seeds: list[int], jobs: int, only: str | None, output: Path, chaos_options: str, confirm: bool, names: tuple[str, ...]) -> None:
    try:
        cases = select_cases(names, only, shlex.split(chaos_options))
    except ValueError as error:
        raise click.UsageError(str(error)) from None
    if not cases:
        raise click.UsageError(f"None of the names has a {only} version. Omit --only.")
    built = _build_all(cases)
    tasks = [
        functools.partial(run_client, client, seed, output, confirms=confirm and client.is_current) for seed in seeds for client in built
    ]
    outcomes = []
    for outcome in in_parallel(tasks, jobs):
        outcomes.append(outcome)
        print(f"{outcome.client!s:30} {', '.join(map(str, built[outcome.client])):24} {outcome.run}", flush=True)
    totals, problems = summarize(cases, outcomes, seeds[0])
    print("", *totals, *problems, sep="\n")
    sys.exit(1 if problems else 0)


if __name__ == "__main__":
    command()
