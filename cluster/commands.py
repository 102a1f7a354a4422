"""The commands behind `make` and `raftkafka cluster`. Each prints what it did, and raises `ClusterError` if it fails.

Invariants
- A command that changes a cluster has its lock, repairs its records (`repair`), and then does only the steps that are missing. So it can
  be interrupted anywhere and run again.
- A start launches no node until it has the ports of all, and reports "ready" only after they have responded with the cluster's id.
- A start launches the nodes early, because they take the longest. The client code that polls them is imported while they start.
"""

from __future__ import annotations

import contextlib
import signal
import sys
import time
from collections.abc import Callable, Mapping, Sequence
from importlib import metadata

import attrs

from raftkafka.cluster.damage.metadata_damage import can_elect_leader, quorum_damage, rejoining_report
from raftkafka.cluster.faults.journal import recorded_faults
from raftkafka.cluster.folder.deletion import DELETION_FILE, delete_cluster
from raftkafka.cluster.folder.lock import cluster_lock, remove_empty_directory
from raftkafka.cluster.folder.node_files import meta_of, write_node_files
from raftkafka.cluster.folder.registry import clusters_json, clusters_table, forget, known_clusters, remember
from raftkafka.cluster.folder.repair import (
    current_layout,
    locked_cluster,
    locked_unless_scaling,
    repaired_layout,
    report_abandoned_faults,
    report_deleted_logs,
    report_deleted_metadata_log,
    report_emptied_node,
    report_unfinished_roll,
    require_logs,
    restore_security,
)
from raftkafka.cluster.hints import advise
from raftkafka.cluster.layout import (
    CLUSTER_FILE,
    DEFAULT_NODES,
    DEFAULT_PORT,
    ClusterError,
    ClusterLayout,
    CorruptLayout,
    NodeLayout,
    cluster_directory,
    load_layout,
    new_layout,
    save_layout,
)
from raftkafka.cluster.network.advertising import checked_host, wide_listener_notice
from raftkafka.cluster.network.extra_ports import with_extra_ports
from raftkafka.cluster.network.ports import Reservation, free_range, node_ports
from raftkafka.cluster.nodes import KilledInShutdown, Nodes
from raftkafka.cluster.options.stored_settings import with_racks, with_settings, write_racks
from raftkafka.cluster.process_control.console_process import start_console, stop_console
from raftkafka.cluster.process_control.environment import environment_notices
from raftkafka.cluster.process_control.process_table import owner_of
from raftkafka.cluster.process_control.processes import (
    ProcessState,
    finish_shutdowns,
    listener_addresses,
    pid_of,
    process_state,
    require_started,
    running_pid,
    send_signal,
    shut_down,
)
from raftkafka.cluster.security.securing import allow_user, is_secured
from raftkafka.cluster.start_checks import require_usable_files

START_TIMEOUT_S = 60.0
FAULTED_TIMEOUT_S = 10.0
"""The timeout while a network partition or another fault may keep the nodes from becoming ready."""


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
    racks: str | None = None,
    any_port: bool = False,
) -> None:
    """Starts every stopped node, waits until all brokers are unfenced, and prints the cluster. Optionally starts the console.

    `advertised_host` is the name by which remote clients reach this host. None keeps the current value. `secured` enables TLS, SASL and
    ACLs in a new cluster. An existing cluster keeps its security config.

    `before_start` may add files to the cluster's directory. The cluster keeps `like_kafka`, `settings` and `racks` for later starts. With
    `any_port`, a new cluster takes other ports whenever the default ones are in use.
    """
    if advertised_host:
        advertised_host = checked_host(advertised_host)
    with cluster_lock(cluster_directory(name), create=True), Reservation() as ports:
        recorded = repaired_layout(name)
        if recorded is None:
            layout = _new_cluster(name, node_count or DEFAULT_NODES, first_port, ports, any_port=any_port)
        else:
            layout = recorded
            _require_same_shape(layout, node_count, first_port)
            finish_shutdowns(layout.nodes)
            restore_security(layout)
            for node in filter(pid_of, layout.nodes):
                require_logs(node)
            report_unfinished_roll(layout)
            report_abandoned_faults(layout)
        if secured and not is_secured(layout.directory):
            if layout.formed or any(node.properties_path.exists() for node in layout.nodes):
                raise ClusterError(
                    f"cluster {name} already exists as a plaintext cluster. `{advise(name, 'secure')}` secures it without downtime."
                )
            layout = attrs.evolve(layout, secured=True)
        layout = with_racks(layout, racks, settings=settings or {})
        layout = with_settings(layout, settings or {}, like_kafka=like_kafka)
        if racks is not None:
            write_racks(layout)
        if advertised_host is not None:
            layout = attrs.evolve(layout, advertised_host=advertised_host)
        stopped = [node.node_id for node in layout.nodes if process_state(node) is ProcessState.STOPPED]
        started_at = time.monotonic()
        if stopped:
            layout = _launch(layout, stopped, ports, before_start=before_start)
        elif layout != recorded:
            save_layout(layout)
        if not _wait_ready(layout, [node for node in layout.nodes if process_state(node) is not ProcessState.PAUSED]):
            if rejoining := rejoining_report(layout):
                raise ClusterError(f"the controllers cannot elect a leader.\n{rejoining}")
            paused = next(node for node in layout.controllers if process_state(node) is not ProcessState.RUNNING)
            raise ClusterError(f"{_no_majority(layout)} `{advise(name, 'resume', NODE=paused.node_id)}` resumes a paused one.")
        if not layout.formed:
            if is_secured(layout.directory):
                _allow_user(layout)
            layout = attrs.evolve(layout, formed=True)
            save_layout(layout)
        ready_s = time.monotonic() - started_at if stopped else None
        _show_welcome(layout, ready_s=ready_s, console=start_console(layout) if with_console else None)


