"""An idle cluster wakes its nodes less often, and detects failures as reliably as a busy one."""

from __future__ import annotations

import attrs
import pytest

from raftkafka.broker.node import BrokerNode
from raftkafka.raft import codec
from raftkafka.raft.messages import AppendResponse
from raftkafka.simulation.cluster_queries import controller_of, leaders_of, newest_image, running_nodes
from raftkafka.simulation.faults import FaultPlan
from raftkafka.simulation.profiles import Profile, load_profile
from raftkafka.simulation.run import Run, run_seed
from tests.broker.test_hot_paths import QUIET
from tests.simulation.test_leases import has_session, is_fenced

pytestmark = pytest.mark.slow
BURSTS = {"producers": 1, "batches_per_second": 200, "burst_interval_ms": 6_000, "acks_one_share": 0.0, "crash_share": 0.0}


def start(seed=1, *, node_count=3, properties=None, **workload):
    settings = attrs.evolve(Profile().workload, **QUIET | {"partitions": 3} | workload)
    profile = Profile(node_count=node_count, default_timeouts=True, properties=properties or {}, workload=settings)
    run = Run(seed, profile=profile, plan=FaultPlan(), broken_rules=(), sink=None, detailed=False)
    run._start()
    return run


def idle_count(world):
    return sum(node.idle_mode.is_idle for _, node in running_nodes(world))


def become_idle(world, *, then_ms=1_000):
    """Returns a list that collects the kinds of the events that the nodes log from now on."""
    assert world.run_until(lambda: idle_count(world) == len(world.machines), timeout_ms=5_000)
    world.run_for(then_ms)
    kinds = []
    world.trace.listeners.append(lambda _, event: kinds.append(event.kind))
    return kinds


def victim_of(world, role):
    controller = controller_of(world)
    return controller if role == "controller" else next(name for name in leaders_of(world) if name != controller)


def test_idle_nodes_handle_a_third_of_the_events(monkeypatch):
    def events_per_second(world):
        steps, process_pending = [], BrokerNode.process_pending
        with monkeypatch.context() as patch:
            patch.setattr(BrokerNode, "process_pending", lambda node, now_ms: steps.append(now_ms) or process_pending(node, now_ms))
            world.run_for(11_000)
        return len(steps) / 11

    idle, never_idle = start().world, start(properties={"broker.session.timeout.ms": "899"}).world
    become_idle(idle)
    assert events_per_second(idle) < 38
    assert events_per_second(never_idle) > 120


@pytest.mark.parametrize("node_count", [3, 5])
def test_leases_of_an_idle_cluster_never_come_close_to_their_end(node_count):
    world = start(node_count=node_count).world
    kinds = become_idle(world)

    def shortest_lease_ms():
        return min(
            node.components.lifecycle.session.deadline_ms - world.machines[name].clock.now_ms() for name, node in running_nodes(world)
        )

    assert not world.run_until(lambda: shortest_lease_ms() < 450 or idle_count(world) < node_count, timeout_ms=6_000)
    assert kinds == []


@pytest.mark.parametrize("role", ["controller", "broker"])
@pytest.mark.parametrize(("fault", "limit_ms"), [("kill", 200), ("pause", 1_400)])
@pytest.mark.parametrize("seed", range(3))
def test_failed_leader_of_an_idle_cluster_is_replaced_in_time(seed, fault, limit_ms, role):
    world = start(seed).world
    become_idle(world, then_ms=1_000 + 100 * seed)
    name = victim_of(world, role)
    getattr(world.machines[name], fault)()
    assert world.run_until(lambda: name not in leaders_of(world), timeout_ms=limit_ms)
    assert fault == "kill" or not has_session(world, name)
    assert [each for each in world.machines if is_fenced(newest_image(world), each)] == [name]


@pytest.mark.parametrize(("role", "stall_ms"), [("controller", 280), ("broker", 850), ("followers", 650), ("all", 3_000)])
@pytest.mark.parametrize("phase_ms", range(0, 300, 75))
def test_idle_cluster_tolerates_the_same_stalls_as_a_busy_one(role, stall_ms, phase_ms):
    world = start().world
    kinds = become_idle(world, then_ms=1_000 + phase_ms)
    followers = [name for name in world.machines if name != controller_of(world)]
    for name in {"all": world.machines, "followers": followers}.get(role) or [victim_of(world, role)]:
        world.machines[name].stall(stall_ms * 1_000)
    world.run_for(stall_ms + 1_500)
    assert not {"broker-fenced", "leader-timed-out", "resigned"} & set(kinds)


def test_delays_end_idleness():
    world = start().world
    become_idle(world)
    world.machines[victim_of(world, "broker")].stall(500_000)
    world.run_for(1_000)
    assert not world.run_until(lambda: idle_count(world) > 0, timeout_ms=3_000)
    become_idle(world)


def test_first_record_after_idleness_does_not_wait_and_ends_idleness():
    run = start(**BURSTS)
    world, recording = run.world, run.clients.recording
    become_idle(world)
    count = recording.acknowledged_count
    world.run_for(5_999 - world.now_us // 1_000)
    assert world.run_until(lambda: recording.acknowledged_count > count, timeout_ms=20)
    assert world.run_until(lambda: idle_count(world) == 0, timeout_ms=700)


def test_follower_whose_fetch_was_held_is_not_silent():
    world = start(partitions=1, **BURSTS).world
    become_idle(world)
    isrs = newest_image(world).topics
    world.run_for(5_999 - world.now_us // 1_000)
    follower = next(name for name in world.machines if name not in (controller_of(world), *leaders_of(world)))
    world.machines[follower].stall(700_000)
    assert not world.run_until(lambda: newest_image(world).topics is not isrs, timeout_ms=2_000)


def test_cluster_with_a_node_of_an_earlier_release_is_never_idle(monkeypatch):
    """An earlier release would start an election if a heartbeat round were long. Its responses lack the last two fields."""
    world = start().world
    old_directory_id = dict(running_nodes(world))[victim_of(world, "broker")].components.raft.state.directory_id
    monkeypatch.setattr(
        "raftkafka.broker.quorum.control_frames.encode_raft",
        lambda message: codec.encode_message(message)[
            : -2 if isinstance(message, AppendResponse) and message.directory_id == old_directory_id else None
        ],
    )
    assert not world.run_until(lambda: idle_count(world) > 0, timeout_ms=5_000)


def test_idle_profile_injects_faults_into_an_idle_cluster():
    idle_counts = []
    result = run_seed(4, profile=load_profile("idle"), observers=(lambda world: idle_counts.append(idle_count(world)),))
    assert result.violations == ()
    assert {0, 3} <= set(idle_counts)
