"""Records what clients do, for `raftkafka chaos --run`: their requests, the responses, and what the broker appends as a leader.

`CapturingNode` wraps the node. Only a process with `client.capture.dir` imports this module, so other brokers pay nothing for it. The
format is in `base.capture_file`.

Invariants
- The capture only reads the node's state. An error in it ends the capture, which the file then says, and never affects the node.
- The entries of a step are written before the step's effects are executed. So the file holds every response that a client can have
  received, even after `kill -9`. It is outside the log directories, so it also survives a wiped disk.
- Only the APIs in `_CAPTURED_KEYS` are recorded. None of them carries credentials. Any other request leaves only its API key.
"""

from __future__ import annotations

import contextlib
import itertools
import os
import time
from collections.abc import Callable, Sequence
from typing import Any

import attrs
import msgpack

from raftkafka.base.capture_file import CAPTURE_DIR_KEY, SUFFIX, EntryKind, append_entry
from raftkafka.base.disk import Buffer
from raftkafka.base.errors import ApiError, DecodeError, DiskError
from raftkafka.base.ids import INTERNAL_TOPICS, PartitionKey
from raftkafka.broker.effects import CloseConnection, Flush, NodeEffect
from raftkafka.broker.network.connection import Connection
from raftkafka.broker.node import OPENING_LOGS, BrokerNode
from raftkafka.broker.node_port import NodePort
from raftkafka.protocol.api_keys import FETCH_KEY, PRODUCE_KEY, ApiKey
from raftkafka.protocol.framing import RequestHeader, frames_of, read_message, read_request_body, read_request_header, read_response_header
from raftkafka.protocol.messages.fetch import FetchResponse
from raftkafka.protocol.registry import APIS
from raftkafka.replication.partition import Partition
from raftkafka.server.node_wrapper import NodeWrapper
from raftkafka.server.stream import FrameStream
from raftkafka.storage.record_batch import HEADER_SIZE, batches

MAX_FILE_BYTES = 4 << 30
SERVING_EVERY_MS = 50
"""The resolution with which a reader can tell when a killed, paused or isolated leader stopped serving."""
_READ_BYTES = 1 << 20

_SKIPPED_TOPICS = INTERNAL_TOPICS - {"__consumer_offsets"}
"""The markers in the offsets topic show whether a transaction's offsets were committed."""
_REQUEST_ONLY_KEYS = frozenset({ApiKey.API_VERSIONS, ApiKey.METADATA, ApiKey.FIND_COORDINATOR})
_CAPTURED_KEYS = _REQUEST_ONLY_KEYS | {
    ApiKey.PRODUCE,
    ApiKey.FETCH,
    ApiKey.LIST_OFFSETS,
    ApiKey.OFFSET_COMMIT,
    ApiKey.OFFSET_FETCH,
    ApiKey.JOIN_GROUP,
    ApiKey.SYNC_GROUP,
    ApiKey.HEARTBEAT,
    ApiKey.LEAVE_GROUP,
    ApiKey.CONSUMER_GROUP_HEARTBEAT,
    ApiKey.INIT_PRODUCER_ID,
    ApiKey.TXN_OFFSET_COMMIT,
    ApiKey.END_TXN,
    ApiKey.SHARE_GROUP_HEARTBEAT,
    ApiKey.SHARE_FETCH,
    ApiKey.SHARE_ACKNOWLEDGE,
}


@attrs.define(eq=False)
class _Client:
    """A client's connection. `awaited` holds the requests whose responses are to be recorded, by correlation id."""

    number: int
    awaited: dict[int, RequestHeader] = attrs.field(factory=dict)


@attrs.define(kw_only=True, eq=False)
class _LedPartition:
    """A partition that this broker leads. Its appends have been recorded up to `end_offset`."""

    partition: Partition
    epoch: int
    end_offset: int


