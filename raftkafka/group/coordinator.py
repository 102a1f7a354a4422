"""The entry point of the group coordinator: routes each group request to the partition that stores the group.

Operations reject a request by raising `ApiError`, and this module turns that into the error response for the request's version. The
callback `done` is called exactly once, either during the call or later.

Classic groups, consumer groups and share groups are supported. Streams groups are not.
"""

from __future__ import annotations

import random
from collections.abc import Callable, Generator, Mapping, Sequence
from functools import partial
from typing import TypeVar, TypeVarTuple

from raftkafka.base.errors import ApiError, ErrorCode
from raftkafka.base.failures import Failures
from raftkafka.base.ids import PartitionKey, TopicId, TopicPartition
from raftkafka.base.scheduler import LONG_STEP_NEXT, CooperativeScheduler, CooperativeTask
from raftkafka.config.broker import BrokerSettings
from raftkafka.config.group import GroupConfig
from raftkafka.coordinator.base import Coordinator
from raftkafka.coordinator.errors import client_error, error_response
from raftkafka.coordinator.runtime import CoordinatorLog, CoordinatorRuntime, ShardHandle
from raftkafka.coordinator.share_states import SendStateRequests, ShareStateRequests, ShareStateResult, StateApi
from raftkafka.coordinator.timers import Instant
from raftkafka.coordinator.verification import SendVerification, VerificationGuard, VerificationRequest, invalidate_guard
from raftkafka.group import commits, joining, leaving, overview, removal, syncing, transactional_commits
from raftkafka.group.context import RequestContext, TopicResolver
from raftkafka.group.group_table import FetchEndOffsets, GroupTable, StateResultsCallback
from raftkafka.group.heartbeat_scheduler import HeartbeatScheduler
from raftkafka.group.shard import GroupShard
from raftkafka.protocol.messages.alter_share_group_offsets import AlterShareGroupOffsetsRequest, AlterShareGroupOffsetsResponse
from raftkafka.protocol.messages.consumer_group_describe import ConsumerGroupDescribeRequest, ConsumerGroupDescribeResponse
from raftkafka.protocol.messages.consumer_group_describe import DescribedGroup as DescribedConsumerGroup
from raftkafka.protocol.messages.consumer_group_heartbeat import ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse
from raftkafka.protocol.messages.delete_groups import DeletableGroupResult, DeleteGroupsRequest, DeleteGroupsResponse
from raftkafka.protocol.messages.delete_share_group_offsets import DeleteShareGroupOffsetsRequest, DeleteShareGroupOffsetsResponse
from raftkafka.protocol.messages.describe_groups import DescribedGroup, DescribeGroupsRequest, DescribeGroupsResponse
from raftkafka.protocol.messages.describe_share_group_offsets import (
    DescribeShareGroupOffsetsRequest,
    DescribeShareGroupOffsetsResponse,
    DescribeShareGroupOffsetsResponseGroup,
)
from raftkafka.protocol.messages.heartbeat import HeartbeatRequest, HeartbeatResponse
from raftkafka.protocol.messages.join_group import JoinGroupRequest, JoinGroupResponse
from raftkafka.protocol.messages.leave_group import LeaveGroupRequest, LeaveGroupResponse
from raftkafka.protocol.messages.list_groups import ListGroupsRequest, ListGroupsResponse
from raftkafka.protocol.messages.offset_commit import OffsetCommitRequest, OffsetCommitResponse
from raftkafka.protocol.messages.offset_delete import OffsetDeleteRequest, OffsetDeleteResponse
from raftkafka.protocol.messages.offset_fetch import (
    OffsetFetchRequest,
    OffsetFetchRequestGroup,
    OffsetFetchRequestTopics,
    OffsetFetchResponse,
    OffsetFetchResponseGroup,
    OffsetFetchResponsePartition,
    OffsetFetchResponseTopic,
)
from raftkafka.protocol.messages.share_group_describe import DescribedGroup as DescribedShareGroup
from raftkafka.protocol.messages.share_group_describe import ShareGroupDescribeRequest, ShareGroupDescribeResponse
from raftkafka.protocol.messages.share_group_heartbeat import ShareGroupHeartbeatRequest, ShareGroupHeartbeatResponse
from raftkafka.protocol.messages.sync_group import SyncGroupRequest, SyncGroupResponse
from raftkafka.protocol.messages.txn_offset_commit import TxnOffsetCommitRequest, TxnOffsetCommitResponse
from raftkafka.security.authorizer import Client
from raftkafka.storage.record_batch import ControlType, build_end_transaction_marker

