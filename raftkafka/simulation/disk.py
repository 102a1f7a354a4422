"""An in-memory file system that loses data which was not fsynced when the power fails.

The power failure model (`crash`) follows what POSIX allows and real file systems do:
- A file keeps the contents that it had at the last `Persist` that named it. For bytes appended since then, a prefix of random length
  survives (a torn write), possibly none. This is independent of renames: as on XFS, a file that was renamed over another one without an
  fsync may be empty. The end of the prefix sometimes reads as zeros, like a block that was allocated but never written. A truncation below
  the durable size may or may not have reached the disk.
- Each creation, rename and deletion since the last `Persist` in that directory may or may not have reached the disk. Only changes to the
  same name, and creations in the same directory, keep their order. A rename is atomic.

When the disk is full, an append writes the bytes that still fit and then fails, which leaves a torn write.

A process kill (`kill`) loses no data. Like a power failure, it closes all open files.

The methods named `..._externally` change a file as another program or a faulty device would. An open file that is removed stays readable
and writable. An open file that is shortened is still written at its former end, which leaves a hole of zeros.

Invariants
- The behaviour depends only on the sequence of calls and on the `random.Random` passed to `crash`.
- After any crash, a file named by a `Persist` has the contents that it had at that time, possibly with later writes partly applied.
"""

from __future__ import annotations

import contextlib
import functools
import random
import sys
from collections.abc import Iterator, Sequence

import attrs

from raftkafka.base.disk import Buffer, DiskFile, FileStamp, MappedWords, Persist
from raftkafka.base.errors import DiskError

PENDING_LIMIT = 10_000
"""The maximum number of pending directory changes. Older ones become durable, as they would through kernel writeback."""

WORD_BYTES = 8

FSYNCS_PER_REPLACE = 2
"""Replacing a file atomically takes one fsync of the new file and one of its directory."""


class DiskFull(DiskError):
    """A write did not fit on the disk. It used up the remaining `room_bytes`."""

    def __init__(self, path: str, room_bytes: int) -> None:
        super().__init__(path, "no space left on the disk")
        self.room_bytes = room_bytes


class KilledMidStep(BaseException):
    """The process is killed inside a call to its disk. It is not an `Exception`, because the node must not be able to handle it."""


class _Content:
    """The contents of a file. Reads see `data`; the durable version is `data[:durable_size] + truncated_durable_tail`."""

    __slots__ = ("data", "durable_size", "external_changes", "inode", "shortenings", "truncated_durable_tail", "written")

    def __init__(self, data: bytes = b"") -> None:
        self.data = bytearray(data)
        self.durable_size = 0
        self.truncated_durable_tail = b""
        self.written: bytearray | None = None
        """The bytes that the node wrote, if `data` was changed externally."""
        self.shortenings = 0
        """How often the file was shortened externally."""
        self.external_changes = 0
        self.inode = 0
        """It is assigned when the file is first stamped."""

    def remember_written(self) -> None:
        self.external_changes += 1
        if self.written is None:
            self.written = bytearray(self.data)

    def forget_missing_end(self) -> None:
        """Accepts the size of a file that was shortened externally, as a process does that opens it afterwards."""
        if self.written is not None:
            del self.written[len(self.data) :]

    def truncate(self, size_bytes: int) -> None:
        if self.written is not None:
            del self.written[size_bytes:]
        if size_bytes < self.durable_size:
            self.truncated_durable_tail = bytes(self.data[size_bytes : self.durable_size]) + self.truncated_durable_tail
            self.durable_size = size_bytes
        del self.data[size_bytes:]

    def make_durable(self) -> None:
        self.durable_size = len(self.data)
        self.truncated_durable_tail = b""

    def lose_unsynced(self, rng: random.Random) -> None:
        """Replaces the contents with a random state that a power failure could leave."""
        if self.truncated_durable_tail and rng.random() < 0.5:
            self.data[self.durable_size :] = self.truncated_durable_tail
        else:
            unstable = len(self.data) - self.durable_size
            kept = rng.choice((0, unstable, rng.randint(0, unstable)))
            del self.data[self.durable_size + kept :]
            if kept and rng.random() < 0.25:
                zeros = rng.randint(1, min(kept, 4096))
                self.data[-zeros:] = bytes(zeros)
        if self.written is not None:
            self.written[self.durable_size :] = self.data[self.durable_size :]
        self.make_durable()


