"""The parent's ends of the control sockets of a temporary cluster (`raftkafka.server.control_socket`).

A node accepts rules that alter its responses only over this socket, and exits when the socket closes.
"""

from __future__ import annotations

import contextlib
import json
import socket
import threading
from collections.abc import Iterator, Mapping
from typing import Any

from raftkafka.cluster.layout import ClusterError

RESPONSE_TIMEOUT_S = 60.0
"""A node responds only after it has started, which can take long on a busy machine."""


class ControlSockets:
    """One control socket for each node process."""

    def __init__(self) -> None:
        self._sockets: dict[int, socket.socket] = {}
        self._installed: dict[int, set[int]] = {}
        self._lock = threading.RLock()

    @contextlib.contextmanager
    def opened(self, node_id: int) -> Iterator[int]:
        """Yields the descriptor that the node's new process must inherit."""
        ours, theirs = socket.socketpair()
        ours.settimeout(RESPONSE_TIMEOUT_S)
        with self._lock, theirs:
            if node_id in self._sockets:
                self._sockets[node_id].close()
            self._sockets[node_id], self._installed[node_id] = ours, set()
            yield theirs.fileno()

    def set_rules(self, node_id: int, rules: Mapping[int, Mapping[str, Any]]) -> None:
        """Installs and removes rules until the node has exactly these, by number."""
        with self._lock:
            installed = self._installed.get(node_id, set())
            for number in sorted(installed - rules.keys()):
                self.send(node_id, {"withdraw": number})
            for number in sorted(rules.keys() - installed):
                self.send(node_id, {"order": number, **rules[number]})
            self._installed[node_id] = set(rules)

    def send(self, node_id: int, command: Mapping[str, Any]) -> None:
        """Sends a command, and waits until the node has executed it or has exited. The node must not be paused."""
        with self._lock:
            control_socket = self._sockets[node_id]
            try:
                control_socket.sendall(json.dumps(command).encode() + b"\n")
                response = b""
                while not response.endswith(b"\n"):
                    piece = control_socket.recv(4096)
                    if not piece:
                        return
                    response += piece
            except TimeoutError:
                raise ClusterError(f"node {node_id} does not respond on its control socket.") from None
            except OSError:
                return
        if rejected := json.loads(response).get("refused"):
            raise ClusterError(f"node {node_id}: {rejected}")

    def close(self) -> None:
        """Closes all sockets, which makes the running nodes exit."""
        for control_socket in list(self._sockets.values()):
            control_socket.close()
