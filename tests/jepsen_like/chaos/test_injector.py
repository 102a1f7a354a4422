"""The injector and the plan runner, on nodes that exist only in memory."""

from __future__ import annotations

import signal
import threading
import time
from collections.abc import Sequence
from pathlib import Path
from types import SimpleNamespace

import attrs
import pytest

from raftkafka.cluster.faults import queries
from raftkafka.cluster.faults.active_fault import ACTIONS, ActiveFault, FaultRecord
from raftkafka.cluster.faults.conditions import Conditions
from raftkafka.cluster.faults.injector import Injector
from raftkafka.cluster.faults.plans import Step, parse_plan
from raftkafka.cluster.faults.runner import PlanRunner
from raftkafka.cluster.layout import ClusterError, NodeLayout
from raftkafka.cluster.view import ClusterView, PartitionView, QuorumView
from raftkafka.faults.kinds import KINDS, InvalidFault, Kind, Needs
from raftkafka.faults.parser import Fault, parse_fault
from raftkafka.testing.managed_faults import ManagedFaults


class FakeNodes:
    """Node 1 is the controller and node 2 leads the only partition. A restarted node rejoins the ISR after `catch_up_polls` queries."""

    supports = (Needs.FAULT_FILE,)

    def __init__(self, count: int) -> None:
        self.node_ids = list(range(1, count + 1))
        self.running = set(self.node_ids)
        self.paused: set[int] = set()
        self.killed_while_paused: set[int] = set()
        self.applied = Conditions()
        self.catch_up_polls = 0
        self.behind: dict[int, int] = {}
        self.events: list[str] = []

    def node(self, node_id: int) -> NodeLayout:
        return NodeLayout(node_id=node_id, port=0, controller_port=0, directory=Path("nowhere"))

    def is_running(self, node_id: int) -> bool:
        return node_id in self.running

    def start(self, node_ids: Sequence[int]) -> None:
        self.behind |= dict.fromkeys(set(node_ids) - self.running, self.catch_up_polls)
        self.running |= set(node_ids)

    def kill(self, node_ids: Sequence[int]) -> None:
        self.events.append(f"{list(node_ids)} go down while {sorted(self.out_of_sync())} are out of sync")
        self.killed_while_paused = self.paused.intersection(node_ids)
        self.running -= set(node_ids)
        self.paused -= set(node_ids)

    stop = kill

    def signal(self, node_ids: Sequence[int], number: signal.Signals) -> None:
        self.paused = self.paused | set(node_ids) if number == signal.SIGSTOP else self.paused - set(node_ids)

    def apply(self, before: Conditions, after: Conditions) -> None:
        self.applied = after

    def out_of_sync(self) -> set[int]:
        return {each for each in self.node_ids if each not in self.running or self.behind.get(each, 0) > 0}

    def views_of(self, asked: Sequence[NodeLayout], *, with_logs: bool = False) -> dict[int, ClusterView | None]:
        self.behind = {node_id: polls - 1 for node_id, polls in self.behind.items()}
        isr = tuple(each for each in self.node_ids if each not in self.out_of_sync())
        view = ClusterView(
            fenced={each: each not in self.running for each in self.node_ids},
            quorum=QuorumView(leader_id=1, leader_epoch=1, high_watermark=1, end_offsets={}),
            partitions=(PartitionView(topic="orders", partition=0, leader_id=2, replicas=tuple(self.node_ids), isr=isr),),
        )
        return {node.node_id: view for node in asked}


@attrs.define
class Notes:
    lines: list[str] = attrs.field(factory=list)

    def before_step(self) -> None:
        pass

    def failed(self, step: Step, error: ClusterError, *, has_begun: bool) -> None:
        self.lines.append(str(error))

    def over(self, record: FaultRecord) -> None:
        self.lines.append(f"{record.text}: {'recovered' if record.recovered_s else 'not recovered'}")


def cluster_of(count: int, monkeypatch: pytest.MonkeyPatch) -> tuple[Injector, FakeNodes]:
    nodes = FakeNodes(count)
    monkeypatch.setattr(queries, "views_of", nodes.views_of)
    return Injector(nodes), nodes