class ClientCapture:
    """Writes the capture file of one process."""

    def __init__(self, node: BrokerNode, directory: str) -> None:
        """Raises `DiskError` if the file cannot be created."""
        path = os.path.join(directory, f"{node.config.node_id}-{time.time_ns()}{SUFFIX}")
        try:
            self._file = open(path, "xb", opener=lambda name, flags: os.open(name, flags, 0o600))  # noqa: SIM115
        except OSError as error:
            raise DiskError(directory, f"cannot create a file in {CAPTURE_DIR_KEY}: {error.strerror}") from None
        self._node = node
        self._out = bytearray()
        self._written_bytes = 0
        self._clients: dict[Connection, _Client] = {}
        self._numbers = itertools.count(1)
        self._led: dict[PartitionKey, _LedPartition] = {}
        self._scanned_image: object = None
        self.serving_due_ms = 0

    def received(self, connection: Connection, frame: memoryview) -> None:
        """Records a request, unless it comes from another node."""
        if connection.node_id >= 0 or connection.listener == self._node.config.controller_listener_name:
            return
        try:
            header, _ = read_request_header(frame)
        except DecodeError:
            return
        if header.api_key not in APIS or not APIS[header.api_key].supports(header.api_version):
            return
        client = self._clients.get(connection)
        if client is None:
            client = self._clients[connection] = _Client(next(self._numbers))
            self._add(EntryKind.OPENED, connection.listener.encode(), client)
        if header.api_key not in _CAPTURED_KEYS:
            self._add(EntryKind.OTHER_REQUEST, msgpack.packb(header.api_key), client)
            return
        if header.api_key not in _REQUEST_ONLY_KEYS and (header.api_key != PRODUCE_KEY or _expects_response(header, frame)):
            client.awaited[header.correlation_id] = header
        self._add(EntryKind.REQUEST, frame, client)

    def closed(self, connection: Connection) -> None:
        """Records the end of a connection, and the reason if the broker has closed it because of a request."""
        stream = connection.handle
        if isinstance(stream, FrameStream) and stream.hostile and stream.close_reason != OPENING_LOGS:
            self._add(EntryKind.REJECTED, msgpack.packb([connection.listener, stream.close_reason]))
        client = self._clients.pop(connection, None)
        if client is not None:
            self._add(EntryKind.CLOSED, b"", client)

    def stepped(self, effects: Sequence[NodeEffect], now_ms: int) -> None:
        """Records what the node did in this step, and writes all new entries to the file."""
        self._record_appends()
        if self._record_leadership():
            self._record_appends()
        # A connection can appear in several effects, and the first of them sends all its output.
        for connection in dict.fromkeys(each.connection for each in effects if isinstance(each, (Flush, CloseConnection))):
            self._record_responses(connection)
        if now_ms >= self.serving_due_ms:
            self.serving_due_ms = now_ms + SERVING_EVERY_MS
            lifecycle = self._node.components.lifecycle
            if lifecycle is not None and not lifecycle.session.is_lost(now_ms):
                self._add(EntryKind.SERVING, b"")
        self._write()
        if self._written_bytes > MAX_FILE_BYTES:
            raise OverflowError(f"the capture file has reached its limit of {MAX_FILE_BYTES >> 30} GiB")

    def stop(self, reason: str) -> None:
        """Ends the capture, and records why if the file still accepts it."""
        self._add(EntryKind.STOPPED, reason.encode())
        with contextlib.suppress(OSError), self._file:
            self._write()

    def _record_leadership(self) -> bool:
        """Records the leaderships that began or ended. Returns whether there may be any."""
        services = self._node.components.services
        if services.image is self._scanned_image:
            return False
        # The replicas may need several steps to apply an image.
        self._scanned_image = services.image if services.metadata.has_assumed_roles and services.replicas.has_applied_all else None
        leading = {
            key: each for key, each in services.replicas.hosted.items() if each.leader is not None and each.topic not in _SKIPPED_TOPICS
        }
        for key in [key for key in self._led if key not in leading]:
            del self._led[key]
            self._add(EntryKind.RESIGNED, msgpack.packb(key))
        for key, partition in leading.items():
            assert partition.leader is not None
            epoch, epochs = partition.leader.epoch, partition.log.epochs.entries
            if key not in self._led or self._led[key].epoch != epoch:
                start_offset = dict(epochs).get(epoch, partition.log.log_end_offset)
                self._led[key] = _LedPartition(partition=partition, epoch=epoch, end_offset=start_offset)
                self._add(EntryKind.LEADING, msgpack.packb([partition.topic, *key, epoch, epochs, len(partition.leader.followers) + 1]))
        return True

    def _record_appends(self) -> None:
        """Records the headers of new batches. A response does not reveal them, because it may be an error or never be sent."""
        for key, led in self._led.items():
            log = led.partition.log
            if log.log_end_offset <= led.end_offset:
                continue
            headers = []
            with contextlib.suppress(ApiError):  # the log is offline
                while (read := log.read(max(led.end_offset, log.log_start_offset), max_bytes=_READ_BYTES)).size_bytes:
                    headers += [
                        bytes(data[at : at + (header.size_bytes if header.is_control else HEADER_SIZE)])
                        for data in read.records
                        for at, header in batches(data)
                    ]
                    led.end_offset = read.next_offset
            led.end_offset = log.log_end_offset
            self._add(EntryKind.APPENDED, msgpack.packb([*key, headers]))

    def _record_responses(self, connection: Connection) -> None:
        client = self._clients.get(connection)
        if client is None or not client.awaited or not connection.out:
            return
        stream = connection.handle
        is_lost = isinstance(stream, FrameStream) and (stream.closed or stream.drop_outbound)
        for frame in frames_of(b"".join(connection.out)):
            header = client.awaited.pop(int.from_bytes(frame[:4], "big", signed=True), None)
            if header is None or is_lost:
                continue
            if header.api_key == FETCH_KEY:
                self._add(EntryKind.FETCH_RESPONSE, msgpack.packb(_fetch_summary(header, frame)), client)
            else:
                self._add(EntryKind.RESPONSE, frame, client)

    def _add(self, kind: EntryKind, payload: Buffer, client: _Client | None = None) -> None:
        append_entry(self._out, kind, payload, at_s=time.time(), connection=0 if client is None else client.number)

    def _write(self) -> None:
        if self._out:
            self._written_bytes += self._file.write(self._out)
            self._file.flush()
            self._out.clear()


