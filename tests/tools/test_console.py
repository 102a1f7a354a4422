"""Compares kafka-console-producer and kafka-console-consumer with Apache Kafka's tools: records, keys, partitions, groups, exits."""

from __future__ import annotations

import contextlib
import io
import os
import pty
import signal
import subprocess
import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager

import pytest
from confluent_kafka import OFFSET_BEGINNING, Consumer, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic

from raftkafka.cluster.apache_kafka import ToolResult
from raftkafka.cluster.nodes import Nodes
from raftkafka.cluster.waiting import TIMEOUT_S, wait_until
from raftkafka.coordinator.partitions import partition_for
from raftkafka.group.coordinator import OFFSETS_TOPIC
from raftkafka.testing import Cluster
from raftkafka.tools import console_consumer
from raftkafka.tools.run import run_tool
from tests.cluster.real_cluster import RealCluster
from tests.cluster.workload import offsets_of
from tests.java.tool_server import run_tool as run_apaches
from tests.tools.compare import assert_same, both, ours_only, run_ours

pytestmark = [pytest.mark.cluster, pytest.mark.essential]

PRODUCER, CONSUMER = "kafka-console-producer", "kafka-console-consumer"
MATRIX_TOPIC = "matrix"
PARTITIONS = 7
KEYS = ("--reader-property", "parse.key=true", "--reader-property", "key.separator=:")


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[RealCluster]:
    """A single raftkafka broker."""
    started = RealCluster(tmp_path_factory.mktemp("console"), node_count=1)
    try:
        started.up()
        yield started
    finally:
        started.close()


@pytest.fixture(scope="module")
def topic(cluster: RealCluster) -> str:
    """A topic with one partition, whose records cover null, empty and binary keys and values, and headers."""
    fill(cluster.bootstrap, MATRIX_TOPIC)
    return MATRIX_TOPIC


def fill(bootstrap: str, topic: str) -> None:
    producer = Producer({"bootstrap.servers": bootstrap})
    producer.produce(topic, b"plain", timestamp=1_700_000_000_000)
    producer.produce(topic, "값".encode(), "열쇠".encode(), headers=[("h", b"1"), ("n", None)], timestamp=1_700_000_000_001)
    producer.produce(topic, None, b"tombstone", timestamp=1_700_000_000_002)
    producer.produce(topic, (7).to_bytes(8), (3).to_bytes(4), timestamp=1_700_000_000_003)
    producer.produce(topic, b"", b"", timestamp=1_700_000_000_004)
    producer.flush()


def consume(cluster: RealCluster, topic: str) -> list[str]:
    """Returns the lines that our consumer prints for all records of a topic with one partition."""
    with contextlib.closing(Consumer({"bootstrap.servers": cluster.bootstrap, "group.id": "nobody"})) as client:
        _, end = client.get_watermark_offsets(TopicPartition(topic, 0), timeout=TIMEOUT_S)
    result = ours_only(cluster, CONSUMER, "--topic", topic, "--from-beginning", "--max-messages", str(end))
    assert result.exit_code == 0, result
    return result.stdout.splitlines()


def test_produced_lines_are_consumed(cluster: RealCluster, fresh_name: Callable[[str], str]) -> None:
    topic = fresh_name("hello.kafka")
    result = ours_only(cluster, PRODUCER, "--topic", topic, stdin="hello, world!\nfirst message\nsecond message\n")
    assert (result.exit_code, result.stdout, result.stderr) == (0, "", "")
    assert consume(cluster, topic) == ["hello, world!", "first message", "second message"]
    one = ours_only(cluster, CONSUMER, "--topic", topic, "--from-beginning", "--max-messages", "1")
    assert (one.exit_code, one.stdout, one.stderr) == (0, "hello, world!\n", "Processed a total of 1 messages\n")


def test_group_resumes_from_its_committed_offset(cluster: RealCluster, fresh_name: Callable[[str], str]) -> None:
    topic, group = fresh_name("orders"), fresh_name("group")
    ours_only(cluster, PRODUCER, "--topic", topic, stdin="1\n2\n3\n4\n")
    first = ours_only(cluster, CONSUMER, "--topic", topic, "--group", group, "--from-beginning", "--max-messages", "3")
    assert first.stdout.split() == ["1", "2", "3"]
    again = ("--topic", topic, "--group", group, "--from-beginning")
    assert ours_only(cluster, CONSUMER, *again, "--max-messages", "1").stdout == "4\n"
    last = ours_only(cluster, CONSUMER, *again, "--timeout-ms", "1500")
    assert (last.exit_code, last.stdout) == (0, "")


