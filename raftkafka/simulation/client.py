"""A simulated Kafka client that manages connections and sends requests with timeouts.

It uses the real wire protocol and behaves like Kafka's clients: it keeps one connection per broker with several requests in flight, and
closes the connection, failing all its requests, when one request times out.

Invariant: every request ends with a response or with `RequestLost`. After `RequestLost` it is unknown whether the broker processed the
request, unless `RequestLost.sent` is false.
"""

from __future__ import annotations

import contextlib
import random
from collections.abc import Callable, Container, Mapping, Sequence
from typing import Any, NamedTuple

import attrs

from raftkafka.protocol.api_keys import ApiKey
from raftkafka.protocol.fetch_codec import FetchRequestData, decode_fetch_response, encode_fetch_request
from raftkafka.protocol.framing import encode_request, frames_of, read_message, read_response_header
from raftkafka.protocol.registry import APIS
from raftkafka.simulation.damage import has_corrupt_batch
from raftkafka.simulation.events import US_PER_MS, Event, EventHeap, Promise
from raftkafka.simulation.network import Network, Side

VERSIONS: Mapping[int, int] = {
    ApiKey.PRODUCE: 11,
    ApiKey.FETCH: 12,
    ApiKey.LIST_OFFSETS: 8,
    ApiKey.METADATA: 12,
    ApiKey.OFFSET_COMMIT: 9,
    ApiKey.OFFSET_FETCH: 8,
    ApiKey.FIND_COORDINATOR: 4,
    ApiKey.JOIN_GROUP: 9,
    ApiKey.HEARTBEAT: 4,
    ApiKey.LEAVE_GROUP: 5,
    ApiKey.SYNC_GROUP: 5,
    ApiKey.CREATE_TOPICS: 7,
    ApiKey.DELETE_TOPICS: 6,
    ApiKey.DELETE_RECORDS: 2,
    ApiKey.INIT_PRODUCER_ID: 4,
    ApiKey.OFFSET_FOR_LEADER_EPOCH: 4,
    ApiKey.ADD_PARTITIONS_TO_TXN: 3,
    ApiKey.ADD_OFFSETS_TO_TXN: 3,
    ApiKey.END_TXN: 3,
    ApiKey.TXN_OFFSET_COMMIT: 3,
    ApiKey.CREATE_ACLS: 3,
    ApiKey.DELETE_ACLS: 3,
    ApiKey.DESCRIBE_CONFIGS: 4,
    ApiKey.CREATE_PARTITIONS: 3,
    ApiKey.DELETE_GROUPS: 2,
    ApiKey.INCREMENTAL_ALTER_CONFIGS: 1,
    ApiKey.ELECT_LEADERS: 2,
    ApiKey.ALTER_PARTITION_REASSIGNMENTS: 1,
    ApiKey.ALTER_REPLICA_LOG_DIRS: 2,
    ApiKey.DESCRIBE_LOG_DIRS: 4,
    ApiKey.DESCRIBE_CLIENT_QUOTAS: 1,
    ApiKey.ALTER_CLIENT_QUOTAS: 1,
    ApiKey.LIST_PARTITION_REASSIGNMENTS: 0,
    ApiKey.DESCRIBE_QUORUM: 2,
    ApiKey.UNREGISTER_BROKER: 0,
    ApiKey.CONSUMER_GROUP_HEARTBEAT: 1,
    ApiKey.SHARE_GROUP_HEARTBEAT: 1,
    ApiKey.DESCRIBE_GROUPS: 5,
    ApiKey.DESCRIBE_TRANSACTIONS: 0,
    ApiKey.CONSUMER_GROUP_DESCRIBE: 0,
    ApiKey.SHARE_FETCH: 2,
    ApiKey.SHARE_ACKNOWLEDGE: 2,
    ApiKey.ADD_RAFT_VOTER: 1,
    ApiKey.UPDATE_FEATURES: 2,
    ApiKey.REMOVE_RAFT_VOTER: 0,
}
"""The default version of each API. A client may override some of them."""

GUEST = "guest"
"""The machine name of the only client with an authenticated principal. All other clients are anonymous."""

REQUEST_TIMEOUT_MS = 3_000
RETRY_MS = 50


class RequestLost(Exception):
    """The connection failed or the request timed out. `sent` is false if the request certainly never left the client."""

    def __init__(self, text: str, *, sent: bool) -> None:
        super().__init__(text)
        self.sent = sent


class Address(NamedTuple):
    host: str
    port: int


@attrs.define(eq=False)
class _Pending:
    api_key: int
    version: int
    promise: Promise[Any]
    deadline: Event


class _Connection:
    """A client connection that is either connecting or established."""

    def __init__(self) -> None:
        self.side: Side | None = None
        self.unsent: list[bytes] = []
        self.pending: dict[int, _Pending] = {}


