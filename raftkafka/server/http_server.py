"""The HTTP server of a node (`http.listener`), which exposes metrics and traces to clients that do not speak the Kafka protocol.

Invariants
- The server is read-only. It accepts only GET and HEAD, and no route changes the node.
- An error here affects one request or connection, and never the node. If the address is in use, the server keeps retrying.
- The `Host` header must be an IP address or a name of this host. This stops a web page from reading the endpoint through a local browser
  (DNS rebinding).
- If a password is set, an unauthenticated client learns nothing, not even which routes exist.
- Request bodies are never read. A request with a body gets its response and then the connection closes, so a body cannot be parsed as a
  request.
- Each connection has its own task. A client that does not read blocks no other client, and is disconnected after `SEND_SECONDS`.

h11 parses requests and frames responses (RFC 9112).
"""

from __future__ import annotations

import ipaddress
import re
import socket
import traceback
from collections.abc import Awaitable, Callable, Container, Mapping, Sequence
from http import HTTPStatus

import attrs
import h11
import trio

from raftkafka.broker.config.listeners import HostPort
from raftkafka.security.basic import CHALLENGE, has_password
from raftkafka.server.log import ServerLog

LISTEN_AGAIN_SECONDS = 5.0
MAX_HEAD_BYTES = 16 * 1024
REQUEST_SECONDS = 10.0
"""The time allowed for a request to arrive completely after its first byte."""
IDLE_SECONDS = 180.0
"""How long a connection may wait for its next request. Metrics scrapers usually poll at least once a minute."""
SEND_SECONDS = 30.0
"""A client is disconnected if one write to it takes this long."""
DISCONNECT_ERRORS = (trio.BrokenResourceError, trio.TooSlowError)
"""The exceptions that are raised when the client has disconnected or does not read its response."""
TEXT = "text/plain; charset=utf-8"

_END_OF_HEAD = re.compile(rb"\n\r?\n")
_LONG_WHITESPACE = re.compile(rb"[ \t]{4,}")


class BadRequest(Exception):
    """The request cannot be parsed or is too large. `status` is the HTTP status to respond with."""

    def __init__(self, status: HTTPStatus, reason: str) -> None:
        super().__init__(reason)
        self.status = status


@attrs.frozen(kw_only=True)
class Request:
    """The parts of a request head that this server uses."""

    method: str
    path: str
    query: str = ""
    """The raw query string after the `?`."""
    host: str | None
    authorization: str | None = None
    keeps_open: bool
    """Whether another request may follow on the connection."""


class Exchange:
    """One request and its response. A route either sends a complete response (`respond`) or streams one (`begin`, `send`)."""

    def __init__(self, stream: trio.SocketStream, connection: h11.Connection, request: Request) -> None:
        self.path = request.path
        self.query = request.query
        self.begun = False
        self._keeps_open = request.keeps_open
        self._stream = stream
        self._connection = connection
        self._without_body = request.method == "HEAD"

    async def respond(
        self, body: str, *, content_type: str = TEXT, status: HTTPStatus = HTTPStatus.OK, headers: Sequence[tuple[str, str]] = ()
    ) -> None:
        """Sends a complete response."""
        payload = body.encode()
        await self._write(self._head(status, content_type, ("Content-Length", str(len(payload))), *headers), *self._body(payload))

    async def begin(self, *, content_type: str) -> None:
        """Starts a response of unknown length. `send` adds to it, and it ends when the route returns."""
        await self._write(self._head(HTTPStatus.OK, content_type))

    async def send(self, piece: str) -> None:
        """Sends part of the body. Waits while the client does not read; raises one of `DISCONNECT_ERRORS` when it has disconnected."""
        await self._write(*self._body(piece.encode()))

    async def end(self) -> None:
        """Ends the response."""
        await self._write(h11.EndOfMessage())

    def _head(self, status: HTTPStatus, content_type: str, *headers: tuple[str, str]) -> h11.Response:
        self.begun = True
        always = [("Content-Type", content_type), ("Cache-Control", "no-store"), ("X-Content-Type-Options", "nosniff")]
        closing = [] if self._keeps_open else [("Connection", "close")]
        return h11.Response(status_code=status.value, reason=status.phrase, headers=[*always, *headers, *closing])

    def _body(self, data: bytes) -> list[h11.Data]:
        return [h11.Data(data=data)] if data and not self._without_body else []

    async def _write(self, *events: h11.Event) -> None:
        data = b"".join(self._connection.send(event) or b"" for event in events)
        if data:
            with trio.fail_after(SEND_SECONDS):
                await self._stream.send_all(data)


