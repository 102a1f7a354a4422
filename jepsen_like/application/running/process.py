"""Runs a user's shell command, and stops it together with everything that it has started.

Invariants
- The command runs in its own session, so Ctrl-C reaches only the run, which heals the cluster before it stops the application.
- The command counts as running until its background processes have exited too.
- Only its process group and its descendants are signalled.
"""

from __future__ import annotations

import contextlib
import os
import signal
import subprocess
import time
from collections.abc import Callable, Mapping
from pathlib import Path

import psutil

from raftkafka.cluster.process_table import is_alive
from raftkafka.cluster.waiting import poll_until

BOOTSTRAP_VARIABLE = "KAFKA_BOOTSTRAP_SERVERS"
_KEEP_EXIT_CODE = "trap 'exit $?' TERM; "
"""Without this, SIGTERM would end the shell before the application, whose exit code would be lost."""
_POLL_S = 0.1
_SCAN_S = 1.0
_KILL_WAIT_S = 5.0
_TAIL_BYTES = 4096
_LINE_LENGTH = 300


class Command:
    """A shell command whose output is appended to `log`, unless `stdout` replaces a file with its standard output.

    `watch` gets the id of each process group that must not outlive the run.
    """

    def __init__(
        self,
        command: str,
        *,
        variables: Mapping[str, str],
        log: Path,
        stdin: int | None = None,
        stdout: Path | int | None = None,
        directory: Path | None = None,
        watch: Callable[[int], None] = lambda pid: None,
    ) -> None:
        self.started_s = time.time()
        self.log = log
        self._watch = watch
        with (
            log.open("ab") as output,
            stdout.open("wb") if isinstance(stdout, Path) else contextlib.nullcontext(stdout or output) as standard_output,
        ):
            self._log_start = output.tell()
            self._shell = subprocess.Popen(
                _KEEP_EXIT_CODE + command,
                shell=True,
                stdin=subprocess.DEVNULL if stdin is None else stdin,
                stdout=standard_output,
                stderr=output,
                cwd=directory,
                env={**os.environ, **variables},
                start_new_session=True,
            )
        watch(self._shell.pid)
        self._members: set[psutil.Process] = set()
        self._scanned_s = 0.0

    @property
    def exit_code(self) -> int | None:
        """The exit code of the shell, or None while it runs. It is negative for a signal."""
        return self._shell.poll()

    def is_running(self) -> bool:
        """Whether any of the command's processes runs. Call it regularly, so that it finds those that leave the process group."""
        has_exited = self.exit_code is not None
        self._members = set(filter(is_alive, self._members))
        if time.monotonic() - self._scanned_s > _SCAN_S or (has_exited and not self._members):
            self._scan()
        return not has_exited or bool(self._members)

    def wait(self, timeout_s: float) -> bool:
        """Waits until all processes have exited. Returns false on timeout."""
        return poll_until(lambda: not self.is_running(), timeout_s=timeout_s, interval_s=_POLL_S)

    def complete(self, timeout_s: float) -> str | None:
        """Waits for the shell, and kills what is left. Returns None for the exit code 0, and otherwise says how the command failed."""
        try:
            poll_until(lambda: not self.is_running() or self.exit_code is not None, timeout_s=timeout_s)
            exit_code = self.exit_code
        finally:
            self.kill()
        how = f"did not exit within {timeout_s:.0f} s" if exit_code is None else f"exited with code {exit_code}"
        output = f" Its last output was: {self.last_output()}" if self.last_output() else ""
        return None if exit_code == 0 else f"{how}.{output}"

    def stop(self, *, grace_s: float, is_aimed: bool = False) -> bool:
        """Sends SIGTERM, and SIGKILL after `grace_s`. Returns whether SIGTERM was enough."""
        try:
            self.send_signal(signal.SIGTERM, is_aimed=is_aimed)
            return self.wait(grace_s)
        finally:
            self.kill()

    def kill(self) -> None:
        """Kills all processes."""
        deadline_s = time.monotonic() + _KILL_WAIT_S
        while self.is_running() and time.monotonic() < deadline_s:
            self.send_signal(signal.SIGKILL)
            self.wait(_POLL_S)

    def last_output(self) -> str:
        """Returns the last line of the output that is not empty."""
        with self.log.open("rb") as log:
            log.seek(max(self._log_start, self.log.stat().st_size - _TAIL_BYTES))
            lines = log.read(_TAIL_BYTES).decode(errors="replace").strip().splitlines()
        return lines[-1].strip()[:_LINE_LENGTH] if lines else ""

    def send_signal(self, number: signal.Signals, *, is_aimed: bool = False) -> None:
        """Signals all processes. The search for them can take a second on a busy machine, and an aimed signal must not wait for it.

        SIGKILL and SIGSTOP first go to the process group. A process must get other signals only once, so they go to the known processes.
        """
        if number in (signal.SIGKILL, signal.SIGSTOP) and self.exit_code is None:
            with contextlib.suppress(ProcessLookupError, PermissionError):
                os.killpg(self._shell.pid, number)
        signalled = set(self._members) if is_aimed else set()
        self._signal_each(signalled, number)
        self._scan()
        self._signal_each(self._members - signalled, number)

    def _signal_each(self, processes: set[psutil.Process], number: signal.Signals) -> None:
        for each in sorted(processes, key=lambda each: each.pid != self._shell.pid):  # The shell must not start its next command.
            with contextlib.suppress(psutil.Error):
                each.send_signal(number)

    def _scan(self) -> None:
        """Finds the processes of the command's session, and all their descendants."""
        self._scanned_s = time.monotonic()
        children: dict[int, list[psutil.Process]] = {}
        found = list(filter(is_alive, self._members))
        for each in psutil.process_iter():
            with contextlib.suppress(psutil.Error, OSError):
                children.setdefault(each.ppid(), []).append(each)
                if os.getsid(each.pid) == self._shell.pid:
                    found.append(each)
        for each in found:
            found += children.pop(each.pid, [])
        for each in set(filter(is_alive, found)) - self._members:
            self._members.add(each)
            with contextlib.suppress(OSError):
                if os.getpgid(each.pid) == each.pid != self._shell.pid:
                    self._watch(each.pid)
