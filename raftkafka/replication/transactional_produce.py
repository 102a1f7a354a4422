"""The produce path for transactional batches.

The first batch of a transaction in a partition waits until the transaction coordinator confirms that the partition belongs to the
transaction (invariant T6). This check is called verification.

Invariants
- The leader appends a transaction's first batch only if the coordinator has the partition in that same transaction, and no marker has been
  written since the verification request was sent.
- One verification covers one producer, one producer epoch and one batch per partition. A request with more is rejected.
- The requests of one producer stay in order. While one waits for verification, later ones queue behind it. Apache Kafka
  keeps the order by handling one request of a connection at a time.
- Later batches of a transaction take the normal produce path. Any other batch is verified before its sequence number is checked, so
  the duplicate of a batch whose transaction has ended is not acknowledged.
- The first batch of a producer that the log does not know cannot overtake one whose verification failed.
- If a transaction of an older producer epoch is still open when a new one is verified, the coordinator has already ended it. The leader
  aborts it first, because its records would otherwise be committed with the new transaction.

Sources: KIP-890; Apache Kafka's `VerificationGuard`.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Collection, Mapping, Sequence

import attrs

from raftkafka.base.errors import ApiError, ErrorCode
from raftkafka.base.ids import TopicPartition
from raftkafka.base.rules import Rule
from raftkafka.coordinator.timers import Instant
from raftkafka.coordinator.verification import SendVerification, VerificationGuard, VerificationRequest
from raftkafka.protocol.produce_codec import ProducePartitionResult
from raftkafka.replication.markers import MarkerService
from raftkafka.replication.partition import Leader
from raftkafka.replication.produce import ProduceService
from raftkafka.replication.replicas import Replicas
from raftkafka.replication.values import ProduceDone, ProduceEntry, ProducerTransaction
from raftkafka.storage.record_batch import HEADER_SIZE, BatchHeader, ControlType, read_header

COORDINATOR_UNAVAILABLE = frozenset(
    {
        ErrorCode.COORDINATOR_LOAD_IN_PROGRESS,
        ErrorCode.COORDINATOR_NOT_AVAILABLE,
        ErrorCode.NETWORK_EXCEPTION,
        ErrorCode.NOT_COORDINATOR,
    }
)
"""Errors that mean the coordinator is temporarily unavailable. The producer gets NOT_ENOUGH_REPLICAS and retries at the same leader."""


@attrs.define(eq=False, kw_only=True)
class _Request:
    """A queued produce request. `results` has one item per entry, which is None until the entry is appended or rejected."""

    entries: list[ProduceEntry]
    transaction: ProducerTransaction
    acks: int
    timeout_ms: int
    done: ProduceDone
    results: list[ProducePartitionResult | None]


@attrs.frozen(eq=False, kw_only=True)
class _Verification:
    """The first batch of a transaction in a partition, waiting for verification."""

    index: int
    leader: Leader
    header: BatchHeader
    guard: VerificationGuard
    partition: TopicPartition


class TransactionalProduce:
    """Appends the batches of produce requests that have a transactional id."""

    def __init__(self, replicas: Replicas, produce: ProduceService, markers: MarkerService) -> None:
        self.ask: SendVerification | None = None
        """Sends a request to the transaction coordinator. None if there is no coordinator."""
        self.verifies = True
        """`transaction.partition.verification.enable`: whether to verify batches from clients that call AddPartitionsToTxn themselves."""
        self._unsafe_skip_verification = replicas.unsafe_skips(Rule.VERIFY_BEFORE_APPEND)
        self._replicas = replicas
        self._produce = produce
        self._markers = markers
        self._queues: dict[int, deque[_Request]] = {}
        """The queued requests of each producer id. The first is being verified, and the others wait behind it."""

    def produce(
        self,
        entries: Sequence[ProduceEntry],
        transaction: ProducerTransaction,
        *,
        acks: int,
        timeout_ms: int,
        wall_ms: int,
        now_ms: int,
        done: ProduceDone,
    ) -> None:
        """Like `ProduceService.produce`, but first verifies the batches that begin a transaction."""
        producer_id = _producer_id(entries)
        needs_verification = self.ask is not None and ((self.verifies and not self._unsafe_skip_verification) or transaction.has_own_epoch)
        problem = _problem(entries) if needs_verification and len(entries) > 1 else None
        if problem is not None:
            done([self._error_result(entry, problem) for entry in entries])
            return
        if not needs_verification or (producer_id not in self._queues and not self._begins_any(entries)):
            self._produce.produce(entries, acks=acks, timeout_ms=timeout_ms, wall_ms=wall_ms, now_ms=now_ms, done=done)
            return
        # The records are copied because the receive buffer is reused.
        copies = [ProduceEntry(entry.key, entry.topic, bytearray(entry.records)) for entry in entries]
        request = _Request(
            entries=copies, transaction=transaction, acks=acks, timeout_ms=timeout_ms, done=done, results=[None] * len(entries)
        )
        queue = self._queues.get(producer_id)
        if queue is not None:
            queue.append(request)
            return
        self._queues[producer_id] = deque((request,))
        self._process_queue(producer_id, Instant(now_ms, wall_ms))

    def _begins_any(self, entries: Sequence[ProduceEntry]) -> bool:
        return any(self._beginning(entry) is not None for entry in entries)

    def _beginning(self, entry: ProduceEntry) -> tuple[Leader, BatchHeader] | None:
        """Returns the leader and the batch header if the batch needs verification, because it would begin a transaction."""
        partition = self._replicas.by_key.get(entry.key)
        if partition is None or partition.leader is None or len(entry.records) < HEADER_SIZE or partition.log.offline_reason is not None:
            return None
        header = read_header(entry.records)
        if not header.is_transactional or header.producer_id < 0:
            return None
        if partition.log.producers.has_open_transaction(header.producer_id, header.producer_epoch):
            return None
        return partition.leader, header

    def _process_queue(self, producer_id: int, instant: Instant) -> None:
        """Processes a producer's queued requests until one needs verification or none is left."""
        queue = self._queues[producer_id]
        while queue:
            request = queue[0]
            asked = self._begin_verifications(request)
            if asked:
                self._verify(producer_id, request, asked)
                return
            queue.popleft()
            self._append(request, instant)
        del self._queues[producer_id]

    def _begin_verifications(self, request: _Request) -> list[_Verification]:
        asked = []
        for index, entry in enumerate(request.entries):
            beginning = self._beginning(entry) if request.results[index] is None else None
            if beginning is None:
                continue
            leader, header = beginning
            try:
                leader.partition.log.producers.check_epoch(header)
            except ApiError as error:
                self._reject(request, index, error)
                continue
            earlier, lowest = leader.guards.get(header.producer_id), header.base_sequence
            if earlier is not None and earlier.producer_epoch == header.producer_epoch:
                lowest = min(lowest, earlier.lowest_sequence)
            guard = leader.guards[header.producer_id] = VerificationGuard(header.producer_epoch, lowest)
            place = TopicPartition(leader.partition.topic, entry.key.partition)
            asked.append(_Verification(index=index, leader=leader, header=header, guard=guard, partition=place))
        return asked

    def _verify(self, producer_id: int, request: _Request, asked: Sequence[_Verification]) -> None:
        assert self.ask is not None, "verification needs a transaction coordinator"
        verification_request = VerificationRequest(
            transactional_id=request.transaction.transactional_id,
            producer_id=producer_id,
            producer_epoch=asked[0].header.producer_epoch,
            partitions=tuple(each.partition for each in asked),
            adds=request.transaction.has_own_epoch,
        )

        def on_response(codes: Mapping[TopicPartition, ErrorCode], instant: Instant) -> None:
            for each in asked:
                try:
                    self._apply_verification(each, request, codes[each.partition], instant)
                except ApiError as error:
                    self._reject(request, each.index, error)
            self._reject_unverified(request, {each.index for each in asked})
            self._queues[producer_id].popleft()
            self._append(request, instant)
            self._process_queue(producer_id, instant)

        def on_response_guarded(codes: Mapping[TopicPartition, ErrorCode], instant: Instant) -> None:
            try:
                on_response(codes, instant)
            except Exception:
                self._queues.pop(producer_id, None)  # Otherwise all retries of this producer would queue behind the failed request.
                raise

        self.ask(verification_request, on_response_guarded)

    def _reject_unverified(self, request: _Request, asked: Collection[int]) -> None:
        """Rejects batches that need verification now but did not need it when the request arrived.

        While they waited with the other batches, a marker may have ended their transaction, or this broker may have become their leader.
        """
        for index, entry in enumerate(request.entries):
            if index not in asked and request.results[index] is None and self._beginning(entry) is not None:
                self._reject(
                    request,
                    index,
                    ApiError(ErrorCode.NOT_ENOUGH_REPLICAS, "the transaction has not been verified for this partition; retry the batch"),
                )

    def _apply_verification(self, asked: _Verification, request: _Request, code: ErrorCode, instant: Instant) -> None:
        """Applies the coordinator's response to one batch. Raises `ApiError` if the batch must be rejected."""
        leader, producer_id = asked.leader, asked.header.producer_id
        is_guarded = leader.guards.get(producer_id) is asked.guard
        if code is not ErrorCode.NONE:
            if is_guarded and code not in COORDINATOR_UNAVAILABLE:  # Otherwise the retry, or the transaction's marker, removes the guard.
                del leader.guards[producer_id]
            raise _producer_error(code, request.transaction)
        if leader.partition.leader is not leader:
            raise ApiError(ErrorCode.NOT_LEADER_OR_FOLLOWER, "the leader changed while the transaction was being verified")
        if not is_guarded:
            raise ApiError(ErrorCode.INVALID_TXN_STATE, "the transaction ended while it was being verified")
        entry = leader.partition.log.producers.get(producer_id)
        expected = 0 if request.transaction.has_own_epoch else asked.guard.lowest_sequence
        if entry is None and asked.header.base_sequence != expected:
            text = f"the first batch of producer {producer_id} here has sequence {asked.header.base_sequence} instead of {expected}"
            gap = self._replicas.gaps.error_for(request.entries[asked.index], leader.partition.log.producers)
            raise gap or ApiError(ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER, text)
        del leader.guards[producer_id]
        if entry is not None and entry.has_open_transaction and entry.producer_epoch < asked.header.producer_epoch:
            self._markers.append(
                leader,
                producer_id=producer_id,
                producer_epoch=entry.producer_epoch,
                control_type=ControlType.ABORT,
                coordinator_epoch=entry.coordinator_epoch,
                has_own_epoch=False,
                instant=instant,
            )

    def _append(self, request: _Request, instant: Instant) -> None:
        """Appends the entries that were not rejected, and responds to the producer."""
        open_indexes = [index for index, result in enumerate(request.results) if result is None]

        def done(results: list[ProducePartitionResult]) -> None:
            for index, result in zip(open_indexes, results, strict=True):
                request.results[index] = result
            request.done([result for result in request.results if result is not None])

        if not open_indexes:
            done([])
            return
        self._produce.produce(
            [request.entries[index] for index in open_indexes],
            acks=request.acks,
            timeout_ms=request.timeout_ms,
            wall_ms=instant.wall_ms,
            now_ms=instant.now_ms,
            done=done,
        )

    def _reject(self, request: _Request, index: int, error: ApiError) -> None:
        request.results[index] = self._error_result(request.entries[index], error)

    def _error_result(self, entry: ProduceEntry, error: ApiError) -> ProducePartitionResult:
        result = ProducePartitionResult(topic=entry.topic, topic_id=entry.key.topic_id, partition=entry.key.partition)
        self._produce.reject(result, entry, error)
        if error.code is not ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER:
            result.log_start_offset = -1  # Apache Kafka sends it only with the errors of the append itself.
        return result


