"""Runs `raftkafka chaos` on services that have a known bug, and on their corrected twins, and compares the findings with the expected ones.

`tests.jepsen_like.buggy_services.suite` and `tests.examples.suite` each describe their services with a `Suite`.
`tests.client_table.suite` uses only `run_config` and `in_parallel`.
"""

from __future__ import annotations

import functools
import itertools
import json
import os
import shlex
import shutil
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor, as_completed
from pathlib import Path
from typing import Any, Generic, Protocol, TypeVar

import attrs
import click

from jepsen_like.application.kinds import BACKLOG_TITLE

ROOT = Path(__file__).parents[3]
VARIANTS = ("bug", "twin")


class Service(Protocol):
    """A service, and the finding that its bug must cause. Without a `cause`, any cause counts."""

    @property
    def name(self) -> str: ...
    @property
    def finding(self) -> str: ...
    @property
    def cause(self) -> str | None: ...


S = TypeVar("S", bound=Service)
T = TypeVar("T")


class MissingToolchain(Exception):
    """A service cannot be built on this host. The message gives the reason."""


def require(*programs: str) -> None:
    for program in programs:
        if shutil.which(program) is None:
            raise MissingToolchain(f"{program} is not installed")


def is_outdated(product: Path, source: Path) -> bool:
    return not product.exists() or product.stat().st_mtime < source.stat().st_mtime


@attrs.frozen(kw_only=True)
class Run:
    """A finished chaos run. `errors` has the kind and cause of each error that it did not allow. `path` is its report, or else its log."""

    seed: int
    result: str
    errors: Sequence[tuple[str, str | None]]
    seconds: float
    path: Path
    warnings: Sequence[str] = ()
    experiments: Sequence[str] = ()
    """How often `--shrink` has reproduced each error."""

    def __str__(self) -> str:
        errors = ", ".join(dict.fromkeys(f"{kind} ({cause})" if cause else kind for kind, cause in self.errors)) or "no errors"
        return f"seed {self.seed}  {self.result:7}  {errors}  {self.seconds:.0f} s  {self.path}" + "".join(
            f"\n    {each}" for each in self.experiments
        )


def run_config(config: Path, *, name: str, seed: int, options: Sequence[str], environment: Mapping[str, str], output: Path) -> Run:
    """Runs `raftkafka chaos` with a `chaos.toml`. The report goes to a folder in `output` whose name begins with `name`."""
    # The folder is new, so that the report of an earlier run cannot be taken for this run's.
    output.mkdir(parents=True, exist_ok=True)
    folder = Path(tempfile.mkdtemp(prefix=f"{name}-{seed}-", dir=output.resolve()))
    command = [sys.executable, "-m", "raftkafka", "chaos", "--config", str(config), "--seed", str(seed), "--output", str(folder)]
    log = folder / "chaos.log"
    started_s = time.monotonic()
    with log.open("wb") as stream:
        subprocess.run([*command, *options], cwd=ROOT, env=environment, stdout=stream, stderr=stream)
    path = next(folder.glob("*/report.json"), None)
    report = json.loads(path.read_text()) if path else {"result": "no report", "findings": []}
    return Run(
        seed=seed,
        result=report["result"],
        errors=[(BACKLOG_TITLE if finding.get("backlog") else finding["kind"], finding.get("cause")) for finding in errors_of(report)],
        warnings=[finding["kind"] for finding in report["findings"] if finding["severity"] == "warning"],
        experiments=[
            f"{error['kind']}: reproduced in {plan['reproduced']} of {plan['tries']} tries with {plan['file'] or 'no fault'}"
            for error in errors_of(report)
            if (plan := error["short_plan"]) and plan["tries"]
        ],
        seconds=time.monotonic() - started_s,
        path=path.with_suffix(".txt") if path else log,
    )


def errors_of(report: Mapping[str, Any]) -> list[dict[str, Any]]:
    """Returns the findings of a `report.json` that fail the run."""
    return [finding for finding in report["findings"] if finding["severity"] == "error" and not finding["allowed"]]


def in_parallel(tasks: Iterable[Callable[[], T]], jobs: int) -> Iterator[T]:
    """Runs the tasks in threads, and yields each result when its task ends."""
    pool = ThreadPoolExecutor(jobs)
    try:
        for future in as_completed([pool.submit(task) for task in tasks]):
            yield future.result()
    finally:
        pool.shutdown(cancel_futures=True)  # After Ctrl-C, no further task starts.


