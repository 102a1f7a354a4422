"""Shows a temporary progress bar on standard error if that is a terminal."""

from __future__ import annotations

import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager

REFRESHES_PER_SECOND = 5


@contextmanager
def progress(what: str, *, total: int, unit: str) -> Iterator[Callable[[int], None]]:
    """Yields a function that takes the amount of `total` completed so far."""
    if not sys.stderr.isatty():
        yield lambda done: None
        return
    from rich.console import Console
    from rich.progress import BarColumn, MofNCompleteColumn, Progress, TextColumn, TimeRemainingColumn

    columns = (TextColumn("{task.description}"), BarColumn(), MofNCompleteColumn(), TextColumn(unit), TimeRemainingColumn())
    with Progress(*columns, console=Console(file=sys.stderr), transient=True, refresh_per_second=REFRESHES_PER_SECOND) as bar:
        task = bar.add_task(what, total=total)
        yield lambda done: bar.update(task, completed=done)
