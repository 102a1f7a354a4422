"""The first step of every command: it locks the cluster, compares the records with what exists, and repairs the difference.

    what is found                                   what is done
    a deletion that was interrupted                 it is finished
    no `cluster.json`                               it is rebuilt from the nodes' files
    a node process without its pid file             the pid file is written
    a node process without its data                 it is killed
    a console without its record                    it is stopped
    missing files in `security/`                    they are restored (`restore_security`)
    a stopped node without a partition's log        a notice says that the node copies it again (`report_deleted_logs`)
    a stopped controller without a metadata log     a notice says that the node fetches it again (`report_deleted_metadata_log`)
    a fault whose injector was killed               `up` names it, and `heal` undoes it (`report_abandoned_faults`)
    a running node without a partition's log        `up`, `start` and `status` report it (`deleted_logs_of`)

What cannot be repaired without losing data is reported before a node starts (`start_checks`).
"""

from __future__ import annotations

import contextlib
import re
import sys
from collections.abc import Iterator, Mapping
from pathlib import Path

import attrs

from raftkafka.base.atomic_files import write_atomically
from raftkafka.base.errors import CorruptRecord
from raftkafka.cluster.damage.metadata_damage import has_noticed_damage, will_rejoin
from raftkafka.cluster.faults.journal import recorded_faults
from raftkafka.cluster.folder.deletion import DELETION_FILE, delete_cluster
from raftkafka.cluster.folder.lock import cluster_lock
from raftkafka.cluster.folder.node_files import (
    CONTROLLER_LISTENER,
    SERVERS_KEY,
    has_metadata_log,
    has_own_data_dir,
    is_generated,
    meta_of,
    settings_of,
)
from raftkafka.cluster.hints import advise, listed
from raftkafka.cluster.layout import (
    CLUSTER_FILE,
    CONTROLLER,
    ROLL_FILE,
    ClusterError,
    ClusterLayout,
    NodeLayout,
    NodeState,
    cluster_directory,
    controller_port_of,
    existing_layout,
    load_layout,
    no_such_cluster,
    node_in,
    nodes_found,
    save_layout,
)
from raftkafka.cluster.process_control.console_process import stop_unrecorded_consoles
from raftkafka.cluster.process_control.process_table import end_process
from raftkafka.cluster.process_control.processes import node_processes, pid_of
from raftkafka.cluster.security import securing
from raftkafka.storage.directories.meta_properties import META_PROPERTIES_FILE


@contextlib.contextmanager
def locked_cluster(name: str) -> Iterator[ClusterLayout]:
    """Yields the repaired cluster while this command has its lock. Raises `ClusterError` if it does not exist."""
    with cluster_lock(cluster_directory(name)):
        layout = repaired_layout(name)
        if layout is None:
            raise no_such_cluster(name)
        yield layout


@contextlib.contextmanager
def locked_unless_scaling(name: str) -> Iterator[ClusterLayout]:
    """Like `locked_cluster`, but does not wait for a command that moves replicas, because that command may be waiting for a node."""
    layout = load_layout(name)
    if layout is not None and any(node.state is not NodeState.MEMBER for node in layout.nodes):
        with cluster_lock(layout.directory, wait=False) as is_locked:
            if not is_locked:
                yield layout
                return
    with locked_cluster(name) as layout:
        yield layout


def current_layout(name: str, *, connects: bool = False) -> ClusterLayout:
    """Returns the cluster for a command that only observes it or injects a fault. Such a command must work during a rolling restart or a
    reassignment, so it does not wait for the lock. The command that has the lock has done the repairs.
    """
    with cluster_lock(cluster_directory(name), wait=False) as is_locked:
        if is_locked and (layout := repaired_layout(name)) is not None and connects:
            restore_security(layout)
        return existing_layout(name)


