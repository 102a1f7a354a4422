"""Reads an output through a command of the user's, which prints one line for each record."""

from __future__ import annotations

import threading
import time
from collections import deque
from collections.abc import Callable
from pathlib import Path

from jepsen_like.application.inputs.ids import IdFinder
from jepsen_like.application.logs import Logs
from jepsen_like.application.outputs.appearances import Appearances
from jepsen_like.application.outputs.printout import Printout
from jepsen_like.application.processes.command import Command
from jepsen_like.application.thresholds import OUTPUT_COMMAND_TIMEOUT_S
from raftkafka.cluster.threads import BackgroundThread

MAX_OUTPUT_BYTES = 256 << 20
MIN_PAUSE_S = 1.0
PAUSE_PER_RUN_TIME = 4
"""While nothing waits for it, a slow command runs less often, so that it leaves most of the CPU time to the application."""
MIN_INTERVAL_S = 0.5
"""The time from one start of the command to the next while the run waits for its output."""


class CommandReader:
    """Runs an output command again and again in a thread, because it may block for as long as a fault lasts. It is an `OutputReader`.

    `start` starts the command with its standard output in a file. The finder may learn an id `late_report_s` after it was printed.
    """

    def __init__(self, name: str, start: Callable[[Path], Command], finder: IdFinder, file: Path, *, late_report_s: float = 0.0) -> None:
        self.name = name
        self.failure: str | None = None
        """How the latest run of the command failed. Failures are normal while the application starts or is down."""
        self.first_seen_s: dict[str, float] = {}
        """When each id was first printed, even if it has disappeared since."""
        self.last_absent_s: dict[str, float] = {}
        """For each of these ids, when the last run of the command began that did not print it yet."""
        self.read_s = 0.0
        """When the latest successful run of the command began."""
        self.printout = Printout(name, self.first_seen_s)
        """What the latest successful run of the command printed."""
        self._start = start
        self._finder = finder
        self._file = file
        self._late_report_s = late_report_s
        self._changes: deque[set[str]] = deque()
        self._is_awaited = threading.Event()
        self._command: Command | None = None
        self._stopping = threading.Event()
        self._thread = BackgroundThread(self._follow, name="output-command")

    def appearances(self, logs: Logs) -> Appearances:
        """Returns what the latest successful run of the command printed."""
        return self.printout

    def take_changed_ids(self) -> set[str]:
        """Returns the ids whose lines may have changed since the previous call."""
        ids = set()
        while self._changes:
            ids |= self._changes.popleft()
        return ids

    def hurry(self) -> None:
        """Ends the pause before the next run of the command, unless the caller has not yet taken the changes of the latest one."""
        if not self._changes:
            self._is_awaited.set()

    def follow(self) -> None:
        """Begins to run the command in the background."""
        self._thread.start()

    def stop_following(self) -> None:
        """Ends the runs in the background, including one in progress."""
        self._stopping.set()
        self._is_awaited.set()
        while self._thread.is_alive():
            if self._command is not None:
                self._command.kill()
            self._thread.join(0.1)

    def read(self, *, only_new_lines: bool = False) -> None:
        """Runs the command once, and keeps what it prints unless it fails."""
        began_s = time.time()
        printed = self._run(self._finder, self.printout if only_new_lines else None)
        if printed is not None:
            self.printout = printed
            self._changes.append(printed.changed_ids)
            self.read_s = began_s

    def read_after_shutdown(self) -> None:
        """Runs the command once more, because the application may have written its last records when it got SIGTERM.

        A command that asks the application itself now fails, or prints nothing. The result of the previous run then stays.
        """
        earlier_failure = self.failure
        printed = self._run(self._finder)
        if printed is not None and printed.keys() >= self.printout.keys():
            self.printout = printed
        else:
            self.failure = earlier_failure

    def stale_id(self, finder: IdFinder) -> str | None:
        """Returns one of the finder's ids that the command prints although the run has not fed any input yet."""
        return next(iter(self._run(finder) or ()), None)

    def _follow(self) -> None:
        while not self._stopping.is_set():
            began_s = time.monotonic()
            self.read(only_new_lines=True)
            run_time_s = time.monotonic() - began_s
            self._is_awaited.clear()
            if not self._stopping.wait(MIN_PAUSE_S if self.failure else MIN_INTERVAL_S - run_time_s) and not self.failure:
                due_s = began_s + run_time_s + max(MIN_PAUSE_S, PAUSE_PER_RUN_TIME * run_time_s)
                self._is_awaited.wait(due_s - time.monotonic())

    def _run(self, finder: IdFinder, previous: Printout | None = None) -> Printout | None:
        """Returns the ids that the command prints. If it fails, sets `failure` and returns None."""
        self._command = self._start(self._file)
        failure = self._command.complete(OUTPUT_COMMAND_TIMEOUT_S)
        if failure is None and self._file.stat().st_size > MAX_OUTPUT_BYTES:
            failure = f"printed more than {MAX_OUTPUT_BYTES >> 20} MiB. It needs to print only the ids."
        was_cancelled = self._stopping.is_set() and threading.current_thread() is self._thread
        if not was_cancelled:
            self.failure = failure
        return self._parse(finder, previous) if failure is None else None

    def _parse(self, finder: IdFinder, previous: Printout | None) -> Printout:
        now_s = time.time()
        if previous is None:
            previous = Printout(self.name, self.first_seen_s)
        with self._file.open("rb") as file:
            printout = previous.followed_by(file.readlines(), finder, now_s=now_s, late_report_s=self._late_report_s)
        for record_id in printout.changed_ids:
            self.first_seen_s.setdefault(record_id, now_s)
            self.last_absent_s.setdefault(record_id, self.read_s)
        return printout
