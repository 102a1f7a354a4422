"""The faults between nodes, and between brokers and their clients. A fault between nodes leaves every node reachable for clients."""

from __future__ import annotations

import time
from collections.abc import Collection, Iterable, Sequence
from pathlib import Path
from random import Random

from raftkafka.cluster.faults.active_fault import ACTIONS, ActiveFault
from raftkafka.cluster.faults.conditions import CLIENTS, Conditions, Link, ResponseRule
from raftkafka.cluster.faults.targets import Target, find_target, leader_of, led_partitions, nodes_text
from raftkafka.cluster.hints import advise
from raftkafka.cluster.layout import ClusterError, ClusterLayout
from raftkafka.faults import links
from raftkafka.faults.parser import Fault, api_key_of, error_code_of, target_of

MIN_DELAY_MS = 10
DEFAULT_ERROR = "NOT_LEADER_OR_FOLLOWER"
_LARGEST_FULLY_CONNECTED_RING = 3


def link_faults(layout: ClusterLayout, from_ids: Sequence[int], to_ids: Sequence[int], *, one_way: bool, delay_ms: int) -> list[Fault]:
    """Returns the faults for `cluster partition`, `Cluster.isolate` and `Cluster.delay`. An empty `to_ids` means all other nodes."""
    to_ids = to_ids or [node.node_id for node in layout.nodes if node.node_id not in from_ids]
    for node_id in (*from_ids, *to_ids):
        layout.node(node_id)  # rejects an unknown id
    if both := set(from_ids) & set(to_ids):
        raise ClusterError(f"node {min(both)} is on both sides. Write for example: {advise(layout.name, 'partition', A=1, B='2,3')}")
    if not from_ids or not to_ids:
        return []
    here, there = target_of(from_ids), target_of(to_ids)
    if not delay_ms:
        return [Fault(kind="cut-one-way" if one_way else "cut", target=here, peer=there)]
    directions = [(here, there)] if one_way else [(here, there), (there, here)]
    return [Fault(kind="slow-network", target=sender, peer=receiver, amount=delay_ms) for sender, receiver in directions]


# --- network partitions


@ACTIONS.register("isolate")
def isolate(fault: ActiveFault) -> None:
    _isolate(fault, find_target(fault, "any") if fault.spec.kind == "partition" else fault.target())


@ACTIONS.register("isolate-leader")
def isolate_leader(fault: ActiveFault) -> None:
    """The amount is an index into the partitions that have a leader. Without topics, the fault isolates a random node."""
    node_id, place = fault.rng.choice(fault.nodes.node_ids), fault.rng.random()
    try:
        led = led_partitions(fault)
    except ClusterError:
        _isolate(fault, _plain([node_id]))
        return
    if fault.spec.amount is None:  # Every leader is equally likely, however many partitions it leads.
        led = sorted({each.leader_id: each for each in reversed(led)}.values(), key=lambda each: each.leader_id)
    _isolate(fault, leader_of(led[int(place * len(led)) if fault.spec.amount is None else fault.amount % len(led)]))


@ACTIONS.register("isolate-controller")
def isolate_controller(fault: ActiveFault) -> None:
    _isolate(fault, find_target(fault, "controller"))


@ACTIONS.register("isolate-in")
def isolate_in(fault: ActiveFault) -> None:
    target = fault.target()
    _cut(fault, f"drop the inbound traffic of {target.text}", target, links.one_way(fault.others(target.nodes), target.nodes))


@ACTIONS.register("cut")
def cut(fault: ActiveFault) -> None:
    target = fault.target()
    peers = _peers(fault, target)
    _cut(fault, f"drop the traffic between {nodes_text(peers)} and {target.text}", target, _between(target.nodes, peers))


@ACTIONS.register("isolate-out", "cut-one-way")
def cut_one_way(fault: ActiveFault) -> None:
    target = fault.target()
    peers = _peers(fault, target)
    _cut(fault, f"drop the traffic to {nodes_text(peers)} from {target.text}", target, links.one_way(target.nodes, peers))


@ACTIONS.register("one-way")
def one_way(fault: ActiveFault) -> None:
    target = find_target(fault, "any") if fault.spec.kind == "partition" else fault.target()
    peers = fault.others(target.nodes)
    if fault.rng.random() < 0.5:
        peers = peers[: 1 + int(fault.rng.random() * len(peers))]
    if fault.rng.random() < 0.5:
        _cut(fault, f"drop the traffic to {nodes_text(peers)} from {target.text}", target, links.one_way(target.nodes, peers))
    else:
        _cut(fault, f"drop the traffic from {nodes_text(peers)} to {target.text}", target, links.one_way(peers, target.nodes))


