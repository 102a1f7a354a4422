"""A server that runs a `FakeNode`, and a simple client for it."""

from __future__ import annotations

import contextlib
import struct
from collections.abc import AsyncIterator, Mapping
from pathlib import Path
from typing import Any

import attrs
import trio

from raftkafka.base.ids import NodeId
from raftkafka.broker.network.connection import Connection
from raftkafka.broker.network.peer_identity import NotAPeer
from raftkafka.cluster.waiting import TIMEOUT_S
from raftkafka.server.clock import NodeClock
from raftkafka.server.disk import PosixDisk
from raftkafka.server.listeners import AdmissionControl, Identify
from raftkafka.server.log import ServerLog
from raftkafka.server.poller import Poller
from raftkafka.server.server import run_server
from raftkafka.server.settings import ListenerAddress, ServerSettings
from raftkafka.server.tls import ListenerTls

from .fake_node import FakeNode

NODE_TWO = b"e from node 2"


class RecordingLog(ServerLog):
    """Collects log events in `lines` instead of writing them."""

    def __init__(self) -> None:
        super().__init__(node_id=1)
        self.lines: list[tuple[str, dict[str, Any]]] = []

    def _write(self, level: str, event: str, fields: Mapping[str, Any]) -> None:
        self.lines.append((event, dict(fields)))

    def reasons(self) -> list[str]:
        return [str(fields.get("reason")) for _, fields in self.lines]


@attrs.define(eq=False)
class RunningServer:
    """A running server."""

    node: FakeNode
    log: RecordingLog
    port: int
    directory: Path
    disk: PosixDisk

    async def connect(self) -> Client:
        return Client(await trio.open_tcp_stream("127.0.0.1", self.port))


def node_two_by_name(connection: Connection, frame: memoryview) -> NodeId | NotAPeer:
    """Identifies the sender of `NODE_TWO` as node 2."""
    return NodeId(2) if frame == NODE_TWO else NotAPeer.CLIENT


@contextlib.asynccontextmanager
async def running_server(
    directory: Path,
    *,
    node: FakeNode | None = None,
    admission_control: AdmissionControl | None = None,
    identify: Identify = node_two_by_name,
    tls: ListenerTls | None = None,
    **settings: Any,
) -> AsyncIterator[RunningServer]:
    """Runs a server during the `async with` block. If the server fails, its exception is raised."""
    node = node or FakeNode()
    log = RecordingLog()
    disk = PosixDisk(str(directory))
    address = ListenerAddress(name="PLAINTEXT", host="127.0.0.1", port=0)
    bound: list[ListenerAddress] = []
    ready = trio.Event()
    clock = NodeClock()

    def listening(addresses: tuple[ListenerAddress, ...]) -> None:
        bound.extend(addresses)
        ready.set()

    async def run() -> None:
        await run_server(
            clock=clock,
            poller=poller,
            node=node,
            disk=disk,
            settings=ServerSettings(listeners=(address,), **settings),
            log=log,
            admission_control=admission_control,
            identify=identify,
            tls=tls,
            faults_path=str(directory / "faults.json"),
            listening=listening,
        )

    with contextlib.closing(Poller(clock.now_ms)) as poller:
        async with trio.open_nursery() as nursery:
            nursery.start_soon(run)
            await ready.wait()
            yield RunningServer(node, log, bound[0].port, directory, disk)
            nursery.cancel_scope.cancel()


class Client:
    """Sends and receives frames."""

    def __init__(self, stream: trio.SocketStream) -> None:
        self.stream = stream
        self._received = bytearray()

    async def send(self, payload: bytes) -> None:
        await self.stream.send_all(framed(payload))

    async def receive(self) -> bytes:
        """Returns the payload of the next frame. Raises `EndOfChannel` if the server has closed the connection."""
        with trio.fail_after(TIMEOUT_S):
            (size_bytes,) = struct.unpack(">i", await self._exactly(4))
            return await self._exactly(size_bytes)

    async def round_trip(self, payload: bytes) -> bytes:
        await self.send(payload)
        return await self.receive()

    async def closed_by_server(self) -> bool:
        """Waits for the server to close the connection, and discards any bytes until then."""
        try:
            with trio.fail_after(TIMEOUT_S):
                while await self.stream.receive_some():
                    pass
        except trio.BrokenResourceError:
            pass
        return True

    async def _exactly(self, count: int) -> bytes:
        while len(self._received) < count:
            chunk = await self.stream.receive_some(1 << 20)
            if not chunk:
                raise trio.EndOfChannel
            self._received += chunk
        taken = bytes(self._received[:count])
        del self._received[:count]
        return taken


def framed(payload: bytes) -> bytes:
    return struct.pack(">i", len(payload)) + payload
