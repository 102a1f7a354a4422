"""The committed history of a partition: every batch as it was when the high watermark first passed it.

Invariant: DeleteRecords, retention, compaction and log restarts change the logs of the replicas, but never the history. Only an unclean
election shortens it.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Iterator

from raftkafka.coordinator.records import LogRecord, decode_batch
from raftkafka.storage.record_batch import BatchHeader, ControlType, read_end_transaction_marker, read_header


class CommittedHistory:
    """The bytes of the committed batches of one partition, in offset order."""

    def __init__(self) -> None:
        self._bases: list[int] = []
        self._batches: list[bytes] = []

    def add(self, base_offset: int, batch: bytes) -> None:
        """Adds the next committed batch."""
        self._bases.append(base_offset)
        self._batches.append(batch)

    def forget_from(self, offset: int) -> None:
        """Removes the batches that start at or after this offset."""
        index = bisect_left(self._bases, offset)
        del self._bases[index:], self._batches[index:]

    def batch_at(self, base_offset: int) -> bytes | None:
        """Returns the batch with this base offset, if there is one."""
        index = bisect_left(self._bases, base_offset)
        return self._batches[index] if index < len(self._bases) and self._bases[index] == base_offset else None

    def has_batch_before(self, batch: bytes, end_offset: int) -> bool:
        """Returns whether an idempotent batch with the same producer, epoch and sequence was committed entirely below `end_offset`."""
        wanted = read_header(batch)
        for header in map(read_header, self._batches):
            is_same_producer = (header.producer_id, header.producer_epoch) == (wanted.producer_id, wanted.producer_epoch)
            if is_same_producer and header.base_sequence == wanted.base_sequence:
                return header.next_offset <= end_offset
        return False

    def markers_since(self, offset: int) -> Iterator[tuple[BatchHeader, bool]]:
        """Yields the header of each transaction marker from this offset on, and whether it is a COMMIT marker."""
        for index in range(bisect_left(self._bases, offset), len(self._batches)):
            header = read_header(self._batches[index])
            if header.is_control and (marker := read_end_transaction_marker(self._batches[index])) is not None:
                yield header, marker.control_type is ControlType.COMMIT

    def newest_records(self) -> Iterator[LogRecord]:
        """Yields the records of a coordinator's partition, newest first."""
        for batch in reversed(self._batches):
            entries = decode_batch(batch, 0, read_header(batch))
            yield from (entry for entry in reversed(entries) if isinstance(entry, LogRecord))

    def values_since(self, key: bytes, offset: int) -> Iterator[bytes]:
        """Yields the values that a key has had since the history ended at this offset, newest first, without tombstones."""
        for record in self.newest_records():
            if record.key == key:
                if record.value is not None:
                    yield record.value
                if record.offset < offset:
                    return
