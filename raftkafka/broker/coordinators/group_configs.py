"""The effective config of each group: the broker's static and dynamic defaults, with the group's overrides (KIP-848, KIP-932)."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from typing import Any, Generic, Protocol, TypeVar

from raftkafka.broker.config.broker_config import BrokerConfig
from raftkafka.group.settings import CONSUMER_ASSIGNORS, ConsumerGroupSettings, MigrationPolicy, ShareGroupSettings
from raftkafka.metadata.configs import ResourceType
from raftkafka.metadata.image import MetadataImage
from raftkafka.share.settings import ShareSettings

BOUNDS: Mapping[str, Callable[[BrokerConfig], tuple[int, int]]] = {
    "consumer.session.timeout.ms": lambda config: (
        config.group_consumer_min_session_timeout_ms,
        config.group_consumer_max_session_timeout_ms,
    ),
    "consumer.heartbeat.interval.ms": lambda config: (
        config.group_consumer_min_heartbeat_interval_ms,
        config.group_consumer_max_heartbeat_interval_ms,
    ),
    "consumer.assignment.interval.ms": lambda config: (
        config.group_consumer_min_assignment_interval_ms,
        config.group_consumer_max_assignment_interval_ms,
    ),
    "share.session.timeout.ms": lambda config: (config.group_share_min_session_timeout_ms, config.group_share_max_session_timeout_ms),
    "share.heartbeat.interval.ms": lambda config: (
        config.group_share_min_heartbeat_interval_ms,
        config.group_share_max_heartbeat_interval_ms,
    ),
    "share.assignment.interval.ms": lambda config: (
        config.group_share_min_assignment_interval_ms,
        config.group_share_max_assignment_interval_ms,
    ),
    "share.record.lock.duration.ms": lambda config: (
        config.group_share_min_record_lock_duration_ms,
        config.group_share_max_record_lock_duration_ms,
    ),
    "share.delivery.count.limit": lambda config: (config.group_share_min_delivery_count_limit, config.group_share_max_delivery_count_limit),
    "share.partition.max.record.locks": lambda config: (
        config.group_share_min_partition_max_record_locks,
        config.group_share_max_partition_max_record_locks,
    ),
}
"""The configs that a group may override, each with its allowed range (`group.KIND.min...` to `group.KIND.max...`)."""


def consumer_group_settings(config: BrokerConfig) -> ConsumerGroupSettings:
    """Returns the defaults for a consumer group."""
    return ConsumerGroupSettings(
        session_timeout_ms=config.group_consumer_session_timeout_ms,
        heartbeat_interval_ms=config.group_consumer_heartbeat_interval_ms,
        assignment_interval_ms=config.group_consumer_assignment_interval_ms,
        max_size=config.group_consumer_max_size,
        assignors=tuple(config.group_consumer_assignors),
        migration_policy=MigrationPolicy(config.group_consumer_migration_policy.lower()),
        has_fixed_intervals=config.like_kafka,
    )


def share_group_settings(config: BrokerConfig) -> ShareGroupSettings:
    """Returns the membership defaults for a share group."""
    return ShareGroupSettings(
        session_timeout_ms=config.group_share_session_timeout_ms,
        heartbeat_interval_ms=config.group_share_heartbeat_interval_ms,
        assignment_interval_ms=config.group_share_assignment_interval_ms,
        max_size=config.group_share_max_size,
        has_fixed_intervals=config.like_kafka,
    )


def share_settings(config: BrokerConfig) -> ShareSettings:
    """Returns the record delivery defaults for a share group."""
    return ShareSettings(
        record_lock_duration_ms=config.group_share_record_lock_duration_ms,
        delivery_count_limit=config.group_share_delivery_count_limit,
        partition_max_record_locks=config.group_share_partition_max_record_locks,
    )


def group_config_errors(values: Mapping[str, Any]) -> Iterator[tuple[str, str]]:
    """Yields the key and an error message for each invalid group default. A default must be in the range that is allowed for overrides."""
    for name in BOUNDS:
        kind, _, rest = name.partition(".")
        key, least, most = f"group.{name}", f"group.{kind}.min.{rest}", f"group.{kind}.max.{rest}"
        if not values[least] <= values[key] <= values[most]:
            yield key, f"it is {values[key]}, which must be from {values[least]} ({least}) to {values[most]} ({most})."
    for name in values["group.consumer.assignors"]:
        if name not in CONSUMER_ASSIGNORS:
            yield "group.consumer.assignors", f"there is no assignor {name}. The assignors are {' and '.join(CONSUMER_ASSIGNORS)}."
    if "classic" not in values["group.coordinator.rebalance.protocols"]:
        yield "group.coordinator.rebalance.protocols", "it must include classic."


class GroupOverridable(Protocol):
    """A set of group defaults that can apply a group's overrides."""

    def for_group(self: S, configs: Mapping[str, str]) -> S: ...


S = TypeVar("S", bound=GroupOverridable)


class EffectiveGroupSettings(Generic[S]):
    """Returns the effective settings of a group when called with its id, and caches them.

    `config` and `image` return the current broker config and metadata image. `defaults_from` derives the defaults from the broker config.
    """

    def __init__(
        self, defaults_from: Callable[[BrokerConfig], S], config: Callable[[], BrokerConfig], image: Callable[[], MetadataImage]
    ) -> None:
        self._defaults_from = defaults_from
        self._config = config
        self._image = image
        self._defaults: tuple[BrokerConfig, S] | None = None
        self._by_group: dict[str, tuple[Mapping[str, str], S]] = {}
        """For each group with overrides: the overrides, and the settings that were computed from them."""

    def __call__(self, group_id: str) -> S:
        config = self._config()
        if self._defaults is None or self._defaults[0] is not config:
            self._defaults = config, self._defaults_from(config)
            self._by_group.clear()
        own, settings = self._image().configs.get(ResourceType.GROUP, group_id), self._defaults[1]
        if not own:
            return settings
        known = self._by_group.get(group_id)
        if known is None or known[0] is not own:
            if len(self._by_group) > len(self._image().configs.by_resource):
                self._by_group.clear()  # some entries are for groups whose settings were deleted
            known = self._by_group[group_id] = own, settings.for_group(_within_bounds(own, config))
        return known[1]


def _within_bounds(configs: Mapping[str, str], config: BrokerConfig) -> dict[str, str]:
    """Clamps a group's overrides to this broker's ranges. The broker that validated them may have had different ranges."""
    bounded = dict(configs)
    for name in configs.keys() & BOUNDS.keys():
        least, most = BOUNDS[name](config)
        bounded[name] = str(min(max(int(configs[name]), least), most))
    return bounded
