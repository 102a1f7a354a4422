"""Reads records like a consumer with `isolation.level=read_committed`: up to the last stable offset, and without aborted records.

Source: KIP-98. For each aborted transaction in a fetch response, the consumer drops that producer's batches from the transaction's first
offset up to its ABORT marker.
"""

from __future__ import annotations

from collections.abc import Sequence

from raftkafka.protocol.api_keys import ApiKey
from raftkafka.protocol.fetch_codec import FetchPartition, FetchRequestData
from raftkafka.simulation.client import RequestLost, SimClient
from raftkafka.simulation.read_committed import committed_records
from raftkafka.simulation.workload.known_cluster import KnownCluster, Slot
from raftkafka.simulation.workload.recording import Recording
from raftkafka.storage.record_batch import Record

READ_COMMITTED = 1
MAX_WAIT_MS = 200
MAX_BYTES = 4_096

Found = list[tuple[int, int]]
"""A list of (offset, value) pairs."""


class CommittedReader:
    """Reads committed records from the given topics on behalf of one client."""

    def __init__(self, client: SimClient, topics: Sequence[str], recording: Recording) -> None:
        self._client = client
        self._recording = recording
        self._known = KnownCluster(client, topics)

    async def read(self, slot: Slot, position: int) -> tuple[Found, int]:
        """Fetches up to a few kilobytes from `position`, and returns the committed records and the next position. Returns no records if the
        fetch fails.
        """
        records, next_position = await self._fetch(slot, position)
        return _numbers(records), next_position

    async def _fetch(self, slot: Slot, position: int) -> tuple[list[Record], int]:
        leader = self._known.leader(slot) or await self._known.find_leader(slot)
        if leader is None:
            return [], position
        part = FetchPartition(
            slot[0], self._known.topic_id(slot[0]), slot[1], position, MAX_BYTES, current_leader_epoch=leader.epoch, last_fetched_epoch=-1
        )
        request = FetchRequestData(
            partitions=[part], max_wait_ms=MAX_WAIT_MS, min_bytes=1, max_bytes=MAX_BYTES, isolation_level=READ_COMMITTED
        )
        try:
            response = await self._client.call(leader.address, ApiKey.FETCH, request)
        except RequestLost:
            response = None
        if response is None or response.error_code or not response.partitions or response.partitions[0].error_code:
            self._known.suspect(slot)
            await self._client.retry_pause()
            return [], position
        result = response.partitions[0]
        found, next_position = committed_records(result.records, result.aborted_transactions or (), position)
        if found and self._recording.transactions.read is not None:
            self._recording.transactions.read(slot, found[-1].offset)
        return found, next_position

    async def read_all(self, slot: Slot, end_offset: int) -> Found:
        """Returns all committed records up to `end_offset`. Retries until a leader serves them."""
        return _numbers(await self.read_all_records(slot, end_offset))

    async def read_all_records(self, slot: Slot, end_offset: int) -> list[Record]:
        """Like `read_all`, but returns whole records."""
        found: list[Record] = []
        position = 0
        while position < end_offset:
            before = position
            more, position = await self._fetch(slot, position)
            found += more
            if position == before:  # the broker may be a deposed leader that does not know it yet
                self._known.suspect(slot)
        return found


def _numbers(records: Sequence[Record]) -> Found:
    return [(record.offset, int(record.value or b"-1")) for record in records]
