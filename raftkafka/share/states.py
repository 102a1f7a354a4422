"""The replicated state of one partition of `__share_group_state`: the durable states of share-partitions.

Invariants
- `replay`, and `load` with `finish_loading`, are the only things that change it, and they never refuse: the live state of a leader and the
  state that a new leader rebuilds from the log are the same function of the log (rule T11).
- It depends on the last record of each key only, so compaction changes nothing.
"""

from __future__ import annotations

from collections.abc import Sequence

from raftkafka.base.errors import DecodeError
from raftkafka.base.slices import Work
from raftkafka.coordinator.records import KeyValue, LogRecord
from raftkafka.coordinator.share_states import ShareKey
from raftkafka.share.state_records import ShareState, decode_state, read_key

READ_US = 20
"""About how long it takes to read a record."""


class ShareStates:
    """States by share-partition."""

    def __init__(self) -> None:
        self.states: dict[ShareKey, ShareState] = {}
        self.unreadable_count = 0
        self._unread: dict[bytes, bytes] = {}
        """The last record of each key that was loaded."""

    def replay(self, record: LogRecord) -> None:
        """Applies one record; one that cannot be read changes nothing and is counted."""
        self._apply(record.key, record.value)

    def load(self, records: Sequence[KeyValue]) -> None:
        """Takes records that are all committed before anybody asks for them; only the last one of each key is worth reading."""
        for key, value in records:
            self._unread.pop(key, None)
            if value is not None:
                self._unread[key] = value

    def finish_loading(self) -> Work:
        """Reads what was loaded. A record stays in `_unread` until it is applied, so a cancelled call can be repeated."""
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
