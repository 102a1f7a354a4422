"""Compares kafka-reassign-partitions, kafka-leader-election, kafka-log-dirs and kafka-metadata-quorum with Apache Kafka's tools.

Sources: transcripts of the tools of Apache Kafka 4.3.1.
"""

from __future__ import annotations

import json
import re
import shlex
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path

import pytest
from confluent_kafka import Producer

from raftkafka.cluster.apache_kafka import ToolResult
from raftkafka.cluster.waiting import TIMEOUT_S, wait_until
from tests.cluster.real_cluster import RealCluster
from tests.cluster.test_log_directories import Cluster as TwoDirectories
from tests.java.tool_server import run_tool
from tests.tools.compare import assert_same, replacing, significant_lines
from tests.tools.in_process import both_in_process, both_on_separate_resources, run_in_process

pytestmark = pytest.mark.cluster

REASSIGN, ELECT, LOG_DIRS, QUORUM = "kafka-reassign-partitions", "kafka-leader-election", "kafka-log-dirs", "kafka-metadata-quorum"
NAMES = ("moves-1", "moves-2")
_JAVA_TRACE = re.compile(r"^(\tat |\t\.\.\. |Caused by: |java\.|org\.apache\.|com\.fasterxml\.).*\n?", re.MULTILINE)


def without_trace(text: str) -> str:
    """Removes the stack traces that Apache Kafka's kafka-reassign-partitions prints to stdout."""
    shown = _JAVA_TRACE.sub("", text)
    return shown.rstrip("\n") if "Error: " in shown else shown


@pytest.fixture(scope="module")
def our_cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[TwoDirectories]:
    """Three brokers with two log directories each."""
    cluster = TwoDirectories(tmp_path_factory.mktemp("ours"))
    try:
        cluster.up()
        yield cluster
    finally:
        cluster.close()


@pytest.fixture(scope="module")
def replicas(our_cluster: TwoDirectories) -> TwoDirectories:
    """The cluster with one small topic, and two topics with names of equal length that are large enough for a slow throttled move."""
    for topic, assignment in (("still", "1:2,2:3,3:1"), *((name, "1:2,2:3") for name in NAMES)):
        made = run_in_process(
            "kafka-topics", "--bootstrap-server", our_cluster.bootstrap, "--create", "--topic", topic, "--replica-assignment", assignment
        )
        assert made.exit_code == 0, made
    producer = Producer({"bootstrap.servers": our_cluster.bootstrap})
    for topic, count in (("still", 3), (NAMES[0], 800), (NAMES[1], 800)):
        for number in range(count):
            producer.produce(topic, partition=number % 2, value=bytes(10_000))
            producer.poll(0)
    assert producer.flush(TIMEOUT_S) == 0
    return our_cluster


def without_directories(text: str) -> str:
    """Replaces log directory paths, because the replicas of two topics may be in different directories."""
    return re.sub(r"/[^ \",.]*/node\d/data(-2)?", "DIR", text)


def same(text: str) -> str:
    """Removes the expected differences between the outputs for the two topics."""
    return without_directories(replacing(*NAMES)(text))


def plan_file(directory: Path, topic: str, targets: Mapping[int, Sequence[int]], **fields: object) -> str:
    partitions = [{"topic": topic, "partition": number, "replicas": list(target), **fields} for number, target in targets.items()]
    path = directory / f"{topic}.json"
    path.write_text(json.dumps({"version": 1, "partitions": partitions}))
    return str(path)


class Pair:
    """One plan per tool, each for its own topic. `step` runs both tools and compares their output."""

    def __init__(self, cluster: RealCluster, directory: Path, targets: Mapping[int, Sequence[int]]) -> None:
        self.cluster = cluster
        self.files = tuple(plan_file(directory, name, targets) for name in NAMES)

    def step(self, arguments: str) -> ToolResult:
        ours, apaches = both_on_separate_resources(
            self.cluster, REASSIGN, self.files, lambda path: ("--reassignment-json-file", path, *arguments.split())
        )
        assert_same(ours, apaches, normalise=same, stderr="all")
        return ours

    def one(self, index: int, arguments: str) -> str:
        """Runs only one tool, for steps that the two tools cannot run at the same time."""
        full = ("--bootstrap-server", self.cluster.bootstrap, "--reassignment-json-file", self.files[index], *arguments.split())
        results = run_in_process(REASSIGN, *full) if index == 0 else run_tool(REASSIGN, *full)
        assert significant_lines(results.stderr) == [], results
        return f"{results.exit_code}\n{same(results.stdout)}"

    def wait_until_nothing_moves(self) -> None:
        wait_until(
            lambda: "No partition" in run_in_process(REASSIGN, "--bootstrap-server", self.cluster.bootstrap, "--list").stdout,
            what="moves end",
        )


