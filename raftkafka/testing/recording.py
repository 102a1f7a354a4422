"""Records the trace of a test cluster. It buffers each node's trace stream, and parses it only when a report is written.

Invariant: the buffer is bounded in age and in bytes. The oldest data is dropped first.
"""

from __future__ import annotations

import json
import time
from collections import deque
from collections.abc import Sequence
from pathlib import Path

import trio

from raftkafka.base.atomic_files import write_atomically
from raftkafka.cluster.faults.active_fault import FaultRecord
from raftkafka.cluster.folder.node_files import http_address, settings_of
from raftkafka.cluster.layout import ClusterLayout
from raftkafka.faults.kinds import KINDS
from raftkafka.security.basic import authorization
from raftkafka.testing.merged_trace import MergedTrace
from raftkafka.trace.page import page

KEPT_S = 300.0
KEPT_BYTES = 64 << 20
RECONNECT_S = 0.1


class Recording:
    """Collects the nodes' traces (`follow`) and the injected faults, and writes them as a web page."""

    trace_delay_s = 0.25
    """The delay with which an event appears in the nodes' trace streams."""

    def __init__(self, layout: ClusterLayout, faults: Sequence[FaultRecord]) -> None:
        """`faults` is a list that grows while the cluster runs."""
        self._layout = layout
        self._lines: deque[tuple[float, bytes]] = deque()
        self._bytes = 0
        now_us = _now_us()
        self._machines = [(now_us, _name(node.node_id), "up") for node in layout.nodes]
        self._faults = faults

    async def follow(self) -> None:
        """Reads the nodes' trace streams until it is cancelled."""
        async with trio.open_nursery() as nursery:
            for node in self._layout.nodes:
                if address := http_address(node):
                    nursery.start_soon(self._follow, address, settings_of(node).get("http.listener.password"))

    def node_states(self, node_ids: Sequence[int], state: str) -> None:
        """Records that these nodes are now `up`, `paused` or `down`."""
        self._machines += [(_now_us(), _name(node_id), state) for node_id in node_ids]

    def write(self, path: Path, *, title: str, since_s: float) -> Path:
        """Writes the page for the buffered trace since the Unix time `since_s`."""
        lines = list(self._lines)
        since_us = int(max(since_s, lines[0][0] if lines else 0.0) * 1e6)
        joined = MergedTrace([_name(node.node_id) for node in self._layout.nodes], since_us=since_us)
        for _, line in lines:
            joined.take(json.loads(line))
        faults = [record for record in list(self._faults) if not KINDS[record.kind].is_node_state]
        path.parent.mkdir(parents=True, exist_ok=True)
        write_atomically(path, page(title, joined.content(title=title, faults=faults, machines=self._machines)))
        return path

    async def _follow(self, address: str, password: str | None) -> None:
        """Reads one node's trace stream, and reconnects after the node restarts."""
        host, _, port = address.rpartition(":")
        credentials = f"Authorization: {authorization('admin', password)}\r\n" if password else ""
        while True:
            try:
                async with await trio.open_tcp_stream(host, int(port)) as stream:
                    await stream.send_all(f"GET /film HTTP/1.0\r\nHost: {address}\r\n{credentials}\r\n".encode())
                    received = bytearray()
                    async for piece in stream:
                        received += piece
                        *lines, rest = received.split(b"\n")
                        received = bytearray(rest)
                        for line in lines:
                            if line.startswith(b"{"):  # skips the HTTP response headers
                                self._keep(bytes(line))
            except (OSError, trio.BrokenResourceError):
                pass
            await trio.sleep(RECONNECT_S)

    def _keep(self, line: bytes) -> None:
        now_s = time.time()
        self._lines.append((now_s, line))
        self._bytes += len(line)
        while self._bytes > KEPT_BYTES or now_s - self._lines[0][0] > KEPT_S:
            self._bytes -= len(self._lines.popleft()[1])


def _name(node_id: int) -> str:
    return f"n{node_id}"


def _now_us() -> int:
    return time.time_ns() // 1000
