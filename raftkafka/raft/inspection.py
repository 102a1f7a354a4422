"""Reads Raft's files without changing them, and judges whether the node can still keep its promises. `store` describes the files.

Evidence of damage lowers the trust in a node, and nothing else: the node keeps every entry that it can read, and is *rejoining* until the
quorum has confirmed its log (`rejoining`).

| evidence | the log that a leader must have, if the trusted voters are too few |
| --- | --- |
| the vote is missing, corrupt or older than the checkpoint | the readable log |
| the files are a copy | the readable log. A checkpoint that is ahead of it was merely copied later |
| the log ends before the checkpoint | a log that reaches the checkpoint |
| entries are missing or corrupt before others that are readable | a log that reaches the last readable entry |

Invariant: the evidence is judged anew at each start, so the distrust ends when the files are put back. The file `rejoining` is binding only
once the node has overwritten the evidence.
"""

from __future__ import annotations

import json
import re
from typing import Any

import attrs

from raftkafka.base.disk import Disk
from raftkafka.base.errors import CorruptRecord
from raftkafka.base.ids import NodeId
from raftkafka.raft.checkpoint import INITIAL_VOTERS_FILE, Checkpoint, read_checkpoint, stamp_of_directory, stamp_of_files
from raftkafka.raft.effects import Snapshot
from raftkafka.raft.frames import decode_file
from raftkafka.raft.messages import EntryKind
from raftkafka.raft.recovery import RecoveredLog, SegmentFile, recover_log
from raftkafka.raft.voters import VoterSet, decode_voters

VOTE_FILE = "vote"
SNAPSHOT_FILE = "snapshot"
REJOINING_FILE = "rejoining"
SET_ASIDE_PREFIX = "damaged-"
"""Release 0.5.0 renames the snapshot and all segments with this prefix when it finds damage."""
COPY_REASON = "its files are a copy, which may lack later votes and entries"

_SEGMENT_NAME = re.compile(r"log-(\d+)-(\d+)")


@attrs.frozen(kw_only=True)
class Distrust:
    """Why a node may have forgotten a vote or an entry."""

    reason: str
    required_end_offset: int = 0
    """The node knows that it had the entries below this offset. It supports no candidate with a shorter log."""
    is_binding: bool = False
    """Whether the distrust lasts although the files no longer show its reason."""


@attrs.frozen(kw_only=True)
class Inspection:
    """What is readable in a node's files, and whether that is all."""

    epoch: int
    voted_for: NodeId | None
    stored_vote: tuple[int, NodeId | None]
    """The epoch and the vote in the vote file. `epoch` is higher if the node was killed after it appended entries of a new epoch."""
    is_vote_lost: bool
    initial_voters: VoterSet | None
    snapshot: Snapshot | None
    log: RecoveredLog
    next_sequence: int
    obsolete_paths: tuple[str, ...]
    """The segments that the snapshot has replaced."""
    set_aside_names: tuple[str, ...]
    """The files that were read from where release 0.5.0 has set them aside."""
    distrust: Distrust | None

    @property
    def position(self) -> tuple[int, int]:
        """The last epoch and the end offset, by which elections compare logs (paper 5.4.1)."""
        return self.log.last_epoch, self.log.end_offset

    @property
    def voter_set(self) -> VoterSet:
        """The voter set at the end of the log. It is empty if the static voter set applies."""
        encoded = next((entry.data for entry in reversed(self.log.entries) if entry.kind is EntryKind.VOTERS), b"")
        encoded = encoded or (self.snapshot.voters if self.snapshot is not None else b"")
        return decode_voters(encoded) if encoded else self.initial_voters or {}


def inspect_files(disk: Disk, directory: str) -> Inspection:
    """Reads all files. Raises `NewerFormat` if a newer release wrote them, and `DiskError`."""
    checkpoint = read_checkpoint(disk, directory)
    recorded = read_distrust(disk, directory)
    paths = {name: f"{directory}/{name}" for name in disk.list_dir(directory)}
    set_aside = _set_aside_log(disk, paths, checkpoint)
    paths |= set_aside

    snapshot, first_sequence = _read_snapshot(disk, paths.get(SNAPSHOT_FILE))
    files = _segment_files(paths)
    live_files = [file for file in files if file.sequence >= first_sequence]
    # A later snapshot may have replaced everything that the checkpoint describes.
    is_current = checkpoint is not None and not 0 < checkpoint.sequence < first_sequence
    log = recover_log(disk, live_files, snapshot=snapshot, checkpoint=checkpoint if is_current else None)
    if snapshot is None and SNAPSHOT_FILE in paths and not log.entries:
        log.note_loss(f"{paths[SNAPSHOT_FILE]} is damaged", readable_end_offset=1)

    vote = _read_fields(disk, paths.get(VOTE_FILE))
    # A crash during the first start can leave entries without a vote, but only before the first fsync.
    has_run = checkpoint is not None or snapshot is not None or log.has_been_synced
    vote_loss = _vote_loss(directory, vote, checkpoint, exists=VOTE_FILE in paths, has_run=has_run)
    voted_epoch, voted_for, *_ = vote or (0, None)
    epoch = max(voted_epoch, log.last_epoch, checkpoint.epoch if checkpoint is not None else 0)
    found = _judge(disk, directory, log, checkpoint, vote_loss)
    return Inspection(
        epoch=epoch,
        voted_for=NodeId(voted_for) if voted_for is not None and epoch == voted_epoch else None,
        stored_vote=(voted_epoch, voted_for),
        is_vote_lost=bool(vote_loss),
        initial_voters=_read_initial_voters(disk, paths.get(INITIAL_VOTERS_FILE)),
        snapshot=snapshot,
        log=log,
        next_sequence=max([first_sequence, *(file.sequence for file in files)]) + 1,
        obsolete_paths=tuple(file.path for file in files if file.sequence < first_sequence),
        set_aside_names=tuple(set_aside),
        distrust=_combined(recorded, found),
    )


