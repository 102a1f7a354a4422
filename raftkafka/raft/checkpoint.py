"""The file `quorum-checkpoint`, which records how much of Raft's state was durable, and in which files. It reveals a file that is later
removed or shortened, and a copy of the files.

Without it, a missing vote would look like a first start, a shortened log like a write that a crash interrupted, and an old backup like a
node that was merely down. It lies next to Raft's directory, so that it also reveals the loss of the whole directory.

Invariants
- A checkpoint is appended after the fsync that it describes, and before any message that depends on that fsync.
- It is never fsynced itself. A power failure can leave an older checkpoint or none, which claims less and is therefore still true.
"""

from __future__ import annotations

import contextlib

import attrs

from raftkafka.base.disk import Disk
from raftkafka.base.errors import DiskError
from raftkafka.raft.frames import encode_frame, valid_frames

CHECKPOINT_FILE = "quorum-checkpoint"
UNMODIFIED_FILE = "meta.properties"
"""A file next to the checkpoint that the node never modifies. Its change time reveals a copy that was written over the original."""
INITIAL_VOTERS_FILE = "initial-voters"
"""A file in Raft's directory that the node never modifies. It reveals a copy of that directory alone."""
STAMP_FILE = "directory-stamp"
"""An empty file that does the same in a directory without initial voters, such as one that the node has created again."""
MAX_FILE_BYTES = 16_384
"""The file starts again with the latest checkpoint when it has reached this size."""


@attrs.frozen(kw_only=True)
class Checkpoint:
    """The vote was durable in `epoch`, and the log below `end_offset`. `sequence` is that of the last segment, or 0 if there was none."""

    epoch: int
    sequence: int
    end_offset: int
    stamp: tuple[int, ...] = ()
    """The `stamp_of_files` at the time of the checkpoint. Release 0.5.0 records none."""
    directory_stamp: tuple[int, ...] = ()
    """The `stamp_of_directory` at that time. Releases up to 0.6.0 record none."""


def checkpoint_path(directory: str) -> str:
    """Returns the path of the checkpoint file that belongs to Raft's directory."""
    return _next_to(directory, CHECKPOINT_FILE)


def stamp_of_files(disk: Disk, directory: str) -> tuple[int, ...]:
    """Returns numbers that a copy of the node's files does not preserve. The checkpoint file must exist."""
    inode = disk.stamp(checkpoint_path(directory)).inode
    return inode, *_stamp_of(disk, _next_to(directory, UNMODIFIED_FILE))


def stamp_of_directory(disk: Disk, directory: str) -> tuple[int, ...]:
    """Returns numbers that a copy of Raft's directory does not preserve, or none if it has no file that shows them."""
    return _stamp_of(disk, f"{directory}/{INITIAL_VOTERS_FILE}") or _stamp_of(disk, f"{directory}/{STAMP_FILE}")


def _stamp_of(disk: Disk, path: str) -> tuple[int, ...]:
    return attrs.astuple(disk.stamp(path)) if disk.exists(path) else ()


def encode_checkpoint(checkpoint: Checkpoint) -> bytes:
    fields = [checkpoint.epoch, checkpoint.sequence, checkpoint.end_offset, *checkpoint.stamp]
    return b"".join(encode_frame([*fields, checkpoint.directory_stamp] if checkpoint.directory_stamp else fields))


def read_checkpoint(disk: Disk, directory: str) -> Checkpoint | None:
    """Returns the last valid checkpoint, or None if there is none."""
    path = checkpoint_path(directory)
    checkpoint = None
    for epoch, sequence, end_offset, *stamp in valid_frames(disk.read_file(path) if disk.exists(path) else b""):
        directory_stamp = tuple(stamp.pop()) if stamp and not isinstance(stamp[-1], int) else ()
        checkpoint = Checkpoint(epoch=epoch, sequence=sequence, end_offset=end_offset, stamp=tuple(stamp), directory_stamp=directory_stamp)
    return checkpoint


def append_checkpoint(disk: Disk, directory: str, checkpoint: Checkpoint) -> None:
    """Appends a checkpoint with the current stamp. If the disk rejects it, the file claims less and remains true."""
    with contextlib.suppress(DiskError), contextlib.closing(disk.open(checkpoint_path(directory), create=True)) as file:
        stamped = attrs.evolve(checkpoint, stamp=stamp_of_files(disk, directory), directory_stamp=stamp_of_directory(disk, directory))
        data = encode_checkpoint(stamped)
        if file.size_bytes >= MAX_FILE_BYTES:
            file.truncate(0)  # The file keeps its inode, so a file that a restore puts in its place always has another one.
        file.append([data])


def _next_to(directory: str, name: str) -> str:
    parent, separator, _ = directory.rpartition("/")
    return f"{parent}{separator}{name}"