class _Directory:
    """A directory. `children` holds the entries that reads see, and `pending` holds the changes that are not yet durable, oldest first."""

    __slots__ = ("children", "pending")

    def __init__(self) -> None:
        self.children: dict[str, _Directory | _Content] = {}
        self.pending: dict[_Change, None] = {}

    def contents(self) -> Iterator[_Content]:
        """Yields all files below this directory, sorted by name."""
        for name in sorted(self.children):
            child = self.children[name]
            if isinstance(child, _Content):
                yield child
            else:
                yield from child.contents()


@attrs.frozen(eq=False)
class _Entry:
    """A directory entry before and after a change. `None` means that the entry does not exist."""

    directory: _Directory
    name: str
    before: _Directory | _Content | None
    after: _Directory | _Content | None

    def set(self, node: _Directory | _Content | None) -> None:
        if node is None:
            self.directory.children.pop(self.name, None)
        else:
            self.directory.children[self.name] = node


@attrs.frozen(eq=False)
class _Change:
    """A change to directory entries that reaches the disk atomically."""

    number: int
    entries: tuple[_Entry, ...]

    @property
    def is_creation(self) -> bool:
        return len(self.entries) == 1 and self.entries[0].before is None

    def concerns(self, entry: _Entry) -> bool:
        """Returns whether this change affects the same name as `entry`."""
        return any(own.directory is entry.directory and own.name == entry.name for own in self.entries)


class _OpenFile:
    """A `DiskFile` backed by a `_Content`. It becomes invalid when the process is killed or the power fails."""

    __slots__ = ("_content", "_disk", "_generation", "_path", "_shortenings")

    def __init__(self, disk: SimDisk, path: str, content: _Content) -> None:
        self._disk = disk
        self._generation = disk.generation
        self._path = path
        self._content = content
        self._shortenings = content.shortenings

    @property
    def path(self) -> str:
        return self._path

    @property
    def size_bytes(self) -> int:
        content = self._content
        is_unaware = content.shortenings != self._shortenings
        return len(content.written if is_unaware and content.written is not None else content.data)

    def append(self, buffers: Sequence[Buffer]) -> None:
        self._check()
        content = self._content
        if content.written is None:
            self._append(buffers)
            return
        self._fill_hole(self.size_bytes)
        content.forget_missing_end()
        try:
            self._append(buffers)
        finally:
            content.written += content.data[len(content.written) :]

    def _fill_hole(self, size_bytes: int) -> None:
        """Extends the file with zeros if it is shorter than this."""
        self._content.data += bytes(max(size_bytes - len(self._content.data), 0))

    def _append(self, buffers: Sequence[Buffer]) -> None:
        size_bytes = sum(map(len, buffers))
        try:
            self._disk.take_space(self._path, size_bytes)
        except DiskFull as full:
            self._content.data += b"".join(buffers)[: full.room_bytes]
            raise
        self._disk.moved_bytes += size_bytes
        for buffer in buffers:
            self._content.data += buffer

    def read(self, position: int, length: int) -> bytes:
        self._check()
        data = bytes(memoryview(self._content.data)[position : position + length])
        self._disk.moved_bytes += len(data)
        return data

    def truncate(self, size_bytes: int) -> None:
        self._check()
        if self._content.written is not None and size_bytes <= len(self._content.written):
            self._fill_hole(size_bytes)
        if size_bytes > len(self._content.data):
            raise DiskError(self._path, f"cannot truncate to {size_bytes} bytes: the file has {len(self._content.data)}")
        self._disk.count_change(self._path)
        self._content.truncate(size_bytes)

    def close(self) -> None:
        self._generation = -1

    def _check(self) -> None:
        if self._generation != self._disk.generation:
            raise DiskError(self._path, "the file is closed")
        if self._disk.failing:
            self._disk.raise_if_failed(self._path)


class _MappedContent:
    """The `MappedWords` of a `_Content`. A store beyond the end of a file that was shortened is lost."""

    __slots__ = ("_content",)

    def __init__(self, content: _Content) -> None:
        self._content = content

    def __setitem__(self, index: int, value: int, /) -> None:
        data = self._content.data
        end = (index + 1) * WORD_BYTES
        if end <= len(data):
            data[end - WORD_BYTES : end] = value.to_bytes(WORD_BYTES, sys.byteorder)


