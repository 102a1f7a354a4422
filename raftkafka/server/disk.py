"""Implements `Disk` on the real file system: `pwritev` appends, `pread` reads, and `persist` calls fsync.

Invariants
- `persist` runs in worker threads, several at a time, and opens its own descriptors. Every other method runs in the node's thread.
- A file is durable only when its directory entry is. So `persist` also syncs each ancestor directory in which an entry was created,
  renamed or deleted since that directory was last synced. Only directories that still exist are remembered for that.
- A failed fsync is never retried, because the page cache may have dropped the data. The caller gets `DiskError`.
- The kernel may do a short write, for example on a nearly full disk. The rest is then written, or the caller gets `DiskError`. After the
  error, an appended file has its previous size and a replaced file has its old content.
- At most one file object appends to a path, because the object caches the file's size.

Descriptors are opened on first use. Above `max_open_files` they are closed with the second-chance algorithm, so thousands of idle segments
need no descriptors. Sources: fsync(2), open(2); "Can Applications Recover from fsync Failures?" (ATC 2020).
"""

from __future__ import annotations

import contextlib
import errno
import itertools
import mmap
import os
import shutil
import threading
import time
from collections.abc import Callable, Iterator, Sequence

import attrs

from raftkafka.base.disk import Buffer, FileStamp, FileWrite, MappedWords, Persist
from raftkafka.base.errors import DiskError
from raftkafka.operating_system import boot_id, mount_id, sync_batch, sync_file, write_buffers

MAX_OPEN_FILES = 2048

REPLACING_SUFFIX = ".replacing"
"""The suffix of the temporary file of an atomic replacement. A crash may leave such a file behind, and `list_dir` hides it."""

_CLOSED = -1


@attrs.frozen(kw_only=True)
class DiskFaults:
    """An injected slow or full disk (`server.faults`). `free_bytes` is how much more can be written, or None for no limit."""

    append_delay_ms: int = 0
    fsync_delay_ms: int = 0
    free_bytes: int | None = None


_UNREACHABLE_PATH_ERRORS = (errno.ENOENT, errno.ENOTDIR, errno.ENAMETOOLONG, errno.ELOOP, errno.EACCES)
"""The errors that describe a path, and not the state of the disk."""


class PosixFile:
    """A `DiskFile`. It stays usable when its path or directory is renamed, and when the disk closes its descriptor to make room."""

    __slots__ = ("_descriptor", "_disk", "_has_partial_append", "_path", "_size_bytes", "recently_used")

    def __init__(self, disk: PosixDisk, path: str) -> None:
        self._disk = disk
        self._path = path
        self._descriptor = _CLOSED
        self._size_bytes = 0
        self._has_partial_append = False
        """Whether a failed append left bytes after the logical end of the file, and they could not be truncated yet."""
        self.recently_used = False

    @property
    def path(self) -> str:
        return self._path

    @property
    def size_bytes(self) -> int:
        return self._size_bytes

    def append(self, buffers: Sequence[Buffer]) -> None:
        descriptor = self._descriptor if self._descriptor >= 0 else self._reopen()
        self.recently_used = True
        if self._has_partial_append:
            self.truncate(self._size_bytes)
        try:
            if self._disk.is_impaired:
                self._disk.impair_append(sum(map(len, buffers)))
            if len(buffers) == 1:
                wanted = len(buffers[0])
                written = os.pwrite(descriptor, buffers[0], self._size_bytes)
            else:
                wanted = sum(map(len, buffers))
                written = write_buffers(descriptor, buffers, self._size_bytes)
            if written != wanted:
                _write_fully(descriptor, memoryview(b"".join(buffers))[written:], self._size_bytes + written)
            # A write to a deleted file succeeds. Some network file systems report no links for a file that exists.
            if not os.fstat(descriptor).st_nlink and not self._is_at_its_path(descriptor):
                raise FileNotFoundError(errno.ENOENT, "the file was deleted")
        except OSError as error:
            self._has_partial_append = True
            with contextlib.suppress(DiskError):
                self.truncate(self._size_bytes)
            raise _disk_error(self._path, error) from error
        self._size_bytes += wanted

    def read(self, position: int, length: int) -> bytes:
        descriptor = self._descriptor if self._descriptor >= 0 else self._reopen()
        self.recently_used = True
        if self._has_partial_append:
            length = max(min(length, self._size_bytes - position), 0)
        try:
            return os.pread(descriptor, length, position)
        except OSError as error:
            raise _disk_error(self._path, error) from error

    def truncate(self, size_bytes: int) -> None:
        descriptor = self._descriptor if self._descriptor >= 0 else self._reopen()
        try:
            os.ftruncate(descriptor, size_bytes)
        except OSError as error:
            raise _disk_error(self._path, error) from error
        self._size_bytes = size_bytes
        self._has_partial_append = False

    def close(self) -> None:
        self.release_descriptor()
        self._disk.forget(self)

    def attach(self, *, create: bool) -> None:
        """Opens the descriptor for the first time, and reads the file's size."""
        flags = os.O_RDWR | os.O_CLOEXEC | (os.O_CREAT if create else 0)
        try:
            self._descriptor = os.open(self._disk.absolute(self._path), flags, 0o644)
            self._size_bytes = os.fstat(self._descriptor).st_size
        except OSError as error:
            raise _disk_error(self._path, error) from error

    def release_descriptor(self) -> None:
        """Closes the descriptor. The next use reopens it."""
        if self._descriptor >= 0:
            os.close(self._descriptor)
            self._descriptor = _CLOSED

    def renamed(self, new_path: str) -> None:
        """Records the new path after a rename. An open descriptor stays valid."""
        self._path = new_path

    def _is_at_its_path(self, descriptor: int) -> bool:
        """Returns whether the path still names the open file, and not a copy that has replaced it."""
        absolute = self._disk.absolute(self._path)
        return os.path.exists(absolute) and os.path.samestat(os.stat(absolute), os.fstat(descriptor))

    def _reopen(self) -> int:
        self._disk.raise_if_failed(self._path)
        try:
            self._descriptor = os.open(self._disk.absolute(self._path), os.O_RDWR | os.O_CLOEXEC)
        except OSError as error:
            raise _disk_error(self._path, error) from error
        self._disk.opened(self)
        return self._descriptor


