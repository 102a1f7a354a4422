"""Serves members that use the classic protocol in a consumer group, during a migration between the two protocols.

There is no group-wide barrier. The coordinator responds to JoinGroup immediately, with the member epoch as the generation and without a
leader. SyncGroup returns the partitions that the member may own now. Heartbeat tells the member to rejoin when it has partitions to revoke
or to receive. An eager member has revoked all its partitions when it joins, and a cooperative member reports the ones that it still owns.

Sources: KIP-848; Apache Kafka's GroupMetadataManager.
"""

from __future__ import annotations

from collections.abc import Callable

import attrs

from raftkafka.base.errors import ApiError, DecodeError, ErrorCode
from raftkafka.base.ids import PartitionKey
from raftkafka.coordinator.errors import client_error
from raftkafka.coordinator.timers import Instant
from raftkafka.group.consumer.consumer_group import ConsumerDraft, ConsumerGroup
from raftkafka.group.consumer.downgrade import can_downgrade, convert_to_classic, is_large_downgrade, start_downgrade_task
from raftkafka.group.consumer.joining import admit_member, update_member, write
from raftkafka.group.consumer.leaving import remove
from raftkafka.group.consumer.member_timers import start_rejoin_timer, start_session_timer, start_sync_timer
from raftkafka.group.consumer.timer_keys import member_sync_key, pending_member_key
from raftkafka.group.consumer.values import ClassicProtocols, Member, MemberState
from raftkafka.group.consumer_protocol import CONSUMER_PROTOCOL_TYPE, read_subscription, write_assignment
from raftkafka.group.context import RequestContext, TopicResolver
from raftkafka.group.group_table import GroupTable
from raftkafka.group.modern.values import Partitions
from raftkafka.group.settings import MigrationPolicy
from raftkafka.protocol.messages.consumer_protocol import ConsumerProtocolSubscription
from raftkafka.protocol.messages.heartbeat import HeartbeatRequest
from raftkafka.protocol.messages.join_group import JoinGroupRequest, JoinGroupResponse
from raftkafka.protocol.messages.leave_group import MemberIdentity, MemberResponse
from raftkafka.protocol.messages.sync_group import SyncGroupRequest, SyncGroupResponse

_FIRST_VERSION_REQUIRING_MEMBER_ID = 4


def join(
    table: GroupTable,
    group: ConsumerGroup,
    request: JoinGroupRequest,
    context: RequestContext,
    done: Callable[[JoinGroupResponse], None],
    instant: Instant,
) -> None:
    """Handles JoinGroup. Raises `ApiError` to reject the request."""
    protocols = tuple((protocol.name, bytes(protocol.metadata)) for protocol in request.protocols)
    member_id = request.member_id or table.new_member_id(request.group_instance_id or context.client_id or "")
    subscription = _validated_subscription(table, group, member_id, request, protocols)
    owned, newcomer = _owned(subscription, table.topics), pending_member_key(group.group_id, member_id)
    if not request.member_id and request.group_instance_id is None and context.api_version >= _FIRST_VERSION_REQUIRING_MEMBER_ID:
        if owned:  # some clients keep their partitions after they lose their member id
            table.timers.schedule(newcomer, instant.now_ms + request.session_timeout_ms, lambda _: None)
        done(JoinGroupResponse(error_code=ErrorCode.MEMBER_ID_REQUIRED, member_id=member_id, protocol_name=""))
        return
    draft = ConsumerDraft(group)
    _check_instance(group, request.member_id, request.group_instance_id)
    has_expired = request.member_id and member_id not in group.members and newcomer not in table.timers
    if owned and has_expired and not table.settings.like_kafka:
        # This member has expired. If it rejoined as it is, it would commit old offsets when it revokes its partitions, and overwrite the
        # progress of their new owners.
        raise ApiError(ErrorCode.UNKNOWN_MEMBER_ID)
    table.timers.cancel(newcomer)
    settings = table.consumer_settings(group.group_id)
    admit_member(draft, member_id, request.group_instance_id, is_classic=True, max_size=settings.max_size)
    member = attrs.evolve(
        draft.group.members.get(member_id, Member()),
        instance_id=request.group_instance_id,
        rack_id=subscription.rack_id,
        client_id=context.client_id or "",
        client_host=context.client_host,
        topics=tuple(sorted(set(subscription.topics))),
        regex="",
        rebalance_timeout_ms=request.rebalance_timeout_ms if context.api_version >= 1 else request.session_timeout_ms,
        assignor=None,
        classic=ClassicProtocols(session_timeout_ms=request.session_timeout_ms, protocols=protocols),
    )
    current_assignment = update_member(table, draft, member_id, member, owned, instant)
    response = JoinGroupResponse(
        generation_id=current_assignment.epoch,
        protocol_type=CONSUMER_PROTOCOL_TYPE,
        protocol_name=protocols[0][0],
        member_id=member_id,
    )

    def committed(error: ApiError | None, _: Instant) -> None:
        if error is None:
            done(response)
        else:
            done(JoinGroupResponse(error_code=client_error(error), member_id=request.member_id, protocol_name=""))

    write(table, draft, member_id, committed, instant)
    start_sync_timer(table, table.consumers[group.group_id], member_id, instant)


