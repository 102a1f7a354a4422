"""Validates OffsetCommit and OffsetFetch requests for a consumer group.

A member may commit with its current epoch. It may also use an earlier epoch for partitions that it has owned since that epoch, so a commit
during a revocation succeeds. Once a partition has moved to another member, a late commit from the previous owner is stale.

Sources: KIP-848, KIP-1251; Apache Kafka's ConsumerGroup.validateOffsetCommit and validateOffsetFetch.
"""

from __future__ import annotations

from collections.abc import Iterable

from raftkafka.base.errors import ApiError, ErrorCode
from raftkafka.base.ids import PartitionKey
from raftkafka.base.rules import Rule
from raftkafka.group.consumer.consumer_group import ConsumerGroup
from raftkafka.group.group_table import GroupTable
from raftkafka.group.modern.heartbeat import require_member

_FIRST_VERSION_FOR_MEMBERS = 9


def validate_commit(
    table: GroupTable,
    group: ConsumerGroup,
    member_id: str,
    *,
    epoch: int,
    partitions: Iterable[PartitionKey],
    api_version: int = _FIRST_VERSION_FOR_MEMBERS,
) -> None:
    """Raises `ApiError` unless the sender may commit offsets for all of these partitions."""
    if table.settings.unsafe_skips(Rule.FENCE_STALE_EPOCHS):
        return
    if epoch < 0 and group.is_empty:
        return
    require_member(group, member_id)
    member = group.members[member_id]
    if member.classic is None and api_version < _FIRST_VERSION_FOR_MEMBERS:
        raise ApiError(
            ErrorCode.UNSUPPORTED_VERSION, "OffsetCommit version 9 or above must be used by members using the consumer group protocol"
        )
    current_assignment = group.current_assignment(member_id)
    if epoch == current_assignment.epoch:
        return
    held = {**current_assignment.assigned, **current_assignment.revoked}
    if epoch < current_assignment.epoch and all(held.get(partition, epoch + 1) <= epoch for partition in partitions):
        return
    code = ErrorCode.STALE_MEMBER_EPOCH if member.classic is None else ErrorCode.ILLEGAL_GENERATION
    raise ApiError(code, f"The received epoch {epoch} does not match the expected member epoch {current_assignment.epoch}.")


def validate_fetch(group: ConsumerGroup, member_id: str | None, *, epoch: int) -> None:
    """Raises `ApiError` if the request names a member that is unknown or is not at exactly this epoch."""
    if member_id is None and epoch < 0:
        return
    member = group.members.get(member_id or "")
    if member is None:
        raise ApiError(ErrorCode.UNKNOWN_MEMBER_ID, f"Member {member_id} is not a member of group {group.group_id}.")
    if epoch != group.current_assignment(member_id or "").epoch:
        code = ErrorCode.STALE_MEMBER_EPOCH if member.classic is None else ErrorCode.ILLEGAL_GENERATION
        raise ApiError(code)
