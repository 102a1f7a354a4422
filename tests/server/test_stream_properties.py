"""Every complete request gets exactly one response, in order, or its connection is closed for a stated reason.

Hypothesis chooses the requests, the TLS records, the TCP segments, short writes, errors, the order of completions and the server's limits.
"""

from __future__ import annotations

import contextlib
import itertools
import re
import socket
import ssl
from unittest import mock

import attrs
import pytest
import trio
import trio.testing
from hypothesis import given
from hypothesis import strategies as st

from raftkafka.broker.network.peer_identity import NotAPeer
from raftkafka.operating_system import MAX_IO_BUFFERS, open_poll
from raftkafka.server import stream as stream_module
from raftkafka.server.disk import PosixDisk
from raftkafka.server.driver import NodeDriver
from raftkafka.server.faults import Faults
from raftkafka.server.listeners import InboundConnection, Listeners
from raftkafka.server.poller import Poller
from raftkafka.server.settings import ServerSettings
from raftkafka.server.stream import MAX_FRAMES_PER_TURN, SHARED_BYTES, BufferPool
from raftkafka.server.tls import RECORD_BYTES, ListenerTls

from .harness import RecordingLog, framed
from .stepped import Peer, Request, ScriptedNode, SplittingPoll, SteppedClock, UnreliableSocket, response_to, run_tasks
from .test_tls import AUTHORITY, LISTENER, listener_keys, tls

pytestmark = pytest.mark.slow

EVERYTHING = 1 << 20
MAX_ROUNDS = 100_000
REASONS = {
    "half-close": "closed by the peer|EOF occurred",
    "negative length": "a frame claims a length of -1 bytes",
    "close_notify": "closed by the peer",
    "corrupt record": "bad record mac|record layer failure",
    "disconnect": "",
    "partial request": "a frame did not arrive completely",
}
"""The ways in which a client ends its connection after its last request, each with a pattern for the reason that the server must give."""


@attrs.frozen
class Script:
    """The behaviour of one connection. `cuts` are the sizes of the first TLS records, and `outcomes` is for `UnreliableSocket`."""

    bursts: list[tuple[Request, int]]
    cuts: list[int]
    outcomes: list[int | str]
    ending: str

    @property
    def requests(self) -> list[bytes]:
        return [each.encode(number) for number, each in enumerate(request for request, count in self.bursts for _ in range(count))]


@attrs.frozen
class Limits:
    settings: ServerSettings
    shared_bytes: int
    frames_per_turn: int
    like_kqueue: bool


sizes = st.integers(1, 40) | st.sampled_from([1_000, 1_024, 5_000, RECORD_BYTES - 20, RECORD_BYTES, 70_000, SHARED_BYTES + 1])
requests = st.builds(
    Request, sizes, sizes, st.sampled_from([1, 2, 5, 0, MAX_IO_BUFFERS + 1]), st.booleans(), st.sampled_from([False, False, True])
)
small_requests = st.builds(Request, st.integers(0, 40), st.integers(0, 400), st.integers(0, 2), st.booleans(), st.just(False))
bursts = st.lists(st.tuples(requests, st.just(1)) | st.tuples(small_requests, st.sampled_from([3, 70, 200])), min_size=1, max_size=5)
limits = st.builds(
    Limits,
    st.builds(
        ServerSettings,
        listeners=st.just(()),
        send_buffer_bytes=st.sampled_from([-1, 4_096]),
        in_flight_bytes=st.sampled_from([None, 1]),
        pause_above_bytes=st.sampled_from([1 << 20, 0]),
        max_pending_requests=st.sampled_from([1_000, 2]),
        max_pending_bytes=st.sampled_from([1 << 20, 100]),
        serves_one_request_at_a_time=st.sampled_from([False, False, True]),
    ),
    st.sampled_from([SHARED_BYTES, 2_048]),
    st.sampled_from([MAX_FRAMES_PER_TURN, 2]),
    st.booleans(),
)
steps = st.lists(st.tuples(st.sampled_from(["send", "read", "complete", "mute", "round", "settle"]), st.integers(0, 1), sizes), max_size=25)


