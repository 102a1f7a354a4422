"""The `log-bounds` file of a log directory. It records how far each log extends, so that the next process can prove that a log is complete.

A log cannot show by itself that it was shortened at a batch boundary, or that a segment is missing. The offset checkpoints are seconds old.
This file is mapped into memory instead. An append updates it with one store and no system call, before the records are acknowledged, and
the operating system keeps the update if the process is killed.

Invariants
- The bounds never claim more than the log's files hold. They are raised after a write, and lowered before records are removed.
- The bounds are current only during the boot and the mount that the file names, or together with a clean shutdown marker.

Format: rows of twelve 64-bit words in the host's byte order. The first row holds `FORMAT`, a hash of the `page_cache_id`, whether the file
lists all logs, a checksum of the other rows, the number of the node's log directories, and the number of logs. Each other row holds a topic
id (two words), a partition, a `LogState`, the `LogBounds` and the complement of `min_start_offset`. The rows of format 4 lack that
complement, and those of releases 0.5.0 and 0.6.0 have only the first four and five of the bounds. A file in another format, or with a wrong
checksum, counts as missing.

Only a graceful shutdown writes the checksum, because each append would have to update it. Otherwise it is 0, and damage to the file can
make an intact log look incomplete. The number of logs shows if such damage has removed a row. Earlier releases write 0 for both numbers.
"""

from __future__ import annotations

import enum
import struct
import sys
from collections.abc import Mapping
from contextlib import closing
from typing import NamedTuple

import attrs
import xxhash

from raftkafka.base.disk import Disk, MappedWords, current_page_cache_ids, page_cache_id, write_new_file
from raftkafka.base.ids import PartitionKey, TopicId

BOUNDS_FILE = "log-bounds"
_UNFINISHED_SUFFIX = ".new"
UNFINISHED_BOUNDS_FILE = BOUNDS_FILE + _UNFINISHED_SUFFIX
"""The file while it is being written. If it exists alone, the previous process could not record its bounds."""
OUTDATED_BOUNDS_FILE = BOUNDS_FILE + ".outdated"
"""The file after a process has failed to replace or extend it. It says where the logs ended at that moment."""
FORMAT = int.from_bytes(b"bounds\x00\x05")
MIN_ROWS = 16
UNKNOWN_OFFSET = 1 << 63
CHECKSUM_START, CHECKSUM_END = 24, 32
"""The byte range of the checksum in the file."""

_ROW = struct.Struct("=12Q")
_HEADER = struct.Struct("=6Q48x")
_ROW_OF_FORMAT = {
    FORMAT: _ROW,
    int.from_bytes(b"bounds\x00\x04"): struct.Struct("=11Q"),
    int.from_bytes(b"bounds\x00\x02"): struct.Struct("=9Q8x"),
    int.from_bytes(b"bounds\x00\x01"): struct.Struct("=8Q"),
}
_TOPIC_ID = struct.Struct("=2Q")
_WORDS_PER_ROW = 12
_LISTS_ALL_LOGS_WORD = 2
_LOG_COUNT_WORD = 5
_STATE_WORD = 3
_START_OFFSET_WORD = 4
_END_OFFSET_WORD = 5
_SEALED_END_OFFSET_WORD = 6
_SEALED_BYTES_WORD = 7
_INDEX_CHECKSUM_WORD = 8
_FIRST_FILE_OFFSET_WORD = 9
_LAST_EPOCH_WORD = 10
_START_COMPLEMENT_WORD = 11


class LogState(enum.IntEnum):
    """What the next process must assume about a log, whatever its bounds are."""

    UNUSED = 0
    """The row is free."""
    COMPLETE = 1
    INCOMPLETE = 2
    """The log may lack records, and the controller may not know that yet."""
    NEEDS_SCAN = 3
    """The log had damage, or other files than this broker wrote. The next process scans all of it, and believes only what it finds."""
    INCOMPLETE_AND_NEEDS_SCAN = 4


