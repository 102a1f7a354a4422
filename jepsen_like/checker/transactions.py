"""Checks that transactions are atomic: either all writes of a transaction are visible, or none.

lost-transaction: an acknowledged transaction is missing, although consumers read past the positions of its values.
torn-transaction: part of a transaction was read, so it committed, but another part is missing.

`lost_writes` finds the missing values. This module merges those of one transaction into one anomaly.

Source: docs/chaos/checker.md.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from jepsen_like.checker.operations import Completion, HistoryIndex
from jepsen_like.checker.values import Anomaly

SHOWN = 5


def by_transaction(indexed: HistoryIndex, lost: Iterable[Anomaly]) -> Iterator[Anomaly]:
    """Merges the lost writes of each transaction into one anomaly. The first operation of a lost write is its writer's invocation."""
    writers = {each.invoke_index: each for each in indexed.completions if each.sends and indexed.is_atomic(each)}
    of_writer: dict[int, list[Anomaly]] = {}
    for each in lost:
        if each.operations[0] in writers:
            of_writer.setdefault(each.operations[0], []).append(each)
        else:
            yield each
    for begun, found in of_writer.items():
        yield _anomaly(indexed, writers[begun], found)


def _anomaly(indexed: HistoryIndex, writer: Completion, lost: list[Anomaly]) -> Anomaly:
    read = [(key, value) for key, _, value in writer.sends if value in indexed.ok_read.get(key, ())]
    missing = [(key, value) for key, _, value in writer.sends if (key, value) not in read]
    operations = tuple(dict.fromkeys(index for each in lost for index in each.operations))
    if read:
        text = f"a transaction is partly missing: {_values(read)} was read, but not {_values(missing)}, although consumers read past it"
        return Anomaly(kind="torn-transaction", key=lost[0].key, text=text, operations=operations)
    text = f"a transaction was committed but never read ({_values(missing)}), although consumers read past it"
    return Anomaly(kind="lost-transaction", key=lost[0].key, text=text, operations=operations)


def _values(sends: list[tuple[str, int]]) -> str:
    shown = ", ".join(f"{value} of {key}" for key, value in sends[:SHOWN])
    return shown + (f" and {len(sends) - SHOWN} more" if len(sends) > SHOWN else "")
