"""The leash of a node that was started for a test: a socket that it was born with. Whoever holds the other end gives orders, and by
letting go ends the node.

    {"order": 1, "api_key": 0, "times": 3, "error": 6, "tally": "..."}     answers on purpose (`rules`)
    {"withdraw": 1}
    {"reload": true}                                                       the cuts of the network, read again now

A line for each, answered by one: `{}`, or `{"refused": why}`.

Invariant: a node has no leash but by `--leash`, which names a descriptor that only its parent can give it. No file, setting or port opens
one.
"""

from __future__ import annotations

import json
import socket
from collections.abc import Callable
from typing import Any

import trio

from raftkafka.base.errors import ErrorCode
from raftkafka.broker.node_port import NodePort
from raftkafka.server.driver import NodeHalted
from raftkafka.server.fault_injection import FaultInjectingNode, FaultRule

_LINE_BYTES = 64 * 1024


class ControlSocket:
    """The node's end."""

    def __init__(self, descriptor: int, node: NodePort) -> None:
        self.node = FaultInjectingNode(node)
        """What the shell is to run instead of the node."""
        self._socket = socket.socket(fileno=descriptor)

    async def serve_commands(self, reload_faults: Callable[[], None]) -> None:
        """Carries out what is said; raises `NodeHalted` when nobody holds the other end any more."""
        stream = trio.SocketStream(trio.socket.from_stdlib_socket(self._socket))
        received = bytearray()
        while True:
            try:
                piece = await stream.receive_some(_LINE_BYTES)
            except trio.BrokenResourceError:
                piece = b""
            if not piece:
                raise NodeHalted("whoever started this node for a test has let go of it")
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
                return {"refused": f"this node does not understand {command}"}
        return {}
