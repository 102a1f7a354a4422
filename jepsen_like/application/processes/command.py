"""Runs a user's shell command, and stops it together with everything that it has started.

Invariants
- The command runs in its own session, so Ctrl-C reaches only the run, which heals the cluster before it stops the application.
- The command counts as running until its background processes have exited too.
- Only its process group and its descendants are signalled.
"""

from __future__ import annotations

import contextlib
import os
import shutil
import signal
import subprocess
import time
from collections import defaultdict
from collections.abc import Callable, Iterable, Mapping
from pathlib import Path

import psutil

from raftkafka.cluster.process_control.process_table import is_alive
from raftkafka.cluster.waiting import poll_until

CANNOT_EXECUTE = (126, 127)
"""The shell's exit codes for a command that is not executable, or not found."""
_SYSTEM_SHELL = "/bin/sh"
_KEEP_EXIT_CODE = "trap 'exit $?' TERM; "
"""Without this, SIGTERM would end the shell before the application, whose exit code would be lost."""
_POLL_S = 0.1
_SCAN_INTERVAL_S = 1.0
_KILL_WAIT_S = 5.0
_TAIL_BYTES = 4096
_LINE_LENGTH = 300


class Command:
    """A shell command whose output is appended to `log`.

    `stdin` is a file descriptor. `stdout` is a file descriptor, or a file that the standard output replaces. The caller closes its
    descriptors. `watch` gets the id of each process group that must not outlive the run.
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
        self._older_sessions = set(_sessions_by_pid().values())
        """A process cannot join an existing session, so none of these has a process of the command."""
        with contextlib.ExitStack() as files:
            log_file = files.enter_context(log.open("ab"))
            self._log_start = log_file.tell()
            if stdout is None:
                stdout = log_file.fileno()
            elif isinstance(stdout, Path):
                stdout = files.enter_context(stdout.open("wb")).fileno()
            self._shell = subprocess.Popen(
                [shell_for(variables), "-c", _KEEP_EXIT_CODE + command],
                stdin=subprocess.DEVNULL if stdin is None else stdin,
                stdout=stdout,
                stderr=log_file,
                cwd=directory,
                env={**os.environ, **variables},
                start_new_session=True,
            )
        watch(self._shell.pid)
        self.log = log
        self._watch = watch
        self._members: set[psutil.Process] = set()
        self._scanned_s = 0.0

    @property
    def exit_code(self) -> int | None:
        """The exit code of the shell, or None while it runs. It is negative for a signal."""
        return self._shell.poll()

    def poll(self) -> bool:
        """Updates the set of the command's processes, and returns whether any of them runs.

        Call this regularly, because a process that leaves the session can be found only through its parent.
        """
        has_shell_exited = self.exit_code is not None
        self._members = set(filter(is_alive, self._members))
        seems_over = has_shell_exited and not self._members
        if seems_over or time.monotonic() - self._scanned_s > _SCAN_INTERVAL_S:
            self._scan()
        return not has_shell_exited or bool(self._members)

    def wait(self, timeout_s: float) -> bool:
        """Waits until all processes have exited. Returns false on timeout."""
        return poll_until(lambda: not self.poll(), timeout_s=timeout_s, interval_s=_POLL_S)

    def complete(self, timeout_s: float) -> str | None:
        """Waits for the shell, and kills what is left. Returns None for the exit code 0, and otherwise says how the command failed."""
        try:
            poll_until(lambda: not self.poll() or self.exit_code is not None, timeout_s=timeout_s)
            exit_code = self.exit_code
        finally:
            self.kill()
        return failure_text(exit_code, timeout_s=timeout_s, last_output=self.last_output())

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
        while self.poll() and time.monotonic() < deadline_s:
            self.send_signal(signal.SIGKILL)
            self.wait(_POLL_S)

    def last_output(self) -> str:
        """Returns the last line of the output that is not empty."""
        return last_line(self.log, start=self._log_start)

    def send_signal(self, number: signal.Signals, *, is_aimed: bool = False) -> None:
        """Signals all processes.

        The search for them can take a second on a busy machine, and a signal that is aimed at a moment must not wait for it. SIGKILL and
        SIGSTOP therefore first go to the process group. A process must get other signals only once, so they go to the known processes.
        """
        if number in (signal.SIGKILL, signal.SIGSTOP) and self.exit_code is None:
            with contextlib.suppress(ProcessLookupError, PermissionError):
                os.killpg(self._shell.pid, number)
        signalled_first = set(self._members) if is_aimed else set()
        self._signal_each(signalled_first, number)
        self._scan()
        self._signal_each(self._members - signalled_first, number)

    def _signal_each(self, processes: set[psutil.Process], number: signal.Signals) -> None:
        """Signals the shell first, so that it cannot start its next command."""
        shell_first = sorted(processes, key=lambda process: process.pid != self._shell.pid)
        for process in shell_first:
            with contextlib.suppress(psutil.Error):
                process.send_signal(number)

    def _scan(self) -> None:
        """Adds the processes of the command's session to its members, and all descendants of members."""
        self._scanned_s = time.monotonic()
        children: defaultdict[int, list[psutil.Process]] = defaultdict(list)
        unvisited = list(filter(is_alive, self._members))
        sessions = _sessions_by_pid()
        self._older_sessions = self._older_sessions.intersection(sessions.values()) - {self._shell.pid}  # An id may be used again.
        for pid, session in sessions.items():
            if session in self._older_sessions:
                continue
            with contextlib.suppress(psutil.Error, OSError):
                process = psutil.Process(pid)
                children[process.ppid()].append(process)
                if session == self._shell.pid:
                    unvisited.append(process)
        while unvisited:
            process = unvisited.pop()
            unvisited += children.pop(process.pid, [])
            if process not in self._members and is_alive(process):
                self._add_member(process)

    def _add_member(self, process: psutil.Process) -> None:
        # Another thread may be reading the set, so it is replaced instead of changed.
        self._members = self._members | {process}
        with contextlib.suppress(OSError):
            leads_a_group = os.getpgid(process.pid) == process.pid
            if leads_a_group and process.pid != self._shell.pid:
                self._watch(process.pid)


def _sessions_by_pid() -> dict[int, int]:
    """Returns the session of every process. That is far faster than reading the parent of each."""
    sessions = {}
    for pid in psutil.pids():
        with contextlib.suppress(OSError):
            sessions[pid] = os.getsid(pid)
    return sessions


def shell_for(variable_names: Iterable[str]) -> str:
    """Returns the shell for a command. Debian's `sh` drops a variable with a name such as `log.level`, whereas Bash passes it on."""
    if all(name.isascii() and name.isidentifier() for name in variable_names):
        return _SYSTEM_SHELL
    return shutil.which("bash") or _SYSTEM_SHELL


def failure_text(exit_code: int | None, *, timeout_s: float, last_output: str) -> str | None:
    """Says how a command failed, as the rest of a sentence about it. Returns None for the exit code 0."""
    if exit_code == 0:
        return None
    text = f"did not exit within {timeout_s:.0f} s." if exit_code is None else f"exited with code {exit_code}."
    if last_output:
        text += f" Its last output was: {last_output}"
    return text


def last_line(log: Path, *, start: int = 0) -> str:
    """Returns the last line of a log that is not empty, ignoring the bytes before `start`."""
    with log.open("rb") as file:
        file.seek(max(start, log.stat().st_size - _TAIL_BYTES))
        lines = file.read(_TAIL_BYTES).decode(errors="replace").strip().splitlines()
    if not lines:
        return ""
    return lines[-1].strip()[:_LINE_LENGTH]
