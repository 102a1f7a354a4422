"""Raft's durable state: the vote, the snapshot and the log segments. No file is modified in place, and recovery verifies all checksums.

The directory contains:
- `initial-voters`: the cluster's first voter set, if the node was formatted with one. It is written once, before the first start.
- `directory-stamp`: an empty file that a controller's process creates if there is no `initial-voters`. Either reveals a copy.
- `vote`: the epoch and the vote. It is replaced atomically.
- `snapshot`: the end offset, the epoch, the sequence number of the first live segment, the application's data and the voter set. It is
  replaced atomically.
- `log-<sequence>-<base offset>`: an append-only segment with one batch per frame. A segment overrides all earlier segments from its base
  offset on. To truncate the log, the store starts a new segment at that offset, so a crash cannot mix old and new entries.
- `rejoining`: exists, and is not empty, while the node may have forgotten a vote or an entry (see `rejoining`).

The file `quorum-checkpoint` next to the directory reveals missing data and copies (see `checkpoint`). `inspection` reads all of them.

Invariants
- Segments apply in sequence order. Segments before the snapshot's first live segment are deleted once the snapshot is durable, and are
  ignored if a crash undoes the deletion.
- Every frame records the offset below which the log was durable when the frame was written. A corrupt or missing frame below such an offset
  means that acknowledged data was lost. Any other damage is a torn tail, which is truncated.
- Damage changes no segment, snapshot or checkpoint until the node follows a leader, or is elected.
- Data read at startup is made durable before the node responds to anything, because a killed process may have left it in the page cache.

Sources: "Protocol-Aware Recovery for Consensus-Based Storage" (FAST 2018) on distinguishing a crash from corruption; Raft paper, figure 2
(persistent state).
"""

from __future__ import annotations

import contextlib
from collections.abc import Sequence

import attrs

from raftkafka.base.disk import Buffer, Disk, DiskFile, FileWrite, write_new_file
from raftkafka.base.errors import DiskError
from raftkafka.base.ids import NodeId
from raftkafka.raft.checkpoint import INITIAL_VOTERS_FILE as INITIAL_VOTERS_FILE
from raftkafka.raft.checkpoint import STAMP_FILE, Checkpoint, append_checkpoint, checkpoint_path, encode_checkpoint, stamp_of_directory
from raftkafka.raft.effects import Snapshot
from raftkafka.raft.frames import encode_file, encode_frame
from raftkafka.raft.inspection import (
    REJOINING_FILE,
    SET_ASIDE_PREFIX,
    SNAPSHOT_FILE,
    VOTE_FILE,
    Inspection,
    encode_distrust,
    inspect_files,
)
from raftkafka.raft.messages import Entry
from raftkafka.raft.voters import VoterSet, encode_voters


def encode_initial_voters(voters: VoterSet) -> bytes:
    """Returns the contents of `initial-voters`. With an empty set, the node starts as an observer and learns the voters from
    the cluster.
    """
    return encode_file(encode_voters(voters))


def ensure_directory_stamp(disk: Disk, directory: str) -> None:
    """Durably gives Raft's directory a stamp if it has none. If the disk rejects that, the checkpoints record none.

    Raises `NewerFormat`, without changing any file, if a newer release wrote the files.
    """
    if not stamp_of_directory(disk, directory):
        with contextlib.suppress(DiskError):
            disk.make_dir(directory)
            inspect_files(disk, directory)
            disk.replace_file(f"{directory}/{STAMP_FILE}", b"")


def segment_path(directory: str, *, sequence: int, base_offset: int) -> str:
    return f"{directory}/log-{sequence:010}-{base_offset:020}"


def encode_entries(entries: Sequence[Entry], *, durable_end_offset: int) -> list[Buffer]:
    """Returns the frames of a segment for these entries, which must be complete batches."""
    buffers: list[Buffer] = []
    batch: list[Entry] = []
    for entry in entries:
        batch.append(entry)
        if entry.ends_batch:
            first = batch[0]
            buffers += encode_frame([durable_end_offset, first.offset, first.epoch, int(first.kind), [member.data for member in batch]])
            batch.clear()
    assert not batch, "a batch is written as a whole"
    return buffers


def encode_snapshot(snapshot: Snapshot, *, first_sequence: int) -> bytes:
    return encode_file(snapshot.end_offset, snapshot.epoch, first_sequence, snapshot.data, snapshot.voters)


def write_whole_log(disk: Disk, directory: str, source: Inspection, *, sequence: int) -> str:
    """Durably writes the readable entries as one segment, which overrides all earlier ones. Returns its path."""
    log = source.log
    path = segment_path(directory, sequence=sequence, base_offset=log.start_offset)
    disk.replace_file(path, b"".join(encode_entries(log.entries, durable_end_offset=log.end_offset)))
    return path


