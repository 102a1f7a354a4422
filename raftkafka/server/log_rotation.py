"""Rotates the file that receives a node's stdout and stderr, so that a node can run for weeks. `base.log_files` reads the files.

The node redirects the descriptors themselves, so the traceback of a crash also goes to the current file.

Invariants
- A file is renamed and never copied or truncated, so a rotation loses no line.
- A failed rotation leaves the node writing to the same file under the same name.
"""

from __future__ import annotations

import os
from collections.abc import Sequence
from pathlib import Path

from raftkafka.base import log_files
from raftkafka.server.log import ServerLog

MAX_FILE_BYTES = 10 * 1024 * 1024
MAX_ROTATED_FILES = 4
_STDOUT_AND_STDERR = (1, 2)


class LogRotation:
    """Rotates the log at `path`, to which all `descriptors` write."""

    def __init__(self, path: Path, log: ServerLog, *, descriptors: Sequence[int] = _STDOUT_AND_STDERR) -> None:
        self._path = path
        self._log = log
        self._descriptors = descriptors
        self._has_failed = False

    def check(self) -> None:
        """Rotates the log if it has reached `MAX_FILE_BYTES`. Logs only the first of several failures in a row."""
        written = os.fstat(self._descriptors[0])
        if written.st_size < MAX_FILE_BYTES:
            return
        try:
            rotated = self._rotate(written)
        except OSError as error:
            if not self._has_failed:
                self._log.warning("log-not-rotated", path=self._path, reason=error.strerror or str(error))
            self._has_failed = True
        else:
            self._has_failed = False
            self._log.info("log-rotated", earlier_lines=rotated or "were moved or deleted")

    def _rotate(self, written: os.stat_result) -> Path | None:
        """Begins a new file. Returns the new name of the full one, or None if another program has moved or deleted it."""
        if not self._path.exists() or not os.path.samestat(self._path.stat(), written):
            self._redirect()
            return None
        # Deleting comes first, because it makes room on a full disk.
        for oldest in log_files.rotated_files(self._path)[: 1 - MAX_ROTATED_FILES]:
            oldest.unlink(missing_ok=True)
        rotated = log_files.rotated_path(self._path, log_files.end_position(self._path))
        self._path.rename(rotated)
        try:
            self._redirect()
        except OSError:
            rotated.rename(self._path)
            raise
        return rotated

    def _redirect(self) -> None:
        """Makes the descriptors append to the file at the log's path, which is created if necessary."""
        with self._path.open("ab") as file:
            for descriptor in self._descriptors:
                os.dup2(file.fileno(), descriptor)
