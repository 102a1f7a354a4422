"""One producer's queue of batches for one partition. It follows the rules of Kafka's idempotent producers.

Invariants
- Batches get consecutive sequence numbers in the order in which they are first sent. The batches from the oldest unfinished one to the
  newest number at most `max_in_flight`, even across leaders, because a broker deduplicates only a producer's last five batches.
- A retry sends the same bytes. While any batch awaits a retry, no new batch is sent, and only the first unfinished batch is retried.
- An idempotent producer that gives up on a batch needs a new epoch or id (`on_broken`), because its sequence would have a permanent gap.
- Until the first fault of a run, NOT_LEADER_OR_FOLLOWER counts as a promise that the batch is not stored, so the history checker reports
  any duplicate that a leader move on a healthy cluster causes (`resends`). After a fault, that error leaves the outcome unknown, as a
  timeout does: another replica may have the batch, and may be elected.

A producer that is `like_librdkafka` differs in two ways. After an error or a leader change, it waits for the partition's outstanding
responses before it pipelines again. It also reports OUT_OF_ORDER_SEQUENCE_NUMBER for a batch that follows an unacknowledged one (`on_gap`),
and the producer then renumbers the batches of all its partitions. For the first unacknowledged batch, both clients treat that error as
fatal.

Sources: librdkafka's rd_kafka_handle_idempotent_Produce_error; KIP-98, KIP-360, KIP-951; the Java client's Sender and TransactionManager,
which retry OUT_OF_ORDER_SEQUENCE_NUMBER unless the batch is the next one in order.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable
from typing import Any

import attrs

from raftkafka.base.errors import RETRIABLE, ErrorCode
from raftkafka.base.texts import phrase
from raftkafka.protocol.api_keys import ApiKey
from raftkafka.protocol.messages.init_producer_id import InitProducerIdRequest
from raftkafka.protocol.messages.produce import PartitionProduceData, ProduceRequest, TopicProduceData
from raftkafka.simulation.client import RETRY_MS, Address, RequestLost, SimClient
from raftkafka.simulation.clock import EPOCH_MS
from raftkafka.simulation.events import US_PER_MS, Promise
from raftkafka.simulation.workload.metadata_cache import Leader, MetadataCache, TopicAndPartition, partition_name
from raftkafka.simulation.workload.producers.batch import Batch, BatchState, Delivery, build_payload, identity_of
from raftkafka.simulation.workload.recording import Recording, SentBatch, SentBytes, error_name
from raftkafka.simulation.workload.settings import RESPONSE_GRACE_MS, ProducerStyle

LATE_READER_GRACE_MS = 4_000
"""Replaces `RESPONSE_GRACE_MS` for a producer that reads its responses late."""

REJECTED_BEFORE_APPEND = frozenset(
    {
        ErrorCode.NOT_ENOUGH_REPLICAS,
        ErrorCode.UNKNOWN_TOPIC_OR_PARTITION,
        ErrorCode.UNKNOWN_TOPIC_ID,
        ErrorCode.CORRUPT_MESSAGE,
        ErrorCode.MESSAGE_TOO_LARGE,
        ErrorCode.RECORD_LIST_TOO_LARGE,
        ErrorCode.INVALID_RECORD,
        ErrorCode.INVALID_PRODUCER_EPOCH,
        ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER,
        ErrorCode.UNKNOWN_PRODUCER_ID,
        ErrorCode.UNSUPPORTED_COMPRESSION_TYPE,
    }
)
"""Error codes that guarantee that nothing was appended. A client must assume that any other error may follow an append."""


class Identity:
    """A producer's id, epoch and incarnation number, shared by its queues."""

    def __init__(self) -> None:
        self.producer_id = -1
        self.producer_epoch = -1
        self.stream = 0

    async def request_id(self, client: SimClient) -> None:
        """Obtains a new producer id, and retries until that succeeds."""
        request = InitProducerIdRequest(transactional_id=None, transaction_timeout_ms=60_000)
        response = await client.call_with_retries(ApiKey.INIT_PRODUCER_ID, request, until=lambda response: not response.error_code)
        self.producer_id, self.producer_epoch = response.producer_id, response.producer_epoch


