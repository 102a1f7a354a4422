"""Helpers for messages that tell the user which command to run next."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path

from raftkafka.base.advice import suggested_command

DEFAULT_NAME = "dev"
MAX_LISTED = 5


def advise(cluster: str, target: str, **variables: object) -> str:
    """Returns the command line for a Makefile target on this cluster, as `make` or `raftkafka` syntax."""
    return suggested_command(target, **variables, **({} if cluster == DEFAULT_NAME else {"NAME": cluster}))


def unusable(error: OSError) -> str:
    """Returns the error message for a cluster file or directory that cannot be accessed."""
    where = f"{error.filename}: " if error.filename else ""
    return f"{where}{error.strerror or error}. Clusters are kept in .raftkafka here; RAFTKAFKA_HOME=<folder> keeps them elsewhere."


def counted(number: int, noun: str) -> str:
    """Returns a number with its noun, as in "1 topic" or "2 topics"."""
    return f"{number} {noun}" if number == 1 else f"{number} {noun}s"


def listed(names: Sequence[str]) -> str:
    """Returns the first few names, and the number of the others."""
    shown = ", ".join(names[:MAX_LISTED])
    return f"{shown} and {len(names) - MAX_LISTED} more" if len(names) > MAX_LISTED else shown


def short_path(path: Path) -> str:
    """Returns the path relative to the current directory if it is inside it, else unchanged."""
    return str(path.relative_to(Path.cwd()) if path.is_relative_to(Path.cwd()) else path)
