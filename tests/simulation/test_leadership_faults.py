"""The simulator's faults that move partition leaders: `elect-leader`, `flap-leader` and `reassign`."""

from __future__ import annotations

import random

import attrs
import pytest

from raftkafka.base.ids import NodeId
from raftkafka.cluster.faults.plans import parse_plan
from raftkafka.controller.balancing.replica_plan import PlacedPartition
from raftkafka.coordinator.partitions import partition_for
from raftkafka.faults.kinds import KINDS, Runtime
from raftkafka.protocol.messages.list_partition_reassignments import OngoingPartitionReassignment
from raftkafka.simulation.cluster_queries import newest_image, partitions_of
from raftkafka.simulation.events import US_PER_SECOND, Task
from raftkafka.simulation.faults import Fault, FaultPlan, FaultSettings, draw_plan
from raftkafka.simulation.faults.draw import GENERAL_KINDS
from raftkafka.simulation.profiles import Profile
from raftkafka.simulation.run import run_seed
from raftkafka.simulation.workload.admin.replica_mover import ReplicaMover, with_target
from raftkafka.simulation.workload.clients import GROUP, GROUP_PARTITIONS
from raftkafka.simulation.workload.recording import Recording
from raftkafka.simulation.workload.settings import WorkloadSettings
from raftkafka.simulation.world import World
from tests.simulation.state_builders import KEY

pytestmark = pytest.mark.essential

NODES = ("n1", "n2", "n3")
QUIET = Profile(duration_ms=1_500, core_share=0.0, workload=WorkloadSettings(batches_per_second=10))
LEADER_MOVES = tuple(name for name, kind in KINDS.items() if kind.moves_leaders and kind.only in (None, Runtime.SIMULATOR))
RANDOM = FaultSettings(kinds=LEADER_MOVES, kind_share=1.0, mean_interval_ms=300, max_fault_ms=1_500)


class Placements:
    """Records the successive leaders and replica lists of each partition in a run, which must pass."""

    def __init__(self, plan: str, profile: Profile = QUIET) -> None:
        self.leaders: dict[str, list[int]] = {}
        self.replicas: dict[str, list[tuple[int, ...]]] = {}
        self.lines: list[str] = []
        self._offset = -1
        result = run_seed(3, profile=profile, plan=FaultPlan.parse(plan), observers=(self._look,), sink=self.lines.append)
        assert result.violations == ()

    @property
    def moved(self) -> set[str]:
        return {name for name, leaders in self.leaders.items() if len(leaders) > 1}

    @property
    def skipped_count(self) -> int:
        return sum("the target has no partition that can move" in line for line in self.lines)

    def _look(self, world: World) -> None:
        image = newest_image(world)
        if image is None or image.offset <= self._offset:
            return
        self._offset = image.offset
        for name, partition in partitions_of(image):
            for history, value in ((self.leaders, partition.leader), (self.replicas, partition.replicas)):
                if history.setdefault(name, [value])[-1] != value:
                    history[name].append(value)


def with_workload(profile: Profile, **changes: object) -> Profile:
    return attrs.evolve(profile, workload=attrs.evolve(profile.workload, **changes))


@pytest.mark.parametrize(
    ("text", "machines"),
    [
        ("elect-leader n1", ("n1",)),
        ("elect-leader n1+n2 n3", ("n1", "n2", "n3")),
        ("elect-leader leader:orders:0 n3", ("n3",)),
        ("flap-leader transaction-coordinator 100 ms", ()),
        ("reassign all", ()),
    ],
)
def test_plan_line_is_the_same_in_both_runtimes(text: str, machines: tuple[str, ...]) -> None:
    line = f"100 ms +200 {text}"
    (step,) = parse_plan(line)
    assert str(step.fault) == text
    assert str(Fault.parse(line)) == line
    assert Fault.parse(line).machines == machines


def test_random_plans_target_nodes_partitions_and_coordinators() -> None:
    faults = draw_plan(random.Random(1), attrs.evolve(RANDOM, duration_ms=100_000), NODES).faults
    for kind in LEADER_MOVES:
        targets = {fault.node for fault in faults if fault.kind == kind}
        assert targets >= {*NODES, "all", "leader", "group-coordinator", "transaction-coordinator", "leader:__share_group_state"}
    assert not set(LEADER_MOVES) & set(GENERAL_KINDS)


@pytest.mark.slow
def test_elect_leader_moves_the_user_partitions_of_a_node_to_the_peer_and_back() -> None:
    run = Placements("500 ms +400 elect-leader n1 n3")
    assert run.moved == {name for name, leaders in run.leaders.items() if leaders[0] == 1 and not name.startswith("__")} != set()
    for name in run.moved:
        assert run.leaders[name] == [1, 3, 1]
        assert run.replicas[name][-1] == run.replicas[name][0]


@pytest.mark.slow
def test_flap_leader_moves_a_coordinator_again_and_again() -> None:
    run = Placements(f"500 ms +900 flap-leader group-coordinator:{GROUP} 100 ms")
    name = f"__consumer_offsets-{partition_for(GROUP, GROUP_PARTITIONS)}"
    assert run.moved == {name}
    assert len(run.leaders[name]) >= 7
    assert run.leaders[name][-1] == run.leaders[name][0]