class PosixDisk:
    """A `Disk` under one root directory. An absolute path refers to a location outside the root, such as a second `log.dirs` entry."""

    def __init__(self, root: str, *, max_open_files: int = MAX_OPEN_FILES) -> None:
        self.root = os.path.abspath(root)
        self._max_open_files = max_open_files
        self._files: dict[str, dict[PosixFile, None]] = {}
        self._open: dict[PosixFile, None] = {}
        self._unsynced_directories: set[str] = set()
        self._failing: tuple[str, ...] = ()
        self.is_impaired = False
        self._faults = DiskFaults()
        self._free_bytes: int | None = None
        self._directory_lock = threading.Lock()
        self._temporary: set[str] = set()
        self._temporary_lock = threading.Lock()
        self._replace_lock = threading.Lock()

    @property
    def boot_id(self) -> str:
        return boot_id()

    def mount_id(self, path: str) -> str:
        try:
            return mount_id(os.stat(self.absolute(path)).st_dev)
        except OSError:
            return ""  # The access to the file that stores the id reports the error.

    def fail(self, directories: Sequence[str]) -> None:
        """Injects a disk failure: from now on every read and write in these directories fails. Each call replaces the previous one."""
        self._failing = tuple(os.path.abspath(self.absolute(directory)) for directory in directories)
        for file in [file for file in self._open if self._fails(file.path)]:
            file.release_descriptor()
            del self._open[file]

    def impair(self, faults: DiskFaults) -> None:
        """Injects a slow or a full disk. Each call replaces the previous one."""
        if faults.free_bytes != self._faults.free_bytes:
            self._free_bytes = faults.free_bytes
        self._faults = faults
        self.is_impaired = faults != DiskFaults()

    def impair_append(self, size_bytes: int) -> None:
        """Applies the injected faults to an append. The delay blocks the node's thread, as a write to a slow disk does."""
        self._use_space(size_bytes)
        time.sleep(self._faults.append_delay_ms / 1000)

    def _use_space(self, size_bytes: int) -> None:
        free_bytes = self._free_bytes
        if free_bytes is not None:
            if size_bytes > free_bytes:
                raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))
            self._free_bytes = free_bytes - size_bytes

    def raise_if_failed(self, path: str) -> None:
        """Raises `DiskError` if the path is in a directory with an injected failure."""
        if self._failing and self._fails(path):
            raise DiskError(path, "input/output error (injected fault)")

    @contextlib.contextmanager
    def _accessing(self, path: str) -> Iterator[str]:
        """Yields the absolute path. Raises `DiskError` for an injected failure, and in place of an `OSError` from the block."""
        self.raise_if_failed(path)
        try:
            yield self.absolute(path)
        except OSError as error:
            raise _disk_error(path, error) from error

    def _fails(self, path: str) -> bool:
        absolute = self.absolute(path)
        return any(absolute == directory or absolute.startswith(f"{directory}/") for directory in self._failing)

    def open(self, path: str, *, create: bool = False) -> PosixFile:
        self.raise_if_failed(path)
        file = PosixFile(self, path)
        is_new = create and not self.exists(path)
        file.attach(create=create)
        if is_new:
            self._entry_changed(path)
        self._files.setdefault(os.path.dirname(path), {})[file] = None
        self.opened(file)
        return file

    def map_words(self, path: str) -> MappedWords:
        with self._accessing(path) as absolute, open(absolute, "r+b") as file:
            return memoryview(mmap.mmap(file.fileno(), 0)).cast("Q")

    def exists(self, path: str) -> bool:
        self.raise_if_failed(path)
        try:
            os.lstat(self.absolute(path))
        except OSError as error:
            if error.errno in _UNREACHABLE_PATH_ERRORS:
                return False
            raise _disk_error(path, error) from error  # The caller would skip a file that is still there.
        return True

    def stamp(self, path: str) -> FileStamp:
        with self._accessing(path) as absolute:
            found = os.stat(absolute)
        return FileStamp(inode=found.st_ino, change_time_ns=found.st_ctime_ns)

    def list_dir(self, path: str) -> list[str]:
        self.raise_if_failed(path)
        try:
            names = os.listdir(self.absolute(path))
        except FileNotFoundError:
            return []
        except OSError as error:
            raise _disk_error(path, error) from error
        return sorted(name for name in names if not name.endswith(REPLACING_SUFFIX))

    def make_dir(self, path: str) -> None:
        self.raise_if_failed(path)
        absolute = self.absolute(path)
        if os.path.isdir(absolute):
            return
        parent = os.path.dirname(path)
        if parent and parent != path:
            self.make_dir(parent)
        try:
            if parent:
                os.mkdir(absolute)
            else:
                os.makedirs(absolute, exist_ok=True)
        except OSError as error:
            raise _disk_error(path, error) from error
        self._entry_changed(path)

    def read_file(self, path: str) -> bytes:
        with self._accessing(path) as absolute, open(absolute, "rb") as file:
            return file.read()

    def replace_file(self, path: str, data: bytes) -> None:
        self.persist(Persist(0, writes=(FileWrite(path, data),)))

    def fsync(self, path: str) -> None:
        self.persist(Persist(0, syncs=(path,)))

    def rename(self, path: str, new_path: str) -> None:
        with self._accessing(path) as absolute:
            self.raise_if_failed(new_path)
            os.replace(absolute, self.absolute(new_path))
        self._entry_changed(path)
        self._entry_changed(new_path)
        self._directories_renamed(absolute, self.absolute(new_path))
        self._rename_open_files(path, new_path)

    def delete(self, path: str) -> None:
        self.raise_if_failed(path)
        absolute = self.absolute(path)
        try:
            if os.path.isdir(absolute) and not os.path.islink(absolute):
                deleted = _directories_in(absolute)
                shutil.rmtree(absolute)
                self._unsynced_directories.difference_update(deleted)
            else:
                os.unlink(absolute)
        except FileNotFoundError:
            return
        except OSError as error:
            raise _disk_error(path, error) from error
        self._entry_changed(path)

    def space(self, path: str) -> tuple[int, int]:
        with self._accessing(path) as absolute:
            found = os.statvfs(absolute)
        return found.f_blocks * found.f_frsize, found.f_bavail * found.f_frsize if self._free_bytes is None else self._free_bytes

    def persist(self, persist: Persist) -> None:
        path = ""
        if self.is_impaired:
            time.sleep(self._faults.fsync_delay_ms / 1000)
        try:
            with sync_batch() as sync:
                for write in persist.writes:
                    path = write.path
                    self._write(write, sync)
            with sync_batch() as sync:
                for path in persist.syncs:
                    self.raise_if_failed(path)
                    is_present = _sync_if_present(self.absolute(path), sync)
                    self._sync_directories(path, sync, entry_changed=not is_present)
        except OSError as error:
            raise _disk_error(path, error) from error

    def _write(self, write: FileWrite, sync: Callable[[str], None]) -> None:
        self.raise_if_failed(write.path)
        try:
            self._use_space(len(write.data))
            self._replace(write)
            self._sync_directories(write.path, sync, entry_changed=True)
        except OSError:
            if not write.skip_if_directory_missing or self.exists(os.path.dirname(write.path)):
                raise

    def absolute(self, path: str) -> str:
        """Returns the absolute path."""
        return os.path.join(self.root, path)

    def opened(self, file: PosixFile) -> None:
        """Records that a file has opened a descriptor, and closes those of other files if too many are open."""
        self._open[file] = None
        while len(self._open) > self._max_open_files:
            oldest = next(iter(self._open))
            del self._open[oldest]
            if oldest is file or oldest.recently_used:
                oldest.recently_used = False
                self._open[oldest] = None
            else:
                oldest.release_descriptor()

    def forget(self, file: PosixFile) -> None:
        """Stops tracking a file that its owner has closed."""
        self._open.pop(file, None)
        directory = os.path.dirname(file.path)
        siblings = self._files.get(directory)
        if siblings is not None:
            siblings.pop(file, None)
            if not siblings:
                del self._files[directory]

    def _entry_changed(self, path: str) -> None:
        # Call this only after the change. A concurrent sync then either includes the change or leaves the directory marked as unsynced.
        self._unsynced_directories.add(os.path.dirname(self.absolute(path)))

    def _directories_renamed(self, absolute: str, new_absolute: str) -> None:
        """Forgets the old paths of a renamed directory and those below it, and marks the new ones as unsynced. Does nothing for a file."""
        for directory in _directories_in(new_absolute):
            self._unsynced_directories.discard(absolute + directory.removeprefix(new_absolute))
            # An old path without a mark proves nothing: a concurrent `persist` may have removed the mark and then not found the directory.
            self._unsynced_directories.add(directory)

    def _rename_open_files(self, path: str, new_path: str) -> None:
        siblings = self._files.get(os.path.dirname(path), {})
        for file in [file for file in siblings if file.path == path]:
            del siblings[file]
            file.renamed(new_path)
            self._files.setdefault(os.path.dirname(new_path), {})[file] = None
        moved = self._files.pop(path, None)
        if moved:
            for file in moved:
                file.renamed(new_path + file.path[len(path) :])
            self._files.setdefault(new_path, {}).update(moved)

    def _replace(self, write: FileWrite) -> None:
        """Replaces a file atomically. The new content is fsynced before the rename, because a rename alone does not make data durable."""
        absolute = self.absolute(write.path)
        temporary = self._take_temporary(absolute)
        try:
            try:
                with open(temporary, "wb", buffering=0) as file:
                    _write_fully(file.fileno(), memoryview(write.data), 0)
                    sync_file(file.fileno())
                with self._replace_lock:  # The write that supersedes this one must not come between the check and the rename.
                    if write.is_superseded:
                        os.unlink(temporary)
                    else:
                        os.replace(temporary, absolute)
            except OSError:
                with contextlib.suppress(OSError):
                    os.unlink(temporary)  # free its space, because the disk may be full
                raise
        finally:
            self._temporary.discard(temporary)

    def _take_temporary(self, absolute: str) -> str:
        """Returns a temporary file name that no other thread is using. Names of files that a crash left behind are reused."""
        for number in itertools.count():
            temporary = f"{absolute}.{number}{REPLACING_SUFFIX}"
            with self._temporary_lock:
                if temporary not in self._temporary:
                    self._temporary.add(temporary)
                    return temporary
        raise AssertionError("itertools.count never ends")

    def _sync_directories(self, path: str, sync: Callable[[str], None], *, entry_changed: bool) -> None:
        # The lock makes a second `persist` wait until the first has finished a directory sync that both need. On macOS the first may not
        # have flushed the drive yet, so a `persist` that has no file to sync always syncs its own directory, and thus flushes too.
        with self._directory_lock:
            if entry_changed:
                self._entry_changed(path)
            for directory in self._directories_above(path):
                if directory in self._unsynced_directories:
                    self._unsynced_directories.discard(directory)
                    try:
                        _sync_if_present(directory, sync)
                    except OSError:
                        self._unsynced_directories.add(directory)
                        raise

    def _directories_above(self, path: str) -> Iterator[str]:
        directory = os.path.dirname(self.absolute(path))
        while True:
            yield directory
            parent = os.path.dirname(directory)
            if directory == self.root or parent == directory:
                return
            directory = parent


def _directories_in(absolute: str) -> list[str]:
    """Returns a directory and all directories below it, or nothing if the path is not a directory."""
    return [directory for directory, _, _ in os.walk(absolute)]


def _write_fully(descriptor: int, data: memoryview, position: int) -> None:
    """Writes all of the data, and continues after short writes. Raises `OSError` if the kernel accepts no more."""
    while data:
        written = os.pwrite(descriptor, data, position)
        if written == 0:
            raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))
        data = data[written:]
        position += written


def _sync_if_present(absolute: str, sync: Callable[[str], None]) -> bool:
    """Syncs a file or directory, and returns whether it exists. If it was deleted, only the sync of its parent directory matters."""
    try:
        sync(absolute)
    except FileNotFoundError:
        return False
    return True


def _disk_error(path: str, error: OSError) -> DiskError:
    if error.errno in (errno.ENOSPC, errno.EDQUOT):
        return DiskError(path, "the disk is full")
    return DiskError(path, error.strerror or str(error))
