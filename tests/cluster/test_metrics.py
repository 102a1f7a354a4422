"""Tests that each node of a real cluster serves its metrics at the address that `make cluster` prints."""

from __future__ import annotations

import urllib.request
from pathlib import Path

import pytest

from raftkafka.cluster import commands
from raftkafka.cluster.layout import existing_layout
from raftkafka.cluster.waiting import TIMEOUT_S
from tests.ports import free_first_port

pytestmark = [pytest.mark.cluster, pytest.mark.essential]


def test_make_cluster_prints_the_metrics_addresses(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setenv("RAFTKAFKA_HOME", str(tmp_path))
    try:
        commands.up(name="test", node_count=2, first_port=free_first_port(2))
        line = next(line for line in capsys.readouterr().out.splitlines() if line.startswith("metrics"))
        pages = [urllib.request.urlopen(address, timeout=TIMEOUT_S).read().decode() for address in line.split()[1:]]
        assert len(pages) == 2
        for page in pages:
            assert "\nkafka_controller_kafkacontroller_activebrokercount 2\n" in page
            assert "\nprocess_resident_memory_bytes " in page
            assert "\nkafka_server_kafkaserver_linux_disk_write_bytes " in page
        assert sum("\nkafka_controller_kafkacontroller_activecontrollercount 1\n" in page for page in pages) == 1
        commands.down(name="test")
        assert [f"http://127.0.0.1:{node.http_port}/metrics" for node in existing_layout("test").nodes] == line.split()[1:]
    finally:
        commands.clean(name="test")
