"""The links from this broker's followers to their leaders. They carry Kafka Fetch requests, whose responses arrive in order.

There is no ApiVersions exchange, because all raftkafka nodes support `FETCH_VERSION`.
"""

from __future__ import annotations

import functools
from collections import defaultdict, deque
from collections.abc import Callable

from raftkafka.base.errors import PeerError
from raftkafka.base.ids import NodeId
from raftkafka.broker.effects import CloseLink, LinkId, NodeEffect, OpenLink, SendOnLink
from raftkafka.protocol.api_keys import FETCH_KEY
from raftkafka.protocol.fetch_codec import FetchRequestData, decode_fetch_response, encode_fetch_request
from raftkafka.protocol.framing import read_response_header
from raftkafka.replication.replica_manager import ReplicaManager

FETCH_VERSION = 18
LINK_PREFIX = "fetch/"


class FetchLinks:
    """One link per leader broker. The fetchers decide when to open and close them."""

    def __init__(self, replicas: ReplicaManager, *, node_id: NodeId, emit: Callable[[NodeEffect], None]) -> None:
        self._replicas = replicas
        self._client_id = f"broker-{node_id}-fetcher"
        self._emit = emit
        self._outstanding: defaultdict[NodeId, deque[int]] = defaultdict(deque)
        self._next_correlation_id = 0

    def open(self, leader_id: NodeId, host: str, port: int) -> None:
        """Connects to a leader."""
        self._emit(OpenLink(_link_id(leader_id), host, port))

    def close(self, leader_id: NodeId) -> None:
        """Closes the link to a leader, and forgets its outstanding fetches."""
        self._outstanding.pop(leader_id, None)
        self._emit(CloseLink(_link_id(leader_id)))

    def link_opened(self, link_id: LinkId, now_ms: int) -> None:
        self._replicas.leader_link_opened(_leader_of(link_id), now_ms)

    def link_closed(self, link_id: LinkId, now_ms: int) -> None:
        """Forgets the outstanding fetches of a link that the leader or the network has closed."""
        leader_id = _leader_of(link_id)
        self._outstanding.pop(leader_id, None)
        self._replicas.fetch_failed(leader_id, now_ms)

    def send(self, leader_id: NodeId, request: FetchRequestData) -> None:
        """Sends one fetch on the open link."""
        self._next_correlation_id = (self._next_correlation_id + 1) & 0x7FFFFFFF
        frame = encode_fetch_request(FETCH_VERSION, self._next_correlation_id, self._client_id, request)
        self._outstanding[leader_id].append(self._next_correlation_id)
        self._emit(SendOnLink(_link_id(leader_id), (frame,)))

    def link_frame(self, link_id: LinkId, frame: memoryview, now_ms: int) -> None:
        """Passes the response to the oldest outstanding fetch to the replicas. Its records are views into the frame."""
        leader_id = _leader_of(link_id)
        correlation_id, offset = read_response_header(frame, FETCH_KEY, FETCH_VERSION)
        outstanding = self._outstanding.get(leader_id)
        if not outstanding or outstanding.popleft() != correlation_id:
            raise PeerError(f"broker {leader_id} responded to a fetch that was not sent (correlation id {correlation_id})")
        self._replicas.fetch_response(leader_id, decode_fetch_response(frame, offset, FETCH_VERSION), now_ms)


@functools.cache
def _leader_of(link_id: LinkId) -> NodeId:
    """Returns the broker at the other end of a fetch link."""
    return NodeId(int(link_id.removeprefix(LINK_PREFIX)))


@functools.cache
def _link_id(leader_id: NodeId) -> LinkId:
    return LinkId(f"{LINK_PREFIX}{leader_id}")
