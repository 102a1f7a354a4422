"""Divides the trials among the jobs of a run. A job claims a trial when it is free, so a job that is stuck delays no other trial."""

from __future__ import annotations

import hashlib
import os
from collections.abc import Iterable
from pathlib import Path

_STOP_FILE = "stop"


class Claims:
    """Each claim is an empty file in a directory that all jobs share. Only one process can create it."""

    def __init__(self, directory: Path) -> None:
        self._directory = directory

    def try_claim(self, trial_name: str) -> bool:
        """Claims a trial. Returns false if another job has it."""
        try:
            (self._directory / _file_name_of(trial_name)).touch(exist_ok=False)
        except FileExistsError:
            return False
        return True

    def is_claimed(self, trial_name: str) -> bool:
        return (self._directory / _file_name_of(trial_name)).exists()

    def unclaimed(self, trial_names: Iterable[str]) -> set[str]:
        """Returns the names that no job has claimed. It reads the directory once, because a thorough run has hundreds of trials."""
        file_names = set(os.listdir(self._directory))
        return {name for name in trial_names if _file_name_of(name) not in file_names}

    def stop(self) -> None:
        """Tells all jobs to begin no further trial."""
        (self._directory / _STOP_FILE).touch()

    @property
    def is_stopped(self) -> bool:
        return (self._directory / _STOP_FILE).exists()


def _file_name_of(trial_name: str) -> str:
    # A name with a topic can be too long for a file, and can differ from another one only in case.
    return hashlib.sha256(trial_name.encode()).hexdigest()
