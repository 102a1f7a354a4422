"""The control socket of a node that a test has started. The parent process sends commands on it, and closes it to stop the node.

    {"order": 1, "api_key": 0, "times": 3, "error": 6, "tally": "..."}     add fault rule 1 (`fault_injection`)
    {"withdraw": 1}                                                        remove fault rule 1
    {"reload": true}                                                       read the faults file again (`faults`)

Each command is one line. The response is also one line: `{}`, or `{"refused": reason}`.

Invariant: only the option `--leash`, which names a descriptor inherited from the parent, creates a control socket. No file, config or port
can enable one.
"""

from __future__ import annotations

import json
import socket
from collections.abc import Callable
from typing import Any

import trio

from raftkafka.base.errors import ErrorCode
from raftkafka.broker.node import BrokerNode
from raftkafka.server.driver import NodeHalted
from raftkafka.server.fault_injection import FaultInjectingNode, FaultRule

_LINE_BYTES = 64 * 1024


class ControlSocket:
    """The node's end of the control socket."""

    def __init__(self, descriptor: int, node: BrokerNode) -> None:
        self.node = FaultInjectingNode(node)
        """The wrapper that the server must run in place of the node."""
        self._socket = socket.socket(fileno=descriptor)

    async def serve_commands(self, reload_faults: Callable[[], None]) -> None:
        """Executes commands until the other end is closed, and then raises `NodeHalted`."""
        stream = trio.SocketStream(trio.socket.from_stdlib_socket(self._socket))
        received = bytearray()
        while True:
            try:
                piece = await stream.receive_some(_LINE_BYTES)
            except trio.BrokenResourceError:
                piece = b""
            if not piece:
                raise NodeHalted("the test process that started this node has closed its control socket")
            received += piece
            *lines, rest = received.split(b"\n")
            received = bytearray(rest)
            for line in lines:
                await stream.send_all(json.dumps(self._execute(json.loads(line), reload_faults)).encode() + b"\n")

    def _execute(self, command: dict[str, Any], reload_faults: Callable[[], None]) -> dict[str, Any]:
        match command:
            case {"order": int(number), **rule}:
                error = rule.pop("error", None)
                self.node.rules[number] = FaultRule(error=None if error is None else ErrorCode(error), **rule)
            case {"withdraw": int(number)}:
                self.node.rules.pop(number, None)
            case {"reload": True}:
                reload_faults()
            case _:
                return {"refused": f"unknown command: {command}"}
        return {}
