"""Reads a page from the HTTP endpoint of a node. The connection is direct, whatever proxy the environment names."""

from __future__ import annotations

from collections.abc import Awaitable, Callable

import h11
import trio

from raftkafka.cluster.security.securing import ADMIN_NAME
from raftkafka.security.basic import authorization


async def read_page(address: str, target: str, *, password: str | None, receive: Callable[[bytes], Awaitable[None]]) -> bool:
    """Passes the body of a successful GET to `receive`, piece by piece. Returns whether the whole page arrived."""
    host, _, port = address.rpartition(":")
    credentials = [] if password is None else [("Authorization", authorization(ADMIN_NAME, password))]
    connection = h11.Connection(h11.CLIENT)
    request = h11.Request(method="GET", target=target, headers=[("Host", address), ("Connection", "close"), *credentials])
    try:
        async with await trio.open_tcp_stream(host.strip("[]"), int(port)) as stream:
            await stream.send_all(b"".join(connection.send(event) or b"" for event in (request, h11.EndOfMessage())))
            while True:
                event = connection.next_event()
                if event is h11.NEED_DATA:
                    connection.receive_data(await stream.receive_some())
                elif isinstance(event, h11.Data):
                    await receive(bytes(event.data))
                elif not (isinstance(event, h11.Response) and event.status_code == 200):
                    return isinstance(event, h11.EndOfMessage)
    except (OSError, trio.BrokenResourceError, h11.RemoteProtocolError):
        return False
