"""The interface through which share groups read the log of a partition that this broker leads."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterable, Sequence
from typing import Protocol

import attrs

from raftkafka.base.disk import Buffer
from raftkafka.base.ids import PartitionKey
from raftkafka.share.share_partition import LogBatch
from raftkafka.storage.index import AbortedTransaction
from raftkafka.storage.record_batch import batches


@attrs.frozen(kw_only=True)
class ReadableRange:
    """The offsets that members may currently read, with the leader epoch and the log end offset."""

    leader_epoch: int
    start_offset: int
    end_offset: int
    log_end_offset: int


class SharedLog(Protocol):
    """The partitions that this broker leads. Any method may raise `ApiError`, such as NOT_LEADER_OR_FOLLOWER."""

    def readable(self, key: PartitionKey, *, reads_committed: bool) -> ReadableRange: ...

    def read(self, key: PartitionKey, start_offset: int, *, end_offset: int, max_bytes: int) -> Buffer:
        """Returns complete batches from the one that contains `start_offset` up to `end_offset`. The first may exceed `max_bytes`."""

    def aborted(self, key: PartitionKey, start_offset: int, end_offset: int) -> Sequence[AbortedTransaction]:
        """Returns the aborted transactions that have records in this range, in the order of their markers."""

    def offset_at(self, key: PartitionKey, timestamp: int) -> int:
        """Returns the first offset at or after a timestamp, or the end offset if there is none. OFFSET_NOT_AVAILABLE is retriable."""

    def watch(self, key: PartitionKey) -> None:
        """Subscribes to changes of the partition's high watermark."""

    def unwatch(self, key: PartitionKey) -> None:
        """Cancels the subscription of `watch`."""

    def sent(self, key: PartitionKey, size_bytes: int) -> None:
        """Counts bytes that were sent to a member."""


class ReadBatches:
    """Complete batches that were read from a log, with their offset ranges and their visibility to a share group.

    `aborted` returns the aborted transactions in a range of offsets, as `SharedLog.aborted` does. It is None for `read_uncommitted`.
    """

    def __init__(self, data: Buffer, aborted: Callable[[int, int], Sequence[AbortedTransaction]] | None) -> None:
        self._data = data
        self._positions: list[int] = []
        self.batches: list[LogBatch] = []
        headers = list(batches(data))
        by_producer = _by_producer(aborted(headers[0][1].base_offset, headers[-1][1].next_offset)) if aborted and headers else {}
        for position, header in headers:
            pending = by_producer.get(header.producer_id)
            is_aborted = False
            if pending is not None and header.is_transactional:
                _drop_transactions_before(header.base_offset, pending)
                is_aborted = bool(pending) and pending[0].first_offset <= header.base_offset
            self._positions.append(position)
            self.batches.append(LogBatch(header.base_offset, header.next_offset, header.is_control or is_aborted))

    def __len__(self) -> int:
        return len(self._data)

    def between(self, first_offset: int, end_offset: int) -> Buffer:
        """Returns the bytes of the batches that overlap this offset range."""
        inside = [index for index, batch in enumerate(self.batches) if batch.end_offset > first_offset and batch.first_offset < end_offset]
        if not inside:
            return b""
        start, after = self._positions[inside[0]], inside[-1] + 1
        return memoryview(self._data)[start : self._positions[after] if after < len(self._positions) else len(self._data)]


def _by_producer(aborted: Iterable[AbortedTransaction]) -> dict[int, deque[AbortedTransaction]]:
    by_producer: dict[int, deque[AbortedTransaction]] = {}
    for each in aborted:
        by_producer.setdefault(each.producer_id, deque()).append(each)
    return by_producer


def _drop_transactions_before(offset: int, pending: deque[AbortedTransaction]) -> None:
    """Removes a producer's aborted transactions that end before an offset."""
    while pending and pending[0].last_offset < offset:
        pending.popleft()