def scripts(*, endings: list[str], errors: list[str]) -> st.SearchStrategy[list[Script]]:
    outcomes = st.lists(sizes | st.sampled_from(["EAGAIN", *errors]), max_size=12)
    return st.lists(st.builds(Script, bursts, st.lists(sizes, max_size=4), outcomes, st.sampled_from(endings)), min_size=1, max_size=2)


@attrs.define
class Client:
    script: Script
    peer: Peer
    inbound: InboundConnection
    server_socket: UnreliableSocket


class Session:
    """One server, and the clients that follow the scripts."""

    def __init__(self, limits: Limits, clock: SteppedClock, poller: Poller, nursery: trio.Nursery, secured: ListenerTls | None) -> None:
        self.clients: list[Client] = []
        self.node = ScriptedNode(clock)
        self.poller = poller
        self.driver = NodeDriver(node=self.node, disk=PosixDisk("."), clock=clock, poller=poller, observe=lambda event: None)
        self.pool = BufferPool(limit_bytes=limits.settings.in_flight_bytes)
        self.listeners = Listeners(
            driver=self.driver,
            settings=limits.settings,
            pool=self.pool,
            nursery=nursery,
            log=RecordingLog(),
            faults=Faults(path=None, log=RecordingLog(), fail_directories=lambda paths: None),
            identify=lambda connection, frame: NotAPeer.CLIENT,
            tls=secured,
        )

    async def connect(self, script: Script, context: ssl.SSLContext | None) -> None:
        ours, theirs = socket.socketpair()
        server_socket, peer = UnreliableSocket(fileno=ours.detach()), Peer(theirs, context)
        server_socket.outcomes = iter(script.outcomes)
        self.listeners._admit(server_socket, LISTENER, "127.0.0.1", len(self.clients))
        self.clients.append(Client(script, peer, list(self.listeners.connections)[-1], server_socket))
        while not peer.shake_hands():
            peer.send(EVERYTHING)
            await run_tasks(0.001)
        data = b"".join(map(framed, script.requests))
        data += {"negative length": b"\xff" * 4, "partial request": framed(bytes(99))[:9]}.get(script.ending, b"")
        for start, end in itertools.pairwise([0, *itertools.accumulate(script.cuts), EVERYTHING << 4]):
            if data[start:end]:
                peer.queue(data[start:end])
        if script.ending == "close_notify":
            peer.queue_close_notify()
        elif script.ending == "corrupt record":
            peer.queue(b"x")
            peer.unsent[-1] ^= 1

    async def step(self, action: str, client: Client, amount: int) -> None:
        if action == "send":
            client.peer.send(amount)
        elif action == "read":
            client.peer.read(amount)
        elif action == "complete" and self.node.deferred:
            self.driver.deliver(lambda now_ms: self.node.complete(amount))
        elif action == "mute":
            self.driver.deliver(lambda now_ms: self.node.mute(client.inbound.connection, muted=amount % 2 == 1))
        elif action == "round":
            self.round()
        elif action == "settle":
            await self.settle()

    def round(self) -> bool:
        """Runs one round of the poller. Returns whether it had anything to do."""
        had_work = bool(self.poller._calls or self.poller._poll.poll(0, 8))
        self.poller._round(0)
        if self.poller._failure is not None:
            raise self.poller._failure
        return had_work

    async def settle(self) -> None:
        """Runs the server until it waits for a client or for the node."""
        for _ in range(MAX_ROUNDS):
            if not self.round():
                await run_tasks(0.001 if self.node.calls.count("opened") < len(self.clients) else 100)  # no handshake times out
                if not self.round():
                    return
        raise AssertionError("the server is busy without making progress")

    async def finish(self) -> None:
        """Lets the clients send and read everything, and the node complete its requests, the newest first."""
        is_moving = True
        while is_moving:
            is_moving = bool(self.node.deferred)
            while self.node.deferred:
                self.driver.deliver(lambda now_ms: self.node.complete(-1))
            for client in self.clients:
                await self.step("mute", client, 0)
                is_moving |= bool(client.peer.send(EVERYTHING) + client.peer.read(EVERYTHING))
                if client.script.ending == "disconnect":
                    client.peer.socket.close()
                elif client.script.ending == "half-close" and not client.peer.unsent:
                    with contextlib.suppress(OSError):
                        client.peer.socket.shutdown(socket.SHUT_WR)
            await self.settle()
            is_moving |= bool(self.node.deferred) or any(each.peer.read(EVERYTHING) + each.peer.send(EVERYTHING) for each in self.clients)

    def check(self, client: Client) -> None:
        script, stream, failure = client.script, client.inbound.stream, client.server_socket.failure
        seen, expected = self.node.seen.get(client.inbound.connection, []), b"".join(map(response_to, script.requests))
        if failure or script.ending in REASONS:
            assert stream.close_reason
            assert re.search(failure or REASONS[script.ending], stream.close_reason)
            assert client.inbound not in self.listeners.connections
            assert client.inbound.connection not in self.node.connections
            assert expected.startswith(client.peer.received)
        else:
            assert not stream.closed, stream.close_reason
            assert len(client.peer.received) == len(expected), "some requests have no response"
            assert client.peer.received == expected
        # Producers with acks=0 rely on their requests being handled even if the end of the connection follows them directly.
        is_cut_short = failure or script.ending == "disconnect" or stream.close_reason.startswith("cannot send")
        assert seen == (script.requests[: len(seen)] if is_cut_short else script.requests)
        assert stream.unsent_bytes == 0


