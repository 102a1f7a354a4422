"""Deletes the files that a cluster created, and nothing else. The user's own files and the targets of symlinks are kept.

Invariant: `cluster.json` is deleted last, so that an interrupted deletion can be run again.
"""

from __future__ import annotations

import shutil
from collections.abc import Iterable
from pathlib import Path

from raftkafka.cluster.console_process import CONSOLE_FILE, CONSOLE_LOG
from raftkafka.cluster.layout import CLUSTER_FILE, LAB_SOLUTIONS_FILE, ROLL_FILE, THROTTLES_FILE, ClusterError, NodeLayout
from raftkafka.cluster.node_files import log_directories
from raftkafka.cluster.securing import FILES, FOLDER, NODE_FILE


def delete_cluster(directory: Path, nodes: Iterable[NodeLayout]) -> None:
    """Deletes the nodes' files, then the cluster's own files, and then the directory if it is empty."""
    for node in nodes:
        delete_node(node)
    for name in FILES:
        (directory / FOLDER / name).unlink(missing_ok=True)
    _remove_if_empty(directory / FOLDER)
    for name in (CONSOLE_FILE, CONSOLE_LOG, THROTTLES_FILE, ROLL_FILE, LAB_SOLUTIONS_FILE, f"{CLUSTER_FILE}.tmp", CLUSTER_FILE):
        (directory / name).unlink(missing_ok=True)
    _remove_if_empty(directory)


def delete_node(node: NodeLayout) -> None:
    """Deletes a node's files, and its directory if that is then empty."""
    delete_data(node)
    for path in (node.properties_path, node.log_path, node.pid_path, node.directory / NODE_FILE):
        path.unlink(missing_ok=True)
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


def _remove_if_empty(directory: Path) -> None:
    if not directory.exists():
        return
    left = sorted(path.name for path in directory.iterdir())
    if left:
        print(f"kept {directory}: it contains other files: {', '.join(left[:5])}{' ...' if len(left) > 5 else ''}")
    elif not directory.is_symlink():
        directory.rmdir()
