"""With the poller as the event loop, as in a broker process, a request costs one poll, one read and one write."""

from __future__ import annotations

import contextlib
import socket
import sys
from collections import Counter
from collections.abc import Callable
from pathlib import Path

import pytest
import trio

from raftkafka import operating_system
from raftkafka.broker.effects import LinkId, SendOnLink
from raftkafka.server.clock import NodeClock
from raftkafka.server.disk import PosixDisk
from raftkafka.server.driver import NodeDriver, NodeHalted
from raftkafka.server.poller import Poller
from raftkafka.server.server import run_server
from raftkafka.server.settings import ListenerAddress, ServerSettings

from .fake_node import FakeNode
from .harness import RecordingLog, framed

pytestmark = pytest.mark.slow
REQUESTS = 200


@pytest.fixture(autouse=True, params=["native", "selector"])
def kind_of_poll(request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch) -> None:
    """macOS polls through the standard selector."""
    if request.param == "selector":
        monkeypatch.setattr("raftkafka.server.poller.open_poll", operating_system._SelectorPoll)


def host(directory: Path, client: Callable[[Callable[[bytes], bytes]], None], *, profile=None) -> None:
    """Runs a server on this thread until `client`, which runs in another thread and gets a function for round trips, has returned."""
    clock, disk = NodeClock(), PosixDisk(str(directory))
    disk.open("log", create=True).append([b"x"])

    def connect(port: int) -> None:
        with socket.create_connection(("127.0.0.1", port), timeout=60) as sock, sock.makefile("rb") as responses:

            def round_trip(payload: bytes) -> bytes:
                sock.sendall(framed(payload))
                return responses.read(int.from_bytes(responses.read(4)))

            client(round_trip)

    async def main() -> None:
        async def run_client(port: int) -> None:
            await trio.to_thread.run_sync(connect, port)
            nursery.cancel_scope.cancel()

        async with trio.open_nursery() as nursery:
            await run_server(
                node=FakeNode(),
                disk=disk,
                settings=ServerSettings(listeners=(ListenerAddress(name="PLAINTEXT", host="127.0.0.1", port=0),)),
                log=RecordingLog(),
                poller=poller,
                clock=clock,
                signals=False,
                listening=lambda addresses: nursery.start_soon(run_client, addresses[0].port),
            )

    with contextlib.closing(Poller(clock.now_ms)) as poller:
        sys.setprofile(profile)
        try:
            poller.host(main)
        finally:
            sys.setprofile(None)


def test_a_request_takes_one_poll_one_read_and_one_write_and_does_not_involve_trio(tmp_path: Path) -> None:
    calls, measured = Counter(), Counter()
    trio_directory = str(Path(trio.__file__).parent)

    def count(frame, event, function) -> None:
        if event == "c_call" and isinstance(getattr(function, "__self__", None), socket.socket):
            calls["socket"] += 1
        elif event == "call":
            calls["poll"] += frame.f_code is Poller._round.__code__
            calls["trio"] += frame.f_code.co_filename.startswith(trio_directory)

    def client(round_trip) -> None:
        for _ in range(20):
            round_trip(b"e")
        before = dict(calls)
        for _ in range(REQUESTS):
            round_trip(b"e")
        measured.update({name: total - before.get(name, 0) for name, total in dict(calls).items()})

    host(tmp_path, client, profile=count)
    assert REQUESTS * 0.9 < measured["poll"] < REQUESTS * 1.5
    assert REQUESTS * 1.9 < measured["socket"] < REQUESTS * 2.5
    assert measured["trio"] < REQUESTS


def test_a_response_that_the_socket_does_not_accept_at_once_is_sent_when_it_is_writable(tmp_path: Path) -> None:
    sizes = []
    host(tmp_path, lambda round_trip: sizes.extend(len(round_trip(b"g" + (16 << 20).to_bytes(4))) for _ in range(2)))
    assert sizes == [16 << 20] * 2


def test_a_finished_fsync_wakes_the_poller(tmp_path: Path) -> None:
    responses = []
    host(tmp_path, lambda round_trip: responses.extend(round_trip(b"plog") for _ in range(3)))
    assert responses == [b"persisted"] * 3


@pytest.mark.parametrize(("payload", "kind"), [(b"halt", NodeHalted), (b"bug", AssertionError)])
def test_an_exception_in_a_callback_ends_the_server(tmp_path: Path, payload: bytes, kind: type[Exception]) -> None:
    with pytest.raises(BaseExceptionGroup) as caught:
        host(tmp_path, lambda round_trip: round_trip(payload))
    assert caught.value.subgroup(kind) is not None


class RecordingLinks(list):
    send = list.append


def test_postponed_deadline_moves_the_timer_and_frames_for_one_link_share_a_write(monkeypatch: pytest.MonkeyPatch) -> None:
    node, clock = FakeNode(), NodeClock()
    with contextlib.closing(Poller(clock.now_ms)) as poller:
        driver = NodeDriver(node=node, disk=PosixDisk("."), clock=clock, poller=poller, observe=lambda event: None)
        driver.links = links = RecordingLinks()
        for deadline_ms in (350, 650):
            node.deadline_ms = deadline_ms
            driver.process_pending(deadline_ms - 350)
            assert poller.timer_ms == deadline_ms
        first, second = LinkId("control/1"), LinkId("control/2")
        sends = [SendOnLink(first, (b"a",)), SendOnLink(first, (b"b",)), SendOnLink(second, (b"c",))]
        monkeypatch.setattr(node, "process_pending", lambda now_ms: sends)
        driver.process_pending(300)
    assert links == [SendOnLink(first, (b"a", b"b")), sends[2]]
