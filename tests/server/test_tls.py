"""Tests the server's TLS with real handshakes and generated certificates."""

from __future__ import annotations

import contextlib
import errno
import itertools
import os
import socket
import ssl
import struct
from collections.abc import Mapping
from pathlib import Path

import pytest
import trio

from raftkafka.broker.effects import CloseLink, LinkId, OpenLink, SendOnLink
from raftkafka.cluster.security.certificates import LOCAL_HOSTS, CertificateAuthority
from raftkafka.cluster.waiting import async_wait_until
from raftkafka.security.listener_keys import keys_of_listener
from raftkafka.security.tls import TlsError, TlsSettings, tls_settings
from raftkafka.server import link_authentication
from raftkafka.server.log import ServerLog
from raftkafka.server.stream import WaitsForOtherDirection
from raftkafka.server.tls import ListenerTls, TlsSocket, _joined

from .harness import Client, RunningServer, framed, running_server

LISTENER = "PLAINTEXT"  # the name of the harness's only listener; it does not imply a protocol
AUTHORITY = CertificateAuthority.make("tests")


@pytest.fixture
def keys(tmp_path: Path) -> dict[str, str]:
    return listener_keys(tmp_path)


def listener_keys(tmp_path: Path) -> dict[str, str]:
    """The `ssl.` configs of a listener, with its files in `tmp_path`."""
    (tmp_path / "server.pem").write_bytes(AUTHORITY.issue("n1", hosts=LOCAL_HOSTS))
    (tmp_path / "ca.pem").write_bytes(AUTHORITY.trusted())
    return {
        "ssl.keystore.type": "PEM",
        "ssl.keystore.location": str(tmp_path / "server.pem"),
        "ssl.truststore.type": "PEM",
        "ssl.truststore.location": str(tmp_path / "ca.pem"),
    }


def tls(keys: dict[str, str]) -> ListenerTls:
    times = iter(range(0, 10**9, 2_000))  # time advances fast, so the files are checked for every connection

    def settings_of(listener: str, dynamic: Mapping[str, str] | None = None) -> TlsSettings:
        return tls_settings(keys_of_listener(listener, keys | (dynamic or {})))

    return ListenerTls(
        own=[LISTENER],
        others=[],
        settings_of=settings_of,
        listener_of=lambda link_id: LISTENER,
        log=ServerLog(node_id=1),
        now_ms=lambda: next(times),
        between_nodes=[LISTENER],
    )


async def connect_tls(server: RunningServer, *, certificate: bytes | None = None, tmp_path: Path, trusted: bytes | None = None) -> Client:
    context = ssl.create_default_context(cadata=(trusted or AUTHORITY.trusted()).decode())
    if certificate is not None:
        (tmp_path / "client.pem").write_bytes(certificate)
        context.load_cert_chain(tmp_path / "client.pem")
    plain = await trio.open_tcp_stream("127.0.0.1", server.port)
    stream = trio.SSLStream(plain, context, server_hostname="127.0.0.1", https_compatible=True)
    await stream.do_handshake()
    return Client(stream)  # type: ignore[arg-type]


async def test_frames_of_any_size_arrive_whole_and_in_order(tmp_path: Path, keys: dict[str, str]) -> None:
    async with running_server(tmp_path, tls=tls(keys)) as server:
        client = await connect_tls(server, tmp_path=tmp_path)
        for size_bytes in (1, 5, 16_383, 16_384, 16_385, 131_072, 131_073, 3_000_000):
            payload = b"e" + os.urandom(size_bytes)
            assert await client.round_trip(payload) == payload
        many = [b"e" + bytes([number]) * number for number in range(200)]
        await client.stream.send_all(b"".join(map(framed, many)))
        assert [await client.receive() for _ in many] == many


@pytest.mark.slow
async def test_slow_reader_gets_all_bytes_and_blocks_no_other_client(tmp_path: Path, keys: dict[str, str]) -> None:
    async with running_server(tmp_path, tls=tls(keys)) as server:
        slow, other = await connect_tls(server, tmp_path=tmp_path), await connect_tls(server, tmp_path=tmp_path)
        payload = b"e" + os.urandom(12_000_000)
        async with trio.open_nursery() as nursery:
            nursery.start_soon(slow.send, payload)
            await async_wait_until(lambda: server.node.frame_count == 1)
            assert await other.round_trip(b"e quick") == b"e quick"
            assert await slow.receive() == payload


