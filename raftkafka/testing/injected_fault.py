"""The handle that a test holds for an injected fault."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path
from types import TracebackType

import attrs


@attrs.define(kw_only=True, eq=False, repr=False, slots=False)
class InjectedFault:
    """An active fault. It ends when `remove` is called, at the end of its `with` block, or after `times` requests.

    - `kind` is the name of the fault, such as `kill`, and `text` describes what it did.
    - `nodes` holds the ids of the nodes at which the fault was aimed.
    - `number` is unique among the faults of the cluster.
    - `needs_restore` is true if the fault's effect continues after `remove`, so that only `Cluster.restore` ends it.
    """

    number: int
    kind: str
    text: str
    nodes: list[int]
    needs_restore: bool
    _counter_file: Path = attrs.field(converter=Path)
    """The counter file has one byte for each request that matched."""
    _skip: int
    _times: int | None
    _remove: Callable[[], None]

    @property
    def count(self) -> int:
        """The number of requests whose responses the fault has altered so far."""
        count = max(0, (self._counter_file.stat().st_size if self._counter_file.exists() else 0) - self._skip)
        return count if self._times is None else min(count, self._times)

    def remove(self) -> None:
        """Removes the fault, and waits until the affected nodes serve clients again.

        It does not wait if another fault keeps a node down, paused or isolated.
        """
        self._remove()

    withdraw = remove  # an alias from release 0.2.0

    def __repr__(self) -> str:
        return f"<InjectedFault {self.number}: {self.text}>"

    def __enter__(self) -> InjectedFault:
        return self

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None) -> None:
        self.remove()
