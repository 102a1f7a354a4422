"""Builds the components of a node from its config, and connects them to each other."""

from __future__ import annotations

import random
from collections.abc import Callable, Collection, Sequence

import attrs

from raftkafka.base.disk import Disk
from raftkafka.base.errors import ApiError, ErrorCode
from raftkafka.base.failures import Failures
from raftkafka.base.ids import DirectoryId, NodeId, TopicId, TopicPartition, random_id
from raftkafka.base.randomness import child_rng
from raftkafka.base.rules import Rules
from raftkafka.base.scheduler import CooperativeScheduler
from raftkafka.broker.bootstrap.initial_users import read_initial_users
from raftkafka.broker.config.broker_config import BrokerConfig
from raftkafka.broker.config.like_kafka import RULES_THAT_KAFKA_LACKS
from raftkafka.broker.coordinators.coordinator_log import ReplicaCoordinatorLog
from raftkafka.broker.coordinators.producer_ids import ProducerIds
from raftkafka.broker.coordinators.share_groups import ShareGroups
from raftkafka.broker.effects import CloseConnection, NodeEffect
from raftkafka.broker.membership.adaptive_timeout import AdaptiveTimeout
from raftkafka.broker.membership.directory_reports import DirectoryReports, own_registration, unreported_failures
from raftkafka.broker.membership.lifecycle import BrokerLifecycle, LifecycleSettings
from raftkafka.broker.membership.log_reports import LogReporter
from raftkafka.broker.membership.session import ControllerSession
from raftkafka.broker.membership.stalls import Stalls
from raftkafka.broker.membership.suspects import Suspects
from raftkafka.broker.metrics.commit_times import CommitTimes
from raftkafka.broker.metrics.node_counts import NodeCounts
from raftkafka.broker.metrics.replica_counts import ReplicaCounts
from raftkafka.broker.metrics.request_counts import RequestCounts
from raftkafka.broker.network.authentication import Authenticator
from raftkafka.broker.network.connection import Connection
from raftkafka.broker.network.inter_broker_client import InterBrokerClient
from raftkafka.broker.network.scram_users import ScramUsers
from raftkafka.broker.quorum.control_frames import ControlRequest, Hello
from raftkafka.broker.quorum.control_links import ControlLinks
from raftkafka.broker.quorum.controller_channel import ControllerChannel
from raftkafka.broker.quorum.controller_host import ControllerHost
from raftkafka.broker.quorum.metadata_state import MetadataState
from raftkafka.broker.quorum.voter_auto_join import VoterAutoJoin
from raftkafka.broker.quota.client_quotas import ClientQuotas
from raftkafka.broker.quota.connection_limits import ConnectionLimits
from raftkafka.broker.quota.mutation_quota import MutationQuota
from raftkafka.broker.quota.muted_connections import MutedConnections
from raftkafka.broker.requests.router import Router
from raftkafka.broker.services import Services
from raftkafka.config.broker import ELECTION_TIMEOUT_MS, KAFKA_FETCH_TIMEOUT_MS, BrokerSettings
from raftkafka.config.group import GroupConfig
from raftkafka.controller.controller import QuorumController
from raftkafka.group.coordinator import GroupCoordinator
from raftkafka.metadata.config_resolver import ConfigResolver
from raftkafka.metadata.configs import ConfigsImage
from raftkafka.metadata.image import MetadataImage
from raftkafka.metadata.topics import TopicsImage
from raftkafka.raft.config import HEARTBEAT_INTERVAL_MS, RaftConfig
from raftkafka.raft.driver import RaftDriver
from raftkafka.raft.lease import followed_epoch
from raftkafka.raft.node import NotLeader
from raftkafka.raft.voters import Voter
from raftkafka.replication.replica_manager import ReplicaManager
from raftkafka.security.authorizer import Authorizer, authorizer_of, may_act_for_cluster
from raftkafka.security.listener_keys import keys_of_listener
from raftkafka.security.sasl import sasl_settings
from raftkafka.storage.directories.meta_properties import METADATA_DIRECTORY, MetaProperties
from raftkafka.storage.log_manager import LogManager
from raftkafka.transaction.coordinator import TransactionCoordinator

TRANSACTION_VERSION = "transaction.version"
"""The feature whose level selects the transaction protocol version (KIP-890)."""
CORRELATION_ID_BYTES = 6
"""A process derives its first correlation id from this many bytes of its random incarnation id. The ids then fit into 63 bits for longer
than the process will run.
"""