@pytest.mark.java
def test_execute_and_verify_match_apache_kafka(replicas: TwoDirectories, tmp_path: Path) -> None:
    pair = Pair(replicas, tmp_path, {0: [2, 3], 1: [3, 1]})
    pair.step("--verify")
    started = [pair.one(index, "--execute --additional") for index in (0, 1)]
    assert started[0] == started[1]
    assert "Successfully started partition reassignments for NAME-0,NAME-1" in started[0]
    pair.wait_until_nothing_moves()
    assert "Reassignment of partition moves-1-0 is completed." in pair.step("--verify").stdout
    assert_same(*both_in_process(replicas, REASSIGN, "--list"), stderr="all")


@pytest.mark.java
def test_throttled_reassignment_matches_apache_kafka(replicas: TwoDirectories, tmp_path: Path) -> None:
    pair = Pair(replicas, tmp_path, {0: [1, 2, 3], 1: [2, 1]})
    seen: list[list[str]] = [[], []]
    for index in (0, 1):
        output = seen[index]
        output.append(pair.one(index, "--execute --throttle 1000"))
        ours, apaches = both_in_process(replicas, REASSIGN, "--list")
        assert_same(ours, apaches, stderr="all")
        output.append(replacing(*NAMES)(ours.stdout))
        output.append(pair.one(index, "--verify"))
        output.append(pair.one(index, "--execute"))
        output.append(pair.one(index, "--execute --additional --throttle 2000"))
        output.append(_settings(replicas, NAMES[index]))
        output.append(pair.one(index, "--cancel --preserve-throttles"))
        output.append(_settings(replicas, NAMES[index]))
        output.append(pair.one(index, "--cancel"))
        output.append(_settings(replicas, NAMES[index]))
    assert seen[0] == seen[1]
    assert "still in progress" in seen[0][2]
    assert "throttled.rate=2000" in seen[0][5]
    assert "Successfully cancelled" in seen[0][6]
    assert "throttled" not in seen[0][9]
    pair.step("--verify --preserve-throttles")


def _settings(cluster: RealCluster, topic: str) -> str:
    """Returns the dynamic configs of a topic and of the brokers, which include the throttles."""
    shown = [
        run_in_process("kafka-configs", "--bootstrap-server", cluster.bootstrap, "--describe", *entity).stdout
        for entity in (("--topic", topic), ("--entity-type", "brokers"))
    ]
    return replacing(*NAMES)("".join(shown))


def _is_current_replica(part: Mapping[str, object], topic: str) -> bool:
    return part["partition"] == f"{topic}-0" and not part["isFuture"]


@pytest.mark.java
def test_log_directory_moves_match_apache_kafka(replicas: TwoDirectories, tmp_path: Path) -> None:
    """The moves happen on broker 2, which has partition 0 of both topics."""
    first, second = (str(path) for path in (replicas.node(2).data_dir, replicas.second(2)))

    def directory_of(topic: str) -> str:
        shown = run_in_process(
            LOG_DIRS, "--bootstrap-server", replicas.bootstrap, *f"--describe --broker-list 2 --topic-list {topic}".split()
        )
        (broker,) = json.loads(shown.stdout.splitlines()[-1])["brokers"]
        (found,) = [each["logDir"] for each in broker["logDirs"] for part in each["partitions"] if _is_current_replica(part, topic)]
        return str(found)

    targets = {topic: second if directory_of(topic) == first else first for topic in NAMES}
    pair = Pair(replicas, tmp_path, {0: [2, 3]})
    pair.files = tuple(plan_file(tmp_path, topic, {0: [2, 3]}, log_dirs=[targets[topic], "any"]) for topic in NAMES)
    assert "Partition moves-1-0 on broker 2 is not being moved from log dir" in pair.step("--verify").stdout
    assert "Successfully started moving log directory to" in pair.step("--execute --replica-alter-log-dirs-throttle 100000000").stdout
    for topic in NAMES:
        wait_until(lambda topic=topic: directory_of(topic) == targets[topic], what=f"{topic} in its new directory")
    assert "Reassignment of replica moves-1-0-2 completed successfully." in pair.step("--verify").stdout
    pair.files = tuple(plan_file(tmp_path, topic, {0: [2, 3]}, log_dirs=["/nowhere", "any"]) for topic in NAMES)
    rejected = pair.one(0, "--execute")
    assert rejected.splitlines()[-1] == "Error: Failed to alter dir for NAME-0-2"
    assert rejected == without_trace(pair.one(1, "--execute")) + "\n"


