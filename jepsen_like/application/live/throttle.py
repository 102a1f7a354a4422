"""Spaces out repeated work, so that it leaves most of the CPU time to the application."""

from __future__ import annotations

import contextlib
import time
from collections.abc import Iterator

PAUSE_PER_CPU_TIME = 20
PAUSE_PER_ELAPSED_TIME = 3
"""On a busy machine, the work takes far longer than its CPU time. It must still leave the faults their turn at the observations."""


class Throttle:
    """Tells when the work is due again.

    The work grows with the events of the pause before it. Without `max_pause_s`, each pause could therefore be longer than the last.
    """

    def __init__(self, *, max_pause_s: float, min_pause_s: float = 0.0, pause_per_cpu_time: float = PAUSE_PER_CPU_TIME) -> None:
        self._min_pause_s = min_pause_s
        self._max_pause_s = max_pause_s
        self._pause_per_cpu_time = pause_per_cpu_time
        self._due_s = 0.0

    @property
    def is_due(self) -> bool:
        return time.monotonic() >= self._due_s

    @contextlib.contextmanager
    def working(self) -> Iterator[None]:
        """Derives the next pause from the time that the block takes."""
        began_s = time.monotonic()
        began_cpu_s = time.thread_time()
        yield
        pause_for_cpu_s = self._pause_per_cpu_time * (time.thread_time() - began_cpu_s)
        pause_for_waiting_s = PAUSE_PER_ELAPSED_TIME * (time.monotonic() - began_s)
        self._due_s = time.monotonic() + min(self._max_pause_s, max(self._min_pause_s, pause_for_cpu_s, pause_for_waiting_s))
