"""Appends transaction markers on the partition leader, with the guarantees of acks=all.

Invariants
- A duplicate marker never ends a later transaction. The caller has checked its stamp (`broker.coordinators.marker_stamps`), and the log
  checks its epochs (`ProducerStates.check_marker`). It is harmless if no transaction is open.
- The leader reports success only after the marker is replicated. Until then, a failover could move the last stable offset back before it.

Sources: KIP-98, KIP-890.
"""

from __future__ import annotations

from collections.abc import Sequence

import attrs

from raftkafka.base.errors import ApiError
from raftkafka.base.ids import PartitionKey
from raftkafka.coordinator.timers import Instant
from raftkafka.coordinator.verification import invalidate_guard
from raftkafka.protocol.produce_codec import ProducePartitionResult
from raftkafka.replication.acknowledgements import Acknowledgements
from raftkafka.replication.partition import AckWaiter, Leader, PendingProduce
from raftkafka.replication.produce import ProduceService
from raftkafka.replication.replicas import Replicas
from raftkafka.replication.values import ProduceDone
from raftkafka.storage.partition_log import AppendResult
from raftkafka.storage.producers import AppendOrigin
from raftkafka.storage.record_batch import ControlType, build_end_transaction_marker


@attrs.frozen(kw_only=True)
class MarkerEntry:
    """A request to end one producer's transaction in one partition."""

    key: PartitionKey
    producer_id: int
    producer_epoch: int
    commits: bool
    coordinator_epoch: int
    has_own_epoch: bool
    """Whether each transaction has its own producer epoch (transaction protocol version 2). The marker then carries the next epoch."""


class MarkerService:
    """Appends transaction markers. `Acknowledgements` holds the requests that wait for replication."""

    def __init__(self, replicas: Replicas, produce: ProduceService, acknowledgements: Acknowledgements) -> None:
        self._replicas = replicas
        self._produce = produce
        self._acknowledgements = acknowledgements

    def write(self, entries: Sequence[MarkerEntry], *, timeout_ms: int, instant: Instant, done: ProduceDone) -> None:
        """Appends each marker. Calls `done` with one result per entry, in order, once the markers are replicated or have failed."""
        results: list[ProducePartitionResult] = []
        pending = PendingProduce(results, done)
        for entry in entries:
            result = ProducePartitionResult(topic=None, topic_id=entry.key.topic_id, partition=entry.key.partition)
            results.append(result)
            try:
                leader = self._replicas.find(entry.key).require_leader()
                appended = self.append(
                    leader,
                    producer_id=entry.producer_id,
                    producer_epoch=entry.producer_epoch,
                    control_type=ControlType.COMMIT if entry.commits else ControlType.ABORT,
                    coordinator_epoch=entry.coordinator_epoch,
                    has_own_epoch=entry.has_own_epoch,
                    instant=instant,
                )
            except ApiError as error:
                result.error_code = int(error.code)
                continue
            if leader.partition.high_watermark <= appended.last_offset:
                pending.waiters.append(AckWaiter(leader.partition, appended.last_offset + 1, result, pending, is_idempotent=True))
        if pending.waiters:
            self._acknowledgements.wait(pending, instant.now_ms + timeout_ms, for_all=True)
        else:
            done(results)

    def append(
        self,
        leader: Leader,
        *,
        producer_id: int,
        producer_epoch: int,
        control_type: ControlType,
        coordinator_epoch: int,
        has_own_epoch: bool,
        instant: Instant,
    ) -> AppendResult:
        """Appends one marker, and invalidates any verification that is in flight for the same producer."""
        batch = build_end_transaction_marker(
            producer_id=producer_id,
            producer_epoch=producer_epoch,
            control_type=control_type,
            coordinator_epoch=coordinator_epoch,
            timestamp=instant.wall_ms,
        )
        try:
            appended = self._produce.append(
                leader,
                bytearray(batch),
                needs_min_isr=True,
                wall_ms=instant.wall_ms,
                now_ms=instant.now_ms,
                origin=AppendOrigin.COORDINATOR,
                has_own_epoch=has_own_epoch,
            )
        except ApiError:
            raise
        except Exception as error:
            raise self._replicas.failures.contain(error, part="marker", partition=str(leader.partition)) from error
        if leader.guards:
            invalidate_guard(leader.guards, producer_id, producer_epoch, has_own_epoch=has_own_epoch)
        return appended
