"""The settings of groups as they are now: those of the broker, dynamic ones included, with what was set for a group (KIP-848, KIP-932)."""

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
"""Settings that a group may have for itself, and between which values: `group.KIND.min...` and `group.KIND.max...`."""


def consumer_group_settings(config: BrokerConfig) -> ConsumerGroupSettings:
    """What holds for a consumer group that has nothing of its own."""
    return ConsumerGroupSettings(
        session_timeout_ms=config.group_consumer_session_timeout_ms,
        heartbeat_interval_ms=config.group_consumer_heartbeat_interval_ms,
        assignment_interval_ms=config.group_consumer_assignment_interval_ms,
        max_size=config.group_consumer_max_size,
        assignors=tuple(config.group_consumer_assignors),
        migration_policy=MigrationPolicy(config.group_consumer_migration_policy.lower()),
    )


def share_group_settings(config: BrokerConfig) -> ShareGroupSettings:
    """What holds for the members of a share group that has nothing of its own."""
    return ShareGroupSettings(
        session_timeout_ms=config.group_share_session_timeout_ms,
        heartbeat_interval_ms=config.group_share_heartbeat_interval_ms,
        assignment_interval_ms=config.group_share_assignment_interval_ms,
        max_size=config.group_share_max_size,
    )


def share_settings(config: BrokerConfig) -> ShareSettings:
    """How such a group reads."""
    return ShareSettings(
        record_lock_duration_ms=config.group_share_record_lock_duration_ms,
        delivery_count_limit=config.group_share_delivery_count_limit,
        partition_max_record_locks=config.group_share_partition_max_record_locks,
    )


def faults_of_group_settings(values: Mapping[str, Any]) -> Iterator[tuple[str, str]]:
    """What is wrong with the settings of groups, each with its key: they must be what a group may have for itself."""
    for name in BOUNDS:
        kind, _, rest = name.partition(".")
        key, least, most = f"group.{name}", f"group.{kind}.min.{rest}", f"group.{kind}.max.{rest}"
        if not values[least] <= values[key] <= values[most]:
            yield key, f"it is {values[key]}, which must be from {values[least]} ({least}) to {values[most]} ({most})."
    for name in values["group.consumer.assignors"]:
        if name not in CONSUMER_ASSIGNORS:
            yield "group.consumer.assignors", f"there is no assignor {name}. There are {' and '.join(CONSUMER_ASSIGNORS)}."
    if "classic" not in values["group.coordinator.rebalance.protocols"]:
        yield "group.coordinator.rebalance.protocols", "it must have classic, which every broker serves."


class OfGroups(Protocol):
    """Settings that a group can have for itself."""

    def for_group(self: S, configs: Mapping[str, str]) -> S: ...


S = TypeVar("S", bound=OfGroups)


class SettingsInEffect(Generic[S]):
    """The settings of each group, by its id; `config` and `image` say what they are now, `of_broker` what a group has by default."""

    def __init__(
        self, of_broker: Callable[[BrokerConfig], S], config: Callable[[], BrokerConfig], image: Callable[[], MetadataImage]
    ) -> None:
        self._of_broker = of_broker
        self._config = config
        self._image = image
        self._of_all: tuple[BrokerConfig, S] | None = None
        self._of_groups: dict[str, tuple[Mapping[str, str], S]] = {}
        """Those of groups with settings of their own, and what these were made from."""

    def __call__(self, group_id: str) -> S:
        config = self._config()
        if self._of_all is None or self._of_all[0] is not config:
            self._of_all = config, self._of_broker(config)
            self._of_groups.clear()
        own, settings = self._image().configs.get(ResourceType.GROUP, group_id), self._of_all[1]
        if not own:
            return settings
        known = self._of_groups.get(group_id)
        if known is None or known[0] is not own:
            if len(self._of_groups) > len(self._image().configs.by_resource):
                self._of_groups.clear()  # some entries are for groups whose settings were deleted
            known = self._of_groups[group_id] = own, settings.for_group(_within_bounds(own, config))
        return known[1]


def _within_bounds(configs: Mapping[str, str], config: BrokerConfig) -> dict[str, str]:
    """What was set for a group was checked by the broker that was asked, which may have had other bounds."""
    bounded = dict(configs)
    for name in configs.keys() & BOUNDS.keys():
        least, most = BOUNDS[name](config)
        bounded[name] = str(min(max(int(configs[name]), least), most))
    return bounded
