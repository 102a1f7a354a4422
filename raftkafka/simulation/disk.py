"""A file system in memory that forgets, at a power failure, what was not made stable.

Model of a power failure (`crash`), after what POSIX leaves open and file systems make use of:
- Of a file, what was stable at the last `Persist` that named it survives. Of the bytes appended since, a prefix of random length survives
  (a torn write), or none at all, whatever happened to its name: a file that was renamed over another one without being synced may be empty,
  as on XFS. Sometimes the end of that prefix reads as zeros, as a block does that was allocated but never written. A truncation below the
  stable size may or may not have reached the disk.
- Each creation, renaming and deletion since a `Persist` of something in that directory reached the disk or did not, in any order: only
  of those that are about one name the earlier ones come first, and of the creations in one directory. A renaming is whole, or did not
  happen.

On a full disk what still fits is written, and then there is an error: the rest of a file that was appended to is torn.

A process kill (`kill`) loses nothing, but closes all open files, as a power failure does.

Invariants
- Nothing here depends on anything but the calls made and the `random.Random` given to `crash`.
- What a `Persist` named is, after any crash, exactly what it was when the `Persist` was carried out, or with later writes partly applied.
"""

from __future__ import annotations

import functools
import random
from collections.abc import Iterator, Sequence

import attrs

from raftkafka.base.disk import Buffer, DiskFile, Persist
from raftkafka.base.errors import DiskError

PENDING_LIMIT = 10_000
"""Directory changes that may be pending at once; older ones become stable by themselves, as the kernel writes them out in time."""

FSYNCS_PER_REPLACE = 2
"""Replacing a file atomically takes one fsync of the new file and one of its directory."""


class DiskFull(DiskError):
    """There is less room than was asked for; what there was is taken."""

    def __init__(self, path: str, room_bytes: int) -> None:
        super().__init__(path, "no space left on the disk")
        self.room_bytes = room_bytes


class KilledMidStep(BaseException):
    """The process is killed inside a call to its disk. It is not an `Exception`, because the node must not be able to handle it."""


class _Content:
    """The bytes of a file: `data` as read now; the stable version is `data[:stable_size] + cut_stable_tail`."""

    __slots__ = ("cut_stable_tail", "data", "stable_size")

    def __init__(self, data: bytes = b"") -> None:
        self.data = bytearray(data)
        self.stable_size = 0
        self.cut_stable_tail = b""

    def truncate(self, size_bytes: int) -> None:
        if size_bytes < self.stable_size:
            self.cut_stable_tail = bytes(self.data[size_bytes : self.stable_size]) + self.cut_stable_tail
            self.stable_size = size_bytes
        del self.data[size_bytes:]

    def make_stable(self) -> None:
        self.stable_size = len(self.data)
        self.cut_stable_tail = b""

    def lose_unstable(self, rng: random.Random) -> None:
        """Becomes what a disk might hold after a power failure."""
        if self.cut_stable_tail and rng.random() < 0.5:
            self.data[self.stable_size :] = self.cut_stable_tail
        else:
            unstable = len(self.data) - self.stable_size
            kept = rng.choice((0, unstable, rng.randint(0, unstable)))
            del self.data[self.stable_size + kept :]
            if kept and rng.random() < 0.25:
                zeros = rng.randint(1, min(kept, 4096))
                self.data[-zeros:] = bytes(zeros)
        self.make_stable()


class _Directory:
    """Names, as read now. `pending`: the changes of them that are not stable, oldest first."""

    __slots__ = ("children", "pending")

    def __init__(self) -> None:
        self.children: dict[str, _Directory | _Content] = {}
        self.pending: dict[_Change, None] = {}

    def contents(self) -> Iterator[_Content]:
        """All files below, in an order that depends on names only."""
        for name in sorted(self.children):
            child = self.children[name]
            if isinstance(child, _Content):
                yield child
            else:
                yield from child.contents()


