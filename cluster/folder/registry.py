"""Finds all clusters of this user, in any directory, for `raftkafka cluster list`.

Starting a cluster registers it with a small file in `$XDG_STATE_HOME/raftkafka/clusters` (by default under `~/.local/state`). Deleting the
cluster removes that file. Without such a directory, only running clusters and those in the working directory are listed.
"""

from __future__ import annotations

import contextlib
import hashlib
import json
import os
from collections.abc import Iterator
from pathlib import Path

import attrs

from raftkafka.base.atomic_files import write_atomically
from raftkafka.base.tables import table
from raftkafka.cluster.layout import CLUSTER_FILE, OWN_HOME, ClusterLayout, CorruptLayout, clusters_home, load_layout
from raftkafka.cluster.process_control.processes import ProcessState, all_node_processes, process_state


@attrs.frozen(kw_only=True)
class KnownCluster:
    """A cluster and the number of its running nodes. `layout` is None if its `cluster.json` is corrupt."""

    directory: Path
    layout: ClusterLayout | None
    running: int


def remember(directory: Path) -> None:
    """Registers a cluster. Errors are ignored, because the cluster works without being registered."""
    notes = _notes()
    if notes is not None:
        with contextlib.suppress(OSError):
            notes.mkdir(parents=True, exist_ok=True)
            write_atomically(notes / _note_name(directory), os.fsencode(directory) + b"\n")


def forget(directory: Path) -> None:
    """Unregisters a deleted cluster."""
    notes = _notes()
    if notes is not None:
        with contextlib.suppress(OSError):
            (notes / _note_name(directory)).unlink(missing_ok=True)


def known_clusters() -> list[KnownCluster]:
    """Returns the clusters that are registered, running or in the working directory. Unregisters those that no longer exist."""
    found: list[KnownCluster] = []
    for directory in sorted({*_noted(), *_running(), *(path.parent.absolute() for path in clusters_home().glob(f"*/{CLUSTER_FILE}"))}):
        try:
            layout = load_layout(directory.name, home=directory.parent)
        except CorruptLayout:
            found.append(KnownCluster(directory=directory, layout=None, running=0))
            continue
        except OSError:
            continue
        if layout is None:
            forget(directory)
        else:
            running = sum(process_state(node) is not ProcessState.STOPPED for node in layout.nodes)
            found.append(KnownCluster(directory=directory, layout=layout, running=running))
    return found


def clusters_table(known: list[KnownCluster]) -> str:
    """Returns a row for each cluster, and a hint on how to address clusters in other directories."""
    if not known:
        return "you have no clusters on this machine."
    rows = [["NAME", "NODES", "BOOTSTRAP", "FOLDER"]]
    for each in known:
        layout = each.layout
        nodes = f"{each.running} of {layout.node_count} running" if layout else "corrupt"
        rows.append([each.directory.name, nodes, layout.nodes[0].address if layout and layout.nodes else "-", str(_folder(each.directory))])
    return f"{table(rows)}\n\nCommands apply to the clusters of the current folder. Set RAFTKAFKA_HOME to select another one."


def clusters_json(known: list[KnownCluster]) -> str:
    """Returns the list as JSON."""
    return json.dumps(
        [
            {
                "name": each.directory.name,
                "nodes": each.layout.node_count if each.layout else None,
                "running": each.running,
                "bootstrap": each.layout.bootstrap if each.layout else "",
                "home": str(each.directory.parent),
            }
            for each in known
        ]
    )


def _folder(directory: Path) -> Path:
    """Returns the directory from which to run commands: the parent of `.raftkafka`, or else the clusters' home itself."""
    home = directory.parent
    return home.parent if home.name == OWN_HOME else home


def _notes() -> Path | None:
    state = os.environ.get("XDG_STATE_HOME", "")
    try:
        return Path(state if os.path.isabs(state) else Path.home() / ".local" / "state") / "raftkafka" / "clusters"
    except RuntimeError:  # the user has no home directory
        return None


def _note_name(directory: Path) -> str:
    return hashlib.sha256(os.fsencode(directory)).hexdigest()[:16]


def _noted() -> Iterator[Path]:
    notes = _notes()
    if notes is not None and notes.is_dir():
        for note in notes.iterdir():
            with contextlib.suppress(OSError):
                yield Path(os.fsdecode(note.read_bytes().removesuffix(b"\n")))


def _running() -> Iterator[Path]:
    """The clusters that have a node among this user's processes."""
    return (directory for _, directory, _ in all_node_processes())
