"""Controls an instance with signals to the processes of its command."""

from __future__ import annotations

import signal
import time

from jepsen_like.application.processes.command import Command
from jepsen_like.application.thresholds import GRACE_S


class SignalControl:
    """The `Control` of an application whose processes descend from the `--run` command. It never raises `ControlError`."""

    def __init__(self, command: Command) -> None:
        self.command = command

    def kill(self) -> float:
        killed_s = time.time()
        self.command.send_signal(signal.SIGKILL)
        self.command.kill()
        return killed_s

    def stop(self, *, is_aimed: bool) -> int | None:
        has_exited = self.command.stop(grace_s=GRACE_S, is_aimed=is_aimed)
        return self.command.exit_code if has_exited else None

    def pause(self) -> float:
        paused_s = time.time()
        self.command.send_signal(signal.SIGSTOP)
        return paused_s

    def resume(self) -> None:
        self.command.send_signal(signal.SIGCONT)

    def close(self) -> None:
        self.command.kill()
