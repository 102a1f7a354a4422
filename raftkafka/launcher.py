"""The one place that starts a node as a background process.

`raftkafka cluster`, test clusters, chaos runs, the benchmark and `kafka-server-start -daemon` all use `launch`.

Invariants
- The process runs in its own session. Ctrl-C therefore reaches only the command that started it, which decides whether to stop the node.
- The process starts with SIGUSR1 ignored. That signal tells a node to reload its network faults, and would kill a node that has not
  installed its handler yet. The node reads the faults itself when it installs the handler.
"""

from __future__ import annotations

import signal
import subprocess
import threading
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager


def launch(
    command: Sequence[str], *, output: int, env: Mapping[str, str] | None = None, pass_fds: Sequence[int] = ()
) -> subprocess.Popen[bytes]:
    """Starts a background process that writes its stdout and stderr to the file descriptor `output`."""
    with fault_signal_ignored():
        return subprocess.Popen(
            command, stdin=subprocess.DEVNULL, stdout=output, stderr=output, env=env, start_new_session=True, pass_fds=pass_fds
        )


def detach(process: subprocess.Popen[bytes]) -> int:
    """Lets a process outlive this one without a `ResourceWarning`, and returns its pid."""
    process.returncode = 0
    return process.pid


@contextmanager
def fault_signal_ignored() -> Iterator[None]:
    """Ignores SIGUSR1 during the block, so that child processes inherit that.

    Only the main thread can change a signal handler. A program that launches nodes from other threads must enter this block in its main
    thread first.
    """
    if threading.current_thread() is not threading.main_thread():
        yield
        return
    before = signal.signal(signal.SIGUSR1, signal.SIG_IGN)
    try:
        yield
    finally:
        signal.signal(signal.SIGUSR1, before)
