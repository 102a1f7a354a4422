"""Fetching the JWKS: when it happens, which proxy it uses, and that no response can stop it."""

from __future__ import annotations

import contextlib
import itertools
import json
import socketserver
import threading
from collections.abc import AsyncIterator, Callable, Iterable, Iterator
from functools import partial
from types import SimpleNamespace

import jwt
import pytest
import trio
import trio.testing
from cryptography.hazmat.primitives.asymmetric import ec

from raftkafka.client import http_fetch
from raftkafka.client.http_fetch import FetchError, fetch
from raftkafka.cluster.waiting import async_wait_until
from raftkafka.security.oauth import TokenKeys
from raftkafka.server import jwks as jwks_module
from raftkafka.server.jwks import COOLDOWN_SECONDS, refresh_jwks
from raftkafka.server.log import ServerLog

PUBLIC = json.loads(jwt.algorithms.ECAlgorithm.to_jwk(ec.generate_private_key(ec.SECP256R1()).public_key()))
HOUR_MS = 3_600_000
OK = b"HTTP/1.1 200 OK\r\n"
CHUNKED = OK + b"Transfer-Encoding: chunked\r\n\r\n"


def ok(body: bytes) -> bytes:
    return OK + b"Content-Length: %d\r\n\r\n%b" % (len(body), body)


def jwks(key_id: str) -> bytes:
    return ok(json.dumps({"keys": [{**PUBLIC, "kid": key_id}]}).encode())


class Issuer(socketserver.TCPServer):
    """Sends `response()` for each request, and keeps the request lines."""

    def __init__(self) -> None:
        self.requests: list[bytes] = []
        self.response: Callable[[], Iterable[bytes]] = lambda: [jwks("one")]
        issuer = self

        class Handler(socketserver.StreamRequestHandler):
            def handle(self) -> None:
                head = list(itertools.takewhile(bytes.strip, self.rfile))
                pieces = issuer.response()
                issuer.requests.append(head[0])
                with contextlib.suppress(OSError):
                    for piece in pieces:
                        self.wfile.write(piece)

        super().__init__(("127.0.0.1", 0), Handler)
        self.url = f"http://127.0.0.1:{self.server_address[1]}/keys"


@pytest.fixture
def issuer() -> Iterator[Issuer]:
    with Issuer() as issuer:
        thread = threading.Thread(target=issuer.serve_forever, args=(0.01,))
        thread.start()
        yield issuer
        issuer.shutdown()
        thread.join()


@contextlib.asynccontextmanager
async def fetching(issuer: Issuer, *, refresh_ms: int) -> AsyncIterator[TokenKeys]:
    keys = TokenKeys()
    async with trio.open_nursery() as nursery:
        log = ServerLog(node_id=1)
        nursery.start_soon(
            partial(refresh_jwks, keys, url=issuer.url, refresh_ms=refresh_ms, log=log, retry_backoff_ms=100, retry_backoff_max_ms=1)
        )
        yield keys
        nursery.cancel_scope.cancel()


async def test_unknown_keys_cause_one_fetch_at_once_and_then_one_per_cooldown(issuer: Issuer, mock_clock: trio.testing.MockClock) -> None:
    async def want_keys_for(seconds: float) -> None:
        await trio.testing.wait_all_tasks_blocked()
        for _ in range(int(seconds)):
            keys.wanted = True
            mock_clock.jump(1)
            await trio.testing.wait_all_tasks_blocked()

    async with fetching(issuer, refresh_ms=HOUR_MS) as keys:
        await async_wait_until(lambda: keys.by_id, interval_s=0)  # A sleep would never end on this clock.
        issuer.response = lambda: [jwks("two")]
        await want_keys_for(1)
        await async_wait_until(lambda: "two" in keys.by_id, interval_s=0)
        issuer.response = lambda: [jwks("three")]
        await want_keys_for(COOLDOWN_SECONDS - 1)
        assert keys.wanted and not keys.can_refresh
        await want_keys_for(1)
        await async_wait_until(lambda: "three" in keys.by_id, interval_s=0)
        assert len(issuer.requests) == 3


BAD_RESPONSES = [
    b"",
    b"not HTTP\r\n",
    CHUNKED + b"100\r\n{",
    CHUNKED + b"zz\r\n",
    CHUNKED + b"-1\r\n",
    jwks("cut")[:-5],
    OK + b"X: y\r\n" * 200,
    OK + b"X: " + b"y" * 100_000,
    b"HTTP/1.1 503 Busy\r\n\r\n",
    b"HTTP/1.1 302 Found\r\nLocation: /keys\r\nContent-Length: 99999999999999999999\r\n\r\n",
    b"HTTP/1.1 302 Found\r\nLocation: /keys\r\n\r\n",
    b"HTTP/1.1 302 Found\r\nLocation: http://[\r\n\r\n",
    *map(ok, (b"\xff", b"[]", b"[" * 100_000, b'{"keys": 1}', b'{"keys": []}', b'{"keys": [{"kty": []}]}', b" " * (2 << 20))),
]


@pytest.mark.slow
async def test_a_bad_response_keeps_the_keys_and_is_retried(issuer: Issuer, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(jwks_module, "POLL_SECONDS", 0.001)
    async with fetching(issuer, refresh_ms=1) as keys:
        await async_wait_until(lambda: keys.by_id)
        for bad in BAD_RESPONSES:
            issuer.response = partial(list, [bad])
            count = len(issuer.requests) + 3
            await async_wait_until(lambda count=count: len(issuer.requests) >= count)  # type: ignore[misc]
            assert list(keys.by_id) == ["one"], bad[:100]
        issuer.response = lambda: [jwks("two")]
        await async_wait_until(lambda: list(keys.by_id) == ["two"])


@pytest.mark.parametrize(
    ("start", "repeated"), [(b"", b"HTTP/1.1 100 Continue\r\n\r\n"), (CHUNKED + b"0\r\n", b"X: y\r\n")], ids=["continue", "trailers"]
)
def test_an_endless_response_ends_at_the_size_limit(issuer: Issuer, start: bytes, repeated: bytes) -> None:
    issuer.response = lambda: itertools.chain([start], itertools.repeat(repeated * 100))
    with pytest.raises(FetchError, match=r"larger than 1000 bytes|more than 100 "):  # Newer Pythons have limits of their own.
        fetch(issuer.url, max_bytes=1_000, timeout_s=600)


def test_a_response_that_trickles_ends_at_the_deadline(issuer: Issuer, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(http_fetch, "time", SimpleNamespace(monotonic=itertools.count(step=100).__next__))
    issuer.response = lambda: itertools.chain([OK + b"\r\n"], itertools.repeat(b" "))
    with pytest.raises(FetchError, match="did not end in time"):
        fetch(issuer.url, max_bytes=1 << 30, timeout_s=250)


def test_the_proxy_of_the_environment_is_used_except_for_loopback(issuer: Issuer, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("http_proxy", issuer.url.removesuffix("/keys"))
    monkeypatch.setenv("no_proxy", "")
    for url in (issuer.url, "http://issuer.invalid/keys"):
        fetch(url, max_bytes=10_000, timeout_s=600)
    assert [line.split()[1] for line in issuer.requests] == [b"/keys", b"http://issuer.invalid/keys"]