@attrs.define(eq=False, kw_only=True)
class Components:
    """The components of one node. The controller and its helpers are None on a node without the controller role. `lifecycle` and
    `directories` are None on a node without the broker role.
    """

    services: Services
    raft: RaftDriver
    logs: LogManager
    replicas: ReplicaManager
    replica_counts: ReplicaCounts
    counts: NodeCounts
    groups: GroupCoordinator
    group_log: ReplicaCoordinatorLog
    transactions: TransactionCoordinator
    transaction_log: ReplicaCoordinatorLog
    peers: InterBrokerClient
    channel: ControllerChannel
    links: ControlLinks
    router: Router
    controller: QuorumController | None
    controller_host: ControllerHost | None
    lifecycle: BrokerLifecycle | None
    directories: DirectoryReports | None
    log_reporter: LogReporter
    voter_auto_join: VoterAutoJoin | None
    authenticator: Authenticator | None
    scheduler: CooperativeScheduler
    stalls: Stalls
    timeout: AdaptiveTimeout
    emit: Callable[[NodeEffect], None]


class MetadataLog:
    """The log to which the controller writes metadata records, implemented on this node's Raft driver."""

    def __init__(self, raft: RaftDriver, times: CommitTimes) -> None:
        self._raft = raft
        self._times = times

    def append(self, records: Sequence[bytes], now_ms: int) -> int:
        """Proposes the records to the quorum and returns the last offset. Raises NOT_CONTROLLER if this node no longer leads the quorum."""
        try:
            last_offset = self._raft.propose(records, now_ms)
        except NotLeader as error:
            raise ApiError(ErrorCode.NOT_CONTROLLER, f"node {error.leader_id} leads the metadata quorum") from None
        self._times.written(last_offset, now_ms)
        return last_offset


class ImageTopicLookup:
    """Looks up topics in the current metadata image for the coordinators."""

    def __init__(self, image: Callable[[], MetadataImage]) -> None:
        self._image = image
        self._names: tuple[TopicsImage | None, frozenset[str]] = (None, frozenset())

    def name_of(self, topic_id: TopicId) -> str | None:
        topic = self._image().topics.by_id.get(topic_id)
        return topic.name if topic is not None else None

    def id_of(self, name: str) -> TopicId | None:
        topic = self._image().topics.by_name.get(name)
        return topic.topic_id if topic is not None else None

    def partition_count(self, name: str) -> int:
        topic = self._image().topics.by_name.get(name)
        return len(topic.partitions) if topic is not None else 0

    def names(self) -> Collection[str]:
        topics = self._image().topics
        known, names = self._names
        if topics is not known:
            self._names = topics, names if names == topics.by_name.keys() else frozenset(topics.by_name)
        return self._names[1]

    def version(self) -> object:
        return self._image().topics

    def leader_of(self, partition: TopicPartition) -> NodeId | None:
        topic = self._image().topics.by_name.get(partition.topic)
        registration = topic.partitions.get(partition.partition) if topic is not None else None
        return registration.leader if registration is not None else None


@attrs.frozen(kw_only=True)
class Ports:
    """The callbacks through which the components reach the node that holds them."""

    emit: Callable[[NodeEffect], None]
    schedule_flush: Callable[[Connection], None]
    send_control: Callable[[NodeId, int, ControlRequest], bool]
    peer_restarted: Callable[[NodeId, bytes], None]
    peer_unreachable: Callable[[NodeId], None]
    peer_connected: Callable[[NodeId], None]
    muted: MutedConnections
    clock: Callable[[], int]


@attrs.frozen
class NodeSession:
    """Tells the components whether another node may have taken over. A node without the broker role has no session, and never loses it."""

    session: ControllerSession | None

    def is_lost(self, now_ms: int) -> bool:
        return self.session is not None and self.session.is_lost(now_ms)

    def is_expired(self, now_ms: int) -> bool:
        return self.session is not None and self.session.is_expired(now_ms)


@attrs.frozen(kw_only=True)
class _Base:
    """The inputs of a node, and the parts that need no component."""

    config: BrokerConfig
    disk: Disk
    rng: random.Random
    meta: MetaProperties
    ports: Ports
    incarnation_id: bytes
    failures: Failures
    resolver: ConfigResolver
    metadata: MetadataState
    timeout: AdaptiveTimeout
    stalls: Stalls = attrs.field(factory=Stalls)
    scheduler: CooperativeScheduler = attrs.field(factory=CooperativeScheduler)

    def group_config(self, group_id: str) -> GroupConfig:
        return self.resolver.group(self.metadata.image.configs, group_id)