def repaired_layout(name: str) -> ClusterLayout | None:
    """Repairs the records of a cluster and returns its layout, or None if it does not exist. The caller must have the lock."""
    directory = cluster_directory(name)
    if (directory / DELETION_FILE).exists():
        delete_cluster(directory)
    layout = load_layout(name) or _rebuilt_layout(directory)
    members = [node.node_id for node in layout.nodes] if layout is not None else []
    for pid, node_id in node_processes(directory).items():
        node = node_in(directory, node_id)
        if node_id in members and (not has_own_data_dir(node) or (node.data_dir / META_PROPERTIES_FILE).exists()):
            if pid_of(node) is None:
                write_atomically(node.pid_path, f"{pid}\n")
        elif node_id in members or is_generated(node) or not node.properties_path.exists():
            end_process(pid)
            _notice(f"node {node_id} (pid {pid}) was still running although its files are gone, and was killed.")
    stop_unrecorded_consoles(directory)
    return layout


def restore_security(layout: ClusterLayout) -> None:
    """Creates the missing files of a secured cluster. Raises `ClusterError` if that needs a restart."""
    folder = layout.directory / securing.FOLDER
    configs = {node: settings_of(node) for node in layout.nodes if node.properties_path.exists()}
    with_tls = [node for node, settings in configs.items() if securing.trusts_own_authority(settings)]
    if not (with_tls or (layout.secured and not configs) or (folder / securing.ADMIN).exists()):
        return
    if (folder / securing.AUTHORITY).exists() or not any(map(pid_of, with_tls)):
        securing.write_authority(layout)
    elif not (folder / securing.TRUSTED).exists():
        raise ClusterError(
            f"{folder / securing.TRUSTED} and {securing.AUTHORITY} were deleted, so no client can verify the certificates. "
            f"`{advise(layout.name, 'cluster-down')}` and then `{advise(layout.name, 'cluster')}` renew them and keep the data."
        )
    ports = {node.node_id: port for node in with_tls if (port := _listener_ports(configs[node]).get(securing.LISTENER))}
    if ports and all(layout.node(node_id).port == port for node_id, port in ports.items()):
        (folder / securing.MIGRATION_FILE).unlink(missing_ok=True)
    elif ports and not securing.is_migrating(layout.directory):
        node = layout.node(min(ports))
        if _listener_ports(configs[node]).get("PLAINTEXT") == node.port:
            securing.begin_migration(layout, first_port=ports[node.node_id] - layout.nodes.index(node))
    securing.write_credentials(layout)


def report_deleted_logs(node: NodeLayout) -> None:
    """Prints a notice if a partition's log was deleted from a stopped node. The node finds that out itself when it starts."""
    if deleted := deleted_logs_of(node):
        _notice(f"{deleted}. Node {node.node_id} copies the records from another replica, if one has them.")


def report_deleted_metadata_log(node: NodeLayout) -> None:
    """Prints a notice if a controller is about to find out that its metadata log was deleted."""
    is_missing = node.is_controller and has_own_data_dir(node) and meta_of(node) is not None and not has_metadata_log(node)
    if is_missing and not has_noticed_damage(node) and will_rejoin(node):
        _notice(
            f"the metadata log of node {node.node_id} was deleted. The node keeps its partitions and fetches that log again. "
            "It counts as a voter only after it has rejoined the quorum, which needs all other voters."
        )


def report_emptied_node(layout: ClusterLayout, node: NodeLayout) -> None:
    """Prints a notice if a node that has been part of the cluster is about to start without its data."""
    if layout.formed and node.state is NodeState.MEMBER and has_own_data_dir(node) and meta_of(node) is None and not has_metadata_log(node):
        _notice(f"node {node.node_id} has no data and starts empty. It copies its replicas again. A partition without another one is lost.")


def report_abandoned_faults(layout: ClusterLayout) -> None:
    """Names the faults that no process will undo."""
    for fault in recorded_faults(layout.directory):
        if not fault.is_injector_alive:
            _notice(f"an injected fault has not been undone: {fault.text}. `{advise(layout.name, 'heal')}` undoes it.")


def report_unfinished_roll(layout: ClusterLayout) -> None:
    """Prints a notice if the running nodes may not have the configs in their files."""
    if (layout.directory / ROLL_FILE).exists():
        _notice(
            "a rolling restart was interrupted, so a node may still use its previous config and listeners. "
            f"To finish it, repeat the interrupted `{advise(layout.name, 'roll')}` or `{advise(layout.name, 'secure')}` command."
        )


