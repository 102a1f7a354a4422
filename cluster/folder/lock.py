"""The lock that lets only one command at a time change a cluster.

It is a `flock` on the cluster's directory. The kernel releases it when the command ends in any way, and it needs no space on a full disk.
"""

from __future__ import annotations

import contextlib
import fcntl
import os
import sys
import time
from collections.abc import Iterator
from pathlib import Path

from raftkafka.cluster.layout import OWN_HOME

_POLL_S = 0.02
_QUIET_S = 1.0


@contextlib.contextmanager
def cluster_lock(directory: Path, *, create: bool = False, wait: bool = True) -> Iterator[bool]:
    """Yields whether the caller may change the cluster. That is false only without `wait`, while another command has the lock.

    With `create`, a missing directory is created, and is removed again if the caller leaves it empty. Otherwise it needs no lock.
    """
    notice_at: float | None = time.monotonic() + _QUIET_S
    while True:
        try:
            if create:
                directory.mkdir(parents=True, exist_ok=True)
            descriptor = os.open(directory, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
        except FileNotFoundError:
            if create and os.path.exists(directory.parent.parent):
                continue  # another command has just deleted it
            if create:
                raise
            break
        try:
            if _try_lock(descriptor, directory):
                try:
                    yield True
                finally:
                    if create:
                        remove_empty_directory(directory)
                return
        finally:
            os.close(descriptor)
        if not wait:
            yield False
            return
        if notice_at is not None and time.monotonic() >= notice_at:
            print(f"waiting for another command on cluster {directory.name} to finish", file=sys.stderr, flush=True)
            notice_at = None
        time.sleep(_POLL_S)
    yield True


def remove_empty_directory(directory: Path) -> None:
    """Removes a cluster's directory if it is empty, and then `.raftkafka` if it holds no other cluster."""
    with contextlib.suppress(OSError):
        directory.rmdir()
    if directory.parent.name == OWN_HOME:
        with contextlib.suppress(OSError):
            directory.parent.rmdir()


def _try_lock(descriptor: int, directory: Path) -> bool:
    """Whether the lock was taken, and the previous holder has not deleted the directory."""
    try:
        fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
        return os.path.samestat(os.fstat(descriptor), os.stat(directory))
    except (BlockingIOError, FileNotFoundError):
        return False
