"""Tells from a controller's files whether its metadata log is damaged, and what it needs to rejoin the quorum (`raft.rejoining`)."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path

from raftkafka.cluster.hints import advise
from raftkafka.cluster.layout import ClusterLayout, NodeLayout, NodeState
from raftkafka.cluster.node_files import log_directories, settings_of
from raftkafka.cluster.processes import ProcessState, process_state
from raftkafka.storage.directories.meta_properties import METADATA_DIRECTORY

MANUAL_REPAIR = '"The metadata log is damaged" in docs/operate/storage.md'


def voters_of(layout: ClusterLayout) -> list[NodeLayout]:
    """Returns the controllers that are neither joining nor leaving."""
    return [node for node in layout.controllers if node.state is NodeState.MEMBER]


def damage_of(node: NodeLayout) -> str:
    """Returns the damage that a node has found in its metadata log, until it has rejoined. Otherwise returns an empty string."""
    from raftkafka.raft.store import REJOINING_FILE

    try:
        return (_metadata_directory(node) / REJOINING_FILE).read_text(errors="replace").strip()
    except OSError:
        return ""


def notices_missing_log(node: NodeLayout) -> bool:
    """Whether a node without a metadata log will rejoin the quorum, instead of voting as if it had never run."""
    from raftkafka.raft.checkpoint import CHECKPOINT_FILE, decode_checkpoint

    if damage_of(node):
        return True
    directory = _metadata_directory(node)
    try:
        checkpoint = decode_checkpoint((directory.parent / CHECKPOINT_FILE).read_bytes())
    except OSError:
        return False
    return checkpoint is not None and (checkpoint.end_offset > 0 or not (directory / "vote").exists())


def can_elect_leader(layout: ClusterLayout, running: Sequence[NodeLayout]) -> bool:
    """Whether these nodes include a majority of the controllers. A rejoining controller does not count."""
    rejoining = rejoining_voters(layout)
    return sum(node.is_controller and node not in rejoining for node in running) > len(layout.controllers) // 2


def rejoining_explanation(layout: ClusterLayout) -> str:
    """Names each voter whose metadata log is damaged, and what it needs in order to rejoin. Returns an empty string if there is none."""
    rejoining = rejoining_voters(layout)
    if not rejoining:
        return ""
    lines = [f"The metadata log of node {node.node_id} is damaged: {damage_of(node)}" for node in rejoining]
    if not can_elect_leader(layout, layout.controllers):
        return "\n".join([*lines, f"The intact voters are not a majority, so the quorum cannot recover by itself. See {MANUAL_REPAIR}."])
    lines.append("A damaged node fetches the log again, and counts as a voter only after that. For this, ALL other voters must be running.")
    lines.append("A node that finds no quorum leader exits after 60 s by default.")
    return "\n".join(lines)


def rejoining_report(layout: ClusterLayout) -> str:
    """Returns the `rejoining_explanation` with the commands that bring the voters back, for a command that starts nodes."""
    explanation = rejoining_explanation(layout)
    if not explanation or not can_elect_leader(layout, layout.controllers):
        return explanation
    # The intact voters come first, because a damaged node cannot register without them.
    rejoining = rejoining_voters(layout)
    voters = sorted(layout.controllers, key=lambda node: node in rejoining)
    commands = [f"  {command}" for node in voters if (command := _command_to_run(node))]
    return "\n".join([f"{explanation} Run:", *commands]) if commands else explanation


def rejoining_voters(layout: ClusterLayout) -> list[NodeLayout]:
    """Returns the voters whose metadata log is damaged. A sole voter is left out, because it needs no other node to rejoin."""
    voters = voters_of(layout)
    return [node for node in voters if damage_of(node)] if len(voters) > 1 else []


def _command_to_run(node: NodeLayout) -> str:
    """Returns the command that starts or resumes a node, or an empty string if it is running."""
    state = process_state(node)
    if state is ProcessState.RUNNING:
        return ""
    return advise(node.cluster, "resume" if state is ProcessState.PAUSED else "start", NODE=node.node_id)


def _metadata_directory(node: NodeLayout) -> Path:
    parent = settings_of(node).get("metadata.log.dir") or next(iter(log_directories(node)), node.data_dir)
    return Path(parent) / METADATA_DIRECTORY