@pytest.mark.java
def test_generate_matches_apache_kafka(replicas: TwoDirectories, tmp_path: Path) -> None:
    """The proposal is random, so the test compares only its structure."""
    path = tmp_path / "topics.json"
    path.write_text(json.dumps({"topics": [{"topic": "still"}], "version": 1}))
    for arguments in ("--broker-list 1,2,3 --generate", "--broker-list 1,2,3 --generate --disable-rack-aware"):
        ours, apaches = both_in_process(replicas, REASSIGN, "--topics-to-move-json-file", str(path), *arguments.split())
        assert_same(ours, apaches, normalise=lambda text: re.sub(r'("replicas":)\[[\d,]+\](,"log_dirs":\["any")', r"\1[R]\2", text))
        proposal = json.loads(ours.stdout.splitlines()[-1])
        assert all(sorted(set(each["replicas"])) == sorted(each["replicas"]) for each in proposal["partitions"])
    for brokers in ("1", "1,1", "7,8", "x"):
        results = both_in_process(replicas, REASSIGN, "--topics-to-move-json-file", str(path), "--broker-list", brokers, "--generate")
        assert_same(*results, normalise=without_trace, stderr="all")


@pytest.mark.stored_output
@pytest.mark.parametrize(
    "document",
    [
        {"partitions": []},
        {"partitions": [{"topic": "still", "partition": 0, "replicas": [1, 1]}]},
        {"partitions": [{"topic": "missing", "partition": 0, "replicas": [1]}]},
        {"partitions": [{"topic": "still", "partition": 9, "replicas": [1]}]},
        {"partitions": [{"topic": "still", "partition": 0, "replicas": [9]}]},
        {"partitions": [{"topic": "still"}]},
        {"version": 3},
    ],
)
def test_invalid_plan_errors_match_apache_kafka(replicas: TwoDirectories, tmp_path: Path, document: object) -> None:
    path = tmp_path / "plan.json"
    path.write_text(json.dumps(document))
    only_execute_minds = document == {"partitions": []} or "[9]" in path.read_text()
    for action in ("--execute",) if only_execute_minds else ("--execute", "--verify", "--cancel"):
        results = both_in_process(replicas, REASSIGN, "--reassignment-json-file", str(path), action)
        assert_same(*results, normalise=without_trace, stderr="all")


@pytest.mark.java
def test_clearing_throttles_on_a_dead_broker_fails_immediately(replicas: TwoDirectories, tmp_path: Path) -> None:
    """Apache Kafka's tool waits a minute for the broker."""
    path = plan_file(tmp_path, "still", {0: [9]})
    output = run_in_process(REASSIGN, "--bootstrap-server", replicas.bootstrap, "--reassignment-json-file", path, "--verify")
    assert output.exit_code == 1
    assert output.stdout.splitlines()[-1].endswith("TimeoutException: Broker 9 is not alive, so its throttles cannot be changed.")


@pytest.mark.java
def test_disallow_replication_factor_change_matches_apache_kafka(replicas: TwoDirectories, tmp_path: Path) -> None:
    path = plan_file(tmp_path, "still", {2: [1, 2, 3]})
    arguments = ("--reassignment-json-file", path, "--execute", "--disallow-replication-factor-change")
    assert_same(*both_in_process(replicas, REASSIGN, *arguments), stderr="all")


@pytest.mark.stored_output
@pytest.mark.parametrize(
    "arguments",
    [
        "",
        "--verify",
        "--list --verify",
        "--list --throttle 1",
        "--execute",
        "--generate --topics-to-move-json-file x",
        "--execute --reassignment-json-file x --preserve-throttles",
        "--execute --reassignment-json-file /nowhere",
        "--list --bootstrap-controller x:1 --bootstrap-server x:1",
    ],
)
def test_reassign_partitions_usage_errors_match_apache_kafka(replicas: TwoDirectories, arguments: str) -> None:
    assert_same(*both_in_process(replicas, REASSIGN, *shlex.split(arguments)), normalise=without_trace)


# --- leaders


