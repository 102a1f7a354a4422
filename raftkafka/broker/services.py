"""The components that request handlers use, bundled so that no handler depends on the node itself."""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping, Sequence

import attrs

from raftkafka.base.errors import ApiError, ErrorCode
from raftkafka.base.failures import Failures
from raftkafka.base.ids import NodeId, PartitionKey, TopicId
from raftkafka.base.log_levels import LogLevels
from raftkafka.broker.config.broker_config import BrokerConfig
from raftkafka.broker.coordinators.marker_stamps import MarkerPositions
from raftkafka.broker.coordinators.producer_ids import ProducerIds
from raftkafka.broker.coordinators.share_groups import ShareGroups
from raftkafka.broker.membership.log_reports import LogReporter
from raftkafka.broker.membership.suspects import Suspects
from raftkafka.broker.metrics.replica_counts import ReplicaCounts
from raftkafka.broker.metrics.request_counts import PartitionResult, RequestCounts
from raftkafka.broker.network.connection import Connection
from raftkafka.broker.network.inter_broker_client import PeerLinks
from raftkafka.broker.quorum.controller_channel import ControllerChannel
from raftkafka.broker.quorum.metadata_state import MetadataState
from raftkafka.broker.quota.client_quotas import ClientQuotas
from raftkafka.broker.quota.connection_limits import ConnectionLimits
from raftkafka.broker.quota.muted_connections import MutedConnections
from raftkafka.broker.requests.topic_metadata_cache import TopicMetadataCache
from raftkafka.group.coordinator import GroupCoordinator
from raftkafka.metadata.brokers import BrokerRegistration, Endpoint
from raftkafka.metadata.image import MetadataImage
from raftkafka.metadata.topics import PartitionRegistration
from raftkafka.raft.driver import RaftDriver
from raftkafka.replication.replica_manager import ReplicaManager
from raftkafka.security.authorizer import Authorizer
from raftkafka.storage.log_manager import LogManager
from raftkafka.transaction.coordinator import TransactionCoordinator


@attrs.define(eq=False, kw_only=True)
class Services:
    """The components and shared state of one broker."""

    node_id: NodeId
    config: BrokerConfig
    cluster_id: str
    metadata: MetadataState
    raft: RaftDriver
    logs: LogManager
    replicas: ReplicaManager
    replica_counts: ReplicaCounts
    log_reporter: LogReporter
    groups: GroupCoordinator
    transactions: TransactionCoordinator
    channel: ControllerChannel
    producer_ids: ProducerIds
    suspects: Suspects
    topic_metadata_cache: TopicMetadataCache = attrs.field(factory=TopicMetadataCache)
    quotas: ClientQuotas
    connections: ConnectionLimits
    muted: MutedConnections
    """The connections that the broker does not read from until their throttle time has passed."""
    clock: Callable[[], int]
    """Returns the node's current time in ms, for responses that are sent later than their request arrived."""
    request_timer: Callable[[], int] | None = None
    """A monotonic clock in nanoseconds that measures how long requests take. It is None in the simulator."""
    requests: RequestCounts = attrs.field(factory=RequestCounts)
    log_levels: LogLevels = attrs.field(factory=LogLevels)
    close_connection: Callable[[Connection, str], None]
    reset_connection: Callable[[Connection, str], None]
    """Disconnects a client that should retry elsewhere. A client may take an orderly close for a failed authentication, and give up."""
    failures: Failures
    authorizer: Authorizer | None = None
    """The authorizer, or None if every request is allowed."""
    has_current_acls: Callable[[int], bool]
    """Returns whether, at the given time in ms, this broker is sure to have applied every ACL removal that the controller has confirmed."""
    check_tls: Callable[[Mapping[str, str], Collection[str]], None] | None = None
    """Validates new dynamic configs of this broker, given with the names of the changed keys. Raises `TlsError` if a listener could not use
    TLS with them. It is None if the runtime cannot read files.
    """
    peer_links: PeerLinks = attrs.field(factory=PeerLinks)
    marker_positions: MarkerPositions = attrs.field(factory=MarkerPositions)
    share: ShareGroups = attrs.field(init=False)
    """`build_components` sets this field right after construction, because share groups use these services themselves."""

    @property
    def image(self) -> MetadataImage:
        """The current metadata image."""
        return self.metadata.image

    def partition_key(self, name: str, index: int) -> PartitionKey:
        """Returns the key of a partition that a request names. Raises UNKNOWN_TOPIC_OR_PARTITION if it does not exist."""
        topic = self.image.topics.by_name.get(name)
        if topic is None or index not in topic.partitions:
            raise ApiError(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, f"there is no partition {name}-{index}")
        return PartitionKey(topic.topic_id, index)

    def count_partition_errors(self, api_key: int, results: Sequence[PartitionResult]) -> None:
        """Counts the partition errors of a Produce or Fetch response in the metrics."""
        self.requests.refused(api_key, results)
        by_name, by_id = self.image.topics.by_name, self.image.topics.by_id
        for result in results:
            topic = by_name.get(result.topic) if result.topic is not None else by_id.get(TopicId(result.topic_id or b""))
            self.replica_counts.refused(api_key, topic.name if topic is not None else None, result.error_code)

    def failed(self, connection: Connection, error: Exception, **request: object) -> None:
        """Reports an unexpected exception in a request that cannot get an error response, and closes its connection."""
        self.failures.contain(error, **request, peer=connection.peer)
        self.close_connection(connection, "a request failed with an internal error, and no error response could be sent")

    def disconnect_if_isolated(self, connection: Connection) -> bool:
        """Disconnects a client if this broker is isolated from the controller and the request needs the controller. Returns whether it did.

        No error code tells a client to use another broker, so a client with only this connection would retry here until the network
        partition ends. A client that is waiting for other responses on this connection stays connected. So does every client while the
        metadata quorum seems to be down, because no other broker could serve it better.
        """
        if not self.channel.is_isolated or len(connection.slots) > 1 or self.replicas.quorum_seems_down:
            return False
        self.reset_connection(connection, "this broker is isolated from the controller; the client should use another broker")
        return True

    def apply_request_quota(self, connection: Connection, client_id: str | None, now_ms: int) -> int:
        """Mutes a client's connection if its earlier requests exceeded `request_percentage`. Returns the throttle time in ms."""
        throttle_ms = self.quotas.request_wait_ms(connection.principal, client_id, now_ms)
        if throttle_ms:
            self.muted.mute(connection, now_ms + throttle_ms)
        return throttle_ms

    def alive_brokers(self) -> list[BrokerRegistration]:
        """Returns the registered brokers that are not fenced, sorted by id."""
        return [broker for _, broker in sorted(self.image.brokers.items()) if not broker.fenced]

    def offline_replicas(self, partition: PartitionRegistration, reachable: Collection[int]) -> list[int]:
        """Returns the replicas whose broker is not in `reachable` or whose log directory has failed (KIP-112)."""
        brokers = self.image.brokers
        return [
            replica
            for replica in partition.replicas
            if replica not in reachable or (partition.directories and not brokers[replica].has_online(partition.directory(replica)))
        ]

    def endpoint(self, node_id: NodeId, listener: str) -> Endpoint | None:
        """Returns a broker's endpoint for a listener, or None if the broker is unknown, is fenced or has no such listener."""
        broker = self.image.brokers.get(node_id)
        if broker is None or broker.fenced:
            return None
        return broker.endpoint(listener)
