"""The process that forks nodes (`raftkafka.cluster.fork_server`): it has loaded what a node needs, and waits to be told which to become.

    ["broker", "/tmp/test/node1/server.properties"]      a line for each node, with the descriptors of its log and, if it has one, its leash

Each is answered by its pid. A node that was forked does what `raftkafka` does with these arguments, and is called so.

Invariant: there is nothing here that a copy must not have: no thread, no loop, no open file but the socket.
"""

from __future__ import annotations

import gc
import importlib
import json
import os
import signal
import socket
import sys
from collections.abc import Sequence

from raftkafka.base.program import program
from raftkafka.cli.broker import LEASH
from raftkafka.cli.main import main
from raftkafka.operating_system import set_command_line

LOADED = (
    "ctypes",
    "raftkafka.broker.config.loader",
    "raftkafka.server.main",
    "raftkafka.server.film_route",
    "raftkafka.server.http_door",
    "raftkafka.server.leash",
    "raftkafka.server.metrics_page",
    "raftkafka.broker.handlers.api_versions",
    "raftkafka.broker.handlers.describe_cluster",
)
"""What a node has loaded once it serves."""

_LINE_BYTES = 64 * 1024


def serve(orders: socket.socket) -> list[str]:
    """Forks a node for each order, and returns there with its arguments. Here it goes on until the other end is closed."""
    signal.signal(signal.SIGCHLD, signal.SIG_IGN)  # nobody waits for them
    while True:
        line, descriptors, _, _ = socket.recv_fds(orders, _LINE_BYTES, 2)
        if not line:
            os._exit(0)  # nothing to tidy up
        if os.fork() == 0:
            log, *leash = descriptors
            arguments = [*json.loads(line), *(f"{LEASH}{descriptor}" for descriptor in leash)]
            _become(arguments, log=log)
            orders.sendall(str(os.getpid()).encode())
            orders.close()
            return arguments
        for descriptor in descriptors:
            os.close(descriptor)


def _become(arguments: Sequence[str], *, log: int) -> None:
    """A session, an output and a command line of its own."""
    signal.signal(signal.SIGCHLD, signal.SIG_DFL)
    os.setsid()
    os.dup2(log, 1)
    os.dup2(log, 2)
    os.close(log)
    set_command_line(program(*arguments))


if __name__ == "__main__":
    gc.disable()
    for name in LOADED:
        importlib.import_module(name)
    gc.freeze()  # copies share it with this process for as long as nobody touches it
    main(serve(socket.socket(fileno=int(sys.argv[1]))))
