"""The handle that a test holds for an injected error, delay or dropped response."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path
from types import TracebackType


class InjectedFault:
    """An active error injection. It ends after `times` requests, when `remove` is called, or at the end of its `with` block."""

    def __init__(self, *, counter_file: Path, skip: int, times: int | None, remove: Callable[[], None]) -> None:
        self._counter_file = counter_file
        self._skip = skip
        self._times = times
        self._remove = remove

    @property
    def count(self) -> int:
        """The number of requests that the fault has affected so far."""
        matched = self._counter_file.stat().st_size if self._counter_file.exists() else 0
        count = max(0, matched - self._skip)
        return count if self._times is None else min(count, self._times)

    def remove(self) -> None:
        """Removes the fault, so that the brokers respond normally again."""
        self._remove()

    withdraw = remove  # an alias from release 0.2.0

    def __enter__(self) -> InjectedFault:
        return self

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None) -> None:
        self.remove()
