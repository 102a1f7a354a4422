"""Appends producers' batches on the partition leader.

Invariants
- The append happens during the call. Requests with acks=0 or acks=1 also complete during the call, except that acks=1 waits for the flush
  if the topic sets `flush.messages`.
- A request with acks=all completes when the high watermark of every partition has passed its records, when the records leave the
  local log, or when it times out (see `acknowledgements.py`).
- If the ISR is below min.insync.replicas, the leader rejects acks=all with NOT_ENOUGH_REPLICAS before the append. Records that were
  appended but not committed in time get NOT_ENOUGH_REPLICAS_AFTER_APPEND or REQUEST_TIMED_OUT, and may still be committed later.

Sources: KIP-679 and the Produce API; KIP-951 (leader hints in error responses).
"""

from __future__ import annotations

from collections.abc import Sequence

from raftkafka.base.disk import Buffer
from raftkafka.base.errors import ApiError, CorruptRecord, ErrorCode
from raftkafka.base.rules import Rule
from raftkafka.protocol.produce_codec import ProducePartitionResult
from raftkafka.replication.acknowledgements import Acknowledgements
from raftkafka.replication.partition import AckWaiter, Leader, PendingProduce
from raftkafka.replication.replicas import LEADER_HINT_ERRORS, Replicas
from raftkafka.replication.values import ProduceDone, ProduceEntry
from raftkafka.storage.partition_log import AppendResult
from raftkafka.storage.producers import AppendOrigin
from raftkafka.storage.record_batch import HEADER_SIZE

ACKS_ALL = -1
ERRORS_WITH_LOG_START = frozenset(
    {
        ErrorCode.INVALID_RECORD,
        ErrorCode.INVALID_TIMESTAMP,
        ErrorCode.INVALID_PRODUCER_EPOCH,
        ErrorCode.INVALID_TXN_STATE,
        ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER,
        ErrorCode.UNSUPPORTED_COMPRESSION_TYPE,
        ErrorCode.NOT_ENOUGH_REPLICAS,
    }
)
"""The errors that include the log start offset, as in Apache Kafka. A producer uses it to tell whether its records have expired."""


class ProduceService:
    """Appends batches on the leader. `Acknowledgements` holds the requests that must wait."""

    def __init__(self, replicas: Replicas, acknowledgements: Acknowledgements) -> None:
        self._replicas = replicas
        self._acknowledgements = acknowledgements
        self._gaps = replicas.gaps
        """Remembers the rejected idempotent batches, so that the batches behind them get the same error. See `sequence_gaps.py`."""
        self._unsafe_ack_before_commit = replicas.unsafe_skips(Rule.ACKS_ALL_WAITS)

    def produce(self, entries: Sequence[ProduceEntry], *, acks: int, timeout_ms: int, wall_ms: int, now_ms: int, done: ProduceDone) -> None:
        """Appends each entry. Calls `done` with one result per entry, in order, now or in a later `process_pending` or `tick`.

        `acks` is -1 (all), 0 or 1. The Produce handler rejects any other value.
        """
        results: list[ProducePartitionResult] = []
        pending = PendingProduce(results, done)
        waits_for_isr = acks == ACKS_ALL and not self._unsafe_ack_before_commit
        for entry in entries:
            key = entry.key
            result = ProducePartitionResult(topic=entry.topic, topic_id=key.topic_id, partition=key.partition)
            results.append(result)
            try:
                leader = self._replicas.find(key).require_leader()
                if self._replicas.has_lost_session:
                    self._reject_if_replaceable(leader, acks)
                if self._gaps.errors and (gap := self._gaps.error_for(entry, leader.partition.log.producers)):
                    raise gap
                appended = self.append(leader, entry.records, needs_min_isr=acks == ACKS_ALL, wall_ms=wall_ms, now_ms=now_ms)
            except ApiError as error:
                self.reject(result, entry, error)
                continue
            except CorruptRecord as error:
                self.reject(result, entry, ApiError(ErrorCode.CORRUPT_MESSAGE, str(error)))
                continue
            except Exception as error:  # A bug fails only this partition. `contain` logs it and returns the error for the client.
                self.reject(
                    result, entry, self._replicas.failures.contain(error, part="produce", topic=entry.topic, partition=key.partition)
                )
                continue
            result.base_offset = appended.base_offset
            result.log_append_time_ms = appended.log_append_time_ms
            result.log_start_offset = appended.log_start_offset
            partition = leader.partition
            # With acks=1 the records wait only for a flush that `flush.messages` requires.
            ack_end_offset = partition.high_watermark if waits_for_isr else partition.ack_end_offset
            if acks != 0 and ack_end_offset <= appended.last_offset:
                waiter = AckWaiter(partition, appended.last_offset + 1, result, pending, is_idempotent=appended.has_producer_id)
                if waiter.is_idempotent:
                    waiter.header = bytes(entry.records[:HEADER_SIZE])
                pending.waiters.append(waiter)
        if not pending.waiters:
            done(results)
            return
        self._acknowledgements.wait(pending, now_ms + timeout_ms, for_all=waits_for_isr)

    def _reject_if_replaceable(self, leader: Leader, acks: int) -> None:
        """Rejects appends on a leader whose session has expired, so that the producer looks for the new leader.

        If most nodes seem to be down, there can be no new leader. `append` then gives acks=all the more useful NOT_ENOUGH_REPLICAS.
        """
        replicas = self._replicas
        lacks_replicas = acks == ACKS_ALL and leader.short_of_replicas and replicas.quorum_seems_down
        if not lacks_replicas:
            replicas.reject_if_replaceable(leader.partition)

    def append(
        self,
        leader: Leader,
        records: Buffer,
        *,
        needs_min_isr: bool,
        wall_ms: int,
        now_ms: int,
        origin: AppendOrigin = AppendOrigin.CLIENT,
        has_own_epoch: bool = False,
    ) -> AppendResult:
        """Appends to the leader's log, and advances the high watermark if there is no follower to wait for.

        `live_isr` is the ISR without the members that seem to be down. `has_own_epoch` applies only to transaction markers.
        """
        partition = leader.partition
        if needs_min_isr and len(leader.live_isr) < leader.min_isr:
            raise ApiError(
                ErrorCode.NOT_ENOUGH_REPLICAS,
                f"the ISR of {partition} has {len(leader.live_isr)} live members, but min.insync.replicas requires {leader.min_isr}",
            )
        end_offset = partition.log.log_end_offset
        appended = partition.log.append_as_leader(
            records, leader_epoch=leader.epoch, wall_ms=wall_ms, origin=origin, has_own_epoch=has_own_epoch
        )
        self._replicas.traffic.received_from_producer(partition, len(records))
        if not appended.duplicate:
            leader.appended(end_offset, now_ms)
            if len(leader.maximal_isr) == 1:
                leader.advance_high_watermark(now_ms)
            self._replicas.mark_dirty(partition)
        return appended

    def reject(self, result: ProducePartitionResult, entry: ProduceEntry, error: ApiError) -> None:
        """Writes an error into the result of an entry."""
        self._replicas.traffic.rejected(error, len(entry.records))
        self._gaps.rejected(entry.key.topic_id, entry.key.partition, entry.records, error.code)
        result.error_code = int(error.code)
        result.error_message = error.message or None
        result.record_errors = list(error.record_errors)
        if error.code in ERRORS_WITH_LOG_START and (partition := self._replicas.by_key.get(entry.key)) is not None:
            result.log_start_offset = partition.log.log_start_offset
        if error.code in LEADER_HINT_ERRORS:
            result.current_leader = self._replicas.leader_hint(entry.key)
