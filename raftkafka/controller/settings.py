"""The controller's configuration."""

from __future__ import annotations

import enum
from collections.abc import Mapping
from types import MappingProxyType

import attrs

from raftkafka.base.rules import NO_RULES, Rule, Rules
from raftkafka.decisions.table import STANDARD_DECISIONS, Decisions
from raftkafka.metadata.records import Record

FEATURES: Mapping[str, int] = MappingProxyType(
    {"metadata.version": 30, "eligible.leader.replicas.version": 1, "group.version": 1, "share.version": 1, "transaction.version": 2}
)
"""The feature levels that the first active controller of a new cluster finalizes."""


class BalanceStrategy(enum.Enum):
    """The goal of automatic leader balancing (`leader.rebalance.strategy`)."""

    PREFERRED = "preferred"
    """The first replica leads each partition, as in Apache Kafka."""
    LOAD = "load"
    """No broker has much more than the mean load. Within that limit, the first replica leads each partition."""


@attrs.frozen(kw_only=True)
class BalanceSettings:
    """The configs `leader.imbalance.per.broker.percentage` and `leader.rebalance.*`, which docs/operate/balancing.md describes."""

    imbalance_percentage: int = 0
    strategy: BalanceStrategy = BalanceStrategy.LOAD
    load_interval_ms: int = 1_000
    tolerance_percentage: int = 10
    cooldown_ms: int = 10_000
    max_moves: int = 32
    min_bytes_per_second: int = 256 << 10
    moves_replicas: bool = True
    replica_throttle_bytes_per_second: int = 20 << 20


@attrs.frozen(kw_only=True)
class ControllerSettings:
    """The controller's configs. Each field is named after its property, and has raftkafka's default."""

    broker_session_timeout_ms: int = 3_000
    num_partitions: int = 1
    default_replication_factor: int = 1
    min_insync_replicas: int = 1
    """The static value. The first active controller stores it as the cluster-wide dynamic default, which applies from then on."""
    unclean_leader_election_enable: bool = False
    delete_topic_enable: bool = True
    auto_leader_rebalance_enable: bool = True
    leader_imbalance_check_interval_ms: int = 10_000
    coordinator_check_interval_ms: int = 300_000
    """How often coordinators return to their preferred replicas: `leader.imbalance.check.interval.seconds` with Apache Kafka's default."""
    balance: BalanceSettings = BalanceSettings()
    max_partitions_per_request: int = 10_000
    shutdown_wait_ms: int = 1_000
    """How long the controller may delay its response to a shutdown heartbeat, to save the broker a retry."""
    initial_records: tuple[Record, ...] = ()
    """Additional records for the first decision of a new cluster: the SCRAM users that were given at formatting."""
    features: Mapping[str, int] = FEATURES
    static: Mapping[str, str] = MappingProxyType({})
    """This node's static configs, which provide the defaults of a new topic's configs."""
    decisions: Decisions = STANDARD_DECISIONS
    like_kafka: bool = False
    """Whether only the session timeout ends a session, and only the periodic check elects preferred leaders, as in Apache Kafka."""
    disabled_rules: Rules = NO_RULES
    """Safety rules to turn off, for lessons and tests only. See `base.rules`."""

    def unsafe_skips(self, rule: Rule) -> bool:
        """Returns whether the safety rule has been turned off. This is always False outside lessons and tests."""
        return rule in self.disabled_rules
