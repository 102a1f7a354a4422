"""Checks which values a read may return: no failed write (G1a), no uncommitted write of its own, and no value that was never sent.

Source: docs/chaos/checker.md. `invented-read` is our addition to Jepsen's checks, which assume that every value has a writer.
"""

from __future__ import annotations

from collections.abc import Iterator

from jepsen_like.checker.operations import HistoryIndex
from jepsen_like.checker.values import Anomaly
from jepsen_like.history import OpType


def aborted_reads(indexed: HistoryIndex) -> Iterator[Anomaly]:
    """Finds G1a anomalies: an ok operation read a value whose send definitely failed."""
    for key, seen in indexed.ok_read.items():
        writers = indexed.writer_of.get(key, {})
        for value, reader in seen.items():
            writer = writers.get(value)
            if writer is not None and writer.type is OpType.FAIL:
                text = f"value {value} of {key} was read, although its send definitely failed"
                yield Anomaly(kind="G1a", key=key, text=text, operations=(*writer.operations, reader.index))


def invented_reads(indexed: HistoryIndex) -> Iterator[Anomaly]:
    """Finds reads of a value that was never sent, or whose send had not begun yet."""
    for key, seen in indexed.ok_read.items():
        writers = indexed.writer_of.get(key, {})
        for value, reader in seen.items():
            writer = writers.get(value)
            if writer is None:
                text = f"value {value} of {key} was read but never sent"
                yield Anomaly(kind="invented-read", key=key, text=text, operations=(reader.index,))
            elif reader.index < writer.invoke_index:
                text = f"value {value} of {key} was read before its send began"
                yield Anomaly(kind="invented-read", key=key, text=text, operations=(reader.index, writer.invoke_index))


def precommitted_reads(indexed: HistoryIndex) -> Iterator[Anomaly]:
    """Finds operations that read their own writes, which are not committed until the operation completes."""
    for each in indexed.completions:
        for key, _, value in each.sends:
            if key in each.reads and any(record[1] == value for record in each.reads[key]):
                text = f"an operation read its own value {value} of {key} before it was committed"
                yield Anomaly(kind="precommitted-read", key=key, text=text, operations=each.operations)
