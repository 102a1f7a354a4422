"""The replicated state of one partition of `__transaction_state`: transactions by transactional id.

Invariants
- `replay`, and `load` with `finish_loading`, are the only things that change it, and they never refuse: the live state of a leader and the
  state that a new leader rebuilds from the log are the same function of the log (rule T11).
- It depends on the last record of each key only, so compaction changes nothing.
- `ongoing` are the ids with an open transaction, in the order in which those began.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Sequence

from raftkafka.base.errors import DecodeError
from raftkafka.base.slices import Work
from raftkafka.coordinator.records import KeyValue, LogRecord
from raftkafka.transaction.records import decode_transaction, read_key
from raftkafka.transaction.values import Transaction, TransactionStatus

READ_US, FORGOTTEN_PER_US = 20, 10
"""About how long it takes to read a record, and how many are forgotten in that time."""


class TransactionStates:
    """Transactions by transactional id."""

    def __init__(self) -> None:
        self.transactions: dict[str, Transaction] = {}
        self.ongoing: dict[str, None] = {}
        self.unreadable_count = 0
        self._unread: dict[bytes, bytes] = {}
        """The last record of each id that was loaded."""
        self._uncommitted: deque[tuple[int, str]] = deque()
        self._last_offsets: dict[str, int] = {}
        """Where the last record of each id lies that has uncommitted ones."""

    def replay(self, record: LogRecord) -> None:
        """Applies one record; one that cannot be read changes nothing and is counted."""
        try:
            transactional_id = self._apply(record.key, record.value)
        except DecodeError:
            self.unreadable_count += 1
            return
        if transactional_id is not None:
            self._last_offsets[transactional_id] = record.offset
            self._uncommitted.append((record.offset, transactional_id))

    def load(self, records: Sequence[KeyValue]) -> None:
        """Takes records that are all committed before anybody asks for them; only the last one of each id is worth reading."""
        for key, value in records:
            self._unread.pop(key, None)
            if value is not None:
                self._unread[key] = value

    def finish_loading(self) -> Work:
        """Reads what was loaded. A record stays in `_unread` until it is applied, so a cancelled call can be repeated."""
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
        """Everything below this log offset is committed; the ids whose last record has thereby become so."""
        settled: list[str] = []
        while self._uncommitted and self._uncommitted[0][0] < high_watermark:
            offset, transactional_id = self._uncommitted.popleft()
            if self._last_offsets.get(transactional_id) == offset:
                del self._last_offsets[transactional_id]
                settled.append(transactional_id)
        return settled

    def is_pending(self, transactional_id: str) -> bool:
        """Whether a record of this id is not committed yet."""
        return transactional_id in self._last_offsets

    def forget(self) -> Work:
        """Gives back the memory, a little at a time."""
        self._uncommitted.clear()
        self._last_offsets.clear()
        self.ongoing.clear()
        while self.transactions:
            for _ in range(min(len(self.transactions), 100 * FORGOTTEN_PER_US)):
                self.transactions.popitem()
            yield 100