class LogBounds(NamedTuple):
    """The offsets that a log holds. `sealed_bytes` is the size of its segments from `start_offset` up to `sealed_end_offset`."""

    min_start_offset: int = 0
    """The log's `deleted_end_offset`. It is the log start offset if the oldest file is unknown, or if an earlier release wrote the row."""
    end_offset: int = 0
    sealed_end_offset: int = 0
    sealed_bytes: int = 0
    index_checksum: int = 0
    """The checksum of the transaction indexes from `start_offset` on, or 0 if it is unknown."""
    first_file_offset: int = UNKNOWN_OFFSET
    """The base offset of the oldest segment file, which may be below `start_offset`. Only an operator can have added an older file."""
    last_epoch: int = 0
    """The leader epoch of the last record, or 0 if it is unknown. A diverged log can reach `end_offset`, but not this epoch."""

    @property
    def start_offset(self) -> int:
        """The log start offset. It is that of the oldest file if an operator has removed the files before that one."""
        return self.min_start_offset if self.first_file_offset == UNKNOWN_OFFSET else max(self.min_start_offset, self.first_file_offset)

    def without_files(self) -> LogBounds:
        """Returns the bounds that also hold if the records are in other files."""
        return LogBounds(self.start_offset, self.end_offset, last_epoch=self.last_epoch)


class RecordedLog(NamedTuple):
    """The content of one row."""

    state: LogState
    bounds: LogBounds
    is_start_confirmed: bool = False
    """Whether a checksum or the complement shows that `min_start_offset` is not corrupt. A reader sets it, and a writer ignores it."""


@attrs.frozen(kw_only=True)
class RecordedLogs:
    """The content of a file."""

    logs: Mapping[PartitionKey, RecordedLog]
    is_from_this_boot: bool
    is_final: bool
    """Whether a graceful shutdown wrote the file, after it had made the logs durable."""
    lists_all_logs: bool
    """Whether a partition without a row has never had a log in this directory."""
    has_lost_rows: bool
    """Whether the file has fewer rows than its first row says."""
    directory_count: int
    """The number of log directories that the node had, or 0 if an earlier release wrote the file."""


class BoundsRow:
    """The row of one log. A row without a file records nothing."""

    __slots__ = ("end_offset_index", "last_epoch_index", "number", "words")

    def __init__(self, words: MappedWords | None = None, number: int = 0) -> None:
        self.words: MappedWords = [0] * _WORDS_PER_ROW if words is None else words
        self.number = number
        self.end_offset_index = number * _WORDS_PER_ROW + _END_OFFSET_WORD
        """The index in `words` at which an append stores the log end offset."""
        self.last_epoch_index = number * _WORDS_PER_ROW + _LAST_EPOCH_WORD

    def write(self, bounds: LogBounds) -> None:
        """Records the bounds. If the process is killed between two of the stores, the row claims less."""
        first = self.number * _WORDS_PER_ROW
        self.words[first + _SEALED_BYTES_WORD] = 0
        self.words[first + _INDEX_CHECKSUM_WORD] = 0
        self.words[first + _START_OFFSET_WORD] = bounds.min_start_offset
        self.words[first + _START_COMPLEMENT_WORD] = _complement(bounds.min_start_offset)
        self.words[first + _END_OFFSET_WORD] = bounds.end_offset
        self.words[first + _LAST_EPOCH_WORD] = bounds.last_epoch
        self.words[first + _SEALED_END_OFFSET_WORD] = bounds.sealed_end_offset
        self.words[first + _SEALED_BYTES_WORD] = bounds.sealed_bytes
        self.words[first + _FIRST_FILE_OFFSET_WORD] = bounds.first_file_offset
        self.words[first + _INDEX_CHECKSUM_WORD] = bounds.index_checksum

    def set_state(self, state: LogState) -> None:
        self.words[self.number * _WORDS_PER_ROW + _STATE_WORD] = int(state)


