"""Sends each request to Apache Kafka and to raftkafka, and compares the two responses field by field.

The order of a list is not compared, because Kafka builds most lists from hash maps. Neither are the fields in `NEVER_COMPARED`.
"""

from __future__ import annotations

import contextlib
import random
import socket
import uuid
from collections.abc import Callable, Collection, Iterator
from typing import Any

from raftkafka.base.errors import ErrorCode
from raftkafka.client.connection import api_of
from raftkafka.cluster.waiting import poll_until, wait_until
from raftkafka.protocol.framing import encode_request, read_message, read_response_header
from raftkafka.protocol.messages.create_topics import CreatableTopic, CreateTopicsRequest
from raftkafka.protocol.messages.list_offsets import ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic
from raftkafka.protocol.schema import field_specs
from tests.differential.aliases import Aliases, is_struct

NEVER_COMPARED = frozenset({"error_message", "port"})
STARTING = frozenset({ErrorCode.COORDINATOR_LOAD_IN_PROGRESS, ErrorCode.COORDINATOR_NOT_AVAILABLE, ErrorCode.NOT_COORDINATOR})
"""The errors of a coordinator that is still starting."""
DISCONNECTED = "the broker closed the connection"
"""The response of a broker that closed the connection instead of responding."""
_PATIENCE_S = 180

Retry = Callable[[Any], bool]


def error_codes(response: Any) -> set[int]:
    """Returns every error code in a response, at any depth."""
    if isinstance(response, list):
        return {code for element in response for code in error_codes(element)}
    if not is_struct(response):
        return set()
    fields = {name: getattr(response, name) for name in field_specs(type(response))}
    return {code for name, value in fields.items() for code in ({value} if name.endswith("error_code") else error_codes(value))}


def on_errors(*codes: int) -> Retry:
    """Returns a `retry` condition that holds if a response has one of these error codes."""
    return lambda response: not error_codes(response).isdisjoint(codes)


class Broker:
    """The connections to one broker. Requests and responses hold aliases."""

    def __init__(self, port: int) -> None:
        self._port = port
        self._aliases = Aliases()
        self._sockets: dict[str, socket.socket] = {}

    def write(self, request: Any, version: int, connection: str) -> None:
        if connection not in self._sockets:
            self._sockets[connection] = self._connect()
        self._sockets[connection].sendall(encode_request(api_of(request).key, version, 1, "client", self._aliases.to_broker(request)))

    def read(self, request: Any, version: int, connection: str, retry: Retry | None = None) -> Any:
        """Returns the response to a request that has been written. Sends the request again while `retry` holds for the response."""
        responses: list[Any] = []

        def is_final() -> bool:
            if responses:
                self.write(request, version, connection)
            responses.append(self._read_once(request, version, connection))
            return retry is None or responses[-1] is DISCONNECTED or not retry(responses[-1])

        poll_until(is_final, timeout_s=_PATIENCE_S, interval_s=0.005)
        return responses[-1]

    def close(self) -> None:
        for each in self._sockets.values():
            each.close()

    def _read_once(self, request: Any, version: int, connection: str) -> Any:
        try:
            frame = memoryview(self._receive(connection, int.from_bytes(self._receive(connection, 4))))
        except ConnectionError:
            self._sockets.pop(connection).close()
            return DISCONNECTED
        api = api_of(request)
        _, offset = read_response_header(frame, api.key, version)
        return self._aliases.from_broker(read_message(api.response, version, frame, offset)[0])

    def _receive(self, connection: str, size: int) -> bytes:
        data = b""
        while len(data) < size:
            if not (more := self._sockets[connection].recv(size - len(data))):
                raise ConnectionError
            data += more
        return data

    def _connect(self) -> socket.socket:
        def connect() -> socket.socket | None:
            try:
                return socket.create_connection(("127.0.0.1", self._port), timeout=_PATIENCE_S)
            except ConnectionRefusedError:
                return None

        return wait_until(connect, what=f"a broker on port {self._port}", timeout_s=_PATIENCE_S)


