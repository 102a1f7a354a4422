"""Network partitions and delays between the nodes of a cluster. Clients still reach every node.

The nodes apply these faults themselves. Each has a file that lists the peers whose traffic it drops or delays, and reloads it on SIGUSR1
(`raftkafka.server.faults`).
"""

from __future__ import annotations

import json
import signal
from collections.abc import Callable, Sequence
from functools import partial
from typing import Any

from raftkafka.base.atomic_files import write_atomically
from raftkafka.cluster.hints import advise
from raftkafka.cluster.layout import ClusterError, ClusterLayout, NodeLayout, read_state
from raftkafka.cluster.processes import ProcessState, process_state, send_signal


def shape(layout: ClusterLayout, *, from_ids: Sequence[int], to_ids: Sequence[int], one_way: bool, delay_ms: int = 0) -> Sequence[int]:
    """Drops the traffic between two sets of nodes, or delays it if `delay_ms` is set. Returns the second set.

    An empty `to_ids` means all other nodes. With `one_way`, only the traffic from the first set to the second is affected.
    """
    others = [node.node_id for node in layout.nodes if node.node_id not in from_ids]
    targets = list(to_ids) or others
    for node_id in (*from_ids, *targets):
        layout.node(node_id)
    both = sorted(set(from_ids) & set(targets))
    if both:
        raise ClusterError(f"node {both[0]} is on both sides. Write for example: {advise(layout.name, 'partition', A=1, B='2,3')}")
    for node in layout.nodes:
        sends_to = targets if node.node_id in from_ids else from_ids if node.node_id in targets and not one_way else []
        hears_from = from_ids if node.node_id in targets else targets if node.node_id in from_ids and not one_way else []
        if delay_ms and sends_to:
            _change_faults(node, partial(_with_delay, node_ids=sends_to, delay_ms=delay_ms))
        elif not delay_ms and (sends_to or hears_from):
            _change_faults(node, partial(_with_partition, cut_to=sends_to, cut_from=hears_from))
    return targets


def heal(layout: ClusterLayout) -> None:
    """Removes all network partitions and delays."""
    for node in layout.nodes:
        node.faults_path.unlink(missing_ok=True)
        _reread_faults(node)


def _change_faults(node: NodeLayout, change: Callable[[dict[str, Any]], dict[str, Any]]) -> None:
    """Adds to the faults in a node's file, and signals the node to reload it."""
    try:
        faults = change(read_state(node.faults_path))
    except (FileNotFoundError, ValueError, TypeError, AttributeError):
        faults = change({})
    node.faults_path.parent.mkdir(parents=True, exist_ok=True)
    write_atomically(node.faults_path, json.dumps(faults) + "\n")
    _reread_faults(node)


def _with_partition(faults: dict[str, Any], *, cut_to: Sequence[int], cut_from: Sequence[int]) -> dict[str, Any]:
    cuts = {"cut_to": cut_to, "cut_from": cut_from}
    return {**faults, **{key: sorted({*map(int, faults.get(key, ())), *node_ids}) for key, node_ids in cuts.items()}}


def _with_delay(faults: dict[str, Any], *, node_ids: Sequence[int], delay_ms: int) -> dict[str, Any]:
    return {**faults, "delay_to_ms": {**faults.get("delay_to_ms", {}), **{str(node_id): delay_ms for node_id in node_ids}}}


def _reread_faults(node: NodeLayout) -> None:
    if process_state(node) is not ProcessState.STOPPED:
        send_signal(node, signal.SIGUSR1)
