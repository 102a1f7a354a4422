"""Raft's durable state: the vote, the snapshot and the log segments. No file is modified in place, and recovery verifies all checksums.

The directory contains:
- `initial-voters`: the cluster's first voter set, if the node was formatted with one. It is written once, before the first start.
- `vote`: the epoch and the vote. It is replaced atomically.
- `snapshot`: the end offset, the epoch, the sequence number of the first live segment, the application's data and the voter set. It is
  replaced atomically.
- `log-<sequence>-<base offset>`: an append-only segment with one batch per frame. A segment overrides all earlier segments from its base
  offset on. To truncate the log, the store starts a new segment at that offset, so a crash cannot mix old and new entries.

Invariants
- Segments apply in sequence order. Segments before the snapshot's first live segment are deleted once the snapshot is durable, and are
  ignored if a crash undoes the deletion.
- Every frame records the offset below which the log was durable when the frame was written. A corrupt or missing frame below such an offset
  means that acknowledged data was lost, and raises `CorruptRecord`. Any other damage is a torn tail, which is truncated.
- Data read at startup is made durable before the node responds to anything, because a killed process may have left it in the page cache.

Sources: "Protocol-Aware Recovery for Consensus-Based Storage" (FAST 2018) on distinguishing a crash from corruption; Raft paper, figure 2
(persistent state).
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

import attrs

from raftkafka.base.disk import Buffer, Disk, DiskFile, FileWrite, write_new_file
from raftkafka.base.ids import NodeId
from raftkafka.raft.effects import Snapshot
from raftkafka.raft.frames import decode_file, encode_file, encode_frame
from raftkafka.raft.messages import Entry
from raftkafka.raft.recovery import SegmentFile, recover_log
from raftkafka.raft.voters import VoterSet, decode_voters, encode_voters

INITIAL_VOTERS_FILE = "initial-voters"


def encode_initial_voters(voters: VoterSet) -> bytes:
    """Returns the contents of `initial-voters`. With an empty set, the node starts as an observer and learns the voters from
    the cluster.
    """
    return encode_file(encode_voters(voters))


@attrs.frozen(kw_only=True)
class LoadedState:
    """The state that was read from disk. `truncated_bytes` is the size of the torn tail that recovery discarded."""

    epoch: int
    voted_for: NodeId | None
    snapshot: Snapshot | None
    entries: tuple[Entry, ...]
    truncated_bytes: int
    initial_voters: VoterSet | None = None
    """The voter set that the node was formatted with. None if the static voter set applies."""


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
        self._durable_end_offset = 0
        self.durable_vote: tuple[int, NodeId | None] = (0, None)
        """The epoch and the vote that are durable on disk."""
        self._written_vote: tuple[int, NodeId | None] = (0, None)
        self._begun_vote: tuple[int, NodeId | None] = (0, None)
        self._pending_writes: dict[str, FileWrite] = {}
        self._pending_syncs: dict[str, None] = {}
        self._pending_deletes: list[str] = []
        self._begun_end_offset = 0
        self._begun_deletes: list[str] = []
        self.written = 0
        """The number of writes so far. A barrier remembers this number to identify the writes that it waits for."""
        self.durable_writes = 0
        """The number of writes that are durable."""
        self._begun = 0

    # -- startup

    def load(self) -> LoadedState:
        """Loads all files and discards a torn tail.

        Raises `CorruptRecord` if durable data is missing, and `NewerFormat` if a newer release wrote the files. No file is changed in
        either case.
        """
        self._disk.make_dir(self._directory)
        names = self._disk.list_dir(self._directory)
        epoch, voted_for = self._load_vote() if "vote" in names else (0, None)
        initial_voters = self._load_initial_voters() if INITIAL_VOTERS_FILE in names else None
        self.durable_vote = self._begun_vote = (epoch, voted_for)
        snapshot, first_sequence = self._load_snapshot() if "snapshot" in names else (None, 0)
        start_offset, start_epoch = (snapshot.end_offset, snapshot.epoch) if snapshot is not None else (0, 0)
        files = sorted((_segment_file(self._directory, name) for name in names if name.startswith("log-")), key=lambda file: file.sequence)
        self._next_sequence = max([first_sequence, *(file.sequence for file in files)], default=0) + 1
        live_files = [file for file in files if file.sequence >= first_sequence]
        self._pending_deletes = [file.path for file in files if file.sequence < first_sequence]
        recovered = recover_log(self._disk, live_files, start_offset=start_offset, start_epoch=start_epoch)
        self._segments = [_Segment(sequence=file.sequence, path=file.path, end_offset=end) for file, end in recovered.segments]
        self._end_offset = start_offset + len(recovered.entries)
        self._durable_end_offset = start_offset
        self._pending_syncs = {segment.path: None for segment in self._segments}
        last_epoch = recovered.entries[-1].epoch if recovered.entries else start_epoch
        if last_epoch > epoch:
            epoch, voted_for = last_epoch, None
        self.write_vote(epoch, voted_for)
        return LoadedState(
            epoch=epoch,
            voted_for=voted_for,
            snapshot=snapshot,
            entries=tuple(recovered.entries),
            truncated_bytes=recovered.truncated_bytes,
            initial_voters=initial_voters,
        )

    def _load_initial_voters(self) -> VoterSet:
        encoded, *_ = self._fields_of(INITIAL_VOTERS_FILE)
        return decode_voters(encoded)

    def _load_vote(self) -> tuple[int, NodeId | None]:
        epoch, voted_for, *_ = self._fields_of("vote")
        return epoch, None if voted_for is None else NodeId(voted_for)

    def _load_snapshot(self) -> tuple[Snapshot, int]:
        end_offset, epoch, first_sequence, data, *later = self._fields_of("snapshot")
        return Snapshot(end_offset=end_offset, epoch=epoch, data=data, voters=later[0] if later else b""), first_sequence

    def _fields_of(self, name: str) -> list[Any]:
        path = f"{self._directory}/{name}"
        return decode_file(path, self._disk.read_file(path))

    # -- writes

    def write_vote(self, epoch: int, voted_for: NodeId | None) -> None:
        self._written_vote = (epoch, voted_for)
        self._replace("vote", encode_file(epoch, voted_for))

    def write_entries(self, start_offset: int, entries: Sequence[Entry]) -> None:
        """Truncates the log to `start_offset` and appends the entries, which must be complete batches."""
        if start_offset != self._end_offset or not self._segments or self._segments[-1].file is None:
            self._begin_segment(start_offset)
        segment = self._segments[-1]
        assert segment.file is not None
        buffers: list[Buffer] = []
        batch: list[Entry] = []
        for entry in entries:
            batch.append(entry)
            if entry.ends_batch:
                first = batch[0]
                records = [member.data for member in batch]
                buffers += encode_frame([self._durable_end_offset, first.offset, first.epoch, int(first.kind), records])
                batch.clear()
        assert not batch, "a batch is written as a whole"
        segment.file.append(buffers)
        self._end_offset = segment.end_offset = start_offset + len(entries)
        self._pending_syncs[segment.path] = None
        self.written += 1

    def _begin_segment(self, base_offset: int) -> None:
        for segment in self._segments:
            segment.end_offset = min(segment.end_offset, base_offset)
        self._durable_end_offset = min(self._durable_end_offset, base_offset)
        self._begun_end_offset = min(self._begun_end_offset, base_offset)
        self._close_last_segment()
        path = f"{self._directory}/log-{self._next_sequence:010}-{base_offset:020}"
        file = self._disk.open(path, create=True)
        self._segments.append(_Segment(sequence=self._next_sequence, path=path, end_offset=base_offset, file=file))
        self._next_sequence += 1

    def _close_last_segment(self) -> None:
        if self._segments and (file := self._segments[-1].file) is not None:
            file.close()
            self._segments[-1].file = None

    def write_snapshot(self, snapshot: Snapshot, *, reset: bool) -> None:
        """Writes the snapshot and schedules the deletion of the segments that it fully covers, or of all segments with `reset`."""
        self._close_last_segment()
        obsolete = [segment for segment in self._segments if reset or segment.end_offset <= snapshot.end_offset]
        self._segments = [segment for segment in self._segments if not (reset or segment.end_offset <= snapshot.end_offset)]
        first_sequence = self._segments[0].sequence if self._segments else self._next_sequence
        fields = (snapshot.end_offset, snapshot.epoch, first_sequence, snapshot.data, snapshot.voters)
        self._replace("snapshot", encode_file(*fields))
        for segment in obsolete:
            self._pending_syncs.pop(segment.path, None)
            self._pending_deletes.append(segment.path)
        if reset:
            self._end_offset = snapshot.end_offset
            self._durable_end_offset = min(self._durable_end_offset, snapshot.end_offset)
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

    @property
    def durable_end_offset(self) -> int:
        """The offset below which the log is durable."""
        return self._durable_end_offset

    def begin_persist(self) -> tuple[tuple[FileWrite, ...], tuple[str, ...]]:
        """Returns the files to replace and the files to fsync in order to make all writes so far durable."""
        writes, syncs = tuple(self._pending_writes.values()), tuple(self._pending_syncs)
        self._begun, self._begun_end_offset, self._begun_deletes = self.written, self._end_offset, self._pending_deletes
        self._begun_vote = self._written_vote
        self._pending_writes, self._pending_syncs, self._pending_deletes = {}, {}, []
        return writes, syncs

    def complete_persist(self) -> None:
        """Records that the `Persist` in flight has completed, and deletes the segments that it made obsolete."""
        self.durable_writes, self.durable_vote = self._begun, self._begun_vote
        self._durable_end_offset = max(self._durable_end_offset, self._begun_end_offset)
        for path in self._begun_deletes:
            self._disk.delete(path)
        self._begun_deletes = []


def _segment_file(directory: str, name: str) -> SegmentFile:
    _, sequence, base_offset = name.split("-")
    return SegmentFile(path=f"{directory}/{name}", sequence=int(sequence), base_offset=int(base_offset))
