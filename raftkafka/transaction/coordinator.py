"""The entry point of the transaction coordinator: routes each request to the partition that stores its transactional id.

Transitions reject a request by raising `ApiError`, and this module turns that into the error response. The callback `done` is called
exactly once, either during the call or later.

While a transition is pending or markers are being written, Apache Kafka responds with CONCURRENT_TRANSACTIONS (KAFKA-5482). Here the
request waits first. That usually takes a few milliseconds, which is much less than a client's retry backoff.

Two-phase commit (KIP-939) is not implemented.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping, Sequence
from typing import Protocol

import attrs

from raftkafka.base.errors import ApiError, ErrorCode
from raftkafka.base.failures import Failures
from raftkafka.base.ids import NodeId, TopicPartition
from raftkafka.base.rules import Rule
from raftkafka.base.scheduler import CooperativeScheduler
from raftkafka.config.broker import BrokerSettings
from raftkafka.coordinator.base import Coordinator
from raftkafka.coordinator.errors import client_error
from raftkafka.coordinator.runtime import CoordinatorLog, CoordinatorRuntime, ShardHandle
from raftkafka.coordinator.timers import Instant
from raftkafka.protocol.messages.describe_transactions import DescribeTransactionsRequest, DescribeTransactionsResponse
from raftkafka.protocol.messages.init_producer_id import InitProducerIdRequest, InitProducerIdResponse
from raftkafka.protocol.messages.list_transactions import ListTransactionsRequest, ListTransactionsResponse
from raftkafka.protocol.messages.write_txn_markers import WriteTxnMarkersResponse
from raftkafka.transaction import overview
from raftkafka.transaction.markers import MarkerBatch, MarkerQueue, PendingCompletion
from raftkafka.transaction.shard import TransactionShard
from raftkafka.transaction.transitions import (
    NO_PRODUCER_ID_AND_EPOCH,
    Decision,
    NeedsProducerId,
    decide_add,
    decide_end,
    decide_fence,
    decide_init,
    verify,
)
from raftkafka.transaction.values import NO_PRODUCER_EPOCH, NO_PRODUCER_ID, TRANSACTION_VERSION_2, Producer, Transaction

COMMIT_TIMEOUT_MS = 5_000
"""How long a request waits for its record to be committed."""
CONCURRENT_TRANSACTIONS_WAIT_MS = 500
"""How long a request waits for the previous transition or transaction before it fails with CONCURRENT_TRANSACTIONS."""
LEADER_RETRY_MS = 100
"""How long a partition leader of Apache Kafka retries adding its partition after CONCURRENT_TRANSACTIONS. Here its request waits."""
TRANSACTIONS_TOPIC = "__transaction_state"

Codes = Mapping[TopicPartition, ErrorCode]


class Topics(Protocol):
    """This node's current view of the topics in the cluster."""

    def partition_count(self, name: str) -> int:
        """Returns the number of partitions, or 0 if the topic does not exist."""

    def leader_of(self, partition: TopicPartition) -> NodeId | None:
        """Returns the leader of a partition, `NO_NODE` if it has no leader, or None if it does not exist."""


AllocateProducerId = Callable[[Callable[[int | ApiError], None], int], None]
"""Takes a callback and the current time, and calls back with an unused producer id or with an error."""

Decide = Callable[[Transaction | None, TransactionShard, int | None, Instant], Decision]


@attrs.define(eq=False, kw_only=True)
class _Request:
    """A request about one transactional id that has no response yet. `decide` may be called several times."""

    transactional_id: str
    decide: Decide
    done: Callable[[Decision], None]
    reject: Callable[[ApiError], None]
    deadline_ms: int
    new_producer_id: int | None = None