def _validated_subscription(
    table: GroupTable, group: ConsumerGroup, member_id: str, request: JoinGroupRequest, protocols: tuple[tuple[str, bytes], ...]
) -> ConsumerProtocolSubscription:
    """Returns the member's subscription. Raises INCONSISTENT_GROUP_PROTOCOL if the member is not compatible with the group."""
    rejection = ""
    offered = {name for name, _ in protocols}
    others = [member.classic for other, member in group.members.items() if member.classic is not None and other != member_id]
    policy = table.consumer_settings(group.group_id).migration_policy
    if policy is MigrationPolicy.DISABLED and member_id not in group.members:
        rejection = "group.consumer.migration.policy does not allow members of the classic protocol"
    elif request.protocol_type != CONSUMER_PROTOCOL_TYPE or not protocols:
        rejection = "the protocol type must be `consumer`, with at least one protocol"
    elif not offered.intersection(*({name for name, _ in other.protocols} for other in others)):
        rejection = "it supports no assignor that all other classic members support"
    else:
        try:
            return read_subscription(protocols[0][1])
        except DecodeError as error:
            rejection = f"its subscription cannot be parsed: {error}"
    raise ApiError(ErrorCode.INCONSISTENT_GROUP_PROTOCOL, f"Member {member_id} cannot join {group.group_id}: {rejection}.")


def _check_instance(group: ConsumerGroup, member_id: str, instance_id: str | None) -> None:
    """Raises `ApiError` if a static member sends a member id that does not currently own its instance id."""
    owner = group.static_member(instance_id)
    if instance_id is None or not member_id:
        return
    if owner is None:
        raise ApiError(ErrorCode.UNKNOWN_MEMBER_ID)
    if owner != member_id:
        raise ApiError(ErrorCode.FENCED_INSTANCE_ID)


def _owned(subscription: ConsumerProtocolSubscription, topics: TopicResolver) -> Partitions:
    return frozenset(
        PartitionKey(topic_id, partition)
        for topic in subscription.owned_partitions
        if (topic_id := topics.id_of(topic.topic)) is not None
        for partition in topic.partitions
    )


