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
from raftkafka.base.ids import id_to_text, random_id
from raftkafka.coordinator.errors import client_error, respond_on_commit
from raftkafka.coordinator.timers import Instant
from raftkafka.group.consumer.consumer_group import ConsumerDraft, ConsumerGroup, ConsumerGroupState
from raftkafka.group.consumer.downgrade import can_downgrade, convert_to_classic, is_large_downgrade, start_downgrade_task
from raftkafka.group.consumer.joining import admit_member, update_member, write
from raftkafka.group.consumer.leaving import remove, require_identity
from raftkafka.group.consumer.member_timers import start_rejoin_timer, start_session_timer, start_sync_timer
from raftkafka.group.consumer.timer_keys import member_sync_key
from raftkafka.group.consumer.values import ClassicProtocols, Member, MemberState
from raftkafka.group.consumer_protocol import CONSUMER_PROTOCOL_TYPE, keys_of, read_subscription, write_assignment
from raftkafka.group.context import RequestContext
from raftkafka.group.group_table import GroupTable
from raftkafka.group.modern.heartbeat import require_room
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
    member_id = request.member_id or id_to_text(random_id(table.rng))
    instance_id = request.group_instance_id
    _validate_join(table, group, member_id, request)
    if not request.member_id and instance_id is None and context.api_version >= _FIRST_VERSION_REQUIRING_MEMBER_ID:
        done(JoinGroupResponse(error_code=ErrorCode.MEMBER_ID_REQUIRED, member_id=member_id))
        return
    draft = ConsumerDraft(group)
    if not request.member_id:
        admit_member(draft, member_id, instance_id, is_classic=True)
    elif instance_id is not None:
        require_identity(group, member_id, instance_id)
    try:
        subscription = read_subscription(protocols[0][1])
    except DecodeError as error:
        raise ApiError(ErrorCode.UNKNOWN_SERVER_ERROR, f"The subscription of member {member_id} cannot be parsed: {error}") from None
    before = draft.group.members.get(member_id, Member())
    member = attrs.evolve(
        before,
        instance_id=before.instance_id if instance_id is None else instance_id,
        rack_id=subscription.rack_id or before.rack_id,
        client_id=context.client_id or "",
        client_host=context.client_host,
        topics=tuple(sorted(set(subscription.topics))),
        regex="",
        rebalance_timeout_ms=request.rebalance_timeout_ms if context.api_version >= 1 else request.session_timeout_ms,
        classic=ClassicProtocols(session_timeout_ms=request.session_timeout_ms, protocols=protocols),
    )
    current_assignment = update_member(table, draft, member_id, member, keys_of(subscription.owned_partitions, table.topics), instant)
    response = JoinGroupResponse(
        generation_id=current_assignment.epoch,
        protocol_type=CONSUMER_PROTOCOL_TYPE,
        protocol_name=protocols[0][0],
        member_id=member_id,
    )
    committed = respond_on_commit(response, done)
    replaces_last_consumer_member = not group.has_only_classic_members and can_downgrade(table, draft.group)
    if replaces_last_consumer_member and not is_large_downgrade(draft.group):
        is_stable = draft.group.state is ConsumerGroupState.STABLE
        convert_to_classic(table, group, draft.group, None if is_stable else "a static member was replaced", committed, instant)
        return
    write(table, draft, member_id, committed, instant)
    start_sync_timer(table, table.consumers[group.group_id], member_id, instant)


def _validate_join(table: GroupTable, group: ConsumerGroup, member_id: str, request: JoinGroupRequest) -> None:
    """Raises `ApiError` unless classic members may join, the group has room, and all classic members share one of the protocols."""
    if table.settings.group_consumer_migration_policy.lower() == "disabled":
        raise ApiError(ErrorCode.INCONSISTENT_GROUP_PROTOCOL)
    require_room(group, member_id, "consumer", table.settings.group_consumer_max_size)
    supported = [{name for name, _ in member.classic.protocols} for member in group.members.values() if member.classic is not None]
    if request.protocol_type != CONSUMER_PROTOCOL_TYPE or not {protocol.name for protocol in request.protocols}.intersection(*supported):
        raise ApiError(ErrorCode.INCONSISTENT_GROUP_PROTOCOL)


def sync(
    table: GroupTable, group: ConsumerGroup, request: SyncGroupRequest, done: Callable[[SyncGroupResponse], None], instant: Instant
) -> None:
    """Handles SyncGroup. Raises `ApiError` to reject the request."""
    member_id = request.member_id
    classic = _classic_member(group, member_id, request.group_instance_id, request.generation_id)
    if request.protocol_type not in (None, CONSUMER_PROTOCOL_TYPE) or request.protocol_name not in (None, classic.protocols[0][0]):
        raise ApiError(ErrorCode.INCONSISTENT_GROUP_PROTOCOL)
    current_assignment = group.current_assignment(member_id)
    if group.target_epoch > current_assignment.epoch and current_assignment.state is not MemberState.UNREVOKED_PARTITIONS:
        start_rejoin_timer(table, group, member_id, instant)
        raise ApiError(ErrorCode.REBALANCE_IN_PROGRESS)
    response = SyncGroupResponse(
        protocol_type=request.protocol_type,
        protocol_name=request.protocol_name,
        assignment=write_assignment(current_assignment.assigned, table.topics, classic.protocols[0][1]),
    )
    table.timers.cancel(member_sync_key(group.group_id, member_id))
    start_session_timer(table, group, member_id, instant)
    table.after_commit(respond_on_commit(response, done), instant)


def heartbeat(table: GroupTable, group: ConsumerGroup, request: HeartbeatRequest, instant: Instant) -> None:
    """Handles Heartbeat. Raises `ApiError` to reject it, with REBALANCE_IN_PROGRESS if the member must rejoin."""
    member_id = request.member_id
    _classic_member(group, member_id, request.group_instance_id, request.generation_id)
    start_session_timer(table, group, member_id, instant)
    if can_downgrade(table, group):
        start_downgrade_task(table, group, "no member uses the consumer protocol anymore")
    current_assignment = group.current_assignment(member_id)
    waits = current_assignment.state is MemberState.UNRELEASED_PARTITIONS
    gets_the_rest = waits and group.owners.keys().isdisjoint(group.target(member_id).difference(current_assignment.assigned))
    # A classic heartbeat computes no target assignment. Without a member of the other protocol, only a JoinGroup does.
    epoch = group.epoch if group.has_only_classic_members else group.target_epoch
    if current_assignment.epoch < epoch or current_assignment.state is MemberState.UNREVOKED_PARTITIONS or gets_the_rest:
        start_rejoin_timer(table, group, member_id, instant)
        raise ApiError(ErrorCode.REBALANCE_IN_PROGRESS)


def _classic_member(group: ConsumerGroup, member_id: str, instance_id: str | None, generation: int) -> ClassicProtocols:
    require_identity(group, member_id, instance_id)
    member = group.members[member_id]
    if member.classic is None:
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
    member_id = identity.member_id or group.static_member(identity.group_instance_id) or ""
    require_identity(group, member_id, identity.group_instance_id)
    return member_id
