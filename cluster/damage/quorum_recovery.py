"""The command with which an operator accepts a loss of metadata, so that a local cluster can elect a leader again (`raft.consent`)."""

from __future__ import annotations

from collections.abc import Mapping
from pathlib import Path

import attrs

from raftkafka.base.errors import DiskError
from raftkafka.base.ids import NO_DIRECTORY_ID, DirectoryId, NodeId, id_to_text
from raftkafka.cluster import commands
from raftkafka.cluster.damage.metadata_damage import quorum_damage, rejoining_explanation, source_of, voters_of
from raftkafka.cluster.folder.node_files import has_own_data_dir, meta_of
from raftkafka.cluster.folder.repair import locked_cluster
from raftkafka.cluster.layout import ClusterError, ClusterLayout
from raftkafka.cluster.nodes import Nodes
from raftkafka.raft.consent import BACKUP_PREFIX, RecoveryPlan, recover
from raftkafka.server.disk import PosixDisk
from raftkafka.storage.directories.meta_properties import METADATA_DIRECTORY, MetaProperties, write_meta_properties

KEPT_FILES = f"The replaced files are kept in {METADATA_DIRECTORY}/{BACKUP_PREFIX}*."


def recover_cluster(*, name: str) -> None:
    """Gives the best readable metadata log to the damaged voters of a local cluster if the quorum needs that, and starts the cluster."""
    with locked_cluster(name) as layout:
        if quorum_damage(layout).is_recoverable:
            Nodes(layout).stop([node.node_id for node in layout.nodes])
        damage = quorum_damage(layout)
        if damage.plan is None:
            print("No voter has reported damage that needs a recovery, so no file is changed.")
            if not all(Nodes(layout).is_running(voter.node_id) for voter in voters_of(layout)):
                print("The stopped voters check their files when they start.")
        elif not damage.is_recoverable:
            raise ClusterError(rejoining_explanation(layout, damage))
        else:
            try:
                plan = restore_identities(damage.plan, _identities(layout), execute=True)
                recover(PosixDisk("/"), plan)
            except DiskError as error:
                raise ClusterError(f"{error}. Remove the cause, and run the command again.") from None
            print(f"The quorum continues with the log of node {source_of(layout, damage.plan).node_id}. {KEPT_FILES}")
            print(damage.plan.describe_loss())
    commands.up(name=name, node_count=None, first_port=None)


def restore_identities(plan: RecoveryPlan, identities: Mapping[Path, MetaProperties], *, execute: bool) -> RecoveryPlan:
    """Gives each voter that has another disk the directory id by which the recovered log knows it. Without that id, it cannot vote.

    Prints each change, and makes it only with `execute`. Returns a plan that also rewrites the metadata logs of those voters.
    """
    used_ids = {meta.directory_id for meta in identities.values()}
    replaced = []
    for path, meta in identities.items():
        voter = plan.voter_set.get(meta.node_id)
        if voter is None or voter.directory_id is None or voter.directory_id in used_ids:
            continue
        directory_id = DirectoryId(voter.directory_id)
        used_ids.add(directory_id)
        replaced.append(str(path / METADATA_DIRECTORY))
        instead = "" if meta.directory_id == NO_DIRECTORY_ID else f" instead of {id_to_text(meta.directory_id)}"
        print(f"{path} gets the directory id of voter {meta.node_id}{instead}, in its meta.properties.")
        if execute:
            write_meta_properties(PosixDisk("/"), str(path), attrs.evolve(meta, directory_id=directory_id))
    return attrs.evolve(plan, replaced=replaced)


def _identities(layout: ClusterLayout) -> dict[Path, MetaProperties]:
    """Returns the identity of each voter's own data directory, which may be missing."""
    identities = {}
    for node in filter(has_own_data_dir, voters_of(layout)):
        unformatted = MetaProperties(node_id=NodeId(node.node_id), directory_id=NO_DIRECTORY_ID, cluster_id=layout.cluster_id)
        identities[node.data_dir] = meta_of(node) or unformatted
    return identities
