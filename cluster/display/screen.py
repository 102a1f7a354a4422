"""Formats the output of the cluster commands as short, aligned plain text."""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from raftkafka.base.tables import table
from raftkafka.cluster.display.log_causes import cause_of
from raftkafka.cluster.folder.node_files import http_address, settings_of
from raftkafka.cluster.hints import advise, short_path
from raftkafka.cluster.layout import ClusterLayout, NodeState
from raftkafka.cluster.network.advertising import advertised_address
from raftkafka.cluster.options.settings import is_like_kafka
from raftkafka.cluster.process_control.processes import pid_of
from raftkafka.cluster.security.securing import how_to_connect, is_secured
from raftkafka.cluster.state.nodes import NodeHealth, NodeSnapshot
from raftkafka.cluster.state.snapshot import Snapshot
from raftkafka.cluster.view import ClusterView, QuorumView

LIKE_KAFKA = "mode       like Apache Kafka: replacing a crashed leader takes about 9 s"


def nodes_table(layout: ClusterLayout, snapshot: Snapshot) -> str:
    """Returns a row for each node with its roles, state, addresses and pid."""
    rows = [["NODE", "ROLES", "STATE", "QUORUM", "ADDRESS", "CONTROLLER", "PID"]]
    for seen in snapshot.nodes:
        node = layout.node(seen.node_id)
        rows.append(
            [
                str(node.node_id),
                "+".join(node.roles),
                seen.health.word if node.state is NodeState.MEMBER else f"{seen.health.word}, {node.state.value}",
                _quorum_role(seen, snapshot.quorum),
                node.address,
                node.controller_address if node.is_controller else "-",
                str(pid_of(node) or "-"),
            ]
        )
    return table(rows)


def welcome(layout: ClusterLayout, *, nodes: str, version: str, ready_s: float | None, console: str | None = None) -> str:
    """Returns the summary that `make cluster` prints when the cluster is ready."""
    down = advise(layout.name, "cluster-down")
    clean = advise(layout.name, "cluster-clean")
    ready = "it was running already" if ready_s is None else f"ready in {ready_s:.1f} s"
    metrics = " ".join(f"http://{address}/metrics" for address in map(http_address, layout.nodes) if address)
    return "\n".join(
        [
            f"raftkafka {version}   cluster {layout.name}   id {layout.cluster_id}",
            nodes,
            "",
            *([f"console    {console}"] if console else []),
            f"bootstrap  {layout.bootstrap}",
            *_advertised(layout),
            *([LIKE_KAFKA] if is_like_kafka(settings_of(layout.nodes[0])) else []),
            *(how_to_connect(layout) if is_secured(layout.directory) else ()),
            *([f"metrics    {metrics}"] if metrics else []),
            f"data       {short_path(layout.directory)}/node*/data   (kept by `{down}`, deleted by `{clean}`)",
            f"logs       {short_path(layout.directory)}/node*/broker.log   settings in node*/server.properties",
            f"try        {advise(layout.name, 'kill', NODE=layout.nodes[0].node_id)}; {advise(layout.name, 'cluster-status')}",
            ready,
        ]
    )


def _advertised(layout: ClusterLayout) -> Iterator[str]:
    """Yields the addresses for remote clients with a security warning, and a hint if running nodes still use the old address."""
    if layout.advertised_host:
        updated = [node for node in layout.nodes if node.advertised_host == layout.advertised_host]
        listed = ",".join(advertised_address(node.advertised, settings_of(node)) for node in updated)
        warning = "" if is_secured(layout.directory) else "   (no authentication: any client can read and change everything)"
        yield f"remote     {listed or layout.advertised_host}{warning}"
    if any(node.advertised_host != layout.advertised_host for node in layout.nodes):
        yield f"           running nodes keep their old addresses until they are restarted: {advise(layout.name, 'roll')}"


def quorum_line(view: ClusterView) -> str:
    """The metadata quorum in one line."""
    quorum = view.quorum
    leader = f"leader {quorum.leader_id}" if quorum.leader_id >= 0 else "no leader"
    offsets = ", ".join(f"node {node_id} at {offset}" for node_id, offset in sorted(quorum.end_offsets.items()) if offset > 0)
    return f"quorum: {leader} in epoch {quorum.leader_epoch}, high watermark {quorum.high_watermark}{'; ' + offsets if offsets else ''}"


def failures_report(layout: ClusterLayout, views: Mapping[int, ClusterView | None]) -> str:
    """Returns a line for each node that has contained unexpected errors, or an empty string."""
    return "\n".join(
        f"node {node.node_id}: {view.failure_count} x unexpected error ({view.last_failure}); "
        f"see {short_path(layout.directory)}/node{node.node_id}/broker.log"
        for node in layout.nodes
        if (view := views.get(node.node_id)) is not None and view.failure_count
    )


def causes_report(layout: ClusterLayout) -> str:
    """Returns a line for each error that ends the logs of nodes, or an empty string."""
    nodes_of: dict[str, list[str]] = {}
    for node in layout.nodes:
        if cause := cause_of(node):
            nodes_of.setdefault(cause, []).append(str(node.node_id))
    return "\n".join(f"{'node' if len(ids) == 1 else 'nodes'} {','.join(ids)}: {cause}" for cause, ids in nodes_of.items())


def _quorum_role(node: NodeSnapshot, quorum: QuorumView) -> str:
    if quorum.leader_id < 0 or node.health is NodeHealth.DOWN:
        return "-"
    if quorum.leader_id == node.node_id:
        return "leader"
    return "follower" if node.node_id in quorum.end_offsets or not quorum.end_offsets else "observer"
