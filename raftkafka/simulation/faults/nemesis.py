"""Executes a fault plan. The name "nemesis" comes from Jepsen.

Invariants
- Each fault is undone exactly once: at its end time or in `end_all`, whichever comes first.
- No fault starts after `end_all`.
- Ending one of two overlapping network faults does not end the other, because the network counts them per path.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import partial
from typing import Protocol

from raftkafka.base.texts import joined, phrase
from raftkafka.faults.kinds import KINDS
from raftkafka.simulation.cluster_queries import can_lose_records
from raftkafka.simulation.events import US_PER_MS, Event
from raftkafka.simulation.faults import disks, leadership, machines, network, raft, recovery, stalls  # noqa: F401  (they register the actions)
from raftkafka.simulation.faults.held_messages import with_message_type
from raftkafka.simulation.faults.replica_damage import endangers_intact_replicas
from raftkafka.simulation.faults.values import ACTIONS, Fault, FaultPlan, Undo, skipped
from raftkafka.simulation.world import World


class InjectionListener(Protocol):
    """Observes the faults that were not skipped."""

    def fault_injected(self, fault: Fault) -> None: ...

    def fault_undone(self, fault: Fault) -> None: ...


class Nemesis:
    """Injects the faults of a plan into a world. `on_change` is called with "begin" or "end" when a fault starts or ends.

    `FaultSettings` explains `protects_last_replica`.
    """

    def __init__(
        self,
        world: World,
        plan: FaultPlan,
        *,
        on_change: Callable[[Fault, str], None] = lambda fault, phase: None,
        listener: InjectionListener | None = None,
        protects_last_replica: bool = False,
    ) -> None:
        self.plan = plan
        """The plan, in which each hold that has started names its message type."""
        self._listener = listener
        self._protects_last_replica = protects_last_replica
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
            if not fault.machines or KINDS[fault.kind].moves_leaders or any(name not in except_for for name in fault.machines):
                self._end(number)

    def _begin(self, number: int, fault: Fault) -> None:
        fault = with_message_type(self._world, fault)
        self.plan = self.plan.with_fault(number, fault)
        self._world.trace.line(fault.location, joined(" ", ["fault", phrase("events.fault-begins", fault=fault)]))
        self._on_change(fault, "begin")
        self._world.active_faults.append((fault.kind, fault.node))
        undo = self._inject(fault)
        self._active[number] = fault, undo
        if self._listener is not None and undo is not skipped:
            self._listener.fault_injected(fault)

    def _inject(self, fault: Fault) -> Undo:
        world = self._world
        if any(not world.machines[name].in_service for name in fault.machines):
            world.trace.line(fault.location, phrase("events.skips-out-of-service", kind=fault.kind))
            return skipped
        if self._protects_last_replica and KINDS[fault.kind].loses_records and not can_lose_records(world, fault.node):
            world.trace.line(fault.location, phrase("events.skips-last-replica", kind=fault.kind))
            return skipped
        if endangers_intact_replicas(world, fault):
            world.trace.line(fault.location, phrase("events.skips-during-damage", kind=fault.kind))
            return skipped
        if KINDS[fault.kind].breaks_files:
            world.damage.machines_with_disk_faults[fault.node] = None
        return ACTIONS[fault.kind](world, fault)

    def _end(self, number: int) -> None:
        standing = self._active.pop(number, None)
        if standing is not None:
            fault, undo = standing
            self._world.trace.line(fault.location, joined(" ", ["fault", phrase("events.fault-ends", fault=fault)]))
            self._on_change(fault, "end")
            if self._listener is not None and undo is not skipped:
                self._listener.fault_undone(fault)
            undo()
            self._world.active_faults.remove((fault.kind, fault.node))
