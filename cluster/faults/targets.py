"""Finds the nodes that a target such as `leader:orders:0` or `group-coordinator` names, at the moment when the fault starts.

Invariant: every random choice comes from the fault's own generator. Which node has a role at that moment is up to the cluster.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Iterable, Sequence
from random import Random
from typing import TYPE_CHECKING, Protocol, TypeVar

import attrs

from raftkafka.cluster.layout import ClusterError, NodeLayout
from raftkafka.cluster.nodes import Nodes
from raftkafka.faults.parser import COORDINATOR_TOPICS, ZONES, node_ids_in

if TYPE_CHECKING:
    from raftkafka.client.cluster import ClusterClient
    from raftkafka.cluster.view import ClusterView, PartitionView

T = TypeVar("T")


@attrs.frozen(kw_only=True)
class Target:
    """The nodes that a fault affects. `partitions` are those through which they were chosen, if any."""

    nodes: tuple[int, ...]
    text: str
    partitions: tuple[PartitionView, ...] = ()
    internal_topic: str = ""
    """For a coordinator, the topic in which it stores its state."""
    coordinated: str = ""
    """For a coordinator, the group or the transactional id through which it was chosen."""


class Chooser(Protocol):
    """The part of an `ActiveFault` that is needed to choose its target."""

    rng: Random
    nodes: Nodes
    view: Callable[[], ClusterView]
    responsive_nodes: Callable[[], list[NodeLayout]]

    def admin(self, work: Callable[[ClusterClient], Awaitable[T]]) -> T: ...


def find_target(fault: Chooser, target: str) -> Target:
    """Resolves a target. Raises `ClusterError` if no node has that role now."""
    role, _, name = target.partition(":")
    match role:
        case "all":
            return Target(nodes=tuple(fault.nodes.node_ids), text="all nodes")
        case "any":
            return _any(fault)
        case "controller":
            return _controller(fault)
        case "leader":
            return leader_of(fault.rng.choice(led_partitions(fault, name)))
        case "follower":
            return _follower(fault, name)
        case "group-coordinator" | "transaction-coordinator":
            return _coordinator(fault, role, name)
        case "zone":
            return _zone(fault, name)
        case _:
            return Target(nodes=node_ids_in(target), text=nodes_text(node_ids_in(target)))


def led_partitions(fault: Chooser, name: str = "") -> list[PartitionView]:
    """Returns the partitions that match `TOPIC[:PARTITION]` and have a leader. An empty name matches all but the internal topics."""
    topic, _, number = name.partition(":")
    matching = [
        each
        for each in fault.view().partitions
        if (each.topic == topic if topic else not each.topic.startswith("__")) and (not number or each.partition == int(number))
    ]
    what = f"partition {topic}-{number}" if number else f"topic {topic}".strip()
    if not matching:
        raise ClusterError(f"there is no {what}.")
    led = [each for each in matching if each.leader_id in fault.nodes.node_ids]
    if not led:
        raise ClusterError(f"{what} has no leader." if number else f"no partition of {what if topic else 'any topic'} has a leader.")
    return led


def leader_of(partition: PartitionView) -> Target:
    return Target(nodes=(partition.leader_id,), text=f"node {partition.leader_id}, which leads {partition.id}", partitions=(partition,))


def nodes_text(node_ids: Iterable[int]) -> str:
    """Returns `node 1` or `nodes 1, 2`."""
    listed = [str(node_id) for node_id in node_ids]
    return f"{'node' if len(listed) == 1 else 'nodes'} {', '.join(listed)}"


def _any(fault: Chooser) -> Target:
    """Chooses a random node, a partition leader or the active controller, because faults of the last two have the largest effect."""
    role = fault.rng.choice(("any", "leader", "controller"))
    node_id = fault.rng.choice(fault.nodes.node_ids)
    place = fault.rng.random()
    try:
        if role == "controller":
            return _controller(fault)
        if role == "leader":
            led = led_partitions(fault)
            return leader_of(led[int(place * len(led))])
    except ClusterError:
        pass  # No node has that role now.
    return Target(nodes=(node_id,), text=f"node {node_id}")


def _controller(fault: Chooser) -> Target:
    node_id = fault.view().quorum.leader_id
    if node_id not in fault.nodes.node_ids:
        raise ClusterError("there is no active controller.")
    return Target(nodes=(node_id,), text=f"node {node_id}, the active controller")


def _follower(fault: Chooser, name: str) -> Target:
    followers = [(each, node_id) for each in led_partitions(fault, name) for node_id in each.isr if node_id != each.leader_id]
    if not followers:
        raise ClusterError("no matching partition has an in-sync follower.")
    partition, node_id = fault.rng.choice(followers)
    return Target(nodes=(node_id,), text=f"node {node_id}, a follower of {partition.id}", partitions=(partition,))


def _coordinator(fault: Chooser, role: str, name: str) -> Target:
    from raftkafka.client.cluster import GROUP_COORDINATOR, TRANSACTION_COORDINATOR

    is_group = role == "group-coordinator"
    what = "group" if is_group else "transactional id"
    responsive = [node.node_id for node in fault.responsive_nodes()]

    async def find(client: ClusterClient) -> Target:
        names = [name] if name else sorted(await _coordinated_names(client, responsive, is_group=is_group))
        if not names:
            raise ClusterError(f"there is no {what} yet.")
        key = fault.rng.choice(names)
        node_id = await client.coordinator_id(key, GROUP_COORDINATOR if is_group else TRANSACTION_COORDINATOR)
        return Target(
            nodes=(node_id,),
            text=f"node {node_id}, the coordinator of {what} {key!r}",
            internal_topic=COORDINATOR_TOPICS[role],
            coordinated=key,
        )

    return fault.admin(find)


async def _coordinated_names(client: ClusterClient, node_ids: Sequence[int], *, is_group: bool) -> set[str]:
    """Returns the groups or the transactional ids that these brokers coordinate. Groups with members are preferred."""
    from raftkafka.protocol.messages.list_groups import ListGroupsRequest
    from raftkafka.protocol.messages.list_transactions import ListTransactionsRequest

    request = ListGroupsRequest() if is_group else ListTransactionsRequest()
    responses = [await client.send(request, broker.node_id, once=True) for broker in await client.brokers() if broker.node_id in node_ids]
    if not is_group:
        return {each.transactional_id for response in responses for each in response.transaction_states}
    groups = [group for response in responses for group in response.groups]
    return {group.group_id for group in groups if group.group_state != "Empty"} or {group.group_id for group in groups}


def _zone(fault: Chooser, name: str) -> Target:
    racks = {broker.node_id: broker.rack for broker in fault.admin(lambda client: client.brokers()) if broker.rack}
    zones = racks or {node_id: ZONES[index % len(ZONES)] for index, node_id in enumerate(fault.nodes.node_ids)}
    names = sorted(set(zones.values()))
    zone = name or fault.rng.choice(names)
    if zone not in names:
        raise ClusterError(f"there is no zone {zone!r}. The zones are: {', '.join(names)}.")
    node_ids = tuple(node_id for node_id in fault.nodes.node_ids if zones.get(node_id) == zone)
    return Target(nodes=node_ids, text=f"zone {zone} ({nodes_text(node_ids)})")