@attrs.frozen(kw_only=True)
class _Storage:
    """The logs, the replicas in them, and what the node reports about both."""

    logs: LogManager
    replicas: ReplicaManager
    replica_counts: ReplicaCounts
    log_reporter: LogReporter


@attrs.frozen(kw_only=True)
class _Coordinators:
    """The group and transaction coordinators, with their logs."""

    groups: GroupCoordinator
    group_log: ReplicaCoordinatorLog
    transactions: TransactionCoordinator
    transaction_log: ReplicaCoordinatorLog
    producer_ids: ProducerIds


def build_components(
    *,
    config: BrokerConfig,
    disk: Disk,
    rng: random.Random,
    meta: MetaProperties,
    ports: Ports,
    request_timer: Callable[[], int] | None = None,
    clock_ms: Callable[[], int] | None = None,
) -> Components:
    """Builds the components. They open no logs and send nothing until the node starts.

    Each step uses only what the earlier steps have built. Several steps draw from `rng`, so their order decides the run of a seed.
    """
    base = _base(config, disk, rng, meta, ports)
    counts = NodeCounts(clock=ports.clock)
    raft = _raft(base)
    channel = _channel(base)
    session = NodeSession(_session(base, raft) if config.is_broker else None)
    storage = _storage(base, raft, session)
    lifecycle = _lifecycle(base, raft, channel, session.session, storage) if session.session is not None else None
    coordinators = _coordinators(base, channel, session, storage, lifecycle)
    services = _services(base, raft, channel, session, storage, lifecycle, coordinators, RequestCounts(clock_ms), request_timer)
    peers = _peers(base, services)
    _add_share_groups(base, session, services, peers)
    controller = _controller(base, MetadataLog(raft, counts.commits)) if config.is_controller else None
    return Components(
        services=services,
        raft=raft,
        logs=storage.logs,
        replicas=storage.replicas,
        replica_counts=storage.replica_counts,
        counts=counts,
        groups=coordinators.groups,
        group_log=coordinators.group_log,
        transactions=coordinators.transactions,
        transaction_log=coordinators.transaction_log,
        peers=peers,
        channel=channel,
        links=_links(base, raft, services.authorizer),
        router=Router(services, ports.schedule_flush, base.scheduler),
        controller=controller,
        controller_host=_controller_host(base, controller, raft, services.authorizer) if controller is not None else None,
        lifecycle=lifecycle,
        directories=_directories(base, channel, storage.logs, lifecycle) if lifecycle is not None else None,
        log_reporter=storage.log_reporter,
        voter_auto_join=_voter_auto_join(base, raft, channel) if config.is_controller else None,
        authenticator=_authenticator(config, services, rng, ports),
        scheduler=base.scheduler,
        stalls=base.stalls,
        timeout=base.timeout,
        emit=ports.emit,
    )


def _base(config: BrokerConfig, disk: Disk, rng: random.Random, meta: MetaProperties, ports: Ports) -> _Base:
    return _Base(
        config=config,
        disk=disk,
        rng=rng,
        meta=meta,
        ports=ports,
        incarnation_id=random_id(rng),
        failures=Failures(ports.emit),
        resolver=ConfigResolver(node_id=config.node_id, static=config.static),
        metadata=MetadataState(image=MetadataImage(cluster_id=meta.cluster_id)),
        timeout=AdaptiveTimeout(config.broker_session_timeout_ms, adapts=not config.like_kafka),
    )


def _raft(base: _Base) -> RaftDriver:
    config = base.config
    listener = config.controller_listener_name
    return RaftDriver(
        node_id=config.node_id,
        directory_id=base.meta.directory_id,
        voters={node_id: Voter(endpoints=((listener, host, port),)) for node_id, (host, port) in _voter_addresses(config).items()},
        disk=base.disk,
        directory=f"{config.metadata_log_dir}/{METADATA_DIRECTORY}",
        config=raft_config(config, is_controller=config.is_controller),
        rng=child_rng(base.rng),
    )


