"""The transaction coordinator: which partition a transactional id belongs to, and the answer of every API of transactions.

Refusals (`ApiError`) of the decisions become answers here, and only here. A request may be answered during the call or later; its `done` is
called exactly once.

A request that finds the transaction before decided and not finished is not refused at once, as in Kafka (KAFKA-5482): it waits for that,
which nearly always takes a few milliseconds. Who asks again after a refusal waits much longer.

Not here: two-phase commit (KIP-939).
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping, Sequence
from typing import Protocol

import attrs

from raftkafka.base.errors import ApiError, ErrorCode
from raftkafka.base.failures import Failures
from raftkafka.base.ids import NodeId, TopicPartition
from raftkafka.base.observed import Observed
from raftkafka.base.rules import Rule
from raftkafka.base.slices import Slices
from raftkafka.coordinator.partitions import partition_for
from raftkafka.coordinator.refusals import client_error
from raftkafka.coordinator.runtime import CoordinatorLog, CoordinatorRuntime, ShardHandle
from raftkafka.coordinator.timers import Instant
from raftkafka.protocol.messages.describe_transactions import DescribeTransactionsRequest, DescribeTransactionsResponse
from raftkafka.protocol.messages.find_transaction_owners import FindTransactionOwnersRequest, FindTransactionOwnersResponse
from raftkafka.protocol.messages.init_producer_id import InitProducerIdRequest, InitProducerIdResponse
from raftkafka.protocol.messages.list_transactions import ListTransactionsRequest, ListTransactionsResponse
from raftkafka.protocol.messages.write_txn_markers import WriteTxnMarkersResponse
from raftkafka.transaction import overview
from raftkafka.transaction.markers import Ending, MarkerBatch, MarkerQueue
from raftkafka.transaction.ownership import OwnerSearch
from raftkafka.transaction.settings import TransactionSettings
from raftkafka.transaction.shard import TransactionShard
from raftkafka.transaction.transitions import Decision, NeedsProducerId, decide_add, decide_end, decide_init, verify
from raftkafka.transaction.values import NO_PRODUCER_EPOCH, NO_PRODUCER_ID, Producer, Transaction

TRANSACTIONS_TOPIC = "__transaction_state"

Codes = Mapping[TopicPartition, ErrorCode]


class Topics(Protocol):
    """The topics of the cluster as this node knows them now."""

    def partition_count(self, name: str) -> int:
        """0 when there is no such topic."""

    def leader_of(self, partition: TopicPartition) -> NodeId | None:
        """Who leads a partition: `NO_NODE` when nobody does now, None when there is no such partition."""


AllocateProducerId = Callable[[Callable[[int | ApiError], None], int], None]
"""Calls what it is given with an id that no producer has had, or with the refusal; the number is the time now."""

Decide = Callable[[Transaction | None, TransactionShard, int | None, Instant], Decision]


@attrs.define(eq=False, kw_only=True)
class _Request:
    """A request about one transactional id, until it is answered. `decide` may be called several times."""

    transactional_id: str
    decide: Decide
    done: Callable[[Decision], None]
    refuse: Callable[[ApiError], None]
    deadline_ms: int
    waits_for_commit: bool = False
    """Whether it is decided only when the id has no uncommitted record: a producer that begins again and again while the log cannot commit
    uses up one epoch, and not all (KAFKA-9666)."""
    new_producer_id: int | None = None


class TransactionCoordinator:
    """The transactional ids whose partitions of `__transaction_state` this node leads."""

    def __init__(
        self,
        *,
        log: CoordinatorLog,
        topics: Topics,
        slices: Slices,
        settings: TransactionSettings,
        cluster_version: Callable[[], int],
        allocate_producer_id: AllocateProducerId,
        session_lost: Callable[[int], bool] = lambda now_ms: False,
        session_expired: Callable[[int], bool] = lambda now_ms: False,
        failures: Failures | None = None,
    ) -> None:
        """`cluster_version` is the finalized level of `transaction.version`. See `coordinator.runtime` for the session."""
        self._markers = markers = MarkerQueue(topics.leader_of)

        def open_shard(handle: ShardHandle) -> TransactionShard:
            return TransactionShard(handle=handle, settings=settings, markers=markers, cluster_version=cluster_version)

        self._runtime = CoordinatorRuntime(
            topic=TRANSACTIONS_TOPIC,
            log=log,
            open_shard=open_shard,
            slices=slices,
            commit_timeout_ms=settings.commit_timeout_ms,
            session_lost=session_lost,
            session_expired=session_expired,
            disabled_rules=settings.disabled_rules,
            failures=failures,
        )
        self._topics = topics
        self._settings = settings
        self._cluster_version = cluster_version
        self._allocate = allocate_producer_id

    # --- the node's side

    def elected(self, partition: int, leader_epoch: int, now_ms: int, wall_ms: int) -> None:
        """This node leads the partition of `__transaction_state`."""
        self._runtime.elected(partition, leader_epoch, Instant(now_ms, wall_ms))
        self._markers.epoch_changed(partition, leader_epoch)

    def resigned(self, partition: int, now_ms: int, wall_ms: int) -> None:
        """This node does not lead the partition any more."""
        self._runtime.resigned(partition, Instant(now_ms, wall_ms))

    def high_watermark_advanced(self, partition: int, high_watermark: int, now_ms: int, wall_ms: int) -> None:
        """Answers what waited for it."""
        self._runtime.high_watermark_advanced(partition, high_watermark, Instant(now_ms, wall_ms))

    def leaders_changed(self) -> None:
        """Partitions have other leaders, or are gone."""
        self._markers.leaders_changed()

    def tick(self, now_ms: int, wall_ms: int) -> None:
        """Runs what is due."""
        self._runtime.tick(Instant(now_ms, wall_ms))
        self._markers.tick(now_ms)

    def next_deadline_ms(self) -> int:
        """When `tick` has something to do at the earliest."""
        return min(self._runtime.next_deadline_ms(), self._markers.next_deadline_ms())

    def process_pending(self, now_ms: int, wall_ms: int) -> list[MarkerBatch]:
        """Ends the transactions that have all their markers; returns the markers to be sent, each to be given back with `answered`."""
        # Markers of a committed decision are safe to send during a lapse, but the record that completes the transaction has to wait.
        for ending in () if self._runtime.is_cut_off else self._markers.finished():
            try:
                self._complete(ending, Instant(now_ms, wall_ms))
            except ApiError:
                self._markers.finish_later(ending)  # its shard has only begun or is paused; one that is over has left no endings
        return self._markers.take(now_ms)

    def _complete(self, ending: Ending, instant: Instant) -> None:
        self._runtime.operate(ending.state_partition, lambda shard: shard.complete(ending, instant), instant)

    def answered(self, batch: MarkerBatch, response: WriteTxnMarkersResponse | None) -> None:
        """A broker has written markers, or nobody knows whether it has (None)."""
        self._markers.answered(batch, response)

    def drain(self) -> list[Observed]:
        """What happened since the last call."""
        return self._runtime.drain()

    @property
    def load_times_ms(self) -> Mapping[int, int]:
        """How often a partition was loaded since the node started, by how long that took."""
        return self._runtime.load_times_ms

    def partitions(self) -> list[int]:
        """The partitions of `__transaction_state` that this node coordinates (or loads)."""
        return self._runtime.partitions()

    def read_end_offset(self, partition: int) -> int | None:
        """Up to where this node has read the log of a partition that it answers for; for who checks invariants."""
        return self._runtime.read_end_offset(partition)

    def active_shard(self, partition: int, leader_epoch: int) -> TransactionShard | None:
        """The transactions of a partition, if this node coordinates them in this epoch; for who checks invariants."""
        return self._runtime.active(partition, leader_epoch)

    # --- a request on its way

    def _partition_of(self, transactional_id: str) -> int:
        partition_count = self._topics.partition_count(TRANSACTIONS_TOPIC)
        if not partition_count:
            raise ApiError(ErrorCode.COORDINATOR_NOT_AVAILABLE)
        return partition_for(transactional_id, partition_count)

    def _begin(self, request: _Request, instant: Instant) -> None:
        """Decides a request, now or when it can be decided, and answers it."""
        needs_producer_id = False

        def operation(shard: TransactionShard) -> None:
            nonlocal needs_producer_id
            try:
                self._decide(request, shard, instant)
            except NeedsProducerId:
                needs_producer_id = True

        try:
            self._runtime.operate(self._partition_of(request.transactional_id), operation, instant)
        except ApiError as error:
            request.refuse(error)
            return
        if needs_producer_id:

            def allocated(result: int | ApiError) -> None:
                if isinstance(result, ApiError):
                    request.refuse(result)
                else:
                    request.new_producer_id = result
                    self._begin(request, max(instant, self._runtime.now))

            self._allocate(allocated, instant.now_ms)

    def _decide(self, request: _Request, shard: TransactionShard, instant: Instant) -> None:
        transactional_id = request.transactional_id

        def again(later: Instant) -> None:
            self._begin(request, later)

        if request.waits_for_commit and shard.state.is_pending(transactional_id):
            shard.after_commit(lambda error, later: request.refuse(error) if error is not None else again(later), instant)
            return
        try:
            decision = request.decide(shard.find(transactional_id), shard, request.new_producer_id, instant)
        except ApiError as error:
            if error.code is not ErrorCode.CONCURRENT_TRANSACTIONS or instant.now_ms >= request.deadline_ms:
                raise
            shard.wait(transactional_id, again, request.refuse, deadline_ms=request.deadline_ms)
            return

        def committed(error: ApiError | None, later: Instant) -> None:
            if error is not None:
                request.refuse(error)
            elif decision.fences:
                again(later)
            else:
                request.done(decision)

        shard.write(transactional_id, decision, committed, instant)

    def _deadline(self, instant: Instant) -> int:
        return instant.now_ms + self._settings.patience_ms

    # --- the APIs

    def init_producer_id(
        self, request: InitProducerIdRequest, done: Callable[[InitProducerIdResponse], None], now_ms: int, wall_ms: int
    ) -> None:
        """InitProducerId 0 to 5, for a transactional id."""
        instant = Instant(now_ms, wall_ms)

        def refuse(error: ApiError) -> None:
            done(InitProducerIdResponse(error_code=client_error(error), producer_id=NO_PRODUCER_ID, producer_epoch=NO_PRODUCER_EPOCH))

        def answer(decision: Decision) -> None:
            done(InitProducerIdResponse(producer_id=decision.producer.producer_id, producer_epoch=decision.producer.epoch))

        expected = Producer(request.producer_id, request.producer_epoch) if request.producer_id != NO_PRODUCER_ID else None

        def decide(current: Transaction | None, shard: TransactionShard, new_producer_id: int | None, at: Instant) -> Decision:
            return decide_init(
                current,
                expected,
                timeout_ms=request.transaction_timeout_ms,
                last_epoch=shard.last_epoch(transactional_id),
                new_producer_id=new_producer_id,
                cluster_version=self._cluster_version(),
                wall_ms=at.wall_ms,
                fences=self._settings.applies(Rule.FENCE_OLDER_EPOCH),
            )

        transactional_id = request.transactional_id or ""
        if not transactional_id:
            refuse(ApiError(ErrorCode.INVALID_REQUEST, "a transactional id is not empty"))
        elif not 0 < request.transaction_timeout_ms <= self._settings.max_timeout_ms:
            refuse(ApiError(ErrorCode.INVALID_TRANSACTION_TIMEOUT))
        else:
            self._begin(
                _Request(
                    transactional_id=transactional_id,
                    decide=decide,
                    done=answer,
                    refuse=refuse,
                    deadline_ms=self._deadline(instant),
                    waits_for_commit=True,
                ),
                instant,
            )

    def add_partitions(
        self,
        transactional_id: str,
        producer: Producer,
        partitions: Collection[TopicPartition],
        *,
        client_version: int,
        done: Callable[[ErrorCode], None],
        now_ms: int,
        wall_ms: int,
    ) -> None:
        """The transaction gets data in these partitions, all or none.

        COORDINATOR_NOT_AVAILABLE while this node has yet to learn of one of them: it would take it for one that is gone, to which no marker
        is sent, and what was written there would never be committed.
        """

        def decide(current: Transaction | None, shard: TransactionShard, new_producer_id: int | None, at: Instant) -> Decision:
            if any(self._topics.leader_of(partition) is None for partition in partitions):
                raise ApiError(ErrorCode.COORDINATOR_NOT_AVAILABLE, "the coordinator does not know of a partition yet")
            return decide_add(current, producer, partitions, client_version=client_version, wall_ms=at.wall_ms)

        self._ask(transactional_id, decide, lambda decision: done(ErrorCode.NONE), done, Instant(now_ms, wall_ms))

    def verify_partitions(
        self,
        transactional_id: str,
        producer: Producer,
        partitions: Sequence[TopicPartition],
        *,
        done: Callable[[Codes], None],
        now_ms: int,
        wall_ms: int,
    ) -> None:
        """Whether each partition is in the open transaction."""
        codes: dict[TopicPartition, ErrorCode] = {}

        def decide(current: Transaction | None, shard: TransactionShard, new_producer_id: int | None, at: Instant) -> Decision:
            codes.update(verify(current, producer, partitions))
            return Decision()

        def refused(code: ErrorCode) -> None:
            done(dict.fromkeys(partitions, code))

        self._ask(transactional_id, decide, lambda decision: done(codes), refused, Instant(now_ms, wall_ms))

    def end(
        self,
        transactional_id: str,
        producer: Producer,
        *,
        commits: bool,
        client_version: int,
        done: Callable[[ErrorCode, Producer], None],
        now_ms: int,
        wall_ms: int,
    ) -> None:
        """Commits or aborts; the answer leaves when that is decided for good, with the producer's next id and epoch if it gets others."""

        def decide(current: Transaction | None, shard: TransactionShard, new_producer_id: int | None, at: Instant) -> Decision:
            return decide_end(
                current,
                producer,
                commits=commits,
                client_version=client_version,
                new_producer_id=new_producer_id,
                wall_ms=at.wall_ms,
                knows_late=self._settings.applies(Rule.LATE_END_ENDS_NOTHING),
            )

        nobody = Producer(NO_PRODUCER_ID, NO_PRODUCER_EPOCH)
        self._ask(
            transactional_id,
            decide,
            lambda decision: done(ErrorCode.NONE, decision.producer),
            lambda code: done(code, nobody),
            Instant(now_ms, wall_ms),
        )

    def _ask(
        self,
        transactional_id: str,
        decide: Decide,
        done: Callable[[Decision], None],
        refused: Callable[[ErrorCode], None],
        instant: Instant,
    ) -> None:
        if not transactional_id:
            refused(ErrorCode.INVALID_REQUEST)
            return
        request = _Request(
            transactional_id=transactional_id,
            decide=decide,
            done=done,
            refuse=lambda error: refused(client_error(error)),
            deadline_ms=self._deadline(instant),
        )
        self._begin(request, instant)

    def describe(
        self, request: DescribeTransactionsRequest, done: Callable[[DescribeTransactionsResponse], None], now_ms: int, wall_ms: int
    ) -> None:
        """DescribeTransactions 0."""
        self._runtime.look_at_session(Instant(now_ms, wall_ms))
        states = []
        for transactional_id in request.transactional_ids:
            try:
                if not transactional_id:
                    raise ApiError(ErrorCode.INVALID_REQUEST)
                partition = self._partition_of(transactional_id)
                transaction = self._runtime.shard(partition).find(transactional_id)
                remaining = self._markers.remaining(partition, transactional_id)
                states.append(overview.describe(transactional_id, transaction, remaining))
            except ApiError as error:
                states.append(overview.refused(transactional_id, client_error(error)))
        done(DescribeTransactionsResponse(transaction_states=states))

    def find_owners(
        self, request: FindTransactionOwnersRequest, done: Callable[[FindTransactionOwnersResponse], None], instant: Instant
    ) -> None:
        """FindTransactionOwners 0; see `transaction.ownership`."""
        OwnerSearch(self._runtime, request, done).start(instant)

    def list_transactions(
        self, request: ListTransactionsRequest, done: Callable[[ListTransactionsResponse], None], now_ms: int, wall_ms: int
    ) -> None:
        """ListTransactions 0 to 2: those of this coordinator. One that may have been replaced does not know which those are."""
        self._runtime.look_at_session(Instant(now_ms, wall_ms))
        if self._runtime.is_cut_off:
            done(ListTransactionsResponse(error_code=ErrorCode.COORDINATOR_NOT_AVAILABLE))
            return
        try:
            wanted = overview.Wanted(request, wall_ms=wall_ms)
        except ApiError as error:
            done(ListTransactionsResponse(error_code=error.code))
            return
        response = ListTransactionsResponse(unknown_state_filters=wanted.unknown_states)
        for partition in self._runtime.partitions():
            try:
                response.transaction_states += overview.list_transactions(self._runtime.shard(partition).state, wanted)
            except ApiError as error:
                if error.code is ErrorCode.COORDINATOR_LOAD_IN_PROGRESS:
                    done(ListTransactionsResponse(error_code=error.code))
                    return
        done(response)
