"""Polls every node and the cluster's folder, and derives a snapshot (`raftkafka.cluster.state`) from their latest reports.

Invariants
- A node that hangs delays neither the other nodes nor the snapshot. It is shown as not responding.
- The first snapshot waits until every node has responded or failed once, so that a healthy node is never shown as failed.
- A slow poll is followed by a longer pause, so that a cluster with many partitions is polled less often.
- Only one node is asked for the partitions, and rarely while the metadata is unchanged.
"""

from __future__ import annotations

import contextlib
import time
from collections.abc import Callable, Sequence

import attrs
import trio

from raftkafka.base.errors import PeerError
from raftkafka.client.connection import BrokerConnection, RequestFailed, connect
from raftkafka.cluster.layout import ClusterError
from raftkafka.cluster.process_control.processes import ProcessState
from raftkafka.cluster.state.reports import FolderFindings, NodeReport, NodeResponses
from raftkafka.cluster.state.snapshot import MetadataAge, Snapshot, derive_snapshot, preferred_source
from raftkafka.cluster.state.survey import discover_nodes, folder_report
from raftkafka.cluster.view import ClusterView, PartitionView, parse_partitions, quorum_over, view_over
from raftkafka.console.target import CLIENT_ID, Target
from raftkafka.metadata.configs import ResourceType
from raftkafka.protocol.messages.describe_configs import DescribeConfigsRequest, DescribeConfigsResource
from raftkafka.protocol.messages.metadata import MetadataRequest

INTERVAL_S = 0.25
FAST_INTERVAL_S = 0.08
"""The polling interval after a fault was injected, and while a partition is unhealthy."""
_FAST_POLLING_S = 10.0
_PAUSE_FACTOR = 25
_MAX_PAUSE_S = 1.0
"""A poll is also slow while it waits for an election, which is when the page must not fall behind."""
_MIN_INTERVAL_S = 0.04
"""The minimum time between two snapshots."""
_METADATA_APPLIED_S = 1.0
"""A node is assumed to have applied a metadata change after this time."""
_FULL_REFRESH_S = 10.0
"""Partitions are refreshed at this interval even without a metadata change, because the leaders that a node reports also depend on its own
connections and session.
"""
_DISCOVERY_S = 3.0
_NODE_TIMEOUT_S = 1.5
_RETRY_S = 0.1
_MIN_ISR = "min.insync.replicas"
_FOLDER_INTERVAL_S = 1.0
_FOLDER_PAUSE_FACTOR = 200
"""Inspecting the data directories takes at most this fraction of the time."""


