"""The commands behind `make` and `raftkafka cluster`. Each prints what it did, and raises `ClusterError` if it fails.

Invariant: a start launches the nodes first, because they take the longest. The client code that polls them is imported while they start.
"""

from __future__ import annotations

import contextlib
import os
import signal
import sys
import time
from collections.abc import Callable, Mapping, Sequence
from importlib import metadata

import attrs

from raftkafka.cluster.advertising import checked_host
from raftkafka.cluster.console_process import start_console, stop_console
from raftkafka.cluster.deletion import delete_cluster
from raftkafka.cluster.environment import environment_notices
from raftkafka.cluster.extra_ports import with_extra_ports
from raftkafka.cluster.fork_server import start_together
from raftkafka.cluster.hints import advise
from raftkafka.cluster.layout import (
    DEFAULT_NODES,
    DEFAULT_PORT,
    OWN_HOME,
    ClusterError,
    ClusterLayout,
    CorruptLayout,
    NodeLayout,
    cluster_directory,
    existing_layout,
    load_layout,
    new_layout,
    nodes_found,
    save_layout,
)
from raftkafka.cluster.node_files import write_node_files
from raftkafka.cluster.ports import free_range, is_free, require_free
from raftkafka.cluster.process_table import owner_of
from raftkafka.cluster.processes import (
    KILL_TIMEOUT_S,
    SHUTDOWN_STALL_S,
    ProcessState,
    opening_progress,
    pid_of,
    process_state,
    send_signal,
    start_node,
    startup_failure,
    wait_until_exited,
    wait_until_stopped,
)
from raftkafka.cluster.registry import clusters_json, clusters_table, forget, known_clusters, remember
from raftkafka.cluster.securing import allow_user, is_secured, secure
from raftkafka.cluster.stored_settings import with_settings

START_TIMEOUT_S = 60.0


def up(
    *,
    name: str,
    node_count: int | None,
    first_port: int | None,
    with_console: bool = False,
    advertised_host: str | None = None,
    secured: bool = False,
    before_start: Callable[[ClusterLayout], None] = lambda layout: None,
    like_kafka: bool | None = None,
    settings: Mapping[str, str] | None = None,
) -> None:
    """Starts every stopped node, waits until all brokers are unfenced, and prints the cluster. Optionally starts the console.

    `advertised_host` is the name by which remote clients reach this host. None keeps the current value. `secured` enables TLS, SASL and
    ACLs in a new cluster. An existing cluster keeps its security config.

    `before_start` may add files to the cluster's directory. It also keeps `like_kafka` and `settings` for later starts.
    """
    if advertised_host:
        advertised_host = checked_host(advertised_host)
    layout = with_settings(_layout_for_start(name, node_count, first_port), settings or {}, like_kafka=like_kafka)
    if advertised_host is not None and advertised_host != layout.advertised_host:
        layout = attrs.evolve(layout, advertised_host=advertised_host)
    if secured and not is_secured(layout.directory):
        if layout.formed:
            raise ClusterError(
                f"cluster {name} already exists as a plaintext cluster. `{advise(name, 'secure')}` secures it without downtime."
            )
        secure(layout)
    stopped = [node for node in layout.nodes if process_state(node) is ProcessState.STOPPED]
    started_at = time.monotonic()
    if stopped:
        require_free(stopped, node_count=layout.node_count)
        layout = with_extra_ports(layout)
        save_layout(layout)
        remember(layout.directory)
        stopped = [layout.node(node.node_id) for node in stopped]
        for node in stopped:
            write_node_files(layout, node)
        for notice in environment_notices():
            print(notice, file=sys.stderr)
        before_start(layout)
        start_together(stopped)
        _wait_ready(layout, stopped)
        if not layout.formed:
            if is_secured(layout.directory):
                _allow_user(layout)
            layout = attrs.evolve(layout, formed=True)
            save_layout(layout)
    elif advertised_host is not None:
        save_layout(layout)
    ready_s = time.monotonic() - started_at if stopped else None
    _show_welcome(layout, ready_s=ready_s, console=start_console(layout) if with_console else None)


def _allow_user(layout: ClusterLayout) -> None:
    import trio

    trio.run(allow_user, layout)


def start(*, name: str, node_id: int) -> None:
    """Restarts one node and waits until it is unfenced. Without a majority of controllers, it does not wait."""
    layout = existing_layout(name)
    node = layout.node(node_id)
    if process_state(node) is not ProcessState.STOPPED:
        raise ClusterError(f"node {node_id} is {process_state(node).value} already.")
    require_free([node], node_count=layout.node_count)
    layout = with_extra_ports(layout)
    save_layout(layout)
    node = layout.node(node_id)
    pid = start_node(layout, node)
    began = time.monotonic()
    _wait_ready(layout, [node])
    print(f"node {node_id} is running (pid {pid}), unfenced after {time.monotonic() - began:.1f} s")


