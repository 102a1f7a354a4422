"""Builds the components of a node from its config, and connects them to each other."""

from __future__ import annotations

import random
from collections.abc import Callable, Collection, Sequence

import attrs

from raftkafka.base.disk import Disk
from raftkafka.base.errors import ApiError, ErrorCode
from raftkafka.base.failures import Failures
from raftkafka.base.ids import NodeId, TopicId, TopicPartition, random_id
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
from raftkafka.broker.membership.directory_reports import DirectoryReports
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
from raftkafka.broker.quorum.voter_auto_join import AutoJoinSettings, VoterAutoJoin
from raftkafka.broker.quota.client_quotas import ClientQuotas
from raftkafka.broker.quota.connection_limits import ConnectionLimits
from raftkafka.broker.quota.mutation_quota import MutationQuota
from raftkafka.broker.quota.muted_connections import MutedConnections
from raftkafka.broker.requests.router import Router
from raftkafka.broker.services import Services
from raftkafka.config.broker import BrokerSettings
from raftkafka.config.group import GroupConfig
from raftkafka.controller.controller import QuorumController
from raftkafka.group.coordinator import GroupCoordinator
from raftkafka.metadata.config_resolver import ConfigResolver
from raftkafka.metadata.configs import ConfigsImage
from raftkafka.metadata.image import MetadataImage
from raftkafka.metadata.records import ScramRecord
from raftkafka.metadata.topics import TopicsImage
from raftkafka.raft.config import RaftConfig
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
    """Builds the components. They open no logs and send nothing until the node starts."""
    failures = Failures(ports.emit)
    counts = NodeCounts(clock=ports.clock)
    incarnation_id = random_id(rng)
    scheduler = CooperativeScheduler()
    voters = {node_id: (address.host, address.port) for node_id, address in sorted(config.quorum_voters.items())}
    raft = _raft(config, disk, rng, meta, voters)
    resolver = ConfigResolver(node_id=config.node_id, static=config.static)
    logs = _logs(config, disk, resolver, rng)
    logs.failures = failures
    stalls, timeout = Stalls(), AdaptiveTimeout(config.broker_session_timeout_ms, adapts=not config.like_kafka)
    channel = ControllerChannel(
        send=ports.send_control,
        first_correlation_id=int.from_bytes(incarnation_id[:CORRELATION_ID_BYTES]),
        clock=ports.clock,
        on_round_trip=timeout.observe,
    )
    lifecycle: BrokerLifecycle | None = None
    directories: DirectoryReports | None = None

    def broker_epoch() -> int:
        return lifecycle.broker_epoch if lifecycle is not None else -1

    def session_lost(now_ms: int) -> bool:
        return lifecycle is not None and lifecycle.session.is_lost(now_ms)

    def session_expired(now_ms: int) -> bool:
        return lifecycle is not None and lifecycle.session.is_expired(now_ms)

    def has_current_acls(now_ms: int) -> bool:
        return not session_lost(now_ms) and (lifecycle is None or lifecycle.is_awaited_by_controller)

    def group_config(group_id: str) -> GroupConfig:
        return resolver.group(services.image.configs, group_id)

    replicas = _replicas(config, logs, resolver, rng, scheduler, failures)
    replicas.session_expired = lambda now_ms: lifecycle is not None and lifecycle.session.is_expired(now_ms)
    replicas.use_voters(lambda: raft.state.voters)
    replicas.grace_ms = lambda since_ms, now_ms: stalls.total_ms(since_ms) + timeout.extra_ms(now_ms)
    replica_counts = ReplicaCounts(config.node_id, replicas)
    logs.high_watermark_of = replicas.hosted_high_watermark
    logs.retention.on_log_start_moved = replicas.log_start_moved
    group_log = ReplicaCoordinatorLog(replicas)
    topics = ImageTopicLookup(lambda: services.image)
    groups = GroupCoordinator(
        log=group_log,
        topics=topics,
        scheduler=scheduler,
        settings=config,
        rng=child_rng(rng),
        group_config=group_config,
        session_lost=session_lost,
        session_expired=session_expired,
        failures=failures,
    )
    producer_ids = ProducerIds(channel, node_id=config.node_id, broker_epoch=broker_epoch)
    transaction_log = ReplicaCoordinatorLog(replicas)
    transactions = TransactionCoordinator(
        log=transaction_log,
        topics=topics,
        scheduler=scheduler,
        settings=config,
        cluster_version=lambda: services.image.features.get(TRANSACTION_VERSION, 0),
        allocate_producer_id=producer_ids.allocate,
        session_lost=session_lost,
        session_expired=session_expired,
        failures=failures,
    )
    log_reporter = LogReporter(config.node_id, logs, replicas)
    services = Services(
        node_id=config.node_id,
        config=config,
        cluster_id=meta.cluster_id,
        image=MetadataImage(cluster_id=meta.cluster_id),
        raft=raft,
        logs=logs,
        replicas=replicas,
        replica_counts=replica_counts,
        log_reporter=log_reporter,
        requests=RequestCounts(clock_ms),
        groups=groups,
        transactions=transactions,
        channel=channel,
        producer_ids=producer_ids,
        suspects=Suspects(),
        quotas=ClientQuotas(window_count=config.quota_window_num, window_ms=config.quota_window_size_seconds * 1_000),
        connections=ConnectionLimits(config),
        muted=ports.muted,
        clock=ports.clock,
        request_timer=request_timer,
        close_connection=lambda connection, reason: ports.emit(CloseConnection(connection, reason)),
        failures=failures,
        authorizer=authorizer_of(config.security_keys, lambda: services.image.acls),
        has_current_acls=has_current_acls,
    )
    peers = InterBrokerClient(
        node_id=config.node_id,
        incarnation_id=incarnation_id,
        endpoint_of=lambda node_id: services.endpoint(node_id, config.inter_broker_listener_name),
        emit=ports.emit,
        failures=failures,
    )
    services.share = ShareGroups(
        services,
        peers=peers,
        scheduler=scheduler,
        group_config=group_config,
        session_lost=session_lost,
        session_expired=session_expired,
        emit=ports.emit,
    )
    groups.send_share_state_requests = services.share.send_state_requests
    groups.fetch_end_offsets = services.share.fetch_end_offsets
    if config.is_broker:
        lifecycle = BrokerLifecycle(
            _lifecycle_settings(config, meta, incarnation_id, logs),
            channel,
            applied_offset=lambda: services.applied_offset,
            ready=lambda: services.has_assumed_roles,
            lost=lambda: logs.lost,
            session=_session(config, raft, lambda: services.applied_offset),
            timeout=timeout,
            unreported_failures=lambda: directories.unreported_failures() if directories is not None else (),
            log_reports=log_reporter.reports,
            followed_epoch=lambda: followed_epoch(raft.state),
            traffic=replica_counts,
        )
        directories = DirectoryReports(
            node_id=config.node_id,
            logs=logs,
            channel=channel,
            lifecycle=lifecycle,
            image=lambda: services.image,
            failure_timeout_ms=config.log_dir_failure_timeout_ms,
        )
    log = MetadataLog(raft, counts.commits)
    controller = _controller(config, meta, log, read_initial_users(disk, config), rng, failures) if config.is_controller else None
    return Components(
        services=services,
        raft=raft,
        logs=logs,
        replicas=replicas,
        replica_counts=replica_counts,
        counts=counts,
        groups=groups,
        group_log=group_log,
        transactions=transactions,
        transaction_log=transaction_log,
        peers=peers,
        channel=channel,
        links=ControlLinks(
            hello=Hello(cluster_id=meta.cluster_id, node_id=config.node_id, incarnation_id=incarnation_id),
            peers=voters,
            redial_backoff_ms=config.controller_quorum_retry_backoff_ms,
            contacts=_contacts(config),
            emit=ports.emit,
            schedule_flush=ports.schedule_flush,
            restarted=ports.peer_restarted,
            unreachable=ports.peer_unreachable,
            connected=ports.peer_connected,
            learned=raft.add_contact,
            admits=lambda connection: may_act_for_cluster(services.authorizer, connection.principal, connection.client_host),
        ),
        router=Router(services, ports.schedule_flush, scheduler),
        controller=controller,
        controller_host=_controller_host(config, controller, raft, meta, failures, services.authorizer) if controller is not None else None,
        lifecycle=lifecycle,
        directories=directories,
        log_reporter=log_reporter,
        voter_auto_join=VoterAutoJoin(_auto_join_settings(config, meta), raft, channel, ports.emit) if config.is_controller else None,
        authenticator=_authenticator(config, services, rng, ports),
        scheduler=scheduler,
        stalls=stalls,
        timeout=timeout,
        emit=ports.emit,
    )


