"""A member of a consumer group that uses the classic protocol. It joins, syncs, and then heartbeats, polls and commits until the next
rebalance.

With eager rebalancing, the member commits its offsets and revokes all partitions before it rejoins, and then resumes from the committed
offsets. With cooperative rebalancing, it keeps its partitions and positions. It revokes only the partitions that the next generation takes
away, and then rejoins once more.

Sources: KIP-62 (rebalance timeout), KIP-345 (static members), KIP-394 (member ids), KIP-429 (cooperative rebalances), the Java client's
AbstractCoordinator.
"""

from __future__ import annotations

import contextlib
from collections.abc import Mapping

import attrs

from raftkafka.base.errors import ErrorCode
from raftkafka.base.texts import phrase
from raftkafka.protocol.api_keys import ApiKey
from raftkafka.protocol.messages.heartbeat import HeartbeatRequest
from raftkafka.protocol.messages.join_group import JoinGroupRequest, JoinGroupRequestProtocol, JoinGroupResponse
from raftkafka.protocol.messages.leave_group import LeaveGroupRequest, MemberIdentity
from raftkafka.protocol.messages.sync_group import SyncGroupRequest, SyncGroupRequestAssignment
from raftkafka.simulation.client import RequestLost
from raftkafka.simulation.workload.coordinator_link import WRONG_COORDINATOR
from raftkafka.simulation.workload.groups.assignor import (
    assign_cooperative,
    assign_range,
    decode_assignment,
    encode_assignment,
    encode_subscription,
)
from raftkafka.simulation.workload.groups.reader import Member
from raftkafka.simulation.workload.metadata_cache import TopicAndPartition

RANGE, COOPERATIVE = "range", "cooperative-sticky"
PROTOCOL_TYPE = "consumer"
REBALANCE_TIMEOUT_MS = 4_000
POLL_TIMEOUT_MS = 300


