"""How far a log was whole while its process ran: there a start begins to look that finds the machine still up.

A process that is killed leaves every byte that it wrote (`running_marker`). So what a scan would find out again, batch by batch, is noted
now and then: where the log ended, its leader epochs and its producers. A start after a kill looks at no more than what came since, however
long the log is.

Invariants
- A landmark counts in the boot of the machine that it names, and where the running marker vouches for the log directory.
- The index files have every entry before it, and the segments before its own are complete.
- It goes before anything is cut or replaced that it speaks of. Neither needs a sync: a power failure also ends the boot that it names.

Format: MessagePack, with a version and a CRC-32C. Recovery truncates a log that does not continue where its landmark says, so a landmark
that is torn, corrupt or of another version is ignored, and the scan starts at the recovery point. Version 1 had no checksum.
"""

from __future__ import annotations

import attrs
import msgpack
from crc32c import crc32c

from raftkafka.base.disk import Disk, write_new_file

LANDMARK_FILE = "landmark"
VERSION = 2
INDEX_INTERVALS = 4096
"""One comes after so many times `index.interval.bytes`: after 16 MiB."""
BATCH_COST_BYTES = 8192
"""A scan looks at a batch in the time in which it reads and sums up so many bytes."""
MAX_PRODUCERS = 1000
"""A log with more has none: to write all of them down would hold up the others."""


@attrs.frozen(kw_only=True)
class Landmark:
    """The log was whole up to `end_offset`, which lies at `position` of the segment that begins with `base_offset`."""

    base_offset: int
    position: int
    end_offset: int
    epochs: list[tuple[int, int]]
    producers: bytes
    """As in a producer snapshot."""


def leave(disk: Disk, directory: str, landmark: Landmark) -> None:
    """Takes the place of the one before."""
    fields = (landmark.base_offset, landmark.position, landmark.end_offset, landmark.epochs, landmark.producers)
    body = msgpack.packb((disk.boot_id, *fields))
    write_new_file(disk, _path(directory), msgpack.packb((VERSION, crc32c(body), body)))


def find(disk: Disk, directory: str) -> Landmark | None:
    """The landmark of a log, if one was left since the machine started."""
    if not disk.boot_id or not disk.exists(_path(directory)):
        return None
    try:
        version, checksum, body = msgpack.unpackb(disk.read_file(_path(directory)))
        if version != VERSION or checksum != crc32c(body):
            return None
        boot, base_offset, position, end_offset, epochs, producers = msgpack.unpackb(body)
        if boot != disk.boot_id:
            return None
        return Landmark(
            base_offset=base_offset,
            position=position,
            end_offset=end_offset,
            epochs=[(epoch, start_offset) for epoch, start_offset in epochs],
            producers=producers,
        )
    except (ValueError, TypeError, msgpack.exceptions.UnpackException):
        return None


def remove(disk: Disk, directory: str) -> None:
    """What it says is about to be wrong."""
    disk.delete(_path(directory))


def _path(directory: str) -> str:
    return f"{directory}/{LANDMARK_FILE}"
