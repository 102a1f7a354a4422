"""Checks that `raftkafka chaos` finds the bug of each application in this folder, and passes its corrected twin.

    python -m tests.applications.suite [--seeds 1,2,3] [--jobs N] [--only bug|twin] [--output DIR] [NAME ...]

Each folder has one source file, whose first comment names the bug, and a `chaos.toml`. The twin is the same program with FIXED=1 in its
environment. The programs are built into build/applications, and the commands find them through the variables of `environment()`.
"""

from __future__ import annotations

import itertools
import json
import os
import shutil
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor, as_completed
from pathlib import Path

import attrs
import click

from raftkafka.cluster.apache_kafka import KafkaUnavailable, kafka_home

HERE = Path(__file__).parent
ROOT = HERE.parents[1]
BUILD = ROOT / "build" / "applications"
VARIANTS = ("bug", "twin")


@attrs.frozen
class Application:
    """An application, and the finding that its bug must cause. Without a `cause`, any cause counts."""

    name: str
    library: str
    finding: str
    cause: str | None = None


APPLICATIONS = {
    each.name: each
    for each in (
        Application("auto-commit", "confluent-kafka", "input-lost", "committed-before-processing"),
        Application("missing-flush", "confluent-kafka", "input-lost", "committed-before-acknowledgement"),
        Application("abort-without-rewind", "confluent-kafka", "aborted-input-skipped"),
        Application("repeated-insert", "confluent-kafka", "input-repeated", "duplicate-input"),
        Application("no-idempotence", "confluent-kafka", "duplicated-by-retry"),
        Application("one-replica", "confluent-kafka", "too-few-replicas"),
        Application("commit-first", "kafka-python", "input-lost", "committed-before-processing"),
        Application("no-retries", "kafka-python", "rejected-records-dropped"),
        Application("poison-record", "aiokafka", "application-crashed"),
        Application("unawaited-sends", "kafkajs", "reordered-by-retry"),
        Application("keyless-retry", "kafkajs", "acknowledged-records-lost", "sequence-reused"),
        Application("commit-too-low", "kafkajs", "commit-too-low"),
        Application("read-uncommitted", "franz-go", "aborted-records-delivered"),
        Application("cancelled-commit", "franz-go", "failed-shutdown"),
        Application("acks-one", "sarama", "acknowledged-records-lost"),
        Application("parallel-workers", "sarama", "input-reordered"),
        Application("stops-at-error", "kafka-go", "stopped-working"),
        Application("zombie", "Java", "input-repeated", "zombie"),
        Application("commit-outside-transaction", "Java", "commit-outside-transaction"),
    )
}


class MissingToolchain(Exception):
    """An application cannot be built on this host. The message gives the reason."""


def build(application: Application) -> None:
    """Builds an application, unless its build is up to date. Raises `MissingToolchain`."""
    folder = HERE / application.name
    BUILD.mkdir(parents=True, exist_ok=True)
    if (folder / "main.go").exists():
        require("go")
        subprocess.run(["go", "build", "-buildvcs=false", "-o", BUILD / "bin" / application.name], cwd=folder, check=True)
    elif (folder / "app.js").exists():
        require("node", "npm")
        if is_outdated(BUILD / "node_modules" / ".package-lock.json", HERE / "package.json"):
            shutil.copy(HERE / "package.json", BUILD)
            subprocess.run(["npm", "install", "--no-audit", "--ignore-scripts", "--loglevel=error"], cwd=BUILD, check=True)
    elif source := next(folder.glob("*.java"), None):
        require("java", "javac")
        if is_outdated(BUILD / "classes" / f"{source.stem}.class", source):
            subprocess.run(["javac", "-proc:none", "-cp", java_class_path(), "-d", BUILD / "classes", source], check=True)
        else:
            java_class_path()  # The jars may have been deleted since the build.


def require(*programs: str) -> None:
    for program in programs:
        if shutil.which(program) is None:
            raise MissingToolchain(f"{program} is not installed")


def is_outdated(product: Path, source: Path) -> bool:
    return not product.exists() or product.stat().st_mtime < source.stat().st_mtime


def java_class_path() -> str:
    """Returns the compiled applications, Apache Kafka's jars, and the folder with its log4j2.properties."""
    try:
        home = kafka_home()
    except KafkaUnavailable as error:
        raise MissingToolchain(str(error)) from None
    return os.pathsep.join(map(str, (BUILD / "classes", home / "lib" / "*", home)))


def environment(application: Application, variant: str) -> dict[str, str]:
    """Returns the environment in which the commands of an application's `chaos.toml` work."""
    return {
        **os.environ,
        "FIXED": "1" if variant == "twin" else "0",
        "PATH": os.pathsep.join((str(BUILD / "bin"), str(Path(sys.executable).parent), os.environ["PATH"])),
        "NODE_PATH": str(BUILD / "node_modules"),
        **({"CLASSPATH": java_class_path()} if application.library == "Java" else {}),
    }


