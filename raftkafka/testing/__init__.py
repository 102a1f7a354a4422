"""Real Kafka brokers for tests. A cluster starts in about a second, supports fault injection, and leaves no process or file behind.

    from raftkafka.testing import Cluster

    with Cluster() as cluster:                               in Trio and asyncio: `async with Cluster() as cluster`, and `await cluster....`
        cluster.create_topic("orders", partitions=3)
        producer = Producer({"bootstrap.servers": cluster.bootstrap_servers})
        cluster.kill(cluster.leader_of("orders", 0))

The pytest fixtures are in `raftkafka.testing.plugin`. docs/testing.md is the manual.

Every pytest run imports this package on its way to the plugin, so each name is imported on first use.
"""

from __future__ import annotations

import importlib
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from raftkafka.cluster.layout import ClusterError
    from raftkafka.testing.answers import Purpose
    from raftkafka.testing.awaitable import AsyncCluster
    from raftkafka.testing.cluster import Cluster

__all__ = ["AsyncCluster", "Cluster", "ClusterError", "Purpose"]

_MODULES = {
    "AsyncCluster": "raftkafka.testing.awaitable",
    "Cluster": "raftkafka.testing.cluster",
    "ClusterError": "raftkafka.cluster.layout",
    "Purpose": "raftkafka.testing.answers",
}


def __getattr__(name: str) -> object:
    if name not in _MODULES:
        raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
    return getattr(importlib.import_module(_MODULES[name]), name)
