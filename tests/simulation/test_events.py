"""The event heap keeps waiting tasks alive, and closes unfinished tasks when a run ends."""

from __future__ import annotations

import gc
import sys
import warnings

import pytest

from raftkafka.simulation.events import EventHeap, Promise


def test_unstarted_task_is_closed_without_a_warning() -> None:
    heap = EventHeap()
    begun: list[int] = []

    async def task() -> None:
        begun.append(1)

    heap.spawn(task())
    gc.collect()  # The garbage of earlier tests can warn too.
    with warnings.catch_warnings(record=True) as warned:
        warnings.simplefilter("always")
        del heap
        gc.collect()
    assert [str(warning.message) for warning in warned] == []
    assert begun == []


def test_waiting_task_is_not_garbage_collected() -> None:
    heap = EventHeap()
    promise: Promise[int] = Promise()
    got: list[int] = []

    async def task() -> None:
        got.append(await promise)

    heap.spawn(task())
    while heap.step():
        pass
    gc.collect()
    promise.resolve(7)
    assert got == [7]


def test_abandon_closes_waiting_tasks_without_unraisable_exceptions(monkeypatch: pytest.MonkeyPatch) -> None:
    messages: list[str] = []
    monkeypatch.setattr(sys, "unraisablehook", lambda each: messages.append(repr(each.exc_value)))
    closed: list[str] = []
    heap = EventHeap()

    async def pause() -> None:
        try:
            await heap.sleep(1_000)
        except GeneratorExit:
            closed.append("a task")
            raise

    async def task() -> None:
        await pause()

    heap.spawn(task())
    heap.step()
    heap.abandon()
    assert closed == ["a task"]
    gc.collect()
    assert messages == []
