"""Runs `raftkafka balance` as a process against raftkafka brokers under load, and against an Apache Kafka broker."""

from __future__ import annotations

import json
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Any

import pytest
from confluent_kafka import Producer

from raftkafka.cluster.nodes import Nodes
from raftkafka.cluster.waiting import TIMEOUT_S, wait_until
from tests.cluster.real_cluster import RealCluster

pytestmark = pytest.mark.cluster


def balance(bootstrap: str, *options: str) -> subprocess.CompletedProcess[str]:
    command = [sys.executable, "-m", "raftkafka.cli.main", "balance", "--bootstrap-server", bootstrap, *options]
    return subprocess.run(command, capture_output=True, text=True, timeout=60)


def balance_json(bootstrap: str, *options: str) -> dict[str, Any]:
    done = balance(bootstrap, "--json", *options)
    assert done.returncode == 0, done
    response: dict[str, Any] = json.loads(done.stdout)
    return response


@contextmanager
def load_on(cluster: RealCluster, topic: str, partitions: int) -> Iterator[None]:
    """Produces about 2 MB per second, spread evenly over the partitions."""
    producer = Producer({"bootstrap.servers": cluster.bootstrap, "acks": "all", "linger.ms": 5})
    stop = threading.Event()

    def write() -> None:
        while not stop.is_set():
            for partition in range(partitions):
                producer.produce(topic, b"x" * 5_000, partition=partition)
            producer.poll(0)
            time.sleep(0.0025 * partitions)

    writer = threading.Thread(target=write)
    writer.start()
    try:
        yield
    finally:
        stop.set()
        writer.join()
        producer.flush(TIMEOUT_S)


def test_balance_shows_load_and_plans_no_moves_when_balanced(balancing_cluster: Callable[..., RealCluster]) -> None:
    """The controller balances the load automatically, so eventually the plan is empty and --execute moves nothing."""
    cluster = balancing_cluster()
    cluster.create_topic("orders", partitions=6, replicas=3)
    with load_on(cluster, "orders", 6):

        def at_rest() -> dict[str, Any] | None:
            response = balance_json(cluster.bootstrap)
            loads = [broker["load"] for broker in response["brokers"]]
            is_even = response["settled"] and sum(loads) > 2_000_000 and max(loads) < 1.3 * sum(loads) / 3
            return response if is_even and not response["moves"] else None

        response = wait_until(at_rest, what="an even load")
        assert [broker["broker_id"] for broker in response["brokers"]] == [1, 2, 3]
        assert sum(broker["leaders"] for broker in response["brokers"]) == 6
        assert {each["partition"] for each in response["partitions"]} == set(range(6))
        assert response["strategy"] == "load"
        shown = balance(cluster.bootstrap)
        assert shown.returncode == 0, shown
        assert "3 brokers active, mean load " in shown.stdout
        assert "Nothing to move. " in shown.stdout
        assert "6 partitions with traffic" in shown.stdout
        executed = balance(cluster.bootstrap, "--execute", "--partitions", "0")
        assert executed.returncode == 0, executed
        assert "Nothing was moved. " in executed.stdout


@pytest.mark.java
def test_apache_kafka_gets_the_metadata_only_report(apache_cluster: Nodes) -> None:
    shown = balance(apache_cluster.bootstrap)
    assert shown.returncode == 0, shown
    assert shown.stdout.startswith("The brokers do not support BalanceCluster, which only raftkafka has, so their load is unknown.")
    assert "BROKER  LEADERS  PREFERRED  REPLICAS" in shown.stdout
    executed = balance(apache_cluster.bootstrap, "--execute", "--timeout", "5")
    assert (executed.returncode, executed.stdout) == (1, "")
    assert executed.stderr == "The brokers do not support BalanceCluster, which only raftkafka has. Nothing was moved.\n"
