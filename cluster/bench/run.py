"""`make bench`: runs every measurement on both systems and prints a table of medians.

The systems take turns, so that they never compete for CPU, and each gets a short warm-up, which does not fully warm up a JVM.
Without Java or Maven, only raftkafka is measured.
A measurement that fails is reported and skipped, and the other results are still printed.
"""

from __future__ import annotations

import datetime
import os
import platform
import shutil
import signal
import statistics
import subprocess
import sys
import tempfile
from collections.abc import Callable, Collection, Iterator
from contextlib import contextmanager
from pathlib import Path

import attrs
import psutil
from confluent_kafka import KafkaException

from raftkafka.base.atomic_files import write_atomically
from raftkafka.cluster import systems
from raftkafka.cluster.apache_kafka import KAFKA_VERSION, KafkaUnavailable, kafka_home
from raftkafka.cluster.bench import balance, groups, measures, rebalance_storms, transactions
from raftkafka.cluster.bench.tls import connections_per_second, encrypted
from raftkafka.cluster.systems import System
from raftkafka.operating_system import cpu_model, raise_open_file_limit

PARTITIONS = 6
FAULTS = (
    ("leader killed (-9), to the next ack", signal.SIGKILL, False),
    ("leader and controller killed (-9), to the next ack", signal.SIGKILL, True),
    ("leader stopped (SIGTERM), longest pause", signal.SIGTERM, False),
)
TRANSACTIONS = "transactions of 10 records for 3 partitions"
COMMIT = "latency from commit to a read_committed consumer"
SIMULATED_LOADS = (10, 50)
"""The simulated loads, in batches per virtual second."""


Maker = Callable[[Path, int, systems.Settings], System]


@attrs.frozen(kw_only=True)
class Plan:
    """The sizes and repetitions of the measurements. `QUICK` is a small plan for testing the benchmark itself."""

    rounds: int = 3
    warm_up_records: int = 500_000
    records_1k: int = 300_000
    records_100: int = 2_000_000
    records_java: int = 200_000
    latency_s: float = 10.0
    fault_rounds: int = 3
    transactions_s: float = 5.0
    commits: int = 200
    partitions: int = 1_000
    simulated_seeds: int = 5
    group_rounds: int = 3
    leader_moves: int = 5
    """The number of moves in each round."""
    skewed_s: float = 40.0
    return_rounds: int = 3
    """Apache Kafka always gets one round, because it waits for a five-minute timer."""


QUICK = Plan(
    rounds=1,
    warm_up_records=50_000,
    records_1k=50_000,
    records_100=200_000,
    records_java=20_000,
    latency_s=2.0,
    transactions_s=1.0,
    commits=50,
    fault_rounds=1,
    group_rounds=1,
    partitions=100,
    simulated_seeds=1,
    leader_moves=2,
    skewed_s=15.0,
    return_rounds=1,
)


@attrs.define(eq=False)
class Table:
    """Measured values by row and system."""

    rows: dict[str, dict[str, list[float]]] = attrs.field(factory=dict)
    units: dict[str, str] = attrs.field(factory=dict)
    notes: dict[tuple[str, str], str] = attrs.field(factory=dict)
    """Texts that stand in for a missing value, by row and system."""
    failures: int = 0

    @contextmanager
    def attempt(self, what: str) -> Iterator[None]:
        """Reports a failure of the enclosed measurement, and lets the benchmark continue."""
        try:
            yield
        except (KafkaException, TimeoutError, subprocess.SubprocessError, psutil.Error) as error:
            self.failures += 1
            _log(f"{what}: failed: {error}")

    def note(self, row: str, system: System, text: str) -> None:
        """Records a text instead of a value."""
        self.rows.setdefault(row, {})
        self.units.setdefault(row, "")
        self.notes[row, system.name] = text
        _log(f"{system.name:13} {row}: {text}")

    def add(self, row: str, unit: str, system: System, value: float) -> None:
        self.rows.setdefault(row, {}).setdefault(system.name, []).append(value)
        self.units[row] = unit
        _log(f"{system.name:13} {row}: {_number(value)} {unit}")

    def markdown(self, names: list[str]) -> str:
        """Returns a table of medians. A cell with several values also shows their range."""
        lines = ["| | " + " | ".join(names) + " |", "| --- |" + " ---: |" * len(names)]
        for row, by_system in self.rows.items():
            cells = [self._cell(row, name, by_system.get(name, [])) for name in names]
            lines.append(f"| {row} | " + " | ".join(cells) + " |")
        return "\n".join(lines)

    def _cell(self, row: str, name: str, values: list[float]) -> str:
        note = self.notes.get((row, name))
        if note is None:
            return _cell(values, self.units[row])
        return note if not values else f"{_cell(values, self.units[row])}; {note}"


