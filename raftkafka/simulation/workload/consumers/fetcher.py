"""Tracks a consumer's positions and fetches from them. Like Kafka's consumers, it keeps at most one fetch in flight per leader.

After a leader change, the consumer validates its position (KIP-320): it requests the end offset of the leader epoch of the last record that
it read. An end offset below the position means that records that it has read were truncated.

Invariants
- Polls return each record once, in offset order and without gaps, starting at the position.
- The response for a partition is ignored if the consumer has dropped the partition, or changed its position, since the request was sent.

Sources: KIP-320, KIP-227 (sessions: `fetch_session`), KIP-951 (leader hints).
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

import attrs

from raftkafka.base.errors import RETRIABLE, ErrorCode
from raftkafka.base.texts import joined, phrase
from raftkafka.protocol.api_keys import ApiKey
from raftkafka.protocol.fetch_codec import FetchPartitionResult, FetchRequestData, FetchResponseData
from raftkafka.protocol.messages.offset_for_leader_epoch import (
    OffsetForLeaderEpochRequest,
    OffsetForLeaderPartition,
    OffsetForLeaderTopic,
)
from raftkafka.simulation.client import Address, RequestLost, SimClient
from raftkafka.simulation.events import US_PER_MS, Promise
from raftkafka.simulation.workload.consumers.fetch_session import FetchSession
from raftkafka.simulation.workload.metadata_cache import Leader, MetadataCache, TopicAndPartition, partition_name
from raftkafka.simulation.workload.producers.batch import identity_of, values_in
from raftkafka.simulation.workload.recording import Recording, error_name
from raftkafka.simulation.workload.requests import list_offsets_request
from raftkafka.storage.record_batch import batches

EARLIEST, LATEST = -2, -1
NO_EPOCH = -1
FIRST_TOPIC_ID_VERSION = 13
MAX_WAIT_MS = 500
PARTITION_MAX_BYTES = 65_536
MAX_BYTES = 1 << 20


@attrs.define(eq=False, kw_only=True)
class Position:
    """A consumer's position in a partition. `offset` is the next offset to fetch, or `EARLIEST` or `LATEST` until ListOffsets has resolved
    it.
    """

    topic_partition: TopicAndPartition
    offset: int
    consumed: int = -1
    """The offset after the last record that a poll returned, or -1 if no poll has returned any."""
    epoch: int = NO_EPOCH
    """The leader epoch of the last record fetched."""
    leader_epoch: int = NO_EPOCH
    """The epoch of the leader that last validated this position or was last fetched from."""
    busy: bool = False
    """Whether a request for this position is in flight."""
    not_before_us: int = 0


@attrs.frozen(kw_only=True)
class _Fetched:
    position: Position
    records: list[list[int]]


@attrs.define(eq=False, kw_only=True)
class Fetcher:
    """Fetches the partitions in `positions` while the consumer polls."""

    _client: SimClient
    _metadata: MetadataCache
    _recording: Recording
    _sends_last_epoch: bool = False
    _uses_sessions: bool = False
    positions: dict[TopicAndPartition, Position] = attrs.field(factory=dict)
    _sessions: dict[int, FetchSession] = attrs.field(factory=dict)
    _buffered: list[_Fetched] = attrs.field(factory=list)
    _leaders_in_flight: dict[int, None] = attrs.field(factory=dict)
    _is_refreshing: bool = False
    _woken: Promise[None] | None = None

    def assign(self, positions: Sequence[Position]) -> None:
        """Replaces the assignment. Buffered records of the positions that remain are kept, because those positions are
        already past them.
        """
        self.positions = {position.topic_partition: position for position in positions}
        self._buffered = [fetched for fetched in self._buffered if self._is_current(fetched.position)]

    def restart(self) -> None:
        """Discards all positions, buffered records and fetch sessions, as a crash does."""
        self.assign(())
        self._sessions.clear()

    @property
    def has_records(self) -> bool:
        """Whether records are buffered, so that the next poll returns immediately."""
        return bool(self._buffered)

    async def poll(self, timeout_ms: int) -> dict[str, list[list[int]]]:
        """Returns the fetched (offset, value) pairs by partition name. The result is empty if nothing arrives within the timeout."""
        self._send_requests()
        if not self._buffered:
            woken: Promise[None] = Promise()
            self._woken = woken
            timer = self._client.heap.after(timeout_ms * US_PER_MS, lambda: woken.resolve(None))
            await woken
            timer.cancel()
            self._woken = None
        fetched, self._buffered = self._buffered, []
        found: dict[str, list[list[int]]] = {}
        for each in fetched:
            each.position.consumed = each.records[-1][0] + 1
            found.setdefault(partition_name(each.position.topic_partition), []).extend(each.records)
        return found

    # Requests

    def _send_requests(self) -> None:
        """Sends the next request for each idle position: a metadata refresh, an offset lookup, a validation or a fetch."""
        now_us = self._client.heap.now_us
        wanted: dict[int, tuple[Leader, list[Position]]] = {}
        for position in self.positions.values():
            if position.busy or position.not_before_us > now_us:
                continue
            leader = self._metadata.leader(position.topic_partition)
            if leader is None:
                self._refresh_metadata()
            elif position.offset < 0:
                self._look_up(position, leader)
            elif position.epoch >= 0 and position.leader_epoch < leader.epoch:
                self._validate(position, leader)
            elif leader.node_id not in self._leaders_in_flight:
                position.leader_epoch = leader.epoch
                wanted.setdefault(leader.node_id, (leader, []))[1].append(position)
        for leader, positions in wanted.values():
            self._fetch(leader, positions)

    def _refresh_metadata(self) -> None:
        if self._is_refreshing:
            return
        self._is_refreshing = True

        async def refresh() -> None:
            await self._metadata.refresh()
            await self._client.retry_pause()
            self._is_refreshing = False
            self._send_requests()

        self._client.heap.spawn(refresh())

    def _back_off(self, position: Position) -> None:
        """Schedules a retry for the position after a random backoff."""
        pause_us = (25 + self._client.rng.randrange(50)) * US_PER_MS
        position.not_before_us = self._client.heap.now_us + pause_us
        self._client.heap.after(pause_us, self._send_requests)

    def _fetch(self, leader: Leader, positions: list[Position]) -> None:
        self._leaders_in_flight[leader.node_id] = None
        parts = []
        for position in positions:
            position.busy = True
            part = self._metadata.fetch_partition(
                position.topic_partition, position.offset, PARTITION_MAX_BYTES, leader_epoch=position.leader_epoch
            )
            part.last_fetched_epoch = position.epoch if self._sends_last_epoch else NO_EPOCH
            parts.append(part)
        request = FetchRequestData(partitions=parts, max_wait_ms=MAX_WAIT_MS, min_bytes=1, max_bytes=MAX_BYTES)
        self._session(leader.node_id).fill(request, parts)
        promise = self._client.request(leader.address, ApiKey.FETCH, request)
        promise.then(lambda: self._fetched(leader, positions, promise))

    # Responses

    def _fetched(self, leader: Leader, positions: list[Position], promise: Promise[Any]) -> None:
        self._leaders_in_flight.pop(leader.node_id, None)
        for position in positions:
            position.busy = False
        session = self._session(leader.node_id)
        try:
            response: FetchResponseData = promise.result()
        except RequestLost:
            session.reset()
            self._failed(positions)
        else:
            if response.error_code == ErrorCode.NONE:
                session.on_response(response.session_id)
            else:
                session.reset()
                self._failed(positions)
            self._apply_response(response, positions)
        if self._buffered and self._woken is not None:
            self._woken.resolve(None)
        elif self._woken is not None:
            self._send_requests()

    def _session(self, node_id: int) -> FetchSession:
        return self._sessions.setdefault(node_id, FetchSession(enabled=self._uses_sessions))

    def _failed(self, positions: list[Position]) -> None:
        for position in positions:
            self._metadata.invalidate(position.topic_partition)
            self._back_off(position)

    def _apply_response(self, response: FetchResponseData, positions: list[Position]) -> None:
        endpoints = [(each.node_id, Address(each.host, each.port)) for each in response.node_endpoints]
        by_id = self._client.versions[ApiKey.FETCH] >= FIRST_TOPIC_ID_VERSION
        requested: dict[tuple[str | bytes | None, int], Position] = {}
        for position in positions:
            topic, partition = position.topic_partition
            requested[self._metadata.topic_id(topic) if by_id else topic, partition] = position
        for result in response.partitions:
            found = requested.get((result.topic_id if by_id else result.topic, result.partition))
            if found is not None and self._is_current(found):
                self._apply_partition(found, result, endpoints)

    def _apply_partition(self, position: Position, result: FetchPartitionResult, endpoints: Sequence[tuple[int, Address]]) -> None:
        if result.error_code != ErrorCode.NONE:
            self._metadata.invalidate(position.topic_partition)
            self._metadata.hint(position.topic_partition, result.current_leader, endpoints)
            self._error(position, result.error_code)
        elif result.diverging_epoch is not None:
            self._truncated(position, result.diverging_epoch[1])
        elif result.records_size:
            self._buffer_records(position, result)

    def _is_current(self, position: Position) -> bool:
        return self.positions.get(position.topic_partition) is position

    def _error(self, position: Position, code: int) -> None:
        if code == ErrorCode.OFFSET_OUT_OF_RANGE:
            if position.offset >= self._recording.deleted.get(position.topic_partition, 0):
                self._problem(
                    f"{partition_name(position.topic_partition)} no longer has offset {position.offset}, although it was read up to there"
                )
            position.offset, position.epoch = EARLIEST, NO_EPOCH
        elif code not in RETRIABLE:
            self._problem(f"a fetch of {partition_name(position.topic_partition)} failed with {error_name(code)}")
        self._back_off(position)

    def _buffer_records(self, position: Position, result: FetchPartitionResult) -> None:
        data = memoryview(result.records[0])
        records: list[list[int]] = []
        for at, header in batches(data):
            sent = self._recording.sent_bytes.get(identity_of(data, at, header.size_bytes))
            values: Sequence[int] | None
            if sent is not None:
                values, max_timestamp = sent
                if header.max_timestamp != max_timestamp:
                    where = partition_name(position.topic_partition)
                    times = {"header": header.max_timestamp, "records": max_timestamp}
                    self._problem(phrase("violations.wrong-max-timestamp", where=where, offset=header.base_offset, **times))
            else:
                values = values_in(data, at)
                if values is None:
                    self._problem(
                        f"{partition_name(position.topic_partition)} has a batch at offset {header.base_offset} that no producer sent"
                    )
                    values = ()  # a real consumer would stop here; this one continues in order to find more problems
            if header.base_offset > position.offset:
                self._problem(f"{partition_name(position.topic_partition)}: offset {header.base_offset} follows {position.offset - 1}")
            elif header.next_offset <= position.offset:
                continue
            records += [[offset, value] for offset, value in enumerate(values, header.base_offset) if offset >= position.offset]
            position.offset = header.next_offset
            position.epoch = header.partition_leader_epoch
        if records:
            self._buffered.append(_Fetched(position=position, records=records))

    def _problem(self, text: str) -> None:
        self._recording.problem(joined(": ", [self._client.name, text]))

    # Resolving and validating positions

    def _validate(self, position: Position, leader: Leader) -> None:
        """Checks with OffsetForLeaderEpoch that a new leader has the records that were already read."""
        topic, partition = position.topic_partition
        what = OffsetForLeaderPartition(partition=partition, current_leader_epoch=leader.epoch, leader_epoch=position.epoch)
        request = OffsetForLeaderEpochRequest(replica_id=-1, topics=[OffsetForLeaderTopic(topic=topic, partitions=[what])])
        position.busy = True
        promise = self._client.request(leader.address, ApiKey.OFFSET_FOR_LEADER_EPOCH, request)

        def on_response() -> None:
            outcome = self._outcome(position, promise)
            if outcome is not None:
                position.leader_epoch = leader.epoch
                if outcome.end_offset < position.offset:
                    self._truncated(position, outcome.end_offset)
                self._send_requests()

        promise.then(on_response)

    def _look_up(self, position: Position, leader: Leader) -> None:
        """Resolves `EARLIEST` or `LATEST` to an offset with ListOffsets."""
        request = list_offsets_request(position.topic_partition, position.offset, leader_epoch=leader.epoch)
        position.busy = True
        is_latest = position.offset == LATEST
        known_before = self._recording.ends_known(position.topic_partition) if is_latest else {}
        promise = self._client.request(leader.address, ApiKey.LIST_OFFSETS, request)

        def on_response() -> None:
            outcome = self._outcome(position, promise)
            if outcome is not None:
                position.offset = outcome.offset
                position.leader_epoch = leader.epoch
                if is_latest:
                    self._recording.on_latest_offset(position.topic_partition, outcome.leader_epoch, outcome.offset, known_before)
                self._send_requests()

        promise.then(on_response)

    def _outcome(self, position: Position, promise: Promise[Any]) -> Any:
        """Returns the response for the position's partition. Returns None if the position was replaced, or after an error, in which case a
        retry is scheduled.
        """
        position.busy = False
        if not self._is_current(position):
            return None
        try:
            outcome = promise.result().topics[0].partitions[0]
        except RequestLost:
            self._failed([position])
            return None
        if outcome.error_code != ErrorCode.NONE:
            self._metadata.invalidate(position.topic_partition)
            self._error(position, outcome.error_code)
            return None
        return outcome

    def _truncated(self, position: Position, end_offset: int) -> None:
        """Reports that records that the consumer had read were truncated, and rewinds the position."""
        self._problem(
            phrase(
                "violations.read-beyond-epoch-end",
                where=partition_name(position.topic_partition),
                end=position.offset,
                end_offset=end_offset,
                epoch=position.epoch,
            )
        )
        position.offset = max(0, end_offset)