def test_invalid_line_stops_the_producer_after_earlier_lines_are_sent(cluster: RealCluster, fresh_name: Callable[[str], str]) -> None:
    topic = fresh_name("wrong")
    result = ours_only(cluster, PRODUCER, "--topic", topic, *KEYS, stdin="k:good\nno separator here\nk:never\n")
    assert (result.exit_code, result.stdout) == (1, "")
    assert result.stderr == "org.apache.kafka.common.KafkaException: No key separator found on line number 2: 'no separator here'\n"
    assert consume(cluster, topic) == ["good"]


@pytest.mark.parametrize(("number", "exit_code"), [(signal.SIGINT, 130), (signal.SIGTERM, 143)])
def test_producer_prompts_on_a_terminal_and_flushes_on_a_signal(
    cluster: RealCluster, fresh_name: Callable[[str], str], number: signal.Signals, exit_code: int
) -> None:
    topic = fresh_name("typed")
    ours, theirs = pty.openpty()
    command = [sys.executable, "-m", "raftkafka.cli.main", PRODUCER, "--bootstrap-server", cluster.bootstrap, "--topic", topic]
    process = subprocess.Popen(command, stdin=theirs, stdout=theirs, stderr=theirs, start_new_session=True)
    try:
        os.close(theirs)
        assert read_until(ours, ">").endswith(">")
        os.write(ours, b"hello\n")
        assert read_until(ours, "hello\r\n>").endswith(">")
        process.send_signal(number)
        assert process.wait(TIMEOUT_S) == exit_code
    finally:
        process.kill()
        os.close(ours)
    assert consume(cluster, topic) == ["hello"]


def test_producer_handles_a_signal_that_does_not_interrupt_its_read() -> None:
    # interrupt_main acts like a signal that arrives just before the system call.
    program = """
import _thread, signal, threading
from raftkafka.tools import console_producer
console_producer.end_on_sigterm()
threading.Timer(0.2, _thread.interrupt_main, [signal.SIGTERM]).start()
next(console_producer._lines())
"""
    with subprocess.Popen([sys.executable, "-c", program], stdin=subprocess.PIPE) as process:
        assert process.wait(TIMEOUT_S) == 143


def test_consumer_that_is_interrupted_right_after_a_write_counts_those_records(
    cluster: RealCluster, topic: str, capsys: pytest.CaptureFixture[str]
) -> None:
    class Interrupted(io.BytesIO):
        def write(self, data: bytes) -> int:
            super().write(data)
            raise KeyboardInterrupt

    arguments = ["--bootstrap-server", cluster.bootstrap, "--topic", topic, "--partition", "0", "--offset", "0", "--max-messages", "1"]
    with contextlib.redirect_stdout(io.TextIOWrapper(Interrupted())), pytest.raises(KeyboardInterrupt):
        console_consumer.main(arguments)
    assert capsys.readouterr().err == "Processed a total of 1 messages\n"


@pytest.mark.parametrize(("number", "exit_code"), [(signal.SIGINT, 130), (signal.SIGTERM, 143)])
def test_interrupted_consumer_prints_its_record_count(
    cluster: RealCluster, topic: str, fresh_name: Callable[[str], str], number: signal.Signals, exit_code: int
) -> None:
    with consumer(cluster, "--topic", topic, "--from-beginning", "--group", fresh_name("group"), "--enable-systest-events") as process:
        assert process.stdout is not None and process.stderr is not None
        assert process.stdout.readline() == "plain\n"
        assert all(process.stdout.readline() for _ in range(4))
        process.send_signal(number)
        assert process.wait(TIMEOUT_S) == exit_code
        assert process.stderr.read() == "Processed a total of 5 messages\n"
        assert process.stdout.read().endswith("shutdown_complete\n")


