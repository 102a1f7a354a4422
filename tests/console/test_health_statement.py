"""Compares what the Cluster view says with what real producers experience, under each fault that the console offers."""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import Any

import pytest
from confluent_kafka import Producer

from raftkafka.cluster.waiting import wait_until
from tests.console.browser import NEEDS_BROWSER, TIMEOUT_S, Running, expect, running_cluster
from tests.sweeps import with_sweep

pytestmark = [*NEEDS_BROWSER, pytest.mark.long]

TOPICS = {"loose": 1, "usual": 2, "strict": 3}
"""The `min.insync.replicas` of each topic. Each has one partition on nodes 3, 1 and 2."""
ONE_LOST = {"loose": "short", "usual": "atMin", "strict": "underMin"}
HEALTHY = dict.fromkeys(TOPICS, "healthy")
FAULTS = {
    "kill": (["kill --node 3"], ["start --node 3"], ONE_LOST, "Node 3: down."),
    "stop": (["stop --node 3"], ["start --node 3"], ONE_LOST, "Node 3: down."),
    "wipe": (["wipe --node 3 --kill"], ["start --node 3"], ONE_LOST, "Node 3: down."),
    "pause": (["pause --node 3"], ["resume --node 3"], ONE_LOST, "Node 3: paused."),
    "isolate": (["partition --from 3"], ["heal"], ONE_LOST, "Node 3: isolated."),
    "drop outbound": (["partition --from 3 --to 1,2 --one-way"], ["heal"], ONE_LOST, "Node 3: isolated."),
    "drop inbound": (["partition --from 1,2 --to 3 --one-way"], ["heal"], ONE_LOST, "Node 3: isolated."),
    "latency": (["partition --from 3 --delay 100"], ["heal"], HEALTHY, ""),
    "no majority": (
        ["kill --node 3", "pause --node 2"],
        ["resume --node 2", "start --node 3"],
        dict.fromkeys(TOPICS, "offline"),
        "Node 1: no controller. Node 2: paused. Node 3: down.",
    ),
}
"""For each fault: the commands that inject and remove it, the state of each topic, and what the banner says about the nodes."""


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Running]:
    with running_cluster(tmp_path_factory.mktemp("clusters")) as running:
        for name, min_isr in TOPICS.items():
            running.create_topic(name, replica_assignment=[[3, 1, 2]], config={"min.insync.replicas": str(min_isr)})
        yield running


def produce_errors(cluster: Running) -> dict[str, str | None]:
    """Produces one record to each topic with acks=all, and returns the name of each error."""
    errors: dict[str, str | None] = {}
    producer = Producer(cluster.settings({"acks": "all", "retries": 0, "linger.ms": 0, "message.timeout.ms": 2_000}))
    for topic in TOPICS:
        producer.produce(topic, b"x", on_delivery=lambda error, message: errors.update({message.topic(): error and error.name()}))
    producer.flush(TIMEOUT_S)
    return errors


def shown(page: Any) -> tuple[dict[str, str], str]:
    """Returns the state of each topic's partition and the banner, read at one moment."""
    rows, banner = page.evaluate(
        """[[...document.querySelectorAll(".partition")].map((row) => [row.querySelector(".place span").textContent, row.className]),
            document.querySelector(".banner")?.innerText ?? ""]"""
    )
    return {topic: classes.split()[-1] for topic, classes in rows}, " ".join(banner.split())


def wait_until_true(page: Any, cluster: Running, states: dict[str, str], nodes: str) -> str:
    """Waits until the page shows these states and producers get the matching results. Returns the banner of that moment."""
    expected = {topic: {"underMin": "NOT_ENOUGH_REPLICAS", "offline": "any error"}.get(state) for topic, state in states.items()}

    def true_banner() -> str | None:
        before = shown(page)
        if before[0] != states or nodes not in before[1]:
            return None
        errors = produce_errors(cluster)
        results = {topic: "any error" if error and states[topic] == "offline" else error for topic, error in errors.items()}
        return before[1] if results == expected and shown(page) == before else None

    return wait_until(true_banner, what=f"the states {states} and the matching produce results", timeout_s=2 * TIMEOUT_S)


@pytest.mark.parametrize("fault", with_sweep(FAULTS, sample=["kill", "drop inbound", "no majority"]))
def test_health_statement_matches_produce_attempts(page: Any, cluster: Running, fault: str) -> None:
    injections, removals, states, nodes = FAULTS[fault]
    expect(page.locator(".banner")).to_contain_text("The cluster is healthy", timeout=2_000 * TIMEOUT_S)
    for command in injections:
        cluster.command(*command.split())
    try:
        banner = wait_until_true(page, cluster, states, nodes)
        assert "starting" not in page.locator(".nodes").inner_text()
        if states == ONE_LOST:
            assert banner.startswith("1 partition is below min.insync.replicas, so producers with acks=all cannot write to it.")
            assert "still write" not in banner
            expect(page.locator(".counts dd")).to_have_text(["3", "3", "1", "1", "0"])
        elif states != HEALTHY:
            assert re.match("3 partitions are offline.* no active controller", banner)
            page.goto("about:blank")
            page.goto("/")
            wait_until_true(page, cluster, states, nodes)
    finally:
        for command in removals:
            cluster.command(*command.split())


def test_banner_promises_writes_only_while_every_partition_has_its_minimum(page: Any, cluster: Running) -> None:
    expect(page.locator(".banner")).to_contain_text("The cluster is healthy", timeout=2_000 * TIMEOUT_S)
    cluster.command("kill", "--node", "3")
    expect(page.locator(".banner")).to_contain_text("below min.insync.replicas")
    token = page.request.get("/api/session").json()["token"]
    change = {"kind": "topic", "name": "strict", "setting": "min.insync.replicas", "value": "2"}
    try:
        assert page.request.post("/api/settings", data=change, headers={"x-console-token": token}).ok
        banner = wait_until_true(page, cluster, {**ONE_LOST, "strict": "atMin"}, "Node 3: down.")
        assert banner.startswith("3 partitions are under-replicated. Producers can still write to all partitions.")
    finally:
        page.request.post("/api/settings", data={**change, "value": "3"}, headers={"x-console-token": token})
        cluster.command("start", "--node", "3")
