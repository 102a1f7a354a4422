"""The state that the HTTP API keeps for its cluster, and the operations that are more than one call of a `Cluster` method."""

from __future__ import annotations

import itertools
import tempfile
import threading
from pathlib import Path
from typing import Any

from raftkafka.testing.cluster import Cluster
from raftkafka.testing.injected_fault import InjectedFault


class NotFound(Exception):
    """The request names a fault that does not exist."""


class Session:
    """One cluster. Each request calls these methods from a thread of its own."""

    def __init__(self, cluster: Cluster) -> None:
        self.cluster = cluster
        self.closing = threading.Event()
        self._faults: dict[int, InjectedFault] = {}
        self._name_numbers = itertools.count(1)

    def describe(self) -> dict[str, Any]:
        addresses = self.cluster.bootstrap_servers.split(",")
        nodes = [
            {"id": node_id, "address": address, "log_path": str(self.cluster.log_path(node_id))}
            for node_id, address in zip(self.cluster.node_ids, addresses, strict=True)
        ]
        return {"bootstrap_servers": self.cluster.bootstrap_servers, "nodes": nodes, "properties_file": str(self.cluster.properties_file())}

    def client_settings(self, user: str | None) -> dict[str, Any]:
        return {"librdkafka": self.cluster.confluent_config(user), "properties_file": str(self.cluster.properties_file(user))}

    def unique_name(self, prefix: str) -> str:
        return f"{prefix}-{next(self._name_numbers)}"

    def trace_page(self, *, title: str, since_s: float) -> str:
        """The server chooses the file, so that a request cannot write to a path of its choice."""
        with tempfile.TemporaryDirectory() as directory:
            return self.cluster.write_trace(Path(directory) / "trace.html", title=title, since_s=since_s).read_text(encoding="utf-8")

    def keep(self, fault: InjectedFault) -> dict[str, Any]:
        """Keeps a fault for later requests that name its id, and describes it."""
        self._faults[fault.number] = fault
        return self.fault(fault.number)

    def active_faults(self) -> dict[str, Any]:
        return {"faults": [self.keep(fault) for fault in self.cluster.active_faults()]}

    def fault(self, fault_id: int) -> dict[str, Any]:
        fault = self._fault(fault_id)
        return {"id": fault_id, **{name: getattr(fault, name) for name in ("kind", "text", "nodes", "count", "needs_restore")}}

    def remove_fault(self, fault_id: int) -> dict[str, Any]:
        """The id stays valid, so that a test can read the final count, and removing a fault twice is harmless."""
        self._fault(fault_id).remove()
        return self.fault(fault_id)

    def _fault(self, fault_id: int) -> InjectedFault:
        if fault_id not in self._faults:
            raise NotFound(f"there is no fault with the id {fault_id}.")
        return self._faults[fault_id]
