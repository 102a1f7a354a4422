"""The commands behind `make` and `raftkafka cluster`. Each prints what it does, and raises `ClusterError` if it fails."""

from __future__ import annotations

import contextlib
import sys
from collections.abc import Iterator, Sequence

import trio

from raftkafka.base.errors import PeerError
from raftkafka.client.connection import RequestFailed
from raftkafka.cluster.elastic.enable_security import add_secured_listeners, remove_plaintext_listeners
from raftkafka.cluster.elastic.reassignment import DEFAULT_THROTTLE
from raftkafka.cluster.elastic.rolling import roll as roll_nodes
from raftkafka.cluster.elastic.scaling import scale_in as remove_node
from raftkafka.cluster.elastic.scaling import scale_out as add_node
from raftkafka.cluster.elastic.wiping import wipe as wipe_node
from raftkafka.cluster.folder.repair import locked_cluster, restore_security
from raftkafka.cluster.hints import advise
from raftkafka.cluster.layout import BROKER, ClusterError, ClusterLayout, save_layout
from raftkafka.cluster.network.advertising import wide_listener_notice
from raftkafka.cluster.network.extra_ports import with_extra_ports
from raftkafka.cluster.network.ports import Reservation
from raftkafka.cluster.process_control.console_process import restart_console
from raftkafka.cluster.process_control.processes import finish_shutdowns
from raftkafka.cluster.security.securing import is_migrating


def scale_out(*, name: str, roles: Sequence[str] = (BROKER,), bytes_per_second: int = DEFAULT_THROTTLE) -> None:
    """Adds a node to a running cluster and moves a fair share of replicas to it."""
    with _changing(name) as (layout, ports):
        if is_migrating(layout.directory):
            raise ClusterError(f"cluster {name} is being secured. Finish that first: {advise(name, 'secure', ONLY=1)}")
        trio.run(lambda: add_node(layout, ports, roles=roles, bytes_per_second=bytes_per_second))


def scale_in(*, name: str, node_id: int, bytes_per_second: int = DEFAULT_THROTTLE, keep_data: bool = False) -> None:
    """Drains a node and removes it from the cluster."""
    with _changing(name) as (layout, _):
        if 0 < node_id < layout.next_id and all(node.node_id != node_id for node in layout.nodes):
            print(f"node {node_id} was already removed from cluster {name}.")
            return
        trio.run(lambda: remove_node(layout, node_id=node_id, bytes_per_second=bytes_per_second, keep_data=keep_data))


def wipe(*, name: str, node_id: int, kill: bool = False, force: bool = False) -> None:
    """Stops a node and deletes its data."""
    with _changing(name) as (layout, _):
        trio.run(lambda: wipe_node(layout, node_id=node_id, kill=kill, force=force))


def roll(*, name: str) -> None:
    """Restarts the nodes one by one."""
    with _changing(name) as (layout, ports):
        trio.run(roll_nodes, _saved_with_extra_ports(layout, ports), ports)


def secure(*, name: str, only: bool = False) -> None:
    """Adds secured listeners to a plaintext cluster. With `only`, removes the plaintext listeners afterwards."""
    with _changing(name) as (layout, ports):
        trio.run(remove_plaintext_listeners if only else add_secured_listeners, _saved_with_extra_ports(layout, ports), ports)
        if only and (console := restart_console(layout)):  # the console connected without credentials
            print(f"console    {console}")


def _saved_with_extra_ports(layout: ClusterLayout, ports: Reservation) -> ClusterLayout:
    layout = with_extra_ports(layout, ports)
    save_layout(layout)
    return layout


@contextlib.contextmanager
def _changing(name: str) -> Iterator[tuple[ClusterLayout, Reservation]]:
    """Yields the locked and repaired cluster. A failed request becomes a `ClusterError` that tells the user to run the command again."""
    with locked_cluster(name) as layout, Reservation() as ports:
        finish_shutdowns(layout.nodes)
        restore_security(layout)
        if notice := wide_listener_notice(layout.nodes):
            print(notice, file=sys.stderr)
        try:
            yield layout, ports
        except (RequestFailed, PeerError) as error:
            raise ClusterError(f"the cluster does not respond: {error}. Run this command again to continue.") from None
