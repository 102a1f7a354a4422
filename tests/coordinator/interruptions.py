"""Interrupts background tasks at every step, and checks that the result equals that of an uninterrupted run."""

from __future__ import annotations

import importlib
import inspect
import itertools
import pkgutil
import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from types import FrameType
from typing import NamedTuple

import pytest

from raftkafka.base.scheduler import CooperativeScheduler

COORDINATOR_PACKAGES = ("coordinator", "group", "transaction", "share")


class Run(NamedTuple):
    """A system under test whose tasks have been scheduled."""

    scheduler: CooperativeScheduler
    interrupt: Callable[[], None]
    result: Callable[[], object]
    """Returns the result, which must not depend on the interruption. It is called when no task is left."""


def use_smallest_steps(monkeypatch: pytest.MonkeyPatch) -> None:
    """Makes `CooperativeScheduler.run` do one step, and makes tasks treat a handful of items as a large amount."""
    for package in COORDINATOR_PACKAGES:  # a module imported later would keep the patched values
        for found in pkgutil.walk_packages(importlib.import_module(f"raftkafka.{package}").__path__, f"raftkafka.{package}."):
            importlib.import_module(found.name)
    smallest = {"BUDGET_US": 1, "INLINE_BUDGET_US": 1, "STEP_US": 4, "LOADED_AT_ONCE": 1, "TARGETS_AT_ONCE": 1, "SCANNED_AT_ONCE": 1}
    for name, module in list(sys.modules.items()):
        if name.startswith("raftkafka."):
            for constant in smallest.keys() & vars(module).keys():
                monkeypatch.setattr(module, constant, smallest[constant])


def finish(scheduler: CooperativeScheduler) -> None:
    """Runs all tasks to their end."""
    while scheduler:
        scheduler.run(scheduler.now_ms)


def interrupt_at_every_step(start: Callable[[], Run]) -> object:
    """Calls `start` once for each step of its tasks, and interrupts them before that step. Returns the common result."""
    undisturbed = start()
    finish(undisturbed.scheduler)
    expected = undisturbed.result()
    for steps in itertools.count():
        run = start()
        for _ in range(steps):
            run.scheduler.run(run.scheduler.now_ms)
        if not run.scheduler:
            assert steps > 1, "the task has too few steps to be interrupted in the middle"
            break
        run.interrupt()
        finish(run.scheduler)
        assert run.result() == expected, f"interrupted after {steps} steps"
    return expected


@contextmanager
def functions_called(*, generators: bool) -> Iterator[set[str]]:
    """Collects the functions that run in the block, as `group.shard:GroupShard.begin`; generators only if asked to."""
    called: set[str] = set()

    def note(frame: FrameType, event: str, _: object) -> None:
        if event == "call" and (generators or not frame.f_code.co_flags & inspect.CO_GENERATOR):
            called.add(f"{frame.f_globals.get('__name__', '').removeprefix('raftkafka.')}:{frame.f_code.co_qualname}")

    before = sys.getprofile()
    sys.setprofile(note)
    try:
        yield called
    finally:
        sys.setprofile(before)
