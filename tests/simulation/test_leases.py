"""With a paused, resumed or slow controller, no broker relies on an expired session, and no broker loses its session unnecessarily."""

from __future__ import annotations

import attrs
import pytest

from raftkafka.simulation.cluster_queries import controller_of, newest_image, running_nodes
from raftkafka.simulation.faults import FaultPlan
from raftkafka.simulation.profiles import Profile
from raftkafka.simulation.run import Run
from tests.broker.test_hot_paths import QUIET

REAL_TIMES = {"broker.session.timeout.ms": "1000", "broker.heartbeat.interval.ms": "100", "controller.quorum.election.timeout.ms": "400"}


def idle_cluster(seed, node_count=3):
    """Returns an idle simulated cluster and the name of its active controller."""
    profile = Profile(node_count=node_count, properties=REAL_TIMES, workload=attrs.evolve(Profile().workload, **QUIET))
    run = Run(seed, profile=profile, plan=FaultPlan(), broken_rules=(), sink=None, detailed=False)
    run._start()
    run.world.run_for(500 + 17 * seed)
    return run.world, controller_of(run.world)


def has_session(world, name):
    return not dict(running_nodes(world))[name].components.lifecycle.session.is_lost(world.machines[name].clock.now_ms())


def is_fenced(image, name):
    return image.brokers[int(name[1:])].fenced


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(3))
def test_responses_buffered_during_a_pause_do_not_renew_the_session(seed):
    world, name = idle_cluster(seed)
    node, machine = dict(running_nodes(world))[name], world.machines[name]
    role = node.components.raft.state.role
    due_ms = role.heartbeat_ms
    assert world.run_until(lambda: role.heartbeat_ms > due_ms, timeout_ms=200)
    machine.pause()
    world.run_for(3_000)
    assert is_fenced(newest_image(world), name)
    offset, believed = node.components.services.image.offset, []
    world.machine_checks.append(lambda *_: believed.append(node.components.services.image.offset == offset and has_session(world, name)))
    machine.resume()
    world.run_for(1_000)
    assert believed and not any(believed)
    assert has_session(world, name), "the session returns after the broker has caught up"


@pytest.mark.slow
@pytest.mark.parametrize("node_count", [3, 5])
@pytest.mark.parametrize("seed", range(4))
def test_paused_controller_is_fenced_after_one_session_and_not_before_its_lease_expires(seed, node_count):
    world, name = idle_cluster(seed, node_count)
    world.machines[name].pause()
    assert world.run_until(lambda: is_fenced(newest_image(world), name), timeout_ms=1_150)
    assert not has_session(world, name)
    assert [each for each in world.machines if is_fenced(newest_image(world), each)] == [name]


def test_three_voters_keep_their_sessions_with_a_slow_controller():
    world, name = idle_cluster(1)
    for other in world.machines.keys() - {name}:
        world.network.slow(name, other, 250_000)
        world.network.slow(other, name, 250_000)
    world.run_for(2_000)
    assert not world.run_until(lambda: not all(has_session(world, each) for each in world.machines), timeout_ms=3_000)
    assert controller_of(world) == name
