"""Tests the Trio server with a fake node: frames, backpressure, timers, fsync and shutdown."""

from __future__ import annotations

import contextlib
import os
import random
import signal
import socket
import struct
import time
from collections.abc import Iterator
from pathlib import Path

import pytest
import trio
import trio.lowlevel
import trio.testing

from raftkafka.base.disk import Persist
from raftkafka.base.errors import DiskError
from raftkafka.cluster.waiting import TIMEOUT_S, async_wait_until
from raftkafka.server import driver as driver_module
from raftkafka.server.clock import NodeClock
from raftkafka.server.disk import PosixDisk
from raftkafka.server.driver import NodeDriver, NodeHalted
from raftkafka.server.listeners import ListenError, Listeners
from raftkafka.server.poller import Poller
from raftkafka.server.server import ShutdownTimedOut, run_server, wait_for_shutdown
from raftkafka.server.settings import ListenerAddress, ServerSettings
from raftkafka.server.stream import SHARED_BYTES

from .fake_node import FakeNode
from .harness import RecordingLog, framed, running_server


async def test_fragmented_frames_are_reassembled(tmp_path: Path) -> None:
    rng = random.Random(1)
    sizes = [0, 1, 3, 4, 100, SHARED_BYTES - 5, SHARED_BYTES - 4, SHARED_BYTES, 300_000, *(rng.randrange(5000) for _ in range(300))]
    payloads = [b"e" + rng.randbytes(size) for size in sizes]
    rng.shuffle(payloads)
    async with running_server(tmp_path) as server, trio.open_nursery() as nursery:
        client = await server.connect()

        async def send_in_pieces() -> None:
            stream = b"".join(map(framed, payloads))
            while stream:
                count = rng.choice((1, 2, 3, 7, 1000, 70_000, 200_000))
                await client.stream.send_all(stream[:count])
                stream = stream[count:]
                if rng.random() < 0.1:
                    await trio.lowlevel.checkpoint()

        nursery.start_soon(send_in_pieces)
        for payload in payloads:
            assert await client.receive() == payload


async def test_delayed_responses_keep_request_order(tmp_path: Path) -> None:
    node = FakeNode()
    async with running_server(tmp_path, node=node) as server:
        client = await server.connect()
        await client.send(b"later")
        await client.send(b"e1")
        await async_wait_until(lambda: node.frame_count == 2)
        node.on_tick = lambda now_ms: node.release()
        node.deadline_ms = 0
        await client.send(b"swallowed")
        assert [await client.receive(), await client.receive()] == [b"released", b"e1"]


async def test_writer_task_sends_large_response(tmp_path: Path) -> None:
    async with running_server(tmp_path) as server:
        client = await server.connect()
        size_bytes = 30_000_000
        await client.send(b"g" + struct.pack(">i", size_bytes))
        await client.send(b"e after")
        assert len(await client.receive()) == size_bytes
        assert await client.receive() == b"e after"


@pytest.mark.slow
async def test_reading_pauses_while_too_many_bytes_are_unsent(tmp_path: Path) -> None:
    async with running_server(tmp_path, pause_above_bytes=1_000_000) as server:
        client = await server.connect()
        for _ in range(200):
            await client.send(b"g" + struct.pack(">i", 1_000_000))
        await async_wait_until(lambda: server.node.frame_count)
        await trio.sleep(0.1)
        assert server.node.frame_count < 100
        for _ in range(200):
            assert len(await client.receive()) == 1_000_000


async def test_reading_pauses_at_pending_request_limit_and_resumes(tmp_path: Path) -> None:
    node = FakeNode()
    async with running_server(tmp_path, node=node, max_pending_requests=10) as server:
        client = await server.connect()
        for _ in range(15):
            await client.send(b"later")
        await async_wait_until(lambda: node.frame_count == 10)
        node.on_tick = lambda now_ms: node.release()
        node.deadline_ms = 0
        other = await server.connect()
        await other.send(b"swallowed")
        for _ in range(10):
            assert await client.receive() == b"released"
        await async_wait_until(lambda: node.frame_count == 16)


async def test_a_serial_server_starts_a_request_after_the_previous_response(tmp_path: Path) -> None:
    node = FakeNode()
    async with running_server(tmp_path, node=node, serves_one_request_at_a_time=True) as server:
        client, other = await server.connect(), await server.connect()
        for _ in range(3):
            await client.send(b"later")
        await async_wait_until(lambda: node.frame_count)
        await other.send(b"g" + struct.pack(">i", 1))
        await other.receive()
        assert node.frame_count == 2
        node.on_tick = lambda now_ms: node.release()
        node.deadline_ms = 0
        await other.send(b"swallowed")
        assert await client.receive() == b"released"
        await async_wait_until(lambda: node.frame_count >= 4)


async def test_the_timer_ticks_at_the_deadline_and_is_moved_by_an_earlier_one(tmp_path: Path) -> None:
    node = FakeNode()
    async with running_server(tmp_path, node=node) as server:
        client = await server.connect()
        await client.round_trip(b"e")
        base_ms = driver_module.NodeClock().now_ms()
        node.deadline_ms = base_ms + 600_000
        await client.round_trip(b"e")
        node.deadline_ms = base_ms + 30
        await client.round_trip(b"e")
        await async_wait_until(lambda: node.ticks)
        assert node.ticks[0] >= base_ms + 30


