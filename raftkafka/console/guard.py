"""Access control for the console. The console can destroy data, and the browser that shows it also shows untrusted sites.

Invariants, for every request:
- The `Host` header is a loopback name or a configured name. This prevents DNS rebinding.
- The `Origin` header, if present, is the console itself, so other sites can neither read nor write. Its scheme may be `https`, because a
  TLS tunnel forwards the request unchanged.
- A WebSocket needs the CSRF token too, because a browser lets any site open one and read from it.
- Only POST requests change anything, and they need the CSRF token that the console's page received. Read-only mode rejects all of them.
- A console that has credentials for its cluster requires a password. The password can appear or change at any time, so it is checked
  again before each part of a request is read and each part of a response is sent. An open stream ends when the check fails.
- The page loads resources and scripts only from the console, and other sites cannot show it in a frame.
"""

from __future__ import annotations

import contextlib
import hmac
import json
from collections.abc import Callable, Sequence

import attrs
import trio
from starlette.requests import ClientDisconnect
from starlette.types import ASGIApp, Message, Receive, Scope, Send

from raftkafka.security.basic import CHALLENGE, has_password

TOKEN_HEADER = "x-console-token"
LOOPBACK_NAMES = frozenset({"127.0.0.1", "localhost", "[::1]"})

CONTENT_SECURITY_POLICY = (
    "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self' data:; connect-src 'self'; "
    "frame-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'self'"
)
UNAUTHENTICATED = (
    401,
    "Authentication is required. Enter the password of the cluster's administrator, or the one that the console printed.",
)
_LAST_SEND_S = 5.0
_POLICY_VIOLATION = 1008
"""The close code of a WebSocket that is rejected."""
_DEFAULT_PORTS = {"http": ":80", "https": ":443"}
_HEADERS = (
    (b"content-security-policy", CONTENT_SECURITY_POLICY.encode()),
    (b"x-content-type-options", b"nosniff"),
    (b"referrer-policy", b"no-referrer"),
    (b"cross-origin-resource-policy", b"same-origin"),
    (b"cross-origin-opener-policy", b"same-origin"),
)


@attrs.frozen(kw_only=True)
class AccessPolicy:
    """The access policy of a console."""

    token: str
    read_only: bool = False
    hosts: frozenset[str] = LOOPBACK_NAMES
    """The allowed host names, in lower case and without ports. IPv6 addresses are in brackets."""
    password: Callable[[], str | None] = lambda: None
    """Returns the password that is required now, or None."""


class Guard:
    """ASGI middleware that rejects requests which violate the access policy and adds security headers to every response."""

    def __init__(self, app: ASGIApp, policy: AccessPolicy) -> None:
        self._app = app
        self._policy = policy

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        if scope["type"] == "lifespan":
            await self._app(scope, receive, send)
            return
        is_websocket = scope["type"] == "websocket"
        headers = scope["headers"]
        exchange = _Exchange(receive, send, is_websocket=is_websocket, is_authenticated=lambda: _is_authenticated(headers, self._policy))
        rejection = check_websocket(headers, self._policy) if is_websocket else check_request(scope["method"], headers, self._policy)
        if rejection is not None:
            await exchange.reject(*rejection)
            return
        with contextlib.suppress(ClientDisconnect):
            await self._app(scope, exchange.receive, exchange.send)


