"""Reads a compacted partition from start to end, like an application that loads it into a map.

Invariants
- Offsets only increase. Gaps are records that compaction has removed.
- A read that is slow enough for tombstones to expire is not checked. It may have seen a value, and then missed the tombstone that deleted
  it.
"""

from __future__ import annotations

from collections.abc import Sequence

import attrs

from raftkafka.base.errors import ErrorCode
from raftkafka.base.texts import joined, phrase
from raftkafka.protocol.fetch_codec import FetchPartitionResult
from raftkafka.simulation.client import SimClient
from raftkafka.simulation.events import US_PER_MS
from raftkafka.simulation.workload.compaction.table import TABLE_TOPIC, Table
from raftkafka.simulation.workload.consumers.fetcher import EARLIEST, LATEST
from raftkafka.simulation.workload.metadata_cache import MetadataCache, TopicAndPartition, partition_name
from raftkafka.simulation.workload.recording import Recording
from raftkafka.storage.record_batch import batches, decode_records, validate

MAX_WAIT_MS = 300


@attrs.define(eq=False, kw_only=True)
class TableReader:
    """Reads random partitions repeatedly until `running` is false."""

    _client: SimClient
    _recording: Recording
    _table: Table
    _topic_partitions: Sequence[TopicAndPartition]
    _patience_ms: int
    """A read that takes longer than this is not checked (see the module docstring)."""
    _pause_ms: int
    running: bool = True
    _metadata: MetadataCache = attrs.field(init=False)

    def __attrs_post_init__(self) -> None:
        self._metadata = MetadataCache(self._client, [TABLE_TOPIC])

    async def run(self) -> None:
        while self.running:
            await self._client.random_pause(self._pause_ms)
            await self.read(self._client.rng.choice(self._topic_partitions))

    async def read_all(self) -> None:
        """Reads each partition once. The cluster must be healthy, with no stale leaders."""
        for topic_partition in self._topic_partitions:
            await self.read(topic_partition, is_current=True)

    async def read(self, topic_partition: TopicAndPartition, *, is_current: bool = False) -> None:
        """Reads one partition to its end, and checks the result."""
        heap = self._client.heap
        since_us = heap.now_us
        end_offset = await self._offset(topic_partition, LATEST)
        position = await self._offset(topic_partition, EARLIEST)
        found: dict[str, int] = {}
        while position < end_offset:
            result = await self._metadata.fetch(
                topic_partition, position, max_wait_ms=MAX_WAIT_MS, expected=[ErrorCode.OFFSET_OUT_OF_RANGE]
            )
            if result is None:
                continue
            if result.error_code == ErrorCode.OFFSET_OUT_OF_RANGE:
                self._problem(f"{partition_name(topic_partition)} has no offset {position}, although it ended at {end_offset}")
                return
            position = self._apply_response(topic_partition, position, result, found)
        who = self._client.name
        self._recording.note(who, phrase("events.read-table", where=partition_name(topic_partition), offset=position, count=len(found)))
        if heap.now_us - since_us < self._patience_ms * US_PER_MS:
            reported_end = None if is_current else end_offset
            self._table.check(topic_partition, found, since_us=since_us, who=who, end_offset=reported_end)

    def _apply_response(
        self, topic_partition: TopicAndPartition, position: int, result: FetchPartitionResult, found: dict[str, int]
    ) -> int:
        for buffer in result.records:
            data = memoryview(buffer)
            for at, header in batches(data):
                validate(data, at)
                if header.next_offset <= position:
                    continue
                for record in decode_records(data, at):
                    if record.offset >= position:
                        found[(record.key or b"").decode()] = self._table.seen(topic_partition, record, self._client.name)
                position = header.next_offset
        return position

    async def _offset(self, topic_partition: TopicAndPartition, timestamp: int) -> int:
        """Returns the partition's earliest or latest offset. Retries until a leader responds."""
        while True:
            leader = await self._metadata.find_leader(topic_partition)
            if leader is None:
                continue
            offset = await self._metadata.find_offset(topic_partition, leader, timestamp)
            if offset is not None:
                return offset
            await self._client.retry_pause()

    def _problem(self, text: str) -> None:
        self._recording.problem(joined(": ", [self._client.name, text]))
