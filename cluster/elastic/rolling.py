"""`make roll`: a rolling restart, which shuts the nodes down gracefully and restarts them one at a time.

Invariants
- A node is stopped only while all others run, every replica is in sync and every voter has caught up. So replicated data never depends on a
  single replica, and the quorum keeps its majority.
- No node is stopped unless all nodes could start with their current files.
- The active controller is restarted last, so the metadata quorum has only one election.
- The restarted nodes and their pids are saved, so an interrupted run continues with the remaining nodes.
"""

from __future__ import annotations

import contextlib
import json
import time
from pathlib import Path

from raftkafka.base.atomic_files import write_atomically
from raftkafka.cluster.elastic import nodes
from raftkafka.cluster.elastic.describe import client_of, describe_cluster
from raftkafka.cluster.elastic.progress import progress
from raftkafka.cluster.elastic.quorum import wait_until_voter
from raftkafka.cluster.layout import FORMAT_VERSION, ROLL_FILE, ClusterLayout, NodeLayout, read_state
from raftkafka.cluster.network.ports import Reservation
from raftkafka.cluster.process_control.processes import ProcessState, pid_of, process_state
from raftkafka.cluster.start_checks import require_restartable

FORGET_AFTER_S = 3600.0
"""An interrupted rolling restart that is older than this starts from the beginning."""


async def roll(layout: ClusterLayout, ports: Reservation) -> None:
    """Restarts every node of the cluster."""
    done = Restarted(layout)
    began = time.monotonic()
    if not done.was_interrupted:  # otherwise the only node may be the one that was being restarted
        async with client_of(layout) as client:
            await describe_cluster(client)
    require_restartable(layout, layout.nodes, ports)
    if done.node_ids:
        print(f"continuing: node {', '.join(map(str, done.node_ids))} was already restarted")
    done.save()
    for node in layout.nodes:
        if process_state(node) is ProcessState.STOPPED:
            print(f"node {node.node_id} is not running: starting it first")
            nodes.start(layout, node, ports)
    with progress("rolling", lines_every_s=0) as report:
        count = layout.node_count
        while left := [node for node in layout.nodes if node.node_id not in done.node_ids]:
            node = await _next(layout, left)
            report((count - len(left)) / count, f"restarting node {node.node_id}")
            await _restart(layout, node, ports)
            done.add(node)
        await _wait_until_healthy(layout)
        report(1.0, f"{count} nodes restarted")
    done.clear()
    print(f"cluster {layout.name} was restarted node by node in {time.monotonic() - began:.1f} s; every replica is in sync")


async def _next(layout: ClusterLayout, left: list[NodeLayout]) -> NodeLayout:
    """Waits until the cluster is healthy, and returns the next node to restart. The quorum leader comes last."""
    leader = await _wait_until_healthy(layout)
    return next((node for node in left if node.node_id != leader), left[0])


async def _wait_until_healthy(layout: ClusterLayout) -> int:
    """Waits until every broker is unfenced, every replica is in sync and every voter has caught up. Returns the quorum leader."""
    async with client_of(layout) as client:
        for each in layout.nodes:
            await nodes.wait_until_unfenced(client, each)
        view = await nodes.wait_until_in_sync(client)
        for each in layout.nodes:
            if each.node_id in view.quorum.voters:
                await wait_until_voter(client, each)
        return view.quorum.leader_id


async def _restart(layout: ClusterLayout, node: NodeLayout, ports: Reservation) -> None:
    require_restartable(layout, [node], ports)  # The files or the network may have changed since the first check.
    await nodes.stop(node)
    nodes.start(layout, node, ports)
    others = layout.without_node(node.node_id) if layout.node_count > 1 else layout
    async with client_of(others) as client:
        await nodes.wait_until_unfenced(client, node)


class Restarted:
    """The nodes that this rolling restart has completed, with their pids. A node whose pid or config has changed since is not done."""

    def __init__(self, layout: ClusterLayout) -> None:
        self._path: Path = layout.directory / ROLL_FILE
        self._pids: dict[str, int] = {}
        self.was_interrupted = self._path.exists()
        if self.was_interrupted and time.time() - self._path.stat().st_mtime < FORGET_AFTER_S:
            with contextlib.suppress(ValueError):  # a corrupt file means that no node is done
                written = read_state(self._path)
                for node in layout.nodes:
                    is_edited = node.properties_path.exists() and node.properties_path.stat().st_mtime > self._path.stat().st_mtime
                    if (pid := pid_of(node)) and pid == written.get(str(node.node_id)) and not is_edited:
                        self._pids[str(node.node_id)] = pid

    @property
    def node_ids(self) -> list[int]:
        return sorted(map(int, self._pids))

    def add(self, node: NodeLayout) -> None:
        self._pids[str(node.node_id)] = pid_of(node) or 0
        self.save()

    def restart_all(self) -> None:
        """Records that every node must be restarted, because its config is about to change."""
        self._pids = {}
        self.save()

    def save(self) -> None:
        write_atomically(self._path, json.dumps({"version": FORMAT_VERSION, **self._pids}) + "\n")

    def clear(self) -> None:
        self._path.unlink(missing_ok=True)
