"""Starting and stopping one node of a cluster that serves, and waiting until it is part of it again."""

from __future__ import annotations

import signal
import time

import trio

from raftkafka.client.cluster import ClusterClient
from raftkafka.cluster.elastic.describe import describe_cluster
from raftkafka.cluster.hints import advise
from raftkafka.cluster.layout import ClusterError, ClusterLayout, NodeLayout
from raftkafka.cluster.ports import require_free
from raftkafka.cluster.processes import (
    ProcessState,
    ended_while_starting,
    pid_of,
    process_state,
    send_signal,
    start_node,
    wait_until_stopped,
)
from raftkafka.cluster.snapshot import NodeView

START_TIMEOUT_S = 60.0
FENCE_TIMEOUT_S = 30.0
WHOLE_TIMEOUT_S = 600.0
_POLL_S = 0.05


def start(layout: ClusterLayout, node: NodeLayout) -> None:
    """Starts a node that does not run, with the files that it lacks."""
    if process_state(node) is not ProcessState.STOPPED:
        return
    require_free([node], node_count=layout.node_count)
    start_node(layout, node)


async def wait_until_unfenced(client: ClusterClient, node: NodeLayout) -> None:
    """Until the cluster counts the node's broker among its live ones; `ClusterError` with the end of its log when it ended instead."""
    deadline = time.monotonic() + START_TIMEOUT_S
    while node.node_id not in (await describe_cluster(client)).live:
        if pid_of(node) is None:
            raise ended_while_starting(node)
        if time.monotonic() >= deadline:
            raise ClusterError(f"node {node.node_id} is not unfenced after {START_TIMEOUT_S:.0f} s; its log is {node.log_path}.")
        await trio.sleep(_POLL_S)


async def wait_until_fenced(client: ClusterClient, node: NodeLayout) -> None:
    """Until the cluster counts on the broker of a process that is gone, or frozen, no more."""
    deadline = time.monotonic() + FENCE_TIMEOUT_S
    while node.node_id in (await describe_cluster(client)).live:
        if time.monotonic() >= deadline:
            raise ClusterError(f"node {node.node_id} is down, but the cluster still counts on it after {FENCE_TIMEOUT_S:.0f} s.")
        await trio.sleep(_POLL_S)


async def stop(node: NodeLayout, *, number: signal.Signals = signal.SIGTERM) -> None:
    """Stops a node cleanly, or kills it; nothing when it does not run."""
    if process_state(node) is ProcessState.STOPPED:
        return
    send_signal(node, number)
    if process_state(node) is ProcessState.PAUSED:
        send_signal(node, signal.SIGCONT)  # A frozen process acts on nothing else.
    gone = await trio.to_thread.run_sync(lambda: wait_until_stopped(node))
    if not gone:
        kill = advise(node.cluster, "kill", NODE=node.node_id)
        raise ClusterError(f"node {node.node_id} does not stop. Its log is {node.log_path}; `{kill}` ends it.")


async def wait_until_whole(client: ClusterClient) -> NodeView:
    """Until every replica of every partition is in sync."""
    deadline = time.monotonic() + WHOLE_TIMEOUT_S
    while True:
        view = await describe_cluster(client)
        behind = [partition for partition in view.partitions if not partition.healthy]
        if not behind:
            return view
        if time.monotonic() >= deadline:
            raise ClusterError(f"{len(behind)} partitions lack a replica in sync after {WHOLE_TIMEOUT_S:.0f} s, such as {behind[0].id}.")
        await trio.sleep(_POLL_S)
