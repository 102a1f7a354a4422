"""Sends the markers that end a transaction to the leaders of its partitions, in parallel, and retries until each is written.

Invariants
- A partition is done when its marker is replicated, when the partition was deleted, or when it has seen a newer producer epoch. In the last
  case, the transaction has already ended there.
- If a partition's leader changes while its marker is in flight, the marker is sent to the new leader immediately, and the old leader's
  response is ignored.
- Only the response to the last copy of a marker counts. Leaders therefore reject earlier copies (`broker.coordinators.marker_stamps`).
- A slow partition delays only its own transaction.

Sources: KIP-98; KAFKA-19999 (a repeated marker).
"""

from __future__ import annotations

from collections.abc import Callable, Mapping

import attrs

from raftkafka.base.errors import ErrorCode
from raftkafka.base.ids import NO_NODE, NodeId, TopicPartition, partitions_by_topic
from raftkafka.base.never import NEVER_MS
from raftkafka.protocol.messages.write_txn_markers import (
    WritableTxnMarker,
    WritableTxnMarkerTopic,
    WriteTxnMarkersRequest,
    WriteTxnMarkersResponse,
)
from raftkafka.transaction.values import Transaction

RETRY_MS = 50
"""The retry delay for a partition that has no leader or whose leader cannot write. A leader change triggers a retry sooner."""

LeaderOf = Callable[[TopicPartition], NodeId | None]
"""Returns the leader of a partition, `NO_NODE` if it has no leader, or None if it does not exist."""


@attrs.define(eq=False, kw_only=True)
class PendingCompletion:
    """A transaction whose outcome is decided. `remaining` maps each partition that lacks its marker to the batch that carries it."""

    state_partition: int
    coordinator_epoch: int
    transactional_id: str
    transaction: Transaction
    remaining: dict[TopicPartition, MarkerBatch | None]


@attrs.define(eq=False)
class MarkerBatch:
    """The markers that one broker receives in a single request."""

    node_id: NodeId
    markers: dict[PendingCompletion, list[TopicPartition]] = attrs.field(factory=dict)

    def request(self) -> WriteTxnMarkersRequest:
        """Returns the WriteTxnMarkers request for this batch, without stamps."""
        return WriteTxnMarkersRequest(markers=[build_marker(completion, partitions) for completion, partitions in self.markers.items()])


