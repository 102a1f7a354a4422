"""The checks of failure detection fire when a cluster misbehaves, and stay silent when a fault explains what happens."""

from __future__ import annotations

from functools import partial

import attrs
import pytest

from raftkafka.base.observed import observed
from raftkafka.metadata.image import MetadataImage
from raftkafka.simulation.faults import Fault, FaultPlan
from raftkafka.simulation.invariants.failure_detection_checker import (
    ELECTION_LIMIT_MS,
    SETTLING_MS,
    FailureDetectionChecker,
)
from raftkafka.simulation.invariants.memory import ClusterMemory, RaftMemory
from raftkafka.simulation.profiles import Profile, load_profile
from raftkafka.simulation.run import Run
from raftkafka.simulation.settings_paths import with_settings
from raftkafka.simulation.workload import dead_clients
from raftkafka.simulation.world import Violation, World, WorldSettings
from tests.simulation.fake_broker import Damage, FakeBroker
from tests.simulation.fake_nodes import PingNode
from tests.simulation.state_builders import N1, broker
from tests.simulation.test_workload import WORKLOAD


class Watched:
    """A world whose nodes never start, so that a test can report their events itself."""

    def __init__(self, *faults: str, node_count: int = 3) -> None:
        self.world = World(1, make_node=PingNode, settings=WorldSettings(node_count=node_count))
        self.memory = ClusterMemory(raft=RaftMemory(()), image=MetadataImage(cluster_id=""))
        self.checker = FailureDetectionChecker(self.world, self.memory, session_timeout_ms=1_000)
        for fault in faults:
            self.begin(fault)

    def begin(self, fault: str) -> None:
        self.checker.fault_changed(Fault.parse(f"0 ms +1 {fault}"))

    def fence(self, node_id: int = 1) -> None:
        self.world.trace.observed("n1", observed("broker-fenced", node=node_id, why="its session timed out"))

    def commit(self, *, fenced: bool) -> None:
        self.memory.image = attrs.evolve(self.memory.image, brokers={N1: attrs.evolve(broker(N1), fenced=fenced)})
        for check in self.world.machine_checks:
            check(self.world.machines["n1"])


def test_each_change_of_the_refused_connections_may_fence_each_broker_once() -> None:
    watched = Watched("refuse-in n1")
    watched.fence(1)
    watched.fence(2)
    watched.begin("refuse n2 n3")
    watched.fence(1)
    with pytest.raises(Violation, match="F1"):
        watched.fence(1)


@pytest.mark.parametrize(("fault", "node_count"), [("stall-all all 950 ms", 3), ("stall n1 950 ms", 1), ("busy all 50 ms", 1)])
def test_fencing_after_a_stall_of_every_node_is_a_violation(fault: str, node_count: int) -> None:
    with pytest.raises(Violation, match="F2"):
        Watched(fault, node_count=node_count).fence()


@pytest.mark.parametrize("faults", [("stall-all all 950 ms", "stall n1 950 ms"), ("refuse-in n1", "kill n1")])
def test_other_faults_explain_repeated_fencing(faults: tuple[str, ...]) -> None:
    watched = Watched(*faults)
    watched.fence()
    watched.fence()


@pytest.mark.parametrize("kind", ["session-lost", "controller-active", "broker-fenced"])
def test_cluster_without_faults_may_be_unstable_only_during_startup(kind: str) -> None:
    world, event = Watched().world, observed(kind, node=1, why="")
    world.start_us = 1
    world.run_for(SETTLING_MS)
    world.trace.observed("n1", event)
    world.run_for(1)
    with pytest.raises(Violation, match="F3"):
        world.trace.observed("n1", event)


def test_a_cluster_that_elects_no_controller_is_a_violation() -> None:
    with pytest.raises(Violation, match="F4"):
        Watched().world.run_for(ELECTION_LIMIT_MS + 1)


def test_a_broker_may_acknowledge_again_only_after_it_is_unfenced() -> None:
    watched, late_us = Watched(), 1_001_000
    watched.commit(fenced=True)
    watched.checker.acknowledged(("records", 0), N1, 1_000_000)
    with pytest.raises(Violation, match="F5"):
        watched.checker.acknowledged(("records", 0), N1, late_us)
    watched.commit(fenced=False)
    watched.checker.acknowledged(("records", 0), N1, late_us)


@pytest.mark.slow
@pytest.mark.parametrize("check", ["dead_members_leave", "abandoned_transactions_end"])
def test_dead_clients_are_seen_until_their_timeout(check: str, monkeypatch: pytest.MonkeyPatch) -> None:
    """Polling starts early here, so that a correct coordinator still has the clients."""
    seen: set[str] = set()
    monkeypatch.setattr(dead_clients, "_DeadClient", partial(_without_timeout, dead_clients._DeadClient))
    monkeypatch.setattr(dead_clients, "GRACE_MS", 60_000)
    monkeypatch.setattr(dead_clients.failure_detection, check, lambda name, **_: seen.add(name))
    profile = with_settings(load_profile("stalls"), {"duration_ms": 1_400})
    assert Run(1, profile=profile, plan=FaultPlan(), broken_rules=(), sink=None, detailed=False).run().violations == ()
    assert seen == ({"dead-0", "dead-2"} if check == "dead_members_leave" else {"dead-1"})


def _without_timeout(make, **fields):
    return make(**{**fields, "timeout_ms": 0})


@pytest.mark.slow
def test_a_producer_like_librdkafka_resends_an_appended_batch_under_a_new_epoch_after_a_sequence_gap() -> None:
    workload = attrs.evolve(WORKLOAD, producers=1, librdkafka_producers=1, batches_per_second=200, crash_share=0.0, late_read_ms=300)
    profile, make_node = Profile(node_count=1, duration_ms=2_000, workload=workload), partial(FakeBroker, Damage.REPORT_GAP)
    lines: list[str] = []
    result = Run(3, profile=profile, plan=FaultPlan(), broken_rules=(), sink=lines.append, detailed=False, make_node=make_node).run()
    assert any("bumps its epoch" in line for line in lines)
    assert "checker duplicate" in {violation.invariant for violation in result.violations}