OFFSETS_TOPIC = "__consumer_offsets"

_FIRST_VERSION_WITH_OWN_EPOCH = 5
_TRANSACTION_COORDINATOR_ERRORS = (ErrorCode.NETWORK_EXCEPTION, ErrorCode.COORDINATOR_NOT_AVAILABLE, ErrorCode.NOT_COORDINATOR)
_RETRY_ERROR = ErrorCode.COORDINATOR_LOAD_IN_PROGRESS
"""The error for a producer whose transaction coordinator is unavailable. The producer would take the original errors to be about the group
coordinator.
"""
_FIRST_VERSION_WITH_GROUPS = 8
_FIRST_VERSION_WITH_TOP_LEVEL_ERROR = 2
US_PER_DESCRIBED_GROUP, US_PER_WRITTEN_MEMBER = 20, 10
"""The estimated CPU time, in microseconds, to describe a group without its members, and to encode one member in the response."""
MEMBERS_AT_ONCE = 100
"""A response with more members than this is encoded in a step of its own."""
Described = TypeVar("Described", DescribedConsumerGroup, DescribedShareGroup)
Ts = TypeVarTuple("Ts")

_GROUP_OPERATIONS = 1 << 3 | 1 << 6 | 1 << 8 | 1 << 10 | 1 << 11
"""The authorized operations on a group when there are no ACLs: READ, DELETE, DESCRIBE, DESCRIBE_CONFIGS and ALTER_CONFIGS."""