def main(*, quick: bool, output: Path | None, only: Collection[str] = ()) -> int:
    """Runs the benchmark, or `only` some parts: leaders, transactions, groups, crowds, tls. Returns 1 if a measurement failed."""
    raise_open_file_limit()  # hundreds of clients need more than the 256 descriptors that macOS allows by default
    whole = not only
    plan = QUICK if quick else Plan()
    table = Table()
    makers: list[Maker] = [systems.raftkafka]
    try:
        kafka_home()
        makers.append(systems.apache_kafka)
    except KafkaUnavailable as error:
        _log(f"measuring only raftkafka: {error}")
    with tempfile.TemporaryDirectory(prefix="raftkafka-bench-") as scratch:
        if whole:
            _start_times(table, plan, makers, Path(scratch))
        settings = {**groups.SETTINGS, **rebalance_storms.SETTINGS}
        clusters = [make(Path(scratch) / f"three-{number}", 3, lambda *_: settings) for number, make in enumerate(makers)]
        if whole:
            _measure(table, plan, clusters)
        if whole or "transactions" in only:
            _transactions(table, plan, clusters)
        if whole or "groups" in only:
            _groups(table, plan, clusters)
        if "crowds" in only:
            _rebalance_storms(table, plan, clusters)
        if whole or "tls" in only:
            _encrypted(table, plan, [encrypted(make, Path(scratch) / f"tls-{number}", 3) for number, make in enumerate(makers)])
        if whole or "leaders" in only:
            _leaders(table, plan, clusters)
    if whole:
        _simulator(table, plan, clusters[0])
    report = f"{_machine()}\n\n{table.markdown([cluster.name for cluster in clusters])}\n"
    sys.stdout.write(f"\n{report}")
    if output is not None:
        write_atomically(output, report)
    return 1 if table.failures else 0


def _start_times(table: Table, plan: Plan, makers: list[Maker], scratch: Path) -> None:
    for number in range(plan.rounds):
        for index, make in enumerate(makers):
            for count in (1, 3):
                directory = scratch / f"start-{number}-{index}-{count}"
                system = make(directory, count, systems.no_settings)
                try:
                    seconds, cpu_s = measures.start_and_wait(system)
                finally:
                    system.stop()
                    shutil.rmtree(directory)
                nodes = "1 node" if count == 1 else f"{count} nodes"
                table.add(f"{nodes} ready, from launch", "s", system, seconds)
                table.add(f"{nodes} ready, CPU time", "s", system, cpu_s)


@contextmanager
def _running(cluster: System, plan: Plan) -> Iterator[None]:
    """Starts the cluster, runs the short warm-up, and stops the cluster at the end of the block. Its data is kept."""
    try:
        measures.start_and_wait(cluster)
        measures.warm_up(cluster, partitions=PARTITIONS, count=plan.warm_up_records)
        yield
    finally:
        cluster.stop()


def _turns(clusters: list[System], plan: Plan, rounds: int) -> Iterator[System]:
    """Yields each cluster once per round, while it is the only one running."""
    for _ in range(rounds):
        for cluster in clusters:
            with _running(cluster, plan):
                yield cluster


def _measure(table: Table, plan: Plan, clusters: list[System]) -> None:
    for cluster in clusters:
        measures.start_and_wait(cluster)
        table.add("memory per broker, idle", "MB", cluster, measures.memory_mb(cluster))
        cluster.stop()
    for cluster in _turns(clusters, plan, plan.rounds):
        with table.attempt(f"{cluster.name:13} throughput"):
            table.add("CreateTopics, 1 partition", "ms", cluster, measures.create_topic_ms(cluster, count=20))
            _throughputs(table, plan, cluster, with_java=len(clusters) > 1)
        with table.attempt(f"{cluster.name:13} single requests"):
            _single_requests(table, plan, cluster)
        table.add("memory per broker, after load", "MB", cluster, measures.memory_mb(cluster))
        row = f"CreateTopics, {plan.partitions:,} partitions, until each has a record"
        with table.attempt(f"{cluster.name:13} {row}"):
            table.add(row, "s", cluster, measures.create_many_partitions_s(cluster, partitions=plan.partitions))
    if len(clusters) > 1:
        for cluster in _turns(clusters, plan, plan.fault_rounds):
            for row, number, controller_too in FAULTS:
                with table.attempt(f"{cluster.name:13} {row}"):
                    table.add(row, "s", cluster, measures.fault_gap_s(cluster, number=number, controller_too=controller_too))


