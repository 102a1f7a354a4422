"""Follows the cluster: what each node says, joined into one picture.

Invariants
- A node that hangs holds up neither the others nor the picture; it is shown as silent.
- Asking takes a node `1 / _PAUSE_FACTOR` of its time at most, however many partitions there are.
- While the metadata stays as it is, nobody is asked for brokers and partitions again. Pictures share them, so `is` tells that none changed.
"""

from __future__ import annotations

import time
from collections.abc import Callable

import attrs
import trio

from raftkafka.base.errors import PeerError
from raftkafka.client.connection import BrokerConnection, RequestFailed, connect
from raftkafka.cluster.layout import HOST, ClusterError, NodeLayout, read_state
from raftkafka.cluster.processes import ProcessState, process_state
from raftkafka.cluster.snapshot import ClusterView, PartitionView, QuorumView, best_view, quorum_over, view_over
from raftkafka.console.target import CLIENT_ID, Target

INTERVAL_S = 0.25
LIVELY_INTERVAL_S = 0.08
"""While something happens."""
_LIVELY_S = 10.0
_PAUSE_FACTOR = 25
_LEAST_S = 0.04
"""Between two pictures."""
_SETTLED_S = 1.0
"""A node has acted on all of its metadata by so long after the last change of it."""
_LOOK_AGAIN_S = 10.0
"""A node also says who leads by what it knows itself, of its connections and its own session."""
_DISCOVERY_S = 3.0
_NODE_TIMEOUT_S = 1.5
_RETRY_S = 0.1


@attrs.frozen(kw_only=True)
class NodePicture:
    """One node: its process (None when it is not on this machine), whether it answers, how the cluster has it."""

    node_id: int
    host: str
    port: int
    roles: tuple[str, ...] = ()
    process: ProcessState | None = None
    answers: bool = False
    fenced: bool | None = None
    cut: tuple[int, ...] = ()
    """From whom it is cut off, one way or both, and `late`: whom it reaches late, on purpose."""
    late: tuple[int, ...] = ()

    @property
    def address(self) -> str:
        return f"{self.host}:{self.port}"


@attrs.frozen(kw_only=True)
class Picture:
    """The cluster at one moment."""

    at_ms: int
    nodes: tuple[NodePicture, ...]
    quorum: QuorumView
    partitions: tuple[PartitionView, ...]

    @property
    def is_whole(self) -> bool:
        """Whether every partition has a leader and all its replicas in sync."""
        return all(partition.healthy for partition in self.partitions)


