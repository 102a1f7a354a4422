"""The rows that measure a cluster under load: first cold, and then warm. Each load has its own warm-up, because it runs other code."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import TypeVar

import attrs

from raftkafka.cluster.bench import measures, transactions
from raftkafka.cluster.bench.paced import BATCHED, LONE, PARTITIONS, Sample, highest_sustained_rate, paced_producer
from raftkafka.cluster.bench.plan import Plan
from raftkafka.cluster.bench.table import Table
from raftkafka.cluster.bench.tls import connections_per_second
from raftkafka.cluster.bench.warming import warm_up
from raftkafka.cluster.nodes import Nodes

LONE_RATE, FAST_LONE_RATE, BATCHED_RATE = 500, 2_000, 20_000
LONE_CPU = f"warm: broker CPU per lone record, {LONE_RATE} per second"
BATCHED_CPU = f"warm: broker CPU per batched 1 KiB record, {BATCHED_RATE:,} per second"
_TRANSACTIONS = "warm: transactions of 10 records for 3 partitions"
_COMMIT = "warm: latency from commit to a read_committed consumer"

T = TypeVar("T")


@attrs.frozen(kw_only=True)
class Throughput:
    """One sample of producing and then consuming as fast as possible. Rates are in records per second, CPU times in µs per record."""

    produce_rate: float
    produce_cpu_us: float
    consume_rate: float
    consume_cpu_us: float


def cold(table: Table, plan: Plan, cluster: Nodes) -> None:
    """Measures a cluster that has just started, which is what a test suite gets."""
    table.add("cold: memory per broker", "MB", cluster.name, measures.memory_mb(cluster))
    with paced_producer(cluster, LONE) as produce:
        sample = produce(LONE_RATE, plan.cold_s)
    table.add(f"cold: broker CPU per lone record, {LONE_RATE} per second", "µs", cluster.name, sample.cpu_us)
    _add_latency(table, f"cold: latency of lone records, {LONE_RATE} per second", cluster, [sample])
    _add_throughput(table, "cold", cluster, [_throughput(cluster, size_bytes=1024, count=plan.records_1k)])
    table.add("cold: CreateTopics, 1 partition", "ms", cluster.name, measures.create_topic_ms(cluster, count=20))


def lone_records(table: Table, plan: Plan, cluster: Nodes) -> None:
    with paced_producer(cluster, LONE) as produce:
        # A JVM compiles a method after a number of calls, so the faster rate comes first.
        fast = _warm(table, plan, cluster, "lone records", lambda: produce(FAST_LONE_RATE, plan.sample_s), lambda each: each.cpu_us)
        slow = _warm(table, plan, cluster, LONE_CPU, lambda: produce(LONE_RATE, plan.sample_s), lambda each: each.cpu_us)
        for sample in slow:
            table.add(LONE_CPU, "µs", cluster.name, sample.cpu_us)
        for sample in fast:
            table.add(f"warm: broker CPU per lone record, {FAST_LONE_RATE:,} per second", "µs", cluster.name, sample.cpu_us)
        _add_latency(table, f"warm: latency of lone records, {LONE_RATE} per second", cluster, slow)
        _add_latency(table, f"warm: latency of lone records, {FAST_LONE_RATE:,} per second", cluster, fast)
        # A second try keeps one pause, such as a garbage collection, from ending the search.
        highest = highest_sustained_rate(
            lambda rate: any(produce(rate, plan.sample_s).is_sustained for _ in range(2)), first=FAST_LONE_RATE
        )
        table.add("warm: highest sustained rate of lone records", "per second", cluster.name, highest)


def batches(table: Table, plan: Plan, cluster: Nodes) -> None:
    with paced_producer(cluster, BATCHED) as produce:
        for sample in _warm(table, plan, cluster, BATCHED_CPU, lambda: produce(BATCHED_RATE, plan.sample_s), lambda each: each.cpu_us):
            table.add(BATCHED_CPU, "µs", cluster.name, sample.cpu_us)
    _add_throughput(table, "warm", cluster, _warm_throughput(table, plan, cluster, "1 KiB", size_bytes=1024, count=plan.records_1k))
    for small in _warm_throughput(table, plan, cluster, "100 B", size_bytes=100, count=plan.records_100):
        table.add("warm: produce 100 B at full speed", "k records/s", cluster.name, small.produce_rate / 1000)
        table.add("warm: produce 100 B at full speed, broker CPU per record", "µs", cluster.name, small.produce_cpu_us)
    table.add("warm: memory per broker", "MB", cluster.name, measures.memory_mb(cluster))


def java_producer(table: Table, plan: Plan, cluster: Nodes) -> None:
    topic = measures.new_topic(cluster, partitions=PARTITIONS)
    rate = measures.java_produce_throughput(cluster, topic, count=plan.records_java)
    table.add("warm: produce 1 KiB with kafka-producer-perf-test", "MB/s", cluster.name, rate)
    measures.delete_topic(cluster, topic)


def librdkafka_transactions(table: Table, plan: Plan, cluster: Nodes) -> None:
    def sample() -> float:
        return transactions.transactions_per_second(cluster, seconds=plan.sample_s)

    for rate in _warm(table, plan, cluster, "transactions", sample, lambda rate: 1 / rate):
        table.add(f"{_TRANSACTIONS}, librdkafka", "per second", cluster.name, rate)
    table.add(f"{_COMMIT}, librdkafka", "ms", cluster.name, transactions.commit_to_reader_ms(cluster, count=plan.commits))


def warm_up_java_transactions(_table: Table, plan: Plan, cluster: Nodes) -> None:
    """The Java client uses a newer transaction protocol than librdkafka, so a JVM has more code to compile."""
    if cluster.is_apache_kafka:
        transactions.with_java(cluster, seconds=plan.jvm_warm_up_s, count=plan.commits)


def warm_up_replication(_table: Table, plan: Plan, cluster: Nodes) -> None:
    """Prepares a new cluster for a measurement that has no warm-up of its own."""
    if cluster.is_apache_kafka:
        with paced_producer(cluster, LONE) as produce:
            produce(FAST_LONE_RATE, plan.jvm_warm_up_s)


def java_transactions(table: Table, plan: Plan, cluster: Nodes) -> None:
    rate, to_reader_ms = transactions.with_java(cluster, seconds=2 * plan.sample_s, count=plan.commits)
    table.add(f"{_TRANSACTIONS}, Java", "per second", cluster.name, rate)
    table.add(f"{_COMMIT}, Java", "ms", cluster.name, to_reader_ms)


def over_tls(table: Table, plan: Plan, cluster: Nodes) -> None:
    _add_throughput(table, "warm, TLS", cluster, _warm_throughput(table, plan, cluster, "TLS", size_bytes=1024, count=plan.records_1k))

    def sample() -> float:
        return connections_per_second(cluster, seconds=plan.sample_s / 2)

    for rate in _warm(table, plan, cluster, "TLS handshakes", sample, lambda rate: 1 / rate):
        table.add("warm, TLS: new connections", "per second", cluster.name, rate)


def _warm(table: Table, plan: Plan, cluster: Nodes, load: str, sample: Callable[[], T], cost: Callable[[T], float]) -> list[T]:
    warm = warm_up(sample, cost, limit_s=plan.warm_up_limit_s, at_least_s=plan.jvm_warm_up_s if cluster.is_apache_kafka else plan.warm_up_s)
    title = f"warm-up time, {load.removeprefix('warm: broker CPU per ')}"
    table.add(title, "s", cluster.name, warm.seconds)
    if not warm.is_level:
        table.note(title, cluster.name, "ended by the time limit")
    return warm.samples


def _warm_throughput(table: Table, plan: Plan, cluster: Nodes, load: str, *, size_bytes: int, count: int) -> list[Throughput]:
    def sample() -> Throughput:
        return _throughput(cluster, size_bytes=size_bytes, count=count)

    return _warm(table, plan, cluster, f"{load} at full speed", sample, lambda each: each.produce_cpu_us + each.consume_cpu_us)


def _throughput(cluster: Nodes, *, size_bytes: int, count: int) -> Throughput:
    topic = measures.new_topic(cluster, partitions=PARTITIONS)
    at_start = measures.total_cpu_s(cluster)
    produce_rate = measures.produce_throughput(cluster, topic, size_bytes=size_bytes, count=count)
    between = measures.total_cpu_s(cluster)
    consume_rate = measures.consume_throughput(cluster, topic, partitions=PARTITIONS, count=count)
    at_end = measures.total_cpu_s(cluster)
    measures.delete_topic(cluster, topic)
    return Throughput(
        produce_rate=produce_rate,
        produce_cpu_us=1e6 * (between - at_start) / count,
        consume_rate=consume_rate,
        consume_cpu_us=1e6 * (at_end - between) / count,
    )


def _add_throughput(table: Table, state: str, cluster: Nodes, samples: Sequence[Throughput]) -> None:
    for each in samples:
        for action, rate, cpu_us in (
            ("produce", each.produce_rate, each.produce_cpu_us),
            ("consume", each.consume_rate, each.consume_cpu_us),
        ):
            table.add(f"{state}: {action} 1 KiB at full speed", "MB/s", cluster.name, rate * 1024 / 1e6)
            table.add(f"{state}: {action} 1 KiB at full speed, broker CPU per record", "µs", cluster.name, cpu_us)


def _add_latency(table: Table, title: str, cluster: Nodes, samples: Sequence[Sample]) -> None:
    sustained_count = sum(each.is_sustained for each in samples)
    is_overloaded = sustained_count < len(samples) / 2
    for name, values in (("p50", [each.p50_ms for each in samples]), ("p99", [each.p99_ms for each in samples])):
        for value in values:
            table.add(f"{title}, {name}", "ms", cluster.name, value)
        if is_overloaded:
            table.row(f"{title}, {name}").overloaded.add(cluster.name)