@attrs.define(eq=False, kw_only=True)
class PartitionQueue:
    """Sends the batches of one partition. `add` enqueues a batch, and `run` sends it and resolves its `done` promise."""

    _topic_partition: TopicAndPartition
    _client: SimClient
    _metadata: MetadataCache
    _recording: Recording
    _identity: Identity
    _style: ProducerStyle
    _delivery_timeout_ms: int
    _on_broken: Callable[[], None]
    _on_gap: Callable[[], None] = lambda: None
    _on_response: Callable[[], None] = lambda: None
    _payload: Callable[..., bytes] = build_payload
    """Encodes a batch, like `batch.build_payload`."""
    held: bool = False
    """Whether sending is paused while the producer obtains a new id or epoch."""
    _new: deque[Batch] = attrs.field(factory=deque)
    _in_flight: list[Batch] = attrs.field(factory=list)
    _sent_count: int = 0
    _last_payload: bytes = b""
    """The payload of the newest batch of this incarnation."""
    _next_sequence: int = 0
    _last_acknowledged: int = -1
    """The highest sequence of this incarnation that was acknowledged."""
    _last_acknowledged_offset: int = -1
    """The base offset of the batch with that sequence."""
    _last_acknowledged_by: int = -1
    """The broker that acknowledged that batch."""
    _may_have_late_copy: bool = False
    """Whether a request for an acknowledged batch has had no response, so that it may still reach a leader."""
    _is_rewound: bool = False
    """Whether a leader has appended a batch of this incarnation after one with a higher sequence."""
    _last_leader_id: int = -1
    _closed: bool = False
    _woken: Promise[None] | None = None

    def add(self, batch: Batch) -> None:
        self._new.append(batch)
        self.wake()

    def close(self) -> None:
        self._closed = True
        self.wake()

    def wake(self) -> None:
        """Wakes `run`, so that it checks whether a batch can be sent."""
        woken, self._woken = self._woken, None
        if woken is not None:
            woken.resolve(None)

    def restart(self, error: str) -> None:
        """Fails all sent but unacknowledged batches and resets the sequence to 0, for a new incarnation of the producer."""
        given_up, self._in_flight = self._in_flight, []
        self._reset_sequence()
        for batch in given_up:
            self._finish(batch, Delivery(error=error, definite=not batch.unsure and batch.state is not BatchState.SENT))

    @property
    def is_drained(self) -> bool:
        """Whether no request is waiting for its response."""
        return all(batch.state is not BatchState.SENT for batch in self._in_flight)

    def renumber(self) -> None:
        """The producer has a new epoch: unacknowledged batches are sent again, with sequence numbers that start at 0."""
        assert self.is_drained
        for batch in self._in_flight:
            batch.state = BatchState.NEW
        self._new.extendleft(reversed(self._in_flight))
        self._in_flight = []
        self._reset_sequence()

    def _reset_sequence(self) -> None:
        self._next_sequence = 0
        self._last_payload = b""
        self._last_acknowledged = -1
        self._may_have_late_copy = False
        self._is_rewound = False

    async def run(self) -> None:
        """Sends batches until the queue is closed."""
        while not self._closed:
            if self._sendable() is None:
                self._woken = Promise()
                await self._woken
                continue
            leader = await self._metadata.find_leader(self._topic_partition)
            if leader is None:
                self._expire()
                continue
            if self._style.like_librdkafka and leader.node_id != self._last_leader_id and not self.is_drained:
                self._woken = Promise()
                await self._woken
                continue
            batch = self._sendable()
            if batch is not None and not self._closed:
                self._last_leader_id = leader.node_id
                self._send(batch, leader)

    # Sending

    def _sendable(self) -> Batch | None:
        if self.held:
            return None
        for index, batch in enumerate(self._in_flight):
            if batch.state is not BatchState.SENT:
                if self._style.like_librdkafka:
                    is_drained = all(later.state is not BatchState.SENT for later in self._in_flight[index:])
                    return batch if is_drained and batch.state is BatchState.READY else None
                first = self._in_flight[0]
                return first if first.state is BatchState.READY else None
        oldest = self._in_flight[0].number if self._in_flight else self._sent_count
        return self._new[0] if self._new and self._sent_count - oldest < self._style.max_in_flight else None

    def _send(self, batch: Batch, leader: Leader) -> None:
        if batch.state is BatchState.NEW:
            self._in_flight.append(self._new.popleft())
            self._give_sequence(batch)
        if batch.is_outcome_unknown:
            batch.is_outcome_unknown = False
            batch.possible_duplicates += 1
        batch.state = BatchState.SENT
        batch.leader_id = leader.node_id
        batch.may_overtake = any(each.number < batch.number and each.leader_id != leader.node_id for each in self._in_flight)
        topic, partition = self._topic_partition
        data = TopicProduceData(
            name=topic,
            topic_id=self._metadata.topic_id(topic),
            partition_data=[PartitionProduceData(index=partition, records=batch.payload)],
        )
        request = ProduceRequest(acks=self._style.acks, timeout_ms=self._style.timeout_ms, topic_data=[data])
        timeout_ms = request.timeout_ms + (LATE_READER_GRACE_MS if self._style.like_librdkafka else RESPONSE_GRACE_MS)
        promise = self._client.request(leader.address, ApiKey.PRODUCE, request, timeout_ms=timeout_ms)
        sent_us = self._client.heap.now_us

        def on_response() -> None:
            self._handle_response(batch, promise, leader, sent_us)
            self._on_response()

        promise.then(on_response)

    def _give_sequence(self, batch: Batch) -> None:
        identity, style = self._identity, self._style
        batch.number = self._sent_count
        self._sent_count += 1
        if style.idempotent:
            batch.sequence = self._next_sequence
            self._next_sequence += len(batch.values)
        if batch.timestamp_ms < 0:
            batch.timestamp_ms = EPOCH_MS + self._client.heap.now_us // US_PER_MS
        timestamp_ms = batch.timestamp_ms
        batch.payload = payload = self._payload(
            batch.values,
            timestamp_ms=timestamp_ms,
            producer_id=identity.producer_id,
            producer_epoch=identity.producer_epoch,
            base_sequence=batch.sequence,
            compression=style.compression,
            padding_bytes=style.padding_bytes,
        )
        batch.previous_payload, self._last_payload = self._last_payload, payload
        recording = self._recording
        max_timestamp = max(recording.unusual_timestamps.get(value, timestamp_ms) for value in batch.values)
        recording.sent_bytes[identity_of(memoryview(payload), 0, len(payload))] = SentBytes(batch.values, max_timestamp)
        sent = SentBatch(
            topic_partition=self._topic_partition,
            values=batch.values,
            stream=identity.stream,
            keeps_order=style.idempotent,
            timestamp_ms=timestamp_ms,
        )
        recording.sent.append(sent)

    # Responses

    def _handle_response(self, batch: Batch, promise: Promise[Any], leader: Leader, sent_us: int) -> None:
        if batch.state is not BatchState.SENT:
            return  # the producer has already given up on this batch
        try:
            response = promise.result()
        except RequestLost as lost:
            batch.unsure |= lost.sent
            batch.is_outcome_unknown = lost.sent
            self._metadata.invalidate(self._topic_partition)
            self._retry_or_fail(batch, phrase("events.no-response"))
            return
        outcome = response.responses[0].partition_responses[0]
        code = outcome.error_code
        if code in (ErrorCode.NONE, ErrorCode.DUPLICATE_SEQUENCE_NUMBER):
            self._recording.on_acknowledgement(self._topic_partition, leader.node_id, sent_us)
            self._note_acknowledged(batch, outcome.base_offset, leader.node_id)
            self._finish(batch, Delivery(base_offset=outcome.base_offset))
            return
        batch.unsure |= code not in REJECTED_BEFORE_APPEND
        is_healthy_move = code == ErrorCode.NOT_LEADER_OR_FOLLOWER and not self._recording.has_failed
        batch.is_outcome_unknown = code not in REJECTED_BEFORE_APPEND and not is_healthy_move
        hint = outcome.current_leader
        self._metadata.invalidate(self._topic_partition)
        endpoints = [(endpoint.node_id, Address(endpoint.host, endpoint.port)) for endpoint in response.node_endpoints]
        self._metadata.hint(self._topic_partition, (hint.leader_id, hint.leader_epoch), endpoints)
        is_early = code == ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER and batch is not self._in_flight[0]
        if is_early and self._style.like_librdkafka:
            self._recording.note(
                self._client.name, f"{partition_name(self._topic_partition)} rejected sequence {batch.sequence} as out of order"
            )
            self._on_gap()
        if code in RETRIABLE or is_early:
            self._retry_or_fail(batch, error_name(code))
        else:
            self._give_up(batch, error_name(code), by_current_leader=not self._is_deposed(leader))

    def _is_deposed(self, leader: Leader) -> bool:
        """Returns whether another broker has acknowledged a batch in a later leader epoch, which this leader then lacks.

        A Produce response has no leader epoch, so a producer can learn of an epoch after it has written to the next one.
        """
        acknowledged_epoch = self._recording.committed_epoch(self._topic_partition, self._last_acknowledged_offset)
        return leader.node_id != self._last_acknowledged_by and leader.epoch < acknowledged_epoch

    def _note_acknowledged(self, batch: Batch, base_offset: int, node_id: int) -> None:
        self._may_have_late_copy |= batch.unsure
        if batch.sequence >= self._last_acknowledged:
            self._last_acknowledged, self._last_acknowledged_offset = batch.sequence, base_offset
            self._last_acknowledged_by = node_id
        elif base_offset > self._last_acknowledged_offset:
            self._is_rewound = True

    def _retry_or_fail(self, batch: Batch, error: str) -> None:
        """Schedules a retry after a backoff. Fails the batch if its delivery timeout has passed or a retry could create a duplicate."""
        expired = self._client.heap.now_us - batch.begun_us > self._delivery_timeout_ms * US_PER_MS
        may_duplicate = batch.unsure and not (self._style.idempotent or self._style.resends)
        if expired or self._closed or may_duplicate:
            self._give_up(batch, error)
            return
        batch.state = BatchState.BACKING_OFF

        def ready() -> None:
            if batch.state is BatchState.BACKING_OFF:
                batch.state = BatchState.READY
                self.wake()

        pause_ms = RETRY_MS // 2 + self._client.rng.randrange(RETRY_MS)
        self._client.heap.after(pause_ms * US_PER_MS, ready)

    def _give_up(self, batch: Batch, error: str, *, by_current_leader: bool = False) -> None:
        is_of_sequence = error in ("OUT_OF_ORDER_SEQUENCE_NUMBER", "UNKNOWN_PRODUCER_ID")
        if by_current_leader and batch.sequence >= 0 and is_of_sequence and not self._may_be_out_of_order(batch):
            who, key = self._client.name, partition_name(self._topic_partition)
            self._recording.problem(phrase("violations.next-sequence-rejected", who=who, key=key, sequence=batch.sequence, error=error))
        self._in_flight.remove(batch)
        if self._style.idempotent:
            self._on_broken()  # must come first: finishing a batch may send the next one, which must not leave a gap
        self._finish(batch, Delivery(error=error, definite=not batch.unsure))

    def _may_be_out_of_order(self, batch: Batch) -> bool:
        """Returns whether a leader may reject the sequence number of the first unacknowledged batch, as Apache Kafka would too."""
        if batch.may_overtake:  # The leader may have rejected it before the earlier batch arrived, whose response was faster.
            return True
        # A leader without state for a producer accepts any first sequence number, because retention may have deleted the earlier batches.
        # So if one batch went to a deposed leader, and the next to a successor without such state, the first is correctly rejected.
        may_be_unknown = not batch.previous_payload or self._recording.is_batch_deleted(self._topic_partition, batch.previous_payload)
        is_overtaken = may_be_unknown and batch.sequence <= self._last_acknowledged
        # A leader that restarted its log as a follower appends a retry again, and then expects a batch that is already acknowledged.
        # The history checker decides whether a log restart explains that duplicate.
        # If that retry was a late request whose response is lost, the producer has not seen it.
        if is_overtaken or self._is_rewound or (may_be_unknown and self._may_have_late_copy):
            return True
        # A snapshot has only the producer's last batch. After a restart, the leader recognizes an earlier one only if it is in the log.
        return self._recording.is_batch_deleted(self._topic_partition, batch.payload)

    def _expire(self) -> None:
        """Fails the batches whose delivery timeout has passed while no leader is known."""
        latest_us = self._client.heap.now_us - self._delivery_timeout_ms * US_PER_MS
        while self._new and self._new[0].begun_us < latest_us:
            batch = self._new.popleft()
            self._finish(batch, Delivery(error="expired before it was sent", definite=not batch.unsure))
        waiting = self._in_flight[0] if self._in_flight else None
        if waiting is not None and waiting.state is not BatchState.SENT and waiting.begun_us < latest_us:
            self._give_up(waiting, "expired")

    def _finish(self, batch: Batch, delivery: Delivery) -> None:
        batch.state = BatchState.DONE
        if batch in self._in_flight:
            self._in_flight.remove(batch)
        batch.done.resolve(delivery)
        self.wake()
