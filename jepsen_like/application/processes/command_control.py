"""Controls an instance with the user's commands, because signals would reach only a client such as `docker run`.

The exit code 0 of such a command does not prove that it has had an effect. The run checks that at the brokers.
"""

from __future__ import annotations

import contextlib
import os
import threading
import time
from typing import Protocol

from jepsen_like.application.processes.command import Command
from jepsen_like.application.processes.control import ControlCommands, ControlError
from jepsen_like.application.processes.signal_control import SignalControl
from jepsen_like.application.thresholds import CONTROL_TIMEOUT_S, GRACE_S

_CLIENT_EXIT_S = 2.0
"""How long the `--run` command gets to notice that its instance was killed, and to clean up, before it is killed too."""


class StartControlCommand(Protocol):
    """Starts a command with the environment of an instance. A guard is not killed when the run is."""

    def __call__(self, text: str, *, guard_stdin: int | None = None) -> Command: ...


class CommandControl:
    """A `Control` that uses a signal wherever `commands` has none.

    `remove` is a further command that `close` runs last. If the run is killed before, a guard does the work of `close`.
    """

    def __init__(
        self, command: Command, commands: ControlCommands, *, instance: int, start: StartControlCommand, remove: str | None = None
    ) -> None:
        self.command = command
        self._commands = commands
        self._instance = instance
        self._start = start
        self._remove = remove
        self._signals = SignalControl(command)
        self._is_paused = False
        self._is_down = False
        self._is_closed = False
        self._close_lock = threading.Lock()
        self._guard = _Guard([commands.resume, commands.kill, remove], start)

    def kill(self) -> float:
        if self._commands.kill is None:
            return self._signals.kill()
        self._run("kill", self._commands.kill)
        killed_s = time.time()
        self._is_down = True
        self.command.wait(_CLIENT_EXIT_S)
        self.command.kill()
        return killed_s

    def stop(self, *, is_aimed: bool) -> int | None:
        if self._commands.stop is None:
            return self._signals.stop(is_aimed=is_aimed)
        self._run("stop", self._commands.stop)
        if self.command.wait(GRACE_S):
            self._is_down = True
            return self.command.exit_code
        # Either the instance ignores the request, or the `--run` command outlasts it, as `compose up` does while other services run.
        try:
            self.kill()
        except ControlError:
            # There was nothing left to kill. `close` tries again, in case the command has failed for another reason.
            self.command.kill()
            return 0
        return None

    def pause(self) -> float:
        if self._commands.pause is None:
            return self._signals.pause()
        self._run("pause", self._commands.pause)
        self._is_paused = True
        return time.time()

    def resume(self) -> None:
        if self._commands.resume is None:
            self._signals.resume()
        elif not self._is_closed:
            self._run("resume", self._commands.resume)
            self._is_paused = False

    def close(self) -> None:
        with self._close_lock:
            if self._is_closed:
                return
            self._is_closed = True
            try:
                self._clean_up()
            finally:
                self._guard.dismiss()

    def _clean_up(self) -> None:
        """Raises `ControlError` if something is probably left behind."""
        if self._is_paused and self._commands.resume is not None:
            with contextlib.suppress(ControlError):
                self._run("resume", self._commands.resume)
        exit_code = self.command.exit_code
        # A command that has failed has taken its instance with it. One that has succeeded may have left it in the background.
        has_failed = exit_code is not None and exit_code > 0
        try:
            if not (self._is_down or has_failed):
                self.kill()
        except ControlError:
            # An attached client, such as `docker run`, passes SIGTERM on to its container.
            self.command.stop(grace_s=GRACE_S)
            if exit_code is None and self._remove is None:
                raise
        finally:
            self.command.kill()
        if self._remove is not None:
            self._run("remove", self._remove)

    def _run(self, action: str, text: str) -> None:
        failure = self._start(text).complete(CONTROL_TIMEOUT_S)
        if failure is not None:
            raise ControlError(f"The command to {action} instance {self._instance} {failure}")


class _Guard:
    """A shell that runs some commands if the run exits without dismissing it. It notices that because its pipe closes."""

    def __init__(self, commands: list[str | None], start: StartControlCommand) -> None:
        # A subshell keeps `exit` in one command from skipping the others, and the line break ends a comment.
        script = "".join(f"({text}\n)\n" for text in commands if text is not None)
        reading_end, self._writing_end = os.pipe()
        try:
            self._shell = start(f"read -r line\n{script}", guard_stdin=reading_end)
        finally:
            os.close(reading_end)

    def dismiss(self) -> None:
        self._shell.kill()
        os.close(self._writing_end)
