"""Compares kafka-transactions with Apache Kafka's tool, on an Apache Kafka broker and on three raftkafka brokers.

Sources: transcripts of the tool of Apache Kafka 4.3.1; KIP-664.
"""

from __future__ import annotations

import re
import shlex
from collections.abc import Iterator

import pytest
from confluent_kafka import Consumer, KafkaException, Producer, TopicPartition

from raftkafka.cluster.waiting import TIMEOUT_S, wait_until
from tests.tools.compare import HasBootstrap, assert_same, both, ours_only
from tests.tools.transaction_fixtures import DONE_ID, OPEN_ID, begin, leave_hanging, transactional_producer

pytestmark = [pytest.mark.cluster, pytest.mark.java]

TOOL = "kafka-transactions"
TOPIC = "in.transactions"


@pytest.fixture(scope="module", params=["apache_cluster", "our_cluster"])
def cluster(request: pytest.FixtureRequest) -> Iterator[HasBootstrap]:
    """A cluster with a committed transaction, an open one, and a hanging one in partition 0."""
    cluster: HasBootstrap = request.getfixturevalue(request.param)
    made = ours_only(cluster, "kafka-topics", "--create", "--topic", TOPIC, "--partitions", "2")
    assert made.exit_code == 0, made
    set_verification(cluster, "false")
    leave_hanging(cluster.bootstrap, TOPIC)
    set_verification(cluster, "true")
    done, still_open = (transactional_producer(cluster.bootstrap, each) for each in (DONE_ID, OPEN_ID))
    begin(done, TOPIC, 1)
    done.commit_transaction()
    begin(still_open, TOPIC, 2)
    wait_until(lambda: "CompleteCommit" in ours_only(cluster, TOOL, "list").stdout, what="the end of the transaction that is done")
    yield cluster
    still_open.abort_transaction()


def set_verification(cluster: HasBootstrap, value: str) -> None:
    setting = f"transaction.partition.verification.enable={value}"
    changed = ours_only(cluster, "kafka-configs", "--alter", "--entity-type", "brokers", "--entity-default", "--add-config", setting)
    assert changed.exit_code == 0, changed


def without_durations(text: str) -> str:
    """Replaces the duration of the open transaction, which changes between calls."""
    return re.sub(r"(\t\d{13} *\t)\d+ *\t", r"\1N\t", text)


@pytest.mark.parametrize(
    "arguments",
    [
        "list",
        "list --duration-filter 1",
        "list --transactional-id-pattern 'open.*'",
        "list --duration-filter soon",
        f"describe --transactional-id {OPEN_ID}",
        f"describe --transactional-id {DONE_ID}",
        "describe --transactional-id missing",
        "describe",
        f"describe-producers --topic {TOPIC} --partition 0",
        f"describe-producers --topic {TOPIC} --partition 1 --broker-id 1",
        f"describe-producers --topic {TOPIC}",
        f"find-hanging --topic {TOPIC}",
        f"find-hanging --topic {TOPIC} --max-transaction-timeout 0",
        f"find-hanging --topic {TOPIC} --partition 0 --max-transaction-timeout 0",
        "find-hanging --broker-id 1 --max-transaction-timeout 0",
        "find-hanging --topic missing",
        "find-hanging",
        "find-hanging --partition 0",
        f"abort --topic {TOPIC} --partition 0 --start-offset 77",
        f"abort --topic {TOPIC} --partition 0",
        f"abort --topic {TOPIC} --partition 0 --producer-id 7",
        "forceTerminateTransaction",
        "list --no-such-option",
    ],
)
def test_output_matches_apache_kafka(cluster: HasBootstrap, arguments: str) -> None:
    assert_same(*both(cluster, TOOL, *shlex.split(arguments)), normalise=without_durations)


