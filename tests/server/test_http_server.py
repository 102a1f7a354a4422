"""Tests for the HTTP server: access control, responses, and that its errors never affect the broker."""

from __future__ import annotations

import contextlib
import socket
from collections.abc import AsyncIterator, Mapping
from functools import partial

import h11
import pytest
import trio

from raftkafka.broker.config.listeners import HostPort
from raftkafka.cluster.waiting import TIMEOUT_S, async_wait_until
from raftkafka.server import http_server
from raftkafka.server.http_server import Exchange, HttpServer, Route

from .harness import RecordingLog


async def hello(exchange: Exchange) -> None:
    await exchange.respond("hello\n")


async def in_pieces(exchange: Exchange) -> None:
    await exchange.begin(content_type="application/x-ndjson")
    for number in range(3):
        await exchange.send(f"{number}\n")


async def broken(exchange: Exchange) -> None:
    raise ValueError("a bug")


async def broken_later(exchange: Exchange) -> None:
    await exchange.begin(content_type="text/plain")
    await exchange.send("half")
    raise ValueError("a bug")


ROUTES: Mapping[str, Route] = {"/hello": hello, "/pieces": in_pieces, "/broken": broken, "/later": broken_later}


@contextlib.asynccontextmanager
async def opened(routes: Mapping[str, Route] = ROUTES, *, port: int = 0, **limits: int) -> AsyncIterator[tuple[HttpServer, RecordingLog]]:
    log = RecordingLog()
    server = HttpServer(address=HostPort("127.0.0.1", port), routes=routes, log=log, names=["kafka-1.example"], **limits)
    async with trio.open_nursery() as nursery:
        nursery.start_soon(server.run)
        yield server, log
        nursery.cancel_scope.cancel()


async def round_trip(server: HttpServer, *requests: str) -> str:
    """Sends the requests on one connection, and returns everything received until the server closes it."""
    await async_wait_until(lambda: server.port)
    stream = await trio.open_tcp_stream("127.0.0.1", server.port)
    with trio.fail_after(TIMEOUT_S):
        await stream.send_all("".join(requests).encode())
        return b"".join([chunk async for chunk in stream]).decode()


def get(path: str, *, host: str = "127.0.0.1:9404", method: str = "GET", last: bool = True) -> str:
    return f"{method} {path} HTTP/1.1\r\nHost: {host}\r\n{'Connection: close' if last else 'X: y'}\r\n\r\n"


async def test_pipelined_requests_get_responses_in_order() -> None:
    async with opened() as (server, _):
        text = await round_trip(server, get("/hello?name=you", last=False), get("/pieces"))
    first, second = text.split("HTTP/1.1 200 OK")[1:]
    assert first.endswith("\r\n\r\nhello\n")
    assert "transfer-encoding: chunked" in second.lower()
    assert second.endswith("2\r\n0\n\r\n2\r\n1\n\r\n2\r\n2\n\r\n0\r\n\r\n")


async def test_head_response_has_no_body() -> None:
    async with opened() as (server, _):
        assert (await round_trip(server, get("/hello", method="HEAD"))).endswith("\r\n\r\n")
        assert (await round_trip(server, get("/pieces", method="HEAD"))).endswith("\r\n\r\n")


@pytest.mark.parametrize("host", ["127.0.0.1", "localhost:1", "[::1]:9404", "10.1.2.3:9404", socket.gethostname(), "Kafka-1.example"])
async def test_own_host_names_are_accepted(host: str) -> None:
    async with opened() as (server, _):
        assert " 200 " in await round_trip(server, get("/hello", host=host))


@pytest.mark.parametrize("host", ["evil.example", "127.0.0.1.evil.example:9404", "localhost.evil.example", ""])
async def test_foreign_host_name_is_rejected(host: str) -> None:
    async with opened() as (server, _):
        text = await round_trip(server, get("/hello", host=host))
    assert " 421 " in text
    assert "hello" not in text


async def test_unknown_path_and_invalid_request_are_rejected() -> None:
    async with opened() as (server, log):
        assert " 404 " in await round_trip(server, get("/nothing"))
        assert " 405 " in await round_trip(server, get("/hello", method="DELETE"))
        assert " 400 " in await round_trip(server, "this is not HTTP\r\n\r\n")
        assert " 400 " in await round_trip(server, "GET / HTTP/1.1\r\n\r\n"), "no Host"
        assert " 400 " in await round_trip(server, "GET / HTTP/1.1\r\nHost: localhost\r\nHost: evil.example\r\n\r\n")
        assert " 400 " in await round_trip(server, "GET / HTTP/1.1\r\nHost: localhost\r\n folded\r\n\r\n")
        assert " 431 " in await round_trip(server, f"GET / HTTP/1.1\r\nHost: x\r\nX: {'x' * 20_000}")
        assert " 200 " in await round_trip(server, get("/"))
        assert log.reasons() == ["None"], "only the listening address may be logged"


