"""What an operator does when the quorum cannot elect a leader by itself: give the best readable log to the voters that have lost theirs.

It works on the files of stopped voters. The entries that none of them can read are lost, so only an operator may start it.

Invariants
- The files that it replaces are first copied to a directory `before-recovery-N` inside Raft's directory.
- It can be interrupted and run again. The best log never gets shorter, and a voter is trusted only after it has that log.
"""

from __future__ import annotations

import itertools
from collections.abc import Collection, Mapping

import attrs

from raftkafka.base.disk import Disk
from raftkafka.raft.checkpoint import checkpoint_path
from raftkafka.raft.frames import encode_file
from raftkafka.raft.inspection import REJOINING_FILE, SNAPSHOT_FILE, VOTE_FILE, Inspection, inspect_files
from raftkafka.raft.messages import Entry, EntryKind
from raftkafka.raft.rejoining import DOUBT
from raftkafka.raft.store import encode_snapshot, write_whole_log
from raftkafka.raft.voters import VoterSet

BACKUP_PREFIX = "before-recovery-"


@attrs.frozen(kw_only=True)
class RecoveryPlan:
    """The files of some voters, by Raft's directory."""

    voters: Mapping[str, Inspection]
    replaced: Collection[str] = ()
    """The directories that take the place of a voter's former disk, and so lack its votes."""

    @property
    def source(self) -> str:
        """The directory whose readable log is the most up to date (paper 5.4.1)."""
        return max(self.voters, key=lambda directory: self.voters[directory].position)

    @property
    def end_offset(self) -> int:
        """The end of the log that the voters continue with. It is 0 if there is nothing to recover."""
        return self.voters[self.source].log.end_offset

    @property
    def required_end_offset(self) -> int:
        """The end of the entries that some voter knows it had."""
        return max((each.distrust.required_end_offset for each in self.voters.values() if each.distrust is not None), default=0)

    @property
    def voter_set(self) -> VoterSet:
        """The voter set at the end of the source's log. It is empty if the static voter set applies."""
        return self.voters[self.source].voter_set

    @property
    def targets(self) -> list[str]:
        """The directories that get the source's log."""
        trusted = [directory for directory, each in self.voters.items() if each.distrust is None and each.log.end_offset]
        return [directory for directory in self.voters if directory not in trusted or directory in self.replaced]

    def describe_loss(self) -> str:
        """Returns a text that says what the recovery loses."""
        count = self.required_end_offset - self.end_offset
        known = f" (at least {count} {'entry' if count == 1 else 'entries'})" if count > 0 else ", if there were any"
        return (
            f"This loses the metadata changes from offset {self.end_offset} on{known}, such as new topics, configs and leader elections. "
            "The partitions of a lost topic are kept as stray logs. "
            "A topic whose deletion is lost returns, usually without its records. "
            "If a reassignment is lost, the former replicas start empty, and the others become stray logs. "
            "If a change of the retention or of cleanup.policy is lost, the brokers may soon delete the records that it kept, "
            "so back up the log directories first."
        )


def plan_recovery(disk: Disk, directories: Collection[str]) -> RecoveryPlan:
    """Reads the files of these voters. Raises `DiskError` or `NewerFormat`."""
    return RecoveryPlan(voters={directory: inspect_files(disk, directory) for directory in directories})


def recover(disk: Disk, plan: RecoveryPlan) -> None:
    """Executes a plan whose log is not empty. No voter may be running. Raises `DiskError`."""
    assert plan.end_offset > 0
    if not plan.targets:
        return
    epoch = 1 + max(each.epoch for each in plan.voters.values())  # No vote in this epoch can have been forgotten.
    source = _with_doubt(plan.voters[plan.source], epoch)
    for directory in plan.voters:
        if directory not in plan.targets:  # No voter may lead the epoch of the new entry.
            disk.replace_file(f"{directory}/{VOTE_FILE}", encode_file(epoch, None))
    # The source comes last, so that its files are unchanged until the others have its log.
    for directory in sorted(plan.targets, key=lambda directory: directory == plan.source):
        _back_up(disk, directory)
        sequence = plan.voters[directory].next_sequence
        write_whole_log(disk, directory, source, sequence=sequence)
        if source.snapshot is None:
            disk.delete(f"{directory}/{SNAPSHOT_FILE}")
        else:
            disk.replace_file(f"{directory}/{SNAPSHOT_FILE}", encode_snapshot(source.snapshot, first_sequence=sequence))
        disk.replace_file(f"{directory}/{VOTE_FILE}", encode_file(epoch, None))
        disk.replace_file(checkpoint_path(directory), b"")
        disk.replace_file(f"{directory}/{REJOINING_FILE}", b"")


def _with_doubt(source: Inspection, epoch: int) -> Inspection:
    """Adds the entry that tells the next leader that committed entries may be lost."""
    doubt = Entry(source.log.end_offset, epoch, EntryKind.LEADER_CHANGE, DOUBT, ends_batch=True)
    return attrs.evolve(source, log=attrs.evolve(source.log, entries=[*source.log.entries, doubt]))


def _back_up(disk: Disk, directory: str) -> None:
    names = disk.list_dir(directory)
    backup = next(name for number in itertools.count(1) if (name := f"{BACKUP_PREFIX}{number}") not in names)
    disk.make_dir(f"{directory}/{backup}")
    for name in names:
        if name in (SNAPSHOT_FILE, VOTE_FILE) or name.startswith("log-"):
            disk.replace_file(f"{directory}/{backup}/{name}", disk.read_file(f"{directory}/{name}"))
