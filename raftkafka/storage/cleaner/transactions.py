"""Tracks transactions while the cleaner scans a log. Aborted records are removed, and a marker can go once its transaction has no data
left.

Invariants
- The caller passes each batch once, in log order.
- A marker is dispensable only if the scan saw no batch of its transaction before it.

Sources: KIP-98 (transactions), KIP-534 (when a marker may be removed).
"""

from __future__ import annotations

from collections.abc import Sequence

from raftkafka.storage.index import AbortedTransaction
from raftkafka.storage.record_batch import BatchHeader, ControlType, EndTransactionMarker


class CleanedTransactions:
    """The transaction state of one scan. `aborted` lists the aborted transactions in the range to clean, in any order."""

    def __init__(self, aborted: Sequence[AbortedTransaction]) -> None:
        self.kept: list[AbortedTransaction] = []
        """The aborted transactions that still had data when the scan reached their marker. The cleaned segment's transaction index needs
        them.
        """
        self._expected = sorted(aborted, key=lambda each: each.first_offset, reverse=True)
        self._aborted: dict[int, AbortedTransaction] = {}
        self._with_data: dict[int, None] = {}

    @property
    def awaits_marker(self) -> bool:
        """Whether the scan has seen data of a transaction but not yet its marker."""
        return bool(self._with_data)

    def add_data_batch(self, header: BatchHeader) -> bool:
        """Records a data batch, and returns whether it belongs to an aborted transaction."""
        if not header.is_transactional:
            return False
        self._advance(header.last_offset)
        self._with_data[header.producer_id] = None
        aborted = self._aborted.get(header.producer_id)
        return aborted is not None and header.base_offset <= aborted.last_offset

    def add_control_batch(self, header: BatchHeader, marker: EndTransactionMarker | None) -> bool:
        """Records a control batch, and returns whether its transaction has no data left.

        `marker` is None if the batch is empty or is not a transaction marker.
        """
        if marker is None:
            return header.record_count == 0
        self._advance(header.last_offset)
        has_data = self._with_data.pop(header.producer_id, 0) is None
        if marker.control_type is ControlType.ABORT:
            aborted = self._aborted.pop(header.producer_id, None)
            if aborted is not None and has_data:
                self.kept.append(aborted)
        return not has_data

    def _advance(self, offset: int) -> None:
        while self._expected and self._expected[-1].first_offset <= offset:
            aborted = self._expected.pop()
            self._aborted[aborted.producer_id] = aborted