class SimDisk:
    """An in-memory `Disk`. `capacity_bytes` is the number of bytes that can still be written, or `None` for no limit."""

    def __init__(self, *, capacity_bytes: int | None = None) -> None:
        self.capacity_bytes = capacity_bytes
        self.failing: tuple[str, ...] = ()
        """Directories in which every read and write fails, as on a failed device."""
        self.generation = 0
        self.erasures = 0
        """The number of times that the disk was replaced by an empty one."""
        self.moved_bytes = 0
        """The total number of bytes read and written through the `Disk` interface."""
        self.blocking_fsyncs = 0
        """The number of fsyncs that the node performed synchronously, outside a `Persist`."""
        self.changes_before_kill: int | None = None
        """How many more renames, deletions and truncations succeed before the process is killed; None for no limit."""
        self._crashes = 0
        self._root = _Directory()
        self._pending: dict[_Change, None] = {}
        self._change_count = 0
        self._inode_count = 0
        self._removed: dict[str, _Content] = {}
        """The files that were removed externally while the current process was running, by path."""
        self._shortened: list[_Content] = []

    @property
    def boot_id(self) -> str:
        return f"boot {self._crashes}"

    def mount_id(self, path: str) -> str:
        return ""

    @contextlib.contextmanager
    def ignoring_capacity(self) -> Iterator[None]:
        """Lets the simulator itself write to a disk that is full for the node."""
        capacity_bytes, self.capacity_bytes = self.capacity_bytes, None
        try:
            yield
        finally:
            self.capacity_bytes = capacity_bytes

    def open(self, path: str, *, create: bool = False) -> DiskFile:
        """Opens a file; with `create` a missing one is created (its directory must exist)."""
        self.raise_if_failed(path)
        parent, name = self._parent(path)
        child = parent.children.get(name)
        if child is None and create:
            child = _Content()
            self._link(parent, name, child)
        if not isinstance(child, _Content):
            raise DiskError(path, "no such file" if child is None else "is a directory")
        return _OpenFile(self, path, child)

    def map_words(self, path: str) -> MappedWords:
        self.raise_if_failed(path)
        return _MappedContent(self._file(path))

    def exists(self, path: str) -> bool:
        self.raise_if_failed(path)
        return self._find(path) is not None

    def stamp(self, path: str) -> FileStamp:
        """Returns the stamp of a file. No inode is reused, and only external changes advance the change time."""
        self.raise_if_failed(path)
        content = self._file(path)
        if not content.inode:
            content.inode = self._inode_count = self._inode_count + 1
        return FileStamp(inode=content.inode, change_time_ns=content.external_changes)

    def list_dir(self, path: str) -> list[str]:
        self.raise_if_failed(path)
        node = self._find(path)
        return sorted(node.children) if isinstance(node, _Directory) else []

    def make_dir(self, path: str) -> None:
        self.raise_if_failed(path)
        node = self._root
        for part in _parts(path):
            child = node.children.get(part)
            if child is None:
                child = _Directory()
                self._link(node, part, child)
            if not isinstance(child, _Directory):
                raise DiskError(path, f"{part} is a file")
            node = child

    def read_file(self, path: str) -> bytes:
        self.raise_if_failed(path)
        node = self._find(path)
        if not isinstance(node, _Content):
            raise DiskError(path, "no such file" if node is None else "is a directory")
        self.moved_bytes += len(node.data)
        return bytes(node.data)

    def peek(self, path: str) -> bytearray:
        """Returns the bytes that the node wrote to a file, for invariant checkers. Do not modify or keep the buffer.

        It is empty if the file is missing. External damage is not visible here, except for what is missing when a process starts.
        """
        node = self._find(path) or self._removed.get(path)
        if not isinstance(node, _Content):
            return bytearray()
        return node.data if node.written is None else node.written

    def replace_file(self, path: str, data: bytes) -> None:
        self.blocking_fsyncs += FSYNCS_PER_REPLACE
        self._replace(path, data)

    def fsync(self, path: str) -> None:
        self.blocking_fsyncs += FSYNCS_PER_REPLACE  # The file and its directory.
        self.persist(Persist(0, syncs=(path,)))

    def _replace(self, path: str, data: bytes) -> None:
        self.take_space(path, len(data))
        self.moved_bytes += len(data)
        parent, name = self._parent(path)
        content = _Content(data)
        content.make_durable()
        self._link(parent, name, content)
        self._sync_directories(path)

    def rename(self, path: str, new_path: str) -> None:
        self.raise_if_failed(path)
        self.raise_if_failed(new_path)
        old_parent, old_name = self._parent(path)
        new_parent, new_name = self._parent(new_path)
        node = old_parent.children.get(old_name)
        if node is None:
            raise DiskError(path, "no such file")
        replaced = new_parent.children.get(new_name)
        if isinstance(replaced, _Directory) and replaced.children:
            raise DiskError(new_path, "the directory is not empty")
        self.count_change(path)
        self._change(_Entry(old_parent, old_name, node, None), _Entry(new_parent, new_name, replaced, node))

    def delete(self, path: str) -> None:
        self.raise_if_failed(path)
        node = self._find(path)
        if node is not None:
            parent, name = self._parent(path)
            self.count_change(path)
            self._change(_Entry(parent, name, node, None))

    def space(self, path: str) -> tuple[int, int]:
        """Returns (total bytes, usable bytes). A value of -1 means unknown, which it is unless a fault sets a limit."""
        self.raise_if_failed(path)
        return -1, -1 if self.capacity_bytes is None else self.capacity_bytes

    def persist(self, persist: Persist) -> None:
        """Performs a `Persist` immediately. This also syncs every directory on the path to each file."""
        for path in (*(write.path for write in persist.writes), *persist.syncs):
            self.raise_if_failed(path)
        for write in persist.writes:
            if write.skip_if_directory_missing and not isinstance(self._find(write.path.rpartition("/")[0]), _Directory):
                continue
            if not write.is_superseded:
                self._replace(write.path, write.data)
        for path in persist.syncs:
            node = self._find(path)
            if isinstance(node, _Content):
                node.make_durable()
            self._sync_directories(path)

    def kill(self) -> None:
        """Simulates the exit of the process that uses this disk. All open files are closed, and no data is lost."""
        self.generation += 1
        self.changes_before_kill = None
        self.reveal_damage()

    def crash(self, rng: random.Random) -> None:
        """Simulates a power failure. A random part of the unsynced data is lost, and the rest becomes durable."""
        self.kill()
        self._crashes += 1
        self._lose_changes(rng)
        for content in self._root.contents():
            content.lose_unsynced(rng)

    def erase(self) -> None:
        """Replaces the disk with an empty one."""
        self.kill()
        self.erasures += 1
        self._root = _Directory()
        self._pending.clear()

    def unsynced_range(self, path: str) -> tuple[int, int]:
        """Returns the start and end position of the bytes of a file that have never been synced."""
        node = self._find(path)
        return (node.durable_size, len(node.data)) if isinstance(node, _Content) else (0, 0)

    def flip_bit(self, path: str, position: int, bit: int = 0) -> None:
        """Flips one bit of a file to simulate silent corruption."""
        self._file(path).data[position] ^= 1 << bit

    def files_in(self, directory: str) -> list[str]:
        """Returns the sorted paths of the files that are directly in a directory."""
        paths = [f"{directory}/{name}" for name in self.list_dir(directory)]
        return [path for path in paths if isinstance(self._find(path), _Content)]

    def stored_bytes(self, path: str) -> bytes:
        """Returns what a read of the whole file would return, without counting as one. It is empty if the file is missing."""
        node = self._find(path)
        return bytes(node.data) if isinstance(node, _Content) else b""

    def remove_externally(self, path: str) -> None:
        """Durably removes a file or a directory, if it exists."""
        node = self._find(path)
        if node is None:
            return
        files = node.children.items() if isinstance(node, _Directory) else ()
        for removed_path, content in ((path, node), *((f"{path}/{name}", child) for name, child in files)):
            if isinstance(content, _Content):
                self._removed[removed_path] = content
        parent, name = self._parent(path)
        self._change(_Entry(parent, name, node, None))
        self._make_change_durable(next(reversed(self._pending)))

    def shorten_externally(self, path: str, size_bytes: int) -> None:
        """Durably removes the end of a file."""
        content = self._file(path)
        content.remember_written()
        content.shortenings += 1
        del content.data[size_bytes:]
        content.durable_size = min(content.durable_size, size_bytes)
        content.truncated_durable_tail = b""
        self._shortened.append(content)

    def overwrite_externally(self, path: str, position: int, data: bytes) -> None:
        """Replaces bytes in the middle of a file."""
        content = self._file(path)
        content.remember_written()
        content.data[position : position + len(data)] = data

    def differs_from_written(self, path: str) -> bool:
        """Returns whether a file still shows an external change."""
        node = self._find(path)
        return isinstance(node, _Content) and node.written is not None and node.written != node.data

    def restore_written(self, path: str) -> None:
        """Undoes the external changes to a file."""
        content = self._file(path)
        if content.written is not None:
            content.data, content.written = content.written, None

    def reveal_damage(self) -> None:
        """Lets `peek` show which files were removed or shortened externally, because no process knows them as they were."""
        self._removed.clear()
        while self._shortened:
            self._shortened.pop().forget_missing_end()

    def _file(self, path: str) -> _Content:
        node = self._find(path)
        if not isinstance(node, _Content):
            raise DiskError(path, "no such file")
        return node

    def count_change(self, path: str) -> None:
        """Raises `KilledMidStep` instead of the change that `changes_before_kill` selects, and of every later one."""
        if self.changes_before_kill == 0:
            raise KilledMidStep(path)
        if self.changes_before_kill is not None:
            self.changes_before_kill -= 1

    def raise_if_failed(self, path: str) -> None:
        """Raises `DiskError` for a path in a directory that has failed."""
        if self.failing and self._fails(path):
            raise DiskError(path, "input/output error")

    def _fails(self, path: str) -> bool:
        return any(path == directory or path.startswith(f"{directory}/") for directory in self.failing)

    def take_space(self, path: str, size_bytes: int) -> None:
        """Reserves space for a write. Raises `DiskError` if the disk is full or the directory has failed."""
        self.raise_if_failed(path)
        if self.capacity_bytes is not None:
            if size_bytes > self.capacity_bytes:
                room_bytes, self.capacity_bytes = self.capacity_bytes, 0
                raise DiskFull(path, room_bytes)
            self.capacity_bytes -= size_bytes

    def _find(self, path: str) -> _Directory | _Content | None:
        node: _Directory | _Content | None = self._root
        for part in _parts(path):
            if not isinstance(node, _Directory):
                return None
            node = node.children.get(part)
        return node

    def _parent(self, path: str) -> tuple[_Directory, str]:
        *parents, name = _parts(path)
        parent = self._find("/".join(parents))
        if not isinstance(parent, _Directory):
            raise DiskError(path, "its directory does not exist")
        return parent, name

    def _link(self, parent: _Directory, name: str, node: _Directory | _Content) -> None:
        replaced = parent.children.get(name)
        if isinstance(replaced, _Directory):
            raise DiskError(name, "is a directory")
        self._change(_Entry(parent, name, replaced, node))

    def _change(self, *entries: _Entry) -> None:
        """Applies a directory change and keeps it pending until it is durable."""
        self._change_count += 1
        change = _Change(self._change_count, entries)
        for entry in entries:
            entry.set(entry.after)
            entry.directory.pending[change] = None
        self._pending[change] = None
        if len(self._pending) > PENDING_LIMIT:
            self._make_change_durable(next(iter(self._pending)))

    def _make_change_durable(self, change: _Change) -> None:
        """Makes a change durable, together with all earlier changes to the same names."""
        del self._pending[change]
        for entry in change.entries:
            entry.directory.pending.pop(change, None)
        for entry in change.entries:
            for other in list(entry.directory.pending):
                if other in self._pending and other.number < change.number and other.concerns(entry):
                    self._make_change_durable(other)

    def _sync_directories(self, path: str) -> None:
        node: _Directory | _Content | None = self._root
        for part in _parts(path):
            if not isinstance(node, _Directory):
                return
            while node.pending:
                self._make_change_durable(next(iter(node.pending)))
            node = node.children.get(part)

    def _lose_changes(self, rng: random.Random) -> None:
        """Reverts pending directory changes: all, none, the most recent ones, or a random subset."""
        share = rng.choice((0.0, 1.0, 0.5, rng.random()))
        first = rng.randint(0, len(self._pending)) if rng.random() < 0.5 else 0
        lost: list[_Change] = []
        names: set[tuple[int, str]] = set()
        for index, change in enumerate(self._pending):
            own = [(id(entry.directory), entry.name) for entry in change.entries]
            if change.is_creation:
                own.append((id(change.entries[0].directory), ""))
            if (index >= first and rng.random() < share) or any(name in names for name in own):
                lost.append(change)
                names.update(own)
        for change in reversed(lost):
            for entry in change.entries:
                entry.set(entry.before)
        for change in self._pending:
            for entry in change.entries:
                entry.directory.pending.clear()
        self._pending.clear()


@functools.lru_cache(maxsize=10_000)
def _parts(path: str) -> tuple[str, ...]:
    return tuple([part for part in path.split("/") if part not in ("", ".")])
