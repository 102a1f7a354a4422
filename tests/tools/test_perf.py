"""Compares the perf tools with Apache Kafka's. The output is the same except for the measured numbers."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator

import pytest

from raftkafka.cluster.nodes import Nodes
from raftkafka.cluster.waiting import wait_until
from tests.cluster.real_cluster import RealCluster
from tests.java.tool_server import run_tool as run_apaches
from tests.tools.compare import assert_same, both, ours_only, run_ours

pytestmark = pytest.mark.cluster

PRODUCE, CONSUME, LATENCY = "kafka-producer-perf-test", "kafka-consumer-perf-test", "kafka-e2e-latency"
RECORDS = 2000


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[RealCluster]:
    """A single raftkafka broker."""
    started = RealCluster(tmp_path_factory.mktemp("perf"), node_count=1)
    try:
        started.up()
        yield started
    finally:
        started.close()


@pytest.fixture(scope="module")
def filled(cluster: RealCluster) -> str:
    """A topic with `RECORDS` records of 100 bytes."""
    produced = ours_only(cluster, PRODUCE, "--topic", "filled", *load())
    assert produced.exit_code == 0, produced
    return "filled"


def load(records: int = RECORDS, *, throughput: int = -1, interval_ms: int = 1_000_000) -> tuple[str, ...]:
    """With the tool's default interval of 5 s, a run on a busy machine would print interval reports before its summary."""
    return (
        "--num-records",
        str(records),
        "--record-size",
        "100",
        "--throughput",
        str(throughput),
        "--reporting-interval",
        str(interval_ms),
    )


def without_numbers(text: str) -> str:
    """Replaces numbers, timestamps and topic suffixes with placeholders."""
    text = re.sub(r"\d{4}-\d\d-\d\d \d\d:\d\d:\d\d:\d{3}", "TIME", text)
    text = re.sub(r"-[0-9a-f]{8}\b", "-ID", text)
    return re.sub(r"\d+\.\d+(E-?\d+)?|\d+", lambda found: "N" + "." * ("." in found[0]), text)


def test_produced_records_are_consumed(cluster: RealCluster, filled: str) -> None:
    result = ours_only(cluster, CONSUME, "--topic", filled, "--num-records", str(RECORDS))
    header, line = result.stdout.splitlines()
    assert header.startswith("start.time, end.time, data.consumed.in.MB, MB.sec, data.consumed.in.nMsg, nMsg.sec, rebalance.time.ms")
    fields = line.split(", ")
    assert (fields[2], fields[4]) == ("0.1907", str(RECORDS))
    assert int(fields[6]) + int(fields[7]) > 0


def test_producer_waits_when_its_buffer_is_full(cluster: RealCluster, fresh_name: Callable[[str], str]) -> None:
    small = ("--command-property", "buffer.memory=50000", "linger.ms=1")
    result = ours_only(cluster, PRODUCE, "--topic", fresh_name("small"), *load(), *small)
    assert result.stdout.startswith(f"{RECORDS} records sent"), result
    assert result.stderr == ""


def test_throughput_limit_is_respected(cluster: RealCluster, fresh_name: Callable[[str], str]) -> None:
    result = ours_only(cluster, PRODUCE, "--topic", fresh_name("rate"), *load(1500, throughput=1000, interval_ms=500))
    *windows, total = result.stdout.splitlines()
    assert windows
    assert 0 < float(total.split()[3]) < 1250


def test_consumer_timeout_prints_a_warning(cluster: RealCluster, filled: str) -> None:
    result = ours_only(cluster, CONSUME, "--topic", filled, "--num-records", "1000000", "--timeout", "300", "--hide-header")
    warning, line = result.stdout.splitlines()
    assert warning == (
        "WARNING: Exiting before consuming the expected number of records: timeout (300 ms) exceeded."
        " You can use the --timeout option to increase the timeout."
    )
    assert int(line.split(", ")[4]) <= RECORDS  # on a busy machine, the timeout may expire before the first fetch


def test_records_are_sent_in_transactions_of_a_given_length(cluster: RealCluster, filled: str) -> None:
    result = ours_only(cluster, PRODUCE, "--topic", filled, *load(50), "--transactional-id", "tx", "--transaction-duration-ms", "10")
    assert (result.exit_code, result.stdout.startswith("50 records sent, ")) == (0, True), result
    describe = ("kafka-transactions", "describe", "--transactional-id", "tx")
    wait_until(lambda: "\tCompleteCommit" in ours_only(cluster, *describe).stdout, what="the markers of the last transaction")


def test_perf_tools_work_with_an_apache_kafka_broker(apache_cluster: Nodes, fresh_name: Callable[[str], str]) -> None:
    topic = fresh_name("foreign")
    produced = ours_only(apache_cluster, PRODUCE, "--topic", topic, *load())
    assert produced.stdout.startswith(f"{RECORDS} records sent, "), produced
    consumed = ours_only(apache_cluster, CONSUME, "--topic", topic, "--num-records", str(RECORDS), "--hide-header")
    assert consumed.stdout.split(", ")[4] == str(RECORDS), consumed
    measured = ours_only(apache_cluster, LATENCY, "--topic", topic, "--num-records", "5", "--producer-acks", "all", "--record-size", "10")
    assert measured.exit_code == 0, measured


