"""Compares the main commands of every tool with Apache Kafka's tools on an Apache Kafka 4.3.1 broker.

Most other comparisons use raftkafka brokers. Here the tool is the only raftkafka code under test.
"""

from __future__ import annotations

import json
import re
import shlex
from pathlib import Path

import pytest
from confluent_kafka.admin import AclBinding, AclOperation, AclPermissionType, AdminClient, ResourcePatternType, ResourceType

from raftkafka.cluster.nodes import Nodes
from raftkafka.cluster.waiting import TIMEOUT_S, wait_until
from tests.java.apache_kafka import run_tool as run_as_process
from tests.java.tool_server import run_tool
from tests.tools.compare import assert_same, both, ours_only, replacing, run_ours, with_bootstrap

pytestmark = [pytest.mark.cluster, pytest.mark.java]

Arguments = str


@pytest.fixture(scope="module")
def apache(apache_cluster: Nodes) -> Nodes:
    """The broker with two topics that contain records, and a group that has consumed one of them."""
    for topic in ("read.ours", "read.java"):
        assert ours_only(apache_cluster, "kafka-topics", "--create", "--topic", topic, "--partitions", "3").exit_code == 0
        lines = "".join(f"key{number}\tvalue{number}\n" for number in range(20))
        sent = ours_only(apache_cluster, "kafka-console-producer", "--topic", topic, "--reader-property", "parse.key=true", stdin=lines)
        assert sent.exit_code == 0, sent
    consumed = ours_only(
        apache_cluster, "kafka-console-consumer", "--topic", "read.ours", "--group", "readers", "--from-beginning", "--max-messages", "20"
    )
    assert (consumed.exit_code, consumed.stderr) == (0, "Processed a total of 20 messages\n"), consumed
    return apache_cluster


@pytest.mark.parametrize(
    ("tool", "arguments"),
    [
        ("kafka-topics", "--list"),
        ("kafka-topics", "--describe"),
        ("kafka-topics", "--describe --under-min-isr-partitions"),
        ("kafka-topics", "--describe --topics-with-overrides"),
        ("kafka-topics", "--describe --topic missing"),
        ("kafka-topics", "--create --topic read.ours"),
        ("kafka-topics", "--alter --topic read.ours --partitions 1"),
        ("kafka-get-offsets", ""),
        ("kafka-get-offsets", "--topic read.ours --time earliest"),
        ("kafka-get-offsets", "--topic read.ours --time -3"),
        ("kafka-broker-api-versions", ""),
        ("kafka-cluster", "cluster-id"),
        ("kafka-cluster", "list-endpoints"),
        ("kafka-cluster", "unregister --id 77"),
        ("kafka-features", "describe"),
        ("kafka-features", "upgrade --feature no.such=1"),
        ("kafka-features", "upgrade --feature group.version=1 --dry-run"),
        ("kafka-features", "downgrade --feature group.version=0 --dry-run"),
        ("kafka-features", "disable --feature share.version --dry-run"),
        ("kafka-configs", "--describe --topic read.ours"),
        ("kafka-configs", "--describe --topic read.ours --all"),
        ("kafka-configs", "--describe --broker 1 --all"),
        ("kafka-configs", "--describe --broker-defaults"),
        ("kafka-consumer-groups", "--list"),
        ("kafka-consumer-groups", "--list --state"),
        ("kafka-consumer-groups", "--describe --group readers"),
        ("kafka-consumer-groups", "--describe --group readers --state"),
        ("kafka-consumer-groups", "--describe --all-groups"),
        ("kafka-consumer-groups", "--reset-offsets --group readers --topic read.ours --to-earliest --dry-run"),
        ("kafka-consumer-groups", "--describe --group missing"),
        ("kafka-console-consumer", "--topic read.ours --partition 0 --offset earliest --max-messages 3"),
        ("kafka-leader-election", "--election-type preferred --topic read.ours --partition 0"),
        ("kafka-log-dirs", "--describe --topic-list read.ours"),
        ("kafka-reassign-partitions", "--list"),
        ("kafka-metadata-quorum", "describe --replication"),
    ],
)
def test_output_matches_apache_kafka(apache: Nodes, tool: str, arguments: Arguments) -> None:
    changing = re.compile(r"Epoch: \d+|\b\d{13}\b")
    if tool == "kafka-metadata-quorum":
        changing = re.compile(r"\b\d{2,}\b")
    assert_same(*both(apache, tool, *shlex.split(arguments)), normalise=lambda text: changing.sub("N", text))


def test_producers_use_the_same_partitioner(apache: Nodes) -> None:
    """Both producers map keys to the same partitions. Apache Kafka's runs as a process, because it flushes only on exit."""
    lines = "".join(f"key{number}\tvalue{number}\n" for number in range(20))
    ours_only(apache, "kafka-topics", "--create", "--topic", "hashed", "--partitions", "3")
    sent = run_as_process(
        "kafka-console-producer",
        *with_bootstrap(apache, "kafka-console-producer", ("--topic", "hashed", "--reader-property", "parse.key=true")),
        stdin=lines,
    )
    assert sent.exit_code == 0, sent
    counts = [
        re.sub(r"^[^:]*:", "", ours_only(apache, "kafka-get-offsets", "--topic", topic).stdout, flags=re.MULTILINE)
        for topic in ("read.ours", "hashed")
    ]
    assert counts[0] == counts[1]