def encode_distrust(distrust: Distrust) -> bytes:
    """Returns the content of `rejoining`: the reason, and a line of JSON."""
    details = {"version": 1, "requiredEndOffset": distrust.required_end_offset, "binding": distrust.is_binding}
    return f"{distrust.reason}\n{json.dumps(details)}\n".encode()


def read_distrust(disk: Disk, directory: str) -> Distrust | None:
    """Returns the content of `rejoining`, or None if the file is missing or empty."""
    path = f"{directory}/{REJOINING_FILE}"
    text = disk.read_file(path).decode(errors="replace").strip() if disk.exists(path) else ""
    if not text:
        return None
    reason, _, last_line = text.rpartition("\n")
    try:
        details = json.loads(last_line)
        return Distrust(reason=reason, required_end_offset=int(details["requiredEndOffset"]), is_binding=bool(details["binding"]))
    except (ValueError, KeyError, TypeError):  # Release 0.5.0 writes only the reason, and has overwritten the vote and the checkpoint.
        return Distrust(reason=text, required_end_offset=1, is_binding=True)


def _judge(disk: Disk, directory: str, log: RecoveredLog, checkpoint: Checkpoint | None, vote_loss: str) -> Distrust | None:
    """Applies the table in the module's docstring."""
    stamp = checkpoint.stamp if checkpoint is not None else ()
    is_copy = bool(stamp) and stamp != stamp_of_files(disk, directory)
    may_be_copy = is_copy or not stamp
    # An empty log is never the result of a crash, and starting from it would hide every topic.
    checkpointed_end_offset = min(log.checkpointed_end_offset, 1) if may_be_copy else log.checkpointed_end_offset
    required_end_offset = max(log.readable_end_offset, checkpointed_end_offset) if log.loss else 0
    if is_copy and required_end_offset <= log.end_offset:
        return Distrust(reason=COPY_REASON)
    reason = log.loss or vote_loss
    if reason:
        return Distrust(reason=reason, required_end_offset=required_end_offset)
    # `cp` writes the backup of a checkpoint into the existing file, which keeps its inode.
    is_directory_copy = checkpoint is not None and checkpoint.directory_stamp not in ((), stamp_of_directory(disk, directory))
    return Distrust(reason=COPY_REASON) if is_directory_copy else None


def _combined(recorded: Distrust | None, found: Distrust | None) -> Distrust | None:
    if recorded is None or not recorded.is_binding:
        return found
    return attrs.evolve(recorded, required_end_offset=max(recorded.required_end_offset, found.required_end_offset if found else 0))


def _vote_loss(directory: str, vote: list[Any] | None, checkpoint: Checkpoint | None, *, exists: bool, has_run: bool) -> str:
    """Returns why the vote counts as lost, or an empty string."""
    if vote is None:
        return f"{directory}/{VOTE_FILE} is {'damaged' if exists else 'missing'}" if exists or has_run else ""
    if checkpoint is not None and vote[0] < checkpoint.epoch:
        return f"{directory}/{VOTE_FILE} has epoch {vote[0]}, but epoch {checkpoint.epoch} was durable"
    return ""


def _set_aside_log(disk: Disk, paths: dict[str, str], checkpoint: Checkpoint | None) -> dict[str, str]:
    """Returns the paths of the log that release 0.5.0 has set aside, by their proper names, unless the node has fetched another log."""
    set_aside = {name.removeprefix(SET_ASIDE_PREFIX): path for name, path in paths.items() if name.startswith(SET_ASIDE_PREFIX)}
    if not set_aside or REJOINING_FILE not in paths or len(disk.read_file(paths[REJOINING_FILE]).splitlines()) != 1:
        return {}
    has_log = SNAPSHOT_FILE in paths or bool(_segment_files(paths))
    if has_log and (checkpoint is None or checkpoint.end_offset > 0):
        return {}
    return {name: path for name, path in set_aside.items() if name not in paths}


def _segment_files(paths: dict[str, str]) -> list[SegmentFile]:
    matches = [match for name in paths if (match := _SEGMENT_NAME.fullmatch(name))]
    files = [SegmentFile(path=paths[match[0]], sequence=int(match[1]), base_offset=int(match[2])) for match in matches]
    return sorted(files, key=lambda file: file.sequence)


def _read_snapshot(disk: Disk, path: str | None) -> tuple[Snapshot | None, int]:
    """Returns the snapshot and the sequence number of the first live segment."""
    fields = _read_fields(disk, path)
    if fields is None:
        return None, 0
    end_offset, epoch, first_sequence, data, *later = fields
    return Snapshot(end_offset=end_offset, epoch=epoch, data=data, voters=later[0] if later else b""), first_sequence


def _read_initial_voters(disk: Disk, path: str | None) -> VoterSet | None:
    """Returns the voter set that the node was formatted with, if any. If the file is corrupt, the node learns the voters from a log."""
    if path is None:
        return None
    fields = _read_fields(disk, path)
    return {} if fields is None else decode_voters(fields[0])


def _read_fields(disk: Disk, path: str | None) -> list[Any] | None:
    """Returns the fields of a single-frame file, or None if it is missing or corrupt."""
    try:
        return None if path is None else decode_file(path, disk.read_file(path))
    except CorruptRecord:
        return None
