"""What a run can do to one start of an instance, and the user's options that say how.

The user's commands are for an instance whose signals would reach only a client such as `docker run`. The exit code 0 of such a command
does not prove that it has had an effect. The run checks that at the brokers.
"""

from __future__ import annotations

import contextlib
import os
import signal
import threading
import time
from typing import Protocol

import attrs

from jepsen_like.application.processes.command import Command
from jepsen_like.application.thresholds import CONTROL_TIMEOUT_S, GRACE_S

_CLIENT_EXIT_S = 2.0
"""How long the `--run` command gets to notice that its instance was killed, and to clean up, before it is killed too."""


class ControlError(Exception):
    """A command that should kill, stop, pause or resume an instance has failed. The message is a sentence about it."""


@attrs.frozen(kw_only=True)
class ControlCommands:
    """Shell commands that act on an instance. A signal takes the place of each one that is missing."""

    kill: str | None = None
    stop: str | None = None
    pause: str | None = None
    resume: str | None = None


@attrs.frozen(kw_only=True)
class Controls:
    """The user's options. `container` is the name of an instance's container, and supplies the commands that the user has not given."""

    commands: ControlCommands = ControlCommands()
    container: str | None = None
    engine: str = "docker"

    @property
    def are_signals(self) -> bool:
        """Whether the user has given neither a command nor a container."""
        return self.container is None and self.commands == ControlCommands()


class StartControlCommand(Protocol):
    """Starts a command with the environment of an instance. A guard is not killed when the run is."""

    def __call__(self, text: str, *, guard_stdin: int | None = None) -> Command: ...


class Control:
    """Controls one start of an instance. If a method raises `ControlError`, the instance may be as it was before.

    `command` is the `--run` command, which runs for as long as the instance does. It gets a signal wherever `commands` has no command.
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
        self._is_paused = False
        self._is_down = False
        self._is_closed = False
        self._close_lock = threading.Lock()
        self._guard = None if commands == ControlCommands() else _Guard([commands.resume, commands.kill, remove], start)

    def kill(self) -> float:
        """Ends the instance without warning. Returns the Unix time from which it was down."""
        if self._commands.kill is None:
            killed_s = time.time()
            self.command.send_signal(signal.SIGKILL)
            self.command.kill()
            return killed_s
        self._run("kill", self._commands.kill)
        killed_s = time.time()
        self._is_down = True
        self.command.wait(_CLIENT_EXIT_S)
        self.command.kill()
        return killed_s

    def stop(self, *, is_aimed: bool) -> int | None:
        """Shuts the instance down gracefully. Returns its exit code, or None if it had to be killed.

        If the shutdown is aimed at a moment, it begins without a search for the instance's processes.
        """
        if self._commands.stop is None:
            has_exited = self.command.stop(grace_s=GRACE_S, is_aimed=is_aimed)
            return self.command.exit_code if has_exited else None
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
        """Suspends the instance. Returns the Unix time from which it was paused."""
        if self._commands.pause is None:
            paused_s = time.time()
            self.command.send_signal(signal.SIGSTOP)
            return paused_s
        self._run("pause", self._commands.pause)
        self._is_paused = True
        return time.time()

    def resume(self) -> None:
        """Lets a paused instance continue."""
        if self._commands.resume is None:
            self.command.send_signal(signal.SIGCONT)
        elif not self._is_closed:
            self._run("resume", self._commands.resume)
            self._is_paused = False

    def close(self) -> None:
        """Kills and removes whatever is left, so that the instance can start again or the run can end. It may be called twice."""
        if self._guard is None:  # The user has given no commands, so signals reach all processes of the instance.
            self.command.kill()
            return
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
