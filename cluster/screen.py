"""Formats the output of the cluster commands as short, aligned plain text."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping

from raftkafka.base.tables import table
from raftkafka.cluster.advertising import advertised_address
from raftkafka.cluster.hints import advise, short_path
from raftkafka.cluster.layout import ClusterLayout, NodeLayout, NodeState
from raftkafka.cluster.log_causes import cause_of, has_listened
from raftkafka.cluster.node_files import http_address, settings_of
from raftkafka.cluster.node_health import network_faults, node_health
from raftkafka.cluster.processes import ProcessState
from raftkafka.cluster.securing import how_to_connect, is_secured
from raftkafka.cluster.settings import is_like_kafka
from raftkafka.cluster.snapshot import ClusterView, best_view

LIKE_KAFKA = "mode       like Apache Kafka: replacing a crashed leader takes about 9 s"


def nodes_table(
    layout: ClusterLayout,
    *,
    states: Mapping[int, ProcessState],
    pids: Mapping[int, int | None],
    views: Mapping[int, ClusterView | None],
    accepting: Collection[int] = (),
) -> str:
    """Returns a row for each node with its roles, state, addresses and pid. `accepting` are nodes without a view that accept clients."""
    view = best_view(views)
    rows = [["NODE", "ROLES", "STATE", "QUORUM", "ADDRESS", "CONTROLLER", "PID"]]
    for node in layout.nodes:
        pid = pids[node.node_id]
        rows.append(
            [
                str(node.node_id),
                "+".join(node.roles),
                _node_state(node, states[node.node_id], views.get(node.node_id), view, node.node_id in accepting),
                _quorum_role(node, states[node.node_id], view),
                node.address,
                node.controller_address if node.is_controller else "-",
                "-" if pid is None else str(pid),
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


def _node_state(node: NodeLayout, process: ProcessState, own: ClusterView | None, best: ClusterView | None, is_accepting: bool) -> str:
    """Returns the node's state, and whether it is joining or leaving."""
    state = node_health(
        process,
        has_controller=own is not None and best is not None and best.quorum.leader_id >= 0,
        is_fenced=best is not None and bool(best.fenced.get(node.node_id)),
        is_cut=bool(network_faults(node)[0]),
        accepts_connections=own is not None or is_accepting,
        is_starting=own is None and not has_listened(node),
    ).word
    return state if node.state is NodeState.MEMBER else f"{state}, {node.state.value}"


def _quorum_role(node: NodeLayout, process: ProcessState, view: ClusterView | None) -> str:
    if view is None or process is ProcessState.STOPPED:
        return "-"
    if view.quorum.leader_id == node.node_id:
        return "leader"
    return "follower" if node.node_id in view.quorum.end_offsets or not view.quorum.end_offsets else "observer"
