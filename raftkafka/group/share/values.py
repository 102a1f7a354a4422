"""The immutable values that make up a share group and are stored in its records."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from typing import NamedTuple

import attrs

from raftkafka.base.ids import PartitionKey, TopicId
from raftkafka.group.modern.values import NO_PARTITIONS, Partitions


@attrs.frozen(kw_only=True)
class Member:
    """A member's metadata and subscription."""

    rack_id: str | None = None
    client_id: str = ""
    client_host: str = ""
    topics: tuple[str, ...] = ()
    """The subscribed topic names, sorted and without duplicates."""


@attrs.frozen(kw_only=True)
class ShareAssignment:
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
    def topic_ids(self) -> set[TopicId]:
        """All topics that may have state in the share coordinator."""
        return {*self.initializing, *self.initialized, *self.deleting}

    def without(self, topic_ids: Collection[TopicId]) -> PartitionStates:
        """Returns the states of all other topics."""
        return PartitionStates(
            initializing={topic_id: topic for topic_id, topic in self.initializing.items() if topic_id not in topic_ids},
            initialized={topic_id: topic for topic_id, topic in self.initialized.items() if topic_id not in topic_ids},
            deleting={topic_id: name for topic_id, name in self.deleting.items() if topic_id not in topic_ids},
        )

    @property
    def known(self) -> frozenset[PartitionKey]:
        """All partitions that may have state in the share coordinator."""
        topics = (*self.initializing.items(), *self.initialized.items())
        return frozenset(PartitionKey(topic_id, number) for topic_id, topic in topics for number in topic.partitions)
