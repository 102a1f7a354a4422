"""Reads an output through a command of the user's, which prints one line for each record."""

from __future__ import annotations

import threading
import time
from collections.abc import Callable
from pathlib import Path

from jepsen_like.application.inputs.ids import IdFinder
from jepsen_like.application.logs import Logs
from jepsen_like.application.outputs.appearances import Appearance, Appearances, Position
from jepsen_like.application.processes.command import Command
from jepsen_like.application.thresholds import OUTPUT_COMMAND_TIMEOUT_S
from raftkafka.cluster.threads import BackgroundThread

MAX_OUTPUT_BYTES = 256 << 20
MIN_PAUSE_S = 1.0
PAUSE_PER_RUN_TIME = 4
"""A slow command runs less often, so that it leaves most of the CPU time to the application."""


class CommandReader:
    """Runs an output command again and again in a thread, because it may block for as long as a fault lasts. It is an `OutputReader`.

    `start` starts the command with its standard output in a file.
    """

    def __init__(self, name: str, start: Callable[[Path], Command], finder: IdFinder, file: Path) -> None:
        self.name = name
        self.failure: str | None = None
        """How the latest run of the command failed. Failures are normal while the application starts or is down."""
        self.first_seen_s: dict[str, float] = {}
        """When each id was first printed, even if it has disappeared since."""
        self.read_s = 0.0
        """When the latest successful run of the command began."""
        self._start = start
        self._finder = finder
        self._file = file
        self._appearances: Appearances = {}
        self._command: Command | None = None
        self._stopping = threading.Event()
        self._thread = BackgroundThread(self._follow, name="output-command")

    def appearances(self, logs: Logs) -> Appearances:
        """Returns what the latest successful run of the command printed."""
        return self._appearances

    def follow(self) -> None:
        """Begins to run the command in the background."""
        self._thread.start()

    def stop_following(self) -> None:
        """Ends the runs in the background, including one in progress."""
        self._stopping.set()
        while self._thread.is_alive():
            if self._command is not None:
                self._command.kill()
            self._thread.join(0.1)

    def read(self) -> None:
        """Runs the command once, and keeps what it prints unless it fails."""
        began_s = time.time()
        printed = self._run(self._finder)
        if printed is not None:
            self._appearances = printed
            self.read_s = began_s

    def read_after_shutdown(self) -> None:
        """Runs the command once more, because the application may have written its last records when it got SIGTERM.

        A command that asks the application itself now fails, or prints nothing. The result of the previous run then stays.
        """
        earlier_failure = self.failure
        printed = self._run(self._finder)
        if printed is not None and printed.keys() >= self._appearances.keys():
            self._appearances = printed
        else:
            self.failure = earlier_failure

    def stale_id(self, finder: IdFinder) -> str | None:
        """Returns one of the finder's ids that the command prints although the run has not fed any input yet."""
        printed = self._run(finder) or {}
        return next(iter(printed), None)

    def _follow(self) -> None:
        while True:
            began_s = time.monotonic()
            self.read()
            run_time_s = time.monotonic() - began_s
            pause_s = MIN_PAUSE_S if self.failure else max(MIN_PAUSE_S, PAUSE_PER_RUN_TIME * run_time_s)
            if self._stopping.wait(pause_s):
                return

    def _run(self, finder: IdFinder) -> Appearances | None:
        """Returns the ids that the command prints. If it fails, sets `failure` and returns None."""
        self._command = self._start(self._file)
        failure = self._command.complete(OUTPUT_COMMAND_TIMEOUT_S)
        if failure is None and self._file.stat().st_size > MAX_OUTPUT_BYTES:
            failure = f"printed more than {MAX_OUTPUT_BYTES >> 20} MiB. It needs to print only the ids."
        was_cancelled = self._stopping.is_set() and threading.current_thread() is self._thread
        if not was_cancelled:
            self.failure = failure
        return self._parse(finder) if failure is None else None

    def _parse(self, finder: IdFinder) -> Appearances:
        now_s = time.time()
        found: dict[str, list[Appearance]] = {}
        with self._file.open("rb") as lines:
            for number, line in enumerate(lines, 1):
                for rank, (record_id, occurrences) in enumerate(finder.count(line).items()):
                    appearance = Appearance(
                        output=self.name,
                        partition=None,
                        position=Position(number, rank),
                        occurrences=occurrences,
                        content=hash(line.strip()),
                        at_s=self.first_seen_s.setdefault(record_id, now_s),
                    )
                    found.setdefault(record_id, []).append(appearance)
        return found
