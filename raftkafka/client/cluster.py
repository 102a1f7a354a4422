"""An admin client for the tools. It keeps one connection per broker, and retries where Apache Kafka's admin client retries.

    async with open_cluster("localhost:9092", client_id="topics") as cluster:
        response = await cluster.send_to_controller(CreateTopicsRequest(...))

Invariants
- The client retries a request only if it certainly did not arrive, if it is read-only, or if the response says that it was not executed.
- Every call ends within `timeout_s`, including the search for the first broker.
- The response that `send_to_leaders` returns for a partition comes from the leader of that partition.

Sources: Kafka's admin client as its documentation describes it (default.api.timeout.ms, request.timeout.ms, retry.backoff.ms); KIP-699.
"""

from __future__ import annotations

import contextlib
from collections.abc import AsyncIterator, Callable, Mapping, Sequence
from typing import Any

import attrs
import trio

from raftkafka.base.errors import ErrorCode, PeerError
from raftkafka.base.ids import TopicPartition
from raftkafka.client.bootstrap import parse_bootstrap
from raftkafka.client.connection import AuthenticationFailed, BrokerConnection, RequestFailed, UnknownHost, WrongCluster, api_of, connect
from raftkafka.client.security import PLAINTEXT_SECURITY, ClientSecurity
from raftkafka.protocol.api_keys import ApiKey
from raftkafka.protocol.messages.describe_cluster import DescribeClusterRequest, DescribeClusterResponse
from raftkafka.protocol.messages.find_coordinator import FindCoordinatorRequest
from raftkafka.protocol.messages.metadata import MetadataRequest, MetadataRequestTopic, MetadataResponse, MetadataResponseBroker
from raftkafka.protocol.registry import APIS

DEFAULT_TIMEOUT_S = 60.0
DEFAULT_REQUEST_TIMEOUT_S = 30.0
BACKOFF_S = 0.1
UNKNOWN_TOPIC_GRACE_S = 2.0
"""How long the client retries an unknown topic before it reports it as missing. Brokers learn of a new topic at different times."""

_BROKERS, _CONTROLLERS = 1, 2
"""The endpoint types of DescribeCluster."""

_READ_ONLY_APIS = (
    "ApiVersions",
    "Describe",
    "Fetch",
    "Find",
    "List",
    "Metadata",
    "OffsetFetch",
    "OffsetForLeaderEpoch",
    "ConsumerGroupDescribe",
)
_PERMANENT = (UnknownHost, AuthenticationFailed, WrongCluster)
_CONTROLLER_MOVED = frozenset({ErrorCode.NOT_CONTROLLER, ErrorCode.BROKER_NOT_AVAILABLE})
_COORDINATOR_LOADING = frozenset({ErrorCode.COORDINATOR_LOAD_IN_PROGRESS, ErrorCode.COORDINATOR_NOT_AVAILABLE})
_COORDINATOR_MOVED = _COORDINATOR_LOADING | {ErrorCode.NOT_COORDINATOR}
_LEADER_MOVED = frozenset(
    {
        ErrorCode.NOT_LEADER_OR_FOLLOWER,
        ErrorCode.LEADER_NOT_AVAILABLE,
        ErrorCode.FENCED_LEADER_EPOCH,
        ErrorCode.UNKNOWN_LEADER_EPOCH,
        ErrorCode.REPLICA_NOT_AVAILABLE,
        ErrorCode.OFFSET_NOT_AVAILABLE,
        ErrorCode.KAFKA_STORAGE_ERROR,
    }
)

_RETRY_LIMITS_S = {
    ErrorCode.UNKNOWN_TOPIC_OR_PARTITION: UNKNOWN_TOPIC_GRACE_S,
    ErrorCode.TOPIC_AUTHORIZATION_FAILED: 0.0,
    ErrorCode.INVALID_TOPIC_EXCEPTION: 0.0,
}
"""How long the client retries a partition after each of these errors. After any other error it retries until its own timeout."""

GROUP_COORDINATOR = 0
TRANSACTION_COORDINATOR = 1


# Each exception below except `Unsupported` has `definite` set, which means that the request was not executed.


