"""The broker configs that components read, as typed attributes.

`BrokerSettings()` has the values of a broker whose properties file sets none of them. A real node has a `broker.config.BrokerConfig`, which
adds the node's identity and listeners.
"""

from __future__ import annotations

import sys
from collections.abc import Mapping

import attrs

from raftkafka.base.rules import NO_RULES, Rule, Rules
from raftkafka.config.definition import (
    BOOLEAN,
    CLUSTER_WIDE,
    DOUBLE,
    INT,
    INT_MAX,
    LIST,
    LONG,
    LONG_MAX,
    PASSWORD,
    PER_BROKER,
    SHORT,
    STRING,
    ConfigDef,
    declare,
)
from raftkafka.config.topic import LogConfig
from raftkafka.decisions.table import STANDARD_DECISIONS, Decisions

ELECTION_TIMEOUT_MS = 400
KAFKA_FETCH_TIMEOUT_MS = 2_000
KAFKA_SESSION_TIMEOUT_MS = 9_000
RACK_AWARE_SELECTOR = "org.apache.kafka.common.replica.RackAwareReplicaSelector"
CONSUMER_ASSIGNORS = ("uniform", "range")
"""The names of the assignors in `group.consumer.assignors`."""


@attrs.frozen(kw_only=True, eq=False, repr=False)  # A repr would show passwords.
class BrokerSettings:
    """The values of the broker configs. They are already validated, so their readers do not validate them again."""

    static: Mapping[str, str] = attrs.field(factory=dict)
    """The configs that were set at startup, as they were written."""
    disabled_rules: Rules = NO_RULES
    """The safety rules that this node deliberately breaks, for lessons and tests only. See `base.rules`."""
    decisions: Decisions = STANDARD_DECISIONS
    """The functions that make the central decisions of replication. A disabled safety rule or a lab replaces some of them."""

    # The node
    client_capture_dir: str | None = declare(
        STRING,
        None,
        own=True,
        doc="The directory in which the broker saves its clients' requests and records, for `raftkafka chaos --run`.",
    )
    controller_listener_tls_optional: bool = declare(
        BOOLEAN,
        False,
        own=True,
        doc="Whether a TLS controller listener also accepts plaintext connections, so that TLS can be enabled without downtime.",
    )
    http_listener_password: str | None = declare(
        PASSWORD, None, own=True, doc="The password that the HTTP listener requires for the user admin."
    )
    broker_rack: str | None = declare(
        STRING, None, doc="The rack of this broker, which is used to spread replicas and to let consumers fetch from a nearby replica."
    )
    like_kafka: bool = declare(
        BOOLEAN,
        False,
        own=True,
        doc="Whether the node uses Apache Kafka's timeouts, and switches off the features that make failures milder for clients.",
    )

    # Connections and requests
    socket_request_max_bytes: int = declare(INT, 100 << 20, "[1,...]", doc="The size of the largest request that the broker accepts.")
    socket_send_buffer_bytes: int = declare(
        INT, 100 << 10, doc="The size of the send buffer of each socket, or -1 for the default of the operating system."
    )
    socket_receive_buffer_bytes: int = declare(
        INT, 100 << 10, doc="The size of the receive buffer of each socket, or -1 for the default of the operating system."
    )
    socket_listen_backlog_size: int = declare(
        INT, 50, "[1,...]", doc="The number of connections that may wait to be accepted on each listener."
    )
    max_connections: int = declare(
        INT, INT_MAX, "[0,...]", mode=CLUSTER_WIDE, doc="The maximum number of client connections that may be open on the broker."
    )
    max_connections_per_ip: int = declare(
        INT, INT_MAX, "[0,...]", mode=CLUSTER_WIDE, doc="The maximum number of client connections that may be open from one IP address."
    )
    max_connections_per_ip_overrides: str = declare(
        STRING, "", mode=CLUSTER_WIDE, doc="The exceptions to max.connections.per.ip, as a list of address:count."
    )
    max_connection_creation_rate: int = declare(
        INT, INT_MAX, "[0,...]", mode=CLUSTER_WIDE, doc="The maximum number of client connections that the broker accepts per second."
    )
    connections_max_idle_ms: int = declare(LONG, 600_000, doc="How long a connection may be idle before the broker closes it.")
    connection_failed_authentication_delay_ms: int = declare(
        INT, 100, "[0,...]", doc="How long the broker waits before it closes a connection that failed to authenticate."
    )
    sasl_server_max_receive_size: int = declare(
        INT, 512 << 10, doc="The size of the largest request that a connection may send before it has authenticated."
    )
    sasl_mechanism_inter_broker_protocol: str = declare(
        STRING, "GSSAPI", mode=PER_BROKER, doc="The SASL mechanism with which this broker authenticates to other brokers."
    )
    sasl_mechanism_controller_protocol: str = declare(
        STRING, "GSSAPI", doc="The SASL mechanism with which this node authenticates to controllers."
    )
    queued_max_request_bytes: int = declare(
        LONG, -1, doc="The number of bytes of requests that the broker may buffer before it stops reading more."
    )
    request_timeout_ms: int = declare(INT, 30_000, doc="How long the broker waits for the controller to respond to a forwarded request.")
    fetch_max_bytes: int = declare(
        INT,
        55 << 20,
        "[1024,...]",
        doc="The maximum number of bytes of records in one fetch response to a consumer, except that the first batch is always returned.",
    )
    max_incremental_fetch_session_cache_slots: int = declare(
        INT, 1_000, "[0,...]", doc="The maximum number of incremental fetch sessions that the broker keeps."
    )
    max_request_partition_size_limit: int = declare(
        INT, 2_000, "[1,...]", doc="The maximum number of partitions in one DescribeTopicPartitions response."
    )

    # Quotas
    quota_window_num: int = declare(INT, 11, "[1,...]", doc="The number of windows over which the usage of client quotas is measured.")
    quota_window_size_seconds: int = declare(
        INT, 1, "[1,...]", doc="The length of each window over which the usage of client quotas is measured."
    )
    controller_quota_window_num: int = declare(
        INT, 11, "[1,...]", doc="The number of windows over which the controller mutation rate of a client is measured."
    )
    controller_quota_window_size_seconds: int = declare(
        INT, 1, "[1,...]", doc="The length of each window over which the controller mutation rate of a client is measured."
    )

    # Topics and logs
    num_partitions: int = declare(INT, 1, "[1,...]", doc="The number of partitions of a topic that is created without a partition count.")
    default_replication_factor: int = declare(INT, 1, doc="The replication factor of a topic that is created without one.")
    auto_create_topics_enable: bool = declare(
        BOOLEAN, True, doc="Whether the broker creates a missing topic when a client requests its metadata."
    )
    delete_topic_enable: bool = declare(BOOLEAN, True, doc="Whether clients may delete topics.")
    min_insync_replicas: int = LogConfig().min_insync_replicas  # declared as a topic config
    unclean_leader_election_enable: bool = LogConfig().unclean_leader_election_enable  # declared as a topic config
    log_retention_check_interval_ms: int = declare(
        LONG, 300_000, "[1,...]", doc="How often the broker looks for segments that retention allows it to delete."
    )
    producer_id_expiration_check_interval_ms: int = declare(
        INT,
        600_000,
        "[1,...]",
        internal=True,
        doc="How often the broker looks for idle producers, which each retention check also does if producer.id.expiration.ms is shorter.",
    )
    log_flush_offset_checkpoint_interval_ms: int = declare(
        INT, 60_000, "[0,...]", doc="How often the broker writes the recovery points of its logs to disk."
    )
    log_dir_failure_timeout_ms: int = declare(
        LONG, 30_000, "[1,...]", doc="How long a broker tries to report a failed log directory to the controller before it shuts down."
    )
    cordoned_log_dirs: tuple[str, ...] = declare(
        LIST, (), mode=PER_BROKER, doc="The log directories that receive no new replicas, or * for all of them."
    )
    log_flush_start_offset_checkpoint_interval_ms: int = declare(
        INT, 60_000, "[0,...]", doc="How often the broker writes the log start offsets to disk."
    )
    log_cleaner_enable: bool = declare(BOOLEAN, True, doc="Whether the log cleaner runs, which compacted topics need.")
    log_cleaner_backoff_ms: int = declare(
        LONG, 15_000, "[0,...]", mode=CLUSTER_WIDE, doc="How long the log cleaner waits before it looks again when no log needs compaction."
    )
    log_cleaner_dedupe_buffer_size: int = declare(
        LONG, 128 << 20, mode=CLUSTER_WIDE, doc="The number of bytes of memory that the log cleaner may use for its map of keys to offsets."
    )
    log_cleaner_io_max_bytes_per_second: float = declare(
        DOUBLE, sys.float_info.max, mode=CLUSTER_WIDE, doc="The maximum rate at which the log cleaner reads and writes."
    )

    # Replication and leader balancing
    replica_lag_time_max_ms: int = declare(
        LONG, 30_000, doc="How long a follower may fail to catch up with the leader before it is removed from the ISR."
    )
    replica_fetch_max_bytes: int = declare(
        INT, 1 << 20, "[0,...]", doc="The number of bytes that a follower requests for each partition in one fetch."
    )
    replica_fetch_min_bytes: int = declare(
        INT, 1, doc="The number of bytes that a leader tries to collect before it responds to a follower's fetch."
    )
    replica_fetch_wait_max_ms: int = declare(INT, 500, doc="How long a leader may hold a follower's fetch while it waits for records.")
    replica_fetch_response_max_bytes: int = declare(
        INT, 10 << 20, "[0,...]", doc="The number of bytes that a follower requests for all partitions together in one fetch."
    )
    replica_fetch_backoff_ms: int = declare(
        INT, 50, "[0,...]", kafka_default=1_000, doc="How long a follower waits before it fetches a partition again after an error."
    )
    replica_socket_timeout_ms: int = declare(
        INT, 30_000, doc="How long a follower waits for a fetch response before it reconnects to the leader."
    )
    replica_high_watermark_checkpoint_interval_ms: int = declare(
        LONG, 5_000, doc="How often the broker writes the high watermarks of its partitions to disk."
    )
    replica_selector_class: str | None = declare(
        STRING, None, doc="The name of Kafka's RackAwareReplicaSelector class to let consumers fetch from a replica in their own rack."
    )
    auto_leader_rebalance_enable: bool = declare(
        BOOLEAN, True, doc="Whether the controller moves partition leaders automatically to balance the brokers."
    )
    leader_imbalance_check_interval_seconds: int = declare(
        LONG,
        10,
        "[1,...]",
        kafka_default=300,
        doc="How often the controller looks for partitions that are not led by their preferred replica.",
    )
    leader_imbalance_per_broker_percentage: int = declare(
        INT,
        0,
        "[0,...,100]",
        own=True,
        doc="The percentage of a broker's preferred partitions that other brokers may lead before the controller moves those leaders back.",
    )
    leader_rebalance_strategy: str = declare(
        STRING,
        "load",
        "[preferred, load]",
        kafka_default="preferred",
        own=True,
        doc="Whether the controller balances leaders by measured traffic (load) or only elects preferred replicas (preferred).",
    )
    leader_rebalance_load_interval_ms: int = declare(
        LONG, 1_000, "[100,...]", own=True, doc="How often the controller compares the load of the brokers."
    )
    leader_rebalance_load_tolerance_percentage: int = declare(
        INT, 10, "[1,...,100]", own=True, doc="How far a broker's load may exceed the mean before leaders are moved away from it."
    )
    leader_rebalance_load_cooldown_ms: int = declare(
        LONG, 10_000, "[0,...]", own=True, doc="How long a partition stays with its new leader after it was moved because of load."
    )
    leader_rebalance_load_moves_max: int = declare(
        INT,
        32,
        "[1,...]",
        own=True,
        doc="The maximum number of leader moves per balancing round, not counting idle partitions that return to their preferred leader.",
    )
    leader_rebalance_load_min_bytes_per_second: int = declare(
        LONG, 256 << 10, "[0,...]", own=True, doc="The load that the busiest broker must reach before leaders are moved because of load."
    )
    leader_rebalance_replica_moves_enable: bool = declare(
        BOOLEAN, True, own=True, doc="Whether the controller may move replicas when moving leaders cannot balance the load."
    )
    leader_rebalance_replica_throttle_bytes_per_second: int = declare(
        LONG,
        20 << 20,
        "[1,...]",
        own=True,
        doc="The rate at which the balancer copies a replica that it moves, unless twice the partition's produce rate is higher.",
    )
    controlled_shutdown_enable: bool = declare(
        BOOLEAN, True, doc="Whether a broker hands its partitions over to other leaders before it shuts down."
    )

    # Broker sessions and the metadata quorum
    initial_broker_registration_timeout_ms: int = declare(
        INT, 60_000, doc="How long a starting broker tries to register with the controller before it exits."
    )
    broker_heartbeat_interval_ms: int = declare(
        INT, 100, kafka_default=2_000, doc="The time between the heartbeats that a broker sends to the active controller."
    )
    broker_session_timeout_ms: int = declare(
        INT,
        1_000,
        kafka_default=KAFKA_SESSION_TIMEOUT_MS,
        doc="The minimum time without heartbeats after which the controller fences a broker, which grows on a slow machine.",
    )
    controller_quorum_auto_join_enable: bool = declare(
        BOOLEAN, False, doc="Whether a controller adds itself to the voters of the metadata quorum once it has caught up."
    )
    controller_quorum_election_timeout_ms: int = declare(
        INT,
        ELECTION_TIMEOUT_MS,
        "[0,...]",
        kafka_default=1_000,
        doc="The minimum time that a voter waits without hearing from the leader before it starts an election.",
    )
    controller_quorum_fetch_timeout_ms: int = declare(
        INT,
        2 * ELECTION_TIMEOUT_MS,
        "[0,...]",
        kafka_default=KAFKA_FETCH_TIMEOUT_MS,
        doc="How long the leader of the metadata quorum may go without responses from a majority before it resigns.",
    )
    controller_quorum_request_timeout_ms: int = declare(
        INT, 2_000, "[0,...]", doc="How long a node waits for a connection to another node to be established."
    )
    controller_quorum_retry_backoff_ms: int = declare(
        INT, 100, "[0,...]", kafka_default=20, doc="How long a node waits before it connects to a controller again."
    )
    metadata_log_max_record_bytes_between_snapshots: int = declare(
        LONG,
        4 << 20,
        "[1,...]",
        kafka_default=20 << 20,
        doc="The number of bytes appended to the metadata log after which the node writes a snapshot, unless 5,000 entries come first.",
    )
    metadata_log_max_snapshot_interval_ms: int = declare(
        LONG, 3_600_000, "[0,...]", doc="The time after which the node writes a snapshot if the metadata has changed."
    )

    # Groups and committed offsets
    group_initial_rebalance_delay_ms: int = declare(
        INT, 3_000, doc="How long the coordinator waits for more members before the first rebalance of an empty classic group."
    )
    group_min_session_timeout_ms: int = declare(
        INT, 6_000, doc="The shortest session timeout that a member of a classic group may request."
    )
    group_max_session_timeout_ms: int = declare(
        INT, 1_800_000, doc="The longest session timeout that a member of a classic group may request."
    )
    group_max_size: int = declare(INT, INT_MAX, "[1,...]", doc="The maximum number of members in a classic group.")
    group_consumer_max_size: int = declare(INT, INT_MAX, "[1,...]", doc="The maximum number of members in a consumer group.")
    group_consumer_assignors: tuple[str, ...] = declare(
        LIST, CONSUMER_ASSIGNORS, doc="The server-side assignors that consumer groups may use, of which the first is the default."
    )
    group_consumer_migration_policy: str = declare(
        STRING,
        "bidirectional",
        "(case insensitive) [DISABLED, DOWNGRADE, UPGRADE, BIDIRECTIONAL]",
        doc="The directions in which a group with members may convert between the classic and the consumer protocol.",
    )
    group_coordinator_rebalance_protocols: tuple[str, ...] = declare(
        LIST,
        ("classic", "consumer"),
        "[consumer, classic, share, streams]",
        kafka_default=("classic", "consumer", "streams"),
        doc="The rebalance protocols that the group coordinator supports.",
    )
    group_share_max_size: int = declare(INT, 200, "[1,...,1000]", doc="The maximum number of members in a share group.")
    group_share_max_share_sessions: int = declare(INT, 2_000, "[1,...]", doc="The maximum number of share sessions on this broker.")
    share_coordinator_write_timeout_ms: int = declare(
        INT, 5_000, "[1,...]", doc="How long the share coordinator waits for a write to be replicated before it returns an error."
    )
    share_coordinator_state_topic_num_partitions: int = declare(
        INT, 50, "[1,...]", doc="The number of partitions with which __share_group_state is created."
    )
    share_coordinator_state_topic_replication_factor: int = declare(
        SHORT, 3, "[1,...]", doc="The replication factor with which __share_group_state is created."
    )
    share_coordinator_state_topic_min_isr: int = declare(
        SHORT, 2, "[1,...]", doc="The min.insync.replicas with which __share_group_state is created."
    )
    share_coordinator_state_topic_segment_bytes: int = declare(
        INT, 100 << 20, "[1,...]", doc="The segment size with which __share_group_state is created."
    )
    offsets_topic_num_partitions: int = declare(
        INT, 50, "[1,...]", doc="The number of partitions with which __consumer_offsets is created."
    )
    offsets_topic_replication_factor: int = declare(
        SHORT, 3, "[1,...]", doc="The replication factor with which __consumer_offsets is created."
    )
    offsets_topic_segment_bytes: int = declare(
        INT, 1 << 20, "[1,...]", kafka_default=100 << 20, doc="The segment size with which __consumer_offsets is created."
    )
    offsets_retention_minutes: int = declare(
        INT, 10_080, "[1,...]", doc="How long committed offsets are kept after their group has become empty or stopped using the topic."
    )
    offsets_retention_check_interval_ms: int = declare(
        LONG, 600_000, "[1,...]", doc="How often the group coordinator looks for expired offsets."
    )
    offset_metadata_max_bytes: int = declare(INT, 4_096, doc="The maximum size of the metadata that a consumer may commit with an offset.")
    offsets_commit_timeout_ms: int = declare(
        INT, 5_000, "[1,...]", doc="How long the group coordinator waits for a write to be replicated before it returns an error."
    )

    # Transactions
    transaction_max_timeout_ms: int = declare(INT, 900_000, "[1,...]", doc="The longest transaction timeout that a producer may request.")
    transactional_id_expiration_ms: int = declare(
        INT, 604_800_000, "[1,...]", doc="How long the transaction coordinator keeps a transactional id that is not used."
    )
    transaction_abort_timed_out_transaction_cleanup_interval_ms: int = declare(
        INT, 10_000, "[1,...]", doc="How often the transaction coordinator looks for timed-out transactions to abort."
    )
    transaction_remove_expired_transaction_cleanup_interval_ms: int = declare(
        INT, 3_600_000, "[1,...]", doc="How often the transaction coordinator looks for expired transactional ids to remove."
    )
    transaction_partition_verification_enable: bool = declare(
        BOOLEAN,
        True,
        mode=CLUSTER_WIDE,
        doc="Whether a leader verifies that its partition was added to a transaction before it appends the records.",
    )
    transaction_state_log_min_isr: int = declare(
        INT, 2, "[1,...]", doc="The min.insync.replicas with which __transaction_state is created."
    )
    transaction_state_log_num_partitions: int = declare(
        INT, 50, "[1,...]", doc="The number of partitions with which __transaction_state is created."
    )
    transaction_state_log_replication_factor: int = declare(
        SHORT, 3, "[1,...]", doc="The replication factor with which __transaction_state is created."
    )
    transaction_state_log_segment_bytes: int = declare(
        INT, 100 << 20, "[1,...]", doc="The segment size with which __transaction_state is created."
    )

    @property
    def follower_silence_ms(self) -> int:
        """How long producers wait for a follower that does not fetch at all: one long poll plus one session timeout."""
        return self.replica_fetch_wait_max_ms + self.broker_session_timeout_ms

    @property
    def rack_aware_selector(self) -> bool:
        """Whether consumers may fetch from a follower in their own rack (KIP-392)."""
        return self.replica_selector_class == RACK_AWARE_SELECTOR

    def unsafe_skips(self, rule: Rule) -> bool:
        """Returns whether the safety rule is switched off, so that the caller must take its deliberately incorrect path."""
        return rule in self.disabled_rules


THROTTLE_RATES = (
    ConfigDef(
        "follower.replication.throttled.rate",
        LONG,
        LONG_MAX,
        "[0,...]",
        mode=PER_BROKER,
        doc="The bytes per second that this broker may fetch for its throttled follower replicas.",
    ),
    ConfigDef(
        "leader.replication.throttled.rate",
        LONG,
        LONG_MAX,
        "[0,...]",
        mode=PER_BROKER,
        doc="The bytes per second that this broker may send to followers from its throttled leader replicas.",
    ),
    ConfigDef(
        "replica.alter.log.dirs.io.max.bytes.per.second",
        LONG,
        LONG_MAX,
        "[0,...]",
        mode=PER_BROKER,
        doc="The maximum rate at which this broker copies replicas between its log directories.",
    ),
)
"""The replication throttles (KIP-73, KIP-113). They cannot be in a properties file, are described only if they are set, and take effect
only if they are set for a specific broker.
"""
