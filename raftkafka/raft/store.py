"""Raft's durable state: the vote, the snapshot and the log segments. No file is modified in place, and recovery verifies all checksums.

The directory contains:
- `initial-voters`: the cluster's first voter set, if the node was formatted with one. It is written once, before the first start.
- `vote`: the epoch and the vote. It is replaced atomically.
- `snapshot`: the end offset, the epoch, the sequence number of the first live segment, the application's data and the voter set. It is
  replaced atomically.
- `log-<sequence>-<base offset>`: an append-only segment with one batch per frame. A segment overrides all earlier segments from its base
  offset on. To truncate the log, the store starts a new segment at that offset, so a crash cannot mix old and new entries.
- `rejoining`: exists, and is not empty, from the loss of the vote or the log until the node has rejoined (see `rejoining`).
- `damaged-<name>`: the files of a damaged log, which are kept for an operator and never read.

The file `quorum-checkpoint` next to the directory reveals missing data (see `checkpoint`).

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
from raftkafka.base.errors import CorruptRecord
from raftkafka.base.ids import NodeId
from raftkafka.raft.checkpoint import Checkpoint, append_checkpoint, checkpoint_path, encode_checkpoint, read_checkpoint
from raftkafka.raft.effects import Snapshot
from raftkafka.raft.frames import decode_file, encode_file, encode_frame
from raftkafka.raft.messages import Entry
from raftkafka.raft.recovery import SegmentFile, recover_log, require_checkpointed_log
from raftkafka.raft.voters import VoterSet, decode_voters, encode_voters

INITIAL_VOTERS_FILE = "initial-voters"
REJOINING_FILE = "rejoining"
DAMAGED_PREFIX = "damaged-"


class LostVote(CorruptRecord):
    """The vote file is missing, corrupt or outdated. The log is complete."""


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
    is_rejoining: bool = False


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
        self._begun_sequence = 0
        self._begun_deletes: list[str] = []
        self.written = 0
        """The number of writes so far. A barrier remembers this number to identify the writes that it waits for."""
        self.durable_writes = 0
        """The number of writes that are durable."""
        self._begun = 0

    # -- startup

    def load(self) -> LoadedState:
        """Loads all files and discards a torn tail.

        Raises `CorruptRecord` if durable data is missing (`LostVote` if that is only the vote), and `NewerFormat` if a newer release wrote
        the files. No file is changed in either case.
        """
        self._disk.make_dir(self._directory)
        names = self._disk.list_dir(self._directory)
        checkpoint = read_checkpoint(self._disk, self._directory)
        vote = self._load_vote()
        initial_voters = self.load_initial_voters()
        snapshot, first_sequence = self._load_snapshot() if "snapshot" in names else (None, 0)
        start_offset, start_epoch = (snapshot.end_offset, snapshot.epoch) if snapshot is not None else (0, 0)
        files = sorted((_segment_file(self._directory, name) for name in names if name.startswith("log-")), key=lambda file: file.sequence)
        self._next_sequence = max([first_sequence, *(file.sequence for file in files)], default=0) + 1
        live_files = [file for file in files if file.sequence >= first_sequence]
        self._pending_deletes = [file.path for file in files if file.sequence < first_sequence]
        recovered = recover_log(self._disk, live_files, start_offset=start_offset, start_epoch=start_epoch)
        if checkpoint is not None:
            require_checkpointed_log(self._directory, recovered, checkpoint, first_sequence=first_sequence)
        # A crash during the first start can leave entries without a vote, but only before the first fsync.
        has_run = checkpoint is not None or snapshot is not None or recovered.has_been_synced
        if vote is None and (has_run or "vote" in names):
            raise LostVote(f"{self._directory}/vote is {'damaged' if 'vote' in names else 'missing'}")
        epoch, voted_for = vote or (0, None)
        if checkpoint is not None and epoch < checkpoint.epoch:
            raise LostVote(f"{self._directory}/vote has epoch {epoch}, but epoch {checkpoint.epoch} was durable")
        self.durable_vote = self._begun_vote = (epoch, voted_for)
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
            is_rejoining=REJOINING_FILE in names and bool(self._disk.read_file(f"{self._directory}/{REJOINING_FILE}")),
        )

    def load_initial_voters(self) -> VoterSet | None:
        """Returns the voter set that the node was formatted with, if any.

        If the file is corrupt and the node has run before, the set is empty. The node then learns the voters from a log.
        """
        if not self._disk.exists(f"{self._directory}/{INITIAL_VOTERS_FILE}"):
            return None
        try:
            encoded, *_ = self._fields_of(INITIAL_VOTERS_FILE)
        except CorruptRecord:
            if self._load_vote() is None:
                raise
            return {}
        return decode_voters(encoded)

    def _load_vote(self) -> tuple[int, NodeId | None] | None:
        """Returns the epoch and the vote, or None if the file is missing or corrupt."""
        if not self._disk.exists(f"{self._directory}/vote"):
            return None
        try:
            epoch, voted_for, *_ = self._fields_of("vote")
        except CorruptRecord:
            return None
        return epoch, None if voted_for is None else NodeId(voted_for)

    def _load_snapshot(self) -> tuple[Snapshot, int]:
        end_offset, epoch, first_sequence, data, *later = self._fields_of("snapshot")
        return Snapshot(end_offset=end_offset, epoch=epoch, data=data, voters=later[0] if later else b""), first_sequence

    def _fields_of(self, name: str) -> list[Any]:
        path = f"{self._directory}/{name}"
        return decode_file(path, self._disk.read_file(path))

    def prepare_rejoining(self, damage: CorruptRecord) -> None:
        """Makes the files loadable after `load` has raised `damage`. The node will then be rejoining.

        A damaged log is set aside as a whole, because the leader has a complete one. Each step is durable before the next, so a crash in
        between leaves a node that is rejoining or that finds the damage again.
        """
        disk, directory = self._disk, self._directory
        disk.replace_file(f"{directory}/{REJOINING_FILE}", f"{damage}\n".encode())
        is_log_damaged = not isinstance(damage, LostVote)
        if is_log_damaged:
            for name in disk.list_dir(directory):
                if name == "snapshot" or name.startswith("log-"):
                    disk.rename(f"{directory}/{name}", f"{directory}/{DAMAGED_PREFIX}{name}")
        checkpoint = read_checkpoint(disk, directory)
        epoch, _ = self._load_vote() or (0, None)
        epoch = max(epoch, checkpoint.epoch if checkpoint is not None else 0)
        disk.replace_file(f"{directory}/vote", encode_file(epoch, None))  # This also makes the renames durable.
        if is_log_damaged:
            disk.replace_file(checkpoint_path(directory), encode_checkpoint(Checkpoint(epoch=epoch, sequence=0, end_offset=0)))

    # -- writes

    def end_rejoining(self) -> None:
        """Empties the marker before deleting it, because a power failure could undo a plain deletion."""
        self._replace(REJOINING_FILE, b"")
        self._pending_deletes.append(f"{self._directory}/{REJOINING_FILE}")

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
        self._begun_sequence = self._segments[-1].sequence if self._segments else 0
        self._pending_writes, self._pending_syncs, self._pending_deletes = {}, {}, []
        return writes, syncs

    def complete_persist(self) -> None:
        """Records that the `Persist` in flight has completed, writes a checkpoint, and deletes the files that it made obsolete."""
        self.durable_writes, self.durable_vote = self._begun, self._begun_vote
        self._durable_end_offset = max(self._durable_end_offset, self._begun_end_offset)
        checkpoint = Checkpoint(epoch=self.durable_vote[0], sequence=self._begun_sequence, end_offset=self._begun_end_offset)
        append_checkpoint(self._disk, self._directory, checkpoint)
        for path in self._begun_deletes:
            self._disk.delete(path)
        self._begun_deletes = []


def _segment_file(directory: str, name: str) -> SegmentFile:
    _, sequence, base_offset = name.split("-")
    return SegmentFile(path=f"{directory}/{name}", sequence=int(sequence), base_offset=int(base_offset))
