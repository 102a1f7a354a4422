"""ConsumerGroupHeartbeat: the request with which a member joins, keeps its session alive, confirms revocations and leaves.

The response contains the member's assignment if it has changed, if the member is joining, or if the request sets all fields, as clients do
after a lost response. A null field means "unchanged".

The checks run in Apache Kafka's order: the request itself, the group, its size, the member, and the member epoch.
"""

from __future__ import annotations

from collections.abc import Callable

import attrs

from raftkafka.base.errors import ApiError, ErrorCode
from raftkafka.base.ids import id_to_text, random_id
from raftkafka.base.rules import Rule
from raftkafka.config.broker import BrokerSettings
from raftkafka.coordinator.errors import respond_on_commit
from raftkafka.coordinator.timers import Instant
from raftkafka.group.consumer.consumer_group import ConsumerDraft, ConsumerGroup
from raftkafka.group.consumer.joining import admit_member, update_member, write
from raftkafka.group.consumer.leaving import leave, require_identity
from raftkafka.group.consumer.upgrade import open_for_join
from raftkafka.group.consumer.values import STATIC_LEAVE_EPOCH, CurrentAssignment, Member
from raftkafka.group.context import RequestContext
from raftkafka.group.group_table import GroupTable
from raftkafka.group.modern.changes import CurrentAssignmentChange, MemberChange, heartbeat_assignment, partitions_in
from raftkafka.group.modern.heartbeat import fenced_epoch, next_interval_ms, require_not_blank, require_room
from raftkafka.group.modern.values import JOIN_EPOCH, LEAVE_EPOCH, Partitions
from raftkafka.protocol.messages.consumer_group_heartbeat import ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse
from raftkafka.security.authorizer import Client

HeartbeatDone = Callable[[ConsumerGroupHeartbeatResponse], None]

_FIRST_VERSION_WITH_CLIENT_MEMBER_ID = 1


def validate(request: ConsumerGroupHeartbeatRequest, api_version: int, settings: BrokerSettings) -> None:
    """Raises `ApiError` if the request is invalid regardless of the state of the group."""
    # From version 1 on, the consumer generates its member id (KIP-1082), so a join whose response is lost leaves no extra member behind.
    if api_version >= _FIRST_VERSION_WITH_CLIENT_MEMBER_ID or request.member_epoch > JOIN_EPOCH or request.member_epoch == LEAVE_EPOCH:
        require_not_blank(MemberId=request.member_id)
    require_not_blank(GroupId=request.group_id, InstanceId=request.instance_id, RackId=request.rack_id)
    if request.member_epoch < STATIC_LEAVE_EPOCH:
        raise ApiError(ErrorCode.INVALID_REQUEST, "MemberEpoch is invalid.")
    if request.member_epoch == STATIC_LEAVE_EPOCH and request.instance_id is None:
        raise ApiError(ErrorCode.INVALID_REQUEST, "InstanceId can't be null.")
    if request.member_epoch == JOIN_EPOCH:
        if request.rebalance_timeout_ms == -1:
            raise ApiError(ErrorCode.INVALID_REQUEST, "RebalanceTimeoutMs must be provided in first request.")
        if request.topic_partitions is None or request.topic_partitions:
            raise ApiError(ErrorCode.INVALID_REQUEST, "TopicPartitions must be empty when (re-)joining.")
        if request.subscribed_topic_names is None and request.subscribed_topic_regex is None:
            raise ApiError(
                ErrorCode.INVALID_REQUEST, "Either SubscribedTopicNames or SubscribedTopicRegex must be non-null when (re-)joining."
            )
    if request.server_assignor is not None and request.server_assignor not in settings.group_consumer_assignors:
        supported = ", ".join(settings.group_consumer_assignors)
        raise ApiError(
            ErrorCode.UNSUPPORTED_ASSIGNOR, f"ServerAssignor {request.server_assignor} is not supported. Supported assignors: {supported}."
        )


