"""Compares kafka-share-groups, the console share consumer and its perf test with Apache Kafka's tools on one raftkafka cluster.

Sources: transcripts of the tools of Apache Kafka 4.3.1.
"""

from __future__ import annotations

import re
import shlex
import threading
import zlib
from collections.abc import Iterator

import pytest
from confluent_kafka import Producer, ShareConsumer

from raftkafka.cluster.waiting import wait_until
from tests.cluster.real_cluster import RealCluster
from tests.tools.compare import HasBootstrap, assert_same, replacing
from tests.tools.in_process import both_in_process, both_on_separate_resources, run_in_process

pytestmark = pytest.mark.cluster

TOOL = "kafka-share-groups"
TOPICS = {"alpha": 3, "beta": 1}
RECORDS = 10
DESCRIPTIONS = ["", "--offsets", "--verbose", "--members", "--members --verbose", "--state", "--state --verbose"]


def from_the_start(cluster: HasBootstrap, *groups: str) -> None:
    """Makes the groups start at the earliest offset. By default a share group starts at the latest."""
    for group in groups:
        given = ("--alter", "--entity-type", "groups", "--entity-name", group, "--add-config", "share.auto.offset.reset=earliest")
        assert run_in_process("kafka-configs", "--bootstrap-server", cluster.bootstrap, *given).exit_code == 0


def read(cluster: HasBootstrap, group: str, stop: threading.Event) -> None:
    """Consumes the first topic until `stop` is set. Each poll acknowledges the records of the previous poll."""
    consumer = ShareConsumer({"bootstrap.servers": cluster.bootstrap, "group.id": group, "client.id": "reader"})
    consumer.subscribe(["alpha"])
    while not stop.is_set():
        consumer.poll(0.2)
    consumer.close()


def wait_until_all_is_read(cluster: HasBootstrap, group: str) -> None:
    """Waits until the group has accepted all records, so that the state cannot change between the two tools."""

    def settled() -> bool:
        shown = run_in_process(TOOL, "--bootstrap-server", cluster.bootstrap, "--describe", "--group", group)
        rows = [line.split() for line in shown.stdout.splitlines() if line.startswith(group)]
        return len(rows) == TOPICS["alpha"] and all(row[3:] == [str(RECORDS), "0"] for row in rows)

    wait_until(settled, what=f"{group} has read everything")


@pytest.fixture(scope="module")
def groups(our_cluster: RealCluster) -> Iterator[RealCluster]:
    """The cluster with one group that has a member, and one empty group."""
    for topic, partitions in TOPICS.items():
        made = ("--create", "--topic", topic, "--partitions", str(partitions))
        assert run_in_process("kafka-topics", "--bootstrap-server", our_cluster.bootstrap, *made).exit_code == 0
    producer = Producer({"bootstrap.servers": our_cluster.bootstrap})
    for topic, partitions in TOPICS.items():
        for number in range(RECORDS * partitions):
            producer.produce(topic, partition=number % partitions, key=f"k{number}", value=str(number))
    producer.flush()
    names = ("g-live", "g-empty")
    from_the_start(our_cluster, *names)
    stops = {name: threading.Event() for name in names}
    threads = {name: threading.Thread(target=read, args=(our_cluster, name, stops[name])) for name in names}
    for thread in threads.values():
        thread.start()
    try:
        for name in names:
            wait_until_all_is_read(our_cluster, name)
        stops["g-empty"].set()
        threads["g-empty"].join()
        yield our_cluster
    finally:
        for name in names:
            stops[name].set()
            threads[name].join()


@pytest.mark.java
@pytest.mark.parametrize("group", ["g-empty", "g-live", "g-missing"])
def test_describe_matches_apache_kafka(groups: RealCluster, group: str) -> None:
    for options in DESCRIPTIONS:
        assert_same(*both_in_process(groups, TOOL, "--describe", "--group", group, *options.split()), stderr="ignore")


@pytest.mark.java
@pytest.mark.parametrize(
    "arguments",
    [
        "--list",
        "--list --state",
        "--list --state stable",
        "--list --state=empty,stable",
        "--describe --all-groups",
        "--describe --all-groups --members",
        "--describe --group g-empty --group g-missing",
        "--delete --group g-live",
        "--delete --group missing-1",
        "--delete-offsets --group g-live --topic alpha",
        "--delete-offsets --group g-missing --topic alpha",
        "--delete-offsets --group g-empty --topic nothing",
        "--reset-offsets --group g-live --topic alpha --to-earliest --execute",
        "--reset-offsets --group g-empty --topic alpha --to-earliest --dry-run",
        "--reset-offsets --group g-empty --topic alpha --to-earliest",
        "--reset-offsets --group g-empty --topic alpha:0,2 --topic beta --to-latest --dry-run",
        "--reset-offsets --group g-empty --all-topics --to-datetime 2026-01-01T00:00:00.000 --dry-run",
        "--reset-offsets --group g-empty --topic nothing --to-latest --dry-run",
        "--reset-offsets --group g-new --topic alpha --to-latest --dry-run",
        "--version",
    ],
)
def test_output_matches_apache_kafka(groups: RealCluster, arguments: str) -> None:
    assert_same(*both_in_process(groups, TOOL, *shlex.split(arguments)), stderr="ignore")