def _launch(
    layout: ClusterLayout,
    node_ids: Sequence[int],
    ports: Reservation,
    *,
    before_start: Callable[[ClusterLayout], None] = lambda layout: None,
) -> ClusterLayout:
    """Writes the missing files of these stopped nodes, reserves their ports and starts them. Returns the layout with all their ports."""
    nodes = [layout.node(node_id) for node_id in node_ids]
    require_usable_files(layout, nodes)
    is_new = load_layout(layout.name) is None
    if is_new:
        save_layout(layout)
    restore_security(layout)
    for node in nodes:
        report_emptied_node(layout, node)
        report_deleted_metadata_log(node)
        report_deleted_logs(node)
        write_node_files(layout, node)
    try:
        layout = with_extra_ports(layout, ports)
        nodes = [layout.node(node_id) for node_id in node_ids]
        for node in nodes:
            ports.require(node, listener_addresses(node), node_count=layout.node_count)
    except ClusterError:
        if is_new:  # Nothing is left, so the user can repeat the command with other ports.
            delete_cluster(layout.directory)
        raise
    if layout != load_layout(layout.name):
        save_layout(layout)
    remember(layout.directory)
    for notice in filter(None, (*environment_notices(), wide_listener_notice(nodes))):
        print(notice, file=sys.stderr)
    before_start(layout)
    Nodes(layout, ports).start(node_ids)
    ports.close()
    return layout


def _allow_user(layout: ClusterLayout) -> None:
    import trio

    trio.run(allow_user, layout)


def start(*, name: str, node_id: int) -> None:
    """Starts one node unless it is running, and waits until it is unfenced. Without a majority of controllers, it does not wait."""
    with locked_unless_scaling(name) as layout, Reservation() as ports:
        node = layout.node(node_id)
        finish_shutdowns([node])
        state = process_state(node)
        if state is ProcessState.PAUSED:
            raise ClusterError(f"node {node_id} is paused. `{advise(name, 'resume', NODE=node_id)}` resumes it.")
        restore_security(layout)
        began = time.monotonic()
        if state is ProcessState.STOPPED:
            layout = _launch(layout, [node_id], ports)
        else:
            require_logs(node)
        running = f"node {node_id} is running{'' if state is ProcessState.STOPPED else ' already'} (pid {pid_of(node)})"
        is_ready = _wait_ready(layout, [node])
        rejoining = rejoining_report(layout)
        if not is_ready and quorum_damage(layout).plan is not None:
            raise ClusterError(f"{running}, but the controllers cannot elect a leader.\n{rejoining}")
        if is_ready:
            print(f"{running}, unfenced after {time.monotonic() - began:.1f} s")
        elif rejoining:
            print(f"{running}, but the controllers cannot elect a leader.")
        else:
            print(f"{running}. {_no_majority(layout)}")
        if rejoining:
            print(rejoining)


def status(*, name: str, as_json: bool, watch_s: float | None = None, everything: bool = False) -> bool:
    """Prints nodes, quorum, leaders and ISRs, repeatedly with `watch_s`. Returns whether any node responded."""
    from raftkafka.cluster.display.status import status_of, watch

    layout = current_layout(name, connects=True)
    if watch_s is not None:
        watch(name, every_s=watch_s, as_json=as_json, everything=everything)
        return True
    status = status_of(layout, everything=everything)
    print(status.line if as_json else status.text)
    return status.answered