def _throughputs(table: Table, plan: Plan, cluster: System, *, with_java: bool) -> None:
    topic = measures.new_topic(cluster, partitions=PARTITIONS)
    with _cpu(table, "produce 1 KiB", cluster, plan.records_1k):
        rate = measures.produce_throughput(cluster, topic, size_bytes=1024, count=plan.records_1k)
    table.add("produce 1 KiB, librdkafka", "MB/s", cluster, rate * 1024 / 1e6)
    with _cpu(table, "consume 1 KiB", cluster, plan.records_1k):
        rate = measures.consume_throughput(cluster, topic, partitions=PARTITIONS, count=plan.records_1k)
    table.add("consume 1 KiB, librdkafka", "MB/s", cluster, rate * 1024 / 1e6)
    measures.delete_topic(cluster, topic)
    topic = measures.new_topic(cluster, partitions=PARTITIONS)
    with _cpu(table, "produce 100 B", cluster, plan.records_100):
        rate = measures.produce_throughput(cluster, topic, size_bytes=100, count=plan.records_100)
    table.add("produce 100 B, librdkafka", "k rec/s", cluster, rate / 1000)
    measures.delete_topic(cluster, topic)
    if with_java:
        topic = measures.new_topic(cluster, partitions=PARTITIONS)
        rate = measures.java_produce_throughput(cluster, topic, count=plan.records_java)
        table.add("produce 1 KiB, kafka-producer-perf-test", "MB/s", cluster, rate)
        measures.delete_topic(cluster, topic)


def _single_requests(table: Table, plan: Plan, cluster: System) -> None:
    topic = measures.new_topic(cluster, partitions=PARTITIONS)
    row = "2,000 rec/s, acks=all, linger 0"
    with _cpu(table, row, cluster, int(2_000 * plan.latency_s)):
        p50, p99 = measures.latency_ms(cluster, topic, rate=2_000, seconds=plan.latency_s)
    table.add(f"{row}: p50", "ms", cluster, p50)
    table.add(f"{row}: p99", "ms", cluster, p99)


def _transactions(table: Table, plan: Plan, clusters: list[System]) -> None:
    for cluster in _turns(clusters, plan, plan.rounds):
        with table.attempt(f"{cluster.name:13} {TRANSACTIONS}, librdkafka"):
            a_second = transactions.transactions_per_second(cluster, seconds=plan.transactions_s)
            table.add(f"{TRANSACTIONS}, librdkafka", "per second", cluster, a_second)
        with table.attempt(f"{cluster.name:13} {COMMIT}, librdkafka"):
            table.add(f"{COMMIT}, librdkafka", "ms", cluster, transactions.commit_to_reader_ms(cluster, count=plan.commits))
        if len(clusters) > 1:  # Java is available
            with table.attempt(f"{cluster.name:13} {TRANSACTIONS}, Java"):
                a_second, to_reader_ms = transactions.with_java(cluster, seconds=plan.transactions_s, count=plan.commits)
                table.add(f"{TRANSACTIONS}, Java", "per second", cluster, a_second)
                table.add(f"{COMMIT}, Java", "ms", cluster, to_reader_ms)


def _groups(table: Table, plan: Plan, clusters: list[System]) -> None:
    session = f"{groups.SESSION_MS // 1000} s"
    for cluster in _turns(clusters, plan, plan.group_rounds):
        for protocol in groups.PROTOCOLS:
            with table.attempt(f"{cluster.name:13} {protocol} group"):
                measured = groups.measure_rebalance(cluster, protocol)
                table.add(f"{protocol} group: second consumer started, until both consume", "s", cluster, measured.joined_s)
                row = f"{protocol} group: consumer killed, until the other has its partitions (session of {session})"
                table.add(row, "s", cluster, measured.taken_over_s)


def _rebalance_storms(table: Table, plan: Plan, clusters: list[System]) -> None:
    """Runs only with `--crowds`, because these clients need more CPU than the brokers."""
    for cluster in clusters:
        with _running(cluster, plan):
            topic = measures.new_topic(cluster, partitions=3)
            p50, p99 = measures.latency_ms(cluster, topic, rate=rebalance_storms.RATE, seconds=rebalance_storms.SECONDS / 3)
            table.add("no rebalance: produce p50", "ms", cluster, p50)
            table.add("no rebalance: produce p99", "ms", cluster, p99)
        for name in rebalance_storms.STORMS:
            with _running(cluster, plan), table.attempt(f"{cluster.name:13} {name}"):
                latency = rebalance_storms.measure_storm(cluster, name)
                table.add(f"{name} start together: produce p50 meanwhile", "ms", cluster, latency.p50_ms)
                table.add(f"{name} start together: produce p99 meanwhile", "ms", cluster, latency.p99_ms)
                if latency.settled_s is not None:
                    table.add(f"{name} start together, until each has its partitions", "s", cluster, latency.settled_s)