def test_consumer_exits_quietly_when_stdout_is_closed(cluster: RealCluster, fresh_name: Callable[[str], str]) -> None:
    """The consumer notices the closed pipe when it prints the next record."""
    gone = fresh_name("gone")
    producer = Producer({"bootstrap.servers": cluster.bootstrap})
    producer.produce(gone, b"first")
    producer.flush()
    with consumer(cluster, "--topic", gone, "--from-beginning") as process:
        assert process.stdout is not None and process.stderr is not None
        process.stdout.readline()
        process.stdout.close()
        producer.produce(gone, b"second")
        producer.flush()
        assert process.wait(TIMEOUT_S) == 0
        assert process.stderr.read().startswith("Unable to write to standard out, closing consumer.\nProcessed a total of ")


def test_include_selects_topics_by_pattern(cluster: RealCluster, fresh_name: Callable[[str], str]) -> None:
    stem = fresh_name("pattern")
    for suffix in ("a", "b", "c"):
        ours_only(cluster, PRODUCER, "--topic", f"{stem}.{suffix}", stdin=f"{suffix}\n")
    arguments = ("--include", rf"{stem}\.(a|b)", "--from-beginning", "--max-messages", "2")
    assert sorted(ours_only(cluster, CONSUMER, *arguments).stdout.split()) == ["a", "b"]


@pytest.mark.parametrize("mode", [(), ("--sync",)], ids=["async", "sync"])
def test_fatal_producer_error_is_reported_with_its_reason(mode: tuple[str, ...]) -> None:
    with Cluster(nodes=1) as own:
        own.create_topic("orders", partitions=1)
        own.inject_error("Produce", "OUT_OF_ORDER_SEQUENCE_NUMBER")
        result = ours_only(own, PRODUCER, "--topic", "orders", *mode, stdin="a\n")
    assert result.exit_code == 1, result
    assert "sequence" in result.stderr.splitlines()[-1] and "Bug in" not in result.stderr, result


def test_unreachable_broker_is_logged_once() -> None:
    nowhere = ("--bootstrap-server", "127.0.0.1:1", "--topic", "t")
    produced = run_ours(PRODUCER, *nowhere, "--max-block-ms", "700", stdin="hello\n")
    assert produced.exit_code == 0  # As in Apache Kafka's tool, the lost record is only logged.
    warning, *rest = produced.stderr.splitlines()
    assert "WARN [console-producer] A broker cannot be reached: Connect to ipv4#127.0.0.1:1 failed: Connection refused" in warning
    assert rest[1] == "org.apache.kafka.common.errors.TimeoutException: Topic t not present in metadata after 700 ms."
    synchronous = run_ours(
        PRODUCER, "--bootstrap-server", "127.0.0.1:1", "--topic", "t", "--max-block-ms", "700", "--sync", stdin="hello\n"
    )
    assert synchronous.exit_code == 1
    consumed = run_ours(CONSUMER, *nowhere, "--timeout-ms", "700")
    assert consumed.exit_code == 0
    assert consumed.stderr.splitlines()[-2:] == ["org.apache.kafka.common.errors.TimeoutException", "Processed a total of 0 messages"]


@pytest.mark.parametrize("tool", ["console-producer", "console-consumer"])
def test_unresolvable_host_fails_immediately(tool: str, capsys: pytest.CaptureFixture[str]) -> None:
    assert run_tool(tool, ["--bootstrap-server", "nowhere.invalid:9092", "--topic", "t"]) == 1
    assert capsys.readouterr().err.startswith("No resolvable bootstrap urls given in bootstrap.servers")
    assert run_tool(tool, ["--bootstrap-server", "nocolon", "--topic", "t"]) == 1
    assert capsys.readouterr().err.startswith("Please provide valid host:port like host1:9091,host2:9092\n")


# --- comparisons with Apache Kafka's tools