@pytest.mark.java
def test_elections_match_apache_kafka(replicas: TwoDirectories, tmp_path: Path) -> None:
    path = tmp_path / "elections.json"

    def named(*partitions: tuple[str, int]) -> None:
        path.write_text(json.dumps({"partitions": [{"topic": topic, "partition": number} for topic, number in partitions]}))

    named(("still", 0), ("still", 2), ("still", 9), ("missing", 0))
    for arguments in (
        f"--election-type preferred --path-to-json-file {path}",
        "--election-type preferred --topic still --partition 0",
        "--election-type unclean --topic still --partition 0",
        "--election-type UNCLEAN --all-topic-partitions",
        "--election-type preferred --topic missing --partition 0",
        "--election-type bogus --topic still --partition 0",
        "--election-type preferred --topic still",
        "--election-type preferred --partition 0 --all-topic-partitions",
        "--election-type preferred",
        "--topic still --partition 0",
        "",
    ):
        assert_same(*both_in_process(replicas, ELECT, *arguments.split()))
    for text in ('{"partitions": [{"topic": "a", "partition": 0}, {"topic": "a", "partition": 0}]}', "{}", "nonsense"):
        path.write_text(text)
        assert_same(*both_in_process(replicas, ELECT, "--election-type", "preferred", "--path-to-json-file", str(path)))


@pytest.mark.java
def test_preferred_election_is_not_needed_for_a_preferred_leader(replicas: TwoDirectories) -> None:
    for run, topic in ((run_in_process, "home-1"), (run_tool, "home-2")):
        address = ("--bootstrap-server", replicas.bootstrap)
        run_in_process("kafka-topics", *address, "--create", "--topic", topic, "--replica-assignment", "1:2")
        assert replicas.leader_of(topic) == 1
        output = run(ELECT, *address, "--election-type", "preferred", "--topic", topic, "--partition", "0")
        assert (output.exit_code, output.stdout) == (0, f"Valid replica already elected for partitions {topic}-0\n"), output


# --- directories


@pytest.mark.java
@pytest.mark.parametrize(
    "arguments",
    [
        "--describe --topic-list still,missing",
        "--describe --broker-list 2,1 --topic-list still",
        "--describe --broker-list 1,9,8",
        "--describe --broker-list x",
        "--describe",
        "--topic-list still",
        "",
    ],
)
def test_log_dirs_output_matches_apache_kafka(replicas: TwoDirectories, arguments: str) -> None:
    assert_same(*both_in_process(replicas, LOG_DIRS, *arguments.split()))


# --- the quorum


def changing(text: str) -> str:
    """Replaces the values that change over time: offsets, lags and timestamps."""
    text = re.sub(r"(HighWatermark|MaxFollowerLag|MaxFollowerLagTimeMs):\s+-?\d+", r"\1: N", text)
    text = re.sub(r"\b\d{13}\b *", "TIME", re.sub(r"-?\d+ ms ago *", "AGO", text))
    return re.sub(r"^(\d+ *\t\S+\t)\d+ *\t-?\d+ *\t", r"\1N\tN\t", text, flags=re.MULTILINE)


@pytest.mark.java
@pytest.mark.parametrize(
    "arguments",
    [
        "describe --status",
        "describe --replication",
        "describe --replication --human-readable",
        "describe",
        "describe --status --replication",
        "describe --status --human-readable",
        "add-controller",
        "remove-controller -i -3 -d AAAAAAAAAAAAAAAAAAAAAQ",
        "remove-controller -i 9 -d nonsense",
        "remove-controller -i 9 -d AAAAAAAAAAAAAAAAAAAAAQ --dry-run",
        "--command-config /nowhere add-controller",
    ],
)
def test_metadata_quorum_output_matches_apache_kafka(replicas: TwoDirectories, arguments: str) -> None:
    assert_same(*both_in_process(replicas, QUORUM, *arguments.split()), normalise=changing, stderr="all")


@pytest.mark.java
def test_add_controller_dry_run_matches_apache_kafka(replicas: TwoDirectories) -> None:
    path = str(replicas.node(2).properties_path)
    assert_same(*both_in_process(replicas, QUORUM, "--command-config", path, "add-controller", "--dry-run"), stderr="all")


@pytest.mark.java
def test_removing_an_unknown_voter_matches_apache_kafka(replicas: TwoDirectories) -> None:
    arguments = "remove-controller -i 9 -d AAAAAAAAAAAAAAAAAAAAAQ"
    ours, apaches = both_in_process(replicas, QUORUM, *arguments.split())
    assert ours.exit_code == apaches.exit_code == 1
    assert ours.stderr.startswith("org.apache.kafka.common.errors.VoterNotFoundException: ")
    assert significant_lines(apaches.stderr)[0].startswith("org.apache.kafka.common.errors.VoterNotFoundException: ")
