"""The live trace of the cluster. The console reads each node's trace (`GET /film`) and forwards it to the trace viewer.

Only clusters that `make cluster` started can be traced. A node records its trace only while a page shows it.
"""

from __future__ import annotations

import json
import re
from collections.abc import AsyncIterator, Callable, Sequence
from typing import Any

import trio
from starlette.requests import Request
from starlette.responses import Response
from starlette.routing import Route

from raftkafka.cluster.node_files import http_address
from raftkafka.cluster.node_health import NodeHealth
from raftkafka.cluster.snapshot import PartitionView
from raftkafka.console.console import Console, event_stream
from raftkafka.console.polling.health import PartitionState, node_state, partition_state, serving_nodes
from raftkafka.console.polling.node_http import read_page
from raftkafka.console.polling.watcher import NodeSnapshot, Snapshot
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


def routes(console: Console) -> list[Route]:
    """Returns the routes of this module."""

    async def show(_: Request) -> Response:
        return Response(live_page(_title(console)), 200, {"cache-control": "no-store"}, "text/html")

    async def empty(_: Request) -> Response:
        return Response(empty_page(_title(console)), 200, {"cache-control": "no-store"}, "text/plain")

    async def film(_: Request) -> Response:
        return event_stream(_trace_events(console))

    return [Route("/film/", show), Route("/film/empty", empty), Route("/api/film", film)]


def _title(console: Console) -> str:
    return f"cluster {console.target.name}"


async def _trace_events(console: Console) -> AsyncIterator[str]:
    """Yields the list of nodes, followed by the trace lines of all nodes as they arrive."""
    layout = console.target.layout()
    node_ids = [node.node_id for node in (layout.nodes if layout is not None else ()) if http_address(node)]
    yield _event({"kinds": [kind.value for kind in Kind], "nodes": [f"n{node_id}" for node_id in node_ids], "title": _title(console)})
    send, receive = trio.open_memory_channel[str](_MAX_BUFFERED_LINES)
    async with console.open_pages.track(), trio.open_nursery() as nursery:
        for node_id in node_ids:
            nursery.start_soon(_follow, console.target, node_id, send.clone())
        nursery.start_soon(_send_node_states, lambda: console.watcher.snapshot, lambda: console.lag.total, send)
        async for line in receive:
            yield f"data: {line}\n\n"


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
    snapshot: Callable[[], Snapshot | None], lag: Callable[[], int | None], send: trio.MemorySendChannel[str]
) -> None:
    """Sends the process state and the network faults of all nodes, and the numbers that the other views show, from each new snapshot."""
    payload: dict[str, Any] = {}
    while True:
        now = snapshot()
        if now is not None:
            machines = {f"n{node.node_id}": _machine(now, node) for node in now.nodes}
            own, internal = ([each for each in now.partitions if each.topic.startswith("__") is wanted] for wanted in (False, True))
            health = {**_health(now, own), "internal": _health(now, internal), "lag": lag()}
            current = {"now": now.at_ms * 1000, "machines": machines, "health": health}
            if current != payload:
                payload = current
                await send.send(json.dumps(current))
        await trio.sleep(NODE_STATE_INTERVAL_S)


def _machine(snapshot: Snapshot, node: NodeSnapshot) -> dict[str, object]:
    """The viewer labels the fault `cut` as "isolated". The other side of a network partition still works, so it does not get that label."""
    is_isolated = node_state(node, has_quorum=snapshot.quorum.leader_id >= 0) is NodeHealth.ISOLATED
    faults = [*(["cut"] if is_isolated else []), *(["slow"] if node.late else [])]
    return {
        "state": {"running": "up", "paused": "paused"}.get(node.process.value if node.process else "", "down"),
        "cut": bool(faults),
        "text": " ".join(faults),
    }


def _health(snapshot: Snapshot, partitions: Sequence[PartitionView]) -> dict[str, int | None]:
    """Counts as the Cluster view does. An offline partition may also be under-replicated."""
    if not snapshot.has_metadata:
        return {"under": None, "offline": None}
    serving, has_quorum = serving_nodes(snapshot), snapshot.quorum.leader_id >= 0
    states = [partition_state(each, min_isr=None, serving=serving, has_quorum=has_quorum) for each in partitions]
    return {"under": sum(len(each.isr) < len(each.replicas) for each in partitions), "offline": states.count(PartitionState.OFFLINE)}


def _event(payload: dict[str, Any]) -> str:
    return f"data: {json.dumps(payload)}\n\n"
