"""The handle that a test holds for an injected fault."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from pathlib import Path
from types import TracebackType


class InjectedFault:
    """An active fault. It ends when `remove` is called, at the end of its `with` block, or after `times` requests.

    `text` describes what the fault did, and `nodes` are the ids of the nodes that its target named.
    """

    def __init__(
        self, *, text: str, nodes: Sequence[int], counter_file: str, skip: int, times: int | None, remove: Callable[[], None]
    ) -> None:
        self.text = text
        self.nodes = list(nodes)
        self._counter_file = Path(counter_file)
        self._skip = skip
        self._times = times
        self._remove = remove

    @property
    def count(self) -> int:
        """The number of requests whose responses the fault has altered so far."""
        matched = self._counter_file.stat().st_size if self._counter_file.exists() else 0
        count = max(0, matched - self._skip)
        return count if self._times is None else min(count, self._times)

    def remove(self) -> None:
        """Removes the fault, and waits until its nodes serve again, unless another fault keeps a node down, paused or isolated."""
        self._remove()

    withdraw = remove  # an alias from release 0.2.0

    def __enter__(self) -> InjectedFault:
        return self

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None) -> None:
        self.remove()
