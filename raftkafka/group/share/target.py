"""Tracks the topics that a share group subscribes to, and computes its target assignment.

Sources: KIP-932; Apache Kafka's GroupMetadataManager. The metadata hash is computed differently from Kafka's.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterator, Mapping, Sequence
from functools import partial
from itertools import count

from raftkafka.base.ids import PartitionKey, TopicId, partition_keys
from raftkafka.base.scheduler import INLINE_BUDGET_US
from raftkafka.coordinator.timers import Instant
from raftkafka.group.context import TopicResolver
from raftkafka.group.group_table import GroupTable
from raftkafka.group.modern.target import US_PER_TARGET, assign_in_background, assign_now, update_group_epoch
from raftkafka.group.modern.values import INITIAL_GROUP_EPOCH, NO_PARTITIONS, Assigning
from raftkafka.group.share.changes import StatesChange
from raftkafka.group.share.share_group import ShareDraft, ShareGroup

AT_ONCE = 200
"""The number of partitions that one step assigns."""
US_PER_PARTITION = 2
"""The estimated CPU time, in microseconds, to assign one partition."""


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
    deleted = {topic_id for topic_id in states.topic_ids if topics.name_of(topic_id) is None}
    if deleted:
        draft.put(StatesChange(states.without(deleted)))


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


def assign_simple(wanted: Mapping[str, Collection[TopicId]], counts: Mapping[TopicId, int]) -> Assigning:
    """The `simple` assignor. `wanted` has each member's subscribed topics, and `counts` the partition count of each topic.

    Each partition gets one member in round-robin order, and members that are left over share partitions with others. Unlike Apache Kafka's,
    the assignor is not sticky, because members have no state to hand over.
    """
    assigned: dict[str, set[PartitionKey]] = {member_id: set() for member_id in sorted(wanted)}
    turn = 0
    for topic_id in sorted(counts):
        members = [member_id for member_id in assigned if topic_id in wanted[member_id]]
        yield 1 + len(wanted) // 10
        for start in range(0, counts[topic_id] if members else 0, AT_ONCE):
            partitions = range(start, min(start + AT_ONCE, counts[topic_id]))
            for partition in partition_keys(topic_id, partitions):
                assigned[members[turn % len(members)]].add(partition)
                turn += 1
            yield US_PER_PARTITION * len(partitions)
    for position, (member_id, read) in enumerate(assigned.items()):
        if not read:
            read.update(_choice(position, sorted(wanted[member_id]), counts))
    yield 1 + len(wanted)
    return {member_id: frozenset(read) for member_id, read in assigned.items()}


def _choice(position: int, topics: Sequence[TopicId], counts: Mapping[TopicId, int]) -> Iterator[PartitionKey]:
    """Yields one partition of these topics, chosen by `position`, or nothing if they have no partitions."""
    total = sum(counts.get(topic_id, 0) for topic_id in topics)
    position %= total or 1
    for topic_id in topics:
        if position < counts.get(topic_id, 0):
            yield PartitionKey(topic_id, position)
            return
        position -= counts.get(topic_id, 0)
