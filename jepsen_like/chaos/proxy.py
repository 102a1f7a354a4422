"""Injects network faults between unmodified processes, with a TCP proxy in front of each listener that can block or delay traffic.

    proxies = Proxies(pids=lambda: {1: 4711, 2: 4712})
    port = proxies.add(node_id=2, target_port=9093)      other nodes reach port 9093 of node 2 through this port
    proxies.shape(cuts={(1, 2)}, delays_ms={(2, 1): 50}) blocks traffic from node 1 to node 2, and delays the reverse by 50 ms
    proxies.close()

Invariants
- A proxy identifies a node by the process that owns the connection. A connection from any other process is never blocked, so a run checks
  `unidentified` before it injects faults.
- Blocked bytes are not lost. They are delivered in order when the partition heals, as TCP retransmission would do. The close of a
  connection is delayed in the same way.
- The event loop runs in its own thread. Only that thread reads or replaces the network faults.
"""

from __future__ import annotations

import math
import threading
from collections.abc import Callable, Iterable, Mapping

import trio

from raftkafka.cluster.faults.conditions import Link
from raftkafka.cluster.layout import HOST
from raftkafka.cluster.network.ports import listen
from raftkafka.cluster.process_control.process_table import has_connection
from raftkafka.cluster.threads import BackgroundThread

_CHUNK_BYTES = 64 * 1024
_MAX_BUFFERED_CHUNKS = 256


def node_of_connection(*, peer_port: int, local_port: int, pids: Mapping[int, int]) -> int | None:
    """The id of the node whose process has a connection from `peer_port` to `local_port`, if any. `pids` maps node ids to process ids."""
    return next((node_id for node_id, pid in pids.items() if has_connection(pid, from_port=peer_port, to_port=local_port)), None)


class Proxies:
    """All proxies of one cluster, on one event loop in a thread."""

    def __init__(self, *, pids: Callable[[], Mapping[int, int]]) -> None:
        self._pids = pids
        self._cuts: frozenset[Link] = frozenset()
        self._delays_ms: Mapping[Link, int] = {}
        self._identified: set[int] = set()
        self._ready = threading.Event()
        self._thread = BackgroundThread(trio.run, args=(self._serve,), name="proxies")
        self._thread.start()
        self._ready.wait()

    def add(self, *, node_id: int, target_port: int) -> int:
        """Starts a proxy in front of a port of this node, and returns the port of the proxy."""
        return trio.from_thread.run(self._add, node_id, target_port, trio_token=self._token)

    def shape(self, *, cuts: Iterable[Link], delays_ms: Mapping[Link, int]) -> None:
        """Replaces the network faults. `cuts` are the blocked (from, to) links, and `delays_ms` the added latencies."""
        trio.from_thread.run_sync(self._set, frozenset(cuts), dict(delays_ms), trio_token=self._token)

    def unidentified(self) -> list[int]:
        """The running nodes from which no proxy has recognised a connection yet. Partitions and delays may have no effect on them."""
        return [node_id for node_id in self._pids() if node_id not in self._identified]

    def close(self) -> None:
        """Closes every connection and stops the thread."""
        if self._thread.is_alive():
            trio.from_thread.run_sync(self._nursery.cancel_scope.cancel, trio_token=self._token)
            self._thread.join()

    async def _serve(self) -> None:
        self._token = trio.lowlevel.current_trio_token()
        self._changed = trio.Event()
        async with trio.open_nursery() as self._nursery:
            self._nursery.start_soon(trio.sleep, math.inf)
            self._ready.set()

    def _set(self, cuts: frozenset[Link], delays_ms: Mapping[Link, int]) -> None:
        self._cuts = cuts
        self._delays_ms = delays_ms
        self._changed.set()
        self._changed = trio.Event()

    async def _add(self, node_id: int, target_port: int) -> int:
        listener = trio.SocketListener(trio.socket.from_stdlib_socket(listen(HOST, 0)))
        port: int = listener.socket.getsockname()[1]

        async def connected(stream: trio.SocketStream) -> None:
            try:
                peer_port = stream.socket.getpeername()[1]
            except OSError:  # the node has reset the connection already, for example because it was killed
                await stream.aclose()
                return
            from_id = node_of_connection(peer_port=peer_port, local_port=port, pids=self._pids())
            if from_id is not None:
                self._identified.add(from_id)
            await self._carry(stream, target_port, there=(from_id or -1, node_id))

        self._nursery.start_soon(trio.serve_listeners, connected, [listener])
        return port

    async def _carry(self, client: trio.SocketStream, target_port: int, *, there: Link) -> None:
        """Forwards one connection in both directions until either side closes it."""
        back = (there[1], there[0])
        async with client:
            await self._open(there)
            try:
                server = await trio.open_tcp_stream(HOST, target_port)
            except OSError:
                return
            async with server, trio.open_nursery() as nursery:

                async def pump(source: trio.SocketStream, target: trio.SocketStream, pair: Link) -> None:
                    await self._pump(source, target, pair)
                    nursery.cancel_scope.cancel()

                nursery.start_soon(pump, client, server, there)
                nursery.start_soon(pump, server, client, back)

    async def _pump(self, source: trio.SocketStream, target: trio.SocketStream, pair: Link) -> None:
        """Forwards bytes in one direction. Returns when the stream has ended and all its bytes are forwarded."""
        put, take = trio.open_memory_channel[tuple[float, bytes]](_MAX_BUFFERED_CHUNKS)

        async def receive() -> None:
            async with put:
                data = b"-"
                while data:
                    try:
                        data = bytes(await source.receive_some(_CHUNK_BYTES))
                    except (trio.BrokenResourceError, trio.ClosedResourceError):
                        data = b""
                    delay_s = self._delays_ms.get(pair, 0) / 1000
                    await put.send((trio.current_time() + delay_s, data))

        async with trio.open_nursery() as nursery:
            nursery.start_soon(receive)
            async for due, data in take:
                await trio.sleep_until(due)
                await self._open(pair)
                try:
                    await target.send_all(data)
                except (trio.BrokenResourceError, trio.ClosedResourceError):
                    nursery.cancel_scope.cancel()
                    return

    async def _open(self, pair: Link) -> None:
        """Waits until this link is not blocked."""
        while pair in self._cuts:
            await self._changed.wait()
