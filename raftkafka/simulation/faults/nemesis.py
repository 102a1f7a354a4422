"""Executes a fault plan. The name "nemesis" comes from Jepsen.

Invariants
- Each fault is undone exactly once: at its end time or in `end_all`, whichever comes first.
- No fault starts after `end_all`.
- Ending one of two overlapping network faults does not end the other, because the network counts them per path.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from functools import partial

from raftkafka.simulation.events import US_PER_MS, Event
from raftkafka.simulation.faults import disks, machines, network, raft, recovery, stalls
from raftkafka.simulation.faults.values import Fault, FaultPlan
from raftkafka.simulation.faults.values import FaultKind as Kind
from raftkafka.simulation.world import World

Undo = Callable[[], None]
Injector = Callable[[World, Fault], Undo]

INJECTORS: Mapping[Kind, Injector] = {
    Kind.KILL: machines.kill,
    Kind.POWER_OFF: machines.power_off,
    Kind.PAUSE: machines.pause,
    Kind.STOP: machines.stop,
    Kind.KILL_ALL: machines.kill_all,
    Kind.ROLLING_RESTART: machines.rolling_restart,
    Kind.WALL_CLOCK_JUMP: machines.wall_clock_jump,
    Kind.CLOCK_SKEW: machines.clock_skew,
    Kind.CLOCK_RATE: machines.clock_rate,
    Kind.SLOW_DISK: disks.slow_disk,
    Kind.FAIL_SYNC: disks.fail_sync,
    Kind.DISK_FULL: disks.disk_full,
    Kind.WIPE: disks.wipe,
    Kind.LOSE_DISK: disks.lose_disk,
    Kind.FLIP_BIT: disks.flip_bit,
    Kind.FAIL_DIRECTORY: disks.fail_directory,
    Kind.KILL_MID_STEP: recovery.kill_mid_step,
    Kind.DAMAGE_DERIVED_FILES: recovery.damage_derived_files,
    Kind.CUT: network.cut,
    Kind.CUT_ONE_WAY: network.cut_one_way,
    Kind.DROP_CONNECTIONS: network.drop_connections,
    Kind.SLOW_NETWORK: network.slow_network,
    Kind.ISOLATE: network.isolate,
    Kind.ISOLATE_IN: network.isolate_in,
    Kind.ISOLATE_OUT: network.isolate_out,
    Kind.ISOLATE_LEADER: network.isolate_leader,
    Kind.ISOLATE_CONTROLLER: network.isolate_controller,
    Kind.ISOLATE_CLIENT: network.isolate_client,
    Kind.MINORITY: network.minority,
    Kind.RING: network.ring,
    Kind.BRIDGE: network.bridge,
    Kind.CLOG: network.clog,
    Kind.SWIZZLE_CLOG: network.swizzle_clog,
    Kind.HEAVY_TAILS: network.heavy_tails,
    Kind.STALL: stalls.stall,
    Kind.STALL_ALL: stalls.stall_all,
    Kind.BUSY: stalls.busy,
    Kind.SLOW_FSYNC: disks.slow_fsync,
    Kind.SLOW_LINKS: network.slow_links,
    Kind.REFUSE: network.refuse,
    Kind.REFUSE_IN: network.refuse_in,
    Kind.REFUSE_OUT: network.refuse_out,
    Kind.REFUSE_NODE: network.refuse_node,
    Kind.DROP_MESSAGE: raft.drop_message,
    Kind.ELECTION_TIMEOUT: raft.election_timeout,
    Kind.SET: machines.set_setting,
}


class Nemesis:
    """Injects the faults of a plan into a world. `on_change` is called with "begin" or "end" when a fault starts or ends."""

    def __init__(self, world: World, plan: FaultPlan, *, on_change: Callable[[Fault, str], None] = lambda fault, phase: None) -> None:
        self.plan = plan
        self._world = world
        self._on_change = on_change
        self._active: dict[int, tuple[Fault, Undo]] = {}
        self._scheduled: list[Event] = []
        for number, fault in enumerate(plan.faults):
            start_us = world.start_us + fault.at_ms * US_PER_MS
            self._scheduled.append(world.heap.at(start_us, partial(self._begin, number, fault)))
            self._scheduled.append(world.heap.at(start_us + fault.duration_ms * US_PER_MS, partial(self._end, number)))

    def end_all(self, *, except_for: Sequence[str] = ()) -> None:
        """Ends active faults in start order and cancels future ones. Faults that affect only the machines in `except_for` stay active."""
        for event in self._scheduled:
            event.cancel()
        for number, (fault, _) in list(self._active.items()):
            if not fault.machines or any(name not in except_for for name in fault.machines):
                self._end(number)

    def _begin(self, number: int, fault: Fault) -> None:
        self._world.trace.line(fault.node, f"fault begins: {fault}")
        self._on_change(fault, "begin")
        if any(not self._world.machines[name].in_service for name in fault.machines):
            self._world.trace.line(fault.node, f"skips {fault.kind.value}: the machine is out of service")
            self._active[number] = fault, lambda: None
            return
        self._active[number] = fault, INJECTORS[fault.kind](self._world, fault)

    def _end(self, number: int) -> None:
        standing = self._active.pop(number, None)
        if standing is not None:
            fault, undo = standing
            self._world.trace.line(fault.node, f"fault ends: {fault}")
            self._on_change(fault, "end")
            undo()
