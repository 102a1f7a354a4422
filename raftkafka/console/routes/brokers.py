"""The route of the Brokers view: the rack and the log directories of each live broker."""

from __future__ import annotations

from typing import Any

from starlette.requests import Request
from starlette.routing import Route

from raftkafka.client.cluster import ClusterClient
from raftkafka.client.connection import RequestFailed
from raftkafka.console.console import Console
from raftkafka.protocol.messages.describe_log_dirs import DescribeLogDirsRequest, DescribeLogDirsResult
from raftkafka.tools.errors import ToolError
from raftkafka.tools.java.errors import default_message, raise_for_error

_TIMEOUT_S = 2.0


def routes(console: Console) -> list[Route]:
    """Returns the routes of this module."""
    return [console.get("/api/brokers", show)]


async def show(cluster: ClusterClient, _: Request) -> dict[int, dict[str, Any]]:
    """Describes the live brokers by id. A broker that does not list its log directories has an `error` instead."""
    found: dict[int, dict[str, Any]] = {}
    for broker in await cluster.brokers():
        try:
            response = await cluster.send(DescribeLogDirsRequest(topics=None), broker.node_id, _TIMEOUT_S, once=True)
            raise_for_error(response.error_code)
        except (RequestFailed, ToolError) as error:
            found[broker.node_id] = {"rack": broker.rack, "directories": [], "error": str(error)}
        else:
            found[broker.node_id] = {"rack": broker.rack, "directories": [_directory(each) for each in response.results], "error": None}
    return found


def _directory(result: DescribeLogDirsResult) -> dict[str, Any]:
    return {
        "path": result.log_dir,
        "error": default_message(result.error_code) if result.error_code else None,
        "cordoned": result.is_cordoned,
        "totalBytes": result.total_bytes if result.total_bytes >= 0 else None,
        "usableBytes": result.usable_bytes if result.usable_bytes >= 0 else None,
        "replicas": [
            {"topic": topic.name, "partition": each.partition_index, "bytes": each.partition_size, "future": each.is_future_key}
            for topic in result.topics
            for each in topic.partitions
        ],
    }