@pytest.mark.java
@pytest.mark.parametrize("arguments", ["--list", "--list --share", "--list --group-type share", "--list --protocol share"])
def test_kafka_groups_matches_apache_kafka(groups: RealCluster, arguments: str) -> None:
    assert_same(*both_in_process(groups, "kafka-groups", *arguments.split()), stderr="ignore")


@pytest.mark.java
def test_modifying_commands_match_apache_kafka(groups: RealCluster) -> None:
    """Each tool applies every modifying command to its own group. The group names have the same length."""
    names = ("life-1", "life-2")
    for arguments in (
        "--reset-offsets --group NAME --topic alpha --to-latest --execute",
        "--describe --group NAME",
        "--reset-offsets --group NAME --topic alpha:1 --to-earliest --execute",
        "--reset-offsets --group NAME --topic beta --to-earliest --execute",
        "--describe --group NAME --verbose",
        "--delete-offsets --group NAME --topic beta",
        "--describe --group NAME",
        "--delete --group NAME",
        "--describe --group NAME",
    ):
        given = arguments
        results = both_on_separate_resources(groups, TOOL, names, lambda group, given=given: tuple(given.replace("NAME", group).split()))
        assert_same(*results, normalise=replacing(*names), stderr="ignore")


@pytest.mark.stored_output
@pytest.mark.parametrize(
    "arguments",
    [
        "",
        "--bogus",
        "--group",
        "--list --describe",
        "--describe",
        "--describe --group g --members --state",
        "--delete",
        "--delete-offsets --group g",
        "--list --state bogus",
        "--list --members",
        "--reset-offsets --to-earliest --topic alpha",
        "--reset-offsets --group g-empty --to-earliest",
        "--reset-offsets --group g-empty --topic alpha",
        "--reset-offsets --group g-empty --topic alpha --to-earliest --to-latest",
        "--reset-offsets --group g-empty --topic alpha --to-earliest --execute --dry-run",
    ],
)
def test_usage_errors_match_apache_kafka(groups: RealCluster, arguments: str) -> None:
    """Java lists options in a different order on each run, so the test compares sorted words."""
    ours, apaches = both_in_process(groups, TOOL, *shlex.split(arguments))
    assert_same(ours, apaches, normalise=lambda text: " ".join(sorted(re.sub(r"[,.]", " ", text).split())))
    assert ours.exit_code == 1


@pytest.mark.java
@pytest.mark.parametrize(
    "options",
    [
        "--max-messages 10",
        "--max-messages 10 --formatter-property print.key=true --formatter-property print.delivery=true",
        "--max-messages 10 --formatter-property print.partition=true --formatter-property print.offset=true",
        "--max-messages 10 --reject",
        "--reject --release",
        "",
    ],
)
def test_console_share_consumer_matches_apache_kafka(groups: RealCluster, options: str) -> None:
    """Each tool uses its own group, which starts at the earliest offset."""
    number = zlib.crc32(options.encode())
    names = (f"console-1-{number}", f"console-2-{number}")
    from_the_start(groups, *names)
    topic = ("--topic", "beta") if options else ()
    results = both_on_separate_resources(
        groups, "kafka-console-share-consumer", names, lambda group: (*topic, "--group", group, *options.split(), "--timeout-ms", "120000")
    )
    assert_same(*results, stderr="ignore")


@pytest.mark.java
def test_share_state_dump_matches_apache_kafka(groups: RealCluster) -> None:
    """Apache Kafka's tool can decode the records that our share coordinators write."""
    directories = [groups.node(node_id).data_dir for node_id in groups.node_ids]
    logs = ",".join(str(path) for each in directories for path in sorted(each.glob("__share_group_state-*/*.log")))
    ours, apaches = both_in_process(groups, "kafka-dump-log", "--share-group-state-decoder", "--files", logs)
    assert_same(ours, apaches)
    assert '"groupId":"g-live"' in ours.stdout


@pytest.mark.java
def test_perf_test_reports_consumed_records(groups: RealCluster) -> None:
    """The columns match Apache Kafka's. Only the record count is checked, because the other numbers vary between runs."""
    names = ("bench-1", "bench-2")
    from_the_start(groups, *names)
    options = ("--topic", "alpha", "--num-records", str(RECORDS), "--timeout", "120000")
    results = both_on_separate_resources(groups, "kafka-share-consumer-perf-test", names, lambda group: (*options, "--group", group))
    (ours, apaches) = ([line.split(", ") for line in each.stdout.splitlines()] for each in results)
    assert ours[0] == apaches[0]
    assert len(ours[1]) == len(apaches[1]) == len(ours[0])
    assert int(ours[1][5]) >= RECORDS <= int(apaches[1][5])