COLUMNS = tuple(
    word
    for name in ("timestamp", "partition", "offset", "epoch", "delivery", "headers", "key")
    for word in ("--formatter-property", f"print.{name}=true")
)
LONG = "org.apache.kafka.common.serialization.LongDeserializer"
CONSUMER_MATRIX: list[tuple[str, ...]] = [
    ("--from-beginning",),
    ("--from-beginning", "--property", "print.key=true", "--property", "key.separator=:"),
    ("--from-beginning", *COLUMNS),
    ("--from-beginning", *COLUMNS, "--formatter-property", "print.value=false", "--formatter-property", "headers.separator=;"),
    ("--from-beginning", "--formatter-property", "line.separator=|", "--formatter-property", "null.literal=NULL"),
    ("--partition", "0", "--from-beginning"),
    ("--partition", "0", "--offset", "2", "--formatter-property", "print.offset=true"),
    ("--partition", "0", "--offset", "earliest", "--isolation-level", "read_committed"),
    ("--partition", "0", "--offset", "3", "--value-deserializer", LONG, "--skip-message-on-error"),
    ("--partition", "0", "--from-beginning", "--value-deserializer", LONG),
    ("--partition", "0", "--from-beginning", "--value-deserializer", LONG, "--skip-message-on-error"),
    ("--partition", "0", "--from-beginning", "--formatter", "org.apache.kafka.tools.consumer.LoggingMessageFormatter"),
    ("--partition", "0", "--from-beginning", "--formatter", "org.apache.kafka.tools.consumer.NoOpMessageFormatter"),
    ("--from-beginning", "--consumer-property", "client.id=me", "--group", "old-names"),
]


@pytest.mark.java
@pytest.mark.parametrize("arguments", CONSUMER_MATRIX, ids=" ".join)
def test_consumer_output_matches_apache_kafka(cluster: RealCluster, topic: str, arguments: tuple[str, ...]) -> None:
    limit = "3" if "2" in arguments else "2" if "3" in arguments else "5"
    full = ["--topic", topic, "--max-messages", limit, "--timeout-ms", "120000", *arguments]
    ours = ours_only(cluster, CONSUMER, *(word.replace("old-names", "new-names") for word in full))
    apaches = run_theirs(cluster, CONSUMER, *full)
    assert_same(ours, apaches, stderr="ignore")
    assert processed(ours) == processed(apaches)


@pytest.mark.stored_output
@pytest.mark.parametrize(
    "arguments",
    [
        ("--topic", "a", "--include", "b"),
        (),
        ("--topic", "a", "--partition", "0", "--group", "g"),
        ("--topic", "a", "--offset", "3"),
        ("--topic", "a", "--partition", "0", "--offset", "-3"),
        ("--topic", "a", "--partition", "0", "--from-beginning", "--offset", "3"),
        ("--include", "a", "--partition", "0"),
        ("--topic", "a", "--group", "g", "--command-property", "group.id=h"),
        ("--topic", "a", "--from-beginning", "--command-property", "auto.offset.reset=latest"),
        ("--topic", "a", "--property", "a=b", "--formatter-property", "c=d"),
        ("--topic", "a", "--max-messages"),
        ("--topic", "a", "--nonsense"),
    ],
    ids=" ".join,
)
def test_consumer_usage_errors_match_apache_kafka(cluster: RealCluster, arguments: tuple[str, ...]) -> None:
    assert_same(*both(cluster, CONSUMER, *arguments))


@pytest.mark.stored_output
@pytest.mark.parametrize(
    "arguments",
    [
        (),
        ("--topic", "a", "--property", "a=b", "--reader-property", "c=d"),
        ("--topic", "a", "--producer-property", "a=b", "--command-property", "c=d"),
        ("--topic", "a", "--batch-size"),
        ("--topic", "a", "--nonsense"),
    ],
    ids=" ".join,
)
def test_producer_usage_errors_match_apache_kafka(cluster: RealCluster, arguments: tuple[str, ...]) -> None:
    assert_same(*both(cluster, PRODUCER, *arguments))