def test_modifying_commands_match_apache_kafka(apache: Nodes, tmp_path: Path) -> None:
    """Each implementation creates a topic, changes its configs, produces and deletes records, adds partitions and deletes it."""
    same = replacing("life.ours", "life.java")

    def do(tool: str, arguments: str, *, stdin: str = "") -> None:
        results = []
        for topic, run in (("life.ours", run_ours), ("life.java", run_tool)):
            offsets = tmp_path / f"{topic}.json"
            offsets.write_text(json.dumps({"partitions": [{"topic": topic, "partition": 0, "offset": 2}], "version": 1}))
            full = with_bootstrap(apache, tool, tuple(shlex.split(arguments.format(topic=topic, offsets=offsets))))
            results.append(run(tool, *full, stdin=stdin))
        assert_same(*results, normalise=same)

    do("kafka-topics", "--create --topic {topic} --config retention.ms=1000000")
    do("kafka-configs", "--alter --topic {topic} --add-config max.message.bytes=100000,retention.ms=2000000")
    do("kafka-configs", "--describe --topic {topic}")
    do("kafka-configs", "--alter --topic {topic} --add-config no.such.key=1")
    do("kafka-configs", "--alter --topic {topic} --delete-config retention.ms")
    do("kafka-console-producer", "--topic {topic}", stdin="a\nb\nc\n")
    do("kafka-console-consumer", "--topic {topic} --from-beginning --max-messages 3")
    do("kafka-delete-records", "--offset-json-file {offsets}")
    do("kafka-get-offsets", "--topic {topic} --time earliest")
    do("kafka-topics", "--alter --topic {topic} --partitions 3")
    do("kafka-topics", "--delete --topic {topic}")
    wait_until(lambda: "life." not in ours_only(apache, "kafka-topics", "--list").stdout, what="both topics are gone")
    do("kafka-topics", "--delete --topic {topic}")


@pytest.fixture(scope="module")
def denied(apache: Nodes) -> Nodes:
    """The broker with ACLs that deny all access to the topic `secret` and the group `secrets`."""
    ours_only(apache, "kafka-topics", "--create", "--topic", "secret")
    everything = ResourcePatternType.LITERAL, "User:*", "*", AclOperation.ALL, AclPermissionType.DENY
    rules = [AclBinding(ResourceType.TOPIC, "secret", *everything), AclBinding(ResourceType.GROUP, "secrets", *everything)]
    admin = AdminClient({"bootstrap.servers": apache.bootstrap})
    for made in admin.create_acls(rules).values():
        made.result(TIMEOUT_S)
    return apache


@pytest.mark.parametrize(
    ("tool", "arguments"),
    [
        ("kafka-topics", "--list"),
        ("kafka-topics", "--create --topic secret"),
        ("kafka-topics", "--describe --topic secret"),
        ("kafka-topics", "--alter --topic secret --partitions 3"),
        ("kafka-topics", "--delete --topic secret"),
        ("kafka-get-offsets", "--topic secret"),
        ("kafka-configs", "--describe --topic secret"),
        ("kafka-configs", "--alter --topic secret --add-config retention.ms=1"),
        ("kafka-consumer-groups", "--list"),
        ("kafka-consumer-groups", "--describe --group secrets"),
        ("kafka-consumer-groups", "--delete --group secrets"),
        ("kafka-leader-election", "--election-type preferred --topic secret --partition 0"),
        ("kafka-console-consumer", "--topic secret --from-beginning --timeout-ms 120000"),
        ("kafka-console-consumer", "--topic read.ours --group secrets --timeout-ms 120000"),
    ],
)
def test_authorization_errors_match_apache_kafka(denied: Nodes, tool: str, arguments: Arguments) -> None:
    assert_same(*both(denied, tool, *shlex.split(arguments)))


def test_delete_records_reports_authorization_failure(denied: Nodes, tmp_path: Path) -> None:
    """Our tool reports the error. Apache Kafka's waits a minute for the leader of a topic that it may not describe."""
    path = tmp_path / "offsets.json"
    path.write_text('{"partitions": [{"topic": "secret", "partition": 0, "offset": 1}]}')
    done = ours_only(denied, "kafka-delete-records", "--offset-json-file", str(path))
    assert "secret-0\terror: org.apache.kafka.common.errors.TopicAuthorizationException: " in done.stdout, done


def test_removing_an_unknown_voter_fails(apache: Nodes) -> None:
    voter = "remove-controller --controller-id 9 --controller-directory-id 3kFHlYBASI2ehLdkxqIQRA"
    ours, apaches = both(apache, "kafka-metadata-quorum", *shlex.split(voter))
    assert ours.exit_code == apaches.exit_code == 1
    assert "Traceback" not in ours.stderr
