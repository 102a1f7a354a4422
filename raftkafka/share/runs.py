"""A run-length encoded map from consecutive offsets to values.

Invariants
- Every offset in [`start_offset`, `end_offset`) has a value.
- Adjacent offsets with equal values form one run, so the cost depends on the number of runs and not on the number of records.
"""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections.abc import Iterator
from typing import Generic, NamedTuple, TypeVar

V = TypeVar("V")


class Run(NamedTuple, Generic[V]):
    """The offsets in [`first_offset`, `end_offset`), which all have the same value."""

    first_offset: int
    end_offset: int
    value: V


class Runs(Generic[V]):
    """A contiguous sequence of runs. It is initially empty and positioned at `start_offset`."""

    __slots__ = ("_firsts", "_values", "end_offset")

    def __init__(self, start_offset: int) -> None:
        self._firsts: list[int] = []
        self._values: list[V] = []
        self.end_offset = start_offset

    @property
    def start_offset(self) -> int:
        return self._firsts[0] if self._firsts else self.end_offset

    def __len__(self) -> int:
        """Returns the number of runs."""
        return len(self._firsts)

    def __iter__(self) -> Iterator[Run[V]]:
        return self._from(0)

    def _from(self, index: int) -> Iterator[Run[V]]:
        for position in range(index, len(self._firsts)):
            end_offset = self._firsts[position + 1] if position + 1 < len(self._firsts) else self.end_offset
            yield Run(self._firsts[position], end_offset, self._values[position])

    def between(self, first_offset: int, end_offset: int) -> list[Run[V]]:
        """Returns the runs that overlap this range, clipped to it."""
        found = []
        for run in self._from(max(0, bisect_right(self._firsts, first_offset) - 1)):
            if run.first_offset >= end_offset:
                break
            if run.end_offset > first_offset:
                found.append(Run(max(run.first_offset, first_offset), min(run.end_offset, end_offset), run.value))
        return found

    def put(self, first_offset: int, end_offset: int, value: V) -> None:
        """Sets the value of these offsets. The range may extend past the end, but must not leave a gap."""
        assert self.start_offset <= first_offset <= self.end_offset, f"offset {first_offset} is before the start or would leave a gap"
        if first_offset >= end_offset:
            return
        low = self._begin_at(first_offset)
        high = self._begin_at(end_offset) if end_offset < self.end_offset else len(self._firsts)
        self._firsts[low:high] = [first_offset]
        self._values[low:high] = [value]
        self.end_offset = max(self.end_offset, end_offset)
        self._join(low + 1)
        self._join(low)

    def drop_before(self, offset: int) -> None:
        """Drops all offsets below this one, which may be past the end."""
        if offset >= self.end_offset:
            self._firsts.clear()
            self._values.clear()
            self.end_offset = offset
        elif offset > self.start_offset:
            index = self._begin_at(offset)
            del self._firsts[:index], self._values[:index]

    def drop_from(self, offset: int) -> None:
        """Drops this offset and all later ones."""
        if offset <= self.start_offset:
            self._firsts.clear()
            self._values.clear()
            self.end_offset = offset
        elif offset < self.end_offset:
            index = self._begin_at(offset)
            del self._firsts[index:], self._values[index:]
            self.end_offset = offset

    def _begin_at(self, offset: int) -> int:
        """Splits a run if necessary so that a run starts at the offset, and returns the index of that run."""
        index = bisect_left(self._firsts, offset)
        if offset < self.end_offset and (index == len(self._firsts) or self._firsts[index] != offset):
            self._firsts.insert(index, offset)
            self._values.insert(index, self._values[index - 1])
        return index

    def _join(self, index: int) -> None:
        """Merges this run into the previous one if their values are equal."""
        if 0 < index < len(self._firsts) and self._values[index - 1] == self._values[index]:
            del self._firsts[index], self._values[index]
