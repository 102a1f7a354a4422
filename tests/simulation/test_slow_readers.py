"""A client that stops reading fills the buffers of its connection, but loses no data and does not affect other clients."""

from __future__ import annotations

import random

import attrs
import pytest

from raftkafka.simulation.events import EventHeap
from raftkafka.simulation.faults import FaultPlan
from raftkafka.simulation.network import BUFFER_BYTES, Network, NetworkSettings, Side
from raftkafka.simulation.profiles import Profile
from raftkafka.simulation.run import run_seed
from raftkafka.simulation.trace import Trace


class End:
    """A host with one connection."""

    def __init__(self) -> None:
        self.got: list[bytes] = []
        self.ended = False
        self.side: Side | None = None

    def powered(self) -> bool:
        return True

    def accept(self, side: Side, port: int) -> bool:
        self.take(side)
        return True

    def take(self, side: Side) -> None:
        self.side = side
        side.receiver = self

    def received(self, side: Side, data: bytes) -> None:
        self.got.append(data)

    def closed(self, side: Side) -> None:
        self.ended = True


class Pair:
    """A client and a server that are connected."""

    def __init__(self) -> None:
        self.heap = EventHeap()
        self.network = Network(self.heap, Trace(self.heap), random.Random(1), NetworkSettings())
        self.client, self.server = End(), End()
        self.network.add_machine("c", self.client)
        self.network.add_machine("s", self.server)
        self.network.connect("c", "s", 1, opened=self.client.take, failed=lambda refused: None)
        self.run_until_idle()
        assert self.client.side is not None
        assert self.server.side is not None
        self.client_side, self.server_side = self.client.side, self.server.side

    def run_until_idle(self) -> None:
        while self.heap.step():
            pass


def test_unread_data_is_buffered_and_delivered_in_order() -> None:
    pair = Pair()
    pair.network.stop_reading(pair.client_side)
    pair.network.send(pair.server_side, b"1")
    pair.network.send(pair.server_side, b"2")
    pair.network.send(pair.client_side, b"more")
    pair.run_until_idle()
    assert pair.client.got == []
    assert pair.server.got == [b"more"]
    pair.network.resume_reading(pair.client_side)
    pair.run_until_idle()
    assert pair.client.got == [b"1", b"2"]


def test_server_stops_reading_from_a_client_whose_buffer_is_full() -> None:
    pair = Pair()
    pair.network.stop_reading(pair.client_side)
    pair.network.send(pair.server_side, bytes(BUFFER_BYTES + 1))
    pair.run_until_idle()
    pair.network.send(pair.client_side, b"more")
    pair.run_until_idle()
    assert pair.server.got == []
    pair.network.resume_reading(pair.client_side)
    pair.run_until_idle()
    assert pair.server.got == [b"more"]


def test_peer_sees_a_close_with_unread_data() -> None:
    pair = Pair()
    pair.network.stop_reading(pair.client_side)
    pair.network.send(pair.server_side, b"1")
    pair.run_until_idle()
    pair.network.close(pair.client_side)
    pair.run_until_idle()
    assert pair.server.ended
    assert not pair.client.ended


@pytest.mark.slow
def test_cluster_serves_other_clients_despite_slow_consumers() -> None:
    workload = attrs.evolve(Profile().workload, hoarders=2, admin_interval_ms=0, plain_share=0, acks_one_share=0)
    result = run_seed(1, profile=Profile(duration_ms=3_000, workload=workload), plan=FaultPlan())
    assert result.violations == ()
    assert result.acknowledged > 100
