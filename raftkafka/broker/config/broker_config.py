"""The config of one node as typed attributes, one for each key that has an effect. `loader.py` builds it from `server.properties`.

Invariants
- A key that has an effect is either an attribute here (with `_` for `.`) or the default of a topic config. `EFFECTIVE_KEYS` is derived from
  that.
- A `BrokerConfig` is already validated, so its readers do not validate it again.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

import attrs

from raftkafka.base.ids import NodeId
from raftkafka.base.rules import BROKEN_RULES_KEY, NO_RULES, Rules
from raftkafka.broker.config.listeners import HostPort
from raftkafka.decisions.table import STANDARD_DECISIONS, Decisions
from raftkafka.metadata.config_defs import BROKER_DEFS, TOPIC_DEFS, parse_value
from raftkafka.metadata.control_messages import ListenerEndpoint
from raftkafka.security.authorizer import AUTHORIZER_KEY
from raftkafka.security.sasl import SASL_KEYS
from raftkafka.security.tls import TLS_KEYS


@attrs.frozen(kw_only=True)
class BrokerConfig:
    """A validated config. `static` holds the values as they were written, for DescribeConfigs. The node logs `notices` at startup."""

    # Derived from several keys.
    node_id: NodeId
    process_roles: tuple[str, ...]
    listeners: tuple[ListenerEndpoint, ...]
    broker_listeners: tuple[ListenerEndpoint, ...]
    controller_listener: ListenerEndpoint | None
    controller_listener_name: str
    advertised_listeners: tuple[ListenerEndpoint, ...]
    inter_broker_listener_name: str
    controller_endpoint: ListenerEndpoint | None
    """The address at which other controllers reach this one."""
    quorum_voters: Mapping[NodeId, HostPort]
    """The static voters. Voters from formatting or from the metadata log replace them."""
    quorum_contacts: tuple[HostPort, ...]
    """The addresses used to discover the quorum when no voter is known (`controller.quorum.bootstrap.servers`)."""
    protocols: Mapping[str, str]
    """The security protocol of each listener that this node has or connects to."""
    security_keys: Mapping[str, str] = attrs.field(repr=False)
    """The security configs as they were written. `security.listener_keys` selects those that apply to a listener."""
    http_listener: HostPort | None
    """The address of the node's HTTP server, or None if it is disabled."""
    log_dirs: tuple[str, ...]
    metadata_log_dir: str
    static: Mapping[str, str]
    notices: tuple[str, ...] = ()
    disabled_rules: Rules = NO_RULES
    """The safety rules that this node deliberately breaks. See `base.rules`."""
    decisions: Decisions = attrs.field(default=STANDARD_DECISIONS, eq=False, repr=False)
    """The functions that make the central decisions of replication. A disabled safety rule or a lab replaces some of them."""

    # Each of the following attributes holds the config key of the same name.
    client_capture_dir: str | None
    controller_listener_tls_optional: bool
    """Whether connections between nodes may still be plaintext. It is set while TLS is being enabled on a running cluster."""
    http_listener_password: str | None = attrs.field(repr=False)
    broker_rack: str | None
    like_kafka: bool
    """Whether clients meet the same failures as on Apache Kafka. See `like_kafka.py`."""

    socket_request_max_bytes: int
    socket_send_buffer_bytes: int
    socket_receive_buffer_bytes: int
    socket_listen_backlog_size: int
    max_connections: int
    max_connections_per_ip: int
    max_connections_per_ip_overrides: str
    max_connection_creation_rate: int
    connections_max_idle_ms: int
    connection_failed_authentication_delay_ms: int
    sasl_server_max_receive_size: int
    sasl_mechanism_inter_broker_protocol: str
    sasl_mechanism_controller_protocol: str
    queued_max_request_bytes: int
    request_timeout_ms: int
    fetch_max_bytes: int
    max_incremental_fetch_session_cache_slots: int
    max_request_partition_size_limit: int

    quota_window_num: int
    quota_window_size_seconds: int
    controller_quota_window_num: int
    controller_quota_window_size_seconds: int

    num_partitions: int
    default_replication_factor: int
    auto_create_topics_enable: bool
    delete_topic_enable: bool
    min_insync_replicas: int
    unclean_leader_election_enable: bool
    log_retention_check_interval_ms: int
    log_flush_offset_checkpoint_interval_ms: int
    log_dir_failure_timeout_ms: int
    cordoned_log_dirs: Sequence[str]
    log_flush_start_offset_checkpoint_interval_ms: int
    log_cleaner_enable: bool
    log_cleaner_backoff_ms: int
    log_cleaner_dedupe_buffer_size: int
    log_cleaner_io_max_bytes_per_second: float
    producer_id_expiration_ms: int

    replica_lag_time_max_ms: int
    replica_fetch_max_bytes: int
    replica_fetch_min_bytes: int
    replica_fetch_wait_max_ms: int
    replica_fetch_response_max_bytes: int
    replica_fetch_backoff_ms: int
    replica_socket_timeout_ms: int
    replica_high_watermark_checkpoint_interval_ms: int
    replica_selector_class: str | None
    auto_leader_rebalance_enable: bool
    leader_imbalance_check_interval_seconds: int
    leader_imbalance_per_broker_percentage: int
    leader_rebalance_strategy: str
    leader_rebalance_load_interval_ms: int
    leader_rebalance_load_tolerance_percentage: int
    leader_rebalance_load_cooldown_ms: int
    leader_rebalance_load_moves_max: int
    leader_rebalance_load_min_bytes_per_second: int
    leader_rebalance_replica_moves_enable: bool
    leader_rebalance_replica_throttle_bytes_per_second: int
    controlled_shutdown_enable: bool

    initial_broker_registration_timeout_ms: int
    broker_heartbeat_interval_ms: int
    broker_session_timeout_ms: int
    controller_quorum_auto_join_enable: bool
    controller_quorum_election_timeout_ms: int
    controller_quorum_fetch_timeout_ms: int
    controller_quorum_request_timeout_ms: int
    controller_quorum_retry_backoff_ms: int
    metadata_log_max_record_bytes_between_snapshots: int
    metadata_log_max_snapshot_interval_ms: int

    group_initial_rebalance_delay_ms: int
    group_min_session_timeout_ms: int
    group_max_session_timeout_ms: int
    group_max_size: int
    group_consumer_session_timeout_ms: int
    group_consumer_min_session_timeout_ms: int
    group_consumer_max_session_timeout_ms: int
    group_consumer_heartbeat_interval_ms: int
    group_consumer_min_heartbeat_interval_ms: int
    group_consumer_max_heartbeat_interval_ms: int
    group_consumer_assignment_interval_ms: int
    group_consumer_min_assignment_interval_ms: int
    group_consumer_max_assignment_interval_ms: int
    group_consumer_max_size: int
    group_consumer_assignors: Sequence[str]
    group_consumer_migration_policy: str
    group_coordinator_rebalance_protocols: Sequence[str]
    group_share_session_timeout_ms: int
    group_share_min_session_timeout_ms: int
    group_share_max_session_timeout_ms: int
    group_share_heartbeat_interval_ms: int
    group_share_min_heartbeat_interval_ms: int
    group_share_max_heartbeat_interval_ms: int
    group_share_assignment_interval_ms: int
    group_share_min_assignment_interval_ms: int
    group_share_max_assignment_interval_ms: int
    group_share_max_size: int
    group_share_record_lock_duration_ms: int
    group_share_min_record_lock_duration_ms: int
    group_share_max_record_lock_duration_ms: int
    group_share_delivery_count_limit: int
    group_share_min_delivery_count_limit: int
    group_share_max_delivery_count_limit: int
    group_share_partition_max_record_locks: int
    group_share_min_partition_max_record_locks: int
    group_share_max_partition_max_record_locks: int
    group_share_max_share_sessions: int
    share_coordinator_write_timeout_ms: int
    share_coordinator_state_topic_num_partitions: int
    share_coordinator_state_topic_replication_factor: int
    share_coordinator_state_topic_min_isr: int
    share_coordinator_state_topic_segment_bytes: int
    offsets_topic_num_partitions: int
    offsets_topic_replication_factor: int
    offsets_topic_segment_bytes: int
    offsets_retention_minutes: int
    offsets_retention_check_interval_ms: int
    offset_metadata_max_bytes: int
    offsets_commit_timeout_ms: int

    transaction_max_timeout_ms: int
    transactional_id_expiration_ms: int
    transaction_abort_timed_out_transaction_cleanup_interval_ms: int
    transaction_remove_expired_transaction_cleanup_interval_ms: int
    transaction_partition_verification_enable: bool
    transaction_state_log_min_isr: int
    transaction_state_log_num_partitions: int
    transaction_state_log_replication_factor: int
    transaction_state_log_segment_bytes: int

    @property
    def is_broker(self) -> bool:
        return "broker" in self.process_roles

    @property
    def is_controller(self) -> bool:
        return "controller" in self.process_roles

    def dynamic(self, values: Mapping[str, str]) -> BrokerConfig:
        """Returns this config with dynamic overrides applied. Keys that have no attribute of their own are skipped."""
        changes: dict[str, Any] = {}
        for key, value in values.items():
            if key in ATTRIBUTE_OF_KEY:
                changes[ATTRIBUTE_OF_KEY[key]] = parse_value(BROKER_DEFS[key], value)
        return attrs.evolve(self, **changes)


