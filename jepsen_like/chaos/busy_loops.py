"""Processes that only use CPU time, to make the machine as busy as a CI worker or a laptop.

Invariants
- Each loop runs in a session of its own, as each broker does. With autogroup scheduling, Linux divides CPU time between sessions first, so
  twenty loops in one session would together get only the share of one broker.
- No loop outlives this process, even after SIGKILL: a loop exits when its parent changes.
"""

from __future__ import annotations

import contextlib
import os
import resource
import subprocess
import sys
from collections.abc import Iterator

import attrs

_LOOP = "import os, sys\nwhile os.getppid() == int(sys.argv[1]):\n    for _ in range(1_000_000): pass"


@attrs.define(eq=False)
class BusyLoops:
    """The running loops. `cpu_s` is the CPU time that they used together, and is known once they have ended."""

    processes: list[subprocess.Popen[bytes]] = attrs.field(factory=list)
    cpu_s: float = 0.0


@contextlib.contextmanager
def busy_loops(count: int) -> Iterator[BusyLoops]:
    """Runs `count` busy loops, at the priority of this process, until the block ends."""
    loops = BusyLoops()
    command = [sys.executable, "-I", "-S", "-c", _LOOP, str(os.getpid())]
    try:
        for _ in range(count):
            loops.processes.append(subprocess.Popen(command, stdin=subprocess.DEVNULL, start_new_session=True))
        yield loops
    finally:
        before_s = _cpu_of_ended_children_s()
        for process in loops.processes:
            process.kill()
        for process in loops.processes:
            process.wait()
        loops.cpu_s = _cpu_of_ended_children_s() - before_s


def _cpu_of_ended_children_s() -> float:
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime
