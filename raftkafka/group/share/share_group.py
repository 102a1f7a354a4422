"""A share group: its members, their assignments, and the partitions that have durable state. Only replayed records change it.

Invariants
- Partitions are shared, so a member receives its target assignment without waiting for another member to revoke anything.
- A target assignment contains only partitions whose state is initialized.
"""

from __future__ import annotations

import enum
from collections import Counter
from collections.abc import Iterator

import attrs

from raftkafka.coordinator.records import CoordinatorRecord
from raftkafka.group.modern.changes import EpochChange, TargetEpochChange
from raftkafka.group.modern.draft import Draft
from raftkafka.group.modern.group import ModernGroup
from raftkafka.group.share.changes import Change, StatesChange, encode
from raftkafka.group.share.values import Member, PartitionStates, ShareAssignment


class ShareGroupState(enum.Enum):
    """The state of a share group. The values are Kafka's names."""

    EMPTY = "Empty"
    STABLE = "Stable"


@attrs.define
class ShareGroup(ModernGroup[Member, ShareAssignment]):
    """The replicated state of a share group. The fields that are not compared are not replicated."""

    states: PartitionStates = attrs.field(factory=PartitionStates)
    is_initializing: bool = attrs.field(default=False, eq=False, repr=False)
    """Whether an initialization request to the share coordinator is in flight."""
    assigned_states: PartitionStates | None = attrs.field(default=None, eq=False, repr=False)
    """The last `states` that the target assignment was found to cover. It saves a check in most heartbeats."""

    def record(self, change: Change) -> CoordinatorRecord:
        """Returns the record for a change to this group."""
        return encode(self.group_id, change)

    def apply(self, change: Change) -> bool:
        """Applies a change. Returns False if the change deletes the group."""
        if isinstance(change, StatesChange):
            self.states = change.states or PartitionStates()
            return True
        return super().apply(change)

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
        return self.current_assignments.get(member_id) or ShareAssignment()

    def removal(self) -> Iterator[Change]:
        """Yields the changes that delete the group, which must be empty."""
        yield StatesChange(None)
        yield TargetEpochChange(None)
        yield EpochChange(None)


ShareDraft = Draft[ShareGroup, Change]
