"""Tests that a broken, slow or malicious peer loses its connection without affecting other peers."""

from __future__ import annotations

import random
import struct
from itertools import pairwise
from pathlib import Path

import pytest
import trio

from raftkafka.base.ids import NodeId
from raftkafka.broker.network.connection import Connection
from raftkafka.broker.network.peer_identity import NotAPeer
from raftkafka.broker.quota.connection_limits import Admission
from raftkafka.cluster.waiting import async_wait_until
from raftkafka.config.broker import BrokerSettings
from raftkafka.server import listeners

from .fake_node import FakeNode
from .harness import Client, running_server


@pytest.fixture(autouse=True)
def quick_sweep(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(listeners, "SWEEP_SECONDS", 0.02)


@pytest.mark.parametrize(
    ("sent", "reason"),
    [
        (struct.pack(">i", -1), "length of -1"),
        (struct.pack(">i", 2**31 - 1), "socket.request.max.bytes"),
        (b"GET / HTTP/1.1\r\n\r\n", "socket.request.max.bytes"),
        (struct.pack(">i", 4) + b"nope", "nonsense"),
    ],
)
async def test_malformed_frame_is_logged_and_closes_only_its_connection(tmp_path: Path, sent: bytes, reason: str) -> None:
    async with running_server(tmp_path) as server:
        good, bad = await server.connect(), await server.connect()
        await good.round_trip(b"e")
        await bad.stream.send_all(sent)
        assert await bad.closed_by_server()
        assert await good.round_trip(b"e") == b"e"
        await async_wait_until(lambda: server.node.calls.count("closed") == 1)
        assert any(reason in line for line in server.log.reasons())


async def test_responses_before_a_malformed_frame_are_sent(tmp_path: Path) -> None:
    async with running_server(tmp_path) as server:
        client = await server.connect()
        await client.stream.send_all(struct.pack(">i", 1) + b"e" + struct.pack(">i", -5))
        assert await client.receive() == b"e"
        assert await client.closed_by_server()


async def test_random_bytes_never_stop_the_server(tmp_path: Path) -> None:
    rng = random.Random(7)
    async with running_server(tmp_path, config=BrokerSettings(socket_request_max_bytes=1000)) as server:
        for _ in range(50):
            client = await server.connect()
            payload = bytes(rng.choice((0, 0, 1, 255, rng.randrange(256))) for _ in range(rng.randrange(200)))
            await client.stream.send_all(payload.replace(b"b", b"e").replace(b"h", b"e").replace(b"p", b"e").replace(b"g", b"e"))
            await client.stream.aclose()
        assert await (await server.connect()).round_trip(b"e") == b"e"
        await async_wait_until(lambda: server.node.calls.count("closed") == 50)


async def test_a_claimed_length_allocates_nothing_before_the_bytes_arrive(tmp_path: Path) -> None:
    async with running_server(tmp_path) as server:
        clients = [await server.connect() for _ in range(50)]
        for client in clients:
            await client.stream.send_all(struct.pack(">i", 100_000_000) + b"e")
        assert await (await server.connect()).round_trip(b"e") == b"e"
        backlogs = [connection.handle._backlog for connection in server.node.connections if connection.handle._backlog]  # type: ignore[attr-defined]
        assert len(backlogs) == 50
        assert sum(len(backlog.buffer) for backlog in backlogs) < 5_000_000


async def test_slowly_sent_frame_times_out(tmp_path: Path) -> None:
    async with running_server(tmp_path, frame_deadline_ms=150) as server:
        client = await server.connect()

        async def drip(client: Client) -> None:
            await client.stream.send_all(struct.pack(">i", 1000))
            try:
                while True:
                    await client.stream.send_all(b"e")
                    await trio.sleep(0.01)
            except trio.BrokenResourceError:
                pass

        async with trio.open_nursery() as nursery:
            nursery.start_soon(drip, client)
            assert await client.closed_by_server()
        assert any("did not arrive completely" in line for line in server.log.reasons())


@pytest.mark.parametrize("sent", [b"\0\0", struct.pack(">i", 16), struct.pack(">i", 16) + b"e", struct.pack(">i", 100_000_000) + b"e"])
@pytest.mark.parametrize("before", [b"", struct.pack(">i", 1) + b"e"])
async def test_partial_frame_times_out(tmp_path: Path, sent: bytes, before: bytes) -> None:
    """The deadline applies however much has arrived, and whatever length the frame claims."""
    async with running_server(tmp_path, frame_deadline_ms=50) as server:
        client = await server.connect()
        await client.stream.send_all(before + sent)
        assert await client.closed_by_server()
        assert any("did not arrive completely" in line for line in server.log.reasons())


async def test_a_reader_that_never_reads_is_closed_when_memory_runs_short(tmp_path: Path) -> None:
    async with running_server(tmp_path, max_unsent_bytes=20_000_000) as server:
        greedy, modest = await server.connect(), await server.connect()
        await greedy.send(b"g" + struct.pack(">i", 80_000_000))
        await async_wait_until(lambda: any("does not read" in line for line in server.log.reasons()))
        assert await modest.round_trip(b"e") == b"e"


@pytest.mark.slow
async def test_total_unsent_bytes_are_bounded_and_other_clients_are_served(tmp_path: Path) -> None:
    """The limit holds at all times, not only when the sweeper runs."""
    async with running_server(tmp_path, max_unsent_bytes=20_000_000) as server:
        most = 0
        for _ in range(20):
            greedy = await server.connect()
            await greedy.send(b"g" + struct.pack(">i", 15_000_000))
            assert await (await server.connect()).round_trip(b"e") == b"e"
            most = max(most, sum(connection.handle.unsent_bytes for connection in server.node.connections))  # type: ignore[attr-defined]
        assert 0 < most <= 20_000_000


async def test_response_size_limit_shrinks_with_unsent_bytes(tmp_path: Path) -> None:
    async with running_server(tmp_path, max_unsent_bytes=64_000_000, max_response_bytes=2_000_000) as server:
        client = await server.connect()
        await client.round_trip(b"e")
        (connection,) = server.node.connections
        assert connection.room() == 2_000_000
        await client.send(b"g" + struct.pack(">i", 20_000_000))
        await async_wait_until(lambda: connection.room() <= 0)
        reader = await server.connect()
        await reader.round_trip(b"e")
        assert server.node.connections[-1].room() > 1_000_000
        await client.receive()
        await async_wait_until(lambda: connection.room() == 2_000_000)


@pytest.mark.slow
async def test_slow_requests_do_not_starve_other_clients(tmp_path: Path) -> None:
    async with running_server(tmp_path) as server, trio.open_nursery() as nursery:
        server.node.work_s = 0.03
        clients = [await server.connect() for _ in range(10)]
        other = await server.connect()

        async def keep_asking(client: Client) -> None:
            while True:
                await client.round_trip(b"w")

        for client in clients:
            nursery.start_soon(keep_asking, client)
        await async_wait_until(lambda: server.node.frame_count >= 3 * len(clients))  # Two slow turns mark a client as slow.
        before = server.node.frame_count
        for _ in range(20):
            await other.round_trip(b"e")
        assert server.node.frame_count - before - 20 < 20 * 2, "another client waited for more than one of them at a time"
        nursery.cancel_scope.cancel()


async def test_an_idle_connection_is_closed(tmp_path: Path) -> None:
    async with running_server(tmp_path, config=BrokerSettings(connections_max_idle_ms=50)) as server:
        client = await server.connect()
        assert await client.closed_by_server()


async def test_connections_above_the_limit_are_rejected(tmp_path: Path) -> None:
    async with running_server(tmp_path, max_connections=2) as server:
        first, second = await server.connect(), await server.connect()
        await first.round_trip(b"e")
        await second.round_trip(b"e")
        third = await server.connect()
        assert await third.closed_by_server()
        await first.stream.aclose()
        await async_wait_until(lambda: "closed" in server.node.calls)
        assert await (await server.connect()).round_trip(b"e") == b"e"


class FakeAdmissionControl:
    """Admits one client per address, and gives the others this rejection."""

    def __init__(self, refusal: Admission) -> None:
        self._refusal = refusal

    def admit(self, address: str, *, listener: str, open_count: int, open_from_address: int, now_ms: int) -> Admission:
        assert (address, listener) == ("127.0.0.1", "PLAINTEXT")
        return self._refusal if open_from_address else Admission()


def identify(connection: Connection, frame: memoryview) -> NodeId | NotAPeer:
    """An `e` comes from a node; other frames stand for the other outcomes."""
    outcomes = {b"e": NodeId(2), b"entering": NotAPeer.AUTHENTICATING, b"e unauthorized": NotAPeer.UNAUTHORIZED}
    return outcomes.get(bytes(frame), NotAPeer.CLIENT)


@pytest.mark.parametrize("by_descriptors", [True, False])
async def test_clients_up_to_the_limit_do_not_keep_other_nodes_out(tmp_path: Path, by_descriptors: bool) -> None:
    admission_control = FakeAdmissionControl(Admission() if by_descriptors else Admission("max.connections reached", allows_nodes=True))
    limits = {"max_connections": 1 if by_descriptors else 1_000, "provisional_timeout_ms": 100}
    async with running_server(tmp_path, admission_control=admission_control, identify=identify, **limits) as server:
        first, silent, client, node = [await server.connect() for _ in range(4)]
        await client.send(b"s")
        assert await client.closed_by_server()
        assert await node.round_trip(b"e") == b"e"
        assert await silent.closed_by_server()
        assert await node.round_trip(b"e") == b"e"
        assert await first.round_trip(b"e") == b"e"
        assert server.node.frame_count == 3, "a request of a client above the limit reached the node"


async def test_provisional_connection_may_authenticate_and_stays_provisional(tmp_path: Path) -> None:
    async with running_server(
        tmp_path, admission_control=FakeAdmissionControl(Admission()), identify=identify, max_connections=1, provisional_timeout_ms=600_000
    ) as server:
        _, client, node = [await server.connect() for _ in range(3)]
        assert await client.round_trip(b"entering") == await node.round_trip(b"entering") == b"entering"
        await client.send(b"s")
        assert await client.closed_by_server()
        assert await node.round_trip(b"e") == b"e"


async def test_oldest_provisional_connection_is_closed_first(tmp_path: Path) -> None:
    async with running_server(
        tmp_path,
        admission_control=FakeAdmissionControl(Admission()),
        identify=identify,
        max_connections=1,
        max_beyond_limits=3,
        provisional_timeout_ms=600_000,
    ) as server:
        clients = [await server.connect() for _ in range(20)]
        node = await server.connect()
        assert await node.round_trip(b"e") == b"e"
        assert await clients[1].closed_by_server()
        assert len(server.node.connections) <= 4


async def test_an_unauthorized_claim_to_be_a_node_does_not_get_past_a_limit(tmp_path: Path) -> None:
    async with running_server(
        tmp_path, admission_control=FakeAdmissionControl(Admission()), identify=identify, max_connections=1, provisional_timeout_ms=600_000
    ) as server:
        first, second = [await server.connect() for _ in range(2)]
        assert await first.round_trip(b"e unauthorized") == b"e unauthorized"
        await second.send(b"e unauthorized")
        assert await second.closed_by_server()
        assert server.node.frame_count == 1


async def test_nodes_do_not_use_up_the_connections_of_their_address(tmp_path: Path) -> None:
    admission_control = FakeAdmissionControl(Admission("max.connections.per.ip reached", allows_nodes=True))
    async with running_server(tmp_path, admission_control=admission_control, identify=identify) as server:
        node = await server.connect()
        assert await node.round_trip(b"e") == b"e"
        client = await server.connect()
        assert await client.round_trip(b"e client") == b"e client"
        await node.stream.aclose()
        await async_wait_until(lambda: "closed" in server.node.calls)
        second_client = await server.connect()
        await second_client.send(b"e client")
        assert await second_client.closed_by_server()


async def test_beyond_the_connection_rate_a_client_is_closed_after_the_wait_and_a_node_is_served(tmp_path: Path) -> None:
    admission_control = FakeAdmissionControl(Admission("too fast", allows_nodes=True, close_after_ms=200))
    async with running_server(tmp_path, admission_control=admission_control, identify=identify, provisional_timeout_ms=600_000) as server:
        first = await server.connect()
        assert await first.round_trip(b"e client") == b"e client"
        begun = trio.current_time()
        second, node = await server.connect(), await server.connect()
        await second.send(b"e client")
        await second.send(b"e")
        assert await node.round_trip(b"e") == b"e"
        assert await second.closed_by_server() and trio.current_time() - begun >= 0.15
        assert "too fast" in server.log.reasons()
        assert server.node.frame_count == 2


async def test_a_client_that_floods_does_not_starve_another(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    counts, process_pending = [0], FakeNode.process_pending  # The server calls it after each turn.
    monkeypatch.setattr(FakeNode, "process_pending", lambda node, now_ms: counts.append(node.frame_count) or process_pending(node, now_ms))
    async with running_server(tmp_path) as server, trio.open_nursery() as nursery:
        flood, other = await server.connect(), await server.connect()
        chunk = (struct.pack(">i", 10) + b"swallowed!") * 10_000

        async def keep_flooding() -> None:
            while True:
                await flood.stream.send_all(chunk)

        nursery.start_soon(keep_flooding)
        await async_wait_until(lambda: server.node.frame_count, interval_s=0)
        for _ in range(20):
            await other.round_trip(b"e")
        assert server.node.frame_count < 10 * 10_000, "the other client waited for whole chunks"
        assert max(after - before for before, after in pairwise(counts)) < 100, "one turn of the flood was too long"
        nursery.cancel_scope.cancel()
