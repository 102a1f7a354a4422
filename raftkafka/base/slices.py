"""Work that is too long for one step, done in bits between all else that a node does: loading, replaying, recovering, opening, closing.

A work is a generator that does a small bit, yields about how many microseconds it took, and so on to its end:

    def load(log: PartitionLog) -> Iterator[int]:
        for batch in log.batches():
            replay(batch)
            yield len(batch) // REPLAYED_BYTES_PER_US
        finished()

    slices.add(load(log))

Invariants
- One run ends when `BUDGET_US` are used up, whoever used them: there is one `Slices` for the whole node. A bit should stay below
  `BIT_US`; then no run takes longer than 5 ms.
- The time is an estimate, made from bytes read, records replayed or files opened, and never from a clock: a run repeats exactly.
- Works take turns, bit by bit, in the order in which they were added, so that a long one holds up no short one. What must come one after
  the other is one work.
- A work says by itself what it has done, and handles its own errors: one that leaves it is a bug, and ends the process.
- A task may be paused or cancelled at any `yield`, and must lose nothing then: input that it has not processed stays with its owner, not in
  a local variable, and it reads the time again in each step. tests/coordinator/test_interrupted_tasks.py checks this at every step.
"""

from __future__ import annotations

from collections.abc import Callable, Generator, Iterable, Iterator
from itertools import islice
from typing import TypeVar

from raftkafka.base.never import NEVER_MS

BUDGET_US = 4_000
BIT_US = 1_000
AT_ONCE_US = 2_000
"""So much may be done in the step that brings a work: who asks for little finds it done."""
ALONE = -1
"""What a work yields before a bit of some milliseconds that cannot be cut, such as a large answer: it gets most of a run for itself."""

Work = Iterator[int]

Item = TypeVar("Item")
Result = TypeVar("Result")


def run_through(work: Generator[int, None, Result]) -> Result:
    """Does all of a work at once, for whoever serves nobody meanwhile; returns what it returns."""
    while True:
        try:
            next(work)
        except StopIteration as end:
            result: Result = end.value
            return result


def for_each(items: Iterable[Item], do: Callable[[Item], None], *, us_each: int) -> Work:
    """Does the same to many, as many in one bit of work as half a bit allows. It takes about `us_each` for one."""
    rest = iter(items)
    while some := list(islice(rest, max(1, BIT_US // 2 // us_each))):
        for item in some:
            do(item)
        yield us_each * len(some)


class Slices:
    """The works of one node that are under way."""

    def __init__(self) -> None:
        self.now_ms = 0
        """When the run under way began, for works that need the time."""
        self.spent_us = 0
        """What all runs have taken so far, by the estimates: who simulates a node lets so much time pass for it."""
        self.longest_bit_us = 0
        """The longest bit so far; a test holds it below `BIT_US`."""
        self._works: dict[Work, None] = {}
        self._alone: Work | None = None

    def __len__(self) -> int:
        return len(self._works)

    def __contains__(self, work: Work) -> bool:
        """Whether it was added and has neither ended nor been cancelled."""
        return work in self._works

    def add(self, work: Work) -> Work:
        """Begins a work, with the next run; returns it, for `cancel`."""
        self._works[work] = None
        return work

    def begin(self, work: Work) -> bool:
        """Does what `AT_ONCE_US` allow before it returns, which is all of most works, and the rest with the next runs, if it says so."""
        spent_us = 0
        for bit_us in work:
            if bit_us == ALONE:
                self._alone = self.add(work)
                return True
            spent_us += bit_us
            if spent_us >= AT_ONCE_US:
                self.add(work)
                return True
        return False

    def cancel(self, work: Work) -> None:
        """Goes no further with a work; nothing when it has ended. A work that cancels itself still finishes its bit.

        Passing it to `add` again resumes it.
        """
        self._works.pop(work, None)

    def next_deadline_ms(self) -> int:
        """When `run` has something to do: now, or never."""
        return 0 if self._works else NEVER_MS

    def run(self, now_ms: int) -> None:
        """Goes on with the works until the budget of one step is used up, or nothing is left."""
        self.now_ms = now_ms
        left_us = BUDGET_US
        while left_us > 0 and self._works:
            alone, self._alone = self._alone, None
            work = alone if alone is not None and alone in self._works else next(iter(self._works))
            bit_us = next(work, None)
            if work in self._works:
                del self._works[work]
                if bit_us is not None:
                    self._works[work] = None  # at the end: the others have their turn first
            if bit_us == ALONE:
                self._alone = work
                return
            if bit_us is not None:
                left_us -= bit_us
                self.spent_us += bit_us
                self.longest_bit_us = max(self.longest_bit_us, 0 if work is alone else bit_us)
