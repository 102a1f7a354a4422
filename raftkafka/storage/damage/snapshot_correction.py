"""Corrects the producer snapshots of a log with holes, as far as its intact batches prove them wrong.

Such a log keeps its snapshots, because only they know what the holes had. But a snapshot from the time of another hole lacks the batches
of that hole, which are back if an operator has restored the file.
"""

from __future__ import annotations

from collections import deque

from raftkafka.base.disk import Disk
from raftkafka.storage import producer_snapshots
from raftkafka.storage.producers import NO_OFFSET, ProducerStates
from raftkafka.storage.record_batch import BatchHeader


class SnapshotCorrection:
    """Follows one pass over a log, and corrects each snapshot that it passes. Its methods raise `DiskError`."""

    def __init__(self, disk: Disk, directory: str) -> None:
        self._disk = disk
        self._directory = directory
        self._snapshot_offsets = deque(producer_snapshots.offsets(disk, directory))
        self._last_batches: dict[int, BatchHeader] = {}
        self._last_marker_offsets: dict[int, int] = {}
        self._first_offsets_after_marker: dict[int, int] = {}
        """Each producer's first transactional batch after its last intact marker. A marker in a hole may have ended that transaction."""
        self._first_offsets_after_hole: dict[int, int] = {}
        """Like those, but also after the last hole, so that the transaction is certainly open."""

    def pass_hole(self, start_offset: int) -> None:
        self.correct_until(start_offset)
        self._first_offsets_after_hole.clear()

    def pass_batch(self, header: BatchHeader) -> None:
        self.correct_until(header.base_offset)
        producer_id = header.producer_id
        if producer_id < 0:
            return
        if header.is_control or not header.is_transactional:  # The cleaner turns a marker into an ordinary batch.
            self._last_marker_offsets[producer_id] = header.base_offset
            self._first_offsets_after_marker.pop(producer_id, None)
            self._first_offsets_after_hole.pop(producer_id, None)
        if header.is_control or header.record_count == 0:
            return
        self._last_batches[producer_id] = header
        if header.is_transactional:
            self._first_offsets_after_marker.setdefault(producer_id, header.base_offset)
            self._first_offsets_after_hole.setdefault(producer_id, header.base_offset)

    def correct_until(self, end_offset: int) -> None:
        """Corrects the snapshots up to and including this offset. The pass must have reached it."""
        while self._snapshot_offsets and self._snapshot_offsets[0] <= end_offset:
            offset = self._snapshot_offsets.popleft()
            stored = ProducerStates()
            if producer_snapshots.load(self._disk, self._directory, stored, offset):
                self._correct(stored, offset)

    def _correct(self, stored: ProducerStates, offset: int) -> None:
        content = stored.encode()
        first_offsets = self._open_transactions(stored)
        for header in self._last_batches.values():
            if not _knows_batch(stored, header):
                stored.appended(header, header.base_offset, header.last_offset)
        stored.set_open_transactions(first_offsets.items())
        if stored.encode() != content:
            producer_snapshots.write(self._disk, self._directory, stored, offset)

    def _open_transactions(self, stored: ProducerStates) -> dict[int, int]:
        """Returns the first offset of each open transaction by its producer id."""
        first_offsets = {}
        for producer_id, first_offset in stored.open_transactions():
            if first_offset > self._last_marker_offsets.get(producer_id, NO_OFFSET):
                first_offsets[producer_id] = first_offset
            elif producer_id in self._first_offsets_after_marker:
                first_offsets[producer_id] = self._first_offsets_after_marker[producer_id]
        for producer_id, first_offset in self._first_offsets_after_hole.items():
            first_offsets[producer_id] = min(first_offset, first_offsets.get(producer_id, first_offset))
        return first_offsets


def _knows_batch(producers: ProducerStates, header: BatchHeader) -> bool:
    """Returns whether the state of a batch's producer is at least as new as that batch."""
    entry = producers.get(header.producer_id)
    if entry is None:
        return False
    last_offset = entry.batches[-1].last_offset if entry.batches else NO_OFFSET
    return (entry.producer_epoch, last_offset) >= (header.producer_epoch, header.last_offset)
