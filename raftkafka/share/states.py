"""The replicated state of one partition of `__share_group_state`: the durable states of share-partitions.

Invariants
- Only `replay`, `load` and `finish_loading` change the state, and they never reject a record. The live state of a leader therefore equals
  the state that a new leader rebuilds from the log (rule T11).
- The state depends only on the last record of each key, so compaction does not change it.
"""

from __future__ import annotations

from collections.abc import Sequence

from raftkafka.base.errors import DecodeError
from raftkafka.base.scheduler import CooperativeTask
from raftkafka.coordinator.records import KeyValue, LogRecord
from raftkafka.coordinator.share_states import ShareKey
from raftkafka.share.state_records import ShareState, decode_state, read_key

READ_US = 20
"""The estimated CPU time, in microseconds, to decode one record."""


class ShareStates:
    """The durable state of each share-partition."""

    def __init__(self) -> None:
        self.states: dict[ShareKey, ShareState] = {}
        self.unreadable_count = 0
        self._unread: dict[bytes, bytes] = {}
        """The latest undecoded record of each loaded key."""

    def replay(self, record: LogRecord) -> None:
        """Applies one record. A record that cannot be decoded is counted and skipped."""
        self._apply(record.key, record.value)

    def load(self, records: Sequence[KeyValue]) -> None:
        """Collects records during loading. Only the last record of each key is kept, and `finish_loading` decodes it."""
        for key, value in records:
            self._unread.pop(key, None)
            if value is not None:
                self._unread[key] = value

    def finish_loading(self) -> CooperativeTask:
        """Decodes the loaded records. A record stays in `_unread` until it is applied, so a cancelled call can be repeated."""
        for key in list(self._unread):
            self._apply(key, self._unread.pop(key))
            yield READ_US

    def _apply(self, encoded: bytes, value: bytes | None) -> None:
        try:
            key = read_key(encoded)
            if key is None:
                return
            if value is None:
                self.states.pop(key, None)
            else:
                self.states[key] = decode_state(value)
        except DecodeError:
            self.unreadable_count += 1
