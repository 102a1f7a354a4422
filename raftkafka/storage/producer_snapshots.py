"""The producer snapshot files of a log. Each is named after an offset, and holds the producer state of the records below it.

Invariants
- A snapshot becomes durable with the next flush of its log. One that a power failure has torn fails its checksum and is ignored. The state
  is then rebuilt from the previous snapshot and the log.

Sources: Apache Kafka's file formats.
"""

from __future__ import annotations

from collections.abc import Collection

from raftkafka.base.disk import Disk, write_new_file
from raftkafka.base.errors import CorruptRecord
from raftkafka.storage.producers import ProducerStates

SUFFIX = ".snapshot"


def write(disk: Disk, directory: str, producers: ProducerStates, end_offset: int) -> None:
    """Writes a snapshot of the producer state at `end_offset`."""
    restore(disk, directory, producers.encode(), end_offset)


def restore(disk: Disk, directory: str, data: bytes, end_offset: int) -> None:
    """Writes a snapshot from the bytes that `ProducerStates.encode` returned when the log ended at `end_offset`."""
    write_new_file(disk, _path(directory, end_offset), data)


def load_newest(disk: Disk, directory: str, producers: ProducerStates, start_offset: int, end_offset: int) -> int:
    """Loads the newest intact snapshot in [start_offset, end_offset]. Returns its offset, or `start_offset` if there is none."""
    for offset in reversed(offsets(disk, directory)):
        if start_offset <= offset <= end_offset and load(disk, directory, producers, offset):
            return offset
    return start_offset


def load(disk: Disk, directory: str, producers: ProducerStates, offset: int) -> bool:
    """Loads the existing snapshot of this offset. If it is corrupt, this deletes it and returns False."""
    try:
        producers.load(disk.read_file(_path(directory, offset)), offset)
    except CorruptRecord:
        producers.clear()
        disk.delete(_path(directory, offset))
        return False
    return True


def delete(disk: Disk, directory: str, offset: int) -> None:
    """Deletes the snapshot of exactly this offset."""
    disk.delete(_path(directory, offset))


def delete_after(disk: Disk, directory: str, end_offset: int) -> None:
    """Deletes the snapshots above `end_offset`."""
    for offset in reversed(offsets(disk, directory)):
        if offset > end_offset:
            disk.delete(_path(directory, offset))


def delete_stray(disk: Disk, directory: str, kept_offsets: Collection[int]) -> None:
    """Deletes the snapshots that are neither the newest nor at one of these offsets. Each clean shutdown leaves one at the log end."""
    for offset in offsets(disk, directory)[:-1]:
        if offset not in kept_offsets:
            disk.delete(_path(directory, offset))


def delete_all(disk: Disk, directory: str) -> None:
    delete_after(disk, directory, -1)


def paths_after(disk: Disk, directory: str, offset: int) -> list[str]:
    """Returns the paths of the snapshots above `offset`."""
    return [_path(directory, other) for other in offsets(disk, directory) if other > offset]


def _path(directory: str, offset: int) -> str:
    return f"{directory}/{offset:020d}{SUFFIX}"


def offsets(disk: Disk, directory: str) -> list[int]:
    """Returns the offsets of the snapshots in ascending order."""
    stems = [name.removesuffix(SUFFIX) for name in disk.list_dir(directory) if name.endswith(SUFFIX)]
    return sorted(int(stem) for stem in stems if stem.isdigit())