def raft_config(config: BrokerSettings, *, is_controller: bool = True) -> RaftConfig:
    """Translates the `controller.quorum.*` timeouts for Raft, which knows nothing about Kafka's configs."""
    election_ms = config.controller_quorum_election_timeout_ms
    fetch_ms = config.controller_quorum_fetch_timeout_ms
    sets_election = "controller.quorum.election.timeout.ms" in config.static
    sets_fetch = "controller.quorum.fetch.timeout.ms" in config.static
    if config.like_kafka or (is_controller and sets_fetch and not sets_election):
        # In KRaft, a follower waits for the fetch timeout, and a leader resigns after 1.5 times that time.
        min_ms = fetch_ms
        max_ms = fetch_ms + election_ms // 2
        silence_ms = fetch_ms * 3 // 2
    else:
        # KRaft's election timeout does not limit a follower's wait, so a file may have any value. Ours must span several heartbeats.
        longest_ms = fetch_ms if sets_fetch else KAFKA_FETCH_TIMEOUT_MS
        if not is_controller:  # A broker must find a new controller within a session timeout that another node sets.
            longest_ms = ELECTION_TIMEOUT_MS
        min_ms = max(3 * HEARTBEAT_INTERVAL_MS, min(election_ms, longest_ms))
        max_ms = 2 * min_ms
        silence_ms = fetch_ms if sets_fetch else max_ms
    return RaftConfig(
        election_timeout_min_ms=min_ms,
        election_timeout_max_ms=max_ms,
        check_quorum_timeout_ms=silence_ms,
        decisions=config.decisions,
        disabled_rules=config.disabled_rules,
    )


def _voter_addresses(config: BrokerConfig) -> dict[NodeId, tuple[str, int]]:
    return {node_id: (address.host, address.port) for node_id, address in sorted(config.quorum_voters.items())}


def _channel(base: _Base) -> ControllerChannel:
    return ControllerChannel(
        send=base.ports.send_control,
        first_correlation_id=int.from_bytes(base.incarnation_id[:CORRELATION_ID_BYTES]),
        clock=base.ports.clock,
        on_round_trip=base.timeout.observe,
    )


def _session(base: _Base, raft: RaftDriver) -> ControllerSession:
    config = base.config
    return ControllerSession(
        timeout_ms=config.broker_session_timeout_ms,
        applied_offset=lambda: base.metadata.applied_offset,
        is_irreplaceable=lambda: len(raft.state.voters) == 1 and config.node_id in raft.state.voters,
        disabled_rules=_skipped_rules(config),
    )


def _skipped_rules(config: BrokerConfig) -> Rules:
    """Returns the safety rules that the session and the replicas skip."""
    return config.disabled_rules | RULES_THAT_KAFKA_LACKS if config.like_kafka else config.disabled_rules


def _storage(base: _Base, raft: RaftDriver, session: NodeSession) -> _Storage:
    config = base.config
    logs = LogManager(
        disk=base.disk,
        log_dirs=config.log_dirs,
        settings=config,
        default_config=base.resolver.topic(ConfigsImage(), ""),
        rng=child_rng(base.rng),
        failures=base.failures,
    )
    logs.placement.cordon(config.cordoned_log_dirs)
    replicas = ReplicaManager(
        node_id=config.node_id,
        logs=logs,
        settings=attrs.evolve(config, disabled_rules=_skipped_rules(config)),
        topic_config=lambda image, topic: base.resolver.topic(image.configs, topic),
        rng=child_rng(base.rng),
        scheduler=base.scheduler,
        failures=base.failures,
        voters=lambda: raft.state.voters,
        session_expired=session.is_expired,
        grace_ms=lambda since_ms, now_ms: base.stalls.total_ms(since_ms) + base.timeout.extra_ms(now_ms),
    )
    # The logs and the replicas call each other, so one direction can be connected only after both exist.
    logs.high_watermark_of = replicas.hosted_high_watermark
    logs.retention.on_log_start_moved = replicas.log_start_moved
    return _Storage(
        logs=logs,
        replicas=replicas,
        replica_counts=ReplicaCounts(config.node_id, replicas),
        log_reporter=LogReporter(config.node_id, logs, replicas),
    )


