"""Tells from the controllers' files which of them are rejoining the quorum (`raft.rejoining`), and whether the quorum needs the operator.

The files are read in full only if a voter has left a `rejoining` file, has no metadata log, or has joined later. Raft's modules are
imported late, because every start passes through here.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from pathlib import Path
from typing import TYPE_CHECKING

import attrs

from raftkafka.base.errors import DiskError
from raftkafka.base.formats import NewerFormat
from raftkafka.base.ids import NodeId
from raftkafka.cluster.folder.node_files import (
    has_metadata_log,
    has_own_data_dir,
    has_static_voters,
    is_formatted_as_observer,
    log_directories,
    meta_of,
    settings_of,
)
from raftkafka.cluster.hints import advise
from raftkafka.cluster.layout import ClusterLayout, NodeLayout, NodeState
from raftkafka.cluster.process_control.processes import ProcessState, process_state
from raftkafka.storage.directories.meta_properties import METADATA_DIRECTORY

if TYPE_CHECKING:
    from raftkafka.raft.consent import RecoveryPlan


@attrs.frozen(kw_only=True)
class QuorumDamage:
    """The voters that do not count towards a majority."""

    rejoining: Mapping[int, str] = attrs.field(factory=dict)
    """For each voter that may have lost a vote or an entry, a sentence that says why."""
    emptied: tuple[int, ...] = ()
    """The voters that have lost their disks, or every trace of their metadata logs."""
    plan: RecoveryPlan | None = None
    """Set if no leader can be elected even when all voters run."""

    @property
    def is_recoverable(self) -> bool:
        """Whether the quorum waits for the operator, and some voter has a log from which it can continue."""
        return self.plan is not None and self.plan.end_offset > 0


def voters_of(layout: ClusterLayout) -> list[NodeLayout]:
    """Returns the controllers that are neither joining nor leaving."""
    return [node for node in layout.controllers if node.state is NodeState.MEMBER]


def metadata_directory(node: NodeLayout) -> Path:
    parent = settings_of(node).get("metadata.log.dir") or next(iter(log_directories(node)), node.data_dir)
    return Path(parent) / METADATA_DIRECTORY


def has_no_metadata(node: NodeLayout) -> bool:
    """A static voter set needs no metadata to form a quorum, and a directory that the user has chosen is not inspected."""
    return has_own_data_dir(node) and not has_metadata_log(node) and not has_static_voters(node)


def has_noticed_damage(node: NodeLayout) -> bool:
    """Whether the node's latest process was still rejoining."""
    from raftkafka.raft.inspection import REJOINING_FILE

    try:
        return (metadata_directory(node) / REJOINING_FILE).stat().st_size > 0
    except OSError:
        return False


def will_rejoin(node: NodeLayout) -> bool:
    """Whether a node finds evidence of damage when it starts. Without a metadata log, it would otherwise vote as if it had never run."""
    plan = _read_files([node])
    return plan is not None and plan.voters[plan.source].distrust is not None


def would_form_former_quorum(layout: ClusterLayout, node: NodeLayout) -> bool:
    """Whether a restored voter knows only other restored voters, although a voter that has joined since has newer metadata.

    Those nodes would elect a leader without asking the others, and the cluster would then have two histories.
    """
    voters = voters_of(layout)
    if node not in voters or not any(map(is_formatted_as_observer, voters)) or not will_rejoin(node):
        return False
    plan = _read_files(voters)
    if plan is None:
        return False
    files = {each.node_id: plan.voters[str(metadata_directory(each))] for each in voters}
    own = files[node.node_id]
    if own.distrust is None or own.log.end_offset < own.distrust.required_end_offset or node.node_id not in own.voter_set:
        return False  # Such a node holds no unanimous election.
    knows_only_restored = all(node_id in files and files[node_id].distrust is not None for node_id in own.voter_set)
    newest_known = max(each.position for node_id, each in files.items() if node_id in own.voter_set)
    return knows_only_restored and newest_known < plan.voters[plan.source].position


def quorum_damage(layout: ClusterLayout) -> QuorumDamage:
    """Applies Raft's election rules to the voters' files."""
    voters = voters_of(layout)
    if not any(has_noticed_damage(node) or (layout.formed and has_no_metadata(node)) for node in voters):
        return QuorumDamage()
    plan = _read_files(voters)
    if plan is None:
        return QuorumDamage()
    lacks_entries = plan.end_offset < plan.required_end_offset
    voter_set = {} if lacks_entries else plan.voter_set  # An incomplete log may have an outdated one.
    voters = [node for node in voters if not voter_set or node.node_id in voter_set]
    rejoining, emptied = {}, []
    for node in voters:
        files, meta = plan.voters[str(metadata_directory(node))], meta_of(node)
        distrust = files.distrust
        voter = voter_set.get(NodeId(node.node_id))
        has_other_disk = voter is not None and meta is not None and not voter.matches_directory(meta.directory_id)
        if has_other_disk or (distrust is None and layout.formed and has_no_metadata(node)):
            emptied.append(node.node_id)
        elif distrust is not None:
            rejoining[node.node_id] = _describe(node, distrust.reason, is_empty=not files.log.end_offset)
    # A backup can name a voter that has left since, without which no election is unanimous.
    departed_count = len(_departed(layout, voter_set))
    has_majority = len(voters) - len(rejoining) - len(emptied) > (len(voters) + departed_count) // 2
    if has_majority or not (lacks_entries or emptied or departed_count):
        return QuorumDamage(rejoining=rejoining, emptied=tuple(emptied))
    # A broker that is not a voter may have entries that every voter has lost.
    sources = [node for node in layout.nodes if node in voters_of(layout) or metadata_directory(node).is_dir()]
    return QuorumDamage(rejoining=rejoining, emptied=tuple(emptied), plan=_read_files(sources) or plan)


