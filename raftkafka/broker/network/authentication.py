"""SASL authentication. On a SASL listener, a connection must authenticate before the broker processes any other request.

The order is ApiVersions (optional), SaslHandshake, the SASL tokens, and then all other requests. A client re-authenticates on the same
connection before its session expires (KIP-368).

Invariants
- Until authentication succeeds, only ApiVersions and the SASL requests are parsed. Any other API key closes the connection.
- Every invalid credential gets the same error after the same delay.
- A credential that cannot be checked yet is held. If that takes too long, the connection is closed without an error code, because clients
  retry after a disconnect but not after a failed authentication.
- A connection with an expired session is closed at its next request, not by a timer.

Sources: KIP-12, KIP-43, KIP-152, KIP-368; Apache Kafka's order of checks.
"""

from __future__ import annotations

import random
from collections.abc import Callable, Mapping

import attrs

from raftkafka.base.errors import DecodeError, ErrorCode, PeerError
from raftkafka.base.never import NEVER_MS
from raftkafka.base.observed import ObservedEvent, observed
from raftkafka.broker.network.authentication_state import MIN_REAUTH_MS, SaslState
from raftkafka.broker.network.connection import Connection, ResponseSlot
from raftkafka.protocol.api_keys import ApiKey
from raftkafka.protocol.framing import RequestHeader, encode_response, read_request_body, read_request_header
from raftkafka.protocol.messages.sasl_authenticate import SaslAuthenticateResponse
from raftkafka.protocol.messages.sasl_handshake import SaslHandshakeResponse
from raftkafka.protocol.registry import APIS
from raftkafka.security.exchange import AuthenticationDeferred, AuthenticationError
from raftkafka.security.oauth import TokenKeys
from raftkafka.security.sasl import CredentialOf, SaslSettings
from raftkafka.security.scram_decoys import Decoys

_SASL_KEYS = (ApiKey.SASL_HANDSHAKE.value, ApiKey.SASL_AUTHENTICATE.value)
"""Plain ints, because every request on an authenticated connection is compared with them."""
MAX_DEFERRAL_MS = 30_000
DEFERRAL_POLL_MS = 50
_RAW = RequestHeader(ApiKey.SASL_AUTHENTICATE, -1, 0, None)
"""The placeholder header of a raw token. After SaslHandshake version 0, tokens and their responses have no header."""


@attrs.frozen
class _DelayedError:
    """A delayed error response, after which the connection is closed."""

    due_ms: int
    connection: Connection
    slot: ResponseSlot | None
    payload: bytes
    reason: str


@attrs.frozen(kw_only=True)
class _Deferral:
    """A SaslAuthenticate request whose credential cannot be checked yet."""

    header: RequestHeader
    token: bytes
    reason: str
    is_ready: Callable[[], bool]
    expires_ms: int


