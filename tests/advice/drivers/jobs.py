"""Reads the jobs of a driver that is written in Python, and writes their results."""

from __future__ import annotations

import ast
import json
import logging
import signal
import sys
import threading
import traceback
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import Any

import attrs

VALUES = [b"0", b"1", b"2", b"3", b"4"]
LAST = VALUES[-1]
BATCH_GAP_S = 0.05
"""Longer than any library lingers by default, so that each record gets a batch of its own."""


@attrs.define(kw_only=True)
class Job:
    """A job, as `tests.advice.drivers` describes it, and the values that it has processed so far."""

    name: str
    bootstrap: str
    action: str
    settings: Mapping[str, Sequence[str]]
    values: list[bytes] = attrs.field(factory=list)

    @property
    def input(self) -> str:
        return f"{self.name}-in"

    @property
    def output(self) -> str:
        return f"{self.name}-out"

    def properties(self, *places: str) -> dict[str, str]:
        """Returns the settings of these places, which have the form `name=value`."""
        return dict(setting.split("=", 1) for place in places for setting in self.settings.get(place, ()))

    def arguments(self, *places: str) -> dict[str, Any]:
        """Returns the settings of these places, which are keyword arguments in Python's syntax."""
        return {name: ast.literal_eval(value) for name, value in self.properties(*places).items()}

    @property
    def is_at_end(self) -> bool:
        """Whether the last value of the input is the one that it processed most recently."""
        return self.values[-1:] == [LAST]

    def process(self, value: bytes) -> None:
        if value == b"poison":
            raise ValueError("poison")
        self.values.append(value)


def read_jobs() -> list[Job]:
    return [Job(**fields) for fields in json.load(sys.stdin)]


def run_jobs(jobs: Sequence[Job], actions: Mapping[str, Callable[[Job], None]]) -> None:
    """Does each job in a thread of its own."""
    logging.basicConfig(level=logging.INFO, format="%(asctime)s %(threadName)s %(name)s: %(message)s")
    signal.signal(signal.SIGQUIT, lambda *_: _exit_with_stacks())
    threads = [threading.Thread(target=_run, args=(job, actions[job.action]), name=job.name, daemon=True) for job in jobs]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()


def _exit_with_stacks() -> None:
    frames = sys._current_frames()
    for thread in threading.enumerate():
        if thread is not threading.main_thread() and thread.ident in frames:
            print(f"Thread {thread.name}:", file=sys.stderr)
            traceback.print_stack(frames[thread.ident])
    sys.exit(1)


def _run(job: Job, action: Callable[[Job], None]) -> None:
    errors = []
    try:
        action(job)
    except Exception as error:
        traceback.print_exc()
        errors.append(f"{type(error).__name__}: {error}")
    result = {"name": job.name, "values": [value.decode() for value in job.values], "errors": errors}
    with Path("results").open("a") as results:
        results.write(json.dumps(result) + "\n")
