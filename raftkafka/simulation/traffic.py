"""Reads the type of each message on the simulated connections, and remembers which types each machine has sent and received."""

from __future__ import annotations

from collections.abc import Collection

from raftkafka.broker.quorum.control_frames import RaftFrame, decode_control
from raftkafka.faults.message_types import REPLICA_FETCH, REQUEST, RESPONSE
from raftkafka.protocol.api_keys import FETCH_KEY
from raftkafka.protocol.framing import frames_of, read_request_header
from raftkafka.protocol.registry import APIS
from raftkafka.simulation.events import EventHeap
from raftkafka.simulation.holds import Envelope
from raftkafka.simulation.network import Side


class Traffic:
    """The messages of one run. It must see every connection from its start, because only its request tells the type of a response."""

    def __init__(self, heap: EventHeap, *, nodes: Collection[str], controller_port: int) -> None:
        self.last_sent_us: dict[Envelope, int] = {}
        """When a message of each type was last sent from one machine to another."""
        self._heap = heap
        self._nodes = nodes
        self._controller_port = controller_port
        self._awaited: dict[tuple[int, int], str] = {}
        """The API of each request without a response, by connection number and correlation id."""

    def read(self, side: Side, data: bytes) -> list[Envelope]:
        """Returns the envelope of each message in one write."""
        envelopes = [Envelope(side.machine, side.peer_machine, self._type_of(side, memoryview(frame))) for frame in frames_of(data)]
        for envelope in envelopes:
            self.last_sent_us[envelope] = self._heap.now_us
        return envelopes

    def _type_of(self, side: Side, frame: memoryview) -> str:
        route = side.route or side.peer.route
        assert route is not None
        is_between_nodes = route.source in self._nodes
        if is_between_nodes and route.port == self._controller_port:
            message, _ = decode_control(frame)
            return type(message.message if isinstance(message, RaftFrame) else message).__name__
        if side.route is None:
            correlation_id = int.from_bytes(frame[:4], "big")
            return self._awaited.pop((side.number, correlation_id)) + RESPONSE
        header, _ = read_request_header(frame)
        api = REPLICA_FETCH if is_between_nodes and header.api_key == FETCH_KEY else APIS[header.api_key].name
        self._awaited[side.number, header.correlation_id] = api
        return api + REQUEST
