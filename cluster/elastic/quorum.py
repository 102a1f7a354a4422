"""Adds controllers to the metadata quorum and removes them, one at a time (KIP-853)."""

from __future__ import annotations

from collections.abc import Sequence

import trio

from raftkafka.base.errors import ErrorCode
from raftkafka.client.cluster import ClusterClient
from raftkafka.cluster.elastic.describe import describe_cluster, raise_on_error
from raftkafka.cluster.hints import advise
from raftkafka.cluster.layout import ClusterError, NodeLayout
from raftkafka.cluster.view import ClusterView
from raftkafka.protocol.messages.remove_raft_voter import RemoveRaftVoterRequest
from raftkafka.tools.command_line.properties_file import read_properties
from raftkafka.tools.controller_file import add_voter_request

VOTE_TIMEOUT_S = 30.0
_POLL_S = 0.1


async def add_voter(client: ClusterClient, node: NodeLayout) -> None:
    """Promotes an observing controller to a voter, unless it has already joined automatically."""
    request = add_voter_request(read_properties(str(node.properties_path)), timeout_ms=int(1000 * VOTE_TIMEOUT_S))
    view = await describe_cluster(client)
    directory_id = view.quorum.voters.get(node.node_id)
    if directory_id == request.voter_directory_id:
        return
    if directory_id is not None:
        await _remove(client, node.node_id, directory_id)
    response = await client.send_to_controller(request, timeout_s=VOTE_TIMEOUT_S)
    if response.error_code != ErrorCode.DUPLICATE_VOTER:
        raise_on_error(response.error_code, response.error_message)


async def remove_voter(client: ClusterClient, node_id: int) -> bool:
    """Removes a controller from the voters, and returns whether it was one. If it was the leader, waits for a new leader."""
    directory_id = (await describe_cluster(client)).quorum.voters.get(node_id)
    if directory_id is None:
        return False
    await _remove(client, node_id, directory_id)
    with trio.move_on_after(VOTE_TIMEOUT_S):
        while True:
            view = await describe_cluster(client)
            if node_id not in view.quorum.voters and view.quorum.leader_id not in (-1, node_id):
                return True
            await trio.sleep(_POLL_S)
    raise ClusterError(f"the quorum has no new leader {VOTE_TIMEOUT_S:.0f} s after node {node_id} left it. Run this command again.")


async def wait_until_voter(client: ClusterClient, node: NodeLayout) -> None:
    """Waits until a controller is a voter and has replicated everything that was committed when this call began."""
    committed = (await describe_cluster(client)).quorum.high_watermark
    with trio.move_on_after(VOTE_TIMEOUT_S):
        while True:
            end_offset = (await describe_cluster(client)).quorum.end_offsets.get(node.node_id)
            if end_offset is not None and end_offset >= committed:
                return
            await trio.sleep(_POLL_S)
    status = advise(node.cluster, "cluster-status")
    raise ClusterError(f"node {node.node_id} has not caught up as a voter after {VOTE_TIMEOUT_S:.0f} s. `{status}` shows the quorum.")


def require_quorum_without(view: ClusterView, node: NodeLayout, alive: Sequence[int], *, stays_voter: bool = False) -> None:
    """Raises `ClusterError` if the voters would have no live majority without this node, which still counts if it `stays_voter`."""
    node_id = node.node_id
    if node_id not in view.quorum.voters:
        return
    others = [voter for voter in view.quorum.voters if voter != node_id]
    add = advise(node.cluster, "scale-out", ROLES="broker,controller")
    if not others:
        raise ClusterError(f"node {node_id} is the only controller. Add another first: {add}")
    up = [other for other in others if other in alive]
    voter_count = len(view.quorum.voters) if stays_voter else len(others)
    if len(up) <= voter_count // 2:
        down = ", ".join(str(other) for other in others if other not in alive)
        remedy = f"start node {down} first" if down else f"add another controller first: {add}"
        raise ClusterError(
            f"without node {node_id} only {len(up)} of {voter_count} controllers would be up, too few for a majority: {remedy}"
        )


async def _remove(client: ClusterClient, node_id: int, directory_id: bytes) -> None:
    request = RemoveRaftVoterRequest(cluster_id=None, voter_id=node_id, voter_directory_id=directory_id)
    response = await client.send_to_controller(request, timeout_s=VOTE_TIMEOUT_S)
    if response.error_code != ErrorCode.VOTER_NOT_FOUND:
        raise_on_error(response.error_code, response.error_message)
