"""The configs that a consumer group or share group can override (KIP-848, KIP-932), and the broker configs that limit them."""

from __future__ import annotations

import attrs

from raftkafka.config.definition import (
    BOOLEAN,
    CLUSTER_WIDE,
    INT,
    STRING,
    ConfigDef,
    DynamicMode,
    broker_default_for,
    declare,
    declared_in,
)


@attrs.frozen(kw_only=True)
class GroupConfig:
    """The effective configs of one group."""

    consumer_assignment_interval_ms: int = declare(
        INT,
        1_000,
        "[0,...]",
        inherits=("group.consumer.assignment.interval.ms",),
        doc="The longest time that the coordinator waits between two target assignments of a changing consumer group.",
    )
    consumer_heartbeat_interval_ms: int = declare(
        INT,
        5_000,
        "[1,...]",
        inherits=("group.consumer.heartbeat.interval.ms",),
        doc="The time between the heartbeats of a member while its consumer group is stable.",
    )
    consumer_session_timeout_ms: int = declare(
        INT,
        45_000,
        "[1,...]",
        inherits=("group.consumer.session.timeout.ms",),
        doc="How long a member of a consumer group may send no heartbeat before the coordinator removes it.",
    )
    share_assignment_interval_ms: int = declare(
        INT,
        1_000,
        "[0,...]",
        inherits=("group.share.assignment.interval.ms",),
        doc="The longest time that the coordinator waits between two target assignments of a changing share group.",
    )
    share_auto_offset_reset: str = declare(
        STRING,
        "latest",
        doc="Where a share group starts in a partition that it has not read before: earliest, latest, or by_duration:<duration>.",
    )
    share_delivery_count_limit: int = declare(
        INT,
        5,
        "[2,...]",
        inherits=("group.share.delivery.count.limit",),
        doc="The number of times a record is delivered to a share group before it is archived.",
    )
    share_heartbeat_interval_ms: int = declare(
        INT,
        5_000,
        "[1,...]",
        inherits=("group.share.heartbeat.interval.ms",),
        doc="The time between the heartbeats of a member while its share group is stable.",
    )
    share_isolation_level: str = declare(
        STRING,
        "read_uncommitted",
        "(case insensitive) [read_committed, read_uncommitted]",
        doc="Whether a share group receives all records (read_uncommitted) or none from open and aborted transactions (read_committed).",
    )
    share_partition_max_record_locks: int = declare(
        INT,
        2_000,
        "[100,...]",
        inherits=("group.share.partition.max.record.locks",),
        doc="The maximum number of records of one partition that a share group may have in flight.",
    )
    share_record_lock_duration_ms: int = declare(
        INT,
        30_000,
        "[1000,...]",
        inherits=("group.share.record.lock.duration.ms",),
        doc="How long a member of a share group may hold a record without acknowledging it before it is delivered again.",
    )
    share_renew_acknowledge_enable: bool = declare(
        BOOLEAN, True, doc="Whether members of a share group may renew the acquisition locks of their records."
    )
    share_session_timeout_ms: int = declare(
        INT,
        45_000,
        "[1,...]",
        inherits=("group.share.session.timeout.ms",),
        doc="How long a member of a share group may send no heartbeat before the coordinator removes it.",
    )

    @property
    def reads_committed(self) -> bool:
        return self.share_isolation_level.lower() == "read_committed"


GROUP_CONFIGS = declared_in(GroupConfig)


def bounds_of(name: str) -> tuple[str, str]:
    """Returns the names of the broker configs that hold the lowest and the highest value of a group config."""
    protocol, _, setting = name.partition(".")
    setting = setting.removeprefix("num.")
    return f"group.{protocol}.min.{setting}", f"group.{protocol}.max.{setting}"


def _default(name: str, allowed: str | None = None, mode: DynamicMode = DynamicMode.READ_ONLY) -> ConfigDef:
    return broker_default_for("group", GROUP_CONFIGS[name], GROUP_CONFIGS[name].inherits[0], mode, allowed)


def _lowest(name: str, default: int, allowed: str) -> ConfigDef:
    return ConfigDef(bounds_of(name)[0], INT, default, allowed, doc=f"The lowest value that a group may set for {name}.")


def _highest(name: str, default: int, allowed: str) -> ConfigDef:
    return ConfigDef(bounds_of(name)[1], INT, default, allowed, doc=f"The highest value that a group may set for {name}.")


GROUP_DEFAULTS = (
    _default("consumer.assignment.interval.ms", mode=CLUSTER_WIDE),
    _lowest("consumer.assignment.interval.ms", 0, "[0,...]"),
    _highest("consumer.assignment.interval.ms", 15_000, "[0,...]"),
    _default("consumer.heartbeat.interval.ms"),
    _lowest("consumer.heartbeat.interval.ms", 5_000, "[1,...]"),
    _highest("consumer.heartbeat.interval.ms", 15_000, "[1,...]"),
    _default("consumer.session.timeout.ms"),
    _lowest("consumer.session.timeout.ms", 45_000, "[1,...]"),
    _highest("consumer.session.timeout.ms", 60_000, "[1,...]"),
    _default("share.assignment.interval.ms", mode=CLUSTER_WIDE),
    _lowest("share.assignment.interval.ms", 0, "[0,...]"),
    _highest("share.assignment.interval.ms", 15_000, "[0,...]"),
    _default("share.delivery.count.limit", "[2,...,10]"),
    _lowest("share.delivery.count.limit", 2, "[2,...,5]"),
    _highest("share.delivery.count.limit", 10, "[5,...,25]"),
    _default("share.heartbeat.interval.ms"),
    _lowest("share.heartbeat.interval.ms", 5_000, "[1,...]"),
    _highest("share.heartbeat.interval.ms", 15_000, "[1,...]"),
    _default("share.partition.max.record.locks", "[100,...,10000]"),
    _lowest("share.partition.max.record.locks", 100, "[100,...,2000]"),
    _highest("share.partition.max.record.locks", 4_000, "[2000,...,10000]"),
    _default("share.record.lock.duration.ms", "[1000,...,3600000]"),
    _lowest("share.record.lock.duration.ms", 15_000, "[1000,...,30000]"),
    _highest("share.record.lock.duration.ms", 60_000, "[30000,...,3600000]"),
    _default("share.session.timeout.ms"),
    _lowest("share.session.timeout.ms", 45_000, "[1,...]"),
    _highest("share.session.timeout.ms", 60_000, "[1,...]"),
)
"""The broker configs that supply the defaults of groups, and the range in which a group may override each."""
