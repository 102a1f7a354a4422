"""Decodes the entries of the brokers' capture files (`raftkafka.base.capture_file`) into `Observations`.

Invariants
- Record batches stay views into the entries, so the memory in use does not grow with the size of the records.
- A request that cannot be decoded is skipped, because the broker rejected it too.
- The reader stops at `MAX_OBSERVATIONS`, and says so in the observations' `gaps`.
"""

from __future__ import annotations

import contextlib
import math
from bisect import bisect_right
from collections.abc import Mapping, Sequence
from itertools import pairwise
from typing import Any

import attrs
import msgpack

from jepsen_like.application.observations import (
    THE_RUN,
    Broker,
    Client,
    Commit,
    Connection,
    Delivery,
    Leadership,
    Lookup,
    Marker,
    MemberAction,
    MemberEvent,
    Observations,
    Partition,
    Position,
    Request,
    Send,
    Session,
    ShareTotals,
    grouped,
)
from jepsen_like.application.traits import traits_of
from raftkafka.base.capture_file import Entry, EntryKind
from raftkafka.base.errors import CorruptRecord, DecodeError
from raftkafka.protocol.api_keys import ApiKey
from raftkafka.protocol.framing import RequestHeader, read_message, read_request_body, read_request_header, read_response_header
from raftkafka.protocol.registry import APIS
from raftkafka.storage.record_batch import HEADER_SIZE, BatchHeader, ControlType, read_end_transaction_marker, read_header

NO_CLIENT_ID = "(no client id)"
MAX_OBSERVATIONS = 500_000
"""The limit for the requests, batches, fetch positions and committed offsets together. It bounds the memory of the analysis."""
_WITHOUT_RESPONSE = (ApiKey.API_VERSIONS, ApiKey.METADATA, ApiKey.FIND_COORDINATOR)
_JOINING_KEYS = (ApiKey.JOIN_GROUP, ApiKey.CONSUMER_GROUP_HEARTBEAT, ApiKey.SHARE_GROUP_HEARTBEAT)
_LATE_MARKERS_S = 60.0
"""A coordinator writes the markers after it has responded, which may be after the application has exited."""
_SERVING_GAP_S = 0.25
"""A broker that records nothing for this long is not serving."""


@attrs.define(kw_only=True)
class _Pending:
    """A request that waits for its response. `parts` holds what the request did to each partition."""

    request: Request
    header: RequestHeader
    body: Any
    parts: dict[Partition, Send | Commit] = attrs.field(factory=dict)


@attrs.define(kw_only=True)
class _ConnectionState:
    """The open requests of a connection by correlation id, and the partitions in its fetch session."""

    pending: dict[int, _Pending] = attrs.field(factory=dict)
    session: dict[Partition, Position] = attrs.field(factory=dict)


