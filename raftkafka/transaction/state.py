"""The replicated state of one partition of `__transaction_state`: transactions by transactional id.

Invariants
- Only `replay`, `load` and `finish_loading` change the state, and they never reject a record. The live state of a leader therefore equals
  the state that a new leader rebuilds from the log (rule T11).
- The state depends only on the last record of each key, so compaction does not change it.
- `ongoing` holds the ids that have an open transaction, in the order in which those transactions began.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Sequence

from raftkafka.base.errors import DecodeError
from raftkafka.base.scheduler import CooperativeTask
from raftkafka.coordinator.records import KeyValue, LogRecord
from raftkafka.transaction.records import decode_transaction, read_key
from raftkafka.transaction.values import Transaction, TransactionStatus

READ_US, FORGOTTEN_PER_US = 20, 10
"""The estimated microseconds to decode one record, and the number of transactions that are freed per microsecond."""


class TransactionStates:
    """Transactions by transactional id."""

    def __init__(self) -> None:
        self.transactions: dict[str, Transaction] = {}
        self.ongoing: dict[str, None] = {}
        self.unreadable_count = 0
        self._unread: dict[bytes, bytes] = {}
        """The latest undecoded record of each loaded id."""
        self._uncommitted: deque[tuple[int, str]] = deque()
        self._last_offsets: dict[str, int] = {}
        """The offset of the last record of each id that has uncommitted records."""

    def replay(self, record: LogRecord) -> None:
        """Applies one record. A record that cannot be decoded is counted and skipped."""
        try:
            transactional_id = self._apply(record.key, record.value)
        except DecodeError:
            self.unreadable_count += 1
            return
        if transactional_id is not None:
            self._last_offsets[transactional_id] = record.offset
            self._uncommitted.append((record.offset, transactional_id))

    def load(self, records: Sequence[KeyValue]) -> None:
        """Collects records during loading. Only the last record of each id is kept, and `finish_loading` decodes it."""
        for key, value in records:
            self._unread.pop(key, None)
            if value is not None:
                self._unread[key] = value

    def finish_loading(self) -> CooperativeTask:
        """Decodes the loaded records. A record stays in `_unread` until it is applied, so a cancelled call can be repeated."""
        for key in list(self._unread):
            try:
                self._apply(key, self._unread.pop(key))
            except DecodeError:
                self.unreadable_count += 1
            yield READ_US

    def _apply(self, key: bytes, value: bytes | None) -> str | None:
        transactional_id = read_key(key)
        if transactional_id is None:
            return None
        transaction = None if value is None else decode_transaction(value)
        if transaction is None:
            self.transactions.pop(transactional_id, None)
        else:
            self.transactions[transactional_id] = transaction
        if transaction is not None and transaction.status is TransactionStatus.ONGOING:
            self.ongoing[transactional_id] = None
        else:
            self.ongoing.pop(transactional_id, None)
        return transactional_id

    def committed(self, high_watermark: int) -> list[str]:
        """Marks all records below the high watermark as committed, and returns the ids whose last record has just become committed."""
        newly_committed: list[str] = []
        while self._uncommitted and self._uncommitted[0][0] < high_watermark:
            offset, transactional_id = self._uncommitted.popleft()
            if self._last_offsets.get(transactional_id) == offset:
                del self._last_offsets[transactional_id]
                newly_committed.append(transactional_id)
        return newly_committed

    def is_pending(self, transactional_id: str) -> bool:
        """Returns whether this id has an uncommitted record."""
        return transactional_id in self._last_offsets

    def free_memory(self) -> CooperativeTask:
        """Frees the state's memory over several steps."""
        self._uncommitted.clear()
        self._last_offsets.clear()
        self.ongoing.clear()
        while self.transactions:
            for _ in range(min(len(self.transactions), 100 * FORGOTTEN_PER_US)):
                self.transactions.popitem()
            yield 100
