"""An admin client that deletes the records of a random partition up to a committed offset (DeleteRecords, KIP-107).

Each request is a `delete` operation in the history. Unless it definitely fails, records below its offset may disappear as soon as it is
invoked.

Invariant: the offset never exceeds a high watermark that a leader has reported, so a rejection of the offset is reported as a problem.
"""

from __future__ import annotations

from collections.abc import Sequence

from jepsen_like.history import OpType
from raftkafka.base.errors import ErrorCode
from raftkafka.base.texts import phrase
from raftkafka.protocol.api_keys import ApiKey
from raftkafka.protocol.messages.delete_records import DeleteRecordsPartition, DeleteRecordsRequest, DeleteRecordsTopic
from raftkafka.simulation.client import RequestLost, SimClient
from raftkafka.simulation.workload.admin.periodic import PeriodicClient
from raftkafka.simulation.workload.consumers.fetcher import EARLIEST, LATEST
from raftkafka.simulation.workload.metadata_cache import Leader, MetadataCache, TopicAndPartition, partition_name
from raftkafka.simulation.workload.recording import Recording, error_name
from raftkafka.simulation.workload.settings import RESPONSE_GRACE_MS

UNKNOWN_OUTCOME_ERRORS = frozenset({ErrorCode.REQUEST_TIMED_OUT, ErrorCode.NOT_LEADER_OR_FOLLOWER, ErrorCode.KAFKA_STORAGE_ERROR})
"""Error codes that leave the outcome unknown, because the leader deletes the records first and then waits for its followers."""
EXPECTED_ERRORS = frozenset({ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, ErrorCode.UNKNOWN_LEADER_EPOCH})


class Deleter(PeriodicClient):
    """Sends DeleteRecords requests, one at a time, until `running` is false."""

    def __init__(
        self, *, client: SimClient, recording: Recording, topic_partitions: Sequence[TopicAndPartition], interval_ms: int, timeout_ms: int
    ) -> None:
        super().__init__(client=client, recording=recording, interval_ms=interval_ms)
        self._topic_partitions = topic_partitions
        self._timeout_ms = timeout_ms
        self._metadata = MetadataCache(client, dict.fromkeys(topic for topic, _ in topic_partitions))
        self._process = recording.next_process()

    async def _run_operation(self) -> None:
        rng = self._client.rng
        topic_partition = rng.choice(self._topic_partitions)
        leader = await self._metadata.find_leader(topic_partition)
        if leader is None:
            return
        start_offset = await self._metadata.find_offset(topic_partition, leader, EARLIEST)
        end_offset = await self._metadata.find_offset(topic_partition, leader, LATEST)
        if start_offset is None or end_offset is None or end_offset <= start_offset:
            return
        reach = end_offset - start_offset
        offset = start_offset + rng.choice((1, 1 + reach // 4, 1 + reach // 2, reach))
        await self._delete(topic_partition, leader, min(offset, end_offset))

    async def _delete(self, topic_partition: TopicAndPartition, leader: Leader, offset: int) -> None:
        recording, (topic, partition) = self._recording, topic_partition
        value = {partition_name(topic_partition): offset}
        recording.deletion_begins(topic_partition, offset)
        index = recording.invoke(self._process, "delete", value)
        what = DeleteRecordsTopic(name=topic, partitions=[DeleteRecordsPartition(partition_index=partition, offset=offset)])
        request = DeleteRecordsRequest(topics=[what], timeout_ms=self._timeout_ms)
        error: str | None = None
        try:
            response = await self._client.call(
                leader.address, ApiKey.DELETE_RECORDS, request, timeout_ms=self._timeout_ms + RESPONSE_GRACE_MS
            )
        except RequestLost as lost:
            self._metadata.invalidate(topic_partition)
            outcome, error = OpType.INFO if lost.sent else OpType.FAIL, phrase("events.no-response")
        else:
            code = response.topics[0].partitions[0].error_code
            outcome = OpType.OK if code == ErrorCode.NONE else OpType.INFO if code in UNKNOWN_OUTCOME_ERRORS else OpType.FAIL
            error = error_name(code) if code else None
            if code != ErrorCode.NONE:
                self._metadata.invalidate(topic_partition)
            if outcome is OpType.FAIL and code not in EXPECTED_ERRORS:
                recording.problem(f"{self._client.name}: deleting {partition_name(topic_partition)} before {offset} failed with {error}")
        recording.complete(
            index, outcome, value, who=self._client.name, text=f"{partition_name(topic_partition)} before {offset}", error=error
        )
        if outcome is OpType.INFO:
            self._process = recording.next_process()
