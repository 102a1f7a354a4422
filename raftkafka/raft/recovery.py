"""Log recovery: reads the segments at startup and distinguishes a torn write from corruption.

Every frame records the offset below which the log was durable when the frame was written. Suppose that an entry is missing or corrupt. If a
later valid frame shows that the entry had been durable, the node may have acknowledged it, so recovery reports a loss. Otherwise the damage
is the torn tail of a crash. In both cases the recovered log ends before that entry, and no file is changed.

No later frame vouches for the end of the log, so recovery also compares the log with the last checkpoint.

Invariant: the recovered log is a prefix of a log that this node once had.
"""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import closing
from typing import Any

import attrs

from raftkafka.base.disk import Disk
from raftkafka.base.formats import NewerFormat
from raftkafka.raft.checkpoint import Checkpoint
from raftkafka.raft.effects import Snapshot
from raftkafka.raft.frames import decode_frame, require_known_frames, valid_frames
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
    loss: str = ""
    """Describes the durable data that is missing, if any."""
    readable_end_offset: int = 0
    """The end of the entries that are readable after the missing ones."""
    checkpointed_end_offset: int = 0

    def note_loss(self, loss: str, *, readable_end_offset: int = 0) -> None:
        self.loss = loss
        self.readable_end_offset = max(self.readable_end_offset, readable_end_offset)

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
    readable_end_offset: int = 0

    def note_frame(self, *, durable_offset: int, end_offset: int) -> None:
        self.durable_offset = max(self.durable_offset, durable_offset)
        self.readable_end_offset = end_offset


def recover_log(disk: Disk, files: Sequence[SegmentFile], *, snapshot: Snapshot | None, checkpoint: Checkpoint | None) -> RecoveredLog:
    """Reads the segments in sequence order, up to the first entry that is missing or corrupt. Raises `NewerFormat`."""
    log = RecoveredLog(start_offset=snapshot.end_offset if snapshot else 0, start_epoch=snapshot.epoch if snapshot else 0)
    # A segment that begins at or before the start of the log overrides all earlier ones, whatever has happened to them.
    first = max((index for index, file in enumerate(files) if file.base_offset <= log.start_offset), default=0)
    log.segments = [(file, log.start_offset) for file in files[:first]]
    missing = _first_missing_sequence(files[first:], checkpoint)
    for file in files[first:]:
        data = _read_segment(disk, file)
        require_known_frames(file.path, data)
        if missing is not None and file.sequence > missing:  # The missing segment may have truncated the log at any offset.
            _record_damage(log, log.end_offset, f"before {file.path}")
            end_offset, position = log.end_offset, 0
        else:
            _begin_segment(log, file)
            end_offset, position = _read_frames(log, file, data)
        if position < len(data):
            _record_damage(log, end_offset, f"{file.path} at byte {position}")
            _scan_after_damage(log, data, position)
            log.truncated_bytes += len(data) - position
        log.segments.append((file, min(end_offset, log.end_offset)))

    if checkpoint is not None:
        truncated_at = [file.base_offset for file in files if file.sequence > checkpoint.sequence]
        log.checkpointed_end_offset = min([checkpoint.end_offset, *truncated_at])
    _note_loss(log, missing)
    return log


def _first_missing_sequence(files: Sequence[SegmentFile], checkpoint: Checkpoint | None) -> int | None:
    """Returns the sequence number of the first segment that was durable at the checkpoint and is missing."""
    if checkpoint is None or not checkpoint.sequence:
        return None
    sequences = {file.sequence for file in files}
    expected = range(min(sequences, default=checkpoint.sequence), checkpoint.sequence + 1)
    return next((sequence for sequence in expected if sequence not in sequences), None)


def _note_loss(log: RecoveredLog, missing_sequence: int | None) -> None:
    damage = log.damage
    readable_end_offset = 0 if damage is None else damage.readable_end_offset
    if damage is not None and damage.durable_offset > damage.offset:
        loss = f"{damage.where}: offset {damage.offset} is damaged or missing, but the log was durable up to offset {damage.durable_offset}"
    elif missing_sequence is not None:
        loss = f"the segment log-{missing_sequence:010}-* is missing"
    elif log.end_offset < log.checkpointed_end_offset:
        loss = f"the log ends at offset {log.end_offset}, but was durable up to offset {log.checkpointed_end_offset}"
    else:
        return
    log.note_loss(loss, readable_end_offset=readable_end_offset)


def kind_of_entries(path: str, number: int) -> EntryKind:
    """Returns the entry kind with this number. Raises `NewerFormat` if only a newer release knows it."""
    kind = _KINDS.get(number)
    if kind is None:
        raise NewerFormat(path, found=number, newest=max(_KINDS), unit="entries of kind")
    return kind


def _read_segment(disk: Disk, file: SegmentFile) -> bytes:
    with closing(disk.open(file.path)) as handle:
        return handle.read(0, handle.size_bytes)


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
        if base_offset != offset or (offset >= log.end_offset and epoch < log.last_epoch):
            break
        kind = kind_of_entries(file.path, kind)
        log.has_been_synced = log.has_been_synced or durable_offset > 0
        if log.damage is not None:
            log.damage.note_frame(durable_offset=durable_offset, end_offset=offset + len(records))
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
    for durable_offset, base_offset, _, _, records in valid_frames(data, position):
        log.damage.note_frame(durable_offset=durable_offset, end_offset=base_offset + len(records))
