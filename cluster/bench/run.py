"""`make bench`: schedules the measurements on all systems, and prints a table of medians.

Only one system runs at a time. In each round, every version of raftkafka gets a new cluster. Apache Kafka gets one cluster, in the middle
round, because its warm-up takes minutes; it repeats the measurements on that cluster instead. A measurement that fails is reported and
skipped.
"""

from __future__ import annotations

import datetime
import os
import platform
import shutil
import sys
import tempfile
from collections.abc import Callable, Collection, Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path

import attrs
import psutil

from raftkafka.base.atomic_files import write_atomically
from raftkafka.base.program import program
from raftkafka.cluster import systems
from raftkafka.cluster.apache_kafka import KAFKA_VERSION, KafkaUnavailable, kafka_home
from raftkafka.cluster.bench import churn, groups, loads, measures, operations, rebalance_storms
from raftkafka.cluster.bench.checkouts import Checkout, has_commit
from raftkafka.cluster.bench.plan import QUICK, Plan
from raftkafka.cluster.bench.table import Table, log
from raftkafka.cluster.bench.tls import encrypted
from raftkafka.cluster.nodes import Nodes
from raftkafka.operating_system import cpu_model, raise_open_file_limit

IDLE_CPU = "CPU of an idle `make cluster`, with its console"
FIRST_CLUSTER = "first `make cluster` in a fresh clone"
SIMULATED_LOADS = (10, 50)
"""The simulated loads, in batches per virtual second."""

Maker = Callable[[Path, int, systems.Settings], Nodes]


@attrs.frozen
class Subject:
    """A system under test. Only versions of raftkafka have a `program`."""

    name: str
    make: Maker
    program: Callable[..., list[str]] | None = None


@attrs.frozen
class Step:
    measure: Callable[[Table, Plan, Nodes], None]
    parts: Collection[str] = ()
    """The options, such as `tls` for `--tls`, that select this step."""
    is_repeated: bool = attrs.field(default=True, kw_only=True)
    """False if the step takes several samples itself, or if Apache Kafka cannot repeat it on one cluster in a reasonable time."""
    needs_java: bool = attrs.field(default=False, kw_only=True)


# Steps that restart a node come last, because a restarted JVM is cold again.
_STEPS = (
    Step(loads.cold, ("load",), is_repeated=False),
    Step(loads.lone_records, ("load", "transactions", "leaders", "crowds"), is_repeated=False),
    Step(loads.batches, ("load",), is_repeated=False),
    Step(loads.java_producer, needs_java=True),
    Step(loads.librdkafka_transactions, ("transactions",), is_repeated=False),
    Step(loads.warm_up_java_transactions, ("transactions",), is_repeated=False, needs_java=True),
    Step(loads.java_transactions, ("transactions",), needs_java=True),
    Step(operations.rebalances, ("groups",)),
    Step(operations.leader_moves, ("leaders",)),
    Step(operations.skewed_load, ("leaders",), is_repeated=False),
    Step(operations.topics),
    Step(operations.failover, needs_java=True),
    Step(operations.rolling_restart, ("leaders",), is_repeated=False),
    Step(operations.returning_broker, ("leaders",), is_repeated=False),
)
_EQUAL_TIMEOUT_STEPS = (
    Step(loads.warm_up_replication, is_repeated=False, needs_java=True),
    Step(operations.failover_with_equal_timeouts, needs_java=True),
)


def main(*, quick: bool, output: Path | None, only: Collection[str] = (), against: str | None = None, rounds: int | None = None) -> int:
    """Runs the benchmark, or `only` some parts: load, leaders, transactions, groups, crowds, tls, churn.

    Returns 1 if a measurement failed.
    """
    raise_open_file_limit()  # hundreds of clients need more than the 256 descriptors that macOS allows by default
    plan = QUICK if quick else Plan()
    plan = attrs.evolve(plan, rounds=rounds or plan.rounds)
    table = Table()
    with tempfile.TemporaryDirectory(prefix="raftkafka-bench-") as directory:
        scratch = Path(directory)
        subjects = [Subject("raftkafka", systems.raftkafka, program)]
        baseline = _baseline(against, scratch)
        if not only or "load" in only:
            _first_clusters(table, plan, scratch, baseline)
        elif baseline is not None:
            with baseline.first_cluster(installer="pip"):
                log(f"installed {baseline.name}")
        if baseline is not None:
            subjects.append(Subject(baseline.name, baseline.system, baseline.program))
        try:
            kafka_home()
            subjects.append(Subject("Apache Kafka", systems.apache_kafka))
        except KafkaUnavailable as error:
            log(f"Apache Kafka is not measured: {error}")
        _measure(table, plan, subjects, scratch / "cluster", only)
    first = (IDLE_CPU, FIRST_CLUSTER, loads.LONE_CPU, loads.BATCHED_CPU)
    report = f"{_machine()}\n\n{table.markdown([subject.name for subject in subjects], first=first)}\n"
    sys.stdout.write(f"\n{report}")
    if output is not None:
        write_atomically(output, report)
    return 1 if table.failures else 0


def _baseline(commit: str | None, scratch: Path) -> Checkout | None:
    if commit is None:
        return None
    if not has_commit(commit):
        log(f"commit {commit} is not measured: raftkafka does not run from a git clone that contains it")
        return None
    return Checkout(commit, commit, scratch / "baseline")


