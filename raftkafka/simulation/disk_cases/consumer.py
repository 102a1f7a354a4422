"""Reads the whole partition as Apache Kafka's Java consumer does: it verifies checksums, and drops the aborted transactions.

Where that consumer would be stuck, this one reports the offset and seeks to the next, to find out what else the broker serves.
"""

from __future__ import annotations

import attrs

from raftkafka.base.errors import ErrorCode
from raftkafka.protocol.api_keys import ApiKey
from raftkafka.protocol.messages.fetch import FetchPartition, FetchRequest, FetchTopic, PartitionData
from raftkafka.simulation.disk_cases.cases import TOPIC
from raftkafka.simulation.disk_cases.runtime import wait_until
from raftkafka.simulation.disk_cases.stored_logs import Batch, batch_at
from raftkafka.simulation.disk_cases.wire import Wire, error_of

MAX_SEEKS = 200
"""More than the offsets of any case. A corrupt base offset can make a log seem endless."""


@attrs.define(kw_only=True)
class Reading:
    """The batches that a consumer has delivered, and the reason for each offset at which it was stuck."""

    batches: list[Batch] = attrs.Factory(list)
    corrupt: list[Batch] = attrs.Factory(list)
    """The batches with wrong checksums that librdkafka would have delivered."""
    stuck: dict[int, str] = attrs.Factory(dict)
    end_offset: int | None = None
    """The high watermark or the last stable offset of the last response, or None if no fetch has succeeded."""


@attrs.define(eq=False, kw_only=True)
class Consumer:
    """One pass over the partition. The consumer retries for `patience_ms` before it seeks for the first time."""

    wire: Wire
    reads_committed: bool
    fetch_bytes: int
    patience_ms: int
    _reading: Reading = attrs.field(factory=Reading, init=False)
    _position: int = attrs.field(default=0, init=False)
    _obstacle: str = attrs.field(default="", init=False)

    def read(self) -> Reading:
        """Reads from the log start offset to the high watermark, or to the last stable offset."""
        reading, stuck = self._reading, self._reading.stuck
        while (reading.end_offset is None or self._position < reading.end_offset) and len(stuck) < MAX_SEEKS:
            if not wait_until(self.wire.runtime, self._advance, timeout_ms=0 if stuck else self.patience_ms):
                stuck[self._position] = self._obstacle
                self._position += 1
                if self.wire.find_leader(TOPIC) is None:
                    break
        return reading

    def _advance(self) -> bool:
        """Fetches once. Returns whether the position has advanced or is at the end."""
        before = self._position
        result = self._fetch()
        self._obstacle = error_of(result)
        if result is None or result.error_code:
            self.wire.find_leader(TOPIC)
            if result is not None and result.error_code == ErrorCode.OFFSET_OUT_OF_RANGE:
                self._position = max(self._position, self.wire.log_start_offset(TOPIC))
            return self._position > before
        end_offset = self._reading.end_offset = result.last_stable_offset if self.reads_committed else result.high_watermark
        self._deliver(result)
        self._obstacle = "a corrupt or outdated batch" if result.records else f"no records, although the log ends at {end_offset}"
        return self._position > before or self._position >= end_offset

    def _fetch(self) -> PartitionData | None:
        partition = FetchPartition(partition=0, fetch_offset=self._position, partition_max_bytes=self.fetch_bytes)
        topics = [FetchTopic(topic=TOPIC, partitions=[partition])]
        request = FetchRequest(max_wait_ms=0, min_bytes=0, isolation_level=int(self.reads_committed), topics=topics)
        response = self.wire.send_to_leader(TOPIC, ApiKey.FETCH, request)
        return response.responses[0].partitions[0] if response is not None and response.responses else None

    def _deliver(self, result: PartitionData) -> None:
        """Takes the batches of a response, up to the first one that is incomplete or corrupt."""
        data = bytes(result.records or b"")
        announced = sorted(result.aborted_transactions or (), key=lambda each: each.first_offset)
        aborted_producers = set()
        position = 0
        while (batch := batch_at(data, position, verifies_checksum=False)) is not None:
            is_corrupt = batch_at(data, position) is None
            while announced and announced[0].first_offset < batch.end_offset:
                aborted_producers.add(announced.pop(0).producer_id)
            has_new_records = batch.commits is None and not batch.is_empty and batch.end_offset > self._position
            if batch.commits is False:
                aborted_producers.discard(batch.producer_id)
            elif has_new_records and batch.producer_id not in aborted_producers:
                (self._reading.corrupt if is_corrupt else self._reading.batches).append(batch)
            if is_corrupt:
                return
            self._position = max(self._position, batch.end_offset)
            position += batch.size_bytes
