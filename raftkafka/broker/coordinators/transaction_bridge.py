"""Between the transaction coordinator and the partitions, wherever each of them is: markers one way, questions the other.

    coordinator ──WriteTxnMarkers──▶ leaders of partitions, coordinators of groups
                ◀──AddPartitionsToTxn──

What concerns this node itself takes no detour over a socket, and waits for the next `process_pending` all the same: no part is entered at its work.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Mapping
from functools import partial

from raftkafka.base.errors import ErrorCode
from raftkafka.base.ids import NO_NODE, TopicPartition
from raftkafka.broker.components import Components
from raftkafka.broker.coordinators.hanging_transactions import HangingTransactions
from raftkafka.broker.coordinators.marker_writes import write_markers
from raftkafka.coordinator.partitions import partition_for
from raftkafka.coordinator.timers import Instant
from raftkafka.coordinator.verification import Answered, TransactionQuestion
from raftkafka.metadata.image import MetadataDelta
from raftkafka.protocol.messages.add_partitions_to_txn import (
    AddPartitionsToTxnRequest,
    AddPartitionsToTxnResponse,
    AddPartitionsToTxnTopic,
    AddPartitionsToTxnTransaction,
)
from raftkafka.protocol.messages.write_txn_markers import WriteTxnMarkersResponse
from raftkafka.transaction.coordinator import TRANSACTIONS_TOPIC
from raftkafka.transaction.markers import MarkerBatch
from raftkafka.transaction.values import EPOCH_FOR_EACH, Producer

ADD_PARTITIONS_KEY, WRITE_MARKERS_KEY = 24, 27
TIMEOUT_MS = 5_000
"""So long a broker waits for the answer of another. One that has died is noticed much sooner."""


class TransactionFlow:
    """Carries out what the transaction coordinator and those who ask it want."""

    def __init__(self, components: Components) -> None:
        self._components = components
        self._local: deque[Callable[[Instant], None]] = deque()
        self._instant = Instant(0, 0)
        components.replicas.transactional.ask = components.groups.ask = self._ask
        self.hanging = HangingTransactions(components, self._local.append)

    @property
    def has_questions(self) -> bool:
        """Whether something waits for `process_pending` that this node itself has asked for."""
        return bool(self._local)

    def process_pending(self, instant: Instant) -> bool:
        """Sends what is to be sent, and does what concerns this node; whether anything has moved."""
        self._instant = instant
        components = self._components
        moved = components.peers.process_pending()
        for batch in components.transactions.process_pending(instant.now_ms, instant.wall_ms):
            self._send(batch, instant)
            moved = True
        while self._local:
            components.services.failures.call(self._local.popleft(), instant, part="transactions")
            moved = True
        return moved

    def metadata_changed(self, delta: MetadataDelta) -> None:
        """Partitions have other leaders, brokers may have gone."""
        components = self._components
        for node_id in delta.changed_brokers:
            broker = components.services.image.brokers.get(node_id)
            if broker is None or broker.fenced:
                components.peers.broker_left(node_id)
        if delta.changed_partitions or delta.removed_topics:
            components.transactions.leaders_changed()

    # Markers

    def _send(self, batch: MarkerBatch, instant: Instant) -> None:
        answered = partial(self._components.transactions.answered, batch)
        request = batch.request()
        if batch.node_id == self._components.services.node_id:

            def written(response: WriteTxnMarkersResponse) -> None:
                self._local.append(lambda _: answered(response))  # a follower's fetch brings this about, which wakes no coordinator

            self._local.append(lambda now: write_markers(self._components.services, request, written, instant=now))
        else:
            self._components.peers.ask(batch.node_id, WRITE_MARKERS_KEY, request, answered, deadline_ms=instant.now_ms + TIMEOUT_MS)

    # Questions

    def _ask(self, question: TransactionQuestion, answered: Answered) -> None:
        """Asks the coordinator of a transaction; see `coordinator.verification`."""
        self._local.append(lambda instant: self._ask_now(question, answered, instant))

    def _ask_now(self, question: TransactionQuestion, answered: Answered, instant: Instant) -> None:
        services = self._components.services
        topic = services.image.topics.by_name.get(TRANSACTIONS_TOPIC)
        leader = NO_NODE
        if topic is not None:
            leader = topic.partitions[partition_for(question.transactional_id, len(topic.partitions))].leader
        if leader == NO_NODE:
            answered(dict.fromkeys(question.partitions, ErrorCode.COORDINATOR_NOT_AVAILABLE), instant)
        elif leader == services.node_id:
            self._ask_here(question, answered, instant)
        else:
            request = AddPartitionsToTxnRequest(transactions=[_transaction(question)])

            def done(response: AddPartitionsToTxnResponse | None) -> None:
                answered(_codes(question, response), self._instant)

            self._components.peers.ask(leader, ADD_PARTITIONS_KEY, request, done, deadline_ms=instant.now_ms + TIMEOUT_MS)

    def _ask_here(self, question: TransactionQuestion, answered: Answered, instant: Instant) -> None:
        """This node is the coordinator."""
        transactions = self._components.transactions
        producer = Producer(question.producer_id, question.producer_epoch)

        def told(codes: Mapping[TopicPartition, ErrorCode]) -> None:
            self._local.append(lambda now: answered(codes, now))

        if question.adds:
            transactions.add_partitions(
                question.transactional_id,
                producer,
                question.partitions,
                client_version=EPOCH_FOR_EACH,
                done=lambda code: told(dict.fromkeys(question.partitions, code)),
                now_ms=instant.now_ms,
                wall_ms=instant.wall_ms,
            )
        else:
            transactions.verify_partitions(
                question.transactional_id, producer, question.partitions, done=told, now_ms=instant.now_ms, wall_ms=instant.wall_ms
            )


def _transaction(question: TransactionQuestion) -> AddPartitionsToTxnTransaction:
    topics: dict[str, list[int]] = {}
    for partition in question.partitions:
        topics.setdefault(partition.topic, []).append(partition.partition)
    return AddPartitionsToTxnTransaction(
        transactional_id=question.transactional_id,
        producer_id=question.producer_id,
        producer_epoch=question.producer_epoch,
        verify_only=not question.adds,
        topics=[AddPartitionsToTxnTopic(name=name, partitions=partitions) for name, partitions in topics.items()],
    )


def _codes(question: TransactionQuestion, response: AddPartitionsToTxnResponse | None) -> dict[TopicPartition, ErrorCode]:
    """The code of each partition that was asked for."""
    codes = dict.fromkeys(question.partitions, ErrorCode.NETWORK_EXCEPTION)
    if response is None:
        return codes
    if response.error_code:
        return dict.fromkeys(question.partitions, ErrorCode(response.error_code))
    for transaction in response.results_by_transaction:
        for topic in transaction.topic_results:
            for partition in topic.results_by_partition:
                codes[TopicPartition(topic.name, partition.partition_index)] = ErrorCode(partition.partition_error_code)
    return codes