@attrs.frozen(eq=False)
class _Entry:
    """One name before and after a change; `None`: there is nothing of that name."""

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
    """A change of names that reaches the disk as a whole."""

    number: int
    entries: tuple[_Entry, ...]

    @property
    def is_creation(self) -> bool:
        return len(self.entries) == 1 and self.entries[0].before is None

    def concerns(self, entry: _Entry) -> bool:
        """Whether it has changed that name, too."""
        return any(own.directory is entry.directory and own.name == entry.name for own in self.entries)


class _OpenFile:
    """`DiskFile` over a `_Content`; dead once its disk was killed or crashed."""

    __slots__ = ("_content", "_disk", "_generation", "_path")

    def __init__(self, disk: SimDisk, path: str, content: _Content) -> None:
        self._disk = disk
        self._generation = disk.generation
        self._path = path
        self._content = content

    @property
    def path(self) -> str:
        return self._path

    @property
    def size_bytes(self) -> int:
        return len(self._content.data)

    def append(self, buffers: Sequence[Buffer]) -> None:
        self._check()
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
            self._disk.refuse_failing(self._path)


class SimDisk:
    """`Disk` in memory. `capacity_bytes` limits what may be appended in total (a full disk); `None` for no limit."""

    def __init__(self, *, capacity_bytes: int | None = None) -> None:
        self.capacity_bytes = capacity_bytes
        self.failing: tuple[str, ...] = ()
        """Directories where nothing can be read or written any more, as on a device that has died."""
        self.generation = 0
        self.erasures = 0
        """How often it was replaced by an empty one."""
        self.moved_bytes = 0
        """All that was read and written through the port."""
        self.blocking_fsyncs = 0
        """The fsyncs that a node waited for itself, outside of a `Persist`."""
        self.changes_before_kill: int | None = None
        """How many more renames, deletions and truncations succeed before the process is killed; None for no limit."""
        self._crashes = 0
        self._root = _Directory()
        self._pending: dict[_Change, None] = {}
        self._change_count = 0

    @property
    def boot_id(self) -> str:
        return f"boot {self._crashes}"

    def open(self, path: str, *, create: bool = False) -> DiskFile:
        """Opens a file; with `create` a missing one is created (its directory must exist)."""
        self.refuse_failing(path)
        parent, name = self._parent(path)
        child = parent.children.get(name)
        if child is None and create:
            child = _Content()
            self._link(parent, name, child)
        if not isinstance(child, _Content):
            raise DiskError(path, "no such file" if child is None else "is a directory")
        return _OpenFile(self, path, child)

    def exists(self, path: str) -> bool:
        return self._find(path) is not None and not self._fails(path)

    def list_dir(self, path: str) -> list[str]:
        self.refuse_failing(path)
        node = self._find(path)
        return sorted(node.children) if isinstance(node, _Directory) else []

    def make_dir(self, path: str) -> None:
        self.refuse_failing(path)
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
        self.refuse_failing(path)
        node = self._find(path)
        if not isinstance(node, _Content):
            raise DiskError(path, "no such file" if node is None else "is a directory")
        self.moved_bytes += len(node.data)
        return bytes(node.data)

    def peek(self, path: str) -> bytearray:
        """The very bytes of a file, not to be changed or held: for who looks on from outside. Nothing when there is no such file."""
        node = self._find(path)
        return node.data if isinstance(node, _Content) else bytearray()

    def replace_file(self, path: str, data: bytes) -> None:
        self.blocking_fsyncs += FSYNCS_PER_REPLACE
        self._replace(path, data)

    def _replace(self, path: str, data: bytes) -> None:
        self.take_space(path, len(data))
        self.moved_bytes += len(data)
        parent, name = self._parent(path)
        content = _Content(data)
        content.make_stable()
        self._link(parent, name, content)
        self._sync_directories(path)

    def rename(self, path: str, new_path: str) -> None:
        self.refuse_failing(path)
        self.refuse_failing(new_path)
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
        self.refuse_failing(path)
        parent, name = self._parent(path)
        node = parent.children.get(name)
        if node is not None:
            self.count_change(path)
            self._change(_Entry(parent, name, node, None))

    def space(self, path: str) -> tuple[int, int]:
        """There is no end to it unless it is said so."""
        self.refuse_failing(path)
        return -1, -1 if self.capacity_bytes is None else self.capacity_bytes

    def persist(self, persist: Persist) -> None:
        """Carries out a `Persist` at once, with the names of all directories on the way to what it names."""
        for path in (*(write.path for write in persist.writes), *persist.syncs):
            self.refuse_failing(path)
        for write in persist.writes:
            if write.unless_gone and not isinstance(self._find(write.path.rpartition("/")[0]), _Directory):
                continue
            self._replace(write.path, write.data)
        for path in persist.syncs:
            node = self._find(path)
            if isinstance(node, _Content):
                node.make_stable()
            self._sync_directories(path)

    def kill(self) -> None:
        """The process that had this disk is gone: nothing is lost, all open files are closed."""
        self.generation += 1
        self.changes_before_kill = None

    def crash(self, rng: random.Random) -> None:
        """Power failure: loses a random part of what was not stable; what is left is stable."""
        self.kill()
        self._crashes += 1
        self._lose_changes(rng)
        for content in self._root.contents():
            content.lose_unstable(rng)

    def erase(self) -> None:
        """An empty disk takes its place, for good."""
        self.kill()
        self.erasures += 1
        self._root = _Directory()
        self._pending.clear()

    def unstable_range(self, path: str) -> tuple[int, int]:
        """From where on, and up to where, the bytes of a file were never made stable."""
        node = self._find(path)
        return (node.stable_size, len(node.data)) if isinstance(node, _Content) else (0, 0)

    def flip_bit(self, path: str, position: int, bit: int = 0) -> None:
        """Latent damage: one bit of a file changes behind everybody's back."""
        node = self._find(path)
        if not isinstance(node, _Content):
            raise DiskError(path, "no such file")
        node.data[position] ^= 1 << bit

    def count_change(self, path: str) -> None:
        """Raises `KilledMidStep` instead of the change that `changes_before_kill` selects, and of every later one."""
        if self.changes_before_kill == 0:
            raise KilledMidStep(path)
        if self.changes_before_kill is not None:
            self.changes_before_kill -= 1

    def refuse_failing(self, path: str) -> None:
        """Raises `DiskError` for a path in a directory that has failed."""
        if self.failing and self._fails(path):
            raise DiskError(path, "input/output error")

    def _fails(self, path: str) -> bool:
        return any(path == directory or path.startswith(f"{directory}/") for directory in self.failing)

    def take_space(self, path: str, size_bytes: int) -> None:
        """Accounts for bytes about to be written; raises `DiskError` when the disk is full, or has failed."""
        self.refuse_failing(path)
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
        """Does it, and remembers it until it is stable."""
        self._change_count += 1
        change = _Change(self._change_count, entries)
        for entry in entries:
            entry.set(entry.after)
            entry.directory.pending[change] = None
        self._pending[change] = None
        if len(self._pending) > PENDING_LIMIT:
            self._settle(next(iter(self._pending)))

    def _settle(self, change: _Change) -> None:
        """The change is stable, and what was done before it with the same names."""
        del self._pending[change]
        for entry in change.entries:
            entry.directory.pending.pop(change, None)
        for entry in change.entries:
            for other in list(entry.directory.pending):
                if other in self._pending and other.number < change.number and other.concerns(entry):
                    self._settle(other)

    def _sync_directories(self, path: str) -> None:
        node: _Directory | _Content | None = self._root
        for part in _parts(path):
            if not isinstance(node, _Directory):
                return
            while node.pending:
                self._settle(next(iter(node.pending)))
            node = node.children.get(part)

    def _lose_changes(self, rng: random.Random) -> None:
        """Undoes some of what is not stable: all, nothing, the latest, or any."""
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
