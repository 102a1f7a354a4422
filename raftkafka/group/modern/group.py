"""The interface through which the common code uses a `ConsumerGroup` or a `ShareGroup`."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from enum import Enum
from typing import Any, Protocol, TypeVar

from raftkafka.coordinator.records import CoordinatorRecord
from raftkafka.group.modern.pacing import Pacing
from raftkafka.group.modern.values import Partitions

G = TypeVar("G", bound="ModernGroup")


class ModernGroup(Protocol):
    """The replicated state of a group whose partitions the coordinator assigns."""

    group_id: str
    epoch: int
    """The group epoch. It increases when the members, their subscriptions or the subscribed topics change."""
    metadata_hash: int
    target_epoch: int
    """The group epoch for which `targets` was computed."""
    targets: dict[str, Partitions]
    """The target assignment of each member."""
    pacing: Pacing

    @property
    def members(self) -> Mapping[str, object]: ...

    @property
    def topics(self) -> Iterable[str]:
        """The topics that at least one member subscribes to."""

    @property
    def state(self) -> Enum:
        """The state of the group. Its value is Kafka's name for it."""

    def copy(self: G) -> G:
        """Returns a copy that can be changed without affecting this group."""

    def record(self, change: Any) -> CoordinatorRecord:
        """Returns the record for a change to this group."""

    def apply(self, change: Any) -> bool:
        """Applies a change. Returns False if the change deletes the group."""
