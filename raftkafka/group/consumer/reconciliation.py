"""Moves one member a step toward its target assignment: the member first revokes partitions, and then receives those that are free.

| first matching condition | new state | member epoch | assigned partitions |
| --- | --- | --- | --- |
| it still owns partitions that it must revoke | UNREVOKED_PARTITIONS | unchanged | those it keeps |
| other members still own some of its target | UNRELEASED_PARTITIONS | the target's | those it keeps, plus the free ones |
| otherwise | STABLE | the target's | its whole target |

Sources: KIP-848; Apache Kafka's CurrentAssignmentBuilder; KAFKA-16147 (a partition pending revocation is still owned).
"""

from __future__ import annotations

from collections.abc import Collection, Mapping, Set
from operator import itemgetter

import attrs

from raftkafka.base.ids import PartitionKey, TopicId
from raftkafka.group.consumer.values import CurrentAssignment, MemberState
from raftkafka.group.modern.values import Partitions


@attrs.frozen(kw_only=True)
class TargetAssignment:
    """A member's target assignment, together with the other inputs that reconciliation needs."""

    target: Partitions
    epoch: int
    owned: Partitions | None
    """The partitions that the member reports as owned, or None if the request omits them."""
    topics: Set[TopicId | None]
    """The ids of the topics that the member subscribes to."""
    member_id: str
    owners: Mapping[PartitionKey, str]
    """The current owner of each partition in the group."""
    subscription_changed: bool = False
    """Whether the member changed its subscription in this request."""


def reconcile(current_assignment: CurrentAssignment, target_assignment: TargetAssignment) -> CurrentAssignment:
    """Returns the member's next current assignment. It is unchanged if the member has reached its target or cannot make progress."""
    is_revoking = current_assignment.state is MemberState.UNREVOKED_PARTITIONS
    if current_assignment.is_at(target_assignment.epoch) or (is_revoking and _may_still_own(target_assignment, current_assignment.revoked)):
        return _revoke_unsubscribed(current_assignment, target_assignment) if target_assignment.subscription_changed else current_assignment
    target = _of_subscribed_topics(target_assignment.target, target_assignment.topics)
    kept, revoked = _split(current_assignment.assigned, target)
    if _may_still_own(target_assignment, revoked):
        return _revoking(current_assignment, kept, revoked)
    missing = sorted(target - kept.keys())
    free = [
        partition
        for partition in missing
        if target_assignment.owners.get(partition, target_assignment.member_id) == target_assignment.member_id
    ]
    state = MemberState.STABLE if len(free) == len(missing) else MemberState.UNRELEASED_PARTITIONS
    assigned = {**kept, **dict.fromkeys(free, target_assignment.epoch)}
    return CurrentAssignment(epoch=target_assignment.epoch, previous_epoch=current_assignment.epoch, state=state, assigned=assigned)


def _revoke_unsubscribed(current_assignment: CurrentAssignment, target_assignment: TargetAssignment) -> CurrentAssignment:
    """Revokes the partitions of topics that the member has just unsubscribed from, without waiting for a new target assignment."""
    kept, unwanted = _split(
        current_assignment.assigned, _of_subscribed_topics(current_assignment.assigned.keys(), target_assignment.topics)
    )
    if not unwanted:
        return current_assignment
    revoked = {**current_assignment.revoked, **unwanted}
    if _may_still_own(target_assignment, revoked):
        return _revoking(current_assignment, kept, revoked)
    return attrs.evolve(current_assignment, previous_epoch=current_assignment.epoch, assigned=kept)


def _of_subscribed_topics(partitions: Set[PartitionKey], topics: Set[TopicId | None]) -> Set[PartitionKey]:
    """Returns the partitions that belong to these topics. The common case, in which all of them do, has a fast path."""
    if topics >= set(map(itemgetter(0), partitions)):
        return partitions
    return frozenset(partition for partition in partitions if partition.topic_id in topics)


def _split(assigned: Mapping[PartitionKey, int], kept: Set[PartitionKey]) -> tuple[dict[PartitionKey, int], dict[PartitionKey, int]]:
    """Splits the assigned partitions into those that the member keeps and those that it must revoke."""
    others = {partition: assigned[partition] for partition in sorted(assigned.keys() - kept)}
    if not others:
        return dict(assigned), others
    return {partition: since for partition, since in assigned.items() if partition not in others}, others


def _may_still_own(target_assignment: TargetAssignment, revoked: Collection[PartitionKey]) -> bool:
    """Returns whether the member may still own any of the revoked partitions."""
    return bool(revoked) and (target_assignment.owned is None or any(partition in target_assignment.owned for partition in revoked))


def _revoking(current_assignment: CurrentAssignment, kept: dict[PartitionKey, int], revoked: dict[PartitionKey, int]) -> CurrentAssignment:
    epoch = current_assignment.epoch
    return CurrentAssignment(epoch=epoch, previous_epoch=epoch, state=MemberState.UNREVOKED_PARTITIONS, assigned=kept, revoked=revoked)
