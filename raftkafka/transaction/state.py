"""The replicated state of one partition of `__transaction_state`: transactions by transactional id.

Invariants
- Only `replay`, `load` and `finish_loading` change the state, and they never reject a record. The live state of a leader therefore equals
  the state that a new leader rebuilds from the log (rule T11).
- The state depends only on the last record of each key, so compaction does not change it.
- A transition is *pending* until its record is committed, and clients see the state before it. The record that completes a transaction is
  never pending: it follows from the committed decision, so any later coordinator would write it too.
- `ongoing` holds the ids that have an open transaction, in the order in which those transactions began.
"""

from __future__ import annotations

from collections.abc import Sequence
from itertools import takewhile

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
        self._pending: dict[str, tuple[int, Transaction | None]] = {}
        """For each id with a pending transition, the offset of its record and the state before it. The order is that of the offsets."""

    def replay(self, record: LogRecord) -> None:
        """Applies one record. A record that cannot be decoded is counted and skipped."""
        try:
            transactional_id = read_key(record.key)
            before = None if transactional_id is None else self.find_committed(transactional_id)
            after = self._apply(transactional_id, record.value)
        except DecodeError:
            self.unreadable_count += 1
            return
        if transactional_id is not None and (after is None or not after.status.is_complete):
            self._pending.pop(transactional_id, None)
            self._pending[transactional_id] = record.offset, before

    def load(self, records: Sequence[KeyValue]) -> None:
        """Collects records during loading. Only the last record of each id is kept, and `finish_loading` decodes it."""
        for key, value in records:
            self._unread.pop(key, None)
            if value is not None:
                self._unread[key] = value

    def finish_loading(self) -> CooperativeTask:
        """Decodes the loaded records. A record stays in `_unread` until it is applied, so a cancelled call can be repeated."""
        for key in list(self._unread):
            value = self._unread.pop(key)
            try:
                self._apply(read_key(key), value)
            except DecodeError:
                self.unreadable_count += 1
            yield READ_US

    def _apply(self, transactional_id: str | None, value: bytes | None) -> Transaction | None:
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
        return transaction

    def committed(self, high_watermark: int) -> list[str]:
        """Marks all records below the high watermark as committed, and returns the ids whose pending transition has ended."""
        ended = list(takewhile(lambda each: self._pending[each][0] < high_watermark, self._pending))
        for transactional_id in ended:
            del self._pending[transactional_id]
        return ended

    def is_pending(self, transactional_id: str) -> bool:
        """Returns whether this id has a pending transition."""
        return transactional_id in self._pending

    def find_committed(self, transactional_id: str) -> Transaction | None:
        """Returns the state of an id without its pending transition."""
        pending = self._pending.get(transactional_id)
        return self.transactions.get(transactional_id) if pending is None else pending[1]

    def free_memory(self) -> CooperativeTask:
        """Frees the state's memory over several steps."""
        self._pending.clear()
        self.ongoing.clear()
        while self.transactions:
            for _ in range(min(len(self.transactions), 100 * FORGOTTEN_PER_US)):
                self.transactions.popitem()
            yield 100
