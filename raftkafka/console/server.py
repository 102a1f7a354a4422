"""The console process: a web server that runs beside the brokers, on a listening socket that the caller provides.

nursery
├── console.run       polls the nodes and runs the demo clients while a page is open
├── signal handler    shuts down on SIGTERM or SIGINT
├── cluster check     shuts down when the cluster is deleted
└── hypercorn         one task for each connection
"""

from __future__ import annotations

import secrets
import signal
import socket
from collections.abc import Sequence

import attrs
import trio
from hypercorn.config import Config
from hypercorn.trio import serve

from raftkafka.console.app import application
from raftkafka.console.console import Console
from raftkafka.console.guard import LOOPBACK_NAMES, AccessPolicy, Guard
from raftkafka.console.records.serdes import Serdes
from raftkafka.console.target import Target

_CLUSTER_CHECK_S = 3.0
"""The interval between checks that the cluster still exists. They are the only work of a console without an open page."""


@attrs.frozen(kw_only=True)
class Options:
    """The startup options of a console."""

    target: Target
    read_only: bool = False
    allowed_hosts: Sequence[str] = ()
    serdes: Serdes | None = None
    token: str = attrs.field(factory=lambda: secrets.token_urlsafe(24))


def run(listener: socket.socket, options: Options) -> None:
    """Serves the console until SIGTERM or SIGINT arrives, or the cluster is deleted."""
    trio.run(_serve, listener, options)


async def _serve(listener: socket.socket, options: Options) -> None:
    console = Console(options.target, read_only=options.read_only, token=options.token, serdes=options.serdes)
    hosts = LOOPBACK_NAMES | {host.lower() for host in options.allowed_hosts}
    app = Guard(
        application(console), AccessPolicy(token=options.token, read_only=options.read_only, hosts=hosts, password=options.target.password)
    )
    config = Config()
    config.bind = [f"fd://{listener.detach()}"]
    config.accesslog = None
    config.errorlog = "-"
    config.loglevel = "WARNING"
    config.include_server_header = False
    config.graceful_timeout = 0.5
    config.h11_max_incomplete_size = 64 << 10
    async with trio.open_nursery() as nursery:
        ended = trio.Event()
        nursery.start_soon(_handle_signals, ended)
        nursery.start_soon(_stop_when_cluster_is_deleted, options.target, ended)
        nursery.start_soon(console.run)
        await serve(app, config, shutdown_trigger=ended.wait, mode="asgi")  # type: ignore[arg-type]  # hypercorn has its own ASGI types
        nursery.cancel_scope.cancel()


async def _handle_signals(ended: trio.Event) -> None:
    with trio.open_signal_receiver(signal.SIGTERM, signal.SIGINT) as signals:
        async for _ in signals:
            ended.set()


async def _stop_when_cluster_is_deleted(target: Target, ended: trio.Event) -> None:
    """Shuts the console down when the cluster's files have been missing for a few seconds, whatever removed them."""
    if target.name is None:
        return
    misses = 0
    while misses < 2:  # One miss is not enough, because a cluster may be deleted and created again at once.
        await trio.sleep(_CLUSTER_CHECK_S)
        misses = misses + 1 if target.layout() is None else 0
    ended.set()