class SimClient:
    """A client process on its own simulated machine."""

    def __init__(self, *, name: str, heap: EventHeap, network: Network, bootstrap: Sequence[Address], rng: random.Random) -> None:
        self.name = name
        self.heap = heap
        self.rng = rng
        self.versions: dict[int, int] = dict(VERSIONS)
        self.bootstrap = bootstrap
        self.damaged_machines: Container[str] = ()
        """The machines whose corrupt batches the client discards. From any other machine, a corrupt batch is a violation."""
        self._network = network
        self._connections: dict[Address, _Connection] = {}
        self._address_of_side: dict[Side, Address] = {}
        self._next_correlation_id = 1
        network.add_machine(name, self)

    # The `Acceptor` protocol: a client accepts no connections

    def powered(self) -> bool:
        return True

    def accept(self, side: Side, port: int) -> bool:
        return False

    # Requests

    def request(self, address: Address, api_key: int, message: object, *, timeout_ms: int = REQUEST_TIMEOUT_MS) -> Promise[Any]:
        """Sends a request to one broker, after all earlier ones. Returns a promise that yields the response or raises `RequestLost`."""
        connection = self._connections.get(address) or self._open(address)
        correlation_id = self._next_correlation_id
        self._next_correlation_id += 1
        version = self.versions[api_key]
        if isinstance(message, FetchRequestData):
            data = encode_fetch_request(version, correlation_id, self.name, message)
        else:
            data = encode_request(api_key, version, correlation_id, self.name, message)
        promise: Promise[Any] = Promise()
        deadline = self.heap.after(timeout_ms * US_PER_MS, lambda: self._time_out(address, connection))
        connection.pending[correlation_id] = _Pending(api_key, version, promise, deadline)
        if connection.side is None:
            connection.unsent.append(data)
        else:
            self._network.send(connection.side, data)
        return promise

    async def call(self, address: Address, api_key: int, message: object, *, timeout_ms: int = REQUEST_TIMEOUT_MS) -> Any:
        """Sends a request to one broker and returns the response, or raises `RequestLost`."""
        return await self.request(address, api_key, message, timeout_ms=timeout_ms)

    async def call_any_broker(self, api_key: int, message: object) -> Any:
        """Sends a request to a random bootstrap broker and returns the response."""
        return await self.request(self.rng.choice(self.bootstrap), api_key, message)

    async def call_with_retries(self, api_key: int, message: object, *, until: Callable[[Any], bool] = lambda response: True) -> Any:
        """Sends a request to random bootstrap brokers until a response arrives that satisfies `until`, and returns that response."""
        while True:
            with contextlib.suppress(RequestLost):
                response = await self.call_any_broker(api_key, message)
                if until(response):
                    return response
            await self.retry_pause()

    async def retry_pause(self) -> None:
        await self.heap.sleep(RETRY_MS // 2 + self.rng.randrange(RETRY_MS))

    async def random_pause(self, mean_ms: int) -> None:
        """Sleeps for a random time between 1 ms and twice `mean_ms`."""
        await self.heap.sleep(1 + self.rng.randrange(2 * mean_ms))

    def side_to(self, address: Address) -> Side | None:
        """Returns this client's end of its connection to a broker, or None if it is not connected."""
        connection = self._connections.get(address)
        return None if connection is None else connection.side

    def crash(self) -> None:
        """Simulates a client crash, which closes all connections and fails all pending requests."""
        for address, connection in list(self._connections.items()):
            self._close(address, connection, "the client crashed")

    def stop_reading(self) -> None:
        """Stops reading from all connections. Responses stay buffered until `resume_reading` is called or the requests time out."""
        for side in self._address_of_side:
            self._network.stop_reading(side)

    def resume_reading(self) -> None:
        for side in list(self._address_of_side):
            self._network.resume_reading(side)

    # Connections

    def _open(self, address: Address) -> _Connection:
        connection = self._connections[address] = _Connection()

        def opened(side: Side) -> None:
            if self._connections.get(address) is not connection:
                self._network.close(side)
                return
            side.receiver = self
            connection.side = side
            self._address_of_side[side] = address
            for data in connection.unsent:
                self._network.send(side, data)
            connection.unsent.clear()

        def failed(refused: bool) -> None:
            self._fail_pending(address, connection, "refused" if refused else "no connection")

        self._network.connect(self.name, address.host, address.port, opened=opened, failed=failed)
        return connection

    def received(self, side: Side, data: bytes) -> None:
        address = self._address_of_side[side]
        connection = self._connections[address]
        for frame in frames_of(data):
            if self._connections.get(address) is not connection:
                return  # handling the previous response closed the connection
            pending = connection.pending.pop(int.from_bytes(frame[:4], "big"))
            response = decode_response(memoryview(frame), pending.api_key, pending.version)
            pending.deadline.cancel()
            if address.host in self.damaged_machines and has_corrupt_batch(pending.api_key, response):
                pending.promise.fail(RequestLost(f"{address.host}: a batch is corrupt", sent=True))
                continue
            pending.promise.resolve(response)

    def closed(self, side: Side) -> None:
        address = self._address_of_side.pop(side)
        self._fail_pending(address, self._connections[address], "closed")

    def _time_out(self, address: Address, connection: _Connection) -> None:
        """Closes the whole connection after a request timeout, as Kafka's clients do."""
        self._close(address, connection, "timed out")

    def _close(self, address: Address, connection: _Connection, why: str) -> None:
        if connection.side is not None:
            self._network.close(connection.side)
            self._address_of_side.pop(connection.side, None)
        self._fail_pending(address, connection, why)

    def _fail_pending(self, address: Address, connection: _Connection, why: str) -> None:
        if self._connections.get(address) is connection:
            del self._connections[address]
        pending = list(connection.pending.values())
        connection.pending.clear()
        for each in pending:
            each.deadline.cancel()
            each.promise.fail(RequestLost(f"{address.host}: {why}", sent=connection.side is not None))


def decode_response(frame: memoryview, api_key: int, version: int) -> Any:
    """Returns the response in a frame. The key and the version are those of the request."""
    _, offset = read_response_header(frame, api_key, version)
    if api_key == ApiKey.FETCH:
        return decode_fetch_response(frame, offset, version)
    response_type: type[Any] = APIS[api_key].response
    return read_message(response_type, version, frame, offset)[0]
