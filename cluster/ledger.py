"""Compares the numbered records that a broker acknowledged with those that a consumer read, while both clients run.

One idempotent producer numbers the records of each partition from 0, so the log must hold them in that order. A chaos run needs more than
this, because it has many producers, transactions and unknown outcomes: see `jepsen_like.checker`.

Invariants
- A record counts as lost if it was acknowledged and the consumer read a later record of the same partition without seeing it.
- A record counts as duplicated if the log has it at two offsets. Reading the same offset twice does not count.
- `problems` is empty only if records were acknowledged, and both the consumer and the final read saw each of them.
"""

from __future__ import annotations

from collections import Counter, deque
from collections.abc import Iterator, Sequence
from itertools import zip_longest

import attrs

LOST = "acknowledged records were lost"
DUPLICATED = "records were duplicated"
REORDERED = "records were out of order"
MISPLACED = "records were not at their acknowledged offset"
READ_AGAIN = "offsets were read twice"


@attrs.define(kw_only=True, eq=False)
class Partition:
    """What the clients have seen of one partition."""

    acknowledged: int = 0
    read: int = 0
    last_number: int = -1
    last_offset: int = -1
    offsets: dict[int, int] = attrs.field(factory=dict)
    """The offset of each record that the consumer read, by number, in the order of the log."""
    unread: deque[tuple[int | None, int]] = attrs.field(factory=deque)
    """The offset and number of each acknowledged record that the consumer has not reached yet."""
    acknowledged_at: float = 0.0
    longest_gap_s: float = 0.0
    """The longest time between two acknowledgements."""


class Ledger:
    """Counts the anomalies by kind. A load without an end sets `remembered`, which limits the records that are kept per partition."""

    def __init__(self, partitions: int, *, remembered: int | None = None) -> None:
        self.partitions = [Partition() for _ in range(partitions)]
        self.anomalies: Counter[str] = Counter()
        self._examples: dict[str, str] = {}
        self._remembered = remembered

    @property
    def acknowledged(self) -> int:
        return sum(each.acknowledged for each in self.partitions)

    @property
    def read(self) -> int:
        return sum(each.read for each in self.partitions)

    def note_acknowledgement(self, partition: int, offset: int | None, number: int, now: float) -> None:
        """Notes an acknowledgement. It has no offset if the broker only responded that a retry was a duplicate."""
        state = self.partitions[partition]
        state.acknowledged += 1
        if state.acknowledged_at:
            state.longest_gap_s = max(state.longest_gap_s, now - state.acknowledged_at)
        state.acknowledged_at = now
        state.unread.append((offset, number))
        self._compare(partition)

    def note_read(self, partition: int, offset: int, number: int) -> None:
        """Notes that the consumer read a record at this offset."""
        state = self.partitions[partition]
        if offset <= state.last_offset:
            self._note(READ_AGAIN, partition, offset, number)
            return
        if number <= state.last_number:
            self._note(DUPLICATED if number in state.offsets else REORDERED, partition, offset, number)
        state.read += 1
        state.last_offset, state.last_number = offset, max(state.last_number, number)
        state.offsets.setdefault(number, offset)
        self._compare(partition)
        if self._remembered is not None and len(state.offsets) > 2 * self._remembered:
            state.offsets = dict(list(state.offsets.items())[-self._remembered :])

    def take_gaps_s(self, now: float) -> list[float]:
        """Returns each partition's longest time without an acknowledgement since the previous call."""
        gaps = [max(each.longest_gap_s, now - (each.acknowledged_at or now)) for each in self.partitions]
        for each in self.partitions:
            each.longest_gap_s = 0.0
        return gaps

    def problems(self, logs: Sequence[Sequence[tuple[int, int]]]) -> Iterator[str]:
        """Yields the violated guarantees. `logs` has the offset and number of every record that each partition holds at the end."""
        if not self.acknowledged:
            yield "no record was acknowledged"
        for kind, count in self.anomalies.items():
            yield f"{count} {kind}, such as {self._examples[kind]}"
        for partition, (state, log) in enumerate(zip(self.partitions, logs, strict=True)):
            if state.unread:
                yield f"partition {partition}: {len(state.unread)} acknowledged records were not read, from record {state.unread[0][1]}"
            if any(offset != position for position, (offset, _) in enumerate(log)):
                yield f"partition {partition}: the log has gaps in its offsets"
            consumed = ((offset, number) for number, offset in state.offsets.items())
            for seen, stored in zip_longest(consumed, log):
                if seen != stored:
                    yield f"partition {partition}: the consumer read (offset, record) {seen} where the log now has {stored}"
                    break

    def _compare(self, partition: int) -> None:
        """Records are produced in order, so the consumer must have seen every acknowledged record up to the last one that it read."""
        state = self.partitions[partition]
        while state.unread and state.unread[0][1] <= state.last_number:
            offset, number = state.unread.popleft()
            if number not in state.offsets:
                self._note(LOST, partition, offset, number)
            elif offset not in (None, state.offsets[number]):
                self._note(MISPLACED, partition, offset, number)

    def _note(self, kind: str, partition: int, offset: int | None, number: int) -> None:
        self.anomalies[kind] += 1
        self._examples.setdefault(kind, f"record {number} at offset {offset} of partition {partition}")
