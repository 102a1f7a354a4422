"""A share group: its members, their assignments, and the partitions that have durable state. Only replayed records change it.

Invariants
- Partitions are shared, so a member receives its target assignment without waiting for another member to revoke anything.
- A target assignment contains only partitions whose state is initialized.
"""

from __future__ import annotations

import enum
from collections import Counter
from collections.abc import Iterator, Mapping
from typing import NamedTuple, TypeVar, assert_never

import attrs

from raftkafka.base.ids import PartitionKey, TopicId
from raftkafka.group.consumer.pace import Pace
from raftkafka.group.consumer.values import INITIAL_GROUP_EPOCH, NO_PARTITIONS, Partitions

K = TypeVar("K")
V = TypeVar("V")


class ShareGroupState(enum.Enum):
    """The state of a share group. The values are Kafka's names."""

    EMPTY = "Empty"
    STABLE = "Stable"


@attrs.frozen(kw_only=True)
class Member:
    """A member's metadata and subscription."""

    rack_id: str | None = None
    client_id: str = ""
    client_host: str = ""
    topics: tuple[str, ...] = ()
    """The subscribed topic names, sorted and without duplicates."""


@attrs.frozen(kw_only=True)
class Reading:
    """A member's current assignment, and the epoch at which the member received it."""

    epoch: int = 0
    previous_epoch: int = 0
    partitions: Partitions = NO_PARTITIONS


class TopicStates(NamedTuple):
    """A topic name and a set of its partition numbers."""

    name: str
    partitions: frozenset[int]


@attrs.frozen(kw_only=True)
class PartitionStates:
    """The partitions whose durable state is being initialized, is initialized, or is being deleted, by topic id."""

    initializing: Mapping[TopicId, TopicStates] = attrs.field(factory=dict)
    initialized: Mapping[TopicId, TopicStates] = attrs.field(factory=dict)
    deleting: Mapping[TopicId, str] = attrs.field(factory=dict)
    """The names of the topics whose state is being deleted."""

    @property
    def known(self) -> frozenset[PartitionKey]:
        """All partitions that may have state in the share coordinator."""
        topics = (*self.initializing.items(), *self.initialized.items())
        return frozenset(PartitionKey(topic_id, number) for topic_id, topic in topics for number in topic.partitions)


@attrs.frozen
class EpochChange:
    """The group is at this epoch; None takes it away. `metadata_hash` stands for the topics that it wants, as they were."""

    epoch: int | None
    metadata_hash: int = 0


@attrs.frozen
class MemberChange:
    """Who a member is; None takes it away."""

    member_id: str
    member: Member | None


@attrs.frozen
class TargetEpochChange:
    """The targets are those of this epoch of the group, computed at `assigned_ms` (since 1970)."""

    epoch: int | None
    assigned_ms: int = 0


@attrs.frozen
class TargetChange:
    """What a member should read."""

    member_id: str
    partitions: Partitions | None


@attrs.frozen
class ReadingChange:
    """Sets a member's current assignment."""

    member_id: str
    reading: Reading | None


@attrs.frozen
class StatesChange:
    """Sets which partitions have durable state."""

    states: PartitionStates | None


Change = EpochChange | MemberChange | TargetEpochChange | TargetChange | ReadingChange | StatesChange


@attrs.define
class ShareGroup:
    """The replicated state of a share group. Only `pace` and `is_initializing` are not replicated."""

    group_id: str
    epoch: int = INITIAL_GROUP_EPOCH
    metadata_hash: int = 0
    target_epoch: int = INITIAL_GROUP_EPOCH
    assigned_ms: int = 0
    members: dict[str, Member] = attrs.field(factory=dict)
    targets: dict[str, Partitions] = attrs.field(factory=dict)
    readings: dict[str, Reading] = attrs.field(factory=dict)
    states: PartitionStates = attrs.field(factory=PartitionStates)
    pace: Pace = attrs.field(factory=Pace, eq=False, repr=False)
    is_initializing: bool = attrs.field(default=False, eq=False, repr=False)
    """Whether an initialization request to the share coordinator is in flight."""

    _topics: Counter[str] | None = attrs.field(default=None, init=False, eq=False, repr=False)

    def copy(self) -> ShareGroup:
        """Returns a copy that can be changed without affecting this group."""
        copy = attrs.evolve(self, members=dict(self.members), targets=dict(self.targets), readings=dict(self.readings))
        copy._topics = self._topics
        return copy

    def apply(self, change: Change) -> bool:
        """Applies a change. Returns False if the change deletes the group."""
        match change:
            case EpochChange(epoch, metadata_hash):
                self.epoch, self.metadata_hash = epoch or 0, metadata_hash
                return epoch is not None
            case MemberChange(member_id, member):
                _put(self.members, member_id, member)
                self._topics = None
            case TargetEpochChange(epoch, assigned_ms):
                self.target_epoch, self.assigned_ms = INITIAL_GROUP_EPOCH if epoch is None else epoch, assigned_ms
            case TargetChange(member_id, partitions):
                _put(self.targets, member_id, partitions)
            case ReadingChange(member_id, reading):
                _put(self.readings, member_id, reading)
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

    def reading(self, member_id: str) -> Reading:
        """Returns a member's current assignment."""
        return self.readings.get(member_id) or Reading()

    def removal(self) -> Iterator[Change]:
        """Yields the changes that delete the group, which must be empty."""
        yield StatesChange(None)
        yield TargetEpochChange(None)
        yield EpochChange(None)


def removal_of_member(member_id: str) -> tuple[Change, ...]:
    """Returns the changes that remove a member."""
    return ReadingChange(member_id, None), TargetChange(member_id, None), MemberChange(member_id, None)


def _put(entries: dict[K, V], key: K, value: V | None) -> None:
    if value is None:
        entries.pop(key, None)
    else:
        entries[key] = value
