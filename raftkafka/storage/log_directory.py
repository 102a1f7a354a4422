"""One log directory: the marker of a clean stop and the offset checkpoints in it.

Invariants
- One that has failed (`offline_reason`) is not touched any more until the process ends.
- A damaged marker counts as none, and a damaged checkpoint as empty: both are always safe, only slower.
- `changed_checkpoints` gives a file again until it was written: who could not write it says so (`not_written`).
- The checkpoint of the recovery points promises no more than is committed. So a truncation, which leaves that alone but for an unclean
  election, needs no other checkpoint first: a start would look at nothing below the recovery point, and take what is there for damage.

Sources: the format of Apache Kafka's files; KIP-858 (directory ids), KIP-966 (the broker epoch in the marker).
"""

from __future__ import annotations

from collections.abc import Callable, Generator, Mapping

import attrs

from raftkafka.base.disk import Disk, FileWrite
from raftkafka.base.errors import CorruptRecord
from raftkafka.base.ids import NO_DIRECTORY_ID, DirectoryId, TopicPartition
from raftkafka.base.observed import Observed, observed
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
from raftkafka.storage.meta_properties import read_meta_properties
from raftkafka.storage.partition_log import PartitionLog

CHECKPOINTS = (RECOVERY_POINT_FILE, HIGH_WATERMARK_FILE, LOG_START_OFFSET_FILE, CLEANER_OFFSET_FILE)
OF_ALL_LOGS = (RECOVERY_POINT_FILE, HIGH_WATERMARK_FILE)
"""The others name a log only when it does not start at 0, or when some of it was compacted."""


@attrs.define(eq=False)
class LogDirectory:
    """One log directory and what its checkpoint files say."""

    path: str
    directory_id: DirectoryId = NO_DIRECTORY_ID
    """Who it is (`meta.properties`); `NO_DIRECTORY_ID` when it does not say, or could not be read."""
    offline_reason: str | None = None
    """Why it cannot be used."""
    clean: bool = False
    """Whether the last process stopped cleanly here."""
    is_marker_revoked: bool = False
    """Whether a log needed recovery despite the clean shutdown marker."""
    clean_broker_epoch: int | None = None
    """The broker epoch in the marker of a clean stop."""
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
    _told: list[Mapping[TopicPartition, int]] = attrs.field(factory=lambda: [{}])
    """The recovery points of each checkpoint that may be the one on the disk, oldest first."""

    def file(self, name: str) -> str:
        """The path of what has this name in the directory."""
        return f"{self.path}/{name}" if self.path else name

    def load_identity(self, disk: Disk) -> None:
        """Reads who it is, and the marker of a clean stop. Raises `DiskError`, or `CorruptRecord` when it does not know who it is."""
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

    def loading_checkpoints(self, disk: Disk, observe: Callable[[Observed], None]) -> Generator[int, None, None]:
        """Reads the offset checkpoints, bit by bit."""
        self.recovery_points = yield from self._loading_offsets(disk, RECOVERY_POINT_FILE, observe)
        self._told = [dict(self.recovery_points)]
        self.high_watermarks = yield from self._loading_offsets(disk, HIGH_WATERMARK_FILE, observe)
        self.log_start_offsets = yield from self._loading_offsets(disk, LOG_START_OFFSET_FILE, observe)
        self.clean_end_offsets = yield from self._loading_offsets(disk, CLEANER_OFFSET_FILE, observe)

    def promises_more(self, place: TopicPartition, recovery_point: int) -> bool:
        """Whether the checkpoint on the disk may say more than this of the log in this place."""
        return any(told.get(place, -1) > recovery_point for told in self._told)

    @property
    def told_last(self) -> Mapping[TopicPartition, int]:
        """What the newest checkpoint of the recovery points says, stable or not."""
        return self._told[-1]

    def is_stable(self, told: Mapping[TopicPartition, int]) -> None:
        """The checkpoint that says this is stable: the ones before it are gone. Nothing when a later one has taken its place already."""
        place = next((index for index, each in enumerate(self._told) if each is told), 0)
        self._told = self._told[place:]

    def forget(self, place: TopicPartition) -> None:
        """Takes nothing over for a new log from one of the same name."""
        for offsets in (self.recovery_points, self.high_watermarks, self.log_start_offsets, self.clean_end_offsets):
            offsets.pop(place, None)

    def note(self, log: PartitionLog, high_watermark: int) -> None:
        """Takes down where a log of this directory stands; the next checkpoints say so. Cheap when nothing has changed."""
        recovery_point = min(log.recovery_point, high_watermark)
        stands = (recovery_point, high_watermark, log.log_start_offset, log.clean_end_offset)
        before = self._noted.get(log)
        if before == stands:
            return
        self._noted[log] = stands
        place = TopicPartition(log.topic, log.partition)
        self._recovery_points_now[place] = recovery_point
        for index, (name, offset) in enumerate(zip(CHECKPOINTS, stands, strict=True)):
            if before is None or before[index] != offset:
                self._lines.setdefault(name, {})[place] = checkpoint_line(place, offset) if offset or name in OF_ALL_LOGS else ""
                self._changed[name] = None

    def drop(self, log: PartitionLog) -> None:
        """The log is not here any more."""
        if self._noted.pop(log, None) is not None:
            place = TopicPartition(log.topic, log.partition)
            self._recovery_points_now.pop(place, None)
            for name, lines in self._lines.items():
                lines.pop(place, None)
                self._changed[name] = None

    def changed_checkpoints(self) -> list[FileWrite]:
        """The checkpoint files whose content has changed."""
        files: list[FileWrite] = []
        for name in CHECKPOINTS:
            if name not in self._changed and name in self._written:
                continue
            lines = list(filter(None, self._lines.get(name, {}).values()))
            if name == CLEANER_OFFSET_FILE and not lines and name not in self._written:
                continue  # nothing is compacted here
            data = encode_checkpoint_lines(lines)
            if self._written.get(name) != data:
                self._written[name] = data
                if name == RECOVERY_POINT_FILE:
                    self._told.append(dict(self._recovery_points_now))
                files.append(FileWrite(self.file(name), data))
        self._changed.clear()
        return files

    def not_written(self, write: FileWrite) -> None:
        """It is not certain that a checkpoint was written: the next time it counts as changed."""
        self._written.pop(write.path.rpartition("/")[2], None)

    def _loading_offsets(
        self, disk: Disk, name: str, observe: Callable[[Observed], None]
    ) -> Generator[int, None, dict[TopicPartition, int]]:
        path = self.file(name)
        if not disk.exists(path):
            return {}
        data = disk.read_file(path)
        try:
            offsets = yield from decoding_offsets(data)
        except CorruptRecord as error:
            observe(observed("checkpoint-damaged", path=path, reason=str(error)))
            return {}
        self._written[name] = data
        return offsets
