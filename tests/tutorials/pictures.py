"""Makes the pictures of the tutorials: `make pictures`, or `python -m tests.tutorials.pictures [cluster] [service] [replication]`.

The script follows each tutorial with a browser beside it. Where the page shows a picture, it saves what the reader would see at that point.
"""

from __future__ import annotations

import json
import sys
import tempfile
from collections.abc import Callable
from pathlib import Path
from typing import Any

import attrs

from tests.trace.browser import opened
from tests.tutorials.page import OMITTED, TUTORIALS, Command, Picture, read_steps
from tests.tutorials.reader import reader_in

WIDTH = 1280


def show(page: Any, text: str, *, height: int) -> None:
    """Sets the height of the picture, and waits until the page shows `text`."""
    page.set_viewport_size({"width": WIDTH, "height": height})
    page.get_by_text(text).locator("visible=true").first.wait_for()


def open_console(page: Any, directory: Path) -> None:
    """Opens the console right after the cluster's start, because its event log has only what happens while a page is open."""
    page.goto(json.loads((directory / ".raftkafka" / "dev" / "console.json").read_text())["address"])
    show(page, "Node 3", height=720)


def show_killed_leader(page: Any, _directory: Path) -> None:
    show(page, "Producers can still write", height=500)


def show_hotspot(page: Any, _directory: Path) -> None:
    page.get_by_role("link", name="Load balance").click()
    show(page, "would make 4 moves", height=620)


def show_chaos_report(page: Any, directory: Path) -> None:
    (report,) = directory.glob("reports/chaos/*/report.html")
    page.goto(report.as_uri())
    show(page, "Failed.", height=1000)


def show_violation(page: Any, directory: Path) -> None:
    page.goto((directory / "run.html").as_uri())
    show(page, "An invariant was violated", height=720)


SCENES: dict[str, Callable[[Any, Path], None]] = {
    "cluster-killed.png": show_killed_leader,
    "cluster-hotspot.png": show_hotspot,
    "service-report.png": show_chaos_report,
    "replication-viewer.png": show_violation,
}


def make_pictures(tutorial: str) -> None:
    """Follows a tutorial up to its last picture."""
    steps = list(read_steps(TUTORIALS / f"{tutorial}.md"))
    while not isinstance(steps[-1], Picture):
        steps.pop()
    with tempfile.TemporaryDirectory() as directory, reader_in(Path(directory)) as reader, opened("about:blank") as page:
        for step in steps:
            match step:
                case Picture(path=path):
                    SCENES[path.name](page, reader.directory)
                    page.screenshot(path=path)
                    print(f"{path}: {path.stat().st_size // 1000} kB", flush=True)
                case Command(text="raftkafka cluster up"):
                    reader.follow(step)
                    open_console(page, reader.directory)
                case Command(is_in_second_terminal=True):
                    # The hotspot is gone by the time of the command's first line, so do not wait for that.
                    reader.follow(attrs.evolve(step, output=[OMITTED]))
                case _:
                    reader.follow(step)


if __name__ == "__main__":
    for name in sys.argv[1:] or ("cluster", "service", "replication"):
        make_pictures(name)
