"""Work that is too long for one step, done in bits between all else that a node does: loading, replaying, recovering, opening, closing.

A work is a generator that does a small bit, yields about how many microseconds it took, and so on to its end:

    def load(log: PartitionLog) -> Iterator[int]:
        for batch in log.batches():
            replay(batch)
            yield len(batch) // REPLAYED_BYTES_PER_US
        finished()

    slices.add(load(log))

Invariants
- One run ends when `BUDGET_US` are used up, whoever used them: there is one `CooperativeScheduler` for the whole node. A bit should stay below
  `STEP_US`; then no run takes longer than 5 ms.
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
STEP_US = 1_000
INLINE_BUDGET_US = 2_000
"""So much may be done in the step that brings a work: who asks for little finds it done."""
LONG_STEP_NEXT = -1
"""What a work yields before a bit of some milliseconds that cannot be cut, such as a large answer: it gets most of a run for itself."""

CooperativeTask = Iterator[int]

Item = TypeVar("Item")
Result = TypeVar("Result")


def run_to_completion(task: Generator[int, None, Result]) -> Result:
    """Does all of a work at once, for whoever serves nobody meanwhile; returns what it returns."""
    while True:
        try:
            next(task)
        except StopIteration as end:
            result: Result = end.value
            return result


def for_each(items: Iterable[Item], do: Callable[[Item], None], *, us_each: int) -> CooperativeTask:
    """Does the same to many, as many in one bit of work as half a bit allows. It takes about `us_each` for one."""
    rest = iter(items)
    while chunk := list(islice(rest, max(1, STEP_US // 2 // us_each))):
        for item in chunk:
            do(item)
        yield us_each * len(chunk)


class CooperativeScheduler:
    """The works of one node that are under way."""

    def __init__(self) -> None:
        self.now_ms = 0
        """When the run under way began, for works that need the time."""
        self.spent_us = 0
        """What all runs have taken so far, by the estimates: who simulates a node lets so much time pass for it."""
        self.longest_step_us = 0
        """The longest bit so far; a test holds it below `STEP_US`."""
        self._tasks: dict[CooperativeTask, None] = {}
        self._long_step_task: CooperativeTask | None = None

    def __len__(self) -> int:
        return len(self._tasks)

    def __contains__(self, task: CooperativeTask) -> bool:
        """Whether it was added and has neither ended nor been cancelled."""
        return task in self._tasks

    def add(self, task: CooperativeTask) -> CooperativeTask:
        """Begins a work, with the next run; returns it, for `cancel`."""
        self._tasks[task] = None
        return task

    def begin(self, task: CooperativeTask) -> bool:
        """Does what `INLINE_BUDGET_US` allow before it returns, which is all of most works, and the rest with the next runs, if it says so."""
        spent_us = 0
        for step_us in task:
            if step_us == LONG_STEP_NEXT:
                self._long_step_task = self.add(task)
                return True
            spent_us += step_us
            if spent_us >= INLINE_BUDGET_US:
                self.add(task)
                return True
        return False

    def cancel(self, task: CooperativeTask) -> None:
        """Goes no further with a work; nothing when it has ended. A work that cancels itself still finishes its bit.

        Passing it to `add` again resumes it.
        """
        self._tasks.pop(task, None)

    def next_deadline_ms(self) -> int:
        """When `run` has something to do: now, or never."""
        return 0 if self._tasks else NEVER_MS

    def run(self, now_ms: int) -> None:
        """Goes on with the works until the budget of one step is used up, or nothing is left."""
        self.now_ms = now_ms
        left_us = BUDGET_US
        while left_us > 0 and self._tasks:
            long_step_task, self._long_step_task = self._long_step_task, None
            task = long_step_task if long_step_task is not None and long_step_task in self._tasks else next(iter(self._tasks))
            step_us = next(task, None)
            if task in self._tasks:
                del self._tasks[task]
                if step_us is not None:
                    self._tasks[task] = None  # at the end: the others have their turn first
            if step_us == LONG_STEP_NEXT:
                self._long_step_task = task
                return
            if step_us is not None:
                left_us -= step_us
                self.spent_us += step_us
                self.longest_step_us = max(self.longest_step_us, 0 if task is long_step_task else step_us)
