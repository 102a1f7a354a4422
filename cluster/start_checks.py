"""Finds out whether a node can start, before a command waits for it or stops it. Each error names the cause and the remedy."""

from __future__ import annotations

from collections.abc import Sequence

from raftkafka.cluster.damage.metadata_damage import (
    has_no_metadata,
    metadata_directory,
    quorum_damage,
    rejoining_explanation,
    voters_of,
    will_rejoin,
    would_form_former_quorum,
)
from raftkafka.cluster.folder.node_files import (
    has_own_data_dir,
    is_formatted_as_observer,
    meta_of,
    write_node_files,
)
from raftkafka.cluster.hints import advise
from raftkafka.cluster.layout import ClusterError, ClusterLayout, NodeLayout
from raftkafka.cluster.network.ports import Reservation
from raftkafka.cluster.process_control.environment import development_environment
from raftkafka.cluster.process_control.process_table import listening_ports
from raftkafka.cluster.process_control.processes import config_overrides, listener_addresses, pid_of
from raftkafka.cluster.security.securing import is_migrating
from raftkafka.storage.directories.meta_properties import METADATA_DIRECTORY


def require_usable_files(layout: ClusterLayout, nodes: Sequence[NodeLayout]) -> None:
    """Raises `ClusterError` if these nodes have lost files without which they cannot join the cluster, or the quorum cannot form."""
    try:
        str(layout.directory).encode()
    except UnicodeEncodeError:
        raise ClusterError(
            f"the path {layout.directory} is not valid text in this locale, so server.properties cannot name it. "
            "Use a UTF-8 locale and folder name, or set RAFTKAFKA_HOME to another folder."
        ) from None
    clean = f"delete the cluster with `{advise(layout.name, 'cluster-clean')}`"
    voters = voters_of(layout)
    damage = quorum_damage(layout)
    if damage.plan is not None:
        raise ClusterError(rejoining_explanation(layout, damage))
    emptied = [node for node in voters if has_no_metadata(node) and (layout.formed or _was_emptied(node))]
    if emptied and not layout.formed and len(voters) - len(emptied) <= len(voters) // 2:
        raise ClusterError(
            f"the metadata log of node {', '.join(str(node.node_id) for node in emptied)} was deleted, so the controllers cannot form a "
            f"majority again. Restore {emptied[0].data_dir} from a backup, or {clean}."
        )
    for node in nodes:
        meta = meta_of(node)
        if meta is not None and meta.cluster_id != layout.cluster_id and has_own_data_dir(node):
            raise ClusterError(
                f"{node.directory} holds the data of another cluster, whose id is {meta.cluster_id}. Move or delete that folder."
            )
        if meta is not None and node in emptied and not is_formatted_as_observer(node) and not will_rejoin(node):
            wipe = advise(layout.name, "wipe", NODE=node.node_id)
            raise ClusterError(
                f"the metadata log in {node.data_dir / METADATA_DIRECTORY} was deleted, so node {node.node_id} has forgotten its votes. "
                "Without a usable quorum-checkpoint file, it cannot rejoin the quorum safely. "
                f"While the other nodes run, `{wipe}` deletes all its partitions too, and it then replicates from those nodes. "
                "That command stops with a warning if a partition has no other in-sync replica, because its records would be lost."
            )
        if would_form_former_quorum(layout, node):
            raise ClusterError(
                f"the metadata log of node {node.node_id} is from before other controllers joined, so it would form a quorum without them. "
                f"Move {metadata_directory(node)} away, and run the command again. The node then fetches the current metadata, and keeps "
                "its partitions."
            )
        if is_migrating(layout.directory) and not node.properties_path.exists():
            raise ClusterError(
                f"{node.properties_path} was deleted while the cluster is being secured. "
                f"Copy the file of another node and correct its id, ports and paths, or {clean}."
            )


def require_restartable(layout: ClusterLayout, nodes: Sequence[NodeLayout], ports: Reservation) -> None:
    """Raises `ClusterError` unless each node would start with its current files. Reserves the ports that it does not have yet."""
    require_usable_files(layout, nodes)
    for node in nodes:
        write_node_files(layout, node)
        if problem := _config_problem(node):
            raise ClusterError(f"node {node.node_id} was not restarted, because it could not start again:\n{problem}")
        pid = pid_of(node)
        own = listening_ports(pid) if pid is not None else ()
        ports.require(node, listener_addresses(node), except_ports=own, node_count=layout.node_count)


def _was_emptied(node: NodeLayout) -> bool:
    """Whether a node has lost its data before the cluster's first start was complete, and so cannot be an initial voter any more."""
    return node.properties_path.exists() and (meta_of(node) is None or is_formatted_as_observer(node))


def _config_problem(node: NodeLayout) -> str:
    """Does what a starting node does with its config, its directories and its keys, and returns the error or an empty string."""
    from raftkafka.broker.bootstrap.formatting import FormatError
    from raftkafka.broker.bootstrap.startup_checks import required_identity
    from raftkafka.broker.config.loader import ConfigError, load_config
    from raftkafka.security.listener_keys import tls_keys_of_listener
    from raftkafka.security.tls import TlsError, server_context, tls_settings

    try:
        overrides = [f"{key}={value}" for key, value in config_overrides(node).items()]
        config = load_config(node.properties_path, overrides=overrides, environ=development_environment())
        required_identity(config)
        for each in config.listeners:
            if each.security_protocol.endswith("SSL"):
                server_context(tls_settings(tls_keys_of_listener(each.name, each.security_protocol, config.security_keys)))
    except ConfigError as error:
        return "\n".join(error.problems)
    except (FormatError, TlsError) as error:
        return str(error)
    return ""
