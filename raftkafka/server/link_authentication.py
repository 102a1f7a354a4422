"""SASL authentication of an outbound link to another node. It completes before the node is told that the link is open."""

from __future__ import annotations

from collections.abc import Callable

import trio

from raftkafka.broker.effects import LinkId
from raftkafka.broker.network.peer_identity import NODE_CLIENT_ID
from raftkafka.client.login import authenticate
from raftkafka.security.exchange import AuthenticationError, ClientExchange
from raftkafka.server.stream import LENGTH_BYTES, StreamSocket, WaitsForOtherDirection

MAX_RESPONSE_BYTES = 64 * 1024

ExchangeOf = Callable[[LinkId], tuple[str, ClientExchange] | None]
"""Returns the SASL mechanism and a new client exchange for a link, or None if the link's listener does not use SASL."""


async def authenticate_link(sock: StreamSocket, link_id: LinkId, exchange_of: ExchangeOf) -> None:
    """Authenticates if the listener requires it. Raises `AuthenticationError`, or `OSError` from the socket."""
    wanted = exchange_of(link_id)
    if wanted is None:
        return
    mechanism, exchange = wanted

    async def round_trip(frame: bytes) -> bytes:
        await _send(sock, frame)
        size_bytes = int.from_bytes(await _receive(sock, LENGTH_BYTES), "big")
        if size_bytes > MAX_RESPONSE_BYTES:
            raise AuthenticationError(f"the SASL response claims {size_bytes} bytes, so the peer is not a Kafka broker")
        return await _receive(sock, size_bytes)

    await authenticate(round_trip, mechanism=mechanism, exchange=exchange, client_id=NODE_CLIENT_ID)


async def _send(sock: StreamSocket, data: bytes) -> None:
    rest = memoryview(data)
    while len(rest):
        try:
            rest = rest[sock.send(rest) :]
        except BlockingIOError:
            await trio.lowlevel.wait_writable(sock)
        except WaitsForOtherDirection as interrupted:
            rest = rest[interrupted.size_bytes :]
            await trio.lowlevel.wait_readable(sock)


async def _receive(sock: StreamSocket, size_bytes: int) -> bytes:
    data = memoryview(bytearray(size_bytes))
    received = 0
    while received < size_bytes:
        try:
            count = sock.recv_into(data[received:])
        except BlockingIOError:
            await trio.lowlevel.wait_readable(sock)
            continue
        except WaitsForOtherDirection as interrupted:
            received += interrupted.size_bytes
            await trio.lowlevel.wait_writable(sock)
            continue
        if not count:
            raise AuthenticationError("the other node closed the connection during authentication")
        received += count
    return bytes(data)