@pytest.mark.slow
@pytest.mark.parametrize(("node_count", "replica_count"), [(3, 2), (4, 3)])
def test_reassign_moves_a_partition_off_its_leader_and_back(node_count: int, replica_count: int) -> None:
    run = Placements("500 ms +600 reassign leader:records:0", attrs.evolve(QUIET, node_count=node_count))
    original, *between, last = run.replicas["records-0"]
    assert run.moved == {"records-0"}
    assert [len(replicas) for replicas in between if original[0] not in replicas] == [replica_count]
    assert last == original


@pytest.mark.slow
def test_reassign_keeps_min_insync_replicas() -> None:
    run = Placements("500 ms +300 reassign leader:records:0", with_workload(QUIET, min_insync_replicas=3))
    assert (run.moved, run.skipped_count) == (set(), 1)


@pytest.mark.slow
def test_fault_is_skipped_if_its_partition_is_claimed_or_missing() -> None:
    run = Placements(
        "300 ms +600 elect-leader leader:records:0\n500 ms +600 reassign leader:records:0\n"
        "500 ms +100 flap-leader leader:nothing\n500 ms +100 reassign transaction-coordinator\n500 ms +100 reassign zone:x"
    )
    assert run.skipped_count == 4
    assert run.replicas["records-0"][-1] == run.replicas["records-0"][0]


@pytest.mark.slow
def test_replicas_are_restored_although_all_nodes_are_down_when_the_fault_ends() -> None:
    run = Placements("300 ms +500 reassign leader:records:0\n700 ms +300 kill-all all")
    assert [len(replicas) for replicas in run.replicas["records-0"]] == [3, 2, 3]


@pytest.mark.slow
@pytest.mark.parametrize("target", ["all", "any", "controller", "follower:records", "zone:b", "n1+n2"])
def test_every_target_moves_user_partitions_away_and_back(target: str) -> None:
    run = Placements(f"500 ms +300 elect-leader {target}", attrs.evolve(QUIET, duration_ms=1_000))
    assert run.moved
    for name in run.moved:
        first, _, last = run.leaders[name]
        assert first == last and not name.startswith("__")


@pytest.mark.slow
def test_reassigner_accepts_that_a_fault_restores_the_replicas_that_it_has_changed() -> None:
    run = Placements("10 ms +1490 elect-leader all", with_workload(QUIET, reassign_interval_ms=100))
    assert any(len(replicas) == 2 and history[-1] == history[0] for history in run.replicas.values() for replicas in history)


@pytest.mark.slow
def test_scaler_finishes_beside_random_leadership_faults() -> None:
    profile = attrs.evolve(QUIET, duration_ms=4_000, spare_count=2, dynamic_quorum=True, faults=RANDOM)
    assert run_seed(1, profile=with_workload(profile, scale_interval_ms=300, death_share=0.5)).violations == ()


@pytest.mark.slow
def test_faults_end_although_their_topics_are_deleted() -> None:
    profile = attrs.evolve(QUIET, duration_ms=4_000, faults=RANDOM)
    assert run_seed(1, profile=with_workload(profile, admin_interval_ms=50)).violations == ()


@pytest.mark.slow
def test_drain_drops_a_replica_of_a_partition_that_has_grown_to_all_brokers(monkeypatch: pytest.MonkeyPatch) -> None:
    drains: list[Task] = []
    is_drained = False

    def drain_n1(world: World) -> None:
        nonlocal is_drained
        is_drained |= bool(drains) and drains[0].ended
        if not drains and world.start_us:
            moves = world.partition_moves
            monkeypatch.setattr(type(moves), "may_be_resized", lambda self, partition: True)
            mover = ReplicaMover(world.add_client(), Recording(world.heap, world.trace, {}), moves)
            drains.append(world.heap.spawn(mover.drain(NodeId(1))))

    profile = attrs.evolve(QUIET, node_count=4, duration_ms=2_000, workload=attrs.evolve(QUIET.workload, replication_factor=4))
    assert run_seed(3, profile=profile, plan=FaultPlan.parse(""), observers=(drain_n1,)).violations == ()
    assert is_drained


def test_drain_takes_the_replicas_from_a_reassignment_that_is_newer_than_the_metadata() -> None:
    stale = PlacedPartition(key=KEY, name="records-0", replicas=(NodeId(6), NodeId(1)), leader=NodeId(6))
    ongoing = OngoingPartitionReassignment(partition_index=0, replicas=[3, 4, 1, 6], adding_replicas=[3, 4], removing_replicas=[1, 6])
    assert with_target(stale, ongoing, drained=NodeId(2)).replicas == (3, 4)
    assert with_target(stale, ongoing, drained=NodeId(1)).replicas == (3, 4, 1)


@pytest.mark.slow
def test_dead_broker_is_drained_although_a_fault_is_moving_a_replica_back_to_it() -> None:
    plan = FaultPlan.parse("100 ms +900 reassign n1\n800 ms +9000 kill n1")
    drains: list[Task] = []
    drained_while_down = False

    def drain_n1(world: World) -> None:
        nonlocal drained_while_down
        if not drains and world.start_us and world.now_us > world.start_us + 5 * US_PER_SECOND:
            mover = ReplicaMover(world.add_client(), Recording(world.heap, world.trace, {}), world.partition_moves)
            drains.append(world.heap.spawn(mover.drain(NodeId(1))))
        drained_while_down |= bool(drains) and drains[0].ended and world.machines["n1"].process is None

    result = run_seed(3, profile=attrs.evolve(QUIET, node_count=4, duration_ms=9_000), plan=plan, observers=(drain_n1,))
    assert result.violations == ()
    assert drained_while_down
