"""One node's view of the cluster: the brokers, the quorum and the partitions, as it reports them over the Kafka protocol.

A view may be stale. `state` combines the views of all nodes into the snapshot that users see. Faults and the scaling commands
(`elastic.describe`) use views directly.

Invariants
- A node that does not respond in time, or whose port another cluster has taken, has the view None. This is not an error.
- The view with the highest quorum epoch is authoritative, because an isolated node may still report an older epoch.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from contextlib import AbstractAsyncContextManager, suppress
from typing import Any

import attrs
import trio

from raftkafka.base.errors import ErrorCode, PeerError
from raftkafka.base.ids import PartitionKey, TopicId, TopicPartition
from raftkafka.client.connection import BrokerConnection, RequestFailed, WrongCluster, connect
from raftkafka.cluster.layout import HOST, ClusterError, ClusterLayout, NodeLayout
from raftkafka.cluster.process_control.processes import pid_of
from raftkafka.cluster.security.securing import security_of
from raftkafka.cluster.security.visibility import may_hide_topics
from raftkafka.protocol.api_keys import ApiKey
from raftkafka.protocol.messages.describe_cluster import DescribeClusterRequest, DescribeClusterResponse
from raftkafka.protocol.messages.describe_failures import DescribeFailuresRequest, DescribeFailuresResponse, NotableLog
from raftkafka.protocol.messages.describe_quorum import (
    DescribeQuorumRequest,
    DescribeQuorumResponse,
    RequestPartitionData,
    RequestTopicData,
)
from raftkafka.protocol.messages.describe_topic_partitions import (
    Cursor,
    DescribeTopicPartitionsRequest,
    DescribeTopicPartitionsResponse,
    TopicRequest,
)
from raftkafka.protocol.messages.list_groups import ListGroupsRequest
from raftkafka.protocol.messages.metadata import MetadataRequest, MetadataResponse

METADATA_TOPIC = "__cluster_metadata"
_READY_POLL_S = 0.02
_MAX_READY_POLL_S = 0.25
_RESPONSE_TIMEOUT_S = 3.0

_NOT_IN_JSON = {"json": False}
"""The attrs metadata of a field that `cluster status --json` leaves out."""

_Eligible = tuple[tuple[int, ...], tuple[int, ...]]


@attrs.frozen(kw_only=True)
class QuorumView:
    """The metadata quorum as one node sees it. Only the leader knows the `end_offsets` of the other voters."""

    leader_id: int
    leader_epoch: int
    high_watermark: int
    end_offsets: Mapping[int, int]
    voters: Mapping[int, bytes] = attrs.field(factory=dict, eq=False, metadata=_NOT_IN_JSON)
    """The directory id of each voter, by node id."""
    is_hidden: bool = attrs.field(default=False, metadata=_NOT_IN_JSON)
    """Whether the node has a session with a controller, but does not describe the quorum to this client."""


NO_QUORUM = QuorumView(leader_id=-1, leader_epoch=-1, high_watermark=-1, end_offsets={})


@attrs.frozen(kw_only=True)
class PartitionView:
    """The metadata of one partition."""

    topic: str
    partition: int
    leader_id: int
    replicas: tuple[int, ...]
    isr: tuple[int, ...]
    leader_epoch: int = -1
    elr: tuple[int, ...] = ()
    """The eligible leader replicas (KIP-966). They are fetched only for partitions without a leader."""
    last_known_elr: tuple[int, ...] = ()
    offline: tuple[int, ...] = attrs.field(default=(), metadata=_NOT_IN_JSON)
    """The replicas whose broker is down or whose log is offline."""
    topic_id: bytes = attrs.field(default=bytes(16), eq=False, metadata=_NOT_IN_JSON)
    adding: tuple[int, ...] = attrs.field(default=(), metadata=_NOT_IN_JSON)
    """The replicas that an ongoing reassignment adds. Only `elastic.describe` fills in this field, `removing` and `size`."""
    removing: tuple[int, ...] = attrs.field(default=(), metadata=_NOT_IN_JSON)
    size: int = attrs.field(default=0, metadata=_NOT_IN_JSON)
    """The size of the largest replica in bytes."""

    @property
    def id(self) -> TopicPartition:
        return TopicPartition(self.topic, self.partition)

    @property
    def key(self) -> PartitionKey:
        return PartitionKey(TopicId(self.topic_id), self.partition)

    @property
    def target(self) -> tuple[int, ...]:
        """The replicas after the ongoing reassignment, if any, has completed."""
        return tuple(replica for replica in self.replicas if replica not in self.removing)

    @property
    def healthy(self) -> bool:
        """Whether the partition has a leader and all its replicas are in sync."""
        return self.leader_id >= 0 and len(self.isr) == len(self.replicas)

    @property
    def awaited(self) -> tuple[int, ...]:
        """The replicas of which one must return before this partition can have a leader again. See also `awaits_log_comparison`."""
        return self.isr or self.elr or self.last_known_elr or self.replicas

    @property
    def awaits_log_comparison(self) -> bool:
        """Whether all the `awaited` replicas must return, because the controller elects the one with the best log."""
        return len(self.last_known_elr) > 1 and not self.isr and not self.elr


@attrs.frozen(kw_only=True)
class ClusterView:
    """A snapshot of the cluster: which brokers are fenced, the quorum and, if they were requested, the partitions."""

    fenced: Mapping[int, bool]
    quorum: QuorumView
    partitions: tuple[PartitionView, ...] = ()
    failure_count: int = 0
    """The number of unexpected errors that the responding node has contained since it started."""
    last_failure: str = ""
    logs: tuple[NotableLog, ...] = attrs.field(default=(), eq=False, metadata=_NOT_IN_JSON)
    """The responding node's logs that are damaged or have no leader."""
    may_hide_topics: bool = attrs.field(default=False, metadata=_NOT_IN_JSON)
    """Whether ACLs may hide topics from this client, so that `partitions` is incomplete."""
    racks: Mapping[int, str | None] = attrs.field(factory=dict, eq=False, metadata=_NOT_IN_JSON)
    cordoned: tuple[int, ...] = attrs.field(default=(), metadata=_NOT_IN_JSON)
    """The brokers whose log directories all reject new replicas. Only `elastic.describe` fills in this field, together with the sizes."""

    @property
    def live(self) -> tuple[int, ...]:
        """The ids of the unfenced brokers."""
        return tuple(sorted(node_id for node_id, is_fenced in self.fenced.items() if not is_fenced))

    def on(self, node_id: int) -> tuple[PartitionView, ...]:
        """Returns the partitions that have a replica on a broker, or are being reassigned to it."""
        return tuple(partition for partition in self.partitions if node_id in partition.replicas)

    def offline_logs(self) -> dict[int, list[PartitionView]]:
        """Returns the partitions whose log is offline on a live broker, by the id of that broker."""
        found: dict[int, list[PartitionView]] = {}
        for partition in self.partitions:
            for node_id in partition.offline:
                if self.fenced.get(node_id) is False:
                    found.setdefault(node_id, []).append(partition)
        return dict(sorted(found.items()))

    def as_json(self) -> dict[str, Any]:
        """Returns the `view` field of `cluster status --json`."""
        return attrs.asdict(self, filter=lambda field, _: is_in_json(field))

    def all_unfenced(self, node_ids: Sequence[int]) -> bool:
        """Whether each of these nodes is registered and unfenced."""
        return all(self.fenced.get(node_id) is False for node_id in node_ids)