@pytest.mark.stored_output
@pytest.mark.parametrize(
    ("tool", "arguments"),
    [
        (PRODUCER, ("--compression-codec", "foo")),
        (PRODUCER, ("--request-required-acks", "7")),
        (PRODUCER, ("--command-property", "linger.ms=abc")),
        (PRODUCER, ("--command-property", "max.block.ms=abc")),
        (PRODUCER, ("--command-property", "max.in.flight.requests.per.connection=10")),
        (PRODUCER, ("--command-property", "enable.idempotence=true", "--request-required-acks", "1")),
        (PRODUCER, ("--command-property", "enable.idempotence=true", "--message-send-max-retries", "0")),
        (PRODUCER, ("--command-property", "delivery.timeout.ms=1000")),
        (CONSUMER, ("--isolation-level", "foo")),
        (CONSUMER, ("--command-property", "fetch.min.bytes=abc")),
    ],
)
def test_invalid_client_configs_give_java_messages(cluster: RealCluster, tool: str, arguments: tuple[str, ...]) -> None:
    ours, apaches = both(cluster, tool, "--topic", "t", *arguments)
    assert (ours.exit_code, ours.stdout) == (apaches.exit_code, apaches.stdout) == (1, "")
    (sentence,) = ours.stderr.splitlines()
    assert sentence in apaches.stderr


@pytest.mark.stored_output
def test_conflicting_separators_match_apache_kafka(cluster: RealCluster) -> None:
    ours, apaches = both(cluster, PRODUCER, "--topic", "a", "--reader-property", "null.marker=,")
    assert (ours.exit_code, ours.stdout) == (apaches.exit_code, apaches.stdout) == (1, "")
    assert ours.stderr.splitlines() == apaches.stderr.splitlines()[:1]


PRODUCER_MATRIX: list[tuple[tuple[str, ...], str]] = [
    ((), "hello\tworld\nkafka world\n\n0\n"),
    (KEYS, "k1:hello\nk2:world\nk1:bye\nk3:kafka\nk4:a\nk5:b\nk6:c\n한글:글\n:empty key\n"),
    (("--property", "parse.key=true", "--property", "key.separator=,"), "k1,a\nk2,b\n"),
    (("--reader-property", "parse.key=true"), "k1\ta\nk2\tb\n"),
    (
        ("--reader-property", "parse.headers=true", *KEYS, "--reader-property", "null.marker=NUL"),
        "a=1,b:2\tk:v\n".replace("=", ":") + "NUL\tNUL:NUL\n",
    ),
    ((*KEYS, "--reader-property", "ignore.error=true"), "none\nk:v\n"),
    (("--sync", "--request-required-acks", "1", *KEYS), "k1:a\nk2:b\n"),
    (("--command-property", "acks=0", *KEYS), "k1:a\nk2:b\n"),
    (("--compression-codec", "zstd", "--batch-size", "100", "--timeout", "5", *KEYS), "k1:a\nk2:b\n"),
    (("--compression-codec", "--max-partition-memory-bytes", "1000", *KEYS), "k1:a\nk2:b\n"),
    (("--producer-property", "linger.ms=0", *KEYS), "k1:a\nk2:b\n"),
]


@pytest.mark.java
def test_produced_records_match_apache_kafka(cluster: RealCluster, fresh_name: Callable[[str], str]) -> None:
    """Each tool produces to its own topics. The test compares the output, and each record's partition, key, value and headers."""
    stem = fresh_name("p")
    names = [(f"{stem}-{number}-o", f"{stem}-{number}-a") for number in range(len(PRODUCER_MATRIX))]
    admin = AdminClient({"bootstrap.servers": cluster.bootstrap})
    for created in admin.create_topics([NewTopic(name, PARTITIONS, 1) for pair in names for name in pair]).values():
        created.result()
    for (ours_name, apaches_name), (arguments, stdin) in zip(names, PRODUCER_MATRIX, strict=True):
        ours = ours_only(cluster, PRODUCER, "--topic", ours_name, *arguments, stdin=stdin)
        apaches = run_theirs(cluster, PRODUCER, "--topic", apaches_name, *arguments, stdin=stdin)
        assert_same(ours, apaches, stderr="all")
        count = len(stdin.splitlines())
        assert landed_records(cluster, ours_name, count) == landed_records(cluster, apaches_name, count), arguments


@pytest.mark.java
def test_invalid_topic_name_stops_the_consumer(cluster: RealCluster) -> None:
    """Without --timeout-ms, librdkafka itself would retry forever."""
    ours, apaches = both(cluster, CONSUMER, "--topic", "bad topic")
    assert (ours.exit_code, ours.stdout) == (apaches.exit_code, apaches.stdout) == (0, "")
    error, output = ours.stderr.splitlines()[-2:]
    assert error in apaches.stderr.splitlines()
    assert output == "Processed a total of 0 messages"


