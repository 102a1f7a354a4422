"""Real Kafka brokers for tests. A cluster starts in about a second, supports fault injection, and leaves no process or file behind.

    from raftkafka.testing import Cluster

    with Cluster() as cluster:                               in Trio and asyncio: `async with Cluster() as cluster`, and `await cluster....`
        cluster.create_topic("orders", partitions=3)
        producer = Producer({"bootstrap.servers": cluster.bootstrap_servers})
        cluster.kill(cluster.leader_of("orders", 0))

docs/testing/testing.md is the manual. Read `cluster` first, which is the public API. It calls a supervisor process (`supervisor_client`,
`supervisor`), where `managed_cluster` does the work. `plugin` has the pytest fixtures, and `recording` keeps the trace for
failure reports. `http_api` offers the same methods to other languages.

Every pytest run imports this package on its way to the plugin, so each name is imported on first use.
"""

from __future__ import annotations

import importlib
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from raftkafka.cluster.layout import ClusterError
    from raftkafka.testing.cluster import AsyncCluster, Cluster
    from raftkafka.testing.injected_fault import InjectedFault
    from raftkafka.testing.injected_fault import InjectedFault as Purpose
    from raftkafka.testing.record import Record

__all__ = ["AsyncCluster", "Cluster", "ClusterError", "InjectedFault", "Purpose", "Record"]

_MODULES = {
    "AsyncCluster": "raftkafka.testing.cluster",
    "Cluster": "raftkafka.testing.cluster",
    "ClusterError": "raftkafka.cluster.layout",
    "InjectedFault": "raftkafka.testing.injected_fault",
    "Record": "raftkafka.testing.record",
}
_ALIASES = {"Purpose": "InjectedFault"}
"""Names from release 0.2.0 that still work."""


def __getattr__(name: str) -> object:
    name = _ALIASES.get(name, name)
    if name not in _MODULES:
        raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
    return getattr(importlib.import_module(_MODULES[name]), name)