def test_aborting_a_hanging_transaction_unblocks_consumers(cluster: HasBootstrap) -> None:
    """The open transaction is not reported as hanging, because its coordinator will complete it."""
    search = ("find-hanging", "--topic", TOPIC, "--max-transaction-timeout", "0")
    [_, hanging] = ours_only(cluster, TOOL, *search).stdout.splitlines()
    _, partition, _, _, _, start_offset, _, _ = (cell.strip() for cell in hanging.rstrip("\t").split("\t"))
    before = last_stable_offset(cluster)
    assert (partition, start_offset, before) == ("0", "0", 0)
    aborted = ours_only(cluster, TOOL, "abort", "--topic", TOPIC, "--partition", partition, "--start-offset", start_offset)
    assert (aborted.exit_code, aborted.stdout, aborted.stderr) == (0, "", "")
    assert len(ours_only(cluster, TOOL, *search).stdout.splitlines()) == 1
    assert last_stable_offset(cluster) > before


def last_stable_offset(cluster: HasBootstrap) -> int:
    """Returns the last stable offset of partition 0."""
    consumer = Consumer({"bootstrap.servers": cluster.bootstrap, "group.id": "none", "isolation.level": "read_committed"})
    try:
        _, end = consumer.get_watermark_offsets(TopicPartition(TOPIC, 0), timeout=TIMEOUT_S)
        return int(end)
    finally:
        consumer.close()


@pytest.mark.parametrize("command", [("forceTerminateTransaction", "--transactionalId"), ("force-terminate", "--transactional-id")])
def test_force_terminate_fences_the_producer(cluster: HasBootstrap, command: tuple[str, str]) -> None:
    producer: Producer = transactional_producer(cluster.bootstrap, "to-be-ended")
    begin(producer, TOPIC, 1)
    ended = ours_only(cluster, TOOL, *command, "to-be-ended")
    assert (ended.exit_code, ended.stdout, ended.stderr) == (0, "", "")
    with pytest.raises(KafkaException):
        producer.commit_transaction(TIMEOUT_S)


def test_read_committed_consumer_matches_apache_kafka(cluster: HasBootstrap) -> None:
    """Partition 1 contains only a record of the open transaction."""
    read = ("--topic", TOPIC, "--partition", "1", "--offset", "earliest", "--max-messages", "1")
    ours, apaches = both(cluster, "kafka-console-consumer", *read, "--timeout-ms", "1500", "--isolation-level", "read_committed")
    assert_same(ours, apaches)
    assert ours.stdout == ""
    assert ours_only(cluster, "kafka-console-consumer", *read, "--isolation-level", "read_uncommitted").stdout == "in a transaction\n"


def test_perf_test_commits_its_transactions(cluster: HasBootstrap) -> None:
    made = ours_only(cluster, "kafka-topics", "--create", "--topic", "perf", "--partitions", "2")
    assert made.exit_code == 0, made
    load = ("--topic", "perf", "--num-records", "300", "--record-size", "50", "--throughput", "1000", "--transactional-id", "perf-one")
    for result in both(cluster, "kafka-producer-perf-test", *load, "--transaction-duration-ms", "50"):
        assert result.exit_code == 0, result
        assert result.lines[-1].startswith("300 records sent, "), result  # A run of more than 5 s prints interval reports first.
    # The coordinator responds to EndTxn before it has written the markers.
    committed = re.compile(r"^perf-one .*\tCompleteCommit", re.MULTILINE)
    wait_until(lambda: committed.search(ours_only(cluster, TOOL, "list").stdout), what="the markers of the last transaction")
    read = ("--topic", "perf", "--from-beginning", "--max-messages", "600", "--isolation-level", "read_committed")
    assert len(ours_only(cluster, "kafka-console-consumer", *read).stdout.splitlines()) == 600


def test_unknown_partition_broker_or_id_fails_immediately(cluster: HasBootstrap) -> None:
    """Apache Kafka's tool waits for a minute in these cases."""
    for arguments, reason in (
        (f"describe-producers --topic {TOPIC} --partition 9", f"{TOPIC}-9 does not exist"),
        (f"describe-producers --topic {TOPIC} --partition 0 --broker-id 9", "there is no live broker 9"),
        ("describe --transactional-id ''", "the transactional id is empty"),
        ("force-terminate --transactional-id ''", "the transactional id is empty"),
    ):
        result = ours_only(cluster, TOOL, *shlex.split(arguments))
        assert (result.exit_code, result.stdout) == (1, "")
        assert reason in result.stderr
