"""The shell commands that `--container` stands for. Docker and Podman accept the same ones.

Sources: the manuals of `docker container` and `podman container`.
"""

from __future__ import annotations

import re
import shlex
import shutil

import attrs

from jepsen_like.application.processes.control import ControlCommands
from jepsen_like.application.thresholds import GRACE_S

ENGINES = ("docker", "podman")
_VALID_NAME = re.compile(r"[a-zA-Z0-9][a-zA-Z0-9_.-]*")
_REMOVAL_TIMEOUT_S = 30


@attrs.frozen(kw_only=True)
class Container:
    """The container of one instance."""

    name: str
    engine: str

    def commands(self, own: ControlCommands) -> ControlCommands:
        """Returns the user's own commands, completed with those of the engine."""
        return ControlCommands(
            kill=own.kill or self._call("kill"),
            stop=own.stop or self._call(f"stop -t {GRACE_S:.0f}"),
            pause=own.pause or self._call("pause"),
            resume=own.resume or self._call("unpause"),
        )

    def exists_command(self) -> str:
        """Returns a command that succeeds if the container exists, even if it has stopped."""
        return f"{self._call('container inspect')} >/dev/null 2>&1"

    def is_running_command(self) -> str:
        """Returns a command that succeeds if the container is running or paused."""
        status = self._call("container inspect --format '{{.State.Status}}'")
        return f"{status} 2>/dev/null | grep -q -e running -e paused"

    def remove_command(self) -> str:
        """Returns a command that frees the name for the next start, and deletes the container's anonymous volumes as `run --rm` does.

        The engine rejects the removal while it is itself removing a container of `run --rm`, so the command repeats it until the
        container is gone.
        """
        return f"""
            attempts=0
            while {self.exists_command()}; do
                {self._call("rm -f -v")} && exit
                attempts=$((attempts + 1))
                [ $attempts -lt {_REMOVAL_TIMEOUT_S} ] || exit 1
                sleep 1
            done
        """

    def attached(self, run_command: str) -> str:
        """Returns a command that runs `run_command`, lasts for as long as the container runs, and exits with the container's code.

        `run -d` returns at once, and `compose up` exits with 0 even if the container has failed.
        """
        return f"""
            ({run_command}
            ) || exit
            if {self.is_running_command()}; then
                {self._call("logs --follow")} &
            fi
            code=$({self._call("wait")} 2>/dev/null)
            exit "${{code:-0}}"
        """

    def _call(self, arguments: str) -> str:
        return f"{self.engine} {arguments} {shlex.quote(self.name)}"


def is_valid_name(name: str) -> bool:
    return _VALID_NAME.fullmatch(name) is not None


def engine_named_by(run_command: str) -> str | None:
    """Returns the engine whose program a command calls, if there is one."""
    named = re.search(r"\b(docker|podman)(-compose)?(?=\s)", run_command)
    return named[1] if named else None


def engine_for(run_command: str) -> str | None:
    """Returns the engine that a command names, or else the first one that is installed."""
    installed = (engine for engine in ENGINES if shutil.which(engine))
    return engine_named_by(run_command) or next(installed, None)