def _lifecycle(base: _Base, raft: RaftDriver, channel: ControllerChannel, session: ControllerSession, storage: _Storage) -> BrokerLifecycle:
    logs = storage.logs
    metadata = base.metadata

    def failed_directories(broker_epoch: int) -> tuple[DirectoryId, ...]:
        return unreported_failures(logs.placement, own_registration(metadata.image, base.config.node_id, broker_epoch))

    return BrokerLifecycle(
        lambda: _lifecycle_settings(base, logs),
        channel,
        applied_offset=lambda: metadata.applied_offset,
        ready=lambda: metadata.has_assumed_roles,
        lost=lambda: logs.lost,
        incomplete=lambda: logs.verification.incomplete,
        session=session,
        timeout=base.timeout,
        unreported_failures=failed_directories,
        log_reports=storage.log_reporter.reports,
        followed_epoch=lambda: followed_epoch(raft.state),
        traffic=storage.replica_counts,
        before_registration=lambda: logs.incarnations.begin_registration(base.incarnation_id),
        on_outdated_files=logs.treat_as_copy,
    )


def _lifecycle_settings(base: _Base, logs: LogManager) -> LifecycleSettings:
    config = base.config
    return LifecycleSettings(
        node_id=config.node_id,
        cluster_id=base.meta.cluster_id,
        incarnation_id=base.incarnation_id,
        listeners=config.advertised_listeners,
        rack=config.broker_rack,
        directories=logs.placement.online_ids() or (base.meta.directory_id,),
        previous_broker_epoch=logs.previous_broker_epoch,
        is_copy=logs.is_copy,
        earlier_incarnation_ids=logs.incarnations.earlier_ids,
        config=config,
    )


def _coordinators(
    base: _Base, channel: ControllerChannel, session: NodeSession, storage: _Storage, lifecycle: BrokerLifecycle | None
) -> _Coordinators:
    metadata = base.metadata
    topics = ImageTopicLookup(lambda: metadata.image)
    group_log = ReplicaCoordinatorLog(storage.replicas)
    groups = GroupCoordinator(
        log=group_log,
        topics=topics,
        scheduler=base.scheduler,
        settings=base.config,
        rng=child_rng(base.rng),
        group_config=base.group_config,
        session_lost=session.is_lost,
        session_expired=session.is_expired,
        failures=base.failures,
    )
    producer_ids = ProducerIds(
        channel, node_id=base.config.node_id, broker_epoch=lambda: lifecycle.broker_epoch if lifecycle is not None else -1
    )
    transaction_log = ReplicaCoordinatorLog(storage.replicas)
    transactions = TransactionCoordinator(
        log=transaction_log,
        topics=topics,
        scheduler=base.scheduler,
        settings=base.config,
        cluster_version=lambda: metadata.image.features.get(TRANSACTION_VERSION, 0),
        allocate_producer_id=producer_ids.allocate,
        session_lost=session.is_lost,
        session_expired=session.is_expired,
        failures=base.failures,
    )
    return _Coordinators(
        groups=groups, group_log=group_log, transactions=transactions, transaction_log=transaction_log, producer_ids=producer_ids
    )


def _services(
    base: _Base,
    raft: RaftDriver,
    channel: ControllerChannel,
    session: NodeSession,
    storage: _Storage,
    lifecycle: BrokerLifecycle | None,
    coordinators: _Coordinators,
    requests: RequestCounts,
    request_timer: Callable[[], int] | None,
) -> Services:
    config = base.config
    ports = base.ports

    def has_current_acls(now_ms: int) -> bool:
        return not session.is_lost(now_ms) and (lifecycle is None or lifecycle.is_awaited_by_controller)

    return Services(
        node_id=config.node_id,
        config=config,
        cluster_id=base.meta.cluster_id,
        metadata=base.metadata,
        raft=raft,
        logs=storage.logs,
        replicas=storage.replicas,
        replica_counts=storage.replica_counts,
        log_reporter=storage.log_reporter,
        requests=requests,
        groups=coordinators.groups,
        transactions=coordinators.transactions,
        channel=channel,
        producer_ids=coordinators.producer_ids,
        suspects=Suspects(),
        quotas=ClientQuotas(window_count=config.quota_window_num, window_ms=config.quota_window_size_seconds * 1_000),
        connections=ConnectionLimits(config),
        muted=ports.muted,
        clock=ports.clock,
        request_timer=request_timer,
        close_connection=lambda connection, reason: ports.emit(CloseConnection(connection, reason)),
        reset_connection=lambda connection, reason: ports.emit(CloseConnection(connection, reason, resets=True)),
        failures=base.failures,
        authorizer=authorizer_of(config.security_keys, lambda: base.metadata.image.acls),
        has_current_acls=has_current_acls,
    )


