"""What an operator does to the oldest segment files of a replica: remove them to free a disk, or put them back after a deletion."""

from __future__ import annotations

import random

from raftkafka.replication.partition import Partition
from raftkafka.simulation.disk import SimDisk
from raftkafka.storage.damage.state import RESTORED_FILE
from raftkafka.storage.segment import LOG_SUFFIX

Backup = dict[range, bytes]
"""The content of each `.log` file, by its offsets."""


def committed_segments(disk: SimDisk, partition: Partition) -> Backup:
    """Returns a backup of the sealed segments below the high watermark."""
    sealed = list(partition.log.segments)[:-1]
    committed = [segment for segment in sealed if segment.next_offset <= partition.high_watermark]
    return {range(segment.base_offset, segment.next_offset): disk.stored_bytes(segment.log_path) for segment in committed}


def remove_oldest(disk: SimDisk, partition: Partition, rng: random.Random) -> None:
    """Removes the files of some committed segments, so that the log starts later. Its broker must be down."""
    end_offset = rng.choice([offsets.stop for offsets in committed_segments(disk, partition)] or [0])
    for path, base_offset in _base_offsets(disk, partition.log.directory).items():
        if base_offset < end_offset:
            disk.remove_externally(path)


def put_back(disk: SimDisk, directory: str, backup: Backup) -> bool:
    """Restores the segments before the oldest file as the manual says. Returns False and does nothing if they would not adjoin it."""
    base_offsets = [offset for path, offset in _base_offsets(disk, directory).items() if path.endswith(LOG_SUFFIX)]
    oldest_offset = min(base_offsets, default=0)
    if not any(offsets.stop == oldest_offset for offsets in backup):
        return False
    for offsets, data in backup.items():
        if offsets.stop <= oldest_offset:
            disk.replace_file(f"{directory}/{offsets.start:020d}{LOG_SUFFIX}", data)
    disk.replace_file(f"{directory}/{RESTORED_FILE}", b"")
    return True


def _base_offsets(disk: SimDisk, directory: str) -> dict[str, int]:
    """Returns the offset in the name of each file that has one."""
    stems = {path: path.rpartition("/")[2].partition(".")[0] for path in disk.files_in(directory)}
    return {path: int(stem) for path, stem in stems.items() if stem.isdigit()}
