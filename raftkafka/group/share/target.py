"""Tracks the topics that a share group subscribes to, and computes its target assignment.

Sources: KIP-932; Apache Kafka's GroupMetadataManager. The metadata hash is computed differently from Kafka's.
"""

from __future__ import annotations

from collections import Counter
from functools import partial
from itertools import count

import attrs

from raftkafka.base.ids import TopicId
from raftkafka.base.scheduler import INLINE_BUDGET_US
from raftkafka.coordinator.timers import Instant
from raftkafka.group.context import TopicResolver
from raftkafka.group.group_table import GroupTable
from raftkafka.group.modern.target import US_PER_TARGET, assign_in_background, assign_now, update_group_epoch
from raftkafka.group.modern.values import INITIAL_GROUP_EPOCH, NO_PARTITIONS, Assigning
from raftkafka.group.share.assignor import US_PER_PARTITION, assign_simple
from raftkafka.group.share.changes import StatesChange
from raftkafka.group.share.share_group import ShareDraft, ShareGroup


def refresh_group_epoch(draft: ShareDraft, topics: TopicResolver, *, changed: bool) -> None:
    """Bumps the group epoch if the group has `changed`, or if the metadata of its subscribed topics has changed."""
    update_group_epoch(draft, topics, changed=changed, prune=partial(_forget_deleted_topics, draft, topics))


def has_unassigned_partitions(group: ShareGroup) -> bool:
    """Returns whether subscribed partitions have been initialized since the current target assignment was computed."""
    if group.epoch > group.target_epoch or group.assigned_states is group.states:
        return False
    assigned = Counter(partition.topic_id for partition in NO_PARTITIONS.union(*group.targets.values()))
    subscribed = {topic_id for topic_id, topic in group.states.initialized.items() if topic.name in group.topics}
    if any(assigned[topic_id] < count for topic_id, count in readable_counts(group).items() if topic_id in subscribed):
        return True
    group.assigned_states = group.states
    return False


def _forget_deleted_topics(draft: ShareDraft, topics: TopicResolver) -> None:
    """Drops deleted topics from the group's partition states. The share coordinator deletes their durable state on its own."""
    states = draft.group.states
    kept = attrs.evolve(
        states,
        initializing={topic_id: topic for topic_id, topic in states.initializing.items() if topics.name_of(topic_id) is not None},
        initialized={topic_id: topic for topic_id, topic in states.initialized.items() if topics.name_of(topic_id) is not None},
        deleting={topic_id: name for topic_id, name in states.deleting.items() if topics.name_of(topic_id) is not None},
    )
    if kept != states:
        draft.put(StatesChange(kept))


def assign(table: GroupTable, draft: ShareDraft, instant: Instant) -> None:
    """Computes the target assignment for the current group epoch and adds it to the draft."""
    assign_now(draft, _targets(table, draft.group), instant)


def _targets(table: GroupTable, group: ShareGroup) -> Assigning:
    topics, counts = table.topics, readable_counts(group)
    ids = {name: topic_id for name in group.topics if (topic_id := topics.id_of(name)) in counts and topic_id is not None}
    wanted = {member_id: [ids[name] for name in member.topics if name in ids] for member_id, member in group.members.items()}
    return assign_simple(wanted, counts)


def is_large(group: ShareGroup) -> bool:
    """Returns whether the target assignment is too slow for a single step. The first one never is, because no partition is
    initialized yet.
    """
    readable = sum(len(topic.partitions) for topic in group.states.initialized.values())
    return group.target_epoch > INITIAL_GROUP_EPOCH and US_PER_TARGET * len(group.members) + US_PER_PARTITION * readable > INLINE_BUDGET_US


def start_assignment_task(table: GroupTable, group: ShareGroup) -> None:
    """Starts a background task that computes the target assignment of a large group."""
    assign_in_background(table, group, partial(_targets, table, group), partial(report_assigned, table, group), overhead_us=1)


def report_assigned(table: GroupTable, group: ShareGroup) -> None:
    """Reports an event for the new target assignment."""
    table.observe("share-group-assigned", group=group.group_id, epoch=group.target_epoch, members=len(group.members))


def readable_counts(group: ShareGroup) -> dict[TopicId, int]:
    """Returns for each topic the number of consecutive initialized partitions, starting at partition 0."""
    return {
        topic_id: next(number for number in count() if number not in topic.partitions)
        for topic_id, topic in group.states.initialized.items()
    }
