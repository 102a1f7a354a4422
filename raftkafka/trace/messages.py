"""Decodes the frames of a connection into short summaries: the kind of message, its name, and its most important fields.

    request   Fetch        records-0 from 14 epoch 2
    response  Fetch        records-0 14..16 of epoch 2 hw 14
    raft      Append       epoch 3, entries 41..42, hw 41

The first frame identifies the protocol of a connection. A control link between nodes starts with `Hello`, and every other connection uses
the Kafka protocol. A response is decoded with the API key and version of its request.
"""

from __future__ import annotations

import enum
from collections.abc import Callable, Iterator
from typing import Any

import attrs

from raftkafka.base.errors import DecodeError, ErrorCode, PeerError
from raftkafka.base.texts import joined, phrase
from raftkafka.broker.quorum.control_frames import Forward, Hello, RaftFrame, decode_control
from raftkafka.metadata import control_messages as control
from raftkafka.protocol.api_keys import FETCH_KEY, PRODUCE_KEY, ApiKey
from raftkafka.protocol.fetch_codec import FetchRequestData, FetchResponseData, decode_fetch_request, decode_fetch_response
from raftkafka.protocol.framing import frames_of, read_message, read_request_body, read_request_header, read_response_header
from raftkafka.protocol.messages.produce import ProduceRequest, ProduceResponse
from raftkafka.protocol.registry import APIS
from raftkafka.raft import messages as raft
from raftkafka.storage.record_batch import batches
from raftkafka.trace.phrases import error_text

GROUP_KEYS = (
    ApiKey.OFFSET_COMMIT,
    ApiKey.OFFSET_FETCH,
    ApiKey.FIND_COORDINATOR,
    ApiKey.JOIN_GROUP,
    ApiKey.HEARTBEAT,
    ApiKey.LEAVE_GROUP,
    ApiKey.SYNC_GROUP,
)
NOT_A_REPLICA = -1


class Kind(enum.Enum):
    """The category of a message. The viewer colours and filters messages by category."""

    RAFT = "raft"
    CONTROL = "control"
    FETCH = "fetch"
    PRODUCE = "produce"
    CONSUME = "consume"
    GROUP = "group"
    CLIENT = "client"


@attrs.frozen(kw_only=True)
class Message:
    """The summary of one frame. An `idle` message carries no new information, such as a heartbeat or an empty fetch."""

    kind: Kind
    name: str
    is_response: bool
    text: str
    idle: bool = False

    def __str__(self) -> str:
        return f"{self.name}{' reply' if self.is_response else ''} {self.text}".rstrip()


TopicName = Callable[[bytes], str]
"""A function that returns the topic name for a topic id."""


@attrs.define(eq=False)
class _Connection:
    """The decoding state of one connection.

    `dialer` opened the connection and sends the requests. `in_flight` maps the correlation id of each pending request to its API key,
    version and kind.
    """

    dialer: str
    between_nodes: bool
    seen_from_the_start: bool = True
    in_flight: dict[int, tuple[int, int, Kind]] = attrs.field(factory=dict)