Route = Callable[[Exchange], Awaitable[None]]


@attrs.define(eq=False, repr=False, kw_only=True)
class HttpServer:
    """Listens for connections, and passes each request to the route for its path. `/` lists the routes."""

    _address: HostPort
    _routes: Mapping[str, Route]
    _log: ServerLog
    _names: Sequence[str] = ()
    """Additional host names under which clients reach this node."""
    _password: str | None = None
    _max_connections: int = 64
    _inherited: socket.socket | None = None
    """A socket that already listens on the address."""
    port: int = 0
    """The port that the server listens on, or 0 while it is not listening."""
    open_count: int = 0

    def __attrs_post_init__(self) -> None:
        self._names = [name.lower() for name in ("localhost", socket.gethostname(), self._address.host, *self._names) if name]

    async def run(self) -> None:
        """Serves until it is cancelled."""
        listeners = [trio.SocketListener(trio.socket.from_stdlib_socket(self._inherited))] if self._inherited else await self._listen()
        self.port = listeners[0].socket.getsockname()[1]
        self._log.info("http-listening", address=f"http://{HostPort(self._address.host, self.port)}")
        await trio.serve_listeners(self._serve, listeners)

    async def _listen(self) -> list[trio.SocketListener]:
        warned = False
        while True:
            try:
                return await trio.open_tcp_listeners(self._address.port, host=self._address.host or None)
            except OSError as error:
                if not warned:
                    reason = f"{error.strerror or error}; the node runs without HTTP and keeps retrying"
                    self._log.warning("http-not-listening", address=str(self._address), reason=reason)
                warned = True
            await trio.sleep(LISTEN_AGAIN_SECONDS)

    async def _serve(self, stream: trio.SocketStream) -> None:
        if self.open_count >= self._max_connections:
            stream.socket.close()
            return
        self.open_count += 1
        try:
            await self._serve_requests(stream)
        except DISCONNECT_ERRORS:
            pass
        except Exception as error:
            self._log.error("http-failed", reason=repr(error), traceback=traceback.format_exc())
        finally:
            self.open_count -= 1
            stream.socket.close()

    async def _serve_requests(self, stream: trio.SocketStream) -> None:
        received = bytearray()
        while True:
            # Request bodies are never read, so nothing but `received` carries over from one request to the next.
            connection = h11.Connection(h11.SERVER)
            try:
                head = await _next_head(stream, received)
                if head is None:
                    return
                request = read_head(connection, head)
            except BadRequest as error:
                unread = Request(method="GET", path="", host=None, keeps_open=False)
                await Exchange(stream, h11.Connection(h11.SERVER), unread).respond(f"{error}\n", status=error.status)
                return
            exchange = Exchange(stream, connection, request)
            await self._dispatch(exchange, request)
            await exchange.end()
            if connection.our_state is not h11.DONE:
                return

    async def _dispatch(self, exchange: Exchange, request: Request) -> None:
        route = self._routes.get(request.path, self._list_routes if request.path == "/" else None)
        if request.method not in ("GET", "HEAD"):
            await exchange.respond("This endpoint is read-only. Use GET or HEAD.\n", status=HTTPStatus.METHOD_NOT_ALLOWED)
        elif request.host is not None and not _is_own_name(request.host, self._names):
            await exchange.respond(
                f"{request.host!r} is not a name of this node. Use the node's IP address.\n", status=HTTPStatus.MISDIRECTED_REQUEST
            )
        elif self._password is not None and not has_password(request.authorization, self._password):
            challenge = ("WWW-Authenticate", CHALLENGE)
            await exchange.respond(
                "Authentication is required. Send the password from http.listener.password.\n",
                status=HTTPStatus.UNAUTHORIZED,
                headers=[challenge],
            )
        elif route is None:
            await exchange.respond(f"{request.path} was not found. Routes: {' '.join(self._routes)}\n", status=HTTPStatus.NOT_FOUND)
        else:
            await self._run_route(route, exchange)

    async def _run_route(self, route: Route, exchange: Exchange) -> None:
        try:
            await route(exchange)
        except DISCONNECT_ERRORS:
            raise
        except Exception as error:
            self._log.error("http-failed", path=exchange.path, reason=repr(error), traceback=traceback.format_exc())
            if exchange.begun:
                raise trio.BrokenResourceError from None  # break the connection, so that the partial response does not look complete
            await exchange.respond("The request failed. See the node's log for the reason.\n", status=HTTPStatus.INTERNAL_SERVER_ERROR)

    async def _list_routes(self, exchange: Exchange) -> None:
        await exchange.respond("".join(f"{path}\n" for path in self._routes))


