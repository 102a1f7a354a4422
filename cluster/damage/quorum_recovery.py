"""The command with which an operator accepts a loss of metadata, so that a local cluster can elect a leader again (`raft.consent`)."""

from __future__ import annotations

from collections.abc import Sequence

from raftkafka.base.errors import DiskError
from raftkafka.base.ids import DirectoryId, NodeId
from raftkafka.cluster import commands
from raftkafka.cluster.damage.metadata_damage import has_no_metadata, quorum_damage, rejoining_explanation, source_of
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
                _restore_identities(layout, damage.emptied, damage.plan)
                recover(PosixDisk("/"), damage.plan)
            except DiskError as error:
                raise ClusterError(f"{error}. Remove the cause, and run the command again.") from None
            print(f"The quorum continues with the log of node {source_of(layout, damage.plan).node_id}. {KEPT_FILES}")
            print(damage.plan.describe_loss())
    commands.up(name=name, node_count=None, first_port=None)


def _restore_identities(layout: ClusterLayout, emptied: Sequence[int], plan: RecoveryPlan) -> None:
    """Gives each empty voter the directory id by which the quorum knows it."""
    for node in map(layout.node, emptied):
        voter = plan.voter_set.get(NodeId(node.node_id))
        if voter is not None and voter.directory_id is not None and has_no_metadata(node):
            meta = MetaProperties(node_id=NodeId(node.node_id), directory_id=DirectoryId(voter.directory_id), cluster_id=layout.cluster_id)
            write_meta_properties(PosixDisk("/"), str(node.data_dir), meta)