PRODUCE_MATRIX: list[tuple[str, ...]] = [
    (*load(),),
    (*load(), "--command-property", "acks=1", "linger.ms=1", "batch.size=1000"),
    (*load(), "--producer-props", "acks=all", "compression.type=lz4"),
    (*load(), "--warmup-records", "500"),
    ("--num-records", "100", "--throughput", "-1", "--payload-monotonic", "--reporting-interval", "1000000"),
]


@pytest.mark.java
@pytest.mark.parametrize("arguments", PRODUCE_MATRIX, ids=" ".join)
def test_producer_output_matches_apache_kafka(
    cluster: RealCluster, filled: str, fresh_name: Callable[[str], str], arguments: tuple[str, ...]
) -> None:
    ours, apaches = both(cluster, PRODUCE, "--topic", fresh_name("p"), *arguments)
    assert_same(ours, apaches, normalise=lambda text: without_numbers(steady_once(text)), stderr="ignore")
    assert ours.stdout.split(" records sent")[0] == apaches.stdout.split(" records sent")[0]


@pytest.mark.java
@pytest.mark.parametrize(
    "arguments",
    [
        (),
        ("--date-format", "HH"),
        ("--hide-header", "--fetch-size", "1000", "--from-latest", "--num-records", "1", "--timeout", "300"),
        ("--show-detailed-stats", "--reporting-interval", "1000000"),
        ("--include", "fill.d"),
        ("--command-property", "client.id=me"),
    ],
    ids=" ".join,
)
def test_consumer_output_matches_apache_kafka(cluster: RealCluster, filled: str, arguments: tuple[str, ...]) -> None:
    topic = () if "--include" in arguments else ("--topic", filled)
    count = () if "--num-records" in arguments else ("--num-records", str(RECORDS))
    assert_same(*both(cluster, CONSUME, *topic, *count, *arguments), normalise=without_numbers, stderr="ignore")


@pytest.mark.java
def test_latency_output_matches_apache_kafka(cluster: RealCluster, fresh_name: Callable[[str], str]) -> None:
    arguments = ("--num-records", "20", "--producer-acks", "all", "--record-size", "10", "--record-key-size", "3", "--num-headers", "1")
    assert_same(*both(cluster, LATENCY, "--topic", fresh_name("l"), *arguments), normalise=without_topic_creation, stderr="ignore")
    by_position = (cluster.bootstrap, fresh_name("l"), "5", "1", "10")
    assert_same(run_ours(LATENCY, *by_position), run_apaches(LATENCY, *by_position), normalise=without_topic_creation, stderr="ignore")


@pytest.mark.stored_output
@pytest.mark.parametrize(
    ("tool", "arguments"),
    [
        (PRODUCE, ("--topic", "t", *load(0))),
        (PRODUCE, ("--topic", "t", "--num-records", "5", "--throughput", "-1")),
        (PRODUCE, ("--topic", "t", *load(5), "--payload-monotonic")),
        (PRODUCE, ("--topic", "t", *load(5), "--warmup-records", "5")),
        (PRODUCE, ("--topic", "t", *load(5), "--transaction-duration-ms", "0")),
        (PRODUCE, load(5)),
        (CONSUME, ("--topic", "t")),
        (CONSUME, ("--num-records", "5")),
        (CONSUME, ("--topic", "t", "--num-records", "5", "--reporting-interval", "0")),
        (LATENCY, ("--topic", "t", "--num-records", "5", "--producer-acks", "0", "--record-size", "5")),
        (LATENCY, ("--topic", "t", "--num-records", "0", "--producer-acks", "1", "--record-size", "5")),
        (LATENCY, ("--topic", "t", "--num-records", "5", "--producer-acks", "1", "--record-size", "-5")),
        (LATENCY, ("--topic", "t", "--num-records", "5", "--producer-acks", "1")),
    ],
)
def test_usage_errors_match_apache_kafka(cluster: RealCluster, tool: str, arguments: tuple[str, ...]) -> None:
    ours, apaches = both(cluster, tool, *arguments)
    assert (ours.exit_code, ours.stdout) == (apaches.exit_code, apaches.stdout), (ours, apaches)
    # argparse4j wraps its messages at the terminal width.
    ours_words, apaches_words = (" ".join(each.stderr.split()).replace("-- ", "--") for each in (ours, apaches))
    sentence = ours_words.partition(" Try kafka-")[0].removeprefix("kafka-producer-perf-test: error: ")
    assert sentence in apaches_words


def steady_once(text: str) -> str:
    """Removes the progress lines, whose number and position depend on timing."""
    return "\n".join(line for line in text.splitlines() if "max latency." not in line)


def without_topic_creation(text: str) -> str:
    return without_numbers("\n".join(line for line in text.splitlines() if "does not exist" not in line))
