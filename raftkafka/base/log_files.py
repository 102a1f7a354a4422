"""Names and reads the files of a node's log, such as `broker.log`, which the node rotates (`server.log_rotation`).

A *position* counts all bytes that were ever written to the log, so it stays valid across rotations. A rotated file has the position of its
end in its name, as in `broker.log.000010485812`. The current file begins where the newest rotated file ends.
"""

from __future__ import annotations

import contextlib
import re
from pathlib import Path

_POSITION_DIGITS = 12


def rotated_path(path: Path, end_position: int) -> Path:
    """Returns the name of the rotated file that ends at this position. Sorting such names puts the oldest first."""
    return path.with_name(f"{path.name}.{end_position:0{_POSITION_DIGITS}}")


def rotated_ends(path: Path) -> list[int]:
    """Returns the end positions of a log's rotated files in ascending order."""
    pattern = re.compile(rf"{re.escape(path.name)}\.([0-9]{{{_POSITION_DIGITS},}})")
    try:
        matches = [pattern.fullmatch(sibling.name) for sibling in path.parent.iterdir()]
    except (FileNotFoundError, NotADirectoryError):
        return []
    return sorted(int(match[1]) for match in matches if match)


def rotated_files(path: Path) -> list[Path]:
    """Returns a log's rotated files, oldest first."""
    return [rotated_path(path, end_position) for end_position in rotated_ends(path)]


def end_position(path: Path) -> int:
    """Returns the position at which the next line will be written. It is 0 if the log does not exist."""
    while True:
        ends = rotated_ends(path)
        size_bytes = 0
        with contextlib.suppress(FileNotFoundError):
            size_bytes = path.stat().st_size
        if rotated_ends(path) == ends:  # otherwise the node has rotated the log meanwhile
            return max(ends, default=0) + size_bytes


def read_log(path: Path, start_position: int = 0) -> bytes:
    """Returns everything from a position on that the current and the rotated files still hold."""
    while True:
        ends = rotated_ends(path)
        parts = [_read_last(rotated_path(path, end), end - start_position) for end in ends if end > start_position]
        with contextlib.suppress(FileNotFoundError), path.open("rb") as current:
            current.seek(max(start_position - max(ends, default=0), 0))
            parts.append(current.read())
        if rotated_ends(path) == ends:  # otherwise the node has rotated the log meanwhile
            return b"".join(parts)


def read_tail(path: Path, size_bytes: int) -> bytes:
    """Returns about the last `size_bytes` of a log. The result may begin in the middle of a line."""
    return read_log(path, max(end_position(path) - size_bytes, 0))


def _read_last(path: Path, size_bytes: int) -> bytes:
    """Returns up to `size_bytes` from the end of a file, or nothing if it has been deleted."""
    try:
        with path.open("rb") as file:
            file.seek(max(file.seek(0, 2) - size_bytes, 0))
            return file.read()
    except FileNotFoundError:
        return b""
