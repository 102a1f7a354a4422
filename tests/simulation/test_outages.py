"""Limits how long a busy producer gets no acknowledgement when nodes crash or shut down.

The nodes have the default timeouts, and a failover that waits for the session timeout exceeds the limit.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable
from itertools import pairwise

import pytest

from raftkafka.simulation.cluster_queries import all_brokers_are_unfenced, newest_image, partitions_of
from raftkafka.simulation.events import US_PER_MS
from raftkafka.simulation.workload.recording import Recording
from raftkafka.simulation.world import World
from tests.simulation.test_idle_mode import start, victim_of

pytestmark = pytest.mark.slow

LIMIT_MS = 400
PRODUCERS = {"producers": 2, "batches_per_second": 100, "acks_one_share": 0.0, "crash_share": 0.0}


def longest_gap_ms(disturb: Callable[[World], None], *, like_kafka: bool = False) -> float:
    """Returns the longest time for which one of three partitions got no acknowledgement."""
    world = start(properties={"like.kafka": str(like_kafka).lower()}, **PRODUCERS).world
    world.run_for(1_000)
    began_us, times_us = world.heap.now_us, defaultdict(list)
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(Recording, "acknowledged", lambda _, partition, begun_us: times_us[partition].append(world.heap.now_us))
        disturb(world)
        world.run_for(2_000)
    assert len(times_us) == 3
    return (
        max(after - before for times in times_us.values() for before, after in pairwise([began_us, *times, world.heap.now_us])) / US_PER_MS
    )


@pytest.mark.parametrize("role", ["controller", "broker"])
@pytest.mark.parametrize(("fault", "like_kafka"), [("kill", False), ("stop", False), ("stop", True)])
def test_producers_pause_only_briefly_when_a_leader_exits(fault: str, like_kafka: bool, role: str) -> None:
    """With `like.kafka`, an exit alone moves no leader, so only the handover of a graceful shutdown keeps the pause short."""
    assert longest_gap_ms(lambda world: getattr(world.machines[victim_of(world, role)], fault)(), like_kafka=like_kafka) < LIMIT_MS


def test_producers_pause_only_briefly_during_a_rolling_restart() -> None:
    def is_healthy(world: World) -> bool:
        return all_brokers_are_unfenced(world) and all(len(each.isr) == 3 for _, each in partitions_of(newest_image(world)))

    def roll(world: World) -> None:
        for machine in world.machines.values():
            machine.stop()
            assert world.run_until(lambda machine=machine: machine.process is None, timeout_ms=5_000)
            machine.start()
            assert world.run_until(lambda: is_healthy(world), timeout_ms=5_000)

    assert longest_gap_ms(roll) < LIMIT_MS
