"""`make scale-out` and `make scale-in`: adds a node to a running cluster, or removes one.

Scale-out formats and starts the node, makes it a voter if it is a controller, and reassigns its fair share of replicas to it.
Scale-in cordons the node (KIP-1066: it gets no new replicas), drains it, removes it from the quorum, stops it and unregisters it.

Invariant: `cluster.json` marks a node as joining before any of its files exist, and as leaving until it is unregistered and its files are
deleted. Removing that mark is the last step, so a repeated command continues with the same node.
"""

from __future__ import annotations

from collections.abc import Sequence

import attrs
import trio

from raftkafka.base.errors import ApiError, ErrorCode
from raftkafka.base.ids import NodeId
from raftkafka.client.cluster import ClusterClient
from raftkafka.cluster.elastic import nodes
from raftkafka.cluster.elastic.describe import (
    client_of,
    describe_cluster,
    placed_brokers,
    placed_partitions,
    raise_on_error,
    require_all_topics_visible,
)
from raftkafka.cluster.elastic.progress import progress
from raftkafka.cluster.elastic.quorum import add_voter, remove_voter, require_quorum_without
from raftkafka.cluster.elastic.reassignment import Target, execute_plan
from raftkafka.cluster.elastic.shares import shares_table
from raftkafka.cluster.elastic.throttle import Throttle, configure_broker
from raftkafka.cluster.folder.deletion import delete_node
from raftkafka.cluster.hints import advise, counted
from raftkafka.cluster.layout import (
    BROKER,
    CONTROLLER,
    ClusterError,
    ClusterLayout,
    NodeLayout,
    NodeState,
    added_node,
    save_layout,
)
from raftkafka.cluster.network.extra_ports import with_extra_ports
from raftkafka.cluster.network.port_numbers import HIGHEST_PORT
from raftkafka.cluster.network.ports import Reservation, node_ports
from raftkafka.cluster.process_control.processes import ProcessState, process_state
from raftkafka.cluster.view import ClusterView
from raftkafka.controller.balancing.replica_balance import drain, fair_share
from raftkafka.controller.balancing.replica_plan import ReplicaPlan
from raftkafka.protocol.messages.unregister_broker import UnregisterBrokerRequest
from raftkafka.storage.removal import STRAY_SUFFIX

_DRAIN_ROUNDS = 10
_POLL_S = 0.05


# --- scale-out


async def scale_out(layout: ClusterLayout, ports: Reservation, *, roles: Sequence[str], bytes_per_second: int) -> None:
    """Adds a node, or continues with a node that is still joining."""
    leaving = [node.node_id for node in layout.in_state(NodeState.LEAVING)]
    joining = layout.in_state(NodeState.JOINING)
    async with client_of(layout) as client:
        await describe_cluster(client)  # Fails early if the cluster does not respond.
        if joining:
            node = joining[0]
            print(f"node {node.node_id} is still joining: continuing with it")
        else:
            added = next_node(layout, roles, ports)
            layout = with_extra_ports(layout.with_node(added), ports)
            save_layout(layout)
            node = layout.node(added.node_id)
        nodes.start(layout, node, ports)
        ports.close()  # The ports of other stopped nodes are needed if the user starts them during the reassignment.
        await nodes.wait_until_unfenced(client, node)
        print(f"node {node.node_id} is running on {node.address} as {' and '.join(node.roles)}", flush=True)
        if node.is_controller:
            await add_voter(client, node)
            print(f"node {node.node_id} is a voter in the metadata quorum", flush=True)
        before = await describe_cluster(client, with_sizes=True)
        plan = fair_share(placed_brokers(before, leaving=leaving), placed_partitions(before))
        await _move(layout, client, before, plan, what=f"moving replicas to node {node.node_id}", bytes_per_second=bytes_per_second)
        print(shares_table(before, await describe_cluster(client, with_sizes=True)))
    save_layout(layout.with_node(attrs.evolve(node, state=NodeState.MEMBER)))
    print(f"node {node.node_id} is part of cluster {layout.name}: {plan.verdict}")


def next_node(layout: ClusterLayout, roles: Sequence[str], ports: Reservation) -> NodeLayout:
    """Returns the layout of a new node, with the next id and with reserved ports."""
    unknown = [role for role in roles if role not in (BROKER, CONTROLLER)]
    if unknown or BROKER not in roles:
        raise ClusterError(f"ROLES={','.join(roles)} is not possible: write ROLES=broker or ROLES=broker,controller.")
    taken = {port for node in layout.nodes for port in (node.port, node.controller_port, node.http_port)}
    wanted = range(layout.first_port + layout.next_id - 1, HIGHEST_PORT + 1)
    port = next((port for port in wanted if taken.isdisjoint(node_ports(port)) and ports.take(*node_ports(port))), None)
    if port is None:
        raise ClusterError(f"there is no free port above {layout.first_port} for another node.")
    return added_node(layout, port=port, roles=[role for role in (BROKER, CONTROLLER) if role in roles])


# --- scale-in


