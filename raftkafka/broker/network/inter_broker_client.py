"""Sends Kafka requests to other brokers, on behalf of coordinators and partition leaders.

There is one link per destination broker, which the first request opens. Responses may arrive in any order, so a slow one does not block the
others.

Invariants
- `done` is called exactly once for every request, and never from within the call that sends it. It gets the response, or None if the link
  closed or the request timed out. In that case the other broker may or may not have processed the request.
- After the other broker has seen a request on a newer link, it rejects requests on the older link (`PeerLinks`).
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable
from typing import Any

import attrs

from raftkafka.base.errors import PeerError
from raftkafka.base.failures import Failures
from raftkafka.base.ids import NodeId
from raftkafka.base.never import NEVER_MS
from raftkafka.broker.effects import CloseLink, LinkId, NodeEffect, OpenLink, SendOnLink
from raftkafka.broker.network.connection import Connection
from raftkafka.metadata.brokers import Endpoint
from raftkafka.protocol.framing import encode_request, read_message, read_response_header
from raftkafka.protocol.registry import APIS

LINK_PREFIX = "peer/"
CLIENT_PREFIX = "raftkafka/peer/"
"""The prefix of a link's client id. It is followed by the node id, the incarnation id and the link's sequence number."""
MAX_CLIENT_ID_LENGTH = 100
MAX_PROCESSES = 1_000
"""The number of broker processes whose newest link is remembered. The one that has been silent for the longest time is forgotten first."""

Done = Callable[[Any | None], None]


@attrs.define(eq=False)
class _Pending:
    api_key: int
    version: int
    done: Done
    deadline_ms: int


@attrs.define(eq=False)
class _Link:
    number: int
    open: bool = False
    unsent: list[bytes] = attrs.field(factory=list)
    pending: dict[int, _Pending] = attrs.field(factory=dict)


@attrs.define(eq=False, repr=False, kw_only=True)
class InterBrokerClient:
    """The outbound links from this node to other brokers. `endpoint_of` returns a broker's address."""

    _node_id: NodeId
    _incarnation_id: bytes
    _endpoint_of: Callable[[NodeId], Endpoint | None]
    _emit: Callable[[NodeEffect], None]
    _failures: Failures
    _links: dict[NodeId, _Link] = attrs.field(factory=dict)
    _link_count: int = 0
    _next_correlation_id: int = 0
    _lost: deque[Done] = attrs.field(factory=deque)
    _deadline_ms: int = NEVER_MS

    def owns(self, link_id: LinkId) -> bool:
        """Returns whether a link belongs to this component."""
        return link_id.startswith(LINK_PREFIX)

    def send(self, to: NodeId, api_key: int, message: object, done: Done, *, deadline_ms: int) -> None:
        """Sends a request in the API's latest version."""
        link = self._links.get(to) or self._open(to)
        if link is None:
            self._lost.append(done)
            return
        self._next_correlation_id = (self._next_correlation_id + 1) & 0x7FFFFFFF
        version = APIS[api_key].max_version
        client_id = f"{CLIENT_PREFIX}{self._node_id}/{self._incarnation_id.hex()}/{link.number}"
        frame = encode_request(api_key, version, self._next_correlation_id, client_id, message)
        link.pending[self._next_correlation_id] = _Pending(api_key, version, done, deadline_ms)
        self._deadline_ms = min(self._deadline_ms, deadline_ms)
        if link.open:
            self._emit(SendOnLink(_link_id(to), (frame,)))
        else:
            link.unsent.append(frame)

    def _open(self, to: NodeId) -> _Link | None:
        endpoint = self._endpoint_of(to)
        if endpoint is None:
            return None
        self._link_count += 1
        link = self._links[to] = _Link(self._link_count)
        self._emit(OpenLink(_link_id(to), endpoint.host, endpoint.port))
        return link

    def link_opened(self, link_id: LinkId) -> None:
        """Sends the requests that were queued while the link was connecting."""
        link = self._links[_node_of(link_id)]
        link.open = True
        if link.unsent:
            self._emit(SendOnLink(link_id, tuple(link.unsent)))
            link.unsent.clear()

    def link_closed(self, link_id: LinkId) -> None:
        """Fails the pending requests of a link that has closed or could not be opened."""
        self._fail_pending(self._links.pop(_node_of(link_id)))

    def _fail_pending(self, link: _Link) -> None:
        self._lost.extend(pending.done for pending in link.pending.values())
        link.pending.clear()

    def link_frame(self, link_id: LinkId, frame: memoryview) -> None:
        """Decodes a response and passes it to its request's callback.

        Late or repeated copy: A response counts only on the link of its request, and only once. A request that times out closes that link,
        and correlation ids continue on the next one.
        """
        link = self._links[_node_of(link_id)]
        correlation_id = int.from_bytes(frame[:4], "big")
        pending = link.pending.pop(correlation_id, None)
        if pending is None:
            return  # the request has already been failed
        _, offset = read_response_header(frame, pending.api_key, pending.version)
        response_class: type[Any] = APIS[pending.api_key].response
        response, _ = read_message(response_class, pending.version, frame, offset)
        self._failures.call(pending.done, response, part="peer-request")

    def broker_left(self, node_id: NodeId) -> None:
        """Closes the link to a broker that is down or fenced, and fails its pending requests. The next request opens a new link."""
        link = self._links.pop(node_id, None)
        if link is not None:
            self._emit(CloseLink(_link_id(node_id)))
            self._fail_pending(link)

    def process_pending(self) -> bool:
        """Calls the callbacks of failed requests with None. Returns whether there were any."""
        if not self._lost:
            return False
        lost, self._lost = self._lost, deque()
        for done in lost:
            self._failures.call(done, None, part="peer-request")
        return True

    def tick(self, now_ms: int) -> None:
        """Closes each link on which a request has timed out, because the other broker may be paused."""
        if now_ms < self._deadline_ms:
            return
        late = [node_id for node_id, link in self._links.items() if any(each.deadline_ms <= now_ms for each in link.pending.values())]
        for node_id in late:
            self.broker_left(node_id)
        deadlines = [pending.deadline_ms for link in self._links.values() for pending in link.pending.values()]
        self._deadline_ms = min(deadlines, default=NEVER_MS)

    def next_deadline_ms(self) -> int:
        return self._deadline_ms if not self._lost else 0


def _link_id(node_id: NodeId) -> LinkId:
    return LinkId(f"{LINK_PREFIX}{node_id}")


def _node_of(link_id: LinkId) -> NodeId:
    return NodeId(int(link_id.removeprefix(LINK_PREFIX)))


class PeerLinks:
    """Tracks the inbound links from other brokers, and accepts requests only on the newest link of each process.

    A delayed request on an older link has already been retried or abandoned. If it is a transaction marker, it could end a later
    transaction.
    """

    def __init__(self) -> None:
        self._newest: dict[str, int] = {}

    def seen(self, connection: Connection, client_id: str) -> None:
        """Records a request on a link. Raises `PeerError`, which closes the connection, if the same process has opened a newer link.

        The newer link may have closed since.
        """
        process, _, number = client_id.rpartition("/")
        if not number.isdecimal() or len(client_id) > MAX_CLIENT_ID_LENGTH:
            return
        if self._newest.get(process, 0) > int(number):
            raise PeerError("the sending broker has opened a newer link")
        connection.is_peer = True
        self._newest.pop(process, None)
        self._newest[process] = int(number)
        if len(self._newest) > MAX_PROCESSES:
            del self._newest[next(iter(self._newest))]
