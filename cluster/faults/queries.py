"""Blocking queries and admin requests over the Kafka protocol, for the threads that run faults."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Sequence
from typing import TypeVar

import trio

from raftkafka.base import helper_clients
from raftkafka.base.errors import PeerError
from raftkafka.client.cluster import ClusterClient, open_cluster
from raftkafka.client.connection import RequestFailed
from raftkafka.cluster.layout import ClusterError, NodeLayout
from raftkafka.cluster.security.securing import security_of
from raftkafka.cluster.view import ClusterView, all_views
from raftkafka.tools.errors import ToolError

T = TypeVar("T")

TIMEOUT_S = 20.0
REQUEST_TIMEOUT_S = 10.0


def views_of(nodes: Sequence[NodeLayout], *, with_logs: bool = False) -> dict[int, ClusterView | None]:
    """Returns each node's view of the cluster, or None for a node that does not respond."""
    return trio.run(lambda: all_views(nodes, with_logs=with_logs))


def with_admin_client(nodes: Sequence[NodeLayout], work: Callable[[ClusterClient], Awaitable[T]]) -> T:
    """Runs `work` with a client that connects to the first of these nodes that responds. Raises `ClusterError` if a request fails."""
    if not nodes:
        raise ClusterError("no node is available.")

    async def run() -> T:
        async with open_cluster(
            ",".join(node.address for node in nodes),
            client_id=helper_clients.FAULTS,
            timeout_s=TIMEOUT_S,
            request_timeout_s=REQUEST_TIMEOUT_S,
            security=security_of(nodes[0].directory.parent),
        ) as client:
            return await work(client)

    try:
        return trio.run(run)
    except (RequestFailed, PeerError, ToolError) as error:
        raise ClusterError(str(error)) from None
