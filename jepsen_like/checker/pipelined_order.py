"""nonmonotonic-pipelined-send: a producer's acknowledged sends are not in the log in the order in which it began them.

`external_order` and `realtime` compare only sends that did not overlap. This check also covers those that were in flight together.
"""

from __future__ import annotations

from collections.abc import Iterator

from jepsen_like.checker.operations import Completion, HistoryIndex
from jepsen_like.checker.values import Anomaly


def pipelined_sends(indexed: HistoryIndex) -> Iterator[Anomaly]:
    """Compares each send that names its producer with that producer's previous send to the same key."""
    last: dict[tuple[int | None, str], tuple[int, int, Completion]] = {}
    for each in sorted((each for each in indexed.completions if each.producer is not None), key=lambda each: each.invoke_index):
        for key, offset, value in each.sends:
            if offset is None:
                continue
            before = last.get((each.producer, key))
            if before is not None and before[2] is not each and offset <= before[0]:
                text = (
                    f"producer {each.producer} sent {before[1]} to {key} and later {value}, "
                    f"but {value} got offset {offset} and {before[1]} got offset {before[0]}"
                )
                yield Anomaly(kind="nonmonotonic-pipelined-send", key=key, text=text, operations=(*before[2].operations, *each.operations))
            last[each.producer, key] = (offset, value, each)
