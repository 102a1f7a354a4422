"""Progress reports: a progress bar on a terminal, and occasional plain lines elsewhere."""

from __future__ import annotations

import sys
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager

PLAIN_LINES_EVERY_S = 2.0

ReportProgress = Callable[[float, str], None]
"""A callback that takes the completed fraction (0 to 1) and a description."""


@contextmanager
def progress(what: str, *, lines_every_s: float = PLAIN_LINES_EVERY_S) -> Iterator[ReportProgress]:
    """Yields a progress callback. Without a terminal, it prints at most one line per `lines_every_s`."""
    if sys.stdout.isatty():
        with _bar(what) as report:
            yield report
        return
    shown = [""]
    next_at = [0.0]

    def report_as_lines(share: float, words: str) -> None:
        line = f"{what}: {100 * share:.0f} %, {words}"
        if line != shown[0] and (time.monotonic() >= next_at[0] or share >= 1):
            print(line, flush=True)
            shown[0] = line
            next_at[0] = time.monotonic() + lines_every_s

    yield report_as_lines


@contextmanager
def _bar(what: str) -> Iterator[ReportProgress]:
    from rich.progress import BarColumn, Progress, TaskProgressColumn, TextColumn, TimeElapsedColumn

    columns = (
        TextColumn("{task.description}"),
        BarColumn(),
        TaskProgressColumn(),
        TextColumn("{task.fields[words]}"),
        TimeElapsedColumn(),
    )
    with Progress(*columns, refresh_per_second=8) as bar:
        task = bar.add_task(what, total=1.0, words="")
        yield lambda share, words: bar.update(task, completed=share, words=words)


def bytes_text(count: float) -> str:
    """Formats a byte count with a unit."""
    for unit, size in (("GB", 1e9), ("MB", 1e6), ("kB", 1e3)):
        if count >= size:
            return f"{count / size:.1f} {unit}"
    return f"{count:.0f} B"
