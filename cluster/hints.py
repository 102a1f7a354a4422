"""Helpers for messages that tell the user which command to run next."""

from __future__ import annotations

from pathlib import Path

from raftkafka.base.advice import suggested_command

DEFAULT_NAME = "dev"


def advise(cluster: str, target: str, **variables: object) -> str:
    """Returns the command line for a Makefile target on this cluster, as `make` or `raftkafka` syntax."""
    return suggested_command(target, **variables, **({} if cluster == DEFAULT_NAME else {"NAME": cluster}))


def unusable(error: OSError) -> str:
    """Returns the error message for a cluster file or directory that cannot be accessed."""
    where = f"{error.filename}: " if error.filename else ""
    return f"{where}{error.strerror or error}. Clusters are kept in .raftkafka here; RAFTKAFKA_HOME=<folder> keeps them elsewhere."


def short_path(path: Path) -> str:
    """Returns the path relative to the current directory if it is inside it, else unchanged."""
    return str(path.relative_to(Path.cwd()) if path.is_relative_to(Path.cwd()) else path)
