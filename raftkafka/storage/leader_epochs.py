"""The leader epoch cache: the start offset of each leader epoch in a log. Replicas compare epochs to find where their logs diverge.

Invariants
- Epochs and start offsets strictly increase from entry to entry. No entry starts after the log end offset.
- An epoch covers the offsets from its start to the start of the next entry. The last epoch extends to the log end offset.
- The checkpoint file omits an epoch that has no records yet. No other replica has records of that epoch either, and so an election costs an
  idle log no write.

Sources: KIP-101 (truncation by epoch), KIP-279 (the response for an epoch that the leader does not know), KIP-595.
"""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections.abc import Callable, Iterable, Sequence

from raftkafka.storage.checkpoints import encode_leader_epochs

UNDEFINED_EPOCH = -1
UNDEFINED_OFFSET = -1
MAX_EPOCH_LAG = 65_535
"""A leader epoch counts as corrupt if it is further than this beyond the last one that is known."""


class LeaderEpochCache:
    """The leader epochs of one log."""

    __slots__ = ("_epochs", "_in_file", "_log_end_offset", "_start_offsets", "latest_epoch")

    def __init__(self, log_end_offset: Callable[[], int]) -> None:
        self._log_end_offset = log_end_offset
        self._epochs: list[int] = []
        self._start_offsets: list[int] = []
        self._in_file: list[tuple[int, int]] = []
        self.latest_epoch = UNDEFINED_EPOCH
        """The last epoch, or `UNDEFINED_EPOCH`. It is stored because every append and every fetch reads it."""

    @property
    def entries(self) -> list[tuple[int, int]]:
        """The (epoch, start offset) pairs, oldest first."""
        return list(zip(self._epochs, self._start_offsets, strict=True))

    def epoch_at(self, offset: int) -> int:
        """Returns the epoch of the record at `offset`, or `UNDEFINED_EPOCH` if the offset is before the first known epoch."""
        index = bisect_right(self._start_offsets, offset)
        return self._epochs[index - 1] if index else UNDEFINED_EPOCH

    def entries_from(self, offset: int) -> list[tuple[int, int]]:
        """Returns the epoch at `offset` with that offset, and then the later epochs with their start offsets."""
        return [(self.epoch_at(offset), offset), *(entry for entry in self._epochs_with_records() if entry[1] > offset)]

    def agrees_with(self, epoch: int, offset: int) -> bool:
        """Returns whether the record at `offset` can have this epoch. No checksum covers the epoch of a batch."""
        return self.epoch_at(offset) in (epoch, UNDEFINED_EPOCH)

    def assign(self, epoch: int, start_offset: int) -> None:
        """Records that `epoch` starts at `start_offset`. Conflicting entries belong to truncated data and are removed."""
        if self._epochs and self._epochs[-1] == epoch and self._start_offsets[-1] <= start_offset:
            return
        keep = min(bisect_left(self._epochs, epoch), bisect_left(self._start_offsets, start_offset))
        del self._epochs[keep:]
        del self._start_offsets[keep:]
        self._epochs.append(epoch)
        self._start_offsets.append(start_offset)
        self.latest_epoch = epoch

    def end_offset_for(self, epoch: int) -> tuple[int, int]:
        """Returns the largest known epoch that is not above `epoch`, and its exclusive end offset.

        If `epoch` is above all known epochs, returns (-1, -1). If it is below all of them, returns `epoch` and the first known start
        offset.
        """
        if not self._epochs or epoch > self._epochs[-1] or epoch == UNDEFINED_EPOCH:
            return UNDEFINED_EPOCH, UNDEFINED_OFFSET
        if epoch == self._epochs[-1]:
            return epoch, self._log_end_offset()
        higher = bisect_right(self._epochs, epoch)
        if higher == 0:
            return epoch, self._start_offsets[0]
        return self._epochs[higher - 1], self._start_offsets[higher]

    def truncate_from_end(self, end_offset: int) -> None:
        """Removes the epochs that start at or after the new log end offset."""
        keep = bisect_left(self._start_offsets, end_offset)
        if keep < len(self._epochs):
            del self._epochs[keep:]
            del self._start_offsets[keep:]
            self.latest_epoch = self._epochs[-1] if keep else UNDEFINED_EPOCH

    def truncate_from_start(self, start_offset: int) -> None:
        """Removes the epochs that end at or before the new log start offset, and moves the start of the epoch that contains it."""
        index = bisect_right(self._start_offsets, start_offset)
        if index == 0 or (index == 1 and self._start_offsets[0] == start_offset):
            return
        del self._epochs[: index - 1]
        del self._start_offsets[: index - 1]
        self._start_offsets[0] = start_offset

    def clear(self) -> None:
        self._epochs.clear()
        self._start_offsets.clear()
        self.latest_epoch = UNDEFINED_EPOCH

    def load(self, entries: Sequence[tuple[int, int]]) -> None:
        """Loads the entries that were read from the checkpoint file."""
        self.clear()
        self._in_file = list(entries)
        self.extend(entries)

    def extend(self, entries: Iterable[tuple[int, int]]) -> None:
        """Assigns each entry in order."""
        for epoch, start_offset in entries:
            self.assign(epoch, start_offset)

    @property
    def file_is_stale(self) -> bool:
        """Whether the checkpoint file is out of date."""
        return self._epochs_with_records() != self._in_file

    def encode(self) -> bytes:
        """Returns the content of the checkpoint file. The caller must write it, because the cache now assumes that the file
        is up to date.
        """
        self._in_file = self._epochs_with_records()
        return encode_leader_epochs(self._in_file)

    def _epochs_with_records(self) -> list[tuple[int, int]]:
        """Returns the epochs that have records."""
        end_offset = self._log_end_offset()
        return [entry for entry in self.entries if entry[1] < end_offset]