class Unsupported(PeerError):
    """The broker does not support the requested API. `api_name` is its name in the Kafka protocol."""

    def __init__(self, api_name: str) -> None:
        super().__init__(f"The broker does not support {api_name}.")


class Unreachable(RequestFailed):
    """The client could not connect to any broker."""

    def __init__(self, message: str) -> None:
        super().__init__(message, definite=True)


class FindCoordinatorFailed(RequestFailed):
    """FindCoordinator failed, for example in authorization. `code` is the error code; the message matches that of the Java client."""

    def __init__(self, key: str, key_type: int, code: int, message: str | None) -> None:
        if code in (ErrorCode.GROUP_AUTHORIZATION_FAILED, ErrorCode.TRANSACTIONAL_ID_AUTHORIZATION_FAILED):
            kind, type_name = ("groupId", "GROUP") if key_type == GROUP_COORDINATOR else ("transactionalId", "TRANSACTION")
            named = f"CoordinatorKey(idValue='{key}', type={type_name})"
            message = f"FindCoordinator request for {kind} `{named}` failed due to authorization failure"
        super().__init__(message or f"{key} has no coordinator: {ErrorCode(code).name}", definite=True)
        self.code = code


class PartitionsUnavailable(RequestFailed):
    """Some partitions have no leader or do not exist. `partitions` has the error of each, and `responses` the other leaders' responses."""

    def __init__(self, partitions: Mapping[TopicPartition, ErrorCode], responses: Sequence[tuple[Sequence[TopicPartition], Any]]) -> None:
        named = ", ".join(f"{partition} ({code.name})" for partition, code in partitions.items())
        super().__init__(f"No leader responded for {named}.", definite=True)
        self.partitions = partitions
        self.responses = responses


