"""Records the history of a run. The nemesis and the readers of the client processes add operations from many threads.

Invariants
- Each operation has the time at which its own process saw it. Operations of different processes can arrive out of order, so `close` sorts
  them and writes the file. Until then the file has only its first line, and a reader reports it as truncated.
- Another thread reads `progress` for the live display, so its numbers may be slightly out of date.
"""

from __future__ import annotations

import threading
import time
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any, Protocol

import attrs

from jepsen_like.history import NEMESIS, HistoryWriter, Op, OpType, Process


class OperationLog(Protocol):
    """Where a client records its operations."""

    def invoke(self, process: int, f: str, value: Any) -> None:
        """Records the start of an operation."""

    def complete(self, kind: OpType, process: int, f: str, value: Any, error: str | None = None) -> None:
        """Records the completion of this process's operation."""


def record_join(log: OperationLog, process: int, group: str, keys: Sequence[str]) -> None:
    """Records that a process reads for a group, which must read every committed value of these keys."""
    value = {"group": group, "keys": list(keys)}
    log.invoke(process, "join", value)
    log.complete(OpType.OK, process, "join", value)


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
        self._operations: list[Op] = []
        self._start_ns = time.monotonic_ns()
        self.start_epoch_s = time.time()
        self._end_offsets: dict[str, int] = {}
        self._group_of: dict[Process, str] = {}
        self._values_read: dict[tuple[str, str], set[int]] = {}
        """The values read so far, by group and key."""

    def elapsed_s(self) -> float:
        """Returns the seconds since the start of the recording."""
        return (time.monotonic_ns() - self._start_ns) / 1e9

    def add(self, monotonic_ns: int, kind: OpType, process: Process, f: str, value: Any, error: str | None = None) -> None:
        """Records a line of the history, which happened at this time of the monotonic clock."""
        op = Op(index=0, time_ns=monotonic_ns - self._start_ns, type=kind, process=process, f=f, value=value, error=error)
        with self._lock:
            self._operations.append(op)
            if kind is not OpType.INVOKE and process != NEMESIS:
                self._count(op)

    def nemesis(self, fault: str, value: Mapping[str, Any]) -> None:
        """Records the start or the end of a fault."""
        self.add(time.monotonic_ns(), OpType.INFO, NEMESIS, fault, value)

    def end_offsets(self) -> dict[str, int]:
        """Returns for each key the highest known offset plus one of a record that a read_committed consumer must receive.

        The share group's reads do not count. It uses read_uncommitted, so its last record may belong to an aborted transaction.
        """
        with self._lock:
            return dict(self._end_offsets)

    def values_read(self, group: str, key: str) -> frozenset[int]:
        """Returns the values of a key that the members of a group have read so far."""
        with self._lock:
            return frozenset(self._values_read.get((group, key), ()))

    def groups(self) -> list[str]:
        """Returns the groups that processes have joined."""
        with self._lock:
            return sorted(set(self._group_of.values()))

    def close(self) -> None:
        """Writes the history. Operations that arrive afterwards are not recorded."""
        with self._lock:
            if self._file.closed:
                return
            with self._file:
                for index, op in enumerate(sorted(self._operations, key=lambda op: op.time_ns)):
                    self._writer.write(attrs.evolve(op, index=index))
                self._writer.close()
            self._operations.clear()

    def _count(self, op: Op) -> None:
        if op.f in ("send", "txn", "probe"):
            self._count_sends(op)
        elif op.f == "join":
            self._group_of[op.process] = op.value["group"]
        elif op.f == "poll" and op.type is OpType.OK:
            records = op.value[0][1]
            self._count_reads(op.process, records)
            for key, pairs in records.items():
                self._note_offset(key, pairs[-1][0])
        elif op.f == "take" and op.type is OpType.OK:
            self._count_reads(op.process, op.value)

    def _count_reads(self, process: Process, records: Mapping[str, list[list[int]]]) -> None:
        for key, pairs in records.items():
            self.progress.read += len(pairs)
            if process in self._group_of:
                self._values_read.setdefault((self._group_of[process], key), set()).update(value for _, value in pairs)

    def _count_sends(self, op: Op) -> None:
        progress, now_s = self.progress, op.time_ns / 1e9
        sends = [(micro[1], micro[2][0]) for micro in op.value if micro[0] == "send"]
        for key, offset in sends:
            if offset is not None and (op.type is OpType.OK or op.f != "txn"):
                self._note_offset(key, offset)
        if op.f == "probe" or not sends:
            return
        if op.type is OpType.OK:
            progress.acknowledged += len(sends)
            progress.transactions += op.f == "txn"
            progress.longest_gap_s = progress.gap_s(now_s)
            progress.last_acknowledged_s = max(progress.last_acknowledged_s, now_s)
        elif op.type is OpType.FAIL:
            progress.failed += len(sends)
        else:
            progress.unknown += len(sends)

    def _note_offset(self, key: str, offset: int) -> None:
        self._end_offsets[key] = max(self._end_offsets.get(key, 0), offset + 1)
