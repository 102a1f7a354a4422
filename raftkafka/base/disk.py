"""The disk interface of a node. Reads and buffered appends are synchronous calls, and fsync is an effect (`Persist`).

Invariants
- The result of `append`, `truncate`, `rename` and `delete` is visible to later reads immediately. It is durable only after a `Persist`
  that names the path has completed. Until then it survives a process crash, but a power failure may lose it.
- Paths are relative to the node's data root, and use `/` as the separator.

Implementations: `server.disk` (the real file system) and `simulation.disk` (which can lose unsynced bytes).
"""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import closing
from typing import Protocol

import attrs

Buffer = bytes | bytearray | memoryview


@attrs.define
class FileWrite:
    """An atomic replacement of a small file. After a crash, the file has either its complete old content or its complete new content."""

    path: str
    data: bytes
    skip_if_directory_missing: bool = False
    """If true, the write is skipped without an error when its directory has been deleted or renamed in the meantime."""
    is_superseded: bool = attrs.field(default=False, init=False)
    """Its owner sets this before it replaces the file with `Disk.replace_file`. This write can then no longer undo that one."""


@attrs.frozen
class Persist:
    """An effect that tells the runtime to perform `writes`, fsync the paths in `syncs`, and then report the token to the state machine.

    The next effect of the same state machine starts only after that. This is all it takes to implement "persist before send".
    """

    token: int
    writes: tuple[FileWrite, ...] = ()
    syncs: tuple[str, ...] = ()


@attrs.frozen(kw_only=True)
class FileStamp:
    """What a copy of a file does not preserve. A new file has another `inode`, and a write in place sets `change_time_ns`.

    A file system may reuse the inode of a deleted file, and some file shares change the inodes at each mount. The device number is left
    out, because it can change with a reboot or a new container.
    """

    inode: int
    change_time_ns: int


class DiskFile(Protocol):
    """An open file. Every method may raise `DiskError`, after which the state of the file is unknown and its owner goes offline."""

    @property
    def path(self) -> str: ...

    @property
    def size_bytes(self) -> int: ...

    def append(self, buffers: Sequence[Buffer]) -> None:
        """Appends the buffers in order. The caller may reuse them after the call returns."""

    def read(self, position: int, length: int) -> bytes:
        """Returns `length` bytes from `position`, or fewer at the end of the file."""

    def truncate(self, size_bytes: int) -> None: ...

    def close(self) -> None: ...


class MappedWords(Protocol):
    """A file in memory, as unsigned 64-bit words in the host's byte order. A store survives a process crash, like an append."""

    def __setitem__(self, index: int, value: int, /) -> None: ...


class Disk(Protocol):
    """A node's file system. Every method may raise `DiskError`."""

    @property
    def boot_id(self) -> str:
        """An id that changes whenever the host reboots and may therefore have lost unsynced data. It is empty if unknown."""

    def mount_id(self, path: str) -> str:
        """Returns an id that changes when the file system of this path is mounted again, which can lose such data too. It may be empty."""

    def open(self, path: str, *, create: bool = False) -> DiskFile: ...

    def map_words(self, path: str) -> MappedWords:
        """Maps an existing file into memory, at its current size. The mapping ends when nothing refers to it."""

    def exists(self, path: str) -> bool:
        """Returns whether the path exists. Raises `DiskError` if the disk has failed, because the file may still be there."""

    def stamp(self, path: str) -> FileStamp:
        """Returns the stamp of an existing file."""

    def list_dir(self, path: str) -> list[str]:
        """Returns the sorted names in a directory, or an empty list if the directory does not exist."""

    def make_dir(self, path: str) -> None:
        """Creates a directory and its parents, unless they already exist."""

    def read_file(self, path: str) -> bytes: ...

    def replace_file(self, path: str, data: bytes) -> None:
        """Atomically replaces a small file, and returns when the new content is durable.

        This blocks the whole node, so it is only for rare writes. `Persist.writes` does the same without blocking.
        """

    def fsync(self, path: str) -> None:
        """Returns when a file, or its deletion, is durable. Like `replace_file`, this blocks the whole node."""

    def rename(self, path: str, new_path: str) -> None:
        """Renames a file or directory. Open files stay usable, including those directly inside a renamed directory."""

    def delete(self, path: str) -> None:
        """Deletes a file, or a directory with all its contents. A missing path is not an error."""

    def space(self, path: str) -> tuple[int, int]:
        """Returns the total and the usable bytes of the file system that contains the path. An unknown value is -1."""

    def persist(self, persist: Persist) -> None:
        """Executes a `Persist`. Only the runtime calls this (the server does so in a worker thread), never a state machine."""


def page_cache_id(disk: Disk, path: str) -> str:
    """Returns an id that stays the same while the operating system keeps the unsynced data below this path. It is empty if unknown."""
    return disk.boot_id + disk.mount_id(path) if disk.boot_id else ""


def current_page_cache_ids(disk: Disk, path: str) -> set[str]:
    """Returns the stored ids which show that no unsynced data was lost since. Earlier releases store only the boot id."""
    return {page_cache_id(disk, path), disk.boot_id} - {""}


def write_new_file(disk: Disk, path: str, data: bytes) -> None:
    """Writes a small file non-atomically. Use this only when the old content is worthless.

    The file is visible immediately, and durable after a `Persist` has named it. Until then a power failure may leave it missing, empty or
    truncated, and the reader must treat these three cases alike.
    """
    disk.delete(path)
    append_to_file(disk, path, data)


def append_to_file(disk: Disk, path: str, data: bytes) -> None:
    """Appends to a file that is not open, and creates it if it is missing."""
    with closing(disk.open(path, create=True)) as file:
        if data:
            file.append([data])
