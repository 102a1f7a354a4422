"""A consumer group: its members and their target and current assignments. Only replayed records change it.

```
   a subscription, member or topic changes    the target is computed     every member reaches its target
   group epoch is bumped ───────▶ Assigning ───────────────▶ Reconciling ───────────────▶ Stable
```

Invariants
- C1: at most one member owns a partition. Ownership starts when the coordinator assigns the partition, and ends when the member confirms
  the revocation, leaves or is removed.
- A member epoch is at most the epoch of the target assignment that the member has reached, and never exceeds the group epoch.
- Nothing depends on the order of the members, because the order changes after a coordinator failover.
"""

from __future__ import annotations

import enum
from collections import Counter
from collections.abc import Iterator
from typing import Self

import attrs

from raftkafka.base.ids import PartitionKey
from raftkafka.coordinator.records import CoordinatorRecord
from raftkafka.group.consumer.changes import Change, RegexChange, encode
from raftkafka.group.consumer.values import CurrentAssignment, Member, ResolvedRegex
from raftkafka.group.modern.changes import (
    CurrentAssignmentChange,
    EpochChange,
    MemberChange,
    TargetEpochChange,
    put_or_remove,
    removal_of_member,
)
from raftkafka.group.modern.draft import Draft
from raftkafka.group.modern.group import ModernGroup
from raftkafka.group.modern.values import NO_PARTITIONS, Partitions

NO_ASSIGNMENT = CurrentAssignment()


class ConsumerGroupState(enum.Enum):
    """The state of a consumer group. The values are Kafka's names."""

    EMPTY = "Empty"
    ASSIGNING = "Assigning"
    RECONCILING = "Reconciling"
    STABLE = "Stable"


@attrs.define
class ConsumerGroup(ModernGroup[Member, CurrentAssignment]):
    """The replicated state of a consumer group."""

    regexes: dict[str, ResolvedRegex] = attrs.field(factory=dict)
    _owners: dict[PartitionKey, str] | None = attrs.field(default=None, init=False, eq=False, repr=False)
    _shares_owners: bool = attrs.field(default=False, init=False, eq=False, repr=False)
    """Whether a copy of the group may share `_owners`, which must then be copied before it is changed."""
    _static_members: dict[str, str] | None = attrs.field(default=None, init=False, eq=False, repr=False)

    def copy(self) -> Self:
        """Returns a copy that can be changed without affecting this group."""
        copy = super().copy()
        copy.regexes = dict(self.regexes)
        copy._owners = self.owners
        copy._static_members = self._static_members
        copy._shares_owners = self._shares_owners = True
        return copy

    def record(self, change: Change) -> CoordinatorRecord:
        """Returns the record for a change to this group."""
        return encode(self.group_id, change)

    def apply(self, change: Change) -> bool:
        """Applies a change. Returns False if the change deletes the group."""
        if isinstance(change, RegexChange):
            put_or_remove(self.regexes, change.regex, change.resolved)
            self._topics = None
            return True
        if isinstance(change, MemberChange):
            self._static_members = None
        elif isinstance(change, CurrentAssignmentChange) and self._owners is not None:
            self._owners = self._owners.copy() if self._shares_owners else self._owners
            self._shares_owners = False
            before = self.current_assignment(change.member_id)
            _update_owners(self._owners, change.member_id, before, change.current_assignment or NO_ASSIGNMENT)
        return super().apply(change)

    # --- members

    def current_assignment(self, member_id: str) -> CurrentAssignment:
        """Returns a member's current assignment."""
        return self.current_assignments.get(member_id, NO_ASSIGNMENT)

    def target(self, member_id: str) -> Partitions:
        """Returns a member's target assignment."""
        return self.targets.get(member_id, NO_PARTITIONS)

    def static_member(self, instance_id: str | None) -> str | None:
        """Returns the id of the member with this instance id, if any."""
        if instance_id is None:
            return None
        if self._static_members is None:
            self._static_members = {
                member.instance_id: member_id for member_id, member in self.members.items() if member.instance_id is not None
            }
        return self._static_members.get(instance_id)

    @property
    def owners(self) -> dict[PartitionKey, str]:
        """The owner of each partition. A member owns a revoked partition until it confirms the revocation."""
        if self._owners is None:
            self._owners = {}
            for member_id, current_assignment in self.current_assignments.items():
                self._owners.update(dict.fromkeys((*current_assignment.assigned, *current_assignment.revoked), member_id))
        return self._owners

    @property
    def state(self) -> ConsumerGroupState:
        """The state of the group. Computing it iterates over all members."""
        if not self.members:
            return ConsumerGroupState.EMPTY
        if self.epoch > self.target_epoch:
            return ConsumerGroupState.ASSIGNING
        if all(self.current_assignment(member_id).is_at(self.target_epoch) for member_id in self.members):
            return ConsumerGroupState.STABLE
        return ConsumerGroupState.RECONCILING

    @property
    def is_empty(self) -> bool:
        """Whether the group has no members."""
        return not self.members

    @property
    def has_only_classic_members(self) -> bool:
        """Whether the group has members and all of them use the classic protocol."""
        return bool(self.members) and all(member.classic is not None for member in self.members.values())

    # --- topics

    def subscribed_topics_of(self, member: Member) -> frozenset[str]:
        """Returns the topics that a member subscribes to, by name or through its regular expression if that has been resolved."""
        return self._resolve_subscription(member.topics, member.regex)

    def _resolve_subscription(self, topics: tuple[str, ...], regex: str) -> frozenset[str]:
        resolved = self.regexes.get(regex) if regex else None
        return frozenset(topics) if resolved is None else frozenset((*topics, *resolved.topics))

    @property
    def topics(self) -> Counter[str]:
        """The subscribed topics, each with its number of subscribers."""
        if self._topics is None:
            self._topics = Counter()
            for subscription, count in Counter((member.topics, member.regex) for member in self.members.values()).items():
                self._topics.update(dict.fromkeys(self._resolve_subscription(*subscription), count))
        return self._topics

    def is_subscribed_to(self, topic: str) -> bool:
        """Returns whether any member subscribes to the topic."""
        return topic in self.topics

    def unused_since_ms(self, topic: str, committed_ms: int) -> int | None:
        """Returns the wall-clock time at which the retention period of an offset in the topic began, or None if it is still in use."""
        return None if self.is_subscribed_to(topic) else committed_ms

    # --- deletion

    def removal(self) -> Iterator[Change]:
        """Yields the changes that delete the group and all its members."""
        for member_id in sorted(self.members):
            yield from removal_of_member(member_id)
        for regex in sorted(self.regexes):
            yield RegexChange(regex, None)
        yield TargetEpochChange(None)
        yield EpochChange(None)


ConsumerDraft = Draft[ConsumerGroup, Change]


def _update_owners(owners: dict[PartitionKey, str], member_id: str, before: CurrentAssignment, after: CurrentAssignment) -> None:
    """Updates `owners` after a member's current assignment has changed."""
    for partition in (*before.assigned, *before.revoked):
        if owners.get(partition) == member_id:
            del owners[partition]
    owners.update(dict.fromkeys((*after.assigned, *after.revoked), member_id))
