"""Gives ids to the user's input command, which sends them to the service in its own way and reports those that were accepted.

Invariants
- An id that the command does not report has an unknown outcome. It is never given to a restarted command.
- The command may exit at any time, for example because the service is down. It is started again until the input ends.
"""

from __future__ import annotations

import time
from collections.abc import Callable
from typing import NamedTuple

from jepsen_like.application.inputs.command_pipes import CommandPipes
from jepsen_like.application.inputs.command_reports import ReportReader
from jepsen_like.application.inputs.ledger import Ledger
from jepsen_like.application.inputs.settings import InputRecord
from jepsen_like.application.inputs.source import FeedError
from jepsen_like.application.processes.command import CANNOT_EXECUTE, Command

StartCommand = Callable[[str, int, int], Command]
"""Starts a shell command with the given file descriptors as its standard input and its standard output."""

MAX_UNREAD_IDS = 25
"""A slow command gets further ids only as it reads them, so that little is left to do at the end of the input."""
RESTART_PAUSE_S = 1.0
_STOP_GRACE_S = 3.0
_UNBUFFERED = "export PYTHONUNBUFFERED=1; "
"""Python would otherwise hold back the reports until it has printed thousands of bytes."""


class _Running(NamedTuple):
    command: Command
    pipes: CommandPipes


class CommandSource:
    """A `Source` that runs a shell command."""

    def __init__(self, text: str, ledger: Ledger, *, start_command: StartCommand, has_duplicates: bool) -> None:
        self._text = text
        self._ledger = ledger
        self._start_command = start_command
        self._reports = ReportReader(ledger, log=self._log, has_duplicates=has_duplicates)
        self._running: _Running | None = None
        self._latest_command: Command | None = None
        self._next_start_s = 0.0
        self._has_input_ended = False
        self._exit_failure: str | None = None

    @property
    def last_failure(self) -> str | None:
        """How the command last failed. Until its first report, this also describes a command that runs but reports nothing."""
        if self._exit_failure is not None:
            return self._exit_failure
        if self._latest_command is None or self._reports.has_reports:
            return None
        if self._reports.last_ignored is not None:
            return f"the input command has reported no accepted input: {self._reports.last_ignored}"
        return _with_last_output("the input command has reported no accepted input", self._latest_command)

    def has_room(self) -> bool:
        return self._running is not None and len(self._running.pipes.unread_lines()) < MAX_UNREAD_IDS

    def send(self, record: InputRecord) -> None:
        assert self._running is not None
        self._running.pipes.write_line(record.id)

    def poll(self) -> None:
        if self._running is None:
            if not self._has_input_ended and time.monotonic() >= self._next_start_s:
                self._start()
            return
        # The wait in the pipe must not count as time that the service needs for an input.
        self._ledger.postpone(self._running.pipes.unread_lines())
        command = self._running.command
        # The shell can exit before the requests that it has started in the background.
        has_exited = command.exit_code is not None and command.wait(0)
        self._read_reports(self._running.pipes)
        if has_exited:
            self._handle_exit(self._running)

    def end_input(self) -> None:
        self._has_input_ended = True
        if self._running is not None:
            self._running.pipes.close_input()

    def is_drained(self) -> bool:
        return self._running is None

    def stop_waiting(self) -> None:
        """Stops the command. This does not harm the run, because the ids that it has not reported have an unknown outcome."""
        assert self._running is not None
        self._running.command.stop(grace_s=_STOP_GRACE_S)
        self._read_reports(self._running.pipes)
        self._exit_failure = "the input command did not exit at the end of its input, and was stopped"

    def close(self) -> None:
        if self._running is not None:
            self._running.command.kill()
            self._log(self._running.pipes.unfinished_line())
            self._running.pipes.close()
            self._running = None

    def _start(self) -> None:
        pipes = CommandPipes()
        try:
            command = self._start_command(_UNBUFFERED + self._text, pipes.command_stdin, pipes.command_stdout)
        except OSError as error:
            pipes.close()
            raise FeedError(f"the input command could not be started: {error}") from None
        self._latest_command = command
        self._running = _Running(command, pipes)

    def _read_reports(self, pipes: CommandPipes) -> None:
        for line in pipes.read_lines():
            self._reports.read(line)

    def _handle_exit(self, running: _Running) -> None:
        """Releases the pipes, notes a failure, and schedules the next start."""
        exit_code = running.command.exit_code
        last_line = running.pipes.unfinished_line()
        running.pipes.close()
        self._running = None
        self._next_start_s = time.monotonic() + RESTART_PAUSE_S
        if exit_code != 0 or not self._has_input_ended:
            self._exit_failure = _with_last_output(f"the input command exited with code {exit_code}", running.command)
        if exit_code == 0:
            self._reports.read(last_line)
        else:
            self._log(last_line)  # It may be only the beginning of an id.
        if exit_code in CANNOT_EXECUTE and not self._reports.has_reports:
            raise FeedError(self._exit_failure)

    def _log(self, line: str) -> None:
        """Appends a line to the log that also has the command's standard error."""
        if line and self._latest_command is not None:
            with self._latest_command.log.open("ab") as log:
                log.write(f"{line}\n".encode())


def _with_last_output(clause: str, command: Command) -> str:
    last_output = command.last_output()
    return f"{clause}. Its last output was: {last_output}" if last_output else clause
