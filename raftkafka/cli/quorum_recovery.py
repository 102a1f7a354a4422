"""Implements `raftkafka recover-quorum`, which works on the directories of stopped controllers (`raft.consent`)."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path

from raftkafka.base.errors import CorruptRecord, DiskError
from raftkafka.base.formats import NewerFormat
from raftkafka.cluster.damage.quorum_recovery import KEPT_FILES, restore_identities
from raftkafka.cluster.layout import ClusterError
from raftkafka.raft.consent import plan_recovery, recover
from raftkafka.server.disk import PosixDisk
from raftkafka.server.main import DirectoryInUse, locked
from raftkafka.storage.directories.meta_properties import METADATA_DIRECTORY, MetaProperties, read_meta_properties


def recover_directories(log_directories: Sequence[Path], *, execute: bool) -> None:
    """Prints the state of the metadata logs in these directories of stopped controllers. With `execute`, recovers them."""
    parents = list(dict.fromkeys(path.resolve() for path in log_directories))
    disk = PosixDisk("/")
    try:
        identities = _identities_in_one_cluster(disk, parents)
        with locked([str(path) for path in parents]):
            plan = plan_recovery(disk, [str(path / METADATA_DIRECTORY) for path in parents])
            for directory, files in plan.voters.items():
                state = "intact" if files.distrust is None else files.distrust.reason
                print(f"{directory}: last epoch {files.log.last_epoch}, end offset {files.log.end_offset}; {state}")
            if not plan.end_offset:
                raise ClusterError("None of these directories has a readable metadata log. Restore one from a backup.")
            if absent := sorted(plan.voter_set.keys() - {meta.node_id for meta in identities.values()}):
                print(
                    f"These voters are not among the directories: {', '.join(map(str, absent))}. If half of the voters or more have lost "
                    "their disks, format a new directory for each with --no-initial-controllers, and name those directories too."
                )
            plan = restore_identities(plan, identities, execute=execute)
            if not plan.targets:
                print("None of these logs needs a recovery.")
                return
            print(f"The recovery continues with the log in {plan.source}. {plan.describe_loss()}")
            if execute:
                recover(disk, plan)
            print(f"{KEPT_FILES} Start the controllers." if execute else "No file was changed. Add --execute to accept the loss.")
    except (DiskError, NewerFormat, CorruptRecord) as error:
        raise ClusterError(str(error)) from None
    except DirectoryInUse:
        raise ClusterError("A controller is still running in one of these directories. Stop all controllers first.") from None


def _identities_in_one_cluster(disk: PosixDisk, parents: Sequence[Path]) -> dict[Path, MetaProperties]:
    """Returns the identity of each directory. Raises `ClusterError` if one has none, or if they belong to different clusters."""
    identities = {}
    for path in parents:
        meta = read_meta_properties(disk, str(path))
        if meta is None:
            raise ClusterError(f"{path} has no meta.properties. Name the directory that contains {METADATA_DIRECTORY}.")
        identities[path] = meta
    cluster_ids = {meta.cluster_id for meta in identities.values()}
    if len(cluster_ids) > 1:
        raise ClusterError(f"These directories belong to different clusters: {', '.join(sorted(cluster_ids))}.")
    return identities
