"""Tests for outbound links: opening, refused connections, frames, closing, and injected network faults."""

from __future__ import annotations

import json
import os
import signal
import socket
from pathlib import Path

import pytest
import trio

from raftkafka.broker.effects import CloseLink, LinkId, NodeEffect, OpenLink, SendOnLink
from raftkafka.cluster.waiting import async_wait_until
from raftkafka.server import links

from .harness import NODE_TWO, Client, RunningServer, framed, running_server

LINK = LinkId("control/2")


async def test_link_opens_carries_frames_and_reports_closing(tmp_path: Path) -> None:
    async with running_server(tmp_path) as server:
        peer = await _open_link(server)
        await _emit_effects(server, SendOnLink(LINK, (framed(b"one"), framed(b"two"))))
        assert [await peer.receive(), await peer.receive()] == [b"one", b"two"]
        await peer.send(b"answer")
        await async_wait_until(lambda: server.node.link_frames == [b"answer"])
        await peer.stream.aclose()
        await async_wait_until(lambda: "link_closed control/2 refused=False" in server.node.calls)


async def test_links_and_connections_share_one_limit(tmp_path: Path) -> None:
    async with running_server(tmp_path, max_connections=2, max_beyond_limits=0) as server:
        peer = await _open_link(server)
        client = await server.connect()
        server.node.effects.append(OpenLink(LinkId("control/3"), "127.0.0.1", server.port))
        await client.round_trip(b"e")
        await async_wait_until(lambda: "link_closed control/3 refused=False" in server.node.calls)
        assert await (await server.connect()).closed_by_server()
        await peer.stream.aclose()
        await async_wait_until(lambda: "link_closed control/2 refused=False" in server.node.calls)
        await client.round_trip(b"e")
        assert await (await server.connect()).round_trip(b"e") == b"e"


async def test_link_reports_connection_refused(tmp_path: Path) -> None:
    with socket.create_server(("127.0.0.1", 0)) as unused:
        port = unused.getsockname()[1]
    async with running_server(tmp_path) as server:
        await _emit_effects(server, OpenLink(LINK, "127.0.0.1", port))
        await async_wait_until(lambda: "link_closed control/2 refused=True" in server.node.calls)


@pytest.mark.parametrize("host", ["empty..label\u00e9", "\u00e9" * 100], ids=["empty label", "long label"])
async def test_a_link_to_a_malformed_host_fails_without_stopping_the_node(tmp_path: Path, host: str) -> None:
    """These names fail before any lookup."""
    async with running_server(tmp_path) as server:
        await _emit_effects(server, OpenLink(LINK, host, 9092))
        await async_wait_until(lambda: "link_closed control/2 refused=False" in server.node.calls)


async def test_closed_link_has_no_callbacks_and_can_be_reopened(tmp_path: Path) -> None:
    async with running_server(tmp_path) as server:
        first = await _open_link(server)
        await _emit_effects(server, CloseLink(LINK))
        assert await first.closed_by_server()
        await _open_link(server)
        assert "link_closed control/2 refused=False" not in server.node.calls


async def test_a_link_that_is_closed_while_it_opens_is_forgotten(tmp_path: Path) -> None:
    async with running_server(tmp_path) as server:
        with socket.create_server(("127.0.0.1", 0)) as listener:
            await _emit_effects(server, OpenLink(LINK, "127.0.0.1", listener.getsockname()[1]), CloseLink(LINK))
            await trio.sleep(0.05)
        assert not [call for call in server.node.calls if call.startswith("link")]


async def test_a_frame_to_a_link_that_has_closed_is_dropped(tmp_path: Path) -> None:
    async with running_server(tmp_path) as server:
        first = await _open_link(server)
        await first.stream.aclose()
        await async_wait_until(lambda: "link_closed control/2 refused=False" in server.node.calls)
        await _emit_effects(server, SendOnLink(LINK, (framed(b"lost"),)))
        second = await _open_link(server)
        await _emit_effects(server, SendOnLink(LINK, (framed(b"next"),)))
        assert await second.receive() == b"next"


async def test_partition_drops_frames_and_healing_closes_the_link(tmp_path: Path) -> None:
    async with running_server(tmp_path) as server:
        peer = await _open_link(server)
        await _inject_faults(server, cut_to=[2], cut_from=[])
        await _emit_effects(server, SendOnLink(LINK, (framed(b"lost"),)))
        await peer.send(b"still heard")
        await async_wait_until(lambda: server.node.link_frames == [b"still heard"])
        await _inject_faults(server, cut_to=[2], cut_from=[2])
        await peer.send(b"not heard")
        await _inject_faults(server, cut_to=[], cut_from=[])
        await async_wait_until(lambda: "link_closed control/2 refused=False" in server.node.calls)
        assert server.node.link_frames == [b"still heard"]
        assert await peer.closed_by_server()