def status(*, name: str, as_json: bool, watch_s: float | None = None, everything: bool = False) -> bool:
    """Prints nodes, quorum, leaders and ISRs, repeatedly with `watch_s`. Returns whether any node responded."""
    from raftkafka.cluster.status import status_of, watch

    if watch_s is not None:
        watch(name, every_s=watch_s, as_json=as_json, everything=everything)
        return True
    status = status_of(existing_layout(name), everything=everything)
    print(status.line if as_json else status.text)
    return status.answered


def list_all(*, as_json: bool) -> None:
    """Shows all clusters of this user."""
    known = known_clusters()
    print(clusters_json(known) if as_json else clusters_table(known))


def down(*, name: str) -> None:
    """Shuts every node down gracefully, and keeps the data."""
    layout = existing_layout(name)
    stop_console(layout)
    running = [node for node in layout.nodes if process_state(node) is not ProcessState.STOPPED]
    for node in running:
        _request_shutdown(node)
    slow = [node for node in running if not wait_until_stopped(node)]
    for node in slow:
        _force_kill(node)
        print(f"node {node.node_id} made no shutdown progress for {SHUTDOWN_STALL_S:.0f} s and was killed")
    again, away = advise(name, "cluster"), advise(name, "cluster-clean")
    print(f"cluster {name} is down; its data is kept. `{again}` starts it again, `{away}` deletes it.")


def clean(*, name: str) -> None:
    """Stops the cluster and deletes its data. A directory that is not a cluster is left alone."""
    directory = cluster_directory(name)
    try:
        layout = load_layout(name)
    except CorruptLayout:
        nodes = nodes_found(directory)
    else:
        if layout is None:
            forget(directory)
            print(f"there is no cluster {name}: nothing to delete.")
            return
        nodes = layout.nodes
        stop_console(layout)
    for node in nodes:
        if process_state(node) is not ProcessState.STOPPED:
            _force_kill(node)
    delete_cluster(directory, nodes)
    if directory.parent.name == OWN_HOME:
        with contextlib.suppress(OSError):  # it holds other clusters
            directory.parent.rmdir()
    forget(directory)
    print(f"cluster {name} and its data were deleted.")


def kill(*, name: str, node_id: int) -> None:
    """Crashes a node with SIGKILL."""
    node = existing_layout(name).node(node_id)
    pid = send_signal(node, signal.SIGKILL)
    wait_until_exited(node, timeout_s=KILL_TIMEOUT_S)
    print(f"node {node_id} (pid {pid}) was killed. `{advise(name, 'start', NODE=node_id)}` starts it again.")


def pause(*, name: str, node_id: int) -> None:
    """Pauses a node with SIGSTOP. Its connections stay open, as in a long garbage collection pause."""
    pid = send_signal(existing_layout(name).node(node_id), signal.SIGSTOP)
    print(f"node {node_id} (pid {pid}) is paused. `{advise(name, 'resume', NODE=node_id)}` resumes it.")


def resume(*, name: str, node_id: int) -> None:
    """Resumes a paused node with SIGCONT."""
    pid = send_signal(existing_layout(name).node(node_id), signal.SIGCONT)
    print(f"node {node_id} (pid {pid}) was resumed.")


def stop(*, name: str, node_id: int) -> None:
    """Shuts a node down gracefully with SIGTERM. It hands over its leaderships first."""
    node = existing_layout(name).node(node_id)
    began = time.monotonic()
    pid = _request_shutdown(node)
    if not wait_until_stopped(node):
        raise ClusterError(
            f"node {node_id} (pid {pid}) did not shut down. Its log is {node.log_path}; `{advise(name, 'kill', NODE=node_id)}` kills it."
        )
    print(
        f"node {node_id} shut down gracefully in {time.monotonic() - began:.1f} s. `{advise(name, 'start', NODE=node_id)}` starts it again."
    )


def partition(*, name: str, from_ids: Sequence[int], to_ids: Sequence[int], one_way: bool, delay_ms: int = 0) -> None:
    """Creates a network partition between two sets of nodes, or delays their traffic if `delay_ms` is set. Clients are not affected.

    With `one_way`, only the traffic from the first set to the second is affected.
    """
    from raftkafka.cluster.faults.injector import Injector
    from raftkafka.cluster.faults.network_faults import link_faults
    from raftkafka.cluster.faults.nodes import LocalNodes

    nodes = LocalNodes(existing_layout(name))
    injector = Injector(nodes)
    for fault in link_faults(nodes.layout, from_ids, to_ids, one_way=one_way, delay_ms=delay_ms):
        injector.inject(fault)
    targets = to_ids or [node_id for node_id in nodes.node_ids if node_id not in from_ids]
    arrow = "->" if one_way else "<->"
    what = f"{delay_ms} ms delay" if delay_ms else "network partition"
    print(f"{what}: {_joined(from_ids)} {arrow} {_joined(targets)}. `{advise(name, 'heal')}` removes it.")


