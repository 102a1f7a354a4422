"""The faults of a node's process, disk and clock."""

from __future__ import annotations

import shutil
import threading
import time
import uuid
from collections.abc import Sequence
from pathlib import Path

import attrs

from raftkafka.cluster.faults.active_fault import ACTIONS, ActiveFault
from raftkafka.cluster.faults.conditions import Conditions
from raftkafka.cluster.faults.network_faults import counter_file, extra_rule_id, response_rule
from raftkafka.cluster.faults.targets import Target, nodes_text
from raftkafka.cluster.layout import ClusterError, NodeLayout
from raftkafka.faults import links
from raftkafka.faults.parser import Fault, Requests, api_key_of
from raftkafka.raft.checkpoint import CHECKPOINT_FILE
from raftkafka.storage.directories.meta_properties import META_PROPERTIES_FILE, METADATA_DIRECTORY

_REQUEST_POLL_S = 0.01
_WIPE_CHECK = threading.Lock()
"""Two wipes that start together must not each count on the other's replica."""

# --- processes


def crash(fault: ActiveFault, node_ids: Sequence[int]) -> None:
    """Kills nodes, and keeps them down until the fault holds other conditions."""
    fault.hold(Conditions(down=frozenset(node_ids), cuts=fault.conditions.cuts, free_bytes=fault.conditions.free_bytes))
    fault.nodes.kill(node_ids)


def shut_down(fault: ActiveFault, node_ids: Sequence[int]) -> None:
    """Stops nodes gracefully one after the other, and keeps them down until the fault holds other conditions."""
    for node_id in node_ids:
        fault.hold(Conditions(down=fault.conditions.down | {node_id}))
        fault.nodes.stop([node_id])


@ACTIONS.register("kill", "kill-all")
def kill(fault: ActiveFault) -> None:
    target = fault.target()
    fault.announce(f"kill {target.text}", target)
    crash(fault, target.nodes)
    fault.wait()


@ACTIONS.register("kill-undetected")
def kill_undetected(fault: ActiveFault) -> None:
    """Hides the closed connections from the other nodes, which would otherwise elect new leaders before any client has retried."""
    target = _announce_kill(fault, manner="undetected until its session expires")
    if target is None:
        return
    # A request that the fault has waited for stays unread, so the client loses its connection while it waits for the response.
    fault.hold(attrs.evolve(fault.conditions, cuts=frozenset(links.isolation(fault.nodes.node_ids, target.nodes))))
    crash(fault, target.nodes)
    fault.wait()


@ACTIONS.register("kill-with-lag")
def kill_with_lag(fault: ActiveFault) -> None:
    """Followers on one machine are rarely more than a millisecond behind, so a plain kill would hardly ever truncate a record."""
    target = _announce_kill(fault, manner=f"after {fault.amount} ms without replication")
    if target is None:
        return
    lag_began_s = time.monotonic()
    fault.hold(Conditions(cuts=frozenset(links.isolation(fault.nodes.node_ids, target.nodes))))
    if not fault.wait(fault.amount / 1000):
        fault.record.deviation = f"after only {1000 * (time.monotonic() - lag_began_s):.0f} ms without replication"
        fault.record.text = f"kill {target.text}, {fault.record.deviation}"
    crash(fault, target.nodes)
    fault.hold(Conditions(down=frozenset(target.nodes)))
    fault.wait()


def waits_for_request(spec: Fault) -> bool:
    """Returns whether a fault is a crash whose options make it wait for a request."""
    return spec.kind in ("kill-with-lag", "kill-undetected") and spec.requests != Requests()


def _announce_kill(fault: ActiveFault, *, manner: str) -> Target | None:
    """Returns the nodes to kill now, or None if the fault has waited for a request in vain."""
    target = fault.target()
    if waits_for_request(fault.spec):
        return _await_request(fault, target, manner=manner)
    fault.announce(f"kill {target.text}, {manner}", target)
    return target


def _await_request(fault: ActiveFault, target: Target, *, manner: str) -> Target | None:
    """Returns the first of the nodes that gets a matching request, or None if the fault ends before that. `manner` describes the kill.

    The node executes the request only when the fault no longer holds these rules.
    """
    requests = fault.spec.requests
    article = "an" if requests.api[0].upper() in "AEIOU" else "a"
    request_text = f"{article} {requests.api} request" + ("" if requests.topic is None else f" for topic {requests.topic}")
    fault.announce(f"wait for {request_text} on {target.text}, and kill its node {manner}", target)
    match = {"api_key": api_key_of(requests.api), "client_id": requests.client, "topic": requests.topic}
    counter_files = {node_id: Path(f"{counter_file(fault)}-node{node_id}") for node_id in target.nodes}
    rules = {}
    for node_id, path in counter_files.items():
        rules[extra_rule_id(fault, node_id)] = response_rule(fault, [node_id], **match, parks=True, tally=str(path))
    fault.hold(Conditions(rules=rules))
    while fault.wait(_REQUEST_POLL_S):
        for node_id, path in counter_files.items():
            if path.exists():
                fault.record.nodes = (node_id,)
                fault.record.text = f"kill node {node_id} when it has got {request_text}, {manner}"
                return Target(nodes=(node_id,), text=f"node {node_id}")
    fault.record.nodes = ()
    fault.record.deviation = "without a crash, because no such request came"
    fault.record.text = f"wait in vain for {request_text}"
    return None


