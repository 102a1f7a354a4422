"""The commands behind `make` and `raftkafka cluster`. Each prints what it does, and raises `ClusterError` if it fails."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Sequence

import trio

from raftkafka.client.connection import RequestFailed
from raftkafka.cluster.console_process import console_of, start_console, stop_console
from raftkafka.cluster.elastic.enable_security import add_secured_listeners, remove_plaintext_listeners
from raftkafka.cluster.elastic.reassignment import DEFAULT_THROTTLE
from raftkafka.cluster.elastic.rolling import roll as roll_nodes
from raftkafka.cluster.elastic.scaling import scale_in as remove_node
from raftkafka.cluster.elastic.scaling import scale_out as add_node
from raftkafka.cluster.elastic.wiping import wipe as wipe_node
from raftkafka.cluster.extra_ports import with_extra_ports
from raftkafka.cluster.hints import advise
from raftkafka.cluster.layout import BROKER, ClusterError, existing_layout, save_layout
from raftkafka.cluster.securing import is_migrating


def scale_out(*, name: str, roles: Sequence[str] = (BROKER,), bytes_per_second: int = DEFAULT_THROTTLE) -> None:
    """Adds a node to a running cluster and moves a fair share of replicas to it."""
    layout = existing_layout(name)
    if is_migrating(layout.directory):
        raise ClusterError(f"cluster {name} is being secured. Finish that first: {advise(name, 'secure', ONLY=1)}")
    _run(lambda: add_node(layout, roles=roles, bytes_per_second=bytes_per_second))


def scale_in(*, name: str, node_id: int, bytes_per_second: int = DEFAULT_THROTTLE, keep_data: bool = False) -> None:
    """Drains a node and removes it from the cluster."""
    layout = existing_layout(name)
    _run(lambda: remove_node(layout, node_id=node_id, bytes_per_second=bytes_per_second, keep_data=keep_data))


def wipe(*, name: str, node_id: int, kill: bool = False, force: bool = False) -> None:
    """Stops a node and deletes its data."""
    layout = existing_layout(name)
    _run(lambda: wipe_node(layout, node_id=node_id, kill=kill, force=force))


def roll(*, name: str) -> None:
    """Restarts the nodes one by one."""
    layout = with_extra_ports(existing_layout(name))
    save_layout(layout)
    _run(lambda: roll_nodes(layout))


def secure(*, name: str, only: bool = False) -> None:
    """Adds secured listeners to a plaintext cluster. With `only`, removes the plaintext listeners afterwards."""
    layout = with_extra_ports(existing_layout(name))
    save_layout(layout)
    _run(lambda: remove_plaintext_listeners(layout) if only else add_secured_listeners(layout))
    if only and console_of(layout) is not None:  # the console connected without credentials
        stop_console(layout)
        print(f"console    {start_console(existing_layout(name))}")


def _run(work: Callable[[], Awaitable[None]]) -> None:
    """Runs a command. A failed request or Ctrl-C becomes a `ClusterError` that tells the user to run it again."""
    try:
        trio.run(work)
    except RequestFailed as error:
        raise ClusterError(f"the cluster does not respond: {error}. Run this command again to continue.") from None
    except KeyboardInterrupt:
        raise ClusterError("interrupted. Ongoing reassignments continue in the background. Run this command again to finish.") from None
