"""The nemesis thread, tested on dummy processes."""

from __future__ import annotations

import threading
from collections.abc import Iterator, Sequence
from pathlib import Path

import pytest

from jepsen_like.chaos.nemesis import Nemesis
from jepsen_like.chaos.recording import Recording
from jepsen_like.history import read_history
from raftkafka.cluster import systems
from raftkafka.cluster.faults.injector import Injector
from raftkafka.cluster.faults.plans import parse_plan
from raftkafka.cluster.nodes import Nodes
from raftkafka.cluster.waiting import wait_until

pytestmark = pytest.mark.slow


@pytest.fixture
def cluster(tmp_path: Path) -> Iterator[Nodes]:
    """Three processes that only wait."""
    cluster = systems.raftkafka(tmp_path, 3)
    cluster.foreign_command = lambda path: ["tail", "-f", str(path)]
    cluster.start([1, 2, 3])
    yield cluster
    cluster.close()


def test_fault_ends_in_the_history_when_its_nodes_serve_again(cluster: Nodes, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    recording = Recording(tmp_path / "history.jsonl", {})
    polls: list[float] = []

    def are_serving(_injector: Injector, _node_ids: Sequence[int]) -> bool:
        polls.append(recording.elapsed_s())
        return len(polls) == 3

    monkeypatch.setattr(Injector, "are_serving", are_serving)
    before = cluster.pids()
    nemesis = Nemesis(
        cluster=cluster,
        plan=parse_plan("0 ms +10 kill n2"),
        elapsed_s=recording.elapsed_s,
        add_to_history=recording.nemesis,
        stop=threading.Event(),
    )
    nemesis.run()
    recording.close()
    assert (nemesis.error, nemesis.crashes) == (None, [])
    assert [cluster.pids()[node_id] == before[node_id] for node_id in (1, 2, 3)] == [True, False, True]
    begin, end = read_history(tmp_path / "history.jsonl").operations
    assert [(op.value["fault"], op.value["nodes"], op.value["phase"]) for op in (begin, end)] == [
        ("kill", [2], "begin"),
        ("kill", [2], "end"),
    ]
    assert end.time_ns / 1e9 >= polls[2]
    (record,) = nemesis.records
    assert record.ended_s is not None and record.recovered_s is not None
    assert record.began_s < record.ended_s < record.recovered_s


def test_node_that_exits_unexpectedly_is_reported_and_restarted(cluster: Nodes, tmp_path: Path) -> None:
    cluster.kill([2])
    recording = Recording(tmp_path / "history.jsonl", {})
    nemesis = Nemesis(cluster=cluster, plan=(), elapsed_s=recording.elapsed_s, add_to_history=recording.nemesis, stop=threading.Event())
    nemesis.heal()
    recording.close()
    assert [crash.partition(" before ")[0] for crash in nemesis.crashes] == ["Node 2 exited unexpectedly"]
    assert set(cluster.pids()) == {1, 2, 3}


def test_end_of_the_run_removes_the_active_faults(cluster: Nodes, tmp_path: Path) -> None:
    recording, stop = Recording(tmp_path / "history.jsonl", {}), threading.Event()
    nemesis = Nemesis(
        cluster=cluster,
        plan=parse_plan("0 ms +600000 kill n1\n0 ms +600000 cut n2 n3"),
        elapsed_s=recording.elapsed_s,
        add_to_history=recording.nemesis,
        stop=stop,
    )
    nemesis.start()
    wait_until(cluster.node(2).faults_path.exists, what="the network partition")
    assert nemesis.active_fault.startswith("kill node 1; ")
    stop.set()
    nemesis.join()
    recording.close()
    assert (cluster.node(2).faults_path.exists(), set(cluster.pids())) == (False, {1, 2, 3})
