"""Runs `--setup` in a small process, the keeper, which stops everything that the command has left running when the run ends.

A daemon such as that of `pg_ctl start` leaves its session and loses its parent within milliseconds. The keeper still finds it: on Linux,
orphans become the keeper's children, and on every system they inherit a variable with a random value.

The keeper reads its arguments as a line of JSON, writes the command's exit code to its standard output, and waits until its standard input
closes. That also happens when the run is killed, even by SIGKILL.

Invariant: the keeper signals only its descendants, and processes that have inherited its variable.
"""

from __future__ import annotations

import contextlib
import json
import os
import secrets
import selectors
import shutil
import signal
import subprocess
import sys
import threading
from collections.abc import Mapping
from pathlib import Path

import psutil

from jepsen_like.application.processes.command import failure_text, last_line, shell_for
from raftkafka.base.program import module
from raftkafka.cluster.process_control.process_table import is_alive
from raftkafka.cluster.waiting import poll_until
from raftkafka.operating_system import adopt_orphans

_MARK = "RAFTKAFKA_SETUP_ID"
_ORDERLY_END = b"stop\n"
_SIGNAL_WAIT_S = 10.0


class SetupKeeper:
    """The run's end of the keeper. `scratch` is the run's temporary directory."""

    def __init__(self, command: str, *, variables: Mapping[str, str], log: Path, directory: Path | None, scratch: Path) -> None:
        self._log = log
        with log.open("ab") as log_file:
            self._process = subprocess.Popen(
                module(__name__), stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=log_file, start_new_session=True
            )
        # The keeper does not get the variables itself, because PYTHONPATH and the like must affect only the command.
        request = {"command": command, "variables": dict(variables), "directory": str(directory or Path.cwd()), "scratch": str(scratch)}
        assert self._process.stdin is not None
        self._process.stdin.write(json.dumps(request).encode() + b"\n")
        self._process.stdin.flush()

    def wait_for_command(self, timeout_s: float) -> str | None:
        """Waits for the command, but not for its background processes. Returns None if it succeeds, and otherwise says how it failed."""
        assert self._process.stdout is not None
        with selectors.DefaultSelector() as selector:
            selector.register(self._process.stdout, selectors.EVENT_READ)
            has_ended = bool(selector.select(timeout_s))
        exit_code = None
        if has_ended:
            line = self._process.stdout.readline()
            exit_code = int(line) if line else self._process.wait()
        return failure_text(exit_code, timeout_s=timeout_s, last_output=last_line(self._log))

    def close(self) -> None:
        """Stops the command's processes, and waits until they have exited."""
        self._process.communicate(_ORDERLY_END)


def _keep(command: str, *, variables: Mapping[str, str], directory: str, scratch: str) -> None:
    adopt_orphans()
    mark = secrets.token_hex(16)
    shell = subprocess.Popen(
        [shell_for(variables), "-c", command],
        stdin=subprocess.DEVNULL,
        stdout=sys.stderr,
        cwd=directory,
        env={**os.environ, **variables, _MARK: mark},
        start_new_session=True,
    )
    threading.Thread(target=_wait_for_children, args=(shell.pid,), daemon=True).start()
    was_run_killed = sys.stdin.buffer.read() != _ORDERLY_END
    _stop_processes(mark)
    if was_run_killed:
        # The run's reaper has deleted the directory while a database may still have been writing to it.
        shutil.rmtree(scratch, ignore_errors=True)


def _wait_for_children(shell_pid: int) -> None:
    """Reports the shell's exit code. It also collects the adopted children, because `pg_ctl stop` would take a zombie for a server."""
    with contextlib.suppress(ChildProcessError):
        while True:
            pid, status = os.wait()
            if pid == shell_pid:
                with contextlib.suppress(BrokenPipeError):
                    os.write(sys.stdout.fileno(), b"%d\n" % os.waitstatus_to_exitcode(status))


def _stop_processes(mark: str) -> None:
    """Sends SIGTERM, and later SIGKILL to the processes that are left or have been started since."""
    for number in (signal.SIGTERM, signal.SIGKILL):
        _signal_and_wait(started_processes(mark), number)


def _signal_and_wait(processes: set[psutil.Process], number: signal.Signals) -> None:
    for process in processes:
        with contextlib.suppress(psutil.Error):
            process.send_signal(number)
    poll_until(lambda: not any(map(is_alive, processes)), timeout_s=_SIGNAL_WAIT_S)


def started_processes(mark: str) -> set[psutil.Process]:
    """Returns the keeper's descendants, the processes with its variable, and their descendants."""
    found = set(psutil.Process().children(recursive=True))
    for process in psutil.process_iter():
        with contextlib.suppress(psutil.Error, OSError):
            if process not in found and process.environ().get(_MARK) == mark:
                found.add(process)
                found.update(process.children(recursive=True))
    return found


if __name__ == "__main__":
    _keep(**json.loads(sys.stdin.buffer.readline()))