def _first_clusters(table: Table, plan: Plan, scratch: Path, baseline: Checkout | None) -> None:
    if not has_commit("HEAD"):
        for row in (IDLE_CPU, FIRST_CLUSTER):
            table.note(row, "raftkafka", "needs a git clone")
        return
    head = Checkout("raftkafka", "HEAD", scratch / "head")
    for _ in range(plan.rounds):
        for checkout in filter(None, (head, baseline)):
            installer = "pip+uv" if checkout is head else "pip"  # An earlier commit may have no other way to ignore the uv on the PATH.
            with table.attempt(checkout.name, FIRST_CLUSTER), checkout.first_cluster(installer=installer) as cluster:
                table.add(FIRST_CLUSTER, "s", checkout.name, cluster.seconds)
                table.add(f"{FIRST_CLUSTER}, CPU time", "s", checkout.name, cluster.cpu_s)
                table.add(IDLE_CPU, "% of a core", checkout.name, cluster.idle_percent(plan.idle_s))
        if shutil.which("uv"):
            with table.attempt(head.name, FIRST_CLUSTER), head.first_cluster(installer="uv") as cluster:
                table.add(f"{FIRST_CLUSTER}, with uv", "s", head.name, cluster.seconds)


def _measure(table: Table, plan: Plan, subjects: Sequence[Subject], directory: Path, only: Collection[str]) -> None:
    has_java = any(subject.program is None for subject in subjects)
    defaults = {**groups.SETTINGS, **rebalance_storms.SETTINGS}

    def run(steps: Sequence[Step], make: Callable[[Maker], Nodes], *, rounds: int = plan.rounds) -> None:
        chosen = [step for step in steps if (not only or set(step.parts) & set(only)) and (has_java or not step.needs_java)]
        for subject, repetitions in _turns(subjects, rounds) if chosen else ():
            with table.attempt(subject.name, "start"), _stopped_afterwards(make(subject.make), directory) as cluster:
                measures.start_and_wait(cluster)
                for step in chosen:
                    for _ in range(repetitions if step.is_repeated else 1):
                        with table.attempt(cluster.name, step.measure.__name__.replace("_", " ")):
                            step.measure(table, plan, cluster)

    if not only or "load" in only:
        _start_times(table, plan, subjects, directory)
    storms = [Step(operations.rebalance_storm, ("crowds",), is_repeated=False)] if "crowds" in only else []
    run([*_STEPS, *storms], lambda make: make(directory, 3, lambda *_: defaults))
    run(_EQUAL_TIMEOUT_STEPS, lambda make: make(directory, 3, lambda *_: operations.EQUAL_TIMEOUTS))
    run([Step(loads.over_tls, ("tls",), is_repeated=False)], lambda make: encrypted(make, directory, 3))
    # The churn takes minutes, and its result hardly varies, so it has one round.
    run([Step(churn.memory_under_churn, ("churn",))], lambda make: make(directory, 3, lambda *_: churn.SETTINGS), rounds=1)
    if not only:
        _simulator(table, plan, subjects)


def _turns(subjects: Sequence[Subject], rounds: int) -> Iterator[tuple[Subject, int]]:
    """Yields the subject for each new cluster, and how often that cluster repeats a measurement."""
    for number in range(rounds):
        for subject in subjects:
            if subject.program is not None:
                yield subject, 1
            elif number == rounds // 2:
                yield subject, rounds


@contextmanager
def _stopped_afterwards(cluster: Nodes, directory: Path) -> Iterator[Nodes]:
    """Kills the nodes and deletes their data."""
    try:
        yield cluster
    finally:
        cluster.close()
        shutil.rmtree(directory)


def _start_times(table: Table, plan: Plan, subjects: Sequence[Subject], directory: Path) -> None:
    for turn in range(plan.rounds * plan.short_turns):
        for subject in subjects:
            if subject.program is None and turn % plan.short_turns:
                continue  # Apache Kafka's starts take much longer, so it has one turn per round.
            for count, nodes in ((1, "1 node"), (3, "3 nodes")):
                cluster = subject.make(directory, count, systems.no_settings)
                with table.attempt(subject.name, "start"), _stopped_afterwards(cluster, directory):
                    seconds, cpu_s = measures.start_and_wait(cluster)
                    table.add(f"{nodes} ready, from launch", "s", subject.name, seconds)
                    table.add(f"{nodes} ready, CPU time", "s", subject.name, cpu_s)


def _simulator(table: Table, plan: Plan, subjects: Sequence[Subject]) -> None:
    for subject, _ in _turns(subjects, plan.rounds * plan.short_turns):
        for batches_per_second in SIMULATED_LOADS if subject.program is not None else ():
            assert subject.program is not None
            row = f"simulator, 3 nodes and {batches_per_second} batches/s: virtual seconds per CPU second"
            command = subject.program("sim-speed", "--count", str(plan.simulated_seeds), "--batches-per-second", str(batches_per_second))
            with table.attempt(subject.name, row):
                for speed in measures.simulator_speeds(command):
                    table.add(row, "", subject.name, speed)


def _machine() -> str:
    memory_gib = psutil.virtual_memory().total / 2**30
    today = datetime.datetime.now(tz=datetime.UTC).date()
    return (
        f"{today}, {os.cpu_count()} cores ({cpu_model() or platform.machine()}), {memory_gib:.0f} GiB, "
        f"{platform.system()} {platform.release()}, Python {platform.python_version()}; "
        f"Apache Kafka {KAFKA_VERSION} with a 1 GiB heap. Three brokers, replication factor 3; medians, with the range in brackets."
    )
