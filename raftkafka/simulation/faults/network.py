"""Network faults between nodes. Each function starts a fault and returns a function that ends it.

These faults never separate a client from a node, except for `isolate_client`. Clients can therefore write to a leader that is isolated
from the other nodes, which is where the worst bugs appear.
"""

from __future__ import annotations

import random
from collections.abc import Iterable

from raftkafka.faults import links
from raftkafka.simulation.cluster_queries import controller_of, leaders_of
from raftkafka.simulation.events import US_PER_MS, Event
from raftkafka.simulation.faults.values import ACTIONS, Fault, Undo, skipped
from raftkafka.simulation.network import Route
from raftkafka.simulation.world import World

Paths = list[tuple[str, str]]

SWIZZLE_STEP_MS = 100


@ACTIONS.register("cut")
def cut(world: World, fault: Fault) -> Undo:
    return _cut(world, links.both_ways(fault.links(world.machines)))


@ACTIONS.register("cut-one-way")
def cut_one_way(world: World, fault: Fault) -> Undo:
    return _cut(world, fault.links(world.machines))


@ACTIONS.register("isolate")
def isolate(world: World, fault: Fault) -> Undo:
    return _isolate(world, [fault.node])


@ACTIONS.register("isolate-in")
def isolate_in(world: World, fault: Fault) -> Undo:
    return _cut(world, links.one_way(world.machines, [fault.node]))


@ACTIONS.register("isolate-out")
def isolate_out(world: World, fault: Fault) -> Undo:
    return _cut(world, links.one_way([fault.node], world.machines))


@ACTIONS.register("isolate-leader")
def isolate_leader(world: World, fault: Fault) -> Undo:
    """Isolates a partition leader. `amount` selects among the partitions that currently have one."""
    leaders = leaders_of(world)
    return _isolate(world, [leaders[fault.amount % len(leaders)]]) if leaders else skipped


@ACTIONS.register("isolate-controller")
def isolate_controller(world: World, fault: Fault) -> Undo:
    controller = controller_of(world)
    return _isolate(world, [controller]) if controller is not None else skipped


@ACTIONS.register("isolate-client")
def isolate_client(world: World, fault: Fault) -> Undo:
    return _clog(world, links.isolation(world.machines, [f"c{fault.amount}"]))


@ACTIONS.register("minority")
def minority(world: World, fault: Fault) -> Undo:
    return _isolate(world, fault.machines)


@ACTIONS.register("ring")
def ring(world: World, fault: Fault) -> Undo:
    """Lets each node reach a different majority. `amount` seeds the order of the ring."""
    order = list(world.machines)
    random.Random(fault.amount).shuffle(order)
    return _cut(world, links.ring(order))


@ACTIONS.register("bridge")
def bridge(world: World, fault: Fault) -> Undo:
    return _cut(world, links.bridge(world.machines, [fault.node]))


@ACTIONS.register("clog")
def clog(world: World, fault: Fault) -> Undo:
    return _clog(world, links.both_ways(fault.links(world.machines)))


@ACTIONS.register("swizzle-clog")
def swizzle_clog(world: World, fault: Fault) -> Undo:
    """Holds back the traffic of some nodes, one node after another, and later releases it in random order, as FoundationDB's tests do."""
    rng = random.Random(fault.amount)
    nodes = rng.sample(list(world.machines), rng.randint(1, len(world.machines)))
    undos: dict[str, Undo] = {}
    scheduled: list[Event] = []

    def begin(node: str) -> None:
        undos[node] = _clog(world, links.isolation(world.machines, [node]))

    for index, node in enumerate(nodes):
        scheduled.append(world.heap.after(index * SWIZZLE_STEP_MS * US_PER_MS, lambda node=node: begin(node)))  # type: ignore[misc]

    def undo() -> None:
        for event in scheduled:
            event.cancel()
        for index, node in enumerate(rng.sample(list(undos), len(undos))):
            world.heap.after(index * SWIZZLE_STEP_MS * US_PER_MS, undos[node])

    return undo


@ACTIONS.register("drop-connections")
def drop_connections(world: World, fault: Fault) -> Undo:
    for node, peer in fault.links(world.machines):
        world.network.drop_connections(node, peer)
    return lambda: None


@ACTIONS.register("slow-network")
def slow_network(world: World, fault: Fault) -> Undo:
    paths = fault.links(world.machines)

    def delay(delay_ms: int) -> None:
        for node, peer in paths:
            world.network.slow(node, peer, delay_ms * US_PER_MS)

    delay(fault.amount)
    return lambda: delay(0)


@ACTIONS.register("heavy-tails")
def heavy_tails(world: World, fault: Fault) -> Undo:
    world.network.lengthen_tail(fault.amount * US_PER_MS)
    return lambda: world.network.lengthen_tail(0)


@ACTIONS.register("slow-links")
def slow_links(world: World, fault: Fault) -> Undo:
    world.network.add_round_trip(world.machines, fault.amount * US_PER_MS)
    return lambda: world.network.add_round_trip(world.machines, -fault.amount * US_PER_MS)


@ACTIONS.register("refuse")
def refuse(world: World, fault: Fault) -> Undo:
    return _refuse(world, fault, fault.links(world.machines))


@ACTIONS.register("refuse-in")
def refuse_in(world: World, fault: Fault) -> Undo:
    return _refuse(world, fault, links.one_way(world.machines, [fault.node]))


@ACTIONS.register("refuse-out")
def refuse_out(world: World, fault: Fault) -> Undo:
    return _refuse(world, fault, links.one_way([fault.node], world.machines))


@ACTIONS.register("refuse-node")
def refuse_node(world: World, fault: Fault) -> Undo:
    return _refuse(world, fault, links.isolation(world.machines, [fault.node]))


def _refuse(world: World, fault: Fault, paths: Paths) -> Undo:
    """Acts as a proxy that stops, or a firewall that rejects, on the port that the fault's amount names."""
    routes = [
        Route(source, target, port) for source, target in paths for port in world.machines[target].listeners if fault.amount in (0, port)
    ]
    for route in routes:
        world.network.refuse(route)

    def undo() -> None:
        for route in routes:
            world.network.admit(route)

    return undo


def _isolate(world: World, nodes: Iterable[str]) -> Undo:
    return _cut(world, links.isolation(world.machines, list(nodes)))


def _cut(world: World, paths: Paths, *, may_reset: bool = True) -> Undo:
    for source, target in paths:
        world.network.cut(source, target)

    def undo() -> None:
        for source, target in paths:
            world.network.heal(source, target, may_reset=may_reset)

    return undo


def _clog(world: World, paths: Paths) -> Undo:
    return _cut(world, paths, may_reset=False)
