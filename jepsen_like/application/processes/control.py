"""What a run can do to one start of an instance, and the user's options that say how."""

from __future__ import annotations

from typing import Protocol

import attrs

from jepsen_like.application.processes.command import Command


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


class Control(Protocol):
    """Controls one start of an instance. If a method raises `ControlError`, the instance may be as it was before."""

    @property
    def command(self) -> Command:
        """The `--run` command, which runs for as long as the instance does."""

    def kill(self) -> float:
        """Ends the instance without warning. Returns the Unix time from which it was down."""

    def stop(self, *, is_aimed: bool) -> int | None:
        """Shuts the instance down gracefully. Returns its exit code, or None if it had to be killed.

        If the shutdown is aimed at a moment, it begins without a search for the instance's processes.
        """

    def pause(self) -> float:
        """Suspends the instance. Returns the Unix time from which it was paused."""

    def resume(self) -> None:
        """Lets a paused instance continue."""

    def close(self) -> None:
        """Kills and removes whatever is left, so that the instance can start again or the run can end. It may be called twice."""