class Pair:
    """Both brokers, for the length of one sequence."""

    def __init__(self, kafka_port: int, raftkafka_port: int, seed: int) -> None:
        self.random = random.Random(seed)
        self.kafka, self.raftkafka = Broker(kafka_port), Broker(raftkafka_port)
        self.history: list[str] = []
        self._suffix = uuid.uuid4().hex[:8]

    def name(self, stem: str) -> str:
        """Returns a name for a topic, group or transactional id that no other sequence uses, not even one with the same seed."""
        return f"{stem}-{self._suffix}"

    def send(self, request: Any, version: int, *, retry: Retry | None = None, ignore: Collection[str] = (), connection: str = "") -> Any:
        """Sends a request to both brokers, checks that the responses are equal apart from the fields in `ignore`, and returns Kafka's.

        Each broker gets the request again while `retry` holds for its response, and only the last responses are compared.
        """
        return self.start(request, version, connection=connection)(retry=retry, ignore=ignore)

    def start(self, request: Any, version: int, *, connection: str) -> Callable[..., Any]:
        """Sends a request that may wait, such as JoinGroup, on a named connection. The returned function does the rest of `send`."""
        self.history.append(f"{len(self.history) + 1:3}. v{version} {_show(request)}")
        step = len(self.history)
        for broker in (self.kafka, self.raftkafka):
            broker.write(request, version, connection)

        def finish(*, retry: Retry | None = None, ignore: Collection[str] = ()) -> Any:
            expected, actual = (broker.read(request, version, connection, retry) for broker in (self.kafka, self.raftkafka))
            self.history[step - 1] += f"\n       -> {_show(expected)}"
            ignored = NEVER_COMPARED.union(ignore)
            if differences := list(_differences(_comparable(expected, ignored), _comparable(actual, ignored), "response")):
                title = f"the responses to request {step}, {type(request).__name__} v{version}, differ"
                raise AssertionError("\n  ".join([title, *differences, f"raftkafka's response: {_show(actual)}"]))
            return expected

        return finish

    def wait(self, request: Any, version: int, *, retry: Retry) -> None:
        """Sends a request to each broker until `retry` no longer holds for the response. Nothing is compared or added to the history."""
        for broker in (self.kafka, self.raftkafka):
            broker.write(request, version, "")
            response = broker.read(request, version, "", retry)
            assert not retry(response), f"still waiting after {_PATIENCE_S} s: {_show(request)} -> {_show(response)}"

    def create_topic(self, name: str, partitions: int) -> bytes:
        """Creates a topic, waits until both brokers lead its partitions and their coordinators know it, and returns the alias of its id.

        Kafka passes a metadata update to the coordinators after it has begun to serve the partitions, but before it applies the next
        update. A second topic therefore shows that they know the first.
        """
        topic_id = self._create_and_wait_for_leaders(name, partitions)
        self._create_and_wait_for_leaders(f"after-{name}", 1)
        return topic_id

    def _create_and_wait_for_leaders(self, name: str, partitions: int) -> bytes:
        topic = CreatableTopic(name=name, num_partitions=partitions, replication_factor=1)
        (created,) = self.send(CreateTopicsRequest(topics=[topic]), 7, ignore={"configs"}).topics
        assert created.error_code == ErrorCode.NONE, created
        ends = [ListOffsetsPartition(partition_index=index, timestamp=-1) for index in range(partitions)]
        request = ListOffsetsRequest(replica_id=-1, topics=[ListOffsetsTopic(name=name, partitions=ends)])
        self.wait(request, 7, retry=lambda response: error_codes(response) != {ErrorCode.NONE})
        return created.topic_id


@contextlib.contextmanager
def sequence(ports: tuple[int, int], seed: int) -> Iterator[Pair]:
    """Yields the `Pair` for one sequence. Any failure gets the seed and the requests so far as a note."""
    pair = Pair(*ports, seed)
    try:
        yield pair
    except Exception as error:
        error.add_note("\n".join([f"\nThe sequence of seed {seed}, with Apache Kafka's responses:", *pair.history]))
        raise
    finally:
        pair.kafka.close()
        pair.raftkafka.close()


def _comparable(value: Any, ignored: Collection[str], name: str = "") -> Any:
    if isinstance(value, list):
        return sorted((_comparable(element, ignored) for element in value), key=repr)
    if is_struct(value):
        return {field: _comparable(getattr(value, field), ignored, field) for field in field_specs(type(value)) if field not in ignored}
    return ErrorCode(value).name if name.endswith("error_code") else value


def _differences(expected: Any, actual: Any, path: str) -> Iterator[str]:
    if isinstance(expected, dict) and isinstance(actual, dict):
        for name in expected:
            yield from _differences(expected[name], actual[name], f"{path}.{name}")
    elif isinstance(expected, list) and isinstance(actual, list) and len(expected) == len(actual):
        for index, (one, other) in enumerate(zip(expected, actual, strict=True)):
            yield from _differences(one, other, f"{path}[{index}]")
    elif expected != actual:
        yield f"{path}: Apache Kafka {expected!r}, raftkafka {actual!r}"


def _show(value: Any, name: str = "") -> str:
    """Returns a message on one line, without the fields that have their default value."""
    if callable(value):
        return repr(value.__doc__)
    if isinstance(value, list):
        return f"[{', '.join(map(_show, value))}]"
    if is_struct(value):
        default = type(value)()
        fields = [field for field in field_specs(type(value)) if getattr(value, field) != getattr(default, field)]
        title = "" if name or not type(value).__name__.endswith("Request") else type(value).__name__
        return f"{title}({', '.join(f'{field}={_show(getattr(value, field), field)}' for field in fields)})"
    return ErrorCode(value).name if name.endswith("error_code") else repr(value)