def _contacts(config: BrokerConfig) -> list[tuple[str, int]]:
    """Returns the addresses at which this node looks for the quorum. The config often lists the node's own address, which is left out."""
    own = config.controller_endpoint
    return [(each.host, each.port) for each in config.quorum_contacts if own is None or (each.host, each.port) != (own.host, own.port)]


def _raft(config: BrokerConfig, disk: Disk, rng: random.Random, meta: MetaProperties, voters: dict[NodeId, tuple[str, int]]) -> RaftDriver:
    return RaftDriver(
        node_id=config.node_id,
        directory_id=meta.directory_id,
        voters={node_id: Voter(endpoints=((config.controller_listener_name, host, port),)) for node_id, (host, port) in voters.items()},
        disk=disk,
        directory=f"{config.metadata_log_dir}/{METADATA_DIRECTORY}",
        config=raft_config(config),
        rng=child_rng(rng),
    )


def raft_config(config: BrokerSettings) -> RaftConfig:
    """Translates the `controller.quorum.*` timeouts for Raft, which knows nothing about Kafka's configs."""
    election_ms, fetch_ms = config.controller_quorum_election_timeout_ms, config.controller_quorum_fetch_timeout_ms
    if config.like_kafka:  # In KRaft, a follower waits for the fetch timeout, and a leader resigns after 1.5 times that time.
        min_ms, max_ms, silence_ms = fetch_ms, fetch_ms + election_ms // 2, fetch_ms * 3 // 2
    else:
        is_given = "controller.quorum.fetch.timeout.ms" in config.static
        min_ms, max_ms, silence_ms = election_ms, 2 * election_ms, fetch_ms if is_given else 2 * election_ms
    return RaftConfig(
        election_timeout_min_ms=min_ms,
        election_timeout_max_ms=max_ms,
        check_quorum_timeout_ms=silence_ms,
        decisions=config.decisions,
        disabled_rules=config.disabled_rules,
    )


