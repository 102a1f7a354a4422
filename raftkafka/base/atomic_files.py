"""Files that people and tools read, replaced as a whole: afterwards there is the new content, or an `OSError` and what was there before.

A file that is opened for writing is empty at once, and on a full disk it stays empty or cut off. So the new content is written beside it,
made stable, and then takes its name. What is no regular file (a pipe, a terminal) is written to as it is. A broker's own files go through
`base.disk`.
"""

from __future__ import annotations

import contextlib
import os
import shutil
from collections.abc import Iterator
from pathlib import Path
from typing import BinaryIO

from raftkafka.operating_system import sync_file


def write_atomically(path: Path, content: str | bytes) -> None:
    """Replaces the file, or creates it; text becomes UTF-8."""
    with atomic_writer(path) as file:
        file.write(content.encode() if isinstance(content, str) else content)


@contextlib.contextmanager
def atomic_writer(path: Path) -> Iterator[BinaryIO]:
    """A file to write the new content to; it takes the place of the old one when the block ends without an error."""
    if path.exists() and not path.is_file():
        with path.open("wb") as file:
            yield file
        return
    path = Path(os.path.realpath(path))
    temporary = path.with_name(f".{path.name[:200]}.{os.getpid()}.new")
    try:
        with temporary.open("wb") as file:
            yield file
            file.flush()
            sync_file(file.fileno())
        if path.exists():
            shutil.copymode(path, temporary)
        temporary.replace(path)
    except BaseException:
        with contextlib.suppress(OSError):
            temporary.unlink(missing_ok=True)
        raise
    _sync_directory(path.parent)


def _sync_directory(directory: Path) -> None:
    descriptor = os.open(directory, os.O_RDONLY)
    try:
        sync_file(descriptor)
    finally:
        os.close(descriptor)
