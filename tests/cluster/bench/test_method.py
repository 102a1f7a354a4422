"""The rules that keep the benchmark fair: when a system is warm, which rates it sustains, and which latencies are quoted."""

import itertools
import random
from types import SimpleNamespace

import pytest

from raftkafka.cluster import systems
from raftkafka.cluster.bench import loads, measures, run, warming
from raftkafka.cluster.bench.checkouts import has_commit
from raftkafka.cluster.bench.paced import LONE, Sample, highest_sustained_rate, paced_producer
from raftkafka.cluster.bench.plan import Plan
from raftkafka.cluster.bench.table import Table
from raftkafka.cluster.bench.warming import MIN_SAMPLES, warm_up


def test_a_level_cost_needs_the_shortest_warm_up():
    calls = itertools.count(1)
    warm = warm_up(lambda: next(calls), lambda _: 100.0, limit_s=60)
    assert warm.is_level
    assert warm.samples == [MIN_SAMPLES - 1, MIN_SAMPLES]


@pytest.mark.parametrize("seed", range(5))
def test_a_slowly_falling_cost_is_followed_to_its_floor(seed):
    noise = random.Random(seed)
    costs = ((2000 + 14000 * 0.9**step) * noise.uniform(0.97, 1.03) for step in itertools.count())
    warm = warm_up(lambda: next(costs), lambda cost: cost, limit_s=60)
    assert max(warm.samples) < 2200


@pytest.mark.parametrize(("runs_on_jvm", "expected"), [(True, 30), (False, 50)])
def test_a_pause_in_the_compilation_does_not_end_the_warm_up_of_a_jvm(monkeypatch, runs_on_jvm, expected):
    clock = itertools.count(step=3)
    monkeypatch.setattr(warming, "time", SimpleNamespace(monotonic=lambda: next(clock)))
    costs = itertools.chain([50] * 10, itertools.repeat(30))
    cluster = SimpleNamespace(name="cluster", is_apache_kafka=runs_on_jvm)
    assert set(loads._warm(Table(), Plan(), cluster, "load", lambda: next(costs), lambda cost: cost)) == {expected}


def test_the_time_limit_is_reported():
    assert not warm_up(lambda: 1.0, lambda cost: cost, limit_s=0).is_level


@pytest.mark.parametrize("limit", [0, 150, 1999, 2000, 9000])
def test_the_highest_sustained_rate_is_found_to_within_a_tenth(limit):
    assert limit / 1.1 <= highest_sustained_rate(lambda rate: rate <= limit, first=2000) <= limit


def test_no_latency_is_quoted_at_a_rate_that_one_system_does_not_sustain():
    table = Table()
    for name, latency, is_sustained in (("ours", 2.0, True), ("theirs", 7000.0, False)):
        sample = Sample(cpu_us=1, p50_ms=latency, p99_ms=latency, is_sustained=is_sustained)
        loads._add_latency(table, "latency", SimpleNamespace(name=name), [sample])
    assert table.markdown(["ours", "theirs"]).splitlines()[2] == "| latency, p50 | not compared | rate not sustained | – |"


def test_the_table_has_medians_and_ratios_with_the_chosen_rows_first():
    table = Table()
    table.add("other", "s", "ours", 1)
    for system, value in (("ours", 1), ("ours", 2), ("ours", 9), ("theirs", 8)):
        table.add("target", "s", system, value)
    assert table.markdown(["ours", "theirs"], first=["target"]).splitlines()[2:] == [
        "| target | 2.00 s (1.00 to 9.00) | 8.00 s | 0.25 |",
        "| other | 1.00 s | – | – |",
    ]


def test_versions_alternate_and_apache_kafka_repeats_on_one_cluster():
    subjects = [run.Subject("new", None, list), run.Subject("old", None, list), run.Subject("kafka", None)]
    turns = [(subject.name, repetitions) for subject, repetitions in run._turns(subjects, 3)]
    assert turns == [("new", 1), ("old", 1), ("new", 1), ("old", 1), ("kafka", 3), ("new", 1), ("old", 1)]


@pytest.mark.parametrize("commit", ["0" * 40, "--help"])
def test_an_unknown_commit_is_not_measured(commit):
    assert not has_commit(commit)


@pytest.mark.cluster
def test_a_paced_load_notices_a_cluster_that_does_not_keep_up(tmp_path):
    cluster = systems.raftkafka(tmp_path, 1)
    try:
        measures.start_and_wait(cluster)
        with paced_producer(cluster, LONE) as produce:
            sample = produce(200_000, 0.05)
    finally:
        cluster.close()
    assert not sample.is_sustained
    assert sample.cpu_us > 0