class Watcher:
    """Tells `see` every new picture."""

    def __init__(self, target: Target, see: Callable[[Picture], None]) -> None:
        self.picture: Picture | None = None
        self._target = target
        self._see = see
        self._views: dict[int, ClusterView | None] = {}
        self.partitions: tuple[PartitionView, ...] = ()
        """As the node that knows best has told them last."""
        self._followed: set[tuple[int, str, int]] = set()
        self._foreign: list[NodePicture] = []
        self._lively_until = 0.0
        self._fresh = trio.Event()

    @property
    def answering(self) -> list[str]:
        """The addresses of the nodes that answered last."""
        return [node.address for node in self.picture.nodes if node.answers] if self.picture is not None else []

    def hurry(self) -> None:
        """Something is about to happen: for a while the nodes are asked more often."""
        self._lively_until = trio.current_time() + _LIVELY_S

    async def run(self) -> None:
        """Follows the cluster until it is cancelled."""
        try:
            async with trio.open_nursery() as nursery:
                nursery.start_soon(self._join, nursery)
                nursery.start_soon(self._discover)
        finally:
            self._views.clear()
            self._followed.clear()

    async def _join(self, nursery: trio.Nursery) -> None:
        """Makes a picture of what the nodes have said, and follows those that are new."""
        while True:
            nodes = self._nodes()
            for node in nodes:
                key = (node.node_id, node.host, node.port)
                if key not in self._followed:
                    self._followed.add(key)
                    nursery.start_soon(self._follow, key)
            view = best_view(self._views)
            if view is not None:
                self.picture = self._picture(nodes, view)
            elif nodes:
                away = QuorumView(leader_id=-1, leader_epoch=-1, high_watermark=-1, end_offsets={})
                self.picture = self._picture(nodes, ClusterView(fenced={}, quorum=away))
            if self.picture is not None:
                self._see(self.picture)
            await trio.sleep(_LEAST_S)
            self._fresh = trio.Event()
            with trio.move_on_after(INTERVAL_S):
                await self._fresh.wait()

    def _picture(self, nodes: list[NodePicture], view: ClusterView) -> Picture:
        return Picture(
            at_ms=time.time_ns() // 1_000_000,
            nodes=tuple(
                attrs.evolve(node, answers=self._views.get(node.node_id) is not None, fenced=view.fenced.get(node.node_id))
                for node in nodes
            ),
            quorum=view.quorum,
            partitions=self.partitions,
        )

    def _nodes(self) -> list[NodePicture]:
        layout = self._target.layout()
        if layout is None:
            return self._foreign
        return [self._node(node) for node in layout.nodes]

    def _node(self, node: NodeLayout) -> NodePicture:
        cut, late = _disturbances(node)
        return NodePicture(
            node_id=node.node_id, host=HOST, port=node.port, roles=node.roles, process=process_state(node), cut=cut, late=late
        )

    async def _discover(self) -> None:
        """Learns the nodes of a cluster that was not made here from its brokers."""
        while self._target.name is None:
            try:
                async with self._target.client(rather=self.answering) as cluster:
                    brokers = await cluster.brokers()
                    self._foreign = [NodePicture(node_id=each.node_id, host=each.host, port=each.port) for each in brokers]
            except (RequestFailed, PeerError):
                pass
            await trio.sleep(_DISCOVERY_S)

    def _knows_best(self, node_id: int) -> bool:
        """Whether this node is the one to ask for the partitions: the quorum's leader, or whoever has heard of the newest epoch."""
        answered = {each: view.quorum for each, view in self._views.items() if view is not None}
        if not answered:
            return True
        return node_id == max(answered, key=lambda each: (answered[each].leader_epoch, answered[each].leader_id == each, -each))

    def _pause_s(self, took_s: float) -> float:
        lively = trio.current_time() < self._lively_until or (self.picture is not None and not self.picture.is_whole)
        return max(LIVELY_INTERVAL_S if lively else INTERVAL_S, _PAUSE_FACTOR * took_s)

    async def _follow(self, key: tuple[int, str, int]) -> None:
        """Asks one node again and again, until it is no longer one of the cluster's."""
        node_id, host, port = key
        while any((node.node_id, node.host, node.port) == key for node in self._nodes()):
            try:
                security = self._target.security()
                async with connect(host, port, client_id=CLIENT_ID, timeout_s=_NODE_TIMEOUT_S, security=security) as connection:
                    known = Known(connection)
                    while True:
                        began = trio.current_time()
                        with_partitions = self._knows_best(node_id)
                        view = await known.view(with_partitions=with_partitions)
                        self._views[node_id] = view
                        if with_partitions:
                            self.partitions = view.partitions
                        self._fresh.set()
                        await trio.sleep(self._pause_s(trio.current_time() - began))
            except (RequestFailed, PeerError):
                if self._views.get(node_id) is not None:
                    self._fresh.set()
                self._views[node_id] = None
            await trio.sleep(_RETRY_S)
        self._views.pop(node_id, None)
        self._followed.discard(key)


class Known:
    """What one node has said. Its quorum is asked for each time, the rest while the metadata moves."""

    def __init__(self, connection: BrokerConnection) -> None:
        self._connection = connection
        self._view: ClusterView | None = None
        self._has_partitions = False
        self._asked_at = self._moved_at = 0.0

    async def view(self, *, with_partitions: bool) -> ClusterView:
        """What it says now."""
        now, before = trio.current_time(), self._view
        is_settled = self._asked_at - self._moved_at > _SETTLED_S and now - self._asked_at < _LOOK_AGAIN_S
        if before is not None and is_settled and (self._has_partitions or not with_partitions):
            quorum = await quorum_over(self._connection)
            if quorum.high_watermark == before.quorum.high_watermark:
                self._view = attrs.evolve(before, quorum=quorum)
                return self._view
        view = self._view = await view_over(self._connection, with_partitions=with_partitions)
        if before is None or before.quorum.high_watermark != view.quorum.high_watermark:
            self._moved_at = now
        self._has_partitions, self._asked_at = with_partitions, now
        return view


def _disturbances(node: NodeLayout) -> tuple[tuple[int, ...], tuple[int, ...]]:
    """From whom `make partition` has cut a node off, and whom it reaches late."""
    try:
        faults = read_state(node.faults_path)
        cut = {int(each) for key in ("cut_to", "cut_from") for each in faults.get(key, ())}
        return tuple(sorted(cut)), tuple(sorted(map(int, faults.get("delay_to_ms", ()))))
    except (OSError, ValueError, TypeError, ClusterError):
        return (), ()
