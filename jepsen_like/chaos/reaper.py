"""A small process that cleans up after a run, however the run ends.

Nodes and clients run in sessions of their own, so no signal to the run reaches them, and a paused or frozen process cannot notice that the
run has exited. The reaper reads process ids from a pipe. The pipe closes when the run exits, even by SIGKILL. The reaper then kills the
process group of each id, and deletes the run's temporary directory, or says that it could not.

Invariant: the reaper does not signal an id that another process has reused.
"""

from __future__ import annotations

import contextlib
import os
import shlex
import shutil
import signal
import subprocess
import sys
import threading
import time
from pathlib import Path
from types import TracebackType

import psutil

from raftkafka.base.program import module
from raftkafka.cluster.process_control.process_table import is_alive

_EXIT_TIMEOUT_S = 5.0


class Reaper:
    """Use it as `with Reaper(directory) as reaper`. The end of the block kills every watched process that still runs."""

    def __init__(self, directory: Path) -> None:
        self._lock = threading.Lock()
        self._process = subprocess.Popen(
            module(__name__, str(directory)), stdin=subprocess.PIPE, stdout=subprocess.DEVNULL, bufsize=0, start_new_session=True
        )

    def watch(self, pid: int) -> None:
        """Adds the process group of a child that was started with `start_new_session=True`. After `close`, it kills the group at once."""
        assert self._process.stdin is not None
        with self._lock:
            if self._process.stdin.closed:
                kill_group(pid)
                return
            with contextlib.suppress(BrokenPipeError):  # The run itself still stops its processes.
                self._process.stdin.write(b"%d\n" % pid)

    def close(self) -> None:
        """Kills the watched processes, deletes the directory, and waits for both."""
        assert self._process.stdin is not None
        with self._lock:
            self._process.stdin.close()
        self._process.wait()

    def __enter__(self) -> Reaper:
        return self

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None) -> None:
        self.close()


def kill_group(pid: int) -> None:
    """Sends SIGKILL to a process group, if it still has a process."""
    with contextlib.suppress(ProcessLookupError, PermissionError):  # macOS denies signals to a group that has only zombies
        os.killpg(pid, signal.SIGKILL)


def _reap(directory: str) -> None:
    watched: list[psutil.Process] = []
    for line in sys.stdin:
        with contextlib.suppress(psutil.NoSuchProcess):
            watched.append(psutil.Process(int(line)))
    for process in watched:
        if process.is_running() or not psutil.pid_exists(process.pid):  # A group can outlive its first process.
            kill_group(process.pid)
    deadline = time.monotonic() + _EXIT_TIMEOUT_S
    while any(map(is_alive, watched)) and time.monotonic() < deadline:  # A node that still runs could create files again.
        time.sleep(0.01)
    _delete(directory)


def _delete(directory: str) -> None:
    """Deletes as much of a directory as possible, and warns if something remains, such as the files of a container's user."""
    shutil.rmtree(directory, ignore_errors=True)
    try:
        shutil.rmtree(directory)  # The second attempt only finds the reason.
    except FileNotFoundError:
        pass
    except OSError as error:
        advice = f"If a container has written these files as another user, delete them with: sudo rm -r {shlex.quote(directory)}"
        sys.stderr.write(f"Warning: the run could not delete all files in {directory} ({error.strerror or error}). {advice}\n")


if __name__ == "__main__":
    _reap(sys.argv[1])
