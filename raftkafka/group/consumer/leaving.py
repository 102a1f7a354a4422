"""Removes members that leave, whose session expires, or that do not revoke partitions in time.

A static member may leave temporarily. It then keeps its membership and its partitions until its session expires. Removing a member bumps
the group epoch, and the other members learn of it from their next heartbeats.

Sources: KIP-848, KIP-345; Apache Kafka's GroupMetadataManager.
"""

from __future__ import annotations

from collections.abc import Sequence

from raftkafka.base.errors import ApiError, ErrorCode
from raftkafka.coordinator.runtime import Committed
from raftkafka.coordinator.timers import Instant
from raftkafka.group.consumer.consumer_group import ConsumerDraft, ConsumerGroup
from raftkafka.group.consumer.downgrade import can_downgrade, convert_to_classic, is_large_downgrade, start_downgrade_task
from raftkafka.group.consumer.target import refresh_group_epoch
from raftkafka.group.consumer.timer_keys import cancel_timers, revocation_key
from raftkafka.group.consumer.values import STATIC_LEAVE_EPOCH, CurrentAssignment
from raftkafka.group.group_table import GroupTable
from raftkafka.group.modern.changes import CurrentAssignmentChange, removal_of_member
from raftkafka.group.modern.heartbeat import expire_member, require_member
from raftkafka.group.modern.values import JOIN_EPOCH


def require_identity(group: ConsumerGroup, member_id: str, instance_id: str | None) -> None:
    """Raises UNKNOWN_MEMBER_ID or FENCED_INSTANCE_ID unless the member is in the group and owns the instance id that it sends."""
    owner = group.static_member(instance_id)
    if instance_id is not None and owner is None:
        raise ApiError(ErrorCode.UNKNOWN_MEMBER_ID, f"Instance id {instance_id} is unknown.")
    if owner is not None and owner != member_id:
        raise ApiError(
            ErrorCode.FENCED_INSTANCE_ID, f"Static member {member_id} with instance id {instance_id} was fenced by member {owner}."
        )
    require_member(group, member_id)


def leave(
    table: GroupTable, group: ConsumerGroup, member_id: str, instance_id: str | None, epoch: int, committed: Committed, instant: Instant
) -> None:
    """Handles a member's request to leave. Raises `ApiError` to reject it."""
    require_identity(group, member_id, instance_id)
    if epoch == STATIC_LEAVE_EPOCH:
        before = group.current_assignment(member_id)
        # The member that returns starts at the join epoch, and owns the partitions from then on.
        kept = dict.fromkeys(before.assigned, JOIN_EPOCH)
        away = CurrentAssignment(epoch=STATIC_LEAVE_EPOCH, previous_epoch=before.previous_epoch, assigned=kept)
        table.append([group.record(CurrentAssignmentChange(member_id, away))], committed, instant)
        table.timers.cancel(revocation_key(group.group_id, member_id))
        table.observe("group-static-member-left", group=group.group_id, member=member_id, instance=instance_id)
    else:
        remove(table, group, [member_id], "left", committed, instant)


def remove(table: GroupTable, group: ConsumerGroup, member_ids: Sequence[str], reason: str, committed: Committed, instant: Instant) -> None:
    """Removes members from the group. Raises `ApiError` if the append fails, and the members then remain."""
    draft = ConsumerDraft(group)
    for member_id in member_ids:
        draft.put(*removal_of_member(member_id))
    is_to_be_classic = can_downgrade(table, draft.group)
    if is_to_be_classic and not is_large_downgrade(draft.group):
        convert_to_classic(table, group, draft.group, reason, committed, instant)
    else:
        if not is_to_be_classic:  # otherwise the rebalance after the downgrade reassigns their partitions
            refresh_group_epoch(draft, table.topics, changed=True)
        table.append(draft.records(), committed, instant)
        if is_to_be_classic:
            start_downgrade_task(table, group, reason)
        table.observe("group-members-removed", group=group.group_id, members=", ".join(member_ids), epoch=draft.group.epoch, reason=reason)
        group.pacing.changed_ms = instant.now_ms
    for member_id in member_ids:
        cancel_timers(table, group.group_id, member_id)


def remove_expired_member(table: GroupTable, group_id: str, member_id: str, reason: str, instant: Instant) -> None:
    """Removes a member whose timer has expired."""

    def remove_member(group: ConsumerGroup, committed: Committed, now: Instant) -> None:
        remove(table, group, [member_id], reason, committed, now)

    expire_member(table, table.consumers, group_id, member_id, remove_member, instant)