class TransactionCoordinator(Coordinator[TransactionShard]):
    """Coordinates the transactional ids that are stored in the `__transaction_state` partitions that this node leads."""

    def __init__(
        self,
        *,
        log: CoordinatorLog,
        topics: Topics,
        scheduler: CooperativeScheduler,
        settings: BrokerSettings,
        cluster_version: Callable[[], int],
        allocate_producer_id: AllocateProducerId,
        session_lost: Callable[[int], bool] = lambda now_ms: False,
        session_expired: Callable[[int], bool] = lambda now_ms: False,
        failures: Failures | None = None,
    ) -> None:
        """`cluster_version` returns the finalized level of `transaction.version`. See `coordinator.runtime` for the session arguments."""
        self._markers = markers = MarkerQueue(topics.leader_of)

        def open_shard(handle: ShardHandle) -> TransactionShard:
            return TransactionShard(handle=handle, settings=settings, markers=markers, cluster_version=cluster_version, abort=self._abort)

        self._runtime = CoordinatorRuntime(
            topic=TRANSACTIONS_TOPIC,
            log=log,
            open_shard=open_shard,
            scheduler=scheduler,
            commit_timeout_ms=COMMIT_TIMEOUT_MS,
            session_lost=session_lost,
            session_expired=session_expired,
            disabled_rules=settings.disabled_rules,
            failures=failures,
        )
        self._partition_count = lambda: topics.partition_count(TRANSACTIONS_TOPIC)
        self._settings = settings
        self._cluster_version = cluster_version
        self._allocate = allocate_producer_id

    # --- called by the node

    def elected(self, partition: int, leader_epoch: int, now_ms: int, wall_ms: int) -> None:
        """Starts loading a partition of `__transaction_state` that this node now leads."""
        self._runtime.elected(partition, leader_epoch, Instant(now_ms, wall_ms))
        self._markers.epoch_changed(partition, leader_epoch)

    def leaders_changed(self) -> None:
        """Reroutes pending markers after partition leaders have changed or partitions were deleted."""
        self._markers.leaders_changed()

    def tick(self, now_ms: int, wall_ms: int) -> None:
        """Runs the timers and marker retries that are due."""
        self._runtime.tick(Instant(now_ms, wall_ms))
        self._markers.tick(now_ms)

    def next_deadline_ms(self) -> int:
        """Returns the earliest time at which `tick` has work to do."""
        return min(self._runtime.next_deadline_ms(), self._markers.next_deadline_ms())

    def process_pending(self, now_ms: int, wall_ms: int) -> list[MarkerBatch]:
        """Completes the transactions whose markers are all written, and returns the batches to send. The caller reports each
        result back.
        """
        # Markers of a committed decision are safe to send during a lapse, but the record that completes the transaction has to wait.
        for completion in () if self._runtime.is_paused else self._markers.finished():
            try:
                self._complete(completion, Instant(now_ms, wall_ms))
            except ApiError:
                # the shard is still starting or is paused; a shard that has resigned leaves no pending completions
                self._markers.finish_later(completion)
        return self._markers.take(now_ms)

    def _complete(self, completion: PendingCompletion, instant: Instant) -> None:
        self._runtime.operate(completion.state_partition, lambda shard: shard.complete(completion, instant), instant)

    def on_markers_response(self, batch: MarkerBatch, response: WriteTxnMarkersResponse | None) -> None:
        """Handles a broker's WriteTxnMarkers response. None means that the outcome is unknown."""
        self._markers.on_markers_response(batch, response)

    # --- processing a request

    def _begin(self, request: _Request, instant: Instant) -> None:
        """Processes a request, now or once it can proceed, and sends its response."""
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
            request.reject(error)
            return
        if needs_producer_id:

            def allocated(result: int | ApiError) -> None:
                if isinstance(result, ApiError):
                    request.reject(result)
                else:
                    request.new_producer_id = result
                    self._begin(request, max(instant, self._runtime.now))

            self._allocate(allocated, instant.now_ms)

    def _decide(self, request: _Request, shard: TransactionShard, instant: Instant) -> None:
        transactional_id = request.transactional_id

        def again(later: Instant) -> None:
            self._begin(request, later)

        try:
            decision = request.decide(shard.state.find_committed(transactional_id), shard, request.new_producer_id, instant)
        except ApiError as error:
            if error.code is not ErrorCode.CONCURRENT_TRANSACTIONS or instant.now_ms >= request.deadline_ms:
                raise
            shard.wait(transactional_id, again, request.reject, deadline_ms=request.deadline_ms)
            return

        def committed(error: ApiError | None, later: Instant) -> None:
            if error is not None:
                request.reject(error)
            elif decision.fences:
                request.new_producer_id = None  # The abort may have used it.
                again(later)
            else:
                request.done(decision)

        if decision.transaction is None:
            request.done(decision)
        else:
            shard.write(transactional_id, decision, committed, instant)

    def _abort(self, transactional_id: str, timed_out: Transaction, instant: Instant) -> None:
        """Aborts a transaction that has timed out. If that fails, the next periodic check tries again."""

        def decide(current: Transaction | None, shard: TransactionShard, new_producer_id: int | None, at: Instant) -> Decision:
            if current is not timed_out or shard.state.is_pending(transactional_id):
                return Decision()
            decision = decide_fence(timed_out, new_producer_id=new_producer_id, cluster_version=self._cluster_version(), wall_ms=at.wall_ms)
            shard.observe("transaction-timed-out", id=transactional_id, producer=timed_out.producer_id)
            return decision

        self._submit(transactional_id, decide, lambda decision: None, lambda code: None, instant)

    # --- the APIs

    def init_producer_id(
        self, request: InitProducerIdRequest, done: Callable[[InitProducerIdResponse], None], now_ms: int, wall_ms: int
    ) -> None:
        """Handles InitProducerId, versions 0 to 5, for a producer with a transactional id."""

        def reject(code: ErrorCode) -> None:
            done(InitProducerIdResponse(error_code=code, producer_id=NO_PRODUCER_ID, producer_epoch=NO_PRODUCER_EPOCH))

        def respond(decision: Decision) -> None:
            done(InitProducerIdResponse(producer_id=decision.producer.producer_id, producer_epoch=decision.producer.epoch))

        expected = Producer(request.producer_id, request.producer_epoch) if request.producer_id != NO_PRODUCER_ID else None

        def decide(current: Transaction | None, shard: TransactionShard, new_producer_id: int | None, at: Instant) -> Decision:
            return decide_init(
                current,
                expected,
                is_pending=shard.state.is_pending(transactional_id),
                timeout_ms=request.transaction_timeout_ms,
                last_epoch=shard.last_epoch(transactional_id),
                new_producer_id=new_producer_id,
                cluster_version=self._cluster_version(),
                wall_ms=at.wall_ms,
                unsafe_keep_epoch=self._settings.unsafe_skips(Rule.FENCE_OLDER_EPOCH),
            )

        transactional_id = request.transactional_id or ""
        if transactional_id and not 0 < request.transaction_timeout_ms <= self._settings.transaction_max_timeout_ms:
            reject(ErrorCode.INVALID_TRANSACTION_TIMEOUT)
        else:
            self._submit(transactional_id, decide, respond, reject, Instant(now_ms, wall_ms))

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
        """Adds all of these partitions to the transaction, or none of them.

        The caller has checked that this node's metadata contains them. An unknown partition would count as deleted, and get no marker.
        """

        def decide(current: Transaction | None, shard: TransactionShard, new_producer_id: int | None, at: Instant) -> Decision:
            is_pending = shard.state.is_pending(transactional_id)
            return decide_add(current, producer, partitions, is_pending=is_pending, client_version=client_version, wall_ms=at.wall_ms)

        wait_ms = LEADER_RETRY_MS if client_version >= TRANSACTION_VERSION_2 else 0
        self._submit(transactional_id, decide, lambda decision: done(ErrorCode.NONE), done, Instant(now_ms, wall_ms), min_wait_ms=wait_ms)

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
        """Checks whether each partition belongs to the producer's open transaction."""
        codes: dict[TopicPartition, ErrorCode] = {}

        def decide(current: Transaction | None, shard: TransactionShard, new_producer_id: int | None, at: Instant) -> Decision:
            codes.update(verify(current, producer, partitions))
            return Decision()

        def on_error(code: ErrorCode) -> None:
            done(dict.fromkeys(partitions, code))

        self._submit(transactional_id, decide, lambda decision: done(codes), on_error, Instant(now_ms, wall_ms))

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
        """Commits or aborts the transaction. `done` runs when the decision is committed, and gets any new producer id and epoch."""

        def decide(current: Transaction | None, shard: TransactionShard, new_producer_id: int | None, at: Instant) -> Decision:
            return decide_end(
                current,
                producer,
                is_pending=shard.state.is_pending(transactional_id),
                commits=commits,
                client_version=client_version,
                new_producer_id=new_producer_id,
                wall_ms=at.wall_ms,
                unsafe_accept_old_epoch=self._settings.unsafe_skips(Rule.REJECT_STALE_END_TXN),
            )

        self._submit(
            transactional_id,
            decide,
            lambda decision: done(ErrorCode.NONE, decision.producer),
            lambda code: done(code, NO_PRODUCER_ID_AND_EPOCH),
            Instant(now_ms, wall_ms),
        )

    def _submit(
        self,
        transactional_id: str,
        decide: Decide,
        done: Callable[[Decision], None],
        on_error: Callable[[ErrorCode], None],
        instant: Instant,
        *,
        min_wait_ms: int = 0,
    ) -> None:
        if not transactional_id:
            on_error(ErrorCode.INVALID_REQUEST)
            return
        request = _Request(
            transactional_id=transactional_id,
            decide=decide,
            done=done,
            reject=lambda error: on_error(client_error(error)),
            deadline_ms=instant.now_ms + max(min_wait_ms, 0 if self._settings.like_kafka else CONCURRENT_TRANSACTIONS_WAIT_MS),
        )
        self._begin(request, instant)

    def describe(
        self, request: DescribeTransactionsRequest, done: Callable[[DescribeTransactionsResponse], None], now_ms: int, wall_ms: int
    ) -> None:
        """Handles DescribeTransactions, version 0."""
        self._runtime.check_session(Instant(now_ms, wall_ms))
        states = []
        for transactional_id in request.transactional_ids:
            try:
                if not transactional_id:
                    raise ApiError(ErrorCode.INVALID_REQUEST)
                partition = self._partition_of(transactional_id)
                transaction = self._runtime.shard(partition).state.find_committed(transactional_id)
                remaining = self._markers.remaining(partition, transactional_id)
                states.append(overview.describe(transactional_id, transaction, remaining))
            except ApiError as error:
                states.append(overview.error_result(transactional_id, client_error(error)))
        done(DescribeTransactionsResponse(transaction_states=states))

    def list_transactions(
        self, request: ListTransactionsRequest, done: Callable[[ListTransactionsResponse], None], now_ms: int, wall_ms: int
    ) -> None:
        """Handles ListTransactions, versions 0 to 2. A broker whose session has lapsed returns an error, because its ids may have moved."""
        self._runtime.check_session(Instant(now_ms, wall_ms))
        if self._runtime.is_paused:
            done(ListTransactionsResponse(error_code=ErrorCode.COORDINATOR_NOT_AVAILABLE))
            return
        try:
            wanted = overview.ListFilters(request, wall_ms=wall_ms)
            shards = self._runtime.all_shards()
        except ApiError as error:
            done(ListTransactionsResponse(error_code=error.code))
            return
        states = [state for shard in shards for state in overview.list_transactions(shard.state, wanted)]
        done(ListTransactionsResponse(unknown_state_filters=wanted.unknown_states, transaction_states=states))