def heartbeat(
    table: GroupTable,
    request: ConsumerGroupHeartbeatRequest,
    context: RequestContext,
    client: Client | None,
    done: HeartbeatDone,
    instant: Instant,
) -> None:
    """Handles ConsumerGroupHeartbeat, and calls `done` when its records are committed. Raises `ApiError` to reject the request."""
    if request.member_epoch in (LEAVE_EPOCH, STATIC_LEAVE_EPOCH):
        _leave(table, request, done, instant)
        return
    joins = request.member_epoch == JOIN_EPOCH
    table.reject_share_group(request.group_id)
    draft = open_for_join(table, request.group_id) if joins else ConsumerDraft(_group(table, request.group_id, "Consumer group"))
    member_id = request.member_id or id_to_text(random_id(table.rng))
    owned = None if request.topic_partitions is None else partitions_in(request.topic_partitions)
    intervals = table.consumer_intervals(request.group_id)
    require_room(draft.group, member_id, "consumer", table.settings.group_consumer_max_size)
    if joins:
        admit_member(draft, member_id, request.instance_id, is_classic=False)
    else:
        if table.settings.unsafe_skips(Rule.UNKNOWN_MEMBERS_REJOIN):
            _unsafe_admit_unknown_member(draft, member_id, request, owned)
        _check_member(draft.group, member_id, request, owned)
    before = draft.group.current_assignment(member_id)
    member = _updated_member(draft.group.members.get(member_id, Member()), request, context)
    current_assignment = update_member(table, draft, member_id, member, owned, instant, client=client)
    has_subscription = request.subscribed_topic_names is not None or request.subscribed_topic_regex is not None
    is_full = request.rebalance_timeout_ms != -1 and has_subscription and owned is not None
    response = ConsumerGroupHeartbeatResponse(member_id=member_id, member_epoch=current_assignment.epoch)
    if joins or is_full or (current_assignment is not before and current_assignment.assigned.keys() != before.assigned.keys()):
        response.assignment = heartbeat_assignment(current_assignment.assigned)
    response.heartbeat_interval_ms = next_interval_ms(table, draft.group, intervals, instant)
    write(table, draft, member_id, respond_on_commit(response, done), instant)


def _group(table: GroupTable, group_id: str, subject: str) -> ConsumerGroup:
    group = table.consumers.get(group_id)
    if group is None:
        raise table.not_found(group_id, "consumer", subject=subject)
    return group


def _leave(table: GroupTable, request: ConsumerGroupHeartbeatRequest, done: HeartbeatDone, instant: Instant) -> None:
    response = ConsumerGroupHeartbeatResponse(member_id=request.member_id, member_epoch=request.member_epoch)
    group = _group(table, request.group_id, "Group")
    committed = respond_on_commit(response, done)
    leave(table, group, request.member_id, request.instance_id, request.member_epoch, committed, instant)


def _check_member(group: ConsumerGroup, member_id: str, request: ConsumerGroupHeartbeatRequest, owned: Partitions | None) -> None:
    """Raises `ApiError` unless the member is in the group and sends its current epoch, or its previous one after a lost response."""
    require_identity(group, member_id, request.instance_id)
    current_assignment = group.current_assignment(member_id)
    if request.member_epoch == current_assignment.epoch:
        return
    has_missed_response = request.member_epoch == current_assignment.previous_epoch < current_assignment.epoch
    if not has_missed_response or owned is None or not owned <= current_assignment.assigned.keys():
        raise fenced_epoch("consumer", request.member_epoch, current_assignment.epoch)


def _unsafe_admit_unknown_member(
    draft: ConsumerDraft, member_id: str, request: ConsumerGroupHeartbeatRequest, owned: Partitions | None
) -> None:
    """Admits an unknown member with the partitions that it claims to own. This breaks the safety rule `UNKNOWN_MEMBERS_REJOIN`."""
    if member_id not in draft.group.members and owned is not None:
        epoch = min(request.member_epoch, draft.group.epoch)
        current_assignment = CurrentAssignment(epoch=epoch, previous_epoch=epoch, assigned=dict.fromkeys(sorted(owned), epoch))
        draft.put(MemberChange(member_id, Member(instance_id=request.instance_id)), CurrentAssignmentChange(member_id, current_assignment))


def _updated_member(member: Member, request: ConsumerGroupHeartbeatRequest, context: RequestContext) -> Member:
    """Returns the member updated with the fields of the request. Fields that the request omits keep their values."""
    names, regex = request.subscribed_topic_names, request.subscribed_topic_regex
    return attrs.evolve(
        member,
        instance_id=member.instance_id if request.instance_id is None else request.instance_id,
        rack_id=member.rack_id if request.rack_id is None else request.rack_id,
        client_id=context.client_id or "",
        client_host=context.client_host,
        topics=member.topics if names is None else tuple(sorted(set(names))),
        regex=member.regex if regex is None else regex,
        rebalance_timeout_ms=member.rebalance_timeout_ms if request.rebalance_timeout_ms == -1 else request.rebalance_timeout_ms,
        assignor=member.assignor if request.server_assignor is None else request.server_assignor,
        classic=None,
    )