@attrs.frozen(kw_only=True)
class Outcome(Run):
    """The run of a service with its bug, or of its twin."""

    service: Service
    variant: str

    @property
    def is_expected(self) -> bool:
        if self.variant == "twin":
            return self.result == "passed"
        wanted = self.service
        return self.result == "failed" and any(kind == wanted.finding and wanted.cause in (None, cause) for kind, cause in self.errors)

    def __str__(self) -> str:
        return f"{'ok' if self.is_expected else 'WRONG':7} {self.service.name:26} {self.variant:4} {super().__str__()}"


@attrs.frozen(kw_only=True)
class Suite(Generic[S]):
    """Services by their names. Each has a folder of that name in `folder`, with a `chaos.toml`."""

    folder: Path
    services: Mapping[str, S]
    build: Callable[[S], None]
    """Builds a service, unless its build is up to date. Raises `MissingToolchain`."""
    environment: Callable[[S, str], Mapping[str, str]]
    """Returns the environment in which the commands of a service's `chaos.toml` run one of the `VARIANTS`."""
    options: Sequence[str] = ()
    """Further options for every run."""

    def run_chaos(self, service: S, variant: str, seed: int, output: Path) -> Outcome:
        run = run_config(
            self.folder / service.name / "chaos.toml",
            name=f"{service.name}-{variant}",
            seed=seed,
            options=self.options,
            environment=self.environment(service, variant),
            output=output,
        )
        return Outcome(service=service, variant=variant, **attrs.asdict(run, recurse=False))

    def run_all(
        self, services: Sequence[S], *, variants: Sequence[str], seeds: Sequence[int], jobs: int, output: Path
    ) -> Iterator[Outcome]:
        """Runs the services, which must be built, and yields each outcome when its run ends."""
        runs = itertools.product(seeds, services, variants)
        return in_parallel([functools.partial(self.run_chaos, service, variant, seed, output) for seed, service, variant in runs], jobs)


def suite_command(suite: Suite[S]) -> click.Command:
    """Returns the command that builds and runs a suite's services."""

    @click.command(
        help="Run each service with and without its bug under the default faults, and compare the findings with the expected ones."
    )
    @click.option("--seeds", type=parse_seeds, default="1,2,3", show_default=True, metavar="N,N", help="The seeds of the runs.")
    @click.option("--jobs", type=click.IntRange(min=1), default=os.cpu_count() or 1, show_default=True, help="The number of parallel runs.")
    @click.option("--only", type=click.Choice(VARIANTS), help="Run only the bugs, or only the twins.")
    @click.option(
        "--output", type=click.Path(path_type=Path), default=f"reports/{suite.folder.name}", show_default=True, help="The reports' folder."
    )
    @click.option("--chaos-options", default="", metavar="TEXT", help="Further options for raftkafka chaos, such as --shrink.")
    @click.argument("names", nargs=-1, type=click.Choice(list(suite.services)), metavar="[NAME]...")
    def command(seeds: list[int], jobs: int, only: str | None, output: Path, chaos_options: str, names: tuple[str, ...]) -> None:
        built = []
        skipped = []
        for name in names or suite.services:
            try:
                suite.build(suite.services[name])
                built.append(suite.services[name])
            except MissingToolchain as error:
                skipped.append(name)
                print(f"skipped {name}: {error}", flush=True)
        outcomes = []
        chosen = attrs.evolve(suite, options=[*suite.options, *shlex.split(chaos_options)])
        for outcome in chosen.run_all(built, variants=[only] if only else VARIANTS, seeds=seeds, jobs=jobs, output=output):
            outcomes.append(outcome)
            print(outcome, flush=True)
        _print_summary(outcomes, skipped)
        is_all_expected = all(outcome.is_expected for outcome in outcomes)
        sys.exit(0 if is_all_expected and not skipped else 1)

    return command


def parse_seeds(text: str) -> list[int]:
    return [int(seed) for seed in text.split(",")]


def _print_summary(outcomes: Sequence[Outcome], skipped: Sequence[str]) -> None:
    print()
    for variant, title in zip(VARIANTS, ("Bugs reported with the expected finding", "Twins that passed"), strict=True):
        if expected := [outcome.is_expected for outcome in outcomes if outcome.variant == variant]:
            print(f"{title}: {sum(expected)} of {len(expected)} runs")
    for outcome in outcomes:
        if not outcome.is_expected:
            print(outcome)
    if skipped:
        print(f"Skipped, and therefore not passed: {', '.join(skipped)}")