@pytest.mark.java
def test_offsets_formatter_matches_apache_kafka(cluster: RealCluster, topic: str, fresh_name: Callable[[str], str]) -> None:
    group = fresh_name("watched")
    ends = []
    with contextlib.closing(Consumer({"bootstrap.servers": cluster.bootstrap, "group.id": "nobody"})) as client:
        for _ in range(2):  # The first run creates the offsets topic. The tools print the records of the second run.
            ours_only(cluster, CONSUMER, "--topic", topic, "--group", group, "--from-beginning", "--max-messages", "2")
            partition = partition_for(group, len(client.list_topics(OFFSETS_TOPIC, TIMEOUT_S).topics[OFFSETS_TOPIC].partitions))
            ends.append(offsets_of(client, OFFSETS_TOPIC, partition)[1])
    arguments = (
        *("--topic", OFFSETS_TOPIC, "--partition", str(partition), "--offset", str(ends[0]), "--max-messages", str(ends[1] - ends[0])),
        *("--formatter", "org.apache.kafka.tools.consumer.OffsetsMessageFormatter"),
    )
    ours, apaches = both(cluster, CONSUMER, *arguments)
    assert group in ours.stdout
    assert records_of(ours, group) == records_of(apaches, group)


@pytest.mark.java
def test_console_tools_work_with_an_apache_kafka_broker(apache_cluster: Nodes, fresh_name: Callable[[str], str]) -> None:
    topic, group = fresh_name("foreign"), fresh_name("group")
    produced = ours_only(apache_cluster, PRODUCER, "--topic", topic, *KEYS, stdin="k1:one\nk2:two\n")
    assert (produced.exit_code, produced.stderr) == (0, "")
    for protocol in ("classic", "consumer"):
        arguments = ("--topic", topic, "--group", f"{group}-{protocol}", "--from-beginning", "--max-messages", "2")
        consumed = ours_only(apache_cluster, CONSUMER, *arguments, "--command-property", f"group.protocol={protocol}")
        assert sorted(consumed.stdout.split()) == ["one", "two"], consumed


def run_theirs(cluster: RealCluster, tool: str, *arguments: str, stdin: str = "") -> ToolResult:
    return run_apaches(tool, "--bootstrap-server", cluster.bootstrap, *arguments, stdin=stdin)


def processed(result: ToolResult) -> list[str]:
    return [line for line in result.stderr.splitlines() if line.startswith("Processed a total of ")]


def landed_records(cluster: RealCluster, topic: str, count: int) -> list[tuple[object, ...]]:
    """Returns the records of a topic. The partition is included only for records with a key, since the others can be in any."""
    consumer = Consumer({"bootstrap.servers": cluster.bootstrap, "group.id": "landed"})
    consumer.assign([TopicPartition(topic, partition, OFFSET_BEGINNING) for partition in range(PARTITIONS)])
    try:
        found = consumer.consume(count, timeout=TIMEOUT_S)
    finally:
        consumer.close()
    assert len(found) == count
    records = [(None if each.key() is None else each.partition(), each.key(), each.value(), each.headers()) for each in found]
    return sorted(records, key=repr)


def records_of(result: ToolResult, group: str) -> list[str]:
    """Returns the JSON objects in the output that mention a group. The output has no separator between objects."""
    objects = result.stdout.replace('}{"key"', '}\n{"key"').splitlines()
    return sorted(text for text in objects if f'"{group}"' in text)


@contextmanager
def consumer(cluster: RealCluster, *arguments: str) -> Iterator[subprocess.Popen[str]]:
    """Runs our consumer as a background process."""
    command = [sys.executable, "-m", "raftkafka.cli.main", CONSUMER, "--bootstrap-server", cluster.bootstrap, *arguments]
    process = subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)
    try:
        yield process
    finally:
        process.kill()
        process.wait()


def read_until(descriptor: int, text: str) -> str:
    """Reads from a terminal until the text appears, and returns everything that was read."""
    seen = ""

    def look() -> bool:
        nonlocal seen
        seen += os.read(descriptor, 1000).decode()
        return text in seen

    wait_until(look, what=f"{text!r} on the terminal")
    return seen
