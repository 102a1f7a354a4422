"""The live trace of the cluster. The console reads each node's trace (`GET /film`) and forwards it to the trace viewer.

Only clusters that `make cluster` started can be traced. A node records its trace only while a page shows it.
"""

from __future__ import annotations

import json
import re
from collections.abc import Callable
from typing import Any

import trio
from starlette.requests import Request
from starlette.responses import Response
from starlette.routing import BaseRoute, Route

from raftkafka.cluster.folder.node_files import http_address
from raftkafka.cluster.state.nodes import NodeHealth, NodeSnapshot
from raftkafka.cluster.state.partitions import PartitionCounts
from raftkafka.cluster.state.snapshot import Snapshot
from raftkafka.console.console import Console
from raftkafka.console.polling.lag import TotalLag
from raftkafka.console.polling.node_http import read_page
from raftkafka.console.streams import Emit, stream_routes
from raftkafka.console.target import CLIENT_ID, Target
from raftkafka.trace.messages import Kind
from raftkafka.trace.page import empty_page, live_page

RECONNECT_S = 0.2
NODE_STATE_INTERVAL_S = 0.1
_LINE_BYTES = 8 << 20
_BIDI_CONTROLS = re.compile(r"[\u061c\u200e\u200f\u202a-\u202e\u2066-\u2069]")
_MAX_BUFFERED_LINES = 100
"""The number of trace lines that are buffered for a slow page. When the buffer is full, the console stops reading and the nodes drop more
events.
"""


def routes(console: Console) -> list[BaseRoute]:
    """Returns the routes of this module."""

    async def show(_: Request) -> Response:
        return Response(live_page(_title(console)), 200, {"cache-control": "no-store"}, "text/html")

    async def empty(_: Request) -> Response:
        return Response(empty_page(_title(console)), 200, {"cache-control": "no-store"}, "text/plain")

    async def film(emit: Emit) -> None:
        await _stream_trace(console, emit)

    return [Route("/film/", show), Route("/film/empty", empty), *stream_routes("/api/film", film)]


def _title(console: Console) -> str:
    return f"cluster {console.target.name}"


async def _stream_trace(console: Console, emit: Emit) -> None:
    """Emits the list of nodes, followed by the trace lines of all nodes as they arrive."""
    layout = console.target.layout()
    node_ids = [node.node_id for node in (layout.nodes if layout is not None else ()) if http_address(node)]
    names = [f"n{node_id}" for node_id in node_ids]
    await emit(json.dumps({"kinds": [kind.value for kind in Kind], "nodes": names, "title": _title(console)}))
    send, receive = trio.open_memory_channel[str](_MAX_BUFFERED_LINES)
    async with console.open_pages.track(), trio.open_nursery() as nursery:
        for node_id in node_ids:
            nursery.start_soon(_follow, console.target, node_id, send.clone())
        nursery.start_soon(_send_node_states, lambda: console.watcher.snapshot, lambda: console.lag.total, send)
        async for line in receive:
            await emit(line)


async def _follow(target: Target, node_id: int, send: trio.MemorySendChannel[str]) -> None:
    """Forwards the trace of one node line by line, and reconnects when the node was down."""
    received = bytearray()

    async def receive(piece: bytes) -> None:
        received.extend(piece)
        if b"\n" in piece:
            *lines, received[:] = received.split(b"\n")
            for line in lines:
                await send.send(_without_bidi_controls(line.decode(errors="replace")))
        elif len(received) > _LINE_BYTES:
            raise OSError(f"a line of the trace is longer than {_LINE_BYTES} bytes")

    while True:
        received.clear()
        if address := target.http_address(node_id):
            await read_page(address, f"/film?without={CLIENT_ID}", password=target.password(), receive=receive)
        await trio.sleep(RECONNECT_S)


def _without_bidi_controls(line: str) -> str:
    """Spells out the characters in a JSON line with which a client id or a group id could reverse the rest of a sentence."""
    return _BIDI_CONTROLS.sub(lambda found: rf"\\u{ord(found[0]):04x}", line)


async def _send_node_states(
    snapshot: Callable[[], Snapshot | None], lag: Callable[[], TotalLag | None], send: trio.MemorySendChannel[str]
) -> None:
    """Sends the process state and the network faults of all nodes, and the numbers that the other views show, from each new snapshot."""
    payload: dict[str, Any] = {}
    while True:
        now = snapshot()
        if now is not None:
            machines = {f"n{node.node_id}": _machine(node) for node in now.nodes}
            total = lag()
            health = {
                **_numbers(now, now.replication.counts),
                "internal": _numbers(now, now.replication.internal_counts),
                "lag": None if total is None else total.records,
                "markers": None if total is None else total.markers,
            }
            current = {"now": now.at_ms * 1000, "machines": machines, "health": health}
            if current != payload:
                payload = current
                await send.send(json.dumps(current))
        await trio.sleep(NODE_STATE_INTERVAL_S)


def _machine(node: NodeSnapshot) -> dict[str, object]:
    """The viewer labels the fault `cut` as "isolated". The other side of a network partition still works, so it does not get that label."""
    process = node.report.process
    faults = [*(["cut"] if node.health is NodeHealth.ISOLATED else []), *(["slow"] if node.report.late else [])]
    return {
        "state": {"running": "up", "paused": "paused"}.get(process.value if process else "", "down"),
        "cut": bool(faults),
        "text": " ".join(faults),
    }


def _numbers(snapshot: Snapshot, counts: PartitionCounts) -> dict[str, int | None]:
    """Returns the viewer's counts. Without current metadata they are lower bounds, and a lower bound of 0 says nothing."""
    numbers = {"under": counts.under_replicated, "offline": counts.offline}
    return {name: count if count or snapshot.is_current else None for name, count in numbers.items()}