def list_all(*, as_json: bool) -> None:
    """Shows all clusters of this user."""
    known = known_clusters()
    print(clusters_json(known) if as_json else clusters_table(known))


def down(*, name: str) -> None:
    """Shuts every node down gracefully, and keeps the data."""
    with locked_cluster(name) as layout:
        stop_console(layout.directory)
        try:
            Nodes(layout).stop([node.node_id for node in layout.nodes])
        except KilledInShutdown as error:
            print(error)
    again, away = advise(name, "cluster"), advise(name, "cluster-clean")
    print(f"cluster {name} is down; its data is kept. `{again}` starts it again, `{away}` deletes it.")


def clean(*, name: str) -> None:
    """Stops the cluster and deletes its data. A directory that is not a cluster is left alone."""
    directory = cluster_directory(name)
    with cluster_lock(directory):
        was_interrupted = (directory / DELETION_FILE).exists()
        with contextlib.suppress(CorruptLayout):
            repaired_layout(name)
        exists = (directory / CLUSTER_FILE).exists()
        if exists:
            delete_cluster(directory)
        forget(directory)
        remove_empty_directory(directory)
    if exists or was_interrupted:
        print(f"cluster {name} and its data were deleted.")
    else:
        print(f"there is no cluster {name}: nothing to delete. Only {directory.parent} was searched.")
        print("If you started the cluster in another folder, run this command there.")


def kill(*, name: str, node_id: int) -> None:
    """Crashes a node with SIGKILL."""
    nodes = Nodes(current_layout(name))
    pid = running_pid(nodes.node(node_id))
    nodes.kill([node_id])
    print(f"node {node_id} (pid {pid}) was killed. `{advise(name, 'start', NODE=node_id)}` starts it again.")


def pause(*, name: str, node_id: int) -> None:
    """Pauses a node with SIGSTOP. Its connections stay open, as in a long garbage collection pause."""
    pid = send_signal(current_layout(name).node(node_id), signal.SIGSTOP)
    print(f"node {node_id} (pid {pid}) is paused. `{advise(name, 'resume', NODE=node_id)}` resumes it.")


def resume(*, name: str, node_id: int) -> None:
    """Resumes a paused node with SIGCONT."""
    pid = send_signal(current_layout(name).node(node_id), signal.SIGCONT)
    print(f"node {node_id} (pid {pid}) was resumed.")


def stop(*, name: str, node_id: int) -> None:
    """Shuts a node down gracefully with SIGTERM. It hands over its leaderships first."""
    with locked_unless_scaling(name) as layout:
        node = layout.node(node_id)
        began = time.monotonic()
        running_pid(node)
        shut_down(node)
    print(
        f"node {node_id} shut down gracefully in {time.monotonic() - began:.1f} s. `{advise(name, 'start', NODE=node_id)}` starts it again."
    )


def partition(*, name: str, from_ids: Sequence[int], to_ids: Sequence[int], one_way: bool, delay_ms: int = 0) -> None:
    """Creates a network partition between two sets of nodes, or delays their traffic if `delay_ms` is set. Clients are not affected.

    With `one_way`, only the traffic from the first set to the second is affected.
    """
    from raftkafka.cluster.faults.injector import Injector
    from raftkafka.cluster.faults.network_faults import link_faults

    nodes = Nodes(current_layout(name))
    injector = Injector(nodes)  # It needs no journal, because the fault files say all that `heal` must undo.
    for fault in link_faults(nodes.layout, from_ids, to_ids, one_way=one_way, delay_ms=delay_ms):
        injector.inject(fault)
    targets = to_ids or [node_id for node_id in nodes.node_ids if node_id not in from_ids]
    arrow = "->" if one_way else "<->"
    what = f"{delay_ms} ms delay" if delay_ms else "network partition"
    print(f"{what}: {_joined(from_ids)} {arrow} {_joined(targets)}. `{advise(name, 'heal')}` removes it.")