async def test_link_does_not_open_during_partition(tmp_path: Path) -> None:
    async with running_server(tmp_path) as server:
        await _inject_faults(server, cut_to=[2], cut_from=[])
        with socket.create_server(("127.0.0.1", 0)) as listener:
            await _emit_effects(server, OpenLink(LINK, "127.0.0.1", listener.getsockname()[1]))
            await trio.sleep(0.1)
            assert "link_opened control/2" not in server.node.calls
            await _inject_faults(server, cut_to=[], cut_from=[])
            await async_wait_until(lambda: any(call.startswith("link_") for call in server.node.calls))


async def test_partition_affects_identified_nodes_and_not_clients(tmp_path: Path) -> None:
    async with running_server(tmp_path) as server:
        client = await server.connect()
        node_two = await server.connect()
        assert await node_two.round_trip(NODE_TWO) == NODE_TWO
        await _inject_faults(server, cut_to=[], cut_from=[2])
        await node_two.send(b"e not heard")
        assert await client.round_trip(b"e") == b"e"
        assert server.node.frame_count == 2
        await _inject_faults(server, cut_to=[], cut_from=[])
        assert await node_two.closed_by_server()


async def test_node_that_connects_during_partition_is_disconnected(tmp_path: Path) -> None:
    async with running_server(tmp_path) as server:
        await _inject_faults(server, cut_to=[], cut_from=[2])
        node_two = await server.connect()
        await node_two.send(NODE_TWO)
        assert await node_two.closed_by_server()
        assert server.node.frame_count == 0


async def test_delayed_frames_keep_their_order(tmp_path: Path) -> None:
    async with running_server(tmp_path) as server:
        await _inject_faults(server, cut_to=[], cut_from=[], delay_to_ms={"2": 80})
        peer = await _open_link(server)
        began = trio.current_time()
        await _emit_effects(server, SendOnLink(LINK, (framed(b"one"),)))
        await _inject_faults(server, cut_to=[], cut_from=[])
        await _emit_effects(server, SendOnLink(LINK, (framed(b"two"),)))
        assert [await peer.receive(), await peer.receive()] == [b"one", b"two"]
        assert trio.current_time() - began >= 0.08


async def test_delay_applies_to_responses_to_a_node(tmp_path: Path) -> None:
    async with running_server(tmp_path) as server:
        await _inject_faults(server, cut_to=[], cut_from=[], delay_to_ms={"2": 80})
        node_two = await server.connect()
        began = trio.current_time()
        for payload in (NODE_TWO, b"e two"):
            await node_two.send(payload)
        assert [await node_two.receive(), await node_two.receive()] == [NODE_TWO, b"e two"]
        assert trio.current_time() - began >= 0.08


async def test_a_damaged_faults_file_changes_nothing(tmp_path: Path) -> None:
    async with running_server(tmp_path) as server:
        (tmp_path / "faults.json").write_text("{")
        os.kill(os.getpid(), signal.SIGUSR1)
        await async_wait_until(lambda: any(event == "faults-not-read" for event, _ in server.log.lines))
        assert await (await server.connect()).round_trip(b"e") == b"e"


@pytest.mark.skipif(not hasattr(socket, "TCP_USER_TIMEOUT"), reason="the system has no such option")
async def test_link_sets_tcp_user_timeout() -> None:
    with socket.create_server(("127.0.0.1", 0)) as listener:
        sock = await links._connect("127.0.0.1", listener.getsockname()[1])
        with sock:
            assert sock.getsockopt(socket.IPPROTO_TCP, socket.TCP_USER_TIMEOUT) == links.UNACKNOWLEDGED_TIMEOUT_MS


async def _open_link(server: RunningServer) -> Client:
    """Makes the node open a link to a listener of the test, and returns the test's end of it."""
    listener = (await trio.open_tcp_listeners(0, host="127.0.0.1"))[0]
    port, opened = listener.socket.getsockname()[1], server.node.calls.count("link_opened control/2")
    await _emit_effects(server, OpenLink(LINK, "127.0.0.1", port))
    stream = await listener.accept()
    await listener.aclose()
    await async_wait_until(lambda: server.node.calls.count("link_opened control/2") > opened)
    return Client(stream)


async def _emit_effects(server: RunningServer, *effects: NodeEffect) -> None:
    """Makes the node emit these effects. The driver executes them after the next frame."""
    client = await server.connect()
    server.node.effects.extend(effects)
    assert await client.round_trip(b"e") == b"e"
    await client.stream.aclose()
    await async_wait_until(lambda: "closed" in server.node.calls)


async def _inject_faults(
    server: RunningServer, *, cut_to: list[int], cut_from: list[int], delay_to_ms: dict[str, int] | None = None
) -> None:
    before = len(server.log.lines)
    faults = {"cut_to": cut_to, "cut_from": cut_from, "delay_to_ms": delay_to_ms or {}}
    (server.directory / "faults.json").write_text(json.dumps(faults))
    os.kill(os.getpid(), signal.SIGUSR1)
    await async_wait_until(lambda: any(event == "network-faults-changed" for event, _ in server.log.lines[before:]))
