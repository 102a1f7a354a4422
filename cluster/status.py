"""`make cluster-status`: prints the state of a cluster, once or repeatedly."""

from __future__ import annotations

import contextlib
import datetime
import json
import sys
import time
from collections.abc import Callable, Iterator, Mapping, Sequence

import attrs
import trio

from raftkafka.base.errors import PeerError
from raftkafka.client.connection import RequestFailed, connect
from raftkafka.cluster.hints import advise
from raftkafka.cluster.layout import HOST, ClusterLayout, NodeLayout, existing_layout
from raftkafka.cluster.metadata_damage import can_elect_leader, rejoining_report
from raftkafka.cluster.processes import ProcessState, pid_of, process_state
from raftkafka.cluster.repair import deleted_logs_report
from raftkafka.cluster.replica_damage import damaged_replicas_report
from raftkafka.cluster.screen import causes_report, failures_report, nodes_table, quorum_line
from raftkafka.cluster.securing import security_of
from raftkafka.cluster.snapshot import ClusterView, all_views, best_view
from raftkafka.cluster.topics_screen import offline_logs_report, partitions_report, waiting_report

_HANDSHAKE_S = 1.0


@attrs.frozen(kw_only=True)
class Status:
    """The state of a cluster as text, and as one `line` of JSON. `answered` is false if no node responded."""

    answered: bool
    text: str
    line: str


def status_of(layout: ClusterLayout, *, everything: bool = False) -> Status:
    """Queries every running node. With `everything`, the text has a row for every partition."""
    running_nodes = [node for node in layout.nodes if process_state(node) is ProcessState.RUNNING]
    views = trio.run(lambda: all_views(running_nodes))
    view = best_view(views)
    paragraphs = [nodes_now(layout, views=views)]
    deleted = [f"warning: {problem}" for node in running_nodes if (problem := deleted_logs_report(node))]
    rejoining = rejoining_report(layout)
    if view is None:
        paragraphs.append(causes_report(layout))
        if not rejoining or can_elect_leader(layout, running_nodes):  # Otherwise `rejoining` has the remedy, and a restart would not help.
            paragraphs.append(_advice(layout, running_nodes))
    else:
        waiting = waiting_report(layout, view.partitions, fenced=view.fenced, running=[node.node_id for node in running_nodes])
        partitions = partitions_report(view.partitions, everything=everything, has_deleted_logs=bool(deleted))
        paragraphs += [quorum_line(view), partitions, waiting, offline_logs_report(layout, view)]
    damaged_replicas = "\n".join(filter(None, map(damaged_replicas_report, running_nodes)))
    paragraphs += [rejoining, damaged_replicas, failures_report(layout, views), *deleted]
    is_healthy = view is not None and view.all_unfenced([node.node_id for node in layout.nodes]) and all(p.healthy for p in view.partitions)
    return Status(
        answered=view is not None,
        text="\n\n".join(filter(None, paragraphs)),
        line=json.dumps(
            {"cluster": layout.name, "well": is_healthy and not deleted and not rejoining, "view": view.as_json() if view else None}
        ),
    )


def watch(name: str, *, every_s: float, as_json: bool, everything: bool = False) -> None:
    """Prints the status repeatedly until Ctrl-C. The layout is reloaded each time, to follow added and removed nodes."""
    try:
        with _screen(as_json) as show:
            while True:
                began = time.monotonic()
                show(status_of(existing_layout(name), everything=everything))
                time.sleep(max(0.0, every_s - (time.monotonic() - began)))
    except* KeyboardInterrupt:  # Trio wraps it in an exception group if it arrives during a query
        pass


def nodes_now(layout: ClusterLayout, *, views: Mapping[int, ClusterView | None]) -> str:
    """Returns the table of nodes with the current state of their processes."""
    states = {node.node_id: process_state(node) for node in layout.nodes}
    pids = {node.node_id: pid_of(node) for node in layout.nodes}
    silent = [node for node in layout.nodes if states[node.node_id] is ProcessState.RUNNING and views.get(node.node_id) is None]
    return nodes_table(layout, states=states, pids=pids, views=views, accepting=trio.run(_accepting, silent) if silent else ())


async def _accepting(nodes: Sequence[NodeLayout]) -> list[int]:
    """Returns the ids of the nodes that complete a client's handshake. A view needs a controller, but a handshake does not."""
    found = []

    async def attempt(node: NodeLayout) -> None:
        security = security_of(node.directory.parent)
        with contextlib.suppress(RequestFailed, PeerError), trio.move_on_after(_HANDSHAKE_S):
            async with connect(HOST, node.port, client_id="raftkafka-cluster", timeout_s=_HANDSHAKE_S, security=security):
                found.append(node.node_id)

    async with trio.open_nursery() as nursery:
        for node in nodes:
            nursery.start_soon(attempt, node)
    return found


def _advice(layout: ClusterLayout, running: Sequence[NodeLayout]) -> str:
    """Says what to do when no node responds."""
    start, voters = f"`{advise(layout.name, 'cluster')}`", sum(node.is_controller for node in running)
    if not running:
        return f"No node responds. Start the cluster with {start}; the logs are in {layout.directory}."
    if voters <= len(layout.controllers) // 2:
        return (
            f"No node can describe the cluster, because only {voters} of {len(layout.controllers)} controllers "
            f"{'is' if voters == 1 else 'are'} running, which is no majority.\n"
            f"{start} starts the nodes that are down; the logs are in {layout.directory}."
        )
    again = f"`{advise(layout.name, 'cluster-down')}` and then {start}"
    return f"No node responds, though {len(running)} are running. Their logs are in {layout.directory}; {again} restart them."


@contextlib.contextmanager
def _screen(as_json: bool) -> Iterator[Callable[[Status], None]]:
    """Yields a function that displays a status. On a terminal it replaces the previous one, and in a pipe it is appended."""
    if as_json:
        yield lambda status: print(status.line, flush=True)
    elif sys.stdout.isatty():
        from rich.console import Console
        from rich.live import Live
        from rich.text import Text

        with Live(console=Console(highlight=False), screen=True, auto_refresh=False) as live:
            yield lambda status: live.update(Text(f"{_clock()}\n{status.text}", no_wrap=True, overflow="ellipsis"), refresh=True)
    else:
        yield lambda status: print(f"{_clock()}\n{status.text}\n", flush=True)


def _clock() -> str:
    return f"{datetime.datetime.now().astimezone():%H:%M:%S}"
