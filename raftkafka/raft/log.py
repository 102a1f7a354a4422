"""The in-memory log: the entries after the last snapshot. They are sorted by epoch, so a binary search finds where an epoch ends.

Invariants
- Offsets are contiguous from `start_offset` to `end_offset`, and epochs never decrease.
- `start_epoch` is the epoch of the last entry in the snapshot, or 0 if there is no snapshot.
- The log is appended to, truncated and trimmed only at batch boundaries.

Sources: Raft paper 5.3 (log matching). KIP-101 and KIP-279 describe how the end offsets of epochs locate the point where two logs diverge,
in one round trip per epoch.
"""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Iterator, Mapping, Sequence

from raftkafka.raft.messages import Entry


class RaftLog:
    """The entries that follow the snapshot."""

    __slots__ = ("_entries", "end_offset", "start_epoch", "start_offset")

    def __init__(self, *, start_offset: int = 0, start_epoch: int = 0, entries: Sequence[Entry] = ()) -> None:
        self._entries: list[Entry] = []
        self.start_offset = self.end_offset = start_offset
        self.start_epoch = start_epoch
        self.append(entries)

    @property
    def last_epoch(self) -> int:
        return self._entries[-1].epoch if self._entries else self.start_epoch

    @property
    def epoch_starts(self) -> tuple[tuple[int, int], ...]:
        """The (epoch, offset of its first entry) of each epoch in the log."""
        starts = []
        offset = self.start_offset
        while offset < self.end_offset:
            epoch = self.epoch_at(offset)
            starts.append((epoch, offset))
            _, offset = self.end_offset_for(epoch)
        return tuple(starts)

    def epoch_at(self, offset: int) -> int:
        """Returns the epoch of the entry at `offset`. For `start_offset - 1` that is the snapshot's epoch, or 0 without a snapshot."""
        assert self.start_offset - 1 <= offset < self.end_offset, f"offset {offset} is not in the log"
        return self.start_epoch if offset < self.start_offset else self._entries[offset - self.start_offset].epoch

    def entries(self, start_offset: int, end_offset: int) -> tuple[Entry, ...]:
        """Returns the entries in `[start_offset, end_offset)`."""
        assert self.start_offset <= start_offset <= end_offset <= self.end_offset
        return tuple(self._entries[start_offset - self.start_offset : end_offset - self.start_offset])

    def whole_batches(self, start_offset: int, max_bytes: int) -> tuple[Entry, ...]:
        """Returns complete batches from `start_offset`, up to about `max_bytes`. The first batch is included even if it is larger."""
        assert self.start_offset <= start_offset <= self.end_offset
        taken_end = position = start_offset - self.start_offset
        size_bytes = 0
        while position < len(self._entries):
            entry = self._entries[position]
            size_bytes += len(entry.data) + 16
            position += 1
            if entry.ends_batch:
                if taken_end > start_offset - self.start_offset and size_bytes > max_bytes:
                    break
                taken_end = position
        return tuple(self._entries[start_offset - self.start_offset : taken_end])

    def batch_start(self, offset: int) -> int:
        """Returns the first offset of the batch that contains `offset`."""
        position = offset - self.start_offset
        assert 0 <= position < len(self._entries), f"offset {offset} is not in the log"
        while position > 0 and not self._entries[position - 1].ends_batch:
            position -= 1
        return self.start_offset + position

    def append(self, entries: Sequence[Entry]) -> None:
        """Appends entries, which must continue the log's offsets and must not have an older epoch."""
        for entry in entries:
            assert entry.offset == self.end_offset, f"entry {entry.offset} does not follow {self.end_offset}"
            assert entry.epoch >= self.last_epoch, f"epoch {entry.epoch} follows {self.last_epoch}"
            self._entries.append(entry)
            self.end_offset += 1

    def truncate(self, end_offset: int) -> None:
        """Removes the entries at and after `end_offset`."""
        assert self.start_offset <= end_offset <= self.end_offset
        del self._entries[end_offset - self.start_offset :]
        self.end_offset = end_offset

    def trim(self, start_offset: int) -> None:
        """Removes the entries below `start_offset`, which a snapshot now covers."""
        assert self.start_offset <= start_offset <= self.end_offset
        self.start_epoch = self.epoch_at(start_offset - 1)
        del self._entries[: start_offset - self.start_offset]
        self.start_offset = start_offset

    def reset(self, start_offset: int, start_epoch: int) -> None:
        """Removes all entries. The log continues after a snapshot that ends at `start_offset`."""
        self.truncate(self.start_offset)
        self.start_offset = self.end_offset = start_offset
        self.start_epoch = start_epoch

    def end_offset_for(self, epoch: int) -> tuple[int, int]:
        """Returns the largest epoch in the log that is at most `epoch`, and that epoch's exclusive end offset. (KIP-279)

        All entries below `start_offset` are treated as having `start_epoch`. They are committed, so logs cannot diverge there.
        """
        end_offset = self.start_offset + bisect_right(self._entries, epoch, key=lambda entry: entry.epoch)
        return min(self.epoch_at(end_offset - 1), epoch), end_offset


class Terms(Mapping[int, int]):
    """A view of a log for `decisions.raft`: the term of each entry by its index, which is its offset plus one."""

    __slots__ = ("_log",)

    def __init__(self, log: RaftLog) -> None:
        self._log = log

    def __getitem__(self, index: int) -> int:
        if not self._log.start_offset <= index <= self._log.end_offset:
            raise KeyError(index)
        return self._log.epoch_at(index - 1)

    def __iter__(self) -> Iterator[int]:
        return iter(range(self._log.start_offset, self._log.end_offset + 1))

    def __len__(self) -> int:
        return self._log.end_offset - self._log.start_offset + 1
