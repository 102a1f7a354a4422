"""Creates the directories that a run offers to the user's commands. They are deleted with the run's temporary directory."""

from __future__ import annotations

import os
import stat
from pathlib import Path

_WRITABLE_BY_ALL = 0o1777
"""The mode of /tmp. A container, or a database that root starts, runs as another user."""


class Directories:
    """The directory that all commands share, and a private one for each instance. `parent` is the run's temporary directory."""

    def __init__(self, parent: Path, instance_count: int) -> None:
        if os.geteuid() == 0:
            _let_other_users_pass(parent)
        self.shared = _make(parent / "application")
        self.of_instance = {number: _make(parent / f"instance-{number}") for number in range(1, instance_count + 1)}


def _make(directory: Path) -> Path:
    directory.mkdir(exist_ok=True)
    directory.chmod(_WRITABLE_BY_ALL)
    return directory


def _let_other_users_pass(parent: Path) -> None:
    """Lets other users reach the commands' directories, because PostgreSQL, for example, refuses to run as root.

    The brokers' data and captures hold the user's records, so they are made private first.
    """
    for entry in parent.iterdir():
        entry.chmod(entry.stat().st_mode & stat.S_IRWXU)
    parent.chmod(stat.S_IRWXU | stat.S_IXGRP | stat.S_IXOTH)
