"""The only place that takes records out of the files of a log. Each function needs a `Reason`, or a `StrayLog` that keeps the records.

`tests/project/test_removal.py` checks that no other module of the broker truncates, deletes or renames the files of a log.
"""

from __future__ import annotations

import contextlib
import enum
from collections.abc import Callable, Iterator
from itertools import count

from raftkafka.base.disk import Disk, write_new_file
from raftkafka.base.observed import ObservedEvent, observed
from raftkafka.storage.checkpoints import OFFSET_GAPS_FILE, PARTITION_METADATA_FILE
from raftkafka.storage.index import encode_aborted
from raftkafka.storage.segment import LOG_SUFFIX, SUFFIXES, TRANSACTION_INDEX_SUFFIX, LogSegment

MAX_NAME_LENGTH = 255
STRAY_SUFFIX = "-stray"
COPY_CHUNK_BYTES = 1 << 20
REMOVAL_FILE = "removing-segments"
"""The empty file in a partition's directory while the broker removes all segments."""


class Reason(enum.Enum):
    """Why a broker may remove bytes from a log. The last two reasons remove no record."""

    RETENTION = enum.auto()
    """The records are below the log start offset, which retention or a DeleteRecords request has advanced."""
    COMPACTION = enum.auto()
    TOPIC_DELETION = enum.auto()
    REASSIGNMENT = enum.auto()
    """A completed reassignment has taken the replica from this broker."""
    DIVERGENCE = enum.auto()
    """This broker has written the records itself, does not know them to be committed, and the leader has others in their place."""
    DAMAGE = enum.auto()
    """The log is damaged, and the leader has sent an intact copy of each record (`replication/refetch.py`)."""
    UNFINISHED_WRITE = enum.auto()
    COPY = enum.auto()
    """The files are a copy that this broker has made of one of its logs, or the source of such a copy that is complete."""


OVERLAPS_LOG_START = "the segment overlaps later ones, and has records that were not deleted"
"""The reason why a segment below the log start offset moves to a stray log."""


class StrayLog:
    """A new directory beside a log, for the records that are in its way. The broker never reads or deletes that directory."""

    def __init__(self, disk: Disk, log_directory: str, *, why: str, observe: Callable[[ObservedEvent], None]) -> None:
        self._disk = disk
        self._log_directory = log_directory
        self._why = why
        self._observe = observe
        self._path: str | None = None

    def take(self, segment: LogSegment) -> None:
        """Moves the files of a segment here."""
        segment.close()
        for path in filter(self._disk.exists, segment.paths):
            self._disk.rename(path, self._file(path.rpartition("/")[2]))

    def copy(self, segment: LogSegment, *, position: int, base_offset: int) -> None:
        """Copies a segment from `position` on to a new segment here. It blocks the node until the copy is durable.

        The caller then truncates the original, and a power failure must not keep only that truncation.
        """
        size_bytes = segment.file_size_bytes()
        if position < size_bytes:
            path = self._file(f"{base_offset:020d}{LOG_SUFFIX}")
            with contextlib.closing(self._disk.open(path, create=True)) as file:
                for start in range(position, size_bytes, COPY_CHUNK_BYTES):
                    file.append([segment.read_bytes(start, min(COPY_CHUNK_BYTES, size_bytes - start))])
            self._disk.fsync(path)
            if aborts := [entry for entry in segment.transaction_index.entries if entry.last_offset >= base_offset]:
                self._disk.replace_file(self._file(f"{base_offset:020d}{TRANSACTION_INDEX_SUFFIX}"), encode_aborted(aborts))

    def _file(self, name: str) -> str:
        if self._path is None:
            self._path = self._create()
        return f"{self._path}/{name}"

    def _create(self) -> str:
        disk = self._disk
        parent, slash, name = self._log_directory.rpartition("/")
        paths = (parent + slash + name_with_suffix(name, f".{number}{STRAY_SUFFIX}") for number in count(1))
        path = next(path for path in paths if not disk.exists(path))
        disk.make_dir(path)
        if disk.exists(f"{self._log_directory}/{OFFSET_GAPS_FILE}"):
            write_new_file(disk, f"{path}/{OFFSET_GAPS_FILE}", b"")
        identity = f"{self._log_directory}/{PARTITION_METADATA_FILE}"
        # This write also makes the new directory durable, before any segment moves there.
        disk.replace_file(f"{path}/{PARTITION_METADATA_FILE}", disk.read_file(identity) if disk.exists(identity) else b"")
        self._observe(observed("records-set-aside", directory=self._log_directory, new_name=path, why=self._why))
        return path