class GroupCoordinator(Coordinator[GroupShard]):
    """Coordinates the groups that are stored in the `__consumer_offsets` partitions that this node leads."""

    def __init__(
        self,
        *,
        log: CoordinatorLog,
        topics: TopicResolver,
        scheduler: CooperativeScheduler,
        settings: BrokerSettings,
        rng: random.Random,
        group_config: Callable[[str], GroupConfig],
        session_lost: Callable[[int], bool] = lambda now_ms: False,
        session_expired: Callable[[int], bool] = lambda now_ms: False,
        failures: Failures | None = None,
    ) -> None:
        """`group_config` returns the current configs of a group. `session_lost` returns whether another node may have taken over, and
        `session_expired` whether parked requests should stop waiting. See `coordinator.runtime`.
        """
        heartbeat_scheduler = HeartbeatScheduler()

        def open_shard(handle: ShardHandle) -> GroupShard:
            table = GroupTable(
                handle=handle,
                settings=settings,
                group_config=group_config,
                topics=topics,
                heartbeat_scheduler=heartbeat_scheduler,
                rng=rng,
                send_state_requests=self._send_state_requests,
                fetch_end_offsets=self._fetch_end_offsets,
            )
            return GroupShard(table)

        self._runtime = CoordinatorRuntime(
            topic=OFFSETS_TOPIC,
            log=log,
            open_shard=open_shard,
            scheduler=scheduler,
            commit_timeout_ms=settings.offsets_commit_timeout_ms,
            session_lost=session_lost,
            session_expired=session_expired,
            disabled_rules=settings.disabled_rules,
            failures=failures,
        )
        self.send_verification: SendVerification | None = None
        """Sends a verification request to a transaction coordinator. None if transactions are not available."""
        self.send_share_state_requests: SendStateRequests | None = None
        """Sends a request to the share coordinators. None if they are not available."""
        self.fetch_end_offsets: FetchEndOffsets | None = None
        """Requests end offsets from partition leaders."""
        self.verifies = True
        """The config `transaction.partition.verification.enable`. It applies to producers that send AddOffsetsToTxn themselves."""
        self._topics = topics
        self._partition_count = partial(topics.partition_count, OFFSETS_TOPIC)
        self._scheduler = scheduler
        self._failures = failures or Failures()
        self._settings = settings
        self.committed_offsets = 0
        """The number of offsets that have been committed on this node since it started."""

    # --- called by the node

    def topics_deleted(self, topics: Mapping[str, TopicId], now_ms: int, wall_ms: int) -> None:
        """Removes the committed offsets of deleted topics."""
        self._runtime.check_session(Instant(now_ms, wall_ms))
        # Shards that are still loading are skipped. Their offsets expire later, and are never returned for a new topic of that name.
        for shard in self._runtime.active_shards():
            shard.remove_offsets_of_topics(topics)

    def active_table(self, partition: int, leader_epoch: int) -> GroupTable | None:
        """Returns the groups of a partition if this node coordinates them in this leader epoch. Used by invariant checkers."""
        shard = self._runtime.active(partition, leader_epoch)
        return shard.table if shard is not None else None

    def table(self, group_id: str) -> GroupTable:
        """Returns the table that holds a group. Raises NOT_COORDINATOR, COORDINATOR_NOT_AVAILABLE or COORDINATOR_LOAD_IN_PROGRESS."""
        return self._runtime.shard(self._partition_of(group_id)).table

    def _operate(self, group_id: str, operation: Callable[[GroupTable, *Ts, Instant], None], *arguments: *Ts, instant: Instant) -> None:
        """Calls `operation(table, *arguments, instant)` with the table that holds a group. Raises the same errors as `table`."""
        self._runtime.operate(self._partition_of(group_id), lambda shard: operation(shard.table, *arguments, instant), instant)

    def _send_state_requests(
        self,
        api: StateApi,
        group_id: str,
        state_requests: ShareStateRequests,
        on_current_table: StateResultsCallback,
        reject: Callable[[ApiError], None],
    ) -> None:
        """See `group_table.SendGroupStateRequests`."""

        def on_results(results: Mapping[PartitionKey, ShareStateResult], instant: Instant) -> None:
            try:
                self._operate(group_id, on_current_table, results, instant=instant)
            except ApiError as error:
                reject(error)

        assert self.send_share_state_requests is not None, "the group coordinator is not connected to share coordinators"
        self.send_share_state_requests(api, group_id, state_requests, on_results)

    def _fetch_end_offsets(self, keys: Sequence[PartitionKey], done: Callable[[Mapping[PartitionKey, int]], None]) -> None:
        assert self.fetch_end_offsets is not None, "the group coordinator is not connected to partition leaders"
        self.fetch_end_offsets(keys, done)

    # --- membership

    def join_group(self, request: JoinGroupRequest, context: RequestContext, done: Callable[[JoinGroupResponse], None]) -> None:
        """Handles JoinGroup, versions 0 to 9."""

        def respond(response: JoinGroupResponse) -> None:
            response.protocol_name = response.protocol_name or (None if context.api_version >= 7 else "")
            done(response)

        rejection = joining.rejection_of(request, self._settings)
        if rejection is not None:
            respond(rejection)
            return
        try:
            self._operate(request.group_id, joining.join, request, context, respond, instant=context.instant)
        except ApiError as error:
            respond(error_response(JoinGroupResponse, error))

    def sync_group(self, request: SyncGroupRequest, context: RequestContext, done: Callable[[SyncGroupResponse], None]) -> None:
        """Handles SyncGroup, versions 0 to 5."""
        try:
            syncing.validate_sync(request, context.api_version)
            self._operate(request.group_id, syncing.sync, request, done, instant=context.instant)
        except ApiError as error:
            done(error_response(SyncGroupResponse, error))

    def heartbeat(self, request: HeartbeatRequest, context: RequestContext, done: Callable[[HeartbeatResponse], None]) -> None:
        """Handles Heartbeat, versions 0 to 4."""
        code = ErrorCode.NONE
        try:
            _require_group_id(request.group_id)
            self._operate(request.group_id, syncing.heartbeat, request, instant=context.instant)
        except ApiError as error:
            # No session expires while the group is loading, so the member does not need to do anything.
            code = ErrorCode.NONE if error.code is ErrorCode.COORDINATOR_LOAD_IN_PROGRESS else client_error(error)
        done(HeartbeatResponse(error_code=code))

    def leave_group(self, request: LeaveGroupRequest, context: RequestContext, done: Callable[[LeaveGroupResponse], None]) -> None:
        """Handles LeaveGroup, versions 0 to 5."""
        try:
            _require_group_id(request.group_id)
            self._operate(request.group_id, leaving.leave, request, context.api_version, done, instant=context.instant)
        except ApiError as error:
            done(error_response(LeaveGroupResponse, error))

    def consumer_group_heartbeat(
        self,
        request: ConsumerGroupHeartbeatRequest,
        context: RequestContext,
        done: Callable[[ConsumerGroupHeartbeatResponse], None],
        client: Client | None = None,
    ) -> None:
        """Handles ConsumerGroupHeartbeat, versions 0 and 1. A regular expression matches only topics that `client` may describe."""
        from raftkafka.group.consumer import heartbeat  # deferred to shorten startup

        try:
            heartbeat.validate(request, context.api_version, self._settings)
            self._operate(request.group_id, heartbeat.heartbeat, request, context, client, done, instant=context.instant)
        except ApiError as error:
            done(error_response(ConsumerGroupHeartbeatResponse, error))

    def share_group_heartbeat(
        self, request: ShareGroupHeartbeatRequest, context: RequestContext, done: Callable[[ShareGroupHeartbeatResponse], None]
    ) -> None:
        """Handles ShareGroupHeartbeat, version 1."""
        from raftkafka.group.share import heartbeat  # deferred to shorten startup

        try:
            heartbeat.validate(request)
            self._operate(request.group_id, heartbeat.heartbeat, request, context, done, instant=context.instant)
        except ApiError as error:
            done(error_response(ShareGroupHeartbeatResponse, error))

    # --- offsets

    def offset_commit(self, request: OffsetCommitRequest, context: RequestContext, done: Callable[[OffsetCommitResponse], None]) -> None:
        """Handles OffsetCommit, versions 2 to 10."""
        response, wanted = commits.resolve_commits(request, context.api_version, self._topics)
        if not wanted:
            done(response)
            return

        def committed() -> None:
            self.committed_offsets += sum(result.error_code == ErrorCode.NONE for _, _, _, result in wanted)
            done(response)

        try:
            self._operate(request.group_id, commits.commit, request, wanted, context, committed, instant=context.instant)
        except ApiError as error:
            commits.fail_commits(wanted, client_error(error))
            done(response)

    def txn_offset_commit(
        self, request: TxnOffsetCommitRequest, context: RequestContext, done: Callable[[TxnOffsetCommitResponse], None]
    ) -> None:
        """Handles TxnOffsetCommit, versions 0 to 6."""
        version = context.api_version
        response, wanted = transactional_commits.resolve(request, version, self._topics)
        adds = version >= _FIRST_VERSION_WITH_OWN_EPOCH

        def reject(code: ErrorCode) -> None:
            commits.fail_commits(wanted, transactional_commits.error_for_version(code, version))
            done(response)

        def commit(guard: VerificationGuard | None, instant: Instant) -> None:
            respond = partial(done, response)
            try:
                self._operate(request.group_id, transactional_commits.commit, request, version, wanted, guard, respond, instant=instant)
            except ApiError as error:
                reject(client_error(error))

        if not wanted:
            done(response)
            return
        instant = context.instant
        try:
            _require_group_id(request.group_id)
            self._runtime.check_session(instant)
            partition = self._partition_of(request.group_id)
            guard = transactional_commits.verification_guard(self._runtime.shard(partition).table, request)
        except ApiError as error:
            reject(client_error(error))
            return
        if guard is None or self.send_verification is None or not (adds or self.verifies):
            commit(None, instant)
            return
        place = TopicPartition(OFFSETS_TOPIC, partition)
        verification = VerificationRequest(
            transactional_id=request.transactional_id,
            producer_id=request.producer_id,
            producer_epoch=request.producer_epoch,
            partitions=(place,),
            adds=adds,
        )

        def on_results(codes: Mapping[TopicPartition, ErrorCode], later: Instant) -> None:
            code = codes[place]
            if code is ErrorCode.NONE:
                commit(guard, later)
            else:
                reject(_RETRY_ERROR if code in _TRANSACTION_COORDINATOR_ERRORS else code)

        self.send_verification(verification, on_results)

    def end_transaction(
        self,
        partition: int,
        *,
        producer_id: int,
        producer_epoch: int,
        commits: bool,
        coordinator_epoch: int,
        has_own_epoch: bool,
        done: Callable[[ApiError | None], None],
        now_ms: int,
        wall_ms: int,
    ) -> None:
        """Writes a transaction marker to a partition of `__consumer_offsets`, which commits or discards the producer's staged offsets.

        `done` gets None when the marker is committed. If this node is still loading the partition or does not lead it, `done` gets
        NOT_LEADER_OR_FOLLOWER, and the transaction coordinator retries.
        """
        instant = Instant(now_ms, wall_ms)
        marker = build_end_transaction_marker(
            producer_id=producer_id,
            producer_epoch=producer_epoch,
            control_type=ControlType.COMMIT if commits else ControlType.ABORT,
            coordinator_epoch=coordinator_epoch,
            timestamp=wall_ms,
        )

        def committed(error: ApiError | None, _: Instant) -> None:
            done(error)

        def end(shard: GroupShard) -> None:
            shard.table.end_transaction(
                marker, producer_id=producer_id, commits=commits, has_own_epoch=has_own_epoch, committed=committed, instant=instant
            )
            invalidate_guard(shard.table.guards, producer_id, producer_epoch, has_own_epoch=has_own_epoch)

        try:
            self._runtime.operate(partition, end, instant)
        except ApiError as error:
            is_elsewhere = error.code in (ErrorCode.NOT_COORDINATOR, ErrorCode.COORDINATOR_LOAD_IN_PROGRESS)
            done(ApiError(ErrorCode.NOT_LEADER_OR_FOLLOWER) if is_elsewhere else error)

    def offset_fetch(self, request: OffsetFetchRequest, context: RequestContext, done: Callable[[OffsetFetchResponse], None]) -> None:
        """Handles OffsetFetch, versions 1 to 10. From version 8 on, a request can name several groups."""
        version, instant = context.api_version, context.instant
        self._runtime.check_session(instant)
        if version >= _FIRST_VERSION_WITH_GROUPS:
            requested = request.groups
        else:
            requested = [OffsetFetchRequestGroup(group_id=request.group_id, topics=_as_newer_topics(request))]
        results: dict[int, OffsetFetchResponseGroup] = {}

        def respond(index: int, response: OffsetFetchResponseGroup) -> None:
            results[index] = response
            if len(results) == len(requested):
                done(_fetch_response([results[each] for each in range(len(requested))], version))

        if not requested:
            done(OffsetFetchResponse())
        for index, group in enumerate(requested):
            self._fetch_group(group, request.require_stable, version, partial(respond, index), instant)

    def _fetch_group(
        self,
        group: OffsetFetchRequestGroup,
        require_stable: bool,
        api_version: int,
        done: Callable[[OffsetFetchResponseGroup], None],
        instant: Instant,
    ) -> None:
        try:
            table = self.table(group.group_id)
        except ApiError as error:
            done(commits.fail_fetch(group, error))
            return

        if not require_stable:
            done(commits.fetch(table, group, api_version, self._topics))
            return
        # A marker that is appended during the wait ends the staging at once, but its offsets are served only once it is committed.
        staged_before = set(table.state.staged.partitions(group.group_id))

        def stable(error: ApiError | None, _: Instant) -> None:
            if error is not None:
                done(commits.fail_fetch(group, error))
            else:
                unstable = staged_before.union(table.state.staged.partitions(group.group_id))
                done(commits.fetch(table, group, api_version, self._topics, unstable=unstable))

        table.after_commit(stable, instant)

    # --- administration

    def describe_groups(
        self, request: DescribeGroupsRequest, context: RequestContext, done: Callable[[DescribeGroupsResponse], None]
    ) -> None:
        """Handles DescribeGroups, versions 0 to 6."""
        response = DescribeGroupsResponse()
        self._runtime.check_session(context.instant)
        for group_id in request.groups:
            try:
                described = overview.describe(self.table(group_id), group_id, context.api_version)
            except ApiError as error:
                described = DescribedGroup(group_id=group_id, error_code=client_error(error))
            if request.include_authorized_operations and described.error_code == ErrorCode.NONE:
                described.authorized_operations = _GROUP_OPERATIONS
            response.groups.append(described)
        done(response)

    def consumer_group_describe(
        self, request: ConsumerGroupDescribeRequest, context: RequestContext, done: Callable[[ConsumerGroupDescribeResponse], None]
    ) -> None:
        """Handles ConsumerGroupDescribe, versions 0 and 1."""
        from raftkafka.group.consumer import describing  # deferred to shorten startup

        def respond(groups: list[DescribedConsumerGroup]) -> None:
            done(ConsumerGroupDescribeResponse(groups=groups))

        self._runtime.check_session(context.instant)
        self._scheduler.begin(self._describe(request, describing.describe, DescribedConsumerGroup, respond))

    def share_group_describe(
        self, request: ShareGroupDescribeRequest, context: RequestContext, done: Callable[[ShareGroupDescribeResponse], None]
    ) -> None:
        """Handles ShareGroupDescribe, version 1."""
        from raftkafka.group.share import describing  # deferred to shorten startup

        def respond(groups: list[DescribedShareGroup]) -> None:
            done(ShareGroupDescribeResponse(groups=groups))

        self._runtime.check_session(context.instant)
        self._scheduler.begin(self._describe(request, describing.describe, DescribedShareGroup, respond))

    def _describe(
        self,
        request: ConsumerGroupDescribeRequest | ShareGroupDescribeRequest,
        describe: Callable[[GroupTable, str], Generator[int, None, Described]],
        response_type: Callable[..., Described],
        respond: Callable[[list[Described]], None],
    ) -> CooperativeTask:
        """Describes each group or gives its error. This is a task, because there may be many groups with many members."""
        found = []
        member_count = 0
        for group_id in request.group_ids:
            try:
                _require_group_id(group_id)
                described = yield from describe(self.table(group_id), group_id)
            except ApiError as error:
                described = response_type(group_id=group_id, error_code=client_error(error))
            except Exception as error:
                described = response_type(
                    group_id=group_id, error_code=self._failures.contain(error, part="coordinator", group=group_id).code
                )
            if request.include_authorized_operations and described.error_code == ErrorCode.NONE:
                described.authorized_operations = _GROUP_OPERATIONS
            found.append(described)
            member_count += len(described.members)
            yield US_PER_DESCRIBED_GROUP
        if member_count > MEMBERS_AT_ONCE:
            yield LONG_STEP_NEXT
        respond(found)
        yield US_PER_WRITTEN_MEMBER * member_count

    def describe_share_group_offsets(
        self, request: DescribeShareGroupOffsetsRequest, context: RequestContext, done: Callable[[DescribeShareGroupOffsetsResponse], None]
    ) -> None:
        """Handles DescribeShareGroupOffsets, versions 0 and 1."""
        from raftkafka.group.share import offsets  # deferred to shorten startup

        described: dict[int, DescribeShareGroupOffsetsResponseGroup] = {}

        def respond(index: int, group: DescribeShareGroupOffsetsResponseGroup) -> None:
            described[index] = group
            if len(described) == len(request.groups):
                done(DescribeShareGroupOffsetsResponse(groups=[described[each] for each in range(len(described))]))

        self._runtime.check_session(context.instant)
        if not request.groups:
            done(DescribeShareGroupOffsetsResponse())
        for index, group in enumerate(request.groups):
            try:
                offsets.describe(self.table(group.group_id), group, partial(respond, index))
            except ApiError as error:
                respond(index, error_response(DescribeShareGroupOffsetsResponseGroup, error, group_id=group.group_id))

    def alter_share_group_offsets(
        self, request: AlterShareGroupOffsetsRequest, context: RequestContext, done: Callable[[AlterShareGroupOffsetsResponse], None]
    ) -> None:
        """Handles AlterShareGroupOffsets, version 0."""
        from raftkafka.group.share import offsets  # deferred to shorten startup

        try:
            _require_group_id(request.group_id)
            self._operate(request.group_id, offsets.alter, request, done, instant=context.instant)
        except ApiError as error:
            done(error_response(AlterShareGroupOffsetsResponse, error))

    def delete_share_group_offsets(
        self, request: DeleteShareGroupOffsetsRequest, context: RequestContext, done: Callable[[DeleteShareGroupOffsetsResponse], None]
    ) -> None:
        """Handles DeleteShareGroupOffsets, version 0."""
        from raftkafka.group.share import offsets  # deferred to shorten startup

        try:
            _require_group_id(request.group_id)
            self._operate(request.group_id, offsets.delete, request, done, instant=context.instant)
        except ApiError as error:
            done(error_response(DeleteShareGroupOffsetsResponse, error))

    def list_groups(self, request: ListGroupsRequest, context: RequestContext, done: Callable[[ListGroupsResponse], None]) -> None:
        """Handles ListGroups, versions 0 to 5. A broker whose session has lapsed returns an error, because its groups may have moved."""
        self._runtime.check_session(context.instant)
        if self._runtime.is_paused:
            done(ListGroupsResponse(error_code=ErrorCode.COORDINATOR_NOT_AVAILABLE))
            return
        try:
            shards = self._runtime.all_shards()
        except ApiError as error:
            done(ListGroupsResponse(error_code=error.code))
            return
        done(ListGroupsResponse(groups=[group for shard in shards for group in overview.list_groups(shard.table, request)]))

    def delete_groups(self, request: DeleteGroupsRequest, context: RequestContext, done: Callable[[DeleteGroupsResponse], None]) -> None:
        """Handles DeleteGroups, versions 0 to 3."""
        group_ids = list(dict.fromkeys(request.groups_names))
        results: dict[str, DeletableGroupResult] = {}

        def collect(of_one_table: list[DeletableGroupResult]) -> None:
            results.update((result.group_id, result) for result in of_one_table)
            if len(results) == len(group_ids):
                done(DeleteGroupsResponse(results=[results[group_id] for group_id in group_ids]))

        if not group_ids:
            done(DeleteGroupsResponse())
        instant = context.instant
        self._runtime.check_session(instant)
        by_partition: dict[int, list[str]] = {}
        failed: list[DeletableGroupResult] = []
        for group_id in group_ids:
            try:
                partition = self._partition_of(group_id)
                self._runtime.shard(partition)
                by_partition.setdefault(partition, []).append(group_id)
            except ApiError as error:
                failed.append(DeletableGroupResult(group_id=group_id, error_code=client_error(error)))
        if failed:
            collect(failed)
        for partition, of_one in by_partition.items():
            delete = partial(_delete_groups, of_one, collect, instant)
            try:
                self._runtime.operate(partition, delete, instant)
            except ApiError as error:
                collect([DeletableGroupResult(group_id=group_id, error_code=client_error(error)) for group_id in of_one])

    def offset_delete(self, request: OffsetDeleteRequest, context: RequestContext, done: Callable[[OffsetDeleteResponse], None]) -> None:
        """Handles OffsetDelete, version 0."""
        try:
            _require_group_id(request.group_id)
            self._operate(request.group_id, removal.delete_offsets, request, self._topics, done, instant=context.instant)
        except ApiError as error:
            done(error_response(OffsetDeleteResponse, error))


