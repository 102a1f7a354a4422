"""The last known-good position of a log. After a process crash without a reboot, recovery scans from here.

When a process is killed, the operating system keeps every byte that it wrote (see `running_marker.py`). So the log periodically records the
state that a scan would rebuild: its end position, leader epochs and producer state. Recovery then scans only the data written since,
however long the log is. This is different from Kafka's recovery point, which covers only fsynced data and also holds after a power failure.

Invariants
- A checkpoint is valid only during the boot and the mount that it names, and only if the running marker shows that no data was lost.
- The index files have all entries before the checkpoint, and all earlier segments are complete.
- The checkpoint is deleted before any data that it covers is truncated or replaced. Neither writing nor deleting it needs an fsync, because
  a power failure also ends the boot that it names.

Format: MessagePack, with a version and a CRC-32C. Recovery truncates a log that does not continue at the checkpoint's position. So a
checkpoint that is torn, corrupt or of another version is ignored, and the scan starts at the recovery point. Version 1 had no checksum.
"""

from __future__ import annotations

import attrs
import msgpack
from crc32c import crc32c

from raftkafka.base.disk import Disk, current_page_cache_ids, page_cache_id, write_new_file

FILE_NAME = "landmark"
VERSION = 2
INDEX_INTERVALS = 4096
"""A checkpoint is written after this many times `index.interval.bytes`, which is 16 MiB by default."""
BATCH_COST_BYTES = 8192
"""The fixed cost of scanning one batch, expressed as the number of bytes that could be read and checksummed in the same time."""
MAX_PRODUCERS = 1000
"""A log with more producers writes no checkpoint, because encoding their state would block the node for too long."""


@attrs.frozen(kw_only=True)
class RecoveryCheckpoint:
    """The log was intact up to `end_offset`, which is at `position` in the segment that starts at `base_offset`."""

    base_offset: int
    position: int
    end_offset: int
    epochs: list[tuple[int, int]]
    producers: bytes
    """The producer state, in the format of a producer snapshot."""


def write(disk: Disk, directory: str, checkpoint: RecoveryCheckpoint) -> None:
    """Writes the checkpoint, replacing the previous one."""
    fields = (checkpoint.base_offset, checkpoint.position, checkpoint.end_offset, checkpoint.epochs, checkpoint.producers)
    body = msgpack.packb((page_cache_id(disk, directory), *fields))
    write_new_file(disk, _path(directory), msgpack.packb((VERSION, crc32c(body), body)))


def find(disk: Disk, directory: str) -> RecoveryCheckpoint | None:
    """Returns the log's checkpoint if it is valid and was written during the current boot and mount."""
    if not disk.exists(_path(directory)):
        return None
    try:
        version, checksum, body = msgpack.unpackb(disk.read_file(_path(directory)))
        if version != VERSION or checksum != crc32c(body):
            return None
        cache_id, base_offset, position, end_offset, epochs, producers = msgpack.unpackb(body)
        if cache_id not in current_page_cache_ids(disk, directory):
            return None
        return RecoveryCheckpoint(
            base_offset=base_offset,
            position=position,
            end_offset=end_offset,
            epochs=[(epoch, start_offset) for epoch, start_offset in epochs],
            producers=producers,
        )
    except (ValueError, TypeError, msgpack.exceptions.UnpackException):
        return None


def remove(disk: Disk, directory: str) -> None:
    """Deletes the checkpoint. Call this before changing the data that it covers."""
    disk.delete(_path(directory))


def _path(directory: str) -> str:
    return f"{directory}/{FILE_NAME}"