async def test_complete_head_beyond_the_limit_is_rejected() -> None:
    async with opened() as (server, _):
        assert " 431 " in await round_trip(server, f"GET / HTTP/1.1\r\nHost: localhost\r\nX: {'x' * http_server.MAX_HEAD_BYTES}\r\n\r\n")


async def test_malformed_header_is_rejected_without_an_error_in_the_log() -> None:
    headers = ["Accept:" + " " * 300 + "\nx", "Accept: \0", "Content-Length: " + "9" * 5_000, "Transfer-Encoding: gzip"]
    async with opened() as (server, log):
        for header in headers:
            assert " 400 " in await round_trip(server, f"GET / HTTP/1.1\r\nHost: localhost\r\n{header}\r\n\r\n")
        assert len(log.lines) == 1


def test_long_whitespace_never_reaches_the_parser() -> None:
    """h11 would take more than a second to reject this header."""
    parsed: list[bytes] = []

    class Recording(h11.Connection):
        def receive_data(self, data: bytes) -> None:
            parsed.append(data)
            super().receive_data(data)

    with pytest.raises(http_server.BadRequest):
        http_server.read_head(Recording(h11.SERVER), b"GET / HTTP/1.1\r\nHost: x\r\nA:" + b" \t" * 8_000 + b"\0\r\n\r\n")
    assert parsed == [b"GET / HTTP/1.1\r\nHost: x\r\nA: \0\r\n\r\n"]


async def test_body_is_not_parsed_as_a_request() -> None:
    body = get("/hello")
    async with opened() as (server, _):
        text = await round_trip(server, f"GET / HTTP/1.1\r\nHost: localhost\r\nContent-Length: {len(body)}\r\n\r\n", body)
    assert text.count("HTTP/1.1 ") == 1


async def test_http_1_0_response_is_not_chunked() -> None:
    async with opened() as (server, _):
        text = await round_trip(server, "GET /pieces HTTP/1.0\r\n\r\n")
    assert "chunked" not in text
    assert text.endswith("\r\n\r\n0\n1\n2\n")


async def test_bug_in_route_fails_only_its_request() -> None:
    async with opened() as (server, log):
        assert " 500 " in await round_trip(server, get("/broken"))
        assert not (await round_trip(server, get("/later"))).endswith("0\r\n\r\n"), "a partial response must not look complete"
        assert " 200 " in await round_trip(server, get("/hello"))
        assert [event for event, _ in log.lines[1:]] == ["http-failed"] * 2


async def test_client_disconnect_is_not_logged_as_error() -> None:
    async def endless(exchange: Exchange) -> None:
        await exchange.begin(content_type="text/plain")
        while True:
            await exchange.send("x" * 100_000)

    async with opened({"/endless": endless, "/hello": hello}) as (server, log):
        await async_wait_until(lambda: server.port)
        stream = await trio.open_tcp_stream("127.0.0.1", server.port)
        await stream.send_all(get("/endless").encode())
        assert b" 200 " in await stream.receive_some()
        assert " 200 " in await round_trip(server, get("/hello")), "a client that does not read must not block others"
        await stream.aclose()
        await async_wait_until(lambda: server.open_count == 0)
        assert [event for event, _ in log.lines] == ["http-listening"]


async def test_address_in_use_is_retried(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(http_server, "LISTEN_AGAIN_SECONDS", 0.01)
    with socket.socket() as taken:
        taken.bind(("127.0.0.1", 0))
        taken.listen()
        port = taken.getsockname()[1]
        async with opened(port=port) as (server, log):
            await async_wait_until(lambda: log.lines)
            assert log.lines[0][0] == "http-not-listening"
            taken.close()
            assert " 200 " in await round_trip(server, get("/hello"))


async def test_connections_above_the_limit_are_closed(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("raftkafka.server.http_server.REQUEST_SECONDS", 600.0)  # No connection is closed for its silence.
    async with opened(max_connections=2) as (server, _):
        await async_wait_until(lambda: server.port)
        connect = partial(trio.open_tcp_stream, "127.0.0.1", server.port)
        idle = [await connect(), await connect()]
        await async_wait_until(lambda: server.open_count == 2)
        with trio.fail_after(TIMEOUT_S):
            assert await (await connect()).receive_some() == b""
        await idle[0].aclose()
        await async_wait_until(lambda: server.open_count == 1)
        assert " 200 " in await round_trip(server, get("/hello"))