class _Exchange:
    """One request and its response. Once the client is no longer authenticated, the application sees it as disconnected."""

    def __init__(self, receive: Receive, send: Send, *, is_websocket: bool, is_authenticated: Callable[[], bool]) -> None:
        self._is_websocket = is_websocket
        self._receive = receive
        self._send = send
        self._is_authenticated = is_authenticated
        self._has_started = False
        self._has_ended = False

    async def receive(self) -> Message:
        message = await self._receive()
        if await self._check_authentication():
            return message
        return {"type": "websocket.disconnect", "code": _POLICY_VIOLATION} if self._is_websocket else {"type": "http.disconnect"}

    async def send(self, message: Message) -> None:
        if await self._check_authentication():
            await self._forward(message)

    async def reject(self, status: int, sentence: str) -> None:
        if self._is_websocket:
            await self._send({"type": "websocket.close", "code": _POLICY_VIOLATION})
            return
        headers = [(b"content-type", b"application/json"), (b"cache-control", b"no-store")]
        if status == 401:
            headers.append((b"www-authenticate", CHALLENGE.encode()))
        await self._forward({"type": "http.response.start", "status": status, "headers": headers})
        await self._forward({"type": "http.response.body", "body": json.dumps({"error": sentence}).encode()})

    async def _check_authentication(self) -> bool:
        """Returns whether the exchange may continue. Ends the response if the client is no longer authenticated."""
        if not self._has_ended and not self._is_authenticated():
            self._has_ended = True
            # The disconnect that follows cancels a stream, but must not cancel this last message.
            with trio.move_on_after(_LAST_SEND_S) as last_send:
                last_send.shield = True
                await (self._forward({"type": "http.response.body"}) if self._has_started else self.reject(*UNAUTHENTICATED))
        return not self._has_ended

    async def _forward(self, message: Message) -> None:
        if message["type"] == "http.response.start":
            self._has_started = True
            message["headers"] = [*message.get("headers", ()), *_HEADERS]
        elif message["type"] == "http.response.body" and not message.get("more_body"):
            self._has_ended = True
        await self._send(message)


def check_request(method: str, headers: Sequence[tuple[bytes, bytes]], policy: AccessPolicy) -> tuple[int, str] | None:
    """Returns the HTTP status and message with which to reject a request, or None if it is allowed. Header names must be in lower case."""
    hosts = _values(headers, "host")
    if len(hosts) != 1 or _without_port(hosts[0]) not in policy.hosts:
        named = hosts[0] if hosts else "no host"
        return 421, f"Host not allowed: {named[:200]}. Open the console at the address that it printed, or start it with --allow-host."
    origins = _values(headers, "origin")
    if origins and not (len(origins) == 1 and origins[0] in _own_origins(hosts[0])):
        return 403, "Cross-origin requests are not allowed."
    if not _is_authenticated(headers, policy):
        return UNAUTHENTICATED
    if method in ("GET", "HEAD"):
        return None
    if method != "POST":
        return 405, f"The method {method} is not allowed. Use GET or POST."
    if policy.read_only:
        return 403, "This console is read-only: it was started with --read-only."
    return _check_token(_values(headers, TOKEN_HEADER), policy)


def check_websocket(headers: Sequence[tuple[bytes, bytes]], policy: AccessPolicy) -> tuple[int, str] | None:
    """Like `check_request`, for a WebSocket's handshake. A page cannot set headers there, so it offers the token as the subprotocol."""
    return check_request("GET", headers, policy) or _check_token(_values(headers, "sec-websocket-protocol"), policy)


def _own_origins(host: str) -> list[str]:
    """Returns the origins of a page that was loaded with this Host header. An origin leaves out the default port, which a proxy may add."""
    return [f"{scheme}://{host.removesuffix(port)}" for scheme, port in _DEFAULT_PORTS.items()]


def _check_token(tokens: Sequence[str], policy: AccessPolicy) -> tuple[int, str] | None:
    if len(tokens) != 1 or not hmac.compare_digest(tokens[0].encode(), policy.token.encode()):
        return 403, "The CSRF token is missing or invalid, probably because the console was restarted. Reload the page."
    return None


def _is_authenticated(headers: Sequence[tuple[bytes, bytes]], policy: AccessPolicy) -> bool:
    password = policy.password()
    return password is None or has_password(next(iter(_values(headers, "authorization")), None), password)


def _values(headers: Sequence[tuple[bytes, bytes]], name: str) -> list[str]:
    wanted = name.encode()
    return [
        value.decode("latin-1").strip().lower() if name in ("host", "origin") else value.decode("latin-1")
        for key, value in headers
        if key == wanted
    ]


def _without_port(host: str) -> str:
    """Returns the host name in a Host header. An IPv6 address keeps its brackets. Returns an empty string if the port is invalid."""
    name, colon, port = host.rpartition(":")
    if host.endswith("]") or not colon:
        return host
    return name if port.isdecimal() else ""