@attrs.define(eq=False, repr=False)
class ClusterClient:
    """A client for all brokers of a cluster. Create it with `open_cluster`."""

    _bootstrap: Sequence[tuple[str, int]]
    _client_id: str
    _timeout_s: float
    _request_timeout_s: float
    _on_unreachable: Callable[[str], None] | None = None
    _security: ClientSecurity = PLAINTEXT_SECURITY
    _stack: contextlib.AsyncExitStack = attrs.field(factory=contextlib.AsyncExitStack, init=False)
    _connections: dict[tuple[str, int], BrokerConnection] = attrs.field(factory=dict, init=False)
    _addresses: dict[int, tuple[str, int]] = attrs.field(factory=dict, init=False)
    _versions: Mapping[int, tuple[int, int]] = attrs.field(factory=dict, init=False)

    # --- cluster metadata

    def supports(self, api_key: int) -> bool:
        """Returns whether the first broker that responded supports an API in a version that this client knows."""
        low, high = self._versions.get(api_key, (0, -1))
        api = APIS[api_key]
        return max(low, api.min_version) <= min(high, api.max_version)

    def versions(self) -> Mapping[int, tuple[int, int]]:
        """Returns the lowest and highest version of each API that the first broker that responded supports."""
        return self._versions

    async def metadata(self, topics: Sequence[str] | None = None, include_authorized: bool = False) -> MetadataResponse:
        """Returns the metadata of the brokers and the given topics (all topics for None). It never auto-creates a topic."""
        request = MetadataRequest(
            topics=None if topics is None else [MetadataRequestTopic(name=name) for name in topics],
            allow_auto_topic_creation=False,
            include_topic_authorized_operations=include_authorized,
        )
        response: MetadataResponse = await self.send(request)
        self._addresses = {broker.node_id: (broker.host, broker.port) for broker in response.brokers}
        return response

    async def brokers(self) -> list[MetadataResponseBroker]:
        """Returns the live brokers sorted by id, or the controllers if the client is connected to a controller (KIP-919)."""
        if self._is_connected_to_broker:
            return sorted((await self.metadata([])).brokers, key=lambda broker: broker.node_id)
        nodes = sorted((await self.cluster()).brokers, key=lambda node: node.broker_id)
        self._addresses = {node.broker_id: (node.host, node.port) for node in nodes}
        return [MetadataResponseBroker(node_id=node.broker_id, host=node.host, port=node.port, rack=node.rack) for node in nodes]

    async def cluster(self) -> DescribeClusterResponse:
        """Returns the cluster id, the controller id and the brokers, or the controllers if the client is connected to a controller."""
        request = DescribeClusterRequest(endpoint_type=_BROKERS if self._is_connected_to_broker else _CONTROLLERS)
        response: DescribeClusterResponse = await self.send(request)
        return response

    @property
    def _is_connected_to_broker(self) -> bool:
        return ApiKey.METADATA in self._versions

    # --- requests

    async def send(
        self,
        message: object,
        broker_id: int | None = None,
        timeout_s: float | None = None,
        *,
        max_version: int | None = None,
        once: bool = False,
    ) -> Any:
        """Sends a request to a broker (any broker for None) in a version up to `max_version`, and returns the response.

        Raises `Unsupported` if the broker lacks the API, and `RequestFailed` if no response arrives in time. With `once` it does not retry.
        """
        api = api_of(message)
        deadline = trio.current_time() + (self._timeout_s if timeout_s is None else timeout_s)
        while True:
            connection = await self._connection(broker_id, deadline, once=once)
            low, high = connection.advertised_versions(api)
            version = min(high, api.max_version if max_version is None else max_version)
            if version < max(low, api.min_version):
                raise Unsupported(api.name)
            remaining_s = deadline - trio.current_time()
            try:
                return await connection.request(message, version=version, timeout_s=max(0.001, min(self._request_timeout_s, remaining_s)))
            except RequestFailed as error:
                self._forget(connection)
                if once or not (error.definite or api.name.startswith(_READ_ONLY_APIS)) or remaining_s <= BACKOFF_S:
                    raise
                await trio.sleep(BACKOFF_S)

    async def send_to_controller(self, message: object, timeout_s: float | None = None) -> Any:
        """Sends a request to the active controller through any broker, and retries while there is no controller."""
        return await self._retry_while(lambda: self.send(message, timeout_s=timeout_s), _CONTROLLER_MOVED, timeout_s)

    async def send_to_coordinator(
        self,
        group: str,
        message: object,
        timeout_s: float | None = None,
        *,
        key_type: int = GROUP_COORDINATOR,
        max_version: int | None = None,
    ) -> Any:
        """Sends a request to the coordinator of a group or a transactional id, and retries while the coordinator moves or loads."""

        deadline = trio.current_time() + (self._timeout_s if timeout_s is None else timeout_s)

        async def send_once() -> Any:
            while True:
                coordinator = await self.coordinator_id(group, key_type, timeout_s)
                try:
                    return await self.send(message, coordinator, timeout_s, max_version=max_version, once=True)
                except RequestFailed as error:
                    # The coordinator is down, so look it up again.
                    is_retriable = error.definite or api_of(message).name.startswith(_READ_ONLY_APIS)
                    if not is_retriable or trio.current_time() + BACKOFF_S >= deadline:
                        raise
                    await trio.sleep(BACKOFF_S)

        return await self._retry_while(send_once, _COORDINATOR_MOVED, timeout_s)

    async def send_when_loaded(self, message: object, broker_id: int) -> Any:
        """Sends a request to a broker, and retries until the timeout while one of its coordinators is loading."""
        return await self._retry_while(lambda: self.send(message, broker_id), _COORDINATOR_LOADING, None)

    async def coordinator_id(self, key: str, key_type: int = GROUP_COORDINATOR, timeout_s: float | None = None) -> int:
        """Returns the id of the broker that coordinates a group or a transactional id, and waits until there is one."""
        request = FindCoordinatorRequest(key=key, key_type=key_type, coordinator_keys=[key])
        response = await self._retry_while(lambda: self.send(request, timeout_s=timeout_s), _COORDINATOR_MOVED, timeout_s)
        found = response.coordinators[0] if response.coordinators else response
        if found.error_code != ErrorCode.NONE:
            raise FindCoordinatorFailed(key, key_type, found.error_code, found.error_message)
        self._addresses[found.node_id] = (found.host, found.port)
        node_id: int = found.node_id
        return node_id

    async def send_to_leaders(
        self,
        partitions: Sequence[TopicPartition],
        build: Callable[[Sequence[TopicPartition]], object],
        timeout_s: float | None = None,
    ) -> list[tuple[Sequence[TopicPartition], Any]]:
        """Sends one request to each leader, and returns each response with the partitions for which it is final.

        `build` creates the request for the partitions of one leader. Raises `PartitionsUnavailable` if a partition does not exist, or has
        no leader before the timeout. The response must have the usual layout: `topics`, each with `partitions`, each with `partition_index`
        and `error_code`.
        """
        started = trio.current_time()
        limit_s = self._timeout_s if timeout_s is None else timeout_s
        responses: list[tuple[Sequence[TopicPartition], Any]] = []
        left = list(dict.fromkeys(partitions))
        while left:
            by_leader, missing = await self._leaders(left)
            left = []
            for leader_id, its_partitions in by_leader.items():
                request = build(its_partitions)
                try:
                    response = await self.send(request, leader_id, timeout_s, once=True)
                except RequestFailed as error:
                    if not (error.definite or api_of(request).name.startswith(_READ_ONLY_APIS)):
                        raise
                    # The leader is down, and a metadata refresh will name the new one.
                    missing.update(dict.fromkeys(its_partitions, ErrorCode.LEADER_NOT_AVAILABLE))
                    continue
                moved = _partitions_with(response, _LEADER_MOVED)
                missing.update({each: moved[each] for each in its_partitions if each in moved})
                final = [each for each in its_partitions if each not in moved]
                if final:
                    responses.append((final, response))
            elapsed_s = trio.current_time() - started
            for partition, code in missing.items():
                if elapsed_s + BACKOFF_S < min(limit_s, _RETRY_LIMITS_S.get(code, limit_s)):
                    left.append(partition)
            if missing and not left:
                raise PartitionsUnavailable(missing, responses)
            if left:
                await trio.sleep(BACKOFF_S)
        return responses

    # --- connections and retries

    async def open(self) -> None:
        """Connects to the first bootstrap server that responds."""
        await self._connection(None, trio.current_time() + self._timeout_s)

    async def close(self) -> None:
        """Closes all connections."""
        await self._stack.aclose()

    async def _retry_while(self, once: Callable[[], Any], again: frozenset[ErrorCode], timeout_s: float | None) -> Any:
        """Calls `once` until its response has none of the error codes `again`, or until the timeout. Returns the last response."""
        deadline = trio.current_time() + (self._timeout_s if timeout_s is None else timeout_s)
        while True:
            response = await once()
            if not any(code in again for code in _codes(response)) or trio.current_time() + BACKOFF_S >= deadline:
                return response
            await trio.sleep(BACKOFF_S)

    async def _leaders(
        self, partitions: Sequence[TopicPartition]
    ) -> tuple[dict[int, list[TopicPartition]], dict[TopicPartition, ErrorCode]]:
        """Returns the partitions grouped by leader id in ascending order, and the error of each partition that has no leader."""
        metadata = await self.metadata(list(dict.fromkeys(partition.topic for partition in partitions)))
        leaders: dict[TopicPartition, tuple[int, int]] = {
            TopicPartition(topic.name or "", each.partition_index): (each.leader_id, each.error_code)
            for topic in metadata.topics
            for each in topic.partitions
        }
        of_topic = {topic.name: ErrorCode(topic.error_code) for topic in metadata.topics}
        by_leader: dict[int, list[TopicPartition]] = {}
        missing: dict[TopicPartition, ErrorCode] = {}
        for partition in partitions:
            leader_id, code = leaders.get(partition, (-1, 0))
            if leader_id in self._addresses:
                by_leader.setdefault(leader_id, []).append(partition)
            elif partition in leaders:
                missing[partition] = ErrorCode(code) if code else ErrorCode.LEADER_NOT_AVAILABLE
            else:
                missing[partition] = of_topic.get(partition.topic, ErrorCode.NONE) or ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
        return dict(sorted(by_leader.items())), missing

    async def _connection(self, broker_id: int | None, deadline: float, *, once: bool = False) -> BrokerConnection:
        """Returns a connection to the broker (any broker for None), and retries until the deadline.

        It fails at once with `once`, or if every bootstrap server has an unknown host name, fails authentication or is of another cluster.
        """
        warned = False
        reason = ""
        while True:
            reasons: list[RequestFailed] = []
            for address in await self._candidates(broker_id):
                if address in self._connections:
                    return self._connections[address]
                try:
                    return await self._connect(address, max(0.001, deadline - trio.current_time()))
                except RequestFailed as error:
                    reasons.append(error)
            if not reason or trio.current_time() < deadline:  # An attempt that the deadline has cut short says less than an earlier one.
                reason = str(reasons[-1]) if reasons else "it is not among the live brokers"
            is_permanent = bool(reasons) and not self._versions and all(isinstance(each, _PERMANENT) for each in reasons)
            if is_permanent or once or trio.current_time() + BACKOFF_S >= deadline:
                what = "No broker is reachable" if broker_id is None else f"Broker {broker_id} is not reachable"
                raise Unreachable(f"{what}: {reason.removesuffix('?').rstrip('.')}.")
            if reasons and not warned and self._on_unreachable is not None:
                self._on_unreachable(str(reasons[-1]))
                warned = True
            await trio.sleep(BACKOFF_S)

    async def _candidates(self, broker_id: int | None) -> list[tuple[str, int]]:
        if broker_id is None:
            return [*self._connections, *(address for address in self._known() if address not in self._connections)]
        if broker_id not in self._addresses:
            await self.brokers()
        return [self._addresses[broker_id]] if broker_id in self._addresses else []

    def _known(self) -> list[tuple[str, int]]:
        return list(dict.fromkeys([*self._bootstrap, *self._addresses.values()]))

    async def _connect(self, address: tuple[str, int], within_s: float) -> BrokerConnection:
        host, port = address
        limit_s = min(self._request_timeout_s, within_s)
        context = connect(host, port, client_id=self._client_id, timeout_s=limit_s, security=self._security)
        connection = await self._stack.enter_async_context(context)
        self._connections[address] = connection
        if not self._versions:
            self._versions = connection.broker_versions
        return connection

    def _forget(self, connection: BrokerConnection) -> None:
        """Drops a failed connection. Its broker is tried last from now on, because an isolated broker accepts every new connection."""
        failed = [address for address, each in self._connections.items() if each is connection]
        self._connections = {address: each for address, each in self._connections.items() if each is not connection}
        self._bootstrap = sorted(self._known(), key=lambda address: address in failed)