class MessageReader:
    """Decodes the frames of all traced connections. The caller must pass them in the order in which they were sent."""

    def __init__(self, topic_name: TopicName) -> None:
        self._topic_name = topic_name
        self._connections: dict[int, _Connection] = {}

    def joined(self, connection: int, dialer: str, *, between_nodes: bool) -> None:
        """Registers a connection that may be older than this reader. Responses to its earlier requests cannot be decoded."""
        if connection not in self._connections:
            self._connections[connection] = _Connection(dialer, between_nodes, seen_from_the_start=False)

    def forget(self, connection: int) -> None:
        """Discards the state of a closed connection."""
        self._connections.pop(connection, None)

    def read(self, connection: int, source: str, data: bytes) -> Iterator[Message]:
        """Yields the messages in the data of one write."""
        for frame in frames_of(data):
            message = self.message(connection, source, frame)
            if message is not None:
                yield message

    def expect_response(self, connection: int, frame: memoryview) -> None:
        """Reads only the header of a request from another node, so that the response can be decoded. The sending node traces
        the request.
        """
        try:
            header, _ = read_request_header(frame)
        except DecodeError:
            return
        kind = Kind.FETCH if header.api_key == FETCH_KEY else _kind_of(header.api_key)
        self._connections[connection].in_flight[header.correlation_id] = (header.api_key, header.api_version, kind)

    def awaits_responses(self, connection: int) -> bool:
        """Returns whether this reader may be able to decode the next frame from the server side of the connection."""
        known = self._connections.get(connection)
        return known is not None and (known.between_nodes or bool(known.in_flight))

    def message(self, connection: int, source: str, frame: bytes | memoryview) -> Message | None:
        """Decodes one frame without its length prefix. Returns None for a response whose request was sent before tracing started."""
        known = self._connections.get(connection)
        if known is None:
            known = self._connections[connection] = _Connection(source, _is_hello(frame))
        if known.between_nodes:
            return self._between_nodes(frame)
        if source != known.dialer and not known.seen_from_the_start and int.from_bytes(frame[:4], "big") not in known.in_flight:
            return None
        return self._kafka_message(known, source, frame)

    def _between_nodes(self, frame: bytes | memoryview) -> Message:
        try:
            message, _ = decode_control(memoryview(frame))
        except PeerError as error:
            return Message(kind=Kind.CONTROL, name="unreadable", is_response=False, text=str(error))
        if isinstance(message, RaftFrame):
            return _raft_message(message.message)
        return _control_message(message, self._topic_name)

    def _kafka_message(self, connection: _Connection, source: str, frame: bytes | memoryview) -> Message:
        view = memoryview(frame)
        try:
            if source == connection.dialer:
                return self._request(connection, view)
            return self._response(connection, view)
        except (DecodeError, KeyError) as error:
            return Message(kind=Kind.CLIENT, name="unreadable", is_response=source != connection.dialer, text=str(error))

    def _request(self, connection: _Connection, frame: memoryview) -> Message:
        header, position = read_request_header(frame)
        key, version = header.api_key, header.api_version
        body: Any
        if key == FETCH_KEY:
            body = decode_fetch_request(frame, position, version)
            kind = Kind.FETCH if body.replica_id != NOT_A_REPLICA else Kind.CONSUME
        else:
            body = read_request_body(header, frame, position)
            kind = _kind_of(key)
        connection.in_flight[header.correlation_id] = (key, version, kind)
        text = _request_text(key, body, self._topic_name)
        idle = key == ApiKey.HEARTBEAT or (key == FETCH_KEY and not body.partitions)
        return Message(kind=kind, name=APIS[key].name, is_response=False, text=text, idle=idle)

    def _response(self, connection: _Connection, frame: memoryview) -> Message:
        correlation_id = int.from_bytes(frame[:4], "big")
        key, version, kind = connection.in_flight.pop(correlation_id)
        _, position = read_response_header(frame, key, version)
        if key == FETCH_KEY:
            fetched = decode_fetch_response(frame, position, version)
            return Message(
                kind=kind,
                name="Fetch",
                is_response=True,
                text=_fetched_text(fetched, self._topic_name),
                idle=not _has_data_or_error(fetched),
            )
        response_class: type[Any] = APIS[key].response
        body: Any = read_message(response_class, version, frame, position)[0]
        idle = key == ApiKey.HEARTBEAT and body.error_code == ErrorCode.NONE
        text = _produced_text(body, self._topic_name) if key == PRODUCE_KEY else _body_text(body, self._topic_name)
        return Message(kind=kind, name=APIS[key].name, is_response=True, text=text, idle=idle)


def _is_hello(frame: bytes | memoryview) -> bool:
    try:
        message, _ = decode_control(memoryview(frame))
    except PeerError:
        return False
    return isinstance(message, Hello)


def _kind_of(key: int) -> Kind:
    if key == PRODUCE_KEY:
        return Kind.PRODUCE
    return Kind.GROUP if key in GROUP_KEYS else Kind.CLIENT


# Raft


