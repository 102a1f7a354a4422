"""Checks the format version of raftkafka's own files.

A file in a newer format is rejected with a clear error and left unchanged. If it were parsed anyway, it could be mistaken for a corrupt
file and be truncated or replaced.

In a JSON file, the key `version` holds the format version. A file without that key has version 1.
"""

from __future__ import annotations

from pathlib import Path
from typing import Any

from raftkafka.base.text_files import parse_json, read_text_file


class NewerFormat(Exception):
    """A newer version of raftkafka wrote this file. `unit` is the word that the message uses for the version number."""

    def __init__(self, file: object, *, found: int, newest: int, unit: str = "format") -> None:
        super().__init__(f"{file} was written by a newer version of raftkafka ({unit} {found}; this one reads up to {newest})")


def require_known_format(file: object, found: Any, *, newest: int) -> None:
    """Raises `NewerFormat` if the version `found` is greater than `newest`, and `ValueError` if it is not a number."""
    try:
        number = int(found)
    except (TypeError, ValueError, OverflowError):
        raise ValueError(f"its version {found!r} is not an integer") from None
    if number > newest:
        raise NewerFormat(file, found=number, newest=newest)


def read_own_json(path: Path | str, *, newest: int = 1) -> dict[str, Any]:
    """Returns the object in one of raftkafka's JSON files, which a user may have edited.

    Raises `OSError`, `NewerFormat`, or `ValueError` if the file is corrupt.
    """
    stored = parse_json(read_text_file(path))
    if not isinstance(stored, dict):
        raise ValueError("it is not a JSON object")
    require_known_format(path, stored.get("version", 1), newest=newest)
    return stored
