"""Polling and committing for a group member, shared by the classic and the KIP-848 protocol.

Each assignment change is recorded in the history as an `assign` of the member's complete new assignment. The checker therefore requires the
member to continue without a gap in the partitions that it keeps.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from typing import ClassVar

import attrs

from jepsen_like.history import OpType
from raftkafka.base.texts import phrase
from raftkafka.simulation.client import SimClient
from raftkafka.simulation.workload.consumers.consumer import Records, record_poll
from raftkafka.simulation.workload.consumers.fetcher import EARLIEST, Fetcher, Position
from raftkafka.simulation.workload.coordinator_link import CoordinatorLink
from raftkafka.simulation.workload.groups.offsets import GroupOffsets, Membership
from raftkafka.simulation.workload.metadata_cache import MetadataCache, TopicAndPartition, partition_name
from raftkafka.simulation.workload.recording import Recording, partitions_text
from raftkafka.simulation.workload.settings import WorkloadSettings


@attrs.define(eq=False, kw_only=True, slots=False)
class GroupReader:
    """Polls and commits the partitions of one member. The member itself obtains the assignment from the coordinator."""

    _client: SimClient
    _recording: Recording
    _metadata: MetadataCache
    _coordinator: CoordinatorLink
    _membership: Membership
    _assigned_message_id: str
    """Names the trace line of an assignment, which has the generation or the member epoch."""
    assigned: Sequence[TopicAndPartition] = ()
    """The partitions that the member is currently consuming."""
    has_uncommitted: bool = False

    def __attrs_post_init__(self) -> None:
        uses_sessions = self._client.rng.random() < 0.5
        self._fetcher = Fetcher(client=self._client, metadata=self._metadata, recording=self._recording, uses_sessions=uses_sessions)
        self._offsets = GroupOffsets(client=self._client, coordinator=self._coordinator, recording=self._recording)
        self._process = self._recording.next_process()

    async def poll(self, timeout_ms: int) -> Records:
        """Polls once, and returns the records."""
        records = await record_poll(self._recording, self._fetcher, self._process, who=self._client.name, timeout_ms=timeout_ms)
        self.has_uncommitted |= bool(records)
        return records

    async def commit(self) -> int | None:
        """Commits the consumed offsets, if there are any.

        If the commit definitely failed, returns the error code, or 0 if the request did not reach the coordinator. Otherwise returns None.
        After an unknown outcome, the member continues under a new process number in the history.
        """
        offsets = {position.topic_partition: position.consumed for position in self._fetcher.positions.values() if position.consumed >= 0}
        if not offsets:
            return None
        outcome, code = await self._offsets.commit(offsets, self._membership, process=self._process)
        self.has_uncommitted &= outcome is not OpType.OK
        if outcome is OpType.INFO:
            self._process = self._recording.next_process()
            self._record_assign(list(self._fetcher.positions))
        return code if outcome is OpType.FAIL else None

    async def committed(self, topic_partitions: Sequence[TopicAndPartition]) -> Mapping[TopicAndPartition, int] | None:
        """Returns the group's committed offsets for these partitions, or None if the request failed."""
        return await self._offsets.fetch(topic_partitions, process=self._process)

    def has_partitions_to_revoke(self, topic_partitions: Collection[TopicAndPartition]) -> bool:
        """Returns whether the member consumes any partition that is not in `topic_partitions`."""
        return any(topic_partition not in topic_partitions for topic_partition in self._fetcher.positions)

    def new_partitions(self, topic_partitions: Collection[TopicAndPartition]) -> list[TopicAndPartition]:
        """Returns the partitions in `topic_partitions` that the member does not consume yet."""
        return [topic_partition for topic_partition in topic_partitions if topic_partition not in self._fetcher.positions]

    def keep_only(self, topic_partitions: Collection[TopicAndPartition]) -> None:
        """Revokes all partitions except `topic_partitions`, which keep their positions."""
        self._assign([position for topic_partition, position in self._fetcher.positions.items() if topic_partition in topic_partitions])

    def add(self, topic_partitions: Sequence[TopicAndPartition], committed: Mapping[TopicAndPartition, int]) -> None:
        """Adds partitions, starting at their committed offsets or else at the earliest offset."""
        new = [
            Position(topic_partition=topic_partition, offset=committed.get(topic_partition, EARLIEST))
            for topic_partition in topic_partitions
        ]
        self._assign([*self._fetcher.positions.values(), *new])

    def crash(self) -> None:
        """Simulates a crash and a restart, without notifying the coordinator."""
        self._recording.instant(self._process, "crash", None, who=self._client.name, text=phrase("events.process", process=self._process))
        self._fetcher.restart()
        self.assigned = ()
        self._coordinator.forget()
        self._client.crash()
        self._process = self._recording.next_process()

    def _assign(self, positions: Sequence[Position]) -> None:
        """Replaces the assignment, and records the change in the history."""
        if not positions and not self.assigned:
            return
        self._fetcher.assign(positions)
        self.assigned = [position.topic_partition for position in positions]
        self._record_assign(self.assigned)

    def _record_assign(self, topic_partitions: Sequence[TopicAndPartition]) -> None:
        text = phrase(self._assigned_message_id, partitions=partitions_text(topic_partitions), epoch=self._membership.generation)
        self._recording.instant(
            self._process,
            "assign",
            [partition_name(topic_partition) for topic_partition in topic_partitions],
            who=self._client.name,
            text=text,
        )


@attrs.define(eq=False, kw_only=True)
class Member:
    """The state that the members of both protocols have in common."""

    ASSIGNED_MESSAGE_ID: ClassVar[str]
    _client: SimClient
    _recording: Recording
    _settings: WorkloadSettings
    _group: str
    _topics: Sequence[str]
    _instance_id: str | None
    running: bool = True
    may_crash_or_leave: bool = True
    """Whether the member occasionally crashes or leaves the group."""
    _metadata: MetadataCache = attrs.field(init=False)
    _coordinator: CoordinatorLink = attrs.field(init=False)
    _membership: Membership = attrs.field(init=False)
    _reader: GroupReader = attrs.field(init=False)

    def __attrs_post_init__(self) -> None:
        self._metadata = MetadataCache(self._client, self._topics)
        self._coordinator = CoordinatorLink(self._client, self._group)
        self._membership = Membership(instance_id=self._instance_id, is_compared=not self._settings.consumer_protocol_share)
        self._reader = GroupReader(
            client=self._client,
            recording=self._recording,
            metadata=self._metadata,
            coordinator=self._coordinator,
            membership=self._membership,
            assigned_message_id=self.ASSIGNED_MESSAGE_ID,
        )

    @property
    def assigned(self) -> Sequence[TopicAndPartition]:
        """The partitions that the member is currently consuming. With the eager protocol, there are none during a rebalance."""
        return self._reader.assigned
