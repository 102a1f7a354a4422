"""compose.yaml, with the commands that the manual gives for it. Only the published ports differ, which the test chooses freely."""

from __future__ import annotations

import json
import re
import urllib.request
from collections.abc import Callable, Iterator
from pathlib import Path

import attrs
import pytest
from confluent_kafka import Consumer, Producer

from raftkafka.cluster.waiting import wait_until
from tests.containers.engine import BUILD_TIMEOUT_S, WAIT_S, Engine
from tests.installation.sources import ROOT

pytestmark = [pytest.mark.slow, pytest.mark.cluster, pytest.mark.long]

NODES = {1, 2, 3}


@attrs.frozen
class Project:
    docker: Engine
    file: Path
    port_of: dict[str, int]

    def __call__(self, *words: str, stdin: str = "") -> str:
        options = ("--project-name", self.docker.name, "--project-directory", ROOT, "--file", self.file)
        return self.docker("compose", *options, *words, stdin=stdin, timeout_s=BUILD_TIMEOUT_S)

    def topics(self, node: int, *options: str) -> str:
        return self("exec", "-T", f"kafka-{node}", "kafka-topics.sh", "--bootstrap-server", "localhost:9092", "--topic", "orders", *options)

    def wait_for_isr(self, expected: set[int]) -> int:
        """Waits until the topic's ISR has these brokers, and returns its leader."""

        def leader() -> int | None:
            found = re.search(r"Leader: (\d+)\s.*Isr: ([\d,]+)", self.topics(min(expected), "--describe"))
            return int(found[1]) if found and set(map(int, found[2].split(","))) == expected else None

        return wait_until(leader, timeout_s=WAIT_S, what=f"the ISR {expected}")


@pytest.fixture
def compose(docker: Engine, tmp_path: Path, free_ports: Callable[[int], list[int]]) -> Iterator[Project]:
    port_of = dict(zip(("9092", "9093", "9094", "9080"), free_ports(4), strict=True))
    text = re.sub(r"(?<=127\.0\.0\.1:)\d+", lambda port: str(port_of[port[0]]), (ROOT / "compose.yaml").read_text())
    (tmp_path / "compose.yaml").write_text(text)
    project = Project(docker, tmp_path / "compose.yaml", port_of)
    try:
        project("up", "--build", "--wait")
        yield project
    finally:
        project("down", "--volumes", "--rmi", "local", "--timeout", "0")


def test_clients_in_every_place_work_through_a_kill_a_pause_and_a_disconnection(compose: Project) -> None:
    docker = compose.docker
    compose.topics(2, "--create")
    for node in NODES:
        producer_tool = ("kafka-console-producer.sh", "--bootstrap-server", "localhost:9092", "--topic", "orders")
        compose("exec", "-T", f"kafka-{node}", *producer_tool, stdin=f"node {node}\n")
    assert "orders" in compose("exec", "-T", "console", "kafka-topics.sh", "--bootstrap-server", "kafka-1:19092", "--list")
    with urllib.request.urlopen(f"http://127.0.0.1:{compose.port_of['9080']}/api/brokers", timeout=WAIT_S) as response:
        assert set(map(int, json.load(response))) == NODES

    bootstrap = {"bootstrap.servers": ",".join(f"127.0.0.1:{compose.port_of[port]}" for port in ("9092", "9093", "9094"))}
    producer = Producer(bootstrap | {"enable.idempotence": True, "socket.timeout.ms": 5000})
    network = f"{docker.name}_default"
    faults = {
        "kill": (lambda name: compose("kill", name), lambda name: compose("start", name)),
        "pause": (lambda name: compose("pause", name), lambda name: compose("unpause", name)),
        "disconnect": (
            lambda name: docker("network", "disconnect", network, f"{docker.name}-{name}-1"),
            lambda name: docker("network", "connect", "--alias", name, network, f"{docker.name}-{name}-1"),
        ),
    }
    for fault, (inject, heal) in faults.items():
        leader = compose.wait_for_isr(NODES)
        inject(f"kafka-{leader}")
        assert compose.wait_for_isr(NODES - {leader}) != leader
        producer.produce("orders", fault)
        assert producer.flush(WAIT_S) == 0
        heal(f"kafka-{leader}")
    compose.wait_for_isr(NODES)

    expected = [*(f"node {node}" for node in NODES), *faults]
    consumer = Consumer(bootstrap | {"group.id": "test", "auto.offset.reset": "earliest"})
    try:
        consumer.subscribe(["orders"])
        assert [record.value().decode() for record in consumer.consume(len(expected), WAIT_S)] == expected
    finally:
        consumer.close()
