"""Requests the load report of a cluster. BalanceCluster is raftkafka's own API; Apache Kafka closes the connection when it receives it.

Invariant: a request with `execute` is sent only once, and the tool never guesses whether it was executed.
"""

from __future__ import annotations

from collections import Counter

import attrs

from raftkafka.base.errors import ErrorCode
from raftkafka.client.cluster import ClusterClient, Unsupported
from raftkafka.client.connection import ConnectionClosed
from raftkafka.protocol.messages.balance_cluster import BalanceClusterRequest, BalanceClusterResponse
from raftkafka.tools.errors import ToolError


class BalanceUnsupported(Exception):
    """The brokers are reachable but do not support BalanceCluster."""


@attrs.frozen(kw_only=True)
class LeaderCounts:
    """The number of partitions that a broker leads, is the preferred leader of, and has a replica of, according to the metadata."""

    broker_id: int
    leaders: int
    preferred: int
    replicas: int


async def request_balance(cluster: ClusterClient, *, execute: bool, timeout_ms: int) -> BalanceClusterResponse:
    """Returns the load report and the plan of the active controller. With `execute`, the controller also makes the moves.

    Raises `BalanceUnsupported` if the brokers do not support the request, which a read-only request detects first.
    Raises `ToolError` if the controller rejects it.
    """
    if execute:
        await request_balance(cluster, execute=False, timeout_ms=timeout_ms)
    request = BalanceClusterRequest(execute=execute, timeout_ms=timeout_ms)
    try:
        response = await _request_with_retry(cluster, request) if not execute else await _request(cluster, request)
    except Unsupported:
        raise BalanceUnsupported from None
    if response.error_code != ErrorCode.NONE:
        raise ToolError(response.error_message or ErrorCode(response.error_code).name)
    return response


async def _request(cluster: ClusterClient, request: BalanceClusterRequest) -> BalanceClusterResponse:
    response: BalanceClusterResponse = await cluster.send_to_controller(request, timeout_s=request.timeout_ms / 1000)
    return response


async def _request_with_retry(cluster: ClusterClient, request: BalanceClusterRequest) -> BalanceClusterResponse:
    """Retries once after a closed connection, since a broker may be stopping. A second one in a live cluster means no support."""
    for _ in range(2):
        try:
            return await _request(cluster, request)
        except ConnectionClosed:
            await cluster.metadata([])
    raise BalanceUnsupported


async def count_leaders(cluster: ClusterClient) -> list[LeaderCounts]:
    """Counts the leaders and replicas of each live broker from the metadata."""
    metadata = await cluster.metadata()
    leaders: Counter[int] = Counter()
    preferred: Counter[int] = Counter()
    replicas: Counter[int] = Counter()
    for topic in metadata.topics:
        for partition in topic.partitions:
            leaders[partition.leader_id] += 1
            preferred.update(partition.replica_nodes[:1])
            replicas.update(partition.replica_nodes)
    return [
        LeaderCounts(broker_id=each, leaders=leaders[each], preferred=preferred[each], replicas=replicas[each])
        for each in sorted(broker.node_id for broker in metadata.brokers)
    ]
