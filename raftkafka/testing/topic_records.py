"""Produces and reads the records of a topic, in the supervisor process. Each call opens a client, and closes it before it returns.

`Writer` and `Reader` keep their progress when a request fails, so that `complete` can let them continue with a new leader.
"""

from __future__ import annotations

import itertools
import time
from collections import deque
from collections.abc import Iterator, Sequence

import attrs
import trio

from raftkafka.base import helper_clients
from raftkafka.base.errors import RETRIABLE, ErrorCode
from raftkafka.base.ids import TopicPartition
from raftkafka.client import fetching
from raftkafka.client.cluster import ClusterClient, open_cluster
from raftkafka.client.connection import RequestFailed
from raftkafka.client.partitioner import partition_for
from raftkafka.client.security import ClientSecurity
from raftkafka.cluster.layout import ClusterError
from raftkafka.protocol.messages.init_producer_id import InitProducerIdRequest
from raftkafka.protocol.messages.list_transactions import ListTransactionsRequest
from raftkafka.protocol.messages.metadata import MetadataResponseTopic
from raftkafka.protocol.messages.produce import PartitionProduceData, ProduceRequest, TopicProduceData
from raftkafka.storage import record_batch
from raftkafka.testing.record import Record
from raftkafka.tools.consumer_groups.log_offsets import EARLIEST, LATEST, offsets_request

RETRY_S = 0.02
REQUEST_TIMEOUT_S = 5.0
"""The time after which the client gives up on one broker, and looks for the leaders again."""
BATCH_BYTES = 16_384
_RECORD_OVERHEAD_BYTES = 10
_READ_COMMITTED = 1
_TOO_LARGE = (ErrorCode.MESSAGE_TOO_LARGE, ErrorCode.RECORD_LIST_TOO_LARGE)


class _NotYet(Exception):
    """The work cannot be finished now, but a later attempt may succeed."""


async def complete(work: Writer | Reader, *, bootstrap: str, security: ClientSecurity, timeout_s: float) -> None:
    """Repeats attempts until one succeeds. Raises `ClusterError` with the progress and the last problem when the time is up."""
    problem = "no response has arrived"
    with trio.move_on_after(timeout_s):
        # The client's own timeout is longer, so that every timeout gets the message below.
        async with open_cluster(
            bootstrap,
            client_id=helper_clients.TESTING,
            timeout_s=timeout_s + REQUEST_TIMEOUT_S,
            request_timeout_s=REQUEST_TIMEOUT_S,
            security=security,
        ) as client:
            while True:
                try:
                    return await work.attempt(client)
                except (_NotYet, RequestFailed) as error:
                    problem = str(error).rstrip(".")
                await trio.sleep(RETRY_S)
    raise ClusterError(f"timed out after {timeout_s:g} s with {work.progress}: {problem}.")


@attrs.frozen(kw_only=True)
class _Batch:
    partition: int
    base_sequence: int
    records: Sequence[record_batch.Record]

    def halves(self) -> tuple[_Batch, _Batch]:
        middle = len(self.records) // 2
        first = attrs.evolve(self, records=self.records[:middle])
        return first, attrs.evolve(self, base_sequence=self.base_sequence + middle, records=self.records[middle:])