@attrs.define(eq=False, kw_only=True)
class _Segment:
    sequence: int
    path: str
    end_offset: int
    file: DiskFile | None = None


class RaftStore:
    """Reads and writes Raft's files, and tracks the writes that are not durable yet.

    The driver calls `begin_persist` before each `Persist` and `complete_persist` after it. Only one `Persist` is in flight at a time.
    """

    def __init__(self, disk: Disk, directory: str, *, unsafe_rename_before_fsync: bool = False) -> None:
        self._disk = disk
        self._unsafe_rename_before_fsync = unsafe_rename_before_fsync
        self._directory = directory
        self._segments: list[_Segment] = []
        self._next_sequence = 1
        self._end_offset = 0
        self.durable_end_offset = 0
        """The offset below which the log is durable."""
        self.durable_vote: tuple[int, NodeId | None] = (0, None)
        """The epoch and the vote that are durable on disk."""
        self._written_vote: tuple[int, NodeId | None] = (0, None)
        self._begun_vote: tuple[int, NodeId | None] = (0, None)
        self._pending_writes: dict[str, FileWrite] = {}
        self._pending_syncs: dict[str, None] = {}
        self._pending_deletes: list[str] = []
        self._begun_end_offset = 0
        self._begun_sequence: int | None = 0
        """The last segment that the `Persist` in flight covers, or None if it must not be followed by a checkpoint."""
        self._begun_deletes: list[str] = []
        self.written = 0
        """The number of writes so far. A barrier remembers this number to identify the writes that it waits for."""
        self.durable_writes = 0
        """The number of writes that are durable."""
        self._begun = 0
        self._distrusted: Inspection | None = None
        """The files of a rejoining node as it found them, until it first changes its log."""

    # -- startup

    def load(self) -> Inspection:
        """Loads what is readable. Raises `NewerFormat`, without changing any file, if a newer release wrote the files."""
        disk, directory = self._disk, self._directory
        disk.make_dir(directory)
        found = inspect_files(disk, directory)
        if found.set_aside_names:
            for name in found.set_aside_names:
                disk.rename(f"{directory}/{SET_ASIDE_PREFIX}{name}", f"{directory}/{name}")
            found = inspect_files(disk, directory)
        log = found.log
        self._next_sequence = found.next_sequence
        self._pending_deletes = list(found.obsolete_paths)
        self.durable_vote = self._begun_vote = self._written_vote = (found.epoch, found.voted_for)
        self._segments = [_Segment(sequence=file.sequence, path=file.path, end_offset=end) for file, end in log.segments]
        self._end_offset = log.end_offset
        self.durable_end_offset = log.start_offset
        self._pending_syncs = {segment.path: None for segment in self._segments}
        if found.distrust is None:
            self.durable_vote = found.stored_vote  # A power failure can still remove the entries that show a higher epoch.
            self.write_vote(found.epoch, found.voted_for)
            disk.delete(f"{directory}/{REJOINING_FILE}")  # It is empty, or the files were put back.
        else:
            self._distrusted = found
            disk.replace_file(f"{directory}/{REJOINING_FILE}", encode_distrust(found.distrust))
            self.written += 1  # The segments still need their fsync.
        return found

    # -- rejoining

    def end_rejoining(self) -> None:
        """Empties the marker before deleting it, because a power failure could undo a plain deletion."""
        self._adopt_readable_log()
        self._replace(REJOINING_FILE, b"")
        self._pending_deletes.append(f"{self._directory}/{REJOINING_FILE}")

    def _adopt_readable_log(self) -> None:
        """Makes the readable log the node's whole log, before a rejoining node first changes it. This blocks on the disk."""
        found, self._distrusted = self._distrusted, None
        if found is None:
            return
        self._bind_distrust(found)
        if found.log.loss:
            path = write_whole_log(self._disk, self._directory, found, sequence=self._next_sequence)
            for segment in self._segments:
                segment.end_offset = found.log.start_offset
            self._segments.append(_Segment(sequence=self._next_sequence, path=path, end_offset=found.log.end_offset))
            self._next_sequence += 1
        checkpoint = Checkpoint(epoch=found.epoch, sequence=0, end_offset=0)
        self._disk.replace_file(checkpoint_path(self._directory), encode_checkpoint(checkpoint))
        self.write_vote(*self._written_vote)

    def _bind_distrust(self, found: Inspection) -> None:
        """Makes the distrust durable, before a write removes its evidence. This blocks on the disk."""
        assert found.distrust is not None
        self._disk.replace_file(f"{self._directory}/{REJOINING_FILE}", encode_distrust(attrs.evolve(found.distrust, is_binding=True)))

    # -- writes

    def write_vote(self, epoch: int, voted_for: NodeId | None) -> None:
        if self._distrusted is not None and self._distrusted.is_vote_lost:
            self._bind_distrust(self._distrusted)
            self._distrusted = attrs.evolve(self._distrusted, is_vote_lost=False)
        self._written_vote = (epoch, voted_for)
        self._replace(VOTE_FILE, encode_file(epoch, voted_for))

    def write_entries(self, start_offset: int, entries: Sequence[Entry]) -> None:
        """Truncates the log to `start_offset` and appends the entries, which must be complete batches."""
        self._adopt_readable_log()
        if start_offset != self._end_offset or not self._segments or self._segments[-1].file is None:
            self._begin_segment(start_offset)
        segment = self._segments[-1]
        assert segment.file is not None
        segment.file.append(encode_entries(entries, durable_end_offset=self.durable_end_offset))
        self._end_offset = segment.end_offset = start_offset + len(entries)
        self._pending_syncs[segment.path] = None
        self.written += 1

    def _begin_segment(self, base_offset: int) -> None:
        for segment in self._segments:
            segment.end_offset = min(segment.end_offset, base_offset)
        self.durable_end_offset = min(self.durable_end_offset, base_offset)
        self._begun_end_offset = min(self._begun_end_offset, base_offset)
        self._close_last_segment()
        path = segment_path(self._directory, sequence=self._next_sequence, base_offset=base_offset)
        file = self._disk.open(path, create=True)
        self._segments.append(_Segment(sequence=self._next_sequence, path=path, end_offset=base_offset, file=file))
        self._next_sequence += 1

    def _close_last_segment(self) -> None:
        if self._segments and (file := self._segments[-1].file) is not None:
            file.close()
            self._segments[-1].file = None

    def write_snapshot(self, snapshot: Snapshot, *, reset: bool) -> None:
        """Writes the snapshot and schedules the deletion of the segments that it fully covers, or of all segments with `reset`."""
        self._adopt_readable_log()
        self._close_last_segment()
        obsolete = [segment for segment in self._segments if reset or segment.end_offset <= snapshot.end_offset]
        self._segments = [segment for segment in self._segments if not (reset or segment.end_offset <= snapshot.end_offset)]
        first_sequence = self._segments[0].sequence if self._segments else self._next_sequence
        self._replace(SNAPSHOT_FILE, encode_snapshot(snapshot, first_sequence=first_sequence))
        for segment in obsolete:
            self._pending_syncs.pop(segment.path, None)
            self._pending_deletes.append(segment.path)
        if reset:
            self._end_offset = snapshot.end_offset
            self.durable_end_offset = min(self.durable_end_offset, snapshot.end_offset)
            self._begun_end_offset = min(self._begun_end_offset, snapshot.end_offset)

    def _replace(self, name: str, data: bytes) -> None:
        path = f"{self._directory}/{name}"
        if self._unsafe_rename_before_fsync:
            write_new_file(self._disk, f"{path}.new", data)
            self._disk.rename(f"{path}.new", path)
            self._pending_syncs[path] = None
        else:
            self._pending_writes[name] = FileWrite(path, data)
        self.written += 1

    # -- durability

    @property
    def vote_is_durable(self) -> bool:
        """Whether the latest epoch and vote are durable."""
        return self.durable_vote == self._written_vote

    def begin_persist(self) -> tuple[tuple[FileWrite, ...], tuple[str, ...]]:
        """Returns the files to replace and the files to fsync in order to make all writes so far durable."""
        writes, syncs = tuple(self._pending_writes.values()), tuple(self._pending_syncs)
        self._begun, self._begun_end_offset, self._begun_deletes = self.written, self._end_offset, self._pending_deletes
        self._begun_vote = self._written_vote
        last_sequence = self._segments[-1].sequence if self._segments else 0
        self._begun_sequence = last_sequence if self._distrusted is None else None
        self._pending_writes, self._pending_syncs, self._pending_deletes = {}, {}, []
        return writes, syncs

    def complete_persist(self) -> None:
        """Records that the `Persist` in flight has completed, writes a checkpoint, and deletes the files that it made obsolete."""
        self.durable_writes, self.durable_vote = self._begun, self._begun_vote
        self.durable_end_offset = max(self.durable_end_offset, self._begun_end_offset)
        if self._begun_sequence is not None:
            checkpoint = Checkpoint(epoch=self.durable_vote[0], sequence=self._begun_sequence, end_offset=self._begun_end_offset)
            append_checkpoint(self._disk, self._directory, checkpoint)
        for path in self._begun_deletes:
            self._disk.delete(path)
        self._begun_deletes = []
