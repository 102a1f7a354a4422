"""Deletes the files that a cluster created, and nothing else. The user's own files and the targets of symlinks are kept.

Invariant: `cluster.json` is renamed first and deleted last. So a half-deleted cluster is never started, and the next command finishes
the deletion.
"""

from __future__ import annotations

import shutil
from pathlib import Path

from raftkafka.base import log_files
from raftkafka.cluster.folder.node_files import log_directories
from raftkafka.cluster.layout import (
    CLUSTER_FILE,
    FAULTS_FOLDER,
    LAB_SOLUTIONS_FILE,
    ROLL_FILE,
    THROTTLES_FILE,
    ClusterError,
    CorruptLayout,
    NodeLayout,
    nodes_found,
    read_layout,
)
from raftkafka.cluster.process_control.console_process import CONSOLE_FILE, CONSOLE_LOG, stop_console
from raftkafka.cluster.process_control.process_table import end_process
from raftkafka.cluster.process_control.processes import node_processes, pid_of
from raftkafka.cluster.security.securing import FILES, FOLDER, NODE_FILE

DELETION_FILE = "deleting.json"
"""The name of `cluster.json` while the cluster is being deleted."""


def delete_cluster(directory: Path) -> None:
    """Kills the cluster's processes, and deletes the nodes' files and then its own. The caller removes the empty directory."""
    if (directory / CLUSTER_FILE).exists():
        (directory / CLUSTER_FILE).replace(directory / DELETION_FILE)
    try:
        layout = read_layout(directory / DELETION_FILE)
    except CorruptLayout:
        layout = None
    nodes = nodes_found(directory) if layout is None else layout.nodes
    stop_console(directory)
    for pid in {*node_processes(directory), *filter(None, map(pid_of, nodes))}:
        end_process(pid)
    for node in nodes:
        delete_node(node)
    shutil.rmtree(directory / FAULTS_FOLDER, ignore_errors=True)
    _delete_files(directory / FOLDER, *FILES)
    _remove_if_empty(directory / FOLDER)
    _delete_files(directory, CONSOLE_FILE, CONSOLE_LOG, THROTTLES_FILE, ROLL_FILE, LAB_SOLUTIONS_FILE, f"{CLUSTER_FILE}.tmp", CLUSTER_FILE)
    (directory / DELETION_FILE).unlink()
    _report_other_files(directory)


def delete_node(node: NodeLayout) -> None:
    """Deletes a node's files, and its directory if that is then empty."""
    delete_data(node)
    paths = (node.properties_path, *log_files.rotated_files(node.log_path), node.log_path, node.pid_path, node.shutdown_path)
    _delete_files(node.directory, NODE_FILE, *(path.name for path in paths))
    _remove_if_empty(node.directory)


def require_own_data(node: NodeLayout) -> None:
    """Raises `ClusterError` if a symlink or `log.dirs` puts the node's data outside its directory, where other files may be."""
    places = [node.data_dir.resolve()] if node.data_dir.is_symlink() else []
    places += [path for path in log_directories(node) if path.resolve() != node.data_dir.resolve()]
    if places:
        listed = " and ".join(map(str, places))
        raise ClusterError(
            f"node {node.node_id} keeps data in {listed}, which is outside the cluster's directory. Delete that data manually."
        )


def delete_data(node: NodeLayout) -> None:
    """Deletes a node's data directory. If that is a symlink, only the link is deleted. Log directories elsewhere are kept."""
    if node.data_dir.is_symlink():
        print(f"kept {node.data_dir.resolve()}: only the symlink {node.data_dir} was deleted")
        node.data_dir.unlink()
    elif node.data_dir.exists():
        shutil.rmtree(node.data_dir)
    for path in log_directories(node):
        if path.exists():
            print(f"kept {path}: this log directory of node {node.node_id} is outside the cluster's directory")


def _delete_files(directory: Path, *names: str) -> None:
    """Deletes these files, and the temporary files of an interrupted command that was replacing them."""
    for name in names:
        for path in (*directory.glob(f".{name}.*.new"), directory / name):
            path.unlink(missing_ok=True)


def _remove_if_empty(directory: Path) -> None:
    if directory.exists() and not _report_other_files(directory) and not directory.is_symlink():
        directory.rmdir()


def _report_other_files(directory: Path) -> bool:
    left = sorted(path.name for path in directory.iterdir())
    if left:
        print(f"kept {directory}: it contains other files: {', '.join(left[:5])}{' ...' if len(left) > 5 else ''}")
    return bool(left)
