"""Swaps a log for its copy in another directory.

Invariants
- The target directory's checkpoints include the copy before it gets its final name, so it never inherits stale offsets.
- The copy's files must still have what was written to them, as far as a start would notice. Otherwise its directory counts as failed.
- After a crash at any point, the log with the later generation has all records that the node has acknowledged (see `lifecycle/loading.py`).
  If a disk error leaves the outcome of the swap unknown, the source log stays in use and gets the later generation.

Sources: KIP-113.
"""

from __future__ import annotations

from collections.abc import Callable

from raftkafka.base.disk import Disk
from raftkafka.base.errors import ApiError, DiskError
from raftkafka.base.observed import ObservedEvent
from raftkafka.base.rules import Rules
from raftkafka.base.scheduler import run_to_completion
from raftkafka.storage.directories.log_directory import LogDirectory
from raftkafka.storage.directories.moves import LogMove
from raftkafka.storage.lifecycle.loading import replace_generation
from raftkafka.storage.partition_log import PartitionLog
from raftkafka.storage.recovery.log_recovery import opening_log


def replace_log(
    disk: Disk,
    move: LogMove,
    *,
    name: str,
    high_watermark: Callable[[PartitionLog], int],
    replace_checkpoints: Callable[[LogDirectory], None],
    observe: Callable[[ObservedEvent], None],
    disabled_rules: Rules,
) -> PartitionLog:
    """Completes a move between log directories: renames the copy's directory to `name`, and opens and returns it as the partition's log.

    If this raises `ApiError` or `DiskError`, the source log stays in use.
    """
    log, copy, target = move.log, move.copy, move.target
    copy.advance_log_start(min(log.log_start_offset, copy.log_end_offset))
    copy.take_over(log)
    copy.close()
    target.note(copy, high_watermark(log))
    replace_checkpoints(target)
    path = target.file(name)
    try:
        disk.rename(copy.directory, path)
        opening = opening_log(
            disk,
            path,
            topic=log.topic,
            partition=log.partition,
            topic_id=log.topic_id,
            config=log.config,
            log_start_offset=copy.log_start_offset,
            recovery_point=0,
            clean=True,
            observe=observe,
            disabled_rules=disabled_rules,
        )
        moved = run_to_completion(opening)
        if moved.offline_reason is not None:
            raise DiskError(path, moved.offline_reason)
        if moved.damage.needs_scan or _summary(moved) != _summary(copy):
            moved.close_files()
            raise DiskError(path, "the files of the copy have changed during the move")
        moved.set_durable_before(min(log.recovery_point, copy.recovery_point))  # A power failure may still undo the rename.
        moved.take_over(log)
    except (ApiError, DiskError):
        replace_generation(disk, log.directory, move.generation._replace(moves=move.generation.moves + 1))
        raise
    finally:
        target.drop(copy)
    return moved


def _summary(log: PartitionLog) -> tuple[int, ...]:
    """Returns numbers that change if a segment or a transaction index of a log is missing or shortened."""
    start_offset, end_offset = log.log_start_offset, log.log_end_offset
    size_bytes = log.segments.bytes_between(start_offset=start_offset, end_offset=end_offset)
    return start_offset, end_offset, size_bytes, log.segments.index_checksum(start_offset)
