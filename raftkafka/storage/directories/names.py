"""The names of partition directories.

A partition's directory is `<topic>-<partition>`, as in Apache Kafka. Topic names are case-sensitive, but many file systems are not (APFS by
default, Windows drives under WSL): there, `Orders-0` and `orders-0` are the same directory. The partition that comes second then gets the
name `<topic>~<checksum of the topic name>-<partition>`. A topic name cannot contain `~`.

Each broker decides this for each of its log directories, so a cluster can mix file systems, and the data can be copied between them.
"""

from __future__ import annotations

import zlib

from raftkafka.base.disk import Disk
from raftkafka.base.errors import ApiError, ErrorCode
from raftkafka.base.ids import TopicPartition
from raftkafka.storage.directories.log_directory import LogDirectory
from raftkafka.storage.removal import MAX_NAME_LENGTH

_CHECKSUM_MARK = "~"


def existing_names(disk: Disk, directory: LogDirectory, place: TopicPartition) -> list[str]:
    """Returns the entries of a log directory that are named after this partition, matching case exactly."""
    return [name for name in _names(place) if disk.exists(directory.file(name)) and name in disk.list_dir(directory.path)]


def free_name(disk: Disk, directory: LogDirectory, place: TopicPartition) -> str:
    """Returns the name for a new directory of this partition. Raises `ApiError` (KAFKA_STORAGE_ERROR) if no name is available."""
    for name in _names(place):
        if len(name) <= MAX_NAME_LENGTH and not disk.exists(directory.file(name)):
            return name
    raise ApiError(
        ErrorCode.KAFKA_STORAGE_ERROR,
        f"{directory.path} has no free directory name for {place}: the name is too long, or differs only in case from another topic's "
        "on a file system that ignores case. Use a shorter topic name.",
    )


def partition_of(name: str) -> TopicPartition | None:
    """Returns the partition that a directory name stands for, or None for any other name."""
    topic, dash, number = name.rpartition("-")
    if not dash or not number.isdecimal():
        return None
    place = TopicPartition(topic.partition(_CHECKSUM_MARK)[0], int(number))
    return place if _CHECKSUM_MARK not in topic or name in _names(place) else None


def _names(place: TopicPartition) -> tuple[str, str]:
    return str(place), f"{place.topic}{_CHECKSUM_MARK}{zlib.crc32(place.topic.encode()):08x}-{place.partition}"