async def scale_in(layout: ClusterLayout, *, node_id: int, bytes_per_second: int, keep_data: bool) -> None:
    """Removes a node, or continues an interrupted removal."""
    node = layout.node(node_id)
    async with client_of(_others(layout, node)) as client:
        if process_state(node) is not ProcessState.RUNNING:
            await nodes.wait_until_fenced(client, node)
        view = await describe_cluster(client, with_sizes=True)
        if node.state is not NodeState.LEAVING:
            _require_removable(view, layout, node)
            node = attrs.evolve(node, state=NodeState.LEAVING)
            layout = layout.with_node(node)
            save_layout(layout)
        before = view
        await _cordon(client, view, node_id)
        await _drain(layout, client, node, bytes_per_second=bytes_per_second)
        view = await describe_cluster(client)
        require_quorum_without(view, node, view.live)
        if await remove_voter(client, node_id):
            print(
                f"node {node_id} is no longer a voter; node {(await describe_cluster(client)).quorum.leader_id} leads the quorum",
                flush=True,
            )
        await nodes.stop(node)
        # A topic that was created during the drain may have a replica on this node, if the cordon took effect too late.
        await _drain(layout, client, node, bytes_per_second=bytes_per_second)
        await _unregister(client, layout, node_id)
        print(shares_table(before, await describe_cluster(client, with_sizes=True)))
    stray_logs = sorted(node.data_dir.glob(f"*{STRAY_SUFFIX}"))  # The drain itself may have made them.
    if not keep_data and not stray_logs:
        delete_node(node)
    save_layout(layout.without_node(node_id))
    for path in stray_logs:
        print(f"kept {path}: a stray log may have the last copy of its records")
    if keep_data or stray_logs:
        print(f"node {node_id} was removed from cluster {layout.name}; its files are kept in {node.directory}")
    else:
        print(f"node {node_id} was removed from cluster {layout.name}, and its files were deleted. KEEP_DATA=1 keeps them.")


def _others(layout: ClusterLayout, node: NodeLayout) -> ClusterLayout:
    """Returns the layout without this node, so that the client does not bootstrap from a node that is about to stop."""
    return layout.without_node(node.node_id) if layout.node_count > 1 else layout


def _require_removable(view: ClusterView, layout: ClusterLayout, node: NodeLayout) -> None:
    """Raises `ClusterError` if the removal would leave too few brokers for a topic, lose data, or cost the quorum its majority."""
    if layout.node_count == 1:
        raise ClusterError(f"node {node.node_id} is the only one. `{advise(layout.name, 'cluster-clean')}` deletes the cluster.")
    others = [each for each in layout.in_state(NodeState.LEAVING) if each.node_id != node.node_id]
    if others:
        first = others[0].node_id
        raise ClusterError(f"node {first} is still being removed. First run: {advise(layout.name, 'scale-in', NODE=first)}")
    require_quorum_without(view, node, view.live)
    _plan_drain(view, node)
    if node.node_id not in view.live:
        alone = [partition.id for partition in view.on(node.node_id) if not [each for each in partition.isr if each != node.node_id]]
        if alone:
            raise ClusterError(
                f"node {node.node_id} is down, and is the only in-sync replica of {counted(len(alone), 'partition')}, such as {alone[0]}: "
                f"{advise(layout.name, 'start', NODE=node.node_id)} first"
            )


def _plan_drain(view: ClusterView, node: NodeLayout) -> ReplicaPlan:
    try:
        return drain(NodeId(node.node_id), placed_brokers(view, leaving=[node.node_id]), placed_partitions(view))
    except ApiError as rejection:
        add = advise(node.cluster, "scale-out")
        raise ClusterError(f"{rejection.message} Add a node first (`{add}`), or give the topic fewer replicas.") from None


async def _drain(layout: ClusterLayout, client: ClusterClient, node: NodeLayout, *, bytes_per_second: int) -> None:
    """Reassigns all replicas away from a broker, and repeats until it has none."""
    node_id = node.node_id
    for _ in range(_DRAIN_ROUNDS):
        view = await describe_cluster(client, with_sizes=True)
        if not view.on(node_id):
            await require_all_topics_visible(client)  # The ACLs may have changed during a long drain.
            await Throttle(layout, client).lift(view.live)  # An interrupted command may have left its throttle.
            return
        plan = _plan_drain(view, node)
        await _move(layout, client, view, plan, what=f"draining node {node_id}", bytes_per_second=bytes_per_second)
    raise ClusterError(f"node {node_id} gets new replicas as fast as they are moved off it. Stop creating topics, and try again.")


async def _cordon(client: ClusterClient, view: ClusterView, node_id: int) -> None:
    """Stops new replicas from being placed on a broker. This is possible only while the broker is live."""
    if node_id in view.live:
        await configure_broker(client, node_id, {"cordoned.log.dirs": "*"})


async def _unregister(client: ClusterClient, layout: ClusterLayout, node_id: int) -> None:
    response = await client.send_to_controller(UnregisterBrokerRequest(broker_id=node_id))
    if response.error_code != ErrorCode.BROKER_ID_NOT_REGISTERED:
        raise_on_error(response.error_code, response.error_message)
    Throttle(layout, client).forget(node_id)
    while True:
        if node_id not in (await describe_cluster(client)).fenced:
            return
        await trio.sleep(_POLL_S)  # The broker that responds learns of the change a moment later.


# --- shared


async def _move(
    layout: ClusterLayout, client: ClusterClient, view: ClusterView, plan: ReplicaPlan, *, what: str, bytes_per_second: int
) -> None:
    """Executes a plan and waits for earlier reassignments too. If this is interrupted, the reassignments continue with their throttle."""
    planned = {move.key: move.new_replicas for move in plan.moves}
    targets = [
        Target(partition=each, replicas=tuple(planned.get(each.key, each.target)))
        for each in view.partitions
        if each.key in planned or each.adding or each.removing
    ]
    throttle = Throttle(layout, client)
    if targets:
        with progress(what) as report:
            await execute_plan(client, throttle, targets, report, bytes_per_second=bytes_per_second)
    await throttle.lift((await describe_cluster(client)).live)
