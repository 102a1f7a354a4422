"""The file `quorum-checkpoint`, which records how much of Raft's state was durable. It reveals a file that is later removed or shortened.

Without it, a missing vote would look like a first start, and a shortened log like a write that a crash interrupted. It lies next to Raft's
directory, so that it also reveals the loss of the whole directory.

Invariants
- A checkpoint is appended after the fsync that it describes, and before any message that depends on that fsync.
- It is never fsynced itself. A power failure can leave an older checkpoint or none, which claims less and is therefore still true.
"""

from __future__ import annotations

import contextlib

import attrs

from raftkafka.base.disk import Disk, write_new_file
from raftkafka.base.errors import DiskError
from raftkafka.raft.frames import decode_frame, encode_frame, next_frame_position

CHECKPOINT_FILE = "quorum-checkpoint"
MAX_FILE_BYTES = 16_384
"""The file starts again with the latest checkpoint when it has reached this size."""


@attrs.frozen(kw_only=True)
class Checkpoint:
    """The vote was durable in `epoch`, and the log below `end_offset`. `sequence` is that of the last segment, or 0 if there was none."""

    epoch: int
    sequence: int
    end_offset: int


def checkpoint_path(directory: str) -> str:
    """Returns the path of the checkpoint file that belongs to Raft's directory."""
    parent, separator, _ = directory.rpartition("/")
    return f"{parent}{separator}{CHECKPOINT_FILE}"


def encode_checkpoint(checkpoint: Checkpoint) -> bytes:
    return b"".join(encode_frame([checkpoint.epoch, checkpoint.sequence, checkpoint.end_offset]))


def read_checkpoint(disk: Disk, directory: str) -> Checkpoint | None:
    """Returns the last valid checkpoint, or None if there is none."""
    path = checkpoint_path(directory)
    return decode_checkpoint(disk.read_file(path)) if disk.exists(path) else None


def decode_checkpoint(data: bytes) -> Checkpoint | None:
    """Returns the last valid checkpoint in the content of a file, or None if there is none."""
    checkpoint = None
    position = 0
    while (found := next_frame_position(data, position)) is not None:
        frame = decode_frame(data, found)
        assert frame is not None
        (epoch, sequence, end_offset, *_), position = frame
        checkpoint = Checkpoint(epoch=epoch, sequence=sequence, end_offset=end_offset)
    return checkpoint


def append_checkpoint(disk: Disk, directory: str, checkpoint: Checkpoint) -> None:
    """Appends a checkpoint. If the disk rejects it, the previous one remains true."""
    path = checkpoint_path(directory)
    data = encode_checkpoint(checkpoint)
    with contextlib.suppress(DiskError):
        with contextlib.closing(disk.open(path, create=True)) as file:
            if file.size_bytes < MAX_FILE_BYTES:
                file.append([data])
                return
        write_new_file(disk, path, data)
