"""The console process of a cluster. It runs beside the nodes, survives their failures, and stops with the cluster.

    .raftkafka/dev/console.json     its pid and URL
    .raftkafka/dev/console.log      its error output

Invariants
- The socket listens before the process starts, so a browser that connects at once waits briefly instead of being refused.
- A pid counts as the console's only while its command line and its clusters' home are those of this cluster's console.
"""

from __future__ import annotations

import contextlib
import json
import os
import socket
from collections.abc import Sequence
from pathlib import Path

import attrs

from raftkafka.base.atomic_files import write_atomically
from raftkafka.base.program import program
from raftkafka.cluster.layout import HOME_VARIABLE, HOST, OWN_HOME, ClusterLayout
from raftkafka.cluster.network.ports import listen
from raftkafka.cluster.process_control.process_table import end_process, own_commands, path_in_process
from raftkafka.launcher import detach, launch

CONSOLE_FILE = "console.json"
CONSOLE_LOG = "console.log"
PORTS = range(9080, 9180)
"""The console uses the first free port in this range."""

_STOP_TIMEOUT_S = 3.0


@attrs.frozen(kw_only=True)
class ConsoleProcess:
    """A running console."""

    pid: int
    address: str


def listen_on_first(host: str, ports: Sequence[int]) -> socket.socket:
    """Returns a socket that listens on the first free port. Raises `OSError` if none is free."""
    for port in ports[:-1]:
        with contextlib.suppress(OSError):
            return listen(host, port)
    return listen(host, ports[-1])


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
        listener = listen_on_first(HOST, PORTS)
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
    found = _recorded(layout.directory)
    return found if found is not None and found.pid in _console_pids(layout.directory) else None


def stop_console(directory: Path) -> None:
    """Stops the console of the cluster in this directory, if it is running."""
    for pid in _console_pids(directory):
        end_process(pid, grace_s=_STOP_TIMEOUT_S)
    (directory / CONSOLE_FILE).unlink(missing_ok=True)


def restart_console(layout: ClusterLayout) -> str | None:
    """Restarts the console if the cluster has one, and returns its URL. The record is kept, so that an interrupted call can be repeated."""
    if _recorded(layout.directory) is None:
        return None
    for pid in _console_pids(layout.directory):
        end_process(pid, grace_s=_STOP_TIMEOUT_S)
    return start_console(layout)


def stop_unrecorded_consoles(directory: Path) -> None:
    """Stops the consoles whose record was deleted, or was never written because their command was interrupted."""
    recorded = _recorded(directory)
    for pid in _console_pids(directory):
        if recorded is None or pid != recorded.pid:
            end_process(pid, grace_s=_STOP_TIMEOUT_S)


def _recorded(directory: Path) -> ConsoleProcess | None:
    try:
        stored = json.loads((directory / CONSOLE_FILE).read_text())
        return ConsoleProcess(pid=int(stored["pid"]), address=str(stored["address"]))
    except (OSError, ValueError, KeyError, TypeError):
        return None


def _console_pids(directory: Path) -> list[int]:
    """Returns the consoles that a command has started for this cluster, and not for one of the same name in another directory."""
    pids = [pid for pid, arguments in own_commands("console") if arguments[:3] == ["--name", directory.name, "--listen-fd"]]
    homes = {pid: path_in_process(pid, variable=HOME_VARIABLE, default=OWN_HOME) for pid in pids}
    return [pid for pid, home in homes.items() if home is not None and os.path.realpath(home) == os.path.realpath(directory.parent)]