@pytest.mark.slow
def test_fault_is_over_only_when_its_node_is_back_in_the_isr(monkeypatch: pytest.MonkeyPatch) -> None:
    injector, nodes = cluster_of(3, monkeypatch)
    nodes.catch_up_polls = 3
    notes = Notes()
    PlanRunner(injector, notes, stop=threading.Event()).run(parse_plan("0 ms +0 kill leader\n0 ms +0 kill controller", lane=0))
    assert nodes.events == ["[2] go down while [] are out of sync", "[1] go down while [] are out of sync"]
    assert notes.lines == ["kill node 2, which leads orders-0: recovered", "kill node 1, the active controller: recovered"]
    assert not nodes.out_of_sync()


@pytest.mark.slow
@pytest.mark.parametrize("clock_jump_s", [0, 3_600])
def test_fault_whose_target_is_found_late_lasts_its_full_duration(monkeypatch: pytest.MonkeyPatch, clock_jump_s: int) -> None:
    _, nodes = cluster_of(3, monkeypatch)
    monkeypatch.setattr(queries, "views_of", lambda asked: time.sleep(0.3) or nodes.views_of(asked))
    records: list[FaultRecord] = []
    wall_clock = time.time

    def begun(record: FaultRecord) -> None:
        records.append(record)
        monkeypatch.setattr(time, "time", lambda: wall_clock() + clock_jump_s)

    PlanRunner(Injector(nodes, on_begin=begun), Notes(), stop=threading.Event()).run(parse_plan("0 ms +200 isolate-controller"))
    (record,) = records
    assert record.ended_s - clock_jump_s - record.began_s > 0.19


@pytest.mark.slow
def test_rolling_restart_waits_for_each_node(monkeypatch: pytest.MonkeyPatch) -> None:
    injector, nodes = cluster_of(3, monkeypatch)
    nodes.catch_up_polls = 2
    assert injector.end(injector.begin(parse_fault("rolling-restart 1 ms")))
    assert sorted(nodes.events) == [f"[{node_id}] go down while [] are out of sync" for node_id in (1, 2, 3)]


def test_node_restarts_when_its_last_overlapping_fault_ends(monkeypatch: pytest.MonkeyPatch) -> None:
    injector, nodes = cluster_of(3, monkeypatch)
    one, everything = injector.begin(parse_fault("kill n2")), injector.begin(parse_fault("kill-all"))
    assert not injector.end(one, patient=False)
    assert nodes.running == set()
    assert injector.restart_crashed() == []
    assert injector.end(everything)
    assert nodes.running == {1, 2, 3}


def test_overlapping_faults_are_combined(monkeypatch: pytest.MonkeyPatch) -> None:
    injector, nodes = cluster_of(3, monkeypatch)
    isolation, *_ = (injector.begin(parse_fault(text)) for text in ("isolate n1", "cut-one-way n2 n3", "slow-network n3 n2 50 ms"))
    pauses = [injector.begin(parse_fault("pause n3")) for _ in range(2)]
    assert (nodes.applied.cuts, nodes.applied.delays_ms) == ({(1, 2), (2, 1), (1, 3), (3, 1), (2, 3)}, {(3, 2): 50})
    injector.remove([isolation, pauses[0]])
    assert (nodes.applied.cuts, nodes.paused) == ({(2, 3)}, {3})
    injector.heal()
    assert (nodes.applied, nodes.paused, injector.faults) == (Conditions(), set(), [])


def test_pause_ends_with_its_process(monkeypatch: pytest.MonkeyPatch) -> None:
    injector, nodes = cluster_of(3, monkeypatch)
    injector.begin(parse_fault("pause n1"))
    injector.begin(parse_fault("kill n1"))
    assert nodes.killed_while_paused == {1}
    injector.start([1])
    assert (nodes.running, nodes.paused, injector.faults) == ({1, 2, 3}, set(), [])


def test_clock_jump_lasts_until_the_cluster_is_healed(monkeypatch: pytest.MonkeyPatch) -> None:
    injector, nodes = cluster_of(3, monkeypatch)
    injector.end(injector.begin(parse_fault("clock-skew n1 7 ms")))
    injector.end(injector.begin(parse_fault("wall-clock-jump n2 -9 ms")))
    assert nodes.applied.clock_offsets_ms == {2: -9}
    injector.heal()
    assert nodes.applied == Conditions()


