"""The configs for record delivery in share groups. Each attribute is documented with its Kafka property name."""

from __future__ import annotations

import enum
from collections.abc import Mapping
from typing import Any

import attrs

from raftkafka.base.durations import duration_ms


class OffsetReset(enum.Enum):
    """The start offset of a share-partition that the group has never consumed."""

    EARLIEST = "earliest"
    LATEST = "latest"
    BY_DURATION = "by_duration"


@attrs.frozen(kw_only=True)
class ShareSettings:
    """Delivery configs with Apache Kafka's defaults. Groups override them as `share.*`, and broker defaults are `group.share.*`."""

    record_lock_duration_ms: int = 30_000
    """share.record.lock.duration.ms"""
    delivery_count_limit: int = 5
    """share.delivery.count.limit"""
    partition_max_record_locks: int = 2_000
    """share.partition.max.record.locks"""
    reads_committed: bool = False
    """share.isolation.level=read_committed"""
    offset_reset: OffsetReset = OffsetReset.LATEST
    """share.auto.offset.reset"""
    reset_duration_ms: int = 0
    """How far back BY_DURATION goes."""
    renews: bool = True
    """share.renew.acknowledge.enable"""

    def for_group(self, configs: Mapping[str, str]) -> ShareSettings:
        """Returns these configs with one group's overrides applied (`kafka-configs --entity-type groups`)."""
        own: dict[str, Any] = {_NUMBERS[name]: int(value) for name, value in configs.items() if name in _NUMBERS}
        if "share.isolation.level" in configs:
            own["reads_committed"] = configs["share.isolation.level"].lower() == "read_committed"
        if "share.renew.acknowledge.enable" in configs:
            own["renews"] = configs["share.renew.acknowledge.enable"].lower() == "true"
        if "share.auto.offset.reset" in configs:
            kind, _, duration = configs["share.auto.offset.reset"].partition(":")
            own["offset_reset"] = OffsetReset(kind)
            own["reset_duration_ms"] = duration_ms(duration) if duration else 0
        return attrs.evolve(self, **own) if own else self


_NUMBERS = {
    "share.record.lock.duration.ms": "record_lock_duration_ms",
    "share.delivery.count.limit": "delivery_count_limit",
    "share.partition.max.record.locks": "partition_max_record_locks",
}
