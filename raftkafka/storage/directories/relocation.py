"""Coordinates the move of a log to another directory, from the request to the deletion of the old files.

    start ─▶ copy (`moves`) ─▶ fsync ─▶ swap (`replacement`) ─▶ fsync ─▶ delete the old log

Invariants
- The old log is deleted only after the swap is durable.
- A move that a crash interrupted restarts at the next startup, with the same target directory.

Sources: KIP-113.
"""

from __future__ import annotations

import contextlib
from collections.abc import Callable, Generator, Iterator, Sequence

import attrs

from raftkafka.base.disk import Disk
from raftkafka.base.errors import ApiError, DiskError, ErrorCode
from raftkafka.base.ids import PartitionKey
from raftkafka.base.observed import ObservedEvent, observed
from raftkafka.base.rules import Rules
from raftkafka.storage.checkpoints import PARTITION_METADATA_FILE
from raftkafka.storage.directories.log_directory import LogDirectory
from raftkafka.storage.directories.moves import CHUNK_BYTES, LogMove, LogMoves
from raftkafka.storage.directories.names import existing_names, free_name
from raftkafka.storage.directories.placement import LogPlacement
from raftkafka.storage.directories.replacement import replace_log
from raftkafka.storage.lifecycle.flushes import Flush, LogFlushes
from raftkafka.storage.lifecycle.loading import DELETE_US, FoundLog
from raftkafka.storage.lifecycle.removal import LogRemoval
from raftkafka.storage.partition_log import PartitionLog
from raftkafka.storage.recovery.segment_scan import BYTES_PER_US
from raftkafka.storage.removal import Reason

MOVED = "it was moved to another log directory"


