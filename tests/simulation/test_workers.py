"""The worker processes of the simulator's commands."""

from __future__ import annotations

import contextlib
import subprocess
import sys

import psutil

PARENT = """
import time
from raftkafka.cli.simulator.jobs import Workers

with Workers(2) as workers:
    for _ in workers.map(time.sleep, [0, 600, 600]):
        print(flush=True)
"""


def test_workers_exit_when_their_parent_is_terminated() -> None:
    with subprocess.Popen([sys.executable, "-c", PARENT], stdout=subprocess.PIPE) as parent:
        parent.stdout.readline()
        workers = psutil.Process(parent.pid).children()
        try:
            assert len(workers) >= 2
            parent.terminate()
            parent.communicate(timeout=60)  # The workers have inherited the pipe, so it ends only when they have exited.
        finally:
            for worker in workers:
                with contextlib.suppress(psutil.NoSuchProcess):
                    worker.kill()
            parent.kill()
