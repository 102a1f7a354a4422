"""`make cluster-status`: prints the state of a cluster, once or repeatedly."""

from __future__ import annotations

import contextlib
import datetime
import json
import sys
import time
from collections.abc import Callable, Iterator, Mapping

import attrs
import trio

from raftkafka.cluster.hints import advise
from raftkafka.cluster.layout import ClusterLayout, existing_layout
from raftkafka.cluster.processes import ProcessState, pid_of, process_state
from raftkafka.cluster.screen import failures_report, nodes_table, quorum_line
from raftkafka.cluster.snapshot import ClusterView, all_views, best_view
from raftkafka.cluster.topics_screen import partitions_report, waiting_report


@attrs.frozen(kw_only=True)
class Status:
    """The state of a cluster as text, and as one `line` of JSON. `answered` is false if no node responded."""

    answered: bool
    text: str
    line: str


def status_of(layout: ClusterLayout) -> Status:
    """Queries every running node."""
    running_nodes = [node for node in layout.nodes if process_state(node) is ProcessState.RUNNING]
    views = trio.run(lambda: all_views(running_nodes))
    view = best_view(views)
    paragraphs = [nodes_now(layout, views=views)]
    if view is None and running_nodes:
        again = f"`{advise(layout.name, 'cluster-down')}` and then `{advise(layout.name, 'cluster')}`"
        paragraphs.append(
            f"No node responds, though {len(running_nodes)} are running. Their logs are in {layout.directory}; {again} restart them."
        )
    elif view is None:
        paragraphs.append(
            f"No node responds. Start the cluster with `{advise(layout.name, 'cluster')}`; the logs are in {layout.directory}."
        )
    else:
        waiting = waiting_report(layout, view.partitions, fenced=view.fenced, running=[node.node_id for node in running_nodes])
        paragraphs += [quorum_line(view), partitions_report(view.partitions), waiting]
    paragraphs.append(failures_report(layout, views))
    is_healthy = view is not None and view.all_unfenced([node.node_id for node in layout.nodes]) and all(p.healthy for p in view.partitions)
    return Status(
        answered=view is not None,
        text="\n\n".join(filter(None, paragraphs)),
        line=json.dumps({"cluster": layout.name, "well": is_healthy, "view": view.as_json() if view else None}),
    )


def watch(name: str, *, every_s: float, as_json: bool) -> None:
    """Prints the status repeatedly until Ctrl-C. The layout is reloaded each time, to follow added and removed nodes."""
    try:
        with _screen(as_json) as show:
            while True:
                began = time.monotonic()
                show(status_of(existing_layout(name)))
                time.sleep(max(0.0, every_s - (time.monotonic() - began)))
    except* KeyboardInterrupt:  # Trio wraps it in an exception group if it arrives during a query
        pass


def nodes_now(layout: ClusterLayout, *, views: Mapping[int, ClusterView | None]) -> str:
    """Returns the table of nodes with the current state of their processes."""
    states = {node.node_id: process_state(node) for node in layout.nodes}
    pids = {node.node_id: pid_of(node) for node in layout.nodes}
    return nodes_table(layout, states=states, pids=pids, views=views)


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