def heal(*, name: str, skips_topics: bool = False) -> None:
    """Undoes every injected fault. A node that `kill`, `stop` or `pause` has taken out stays so, and is named."""
    from raftkafka.cluster.faults import healing

    layout = current_layout(name, connects=bool(recorded_faults(cluster_directory(name))))
    healing.heal(Nodes(layout), say=print, skips_topics=skips_topics)
    print("all network partitions and delays were removed.")
    states = {node.node_id: process_state(node) for node in layout.nodes}
    if set(states.values()) == {ProcessState.STOPPED}:
        print(f"cluster {name} is down. `{advise(name, 'cluster')}` starts it.")
        return
    for node_id, state in states.items():
        if state is ProcessState.STOPPED:
            print(f"node {node_id} is still down. `{advise(name, 'start', NODE=node_id)}` starts it.")
        elif state is ProcessState.PAUSED:
            print(f"node {node_id} is still paused. `{advise(name, 'resume', NODE=node_id)}` resumes it.")


def _require_same_shape(layout: ClusterLayout, node_count: int | None, first_port: int | None) -> None:
    """Raises `ClusterError` if the options ask for another size or other ports than an existing cluster has."""
    name, wanted = layout.name, (node_count or layout.node_count, first_port or layout.first_port)
    if wanted != (layout.node_count, layout.first_port):
        raise ClusterError(
            f"cluster {name} exists with {layout.node_count} nodes from port {layout.first_port} on, and this command cannot change that. "
            f"`{advise(name, 'scale-out')}` adds a node and `{advise(name, 'scale-in', NODE=layout.nodes[-1].node_id)}` removes one; "
            f"`{advise(name, 'cluster-clean')}` deletes the cluster; "
            f"or start another beside it: {advise('other', 'cluster', NODES=wanted[0], PORT=free_range(wanted[0]))}"
        )


def _new_cluster(name: str, node_count: int, first_port: int | None, ports: Reservation, *, any_port: bool) -> ClusterLayout:
    """Returns the layout of a new cluster.

    It moves off the default ports if an unknown process holds one, because the user could not stop that process.
    """
    layout = new_layout(name=name, node_count=node_count, first_port=first_port or DEFAULT_PORT)
    for node in layout.nodes:
        if node.properties_path.exists() or meta_of(node) is not None:
            raise ClusterError(f"{node.directory} is left from a cluster whose other files were deleted. Move or delete that folder.")
    if first_port is not None:
        return layout
    # The search ends at the first port in use, so that of two simultaneous commands one gets all ports.
    taken = next((port for node in layout.nodes for port in node_ports(node.port) if not ports.take(port)), None)
    if taken is None or (owner_of(taken) and not any_port):
        return layout
    ports.close()
    port = ports.take_range(node_count, ports_of=node_ports)
    print(f"port {taken} is in use{'' if any_port else ' by an unknown process'}, so the cluster starts at port {port}.")
    return new_layout(name=name, node_count=node_count, first_port=port)


def _wait_ready(layout: ClusterLayout, nodes: Sequence[NodeLayout]) -> bool:
    """Waits until all running nodes are unfenced, or returns false as soon as they cannot elect a quorum leader.

    Raises `ClusterError` on timeout, and if one of `nodes` exits.
    """
    cluster = Nodes(layout)
    running = cluster.running()
    has_faults = any(node.faults_path.exists() for node in layout.nodes)
    timeout_s = FAULTED_TIMEOUT_S if has_faults else START_TIMEOUT_S
    # A node finds damage to its metadata log only while it starts, so the majority is checked repeatedly.
    if cluster.wait_until_ready(running, timeout_s=timeout_s, starting=nodes, is_possible=lambda: can_elect_leader(layout, running)):
        return True
    if not can_elect_leader(layout, running):
        require_started(nodes)
        return False
    shown = advise(layout.name, "cluster-status")
    faults = f" Faults were injected, and `{advise(layout.name, 'heal')}` removes them." if has_faults else ""
    raise ClusterError(f"the cluster is not ready after {timeout_s:.0f} s.{faults} `{shown}` shows it; logs: {layout.directory}")


def _no_majority(layout: ClusterLayout) -> str:
    running = sum(process_state(node) is ProcessState.RUNNING for node in layout.controllers)
    return f"Only {running} of {len(layout.controllers)} controllers are running. Without a majority, no broker can be unfenced."


def _show_welcome(layout: ClusterLayout, *, ready_s: float | None, console: str | None) -> None:
    from raftkafka.cluster.display.screen import nodes_table, welcome

    nodes = nodes_table(layout, Nodes(layout).snapshot())
    print(welcome(layout, nodes=nodes, version=metadata.version("raftkafka"), ready_s=ready_s, console=console))


def _joined(node_ids: Sequence[int]) -> str:
    return ",".join(map(str, node_ids))
