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
from raftkafka.protocol.fetch_codec import FetchRequestData, FetchResponseData, decode_fetch_response, encode_fetch_request
from raftkafka.protocol.framing import read_response_header

FETCH_VERSION = 18
LINK_PREFIX = "fetch/"


class FetchLinks:
    """One link per leader broker. The fetchers decide when to open and close them."""

    def __init__(self, *, node_id: NodeId, emit: Callable[[NodeEffect], None]) -> None:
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

    def closed(self, leader_id: NodeId) -> None:
        """Forgets the outstanding fetches of a link that the leader or the network has closed."""
        self._outstanding.pop(leader_id, None)

    def send(self, leader_id: NodeId, request: FetchRequestData) -> None:
        """Sends one fetch on the open link."""
        self._next_correlation_id = (self._next_correlation_id + 1) & 0x7FFFFFFF
        frame = encode_fetch_request(FETCH_VERSION, self._next_correlation_id, self._client_id, request)
        self._outstanding[leader_id].append(self._next_correlation_id)
        self._emit(SendOnLink(_link_id(leader_id), (frame,)))

    def frame(self, leader_id: NodeId, frame: memoryview) -> FetchResponseData:
        """Decodes the response to the oldest outstanding fetch. Its records are views into the frame."""
        correlation_id, offset = read_response_header(frame, FETCH_KEY, FETCH_VERSION)
        outstanding = self._outstanding.get(leader_id)
        if not outstanding or outstanding.popleft() != correlation_id:
            raise PeerError(f"broker {leader_id} responded to a fetch that was not sent (correlation id {correlation_id})")
        return decode_fetch_response(frame, offset, FETCH_VERSION)


@functools.cache
def leader_of(link_id: LinkId) -> NodeId:
    """Returns the broker at the other end of a fetch link."""
    return NodeId(int(link_id.removeprefix(LINK_PREFIX)))


@functools.cache
def _link_id(leader_id: NodeId) -> LinkId:
    return LinkId(f"{LINK_PREFIX}{leader_id}")
