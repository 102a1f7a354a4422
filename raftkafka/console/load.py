"""The demo producer and consumer, which show how faults affect clients: `python -m raftkafka.console.load ADDRESSES TOPIC RATE FILE`.

FILE is a client properties file with credentials. It is an empty string for a plaintext cluster.

This runs as a separate process, to keep librdkafka and its CPU time out of the console. It runs a `Workload`, and prints its counters as a
line of JSON ten times per second. It exits on SIGTERM or when stdout is closed.
"""

from __future__ import annotations

import contextlib
import json
import sys
import time
from collections.abc import Mapping
from typing import Any

from confluent_kafka.admin import AdminClient
from confluent_kafka.cimpl import NewTopic

from raftkafka.cluster.ledger import DUPLICATED, LOST
from raftkafka.cluster.workload import Workload
from raftkafka.tools.command_line.properties_file import librdkafka_settings, read_properties
from raftkafka.tools.librdkafka.clients import end_on_sigterm

REPORT_INTERVAL_S = 0.1
PARTITIONS = 6
REPLICAS = 3
_REQUEST_TIMEOUT_S = 10.0
_GAP_S = 0.05
"""Shorter gaps between the acknowledgements of a partition are not reported."""


def main(addresses: str, topic: str, rate: str, client_file: str) -> None:
    """Reports until the process is terminated, or a client has failed."""
    settings = {**(read_properties(client_file) if client_file else {}), "bootstrap.servers": addresses, "client.id": "console"}
    client = {**librdkafka_settings(settings), "reconnect.backoff.ms": 20, "reconnect.backoff.max.ms": 200}
    count = partitions_of(client, topic)
    producer = {"linger.ms": 0, "retry.backoff.ms": 20, "topic.metadata.refresh.interval.ms": 5_000, "delivery.timeout.ms": 120_000}
    consumer = {"group.id": topic, "fetch.wait.max.ms": 50, "isolation.level": "read_uncommitted", "auto.offset.reset": "latest"}
    load = Workload(client, topic, [float(rate) / count] * count, producer=producer, consumer=consumer, endless=True)
    while load.is_running:
        time.sleep(REPORT_INTERVAL_S)
        sys.stdout.write(json.dumps(report(load)) + "\n")
        sys.stdout.flush()


def report(load: Workload) -> dict[str, Any]:
    """Returns the counters for the page."""
    with load.lock:
        latencies = sorted(load.latencies_ms)
        return {
            "sent": sum(load.sent),
            "acknowledged": load.ledger.acknowledged,
            "failed": load.producer_errors.total(),
            "read": load.ledger.read,
            "lost": load.ledger.anomalies[LOST],
            "doubled": load.ledger.anomalies[DUPLICATED],
            "latency": [round(latencies[int(len(latencies) * share)], 2) for share in (0.5, 0.99)] if latencies else [],
            "gaps": [round(gap, 3) if gap >= _GAP_S else 0 for gap in load.ledger.take_gaps_s(time.monotonic())],
        }


def partitions_of(client: Mapping[str, Any], topic: str) -> int:
    """Returns the number of partitions of the topic. Creates the topic if it does not exist."""
    admin = AdminClient(dict(client))
    found = admin.list_topics(timeout=_REQUEST_TIMEOUT_S)
    if topic not in found.topics:
        wanted = NewTopic(topic, num_partitions=PARTITIONS, replication_factor=min(REPLICAS, len(found.brokers)))
        admin.create_topics([wanted])[topic].result(_REQUEST_TIMEOUT_S)
        return PARTITIONS
    return len(found.topics[topic].partitions)


if __name__ == "__main__":
    end_on_sigterm()
    with contextlib.suppress(BrokenPipeError):
        main(*sys.argv[1:])
