"""Runs a pipeline of Kafka Connect and Kafka Streams in exactly-once mode, while brokers and a Connect worker are killed.

A transactional source connector on two workers copies a file to the topic `lines`. A word count with exactly_once_v2 turns `lines` into
`counts`. Each line must appear once and in order, and the counts of each word must be 1, 2, 3 ... with no gap or duplicate.

Sources: KIP-618 (exactly-once source connectors), KIP-447 (exactly_once_v2).
"""

from __future__ import annotations

import time
from collections.abc import Callable
from pathlib import Path

import pytest
from confluent_kafka import OFFSET_BEGINNING, Consumer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic

from raftkafka.cluster.waiting import TIMEOUT_S, wait_until
from tests.cluster.real_cluster import RealCluster
from tests.java.applications import ask_connect, connect_worker, word_count
from tests.ports import unused_ports

pytestmark = [pytest.mark.cluster, pytest.mark.slow, pytest.mark.java]

PARTITIONS = 2
WORDS = ("one", "two", "three", "four", "five")
EXACTLY_ONCE = {"exactly.once.source.support": "enabled", "scheduled.rebalance.max.delay.ms": 0, "session.timeout.ms": 6000}
SOURCE = {
    "connector.class": "org.apache.kafka.connect.file.FileStreamSourceConnector",
    "topic": "lines",
    "tasks.max": 1,
    "exactly.once.support": "required",
    "transaction.boundary": "poll",
}
LINES_A_BLOCK = 200


def test_a_file_is_copied_and_its_words_are_counted_exactly_once(own_cluster: Callable[..., RealCluster], tmp_path: Path) -> None:
    cluster = own_cluster()
    admin = AdminClient({"bootstrap.servers": cluster.bootstrap})
    for made in admin.create_topics([NewTopic("lines", 1, 3), NewTopic("counts", PARTITIONS, 3)]).values():
        made.result(TIMEOUT_S)
    path = tmp_path / "lines.txt"
    written: list[str] = []

    def write_block() -> None:
        lines = [f"{number} {WORDS[number % len(WORDS)]}" for number in range(len(written), len(written) + LINES_A_BLOCK)]
        written.extend(lines)
        with path.open("a") as file:
            file.write("".join(f"{line}\n" for line in lines))

    write_block()
    first, second = unused_ports(2)
    with (
        word_count(cluster.bootstrap, tmp_path),
        connect_worker(cluster.bootstrap, tmp_path, first, EXACTLY_ONCE) as first_worker,
        connect_worker(cluster.bootstrap, tmp_path, second, EXACTLY_ONCE) as second_worker,
    ):
        config = {**SOURCE, "file": str(path)}
        wait_until(lambda: ask_connect(first, "/connectors/source/config", method="PUT", body=config), what="a connector")
        running = wait_until(lambda: _worker_of_task(second), what="the connector's task runs")
        reader = Reader(cluster.bootstrap)
        reader.read_until(lambda: bool(reader.counts), what="the first words are counted")
        for node_id in cluster.node_ids[:2]:
            write_block()
            cluster.kill(node_id)
            write_block()
            time.sleep(1)
            cluster.start(node_id)
        write_block()
        (first_worker if running.endswith(f":{first}") else second_worker).kill()
        write_block()
        words = {word for line in written for word in line.split()}
        reader.read_until(lambda: len(reader.lines) >= len(written), what="every line is there")
        reader.read_until(lambda: sum(map(len, reader.counts.values())) >= 2 * len(written), what="every word is counted")
        reader.read_on(1.0)
    assert reader.lines == written
    assert reader.counts.keys() == words
    for word, counts in reader.counts.items():
        assert counts == list(range(1, len(counts) + 1)), word
    assert sum(len(reader.counts[word]) for word in WORDS) == len(written)


def _worker_of_task(port: int) -> str | None:
    """Returns the address of the worker that runs the connector's task, or None."""
    status = ask_connect(port, "/connectors/source/status")
    tasks = status["tasks"] if status else []
    return next((str(task["worker_id"]) for task in tasks if task["state"] == "RUNNING"), None)


class Reader:
    """A read_committed consumer that reads both topics from the beginning."""

    def __init__(self, bootstrap: str) -> None:
        self.lines: list[str] = []
        self.counts: dict[str, list[int]] = {}
        self._consumer = Consumer(
            {"bootstrap.servers": bootstrap, "group.id": "reader", "isolation.level": "read_committed", "log_level": 0}
        )
        partitions = [("lines", 0), *(("counts", partition) for partition in range(PARTITIONS))]
        self._consumer.assign([TopicPartition(topic, partition, OFFSET_BEGINNING) for topic, partition in partitions])

    def read_until(self, enough: Callable[[], bool], *, what: str) -> None:
        wait_until(lambda: self.read_on(0.1) or enough(), what=f"{what} ({len(self.lines)} lines, {len(self.counts)} words)")

    def read_on(self, duration_s: float) -> None:
        for message in self._consumer.consume(10_000, duration_s):
            if message.error() is not None:
                continue
            value = (message.value() or b"").decode()
            if message.topic() == "lines":
                self.lines.append(value)
            else:
                self.counts.setdefault((message.key() or b"").decode(), []).append(int(value))
