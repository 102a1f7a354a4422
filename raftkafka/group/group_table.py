"""The data that group operations use for one partition: the replicated state, the live classic groups, the timers and the log.

Invariants
- Every group in `classic_groups` is also in `state`: a group is written to the log before a member joins it.
- A classic group that is not in `classic_groups` is Empty. Its `ClassicGroup` is created on demand.
- A consumer group is never in `classic_groups`, because all of its state is replicated.
"""

from __future__ import annotations

import random
import uuid
from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import TYPE_CHECKING

from raftkafka.base.errors import ApiError, ErrorCode
from raftkafka.base.ids import PartitionKey
from raftkafka.base.scheduler import for_each
from raftkafka.config.broker import BrokerSettings
from raftkafka.config.group import GroupConfig
from raftkafka.coordinator.records import CoordinatorRecord
from raftkafka.coordinator.runtime import Committed, ShardHandle, ignore_result
from raftkafka.coordinator.share_states import ShareStateRequests, ShareStateResult, StateApi
from raftkafka.coordinator.timers import Instant
from raftkafka.coordinator.verification import VerificationGuards
from raftkafka.group.classic_group import ClassicGroup, ClassicGroupState, SendResponse
from raftkafka.group.context import TopicResolver
from raftkafka.group.heartbeat_scheduler import HeartbeatScheduler
from raftkafka.group.modern.pacing import Intervals
from raftkafka.group.records import GroupMetadata, group_record
from raftkafka.group.state import GroupState
from raftkafka.protocol.primitives import MAX_STRING_BYTES, shortened

if TYPE_CHECKING:
    from raftkafka.group.consumer.consumer_group import ConsumerGroup
    from raftkafka.group.consumer.upgrade_plan import Upgrade
    from raftkafka.group.share.share_group import ShareGroup

StateResultsCallback = Callable[["GroupTable", Mapping[PartitionKey, ShareStateResult], Instant], None]
SendGroupStateRequests = Callable[[StateApi, str, ShareStateRequests, StateResultsCallback, Callable[[ApiError], None]], None]
"""Sends a request about a group's partitions to the share coordinators. The first callback gets the responses and the table that is current
by then. The second gets an error if this node no longer coordinates the group.
"""

FetchEndOffsets = Callable[[Sequence[PartitionKey], Callable[[Mapping[PartitionKey, int]], None]], None]
"""Requests end offsets from the partition leaders. Partitions whose end offset is unavailable are omitted from the result."""


US_PER_TIMER, US_PER_RESPONSE = 5, 30
"""The estimated CPU time, in microseconds, to start a session timer and to send one response."""


