"""The console process of a cluster. It runs beside the nodes, survives their failures, and stops with the cluster.

    .raftkafka/dev/console.json     its pid and URL
    .raftkafka/dev/console.log      its error output

Invariants
- The socket listens before the process starts, so a browser that connects at once waits briefly instead of being refused.
- A pid counts as the console's only while its command line is that of this cluster's console.
"""

from __future__ import annotations

import errno
import json
import os
import signal
import socket
import time
from collections.abc import Sequence

import attrs

from raftkafka.base.atomic_files import write_atomically
from raftkafka.base.program import program
from raftkafka.cluster.layout import HOST, ClusterLayout
from raftkafka.cluster.ports import is_shadowing
from raftkafka.cluster.process_table import command_line_of
from raftkafka.launcher import detach, launch

CONSOLE_FILE = "console.json"
CONSOLE_LOG = "console.log"
PORTS = range(9080, 9180)
"""The console uses the first free port in this range."""

_BACKLOG = 64
_STOP_TIMEOUT_S = 3.0


@attrs.frozen(kw_only=True)
class ConsoleProcess:
    """A running console."""

    pid: int
    address: str


def listen(host: str, ports: Sequence[int]) -> socket.socket:
    """Returns a socket that listens on the first free port. Raises `OSError` if none is free."""
    rejected: OSError | None = None
    for port in ports:
        listener = socket.socket(socket.AF_INET6 if ":" in host else socket.AF_INET, socket.SOCK_STREAM)
        listener.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        try:
            if is_shadowing(port):
                raise OSError(errno.EADDRINUSE, os.strerror(errno.EADDRINUSE))
            listener.bind((host, port))
            listener.listen(_BACKLOG)
        except OSError as error:
            listener.close()
            rejected = error
            continue
        return listener
    assert rejected is not None
    raise rejected


def address_of(listener: socket.socket) -> str:
    """Returns the console's URL."""
    host, port = listener.getsockname()[:2]
    return f"http://{f'[{host}]' if ':' in host else host}:{port}"


def start_console(layout: ClusterLayout) -> str | None:
    """Starts the console unless it is running, and returns its URL without waiting. Returns None if no port is free."""
    running = console_of(layout)
    if running is not None:
        return running.address
    try:
        listener = listen(HOST, PORTS)
    except OSError:
        return None
    with listener, (layout.directory / CONSOLE_LOG).open("ab") as log:
        address = address_of(listener)
        command = program("console", "--name", layout.name, "--listen-fd", str(listener.fileno()))
        pid = detach(launch(command, output=log.fileno(), pass_fds=[listener.fileno()]))
    write_atomically(layout.directory / CONSOLE_FILE, json.dumps({"pid": pid, "address": address}) + "\n")
    return address


def console_of(layout: ClusterLayout) -> ConsoleProcess | None:
    """Returns the cluster's running console, or None."""
    try:
        stored = json.loads((layout.directory / CONSOLE_FILE).read_text())
        found = ConsoleProcess(pid=int(stored["pid"]), address=str(stored["address"]))
    except (OSError, ValueError, KeyError, TypeError):
        return None
    return found if f"console --name {layout.name} " in command_line_of(found.pid) else None


def stop_console(layout: ClusterLayout) -> None:
    """Stops the cluster's console, if it is running."""
    running = console_of(layout)
    if running is None:
        return
    deadline = time.monotonic() + _STOP_TIMEOUT_S
    number = signal.SIGTERM
    while console_of(layout) is not None:
        try:
            os.kill(running.pid, number)
        except ProcessLookupError:
            break
        time.sleep(0.02)
        if time.monotonic() > deadline:
            number = signal.SIGKILL
    (layout.directory / CONSOLE_FILE).unlink(missing_ok=True)
