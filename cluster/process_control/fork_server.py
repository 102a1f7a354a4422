"""Starts nodes by forking a process that has imported the broker once, so that three nodes start almost as fast as one.

That process (`raftkafka.cli.fork_server`) receives each node's arguments over a socket. It exits when the socket closes, and its nodes keep
running. Where forking is not safe (`can_fork_brokers`), as on macOS, each node starts as a separate program.
"""

from __future__ import annotations

import contextlib
import importlib
import json
import socket
import subprocess
from collections.abc import Iterator, Sequence
from types import TracebackType

from raftkafka import launcher
from raftkafka.base.program import module, program
from raftkafka.cluster.process_control.environment import development_environment
from raftkafka.cluster.process_control.processes import Launch, launch_program
from raftkafka.operating_system import can_fork_brokers

COMMAND_LINE_BYTES = 4096
"""A forked node overwrites the server's command line with its own, so the server's is padded to this length."""
_RESPONSE_TIMEOUT_S = 60.0


class ForkServer:
    """The handle of a fork server process. Pass its `launch` method to `Nodes`."""

    def __init__(self) -> None:
        self._ours, theirs = socket.socketpair()
        self._ours.settimeout(_RESPONSE_TIMEOUT_S)
        self._process: subprocess.Popen[bytes] | None = None
        self._is_ready = False
        with theirs:
            if can_fork_brokers():
                command = module("raftkafka.cli.fork_server", str(theirs.fileno()), " " * COMMAND_LINE_BYTES)
                self._process = launcher.launch(
                    command, output=subprocess.DEVNULL, env=development_environment(), pass_fds=(theirs.fileno(),)
                )

    def launch(self, command: Sequence[str], /, *, log: int, sockets: Sequence[tuple[str, int]]) -> int:
        """Implements `Launch`. If the fork server has exited or timed out, the node starts as a new program and can log any problem."""
        own = program()
        response = b""
        if self._process is not None and list(command[: len(own)]) == own:
            order = json.dumps({"arguments": command[len(own) :], "options": [option for option, _ in sockets]}).encode() + b"\n"
            try:
                # Sockets that wait in the queue of a server that is still importing would keep their ports after this process is killed.
                self._is_ready = self._is_ready or bool(self._ours.recv(1))
                socket.send_fds(self._ours, [order], [log, *(descriptor for _, descriptor in sockets)])
                response = self._ours.recv(32)
            except OSError:
                self._hang_up()  # A late response would pass for that of the next request. A node that cannot send it exits instead.
        return int(response) if response else launch_program(command, log=log, sockets=sockets)

    def close(self) -> None:
        """Stops the fork server. Its nodes keep running."""
        self._hang_up()
        self._ours.close()
        if self._process is not None:
            self._process.wait()

    def _hang_up(self) -> None:
        with contextlib.suppress(OSError):
            self._ours.shutdown(socket.SHUT_RDWR)  # Unlike `close`, this takes effect while a forked child holds the socket.

    def __enter__(self) -> ForkServer:
        return self

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None) -> None:
        self.close()


def preload_client() -> None:
    """Imports the client code that polls the nodes. Callers do this while the fork server imports the broker."""
    importlib.import_module("raftkafka.cluster.view")


@contextlib.contextmanager
def fastest_launch(node_count: int) -> Iterator[Launch]:
    """Yields the `Launch` that starts so many nodes soonest."""
    if node_count <= 1:
        yield launch_program
        return
    with ForkServer() as server:
        preload_client()
        yield server.launch