@attrs.frozen(kw_only=True)
class Outcome:
    """The outcome of one chaos run. `errors` has the kind and cause of each error that the run did not allow."""

    application: Application
    variant: str
    seed: int
    result: str
    errors: Sequence[tuple[str, str | None]]
    seconds: float
    path: Path

    @property
    def is_expected(self) -> bool:
        if self.variant == "twin":
            return self.result == "passed"
        wanted = self.application
        return self.result == "failed" and any(kind == wanted.finding and wanted.cause in (None, cause) for kind, cause in self.errors)

    def __str__(self) -> str:
        errors = ", ".join(dict.fromkeys(f"{kind} ({cause})" if cause else kind for kind, cause in self.errors)) or "no errors"
        run = f"{self.application.name:26} {self.variant:4} seed {self.seed}"
        return f"{'ok' if self.is_expected else 'WRONG':7} {run}  {self.result:7}  {errors}  {self.seconds:.0f} s  {self.path}"


def run_chaos(application: Application, variant: str, seed: int, output: Path) -> Outcome:
    # The folder is new, so that the report of an earlier run cannot be taken for this run's.
    output.mkdir(parents=True, exist_ok=True)
    folder = Path(tempfile.mkdtemp(prefix=f"{application.name}-{variant}-{seed}-", dir=output.resolve()))
    config = HERE / application.name / "chaos.toml"
    command = [sys.executable, "-m", "raftkafka", "chaos", "--config", str(config), "--seed", str(seed), "--output", str(folder)]
    log = folder / "chaos.log"
    started = time.monotonic()
    with log.open("wb") as stream:
        subprocess.run(command, cwd=ROOT, env=environment(application, variant), stdout=stream, stderr=stream)
    path = next(folder.rglob("report.json"), None)
    report = json.loads(path.read_text()) if path else {"result": "no report", "findings": []}
    return Outcome(
        application=application,
        variant=variant,
        seed=seed,
        result=report["result"],
        errors=[(each["kind"], each.get("cause")) for each in report["findings"] if each["severity"] == "error" and not each["allowed"]],
        seconds=time.monotonic() - started,
        path=path.with_suffix(".txt") if path else log,
    )


def run_all(
    applications: Sequence[Application], *, variants: Sequence[str], seeds: Sequence[int], jobs: int, output: Path
) -> Iterator[Outcome]:
    """Runs the applications, which must be built, and yields each outcome when its run ends."""
    pool = ThreadPoolExecutor(jobs)
    try:
        runs = itertools.product(seeds, applications, variants)
        for future in as_completed([pool.submit(run_chaos, application, variant, seed, output) for seed, application, variant in runs]):
            yield future.result()
    finally:
        pool.shutdown(cancel_futures=True)  # After Ctrl-C, no further run starts.


def parse_seeds(text: str) -> list[int]:
    return [int(seed) for seed in text.split(",")]


@click.command(
    help="Run each application and its corrected twin under the default faults, and compare the findings with the expected ones."
)
@click.option("--seeds", type=parse_seeds, default="1,2,3", show_default=True, metavar="N,N", help="The seeds of the runs.")
@click.option("--jobs", type=click.IntRange(min=1), default=os.cpu_count() or 1, show_default=True, help="The number of parallel runs.")
@click.option("--only", type=click.Choice(VARIANTS), help="Run only the bugs, or only the twins.")
@click.option("--output", type=click.Path(path_type=Path), default="reports/applications", show_default=True, help="The reports' folder.")
@click.argument("names", nargs=-1, type=click.Choice(list(APPLICATIONS)), metavar="[NAME]...")
def main(seeds: list[int], jobs: int, only: str | None, output: Path, names: tuple[str, ...]) -> None:
    built, skipped = [], []
    for name in names or APPLICATIONS:
        try:
            build(APPLICATIONS[name])
            built.append(APPLICATIONS[name])
        except MissingToolchain as error:
            skipped.append(name)
            print(f"skipped {name}: {error}", flush=True)
    outcomes = []
    for outcome in run_all(built, variants=[only] if only else VARIANTS, seeds=seeds, jobs=jobs, output=output):
        outcomes.append(outcome)
        print(outcome, flush=True)
    print()
    for variant, title in zip(VARIANTS, ("Bugs reported with the expected finding", "Twins that passed"), strict=True):
        if expected := [outcome.is_expected for outcome in outcomes if outcome.variant == variant]:
            print(f"{title}: {sum(expected)} of {len(expected)} runs")
    wrong = [outcome for outcome in outcomes if not outcome.is_expected]
    for outcome in wrong:
        print(outcome)
    if skipped:
        print(f"Skipped, and therefore not passed: {', '.join(skipped)}")
    sys.exit(1 if wrong or skipped else 0)


if __name__ == "__main__":
    main()
