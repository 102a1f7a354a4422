"""Replaces a group of segments with a cleaned segment in a crash-safe way.

    .cleaned    the new segment; incomplete, unless a `.replaced` file with the same base offset exists
    .replaced   a file of an old segment, with the base offset of the new segment in front of its name
    .swap       a complete new segment, as Apache Kafka and earlier releases name it; read but never written

Invariants
- The cleaned files are durable and still complete when the swap begins.
- A power failure may undo any of the unsynced renames in a directory. So the swap deletes nothing, and each rename either creates a
  `.replaced` file or takes the name that such a rename has freed. If any part of the swap survives, the next startup sees it and finishes
  it.
- The `.replaced` files are deleted after the swap is durable, and their deletion is durable before another cleaned segment is created.

Sources: Kafka's `LocalLog.replaceSegments`; Pillai et al., "All File Systems Are Not Created Equal" (OSDI 2014), for the order of renames.
"""

from __future__ import annotations

import contextlib
from collections.abc import Sequence

from raftkafka.base.disk import Disk
from raftkafka.base.errors import CorruptRecord, DiskError
from raftkafka.storage.checkpoints import OFFSET_GAPS_FILE
from raftkafka.storage.record_batch import validate
from raftkafka.storage.removal import Reason, remove_segment, rename_for_deletion
from raftkafka.storage.segment import INDEX_SUFFIX, LOG_SUFFIX, TIME_INDEX_SUFFIX, TRANSACTION_INDEX_SUFFIX, LogSegment

CLEANED_SUFFIX = ".cleaned"
REPLACED_SUFFIX = ".replaced"
SWAP_SUFFIX = ".swap"
LOG_LAST = (INDEX_SUFFIX, TIME_INDEX_SUFFIX, TRANSACTION_INDEX_SUFFIX, LOG_SUFFIX)


def new_cleaned_segment(disk: Disk, directory: str, base_offset: int) -> LogSegment:
    """Creates an empty `.cleaned` segment, and deletes any files left by an earlier attempt."""
    segment = LogSegment(disk, directory, base_offset, CLEANED_SUFFIX)
    remove_segment(disk, segment, Reason.COPY)
    segment.create_file()
    return segment


def finish_cleaned_segment(segment: LogSegment) -> tuple[str, ...]:
    """Writes the indexes and closes the segment. Returns the paths that must be durable before `swap_in`."""
    segment.write_indexes(closing=True)
    segment.transaction_index.create()
    segment.close()
    return segment.paths


def require_unchanged(disk: Disk, directory: str, written: LogSegment) -> None:
    """Raises `DiskError` if another program has removed or shortened the files of a finished segment since the cleaner wrote them."""
    with contextlib.closing(LogSegment(disk, directory, written.base_offset, CLEANED_SUFFIX)) as found:
        found.transaction_index.load()
        if found.file_size_bytes() != written.size_bytes or found.transaction_index.checksum != written.transaction_index.checksum:
            raise DiskError(written.log_path, "the files of the cleaned segment have changed")


def swap_in(disk: Disk, directory: str, old: Sequence[LogSegment]) -> LogSegment:
    """Replaces the old segments with the cleaned one, and returns it. Delete the `replaced_paths` once the swap is durable."""
    base_offset, next_offset = old[0].base_offset, old[-1].next_offset
    stem = _stem(directory, base_offset)
    for path in old[0].paths:
        disk.open(path, create=True).close()  # a missing index would leave no `.replaced` file
    for segment in old:
        segment.close()
    for path, new_path in zip((path for segment in old for path in segment.paths), replaced_paths(directory, old), strict=True):
        if disk.exists(path):
            rename_for_deletion(disk, path, new_path, Reason.COMPACTION)
    _rename_to_final(disk, stem, CLEANED_SUFFIX)
    cleaned = LogSegment(disk, directory, base_offset)
    cleaned.load_sealed(next_offset)
    return cleaned