def _require_group_id(group_id: str) -> None:
    """Raises INVALID_GROUP_ID for an empty id. Like Kafka, the APIs that old consumers use for offsets accept one, and do not call this."""
    if not group_id:
        raise ApiError(ErrorCode.INVALID_GROUP_ID, "The group id is invalid.")


def _delete_groups(group_ids: list[str], done: Callable[[list[DeletableGroupResult]], None], instant: Instant, shard: GroupShard) -> None:
    table = shard.table
    others = [group_id for group_id in group_ids if group_id not in table.shares]
    for group_id in [group_id for group_id in group_ids if group_id in table.shares]:
        from raftkafka.group.share.partition_states import delete_group  # deferred to shorten startup

        delete_group(table, group_id, partial(_deleted, group_id, done), instant)
    if others:
        removal.delete_groups(table, others, done, instant)


def _deleted(group_id: str, done: Callable[[list[DeletableGroupResult]], None], code: ErrorCode) -> None:
    done([DeletableGroupResult(group_id=group_id, error_code=code)])


def _as_newer_topics(request: OffsetFetchRequest) -> list[OffsetFetchRequestTopics] | None:
    if request.topics is None:
        return None
    return [OffsetFetchRequestTopics(name=topic.name, partition_indexes=topic.partition_indexes) for topic in request.topics]


def _fetch_response(groups: list[OffsetFetchResponseGroup], version: int) -> OffsetFetchResponse:
    """Builds the response for this version. A group error is set on the group (8 and later), at the top level (2 to 7) or per partition
    (1).
    """
    if version >= _FIRST_VERSION_WITH_GROUPS:
        for group in groups:
            if group.error_code != ErrorCode.NONE:
                group.topics = []
        return OffsetFetchResponse(groups=groups)
    (group,) = groups
    response = OffsetFetchResponse()
    if version >= _FIRST_VERSION_WITH_TOP_LEVEL_ERROR and group.error_code != ErrorCode.NONE:
        response.error_code = group.error_code
        return response
    for topic in group.topics:
        item = OffsetFetchResponseTopic(name=topic.name)
        response.topics.append(item)
        for partition in topic.partitions:
            item.partitions.append(
                OffsetFetchResponsePartition(
                    partition_index=partition.partition_index,
                    committed_offset=partition.committed_offset,
                    committed_leader_epoch=partition.committed_leader_epoch,
                    metadata=partition.metadata,
                    error_code=partition.error_code,
                )
            )
    return response