@contextlib.asynccontextmanager
async def open_cluster(
    bootstrap: str,
    *,
    client_id: str = "raftkafka",
    timeout_s: float = DEFAULT_TIMEOUT_S,
    request_timeout_s: float = DEFAULT_REQUEST_TIMEOUT_S,
    on_unreachable: Callable[[str], None] | None = None,
    security: ClientSecurity = PLAINTEXT_SECURITY,
) -> AsyncIterator[ClusterClient]:
    """Opens a client for the cluster at `bootstrap` (`host:port,host:port`).

    Raises `ValueError` for an invalid address list, and `Unreachable` if no broker responds. While the client retries, it calls
    `on_unreachable` with the reason.
    """
    client = ClusterClient(
        parse_bootstrap(bootstrap),
        client_id=client_id,
        timeout_s=timeout_s,
        request_timeout_s=request_timeout_s,
        on_unreachable=on_unreachable,
        security=security,
    )
    try:
        await client.open()
        yield client
    finally:
        await client.close()


def _codes(response: Any) -> list[int]:
    """Returns the top-level error code of a response, and the error codes of the entries in its lists at any depth."""
    codes = [getattr(response, "error_code", 0)]
    for entries in attrs.astuple(response, recurse=False):
        if isinstance(entries, list):
            codes.extend(code for entry in entries if attrs.has(type(entry)) for code in _codes(entry))
    return codes


def _partitions_with(response: Any, codes: frozenset[ErrorCode]) -> dict[TopicPartition, ErrorCode]:
    """Returns the partitions of a response that have one of these error codes."""
    return {
        TopicPartition(topic.name, partition.partition_index): ErrorCode(partition.error_code)
        for topic in getattr(response, "topics", ())
        for partition in topic.partitions
        if partition.error_code in codes
    }