def is_in_json(field: attrs.Attribute[Any]) -> bool:
    """Whether `cluster status --json` includes this field."""
    return bool(field.metadata.get("json", True))


def connect_to(
    node: NodeLayout, *, client_id: str = "raftkafka-cluster", timeout_s: float = _RESPONSE_TIMEOUT_S
) -> AbstractAsyncContextManager[BrokerConnection]:
    """Opens a connection to a node, with the credentials and the id of its cluster."""
    return connect(HOST, node.port, client_id=client_id, timeout_s=timeout_s, security=security_of(node.directory.parent))


async def view_of(
    node: NodeLayout, *, with_partitions: bool, with_logs: bool = False, timeout_s: float = _RESPONSE_TIMEOUT_S
) -> ClusterView | None:
    """Returns one node's view of the cluster, or None if it does not respond."""
    with suppress(RequestFailed, PeerError), trio.move_on_after(timeout_s):
        async with connect_to(node, timeout_s=timeout_s) as connection:
            view = await view_over(connection, with_partitions=with_partitions)
            return await with_failures(view, connection) if with_logs else view
    return None


async def view_over(connection: BrokerConnection, *, with_partitions: bool) -> ClusterView:
    """Returns the view of the connected node. The quorum is read first, so the rest is at least as new as its high watermark."""
    quorum = await quorum_over(connection)
    fenced = await _fenced(connection)
    if not with_partitions:
        return ClusterView(fenced=fenced, quorum=quorum)
    partitions = await _partitions(connection)
    is_partial = ApiKey.DESCRIBE_ACLS in connection.broker_versions and await may_hide_topics(connection.request)
    return ClusterView(fenced=fenced, quorum=quorum, partitions=partitions, may_hide_topics=is_partial)