@attrs.define(eq=False)
class Writer:
    """An idempotent producer with one batch in flight. Each record without a key takes a number from `turns`, which picks its partition."""

    _topic: str
    _records: Sequence[tuple[bytes | None, bytes | None]]
    _partition: int | None
    _turns: Iterator[int] = attrs.field(factory=itertools.count)
    _acknowledged: int = 0
    _producer_id: int = -1
    _batches: deque[_Batch] | None = None
    """The batches that are not acknowledged yet."""

    @property
    def progress(self) -> str:
        return f"{self._acknowledged} of {len(self._records)} records for topic {self._topic} acknowledged"

    async def attempt(self, client: ClusterClient) -> None:
        topic = await _metadata(client, self._topic, missing=ClusterError)
        leaders = {each.partition_index: each.leader_id for each in topic.partitions}
        if self._partition is not None and self._partition not in leaders:
            raise ClusterError(f"there is no partition {self._topic}-{self._partition}.")
        if self._batches is None:
            granted = await client.send(InitProducerIdRequest(transactional_id=None))
            self._check(granted.error_code, "InitProducerId")
            self._producer_id = granted.producer_id
            self._batches = self._build_batches(len(leaders))
        while self._batches:
            batch = self._batches[0]
            leader_id = _leader(leaders[batch.partition], TopicPartition(self._topic, batch.partition))
            response = await client.send(self._request(batch, topic.topic_id), leader_id, once=True)
            (result,) = response.responses[0].partition_responses
            if result.error_code in _TOO_LARGE and len(batch.records) > 1:  # The topic's limit may be less than `BATCH_BYTES`.
                self._batches.extendleft(reversed(self._batches.popleft().halves()))
                continue
            self._check(result.error_code, f"partition {batch.partition}", result.error_message)
            self._acknowledged += len(self._batches.popleft().records)

    def _request(self, batch: _Batch, topic_id: bytes) -> ProduceRequest:
        encoded = record_batch.build_batch(
            batch.records, producer_id=self._producer_id, producer_epoch=0, base_sequence=batch.base_sequence
        )
        partition_data = [PartitionProduceData(index=batch.partition, records=encoded)]
        topic_data = [TopicProduceData(name=self._topic, topic_id=topic_id, partition_data=partition_data)]
        return ProduceRequest(acks=-1, timeout_ms=int(REQUEST_TIMEOUT_S * 1000), topic_data=topic_data)

    def _check(self, code: int, what: str, message: str | None = None) -> None:
        if code not in (ErrorCode.NONE, ErrorCode.DUPLICATE_SEQUENCE_NUMBER):
            problem = f"{what} got {ErrorCode(code).name}{f' ({message})' if message else ''}"
            raise _NotYet(problem) if code in RETRIABLE else ClusterError(f"failed with {self.progress}: {problem}.")

    def _build_batches(self, partition_count: int) -> deque[_Batch]:
        now_ms = int(time.time() * 1000)
        by_partition: dict[int, list[record_batch.Record]] = {}
        for key, value in self._records:
            by_partition.setdefault(self._partition_of(key, partition_count), []).append(record_batch.Record(0, now_ms, key, value))
        batches: deque[_Batch] = deque()
        for partition, records in by_partition.items():
            largest_bytes = max(len(each.key or b"") + len(each.value or b"") for each in records) + _RECORD_OVERHEAD_BYTES
            per_batch = max(1, BATCH_BYTES // largest_bytes)
            for at in range(0, len(records), per_batch):
                batches.append(_Batch(partition=partition, base_sequence=at, records=records[at : at + per_batch]))
        return batches

    def _partition_of(self, key: bytes | None, partition_count: int) -> int:
        if self._partition is not None:
            return self._partition
        return next(self._turns) % partition_count if key is None else partition_for(key, partition_count)


class Reader:
    """Reads the committed records from the start of a topic to its end, and then on until there are `at_least` records."""

    def __init__(self, topic: str, *, at_least: int) -> None:
        self.records: list[Record] = []
        self._topic = topic
        self._at_least = at_least
        self._positions: dict[TopicPartition, int] = {}
        self._ending: set[str] | None = None
        """The transactional ids that have been ending a transaction ever since the first attempt."""

    @property
    def progress(self) -> str:
        return f"{len(self.records)} committed records of topic {self._topic} read"

    async def attempt(self, client: ClusterClient) -> None:
        topic = await _metadata(client, self._topic, missing=_NotYet if self._at_least else ClusterError)
        await self._require_markers(client)
        for each in topic.partitions:
            partition = TopicPartition(self._topic, each.partition_index)
            await self._read(client, _leader(each.leader_id, partition), topic.topic_id, partition)
        if len(self.records) < self._at_least:
            raise _NotYet(f"expected at least {self._at_least}")
        self.records.sort(key=lambda record: (record.partition, record.offset))

    async def _read(self, client: ClusterClient, leader_id: int, topic_id: bytes, partition: TopicPartition) -> None:
        start, end = [await _offset(client, leader_id, partition, which) for which in (EARLIEST, LATEST)]
        while (position := max(start, self._positions.get(partition, 0))) < end:
            fetched = (await fetching.read(client, leader_id, topic_id, {partition: position}, committed=True)).get(partition)
            if fetched is None or fetched.next_offset == position:
                raise _NotYet(f"node {leader_id} does not serve {partition} at offset {position}")
            committed = [each for each in fetched.records if fetched.outcomes.get(each.offset) is not fetching.Outcome.ABORTED]
            self.records += [Record(partition.partition, each.offset, each.key, each.value) for each in committed]
            self._positions[partition] = fetched.next_offset

    async def _require_markers(self, client: ClusterClient) -> None:
        """A producer's commit returns before the markers make its records visible, and a test that reads next expects those records."""
        if self._ending == set():
            return
        request = ListTransactionsRequest(state_filters=["PrepareCommit", "PrepareAbort"])
        responses = [await client.send(request, broker.node_id, once=True) for broker in await client.brokers()]
        if any(response.error_code for response in responses):
            raise _NotYet("a transaction coordinator is not available")
        ending = {each.transactional_id for response in responses for each in response.transaction_states}
        self._ending = ending if self._ending is None else self._ending & ending
        if self._ending:
            raise _NotYet(f"the markers of transactional id {min(self._ending)!r} are not written yet")


async def _metadata(client: ClusterClient, name: str, *, missing: type[Exception]) -> MetadataResponseTopic:
    (topic,) = (await client.metadata([name])).topics
    if topic.error_code in (ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, ErrorCode.INVALID_TOPIC_EXCEPTION):
        raise missing(f"there is no topic {name}.")
    if topic.error_code:
        raise _NotYet(f"Metadata got {ErrorCode(topic.error_code).name}")
    return topic


def _leader(leader_id: int, partition: TopicPartition) -> int:
    if leader_id < 0:
        raise _NotYet(f"{partition} has no leader")
    return leader_id


async def _offset(client: ClusterClient, leader_id: int, partition: TopicPartition, which: int) -> int:
    request = offsets_request([partition], which)
    request.isolation_level = _READ_COMMITTED
    (result,) = (await client.send(request, leader_id, once=True)).topics[0].partitions
    if result.error_code:
        raise _NotYet(f"ListOffsets for {partition} got {ErrorCode(result.error_code).name}")
    return int(result.offset)
