"""The progress display of a chaos run: a live line on a terminal, or a plain line every few seconds in a pipe."""

from __future__ import annotations

import sys
from types import TracebackType

from rich.console import Console
from rich.live import Live
from rich.text import Text

PLAIN_EVERY_S = 5.0


class ProgressLine:
    """Use it as `with ProgressLine() as line: line.show(elapsed_s, text)`. If it `is_quiet`, it prints no line that stays."""

    def __init__(self, *, is_quiet: bool = False) -> None:
        self._is_quiet = is_quiet
        self._console = Console(file=sys.stdout, highlight=False)
        self._display = Live(console=self._console, refresh_per_second=4, transient=True) if self._console.is_terminal else None
        self._shown_s = -PLAIN_EVERY_S

    def __enter__(self) -> ProgressLine:
        if self._display is not None:
            self._display.start()
        return self

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None) -> None:
        if self._display is not None:
            self._display.stop()

    def show(self, elapsed_s: float, text: str) -> None:
        """Displays the current state. In a pipe, at most one line is printed every five seconds."""
        if self._display is not None:
            self._display.update(Text(text))
        elif elapsed_s - self._shown_s >= PLAIN_EVERY_S:
            self._shown_s = elapsed_s
            self.say(text)

    def say(self, text: str) -> None:
        """Prints a permanent line."""
        if self._is_quiet:
            return
        self._console.print(text, markup=False, soft_wrap=True)
        sys.stdout.flush()