@pytest.mark.parametrize("with_tls", [False, True])
@pytest.mark.parametrize("failing", ["nothing", "address", "setsockopt", "getpeername"])
async def test_a_reset_before_accept_ends_only_that_connection(
    tmp_path: Path, keys: dict[str, str], monkeypatch: pytest.MonkeyPatch, with_tls: bool, failing: str
) -> None:
    """On macOS such a connection has no address, and calls on it fail with EINVAL."""
    accept, accepted = socket.socket.accept, []

    def accept_reset(listener: socket.socket) -> tuple[socket.socket, object]:
        sock, address = accept(listener)
        accepted.append(sock)
        return sock, None if failing == "address" else address

    def fail(*arguments: object) -> None:
        raise OSError(errno.EINVAL, os.strerror(errno.EINVAL))

    async with running_server(tmp_path, tls=tls(keys) if with_tls else None) as server:
        with socket.create_connection(("127.0.0.1", server.port)) as impatient:
            impatient.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        with monkeypatch.context() as patch:
            patch.setattr(socket.socket, "accept", accept_reset)
            if failing in ("setsockopt", "getpeername"):
                patch.setattr(socket.socket, failing, fail)
            await async_wait_until(lambda: accepted and accepted[0].fileno() < 0)
        client = await connect_tls(server, tmp_path=tmp_path) if with_tls else await server.connect()
        assert await client.round_trip(b"e") == b"e"


async def test_client_certificate_sets_the_principal(tmp_path: Path, keys: dict[str, str]) -> None:
    async with running_server(tmp_path, tls=tls({**keys, "ssl.client.auth": "requested"})) as server:
        client = await connect_tls(server, tmp_path=tmp_path, certificate=AUTHORITY.issue("alice"))
        assert await client.round_trip(b"e") == b"e"
        nobody = await connect_tls(server, tmp_path=tmp_path)
        assert await nobody.round_trip(b"e") == b"e"
        assert [each.principal for each in server.node.connections] == ["User:CN=alice", "User:ANONYMOUS"]


@pytest.mark.parametrize(
    ("certificate", "reason"),
    [
        (None, "the peer sent no certificate, but ssl.client.auth=required"),
        (CertificateAuthority.make("others").issue("alice"), "its certificate is not accepted"),
        (AUTHORITY.issue("alice", valid_days=-1), "certificate has expired"),
    ],
)
async def test_missing_or_invalid_client_certificate_is_rejected(
    tmp_path: Path, keys: dict[str, str], certificate: bytes | None, reason: str
) -> None:
    async with running_server(tmp_path, tls=tls({**keys, "ssl.client.auth": "required"})) as server:
        client = await connect_tls(
            server, tmp_path=tmp_path, certificate=certificate
        )  # in TLS 1.3 the server verifies it after this returns
        with pytest.raises((trio.BrokenResourceError, trio.EndOfChannel)):
            await client.round_trip(b"e")
        await async_wait_until(lambda: reason in " ".join(server.log.reasons()))
        assert server.node.connections == []


async def test_a_certificate_that_cannot_be_parsed_fails_only_its_connection(
    tmp_path: Path, keys: dict[str, str], monkeypatch: pytest.MonkeyPatch
) -> None:
    def unparsable(_: TlsSocket) -> str:
        raise ValueError("invalid ASN.1")

    monkeypatch.setattr(TlsSocket, "subject", unparsable)
    async with running_server(tmp_path, tls=tls({**keys, "ssl.client.auth": "required"})) as server:
        client = await connect_tls(server, tmp_path=tmp_path, certificate=AUTHORITY.issue("alice"))
        await async_wait_until(lambda: "invalid ASN.1" in " ".join(server.log.reasons()))
        assert server.node.connections == []
        await trio.aclose_forcefully(client.stream)


async def test_tls_mismatch_closes_connection_and_is_logged(tmp_path: Path, keys: dict[str, str]) -> None:
    async with running_server(tmp_path, tls=tls(keys)) as server:
        plain = await server.connect()
        await plain.send(b"e")
        assert await plain.closed_by_server()
        await async_wait_until(lambda: "the peer does not use TLS" in " ".join(server.log.reasons()))
    async with running_server(tmp_path) as server:
        with pytest.raises((trio.BrokenResourceError, OSError)):
            await connect_tls(server, tmp_path=tmp_path)
        await async_wait_until(lambda: "the peer uses TLS, but this listener does not" in " ".join(server.log.reasons()))