def require_logs(node: NodeLayout) -> None:
    """Raises `ClusterError` that names the deleted logs of a running node and the remedy. The node notices them only at its next write."""
    if deleted := deleted_logs_of(node):
        kill, start = (advise(node.cluster, target, NODE=node.node_id) for target in ("kill", "start"))
        raise ClusterError(
            f"{deleted} while node {node.node_id} is running. `{kill}` and then `{start}` copy the records from another replica. "
            "Otherwise the next write there fails the log directory, and a node without another one exits."
        )


def deleted_logs_of(node: NodeLayout) -> str:
    """Names the logs that are in the node's latest checkpoint but not on its disk, or returns an empty string."""
    from raftkafka.storage.checkpoints import HIGH_WATERMARK_FILE, LOG_START_OFFSET_FILE, decode_offsets
    from raftkafka.storage.directories.names import partition_of

    try:
        offsets = decode_offsets((node.data_dir / HIGH_WATERMARK_FILE).read_bytes())
        start_file = node.data_dir / LOG_START_OFFSET_FILE
        start_offsets = decode_offsets(start_file.read_bytes()) if start_file.exists() else {}
        directories = list(node.data_dir.iterdir())
    except (OSError, CorruptRecord):
        return ""
    found = {partition_of(path.name): path for path in directories}
    # A node renames a log that it deletes itself, just before it writes the next checkpoint.
    renamed = {partition_of(path.stem) for path in directories if path.name.endswith("-delete")}
    deleted = [str(each) for each in offsets if each not in found and each not in renamed]
    with_records = [each for each, offset in offsets.items() if each in found and offset > start_offsets.get(each, 0)]
    deleted += [str(each) for each in with_records if not any(found[each].glob("*.log"))]
    if len(deleted) > 1:
        return f"the logs of {listed(deleted)} were deleted from {node.data_dir}"
    return f"the log of {deleted[0]} was deleted from {node.data_dir}" if deleted else ""


def _rebuilt_layout(directory: Path) -> ClusterLayout | None:
    """Writes `cluster.json` again from the nodes' files, if those of all controllers exist. The files of a removed node are not enough."""
    metas = {node: meta for node in nodes_found(directory) if is_generated(node) and (meta := meta_of(node)) is not None}
    if not metas:
        return None
    first = next(iter(metas))
    nodes = [_with_configured_ports(node) for node, meta in metas.items() if meta.cluster_id == metas[first].cluster_id]
    servers = settings_of(first).get(SERVERS_KEY, "").split(",")
    if not all(node.port for node in nodes) or not {*servers} <= {node.controller_address for node in nodes}:
        return None
    layout = ClusterLayout(
        name=directory.name,
        cluster_id=metas[first].cluster_id,
        first_port=nodes[0].port,
        directory=directory,
        nodes=tuple(nodes),
        next_id=nodes[-1].node_id + 1,
    )
    save_layout(layout)
    _notice(f"{directory / CLUSTER_FILE} was missing, and was rebuilt from the nodes' files. If you used --advertise, pass it again.")
    return layout


def _with_configured_ports(node: NodeLayout) -> NodeLayout:
    settings = settings_of(node)
    ports = _listener_ports(settings)
    port = next(iter(ports.values()), 0)
    roles = tuple(role.strip() for role in settings.get("process.roles", "").split(","))
    controller_port = ports.get(CONTROLLER_LISTENER, 0) if CONTROLLER in roles else controller_port_of(port)
    return attrs.evolve(node, port=port, controller_port=controller_port, roles=roles)


def _listener_ports(settings: Mapping[str, str]) -> dict[str, int]:
    return {name: int(port) for name, port in re.findall(r"(\w+)://[^,]*:([0-9]+)", settings.get("listeners", ""))}


def _notice(text: str) -> None:
    print(f"notice: {text}", file=sys.stderr)
