"""The steps that ConsumerGroupHeartbeat and JoinGroup share: admit the member, update its subscription, assign, reconcile and write.

Sources: KIP-848, KIP-345; Apache Kafka's GroupMetadataManager.
"""

from __future__ import annotations

import attrs

from raftkafka.base.errors import ApiError, ErrorCode
from raftkafka.base.rules import Rule
from raftkafka.coordinator.runtime import Committed
from raftkafka.coordinator.timers import Instant
from raftkafka.group.consumer.consumer_group import ConsumerDraft
from raftkafka.group.consumer.member_timers import start_session_timer, start_timers_after_upgrade, update_revocation_timer
from raftkafka.group.consumer.reconciliation import TargetAssignment, reconcile
from raftkafka.group.consumer.target import (
    assign,
    assign_nothing,
    is_large,
    refresh_group_epoch,
    report_assigned,
    resolve_regex,
    start_assignment_task,
)
from raftkafka.group.consumer.timer_keys import cancel_timers
from raftkafka.group.consumer.upgrade import retire_classic_group
from raftkafka.group.consumer.values import STATIC_LEAVE_EPOCH, CurrentAssignment, Member
from raftkafka.group.group_table import GroupTable
from raftkafka.group.modern.changes import CurrentAssignmentChange, MemberChange, TargetChange, removal_of_member
from raftkafka.group.modern.heartbeat import adopt_pacing, write_draft
from raftkafka.group.modern.values import INITIAL_GROUP_EPOCH, JOIN_EPOCH, Partitions
from raftkafka.security.authorizer import Client


def admit_member(draft: ConsumerDraft, member_id: str, instance_id: str | None, *, is_classic: bool) -> None:
    """Admits a member. If a member has the same instance id, the new member replaces it and inherits its assignments.

    Raises UNRELEASED_INSTANCE_ID if that member has not left and neither uses the classic protocol.
    """
    group = draft.group
    owner = group.static_member(instance_id)
    if owner is None:
        return
    before = group.members[owner]
    current_assignment = group.current_assignment(owner)
    target = group.target(owner)
    if not is_classic and before.classic is None and current_assignment.epoch != STATIC_LEAVE_EPOCH:
        raise ApiError(
            ErrorCode.UNRELEASED_INSTANCE_ID,
            f"Static member {member_id} with instance id {instance_id} cannot join the group"
            f" because the instance id is owned by {owner} member.",
        )
    draft.put(
        *removal_of_member(owner),
        MemberChange(member_id, before),
        TargetChange(member_id, target),
        CurrentAssignmentChange(member_id, attrs.evolve(current_assignment, epoch=JOIN_EPOCH, previous_epoch=JOIN_EPOCH)),
    )


def update_member(
    table: GroupTable,
    draft: ConsumerDraft,
    member_id: str,
    member: Member,
    owned: Partitions | None,
    instant: Instant,
    *,
    client: Client | None = None,
) -> CurrentAssignment:
    """Updates the member in the draft, computes a new target assignment if one is due, and returns the member's new current assignment.

    `owned` holds the partitions that the member reports, or None if it reports nothing. A regular expression matches only topics that
    `client` may describe, or all topics if `client` is None.
    """
    group = draft.group
    intervals = table.consumer_intervals(group.group_id)
    before = group.members.get(member_id, Member())
    if before != member or member_id not in group.members:
        draft.put(MemberChange(member_id, member))
    has_new_topics, has_new_regex = before.topics != member.topics, before.regex != member.regex
    # An expression that is not resolved yet matches nothing, so it changes the group only in `resolve_regex`.
    is_resolved = not member.regex or member.regex in group.regexes
    has_lost_topics = has_new_regex and not group.subscribed_topics_of(before) <= group.subscribed_topics_of(member)
    refresh_group_epoch(draft, table.topics, changed=has_new_topics or (has_new_regex and is_resolved))
    if group.epoch > group.target_epoch and group.pacing.may_assign(intervals, members=len(group.members), now_ms=instant.now_ms):
        if not is_large(group, table.topics):
            assign(draft, table.settings, table.topics, instant)
            group.pacing.assigned_ms = instant.now_ms
        elif group.target_epoch <= INITIAL_GROUP_EPOCH and not any(group.targets.values()):
            assign_nothing(draft, instant)
    current_assignment = group.current_assignment(member_id)
    target_assignment = TargetAssignment(
        target=group.target(member_id),
        epoch=group.target_epoch,
        owned=owned,
        topics={table.topics.id_of(name) for name in group.subscribed_topics_of(member)},
        member_id=member_id,
        owners=group.owners,
        subscription_changed=has_new_topics or has_new_regex,
    )
    if table.settings.unsafe_skips(Rule.WAIT_FOR_REVOCATION):
        target_assignment = attrs.evolve(target_assignment, owners={})
    after = reconcile(current_assignment, target_assignment)
    if (after is not current_assignment and after != current_assignment) or member_id not in group.current_assignments:
        draft.put(CurrentAssignmentChange(member_id, after))
        group.pacing.changed_ms = instant.now_ms
    if member.regex:
        resolve_regex(draft, member.regex, table.topics, client, instant, has_lost_topics=has_lost_topics)
    return after


def write(table: GroupTable, draft: ConsumerDraft, member_id: str, committed: Committed, instant: Instant) -> None:
    """Writes the draft and restarts the member's timers. Raises `ApiError`, with no effect, if the append fails."""
    group_id = draft.group.group_id
    before = table.consumers.get(group_id)
    gone = sorted(before.members.keys() - draft.group.members.keys()) if before is not None else []
    is_assigned = before is None or before.target_epoch != draft.group.target_epoch
    intervals = table.consumer_intervals(group_id)
    write_draft(table, draft, committed, instant)
    if draft.changes:
        retire_classic_group(table, group_id)
    group = table.consumers[group_id]
    adopt_pacing(table, group, draft)
    for other in gone:
        cancel_timers(table, group_id, other)
    start_session_timer(table, group, member_id, instant)
    if before is None and len(group.members) > 1:  # the group was just upgraded from the classic protocol
        table.run_task(start_timers_after_upgrade(table, group))
    if draft.changes:
        update_revocation_timer(table, group, member_id, instant)
    if is_assigned:
        report_assigned(table, group)
    is_due = group.epoch > group.target_epoch and group.pacing.may_assign(intervals, members=len(group.members), now_ms=instant.now_ms)
    if is_due and is_large(group, table.topics):
        start_assignment_task(table, group)
