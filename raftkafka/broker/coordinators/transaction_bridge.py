"""Carries requests between the transaction coordinator and the partition leaders, on this node or on others.

    coordinator ──WriteTxnMarkers──▶ partition leaders, group coordinators
                ◀──AddPartitionsToTxn──

A request to this node does not use a socket. It still waits for the next `process_pending`, so that no component is re-entered.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Mapping
from functools import partial

from raftkafka.base.errors import ErrorCode
from raftkafka.base.ids import NO_NODE, TopicPartition, partitions_by_topic
from raftkafka.base.rules import Rule
from raftkafka.broker.components import Components
from raftkafka.broker.coordinators.marker_stamps import MarkerStamper
from raftkafka.broker.coordinators.marker_writes import write_markers
from raftkafka.coordinator.partitions import partition_for
from raftkafka.coordinator.timers import Instant
from raftkafka.coordinator.verification import ResultsCallback, VerificationRequest
from raftkafka.metadata.image import MetadataDelta
from raftkafka.protocol.api_keys import ApiKey
from raftkafka.protocol.messages.add_partitions_to_txn import (
    AddPartitionsToTxnRequest,
    AddPartitionsToTxnResponse,
    AddPartitionsToTxnTopic,
    AddPartitionsToTxnTransaction,
)
from raftkafka.protocol.messages.write_txn_markers import WriteTxnMarkersResponse
from raftkafka.transaction.coordinator import TRANSACTIONS_TOPIC
from raftkafka.transaction.markers import MarkerBatch
from raftkafka.transaction.values import TRANSACTION_VERSION_2, Producer

TIMEOUT_MS = 5_000
"""The timeout of a request to another broker. A crashed broker is detected much sooner."""


class TransactionBridge:
    """Delivers the coordinator's markers to partition leaders, and their verification requests to the coordinator."""

    def __init__(self, components: Components) -> None:
        self._components = components
        self.local_requests: deque[Callable[[Instant], None]] = deque()
        """The requests to this broker's own coordinator and partitions, which wait for `process_pending`."""
        self._instant = Instant(0, 0)
        self._stamper = MarkerStamper()
        self._unsafe_omit_stamps = components.services.config.unsafe_skips(Rule.REJECT_LATE_MARKERS)
        components.replicas.transactional.ask = components.groups.send_verification = self._request_verification

    def process_pending(self, instant: Instant) -> bool:
        """Sends pending markers and runs the queued local requests. Returns whether there was any work."""
        self._instant = instant
        components = self._components
        moved = components.peers.process_pending()
        for batch in components.transactions.process_pending(instant.now_ms, instant.wall_ms):
            self._send(batch, instant)
            moved = True
        while self.local_requests:
            components.services.failures.call(self.local_requests.popleft(), instant, part="transactions")
            moved = True
        return moved

    def metadata_changed(self, delta: MetadataDelta) -> None:
        """Drops the links to fenced brokers, and notifies the coordinator when partition leaders have changed."""
        components = self._components
        for node_id in delta.changed_brokers:
            broker = components.services.image.brokers.get(node_id)
            if broker is None or broker.fenced:
                components.peers.broker_left(node_id)
        if delta.changed_partitions or delta.removed_topics:
            components.transactions.leaders_changed()

    # Markers

    def _send(self, batch: MarkerBatch, instant: Instant) -> None:
        on_result = partial(self._components.transactions.on_markers_response, batch)
        request = batch.request() if self._unsafe_omit_stamps else self._stamper.request(batch, self._components.services.image)
        if batch.node_id == self._components.services.node_id:

            def written(response: WriteTxnMarkersResponse) -> None:
                # deferred, because this runs during a follower's fetch, which does not wake the coordinator
                self.local_requests.append(lambda _: on_result(response))

            self.local_requests.append(lambda now: write_markers(self._components.services, request, written, instant=now))
        else:
            self._components.peers.send(
                batch.node_id, ApiKey.WRITE_TXN_MARKERS, request, on_result, deadline_ms=instant.now_ms + TIMEOUT_MS
            )

    # Verification requests

    def _request_verification(self, verification: VerificationRequest, on_result: ResultsCallback) -> None:
        """Sends a request to the coordinator of a transaction. See `coordinator.verification`."""
        self.local_requests.append(lambda instant: self._send_now(verification, on_result, instant))

    def _send_now(self, verification: VerificationRequest, on_result: ResultsCallback, instant: Instant) -> None:
        services = self._components.services
        topic = services.image.topics.by_name.get(TRANSACTIONS_TOPIC)
        leader = NO_NODE
        if topic is not None:
            leader = topic.partitions[partition_for(verification.transactional_id, len(topic.partitions))].leader
        if leader == NO_NODE:
            on_result(dict.fromkeys(verification.partitions, ErrorCode.COORDINATOR_NOT_AVAILABLE), instant)
        elif leader == services.node_id:
            self._verify_locally(verification, on_result, instant)
        else:
            request = AddPartitionsToTxnRequest(transactions=[_transaction(verification)])

            def done(response: AddPartitionsToTxnResponse | None) -> None:
                on_result(_codes(verification, response), self._instant)

            self._components.peers.send(leader, ApiKey.ADD_PARTITIONS_TO_TXN, request, done, deadline_ms=instant.now_ms + TIMEOUT_MS)

    def _verify_locally(self, verification: VerificationRequest, on_result: ResultsCallback, instant: Instant) -> None:
        """Passes a request to the transaction coordinator on this node."""
        transactions = self._components.transactions
        producer = Producer(verification.producer_id, verification.producer_epoch)

        def defer_result(codes: Mapping[TopicPartition, ErrorCode]) -> None:
            self.local_requests.append(lambda now: on_result(codes, now))

        if verification.adds:
            transactions.add_partitions(
                verification.transactional_id,
                producer,
                verification.partitions,
                client_version=TRANSACTION_VERSION_2,
                done=lambda code: defer_result(dict.fromkeys(verification.partitions, code)),
                now_ms=instant.now_ms,
                wall_ms=instant.wall_ms,
            )
        else:
            transactions.verify_partitions(
                verification.transactional_id,
                producer,
                verification.partitions,
                done=defer_result,
                now_ms=instant.now_ms,
                wall_ms=instant.wall_ms,
            )


def _transaction(verification: VerificationRequest) -> AddPartitionsToTxnTransaction:
    topics = partitions_by_topic(verification.partitions)
    return AddPartitionsToTxnTransaction(
        transactional_id=verification.transactional_id,
        producer_id=verification.producer_id,
        producer_epoch=verification.producer_epoch,
        verify_only=not verification.adds,
        topics=[AddPartitionsToTxnTopic(name=name, partitions=partitions) for name, partitions in topics.items()],
    )


def _codes(verification: VerificationRequest, response: AddPartitionsToTxnResponse | None) -> dict[TopicPartition, ErrorCode]:
    """Returns the error code of each requested partition."""
    codes = dict.fromkeys(verification.partitions, ErrorCode.NETWORK_EXCEPTION)
    if response is None:
        return codes
    if response.error_code:
        return dict.fromkeys(verification.partitions, ErrorCode(response.error_code))
    for transaction in response.results_by_transaction:
        for topic in transaction.topic_results:
            for partition in topic.results_by_partition:
                codes[TopicPartition(topic.name, partition.partition_index)] = ErrorCode(partition.partition_error_code)
    return codes
