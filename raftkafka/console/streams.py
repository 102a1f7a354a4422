"""Serves a stream of JSON events both over a WebSocket and as server-sent events, at the same path.

The pages use the WebSocket. A browser opens at most six HTTP/1.1 connections to a host, so six tabs with server-sent events would block
every other request. Server-sent events remain for scripts, and for pages behind a proxy that does not forward WebSockets.
"""

from __future__ import annotations

import contextlib
from collections.abc import Awaitable, Callable

import trio
from starlette.requests import Request
from starlette.routing import BaseRoute, Route, WebSocketRoute
from starlette.types import ASGIApp, Receive, Scope, Send
from starlette.websockets import WebSocket, WebSocketDisconnect

Emit = Callable[[str], Awaitable[None]]
"""Sends one event, which is a line of JSON. An empty event only keeps the connection alive."""
Stream = Callable[[Emit], Awaitable[None]]
"""Emits events until it is cancelled."""

_HEADERS = ((b"content-type", b"text/event-stream; charset=utf-8"), (b"cache-control", b"no-store"))


def stream_routes(path: str, stream: Stream) -> list[BaseRoute]:
    """Returns the two routes of a stream."""

    async def send_events(scope: Scope, receive: Receive, send: Send) -> None:
        async def emit(event: str) -> None:
            text = f"data: {event}\n\n" if event else ": still here\n\n"
            await send({"type": "http.response.body", "body": text.encode("utf-8", "replace"), "more_body": True})

        await send({"type": "http.response.start", "status": 200, "headers": _HEADERS})
        await _until_disconnected(stream, emit, receive)

    async def over_http(_: Request) -> ASGIApp:
        return send_events

    async def over_websocket(websocket: WebSocket) -> None:
        async def emit(event: str) -> None:
            with contextlib.suppress(WebSocketDisconnect):
                await websocket.send_text(event)

        # The page offers its token as the subprotocol, and a browser requires the response to repeat it.
        await websocket.accept(subprotocol=next(iter(websocket.scope["subprotocols"]), None))
        await _until_disconnected(stream, emit, websocket.receive)

    return [Route(path, over_http), WebSocketRoute(path, over_websocket)]


async def _until_disconnected(stream: Stream, emit: Emit, receive: Receive) -> None:
    async with trio.open_nursery() as nursery:
        nursery.start_soon(stream, emit)
        while (await receive())["type"] not in ("http.disconnect", "websocket.disconnect"):
            pass
        nursery.cancel_scope.cancel()
