"""A member of a consumer group that uses the KIP-848 protocol: it sends heartbeats, and reconciles the assignments in the responses.

To revoke a partition, the member commits its offsets, stops fetching, and then acknowledges the revocation. A fenced member drops all its
partitions and rejoins.

Sources: KIP-848; the Java client's heartbeat and membership managers.
"""

from __future__ import annotations

import contextlib
import uuid
from collections.abc import Sequence

from raftkafka.base.errors import ErrorCode
from raftkafka.protocol.api_keys import ApiKey
from raftkafka.protocol.messages.consumer_group_heartbeat import ConsumerGroupHeartbeatRequest, TopicPartitions
from raftkafka.simulation.client import RequestLost, SimClient
from raftkafka.simulation.workload.coordinator_link import WRONG_COORDINATOR, CoordinatorLink
from raftkafka.simulation.workload.group_offsets import Membership
from raftkafka.simulation.workload.group_reader import GroupReader
from raftkafka.simulation.workload.known_cluster import KnownCluster, Slot
from raftkafka.simulation.workload.recording import Recording
from raftkafka.simulation.workload.settings import WorkloadSettings

REBALANCE_TIMEOUT_MS = 4_000
POLL_TIMEOUT_MS = 100
JOIN, LEAVE = 0, -1
LOST = frozenset({ErrorCode.UNKNOWN_MEMBER_ID, ErrorCode.FENCED_MEMBER_EPOCH, ErrorCode.FENCED_INSTANCE_ID})
"""Error codes that mean that the member is no longer in the group and has lost its partitions."""


class ConsumerMember:
    """Consumes as a member of the group until `running` is false."""

    def __init__(
        self,
        *,
        client: SimClient,
        recording: Recording,
        settings: WorkloadSettings,
        group: str,
        topics: Sequence[str],
        instance_id: str | None,
    ) -> None:
        self.running = True
        self.is_restless = True
        """Whether the member occasionally crashes or leaves the group."""
        self.finished = False
        self._client = client
        self._recording = recording
        self._settings = settings
        self._topics = list(topics)
        self._known = KnownCluster(client, topics)
        self._coordinator = CoordinatorLink(client, group)
        self._membership = Membership(instance_id=instance_id, is_compared=False)
        self._reader = GroupReader(
            client=client,
            recording=recording,
            known=self._known,
            coordinator=self._coordinator,
            membership=self._membership,
            epoch_name="at epoch",
        )
        self._says_all = True
        self._interval_us = 0
        """The heartbeat interval that the coordinator has requested."""
        self._begin_anew()

    @property
    def assigned(self) -> Sequence[Slot]:
        """The partitions that the member is currently consuming."""
        return self._reader.assigned

    def _begin_anew(self) -> None:
        """Resets the membership as for a new process, with a new member id."""
        self._membership.member_id = str(uuid.UUID(bytes=self._client.rng.randbytes(16), version=4))
        self._membership.generation = JOIN
        self._says_all = True
        self._interval_us = 0

    async def run(self) -> None:
        while self.running:
            asked_us = self._client.heap.now_us
            if not await self._ask():
                await self._client.retry_pause()
                continue
            while self.running and self._client.heap.now_us - asked_us < self._interval_us:
                await self._consume()
        await self._commit()
        await self._leave()
        self._reader.keep_only(())
        self.finished = True

    # Heartbeats

    async def _ask(self) -> bool:
        """Sends a heartbeat and applies the response. Returns whether both succeeded."""
        member = self._membership
        all_said = self._says_all
        request = ConsumerGroupHeartbeatRequest(
            group_id=self._coordinator.group,
            member_id=member.member_id,
            member_epoch=member.generation,
            instance_id=member.instance_id,
            rebalance_timeout_ms=REBALANCE_TIMEOUT_MS if all_said else -1,
            subscribed_topic_names=self._topics if all_said else None,
            topic_partitions=self._owned(),
        )
        try:
            response = await self._coordinator.call(ApiKey.CONSUMER_GROUP_HEARTBEAT, request)
        except RequestLost:
            self._says_all = True
            return False
        if response.error_code != ErrorCode.NONE:
            self._refused(ErrorCode(response.error_code))
            return False
        member.generation, self._says_all = response.member_epoch, False
        self._interval_us = 1_000 * response.heartbeat_interval_ms
        if response.assignment is None:
            return True
        slots = await self._known.slots(response.assignment.topic_partitions)
        if sorted(slots) == sorted(self.assigned):
            return True
        return await self._take(slots) and await self._ask()

    def _owned(self) -> list[TopicPartitions]:
        topics: dict[str, list[int]] = {}
        for topic, partition in sorted(self.assigned):
            topics.setdefault(topic, []).append(partition)
        return [TopicPartitions(topic_id=self._known.topic_id(topic), partitions=partitions) for topic, partitions in topics.items()]

    def _refused(self, code: ErrorCode) -> None:
        if code in WRONG_COORDINATOR:
            self._coordinator.forget()
        elif code in LOST:
            self._reader.keep_only(())
            self._membership.generation = JOIN
            if code is ErrorCode.FENCED_INSTANCE_ID:
                self._begin_anew()
        self._says_all = True

    async def _take(self, slots: Sequence[Slot]) -> bool:
        """Revokes the partitions that are not in `slots`, and starts the new ones at their committed offsets. Returns whether that
        succeeded.
        """
        if self._reader.has_others_than(slots):
            await self._commit()
            self._reader.keep_only(slots)
        added = self._reader.not_read(slots)
        committed = await self._reader.committed(added) if added else {}
        if committed is None or self._membership.generation == JOIN:
            self._says_all = True
            return False
        self._reader.add(added, committed)
        return True

    # Consuming

    async def _consume(self) -> None:
        rng, settings = self._client.rng, self._settings
        await self._reader.poll(POLL_TIMEOUT_MS)
        if self._reader.has_uncommitted and rng.random() < 0.5:
            await self._commit()
        await self._client.heap.sleep(1 + rng.randrange(2 * settings.poll_pause_ms))
        roll = rng.random() if self.is_restless else 1.0
        if roll < settings.crash_share:
            self._reader.crash()
            self._begin_anew()
        elif roll < settings.crash_share + settings.leave_share:
            await self._commit()
            await self._leave()
            self._reader.keep_only(())

    async def _commit(self) -> None:
        refused = await self._reader.commit() if self._membership.generation != JOIN else None
        if refused in LOST:
            self._refused(ErrorCode(refused))

    async def _leave(self) -> None:
        """Leaves the group. If the request is lost, the coordinator removes the member when its session expires."""
        member = self._membership
        if member.generation != JOIN:
            request = ConsumerGroupHeartbeatRequest(
                group_id=self._coordinator.group, member_id=member.member_id, member_epoch=LEAVE, instance_id=member.instance_id
            )
            with contextlib.suppress(RequestLost):
                await self._coordinator.call(ApiKey.CONSUMER_GROUP_HEARTBEAT, request)
            self._recording.note(self._client.name, f"left the group as {member.member_id}")
        self._begin_anew()
