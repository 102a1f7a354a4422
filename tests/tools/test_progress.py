"""Tests that the progress bar appears on a terminal and not in a pipe."""

from __future__ import annotations

import io
import sys

import pytest

from raftkafka.tools.command_line.progress import progress


class Terminal(io.StringIO):
    def isatty(self) -> bool:
        return True


@pytest.mark.parametrize(("stream", "shows"), [(Terminal(), True), (io.StringIO(), False)], ids=["terminal", "pipe"])
def test_progress_is_shown_on_a_terminal_only(monkeypatch: pytest.MonkeyPatch, stream: io.StringIO, shows: bool) -> None:
    monkeypatch.setenv("TERM", "xterm")
    monkeypatch.setattr(sys, "stderr", stream)
    with progress("consuming", total=200, unit="records") as on_progress:
        on_progress(150)
    assert ("consuming" in stream.getvalue() and "150/200" in stream.getvalue()) == shows
    assert (stream.getvalue() == "") != shows
