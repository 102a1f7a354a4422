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
from typing import assert_never

import attrs

from raftkafka.base.ids import PartitionKey
from raftkafka.coordinator.records import CoordinatorRecord
from raftkafka.group.consumer.changes import Change, CurrentAssignmentChange, RegexChange, encode
from raftkafka.group.consumer.values import CurrentAssignment, Member, ResolvedRegex
from raftkafka.group.modern.changes import EpochChange, MemberChange, TargetChange, TargetEpochChange, put_or_remove
from raftkafka.group.modern.draft import Draft
from raftkafka.group.modern.pacing import Pacing
from raftkafka.group.modern.values import INITIAL_GROUP_EPOCH, NO_PARTITIONS, Partitions

NO_ASSIGNMENT = CurrentAssignment()


class ConsumerGroupState(enum.Enum):
    """The state of a consumer group. The values are Kafka's names."""

    EMPTY = "Empty"
    ASSIGNING = "Assigning"
    RECONCILING = "Reconciling"
    STABLE = "Stable"


@attrs.define
class ConsumerGroup:
    """The replicated state of a consumer group."""

    group_id: str
    epoch: int = INITIAL_GROUP_EPOCH
    metadata_hash: int = 0
    target_epoch: int = INITIAL_GROUP_EPOCH
    assigned_ms: int = 0
    members: dict[str, Member] = attrs.field(factory=dict)
    targets: dict[str, Partitions] = attrs.field(factory=dict)
    current_assignments: dict[str, CurrentAssignment] = attrs.field(factory=dict)
    regexes: dict[str, ResolvedRegex] = attrs.field(factory=dict)
    pacing: Pacing = attrs.field(factory=Pacing, eq=False, repr=False)
    _owners: dict[PartitionKey, str] | None = attrs.field(default=None, init=False, eq=False, repr=False)
    _shares_owners: bool = attrs.field(default=False, init=False, eq=False, repr=False)
    """Whether a copy of the group may share `_owners`, which must then be copied before it is changed."""
    _static_members: dict[str, str] | None = attrs.field(default=None, init=False, eq=False, repr=False)
    _topics: Counter[str] | None = attrs.field(default=None, init=False, eq=False, repr=False)

    def copy(self) -> ConsumerGroup:
        """Returns a copy that can be changed without affecting this group."""
        copy = attrs.evolve(
            self,
            members=dict(self.members),
            targets=dict(self.targets),
            current_assignments=dict(self.current_assignments),
            regexes=dict(self.regexes),
        )
        copy._owners = self.owners
        copy._static_members = self._static_members
        copy._topics = self._topics
        copy._shares_owners = self._shares_owners = True
        return copy

    def record(self, change: Change) -> CoordinatorRecord:
        """Returns the record for a change to this group."""
        return encode(self.group_id, change)

    def apply(self, change: Change) -> bool:
        """Applies a change. Returns False if the change deletes the group."""
        match change:  # the first cases occur by the thousand, and a pattern without fields matches three times faster
            case MemberChange():
                put_or_remove(self.members, change.member_id, change.member)
                self._static_members = self._topics = None
            case TargetChange():
                put_or_remove(self.targets, change.member_id, change.partitions)
            case CurrentAssignmentChange():
                if self._owners is not None:
                    self._owners = self._owners.copy() if self._shares_owners else self._owners
                    self._shares_owners = False
                    _update_owners(
                        self._owners,
                        change.member_id,
                        self.current_assignment(change.member_id),
                        change.current_assignment or NO_ASSIGNMENT,
                    )
                put_or_remove(self.current_assignments, change.member_id, change.current_assignment)
            case EpochChange(epoch, metadata_hash):
                self.epoch, self.metadata_hash = epoch or 0, metadata_hash
                return epoch is not None
            case TargetEpochChange(epoch, assigned_ms):
                self.target_epoch, self.assigned_ms = INITIAL_GROUP_EPOCH if epoch is None else epoch, assigned_ms
            case RegexChange(regex, resolved):
                put_or_remove(self.regexes, regex, resolved)
                self._topics = None
            case _:
                assert_never(change)
        return True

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


def removal_of_member(member_id: str) -> tuple[Change, ...]:
    """Returns the changes that remove a member."""
    return CurrentAssignmentChange(member_id, None), TargetChange(member_id, None), MemberChange(member_id, None)


def _update_owners(owners: dict[PartitionKey, str], member_id: str, before: CurrentAssignment, after: CurrentAssignment) -> None:
    """Updates `owners` after a member's current assignment has changed."""
    for partition in (*before.assigned, *before.revoked):
        if owners.get(partition) == member_id:
            del owners[partition]
    owners.update(dict.fromkeys((*after.assigned, *after.revoked), member_id))