def _skipped_rules(config: BrokerConfig) -> Rules:
    """Returns the safety rules that the session and the replicas skip."""
    return config.disabled_rules | RULES_THAT_KAFKA_LACKS if config.like_kafka else config.disabled_rules


def _session(config: BrokerConfig, raft: RaftDriver, applied_offset: Callable[[], int]) -> ControllerSession:
    return ControllerSession(
        timeout_ms=config.broker_session_timeout_ms,
        applied_offset=applied_offset,
        is_irreplaceable=lambda: len(raft.state.voters) == 1 and config.node_id in raft.state.voters,
        disabled_rules=_skipped_rules(config),
    )


def _auto_join_settings(config: BrokerConfig, meta: MetaProperties) -> AutoJoinSettings:
    endpoint = config.controller_endpoint
    return AutoJoinSettings(
        node_id=config.node_id,
        directory_id=meta.directory_id,
        cluster_id=meta.cluster_id,
        endpoints=((endpoint.name, endpoint.host, endpoint.port),) if endpoint is not None else (),
        joins=config.controller_quorum_auto_join_enable,
    )


def _controller(
    config: BrokerConfig,
    meta: MetaProperties,
    log: MetadataLog,
    users: Sequence[ScramRecord],
    rng: random.Random,
    failures: Failures,
) -> QuorumController:
    return QuorumController(
        node_id=config.node_id,
        cluster_id=meta.cluster_id,
        log=log,
        settings=config,
        initial_records=users,
        rng=child_rng(rng),
        failures=failures,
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


def _controller_host(
    config: BrokerConfig,
    controller: QuorumController,
    raft: RaftDriver,
    meta: MetaProperties,
    failures: Failures,
    authorizer: Authorizer | None,
) -> ControllerHost:
    mutations = MutationQuota(
        window_count=config.controller_quota_window_num,
        window_ms=config.controller_quota_window_size_seconds * 1_000,
        default_partitions=config.num_partitions,
    )
    return ControllerHost(controller, raft, meta.cluster_id, mutations, failures, authorizer)


def _lifecycle_settings(
    config: BrokerConfig, meta: MetaProperties, incarnation_id: bytes, logs: LogManager
) -> Callable[[], LifecycleSettings]:
    def settings() -> LifecycleSettings:
        return LifecycleSettings(
            node_id=config.node_id,
            cluster_id=meta.cluster_id,
            incarnation_id=incarnation_id,
            listeners=config.advertised_listeners,
            rack=config.broker_rack,
            directories=logs.placement.online_ids() or (meta.directory_id,),
            previous_broker_epoch=logs.previous_broker_epoch,
            is_copy=logs.is_copy,
            was_shut_down=all(directory.clean for directory in logs.placement.directories),
            config=config,
        )

    return settings


def _logs(config: BrokerConfig, disk: Disk, resolver: ConfigResolver, rng: random.Random) -> LogManager:
    defaults = resolver.topic(ConfigsImage(), "")
    logs = LogManager(disk=disk, log_dirs=config.log_dirs, settings=config, default_config=defaults, rng=child_rng(rng))
    logs.placement.cordon(config.cordoned_log_dirs)
    return logs


def _replicas(
    config: BrokerConfig,
    logs: LogManager,
    resolver: ConfigResolver,
    rng: random.Random,
    scheduler: CooperativeScheduler,
    failures: Failures,
) -> ReplicaManager:
    return ReplicaManager(
        node_id=config.node_id,
        logs=logs,
        settings=attrs.evolve(config, disabled_rules=_skipped_rules(config)),
        topic_config=lambda image, topic: resolver.topic(image.configs, topic),
        rng=child_rng(rng),
        scheduler=scheduler,
        failures=failures,
    )
