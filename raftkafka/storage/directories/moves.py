"""Copies a log to another directory on the same broker. Apache Kafka calls the copy a future replica.

    copying ──caught up──▶ syncing ──durable──▶ (copying new records) ──▶ replaced

Invariants
- The source log keeps serving reads and writes. The copy serves nothing until it has all records and has replaced the source.
- The copy has the same batches at the same offsets. If the source was truncated, the copy is truncated by leader epoch before it grows.
- Each step copies at most one chunk, so that requests are not delayed, and the copy rate respects the throttle.
- All records that were durable in the source are durable in the copy before it replaces the source.

Sources: KIP-113 (moving replicas between directories), KIP-101 (truncation by leader epoch).
"""

from __future__ import annotations

import random
from collections.abc import Callable, Iterator

import attrs

from raftkafka.base.disk import Disk, write_new_file
from raftkafka.base.errors import ApiError, CorruptRecord, DiskError, ErrorCode
from raftkafka.base.ids import PartitionKey, TopicPartition
from raftkafka.base.never import NEVER_MS
from raftkafka.base.observed import ObservedEvent, observed
from raftkafka.config.definition import LONG_MAX
from raftkafka.storage.checkpoints import PARTITION_METADATA_FILE, encode_partition_metadata
from raftkafka.storage.directories.log_directory import LogDirectory
from raftkafka.storage.lifecycle.loading import FUTURE_SUFFIX, Generation, read_generation, write_generation
from raftkafka.storage.lifecycle.removal import unique_name
from raftkafka.storage.partition_log import PartitionLog
from raftkafka.storage.removal import Reason

CHUNK_BYTES = 1 << 20
"""The number of bytes copied in one step, which takes one or two milliseconds."""


@attrs.define(eq=False, kw_only=True)
class LogMove:
    """A move in progress. `synced` means that the copy was flushed when it last caught up."""

    log: PartitionLog
    copy: PartitionLog
    target: LogDirectory
    generation: Generation
    generation_path: str
    restart_count: int
    """The `restart_count` of the log when the copy began. No batch from before a restart belongs to the log, even below its start."""
    synced: bool = False

    @property
    def lag(self) -> int:
        """The number of offsets by which the copy lags."""
        return self.log.log_end_offset - self.copy.log_end_offset

    @property
    def needs_flush(self) -> bool:
        """Whether the copy must be flushed before it can replace the log."""
        return not self.synced or self.copy.recovery_point < self.log.recovery_point

    @property
    def place(self) -> TopicPartition:
        """The topic name and partition of the log."""
        return TopicPartition(self.log.topic, self.log.partition)


