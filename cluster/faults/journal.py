"""The journal of faults. It says how to undo each fault that is in force, so that `cluster heal` can do that in place of its injector.

The folder `injected-faults/` in the cluster's directory has these files for each such fault:

    ID.json     the fault, and how to undo it
    ID.lock     locked by the process that will undo the fault; the kernel releases the lock if that process is killed
    ID.end      exists if `cluster heal` has asked that process to end the fault now

Invariants
- A change is on disk in `ID.json` before the fault makes it, and the file is deleted only after all changes were undone.
- Only the process that holds `ID.lock` changes `ID.json` or undoes the fault.
"""

from __future__ import annotations

import contextlib
import fcntl
import json
import os
import threading
import time
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any

import attrs

from raftkafka.base.atomic_files import sync_directory, write_atomically
from raftkafka.base.ids import TopicPartition
from raftkafka.cluster.layout import FAULTS_FOLDER, FORMAT_VERSION, ClusterError, read_state


@attrs.frozen(kw_only=True)
class OriginalReplicas:
    """The replicas that a partition had before a fault. `topic_id` is in hex, and tells the topic from a later one of the same name."""

    topic: str = attrs.field(converter=str)
    topic_id: str = attrs.field(converter=str)
    partition: int = attrs.field(converter=int)
    replicas: tuple[int, ...]

    @property
    def id(self) -> TopicPartition:
        return TopicPartition(self.topic, self.partition)


@attrs.frozen(kw_only=True)
class OriginalConfig:
    """A topic config that a fault sets to `injected`. `value` is None if the topic used the default before."""

    topic: str = attrs.field(converter=str)
    topic_id: str = attrs.field(converter=str)
    key: str = attrs.field(converter=str)
    value: str | None
    injected: str = attrs.field(converter=str)


@attrs.frozen(kw_only=True)
class Undo:
    """What undoes a fault, apart from deleting the nodes' fault files. Each step can be repeated, even if the fault never got to it."""

    resume: frozenset[int] = frozenset()
    """The nodes that the fault pauses."""
    start: frozenset[int] = frozenset()
    """The nodes that the fault kills or stops."""
    restart: frozenset[int] = frozenset()
    """The nodes that may keep running with an offline log directory."""
    move_back: frozenset[int] = frozenset()
    """The nodes that may run on other ports."""
    claimed: frozenset[TopicPartition] = frozenset()
    """The partitions whose replicas no other fault may change."""
    replicas: tuple[OriginalReplicas, ...] = ()
    configs: tuple[OriginalConfig, ...] = ()

    @property
    def changes_topics(self) -> bool:
        return bool(self.replicas or self.configs)


@attrs.frozen(kw_only=True)
class RecordedFault:
    """A fault that has been recorded and not yet undone."""

    path: Path
    is_injector_alive: bool = False
    """Whether a process will undo the fault. If none will, the fault lasts until `cluster heal`."""
    text: str = "a fault whose record cannot be read"
    """What the fault does, such as `kill node 2`."""
    kind: str = ""
    pid: int = 0
    """The process that injected the fault."""
    undo: Undo = Undo()
    problem: str = ""
    """Why the record cannot be read, if it cannot."""


def recorded_faults(cluster_directory: Path) -> list[RecordedFault]:
    """Returns the faults of a cluster that have not been undone, oldest first. It reads only files, and never waits."""
    faults = (_read(path) for path in sorted((cluster_directory / FAULTS_FOLDER).glob("[0-9]*.json")))
    return [fault for fault in faults if fault is not None]


class Entry:
    """This process's right and duty to undo one fault."""

    def __init__(self, path: Path, lock_descriptor: int) -> None:
        self.path = path
        self._lock_descriptor: int | None = lock_descriptor

    @property
    def is_end_requested(self) -> bool:
        return self.path.with_suffix(".end").exists()

    def read(self) -> RecordedFault | None:
        """Returns the record, or None if the fault has been undone."""
        return _read(self.path)

    def delete(self) -> None:
        """Records that the fault has been undone."""
        self.path.unlink(missing_ok=True)
        for path in (*self.path.parent.glob(f".{self.path.name}.*.new"), self.path.with_suffix(".end"), self.path.with_suffix(".lock")):
            path.unlink(missing_ok=True)
        self.release()

    def release(self) -> None:
        """Leaves the fault to `cluster heal`, unless it has been undone."""
        descriptor, self._lock_descriptor = self._lock_descriptor, None
        if descriptor is not None:
            os.close(descriptor)


