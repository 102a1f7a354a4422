"""One log directory, with its clean shutdown marker and offset checkpoints.

Invariants
- A failed directory (`offline_reason`) is not accessed again by this process.
- A corrupt marker counts as missing, and a corrupt checkpoint as empty. Both are safe, and only make recovery slower.
- If a write fails, the caller reports it with `not_written`, and `changed_checkpoints` returns that file again.
- A checkpointed recovery point never exceeds the high watermark. So a truncation needs no new checkpoint first, except after an unclean
  leader election. Recovery trusts the data below the recovery point, and would treat truncated data there as corruption.

Sources: Apache Kafka's file formats; KIP-858 (directory ids), KIP-966 (the broker epoch in the marker).
"""

from __future__ import annotations

from collections.abc import Callable, Generator, Mapping

import attrs

from raftkafka.base.disk import Disk, FileWrite
from raftkafka.base.errors import CorruptRecord
from raftkafka.base.ids import NO_DIRECTORY_ID, DirectoryId, TopicPartition
from raftkafka.base.observed import ObservedEvent, observed
from raftkafka.storage.checkpoints import (
    CLEAN_SHUTDOWN_FILE,
    CLEANER_OFFSET_FILE,
    HIGH_WATERMARK_FILE,
    LOG_START_OFFSET_FILE,
    RECOVERY_POINT_FILE,
    checkpoint_line,
    decode_clean_shutdown,
    decoding_offsets,
    encode_checkpoint_lines,
)
from raftkafka.storage.directories.meta_properties import read_meta_properties
from raftkafka.storage.partition_log import PartitionLog

CHECKPOINTS = (RECOVERY_POINT_FILE, HIGH_WATERMARK_FILE, LOG_START_OFFSET_FILE, CLEANER_OFFSET_FILE)
LISTING_ALL_LOGS = (RECOVERY_POINT_FILE, HIGH_WATERMARK_FILE)
"""These files list every log. The others list a log only if its offset is not 0."""


