"""The replicated state that consumer groups and share groups have in common."""

from __future__ import annotations

import abc
from collections import Counter
from enum import Enum
from typing import Any, Generic, Self, TypeVar, assert_never

import attrs

from raftkafka.coordinator.records import CoordinatorRecord
from raftkafka.group.modern.changes import (
    A,
    CommonChange,
    CurrentAssignmentChange,
    EpochChange,
    M,
    MemberChange,
    TargetChange,
    TargetEpochChange,
    put_or_remove,
)
from raftkafka.group.modern.pacing import Pacing
from raftkafka.group.modern.values import INITIAL_GROUP_EPOCH, Partitions


@attrs.define
class ModernGroup(abc.ABC, Generic[M, A]):
    """A group whose partitions the coordinator assigns. `M` is the type of a member, and `A` that of its current assignment."""

    group_id: str
    epoch: int = INITIAL_GROUP_EPOCH
    """The group epoch. It increases when the members, their subscriptions or the subscribed topics change."""
    metadata_hash: int = 0
    target_epoch: int = INITIAL_GROUP_EPOCH
    """The group epoch for which `targets` was computed."""
    assigned_ms: int = 0
    members: dict[str, M] = attrs.field(factory=dict)
    targets: dict[str, Partitions] = attrs.field(factory=dict)
    """The target assignment of each member."""
    current_assignments: dict[str, A] = attrs.field(factory=dict)
    pacing: Pacing = attrs.field(factory=Pacing, eq=False, repr=False)
    _topics: Counter[str] | None = attrs.field(default=None, init=False, eq=False, repr=False)

    @property
    @abc.abstractmethod
    def topics(self) -> Counter[str]:
        """The subscribed topics, each with its number of subscribers."""

    @property
    @abc.abstractmethod
    def state(self) -> Enum:
        """The state of the group. Its value is Kafka's name for it."""

    @abc.abstractmethod
    def record(self, change: Any) -> CoordinatorRecord:
        """Returns the record for a change to this group."""

    def copy(self) -> Self:
        """Returns a copy that can be changed without affecting this group."""
        copy = attrs.evolve(
            self, members=dict(self.members), targets=dict(self.targets), current_assignments=dict(self.current_assignments)
        )
        copy._topics = self._topics
        return copy

    def apply(self, change: CommonChange[M, A]) -> bool:
        """Applies a change. Returns False if the change deletes the group."""
        match change:  # the first cases occur by the thousand, and a pattern without fields matches three times faster
            case MemberChange():
                put_or_remove(self.members, change.member_id, change.member)
                self._topics = None
            case TargetChange():
                put_or_remove(self.targets, change.member_id, change.partitions)
            case CurrentAssignmentChange():
                put_or_remove(self.current_assignments, change.member_id, change.current_assignment)
            case EpochChange(epoch, metadata_hash):
                self.epoch, self.metadata_hash = epoch or 0, metadata_hash
                return epoch is not None
            case TargetEpochChange(epoch, assigned_ms):
                self.target_epoch, self.assigned_ms = INITIAL_GROUP_EPOCH if epoch is None else epoch, assigned_ms
            case _:
                assert_never(change)
        return True


G = TypeVar("G", bound=ModernGroup[Any, Any])