def _raft_message(message: raft.RaftMessage) -> Message:
    """Summarizes a Raft message of the metadata quorum."""
    class_name = type(message).__name__
    name = "PreVote" if getattr(message, "pre_vote", False) else class_name.removesuffix("Request").removesuffix("Response")
    epoch, idle = message.epoch, False
    match message:
        case raft.VoteRequest():
            text = phrase("events.vote-request", epoch=epoch, end=message.end_offset, last=message.last_epoch)
        case raft.VoteResponse():
            text = phrase("events.vote-granted" if message.granted else "events.vote-rejected", epoch=epoch)
        case raft.AppendRequest():
            idle = not message.entries
            text = phrase(
                "events.append", epoch=epoch, entries=_range(message.base_offset, len(message.entries)), hw=message.high_watermark
            )
        case raft.AppendResponse():
            idle = message.accepted
            message_id = "events.append-accepted" if message.accepted else "events.append-rejected"
            text = phrase(
                message_id, epoch=epoch, end=message.end_offset, other=message.diverging_epoch, offset=message.diverging_end_offset
            )
        case raft.SnapshotRequest() | raft.ObserveRequest():
            text = phrase("events.snapshot-request", epoch=epoch, end=message.end_offset)
        case raft.SnapshotResponse():
            text = phrase("events.snapshot-response", epoch=epoch, size=message.next_position)
        case raft.TimeoutNow() | raft.Resigned() | raft.LeaderHint():
            text = phrase("events.epoch", epoch=epoch)
    return Message(kind=Kind.RAFT, name=name, is_response=class_name.endswith("Response"), text=text, idle=idle)


# Messages between the brokers and the controller


def _control_message(message: Any, topic_name: TopicName) -> Message:
    name = type(message).__name__
    is_response, idle = name.endswith("Reply"), False
    match message:
        case Hello():
            text = f"from n{message.node_id}"
            idle = True
        case control.BrokerHeartbeat():
            text = phrase("events.heartbeat", epoch=message.broker_epoch, offset=message.applied_offset)
            idle = not message.want_fence and not message.want_shutdown
        case control.BrokerHeartbeatReply():
            text = phrase("events.fenced" if message.is_fenced else "events.unfenced")
            idle = message.error is ErrorCode.NONE and not message.should_shutdown
        case control.MetadataApplied():
            text, idle = f"broker epoch {message.broker_epoch}, applied to {message.applied_offset}", True
        case control.RegisterBroker():
            text = f"previous broker epoch {message.previous_broker_epoch}"
        case control.RegisterBrokerReply():
            text = f"broker epoch {message.broker_epoch}"
        case control.AlterPartition():
            text = f"broker epoch {message.broker_epoch}: " + "; ".join(_proposal_text(each, topic_name) for each in message.partitions)
        case control.AlterPartitionReply():
            text = "; ".join(_decision_text(each, topic_name) for each in message.partitions)
        case control.AllocateProducerIdsReply():
            text = f"from {message.first_producer_id}, count {message.count}"
        case Forward():
            text = f"{APIS[message.api_key].name} of {message.client_id}"
        case _:
            text = ""
    error = getattr(message, "error", ErrorCode.NONE)
    if error is not ErrorCode.NONE:
        text = joined(" ", filter(None, [error_text(error.name), text]))
    return Message(kind=Kind.CONTROL, name=name.removesuffix("Reply"), is_response=is_response, text=text, idle=idle)


def _proposal_text(item: control.AlterPartitionItem, topic_name: TopicName) -> str:
    isr = ",".join(str(member.node_id) for member in item.new_isr)
    return f"{topic_name(item.topic_id)}-{item.partition} isr {isr}, epoch {item.leader_epoch}, partition epoch {item.partition_epoch}"


def _decision_text(item: control.AlterPartitionResult, topic_name: TopicName) -> str:
    name = f"{topic_name(item.topic_id)}-{item.partition}"
    if item.error is not ErrorCode.NONE:
        return f"{name} {item.error.name}"
    isr = ",".join(map(str, item.isr))
    return f"{name} isr {isr}, epoch {item.leader_epoch}, partition epoch {item.partition_epoch}"


# The Kafka protocol


def _request_text(key: int, body: Any, topic_name: TopicName) -> str:
    if key == FETCH_KEY:
        return _fetch_text(body, topic_name)
    return _produce_text(body, topic_name) if key == PRODUCE_KEY else _body_text(body, topic_name)


def _produce_text(request: ProduceRequest, topic_name: TopicName) -> str:
    parts = [f"acks {request.acks}"]
    for topic in request.topic_data:
        for each in topic.partition_data:
            text = f"{topic.name or topic_name(topic.topic_id)}-{each.index}"
            for _, header in batches(each.records or b""):
                text += f" {header.last_offset_delta + 1} records"
                if header.producer_id >= 0:
                    text += f" of producer {header.producer_id}/{header.producer_epoch} sequence {header.base_sequence}"
            parts.append(text)
    return "; ".join(parts)