@pytest.mark.slow
async def test_event_loop_stall_is_logged(tmp_path: Path) -> None:
    async with running_server(tmp_path) as server:
        await trio.sleep(0.05)
        time.sleep(1.7)  # noqa: ASYNC251 - the point is that nothing else runs
        await async_wait_until(lambda: any(event == "event-loop-stalled" for event, _ in server.log.lines))
        stalls = [fields for event, fields in server.log.lines if event == "event-loop-stalled"]
        assert any(each["late_ms"] >= 600 and each["cpu_ms"] < each["late_ms"] for each in stalls), "a sleep must not count as CPU time"


async def test_past_deadline_is_not_logged_as_stall(tmp_path: Path) -> None:
    async with running_server(tmp_path) as server:
        server.node.deadline_ms = 0
        await (await server.connect()).round_trip(b"e")
        await async_wait_until(lambda: server.node.ticks)
        assert "event-loop-stalled" not in [event for event, _ in server.log.lines]


async def test_response_is_sent_after_persist_completes(tmp_path: Path) -> None:
    async with running_server(tmp_path) as server:
        server.disk.open("log", create=True).append([b"x"])
        client = await server.connect()
        assert await client.round_trip(b"plog") == b"persisted"


async def test_failed_persist_is_reported_to_the_node(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    async with running_server(tmp_path) as server:

        def fail(persist: Persist) -> None:
            raise DiskError(persist.syncs[0], "the disk is full")

        monkeypatch.setattr(server.disk, "persist", fail)
        client = await server.connect()
        assert await client.round_trip(b"plog") == b"failed log"


async def test_sigterm_triggers_graceful_shutdown(tmp_path: Path) -> None:
    node = FakeNode()
    with trio.fail_after(TIMEOUT_S):
        async with running_server(tmp_path, node=node) as server:
            client = await server.connect()
            await client.round_trip(b"e")
            os.kill(os.getpid(), signal.SIGTERM)
            assert await client.closed_by_server()
    assert "begin_shutdown" in node.calls


@pytest.fixture
def poller() -> Iterator[Poller]:
    with contextlib.closing(Poller(NodeClock().now_ms)) as poller:
        yield poller


async def test_shutdown_times_out_only_without_progress(autojump_clock: trio.testing.MockClock, poller: Poller) -> None:
    async with trio.open_nursery() as nursery:
        driver = NodeDriver(node=FakeNode(), disk=PosixDisk("."), clock=NodeClock(), poller=poller, observe=lambda event: None)
        settings = ServerSettings(listeners=(), shutdown_timeout_ms=1_000)

        async def goes_on(steps: int) -> None:
            for _ in range(steps):
                await trio.sleep(0.9)
                driver.persisted_count += 1

        nursery.start_soon(goes_on, 5)
        with pytest.raises(ShutdownTimedOut):
            await wait_for_shutdown(driver, settings)
        assert trio.current_time() >= 5 * 0.9 + 1
        driver.stopped.set()
        await wait_for_shutdown(driver, settings)


@pytest.mark.parametrize(("payload", "kind"), [(b"halt", NodeHalted), (b"bug", AssertionError)])
async def test_halt_and_bugs_end_the_server(tmp_path: Path, payload: bytes, kind: type[Exception]) -> None:
    async def serve_until_it_ends() -> None:
        async with running_server(tmp_path) as server:
            await (await server.connect()).send(payload)
            await trio.sleep_forever()

    with pytest.raises(BaseExceptionGroup) as caught:
        await serve_until_it_ends()
    assert caught.value.subgroup(kind) is not None


async def test_port_in_use_has_helpful_error(tmp_path: Path, poller: Poller) -> None:
    with socket.create_server(("127.0.0.1", 0)) as taken:
        port = taken.getsockname()[1]
        settings = ServerSettings(listeners=(ListenerAddress(name="PLAINTEXT", host="127.0.0.1", port=port),))
        with pytest.raises(BaseExceptionGroup) as caught:
            await run_server(
                node=FakeNode(),
                disk=PosixDisk(str(tmp_path)),
                settings=settings,
                log=RecordingLog(),
                poller=poller,
                clock=NodeClock(),
                signals=False,
            )
    found = caught.value.exceptions[0]
    assert isinstance(found, ListenError)
    assert str(port) in str(found)
    assert "in use" in str(found)


async def test_listener_that_is_closed_while_a_client_connects_ends_without_an_error() -> None:
    """A shutdown closes the listeners before it cancels their tasks, and one of those may be about to accept a connection."""

    class ClosedAtAccept(socket.socket):
        def accept(self):
            self.close()
            return super().accept()

    with ClosedAtAccept() as listener:
        listener.bind(("127.0.0.1", 0))
        listener.listen()
        with socket.create_connection(listener.getsockname()):
            await Listeners._accept(None, listener, "PLAINTEXT")
        assert listener.fileno() == -1
