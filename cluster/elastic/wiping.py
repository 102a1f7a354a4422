"""`make wipe NODE=2`: simulates a disk loss. It stops or kills a node and deletes its data, which the node replicates again on restart.

Invariant: without FORCE, no partition loses its last intact in-sync replica, and the quorum keeps its majority.
"""

from __future__ import annotations

from collections.abc import Mapping

from raftkafka.cluster.elastic import nodes
from raftkafka.cluster.elastic.describe import client_of, describe_cluster
from raftkafka.cluster.elastic.quorum import require_quorum_without
from raftkafka.cluster.folder.deletion import delete_data, require_own_data
from raftkafka.cluster.hints import advise, counted
from raftkafka.cluster.last_replicas import unprotected_partitions
from raftkafka.cluster.layout import ClusterError, ClusterLayout, NodeLayout
from raftkafka.cluster.view import ClusterView, all_views


async def wipe(layout: ClusterLayout, *, node_id: int, kill: bool, force: bool) -> None:
    """Stops a node and deletes its data."""
    node = layout.node(node_id)
    require_own_data(node)
    if not force:
        others = layout.without_node(node_id)
        if not others.nodes:
            raise ClusterError(f"node {node_id} is the only node, so all data would be lost. FORCE=1 deletes it anyway.")
        async with client_of(others) as client:
            view = await describe_cluster(client)
        own_views = await all_views([each for each in others.nodes if each.node_id in view.live], with_logs=True)
        _require_copies(view, node, own_views)
    await nodes.stop(node, kill=kill)
    delete_data(node)
    how = "was killed" if kill else "was stopped"
    start = advise(layout.name, "start", NODE=node_id)
    print(f"node {node_id} {how}, and its data is deleted. `{start}` starts it empty, and it then replicates from the other nodes.")


def _require_copies(view: ClusterView, node: NodeLayout, others: Mapping[int, ClusterView | None]) -> None:
    """Raises `ClusterError` unless the quorum survives and every partition on this node has another intact in-sync replica."""
    alive = [node_id for node_id, own in others.items() if own is not None]
    require_quorum_without(view, node, alive, stays_voter=True)
    alone = unprotected_partitions(view, [node.node_id], others)
    if alone:
        raise ClusterError(
            f"node {node.node_id} is the only live in-sync replica of {counted(len(alone), 'partition')}, such as {alone[0].id}, "
            "or the others are damaged. Records would be lost. "
            "Give these topics more replicas, or wait until other replicas are in sync. FORCE=1 deletes them anyway."
        )
