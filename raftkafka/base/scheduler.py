"""A cooperative scheduler for long tasks, such as loading, replaying, recovering, opening and closing logs.

A node has one thread, so a long task runs in short steps between the node's other work. A task is a generator that does one step and then
yields the estimated duration of that step in microseconds:

    def load(log: PartitionLog) -> Iterator[int]:
        for batch in log.batches():
            replay(batch)
            yield len(batch) // REPLAYED_BYTES_PER_US
        finished()

    scheduler.add(load(log))

Invariants
- A node has one scheduler, and each call of `run` ends when all tasks together have used `BUDGET_US`. If every step stays below `STEP_US`,
  no call takes longer than 5 ms.
- Durations are estimated from bytes read, records replayed or files opened. They never come from a clock, so execution is deterministic.
- Tasks take steps in round-robin order, so a long task does not block a short one. Operations that must run in sequence belong in one task.
- A task reports its own results and handles its own errors. An exception that escapes from a task is a bug, and stops the process.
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
"""How long `begin` may run a task synchronously. Most tasks are small and finish within this budget."""
LONG_STEP_NEXT = -1
"""A task yields this before an indivisible step of several milliseconds, such as building a large response. That step starts
a new `run`.
"""

CooperativeTask = Iterator[int]

Item = TypeVar("Item")
Result = TypeVar("Result")


def run_to_completion(task: Generator[int, None, Result]) -> Result:
    """Runs a task to its end without pausing, and returns its result. This is for callers that serve no requests in the meantime."""
    while True:
        try:
            next(task)
        except StopIteration as end:
            result: Result = end.value
            return result


def for_each(items: Iterable[Item], do: Callable[[Item], None], *, us_each: int) -> CooperativeTask:
    """Returns a task that calls `do` for each item. One item takes about `us_each`, and each step takes about half of `STEP_US`."""
    rest = iter(items)
    while chunk := list(islice(rest, max(1, STEP_US // 2 // us_each))):
        for item in chunk:
            do(item)
        yield us_each * len(chunk)


class CooperativeScheduler:
    """Runs the unfinished tasks of one node."""

    def __init__(self) -> None:
        self.now_ms = 0
        """The time at which the current `run` began. Tasks read the time from here."""
        self.spent_us = 0
        """The estimated duration of all runs so far. The simulator advances the node's virtual time by this amount."""
        self.longest_step_us = 0
        """The longest step so far. Tests check that it stays below `STEP_US`."""
        self._tasks: dict[CooperativeTask, None] = {}
        self._long_step_task: CooperativeTask | None = None

    def __len__(self) -> int:
        return len(self._tasks)

    def __contains__(self, task: CooperativeTask) -> bool:
        """Returns whether the task was added and has neither finished nor been cancelled."""
        return task in self._tasks

    def add(self, task: CooperativeTask) -> CooperativeTask:
        """Schedules a task to start in the next `run`, and returns it so that the caller can cancel it."""
        self._tasks[task] = None
        return task

    def begin(self, task: CooperativeTask) -> bool:
        """Runs a task immediately for up to `INLINE_BUDGET_US`. If it has not finished by then, schedules the rest and returns True."""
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
        """Removes a task, unless it has already finished. A task that cancels itself still completes its current step.

        Passing the task to `add` again resumes it.
        """
        self._tasks.pop(task, None)

    def next_deadline_ms(self) -> int:
        """Returns 0 (immediately) if a task is scheduled, and otherwise `NEVER_MS`."""
        return 0 if self._tasks else NEVER_MS

    def run(self, now_ms: int) -> None:
        """Runs steps until `BUDGET_US` is used up or no task is left."""
        self.now_ms = now_ms
        left_us = BUDGET_US
        while left_us > 0 and self._tasks:
            long_step_task, self._long_step_task = self._long_step_task, None
            task = long_step_task if long_step_task is not None and long_step_task in self._tasks else next(iter(self._tasks))
            step_us = next(task, None)
            if task in self._tasks:
                del self._tasks[task]
                if step_us is not None:
                    self._tasks[task] = None  # move it to the end of the queue, so that the other tasks run first
            if step_us == LONG_STEP_NEXT:
                self._long_step_task = task
                return
            if step_us is not None:
                left_us -= step_us
                self.spent_us += step_us
                self.longest_step_us = max(self.longest_step_us, 0 if task is long_step_task else step_us)