async def test_renewed_certificate_applies_to_new_connections_and_corrupt_file_is_ignored(tmp_path: Path, keys: dict[str, str]) -> None:
    async with running_server(tmp_path, tls=tls(keys)) as server:
        old = await connect_tls(server, tmp_path=tmp_path)
        successor = CertificateAuthority.make("successor")
        (tmp_path / "server.pem").write_bytes(successor.issue("n1", hosts=LOCAL_HOSTS))
        new = await connect_tls(server, tmp_path=tmp_path, trusted=successor.trusted())
        (tmp_path / "server.pem").write_bytes(b"nonsense")
        third = await connect_tls(server, tmp_path=tmp_path, trusted=successor.trusted())
        for client in (old, new, third):
            assert await client.round_trip(b"e still there") == b"e still there"


def test_dynamic_configs_are_validated(tmp_path: Path, keys: dict[str, str]) -> None:
    secured, prefix = tls(keys), f"listener.name.{LISTENER.lower()}."
    (tmp_path / "renewed.pem").write_bytes(AUTHORITY.issue("n1", hosts=LOCAL_HOSTS))
    (tmp_path / "foreign.pem").write_bytes(CertificateAuthority.make("others").issue("n1", hosts=LOCAL_HOSTS))
    (tmp_path / "nonsense.pem").write_bytes(b"nonsense")

    def check(name: str, value: str) -> None:
        secured.check({prefix + name: value}, [prefix + name])

    check("ssl.keystore.location", str(tmp_path / "renewed.pem"))
    for name, value, reason in (
        ("ssl.keystore.location", str(tmp_path / "nowhere.pem"), "No such file"),
        ("ssl.keystore.location", str(tmp_path / "nonsense.pem"), "cannot be read as PEM"),
        ("ssl.keystore.location", str(tmp_path / "foreign.pem"), "other nodes would not connect to this one"),
        ("ssl.truststore.location", str(tmp_path / "nonsense.pem"), "cannot be read as PEM"),
        ("ssl.keystore.password", "secret", "a PEM file has no password of its own"),
    ):
        with pytest.raises(TlsError, match=reason):
            check(name, value)
    (tmp_path / "server.pem").write_bytes(b"nonsense")
    with pytest.raises(TlsError, match="cannot be read as PEM"):
        check("ssl.keystore.location", str(tmp_path / "server.pem"))  # the same path as before


async def test_link_to_tls_listener_uses_mutual_tls(tmp_path: Path, keys: dict[str, str]) -> None:
    link = LinkId("control/2")
    secured = tls({**keys, "ssl.client.auth": "required"})
    async with running_server(tmp_path, tls=secured) as server:
        server.node.effects.append(OpenLink(link, "127.0.0.1", server.port))
        await (await connect_tls(server, tmp_path=tmp_path, certificate=AUTHORITY.issue("a"))).round_trip(b"e")
        await async_wait_until(lambda: "link_opened control/2" in server.node.calls)
        await async_wait_until(lambda: "User:CN=n1" in [each.principal for each in server.node.connections])  # the node's own certificate
        server.node.effects.append(SendOnLink(link, (framed(b"e over"), framed(b"e there"))))
        await (await connect_tls(server, tmp_path=tmp_path, certificate=AUTHORITY.issue("b"))).round_trip(b"e")
        await async_wait_until(lambda: server.node.link_frames == [b"e over", b"e there"])
        server.node.effects.append(CloseLink(link))


def test_retried_write_begins_with_the_same_bytes() -> None:
    """OpenSSL requires a retry to have the same bytes, and at least as many."""
    parts = [b"a" * 100, b"b" * 40_000, b"c" * 10, b"d" * 20_000, b"e"]
    whole = b"".join(parts)
    for taken in (0, 50, 100, 16_384, 32_768, 40_105, 60_000):
        rest, skip = [], taken
        for part in parts:
            rest.append(part[skip:])
            skip = max(0, skip - len(part))
        rest = [part for part in rest if part]
        first = bytes(_joined(rest)[0])
        grown = bytes(_joined([*rest, b"more"])[0])
        assert b"".join(map(bytes, _joined(rest))) == whole[taken:]
        assert grown.startswith(first)


async def test_receive_leaves_no_decrypted_data_buffered(tmp_path: Path, keys: dict[str, str]) -> None:
    """When two TLS records arrive together, the socket does not become readable again for the second."""
    ours, theirs = socket.socketpair()
    settings = tls_settings(keys)
    from functools import partial

    from raftkafka.security.tls import client_context, server_context

    server = TlsSocket(ours, partial(server_context(settings).wrap_socket, server_side=True, do_handshake_on_connect=False))
    client = TlsSocket(theirs, partial(client_context(settings).wrap_socket, server_hostname="localhost", do_handshake_on_connect=False))
    for side in (server, client):
        side.setblocking(False)
    async with trio.open_nursery() as nursery:
        nursery.start_soon(server.handshake)
        nursery.start_soon(client.handshake)
    client.send(b"x" * 16_384)
    client.send(b"y" * 100)
    room = memoryview(bytearray(100_000))
    assert server.recv_into(room) == 16_484
    with pytest.raises(BlockingIOError):
        server.recv_into(room)
    client.close()
    assert server.recv_into(room) == 0
    server.close()


