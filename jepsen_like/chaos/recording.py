"""Records the history of a run. Many threads write the start and the completion of their operations, using one clock.

Invariants
- The lines are in order of time, because one lock covers reading the clock and writing the line.
- The file is a complete history only after `close`. Until then it lacks its last line, and a reader reports it as truncated.
- Another thread reads `progress` for the live display, so its numbers may be slightly out of date.
"""

from __future__ import annotations

import threading
import time
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

import attrs

from jepsen_like.history import HistoryWriter, Op, OpType


@attrs.define(eq=False)
class Progress:
    """Counters for the progress line. They count individual records, not operations."""

    acknowledged: int = 0
    failed: int = 0
    unknown: int = 0
    read: int = 0
    transactions: int = 0
    """The committed transactions that wrote something."""
    last_acknowledged_s: float = 0.0
    longest_gap_s: float = 0.0

    def gap_s(self, now_s: float) -> float:
        """Returns the longest time without an acknowledgement so far, including the current gap."""
        return max(self.longest_gap_s, now_s - self.last_acknowledged_s)


class Recording:
    """Writes a history to `path`. Its clock starts at construction."""

    def __init__(self, path: Path, options: Mapping[str, Any]) -> None:
        self.progress = Progress()
        self._file = path.open("w", encoding="utf-8")
        self._writer = HistoryWriter(self._file, options)
        self._lock = threading.Lock()
        self._count = 0
        self._closed = False
        self._start_ns = time.monotonic_ns()
        self.start_epoch_s = time.time()
        self._group_of: dict[int, str] = {}
        self._values_read: dict[tuple[str, str], set[int]] = {}
        """The values read so far, by group and key."""

    def elapsed_s(self) -> float:
        """Returns the seconds since the start of the recording."""
        return (time.monotonic_ns() - self._start_ns) / 1e9

    def invoke(self, process: int, f: str, value: Any) -> None:
        """Records the start of an operation."""
        self._add(OpType.INVOKE, process, f, value, None)

    def complete(self, kind: OpType, process: int, f: str, value: Any, error: str | None = None) -> None:
        """Records the completion of this process's operation."""
        now_s = self._add(kind, process, f, value, error)
        if f == "send":
            self._count_sends(kind, len(value), now_s)
        elif f == "txn":
            sends = sum(micro[0] == "send" for micro in value)
            self._count_sends(kind, sends, now_s)
            self.progress.transactions += kind is OpType.OK and sends > 0
        elif f == "poll" and kind is OpType.OK:
            self._count_reads(process, value[0][1])
        elif f == "take" and kind is OpType.OK:
            self._count_reads(process, value)

    def join(self, process: int, group: str, keys: Sequence[str]) -> None:
        """Records that a process reads for a group, which must read every committed value of these keys."""
        with self._lock:
            self._group_of[process] = group
        value = {"group": group, "keys": list(keys)}
        self.invoke(process, "join", value)
        self.complete(OpType.OK, process, "join", value)

    def values_read(self, group: str, key: str) -> frozenset[int]:
        """Returns the values of a key that the members of a group have read so far."""
        with self._lock:
            return frozenset(self._values_read.get((group, key), ()))

    def groups(self) -> list[str]:
        """Returns the groups that processes have joined."""
        with self._lock:
            return sorted(set(self._group_of.values()))

    def nemesis(self, fault: str, value: Mapping[str, Any]) -> None:
        """Records the start or the end of a fault."""
        self._add(OpType.INFO, "nemesis", fault, value, None)

    def close(self) -> None:
        """Writes the last line. Operations that slow threads report afterwards are not recorded."""
        with self._lock:
            if not self._closed:
                self._closed = True
                self._writer.close()
                self._file.close()

    def _add(self, kind: OpType, process: int | str, f: str, value: Any, error: str | None) -> float:
        with self._lock:
            now_ns = time.monotonic_ns() - self._start_ns
            if not self._closed:
                self._writer.write(Op(index=self._count, time_ns=now_ns, type=kind, process=process, f=f, value=value, error=error))
                self._count += 1
            return now_ns / 1e9

    def _count_reads(self, process: int, records: Mapping[str, list[list[int]]]) -> None:
        with self._lock:
            self.progress.read += sum(map(len, records.values()))
            if process in self._group_of:
                for key, pairs in records.items():
                    self._values_read.setdefault((self._group_of[process], key), set()).update(value for _, value in pairs)

    def _count_sends(self, kind: OpType, count: int, now_s: float) -> None:
        progress = self.progress
        if kind is OpType.OK:
            with self._lock:
                progress.acknowledged += count
                progress.longest_gap_s = max(progress.longest_gap_s, now_s - progress.last_acknowledged_s)
                progress.last_acknowledged_s = now_s
        elif kind is OpType.FAIL:
            progress.failed += count
        else:
            progress.unknown += count
