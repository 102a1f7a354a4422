"""A share group: its members, their assignments, and the partitions that have durable state. Only replayed records change it.

Invariants
- Partitions are shared, so a member receives its target assignment without waiting for another member to revoke anything.
- A target assignment contains only partitions whose state is initialized.
"""

from __future__ import annotations

import enum
from collections import Counter
from collections.abc import Iterator
from typing import assert_never

import attrs

from raftkafka.coordinator.records import CoordinatorRecord
from raftkafka.group.modern.changes import EpochChange, MemberChange, TargetChange, TargetEpochChange, put_or_remove
from raftkafka.group.modern.draft import Draft
from raftkafka.group.modern.pacing import Pacing
from raftkafka.group.modern.values import INITIAL_GROUP_EPOCH, Partitions
from raftkafka.group.share.changes import Change, ShareAssignmentChange, StatesChange, encode
from raftkafka.group.share.values import Member, PartitionStates, ShareAssignment


class ShareGroupState(enum.Enum):
    """The state of a share group. The values are Kafka's names."""

    EMPTY = "Empty"
    STABLE = "Stable"


@attrs.define
class ShareGroup:
    """The replicated state of a share group. The fields that are not compared are not replicated."""

    group_id: str
    epoch: int = INITIAL_GROUP_EPOCH
    metadata_hash: int = 0
    target_epoch: int = INITIAL_GROUP_EPOCH
    assigned_ms: int = 0
    members: dict[str, Member] = attrs.field(factory=dict)
    targets: dict[str, Partitions] = attrs.field(factory=dict)
    assignments: dict[str, ShareAssignment] = attrs.field(factory=dict)
    states: PartitionStates = attrs.field(factory=PartitionStates)
    pacing: Pacing = attrs.field(factory=Pacing, eq=False, repr=False)
    is_initializing: bool = attrs.field(default=False, eq=False, repr=False)
    """Whether an initialization request to the share coordinator is in flight."""
    assigned_states: PartitionStates | None = attrs.field(default=None, eq=False, repr=False)
    """The last `states` that the target assignment was found to cover. It saves a check in most heartbeats."""

    _topics: Counter[str] | None = attrs.field(default=None, init=False, eq=False, repr=False)

    def copy(self) -> ShareGroup:
        """Returns a copy that can be changed without affecting this group."""
        copy = attrs.evolve(self, members=dict(self.members), targets=dict(self.targets), assignments=dict(self.assignments))
        copy._topics = self._topics
        return copy

    def record(self, change: Change) -> CoordinatorRecord:
        """Returns the record for a change to this group."""
        return encode(self.group_id, change)

    def apply(self, change: Change) -> bool:
        """Applies a change. Returns False if the change deletes the group."""
        match change:
            case EpochChange(epoch, metadata_hash):
                self.epoch, self.metadata_hash = epoch or 0, metadata_hash
                return epoch is not None
            case MemberChange(member_id, member):
                put_or_remove(self.members, member_id, member)
                self._topics = None
            case TargetEpochChange(epoch, assigned_ms):
                self.target_epoch, self.assigned_ms = INITIAL_GROUP_EPOCH if epoch is None else epoch, assigned_ms
            case TargetChange(member_id, partitions):
                put_or_remove(self.targets, member_id, partitions)
            case ShareAssignmentChange(member_id, current_assignment):
                put_or_remove(self.assignments, member_id, current_assignment)
            case StatesChange(states):
                self.states = states or PartitionStates()
            case _:
                assert_never(change)
        return True

    @property
    def state(self) -> ShareGroupState:
        return ShareGroupState.STABLE if self.members else ShareGroupState.EMPTY

    @property
    def topics(self) -> Counter[str]:
        """The subscribed topics, each with its number of subscribers."""
        if self._topics is None:
            self._topics = Counter(topic for member in self.members.values() for topic in member.topics)
        return self._topics

    def current_assignment(self, member_id: str) -> ShareAssignment:
        """Returns a member's current assignment."""
        return self.assignments.get(member_id) or ShareAssignment()

    def removal(self) -> Iterator[Change]:
        """Yields the changes that delete the group, which must be empty."""
        yield StatesChange(None)
        yield TargetEpochChange(None)
        yield EpochChange(None)


ShareDraft = Draft[ShareGroup, Change]


def removal_of_member(member_id: str) -> tuple[Change, ...]:
    """Returns the changes that remove a member."""
    return ShareAssignmentChange(member_id, None), TargetChange(member_id, None), MemberChange(member_id, None)