class MarkerQueue:
    """The transactions whose markers are being written. `take` returns the batches to send, and `finished` the completed transactions."""

    def __init__(self, leader_of: LeaderOf) -> None:
        self._leader_of = leader_of
        self._completions: dict[tuple[int, str], PendingCompletion] = {}
        self._unsent: dict[NodeId, MarkerBatch] = {}
        self._later: dict[tuple[PendingCompletion, TopicPartition], None] = {}
        self._retry_ms = NEVER_MS
        self._finished: list[PendingCompletion] = []

    def begin(self, completion: PendingCompletion) -> None:
        """Starts to send markers to all remaining partitions of a transaction."""
        self._completions[completion.state_partition, completion.transactional_id] = completion
        for partition in list(completion.remaining):
            self._route(completion, partition)
        self._finish_if_done(completion)

    def remaining(self, state_partition: int, transactional_id: str) -> Mapping[TopicPartition, object] | None:
        """Returns the partitions that still lack their marker, or None if no markers are being written for this id."""
        completion = self._completions.get((state_partition, transactional_id))
        return None if completion is None else completion.remaining

    def resigned(self, state_partition: int) -> None:
        """Drops the transactions of a `__transaction_state` partition that another coordinator now owns."""
        for key in [key for key in self._completions if key[0] == state_partition]:
            del self._completions[key]
        self._finished = [completion for completion in self._finished if completion.state_partition != state_partition]

    def epoch_changed(self, state_partition: int, coordinator_epoch: int) -> None:
        """Uses the new epoch for markers from now on. If another coordinator led in between, partitions reject the old epoch."""
        for completion in self._completions.values():
            if completion.state_partition == state_partition:
                completion.coordinator_epoch = coordinator_epoch

    def leaders_changed(self) -> None:
        """Reroutes every marker that is not in flight to its partition's current leader."""
        for completion in self._completions.values():
            for partition, batch in list(completion.remaining.items()):
                if batch is None or self._leader_of(partition) != batch.node_id:
                    self._route(completion, partition)
            self._finish_if_done(completion)

    def tick(self, now_ms: int) -> None:
        """Retries the failed markers if the retry delay has passed."""
        if now_ms < self._retry_ms:
            return
        self._retry_ms = NEVER_MS
        later, self._later = self._later, {}
        for completion, partition in later:
            if self._is_current(completion) and completion.remaining.get(partition, self) is None:
                self._route(completion, partition)
                self._finish_if_done(completion)

    def next_deadline_ms(self) -> int:
        return self._retry_ms

    def take(self, now_ms: int) -> list[MarkerBatch]:
        """Returns the batches to send now. The caller must report the result of each."""
        if self._later and self._retry_ms == NEVER_MS:
            self._retry_ms = now_ms + RETRY_MS
        if not self._unsent:
            return []
        unsent, self._unsent = self._unsent, {}
        return list(unsent.values())

    def finished(self) -> list[PendingCompletion]:
        """Returns the transactions whose last marker was written since the last call."""
        if not self._finished:
            return []
        finished, self._finished = self._finished, []
        return finished

    def finish_later(self, completion: PendingCompletion) -> None:
        """Makes `finished` return the transaction again, because it could not be completed now."""
        if self._is_current(completion):
            self._finished.append(completion)

    def on_markers_response(self, batch: MarkerBatch, response: WriteTxnMarkersResponse | None) -> None:
        """Handles the response to a batch, or None if there was no response."""
        codes = _codes(response)
        for completion, partitions in batch.markers.items():
            if not self._is_current(completion):
                continue
            for partition in partitions:
                if completion.remaining.get(partition, self) is not batch:
                    continue
                code = codes.get((completion.transaction.producer_id, partition), ErrorCode.NETWORK_EXCEPTION)
                if code in (ErrorCode.NONE, ErrorCode.INVALID_PRODUCER_EPOCH):
                    del completion.remaining[partition]
                else:
                    self._try_later(completion, partition)
            self._finish_if_done(completion)

    def _is_current(self, completion: PendingCompletion) -> bool:
        return self._completions.get((completion.state_partition, completion.transactional_id)) is completion

    def _route(self, completion: PendingCompletion, partition: TopicPartition) -> None:
        leader = self._leader_of(partition)
        if leader is None:
            del completion.remaining[partition]
        elif leader == NO_NODE:
            self._try_later(completion, partition)
        else:
            batch = self._unsent.get(leader)
            if batch is None:
                batch = self._unsent[leader] = MarkerBatch(leader)
            completion.remaining[partition] = batch
            batch.markers.setdefault(completion, []).append(partition)

    def _try_later(self, completion: PendingCompletion, partition: TopicPartition) -> None:
        completion.remaining[partition] = None
        self._later[completion, partition] = None

    def _finish_if_done(self, completion: PendingCompletion) -> None:
        if not completion.remaining and completion not in self._finished:
            self._finished.append(completion)

    def completed(self, completion: PendingCompletion) -> None:
        """Removes a transaction whose final state has been written."""
        if self._is_current(completion):
            del self._completions[completion.state_partition, completion.transactional_id]


def build_marker(completion: PendingCompletion, partitions: list[TopicPartition]) -> WritableTxnMarker:
    """Returns the marker that ends a transaction in these partitions."""
    transaction = completion.transaction
    topics = partitions_by_topic(partitions)
    return WritableTxnMarker(
        producer_id=transaction.producer_id,
        producer_epoch=transaction.producer_epoch,
        transaction_result=transaction.status.commits,
        topics=[WritableTxnMarkerTopic(name=topic, partition_indexes=indexes) for topic, indexes in topics.items()],
        coordinator_epoch=completion.coordinator_epoch,
        transaction_version=transaction.client_version,
    )


def _codes(response: WriteTxnMarkersResponse | None) -> dict[tuple[int, TopicPartition], int]:
    if response is None:
        return {}
    return {
        (marker.producer_id, TopicPartition(topic.name, partition.partition_index)): partition.error_code
        for marker in response.markers
        for topic in marker.topics
        for partition in topic.partitions
    }