@attrs.define(eq=False, kw_only=True)
class GroupMember(Member):
    """Consumes as a member of the group until `running` is false."""

    ASSIGNED_MESSAGE_ID = "events.assigned-in-generation"
    _protocol: str
    _rejoin: bool = False

    @property
    def _has_generation(self) -> bool:
        """Whether the member still belongs to a generation. Otherwise it has lost its partitions, and must not commit their offsets."""
        return self._membership.generation >= 0

    async def run(self) -> None:
        while self.running:
            topic_partitions = await self._join()
            if topic_partitions is None:
                if not self._has_generation:
                    self._reader.keep_only(())
                await self._client.retry_pause()
            elif await self._apply_assignment(topic_partitions):
                await self._consume()
        await self._leave()
        self._reader.keep_only(())

    # Joining

    async def _join(self) -> list[TopicAndPartition] | None:
        """Joins and syncs. Returns the member's partitions in the new generation, or None if the attempt failed."""
        member = self._membership
        request = JoinGroupRequest(
            group_id=self._coordinator.group,
            session_timeout_ms=self._settings.session_timeout_ms,
            rebalance_timeout_ms=REBALANCE_TIMEOUT_MS,
            member_id=member.member_id,
            group_instance_id=member.instance_id,
            protocol_type=PROTOCOL_TYPE,
            protocols=[JoinGroupRequestProtocol(name=self._protocol, metadata=encode_subscription(self._topics, list(self.assigned)))],
        )
        try:
            response = await self._coordinator.call(ApiKey.JOIN_GROUP, request, timeout_ms=REBALANCE_TIMEOUT_MS + 5_000)
        except RequestLost:
            return None
        if response.error_code == ErrorCode.MEMBER_ID_REQUIRED:
            member.member_id = response.member_id
            return await self._join()
        if response.error_code != ErrorCode.NONE:
            self._handle_error(response.error_code)
            return None
        member.member_id, member.generation = response.member_id, response.generation_id
        return await self._sync(response)

    async def _sync(self, joined: JoinGroupResponse) -> list[TopicAndPartition] | None:
        member = self._membership
        request = SyncGroupRequest(
            group_id=self._coordinator.group,
            generation_id=member.generation,
            member_id=member.member_id,
            group_instance_id=member.instance_id,
            protocol_type=PROTOCOL_TYPE,
            protocol_name=joined.protocol_name,
            assignments=await self._assignments(joined) if joined.leader == member.member_id else [],
        )
        try:
            response = await self._coordinator.call(ApiKey.SYNC_GROUP, request, timeout_ms=REBALANCE_TIMEOUT_MS + 5_000)
        except RequestLost:
            return None
        if response.error_code != ErrorCode.NONE:
            self._handle_error(response.error_code)
            return None
        self._recording.newest_generation = max(self._recording.newest_generation, joined.generation_id)
        return decode_assignment(bytes(response.assignment))

    async def _assignments(self, joined: JoinGroupResponse) -> list[SyncGroupRequestAssignment]:
        """Computes the assignments of all members. Only the group leader calls this."""
        if joined.skip_assignment:
            return []
        while not all(map(self._metadata.partition_count, self._topics)):
            await self._metadata.refresh()
        counts = {topic: self._metadata.partition_count(topic) for topic in self._topics}
        assign = assign_cooperative if self._protocol == COOPERATIVE else assign_range
        assigned = assign({each.member_id: bytes(each.metadata) for each in joined.members}, counts)
        return [
            SyncGroupRequestAssignment(member_id=each, assignment=encode_assignment(topic_partitions))
            for each, topic_partitions in assigned.items()
        ]

    def _handle_error(self, code: int) -> None:
        """Handles an error from the coordinator: forgets the coordinator, the member id or the generation if the code requires it,
        and schedules a rejoin.
        """
        if code in WRONG_COORDINATOR:
            self._coordinator.forget()
        elif code in (ErrorCode.UNKNOWN_MEMBER_ID, ErrorCode.FENCED_INSTANCE_ID):
            self._membership.forget()
        elif code == ErrorCode.ILLEGAL_GENERATION:
            self._membership.generation = -1
        self._rejoin = True

    async def _apply_assignment(self, topic_partitions: list[TopicAndPartition]) -> bool:
        """Revokes the partitions that are not in `topic_partitions`, or starts the new ones at their committed offsets. Returns False if
        the member must rejoin."""
        self._rejoin = False
        if self._reader.has_partitions_to_revoke(topic_partitions):
            await self._commit()
            self._reader.keep_only(topic_partitions)
            return False
        added = self._reader.new_partitions(topic_partitions)
        committed = await self._committed(added) if added else {}
        if committed is None:
            return False
        self._reader.add(added, committed)
        return True

    async def _committed(self, topic_partitions: list[TopicAndPartition]) -> Mapping[TopicAndPartition, int] | None:
        """Returns the committed offsets of the partitions, or None if ten attempts fail."""
        for _ in range(10):
            committed = await self._reader.committed(topic_partitions)
            if committed is not None or not self.running:
                return committed
            await self._client.retry_pause()
        return None

    # Consuming within a generation

    async def _consume(self) -> None:
        """Polls and commits until the member has to rejoin, crashes, leaves or is stopped."""
        rng, settings = self._client.rng, self._settings
        self._client.heap.spawn(self._send_heartbeats(self._membership.generation))
        while self.running and not self._rejoin:
            await self._reader.poll(POLL_TIMEOUT_MS)
            if self._reader.has_uncommitted and not self._rejoin and rng.random() < 0.5:
                await self._commit()
            await self._client.random_pause(settings.poll_pause_ms)
            roll = rng.random() if self.may_crash_or_leave else 1.0
            if roll < settings.crash_share:
                self._reader.crash()
                self._membership.forget()
                return
            if roll < settings.crash_share + settings.leave_share:
                await self._commit()
                await self._leave()
                break
        await self._commit()
        if self._protocol == RANGE or not self._has_generation:
            self._reader.keep_only(())

    async def _send_heartbeats(self, generation: int) -> None:
        """Sends heartbeats until the member leaves this generation."""
        member = self._membership
        while self.running and not self._rejoin and member.generation == generation:
            request = HeartbeatRequest(
                group_id=self._coordinator.group,
                generation_id=generation,
                member_id=member.member_id,
                group_instance_id=member.instance_id,
            )
            try:
                response = await self._coordinator.call(ApiKey.HEARTBEAT, request)
            except RequestLost:
                await self._client.retry_pause()
                continue
            if member.generation != generation:
                return
            if response.error_code == ErrorCode.NONE:
                await self._client.heap.sleep(self._settings.heartbeat_ms)
            elif response.error_code in WRONG_COORDINATOR or response.error_code == ErrorCode.COORDINATOR_LOAD_IN_PROGRESS:
                self._coordinator.forget()
                await self._client.retry_pause()
            else:
                self._handle_error(response.error_code)

    async def _commit(self) -> None:
        error_code = await self._reader.commit() if self._has_generation else None
        if error_code is not None:
            self._handle_error(error_code)

    async def _leave(self) -> None:
        """Leaves the group. A static member sends no request, so the coordinator keeps it until its session expires."""
        member = self._membership
        if member.member_id and member.instance_id is None:
            identity = MemberIdentity(member_id=member.member_id)
            with contextlib.suppress(RequestLost):
                await self._coordinator.call(ApiKey.LEAVE_GROUP, LeaveGroupRequest(group_id=self._coordinator.group, members=[identity]))
            self._recording.note(self._client.name, phrase("events.left-group", who=member.member_id))
        member.forget()