def _problem(entries: Sequence[ProduceEntry]) -> ApiError | None:
    """Returns an error if a single verification request cannot cover all of these batches."""
    headers = [read_header(entry.records) for entry in entries if len(entry.records) >= HEADER_SIZE]
    if len({(header.producer_id, header.producer_epoch) for header in headers}) > 1:
        return ApiError(
            ErrorCode.INVALID_PRODUCER_ID_MAPPING, "all batches of a transactional request must have the same producer id and epoch"
        )
    if len({entry.key for entry in entries}) < len(entries):
        return ApiError(ErrorCode.INVALID_REQUEST, "a transactional request must have only one batch per partition")
    return None


def _producer_id(entries: Sequence[ProduceEntry]) -> int:
    return read_header(entries[0].records).producer_id if entries and len(entries[0].records) >= HEADER_SIZE else -1


def _producer_error(code: ErrorCode, transaction: ProducerTransaction) -> ApiError:
    """Maps the coordinator's error to the error that the producer gets."""
    if code in COORDINATOR_UNAVAILABLE or (code is ErrorCode.CONCURRENT_TRANSACTIONS and not transaction.has_own_epoch):
        return ApiError(ErrorCode.NOT_ENOUGH_REPLICAS, f"Unable to verify the partition has been added to the transaction: {code.name}")
    if code is ErrorCode.PRODUCER_FENCED:
        return ApiError(ErrorCode.INVALID_PRODUCER_EPOCH, "the producer has been fenced by a newer producer epoch")
    if code is ErrorCode.TRANSACTION_ABORTABLE and not transaction.knows_abortable:
        return ApiError(ErrorCode.INVALID_TXN_STATE, "Partition was not added to the transaction")
    return ApiError(code, "the transaction coordinator did not verify this partition")