@ACTIONS.register("minority")
def minority(fault: ActiveFault) -> None:
    target = fault.target()
    peers = _peers(fault, target)
    _isolate(fault, _plain([*target.nodes, *(peers if fault.spec.peer else fault.rng.sample(peers, min(1, len(peers))))]))


@ACTIONS.register("halves")
def halves(fault: ActiveFault) -> None:
    order = fault.rng.sample(fault.nodes.node_ids, len(fault.nodes.node_ids))
    _isolate(fault, _plain(sorted(order[: max(1, (len(order) - 1) // 2)])))


@ACTIONS.register("bridge")
def bridge(fault: ActiveFault) -> None:
    _bridge(fault, fault.target().nodes if fault.spec.kind == "bridge" else [fault.rng.choice(fault.nodes.node_ids)])


@ACTIONS.register("ring")
def ring(fault: ActiveFault) -> None:
    """Each node reaches just enough neighbours for a majority. Three nodes form a bridge instead. The amount seeds the order."""
    order = list(fault.nodes.node_ids)
    (fault.rng if fault.spec.amount is None else Random(fault.amount)).shuffle(order)
    if len(order) > _LARGEST_FULLY_CONNECTED_RING:
        _cut(fault, f"a ring of {nodes_text(order)}, in which each reaches only its neighbours", _plain(order), links.ring(order))
    else:
        _bridge(fault, order[:1])


@ACTIONS.register("partition")
def any_partition(fault: ActiveFault) -> None:
    fault.rng.choice((isolate, isolate_leader, bridge, one_way, ring, halves))(fault)


def _isolate(fault: ActiveFault, target: Target) -> None:
    _cut(fault, f"isolate {target.text}", target, links.isolation(fault.nodes.node_ids, target.nodes))


def _bridge(fault: ActiveFault, bridge_ids: Sequence[int]) -> None:
    left, right = links.halves_beside(fault.nodes.node_ids, bridge_ids)
    text = f"isolate {nodes_text(left)} from {nodes_text(right)}, with {nodes_text(bridge_ids)} as a bridge"
    _cut(fault, text, _plain([*left, *right]), links.bridge(fault.nodes.node_ids, bridge_ids))


def _cut(fault: ActiveFault, text: str, target: Target, cuts: Collection[Link]) -> None:
    if not cuts:
        raise ClusterError(f"{fault.spec.kind} would affect no link, because there are too few other nodes.")
    if fault.kind.has_random_links or fault.spec.peer == "any":
        receivers = {sender: sorted(receiver for each, receiver in cuts if each == sender) for sender, _ in sorted(cuts)}
        fault.record.resolved = tuple(Fault(kind="cut-one-way", target=f"n{each}", peer=target_of(ids)) for each, ids in receivers.items())
    fault.impose(text, target, Conditions(cuts=frozenset(cuts)))


# --- delays and resets between nodes


@ACTIONS.register("slow-network")
def slow_network(fault: ActiveFault) -> None:
    target = fault.target()
    peers = _peers(fault, target)
    text = f"add {fault.amount} ms to the traffic to {nodes_text(peers)} from {target.text}"
    fault.impose(text, target, Conditions(delays_ms=dict.fromkeys(links.one_way(target.nodes, peers), fault.amount)))


@ACTIONS.register("slow-links")
def slow_links(fault: ActiveFault) -> None:
    target = fault.target()
    delays_ms = dict.fromkeys(links.one_way(target.nodes, target.nodes), (fault.amount + 1) // 2)
    fault.impose(f"add {fault.amount} ms to the round trip between any two nodes", target, Conditions(delays_ms=delays_ms))


@ACTIONS.register("delay")
def delay(fault: ActiveFault) -> None:
    target = fault.target()
    own_links = sorted(set(_between(target.nodes, fault.nodes.node_ids)))
    delays_ms = {link: fault.rng.randint(min(MIN_DELAY_MS, fault.amount), fault.amount) for link in own_links}
    text = f"add up to {max(delays_ms.values(), default=0)} ms of delay to the traffic of {target.text}"
    fault.impose(text, target, Conditions(delays_ms=delays_ms))


@ACTIONS.register("drop-connections")
def drop_connections(fault: ActiveFault) -> None:
    target = fault.target()
    peers = _peers(fault, target)
    _reset(fault, f"reset the connections between {nodes_text(peers)} and {target.text}", target, links.one_way(target.nodes, peers))


def _reset(fault: ActiveFault, text: str, target: Target, reset_links: Collection[Link]) -> None:
    # The entry outlasts the fault, because a node may reload its file only after a short fault has ended.
    fault.lasting = Conditions(resets=dict.fromkeys(reset_links, time.time_ns() // 1000))
    fault.impose(text, target, fault.lasting)


# --- between clients and brokers


@ACTIONS.register("isolate-clients")
def isolate_clients(fault: ActiveFault) -> None:
    target = fault.target()
    _cut(fault, f"isolate the clients from {target.text}", target, _between(target.nodes, [CLIENTS]))


@ACTIONS.register("delay-clients")
def delay_clients(fault: ActiveFault) -> None:
    target = fault.target()
    delays_ms = dict.fromkeys(links.one_way(target.nodes, [CLIENTS]), fault.amount)
    fault.impose(f"add {fault.amount} ms to the client traffic of {target.text}", target, Conditions(delays_ms=delays_ms))


@ACTIONS.register("drop-client-connections")
def drop_client_connections(fault: ActiveFault) -> None:
    target = fault.target()
    _reset(fault, f"reset the client connections of {target.text}", target, links.one_way(target.nodes, [CLIENTS]))


@ACTIONS.register("drop-response")
def drop_response(fault: ActiveFault) -> None:
    requests = fault.spec.requests
    _alter_responses(fault, "drop the responses to", lost=True, resets=requests.reset, carried_out=requests.execute is not False)


@ACTIONS.register("delay-responses")
def delay_responses(fault: ActiveFault) -> None:
    _alter_responses(fault, f"add {fault.amount} ms to", late_ms=fault.amount)


@ACTIONS.register("inject-error")
def inject_error(fault: ActiveFault) -> None:
    error = error_code_of(fault.spec.requests.error or DEFAULT_ERROR)
    executes = bool(fault.spec.requests.execute)
    verb = f"return {error.name} {'after executing' if executes else 'to'}"
    _alter_responses(fault, verb, error=int(error), carried_out=executes)


def counter_file(fault: ActiveFault) -> Path:
    """Returns the file to which the nodes append one byte for each request that matches the fault's rule."""
    return fault.nodes.node(fault.nodes.node_ids[0]).directory.parent / f"requests-{fault.record.number}"


def affected_count(fault: ActiveFault) -> int:
    """Returns how many requests a fault that alters responses has affected so far."""
    requests = fault.spec.requests
    path = counter_file(fault)
    count = max(0, path.stat().st_size - requests.skip) if path.exists() else 0
    return count if requests.times is None else min(count, requests.times)


def response_rule(fault: ActiveFault, node_ids: Iterable[int], **fields: object) -> ResponseRule:
    """Returns a rule for the tested listeners of these nodes. Without a `tally`, it counts its requests in the fault's counter file."""
    defaults = {"listeners": fault.nodes.tested_listeners, "tally": str(counter_file(fault))}
    return ResponseRule(nodes=frozenset(node_ids), fields=defaults | fields)


def extra_rule_id(fault: ActiveFault, number: int) -> int:
    """Returns the id of one of a fault's several rules. It is negative, because a single rule has the number of its fault."""
    return -(fault.record.number * 1_000 + number)


def _alter_responses(fault: ActiveFault, verb: str, **effect: object) -> None:
    target, requests = fault.target(), fault.spec.requests
    match = {"api_key": api_key_of(requests.api), "client_id": requests.client, "topic": requests.topic}
    rule = response_rule(fault, target.nodes, **match, times=requests.times, skip=requests.skip, **effect)
    count = "" if requests.times is None else f"{requests.times} "
    client = "" if requests.client is None else f" of client {requests.client!r}"
    topic = "" if requests.topic is None else f" for topic {requests.topic}"
    text = f"{verb} {count}{requests.api} requests{client}{topic} on {target.text}"
    fault.impose(text, target, Conditions(rules={fault.record.number: rule}))


# --- shared steps


def _peers(fault: ActiveFault, target: Target) -> list[int]:
    """Returns the nodes at the other end of the affected links."""
    others = fault.others(target.nodes)
    if fault.spec.peer == "any":
        return fault.rng.sample(others, min(1, len(others)))
    return [node_id for node_id in find_target(fault, fault.spec.peer or "all").nodes if node_id in others]


def _between(these: Sequence[int], those: Sequence[int]) -> list[Link]:
    return links.both_ways(links.one_way(these, those))


def _plain(node_ids: Sequence[int]) -> Target:
    return Target(nodes=tuple(node_ids), text=nodes_text(node_ids))
