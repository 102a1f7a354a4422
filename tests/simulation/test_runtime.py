"""Tests the simulator's runtime with minimal nodes: links, disks, time, crashes and shutdowns."""

from __future__ import annotations

from typing import Any

import pytest

from raftkafka.base.errors import DiskError
from raftkafka.simulation.network import NetworkSettings, Route
from raftkafka.simulation.world import Violation, World, WorldSettings

from .fake_nodes import CONTROL_PORT, PingNode


class Pair:
    """A simulation of two ping nodes."""

    def __init__(self, seed: int = 1) -> None:
        self.world = World(seed, make_node=PingNode, settings=WorldSettings(node_count=2))
        self.world.start()

    def node(self, name: str) -> PingNode:
        process = self.world.machines[name].process
        assert process is not None
        assert isinstance(process.node, PingNode)
        return process.node


def test_frames_arrive_in_order_and_responses_wait_for_fsync() -> None:
    pair = Pair()
    pair.world.run_for(1_000)
    pongs = pair.node("n1").pongs
    assert pongs == list(range(len(pongs)))
    assert len(pongs) > 90


def test_frame_buffer_is_overwritten_after_the_call() -> None:
    pair = Pair()
    pair.world.run_for(100)
    assert all(bytes(frame) == b"\xa5" * 4 for frame in pair.node("n2").kept_frames)


def test_killed_process_closes_links_and_refuses_connections_until_restart() -> None:
    pair = Pair()
    pair.world.run_for(100)
    pair.world.machines["n2"].kill()
    pair.world.run_for(100)
    calls = pair.node("n1").calls
    assert calls[:3] == ["link_opened", "link_closed refused=False", "link_closed refused=True"]
    pair.world.machines["n2"].start()
    pair.world.run_for(100)
    assert calls[-1] == "link_opened"


def test_powered_off_host_is_silent_and_resets_old_connections_on_restart() -> None:
    pair = Pair()
    pair.world.run_for(100)
    pair.world.machines["n2"].power_off()
    pair.world.run_for(1_000)
    assert pair.node("n1").calls == ["link_opened"]
    pair.world.machines["n2"].start()
    pair.world.run_for(1_000)
    assert pair.node("n1").calls == ["link_opened", "link_closed refused=False", "link_opened"]


def test_power_failure_loses_only_unsynced_data() -> None:
    for seed in range(20):
        pair = Pair(seed)
        pair.world.run_for(200)
        answered = list(pair.node("n1").pongs)
        machine = pair.world.machines["n2"]
        machine.power_off()
        content = machine.disk.read_file("pings")
        assert [int.from_bytes(content[index : index + 4], "big") for index in range(0, 4 * len(answered), 4)] == answered


def test_network_partition_delays_frames_in_order_or_breaks_the_connection() -> None:
    outcomes = set()
    for seed in range(20):
        pair = Pair(seed)
        pair.world.run_for(100)
        before = len(pair.node("n2").pings)
        pair.world.network.cut("n1", "n2")
        pair.world.run_for(500)
        assert len(pair.node("n2").pings) <= before + 1
        pair.world.network.heal("n1", "n2")
        pair.world.run_for(500)
        pings = pair.node("n2").pings
        assert pings == sorted(set(pings))
        outcomes.add("link_closed refused=False" in pair.node("n1").calls)
    assert outcomes == {True, False}


def test_resumed_process_handles_all_missed_events() -> None:
    pair = Pair()
    pair.world.run_for(100)
    pair.world.machines["n2"].pause()
    pair.world.run_for(500)
    answered = len(pair.node("n1").pongs)
    pair.world.machines["n2"].resume()
    pair.world.run_for(100)
    pongs = pair.node("n1").pongs
    assert len(pongs) > answered + 45
    assert sorted(pongs) == list(range(len(pongs)))  # concurrent fsyncs complete in any order


def test_start_during_graceful_shutdown_takes_effect_after_the_exit() -> None:
    pair = Pair()
    pair.world.run_for(100)
    machine = pair.world.machines["n2"]
    machine.pause()
    machine.stop()
    machine.start()
    assert machine.process is not None
    old = machine.process
    machine.resume()
    pair.world.run_for(100)
    assert machine.process is not None
    assert machine.process is not old


def test_failed_persist_is_reported_to_the_node() -> None:
    pair = Pair()
    pair.world.run_for(100)
    pair.world.machines["n2"].disk_behaviour.fail_persist = lambda persist: DiskError(persist.syncs[0], "broken")
    pair.world.run_for(100)
    assert pair.node("n2").calls[-1] == "persist_failed pings"


def test_exception_in_a_node_is_a_violation() -> None:
    pair = Pair()
    pair.world.run_for(100)

    def break_down() -> None:
        raise AssertionError("a broken invariant")

    pair.node("n2").on_ping = break_down
    with pytest.raises(Violation, match="a broken invariant"):
        pair.world.run_for(100)


def test_checks_are_called_after_every_event() -> None:
    pair = Pair()
    events: list[int] = []
    pair.world.checks.append(lambda world: events.append(world.heap.event_count))
    pair.world.run_for(50)
    assert events == list(range(events[0], events[-1] + 1))


def test_digest_is_determined_by_the_seed() -> None:
    def digest(seed: int) -> str:
        pair = Pair(seed)
        pair.world.run_for(300)
        return pair.world.trace.digest()

    assert digest(5) == digest(5)
    assert digest(5) != digest(6)


def test_a_refused_route_resets_its_connections_and_refuses_new_ones_until_every_refusal_has_ended() -> None:
    pair = Pair()
    network, route = pair.world.network, Route("n1", "n2", CONTROL_PORT)
    pair.world.run_for(20)
    network.refuse(Route("n2", "n1", CONTROL_PORT))
    network.refuse(Route("n1", "n2", CONTROL_PORT + 1))
    pair.world.run_for(20)
    calls = pair.node("n1").calls
    assert calls == ["link_opened"]
    network.refuse(route)
    network.refuse(route)
    network.admit(route)
    pair.world.run_for(20)
    assert calls[1] == "link_closed refused=False" and set(calls[2:]) == {"link_closed refused=True"}
    network.admit(route)
    pair.world.run_for(20)
    assert calls[-1] == "link_opened"


def test_overlapping_stalls_last_until_the_later_end_and_lose_no_event() -> None:
    pair = Pair()
    pair.world.machines["n2"].stall(300_000)
    pair.world.machines["n2"].stall(100_000)
    pair.world.run_for(290)
    assert pair.node("n2").pings == []
    pair.world.run_for(15)
    assert pair.node("n2").pings[:29] == list(range(29))


@pytest.mark.parametrize("settings", [{"fsync_ms": 260}, {"network": NetworkSettings(node_round_trip_ms=130)}])
def test_slow_disks_and_links_are_slow_from_the_start_and_after_healing(settings: dict[str, Any]) -> None:
    """A pong takes one fsync, and two round trips including the connect."""
    world = World(1, make_node=PingNode, settings=WorldSettings(node_count=2, **settings))
    world.start()
    world.heal()
    node = next(world.nodes())
    assert isinstance(node, PingNode)
    assert world.run_until(lambda: bool(node.pongs), timeout_ms=300)
    assert world.now_us > 260_000
