"""Tracks the topics that a consumer group subscribes to, and computes its target assignment.

Sources: KIP-848; Apache Kafka's TargetAssignmentBuilder, ConsumerGroup.computePreferredServerAssignor and TopicRegexResolver.
Differences from Kafka: a regular expression is resolved at the end of the heartbeat of a member that uses it, not in the background, and
again as soon as a topic is created or deleted or an ACL changes. The metadata hash is computed differently.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable
from functools import partial

from raftkafka.base.ids import PartitionKey
from raftkafka.base.patterns import compiled_pattern
from raftkafka.base.scheduler import INLINE_BUDGET_US
from raftkafka.config.broker import BrokerSettings
from raftkafka.coordinator.timers import Instant
from raftkafka.group.consumer.assignors import ASSIGNORS, MemberSubscription
from raftkafka.group.consumer.changes import RegexChange
from raftkafka.group.consumer.consumer_group import ConsumerDraft, ConsumerGroup
from raftkafka.group.consumer.values import ResolvedRegex
from raftkafka.group.context import TopicResolver
from raftkafka.group.group_table import GroupTable
from raftkafka.group.modern.changes import EpochChange, TargetEpochChange
from raftkafka.group.modern.pacing import Resolution
from raftkafka.group.modern.target import US_PER_TARGET, assign_in_background, assign_now, metadata_hash, update_group_epoch
from raftkafka.group.modern.values import Assigning
from raftkafka.metadata.acls import AclResource, Operation
from raftkafka.security.authorizer import Client

US_PER_SUBSCRIPTION = 3
"""The estimated CPU time, in microseconds, to prepare one member for the assignor."""


def resolve_regex(
    draft: ConsumerDraft, regex: str, topics: TopicResolver, client: Client | None, instant: Instant, *, has_lost_topics: bool
) -> None:
    """Resolves a member's regular expression, and bumps the group epoch if its topics have changed. Later heartbeats assign them.

    Only topics that the client may DESCRIBE match. Members with the same expression share the result, so they should have the same
    permissions. With `has_lost_topics`, the member's previous expression matched topics, whose partitions may need another owner.
    """
    group, resolutions = draft.group, draft.group.pacing.resolutions
    names, rules = topics.names(), None if client is None else client.authorizer.rules
    resolution = resolutions.get(regex)
    if resolution is None or resolution.names is not names or resolution.rules is not rules:
        matching = matching_topics(regex, names)
        if client is not None:
            matching = tuple(name for name in matching if client.may(Operation.DESCRIBE, AclResource.TOPIC, name))
        resolution = resolutions[regex] = Resolution(names, rules, matching)
    written = group.regexes.get(regex)
    if written is not None and (written.topics is resolution.topics or written.topics == resolution.topics):
        resolution.topics = written.topics
        return
    draft.put(RegexChange(regex, ResolvedRegex(topics=resolution.topics, resolved_ms=instant.wall_ms)))
    _remove_unused_regexes(draft)
    seen = metadata_hash(group.topics, topics)
    if written is not None or resolution.topics or has_lost_topics or seen != group.metadata_hash:
        draft.put(EpochChange(group.epoch + 1, seen))
        group.pacing.changed_ms = instant.now_ms


def refresh_group_epoch(draft: ConsumerDraft, topics: TopicResolver, *, changed: bool) -> None:
    """Bumps the group epoch if the group has `changed`, or if the metadata of its subscribed topics has changed."""
    update_group_epoch(draft, topics, changed=changed, prune=partial(_remove_unused_regexes, draft))


def _remove_unused_regexes(draft: ConsumerDraft) -> None:
    group = draft.group
    for regex in sorted(group.regexes.keys() - {member.regex for member in group.members.values()}):
        draft.put(RegexChange(regex, None))
        group.pacing.resolutions.pop(regex, None)


def matching_topics(regex: str, names: Iterable[str]) -> tuple[str, ...]:
    """Returns the topics whose full name matches. Raises INVALID_REGULAR_EXPRESSION if the expression is not valid RE2."""
    in_bytes = regex.isascii()  # topic names are ASCII, and re2 is much faster on bytes
    compiled = compiled_pattern(regex.encode() if in_bytes else regex, named=f"SubscribedTopicRegex `{regex}`")
    return tuple(sorted(name for name in names if compiled.fullmatch(name.encode() if in_bytes else name)))


def assign(draft: ConsumerDraft, settings: BrokerSettings, topics: TopicResolver, instant: Instant) -> None:
    """Computes the target assignment for the current group epoch and adds it to the draft."""
    assign_now(draft, _targets(draft.group, settings, topics), instant)


def _targets(group: ConsumerGroup, settings: BrokerSettings, topics: TopicResolver) -> Assigning:
    """Computes the new target assignment of each member from the previous one."""
    ids = {name: topic_id for name in group.topics if (topic_id := topics.id_of(name)) is not None}
    subscriptions: list[MemberSubscription] = []
    taken: set[PartitionKey] = set()
    for member_id, member in sorted(group.members.items()):
        wanted = frozenset(ids[name] for name in group.subscribed_topics_of(member) if name in ids)
        previous = group.target(member_id) - taken
        taken |= previous
        subscriptions.append(MemberSubscription(member_id=member_id, instance_id=member.instance_id, topics=wanted, previous=previous))
        yield US_PER_SUBSCRIPTION + (len(wanted) + len(previous)) // 10
    counts = {topic_id: topics.partition_count(name) for name, topic_id in ids.items()}
    return (yield from ASSIGNORS[preferred_assignor(group, settings)](subscriptions, counts))


# --- large groups


def is_large(group: ConsumerGroup, topics: TopicResolver) -> bool:
    """Returns whether the target assignment is too slow to compute in a single step."""
    return US_PER_TARGET * len(group.members) + sum(map(topics.partition_count, group.topics)) > INLINE_BUDGET_US


def assign_nothing(draft: ConsumerDraft, instant: Instant) -> None:
    """Gives a large group an empty first target, because a joining member needs an epoch. A background task computes the real one."""
    draft.put(TargetEpochChange(draft.group.epoch, instant.wall_ms), EpochChange(draft.group.epoch + 1, draft.group.metadata_hash))


def start_assignment_task(table: GroupTable, group: ConsumerGroup) -> None:
    """Starts a background task that computes the target assignment of a large group."""

    def assignor() -> Assigning:
        return _targets(group, table.settings, table.topics)

    assign_in_background(table, group, assignor, partial(report_assigned, table, group))


def report_assigned(table: GroupTable, group: ConsumerGroup) -> None:
    """Reports an event for the new target assignment."""
    topics = ", ".join(sorted(group.topics))
    table.observe("group-assigned", group=group.group_id, epoch=group.target_epoch, members=len(group.members), topics=topics)


def preferred_assignor(group: ConsumerGroup, settings: BrokerSettings) -> str:
    """Returns the assignor that most members request. In a tie, or if no member requests one, the order in the config decides."""
    votes = Counter(member.assignor for member in group.members.values())
    return max(settings.group_consumer_assignors, key=lambda name: votes[name])
