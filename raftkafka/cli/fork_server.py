"""The fork server that `raftkafka.cluster.process_control.fork_server` starts. It imports the broker once, and forks a node per request.

The server sends one byte when it is ready. A request is one line of JSON, sent with the file descriptor of the node's log, and with one
more descriptor for each of its options:

    {"arguments": ["broker", "/tmp/test/node1/server.properties"], "options": ["--listen-fd", "--leash"]}

The response is the pid of the new node. The node behaves like `raftkafka` with these arguments, and shows that command line in `ps`.

Invariant: this process holds nothing that a forked child must not inherit: no thread, no event loop, no open file except the socket.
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
from raftkafka.cli.main import main
from raftkafka.operating_system import set_command_line

LOADED = (
    "ctypes",
    "raftkafka.broker.config.loader",
    "raftkafka.server.main",
    "raftkafka.server.trace_route",
    "raftkafka.server.http_server",
    "raftkafka.server.control_socket",
    "raftkafka.server.metrics_page",
    "raftkafka.broker.handlers.api_versions",
    "raftkafka.broker.handlers.describe_cluster",
)
"""The modules that a running node needs."""

_LINE_BYTES = 64 * 1024
_MAX_DESCRIPTORS = 64


def serve(requests: socket.socket) -> list[str]:
    """Forks a node for each request, and returns the node's arguments in the child. The parent loops until the socket is closed."""
    signal.signal(signal.SIGCHLD, signal.SIG_IGN)  # The kernel reaps the children.
    requests.sendall(b"\n")
    while True:
        line, descriptors, _, _ = socket.recv_fds(requests, _LINE_BYTES, _MAX_DESCRIPTORS)
        if not line:
            os._exit(0)  # There is nothing to clean up.
        if os.fork() == 0:
            request, (log, *sockets) = json.loads(line), descriptors
            arguments = [*request["arguments"], *(f"{option}={each}" for option, each in zip(request["options"], sockets, strict=True))]
            _detach(arguments, log=log)
            try:
                requests.sendall(str(os.getpid()).encode())
            except OSError:
                os._exit(1)  # The command was killed, and the next one may have looked for running nodes already.
            requests.close()
            return arguments
        for descriptor in descriptors:
            os.close(descriptor)


def _detach(arguments: Sequence[str], *, log: int) -> None:
    """Gives the forked child its own session, its own stdout and stderr, and its own command line."""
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
    gc.freeze()  # Keeps the collector from writing to pages that the children share.
    main(serve(socket.socket(fileno=int(sys.argv[1]))))