def replaced_paths(directory: str, old: Sequence[LogSegment]) -> list[str]:
    """Returns the names that `swap_in` gives to the files of the old segments, in the order of the files."""
    stem = _stem(directory, old[0].base_offset)
    return [f"{stem}.{path.rpartition('/')[2]}{REPLACED_SUFFIX}" for segment in old for path in segment.paths]


def finish_swaps(disk: Disk, directory: str) -> None:
    """At startup, completes the swaps that a crash interrupted and deletes incomplete cleaned segments.

    Raises `CorruptRecord` if a `.swap` file is damaged.
    """
    replaced = [name for name in disk.list_dir(directory) if name.endswith(REPLACED_SUFFIX)]
    for base_offset in sorted({int(name.split(".")[0]) for name in replaced}):
        _rename_to_final(disk, _stem(directory, base_offset), CLEANED_SUFFIX)
        _delete_covered(disk, directory, base_offset, _verified_end_offset(disk, directory, base_offset))
    if replaced:
        # The file may have been lost, and replacing it also syncs the directory: the swap must be durable before its traces are deleted.
        disk.replace_file(f"{directory}/{OFFSET_GAPS_FILE}", b"")
    for name in replaced:
        disk.delete(f"{directory}/{name}")
    names = disk.list_dir(directory)
    swapped = sorted(int(name.split(".")[0]) for name in names if name.endswith(LOG_SUFFIX + SWAP_SUFFIX))
    for name in names:
        is_swap = name.endswith(SWAP_SUFFIX)
        if name.endswith(CLEANED_SUFFIX) or (is_swap and int(name.split(".")[0]) not in swapped):
            disk.delete(f"{directory}/{name}")
    for base_offset in swapped:
        _delete_covered(disk, directory, base_offset, _next_offset(LogSegment(disk, directory, base_offset, SWAP_SUFFIX)))
        _rename_to_final(disk, _stem(directory, base_offset), SWAP_SUFFIX)


def _rename_to_final(disk: Disk, stem: str, from_suffix: str) -> None:
    for suffix in LOG_LAST:
        if disk.exists(stem + suffix + from_suffix):
            disk.rename(stem + suffix + from_suffix, stem + suffix)


def _delete_covered(disk: Disk, directory: str, base_offset: int, next_offset: int) -> None:
    """Deletes the old segments that begin inside the new one."""
    for name in disk.list_dir(directory):
        stem, dot, suffix = name.rpartition(".")
        if dot + suffix == LOG_SUFFIX and stem.isdigit() and base_offset < int(stem) < next_offset:
            remove_segment(disk, LogSegment(disk, directory, int(stem)), Reason.COMPACTION)


def _verified_end_offset(disk: Disk, directory: str, base_offset: int) -> int:
    """Returns the end offset of a swapped-in segment, or its base offset if nothing proves where it ends.

    Retention or a truncation may have deleted or changed the segment before the crash. It may also be corrupt, which recovery finds.
    """
    if not disk.exists(_stem(directory, base_offset) + LOG_SUFFIX):
        return base_offset
    try:
        end_offset = _next_offset(LogSegment(disk, directory, base_offset))
    except CorruptRecord:
        return base_offset
    # No checksum covers a base offset, but the next segment begins where a cleaned one ends.
    return end_offset if disk.exists(_stem(directory, end_offset) + LOG_SUFFIX) else base_offset


def _next_offset(segment: LogSegment) -> int:
    """Returns the end offset of a segment's file. Raises `CorruptRecord` if the file is incomplete, or its last batch is corrupt."""
    with contextlib.closing(segment):
        segment.size_bytes = segment.file_size_bytes()
        last = max(segment.walk(), default=None)
        if last is None:
            raise CorruptRecord(f"{segment.log_path} is empty")
        validate(segment.read_batch(*last))
    return last[1].next_offset


def _stem(directory: str, base_offset: int) -> str:
    return f"{directory}/{base_offset:020d}"
