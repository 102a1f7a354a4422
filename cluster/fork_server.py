"""Starts nodes as copies of a process that has loaded the program once: three are there in little more than the time of one.

That process (`raftkafka.cli.fork_server`) is told over a socket which node to become, and ends when the socket is closed; its nodes go on.
Where forking is not safe (`can_fork_brokers`), as on macOS, each node starts as a separate program.
"""

from __future__ import annotations

import contextlib
import importlib
import json
import socket
import subprocess
from collections.abc import Sequence
from types import TracebackType

from raftkafka import launcher
from raftkafka.base.program import module, program
from raftkafka.cluster.environment import development_environment
from raftkafka.cluster.layout import NodeLayout
from raftkafka.cluster.processes import launched, start_process
from raftkafka.operating_system import can_fork_brokers

ROOM_BYTES = 4096
"""The command line of a node takes the place of the server's own, which is made so long."""
_ANSWER_TIMEOUT_S = 60.0


class ForkServer:
    """`launch` is for `start_process`."""

    def __init__(self) -> None:
        self._ours, theirs = socket.socketpair()
        self._ours.settimeout(_ANSWER_TIMEOUT_S)
        self._process: subprocess.Popen[bytes] | None = None
        with theirs:
            if can_fork_brokers():
                command = module("raftkafka.cli.fork_server", str(theirs.fileno()), " " * ROOM_BYTES)
                self._process = launcher.launch(
                    command, output=subprocess.DEVNULL, env=development_environment(), pass_fds=(theirs.fileno(),)
                )

    def launch(self, command: Sequence[str], /, *, log: int, leash: int | None) -> int:
        """See `Launch`. If the server is gone the node is started without it, and can say in its log what is wrong."""
        own = program()
        answer = b""
        if self._process is not None and list(command[: len(own)]) == own:
            order = json.dumps(command[len(own) :]).encode() + b"\n"
            try:
                socket.send_fds(self._ours, [order], [log] if leash is None else [log, leash])
                answer = self._ours.recv(32)
            except OSError:
                pass
        return int(answer) if answer else launched(command, log=log, leash=leash)

    def close(self) -> None:
        """Lets the server end, and its nodes go on."""
        with contextlib.suppress(OSError):
            self._ours.shutdown(socket.SHUT_WR)  # Unlike `close`, this takes effect while a forked child holds the socket.
        self._ours.close()
        if self._process is not None:
            self._process.wait()

    def __enter__(self) -> ForkServer:
        return self

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None) -> None:
        self.close()


def load_what_asks() -> None:
    """Loads what a node is asked with, for use while the server loads a node's program."""
    importlib.import_module("raftkafka.cluster.snapshot")


def start_together(nodes: Sequence[NodeLayout]) -> None:
    """Starts the processes of these nodes."""
    if len(nodes) == 1:
        start_process(nodes[0])
        return
    with ForkServer() as server:
        load_what_asks()
        for node in nodes:
            start_process(node, launch=server.launch)
