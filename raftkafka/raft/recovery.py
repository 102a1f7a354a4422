"""Log recovery: reads the segments at startup and distinguishes a torn write from corruption.

Every frame records the offset below which the log was durable when the frame was written. Suppose that an entry is missing or corrupt. If a
later valid frame shows that the entry had been durable, the node may have acknowledged it, so recovery fails. Otherwise the damage is
treated as the torn tail of a crash, and the log is truncated there.

No later frame vouches for the end of the log. `require_checkpointed_log` compares it with the last checkpoint instead.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

import attrs

from raftkafka.base.disk import Disk
from raftkafka.base.errors import CorruptRecord
from raftkafka.base.formats import NewerFormat
from raftkafka.raft.checkpoint import Checkpoint
from raftkafka.raft.frames import decode_frame, next_frame_position, require_known_frames
from raftkafka.raft.messages import Entry, EntryKind

_KINDS = {int(kind): kind for kind in EntryKind}


@attrs.frozen(kw_only=True)
class SegmentFile:
    path: str
    sequence: int
    base_offset: int


@attrs.define(eq=False, kw_only=True)
class RecoveredLog:
    """The result of recovery: the entries from the log start offset, and each segment with the end offset of its live entries."""

    start_offset: int
    start_epoch: int
    entries: list[Entry] = attrs.Factory(list)
    segments: list[tuple[SegmentFile, int]] = attrs.Factory(list)
    truncated_bytes: int = 0
    damage: _Damage | None = None
    has_been_synced: bool = False
    """Whether any frame was written after an fsync of the log."""

    @property
    def end_offset(self) -> int:
        return self.start_offset + len(self.entries)

    @property
    def last_epoch(self) -> int:
        return self.entries[-1].epoch if self.entries else self.start_epoch


@attrs.define(eq=False, kw_only=True)
class _Damage:
    """The first missing or corrupt entry is at `offset`. `durable_offset` is the highest durable offset that a later frame records."""

    offset: int
    where: str
    durable_offset: int = -1


def recover_log(disk: Disk, files: Sequence[SegmentFile], *, start_offset: int, start_epoch: int) -> RecoveredLog:
    """Reads the segments in sequence order. Raises `CorruptRecord` if durable entries are missing, or `NewerFormat`."""
    log = RecoveredLog(start_offset=start_offset, start_epoch=start_epoch)
    for file in files:
        data = _read_segment(disk, file)
        require_known_frames(file.path, data)
        _begin_segment(log, file)
        end_offset, position = _read_frames(log, file, data)
        if position < len(data):
            _record_damage(log, end_offset, f"{file.path} at byte {position}")
            _scan_after_damage(log, data, position)
            log.truncated_bytes += len(data) - position
        log.segments.append((file, min(end_offset, log.end_offset)))
    damage = log.damage
    if damage is not None and damage.durable_offset > damage.offset:
        raise CorruptRecord(
            f"{damage.where}: offset {damage.offset} is damaged or missing, but the log was durable up to offset {damage.durable_offset}"
        )
    return log


def require_checkpointed_log(directory: str, log: RecoveredLog, checkpoint: Checkpoint, *, first_sequence: int) -> None:
    """Raises `CorruptRecord` if the log lacks a segment or an entry that was durable at the checkpoint."""
    if 0 < checkpoint.sequence < first_sequence:
        return  # A later snapshot has replaced everything that the checkpoint describes.
    files = [file for file, _ in log.segments]
    sequences = {file.sequence for file in files}
    if checkpoint.sequence:
        for sequence in range(min(sequences | {checkpoint.sequence}), checkpoint.sequence + 1):
            if sequence not in sequences:
                raise CorruptRecord(f"{directory}: the segment log-{sequence:010}-* is missing")
    truncated_at = [file.base_offset for file in files if file.sequence > checkpoint.sequence]
    durable_end_offset = min([checkpoint.end_offset, *truncated_at])
    if log.end_offset < durable_end_offset:
        raise CorruptRecord(f"{directory}: the log ends at offset {log.end_offset}, but was durable up to offset {durable_end_offset}")


def kind_of_entries(path: str, number: int) -> EntryKind:
    """Returns the entry kind with this number. Raises `NewerFormat` if only a newer release knows it."""
    kind = _KINDS.get(number)
    if kind is None:
        raise NewerFormat(path, found=number, newest=max(_KINDS), unit="entries of kind")
    return kind


def _read_segment(disk: Disk, file: SegmentFile) -> bytes:
    handle = disk.open(file.path)
    try:
        return handle.read(0, handle.size_bytes)
    finally:
        handle.close()


def _begin_segment(log: RecoveredLog, file: SegmentFile) -> None:
    """Discards what earlier segments hold at or after this segment's base offset, including any damage there."""
    if log.damage is not None and file.base_offset <= log.damage.offset:
        log.damage = None
    log.segments = [(earlier, min(end_offset, file.base_offset)) for earlier, end_offset in log.segments]
    if file.base_offset < log.end_offset:
        del log.entries[max(0, file.base_offset - log.start_offset) :]
    if file.base_offset > log.end_offset:
        _record_damage(log, log.end_offset, f"before {file.path}")


def _read_frames(log: RecoveredLog, file: SegmentFile, data: bytes) -> tuple[int, int]:
    """Reads a segment up to the first frame that is corrupt or out of order. Returns the offset and the byte position where it stopped."""
    position, offset = 0, file.base_offset
    while (frame := decode_frame(data, position)) is not None:
        (durable_offset, base_offset, epoch, kind, records), next_position = frame
        if base_offset != offset:
            break
        kind = kind_of_entries(file.path, kind)
        log.has_been_synced = log.has_been_synced or durable_offset > 0
        if log.damage is not None:
            log.damage.durable_offset = max(log.damage.durable_offset, durable_offset)
        else:
            _append_batch(log, base_offset, epoch, kind, records)
        position, offset = next_position, offset + len(records)
    return offset, position


def _append_batch(log: RecoveredLog, base_offset: int, epoch: int, kind: EntryKind, records: list[Any]) -> None:
    last = len(records) - 1
    for i, record in enumerate(records):
        if base_offset + i >= log.start_offset:
            log.entries.append(Entry(base_offset + i, epoch, kind, record, i == last))


def _record_damage(log: RecoveredLog, offset: int, where: str) -> None:
    if log.damage is None:
        log.damage = _Damage(offset=offset, where=where)


def _scan_after_damage(log: RecoveredLog, data: bytes, position: int) -> None:
    """Scans for valid frames after a corrupt one, to learn how much of the log had been durable."""
    assert log.damage is not None
    while (found := next_frame_position(data, position)) is not None:
        frame = decode_frame(data, found)
        assert frame is not None
        (durable_offset, *_), position = frame
        log.damage.durable_offset = max(log.damage.durable_offset, durable_offset)
