"""Batches of transactions on their way to the log: the first one of each partition waits until the coordinator knows of it (rule T6).

Invariants
- A batch that begins a transaction here is appended only if the coordinator has the partition in that very transaction, and no marker has
  been written since it was asked.
- One answer is for one producer in one epoch, and for one batch a partition: a request with more is refused.
- The requests of one producer keep their order: while one waits, those that come after it wait behind it.
- What needs no question (all batches but the first, and what is sent again) goes the way of every other batch.
- Data of an older epoch that is still open when its successor is let in belongs to a transaction that is over for the coordinator: it is
  aborted first, or it would be committed with the new one.

Sources: KIP-890; Kafka's `VerificationGuard`. Kafka has a producer send again what comes while it asks; here it waits.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Collection, Mapping, Sequence

import attrs

from raftkafka.base.errors import ApiError, ErrorCode
from raftkafka.base.ids import TopicPartition
from raftkafka.base.rules import Rule
from raftkafka.coordinator.timers import Instant
from raftkafka.coordinator.verification import AskCoordinator, Guard, TransactionQuestion
from raftkafka.protocol.produce_codec import ProducePartitionResult
from raftkafka.replication.leader import Leader
from raftkafka.replication.markers import MarkerService
from raftkafka.replication.produce import ProduceService
from raftkafka.replication.replicas import Replicas
from raftkafka.replication.values import ProduceDone, ProduceEntry, ProducerTransaction
from raftkafka.storage.record_batch import HEADER_SIZE, BatchHeader, ControlType, read_header

ASK_AGAIN = frozenset(
    {
        ErrorCode.COORDINATOR_LOAD_IN_PROGRESS,
        ErrorCode.COORDINATOR_NOT_AVAILABLE,
        ErrorCode.NETWORK_EXCEPTION,
        ErrorCode.NOT_COORDINATOR,
    }
)
"""The coordinator cannot say now. Producers are told NOT_ENOUGH_REPLICAS, after which they send the batch again to the same leader."""


@attrs.define(eq=False, kw_only=True)
class _Request:
    """A produce request. `results` are by entry, None for one that is still to be appended."""

    entries: list[ProduceEntry]
    transaction: ProducerTransaction
    acks: int
    timeout_ms: int
    done: ProduceDone
    results: list[ProducePartitionResult | None]


@attrs.frozen(eq=False, kw_only=True)
class _Asked:
    """A batch that begins a transaction, if the coordinator says so."""

    index: int
    leader: Leader
    header: BatchHeader
    guard: Guard
    partition: TopicPartition


class TransactionalProduce:
    """Appends the batches of requests with a transactional id."""

    def __init__(self, replicas: Replicas, produce: ProduceService, markers: MarkerService) -> None:
        self.ask: AskCoordinator | None = None
        """How the coordinator is asked; None where there is none."""
        self.verifies = True
        """`transaction.partition.verification.enable`: whether the batches of clients are verified that add their partitions themselves."""
        self._may_verify = replicas.applies(Rule.VERIFY_BEFORE_APPEND)
        self._replicas = replicas
        self._produce = produce
        self._markers = markers
        self._held: dict[int, deque[_Request]] = {}
        """Requests by producer id: the first one asks, the others wait behind it."""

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
        """As `ProduceService.produce`."""
        producer_id = _producer_id(entries)
        asks = self.ask is not None and ((self.verifies and self._may_verify) or transaction.has_own_epoch)
        problem = _problem(entries) if asks and len(entries) > 1 else None
        if problem is not None:
            done([self._refused(entry, problem) for entry in entries])
            return
        if not asks or (producer_id not in self._held and not self._begins_any(entries)):
            self._produce.produce(entries, acks=acks, timeout_ms=timeout_ms, wall_ms=wall_ms, now_ms=now_ms, done=done)
            return
        copies = [ProduceEntry(entry.key, entry.topic, bytearray(entry.records)) for entry in entries]  # the frame is used again
        request = _Request(
            entries=copies, transaction=transaction, acks=acks, timeout_ms=timeout_ms, done=done, results=[None] * len(entries)
        )
        held = self._held.get(producer_id)
        if held is not None:
            held.append(request)
            return
        self._held[producer_id] = deque((request,))
        self._go_on(producer_id, Instant(now_ms, wall_ms))

    def _begins_any(self, entries: Sequence[ProduceEntry]) -> bool:
        return any(self._beginning(entry) is not None for entry in entries)

    def _beginning(self, entry: ProduceEntry) -> tuple[Leader, BatchHeader] | None:
        """The leader and the header of a batch that would begin a transaction; None for one that would not, or would be refused."""
        partition = self._replicas.by_key.get(entry.key)
        if partition is None or partition.leader is None or len(entry.records) < HEADER_SIZE or partition.log.offline_reason is not None:
            return None
        header = read_header(entry.records)
        if not header.is_transactional or header.producer_id < 0 or not partition.log.begins_transaction(header):
            return None
        return partition.leader, header

    def _go_on(self, producer_id: int, instant: Instant) -> None:
        """Works on the requests of a producer, until one has to ask or none is left."""
        held = self._held[producer_id]
        while held:
            request = held[0]
            asked = self._find_questions(request)
            if asked:
                self._ask(producer_id, request, asked)
                return
            held.popleft()
            self._append(request, instant)
        del self._held[producer_id]

    def _find_questions(self, request: _Request) -> list[_Asked]:
        asked = []
        for index, entry in enumerate(request.entries):
            beginning = self._beginning(entry) if request.results[index] is None else None
            if beginning is None:
                continue
            leader, header = beginning
            is_unknown = leader.partition.log.producers.get(header.producer_id) is None
            if is_unknown and header.base_sequence != 0 and request.transaction.has_own_epoch:
                text = f"the first batch of producer {header.producer_id} here has sequence {header.base_sequence}"
                error = self._replicas.gaps.error_for(entry, leader.partition.log.producers)
                self._refuse(request, index, error or ApiError(ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER, text))
                continue
            guard = leader.guards[header.producer_id] = Guard(header.producer_epoch)
            place = TopicPartition(leader.partition.topic, entry.key.partition)
            asked.append(_Asked(index=index, leader=leader, header=header, guard=guard, partition=place))
        return asked

    def _ask(self, producer_id: int, request: _Request, asked: Sequence[_Asked]) -> None:
        assert self.ask is not None, "a batch waits for an answer to what nobody asked"
        question = TransactionQuestion(
            transactional_id=request.transaction.transactional_id,
            producer_id=producer_id,
            producer_epoch=asked[0].header.producer_epoch,
            partitions=tuple(each.partition for each in asked),
            adds=request.transaction.has_own_epoch,
        )

        def answered(codes: Mapping[TopicPartition, ErrorCode], instant: Instant) -> None:
            for each in asked:
                try:
                    self._let_in(each, request.transaction, codes[each.partition], instant)
                except ApiError as error:
                    self._refuse(request, each.index, error)
            self._refuse_unasked_beginnings(request, {each.index for each in asked})
            self._held[producer_id].popleft()
            self._append(request, instant)
            self._go_on(producer_id, instant)

        def answered_or_given_up(codes: Mapping[TopicPartition, ErrorCode], instant: Instant) -> None:
            try:
                answered(codes, instant)
            except Exception:
                self._held.pop(producer_id, None)  # or all that this producer sends again would wait behind it
                raise

        self.ask(question, answered_or_given_up)

    def _refuse_unasked_beginnings(self, request: _Request, asked: Collection[int]) -> None:
        """Batches that needed no question have waited with the others: meanwhile a marker may have ended their transaction, or this broker
        may have come to lead their partition."""
        for index, entry in enumerate(request.entries):
            if index not in asked and request.results[index] is None and self._beginning(entry) is not None:
                self._refuse(request, index, ApiError(ErrorCode.NOT_ENOUGH_REPLICAS, "the coordinator was not asked for this partition"))

    def _let_in(self, asked: _Asked, transaction: ProducerTransaction, code: ErrorCode, instant: Instant) -> None:
        """Raises the refusal that the producer gets, if it gets one."""
        leader, producer_id = asked.leader, asked.header.producer_id
        is_guarded = leader.guards.get(producer_id) is asked.guard
        if is_guarded:
            del leader.guards[producer_id]
        if code is not ErrorCode.NONE:
            raise _refusal(code, transaction)
        if leader.partition.leader is not leader:
            raise ApiError(ErrorCode.NOT_LEADER_OR_FOLLOWER, "the leader has changed while the coordinator was asked")
        if not is_guarded:
            raise ApiError(ErrorCode.INVALID_TXN_STATE, "the transaction has ended while its coordinator was asked")
        entry = leader.partition.log.producers.get(producer_id)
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
        """Appends what was not refused, and answers."""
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

    def _refuse(self, request: _Request, index: int, error: ApiError) -> None:
        request.results[index] = self._refused(request.entries[index], error)

    def _refused(self, entry: ProduceEntry, error: ApiError) -> ProducePartitionResult:
        result = ProducePartitionResult(topic=entry.topic, topic_id=entry.key.topic_id, partition=entry.key.partition)
        self._produce.refuse(result, entry, error)
        return result


def _problem(entries: Sequence[ProduceEntry]) -> ApiError | None:
    """Why one question to the coordinator cannot speak for all of these batches."""
    headers = [read_header(entry.records) for entry in entries if len(entry.records) >= HEADER_SIZE]
    if len({(header.producer_id, header.producer_epoch) for header in headers}) > 1:
        return ApiError(ErrorCode.INVALID_PRODUCER_ID_MAPPING, "the batches of a transactional request are of one producer in one epoch")
    if len({entry.key for entry in entries}) < len(entries):
        return ApiError(ErrorCode.INVALID_REQUEST, "a transactional request has one batch for each partition")
    return None


def _producer_id(entries: Sequence[ProduceEntry]) -> int:
    return read_header(entries[0].records).producer_id if entries and len(entries[0].records) >= HEADER_SIZE else -1


def _refusal(code: ErrorCode, transaction: ProducerTransaction) -> ApiError:
    """What a producer is told when the coordinator does not let its batch in."""
    if code in ASK_AGAIN or (code is ErrorCode.CONCURRENT_TRANSACTIONS and not transaction.has_own_epoch):
        return ApiError(ErrorCode.NOT_ENOUGH_REPLICAS, f"Unable to verify the partition has been added to the transaction: {code.name}")
    if code is ErrorCode.PRODUCER_FENCED:
        return ApiError(ErrorCode.INVALID_PRODUCER_EPOCH, "the coordinator knows a newer epoch of the producer")
    if code is ErrorCode.TRANSACTION_ABORTABLE and not transaction.knows_abortable:
        return ApiError(ErrorCode.INVALID_TXN_STATE, "Partition was not added to the transaction")
    return ApiError(code, "the coordinator of the transaction does not know of this partition")