def play(scripts: list[Script], limits: Limits, steps: list, secured: ListenerTls | None, context: ssl.SSLContext | None) -> None:
    clock = SteppedClock()

    async def main() -> None:
        with contextlib.closing(Poller(clock.now_ms)) as poller, contextlib.ExitStack() as sockets:
            async with trio.open_nursery() as nursery:
                session = Session(limits, clock, poller, nursery, secured)
                for script in scripts:
                    await session.connect(script, context)
                    sockets.enter_context(session.clients[-1].peer.socket)
                for action, index, amount in steps:
                    await session.step(action, session.clients[index % len(scripts)], amount)
                await session.finish()
                for _ in scripts:  # with a limit on bytes in flight, a partial request blocks other clients until it is overdue
                    clock.elapsed_ms += 2 * limits.settings.frame_deadline_ms
                    session.listeners._sweep()
                    await session.finish()
                for client in session.clients:
                    session.check(client)
                nursery.cancel_scope.cancel()

    with (
        mock.patch.multiple(stream_module, SHARED_BYTES=limits.shared_bytes, MAX_FRAMES_PER_TURN=limits.frames_per_turn, time=clock),
        mock.patch("raftkafka.server.poller.open_poll", SplittingPoll if limits.like_kqueue else open_poll),
    ):
        trio.run(main, clock=trio.testing.MockClock(autojump_threshold=0))


@pytest.fixture(scope="module", params=[ssl.TLSVersion.TLSv1_3, ssl.TLSVersion.TLSv1_2], ids=lambda version: version.name)
def both_sides(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> tuple[ListenerTls, ssl.SSLContext]:
    context = ssl.create_default_context(cadata=AUTHORITY.trusted().decode())
    context.maximum_version = request.param
    return tls(listener_keys(tmp_path_factory.mktemp("tls"))), context


@given(scripts(endings=["none"], errors=[]), limits, steps)
def test_healthy_plaintext_connection_gets_every_response(scripts, limits, steps) -> None:
    play(scripts, limits, steps, None, None)


@given(
    scripts(
        endings=["none", "half-close", "negative length", "disconnect", "partial request"], errors=["ECONNRESET", "EPROTOTYPE", "ENOBUFS"]
    ),
    limits,
    steps,
)
def test_failing_plaintext_connection_is_closed_with_its_reason(scripts, limits, steps) -> None:
    play(scripts, limits, steps, None, None)


@given(scripts(endings=["none"], errors=[]), limits, steps)
def test_healthy_tls_connection_gets_every_response(both_sides, scripts, limits, steps) -> None:
    play(scripts, limits, steps, *both_sides)


@given(scripts(endings=["none", *REASONS], errors=[]), limits, steps)
def test_failing_tls_connection_is_closed_with_its_reason(both_sides, scripts, limits, steps) -> None:
    play(scripts, limits, steps, *both_sides)
