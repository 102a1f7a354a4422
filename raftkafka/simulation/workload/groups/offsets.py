"""Commits and fetches a group's offsets, and records these operations in the history."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

import attrs

from jepsen_like.history import OpType
from raftkafka.base.errors import ErrorCode
from raftkafka.base.ids import partitions_by_topic
from raftkafka.base.texts import phrase
from raftkafka.protocol.api_keys import ApiKey
from raftkafka.protocol.messages.offset_commit import (
    OffsetCommitRequest,
    OffsetCommitRequestPartition,
    OffsetCommitRequestTopic,
)
from raftkafka.protocol.messages.offset_fetch import OffsetFetchRequest, OffsetFetchRequestGroup, OffsetFetchRequestTopics
from raftkafka.simulation.client import RequestLost, SimClient
from raftkafka.simulation.workload.coordinator_link import CoordinatorLink
from raftkafka.simulation.workload.metadata_cache import TopicAndPartition, partition_name
from raftkafka.simulation.workload.recording import Recording, error_name

REJECTED_COMMIT_ERRORS = frozenset(
    {
        ErrorCode.ILLEGAL_GENERATION,
        ErrorCode.UNKNOWN_MEMBER_ID,
        ErrorCode.FENCED_INSTANCE_ID,
        ErrorCode.REBALANCE_IN_PROGRESS,
        ErrorCode.COORDINATOR_LOAD_IN_PROGRESS,
        ErrorCode.STALE_MEMBER_EPOCH,
        ErrorCode.GROUP_ID_NOT_FOUND,
    }
)
"""Error codes that guarantee that nothing was committed."""


@attrs.define(eq=False, kw_only=True)
class Membership:
    """A member's identity, as its coordinator knows it."""

    instance_id: str | None
    member_id: str = ""
    generation: int = -1
    is_compared: bool = True
    """Whether all members share one generation, so that commits can be checked against it. In the KIP-848 protocol, each member has its own
    epoch.
    """

    def forget(self) -> None:
        """Clears the member id and the generation."""
        self.member_id, self.generation = "", -1


class GroupOffsets:
    """Commits and fetches the offsets of one group on behalf of one client."""

    def __init__(self, *, client: SimClient, coordinator: CoordinatorLink, recording: Recording) -> None:
        self._client = client
        self._coordinator = coordinator
        self._recording = recording

    async def commit(self, offsets: Mapping[TopicAndPartition, int], member: Membership, *, process: int) -> tuple[OpType, int]:
        """Commits the offsets of the next records to consume. Returns the outcome and the error code."""
        value = {partition_name(topic_partition): offset for topic_partition, offset in offsets.items()}
        index = self._recording.invoke(process, "commit", value)
        error: str | None = None
        code = 0
        generation, newest = member.generation, self._recording.newest_generation
        begins = self._recording.on_commit_request
        accepted = begins(self._coordinator.group, member.member_id, offsets) if begins is not None else None
        try:
            response = await self._coordinator.call(ApiKey.OFFSET_COMMIT, self._commit_request(offsets, member))
        except RequestLost as lost:
            outcome, error = OpType.INFO if lost.sent else OpType.FAIL, phrase("events.no-response")
        else:
            codes = [partition.error_code for topic in response.topics for partition in topic.partitions]
            code = next(filter(None, codes), 0)
            if code:
                error = error_name(code)
                self._coordinator.forget()
            outcome = OpType.OK if not code else OpType.FAIL if all(each in REJECTED_COMMIT_ERRORS for each in codes) else OpType.INFO
        self._recording.complete(index, outcome, value, who=self._client.name, text=_offsets_text(value), error=error)
        if outcome is OpType.OK:
            self._recording.committed.update(offsets)
            if accepted is not None:
                accepted(f"{self._client.name}: {_offsets_text(value)}")
            if member.is_compared:
                self._recording.on_offset_commit(generation, newest, f"{self._client.name}: {_offsets_text(value)}")
        return outcome, code

    async def fetch(self, topic_partitions: Sequence[TopicAndPartition], *, process: int) -> dict[TopicAndPartition, int] | None:
        """Returns the committed offsets of the partitions that have one, or None if the request failed."""
        index = self._recording.invoke(process, "committed", {})
        known = dict(self._recording.committed)
        commits_known = self._recording.commits_known()
        found: dict[TopicAndPartition, int] = {}
        error: str | None = None
        try:
            response = await self._coordinator.call(ApiKey.OFFSET_FETCH, self._fetch_request(topic_partitions))
        except RequestLost:
            error = phrase("events.no-response")
        else:
            group = response.groups[0]
            codes = [group.error_code, *(partition.error_code for topic in group.topics for partition in topic.partitions)]
            code = next(filter(None, codes), 0)
            if code:
                error = error_name(code)
                self._coordinator.forget()
            else:
                found = {
                    (topic.name, partition.partition_index): partition.committed_offset
                    for topic in group.topics
                    for partition in topic.partitions
                    if partition.committed_offset >= 0
                }
        for topic_partition in topic_partitions if not error else ():
            if topic_partition in known and topic_partition not in found:
                self._recording.problem(
                    f"{self._client.name}: {partition_name(topic_partition)} lost its committed offset {known[topic_partition]}"
                )
        value = {partition_name(topic_partition): offset for topic_partition, offset in found.items()}
        outcome = OpType.FAIL if error else OpType.OK
        self._recording.complete(index, outcome, value, who=self._client.name, text=_offsets_text(value), error=error)
        self._recording.on_offset_fetch(value, commits_known)
        return None if error else found

    def _commit_request(self, offsets: Mapping[TopicAndPartition, int], member: Membership) -> OffsetCommitRequest:
        topics: dict[str, list[OffsetCommitRequestPartition]] = {}
        for (topic, partition), offset in offsets.items():
            part = OffsetCommitRequestPartition(partition_index=partition, committed_offset=offset, committed_metadata="")
            topics.setdefault(topic, []).append(part)
        return OffsetCommitRequest(
            group_id=self._coordinator.group,
            generation_id_or_member_epoch=member.generation,
            member_id=member.member_id,
            group_instance_id=member.instance_id,
            topics=[OffsetCommitRequestTopic(name=topic, partitions=parts) for topic, parts in topics.items()],
        )

    def _fetch_request(self, topic_partitions: Sequence[TopicAndPartition]) -> OffsetFetchRequest:
        topics = partitions_by_topic(topic_partitions)
        parts = [OffsetFetchRequestTopics(name=topic, partition_indexes=partitions) for topic, partitions in topics.items()]
        return OffsetFetchRequest(groups=[OffsetFetchRequestGroup(group_id=self._coordinator.group, topics=parts)])


def _offsets_text(value: Mapping[str, int]) -> str:
    return " ".join(f"{key}={offset}" for key, offset in value.items()) or "nothing"
