"""Chooses the commands that make a cluster healthy again. They are meant to be run in their order, and each of them then succeeds."""

from __future__ import annotations

import attrs

from raftkafka.cluster.hints import advise
from raftkafka.cluster.state.nodes import NodeHealth
from raftkafka.cluster.state.snapshot import Health, Snapshot


@attrs.frozen
class Step:
    """A Makefile target, and the node that it concerns, if any."""

    target: str
    node_id: int | None = None
    skips_topics: bool = False
    """Whether a `heal` leaves the changes to topics for a later one."""

    def command(self, cluster: str) -> str:
        """Returns the command line for a cluster of this name."""
        variables = {} if self.node_id is None else {"NODE": self.node_id}
        if self.skips_topics:
            variables["SKIP_TOPICS"] = 1
        return advise(cluster, self.target, **variables)


def recovery_steps(snapshot: Snapshot) -> list[Step]:
    """Returns the commands that remove every known cause of a problem. It is empty if the cluster is healthy, or no cause is known."""
    if snapshot.health is Health.HEALTHY:
        return []
    findings = snapshot.findings
    if findings.needs_consent:
        return [Step("recover-quorum")] if findings.has_readable_metadata else []
    paused = snapshot.ids_of(NodeHealth.PAUSED)
    stopped = sorted({*snapshot.ids_of(NodeHealth.DOWN), *findings.deleted_logs})
    # A change to a topic can be undone only when the cluster works again.
    postpones_topics = findings.has_changed_topics and bool(paused or stopped)
    # A node becomes ready only if it reaches a majority, and a restart does not remove its faults. So the network comes first.
    steps = [Step("heal", skips_topics=postpones_topics)] if snapshot.has_ongoing_faults else []
    steps += [Step("resume", node_id) for node_id in paused]
    # No node can be started while another one runs without its logs.
    steps += [Step("kill", node_id) for node_id in findings.deleted_logs]
    start_steps = _start_steps(snapshot, stopped)
    steps += start_steps
    starts_all_nodes = not stopped or (bool(start_steps) and not findings.start_errors)
    ends_with_heal = starts_all_nodes if postpones_topics else bool(findings.pending_faults)
    if ends_with_heal and steps[-1:] != [Step("heal")]:
        steps.append(Step("heal"))
    offline_logs = {} if snapshot.view is None else snapshot.view.offline_logs()
    for node in snapshot.nodes:
        is_restarted = node.health is NodeHealth.DOWN or node.node_id in findings.deleted_logs
        if node.node_id in offline_logs and not is_restarted:
            steps += [Step("stop", node.node_id), Step("start", node.node_id)]
    return steps


def restart_steps(snapshot: Snapshot) -> list[Step]:
    """Returns the last resort for nodes that run but do not work, without a known cause. Such nodes usually recover by themselves."""
    if snapshot.findings.start_errors or snapshot.findings.rejoining or snapshot.findings.needs_consent:
        return []
    if snapshot.view is None:
        return [Step("cluster-down"), Step("cluster")]
    stuck = snapshot.ids_of(NodeHealth.SILENT, NodeHealth.NO_CONTROLLER, NodeHealth.FENCED)
    return [Step(target, node_id) for node_id in stuck for target in ("stop", "start")]


def _start_steps(snapshot: Snapshot, stopped: list[int]) -> list[Step]:
    findings = snapshot.findings
    voters = [node.node_id for node in snapshot.nodes if node.report.is_controller]
    startable = [node_id for node_id in stopped if node_id not in findings.start_errors]
    if findings.start_errors:
        startable.sort(key=lambda node_id: node_id not in voters)  # A broker needs the voters.
    elif len(startable) > 1:
        # One `start` would wait in vain if it made a majority only together with a wiped node, which cannot vote.
        return [Step("cluster")]
    return [Step("start", node_id) for node_id in startable]
