"""The command with which an operator accepts a loss of metadata, so that a local cluster can elect a leader again (`raft.consent`)."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from pathlib import Path

import attrs

from raftkafka.base.errors import DiskError
from raftkafka.base.ids import NO_DIRECTORY_ID, DirectoryId, NodeId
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
            print("The quorum is not waiting for a recovery, so no file is changed.")
        elif not damage.is_recoverable:
            raise ClusterError(rejoining_explanation(layout, damage))
        else:
            try:
                former = former_identities(damage.plan, _identities(layout))
                for path, meta in former.items():
                    write_meta_properties(PosixDisk("/"), str(path), meta)
                recover(PosixDisk("/"), replacing(damage.plan, former))
            except DiskError as error:
                raise ClusterError(f"{error}. Remove the cause, and run the command again.") from None
            print(f"The quorum continues with the log of node {source_of(layout, damage.plan).node_id}. {KEPT_FILES}")
            print(damage.plan.describe_loss())
    commands.up(name=name, node_count=None, first_port=None)


def former_identities(plan: RecoveryPlan, identities: Mapping[Path, MetaProperties]) -> dict[Path, MetaProperties]:
    """Returns the identities by which the recovered log knows the voters that now have other disks. Without those, they cannot vote."""
    used_ids = {meta.directory_id for meta in identities.values()}
    former = {}
    for path, meta in identities.items():
        voter = plan.voter_set.get(meta.node_id)
        if voter is not None and voter.directory_id is not None and voter.directory_id not in used_ids:
            former[path] = attrs.evolve(meta, directory_id=DirectoryId(voter.directory_id))
            used_ids.add(former[path].directory_id)
    return former


def replacing(plan: RecoveryPlan, parents: Iterable[Path]) -> RecoveryPlan:
    """Returns a plan that also rewrites the metadata logs in these directories, which get their former identities."""
    return attrs.evolve(plan, replaced=[str(path / METADATA_DIRECTORY) for path in parents])


def _identities(layout: ClusterLayout) -> dict[Path, MetaProperties]:
    """Returns the identity of each voter's own data directory, which may be missing."""
    identities = {}
    for node in filter(has_own_data_dir, voters_of(layout)):
        unformatted = MetaProperties(node_id=NodeId(node.node_id), directory_id=NO_DIRECTORY_ID, cluster_id=layout.cluster_id)
        identities[node.data_dir] = meta_of(node) or unformatted
    return identities