def _produced_text(response: ProduceResponse, topic_name: TopicName) -> str:
    parts = []
    for topic in response.responses:
        for each in topic.partition_responses:
            outcome = _error_name(each.error_code) if each.error_code else f"at {each.base_offset}"
            parts.append(f"{topic.name or topic_name(topic.topic_id)}-{each.index} {outcome}")
    return "; ".join(parts)


def _fetch_text(request: FetchRequestData, topic_name: TopicName) -> str:
    parts = []
    for each in request.partitions:
        epoch = f" epoch {each.current_leader_epoch}" if each.current_leader_epoch >= 0 else ""
        parts.append(f"{_partition_name(each, topic_name)} from {each.fetch_offset}{epoch}")
    who = f"broker epoch {request.replica_epoch}: " if request.replica_epoch >= 0 and parts else ""
    return who + "; ".join(parts)


def _fetched_text(response: FetchResponseData, topic_name: TopicName) -> str:
    parts = [ErrorCode(response.error_code).name] if response.error_code else []
    for each in response.partitions:
        text = _partition_name(each, topic_name)
        if each.error_code:
            text += f" {ErrorCode(each.error_code).name}"
        if each.records_size:
            text += f" {_records_text(b''.join(bytes(buffer) for buffer in each.records))}"
        if each.diverging_epoch is not None:
            text += f" diverges from epoch {each.diverging_epoch[0]} at {each.diverging_epoch[1]}"
        parts.append(f"{text} hw {each.high_watermark}")
    return "; ".join(parts)


def _has_data_or_error(response: FetchResponseData) -> bool:
    return bool(response.error_code) or any(
        each.records_size or each.error_code or each.diverging_epoch is not None for each in response.partitions
    )


def _records_text(records: bytes) -> str:
    found = [header for _, header in batches(records)]
    if not found:
        return f"{len(records)} bytes"
    return f"{found[0].base_offset}..{found[-1].last_offset} of epoch {found[-1].partition_leader_epoch}"


def _partition_name(part: Any, topic_name: TopicName) -> str:
    return f"{part.topic if part.topic is not None else topic_name(part.topic_id or b'')}-{part.partition}"


SHOWN_FIELDS = (
    *("name", "topic", "index", "partition_index", "partition", "acks", "offset", "base_offset", "committed_offset"),
    *("leader_epoch", "current_leader_epoch", "leader_id", "node_id", "producer_id", "producer_epoch"),
    *("group_id", "member_id", "generation_id", "generation_id_or_member_epoch", "key", "keys", "coordinator_keys"),
)
"""The fields of a Kafka message that appear in its summary, in addition to error codes."""

MAX_TEXT = 200


def _body_text(body: Any, topic_name: TopicName) -> str:
    text = ""
    for word in _field_texts(body, topic_name):
        text += f" {word}" if text else word
        if len(text) > MAX_TEXT:  # stop early, because a message may list thousands of partitions
            return text[: MAX_TEXT - 1] + "…"
    return text


def _field_texts(body: Any, topic_name: TopicName) -> Iterator[str]:
    for field in attrs.fields(type(body)):
        value = getattr(body, field.name)
        if field.name.endswith("error_code"):
            if value:
                yield _error_name(value)
        elif field.name == "topic_id" and value and any(value):
            yield topic_name(value)
        elif field.name == "records" and value is not None:
            yield f"{len(value)} bytes"
        elif isinstance(value, list):
            for item in value:
                if attrs.has(type(item)):
                    yield from _field_texts(item, topic_name)
        elif attrs.has(type(value)):
            yield from _field_texts(value, topic_name)
        elif field.name in SHOWN_FIELDS and value not in (None, -1, "", b""):
            yield f"{field.name.replace('_', ' ')} {value}"


def _error_name(code: int) -> str:
    try:
        return ErrorCode(code).name
    except ValueError:
        return f"error {code}"


def _range(base_offset: int, count: int) -> str:
    if not count:
        return phrase("events.no-entries", offset=base_offset)
    return phrase("events.entries", count=count, offsets=base_offset if count == 1 else f"{base_offset}..{base_offset + count - 1}")
