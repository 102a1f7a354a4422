"""Checks each committed batch against the previous batch of its producer, and tracks the open transactions of each partition.

Like the broker, the checker forgets a producer whose batches have all been deleted, so that producer may continue with any sequence number.
It stops checking a partition that has lost committed records.
"""

from __future__ import annotations

from collections.abc import Callable

import attrs

from raftkafka.base.ids import PartitionKey
from raftkafka.simulation.invariants import producers
from raftkafka.simulation.invariants.memory import PartitionMemory, ReplicaView
from raftkafka.simulation.invariants.mirror import LogMirror
from raftkafka.simulation.invariants.producers import LastWrite
from raftkafka.storage.record_batch import BatchHeader, batches, read_end_transaction_marker

NOTHING = -1


@attrs.define(eq=False)
class _Log:
    """The producer state derived from the committed batches of a partition, starting at the first observed offset."""

    start_offset: int
    end_offset: int
    producers: dict[int, LastWrite] = attrs.field(factory=dict)
    open: dict[int, int] = attrs.field(factory=dict)
    """The first offset of each producer's open transaction."""


class ProducerChecker:
    """Checks all producers. `bumps_epoch_per_transaction` returns whether a producer bumps its epoch for each transaction (KIP-890)."""

    def __init__(self, bumps_epoch_per_transaction: Callable[[int], bool]) -> None:
        self._bumps_epoch_per_transaction = bumps_epoch_per_transaction
        self._logs: dict[PartitionKey, _Log] = {}

    def last_stable_offset(self, key: PartitionKey) -> int | None:
        """Returns the last stable offset, or None if the log was not observed from offset 0."""
        log = self._logs.get(key)
        if log is None or log.start_offset > 0:
            return None
        return min(log.open.values(), default=log.end_offset)

    def committed(self, view: ReplicaView, memory: PartitionMemory, mirror: LogMirror) -> None:
        """Checks the newly committed batches when a leader's high watermark exceeds that of all earlier leaders."""
        start_offset, end_offset = memory.true_high_watermark, view.high_watermark
        if memory.unclean_epoch >= 0 or memory.is_compacted:
            self._logs.pop(memory.key, None)
            return
        log = self._logs.get(memory.key)
        if log is None or log.end_offset != start_offset:
            log = self._logs[memory.key] = _Log(start_offset, start_offset)
        log.end_offset = end_offset
        data = mirror.bytes_between(start_offset, end_offset)
        for position, header in batches(data):
            if header.producer_id < 0 or header.producer_epoch < 0:
                continue
            before = log.producers.get(header.producer_id)
            is_new = before is None and log.start_offset == 0
            if before is not None and before.last_offset < view.log_start_offset:
                before = None
            if header.is_control:
                log.open.pop(header.producer_id, None)
                written = self._marker(view.name, before, header, data, position)
            else:
                if header.is_transactional:
                    log.open.setdefault(header.producer_id, header.base_offset)
                if is_new and header.base_sequence > 0 and self._bumps_epoch_per_transaction(header.producer_id):
                    producers.new_producers_begin_at_zero(view.name, header)
                written = self._batch(view.name, before, header)
            log.producers[header.producer_id] = written

    def _batch(self, where: str, before: LastWrite | None, header: BatchHeader) -> LastWrite:
        if before is not None:
            producers.producer_epoch_monotonic(where, before, header)
            if header.base_sequence >= 0:  # transactional offset commits have no sequence number
                producers.sequences_follow(where, before, header)
        known = NOTHING if before is None else before.coordinator_epoch
        return LastWrite(header.producer_epoch, header.last_sequence, header.last_offset, known)

    def _marker(self, where: str, before: LastWrite | None, header: BatchHeader, data: bytes, position: int) -> LastWrite:
        marker = read_end_transaction_marker(data, position)
        coordinator_epoch = NOTHING if marker is None else marker.coordinator_epoch
        if before is None:
            return LastWrite(header.producer_epoch, NOTHING, header.last_offset, coordinator_epoch)
        producers.producer_epoch_monotonic(where, before, header)
        producers.coordinator_epoch_monotonic(where, before, header, coordinator_epoch)
        last_sequence = before.last_sequence if header.producer_epoch == before.epoch else NOTHING
        return LastWrite(header.producer_epoch, last_sequence, header.last_offset, coordinator_epoch)
