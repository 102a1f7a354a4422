"""An application's `KAFKA_...` variables do not break the clusters that `make cluster`, `make chaos` and `make bench` start."""

from __future__ import annotations

import contextlib
import os
import subprocess
from pathlib import Path
from unittest import mock

import psutil
import pytest

from raftkafka.base.program import program
from raftkafka.cluster import systems
from raftkafka.cluster.layout import load_layout
from raftkafka.cluster.process_control.processes import pid_of
from tests.ports import free_first_port

pytestmark = pytest.mark.cluster

VARIABLES = {"KAFKA_ZOOKEEPER_CONNECT": "localhost:2181", "KAFKA_NODE_ID": "7", "KAFKA_NUM_PARTITIONS": "4"}


def kafka_variables_of(pid: int | None) -> set[str]:
    assert pid is not None
    return set(psutil.Process(pid).environ()) & set(VARIABLES)


def test_development_cluster_takes_configs_but_not_topology_from_the_environment(tmp_path: Path) -> None:
    def run(*arguments: str) -> subprocess.CompletedProcess[str]:
        environment = os.environ | VARIABLES | {"RAFTKAFKA_HOME": str(tmp_path)}
        return subprocess.run(program("cluster", *arguments), env=environment, capture_output=True, text=True, timeout=120)

    try:
        started = run("up", "--nodes", "1", "--port", str(free_first_port(1)), "--no-console")
        assert started.returncode == 0, started.stderr
        assert "ignoring KAFKA_NODE_ID, KAFKA_ZOOKEEPER_CONNECT" in started.stderr and "KAFKA_NUM_PARTITIONS" in started.stderr
        layout = load_layout("dev", home=tmp_path)
        assert layout is not None and kafka_variables_of(pid_of(layout.node(1))) == {"KAFKA_NUM_PARTITIONS"}
    finally:
        run("down")


def test_chaos_and_benchmark_brokers_inherit_no_kafka_variables(tmp_path: Path) -> None:
    with contextlib.closing(systems.raftkafka(tmp_path, 1)) as system, mock.patch.dict(os.environ, VARIABLES):
        system.start([1])
        assert "PATH" in psutil.Process(system.pids()[1]).environ() and not kafka_variables_of(system.pids()[1])