DERIVED_KEYS = (
    "config.providers",
    "node.id",
    "broker.id",
    "process.roles",
    "listeners",
    "advertised.listeners",
    "listener.security.protocol.map",
    "controller.listener.names",
    "inter.broker.listener.name",
    "security.inter.broker.protocol",
    "controller.quorum.voters",
    "controller.quorum.bootstrap.servers",
    "http.listener",
    "log.dir",
    "log.dirs",
    "metadata.log.dir",
)
ATTRIBUTE_OF_KEY: Mapping[str, str] = {
    key: field.name
    for field in attrs.fields(BrokerConfig)
    if (key := field.name.replace("_", ".")) in BROKER_DEFS and key not in DERIVED_KEYS
}
_IGNORED_TOPIC_KEYS = ("local.retention.bytes", "local.retention.ms", "preallocate")
_TOPIC_FALLBACK_KEYS = frozenset(
    synonym for definition in TOPIC_DEFS.values() if definition.name not in _IGNORED_TOPIC_KEYS for synonym in definition.broker_synonyms
)
SECURITY_KEYS = frozenset((*TLS_KEYS, *SASL_KEYS, AUTHORIZER_KEY))
"""The keys of `BrokerConfig.security_keys` that have no listener prefix and apply to all listeners."""
EFFECTIVE_KEYS: frozenset[str] = frozenset((*DERIVED_KEYS, *SECURITY_KEYS, *ATTRIBUTE_OF_KEY, *_TOPIC_FALLBACK_KEYS, BROKEN_RULES_KEY))
"""The broker keys that have an effect in this implementation."""