def _peers(base: _Base, services: Services) -> InterBrokerClient:
    return InterBrokerClient(
        node_id=base.config.node_id,
        incarnation_id=base.incarnation_id,
        endpoint_of=lambda node_id: services.endpoint(node_id, base.config.inter_broker_listener_name),
        emit=base.ports.emit,
        failures=base.failures,
    )


def _add_share_groups(base: _Base, session: NodeSession, services: Services, peers: InterBrokerClient) -> None:
    """Share groups use the services and are one of them, so they are connected after the services exist."""
    services.share = ShareGroups(
        services=services,
        log=ReplicaCoordinatorLog(services.replicas),
        peers=peers,
        scheduler=base.scheduler,
        group_config=base.group_config,
        session_lost=session.is_lost,
        session_expired=session.is_expired,
        emit=base.ports.emit,
    )
    services.groups.send_share_state_requests = services.share.send_state_requests
    services.groups.fetch_end_offsets = services.share.fetch_end_offsets


def _controller(base: _Base, log: MetadataLog) -> QuorumController:
    return QuorumController(
        node_id=base.config.node_id,
        cluster_id=base.meta.cluster_id,
        log=log,
        settings=base.config,
        initial_records=read_initial_users(base.disk, base.config),
        rng=child_rng(base.rng),
        failures=base.failures,
    )


def _links(base: _Base, raft: RaftDriver, authorizer: Authorizer | None) -> ControlLinks:
    config = base.config
    ports = base.ports
    return ControlLinks(
        hello=Hello(cluster_id=base.meta.cluster_id, node_id=config.node_id, incarnation_id=base.incarnation_id),
        peers=_voter_addresses(config),
        redial_backoff_ms=config.controller_quorum_retry_backoff_ms,
        contacts=_contacts(config),
        emit=ports.emit,
        schedule_flush=ports.schedule_flush,
        restarted=ports.peer_restarted,
        unreachable=ports.peer_unreachable,
        connected=ports.peer_connected,
        learned=raft.add_contact,
        admits=lambda connection: may_act_for_cluster(authorizer, connection.principal, connection.client_host),
    )


def _contacts(config: BrokerConfig) -> list[tuple[str, int]]:
    """Returns the addresses at which this node looks for the quorum. The config often lists the node's own address, which is left out."""
    own = config.controller_endpoint
    return [(each.host, each.port) for each in config.quorum_contacts if own is None or (each.host, each.port) != (own.host, own.port)]


def _controller_host(base: _Base, controller: QuorumController, raft: RaftDriver, authorizer: Authorizer | None) -> ControllerHost:
    return ControllerHost(controller, raft, base.meta.cluster_id, MutationQuota(base.config), base.failures, authorizer)


def _directories(base: _Base, channel: ControllerChannel, logs: LogManager, lifecycle: BrokerLifecycle) -> DirectoryReports:
    return DirectoryReports(
        node_id=base.config.node_id,
        logs=logs,
        channel=channel,
        lifecycle=lifecycle,
        image=lambda: base.metadata.image,
        failure_timeout_ms=base.config.log_dir_failure_timeout_ms,
    )


def _voter_auto_join(base: _Base, raft: RaftDriver, channel: ControllerChannel) -> VoterAutoJoin:
    endpoint = base.config.controller_endpoint
    return VoterAutoJoin(
        raft=raft,
        channel=channel,
        emit=base.ports.emit,
        cluster_id=base.meta.cluster_id,
        endpoints=((endpoint.name, endpoint.host, endpoint.port),) if endpoint is not None else (),
        joins=base.config.controller_quorum_auto_join_enable,
    )


def _authenticator(config: BrokerConfig, services: Services, rng: random.Random, ports: Ports) -> Authenticator | None:
    """Returns the authenticator for the SASL listeners, or None if no listener uses SASL."""
    names = [each.name for each in config.listeners if each.security_protocol.startswith("SASL")]
    if not names:
        return None
    keys = config.security_keys
    users = ScramUsers(lambda: services.image)
    return Authenticator(
        settings={name: sasl_settings(keys_of_listener(name, keys)) for name in names},
        controller_listener=config.controller_listener_name,
        credential_of=users.credential,
        decoys_of=users.decoys,
        rng=child_rng(rng),
        delay_ms=config.connection_failed_authentication_delay_ms,
        max_bytes=config.sasl_server_max_receive_size,
        emit=ports.emit,
        schedule_flush=ports.schedule_flush,
        close=services.close_connection,
        mute=ports.muted.mute,
    )
