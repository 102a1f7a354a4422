"""The client side of SASL authentication, which precedes all other requests. The tools use it, and so do nodes with each other."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from typing import Any

from raftkafka.base.errors import DecodeError, ErrorCode
from raftkafka.protocol.api_keys import ApiKey
from raftkafka.protocol.framing import encode_request, read_message, read_response_header
from raftkafka.protocol.messages.sasl_authenticate import SaslAuthenticateRequest
from raftkafka.protocol.messages.sasl_handshake import SaslHandshakeRequest
from raftkafka.protocol.registry import APIS
from raftkafka.security.exchange import AuthenticationError, ClientExchange

_VERSION = 1
"""The version of SaslHandshake and SaslAuthenticate. Every broker that current Kafka clients can use supports it."""

RoundTrip = Callable[[bytes], Awaitable[bytes]]
"""A function that sends a frame and returns the response without its length prefix."""


async def authenticate(round_trip: RoundTrip, *, mechanism: str, exchange: ClientExchange, client_id: str) -> None:
    """Runs the SASL exchange. If it fails, the exception contains the broker's error message or a local one."""

    async def exchanged(number: int, api_key: int, message: object) -> Any:
        response_frame = memoryview(await round_trip(encode_request(api_key, _VERSION, number, client_id, message)))
        response_class: type[Any] = APIS[api_key].response
        try:
            _, offset = read_response_header(response_frame, api_key, _VERSION)
            return read_message(response_class, _VERSION, response_frame, offset)[0]
        except DecodeError as error:
            raise AuthenticationError(f"the SASL response cannot be decoded: {error}") from None

    response = await exchanged(0, ApiKey.SASL_HANDSHAKE, SaslHandshakeRequest(mechanism=mechanism))
    if response.error_code == ErrorCode.UNSUPPORTED_SASL_MECHANISM:
        raise AuthenticationError(f"{mechanism} is not enabled on the listener. Enabled mechanisms: {', '.join(response.mechanisms)}")
    if response.error_code:
        raise AuthenticationError(f"{ErrorCode(response.error_code).name}: the listener does not use SASL")
    token, number = exchange.step(None), 1
    while token is not None:
        response = await exchanged(number, ApiKey.SASL_AUTHENTICATE, SaslAuthenticateRequest(auth_bytes=token))
        if response.error_code:
            raise AuthenticationError(response.error_message or ErrorCode(response.error_code).name)
        token, number = exchange.step(bytes(response.auth_bytes)), number + 1
