"""lost-write: a value that must have been committed is missing, although a consumer has read past it.

For each key, `bound` is the highest first position of any value that an ok operation read. Every value whose last position is at or before
`bound` must have been read. If such a value must have been committed and was never read, it is lost, unless it may have been deleted.

Source: docs/chaos/checker.md.
"""

from __future__ import annotations

from collections.abc import Iterator

from jepsen_like.checker.operations import HistoryIndex
from jepsen_like.checker.values import Anomaly
from jepsen_like.checker.version_orders import VersionOrder


def lost_writes(indexed: HistoryIndex, orders: dict[str, VersionOrder]) -> Iterator[Anomaly]:
    """Yields the lost writes of each key, in log order."""
    for key, order in orders.items():
        read = indexed.ok_read.get(key, {})
        committed = indexed.committed.get(key, {})
        places = order.by_value
        bound_value = max((value for value in read if value in places), key=places.__getitem__, default=None)
        if bound_value is None:
            continue
        bound = places[bound_value]
        reader = read[bound_value]
        deleted = indexed.deleted_before(key)
        for value in lost_values(order, bound=bound, read=read, committed=committed):
            if order.offsets[places[value]] < deleted:
                continue
            yield _anomaly(indexed, order, value, bound_value, reader.index)
        if not indexed.acks_all:
            for value, offset in committed.items():
                if offset is not None and value not in places and value not in read and deleted <= offset <= order.offsets[bound]:
                    yield _anomaly(indexed, order, value, bound_value, reader.index)


def lost_values(order: VersionOrder, *, bound: int, read: object, committed: object) -> Iterator[int]:
    """Yields the committed values at or before the position `bound` that were not read."""
    for index in range(bound + 1):
        for value in order.all_at(index):
            if value not in read and value in committed:  # type: ignore[operator]
                last = order.index_of_offset[order.repeated[value][-1]] if value in order.repeated else index
                if last == index:
                    yield value


def _anomaly(indexed: HistoryIndex, order: VersionOrder, value: int, bound_value: int, reader: int) -> Anomaly:
    writer = indexed.writer_of[order.key][value]
    offset = indexed.committed[order.key][value]
    where = f" at offset {offset}" if offset is not None else ""
    last = order.offsets[order.by_value[bound_value]]
    return Anomaly(
        kind="lost-write",
        key=order.key,
        text=f"value {value} of {order.key} was acknowledged{where} but never read, although consumers read up to offset {last}",
        operations=(*writer.operations, reader),
    )
