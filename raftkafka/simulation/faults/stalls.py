"""Faults in which processes get no CPU time for a while: a virtual machine that is migrated, a laptop that swaps, a busy CI runner.

Each function begins a fault and returns the function that ends it. A stall that has begun always lasts its full length.
"""

from __future__ import annotations

import random
from collections.abc import Callable, Sequence

from raftkafka.simulation.events import US_PER_MS
from raftkafka.simulation.faults.values import ACTIONS, Fault, Undo
from raftkafka.simulation.machine import Machine
from raftkafka.simulation.world import World

RESUME_JITTER_US = 5_000
"""Processes that stall together resume within this time of each other, in any order."""
LONGEST_DELAY_FACTOR = 5
"""On a busy machine, the longest scheduling delay is this multiple of the mean."""


@ACTIONS.register("stall")
def stall(world: World, fault: Fault) -> Undo:
    """Repeatedly stalls one process for `amount` ms."""
    return _stall_repeatedly(world, fault, [world.machines[fault.node]])


@ACTIONS.register("stall-all")
def stall_all(world: World, fault: Fault) -> Undo:
    """Repeatedly stalls all processes at the same moment for `amount` ms."""
    return _stall_repeatedly(world, fault, list(world.machines.values()))


@ACTIONS.register("busy")
def busy(world: World, fault: Fault) -> Undo:
    """Every process is descheduled at random, independently of the others, for `amount` ms on average and about a third of the time."""
    rng, mean_us = _rng_of(world, fault), fault.amount * US_PER_MS

    def start(machine: Machine) -> Undo:
        def deschedule() -> int:
            delay_us = int(min(rng.expovariate(1.0), LONGEST_DELAY_FACTOR) * mean_us)
            machine.stall(delay_us)
            return delay_us + int(rng.uniform(0.2, 4.0) * mean_us)

        return _repeat(world, deschedule)

    undos = [start(machine) for machine in world.machines.values()]

    def undo() -> None:
        for each in undos:
            each()

    return undo


def _stall_repeatedly(world: World, fault: Fault, machines: Sequence[Machine]) -> Undo:
    rng, stall_us = _rng_of(world, fault), fault.amount * US_PER_MS

    def stall_once() -> int:
        for machine in machines:
            world.trace.line(machine.name, f"stalls for {fault.amount} ms")
            machine.stall(stall_us + rng.randrange(RESUME_JITTER_US))
        return stall_us + int(rng.uniform(0.3, 3.0) * stall_us)

    return _repeat(world, stall_once)


def _repeat(world: World, action: Callable[[], int]) -> Undo:
    """Calls `action` now, and again after as many microseconds as it returns."""

    has_ended = False

    def again() -> None:
        if not has_ended:
            world.heap.schedule_after(max(action(), US_PER_MS), again)

    def undo() -> None:
        nonlocal has_ended
        has_ended = True

    again()
    return undo


def _rng_of(world: World, fault: Fault) -> random.Random:
    """Returns a random number generator for this fault alone, so that removing other faults from the plan does not change it."""
    return world.rng(f"{fault.kind}/{fault.node}/{fault.at_ms}")