def _expects_response(header: RequestHeader, frame: memoryview) -> bool:
    """Returns false for a Produce request with acks=0, and for one that the node will reject as malformed."""
    try:
        return bool(read_request_body(header, frame, read_request_header(frame)[1]).acks)
    except DecodeError:
        return False


def _fetch_summary(header: RequestHeader, frame: bytes) -> list[Any]:
    """Returns the payload of a FETCH_RESPONSE entry. Both offsets are -1 for a partition without a complete batch."""
    _, offset = read_response_header(memoryview(frame), FETCH_KEY, header.api_version)
    response, _ = read_message(FetchResponse, header.api_version, frame, offset)
    partitions = []
    for topic in response.responses:
        for each in topic.partitions:
            headers = [batch for _, batch in batches(each.records or b"")]
            span = (headers[0].base_offset, headers[-1].next_offset) if headers else (-1, -1)
            partitions.append([topic.topic, topic.topic_id, each.partition_index, each.error_code, *span])
    return [header.correlation_id, response.error_code, partitions]


class CapturingNode(NodeWrapper):
    """Wraps a node, and shows its requests and effects to a capture. It wraps error injection too, and so sees what the clients see."""

    def __init__(self, node: NodePort, capture: ClientCapture) -> None:
        super().__init__(node)
        self._capture: ClientCapture | None = capture

    def frame_received(self, conn: Connection, frame: memoryview, now_ms: int) -> None:
        self._record(lambda capture: capture.received(conn, frame))
        self.node.frame_received(conn, frame, now_ms)

    def connection_closed(self, conn: Connection, now_ms: int) -> None:
        self._record(lambda capture: capture.closed(conn))
        self.node.connection_closed(conn, now_ms)

    def process_pending(self, now_ms: int) -> Sequence[NodeEffect]:
        effects = self.node.process_pending(now_ms)
        self._record(lambda capture: capture.stepped(effects, now_ms))
        return effects

    def next_deadline_ms(self) -> int:
        deadline_ms = self.node.next_deadline_ms()
        return deadline_ms if self._capture is None else min(deadline_ms, self._capture.serving_due_ms)

    def _record(self, action: Callable[[ClientCapture], None]) -> None:
        if self._capture is None:
            return
        try:
            action(self._capture)
        except Exception as error:
            self._capture.stop(f"{type(error).__name__}: {error}")
            self._capture = None