@ACTIONS.register("stop")
def stop(fault: ActiveFault) -> None:
    target = fault.target()
    fault.announce(f"gracefully shut down {target.text}", target)
    shut_down(fault, target.nodes)
    fault.wait()


@ACTIONS.register("rolling-restart")
def rolling_restart(fault: ActiveFault) -> None:
    """Restarts every node, even if that takes longer than the fault's duration."""
    order = fault.rng.sample(fault.nodes.node_ids, len(fault.nodes.node_ids))
    fault.announce(f"restart {nodes_text(order)} one after the other", Target(nodes=tuple(order), text=""))
    for node_id in order:
        if not fault.cancelled.is_set():
            _restart(fault, node_id)


def _restart(fault: ActiveFault, node_id: int) -> None:
    shut_down(fault, [node_id])
    fault.in_effect.set()
    fault.cancelled.wait(fault.amount / 1000)
    fault.hold(Conditions())
    fault.wait_until(lambda: fault.are_serving([node_id]), what=f"node {node_id} to recover")


@ACTIONS.register("pause")
def pause(fault: ActiveFault) -> None:
    target = fault.target()
    fault.impose(f"pause {target.text}", target, Conditions(paused=frozenset(target.nodes)))


@ACTIONS.register("stall", "stall-all")
def stall(fault: ActiveFault) -> None:
    target, stall_s = fault.target(), fault.amount / 1000
    fault.announce(f"stall {target.text}, repeatedly for {fault.amount} ms", target)
    while True:
        fault.hold(Conditions(paused=frozenset(target.nodes)))
        fault.wait(stall_s)
        fault.hold(Conditions())
        if not fault.wait(fault.rng.uniform(0.3, 3.0) * stall_s):
            return


# --- disks


@ACTIONS.register("wipe")
def wipe(fault: ActiveFault) -> None:
    """Keeps the metadata log and the node's identity, because a voter that has lost its vote must not return as the same voter."""
    from raftkafka.cluster.folder.deletion import require_own_data

    target = fault.target()
    for node_id in target.nodes:
        require_own_data(fault.nodes.node(node_id))
    with _WIPE_CHECK:
        _require_other_replicas(fault, target.nodes)
        fault.announce(f"wipe the partition logs of {target.text}", target)
    crash(fault, target.nodes)
    for node_id in target.nodes:
        _delete_partition_logs(fault.nodes.node(node_id))
    fault.wait()


def _require_other_replicas(fault: ActiveFault, node_ids: Sequence[int]) -> None:
    from raftkafka.cluster.faults.queries import views_of
    from raftkafka.cluster.last_replicas import unprotected_partitions
    from raftkafka.cluster.security.visibility import CANNOT_CHECK

    view = fault.view()
    if view.may_hide_topics:
        raise ClusterError(CANNOT_CHECK)
    safe = set(view.live) - set(node_ids) - fault.affected_by_others()
    own_views = views_of([fault.nodes.node(node_id) for node_id in safe], with_logs=True)
    if lost := unprotected_partitions(view, node_ids, own_views):
        raise ClusterError(f"wiping {nodes_text(node_ids)} would lose {lost[0].id}, which has no other healthy in-sync replica.")


def _delete_partition_logs(node: NodeLayout) -> None:
    """Deletes each log as a whole, even if this process is killed: a broker deletes a directory that has been renamed like this."""
    kept = (METADATA_DIRECTORY, CHECKPOINT_FILE, META_PROPERTIES_FILE)
    paths = [path for path in node.data_dir.iterdir() if path.name not in kept and not path.name.startswith(node.faults_path.name)]
    for path in paths:
        if path.is_dir() and not path.is_symlink():
            shutil.rmtree(path.rename(path.with_name(f"wiped.{uuid.uuid4().hex}-delete")))
    for path in paths:
        path.unlink(missing_ok=True)


@ACTIONS.register("slow-disk")
def slow_disk(fault: ActiveFault) -> None:
    target = fault.target()
    delays_ms = dict.fromkeys(target.nodes, fault.amount)
    conditions = Conditions(append_delays_ms=delays_ms, fsync_delays_ms=delays_ms)
    fault.impose(f"add {fault.amount} ms to every append and fsync of {target.text}", target, conditions)


@ACTIONS.register("slow-fsync")
def slow_fsync(fault: ActiveFault) -> None:
    target = fault.target()
    conditions = Conditions(fsync_delays_ms=dict.fromkeys(target.nodes, fault.amount))
    fault.impose(f"add {fault.amount} ms to every fsync of {target.text}", target, conditions)


@ACTIONS.register("disk-full")
def disk_full(fault: ActiveFault) -> None:
    """Ends with a restart, because a log directory stays offline after its first error even if the node keeps running."""
    target = fault.target()
    conditions = Conditions(free_bytes=dict.fromkeys(target.nodes, fault.amount))
    fault.impose(f"leave {fault.amount} bytes free on the disk of {target.text}", target, conditions)
    crash(fault, target.nodes)


# --- clocks


@ACTIONS.register("clock-skew", "wall-clock-jump")
def shift_clock(fault: ActiveFault) -> None:
    target = fault.target()
    conditions = Conditions(clock_offsets_ms=dict.fromkeys(target.nodes, fault.amount))
    if fault.kind.stays_until_healed:
        fault.lasting = conditions
    fault.impose(f"shift by {fault.amount:+} ms the wall clock of {target.text}", target, conditions)
