"""Finds which node has each role, and gives nodes the roles that they had in another cluster.

Every role but the active controller's is the leadership of a partition, so an election moves it. No request moves the active controller.
The nodes of a plan therefore trade their numbers instead.
"""

from __future__ import annotations

import contextlib
from collections.abc import Mapping, Sequence

import attrs
import trio

from raftkafka.base import helper_clients
from raftkafka.base.errors import PeerError
from raftkafka.base.ids import TopicPartition
from raftkafka.client.connection import RequestFailed
from raftkafka.cluster.faults.active_fault import ActiveFault
from raftkafka.cluster.faults.partition_changes import set_replicas
from raftkafka.cluster.faults.roles import CONTROLLER, LEADER, NodeRoles, Role
from raftkafka.cluster.faults.targets import Target
from raftkafka.cluster.layout import ClusterError, NodeLayout
from raftkafka.cluster.view import ClusterView, PartitionView, best_view, connect_to, view_over
from raftkafka.coordinator.partitions import partition_for
from raftkafka.faults.parser import COORDINATOR_TOPICS, Fault, node_ids_in, target_of
from raftkafka.protocol.messages.list_groups import ListGroupsRequest
from raftkafka.protocol.messages.list_transactions import ListTransactionsRequest

QUERY_TIMEOUT_S = 2.0


@attrs.frozen
class Placement:
    """The roles of a cluster at one moment."""

    view: ClusterView
    coordinator_roles: Sequence[Role]

    def partitions_by_role(self) -> dict[Role, PartitionView]:
        """Returns the partition whose leader has each role."""
        partitions: dict[Role, PartitionView] = {}
        in_order = sorted(self.view.partitions, key=lambda partition: partition.id)
        for kind, topic in COORDINATOR_TOPICS.items():
            if internal := [partition for partition in in_order if partition.topic == topic]:
                partitions |= {
                    role: internal[partition_for(role.name, len(internal))] for role in self.coordinator_roles if role.kind == kind
                }
        for partition in in_order:
            if not partition.topic.startswith("__"):
                partitions[Role(LEADER, f"{partition.topic}:{partition.partition}")] = partition
        return partitions

    def node_roles(self) -> tuple[NodeRoles, ...]:
        holders = {role: partition.leader_id for role, partition in self.partitions_by_role().items()}
        holders[CONTROLLER] = self.view.quorum.leader_id
        return tuple(
            NodeRoles(node_id, tuple(role for role in holders if holders[role] == node_id)) for node_id in sorted(self.view.fenced)
        )


def find_placement(nodes: Sequence[NodeLayout]) -> Placement:
    """Queries the nodes concurrently and only once, because a fault waits for the result. Raises `ClusterError` if none responds."""
    views: dict[int, ClusterView] = {}
    roles: set[Role] = set()

    async def query(node: NodeLayout) -> None:
        with contextlib.suppress(RequestFailed, PeerError), trio.move_on_after(QUERY_TIMEOUT_S):
            async with connect_to(node, client_id=helper_clients.FAULTS, timeout_s=QUERY_TIMEOUT_S) as connection:
                views[node.node_id] = await view_over(connection, with_partitions=True)
                groups = (await connection.request(ListGroupsRequest())).groups
                roles.update(Role("group-coordinator", group.group_id) for group in groups if group.group_id)
                transactions = (await connection.request(ListTransactionsRequest())).transaction_states
                roles.update(Role("transaction-coordinator", transaction.transactional_id) for transaction in transactions)

    async def query_all() -> None:
        async with trio.open_nursery() as nursery:
            for node in nodes:
                nursery.start_soon(query, node)

    trio.run(query_all)
    view = best_view(views)
    if view is None:
        raise ClusterError("no node responds.")
    return Placement(view, sorted(roles))


class RoleAssignment:
    """Gives the nodes of a plan exactly the wanted roles. Raises `ClusterError` if one of them is not running.

    A role is left out if its topic does not exist, because an application may create a topic only after an earlier fault.
    """

    def __init__(self, wanted: Sequence[NodeRoles], placement: Placement) -> None:
        self._numbers = _traded_numbers(wanted, placement.view)
        self._wanted = [attrs.evolve(node, node_id=self._numbers.get(node.node_id, node.node_id)) for node in wanted]
        self.replicas = _replicas_for(self._wanted, placement)
        """The new replicas of each partition whose leader must move. The first one is to lead."""

    def renumbered(self, spec: Fault) -> Fault:
        """Returns a fault of the plan, with the nodes that take the place of those which it names."""
        return attrs.evolve(spec, target=self._renumbered(spec.target), peer=self._renumbered(spec.peer))

    def move_leaders(self, fault: ActiveFault) -> None:
        """Is the action of a fault, because a client can fail at these elections too. They are not undone."""

        def try_to_elect() -> bool:
            leaders = {partition.id: partition.leader_id for partition in fault.view().partitions}
            pending = {partition: replicas for partition, replicas in self.replicas.items() if leaders.get(partition) != replicas[0]}
            if pending:
                set_replicas(fault, pending)
            return not pending

        fault.record.is_preparation = True
        nodes = tuple(node.node_id for node in self._wanted)
        fault.announce("elect new leaders, so that the nodes have the roles that the plan gives them", Target(nodes=nodes, text=""))
        fault.record.resolved = ()
        fault.wait_until(try_to_elect, what="the new leaders")

    def _renumbered(self, target: str) -> str:
        return target_of(self._numbers.get(node_id, node_id) for node_id in node_ids_in(target)) or target


def _traded_numbers(wanted: Sequence[NodeRoles], view: ClusterView) -> Mapping[int, int]:
    """Returns the two nodes that trade places, if any. With racks, none do, because a node's rack matters more to a client."""
    named = {node.node_id for node in wanted}
    suitable = [node.node_id for node in wanted if CONTROLLER in node.roles] or [each for each in view.live if each not in named]
    actual = view.quorum.leader_id
    if not suitable or actual in suitable or actual not in view.live or any(view.racks.values()):
        return {}
    return {actual: suitable[0], suitable[0]: actual}


def _replicas_for(wanted: Sequence[NodeRoles], placement: Placement) -> dict[TopicPartition, list[int]]:
    holders = {role: node.node_id for node in wanted for role in node.roles if role != CONTROLLER}
    named = {node.node_id for node in wanted}
    if absent := named.difference(placement.view.live):
        raise ClusterError(f"node {min(absent)} is not running.")
    # An application may choose new names at every start. A name that the plan lacks then stands in for one that the cluster lacks.
    unknown = [role for role in holders if role.kind != LEADER and role not in placement.coordinator_roles]
    for role in unknown:
        stand_ins = (other for other in placement.coordinator_roles if other.kind == role.kind and other not in holders)
        holders[next(stand_ins, role)] = holders[role]
    partitions = Placement(placement.view, [*placement.coordinator_roles, *unknown]).partitions_by_role()

    leaders = {}
    others = [node_id for node_id in placement.view.live if node_id not in named]
    for partition in partitions.values():
        if partition.leader_id in named and others:
            leaders[partition] = next((node_id for node_id in partition.isr if node_id in others), others[0])
    leaders |= {partitions[role]: node_id for role, node_id in holders.items() if role in partitions}
    return {partition.id: _led_by(node_id, partition) for partition, node_id in leaders.items() if node_id != partition.leader_id}


def _led_by(node_id: int, partition: PartitionView) -> list[int]:
    return [node_id, *(replica for replica in partition.replicas if replica != node_id)][: len(partition.replicas)]