def sync(
    table: GroupTable, group: ConsumerGroup, request: SyncGroupRequest, done: Callable[[SyncGroupResponse], None], instant: Instant
) -> None:
    """Handles SyncGroup. Raises `ApiError` to reject the request."""
    member_id = request.member_id
    classic = _classic_member(group, member_id, request.group_instance_id, request.generation_id)
    if request.protocol_type not in (None, CONSUMER_PROTOCOL_TYPE) or request.protocol_name not in (None, classic.protocols[0][0]):
        raise ApiError(ErrorCode.INCONSISTENT_GROUP_PROTOCOL)
    current_assignment = group.current_assignment(member_id)
    if group.epoch > current_assignment.epoch and current_assignment.state is not MemberState.UNREVOKED_PARTITIONS:
        start_rejoin_timer(table, group, member_id, instant)
        raise ApiError(ErrorCode.REBALANCE_IN_PROGRESS)
    response = SyncGroupResponse(
        protocol_type=request.protocol_type,
        protocol_name=request.protocol_name,
        assignment=write_assignment(current_assignment.assigned, table.topics, classic.protocols[0][1]),
    )

    def committed(error: ApiError | None, _: Instant) -> None:
        done(response if error is None else SyncGroupResponse(error_code=client_error(error)))

    table.timers.cancel(member_sync_key(group.group_id, member_id))
    start_session_timer(table, group, member_id, instant)
    table.after_commit(committed, instant)


def heartbeat(table: GroupTable, group: ConsumerGroup, request: HeartbeatRequest, instant: Instant) -> None:
    """Handles Heartbeat. Raises `ApiError` to reject it, with REBALANCE_IN_PROGRESS if the member must rejoin."""
    member_id = request.member_id
    _classic_member(group, member_id, request.group_instance_id, request.generation_id)
    start_session_timer(table, group, member_id, instant)
    if can_downgrade(table, group):
        reason = "no member uses the consumer protocol anymore"
        if not is_large_downgrade(group):
            convert_to_classic(table, group, group.copy(), reason, lambda error, _: None, instant)
            raise ApiError(ErrorCode.REBALANCE_IN_PROGRESS)
        start_downgrade_task(table, group, reason)
    current_assignment = group.current_assignment(member_id)
    waits = current_assignment.state is MemberState.UNRELEASED_PARTITIONS
    gets_some = waits and not group.owners.keys() >= group.target(member_id).difference(current_assignment.assigned)
    if current_assignment.epoch < group.epoch or current_assignment.state is MemberState.UNREVOKED_PARTITIONS or gets_some:
        start_rejoin_timer(table, group, member_id, instant)
        raise ApiError(ErrorCode.REBALANCE_IN_PROGRESS)


def _classic_member(group: ConsumerGroup, member_id: str, instance_id: str | None, generation: int) -> ClassicProtocols:
    _check_instance(group, member_id, instance_id)
    member = group.members.get(member_id)
    if member is None or member.classic is None:
        raise ApiError(ErrorCode.UNKNOWN_MEMBER_ID)
    if generation != group.current_assignment(member_id).epoch:
        raise ApiError(ErrorCode.ILLEGAL_GENERATION)
    return member.classic


def leave(
    table: GroupTable,
    group: ConsumerGroup,
    identities: list[MemberIdentity],
    done: Callable[[list[MemberResponse], ErrorCode], None],
    instant: Instant,
) -> None:
    """Handles LeaveGroup. Classic members send it to leave, and an administrator sends it to remove members of either protocol."""
    left: list[str] = []
    results = []
    for identity in identities:
        result = MemberResponse(member_id=identity.member_id, group_instance_id=identity.group_instance_id)
        results.append(result)
        try:
            left.append(_leaving(group, identity))
        except ApiError as error:
            result.error_code = error.code

    def committed(error: ApiError | None, _: Instant) -> None:
        done(results, ErrorCode.NONE if error is None else client_error(error))

    if left:
        remove(table, group, list(dict.fromkeys(left)), "left", committed, instant)
    else:
        done(results, ErrorCode.NONE)


def _leaving(group: ConsumerGroup, identity: MemberIdentity) -> str:
    if not identity.member_id:
        owner = group.static_member(identity.group_instance_id)
        if owner is None:
            raise ApiError(ErrorCode.UNKNOWN_MEMBER_ID)
        return owner
    _check_instance(group, identity.member_id, identity.group_instance_id)
    if identity.member_id not in group.members:
        raise ApiError(ErrorCode.UNKNOWN_MEMBER_ID)
    return identity.member_id
