"""Starts and stops one node of a running cluster, and waits until the cluster has noticed."""

from __future__ import annotations

import time

import trio

from raftkafka.client.cluster import ClusterClient
from raftkafka.cluster.elastic.describe import describe_cluster
from raftkafka.cluster.folder.repair import report_deleted_logs
from raftkafka.cluster.hints import counted
from raftkafka.cluster.layout import ClusterError, ClusterLayout, NodeLayout
from raftkafka.cluster.network.ports import Reservation
from raftkafka.cluster.nodes import Nodes
from raftkafka.cluster.process_control.process_table import end_process
from raftkafka.cluster.process_control.processes import ProcessState, pid_of, process_state, require_started, shut_down
from raftkafka.cluster.start_checks import require_usable_files
from raftkafka.cluster.view import ClusterView
from raftkafka.cluster.waiting import async_wait_until

START_TIMEOUT_S = 60.0
FENCE_TIMEOUT_S = 30.0
IN_SYNC_TIMEOUT_S = 600.0
_POLL_S = 0.05


def start(layout: ClusterLayout, node: NodeLayout, ports: Reservation) -> None:
    """Starts a node unless it is running, and creates its missing files."""
    if process_state(node) is ProcessState.STOPPED:
        require_usable_files(layout, [node])
        report_deleted_logs(node)
        Nodes(layout, ports).start([node.node_id])


async def wait_until_unfenced(client: ClusterClient, node: NodeLayout) -> None:
    """Waits until the broker is unfenced. Raises `ClusterError` with the end of its log if it exits."""

    async def is_unfenced() -> bool:
        is_live = node.node_id in (await describe_cluster(client)).live
        if not is_live:
            require_started([node])
        return is_live

    what = f"node {node.node_id} to be unfenced; its log is {node.log_path}"
    await async_wait_until(is_unfenced, what=what, timeout_s=START_TIMEOUT_S, interval_s=_POLL_S)


async def wait_until_fenced(client: ClusterClient, node: NodeLayout) -> None:
    """Waits until the controller has fenced a broker that is down or paused."""

    async def is_fenced() -> bool:
        return node.node_id not in (await describe_cluster(client)).live

    await async_wait_until(is_fenced, what=f"the controller to fence node {node.node_id}", timeout_s=FENCE_TIMEOUT_S, interval_s=_POLL_S)


async def stop(node: NodeLayout, *, kill: bool = False) -> None:
    """Shuts a node down gracefully or kills it, and waits until it exits. Does nothing if it is already stopped."""
    if kill and (pid := pid_of(node)) is not None:
        end_process(pid)
    await trio.to_thread.run_sync(shut_down, node)


async def wait_until_in_sync(client: ClusterClient) -> ClusterView:
    """Waits until every replica of every partition is in sync."""
    deadline = time.monotonic() + IN_SYNC_TIMEOUT_S
    while True:
        view = await describe_cluster(client)
        lagging = [partition for partition in view.partitions if not partition.healthy]
        if not lagging:
            return view
        if time.monotonic() >= deadline:
            raise ClusterError(
                f"after {IN_SYNC_TIMEOUT_S:.0f} s, the cluster still has {counted(len(lagging), 'under-replicated partition')}, "
                f"such as {lagging[0].id}."
            )
        await trio.sleep(_POLL_S)
