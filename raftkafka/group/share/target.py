"""Tracks the topics that a share group subscribes to, and computes its target assignment.

Sources: KIP-932; Apache Kafka's GroupMetadataManager. The metadata hash is computed differently from Kafka's.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from itertools import count, islice

import attrs

from raftkafka.base.errors import ApiError
from raftkafka.base.ids import TopicId
from raftkafka.base.slices import AT_ONCE_US, Work, run_through
from raftkafka.coordinator.timers import Instant
from raftkafka.group.consumer.assignors import Assigning
from raftkafka.group.consumer.target import TARGETS_AT_ONCE, US_PER_TARGET, metadata_hash
from raftkafka.group.consumer.values import INITIAL_GROUP_EPOCH, Partitions
from raftkafka.group.context import TopicResolver
from raftkafka.group.group_table import GroupTable
from raftkafka.group.share.assignor import US_PER_PARTITION, assign_simple
from raftkafka.group.share.changes import encode
from raftkafka.group.share.draft import ShareDraft
from raftkafka.group.share.share_group import Change, EpochChange, ShareGroup, StatesChange, TargetChange, TargetEpochChange


def look_at_topics(draft: ShareDraft, topics: TopicResolver, *, changed: bool) -> None:
    """Bumps the group epoch if the group has `changed`, or if the metadata of its subscribed topics has changed."""
    group = draft.group
    if not changed and group.pace.seen_topics is topics.version():
        return
    _forget_deleted_topics(draft, topics)
    seen = metadata_hash(group.topics, topics)
    if changed or seen != group.metadata_hash:
        draft.put(EpochChange(group.epoch + 1, seen))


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


def assign(draft: ShareDraft, topics: TopicResolver, instant: Instant) -> None:
    """Computes the target assignment for the current group epoch and adds it to the draft."""
    group = draft.group
    draft.put(*_changed(group, run_through(_targets(group, topics))), TargetEpochChange(group.epoch, instant.wall_ms))


def _targets(group: ShareGroup, topics: TopicResolver) -> Assigning:
    counts = readable_counts(group)
    ids = {name: topic_id for name in group.topics if (topic_id := topics.id_of(name)) in counts and topic_id is not None}
    wanted = {member_id: [ids[name] for name in member.topics if name in ids] for member_id, member in group.members.items()}
    return assign_simple(wanted, counts)


def _changed(group: ShareGroup, targets: Mapping[str, Partitions]) -> list[TargetChange]:
    return [TargetChange(member_id, partitions) for member_id, partitions in targets.items() if group.targets.get(member_id) != partitions]


def is_large(group: ShareGroup) -> bool:
    """Returns whether the target assignment is too slow for a single step. The first one never is, because no partition is
    initialized yet.
    """
    readable = sum(len(topic.partitions) for topic in group.states.initialized.values())
    return group.target_epoch > INITIAL_GROUP_EPOCH and US_PER_TARGET * len(group.members) + US_PER_PARTITION * readable > AT_ONCE_US


def assign_in_bits(table: GroupTable, group: ShareGroup) -> None:
    """Starts a background task that computes the target assignment of a large group. Meanwhile, members use the previous target."""
    if not group.pace.is_assigning:
        group.pace.is_assigning = True
        table.work_on(_assign_in_bits(table, group))


def _assign_in_bits(table: GroupTable, group: ShareGroup) -> Work:
    epoch, pace = group.epoch, group.pace
    try:
        targets = yield from _targets(group, table.topics)
        changes = (change for change in _changed(group, targets) if change.member_id in group.members)
        yield 1 + len(targets)
        while table.shares.get(group.group_id) is group and group.target_epoch < epoch:
            some: Sequence[Change] = list(islice(changes, TARGETS_AT_ONCE)) or [TargetEpochChange(epoch, table.now().wall_ms)]
            table.append([encode(group.group_id, change) for change in some], lambda error, _: None, table.now())
            yield US_PER_TARGET * len(some)
        pace.assigned_ms = pace.changed_ms = table.now().now_ms
        report_assigned(table, group)
    except ApiError as error:
        table.report_refusal(group.group_id, error)  # the next heartbeat begins anew
    finally:
        pace.is_assigning = False


def report_assigned(table: GroupTable, group: ShareGroup) -> None:
    """Reports an event for the new target assignment."""
    table.observe("share-group-assigned", group=group.group_id, epoch=group.target_epoch, members=len(group.members))


def readable_counts(group: ShareGroup) -> dict[TopicId, int]:
    """Returns for each topic the number of consecutive initialized partitions, starting at partition 0."""
    return {
        topic_id: next(number for number in count() if number not in topic.partitions)
        for topic_id, topic in group.states.initialized.items()
    }
