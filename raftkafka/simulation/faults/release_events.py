"""Recognizes the events after which a hold releases its messages. `raftkafka.faults.kinds.RELEASE_EVENTS` describes them.

Each function is called when the first message is held. It returns a test, which then gets every event that a node logs. `disconnect` has no
function here, because the network reports it.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping

from raftkafka.base.observed import ObservedEvent
from raftkafka.raft.roles import Leader
from raftkafka.simulation.cluster_queries import machine_of, running_nodes
from raftkafka.simulation.world import World

EventTest = Callable[[str, ObservedEvent], bool]
"""Gets the machine that has logged an event, and the event."""

DISCONNECT = "disconnect"
QUORUM = "the quorum"


def _leader_change(world: World, node: str) -> EventTest:
    led_logs = _logs_led_by(world, node)

    def has_happened(machine: str, event: ObservedEvent) -> bool:
        log = _log_taken_over(event)
        if log is None:
            return False
        return log not in led_logs if machine == node else log in led_logs

    return has_happened


def _leader_return(world: World, node: str) -> EventTest:
    led_logs = _logs_led_by(world, node)
    lost_logs: set[str] = set()

    def observe(machine: str, event: ObservedEvent) -> bool:
        log = _log_taken_over(event)
        if log is None or log not in led_logs:
            return False
        if machine != node:
            lost_logs.add(log)
        return machine == node and log in lost_logs

    return observe


def _controller_change(world: World, node: str) -> EventTest:
    return lambda machine, event: event.kind == "controller-active"


def _isr_change(world: World, node: str) -> EventTest:
    return lambda machine, event: event.kind in ("isr-shrunk", "isr-expanded")


def _unfencing(world: World, node: str) -> EventTest:
    return lambda machine, event: event.kind == "broker-unfenced" and machine_of(event.fields["node"]) == node


def _restart(world: World, node: str) -> EventTest:
    old_process = world.machines[node].process
    return lambda machine, event: event.kind == "registered" and machine == node and world.machines[node].process is not old_process


EVENT_TESTS: Mapping[str, Callable[[World, str], EventTest]] = {
    "leader-change": _leader_change,
    "leader-return": _leader_return,
    "controller-change": _controller_change,
    "isr-change": _isr_change,
    "unfencing": _unfencing,
    "restart": _restart,
}


def _log_taken_over(event: ObservedEvent) -> str | None:
    """Returns the name of the log whose leader a node has become, or None for any other event."""
    return str(event.fields.get("partition", QUORUM)) if event.kind == "became-leader" else None


def _logs_led_by(world: World, name: str) -> set[str]:
    node = dict(running_nodes(world)).get(name)
    if node is None:
        return set()
    logs = {str(partition) for partition in node.components.replicas.hosted.values() if partition.leader is not None}
    if isinstance(node.components.raft.state.role, Leader):
        logs.add(QUORUM)
    return logs