def can_elect_leader(layout: ClusterLayout, running: Sequence[NodeLayout]) -> bool:
    """Whether these nodes include a majority of the controllers without the rejoining ones, or can hold a unanimous election."""
    damage = quorum_damage(layout)
    if damage.plan is not None:
        return False
    trusted_count = sum(node.is_controller and node.node_id not in damage.rejoining for node in running)
    return trusted_count > len(layout.controllers) // 2 or all(node in running for node in voters_of(layout))


def rejoining_explanation(layout: ClusterLayout, damage: QuorumDamage) -> str:
    """Says what each rejoining voter has lost, and what the quorum waits for. Returns an empty string if it waits for nothing."""
    lines = list(damage.rejoining.values())
    if damage.plan is not None:
        lines += [_describe_other_disk(layout.node(node_id)) for node_id in damage.emptied]
        lines.append(_consent_explanation(layout, damage.plan))
    elif lines:
        lines.append(
            "Such a node keeps its log, and counts again once the quorum has confirmed it. For this, ALL other voters must be running."
        )
    return "\n".join(lines)


def rejoining_report(layout: ClusterLayout) -> str:
    """Returns the `rejoining_explanation` with the command that brings the voters back, for a command that starts nodes."""
    damage = quorum_damage(layout)
    explanation = rejoining_explanation(layout, damage)
    if not explanation or damage.plan is not None:
        return explanation
    states = {node.node_id: process_state(node) for node in layout.controllers}
    commands = [advise(layout.name, "resume", NODE=node_id) for node_id, state in states.items() if state is ProcessState.PAUSED]
    stopped = [node_id for node_id, state in states.items() if state is ProcessState.STOPPED]
    if stopped:
        commands.append(advise(layout.name, "start", NODE=stopped[0]) if len(stopped) == 1 else advise(layout.name, "cluster"))
    return "\n  ".join([f"{explanation} Run:", *commands]) if commands else explanation


def source_of(layout: ClusterLayout, plan: RecoveryPlan) -> NodeLayout:
    """Returns the node whose log a recovery continues from."""
    return next(node for node in layout.nodes if str(metadata_directory(node)) == plan.source)


def _departed(layout: ClusterLayout, voter_ids: Iterable[int]) -> list[int]:
    """Returns the voters that are no longer controllers of the cluster."""
    return sorted(set(voter_ids) - {node.node_id for node in layout.controllers})


def _describe(node: NodeLayout, reason: str, *, is_empty: bool) -> str:
    from raftkafka.raft.inspection import COPY_REASON

    if is_empty and has_no_metadata(node):
        return f"The metadata log of node {node.node_id} was deleted."
    if reason == COPY_REASON:
        return f"Node {node.node_id} does not count as a voter yet, because {reason}."
    return f"The metadata log of node {node.node_id} is damaged: {reason}"


def _describe_other_disk(node: NodeLayout) -> str:
    if has_no_metadata(node):
        return f"The metadata log of node {node.node_id} was deleted."
    return f"Node {node.node_id} cannot vote, because the quorum knows it by the directory id of another disk."


def _consent_explanation(layout: ClusterLayout, plan: RecoveryPlan) -> str:
    problem = "The intact voters are not a majority, and no voter is known to have the whole log, so no leader is elected."
    restore = "If you have the missing files or a backup, stop the nodes and put them back."
    if not plan.end_offset:
        clean = advise(layout.name, "cluster-clean")
        return f"No voter has a readable metadata log. {restore} Otherwise `{clean}` deletes the cluster with all its records."
    departed = _departed(layout, plan.voter_set)
    if departed and 2 * len(departed) >= len(plan.voter_set):
        return (
            f"The metadata is from before these voters left: {', '.join(map(str, departed))}. "
            "The others are no majority without them, so no leader is elected. Restore a later backup."
        )
    recover = f"`{advise(layout.name, 'recover-quorum')}` restarts the cluster with the log of node {source_of(layout, plan).node_id}."
    return f"{problem}\n{restore} Otherwise {recover}\n{plan.describe_loss()}"


def _read_files(nodes: Sequence[NodeLayout]) -> RecoveryPlan | None:
    """Returns None if a file is unreadable, which the node reports itself, or if a running node has just deleted one."""
    from raftkafka.raft.consent import plan_recovery
    from raftkafka.server.disk import PosixDisk

    try:
        return plan_recovery(PosixDisk("/"), [str(metadata_directory(node)) for node in nodes])
    except (DiskError, NewerFormat):
        return None
