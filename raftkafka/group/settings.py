"""The configs of the group coordinator. Each attribute is documented with its Kafka property name."""

from __future__ import annotations

import enum
from collections.abc import Mapping
from typing import Any

import attrs

from raftkafka.base.rules import NO_RULES, Rule, Rules

CONSUMER_ASSIGNORS = ("uniform", "range")
"""The names of the assignors in `consumer.assignors`."""


class MigrationPolicy(enum.Enum):
    """The directions in which a group with members may change its protocol (`group.consumer.migration.policy`)."""

    DISABLED = "disabled"
    UPGRADE = "upgrade"
    DOWNGRADE = "downgrade"
    BIDIRECTIONAL = "bidirectional"

    @property
    def allows_upgrade(self) -> bool:
        return self in (MigrationPolicy.UPGRADE, MigrationPolicy.BIDIRECTIONAL)

    @property
    def allows_downgrade(self) -> bool:
        return self in (MigrationPolicy.DOWNGRADE, MigrationPolicy.BIDIRECTIONAL)


@attrs.frozen(kw_only=True)
class ConsumerGroupSettings:
    """The `group.consumer.*` configs of consumer groups (KIP-848). Some can be overridden per group."""

    session_timeout_ms: int = 45_000
    """group.consumer.session.timeout.ms"""
    heartbeat_interval_ms: int = 5_000
    """group.consumer.heartbeat.interval.ms"""
    assignment_interval_ms: int = 1_000
    """group.consumer.assignment.interval.ms"""
    max_size: int = 2**31 - 1
    """group.consumer.max.size"""
    assignors: tuple[str, ...] = CONSUMER_ASSIGNORS
    """group.consumer.assignors. The first one is the default."""
    migration_policy: MigrationPolicy = MigrationPolicy.BIDIRECTIONAL
    """group.consumer.migration.policy"""
    has_fixed_intervals: bool = False
    """Whether the two intervals also apply to a group that has just changed (like.kafka)."""

    def for_group(self, configs: Mapping[str, str]) -> ConsumerGroupSettings:
        """Returns these configs with one group's overrides applied (`kafka-configs --entity-type groups`)."""
        own: dict[str, Any] = {_GROUP_OVERRIDES[name]: int(value) for name, value in configs.items() if name in _GROUP_OVERRIDES}
        return attrs.evolve(self, **own) if own else self


_GROUP_OVERRIDES = {
    "consumer.session.timeout.ms": "session_timeout_ms",
    "consumer.heartbeat.interval.ms": "heartbeat_interval_ms",
    "consumer.assignment.interval.ms": "assignment_interval_ms",
}


@attrs.frozen(kw_only=True)
class ShareGroupSettings:
    """The `group.share.*` configs for share group membership (KIP-932). Some can be overridden per group."""

    session_timeout_ms: int = 45_000
    """group.share.session.timeout.ms"""
    heartbeat_interval_ms: int = 5_000
    """group.share.heartbeat.interval.ms"""
    assignment_interval_ms: int = 1_000
    """group.share.assignment.interval.ms"""
    max_size: int = 200
    """group.share.max.size"""
    has_fixed_intervals: bool = False
    """Whether the two intervals also apply to a group that has just changed (like.kafka)."""

    def for_group(self, configs: Mapping[str, str]) -> ShareGroupSettings:
        """Returns these configs with one group's overrides applied."""
        own: dict[str, Any] = {
            _SHARE_GROUP_OVERRIDES[name]: int(value) for name, value in configs.items() if name in _SHARE_GROUP_OVERRIDES
        }
        return attrs.evolve(self, **own) if own else self


_SHARE_GROUP_OVERRIDES = {name.replace("consumer.", "share."): attribute for name, attribute in _GROUP_OVERRIDES.items()}


@attrs.frozen(kw_only=True)
class GroupSettings:
    """The configs of classic groups and committed offsets, with Apache Kafka's defaults."""

    initial_rebalance_delay_ms: int = 3_000
    """group.initial.rebalance.delay.ms"""
    min_session_timeout_ms: int = 6_000
    """group.min.session.timeout.ms"""
    max_session_timeout_ms: int = 1_800_000
    """group.max.session.timeout.ms"""
    max_size: int = 2**31 - 1
    """group.max.size"""
    new_member_join_timeout_ms: int = 300_000
    """How long a new member may wait in its first JoinGroup. As in Kafka, there is no property for this."""
    offset_metadata_max_bytes: int = 4_096
    """offset.metadata.max.bytes"""
    offsets_retention_ms: int = 10_080 * 60_000
    """offsets.retention.minutes"""
    offsets_retention_check_interval_ms: int = 600_000
    """offsets.retention.check.interval.ms"""
    offset_commit_timeout_ms: int = 5_000
    """offsets.commit.timeout.ms: how long a request waits for its records to be committed."""
    disabled_rules: Rules = NO_RULES
    """The safety rules that are switched off for demonstration. See `base.rules`."""

    def unsafe_skips(self, rule: Rule) -> bool:
        """Returns whether the safety rule is switched off, so that the caller must take its deliberately incorrect path."""
        return rule in self.disabled_rules
