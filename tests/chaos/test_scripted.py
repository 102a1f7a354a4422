"""Scripted faults, tested on dummy processes."""

from __future__ import annotations

import threading
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from jepsen_like.chaos.recording import Recording
from jepsen_like.chaos.scripted import SCRIPTED_FAULTS, ScriptedNemesis, Step, UnsupportedFault, steps_of
from jepsen_like.chaos.systems import Cluster
from jepsen_like.history import read_history
from raftkafka.cluster.systems import Node, System
from raftkafka.simulation.faults import FaultKind
from tests.chaos.test_faults import FakeNetwork

NODES = [1, 2, 3]


@pytest.fixture
def network() -> FakeNetwork:
    return FakeNetwork()


@pytest.fixture
def cluster(tmp_path: Path, network: FakeNetwork) -> Iterator[Cluster]:
    nodes = [Node(number, 1, tmp_path / f"node{number}") for number in NODES]
    for node in nodes:
        node.directory.mkdir()
    cluster = Cluster("fake", "fake 1", System("fake", nodes, lambda _path: ["sleep", "60"]), network, {})
    cluster.start(NODES)
    yield cluster
    cluster.kill(NODES)


def running(cluster: Cluster, directory: Path, *script: Step) -> tuple[ScriptedNemesis, Recording]:
    recording = Recording(directory / "history.jsonl", {})
    steps = steps_of(script, node_ids=NODES)
    return ScriptedNemesis(cluster=cluster, steps=steps, recording=recording, stop=threading.Event()), recording


def step(at_s: float, duration_s: float, fault: str, *nodes: int, amount: int = 0) -> Step:
    return Step(at_s=at_s, duration_s=duration_s, fault=fault, nodes=nodes, amount=amount, text=f"{fault} {nodes}")


@pytest.mark.slow
def test_node_restarts_when_its_last_overlapping_fault_ends(cluster: Cluster, tmp_path: Path) -> None:
    nemesis, recording = running(cluster, tmp_path, step(0, 0.3, "kill", 2), step(0.1, 0.6, "kill-all"))
    nemesis.start()
    time.sleep(0.5)
    assert cluster.pids() == {}, "the end of the first fault has started a node that the second one holds down"
    nemesis.join()
    assert nemesis.error is None
    assert sorted(cluster.pids()) == NODES
    assert nemesis.crashes == []
    recording.close()
    output = [(op.value["fault"], op.value["phase"]) for op in read_history(tmp_path / "history.jsonl").operations]
    assert output == [("kill", "begin"), ("kill-all", "begin"), ("kill", "end"), ("kill-all", "end")]


@pytest.mark.slow
def test_overlapping_network_faults_are_combined(cluster: Cluster, network: FakeNetwork, tmp_path: Path) -> None:
    steps = (step(0, 0.4, "isolate", 1), step(0.1, 0.6, "cut-one-way", 2, 3), step(0.2, 0.1, "slow-network", 3, 2, amount=50))
    nemesis, _ = running(cluster, tmp_path, *steps)
    nemesis.start()
    time.sleep(0.25)
    assert (network.cuts, network.delays_ms) == ({(1, 2), (2, 1), (1, 3), (3, 1), (2, 3)}, {(3, 2): 50})
    time.sleep(0.3)
    assert (network.cuts, network.delays_ms) == ({(2, 3)}, {})
    nemesis.join()
    assert network.cuts == set()


def test_a_rolling_restart_is_a_stop_for_each_node() -> None:
    steps = steps_of([step(1, 10, "rolling-restart", amount=200)], node_ids=NODES)
    assert [(round(each.at_s, 1), each.duration_s, each.fault, each.nodes) for each in steps] == [
        (1.0, 0.2, "stop", (1,)),
        (1.4, 0.2, "stop", (2,)),
        (1.8, 0.2, "stop", (3,)),
    ]


def test_every_fault_is_one_that_the_simulator_knows() -> None:
    assert set(SCRIPTED_FAULTS) <= {kind.value for kind in FaultKind}


@pytest.mark.parametrize(
    ("invalid_step", "reason"),
    [(step(0, 1, "power-off", 1), "power-off works only in the simulator"), (step(0, 1, "kill", 4), "has no node 4")],
)
def test_unsupported_step_is_rejected_before_the_run(invalid_step: Step, reason: str) -> None:
    with pytest.raises(UnsupportedFault, match=reason):
        steps_of([invalid_step], node_ids=NODES)