class CaptureReader:
    """Takes the entries of all files in order of time.

    `instances` maps the name of a listener to the instance that uses it. Without it, every client belongs to one instance. Requests after
    `until_s` are left out, because they are not the application's.
    """

    def __init__(self, instances: Mapping[str, int] | None = None, *, until_s: float = math.inf) -> None:
        self._instances = instances
        self._until_s = until_s
        self._opened: dict[tuple[Broker, int], Connection] = {}
        self._names: dict[Client, str] = {}
        self._seen = Observations()
        self._topic_names: dict[bytes, str] = {}
        self._topic_ids: dict[str, bytes] = {}
        self._connections: dict[Connection, _ConnectionState] = {}
        self._unappended: dict[tuple[Broker, Partition], list[Send]] = {}
        self._serving_s: dict[Broker, list[float]] = {}
        self._leading: dict[tuple[Broker, Partition], Leadership] = {}
        self._members: set[tuple[str, str]] = set()

    def read(self, broker: Broker, entry: Entry) -> None:
        with contextlib.suppress(DecodeError, CorruptRecord):
            self._read(broker, entry)
        seen = self._seen
        count = len(seen.requests) + len(seen.sends) + len(seen.inputs) + len(seen.positions) + len(seen.commits) + len(seen.markers)
        if count > MAX_OBSERVATIONS and entry.at_s < self._until_s:
            self._until_s = entry.at_s
            seen.gaps.append(
                f"The run passed the limit of {MAX_OBSERVATIONS:,} requests, batches and offsets, so the rest of it was not analyzed. "
                "Lower the application's rate or --time, or let it send larger batches."
            )

    def _read(self, broker: Broker, entry: Entry) -> None:
        connection = self._opened.get((broker, entry.connection)) or Connection(broker, entry.connection)
        match entry.kind:
            case EntryKind.OPENED if entry.at_s <= self._until_s:
                instance = 1 if self._instances is None else self._instances.get(str(entry.payload, "utf-8"), THE_RUN)
                self._opened[broker, entry.connection] = connection._replace(instance=instance)
            case EntryKind.REQUEST if entry.at_s <= self._until_s:
                self._request(connection, entry)
            case EntryKind.RESPONSE:
                self._response(connection, entry)
            case EntryKind.FETCH_RESPONSE:
                self._fetch_response(connection, entry.at_s, *msgpack.unpackb(entry.payload))
            case EntryKind.CLOSED if self._opened.pop((broker, entry.connection), None):
                self._seen.closed_s[connection] = entry.at_s
                for pending in self._connections.pop(connection, _ConnectionState()).pending.values():
                    self._settle(pending)
            case EntryKind.LEADING:
                self._lead(broker, entry.at_s, *msgpack.unpackb(entry.payload))
            case EntryKind.RESIGNED:
                self._resign(broker, self._partition("", *msgpack.unpackb(entry.payload)), entry.at_s)
            case EntryKind.APPENDED:
                topic_id, number, headers = msgpack.unpackb(entry.payload)
                for header in headers:
                    self._appended(broker, self._partition("", topic_id, number), header, entry.at_s)
            case EntryKind.SERVING:
                self._serving_s.setdefault(broker, []).append(entry.at_s)
            case EntryKind.STOPPED:
                self._seen.gaps.append(f"Node {broker.node_id} stopped recording: {str(entry.payload, 'utf-8')}.")
                self._until_s = min(self._until_s, entry.at_s)

    def observations(self) -> Observations:
        """Returns what was read so far. It ends each leadership when its broker last served, because a killed, paused or isolated
        broker does not resign in time.
        """
        for leaderships in grouped(self._seen.leaderships, lambda each: each.partition).values():
            leaderships.sort(key=lambda each: each.epoch)
            for old, new in pairwise(leaderships):
                until_s = min(old.until_s, new.at_s)
                serving_s = self._serving_s.get(old.broker, [])
                index = bisect_right(serving_s, until_s)
                last_s = max(old.at_s, serving_s[index - 1]) if index else old.at_s
                kept_serving = index < len(serving_s) and serving_s[index] - last_s < _SERVING_GAP_S
                old.until_s = until_s if kept_serving else min(until_s, last_s)
        return self._seen

    def _partition(self, name: str, topic_id: bytes, number: int) -> Partition:
        """Requests identify a topic by its name or by its id, depending on their version."""
        if name:
            return Partition(name, number, self._topic_ids.get(name, b""))
        return Partition(self._topic_names.get(bytes(topic_id), "(unknown topic)"), number, bytes(topic_id))

    # Leaders

    def _lead(
        self, broker: Broker, at_s: float, topic: str, topic_id: bytes, number: int, epoch: int, epochs: list[list[int]], replicas: int
    ) -> None:
        if topic_id not in self._topic_names:
            self._topic_names[topic_id], self._topic_ids[topic] = topic, topic_id
        partition = Partition(topic, number, topic_id)
        self._resign(broker, partition, at_s)
        leadership = self._leading[broker, partition] = Leadership(
            partition=partition, broker=broker, epoch=epoch, epochs=epochs, at_s=at_s, replicas=replicas
        )
        self._seen.leaderships.append(leadership)

    def _resign(self, broker: Broker, partition: Partition, at_s: float) -> None:
        if (leadership := self._leading.pop((broker, partition), None)) is not None:
            leadership.until_s = at_s

    def _appended(self, broker: Broker, partition: Partition, batch: bytes, at_s: float) -> None:
        """Finds the attempt that a batch came from. The checksum differs if the broker recompressed the batch or set its timestamp."""
        header = read_header(batch)
        if header.is_control:
            if (marker := read_end_transaction_marker(batch)) is not None and at_s <= self._until_s + _LATE_MARKERS_S:
                self._seen.markers.append(
                    Marker(
                        partition=partition,
                        at_s=at_s,
                        offset=header.base_offset,
                        leader_epoch=header.partition_leader_epoch,
                        producer_id=header.producer_id,
                        is_commit=marker.control_type is ControlType.COMMIT,
                    )
                )
            return
        waiting = self._unappended.get((broker, partition), [])
        send = next((each for each in waiting if each.header.crc == header.crc), None)
        send = send or next((each for each in waiting if _identity(each.header) == _identity(header)), None)
        if send is not None:
            waiting.remove(send)
            send.offset, send.leader_epoch = header.base_offset, header.partition_leader_epoch

    def _settle(self, pending: _Pending) -> None:
        """Notes that the batches of a request can no longer be appended."""
        for part in pending.parts.values():
            if isinstance(part, Send) and part.offset is None:
                self._unappended[part.connection.broker, part.partition].remove(part)

    # Requests

    def _request(self, connection: Connection, entry: Entry) -> None:
        header, offset = read_request_header(entry.payload)
        if connection.instance == THE_RUN and header.api_key != ApiKey.PRODUCE:
            return
        body = read_request_body(header, entry.payload, offset)
        client = self._name_of(Client(header.client_id or NO_CLIENT_ID, connection.instance))
        request = Request(client=client, connection=connection, api_key=header.api_key, at_s=entry.at_s)
        if connection.instance != THE_RUN:
            self._seen.requests.append(request)
        self._seen.versions.setdefault(client, {}).setdefault(header.api_key, set()).add(header.api_version)
        if transactional_id := getattr(body, "transactional_id", None):
            self._seen.transactional_ids[transactional_id] = (connection.instance, entry.at_s)
        for name, value in traits_of(header.api_key, body):
            self._add_trait(request.client, name, value)
        state = self._connections.setdefault(connection, _ConnectionState())
        pending = _Pending(request=request, header=header, body=body)
        match header.api_key:
            case ApiKey.PRODUCE:
                self._produce(pending)
            case ApiKey.FETCH:
                self._fetch(request, body, state.session)
            case ApiKey.OFFSET_COMMIT | ApiKey.TXN_OFFSET_COMMIT:
                self._commit(pending)
            case ApiKey.LEAVE_GROUP:
                for member in [each.member_id for each in body.members] or [body.member_id]:
                    self._add_member_event(pending, member, MemberAction.LEAVE, -1)
            case ApiKey.CONSUMER_GROUP_HEARTBEAT | ApiKey.SHARE_GROUP_HEARTBEAT if body.member_epoch < 0:
                self._add_member_event(pending, body.member_id, MemberAction.LEAVE, -1)
        if header.api_key not in _WITHOUT_RESPONSE:
            state.pending[header.correlation_id] = pending

    def _name_of(self, client: Client) -> str:
        if client not in self._names:
            is_plain = client.instance != THE_RUN and len(self._instances or ()) <= 1
            self._names[client] = client.client_id if is_plain else f"{client.client_id} (instance {client.instance})"
            self._seen.clients[self._names[client]] = client
        return self._names[client]

    def _add_trait(self, client: str, name: str, value: str) -> None:
        self._seen.traits.setdefault(client, {}).setdefault(name, set()).add(value)

    def _produce(self, pending: _Pending) -> None:
        request = pending.request
        for topic in pending.body.topic_data:
            for each in topic.partition_data:
                if each.records is None or len(each.records) < HEADER_SIZE:
                    continue
                partition, header = self._partition(topic.name, topic.topic_id, each.index), read_header(each.records)
                send = pending.parts[partition] = Send(
                    client=request.client,
                    connection=request.connection,
                    partition=partition,
                    at_s=request.at_s,
                    acks=pending.body.acks,
                    header=header,
                    batch=each.records,
                )
                (self._seen.inputs if request.connection.instance == THE_RUN else self._seen.sends).append(send)
                self._unappended.setdefault((request.connection.broker, partition), []).append(send)
                self._add_trait(request.client, "idempotence", "on" if header.producer_id >= 0 else "off")
        request.partitions = tuple(pending.parts)
        pending.body = None  # With acks=0, the request stays pending until its connection closes.

    def _fetch(self, request: Request, body: Any, session: dict[Partition, Position]) -> None:
        """An incremental fetch (KIP-227) lists only the partitions whose offset has changed, and a full fetch lists all."""
        listed = {
            self._partition(topic.topic, topic.topic_id, each.partition): each.fetch_offset
            for topic in body.topics
            for each in topic.partitions
        }
        forgotten = [
            self._partition(topic.topic, topic.topic_id, each) for topic in body.forgotten_topics_data for each in topic.partitions
        ]
        for partition in forgotten if body.session_epoch > 0 else session.keys() - listed.keys():
            session.pop(partition, None)
        for partition, offset in listed.items():
            old = session.get(partition)
            if old is None or old.offset != offset or old.error:
                session[partition] = Position(
                    client=request.client, connection=request.connection, partition=partition, at_s=request.at_s, until_s=0, offset=offset
                )
                self._seen.positions.append(session[partition])
        for position in session.values():
            position.until_s = request.at_s + body.max_wait_ms / 1000

    def _commit(self, pending: _Pending) -> None:
        body, is_transactional = pending.body, pending.header.api_key == ApiKey.TXN_OFFSET_COMMIT
        for topic in body.topics:
            for each in topic.partitions:
                partition = self._partition(topic.name, topic.topic_id, each.partition_index)
                commit = pending.parts[partition] = Commit(
                    client=pending.request.client,
                    group=body.group_id,
                    partition=partition,
                    at_s=pending.request.at_s,
                    offset=each.committed_offset,
                    is_member=bool(body.member_id),
                    is_transactional=is_transactional,
                    producer_id=getattr(body, "producer_id", -1),
                    has_response=False,
                )
                self._seen.commits.append(commit)

    # Responses

    def _take(self, connection: Connection, correlation_id: int, at_s: float) -> _Pending | None:
        state = self._connections.get(connection)
        pending = None if state is None else state.pending.pop(correlation_id, None)
        if pending is not None:
            pending.request.responded_s = at_s
            self._settle(pending)
        return pending

    def _fetch_response(self, connection: Connection, at_s: float, correlation_id: int, error: int, parts: Sequence[list[Any]]) -> None:
        pending = self._take(connection, correlation_id, at_s)
        if pending is None:
            return
        request, session = pending.request, self._connections[connection].session
        request.error = error
        for each in () if error else session.values():
            each.answered_s = at_s
        for name, topic_id, number, partition_error, start_offset, end_offset in parts:
            request.error = request.error or partition_error
            partition = self._partition(name, topic_id, number)
            position = session.get(partition)
            if position is not None:
                position.error = position.error or partition_error
                if position.offset < end_offset:  # the first batch may begin before the requested offset
                    start_offset = max(start_offset, position.offset)
            if end_offset >= 0:
                self._seen.deliveries.append(
                    Delivery(
                        client=request.client,
                        partition=partition,
                        at_s=at_s,
                        start_offset=start_offset,
                        end_offset=end_offset,
                        is_read_committed=bool(pending.body.isolation_level),
                    )
                )

    def _response(self, connection: Connection, entry: Entry) -> None:
        pending = self._take(connection, int.from_bytes(entry.payload[:4], "big", signed=True), entry.at_s)
        if pending is None:
            return
        key, version = pending.header.api_key, pending.header.api_version
        body: Any = read_message(APIS[key].response, version, entry.payload, read_response_header(entry.payload, key, version)[1])[0]
        pending.request.error = getattr(body, "error_code", 0)
        if key in _JOINING_KEYS:
            self._note_session(pending, body.member_id or pending.body.member_id, entry.at_s)
        match key:
            case ApiKey.PRODUCE:
                for topic in body.responses:
                    for each in topic.partition_responses:
                        self._complete(pending, self._partition(topic.name, topic.topic_id, each.index), each.error_code)
            case ApiKey.OFFSET_COMMIT | ApiKey.TXN_OFFSET_COMMIT:
                for topic in body.topics:
                    for each in topic.partitions:
                        self._complete(pending, self._partition(topic.name, topic.topic_id, each.partition_index), each.error_code)
            case ApiKey.LIST_OFFSETS:
                self._add_lookups(pending.request, body.topics, None)
            case ApiKey.OFFSET_FETCH:
                self._add_lookups(pending.request, body.topics, pending.body.group_id)
                for group in body.groups:
                    pending.request.error = pending.request.error or group.error_code
                    self._add_lookups(pending.request, group.topics, group.group_id)
            case ApiKey.SHARE_FETCH:
                self._acquired(pending, body, entry.at_s)
            case _ if not pending.request.error:
                self._group_response(pending, body)

    def _complete(self, pending: _Pending, partition: Partition, error: int) -> None:
        pending.request.error = pending.request.error or error
        part = pending.parts.get(partition)
        if isinstance(part, Send):
            part.error, part.responded_s = error, pending.request.responded_s
        elif part is not None:
            part.error, part.has_response = error, True

    def _add_lookups(self, request: Request, topics: Sequence[Any], group: str | None) -> None:
        assert request.responded_s is not None
        for topic in topics:
            for each in topic.partitions:
                request.error = request.error or each.error_code
                if not each.error_code:
                    partition = self._partition(topic.name, getattr(topic, "topic_id", b""), each.partition_index)
                    offset = each.offset if group is None else each.committed_offset
                    self._seen.lookups.append(
                        Lookup(client=request.client, partition=partition, at_s=request.responded_s, offset=offset, group=group)
                    )

    def _acquired(self, pending: _Pending, body: Any, at_s: float) -> None:
        """A share group's isolation level is a config of the group, so it is not the client's mistake."""
        client = pending.request.client
        totals = self._seen.shares.setdefault(client, ShareTotals())
        for topic, part in ((each, one) for each in body.responses for one in each.partitions):
            for each in part.acquired_records:
                count = each.last_offset - each.first_offset + 1
                totals.acquired += count
                totals.redelivered += count if each.delivery_count > 1 else 0
                self._seen.deliveries.append(
                    Delivery(
                        client=client,
                        partition=self._partition("", topic.topic_id, part.partition_index),
                        at_s=at_s,
                        start_offset=each.first_offset,
                        end_offset=each.last_offset + 1,
                        is_read_committed=True,
                        share_group=pending.body.group_id,
                    )
                )

    def _note_session(self, pending: _Pending, member: str, at_s: float) -> None:
        if member:
            self._seen.sessions[pending.body.group_id, member] = Session(
                instance=pending.request.connection.instance,
                at_s=at_s,
                api_key=pending.header.api_key,
                is_static=bool(getattr(pending.body, "group_instance_id", None)),
                timeout_s=getattr(pending.body, "session_timeout_ms", math.inf) / 1000,
            )

    def _group_response(self, pending: _Pending, response: Any) -> None:
        request = pending.body
        match pending.header.api_key:
            case ApiKey.JOIN_GROUP:
                member = (request.group_id, response.member_id)
                action = MemberAction.CONTINUE if member in self._members else MemberAction.JOIN
                self._members.add(member)
                self._add_member_event(pending, response.member_id, action, response.generation_id)
            case ApiKey.HEARTBEAT:
                self._add_member_event(pending, request.member_id, MemberAction.CONTINUE, request.generation_id)
            case ApiKey.CONSUMER_GROUP_HEARTBEAT | ApiKey.SHARE_GROUP_HEARTBEAT if request.member_epoch >= 0:
                action = MemberAction.CONTINUE if request.member_epoch else MemberAction.JOIN
                self._add_member_event(pending, response.member_id or request.member_id, action, response.member_epoch)

    def _add_member_event(self, pending: _Pending, member: str, action: MemberAction, generation: int) -> None:
        request, body = pending.request, pending.body
        self._seen.member_events.append(
            MemberEvent(
                client=request.client,
                connection=request.connection,
                group=body.group_id,
                member=member,
                at_s=request.responded_s or request.at_s,
                action=action,
                generation=generation,
                is_classic=not hasattr(body, "member_epoch"),
                is_static=bool(getattr(body, "group_instance_id", None) or getattr(body, "instance_id", None)),
            )
        )


def _identity(header: BatchHeader) -> tuple[int, int, int]:
    return header.record_count, header.producer_id, header.base_sequence
