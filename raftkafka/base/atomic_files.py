"""Replaces files atomically. Afterwards the file has its new content, or an `OSError` was raised and the file has its old content.

Opening a file for writing empties it, and on a full disk it would stay empty or truncated. So the new content is written to a temporary
file, fsynced, and renamed. A path that is not a regular file, such as a pipe or a terminal, is written directly.

This module is for files that users and tools read. A broker writes its own files through `base.disk`.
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
    """Creates or atomically replaces a file. Text is encoded as UTF-8."""
    with atomic_writer(path) as file:
        file.write(content.encode() if isinstance(content, str) else content)


@contextlib.contextmanager
def atomic_writer(path: Path) -> Iterator[BinaryIO]:
    """Yields a temporary file that replaces `path` when the block ends without an exception."""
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
    sync_directory(path.parent)


def sync_directory(directory: Path) -> None:
    """Makes the creation, renaming and deletion of the files in a directory durable."""
    descriptor = os.open(directory, os.O_RDONLY)
    try:
        sync_file(descriptor)
    finally:
        os.close(descriptor)