class GroupTable:
    """The groups of one partition while this node coordinates them."""

    def __init__(
        self,
        *,
        handle: ShardHandle,
        settings: BrokerSettings,
        group_config: Callable[[str], GroupConfig],
        topics: TopicResolver,
        heartbeat_scheduler: HeartbeatScheduler,
        rng: random.Random,
        send_state_requests: SendGroupStateRequests,
        fetch_end_offsets: FetchEndOffsets,
    ) -> None:
        self.state = GroupState()
        self.consumers = self.state.consumers
        """The consumer groups, by id."""
        self.shares = self.state.shares
        """The share groups, by id."""
        self.group_config = group_config
        """Returns the current configs of a group, given its id."""
        self.send_state_requests = send_state_requests
        self.fetch_end_offsets = fetch_end_offsets
        self.topics = topics
        self.classic_groups: dict[str, ClassicGroup] = {}
        self.upgrades: dict[str, Upgrade] = {}
        """The conversions in progress of classic groups that a member with the consumer protocol is waiting to join."""
        self.settings = settings
        self.rng = rng
        self.heartbeat_scheduler = heartbeat_scheduler
        self.now = handle.now
        self.timers = handle.timers
        self.run_task = handle.run_task
        self.run_periodically = handle.run_periodically
        self._send_responses = handle.send_responses
        self.guards: VerificationGuards = {}
        """The verification guards of producers whose transactions are being verified before their first offset commit."""
        self.append = handle.append
        self.end_transaction = handle.end_transaction
        self.has_open_transaction = handle.has_open_transaction
        self.after_commit = handle.after_commit
        self.observe = handle.observe

    def consumer_intervals(self, group_id: str) -> Intervals:
        config = self.group_config(group_id)
        return Intervals(config.consumer_heartbeat_interval_ms, config.consumer_assignment_interval_ms, self.settings.like_kafka)

    def share_intervals(self, group_id: str) -> Intervals:
        config = self.group_config(group_id)
        return Intervals(config.share_heartbeat_interval_ms, config.share_assignment_interval_ms, self.settings.like_kafka)

    def find(self, group_id: str) -> ClassicGroup | None:
        """Returns the classic group with this id, or None. The group is kept in memory from now on.

        A group without a record is not kept. It has no members, and disappears with its last offset, for example in an abort.
        """
        classic_group = self.peek(group_id)
        if classic_group is not None and self.state.groups.get(group_id) is not None:
            self.classic_groups[group_id] = classic_group
        return classic_group

    def peek(self, group_id: str) -> ClassicGroup | None:
        """Returns the classic group with this id, or None, for reading only. Unlike `find`, it does not keep the group in memory."""
        classic_group = self.classic_groups.get(group_id)
        if classic_group is None and group_id in self.state.groups and group_id not in self.consumers:
            classic_group = ClassicGroup(group_id, self.state.groups[group_id] or GroupMetadata())
        return classic_group

    def peek_any(self, group_id: str) -> ClassicGroup | ConsumerGroup | None:
        """Returns the classic or consumer group with this id, or None, for reading only."""
        return self.consumers.get(group_id) or self.peek(group_id)

    def modern_group(self, group_id: str) -> ConsumerGroup | ShareGroup | None:
        """Returns the consumer group or share group with this id, or None."""
        return self.consumers.get(group_id) or self.shares.get(group_id)

    def reject_share_group(self, group_id: str) -> None:
        """Raises GROUP_ID_NOT_FOUND if the id belongs to a share group."""
        if group_id in self.shares:
            raise self.not_found(group_id, "consumer")

    def not_found(self, group_id: str, group_type: str, *, subject: str = "Group") -> ApiError:
        """Returns the error for a group that does not exist or is not of this type."""
        exists = group_id in self.state.groups or group_id in self.shares
        message = f"Group {group_id} is not a {group_type} group." if exists else f"{subject} {group_id} not found."
        return ApiError(ErrorCode.GROUP_ID_NOT_FOUND, message)

    def new_member_id(self, prefix: str) -> str:
        """Returns the prefix followed by a random UUID. A long prefix is truncated so that the id fits into a protocol string."""
        suffix = f"-{uuid.UUID(bytes=self.rng.randbytes(16), version=4)}"
        return shortened(prefix, MAX_STRING_BYTES - len(suffix)) + suffix

    def removal_of(self, group_id: str) -> list[CoordinatorRecord]:
        """Returns the tombstones that delete a classic or consumer group, but not its offsets."""
        consumer_group = self.consumers.get(group_id)
        if consumer_group is None:
            return [group_record(group_id, None)]
        from raftkafka.group.consumer.changes import encode  # deferred to shorten startup

        return [encode(group_id, change) for change in consumer_group.removal()]

    def create(self, group_id: str, instant: Instant) -> ClassicGroup:
        """Writes the first record of an Empty group, and returns the group. Raises `ApiError`, and creates nothing, if the append fails."""
        assert self.state.groups.get(group_id) is None, "a group was created twice"
        self.append([group_record(group_id, GroupMetadata(state_timestamp_ms=instant.wall_ms))], ignore_result, instant)
        classic_group = self.find(group_id)
        assert classic_group is not None, "replaying a group record did not create the group"
        return classic_group

    def write(
        self, group: ClassicGroup, assignments: dict[str, bytes], committed: Committed, instant: Instant, *, outlives_session: bool = False
    ) -> None:
        """Writes the group's current generation with these assignments. Raises `ApiError` if the append fails."""
        self.append([group_record(group.group_id, group.metadata(assignments))], committed, instant, outlives_session=outlives_session)

    def write_tombstones(self, group_ids: Iterable[str], records: list[CoordinatorRecord], committed: Committed, instant: Instant) -> None:
        """Writes tombstones for these groups, and discards the in-memory state of each group that no longer exists."""
        self.append(records, committed, instant)
        for group_id in group_ids:
            classic_group = None if group_id in self.state.groups else self.discard_classic_group(group_id)
            if classic_group is None:
                continue
            classic_group.transition_to(ClassicGroupState.DEAD, instant.wall_ms)
            for member_id in classic_group.pending_members:
                self.timers.cancel(heartbeat_key(group_id, member_id))

    def discard_classic_group(self, group_id: str) -> ClassicGroup | None:
        """Removes and returns the in-memory state of a classic group, and abandons its upgrade."""
        self.upgrades.pop(group_id, None)
        return self.classic_groups.pop(group_id, None)

    def respond_all(self, responses: Iterable[SendResponse]) -> None:
        """Sends responses that are already final. A large number of them is spread over several steps."""
        self._send_responses(for_each(responses, lambda send: send(), us_each=US_PER_RESPONSE))

    def report_write_failure(self, group_id: str, error: ApiError) -> None:
        """Reports a failed write of group metadata that no request is waiting for."""
        self.observe("group-write-failed", group=group_id, error=str(error))

    def reporting(self, group_id: str) -> Committed:
        """Returns a commit callback that only reports failures, for a write that no request is waiting for."""
        return lambda error, _: None if error is None else self.report_write_failure(group_id, error)


def heartbeat_key(group_id: str, member_id: str) -> tuple[str, str, str]:
    """Returns the timer key for a member's session."""
    return ("heartbeat", group_id, member_id)


def join_key(group_id: str) -> tuple[str, str]:
    """Returns the timer key for a group's join phase."""
    return ("join", group_id)


def sync_key(group_id: str) -> tuple[str, str]:
    """Returns the timer key for a group's outstanding SyncGroup requests."""
    return ("sync", group_id)
