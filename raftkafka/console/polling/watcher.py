"""Polls every node and combines the responses into a snapshot of the cluster.

Invariants
- A node that hangs delays neither the other nodes nor the snapshot. It is shown as not responding.
- The first snapshot waits until every node has responded or failed once, so that a healthy node is never shown as failed.
- Without a quorum, the partitions come only from a node that had the latest metadata. An isolated node still lists itself in every ISR.
- A slow poll is followed by a longer pause, so that a cluster with many partitions is polled less often.
- Brokers and partitions are rarely requested while the metadata is unchanged. Snapshots then share them, so `is` detects that nothing
  changed.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Mapping, Sequence

import attrs
import trio

from raftkafka.base.errors import PeerError
from raftkafka.client.connection import BrokerConnection, RequestFailed, connect
from raftkafka.cluster.layout import HOST, ClusterError, NodeLayout
from raftkafka.cluster.node_health import network_faults
from raftkafka.cluster.processes import ProcessState, process_state
from raftkafka.cluster.snapshot import ClusterView, PartitionView, QuorumView, best_view, parse_partitions, quorum_over, view_over
from raftkafka.console.target import CLIENT_ID, Target
from raftkafka.metadata.configs import ResourceType
from raftkafka.protocol.messages.describe_cluster import DescribeClusterRequest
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
_NO_VIEW = ClusterView(fenced={}, quorum=QuorumView(leader_id=-1, leader_epoch=-1, high_watermark=-1, end_offsets={}))


@attrs.frozen(kw_only=True)
class NodeSnapshot:
    """The state of one node: its process (None for an external cluster), whether it responds, and whether it is fenced."""

    node_id: int
    host: str
    port: int
    roles: tuple[str, ...] = ()
    process: ProcessState | None = None
    is_responsive: bool = False
    """Whether the node describes the cluster. It forwards that request to the controller, so an isolated node does not."""
    accepts_connections: bool = False
    is_starting: bool = False
    """Whether the node has not accepted a connection since the console last saw its process stopped."""
    fenced: bool | None = None
    cut: tuple[int, ...] = ()
    """The nodes from which an injected network partition separates it, in either direction. `late` has the nodes to which its traffic is
    delayed.
    """
    late: tuple[int, ...] = ()

    @property
    def address(self) -> str:
        return f"{self.host}:{self.port}"


@attrs.frozen(kw_only=True)
class Snapshot:
    """The state of the cluster at one point in time."""

    at_ms: int
    nodes: tuple[NodeSnapshot, ...]
    quorum: QuorumView
    partitions: tuple[PartitionView, ...]
    min_isr: Mapping[str, int] = attrs.field(factory=dict)
    """The `min.insync.replicas` of each topic whose configs the console may read."""
    has_metadata: bool = True
    """Whether any node has listed the partitions. If not, an empty `partitions` does not mean that there are none."""

    @property
    def is_fully_replicated(self) -> bool:
        """Whether every partition has a leader and is fully replicated."""
        return all(partition.healthy for partition in self.partitions)


class Watcher:
    """Polls the cluster and passes every new snapshot to a callback."""

    def __init__(self, target: Target, on_snapshot: Callable[[Snapshot], None]) -> None:
        self.snapshot: Snapshot | None = None
        self._target = target
        self._on_snapshot = on_snapshot
        self._views: dict[int, ClusterView | None] = {}
        self.partitions: tuple[PartitionView, ...] = ()
        """The partitions as last reported by the most up-to-date node."""
        self._has_metadata = False
        self._metadata_offsets: dict[int, int] = {}
        """The high watermark of the metadata log when each node last reached the controller."""
        self._min_isr: Mapping[str, int] = {}
        self._accepting: set[int] = set()
        self._seen_stopped: set[int] = set()
        self._followed: set[tuple[int, str, int]] = set()
        self._external_nodes: list[NodeSnapshot] = []
        self._fast_polling_until = 0.0
        self._fresh = trio.Event()

    @property
    def responsive_addresses(self) -> list[str]:
        """The addresses of the nodes that responded to the last poll."""
        return [node.address for node in self.snapshot.nodes if node.is_responsive] if self.snapshot is not None else []

    def poll_faster(self) -> None:
        """Polls more often for a while. Call this before injecting a fault."""
        self._fast_polling_until = trio.current_time() + _FAST_POLLING_S

    async def run(self) -> None:
        """Polls the cluster until it is cancelled."""
        try:
            async with trio.open_nursery() as nursery:
                nursery.start_soon(self._build_snapshots, nursery)
                nursery.start_soon(self._discover)
        finally:
            self.snapshot, self.partitions, self._has_metadata = None, (), False
            self._views.clear()
            self._metadata_offsets.clear()
            self._accepting.clear()
            self._seen_stopped.clear()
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
            if nodes and (self.snapshot is not None or all(node.node_id in self._views for node in nodes)):
                self.snapshot = self._snapshot(nodes, best_view(self._views) or _NO_VIEW)
                self._on_snapshot(self.snapshot)
            await trio.sleep(_MIN_INTERVAL_S)
            self._fresh = trio.Event()
            with trio.move_on_after(INTERVAL_S):
                await self._fresh.wait()

    def _snapshot(self, nodes: list[NodeSnapshot], view: ClusterView) -> Snapshot:
        self._seen_stopped -= self._accepting
        self._seen_stopped |= {node.node_id for node in nodes if node.process is ProcessState.STOPPED}
        return Snapshot(
            at_ms=time.time_ns() // 1_000_000,
            nodes=tuple(
                attrs.evolve(
                    node,
                    is_responsive=self._views.get(node.node_id) is not None,
                    accepts_connections=node.node_id in self._accepting,
                    is_starting=node.node_id in self._seen_stopped,
                    fenced=view.fenced.get(node.node_id),
                )
                for node in nodes
            ),
            quorum=view.quorum,
            partitions=self.partitions,
            min_isr=self._min_isr,
            has_metadata=self._has_metadata,
        )

    def _nodes(self) -> list[NodeSnapshot]:
        layout = self._target.layout()
        if layout is None:
            return self._external_nodes
        return [self._node(node) for node in layout.nodes]

    def _node(self, node: NodeLayout) -> NodeSnapshot:
        cut, late = network_faults(node)
        return NodeSnapshot(
            node_id=node.node_id, host=HOST, port=node.port, roles=node.roles, process=process_state(node), cut=cut, late=late
        )

    async def _discover(self) -> None:
        """Discovers the nodes of an external cluster, including the fenced ones."""
        while self._target.name is None:
            try:
                async with self._target.client(preferred=self.responsive_addresses) as cluster:
                    brokers = (await cluster.send(DescribeClusterRequest(include_fenced_brokers=True))).brokers
                    found = [NodeSnapshot(node_id=each.broker_id, host=each.host, port=each.port) for each in brokers]
                    self._external_nodes = sorted(found, key=lambda node: node.node_id) or self._external_nodes
                    self._fresh.set()
            except (RequestFailed, PeerError):
                if not self._external_nodes:
                    self._on_snapshot(self._snapshot([], _NO_VIEW))
            await trio.sleep(_DISCOVERY_S)

    def _is_most_up_to_date(self, node_id: int) -> bool:
        """Returns whether to request the partitions from this node. The node with the highest quorum epoch is chosen, preferably the quorum
        leader.
        """
        responding = {each: view.quorum for each, view in self._views.items() if view is not None}
        if not responding:
            return True
        return node_id == max(responding, key=lambda each: (responding[each].leader_epoch, responding[each].leader_id == each, -each))

    def _pause_s(self, took_s: float) -> float:
        is_fast = trio.current_time() < self._fast_polling_until or (self.snapshot is not None and not self.snapshot.is_fully_replicated)
        return max(FAST_INTERVAL_S if is_fast else INTERVAL_S, min(_MAX_PAUSE_S, _PAUSE_FACTOR * took_s))

    async def _follow(self, key: tuple[int, str, int]) -> None:
        """Polls one node until it is removed from the cluster."""
        node_id, host, port = key
        while any((node.node_id, node.host, node.port) == key for node in self._nodes()):
            was_responsive, has_connected = False, False
            try:
                security = self._target.security()
                async with connect(host, port, client_id=CLIENT_ID, timeout_s=_NODE_TIMEOUT_S, security=security) as connection:
                    has_connected = True
                    self._accepting.add(node_id)
                    await self._poll(node_id, connection)
            except (RequestFailed, PeerError, ClusterError):
                was_responsive = self._views.get(node_id) is not None
            if was_responsive or not has_connected:
                self._accepting.discard(node_id)
            if was_responsive or node_id not in self._views:
                self._fresh.set()
            self._views[node_id] = None
            await trio.sleep(_RETRY_S)
        self._views.pop(node_id, None)
        self._metadata_offsets.pop(node_id, None)
        self._accepting.discard(node_id)
        self._followed.discard(key)

    async def _poll(self, node_id: int, connection: BrokerConnection) -> None:
        """Polls a node until a request fails."""
        if node_id in self._views and not any(self._views.values()):
            # No node reaches a controller, so the request for the quorum will probably fail. A node still knows its partitions.
            partitions = parse_partitions(await connection.request(MetadataRequest(topics=None)))
            if self._metadata_offsets.get(node_id, -1) == max(self._metadata_offsets.values(), default=-1):
                self._metadata_offsets.setdefault(node_id, 0)  # If no node has ever reached one, the first to respond stays the source.
                await self._adopt(partitions, connection)
        known = CachedNodeView(connection)
        while True:
            began = trio.current_time()
            with_partitions = self._is_most_up_to_date(node_id)
            view = await known.view(with_partitions=with_partitions)
            if with_partitions and (view.partitions is not self.partitions or not self._has_metadata):
                await self._adopt(view.partitions, connection)
            self._views[node_id] = view
            if view.quorum.high_watermark >= 0:
                self._metadata_offsets[node_id] = view.quorum.high_watermark
            self._fresh.set()
            await trio.sleep(self._pause_s(trio.current_time() - began))

    async def _adopt(self, partitions: tuple[PartitionView, ...], connection: BrokerConnection) -> None:
        """Replaces the partitions together with their `min.insync.replicas`, so that no snapshot has one without the other."""
        self._min_isr = await _min_isr_of(connection, sorted({each.topic for each in partitions}))
        self.partitions, self._has_metadata = partitions, True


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
