"""Tests the counters of the demo producer and consumer."""

from __future__ import annotations

import json
import subprocess
from pathlib import Path

import pytest

from raftkafka.base.program import module
from raftkafka.cluster.waiting import wait_until
from raftkafka.testing import Cluster


@pytest.mark.cluster
def test_producer_continues_after_a_fatal_error(tmp_path: Path) -> None:
    output = tmp_path / "reports.jsonl"

    def counter(name: str) -> int:
        complete_lines = output.read_text().split("\n")[:-1]
        return json.loads(complete_lines[-1])[name] if complete_lines else 0

    with Cluster(nodes=1) as cluster, output.open("w") as file:
        cluster.create_topic("demo", partitions=2)
        with subprocess.Popen(module("raftkafka.console.load", cluster.bootstrap_servers, "demo", "100", ""), stdout=file) as load:
            try:
                wait_until(lambda: counter("acknowledged"), what="an acknowledgement")
                # The error is fatal only for a partition's oldest unacknowledged batch, so one response may not be enough.
                with cluster.inject_error("Produce", "OUT_OF_ORDER_SEQUENCE_NUMBER"):
                    wait_until(lambda: counter("failed"), what="a failed record")
                before = counter("acknowledged")
                wait_until(lambda: counter("acknowledged") > before + 50, what="acknowledgements of later records")
            finally:
                load.kill()
    assert counter("lost") == 0
