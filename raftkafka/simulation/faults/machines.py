"""Machine, process and clock faults. Each function starts a fault and returns a function that ends it."""

from __future__ import annotations

import random
from functools import partial

from raftkafka.simulation.events import US_PER_MS, Event
from raftkafka.simulation.faults.values import ACTIONS, Fault, Undo
from raftkafka.simulation.world import World


@ACTIONS.register("kill")
def kill(world: World, fault: Fault) -> Undo:
    machine = world.machines[fault.node]
    machine.kill()
    return machine.start


@ACTIONS.register("power-off")
def power_off(world: World, fault: Fault) -> Undo:
    machine = world.machines[fault.node]
    machine.power_off()
    return machine.start


@ACTIONS.register("pause")
def pause(world: World, fault: Fault) -> Undo:
    machine = world.machines[fault.node]
    machine.pause()
    return machine.resume


@ACTIONS.register("stop")
def stop(world: World, fault: Fault) -> Undo:
    machine = world.machines[fault.node]
    machine.stop()
    return machine.start


@ACTIONS.register("kill-all")
def kill_all(world: World, fault: Fault) -> Undo:
    """Kills all processes at the same moment. No written data is lost."""
    for machine in world.machines.values():
        machine.kill()
    return world.start


@ACTIONS.register("kill-all-staggered")
def kill_all_staggered(world: World, fault: Fault) -> Undo:
    """Kills all processes at the same moment, and restarts them in an order and at times that `amount` seeds.

    The last one returns when the fault ends, so the others must decide without it.
    """
    rng = random.Random(f"staggered/{fault.amount}")
    order = [world.machines[name] for name in rng.sample(world.members, len(world.members))]
    kill_all(world, fault)
    latest_us = fault.duration_ms * US_PER_MS // 2
    scheduled = [world.heap.after(rng.randint(0, latest_us), machine.start) for machine in order[:-1]]
    return partial(_cancel_and_start_all, world, scheduled)


@ACTIONS.register("rolling-restart")
def rolling_restart(world: World, fault: Fault) -> Undo:
    """Gracefully shuts down and restarts one node after another, with `amount` ms between steps."""
    step_us = fault.amount * US_PER_MS
    scheduled: list[Event] = []
    for index, machine in enumerate(world.machines.values()):
        scheduled.append(world.heap.after(index * 2 * step_us, machine.stop))
        scheduled.append(world.heap.after((index * 2 + 1) * step_us, machine.start))
    return partial(_cancel_and_start_all, world, scheduled)


@ACTIONS.register("wall-clock-jump")
def wall_clock_jump(world: World, fault: Fault) -> Undo:
    """Shifts a machine's wall clock permanently."""
    world.machines[fault.node].clock.wall_offset_ms += fault.amount
    return lambda: None


@ACTIONS.register("clock-skew")
def clock_skew(world: World, fault: Fault) -> Undo:
    clock = world.machines[fault.node].clock
    clock.wall_offset_ms += fault.amount

    def undo() -> None:
        clock.wall_offset_ms -= fault.amount

    return undo


@ACTIONS.register("clock-rate")
def clock_rate(world: World, fault: Fault) -> Undo:
    """Makes a machine's clocks run fast or slow. The accumulated drift remains after the fault ends."""
    clock = world.machines[fault.node].clock
    clock.change_rate(fault.amount)
    return lambda: clock.change_rate(-fault.amount)


@ACTIONS.register("set")
def set_setting(world: World, fault: Fault) -> Undo:
    """Changes a config permanently."""
    key, _, value = fault.setting.partition("=")
    world.reconfigure(key, value)
    return lambda: None


def _cancel_and_start_all(world: World, scheduled: list[Event]) -> None:
    for event in scheduled:
        event.cancel()
    world.start()
