"""A host's monotonic clock stands still while it sleeps. Its node must not rely on a lease that has meanwhile expired for the others."""

from __future__ import annotations

import pytest

from raftkafka.broker.membership.session import SessionState
from raftkafka.simulation.cluster_queries import controller_of, newest_image, running_nodes
from tests.simulation.test_leases import has_session, idle_cluster, is_fenced

pytestmark = pytest.mark.slow
SLEEP_MS = 3_000


def sleep(world, name):
    """Lets one host sleep while the others run. It is still paused afterwards."""
    machine = world.machines[name]
    machine.pause()
    before_ms = machine.clock.now_ms()
    world.run_for(SLEEP_MS)
    slept_ms = machine.clock.now_ms() - before_ms - 2
    machine.clock._base -= slept_ms * 1_000_000_000
    machine.clock.wall_offset_ms += slept_ms


def next_heartbeat(world, name, *, of_quorum):
    """Runs until this node has just sent a heartbeat, so that the response waits for it in a socket."""
    components = dict(running_nodes(world))[name].components

    def sent_ms():
        return components.raft.state.role.round_ms if of_quorum else components.lifecycle._sent_ms

    last_ms = sent_ms()
    assert world.run_until(lambda: sent_ms() > last_ms, timeout_ms=1_000)


@pytest.mark.parametrize("is_controller", [False, True])
@pytest.mark.parametrize("seed", range(2))
def test_broker_has_no_session_after_sleep_until_it_has_caught_up(seed, is_controller):
    world, controller = idle_cluster(seed)
    name = controller if is_controller else min(world.machines.keys() - {controller})
    services = dict(running_nodes(world))[name].components.services
    next_heartbeat(world, name, of_quorum=is_controller)
    sleep(world, name)
    assert is_fenced(newest_image(world), name)
    offset, believed = services.image.offset, []
    world.machine_checks.append(
        lambda *_: believed.append(services.image.offset == offset and world.machines[name].process.is_running and has_session(world, name))
    )
    world.machines[name].resume()
    assert world.run_until(lambda: services.image.offset > offset and has_session(world, name), timeout_ms=3_000)
    assert believed and not any(believed)


def test_deposed_controller_grants_no_lease_after_sleep():
    world, controller = idle_cluster(0, node_count=5)
    follower, *majority = sorted(world.machines.keys() - {controller})
    next_heartbeat(world, controller, of_quorum=True)
    world.run_for(20)
    for name in majority:
        for isolated in (controller, follower):
            world.network.cut(name, isolated)
            world.network.cut(isolated, name)
    world.machines[follower].pause()
    sleep(world, controller)
    assert is_fenced(newest_image(world), follower)
    world.machines[controller].resume()
    world.machines[follower].resume()
    assert not world.run_until(lambda: has_session(world, follower), timeout_ms=1_000)


@pytest.mark.parametrize("node_count", [3, 5])
@pytest.mark.parametrize("seed", range(2))
def test_cluster_on_one_sleeping_host_continues_without_rejecting_requests(seed, node_count):
    world, controller = idle_cluster(seed, node_count)
    world.run_for(8_000 * seed)  # long enough for the idle mode
    offset = newest_image(world).offset
    for machine in world.machines.values():
        machine.clock.wall_offset_ms += 8 * 3_600_000
    sessions = [node.components.lifecycle.session for _, node in running_nodes(world)]
    assert not world.run_until(lambda: any(each.state is SessionState.EXPIRED for each in sessions), timeout_ms=2_000)
    assert all(has_session(world, name) for name in world.machines)
    assert (controller_of(world), newest_image(world).offset) == (controller, offset)