class LogMoves:
    """The moves in progress."""

    def __init__(self, disk: Disk, rng: random.Random, observe: Callable[[ObservedEvent], None]) -> None:
        self.flushing: LogMove | None = None
        """The only move whose copy is being flushed. It may have been cancelled since.

        A flush cannot be cancelled, so an operator who keeps changing the moves would otherwise queue more flushes than the disk can do.
        """
        self._rate_bytes = LONG_MAX
        self._disk = disk
        self._rng = rng
        self._observe = observe
        self._moves: dict[PartitionKey, LogMove] = {}
        self._next_ms = 0
        self._last_chunk_ms = 0
        self._last_chunk_bytes = 0

    def __iter__(self) -> Iterator[LogMove]:
        return iter(self._moves.values())

    def get(self, key: PartitionKey) -> LogMove | None:
        """Returns the move of a partition, or None."""
        return self._moves.get(key)

    def limit(self, rate_bytes: int) -> None:
        """Sets the bytes per second (`replica.alter.log.dirs.io.max.bytes.per.second`). A higher rate also shortens the current wait."""
        self._rate_bytes = max(rate_bytes, 1)
        self._next_ms = min(self._next_ms, self._end_of_wait_ms())

    def begin(self, log: PartitionLog, target: LogDirectory) -> LogMove:
        """Starts copying a log. Raises `DiskError` if either directory fails."""
        before = read_generation(self._disk, log.directory)
        path = target.file(unique_name(f"{log.topic}-{log.partition}", FUTURE_SUFFIX, self._rng))
        self._disk.make_dir(path)
        write_new_file(self._disk, f"{path}/{PARTITION_METADATA_FILE}", encode_partition_metadata(log.topic_id))
        generation = before._replace(moves=before.moves + 1)
        generation_path = write_generation(self._disk, path, generation)
        copy = PartitionLog(
            disk=self._disk,
            directory=path,
            topic=log.topic,
            partition=log.partition,
            topic_id=log.topic_id,
            config=log.config,
            log_start_offset=log.first_batch_offset(),
        )
        copy.segments.active.create_file()  # If the log has no records, only this file tells a later startup where it begins.
        move = LogMove(
            log=log, copy=copy, target=target, generation=generation, generation_path=generation_path, restart_count=log.restart_count
        )
        self._moves[log.key] = move
        self._observe(observed("log-move-began", partition=f"{log.topic}-{log.partition}", source=log.directory, target=path))
        return move

    def end(self, move: LogMove) -> None:
        """Stops tracking a move that is complete or abandoned. Its files are not touched."""
        self._moves.pop(move.log.key, None)

    def discard(self, move: LogMove, why: str) -> None:
        """Abandons a move and deletes the copy."""
        self.end(move)
        self._observe(observed("log-move-aborted", partition=str(move.place), target=move.copy.directory, why=why))
        move.copy.close_files()
        try:
            self._disk.delete(move.copy.directory)
        except DiskError as error:
            self._observe(observed("files-not-deleted", directory=move.copy.directory, reason=str(error)))

    def flushed(self, move: LogMove) -> None:
        """Records that the flush of a copy has completed."""
        move.synced = True
        if self.flushing is move:
            self.flushing = None

    def must_wait(self, move: LogMove) -> bool:
        """Returns whether a copy can neither be flushed nor replace its log until the current flush has completed."""
        return self.flushing is not None and (self.flushing is move or move.needs_flush)

    def next_deadline_ms(self) -> int:
        """Returns when `work` must be called next, or 0 for immediately."""
        active = [move for move in self._moves.values() if not self._awaits_flush(move)]
        if not active:
            return NEVER_MS
        return 0 if any(move.lag == 0 for move in active) else self._next_ms

    def work(self, now_ms: int) -> LogMove | None:
        """Copies one chunk of one log. Returns the move if its copy has caught up, so that the caller can flush it or swap it in.

        A move that fails is abandoned here. The throttle delays only the moves that have data to copy.
        """
        may_copy = now_ms >= self._next_ms
        move = next((each for each in self._moves.values() if not self._awaits_flush(each) and (may_copy or each.lag == 0)), None)
        if move is None:
            return None
        self._moves[move.log.key] = self._moves.pop(move.log.key)  # Round-robin: this move goes to the end of the queue.
        try:
            copied = _copy_chunk(move)
        except (ApiError, CorruptRecord, DiskError) as error:
            if not move.log.damage.needs_examination:  # Otherwise the copy may have records that its source has lost.
                self.discard(move, str(error))
            return None
        if copied:
            self._last_chunk_ms, self._last_chunk_bytes = now_ms, copied
            self._next_ms = self._end_of_wait_ms()
        return move if move.lag == 0 else None

    def _end_of_wait_ms(self) -> int:
        return self._last_chunk_ms + self._last_chunk_bytes * 1000 // self._rate_bytes

    def _awaits_flush(self, move: LogMove) -> bool:
        return self.must_wait(move) and move.lag == 0


def _copy_chunk(move: LogMove) -> int:
    """Truncates the copy where it diverges, then appends the next chunk. Returns the number of bytes copied."""
    log, copy = move.log, move.copy
    if log.offline_reason is not None:
        raise ApiError(ErrorCode.KAFKA_STORAGE_ERROR, log.offline_reason)
    log.recall_batches()  # The copy lacks the deleted batches, which a producer may still retry.
    ends_too_early = copy.log_end_offset < log.log_start_offset and copy.log_end_offset < log.first_batch_offset()
    if ends_too_early or move.restart_count != log.restart_count:
        move.restart_count = log.restart_count
        copy.truncate_fully_and_start_at(log.first_batch_offset(), Reason.COPY)
    copy.truncate_to(max(copy.log_start_offset, matching_end_offset(log, copy)), Reason.COPY)
    if 0 < copy.log_start_offset == copy.log_end_offset:
        copy.inherit_producers(log)
    read = log.read(max(copy.log_end_offset, log.log_start_offset), max_bytes=CHUNK_BYTES, verify_all=True)
    for buffer in read.records:
        copy.append_as_follower(buffer)
    return read.size_bytes


def matching_end_offset(log: PartitionLog, copy: PartitionLog) -> int:
    """Returns the offset (exclusive) up to which the copy matches its source, according to their leader epochs."""
    epoch = min(copy.latest_epoch(), log.latest_epoch())
    while epoch >= 0:
        (log_epoch, log_end), (copy_epoch, copy_end) = log.epochs.end_offset_for(epoch), copy.epochs.end_offset_for(epoch)
        if log_epoch == copy_epoch:
            return min(log_end, copy_end)
        epoch = min(log_epoch, copy_epoch)
    return min(log.log_end_offset, copy.log_end_offset)
