"""Tests for `queued.max.request.bytes` (KIP-72). Large frames wait for each other instead of exhausting memory, and none is lost."""

from __future__ import annotations

from pathlib import Path

import trio

from raftkafka.cluster.waiting import async_wait_until

from .harness import Client, RunningServer, framed, running_server

FRAME = b"e" + b"x" * 1_500_000
HALF = len(FRAME) // 2


async def begin(server: RunningServer, client: Client) -> None:
    """Sends half of a frame, and waits until the server has received it."""
    await client.stream.send_all(framed(FRAME)[:HALF])
    await async_wait_until(lambda: any((backlog := each.handle._backlog) and backlog.end == HALF for each in server.node.connections))


async def test_a_frame_beyond_the_limit_waits_until_another_is_done(tmp_path: Path) -> None:
    async with running_server(tmp_path, in_flight_bytes=1_000_000) as server:
        first, second = await server.connect(), await server.connect()
        await begin(server, first)
        async with trio.open_nursery() as nursery:
            nursery.start_soon(second.send, FRAME)
            with trio.move_on_after(0.3):
                await second.receive()
                raise AssertionError("the second frame was received although the first uses the whole limit")
            await first.stream.send_all(framed(FRAME)[HALF:])
            assert await first.receive() == FRAME
            assert await second.receive() == FRAME


async def test_closed_connection_releases_its_partial_frame(tmp_path: Path) -> None:
    async with running_server(tmp_path, in_flight_bytes=1_000_000) as server:
        first, second = await server.connect(), await server.connect()
        await begin(server, first)
        await first.stream.aclose()
        assert await second.round_trip(FRAME) == FRAME


async def test_small_requests_are_served_while_large_ones_wait(tmp_path: Path) -> None:
    async with running_server(tmp_path, in_flight_bytes=1_000_000) as server:
        large, small = await server.connect(), await server.connect()
        await begin(server, large)
        assert await small.round_trip(b"e") == b"e"