class Journal:
    """The journal of the cluster in this directory. Any thread may call any method."""

    def __init__(self, cluster_directory: Path) -> None:
        self._folder = cluster_directory / FAULTS_FOLDER
        self._thread_lock = threading.RLock()
        self._is_locked = False

    def faults(self) -> list[RecordedFault]:
        return recorded_faults(self._folder.parent)

    @contextlib.contextmanager
    def locked(self) -> Iterator[None]:
        """Keeps other threads and processes from recording a change, and so from making one. The blocks may be nested."""
        with self._thread_lock, contextlib.ExitStack() as stack:
            if not self._is_locked:
                with self._writing():
                    descriptor = self._open_folder()
                    stack.callback(os.close, descriptor)
                    fcntl.flock(descriptor, fcntl.LOCK_EX)
                self._is_locked = True
                stack.callback(setattr, self, "_is_locked", False)
            yield

    def new_entry(self) -> Entry:
        """Returns the entry for a new fault. Its id sorts after those of the other faults, even if the clock was set back."""
        with self.locked(), self._writing():
            numbers = [int(path.stem) for path in self._folder.iterdir() if path.stem.isdecimal()]
            number = max([time.time_ns(), *numbers]) + 1
            entry = self.take_over(self._folder / f"{number:020}.json")
        assert entry is not None
        return entry

    def write(self, entry: Entry, *, kind: str, text: str, undo: Undo) -> None:
        """Makes the record of a fault durable. Raises `ClusterError` if it cannot, and the fault must then not continue."""
        stored = {"version": FORMAT_VERSION, "kind": kind, "text": text, "pid": os.getpid(), "undo": _undo_as_json(undo)}
        with self.locked(), self._writing():
            write_atomically(entry.path, json.dumps(stored) + "\n")

    def take_over(self, path: Path) -> Entry | None:
        """Returns the entry with this record, or None if another process or thread holds it."""
        descriptor = os.open(path.with_suffix(".lock"), os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o666)
        try:
            fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            os.close(descriptor)
            return None
        return Entry(path, descriptor)

    def request_end(self, fault: RecordedFault) -> None:
        """Asks the injector of a fault to end it now."""
        fault.path.with_suffix(".end").touch()

    def delete_leftovers(self) -> None:
        """Deletes the files of entries without a record, which a process leaves if it is killed while it creates or deletes one."""
        if not self._folder.exists():
            return
        with self.locked():
            for path in {each.with_suffix(".json") for each in self._folder.glob("[0-9]*")}:
                if not path.exists() and (entry := self.take_over(path)) is not None:
                    entry.delete()

    def _open_folder(self) -> int:
        with contextlib.suppress(FileExistsError):
            self._folder.mkdir()  # without its parents, so that a deleted cluster stays deleted
            sync_directory(self._folder.parent)
        return os.open(self._folder, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)

    @contextlib.contextmanager
    def _writing(self) -> Iterator[None]:
        try:
            yield
        except OSError as error:
            raise ClusterError(f"cannot record how to undo a fault in {self._folder}: {error.strerror}.") from None


def _read(path: Path) -> RecordedFault | None:
    try:
        stored = read_state(path)
        fault = RecordedFault(
            path=path, kind=str(stored["kind"]), text=str(stored["text"]), pid=int(stored["pid"]), undo=_undo_from(stored["undo"])
        )
    except ClusterError as error:
        fault = RecordedFault(path=path, problem=str(error))
    except (OSError, ValueError, TypeError, KeyError, OverflowError):
        fault = RecordedFault(path=path, problem=f"{path} cannot be read. Check the topics' replicas and configs, and then delete it.")
    fault = attrs.evolve(fault, is_injector_alive=_is_held(path))
    # This check comes last, because an injector that has just undone its fault has released the lock too.
    return fault if path.exists() else None


def _undo_as_json(undo: Undo) -> dict[str, Any]:
    return {
        "resume": sorted(undo.resume),
        "start": sorted(undo.start),
        "restart": sorted(undo.restart),
        "move_back": sorted(undo.move_back),
        "claimed": sorted(undo.claimed),
        "replicas": [attrs.asdict(original) for original in undo.replicas],
        "configs": [attrs.asdict(original) for original in undo.configs],
    }


def _undo_from(stored: Mapping[str, Any]) -> Undo:
    return Undo(
        resume=frozenset(map(int, stored["resume"])),
        start=frozenset(map(int, stored["start"])),
        restart=frozenset(map(int, stored["restart"])),
        move_back=frozenset(map(int, stored.get("move_back", ()))),
        claimed=frozenset(TopicPartition(str(topic), int(number)) for topic, number in stored["claimed"]),
        replicas=tuple(OriginalReplicas(**(each | {"replicas": tuple(map(int, each["replicas"]))})) for each in stored["replicas"]),
        configs=tuple(OriginalConfig(**each) for each in stored["configs"]),
    )


def _is_held(path: Path) -> bool:
    """Returns whether a process holds the entry with this record. The probe is a shared lock, so that two probes do not see each other."""
    try:
        with path.with_suffix(".lock").open("rb") as file:
            fcntl.flock(file, fcntl.LOCK_SH | fcntl.LOCK_NB)
    except OSError as error:
        return isinstance(error, BlockingIOError)
    return False
