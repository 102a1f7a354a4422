"""Adds the endpoints of new leaders to a response, so that a client can switch without a Metadata request (KIP-951)."""

from __future__ import annotations

from collections.abc import Iterable

from raftkafka.base.ids import NO_NODE, NodeId
from raftkafka.broker.metrics.request_counts import PartitionResult
from raftkafka.broker.services import Services
from raftkafka.protocol.hot_path import NodeEndpoint


def node_endpoints(services: Services, results: Iterable[PartitionResult], listener: str) -> list[NodeEndpoint]:
    """Returns the endpoint, on the client's listener, of every leader that a result names."""
    endpoints: dict[int, NodeEndpoint] = {}
    for result in results:
        if result.current_leader is None or result.current_leader[0] in (NO_NODE, *endpoints):
            continue
        leader = NodeId(result.current_leader[0])
        address = services.endpoint(leader, listener)
        if address is not None:
            endpoints[leader] = NodeEndpoint(leader, address.host, address.port, services.image.brokers[leader].rack)
    return list(endpoints.values())