async def all_views(nodes: Sequence[NodeLayout], *, with_logs: bool = False) -> dict[int, ClusterView | None]:
    """Queries all nodes concurrently, and returns their views by node id."""
    views: dict[int, ClusterView | None] = {}

    async def ask(node: NodeLayout) -> None:
        views[node.node_id] = await view_of(node, with_partitions=True, with_logs=with_logs)

    async with trio.open_nursery() as nursery:
        for node in nodes:
            nursery.start_soon(ask, node)
    return dict(sorted(views.items()))


def best_view(views: Mapping[int, ClusterView | None]) -> ClusterView | None:
    """Returns the view with the highest epoch. It prefers the leader's view, because only that has the followers' offsets."""
    responding = [(node_id, view) for node_id, view in views.items() if view is not None]
    if not responding:
        return None
    return max(responding, key=lambda each: (each[1].quorum.leader_epoch, each[1].quorum.leader_id == each[0]))[1]


async def wait_until_ready(nodes: Sequence[NodeLayout], *, timeout_s: float, waited_s: float = 0.0) -> bool:
    """Waits until each of `nodes` sees all of them unfenced. Returns false on timeout.

    The longer the caller has `waited_s` already, the less often this polls. On a busy machine, the requests would delay the nodes.
    """
    pause_s = min(_READY_POLL_S + waited_s / 10, _MAX_READY_POLL_S)
    wanted = [node.node_id for node in nodes]

    async def wait_for(node: NodeLayout) -> None:
        while True:
            with suppress(RequestFailed, PeerError):
                async with connect_to(node) as connection:
                    fenced = await _fenced(connection)
                if all(fenced.get(node_id) is False for node_id in wanted):
                    return
            await trio.sleep(pause_s)

    with trio.move_on_after(timeout_s) as scope:
        async with trio.open_nursery() as nursery:
            for node in nodes:
                nursery.start_soon(wait_for, node)
    return not scope.cancelled_caught


async def require_own_addresses(layout: ClusterLayout) -> None:
    """Raises `ClusterError` if a broker of another cluster listens on a node's port. Call it before a tool gets the bootstrap servers."""
    security = security_of(layout.directory)
    for node in layout.nodes:
        if pid_of(node) is None:
            try:
                async with connect(HOST, node.port, client_id="raftkafka-cluster", timeout_s=_RESPONSE_TIMEOUT_S, security=security):
                    pass
            except WrongCluster as error:
                raise ClusterError(f"node {node.node_id} of cluster {layout.name} is not running, and {error}.") from None
            except (RequestFailed, PeerError):
                pass


async def _fenced(connection: BrokerConnection) -> dict[int, bool]:
    response: DescribeClusterResponse = await connection.request(DescribeClusterRequest(include_fenced_brokers=True))
    return {broker.broker_id: broker.is_fenced for broker in response.brokers}


