"""Reads records like a consumer with `isolation.level=read_committed`: up to the last stable offset, and without aborted records.

Source: KIP-98. For each aborted transaction in a fetch response, the consumer drops that producer's batches from the transaction's first
offset up to its ABORT marker.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence

from raftkafka.simulation.client import SimClient
from raftkafka.simulation.read_committed import committed_records
from raftkafka.simulation.workload.metadata_cache import MetadataCache, TopicAndPartition
from raftkafka.storage.record_batch import Record

READ_COMMITTED = 1
MAX_WAIT_MS = 200

Found = list[tuple[int, int]]
"""A list of (offset, value) pairs."""


class CommittedReader:
    """Reads committed records from the given topics on behalf of one client."""

    def __init__(self, client: SimClient, topics: Sequence[str]) -> None:
        self._metadata = MetadataCache(client, topics)

    async def read(self, topic_partition: TopicAndPartition, position: int) -> tuple[Found, int]:
        """Fetches up to a few kilobytes from `position`, and returns the committed records and the next position. Returns no records if the
        fetch fails.
        """
        records, next_position = await self._fetch(topic_partition, position)
        return _numbers(records), next_position

    async def _fetch(self, topic_partition: TopicAndPartition, position: int) -> tuple[list[Record], int]:
        result = await self._metadata.fetch(topic_partition, position, max_wait_ms=MAX_WAIT_MS, isolation_level=READ_COMMITTED)
        if result is None:
            return [], position
        return committed_records(result.records, result.aborted_transactions or (), position)

    async def read_all(self, topic_partition: TopicAndPartition, end_offset: int) -> Found:
        """Returns all committed records up to `end_offset`. Retries until a leader serves them."""
        return _numbers(await self.read_all_records(topic_partition, end_offset))

    async def read_all_records(
        self, topic_partition: TopicAndPartition, end_offset: int, log_start_offset: Callable[[], int] = lambda: 0
    ) -> list[Record]:
        """Like `read_all`, but returns whole records. Starts again at `log_start_offset` if retention deletes unread records."""
        found: list[Record] = []
        position = 0
        while position < end_offset:
            before = position
            more, position = await self._fetch(topic_partition, position)
            found += more
            if position < log_start_offset():
                found, position = [], log_start_offset()
            if position == before:  # the broker may be a deposed leader that does not know it yet
                self._metadata.invalidate(topic_partition)
        return found


def _numbers(records: Sequence[Record]) -> Found:
    return [(record.offset, int(record.value or b"-1")) for record in records]