@attrs.define(eq=False, repr=False, kw_only=True)
class LogRelocation:
    """Manages the moves of one node's logs. Iterating over it yields the moves in progress."""

    _disk: Disk
    _moves: LogMoves
    _placement: LogPlacement
    _flushes: LogFlushes
    _removal: LogRemoval
    _disabled_rules: Rules

    # The callbacks into the log manager: log lookups, and notifications of a completed move or a failed directory.
    _log_of: Callable[[PartitionKey], PartitionLog | None]
    _has_log_at: Callable[[str], bool]
    _high_watermark: Callable[[PartitionLog], int]
    _replace_checkpoints: Callable[[LogDirectory], None]
    _log_replaced: Callable[[LogDirectory, PartitionLog], None]
    _directory_failed: Callable[[LogDirectory, str], None]
    _observe: Callable[[ObservedEvent], None]

    _replaced: list[tuple[FoundLog, bool]] = attrs.field(factory=list)
    """The superseded logs, each with whether this process has made a complete copy of it."""

    def __iter__(self) -> Iterator[LogMove]:
        return iter(self._moves)

    def __contains__(self, log: PartitionLog) -> bool:
        return self._moves.get(log.key) is not None

    def limit(self, rate_bytes: int) -> None:
        """Sets the copy rate in bytes per second."""
        self._moves.limit(rate_bytes)

    def move(self, log: PartitionLog, target: LogDirectory) -> None:
        """Starts moving a log to `target`, unless it is already there. Cancels any move of the log to a different directory.

        Raises KAFKA_STORAGE_ERROR if the log or the target directory has failed.
        """
        move = self._moves.get(log.key)
        if move is not None and move.target is target:
            return
        if move is not None:
            self._moves.discard(move, f"a move to {target.path} was requested instead")
        if self._placement.of(log.key) is target:
            return
        if log.offline_reason is not None:
            raise ApiError(ErrorCode.KAFKA_STORAGE_ERROR, f"the log of {log.topic}-{log.partition} is offline: {log.offline_reason}")
        if log.damage.is_in_doubt:
            raise ApiError(ErrorCode.KAFKA_STORAGE_ERROR, f"the log of {log.topic}-{log.partition} is damaged, and cannot be copied")
        try:
            begun = self._moves.begin(log, target)
        except DiskError as error:
            self._failed(error, target)
            raise ApiError(ErrorCode.KAFKA_STORAGE_ERROR, str(error)) from error
        begun.copy.on_disk_failure = lambda copy: self._directory_failed(target, copy.offline_reason or "")

    def restarting_moves(self, copies: Sequence[FoundLog]) -> Generator[int, None, None]:
        """At startup, deletes the copies of unfinished moves and restarts the moves. Raises `DiskError` if a copy cannot be deleted.

        A copy whose source log is missing, has changed or has a corrupt batch may hold the only remaining data, so it is set aside instead.
        """
        for copy in copies:
            log = self._log_of(PartitionKey(copy.topic_id, copy.place.partition))
            if log is not None and not log.damage.needs_scan:
                yield from _verifying(log)
            if log is None or log.offline_reason is not None or log.damage.needs_scan:
                self._removal.set_aside(copy.directory, copy.name, str(copy.place), why="the source log of the move is missing or damaged")
            else:
                self._disk.delete(copy.path)
                # `move` has already handled a full or failed target directory, and no client waits for the error.
                with contextlib.suppress(ApiError):
                    self.move(log, copy.directory)
            yield DELETE_US

    def remove_superseded(self, old: Sequence[FoundLog]) -> None:
        """Queues superseded logs for removal."""
        self._replaced += [(log, False) for log in old]

    def give_up(self, directory: LogDirectory) -> None:
        """Cancels all moves to or from a failed directory. A copy of a log in that directory may hold the only remaining data, so it is
        kept.
        """
        if self._moves.flushing is not None and self._moves.flushing.target is directory:
            self._moves.flushing = None  # A flush that fails never completes.
        for move in list(self._moves):
            if move.target is directory:
                self._moves.discard(move, f"{directory.path} has failed")
            elif self._placement.get(move.log.key) is directory:
                self._moves.end(move)
                self._keep(move, why=f"the source directory {directory.path} has failed")

    def _keep(self, move: LogMove, *, why: str) -> None:
        move.copy.close_files()
        self._removal.try_set_aside(move.target, move.copy.directory.rpartition("/")[2], str(move.place), why=why)

    def forget(self, key: PartitionKey) -> None:
        """Cancels the move of a deleted log."""
        move = self._moves.get(key)
        if move is not None:
            self._moves.discard(move, "the replica is deleted")

    def stop(self) -> None:
        """Stops all moves for a shutdown. The next startup restarts them."""
        for move in list(self._moves):
            self._moves.end(move)

    def next_deadline_ms(self) -> int:
        """Returns when `tick` must be called next."""
        return 0 if self._replaced else self._moves.next_deadline_ms()

    def tick(self, now_ms: int, *, delete_delay_ms: int) -> bool:
        """Copies one chunk and removes superseded logs. Returns whether the checkpoints should be written."""
        replaced, self._replaced = self._replaced, []
        for old, is_copied in replaced:
            if old.directory.offline_reason is not None or self._has_log_at(old.path):  # A new log may have taken the name.
                continue
            if is_copied:
                self._removal.schedule(old.directory, old.path, old.name, Reason.COPY, due_ms=now_ms + delete_delay_ms)
            else:
                self._removal.try_set_aside(old.directory, old.name, old.name, why="the partition has a newer log in another directory")
        for damaged in [move for move in self._moves if move.log.damage.is_in_doubt]:
            self._moves.end(damaged)
            self._keep(damaged, why="the source log of the move is damaged")
        move = self._moves.work(now_ms)
        if move is not None:
            self._copied(move)
        return bool(replaced)

    def _copied(self, move: LogMove) -> None:
        """Handles a copy that has caught up. The copy is flushed first, and replaces the log when it catches up again."""
        if self._moves.must_wait(move):  # A busy log catches up after every append, which is more often than a disk can flush.
            return
        try:
            if move.needs_flush:
                plan = move.copy.plan_flush(move.copy.log_end_offset)
                self._moves.flushing = move
                flush = Flush(directory=move.target, logs=[(move.copy, plan.end_offset)], done=lambda: self._moves.flushed(move))
                self._flushes.begin(flush, syncs=[*plan.syncs, move.generation_path])
            elif not existing_names(self._disk, move.target, move.place):  # A directory with this name may still be waiting for removal.
                self._replace(move)
        except (ApiError, DiskError) as error:
            self._failed(error, move.target)

    def _failed(self, error: ApiError | DiskError, target: LogDirectory) -> None:
        """Takes offline the directory that the error names, or the target directory if it names none."""
        self._directory_failed(self._placement.named_by(error) or target, str(error))

    def _replace(self, move: LogMove) -> None:
        """Replaces the log with its copy."""
        log, target = move.log, move.target
        try:
            name = free_name(self._disk, target, move.place)
        except ApiError as error:
            self._moves.discard(move, str(error))
            return
        moved = replace_log(
            self._disk,
            move,
            name=name,
            high_watermark=self._high_watermark,
            replace_checkpoints=self._replace_checkpoints,
            observe=self._observe,
            disabled_rules=self._disabled_rules,
        )
        old_name = log.directory.rpartition("/")[2]
        old = FoundLog(directory=self._placement.of(log.key), name=old_name, place=move.place, topic_id=log.topic_id)
        self._moves.end(move)
        log.offline_reason = MOVED
        log.close_files()
        self._observe(observed("log-moved", partition=str(move.place), source=log.directory, target=moved.directory))
        self._log_replaced(target, moved)
        flush = Flush(directory=target, done=lambda: self._replaced.append((old, not log.damage.has_bytes_that_a_copy_lacks())))
        self._flushes.begin(flush, syncs=[f"{moved.directory}/{PARTITION_METADATA_FILE}"])


def _verifying(log: PartitionLog) -> Generator[int, None, None]:
    """Reads a whole log in steps. If a read fails, the log then needs a scan or is offline."""
    offset = log.log_start_offset
    with contextlib.suppress(ApiError):
        while offset < log.log_end_offset:
            read = log.read(offset, max_bytes=CHUNK_BYTES, verify_all=True)
            offset = max(read.next_offset, offset + 1)
            yield read.size_bytes // BYTES_PER_US