@attrs.define(eq=False)
class LogDirectory:
    """One log directory and the content of its checkpoint files."""

    path: str
    directory_id: DirectoryId = NO_DIRECTORY_ID
    """The id from `meta.properties`, or `NO_DIRECTORY_ID` if the file is missing or unreadable."""
    offline_reason: str | None = None
    """The reason why the directory is offline, or None."""
    clean: bool = False
    """Whether the previous process left a clean shutdown marker here."""
    is_marker_revoked: bool = False
    """Whether a log needed recovery despite the clean shutdown marker."""
    corrupt_checkpoints: set[str] = attrs.field(factory=set)
    """The names of the checkpoint files that could not be parsed at startup."""
    missing_checkpoints: set[str] = attrs.field(factory=set)
    """The names of the checkpoint files that did not exist at startup."""
    clean_broker_epoch: int | None = None
    """The broker epoch in the clean shutdown marker."""
    recovery_points: dict[TopicPartition, int] = attrs.field(factory=dict)
    high_watermarks: dict[TopicPartition, int] = attrs.field(factory=dict)
    log_start_offsets: dict[TopicPartition, int] = attrs.field(factory=dict)
    clean_end_offsets: dict[TopicPartition, int] = attrs.field(factory=dict)
    log_count: int = 0
    _written: dict[str, bytes] = attrs.field(factory=dict)
    _noted: dict[PartitionLog, tuple[int, int, int, int]] = attrs.field(factory=dict)
    _recovery_points_now: dict[TopicPartition, int] = attrs.field(factory=dict)
    _lines: dict[str, dict[TopicPartition, str]] = attrs.field(factory=dict)
    _changed: dict[str, None] = attrs.field(factory=dict)
    _possible_on_disk: list[Mapping[TopicPartition, int]] = attrs.field(factory=lambda: [{}])
    """The content of each recovery point checkpoint that may currently be on disk, oldest first."""

    def file(self, name: str) -> str:
        """Returns the path of an entry in this directory."""
        return f"{self.path}/{name}" if self.path else name

    def load_identity(self, disk: Disk) -> None:
        """Reads the directory id and the clean shutdown marker. Raises `DiskError`, or `CorruptRecord` if `meta.properties` is corrupt."""
        meta = read_meta_properties(disk, self.path)
        if meta is not None:
            self.directory_id = meta.directory_id
        path = self.file(CLEAN_SHUTDOWN_FILE)
        if not disk.exists(path):
            return
        try:
            self.clean_broker_epoch = decode_clean_shutdown(disk.read_file(path))
        except CorruptRecord:
            return
        self.clean = True

    def revoke_clean_marker(self, disk: Disk) -> None:
        """Makes the next start recover the logs of this directory. It blocks on the disk, but only when a cleanly closed log is damaged."""
        if self.clean and not self.is_marker_revoked:
            disk.replace_file(self.file(CLEAN_SHUTDOWN_FILE), b"")
            self.is_marker_revoked = True

    def loading_checkpoints(self, disk: Disk, observe: Callable[[ObservedEvent], None]) -> Generator[int, None, None]:
        """Reads the offset checkpoints in steps."""
        self.recovery_points = yield from self._loading_offsets(disk, RECOVERY_POINT_FILE, observe)
        self._possible_on_disk = [dict(self.recovery_points)]
        self.high_watermarks = yield from self._loading_offsets(disk, HIGH_WATERMARK_FILE, observe)
        self.log_start_offsets = yield from self._loading_offsets(disk, LOG_START_OFFSET_FILE, observe)
        self.clean_end_offsets = yield from self._loading_offsets(disk, CLEANER_OFFSET_FILE, observe)

    def store_loaded_start_offsets(self, disk: Disk) -> None:
        """Replaces the checkpoint with `log_start_offsets`, and blocks until it is durable. Raises `DiskError`."""
        lines = [checkpoint_line(place, offset) for place, offset in self.log_start_offsets.items() if offset]
        self.not_written(self.file(LOG_START_OFFSET_FILE))
        disk.replace_file(self.file(LOG_START_OFFSET_FILE), encode_checkpoint_lines(lines))

    def has_lost(self, name: str) -> bool:
        """Returns whether a checkpoint file was missing or corrupt at startup."""
        return name in self.missing_checkpoints or name in self.corrupt_checkpoints

    def may_claim_more(self, place: TopicPartition, recovery_point: int) -> bool:
        """Returns whether the checkpoint on disk may have a higher recovery point than this for the partition."""
        return any(checkpoint.get(place, -1) > recovery_point for checkpoint in self._possible_on_disk)

    @property
    def last_checkpoint(self) -> Mapping[TopicPartition, int]:
        """The content of the newest recovery point checkpoint, which may not be durable yet."""
        return self._possible_on_disk[-1]

    def mark_durable(self, checkpoint: Mapping[TopicPartition, int]) -> None:
        """Records that this checkpoint is durable, so older ones can no longer be on disk. Does nothing if a newer one is
        already durable.
        """
        place = next((index for index, each in enumerate(self._possible_on_disk) if each is checkpoint), 0)
        self._possible_on_disk = self._possible_on_disk[place:]

    def forget(self, place: TopicPartition) -> None:
        """Drops the loaded offsets of a partition, so that a new log does not inherit them from an old log with the same name."""
        for offsets in (self.recovery_points, self.high_watermarks, self.log_start_offsets, self.clean_end_offsets):
            offsets.pop(place, None)

    def note(self, log: PartitionLog, high_watermark: int) -> None:
        """Records a log's current offsets for the next checkpoints. It is cheap if nothing has changed.

        A log that has failed to open keeps the offsets that were loaded.
        """
        recovery_point = min(log.recovery_point, high_watermark)
        if not log.knows_files:  # A later start could otherwise take a durable hole for a torn write, and end the log there.
            place = TopicPartition(log.topic, log.partition)
            recovery_point, high_watermark = self.recovery_points.get(place, 0), self.high_watermarks.get(place, 0)
        offsets = (recovery_point, high_watermark, log.deleted_end_offset, log.clean_end_offset)
        before = self._noted.get(log)
        if before == offsets:
            return
        self._noted[log] = offsets
        place = TopicPartition(log.topic, log.partition)
        self._recovery_points_now[place] = recovery_point
        for index, (name, offset) in enumerate(zip(CHECKPOINTS, offsets, strict=True)):
            if before is None or before[index] != offset:
                self._lines.setdefault(name, {})[place] = checkpoint_line(place, offset) if offset or name in LISTING_ALL_LOGS else ""
                self._changed[name] = None

    def drop(self, log: PartitionLog) -> None:
        """Removes a log from the next checkpoints."""
        if self._noted.pop(log, None) is not None:
            place = TopicPartition(log.topic, log.partition)
            self._recovery_points_now.pop(place, None)
            for name, lines in self._lines.items():
                lines.pop(place, None)
                self._changed[name] = None

    def changed_checkpoints(self) -> list[FileWrite]:
        """Returns the writes for the checkpoint files whose content has changed."""
        files: list[FileWrite] = []
        for name in CHECKPOINTS:
            if name not in self._changed and name in self._written:
                continue
            lines = list(filter(None, self._lines.get(name, {}).values()))
            if name == CLEANER_OFFSET_FILE and not lines and name not in self._written:
                continue  # No log in this directory has been compacted.
            data = encode_checkpoint_lines(lines)
            if self._written.get(name) != data:
                self._written[name] = data
                if name == RECOVERY_POINT_FILE:
                    self._possible_on_disk.append(dict(self._recovery_points_now))
                files.append(FileWrite(self.file(name), data))
        self._changed.clear()
        return files

    def not_written(self, path: str) -> None:
        """Records that a checkpoint write has failed or is unfinished, so that the file is written again next time."""
        name = path.rpartition("/")[2]
        self._changed[name] = None
        if name in self._written:
            self._written[name] = b""  # The file may exist with any content, so it must be replaced even if it has no offsets.

    def _loading_offsets(
        self, disk: Disk, name: str, observe: Callable[[ObservedEvent], None]
    ) -> Generator[int, None, dict[TopicPartition, int]]:
        path = self.file(name)
        if not disk.exists(path):
            self.missing_checkpoints.add(name)
            return {}
        data = disk.read_file(path)
        try:
            offsets = yield from decoding_offsets(data)
        except CorruptRecord as error:
            observe(observed("checkpoint-damaged", path=path, reason=str(error)))
            self.corrupt_checkpoints.add(name)
            return {}
        self._written[name] = data
        self._changed[name] = None  # The file may list logs that are gone, even if the directory has no other log.
        return offsets
