"""What the browser tests share: a real cluster with its console, and shorthands for the page. `conftest.py` makes fixtures of them."""

from __future__ import annotations

import contextlib
import functools
import os
import re
import subprocess
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any

import attrs
import pytest
from confluent_kafka import Consumer, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic

from raftkafka.base.program import program
from tests.ports import free_first_port, unused_ports

playwright = pytest.importorskip("playwright.sync_api", reason="playwright is not installed")
expect = playwright.expect
NEEDS_BROWSER = [
    pytest.mark.slow,
    pytest.mark.cluster,
    pytest.mark.browser,
]

NAME = "browsed"
TIMEOUT_MS = 120_000
TIMEOUT_S = TIMEOUT_MS / 1000
MARKUP = '<img src=x onerror="window.broken=1">'
"""A name or value for tests. The `page` fixture fails the test if the page treats it as HTML."""


@attrs.define(slots=False)
class Running:
    """A cluster of three nodes with its console."""

    home: Path
    address: str = ""
    bootstrap: str = ""
    password: str | None = None

    @property
    def environment(self) -> dict[str, str]:
        return {**os.environ, "RAFTKAFKA_HOME": str(self.home)}

    def command(self, *words: str) -> str:
        """Runs a `raftkafka cluster` command and returns its output."""
        arguments = program("cluster", *words, "--name", NAME)
        done = subprocess.run(arguments, env=self.environment, capture_output=True, text=True, timeout=120, check=False)
        assert done.returncode == 0, done.stdout + done.stderr
        return done.stdout

    @contextlib.contextmanager
    def console(self, *options: str) -> Iterator[str]:
        """Runs another console for this cluster, and yields its address."""
        (port,) = unused_ports(1)
        command = program("console", "--name", NAME, "--port", str(port), *options)
        with subprocess.Popen(command, env=self.environment, stdout=subprocess.PIPE, text=True) as console:
            try:
                assert console.stdout is not None and f":{port}" in console.stdout.readline()
                yield f"http://127.0.0.1:{port}"
            finally:
                console.terminate()

    def settings(self, extra: Mapping[str, Any] | None = None) -> dict[str, Any]:
        return {"bootstrap.servers": self.bootstrap, "log_level": 0, **(extra or {})}

    @functools.cached_property
    def admin(self) -> AdminClient:
        return AdminClient(self.settings())

    def create_topic(self, name: str, *, partitions: int = 1, **options: Any) -> None:
        topic = NewTopic(name, partitions, **(options if "replica_assignment" in options else {"replication_factor": 3, **options}))
        self.admin.create_topics([topic])[name].result(TIMEOUT_S)

    def produce(self, topic: str, *values: bytes, **options: Any) -> None:
        producer = Producer(self.settings())
        errors: list[object] = []
        for value in values:
            producer.produce(topic, value, on_delivery=lambda error, _: errors.append(error), **options)
        producer.flush(TIMEOUT_S)
        assert errors == [None] * len(values)

    def commit(self, group: str, topic: str, offsets: Mapping[int, int]) -> None:
        with contextlib.closing(Consumer(self.settings({"group.id": group}))) as consumer:
            consumer.commit(offsets=[TopicPartition(topic, index, offset) for index, offset in offsets.items()], asynchronous=False)


@contextlib.contextmanager
def running_cluster(home: Path, *options: str) -> Iterator[Running]:
    """Starts a cluster as a user does, and deletes it afterwards."""
    cluster = Running(home)
    try:
        output = cluster.command("up", "--port", str(free_first_port(3)), *options)
        address, bootstrap = re.search(r"console +(http://[\w.:]+)", output), re.search(r"bootstrap +(\S+)", output)
        assert address is not None and bootstrap is not None, output
        cluster.address, cluster.bootstrap = address[1], bootstrap[1]
        yield cluster
    finally:
        cluster.command("clean")


def dialog_of(page: Any) -> Any:
    return page.locator("dialog")


def row_of(page: Any, text: str) -> Any:
    """Returns the table rows that have an element with exactly this text."""
    return page.locator("tr", has=page.get_by_text(text, exact=True))


def click(scope: Any, button: str) -> None:
    scope.get_by_role("button", name=button, exact=True).first.click()


def submit(page: Any) -> None:
    """Selects the main button of the dialog, and waits until its action has succeeded."""
    dialog_of(page).locator(".buttons button").last.click()
    page.locator("body:not(:has(dialog)), dialog .failure").first.wait_for()
    assert dialog_of(page).locator(".failure").all_inner_texts() == []
