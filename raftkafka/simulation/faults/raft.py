"""The faults that a student injects in the Raft view: a lost message and an early election timeout. Both need no undoing."""

from __future__ import annotations

from raftkafka.broker.node import BrokerNode
from raftkafka.broker.quorum.control_frames import RaftFrame, decode_control
from raftkafka.protocol.framing import frames_of
from raftkafka.raft.roles import Leader
from raftkafka.simulation.faults.values import ACTIONS, Fault, Undo
from raftkafka.simulation.network import Side
from raftkafka.simulation.world import CONTROLLER_PORT, World


@ACTIONS.register("drop-message")
def drop_message(world: World, fault: Fault) -> Undo:
    from_us = world.now_us + fault.amount

    def matches(side: Side, data: bytes) -> bool:
        route = side.route or side.peer.route
        if world.now_us < from_us or (side.machine, side.peer_machine) not in fault.links(world.machines):
            return False
        if route is None or route.port != CONTROLLER_PORT:
            return False
        return any(isinstance(decode_control(memoryview(frame))[0], RaftFrame) for frame in frames_of(data))

    world.network.drop_next(matches)
    return lambda: None


@ACTIONS.register("election-timeout")
def election_timeout(world: World, fault: Fault) -> Undo:
    process = world.machines[fault.node].process
    if process is not None and isinstance(node := process.node, BrokerNode):

        def expire(now_ms: int) -> None:
            role = node.components.raft.state.role
            if not isinstance(role, Leader):
                role.deadline_ms = now_ms
                node.mark_dirty()

        process.deliver(expire)
    return lambda: None