def _encrypted(table: Table, plan: Plan, clusters: list[System]) -> None:
    for cluster in _turns(clusters, plan, plan.rounds):
        with table.attempt(f"{cluster.name:13} TLS"):
            topic = measures.new_topic(cluster, partitions=PARTITIONS)
            with _cpu(table, "over TLS: produce 1 KiB", cluster, plan.records_1k):
                rate = measures.produce_throughput(cluster, topic, size_bytes=1024, count=plan.records_1k)
            table.add("over TLS: produce 1 KiB, librdkafka", "MB/s", cluster, rate * 1024 / 1e6)
            with _cpu(table, "over TLS: consume 1 KiB", cluster, plan.records_1k):
                rate = measures.consume_throughput(cluster, topic, partitions=PARTITIONS, count=plan.records_1k)
            table.add("over TLS: consume 1 KiB, librdkafka", "MB/s", cluster, rate * 1024 / 1e6)
            measures.delete_topic(cluster, topic)
            table.add("over TLS: new connections", "per second", cluster, connections_per_second(cluster, seconds=plan.transactions_s))


@contextmanager
def _cpu(table: Table, what: str, cluster: System, records: int) -> Iterator[None]:
    """Adds a row with the brokers' CPU time per record during the block."""
    before = cluster.cpu_s()
    yield
    table.add(f"{what}: CPU time of all brokers per record", "µs", cluster, 1e6 * (cluster.cpu_s() - before) / records)


def _leaders(table: Table, plan: Plan, clusters: list[System]) -> None:
    """Measures leadership moves, a rolling restart, a skewed load, and the return of leadership to a restarted broker."""
    for cluster in _turns(clusters, plan, plan.rounds):
        row = "leadership moved (preferred election), longest pause of its producer"
        with table.attempt(f"{cluster.name:13} {row}"):
            for pause_s in balance.leader_move_pauses_s(cluster, count=plan.leader_moves):
                table.add(row, "ms", cluster, 1000 * pause_s)
    for cluster in _turns(clusters, plan, plan.fault_rounds):
        with table.attempt(f"{cluster.name:13} rolling restart"):
            pause_s, errors = balance.rolling_restart_pause_s(cluster)
            table.add("rolling restart of 3 nodes, longest pause of any partition", "s", cluster, pause_s)
            table.add("rolling restart of 3 nodes, records that failed", "", cluster, errors)
        with table.attempt(f"{cluster.name:13} skewed load"):
            _skewed(table, plan, cluster)
    row = "broker restarted after 5 s, from its launch until the preferred leaders are restored"
    for index, cluster in enumerate(clusters):
        for running in _turns([cluster], plan, plan.return_rounds if index == 0 else 1):
            with table.attempt(f"{running.name:13} {row}"):
                table.add(row, "s", running, balance.return_to_balance_s(running))


def _skewed(table: Table, plan: Plan, cluster: System) -> None:
    row = f"skewed load, 24 partitions on one leader, until every broker is within {balance.BALANCED} times the mean"
    run = balance.skewed_load(cluster, seconds=plan.skewed_s)
    if run.balanced_after_s is None:
        table.note(row, cluster, f"not within {plan.skewed_s:.0f} s")
    else:
        table.add(row, "s", cluster, run.balanced_after_s)
    table.add("skewed load, 24 partitions on one leader, final ratio of the highest load to the mean", "", cluster, run.ratio)


def _simulator(table: Table, plan: Plan, ours: System) -> None:
    """Measures the simulator, which uses one core. The clusters are stopped by then."""
    for batches_per_second in SIMULATED_LOADS:
        row = f"simulator, invariants on, 3 nodes and {batches_per_second} batches/s: virtual seconds per second of one core"
        with table.attempt(f"{ours.name:13} {row}"):
            for speed in measures.simulator_speeds(batches_per_second=batches_per_second, count=plan.simulated_seeds):
                table.add(row, "s", ours, speed)


def _machine() -> str:
    memory_gib = psutil.virtual_memory().total / 2**30
    today = datetime.datetime.now(tz=datetime.UTC).date()
    return (
        f"{today}, {os.cpu_count()} cores ({cpu_model() or platform.machine()}), {memory_gib:.0f} GiB, "
        f"{platform.system()} {platform.release()}, Python {platform.python_version()}; "
        f"Apache Kafka {KAFKA_VERSION} with a 1 GiB heap. Three brokers, replication factor 3; medians, with the range in brackets."
    )


def _cell(values: list[float], unit: str) -> str:
    if not values:
        return "–"
    text = f"{_number(statistics.median(values))} {unit}".rstrip()
    return f"{text} ({_number(min(values))} to {_number(max(values))})" if len(values) > 1 else text


def _number(value: float) -> str:
    return f"{value:.0f}" if value >= 100 else f"{value:.1f}" if value >= 10 else f"{value:.2f}"


def _log(text: str) -> None:
    sys.stderr.write(f"{text}\n")
    sys.stderr.flush()