def test_wipe_spares_the_last_healthy_replica(monkeypatch: pytest.MonkeyPatch) -> None:
    injector, nodes = cluster_of(3, monkeypatch)
    injector.begin(parse_fault("pause n1+n3"))
    with pytest.raises(ClusterError, match="would lose orders-0"):
        injector.begin(parse_fault("wipe n2"))
    assert nodes.events == []
    injector.heal()


def test_plan_skips_a_missing_target_and_rejects_an_unsupported_fault(monkeypatch: pytest.MonkeyPatch) -> None:
    injector, nodes = cluster_of(3, monkeypatch)
    notes = Notes()
    with pytest.raises(InvalidFault, match="drop-response needs a temporary raftkafka cluster"):
        PlanRunner(injector, notes, stop=threading.Event()).run(parse_plan("0 ms +0 kill n1\n1 ms +0 drop-response"))
    assert nodes.events == []
    PlanRunner(injector, notes, stop=threading.Event()).run(parse_plan("0 ms +0 kill leader:other\n1 ms +0 kill n3"))
    assert notes.lines == ["there is no topic other.", "kill node 3: recovered"]


@pytest.mark.slow
@pytest.mark.parametrize("count", [3, 5])
def test_every_random_network_partition_leaves_a_node_connected_to_a_majority(count: int, monkeypatch: pytest.MonkeyPatch) -> None:
    injector, nodes = cluster_of(count, monkeypatch)
    for name in ("isolate", "isolate-leader", "bridge", "one-way", "ring", "halves", "partition"):
        for seed in range(20):
            fault = injector.begin(parse_fault(name), seed=seed)
            cuts = nodes.applied.cuts
            reach = [sum((a, b) not in cuts and (b, a) not in cuts for b in nodes.node_ids) for a in nodes.node_ids]
            assert cuts and max(reach) > count // 2, fault.record.text
            assert name != "ring" or count == 3 or reach == [3] * 5
            injector.remove([fault])
            assert not nodes.applied.cuts


@pytest.mark.parametrize(
    ("text", "cuts", "delayed"),
    [
        ("isolate-in n1", {(2, 1), (3, 1)}, set()),
        ("isolate-out n1", {(1, 2), (1, 3)}, set()),
        ("isolate-controller", {(1, 2), (2, 1), (1, 3), (3, 1)}, set()),
        ("cut leader controller", {(1, 2), (2, 1)}, set()),
        ("minority n1 n2", {(1, 3), (3, 1), (2, 3), (3, 2)}, set()),
        ("bridge n2", {(1, 3), (3, 1)}, set()),
        ("delay n3", set(), {(1, 3), (3, 1), (2, 3), (3, 2)}),
        ("slow-links", set(), {(1, 2), (2, 1), (1, 3), (3, 1), (2, 3), (3, 2)}),
    ],
)
def test_network_fault_affects_the_right_links(text: str, cuts: set[object], delayed: set[object], monkeypatch: pytest.MonkeyPatch) -> None:
    injector, nodes = cluster_of(3, monkeypatch)
    injector.begin(parse_fault(text))
    assert (nodes.applied.cuts, set(nodes.applied.delays_ms)) == (cuts, delayed)
    injector.heal()


@pytest.mark.parametrize("section", ["Between nodes", "Processes"])
def test_heal_removes_a_network_fault_that_was_added_as_the_guide_says(
    monkeypatch: pytest.MonkeyPatch, section: str, tmp_path: Path
) -> None:
    def cut_first_link(fault: ActiveFault) -> None:
        fault.impose("cut the first link", fault.target(), Conditions(cuts=frozenset({(1, 2), (2, 1)})))

    monkeypatch.setitem(KINDS, "cut-first-link", Kind("drop the traffic between nodes 1 and 2", section=section))
    monkeypatch.setitem(ACTIONS, "cut-first-link", cut_first_link)
    nodes = FakeNodes(3)
    nodes.layout = SimpleNamespace(directory=tmp_path)
    faults = ManagedFaults(nodes)
    faults.begin(Fault(kind="cut-first-link", target="n1"))
    assert nodes.applied.cuts
    faults.remove_network_faults()
    assert nodes.applied == Conditions()