class BoundsFile:
    """The mapped file of one log directory."""

    def __init__(
        self, disk: Disk, path: str, logs: Mapping[PartitionKey, RecordedLog], *, lists_all_logs: bool, directory_count: int
    ) -> None:
        """Replaces the file with one that holds `logs`, and maps it. Raises `DiskError`."""
        self._disk = disk
        self._path = path
        self._row_count = max(MIN_ROWS, 2 * len(logs))
        data = encode_bounds(disk, path, logs, lists_all_logs=lists_all_logs, directory_count=directory_count, is_final=False)
        write_new_file(disk, path + _UNFINISHED_SUFFIX, data.ljust(self._row_count * _ROW.size, b"\0"))
        disk.rename(path + _UNFINISHED_SUFFIX, path)
        self._words = disk.map_words(path)
        self.rows = {key: BoundsRow(self._words, number) for number, key in enumerate(logs, 1)}
        self._free_numbers = list(range(self._row_count - 1, len(logs), -1))

    def put(self, key: PartitionKey, recorded: RecordedLog) -> BoundsRow:
        """Writes and returns the row of a partition. Raises `DiskError` if the file is full and cannot grow."""
        row = self.rows.get(key)
        if row is None:
            if not self._free_numbers:
                self._grow()
            row = self.rows[key] = BoundsRow(self._words, self._free_numbers.pop())
            for index, word in enumerate(_key_words(key), row.number * _WORDS_PER_ROW):
                self._words[index] = word
        row.write(recorded.bounds)
        row.set_state(recorded.state)
        self._words[_LOG_COUNT_WORD] = len(self.rows)
        return row

    def remove(self, key: PartitionKey) -> None:
        """Frees the row of a partition, if it has one."""
        row = self.rows.pop(key, None)
        if row is not None:
            self._words[_LOG_COUNT_WORD] = len(self.rows)
            row.set_state(LogState.UNUSED)
            self._free_numbers.append(row.number)

    def mark_all_logs_listed(self) -> None:
        """Records that every log of this directory has a row."""
        self._words[_LISTS_ALL_LOGS_WORD] = 1

    def _grow(self) -> None:
        """Doubles the file. The existing rows keep their older mapping, which shows the same pages."""
        with closing(self._disk.open(self._path)) as file:
            file.append([bytes(2 * self._row_count * _ROW.size - file.size_bytes)])
        self._words = self._disk.map_words(self._path)
        self._free_numbers = list(range(2 * self._row_count - 1, self._row_count - 1, -1))
        self._row_count *= 2


def encode_bounds(
    disk: Disk, path: str, logs: Mapping[PartitionKey, RecordedLog], *, lists_all_logs: bool, directory_count: int, is_final: bool
) -> bytes:
    """Returns the content of a file for the current boot. A final file has a checksum, so its rows must not change."""
    rows = b"".join(
        _ROW.pack(*_key_words(key), state, *bounds, _complement(bounds.min_start_offset)) for key, (state, bounds, _) in logs.items()
    )
    checksum = xxhash.xxh3_64_intdigest(rows) if is_final else 0
    directory = path.rpartition("/")[0]  # The file may not exist yet.
    return _HEADER.pack(FORMAT, _hash(page_cache_id(disk, directory)), lists_all_logs, checksum, directory_count, len(logs)) + rows


def read_bounds(disk: Disk, path: str) -> RecordedLogs | None:
    """Returns the content of a file, or None if it is missing, corrupt or in another format. Raises `DiskError`."""
    data = disk.read_file(path) if disk.exists(path) else b""
    row = _ROW_OF_FORMAT.get(int.from_bytes(data[:8], sys.byteorder))
    if row is None or len(data) < row.size:
        return None
    rows = list(row.iter_unpack(data[: len(data) - len(data) % row.size]))
    _, cache_hash, lists_all_logs, checksum, directory_count, log_count, *_ = rows[0]
    if checksum and checksum != xxhash.xxh3_64_intdigest(data[row.size :]):
        return None
    logs = {}
    for words in rows[1:]:
        id_high, id_low, partition, state = words[:_START_OFFSET_WORD]
        if LogState.UNUSED < state <= LogState.INCOMPLETE_AND_NEEDS_SCAN:
            key = PartitionKey(TopicId(_TOPIC_ID.pack(id_high, id_low)), partition)
            bounds = LogBounds(*words[_START_OFFSET_WORD:_START_COMPLEMENT_WORD])
            is_start_confirmed = checksum != 0 or _complement(bounds.min_start_offset) in words[_START_COMPLEMENT_WORD:]
            logs[key] = RecordedLog(LogState(state), bounds, is_start_confirmed)
    is_from_this_boot = cache_hash in map(_hash, current_page_cache_ids(disk, path))
    has_lost_rows = len(logs) < log_count
    return RecordedLogs(
        logs=logs,
        is_from_this_boot=is_from_this_boot,
        is_final=checksum != 0,
        lists_all_logs=lists_all_logs == 1 and not has_lost_rows,
        has_lost_rows=has_lost_rows,
        directory_count=directory_count,
    )


def stored_checksum(data: bytes) -> int:
    """Returns the checksum in the first row of a file. It identifies the file of one graceful shutdown, and is 0 in any other."""
    return int.from_bytes(data[CHECKSUM_START:CHECKSUM_END], sys.byteorder)


def _complement(offset: int) -> int:
    return ~offset % (1 << 64)


def _key_words(key: PartitionKey) -> tuple[int, ...]:
    return *_TOPIC_ID.unpack(key.topic_id), key.partition


def _hash(cache_id: str) -> int:
    return xxhash.xxh3_64_intdigest(cache_id.encode())