async def quorum_over(connection: BrokerConnection) -> QuorumView:
    """Returns only the quorum part of the connected node's view."""
    if ApiKey.DESCRIBE_QUORUM in connection.broker_versions:
        response: DescribeQuorumResponse = await connection.request(quorum_request())
        if response.error_code != ErrorCode.CLUSTER_AUTHORIZATION_FAILED:
            return parse_quorum(response)
    return attrs.evolve(NO_QUORUM, is_hidden=await has_session(connection))


async def has_session(connection: BrokerConnection) -> bool:
    """Returns whether a broker has a session with the controller. The request needs no permission, and its response is empty."""
    response = await connection.request(ListGroupsRequest(states_filter=["Dead"]))
    return bool(response.error_code != ErrorCode.COORDINATOR_NOT_AVAILABLE)


def quorum_request() -> DescribeQuorumRequest:
    """Returns the request that describes the metadata quorum."""
    return DescribeQuorumRequest(topics=[RequestTopicData(topic_name=METADATA_TOPIC, partitions=[RequestPartitionData(partition_index=0)])])


def parse_quorum(response: DescribeQuorumResponse) -> QuorumView:
    """Converts the response to `quorum_request`. An empty response gives a quorum without a leader."""
    for described in response.topics:
        for partition in described.partitions:
            return QuorumView(
                leader_id=partition.leader_id,
                leader_epoch=partition.leader_epoch,
                high_watermark=partition.high_watermark,
                end_offsets={each.replica_id: each.log_end_offset for each in partition.current_voters},
                voters={each.replica_id: each.replica_directory_id for each in partition.current_voters},
            )
    return NO_QUORUM


async def with_failures(view: ClusterView, connection: BrokerConnection) -> ClusterView:
    """Adds the node's failures and notable logs. An older node does not support DescribeFailures and closes the connection."""
    try:
        response: DescribeFailuresResponse = await connection.request(DescribeFailuresRequest())
    except (RequestFailed, PeerError):
        return view
    last = response.places[0].last_error if response.places else ""
    return attrs.evolve(view, failure_count=response.count, last_failure=last, logs=tuple(response.logs))


def parse_partitions(response: MetadataResponse) -> tuple[PartitionView, ...]:
    """Returns the partitions of a Metadata response, sorted by topic and partition."""
    return tuple(
        PartitionView(
            topic=topic.name or "",
            topic_id=topic.topic_id,
            partition=partition.partition_index,
            leader_id=partition.leader_id,
            replicas=tuple(partition.replica_nodes),
            isr=tuple(partition.isr_nodes),
            leader_epoch=partition.leader_epoch,
            offline=tuple(partition.offline_replicas),
        )
        for topic in sorted(response.topics, key=lambda each: each.name or "")
        for partition in sorted(topic.partitions, key=lambda each: each.partition_index)
    )


async def _partitions(connection: BrokerConnection) -> tuple[PartitionView, ...]:
    partitions = parse_partitions(await connection.request(MetadataRequest(topics=None)))
    offline = sorted({each.topic for each in partitions if each.leader_id < 0})
    if not offline:
        return partitions
    eligible = await _eligible(connection, offline)
    empty: _Eligible = ((), ())
    with_eligible = []
    for each in partitions:
        elr, last_known_elr = eligible.get((each.topic, each.partition), empty)
        with_eligible.append(attrs.evolve(each, elr=elr, last_known_elr=last_known_elr))
    return tuple(with_eligible)


async def _eligible(connection: BrokerConnection, topics: Sequence[str]) -> dict[tuple[str, int], _Eligible]:
    """Returns the ELR and the last known ELR of every partition of these topics."""
    found: dict[tuple[str, int], _Eligible] = {}
    cursor: Cursor | None = None
    while True:
        request = DescribeTopicPartitionsRequest(topics=[TopicRequest(name=name) for name in topics], cursor=cursor)
        response: DescribeTopicPartitionsResponse = await connection.request(request)
        for topic in response.topics:
            for partition in topic.partitions:
                eligible = (tuple(partition.eligible_leader_replicas or ()), tuple(partition.last_known_elr or ()))
                found[topic.name or "", partition.partition_index] = eligible
        cursor = response.next_cursor
        if cursor is None:
            return found