class Watcher:
    """Polls the cluster and passes every new snapshot to a callback."""

    def __init__(self, target: Target, on_snapshot: Callable[[Snapshot], None]) -> None:
        self.snapshot: Snapshot | None = None
        self._target = target
        self._on_snapshot = on_snapshot
        self._responses: dict[int, NodeResponses] = {}
        self._findings: FolderFindings | None = None
        self._starting: set[int] = set()
        """The nodes that have not accepted a connection since the console last saw their process stopped."""
        self._followed: set[tuple[int, str, int]] = set()
        self._external_nodes: list[NodeReport] = []
        self._fast_polling_until = 0.0
        self._fresh = trio.Event()

    @property
    def partitions(self) -> tuple[PartitionView, ...]:
        """The last known metadata of the partitions."""
        return () if self.snapshot is None else self.snapshot.replication.metadata

    @property
    def responsive_addresses(self) -> list[str]:
        """The addresses of the nodes that reached the controller in the last poll."""
        nodes = () if self.snapshot is None else self.snapshot.nodes
        return [node.report.address for node in nodes if node.report.responses.view is not None]

    def poll_faster(self) -> None:
        """Polls more often for a while. Call this before injecting a fault."""
        self._fast_polling_until = trio.current_time() + _FAST_POLLING_S

    async def run(self) -> None:
        """Polls the cluster until it is cancelled."""
        try:
            async with trio.open_nursery() as nursery:
                nursery.start_soon(self._build_snapshots, nursery)
                nursery.start_soon(self._discover)
                nursery.start_soon(self._inspect_folder)
        finally:
            self.snapshot = None
            self._findings = None
            self._responses.clear()
            self._starting.clear()
            self._followed.clear()

    async def _build_snapshots(self, nursery: trio.Nursery) -> None:
        """Builds snapshots from the latest responses, and starts a polling task for each new node."""
        while True:
            nodes = self._nodes()
            for node in nodes:
                key = (node.node_id, node.host, node.port)
                if key not in self._followed:
                    self._followed.add(key)
                    nursery.start_soon(self._follow, key)
            has_all_reports = self._findings is not None and all(node.node_id in self._responses for node in nodes)
            if nodes and (self.snapshot is not None or has_all_reports):
                self.snapshot = self._derive(nodes)
                self._on_snapshot(self.snapshot)
            await trio.sleep(_MIN_INTERVAL_S)
            self._fresh = trio.Event()
            with trio.move_on_after(INTERVAL_S):
                await self._fresh.wait()

    def _derive(self, nodes: Sequence[NodeReport]) -> Snapshot:
        reports = []
        for node in nodes:
            responses = self._responses.get(node.node_id, NodeResponses())
            if node.process is ProcessState.STOPPED:
                self._starting.add(node.node_id)
            elif responses.accepts_connections:
                self._starting.discard(node.node_id)
            reports.append(attrs.evolve(node, responses=responses, is_starting=node.node_id in self._starting))
        return derive_snapshot(reports, self._findings or FolderFindings(), at_ms=time.time_ns() // 1_000_000, previous=self.snapshot)

    def _nodes(self) -> list[NodeReport]:
        layout = self._target.layout()
        return self._external_nodes if layout is None else [folder_report(node) for node in layout.nodes]

    async def _inspect_folder(self) -> None:
        while True:
            began = trio.current_time()
            self._findings = await self._target.folder_findings()
            await trio.sleep(min(_FULL_REFRESH_S, max(_FOLDER_INTERVAL_S, _FOLDER_PAUSE_FACTOR * (trio.current_time() - began))))

    async def _discover(self) -> None:
        """Discovers the nodes of an external cluster."""
        while self._target.name is None:
            try:
                async with self._target.client(preferred=self.responsive_addresses) as cluster:
                    self._external_nodes = await discover_nodes(cluster) or self._external_nodes
                    self._fresh.set()
            except (RequestFailed, PeerError):
                if not self._external_nodes:
                    self._on_snapshot(self._derive([]))
            await trio.sleep(_DISCOVERY_S)

    def _is_source(self, node_id: int) -> bool:
        """Returns whether to request the partitions from this node."""
        views = {each: responses.view for each, responses in self._responses.items() if responses.view is not None}
        return not views or node_id == preferred_source(views)

    def _pause_s(self, took_s: float) -> float:
        is_recovering = self.snapshot is not None and not self.snapshot.replication.is_fully_replicated
        is_fast = is_recovering or trio.current_time() < self._fast_polling_until
        return max(FAST_INTERVAL_S if is_fast else INTERVAL_S, min(_MAX_PAUSE_S, _PAUSE_FACTOR * took_s))

    async def _follow(self, key: tuple[int, str, int]) -> None:
        """Polls one node until it is removed from the cluster."""
        node_id, host, port = key
        while any((node.node_id, node.host, node.port) == key for node in self._nodes()):
            has_connected = False
            with contextlib.suppress(RequestFailed, PeerError, ClusterError):
                security = self._target.security()
                async with connect(host, port, client_id=CLIENT_ID, timeout_s=_NODE_TIMEOUT_S, security=security) as connection:
                    has_connected = True
                    await self._poll(node_id, connection)
            before = self._responses.get(node_id, NodeResponses())
            # If a node has only just stopped describing the cluster, the next connection shows whether it is still there.
            self._responses[node_id] = attrs.evolve(before, view=None, accepts_connections=has_connected and before.view is None)
            if before.view is not None or self.snapshot is None:
                self._fresh.set()
            await trio.sleep(_RETRY_S)
        self._responses.pop(node_id, None)
        self._followed.discard(key)

    async def _poll(self, node_id: int, connection: BrokerConnection) -> None:
        """Polls a node until a request fails."""
        if node_id in self._responses:
            self._responses[node_id] = attrs.evolve(self._responses[node_id], accepts_connections=True)
        if self.snapshot is not None and self.snapshot.metadata_age in (MetadataAge.MISSING, MetadataAge.UNCONFIRMED):
            # The request for the quorum will probably fail, but a node still knows its partitions.
            await self._store(node_id, None, parse_partitions(await connection.request(MetadataRequest(topics=None))), connection)
        cache = CachedNodeView(connection)
        while True:
            began = trio.current_time()
            is_source = self._is_source(node_id)
            view = await cache.view(with_partitions=is_source)
            await self._store(node_id, view, view.partitions if is_source else None, connection)
            has_become_source = not is_source and self._is_source(node_id)
            await trio.sleep(0 if has_become_source else self._pause_s(trio.current_time() - began))

    async def _store(
        self, node_id: int, view: ClusterView | None, partitions: tuple[PartitionView, ...] | None, connection: BrokerConnection
    ) -> None:
        """Stores a node's responses. New partitions come with their `min.insync.replicas`, so no snapshot has one without the other."""
        before = self._responses.get(node_id, NodeResponses())
        min_isr = before.min_isr
        if partitions is not None and partitions is not before.partitions:
            min_isr = await _min_isr_of(connection, sorted({partition.topic for partition in partitions}))
        self._responses[node_id] = NodeResponses(accepts_connections=True, view=view, partitions=partitions, min_isr=min_isr)
        self._fresh.set()


class CachedNodeView:
    """Caches the view of one node. The quorum state is requested in every poll, and the rest mainly while the metadata is changing."""

    def __init__(self, connection: BrokerConnection) -> None:
        self._connection = connection
        self._view: ClusterView | None = None
        self._has_partitions = False
        self._refreshed_at = self._changed_at = 0.0

    async def view(self, *, with_partitions: bool) -> ClusterView:
        """Returns the node's current view of the cluster."""
        now, before = trio.current_time(), self._view
        is_up_to_date = self._refreshed_at - self._changed_at > _METADATA_APPLIED_S and now - self._refreshed_at < _FULL_REFRESH_S
        if before is not None and is_up_to_date and (self._has_partitions or not with_partitions):
            quorum = await quorum_over(self._connection)
            if quorum.high_watermark == before.quorum.high_watermark:
                self._view = attrs.evolve(before, quorum=quorum)
                return self._view
        view = self._view = await view_over(self._connection, with_partitions=with_partitions)
        if before is None or before.quorum.high_watermark != view.quorum.high_watermark:
            self._changed_at = now
        self._has_partitions, self._refreshed_at = with_partitions, now
        return view


async def _min_isr_of(connection: BrokerConnection, topics: Sequence[str]) -> dict[str, int]:
    """Returns the `min.insync.replicas` of these topics. Omits topics whose configs the console may not read."""
    if not topics:
        return {}
    resources = [
        DescribeConfigsResource(resource_type=ResourceType.TOPIC, resource_name=name, configuration_keys=[_MIN_ISR]) for name in topics
    ]
    response = await connection.request(DescribeConfigsRequest(resources=resources))
    return {result.resource_name: int(each.value) for result in response.results for each in result.configs if each.value}
