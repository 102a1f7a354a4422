"""The console's Kafka client, which is made for a cluster that has faults.

An isolated broker accepts connections, but its metadata is outdated and it rejects most requests. A paused broker never responds.

Invariants
- Requests for any broker go to a broker that has a session with the controller, if there is one.
- A broker that does not respond delays a client only once. A client lives for one operation, so the next one tries that broker again.
"""

from __future__ import annotations

import contextlib
from collections.abc import Sequence
from typing import Any

import trio

from raftkafka.base.errors import ErrorCode, PeerError
from raftkafka.client.cluster import ClusterClient, Unreachable
from raftkafka.client.connection import BrokerConnection, RequestFailed
from raftkafka.cluster.view import has_session
from raftkafka.protocol.messages.metadata import MetadataRequest, MetadataResponse, MetadataResponseTopic

Address = tuple[str, int]

_CONNECT_S = 3.0
_HEAD_START_S = 0.25
"""The next broker is probed if the previous one has not responded within this time."""
_PATIENCE_S = 2.0
"""How long a broker without a session is passed over while the other brokers do not respond."""


class ConsoleClient(ClusterClient):
    """A client that avoids isolated and unresponsive brokers. `Target.client` creates it."""

    def __init__(self, bootstrap: Sequence[Address], **options: Any) -> None:
        super().__init__(bootstrap, **options)
        self._has_session = True
        self._silent: dict[int, Unreachable] = {}

    @property
    def address(self) -> str:
        """The address of the broker that gets the requests for any broker."""
        return "{}:{}".format(*next(iter(self._connections or self._known())))

    @property
    def learned_addresses(self) -> list[str]:
        """The addresses of the brokers that the cluster has named so far."""
        return [f"{host}:{port}" for host, port in self._addresses.values()]

    async def open(self) -> None:
        """Connects to the first broker that has a session, or else to any broker that responds."""
        chosen = await self._choose()
        if chosen is None:
            self._connections.clear()
            await super().open()  # retries, and reports the reason
        else:
            self._connections = {chosen: self._connections[chosen]}

    async def metadata(self, topics: Sequence[str] | None = None, include_authorized: bool = False) -> MetadataResponse:
        """Returns the metadata. A broker without a session disconnects a client that names topics, so it is asked for all of them."""
        if self._has_session or not topics:
            return await super().metadata(topics, include_authorized)
        response = await super().metadata(None, include_authorized)
        known = {topic.name: topic for topic in response.topics}
        unknown = ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
        response.topics = [known.get(name) or MetadataResponseTopic(name=name, error_code=unknown) for name in topics]
        return response

    async def send(self, message: object, broker_id: int | None = None, timeout_s: float | None = None, **options: Any) -> Any:
        """Sends a request. The time to connect does not count towards `timeout_s`, because a slow network needs several round trips."""
        if broker_id is not None:
            await self._connection(broker_id, trio.current_time())
        return await super().send(message, broker_id, timeout_s, **options)

    async def _connection(self, broker_id: int | None, deadline: float, *, once: bool = False) -> BrokerConnection:
        """Tries a given broker only once, because the page can show the data of the other brokers meanwhile."""
        if broker_id is None:
            return await super()._connection(None, deadline, once=once)
        if broker_id in self._silent:
            raise self._silent[broker_id]
        deadline = trio.current_time() + _CONNECT_S
        try:
            return await super()._connection(broker_id, deadline, once=True)
        except Unreachable as error:
            if trio.current_time() >= deadline:
                self._silent[broker_id] = error
            raise

    async def _choose(self) -> Address | None:
        with_session: list[Address] = []
        without_session: list[Address] = []
        probed: set[Address] = set()

        async def probe(address: Address, ended: trio.Event) -> None:
            with contextlib.suppress(RequestFailed, PeerError):
                connection = await self._connect(address, self._request_timeout_s)
                if await has_session(connection):
                    with_session.append(address)
                    nursery.cancel_scope.cancel()
                    return
                # It may be the only bootstrap server, and it still knows the other brokers.
                brokers = (await connection.request(MetadataRequest(topics=[]))).brokers
                self._addresses |= {each.node_id: (each.host, each.port) for each in brokers}
                without_session.append(address)
                nursery.cancel_scope.deadline = min(nursery.cancel_scope.deadline, trio.current_time() + _PATIENCE_S)
                await probe_the_rest()
            ended.set()

        async def probe_the_rest() -> None:
            for address in self._known():
                if address not in probed:
                    probed.add(address)
                    ended = trio.Event()
                    nursery.start_soon(probe, address, ended)
                    with trio.move_on_after(_HEAD_START_S):
                        await ended.wait()

        async with trio.open_nursery() as nursery:
            await probe_the_rest()
        self._has_session = bool(with_session) or not without_session
        return next(iter(with_session or without_session), None)