@attrs.define(eq=False, repr=False, kw_only=True)
class Authenticator:
    """Authenticates the connections of a node. `settings` holds the SASL config of each SASL listener, by name."""

    settings: Mapping[str, SaslSettings]
    max_bytes: int
    _controller_listener: str
    _credential_of: CredentialOf
    _decoys_of: Callable[[str], Decoys]
    _rng: random.Random
    _delay_ms: int
    _emit: Callable[[ObservedEvent], None]
    _schedule_flush: Callable[[Connection], None]
    _close: Callable[[Connection, str], None]
    _mute: Callable[[Connection, int], None]

    token_keys: dict[str, TokenKeys] = attrs.field(init=False)
    """The JWKS of each listener. Listeners do not share keys, because they may trust different issuers."""
    _delayed_errors: list[_DelayedError] = attrs.field(factory=list)
    _deferrals: dict[Connection, _Deferral] = attrs.field(factory=dict)
    _poll_ms: int = NEVER_MS

    def __attrs_post_init__(self) -> None:
        self.token_keys = {listener: TokenKeys() for listener in self.settings}

    def opened(self, connection: Connection) -> None:
        """Requires a new connection to authenticate if its listener uses SASL."""
        settings = self.settings.get(connection.listener)
        if settings is not None:
            token_keys = self.token_keys[connection.listener]
            connection.sasl = SaslState(settings, token_keys, is_controller_listener=connection.listener == self._controller_listener)

    def check(self, sasl: SaslState, frame: memoryview) -> None:
        """Raises `PeerError` if a frame is not allowed before authentication. This runs before the frame is stored, copied or parsed."""
        if sasl.principal or (sasl.raw and sasl.exchange is not None):
            return
        key = int.from_bytes(frame[:2], "big")
        if len(frame) > self.max_bytes:
            raise PeerError(f"{len(frame)} bytes before authentication; sasl.server.max.receive.size allows {self.max_bytes}")
        allowed = _SASL_KEYS if sasl.is_controller_listener or sasl.exchange is not None else (*_SASL_KEYS, ApiKey.API_VERSIONS)
        if key not in allowed:
            raise PeerError(f"the client sent API {key} before authenticating; set security.protocol=SASL_PLAINTEXT or SASL_SSL")

    def take(self, connection: Connection, sasl: SaslState, frame: memoryview, now_ms: int, wall_ms: int) -> bool:
        """Processes a frame if it is part of the SASL exchange, and returns whether it was. Raises `DecodeError` or `PeerError`.

        Late or repeated copy: A node authenticates each link anew, and an exchange affects only its own connection.
        """
        self.check(sasl, frame)
        if connection in self._deferrals:
            raise PeerError("the client sent a request before the response to its SaslAuthenticate request")
        if sasl.raw and sasl.exchange is not None:
            self._token(connection, sasl, _RAW, bytes(frame), now_ms, wall_ms)
            return True
        key = int.from_bytes(frame[:2], "big")
        if sasl.principal:
            if sasl.is_controller_listener:
                return False
            if key not in _SASL_KEYS:
                if now_ms >= sasl.ends_ms:
                    raise PeerError("the client's SASL session has expired without re-authentication")
                return False
        elif key == ApiKey.API_VERSIONS:
            return False
        header, offset = read_request_header(frame)
        if not APIS[key].supports(header.api_version):
            raise DecodeError(f"version {header.api_version} of {APIS[key].name} is not supported")
        request = read_request_body(header, frame, offset)
        if key == ApiKey.SASL_HANDSHAKE:
            self._handshake(connection, sasl, header, request.mechanism, now_ms)
        elif sasl.exchange is None:
            rejected = SaslAuthenticateResponse(error_code=ErrorCode.ILLEGAL_SASL_STATE, error_message="send SaslHandshake first")
            self._respond(connection, header, rejected, now_ms)
        else:
            self._token(connection, sasl, header, bytes(request.auth_bytes), now_ms, wall_ms)
        return True

    def tick(self, now_ms: int, wall_ms: int) -> None:
        """Resumes deferred authentications, sends the errors whose delay has passed, and closes their connections."""
        if now_ms >= self._poll_ms:
            self._resume_deferred(now_ms, wall_ms)
        due = [each for each in self._delayed_errors if each.due_ms <= now_ms]
        if due:
            self._delayed_errors = [each for each in self._delayed_errors if each.due_ms > now_ms]
        for failure in due:
            if not failure.connection.closed:
                if failure.slot is not None:
                    failure.slot.complete([failure.payload])
                self._close(failure.connection, failure.reason)

    def next_deadline_ms(self) -> int:
        return min(self._poll_ms, min((each.due_ms for each in self._delayed_errors), default=NEVER_MS))

    def _resume_deferred(self, now_ms: int, wall_ms: int) -> None:
        for connection, deferral in list(self._deferrals.items()):
            if not (connection.closed or deferral.is_ready() or now_ms >= deferral.expires_ms):
                continue
            del self._deferrals[connection]
            if connection.closed or connection.sasl is None:
                continue
            try:
                if not deferral.is_ready():
                    raise PeerError(f"the client's token could not be checked within {MAX_DEFERRAL_MS} ms: {deferral.reason}")
                self._token(connection, connection.sasl, deferral.header, deferral.token, now_ms, wall_ms)
            except PeerError as error:
                self._close(connection, str(error))
            except Exception as error:  # as in a request handler, a bug closes only this connection
                self._close(connection, f"authentication failed unexpectedly: {error!r}")
        self._poll_ms = now_ms + DEFERRAL_POLL_MS if self._deferrals else NEVER_MS

    def _handshake(self, connection: Connection, sasl: SaslState, header: RequestHeader, mechanism: str, now_ms: int) -> None:
        enabled = list(sasl.settings.mechanisms)
        if sasl.principal and now_ms < sasl.begun_ms + MIN_REAUTH_MS:
            self._respond(connection, header, SaslHandshakeResponse(error_code=ErrorCode.ILLEGAL_SASL_STATE, mechanisms=enabled), now_ms)
            return
        if sasl.principal and mechanism != sasl.mechanism:
            raise PeerError(f"the client authenticated with {sasl.mechanism} and cannot re-authenticate with {mechanism}")
        if mechanism not in enabled:
            rejected = SaslHandshakeResponse(error_code=ErrorCode.UNSUPPORTED_SASL_MECHANISM, mechanisms=enabled)
            self._reject(connection, header, rejected, f"the mechanism {mechanism!r} is not enabled", now_ms)
            return
        sasl.mechanism = mechanism
        sasl.raw = header.api_version == 0
        sasl.begun_ms = now_ms
        sasl.exchange = sasl.settings.server(
            mechanism,
            credential_of=self._credential_of,
            token_keys=sasl.token_keys,
            nonce=b"%048x" % self._rng.getrandbits(192),
            decoys_of=self._decoys_of,
        )
        self._respond(connection, header, SaslHandshakeResponse(mechanisms=enabled), now_ms)

    def _token(self, connection: Connection, sasl: SaslState, header: RequestHeader, token: bytes, now_ms: int, wall_ms: int) -> None:
        assert sasl.exchange is not None
        try:
            payload, known = sasl.exchange.step(token, wall_ms)
            principal = f"User:{known.name}" if known is not None else ""
            if known is not None and sasl.principal not in ("", principal):
                raise PeerError(f"the client authenticated as {sasl.principal} and cannot re-authenticate as {principal}")
        except AuthenticationDeferred as deferred:
            self._deferrals[connection] = _Deferral(
                header=header, token=token, reason=str(deferred), is_ready=deferred.is_ready, expires_ms=now_ms + MAX_DEFERRAL_MS
            )
            self._poll_ms = min(self._poll_ms, now_ms + DEFERRAL_POLL_MS)
            return
        except AuthenticationError as failure:
            sasl.exchange = None
            self._reject(connection, header, _failed(sasl.mechanism), str(failure), now_ms)
            return
        lifetime_ms = 0
        if known is not None:
            lifetime_ms = _lifetime_ms(sasl.settings.max_reauth_ms[sasl.mechanism], known.expires_ms, wall_ms)
            sasl.ends_ms = now_ms + lifetime_ms if lifetime_ms else NEVER_MS
            sasl.exchange = None
            sasl.principal = connection.principal = principal
            connection.on_authenticated()
        self._respond(connection, header, SaslAuthenticateResponse(auth_bytes=payload, session_lifetime_ms=lifetime_ms), now_ms)

    def _respond(self, connection: Connection, header: RequestHeader, response: object, now_ms: int) -> None:
        slot = connection.reserve(api_key=header.api_key, now_ms=now_ms)
        slot.complete([_encoded(header, response)])
        self._schedule_flush(connection)

    def _reject(self, connection: Connection, header: RequestHeader, response: object, reason: str, now_ms: int) -> None:
        """Schedules an error response after a fixed delay, which slows down password guessing and hides timing differences.

        A raw token gets no response. Its connection is only closed.
        """
        self._emit(observed("authentication-failed", listener=connection.listener, peer=connection.peer, reason=reason))
        slot = None if header is _RAW else connection.reserve(api_key=header.api_key, now_ms=now_ms)
        payload = b"" if slot is None else _encoded(header, response)
        due_ms = now_ms + self._delay_ms
        self._delayed_errors.append(_DelayedError(due_ms, connection, slot, payload, reason))
        self._mute(connection, due_ms + 1)


def _encoded(header: RequestHeader, response: object) -> bytes:
    if header is _RAW:
        token = response.auth_bytes if isinstance(response, SaslAuthenticateResponse) else b""
        return len(token).to_bytes(4, "big") + token
    return encode_response(header, response)


def _failed(mechanism: str) -> SaslAuthenticateResponse:
    reason = f"Authentication failed during authentication due to invalid credentials with SASL mechanism {mechanism}"
    if mechanism == "PLAIN":
        reason = "Authentication failed: Invalid username or password"
    return SaslAuthenticateResponse(error_code=ErrorCode.SASL_AUTHENTICATION_FAILED, error_message=reason)


def _lifetime_ms(max_reauth_ms: int, expires_ms: int | None, wall_ms: int) -> int:
    """Returns the lifetime of the session, or 0 if it never expires."""
    ends = [max_reauth_ms] if max_reauth_ms else []
    if expires_ms is not None:
        ends.append(max(1, expires_ms - wall_ms))
    return min(ends, default=0)
