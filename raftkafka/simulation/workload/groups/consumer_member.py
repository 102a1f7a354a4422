"""A member of a consumer group that uses the KIP-848 protocol: it sends heartbeats, and reconciles the assignments in the responses.

To revoke a partition, the member commits its offsets, stops fetching, and then acknowledges the revocation. A fenced member drops all its
partitions and rejoins.

Sources: KIP-848; the Java client's heartbeat and membership managers.
"""

from __future__ import annotations

import contextlib
import uuid
from collections.abc import Sequence

import attrs

from raftkafka.base.errors import ErrorCode
from raftkafka.base.ids import partitions_by_topic
from raftkafka.base.texts import phrase
from raftkafka.protocol.api_keys import ApiKey
from raftkafka.protocol.messages.consumer_group_heartbeat import ConsumerGroupHeartbeatRequest, TopicPartitions
from raftkafka.simulation.client import RequestLost
from raftkafka.simulation.workload.coordinator_link import WRONG_COORDINATOR
from raftkafka.simulation.workload.groups.reader import Member
from raftkafka.simulation.workload.metadata_cache import TopicAndPartition

REBALANCE_TIMEOUT_MS = 4_000
POLL_TIMEOUT_MS = 100
JOIN, LEAVE = 0, -1
FATAL_ERRORS = frozenset({ErrorCode.FENCED_INSTANCE_ID, ErrorCode.GROUP_ID_NOT_FOUND})
"""Error codes after which a real consumer must be restarted."""
FENCING_ERRORS = frozenset({ErrorCode.UNKNOWN_MEMBER_ID, ErrorCode.FENCED_MEMBER_EPOCH, *FATAL_ERRORS})
"""Error codes that mean that the member is no longer in the group and has lost its partitions."""


@attrs.define(eq=False, kw_only=True)
class ConsumerMember(Member):
    """Consumes as a member of the group until `running` is false."""

    ASSIGNED_MESSAGE_ID = "events.assigned-at-epoch"
    _sends_all_fields: bool = True
    _interval_us: int = 0
    """The heartbeat interval that the coordinator has requested."""

    def __attrs_post_init__(self) -> None:
        super().__attrs_post_init__()
        self._reset()

    def _reset(self) -> None:
        """Resets the membership as for a new process, with a new member id."""
        self._membership.member_id = str(uuid.UUID(bytes=self._client.rng.randbytes(16), version=4))
        self._membership.generation = JOIN
        self._sends_all_fields = True
        self._interval_us = 0

    async def run(self) -> None:
        while self.running:
            requested_us = self._client.heap.now_us
            if not await self._heartbeat():
                await self._client.retry_pause()
                continue
            while self.running and self._client.heap.now_us - requested_us < self._interval_us:
                await self._consume()
        await self._commit()
        await self._leave()
        self._reader.keep_only(())

    # Heartbeats

    async def _heartbeat(self) -> bool:
        """Sends a heartbeat and applies the response. Returns whether both succeeded."""
        member = self._membership
        sends_all_fields = self._sends_all_fields
        request = ConsumerGroupHeartbeatRequest(
            group_id=self._coordinator.group,
            member_id=member.member_id,
            member_epoch=member.generation,
            instance_id=member.instance_id,
            rebalance_timeout_ms=REBALANCE_TIMEOUT_MS if sends_all_fields else -1,
            subscribed_topic_names=list(self._topics) if sends_all_fields else None,
            topic_partitions=self._owned(),
        )
        try:
            response = await self._coordinator.call(ApiKey.CONSUMER_GROUP_HEARTBEAT, request)
        except RequestLost:
            self._sends_all_fields = True
            return False
        if response.error_code != ErrorCode.NONE:
            self._handle_error(ErrorCode(response.error_code))
            return False
        member.generation, self._sends_all_fields = response.member_epoch, False
        self._interval_us = 1_000 * response.heartbeat_interval_ms
        if response.assignment is None:
            return True
        topic_partitions = await self._metadata.topic_partitions(response.assignment.topic_partitions)
        if sorted(topic_partitions) == sorted(self.assigned):
            return True
        return await self._apply_assignment(topic_partitions) and await self._heartbeat()

    def _owned(self) -> list[TopicPartitions]:
        topics = partitions_by_topic(sorted(self.assigned))
        return [TopicPartitions(topic_id=self._metadata.topic_id(topic), partitions=partitions) for topic, partitions in topics.items()]

    def _handle_error(self, code: ErrorCode) -> None:
        if code in WRONG_COORDINATOR:
            self._coordinator.forget()
        elif code in FENCING_ERRORS:
            self._reader.keep_only(())
            self._membership.generation = JOIN
            if code in FATAL_ERRORS:
                self._reset()
        self._sends_all_fields = True

    async def _apply_assignment(self, topic_partitions: Sequence[TopicAndPartition]) -> bool:
        """Revokes the partitions that are not in `topic_partitions`, and starts the new ones at their committed offsets. Returns whether
        that succeeded."""
        if self._reader.has_partitions_to_revoke(topic_partitions):
            await self._commit()
            self._reader.keep_only(topic_partitions)
        added = self._reader.new_partitions(topic_partitions)
        committed = await self._reader.committed(added) if added else {}
        if committed is None or self._membership.generation == JOIN:
            self._sends_all_fields = True
            return False
        self._reader.add(added, committed)
        return True

    # Consuming

    async def _consume(self) -> None:
        rng, settings = self._client.rng, self._settings
        await self._reader.poll(POLL_TIMEOUT_MS)
        if self._reader.has_uncommitted and rng.random() < 0.5:
            await self._commit()
        await self._client.random_pause(settings.poll_pause_ms)
        roll = rng.random() if self.may_crash_or_leave else 1.0
        if roll < settings.crash_share:
            self._reader.crash()
            self._reset()
        elif roll < settings.crash_share + settings.leave_share:
            await self._commit()
            await self._leave()
            self._reader.keep_only(())

    async def _commit(self) -> None:
        error_code = await self._reader.commit() if self._membership.generation != JOIN else None
        if error_code in FENCING_ERRORS:
            self._handle_error(ErrorCode(error_code))

    async def _leave(self) -> None:
        """Leaves the group. If the request is lost, the coordinator removes the member when its session expires."""
        member = self._membership
        if member.generation != JOIN:
            request = ConsumerGroupHeartbeatRequest(
                group_id=self._coordinator.group, member_id=member.member_id, member_epoch=LEAVE, instance_id=member.instance_id
            )
            with contextlib.suppress(RequestLost):
                await self._coordinator.call(ApiKey.CONSUMER_GROUP_HEARTBEAT, request)
            self._recording.note(self._client.name, phrase("events.left-group", who=member.member_id))
        self._reset()
