"""The handle that a test holds for an injected fault."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from pathlib import Path
from types import TracebackType


def affected_count(counter_file: Path, *, skip: int, times: int | None) -> int:
    """Returns how many requests a fault has affected. Its counter file has one byte for each request that matched."""
    count = max(0, (counter_file.stat().st_size if counter_file.exists() else 0) - skip)
    return count if times is None else min(count, times)


class InjectedFault:
    """An active fault. It ends when `remove` is called, at the end of its `with` block, or after `times` requests.

    - `kind` is the name of the fault, such as `kill`, and `text` describes what it did.
    - `nodes` holds the ids of the nodes at which the fault was aimed.
    - `number` is unique among the faults of the cluster.
    - `needs_restore` is true if the fault's effect continues after `remove`, so that only `Cluster.restore` ends it.
    """

    def __init__(
        self,
        *,
        number: int,
        kind: str,
        text: str,
        nodes: Sequence[int],
        needs_restore: bool,
        counter_file: str,
        skip: int,
        times: int | None,
        remove: Callable[[], None],
    ) -> None:
        self.number = number
        self.kind = kind
        self.text = text
        self.nodes = list(nodes)
        self.needs_restore = needs_restore
        self._counter_file = Path(counter_file)
        self._skip = skip
        self._times = times
        self._remove = remove

    @property
    def count(self) -> int:
        """The number of requests whose responses the fault has altered so far."""
        return affected_count(self._counter_file, skip=self._skip, times=self._times)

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