async def _next_head(stream: trio.SocketStream, received: bytearray) -> bytes | None:
    """Returns the head of the next request, or None at the end of the connection. `received` keeps the bytes after it."""
    if not received:
        with trio.move_on_after(IDLE_SECONDS):
            received += await stream.receive_some()
        if not received:
            return None
    searched = 0
    with trio.fail_after(REQUEST_SECONDS):
        while (end := _END_OF_HEAD.search(received, searched, MAX_HEAD_BYTES)) is None:
            if len(received) >= MAX_HEAD_BYTES:
                raise BadRequest(HTTPStatus.REQUEST_HEADER_FIELDS_TOO_LARGE, f"A request head may have at most {MAX_HEAD_BYTES} bytes.")
            searched = max(0, len(received) - 2)
            more = await stream.receive_some()
            if not more:
                return None
            received += more
    head = bytes(received[: end.end()])
    del received[: len(head)]
    return head


def read_head(connection: h11.Connection, head: bytes) -> Request:
    """Parses a complete request head on a new connection; raises `BadRequest`."""
    if b"\n " in head or b"\n\t" in head:
        raise BadRequest(HTTPStatus.BAD_REQUEST, "A header must not continue on the next line.")
    # The time that h11 takes to reject a header grows with the square of a run of whitespace. No header that we read depends on one.
    connection.receive_data(_LONG_WHITESPACE.sub(b" ", head))
    try:
        request = connection.next_event()
        has_body = not isinstance(connection.next_event(), h11.EndOfMessage)
    except (h11.RemoteProtocolError, ValueError) as error:
        raise BadRequest(HTTPStatus.BAD_REQUEST, f"This is not a valid HTTP request: {error!s:.200}") from None
    if not isinstance(request, h11.Request) or request.http_version not in (b"1.0", b"1.1") or not request.target.startswith(b"/"):
        raise BadRequest(HTTPStatus.BAD_REQUEST, "This is not an HTTP/1.0 or HTTP/1.1 request for a path.")
    headers = {name: value.decode("latin-1") for name, value in request.headers}
    path, _, query = request.target.decode().partition("?")
    return Request(
        method=request.method.decode(),
        path=path,
        query=query,
        host=headers.get(b"host"),
        authorization=headers.get(b"authorization"),
        keeps_open=not has_body,
    )


def _is_own_name(host: str, names: Container[str]) -> bool:
    """Returns whether a `Host` header, ignoring its port, is an IP address or one of these names."""
    name = host.strip().lower()
    name = name[1:].partition("]")[0] if name.startswith("[") else name.partition(":")[0]
    if name in names:
        return True
    try:
        ipaddress.ip_address(name)
    except ValueError:
        return False
    return True