@pytest.mark.parametrize("last_call", ["send", "close"])
async def test_a_broken_connection_does_not_fail_another_one(keys: dict[str, str], last_call: str) -> None:
    """This can fail only with OpenSSL 3.4 or later, which keeps the error of a system call in a queue that all connections share."""
    server, client = tls(keys), ssl.create_default_context(cadata=AUTHORITY.trusted().decode())

    async def connect() -> tuple[TlsSocket, socket.socket]:
        ours, theirs = socket.socketpair()
        ours.setblocking(False)
        secured = server.accepted(ours, LISTENER)
        async with trio.open_nursery() as nursery:
            nursery.start_soon(secured.handshake)
            return secured, await trio.to_thread.run_sync(lambda: client.wrap_socket(theirs, server_hostname="localhost"))

    (broken, gone), (healthy, peer) = await connect(), await connect()
    with peer, contextlib.closing(healthy):
        gone.close()
        if last_call == "send":
            with pytest.raises(OSError, match=r"Broken pipe|EOF occurred"):
                broken.send(b"response")
        broken.close()
        with pytest.raises(BlockingIOError):
            healthy.recv_into(memoryview(bytearray(1)))


@pytest.mark.parametrize("bytes_before", [0, 3])
async def test_a_read_that_must_write_first_is_retried_when_the_socket_is_writable(
    tmp_path: Path, keys: dict[str, str], monkeypatch: pytest.MonkeyPatch, bytes_before: int
) -> None:
    """OpenSSL may have to send a handshake message during a read. The request is then in its buffer, and the socket is not readable."""
    receive = ssl.SSLSocket.recv_into
    calls_with_data = itertools.count()
    held = bytearray()

    def interrupted_receive(sock: ssl.SSLSocket, room: memoryview) -> int:
        if not held:
            held.extend(room[: receive(sock, room)])
        call = next(calls_with_data)
        if call == (1 if bytes_before else 0):
            raise ssl.SSLWantWriteError
        count = bytes_before if call == 0 else len(held)
        room[:count] = held[:count]
        del held[:count]
        return count

    monkeypatch.setattr(ssl.SSLSocket, "recv_into", interrupted_receive)
    async with running_server(tmp_path, tls=tls(keys)) as server:
        client = await connect_tls(server, tmp_path=tmp_path)
        await server_is_idle()
        assert await client.round_trip(b"e first") == b"e first"
        assert await client.round_trip(b"e second") == b"e second"


async def test_a_write_that_must_read_first_waits_until_the_socket_is_readable(
    tmp_path: Path, keys: dict[str, str], monkeypatch: pytest.MonkeyPatch
) -> None:
    """The socket is writable all the time, so retrying for that reason would keep a core busy until the peer sends something."""
    send = ssl.SSLSocket.send
    failed_sends = 0

    def send_after_second_request(sock: ssl.SSLSocket, data: memoryview) -> int:
        nonlocal failed_sends
        if server.node.frame_count < 2:
            failed_sends += 1
            raise ssl.SSLWantReadError
        return send(sock, data)

    monkeypatch.setattr(ssl.SSLSocket, "send", send_after_second_request)
    async with running_server(tmp_path, tls=tls(keys)) as server:
        client = await connect_tls(server, tmp_path=tmp_path)
        await client.send(b"e first")
        await async_wait_until(lambda: failed_sends)
        await server_is_idle()
        assert failed_sends <= 2
        await client.send(b"e second")
        assert [await client.receive(), await client.receive()] == [b"e first", b"e second"]


async def server_is_idle() -> None:
    """Gives the server time for many rounds of its event loop."""
    await trio.sleep(0.05)


async def test_link_authentication_waits_for_the_event_that_tls_needs() -> None:
    """The peer sends nothing, so only a wait for a writable socket can end."""
    ours, theirs = socket.socketpair()

    class InterruptedSocket:
        fileno = ours.fileno
        calls = 0

        def recv_into(self, room: memoryview) -> int:
            self.calls += 1
            room[0] = self.calls
            if self.calls == 1:
                raise WaitsForOtherDirection(1)
            return 1

    with ours, theirs:
        assert await link_authentication._receive(InterruptedSocket(), 2) == bytes([1, 2])