Disposal = Reason | StrayLog
"""What happens to records that leave a log: they are deleted for a reason, or are kept in a stray log."""


def remove_segment(disk: Disk, segment: LogSegment, disposal: Disposal) -> None:
    """Closes a segment, and takes its files out of the log's directory."""
    if isinstance(disposal, StrayLog) and _has_content(disk, segment):
        disposal.take(segment)
        return
    segment.close()
    for path in segment.paths:
        disk.delete(path)


def _has_content(disk: Disk, segment: LogSegment) -> bool:
    """Returns whether a segment has records, or a transaction index. Without the markers, only that index tells which were aborted."""
    if disk.exists(segment.log_path) and segment.file_size_bytes():
        return True
    index_path = segment.transaction_index.path
    return disk.exists(index_path) and bool(disk.read_file(index_path))


@contextlib.contextmanager
def removing_all_segments(disk: Disk, directory: str) -> Iterator[None]:
    """Makes the removal of all segments atomic: after a crash in this context, the next startup calls `finish_removal`.

    The first part of a log would otherwise seem intact, although it may need a later marker or tombstone that the leader no longer has.
    """
    disk.replace_file(f"{directory}/{REMOVAL_FILE}", b"")
    yield
    _end_removal(disk, directory)


def finish_removal(disk: Disk, directory: str, observe: Callable[[ObservedEvent], None]) -> None:
    """Moves the segments that an interrupted removal has left to a stray log. The leader that had their records may be gone."""
    stray = StrayLog(disk, directory, why="the previous process had begun to remove the whole log", observe=observe)
    stems = {name.partition(".")[0] for name in disk.list_dir(directory) if name.endswith(SUFFIXES)}
    for stem in sorted(filter(str.isdigit, stems)):
        remove_segment(disk, LogSegment(disk, directory, int(stem)), stray)
    _end_removal(disk, directory)


def _end_removal(disk: Disk, directory: str) -> None:
    path = f"{directory}/{REMOVAL_FILE}"
    disk.fsync(path)  # This also fsyncs the directory, so that no segment can return without the file.
    disk.delete(path)
    disk.fsync(path)  # The file must not return after the log has new records.


def truncate_segment(segment: LogSegment, offset: int, disposal: Disposal) -> None:
    """Removes the batch that contains `offset` from a segment, and all later batches."""
    if isinstance(disposal, StrayLog):
        position, base_offset = segment.truncation_point(offset)
        disposal.copy(segment, position=position, base_offset=base_offset)
    segment.truncate_to(offset)


def truncate_file(segment: LogSegment, position: int, disposal: Disposal, *, end_offset: int) -> None:
    """Like `truncate_segment`, for a recovery that has found invalid data at `position`. The segment then ends at `end_offset`."""
    if isinstance(disposal, StrayLog):
        disposal.copy(segment, position=position, base_offset=end_offset)
    segment.truncate_at_position(position, end_offset=end_offset)


def rename_for_deletion(disk: Disk, path: str, new_path: str, reason: Reason) -> None:
    """Gives a file or a log's directory a name under which this process, or else the next one, deletes it."""
    del reason  # The caller must have one.
    disk.rename(path, new_path)


def name_with_suffix(name: str, suffix: str) -> str:
    """Returns a directory name with a suffix, shortened to the file system's limit if necessary."""
    return name[: MAX_NAME_LENGTH - len(suffix)] + suffix
