"""The simulator's event loop: a heap of events in virtual time, and tasks that wait for them.

Invariants
- Events run in time order. Events with the same time run in the order in which they were scheduled.
- All simulation code runs from the heap, so the sequence of events is the complete history of a run.
- `abandon` closes unfinished tasks explicitly. Otherwise the garbage collector would finalize their nested coroutines in arbitrary order
  and print warnings.
"""

from __future__ import annotations

from collections.abc import Callable, Coroutine, Generator
from functools import partial
from heapq import heappop, heappush
from typing import Any, Generic, TypeVar

T = TypeVar("T")

US_PER_MS = 1_000
US_PER_SECOND = 1_000_000


class Event:
    """A scheduled action that can be cancelled."""

    __slots__ = ("action", "at_us", "cancelled")

    def __init__(self, at_us: int, action: Callable[[], None]) -> None:
        self.at_us = at_us
        self.action = action
        self.cancelled = False

    def cancel(self) -> None:
        self.cancelled = True


class EventHeap:
    """The virtual clock, in microseconds since the start of the simulation, and the queue of scheduled events."""

    def __init__(self) -> None:
        self.now_us = 0
        self.event_count = 0
        self._heap: list[tuple[int, int, Event | Callable[[], None]]] = []
        self._scheduled = 0
        self._tasks: dict[Task, None] = {}

    def at(self, at_us: int, action: Callable[[], None]) -> Event:
        """Schedules an action. A time in the past is treated as the current time."""
        event = Event(at_us if at_us > self.now_us else self.now_us, action)
        self._scheduled += 1
        heappush(self._heap, (event.at_us, self._scheduled, event))
        return event

    def schedule_at(self, at_us: int, action: Callable[[], None]) -> None:
        """Schedules an action that cannot be cancelled. This is cheaper than `at`, and sufficient for most events."""
        self._scheduled += 1
        heappush(self._heap, (at_us, self._scheduled, action))

    def schedule_after(self, delay_us: int, action: Callable[[], None]) -> None:
        self.schedule_at(self.now_us + delay_us, action)

    def after(self, delay_us: int, action: Callable[[], None]) -> Event:
        return self.at(self.now_us + delay_us, action)

    def step(self) -> bool:
        """Runs the next event. Returns false if there is none."""
        heap = self._heap
        while heap:
            at_us, _, happens = heappop(heap)
            if type(happens) is Event:
                if happens.cancelled:
                    continue
                happens = happens.action
            self.now_us = at_us
            self.event_count += 1
            happens()  # type: ignore[operator]
            return True
        return False

    def is_instant_over(self) -> bool:
        """Returns whether all events of the current microsecond have run."""
        return not self._has_due_event_below(0)

    def _has_due_event_below(self, index: int) -> bool:
        """Returns whether this entry of the heap, or one of its descendants, is due and not cancelled."""
        if index >= len(self._heap):
            return False
        at_us, _, happens = self._heap[index]
        if at_us > self.now_us:
            return False
        is_cancelled = type(happens) is Event and happens.cancelled
        return not is_cancelled or self._has_due_event_below(2 * index + 1) or self._has_due_event_below(2 * index + 2)

    def abandon(self) -> None:
        """Ends the run by discarding all scheduled events and closing all unfinished tasks."""
        self._heap.clear()
        for task in list(self._tasks):
            task.close()
        self._tasks.clear()

    def __del__(self) -> None:
        self.abandon()

    async def sleep(self, delay_ms: int) -> None:
        """Suspends the calling task for a period of virtual time."""
        promise: Promise[None] = Promise()
        self.schedule_after(delay_ms * US_PER_MS, partial(promise.resolve, None))
        await promise

    def spawn(self, coroutine: Coroutine[Promise[Any], None, None]) -> Task:
        """Starts a task in a new event. The coroutine may await only promises."""
        task = Task(coroutine, self._tasks)
        self.schedule_after(0, task.step)
        return task


class Promise(Generic[T]):
    """A future result that one task awaits. Only the first completion counts, so a response that arrives after a timeout is ignored."""

    __slots__ = ("_done", "_error", "_then", "_value")

    def __init__(self) -> None:
        self._done = False
        self._value: T | None = None
        self._error: Exception | None = None
        self._then: Callable[[], None] | None = None

    @property
    def done(self) -> bool:
        return self._done

    def resolve(self, value: T) -> None:
        if not self._done:
            self._value = value
            self._complete()

    def fail(self, error: Exception) -> None:
        """Completes the promise with an exception, which is raised in the waiting task."""
        if not self._done:
            self._error = error
            self._complete()

    def then(self, action: Callable[[], None]) -> None:
        """Sets the callback to run on completion. The promise must not be complete yet."""
        self._then = action

    def result(self) -> T:
        """Returns the value of a completed promise, or raises its exception."""
        if self._error is not None:
            raise self._error
        return self._value  # type: ignore[return-value]

    def __await__(self) -> Generator[Promise[Any], None, T]:
        if not self._done:
            yield self
        return self.result()

    def _complete(self) -> None:
        self._done = True
        if self._then is not None:
            self._then()


class Task:
    """A coroutine driven by the event heap. It stays in `running` until it finishes."""

    __slots__ = ("_coroutine", "_running")

    def __init__(self, coroutine: Coroutine[Promise[Any], None, None], running: dict[Task, None]) -> None:
        self._coroutine = coroutine
        self._running = running
        running[self] = None

    @property
    def ended(self) -> bool:
        return self not in self._running

    def step(self) -> None:
        """Runs the coroutine until it awaits a promise or finishes."""
        try:
            promise = self._coroutine.send(None)
        except StopIteration:
            del self._running[self]
        else:
            promise.then(self.step)

    def close(self) -> None:
        """Closes the coroutine without finishing it."""
        self._coroutine.close()