def heal(*, name: str) -> None:
    """Removes all network partitions and delays, and the other faults that the nodes inject themselves."""
    from raftkafka.cluster.faults.nodes import LocalNodes

    LocalNodes(existing_layout(name)).remove_fault_files()
    print("all network partitions and delays were removed.")


def _layout_for_start(name: str, node_count: int | None, first_port: int | None) -> ClusterLayout:
    """Returns the existing cluster of this name, whose size and ports cannot change here, or the layout of a new one."""
    layout = load_layout(name)
    if layout is None:
        layout = new_layout(name=name, node_count=node_count or DEFAULT_NODES, first_port=first_port or DEFAULT_PORT)
        return layout if first_port is not None else _avoid_unknown_port_owner(layout)
    wanted = (node_count or layout.node_count, first_port or layout.first_port)
    if wanted != (layout.node_count, layout.first_port):
        raise ClusterError(
            f"cluster {name} exists with {layout.node_count} nodes from port {layout.first_port} on, and this command cannot change that. "
            f"`{advise(name, 'scale-out')}` adds a node and `{advise(name, 'scale-in', NODE=layout.nodes[-1].node_id)}` removes one; "
            f"`{advise(name, 'cluster-clean')}` deletes the cluster; "
            f"or start another beside it: {advise('other', 'cluster', NODES=wanted[0], PORT=free_range(wanted[0]))}"
        )
    return layout


def _avoid_unknown_port_owner(layout: ClusterLayout) -> ClusterLayout:
    """Moves a new cluster off the default ports if an unknown process holds one, because the user could not stop that process."""
    taken = [port for node in layout.nodes for port in (node.port, node.controller_port) if not is_free(port)]
    if not taken or any(map(owner_of, taken)):
        return layout
    port = free_range(layout.node_count)
    print(f"port {taken[0]} is in use by an unknown process, so the cluster starts at port {port}.")
    return new_layout(name=layout.name, node_count=layout.node_count, first_port=port)


def _wait_ready(layout: ClusterLayout, nodes: Sequence[NodeLayout]) -> None:
    """Waits until all running nodes are unfenced. Raises `ClusterError` with the end of its log if one of `nodes` exits.

    The timeout restarts whenever a node logs progress, so the recovery of large logs after a crash can take as long as it needs.
    """
    import trio

    from raftkafka.cluster.snapshot import wait_until_ready

    running = [node for node in layout.nodes if process_state(node) is ProcessState.RUNNING]
    voters = [node for node in running if node.is_controller]
    majority = len(voters) > len(layout.controllers) // 2
    deadline = time.monotonic() + START_TIMEOUT_S
    progress: list[bytes] = []
    while time.monotonic() < deadline:
        for node in nodes:
            if pid_of(node) is None:
                raise startup_failure(node)
        if progress != (progress := [opening_progress(node) for node in nodes]):
            deadline = time.monotonic() + START_TIMEOUT_S
        if not majority:
            print(
                f"Only {len(voters)} of {len(layout.controllers)} controllers are running. Without a majority, no broker can be unfenced."
            )
            return
        if trio.run(lambda: wait_until_ready(layout, running, timeout_s=0.5)):
            return
    shown = advise(layout.name, "cluster-status")
    raise ClusterError(f"the cluster is not ready after {START_TIMEOUT_S:.0f} s. `{shown}` shows it; logs: {layout.directory}")


def _show_welcome(layout: ClusterLayout, *, ready_s: float | None, console: str | None) -> None:
    import trio

    from raftkafka.cluster.screen import welcome
    from raftkafka.cluster.snapshot import all_views
    from raftkafka.cluster.status import nodes_now

    running_nodes = [node for node in layout.nodes if process_state(node) is ProcessState.RUNNING]
    views = trio.run(lambda: all_views(running_nodes, with_partitions=False))
    nodes = nodes_now(layout, views=views)
    print(welcome(layout, nodes=nodes, version=metadata.version("raftkafka"), ready_s=ready_s, console=console))


def _request_shutdown(node: NodeLayout) -> int:
    pid = send_signal(node, signal.SIGTERM)
    with contextlib.suppress(ProcessLookupError):
        os.kill(pid, signal.SIGCONT)  # A paused process must be resumed to handle SIGTERM. A running one ignores this.
    return pid


def _force_kill(node: NodeLayout) -> None:
    send_signal(node, signal.SIGKILL)
    wait_until_exited(node, timeout_s=KILL_TIMEOUT_S)


def _joined(node_ids: Sequence[int]) -> str:
    return ",".join(map(str, node_ids))
