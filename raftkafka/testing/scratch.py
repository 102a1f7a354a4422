"""The temporary directories of test clusters.

Each belongs to the process that holds its lock. If that process is killed, the next cluster to start deletes the directory.
"""

from __future__ import annotations

import contextlib
import fcntl
import os
import shutil
import tempfile
from pathlib import Path

from raftkafka.cluster.layout import ClusterError, load_layout
from raftkafka.cluster.nodes import Nodes
from raftkafka.cluster.systems import NAME

PREFIX = "raftkafka-test-"
_LOCK = "lock"


class Scratch:
    """A locked temporary directory, which `close` deletes."""

    def __init__(self) -> None:
        self.path = Path(tempfile.mkdtemp(prefix=PREFIX)).resolve()
        # The file gets its name only once it is locked. Otherwise another process's `sweep` could take the folder for abandoned.
        unlocked = self.path / f"{_LOCK}.new"
        self._lock = os.open(unlocked, os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o600)
        fcntl.flock(self._lock, fcntl.LOCK_EX)
        unlocked.rename(self.path / _LOCK)

    def close(self) -> None:
        shutil.rmtree(self.path, ignore_errors=True)
        os.close(self._lock)


def sweep() -> None:
    """Deletes the directories whose owner has exited. Also kills their remaining nodes, since a paused node cannot exit by itself."""
    for path in Path(tempfile.gettempdir()).glob(f"{PREFIX}*"):
        try:
            lock = os.open(path / _LOCK, os.O_RDWR | os.O_CLOEXEC)
        except OSError:  # it belongs to another user, or is still being created
            continue
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except OSError:
            os.close(lock)
            continue
        with contextlib.suppress(ClusterError, OSError):
            _end_nodes(path)
        shutil.rmtree(path, ignore_errors=True)
        os.close(lock)


def _end_nodes(home: Path) -> None:
    layout = load_layout(NAME, home=home)
    if layout is not None:
        Nodes(layout).close()
