"""Decodes the brokers' capture files (`raftkafka.base.capture_file`) into `Observations`.

Invariants
- The files are mapped, and record batches stay views into them, so the memory in use does not grow with the size of the records.
- A request that cannot be decoded is skipped, because the broker rejected it too.
- A file may be read while its broker writes it.
"""

from __future__ import annotations

import contextlib
import heapq
import math
import mmap
from bisect import bisect_right
from collections.abc import Iterator, Mapping, Sequence
from itertools import pairwise
from pathlib import Path
from typing import Any

import attrs
import msgpack

from jepsen_like.application.observations import (
    Broker,
    Commit,
    Connection,
    Delivery,
    Leadership,
    Lookup,
    MemberAction,
    MemberEvent,
    Observations,
    Partition,
    Position,
    Request,
    Send,
    ShareTotals,
    grouped,
)
from jepsen_like.application.traits import traits_of
from raftkafka.base.capture_file import SUFFIX, Entry, EntryKind, read_entries
from raftkafka.base.disk import Buffer
from raftkafka.base.errors import DecodeError
from raftkafka.protocol.api_keys import ApiKey
from raftkafka.protocol.framing import RequestHeader, read_message, read_request_body, read_request_header, read_response_header
from raftkafka.protocol.registry import APIS
from raftkafka.storage.record_batch import HEADER_SIZE, BatchHeader, read_header

NO_CLIENT_ID = "(no client id)"
_WITHOUT_RESPONSE = (ApiKey.API_VERSIONS, ApiKey.METADATA, ApiKey.FIND_COORDINATOR)
_SERVING_GAP_S = 0.25
"""A broker that records nothing for this long is not serving."""


def read_captures(directory: Path, *, until_s: float = math.inf) -> Observations:
    """Reads all capture files in a directory. Requests after `until_s` are left out, because they are not the application's."""
    files: dict[Broker, Buffer] = {}
    for path in directory.glob(f"*{SUFFIX}"):
        if path.stat().st_size:
            with path.open("rb") as file:
                files[Broker(*map(int, path.stem.split("-")))] = memoryview(mmap.mmap(file.fileno(), 0, access=mmap.ACCESS_READ))
    return decode_captures(files, until_s=until_s)


def decode_captures(files: Mapping[Broker, Buffer], *, until_s: float = math.inf) -> Observations:
    """Decodes the contents of capture files."""
    reader = _Reader(until_s)
    for broker, entry in heapq.merge(*(_entries(*each) for each in files.items()), key=lambda each: each[1].at_s):
        with contextlib.suppress(DecodeError):
            reader.read(broker, entry)
    return reader.finish()


def _entries(broker: Broker, data: Buffer) -> Iterator[tuple[Broker, Entry]]:
    return ((broker, entry) for entry in read_entries(data))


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


class _Reader:
    """Takes the entries of all files in order of time."""

    def __init__(self, until_s: float) -> None:
        self._until_s = until_s
        self._seen = Observations()
        self._topic_names: dict[bytes, str] = {}
        self._topic_ids: dict[str, bytes] = {}
        self._connections: dict[Connection, _ConnectionState] = {}
        self._unappended: dict[tuple[Broker, Partition], list[Send]] = {}
        self._serving_s: dict[Broker, list[float]] = {}
        self._leading: dict[tuple[Broker, Partition], Leadership] = {}
        self._members: set[tuple[str, str]] = set()

    def read(self, broker: Broker, entry: Entry) -> None:
        connection = Connection(broker, entry.connection)
        match entry.kind:
            case EntryKind.REQUEST if entry.at_s <= self._until_s:
                self._request(connection, entry)
            case EntryKind.RESPONSE:
                self._response(connection, entry)
            case EntryKind.FETCH_RESPONSE:
                self._fetch_response(connection, entry.at_s, *msgpack.unpackb(entry.payload))
            case EntryKind.CLOSED:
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
                    self._appended(broker, self._partition("", topic_id, number), read_header(header))
            case EntryKind.SERVING:
                self._serving_s.setdefault(broker, []).append(entry.at_s)
            case EntryKind.STOPPED:
                self._seen.gaps.append(f"Node {broker.node_id} stopped recording: {str(entry.payload, 'utf-8')}.")
                self._until_s = min(self._until_s, entry.at_s)

    def finish(self) -> Observations:
        """Ends each leadership when its broker last served, because a killed, paused or isolated broker does not resign in time."""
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

    def _lead(self, broker: Broker, at_s: float, topic: str, topic_id: bytes, number: int, epoch: int, epochs: list[list[int]]) -> None:
        if topic_id not in self._topic_names:
            self._topic_names[topic_id], self._topic_ids[topic] = topic, topic_id
        partition = Partition(topic, number, topic_id)
        self._resign(broker, partition, at_s)
        leadership = self._leading[broker, partition] = Leadership(
            partition=partition, broker=broker, epoch=epoch, epochs=epochs, at_s=at_s
        )
        self._seen.leaderships.append(leadership)

    def _resign(self, broker: Broker, partition: Partition, at_s: float) -> None:
        if (leadership := self._leading.pop((broker, partition), None)) is not None:
            leadership.until_s = at_s

    def _appended(self, broker: Broker, partition: Partition, header: BatchHeader) -> None:
        """Finds the attempt that a batch came from. The checksum differs if the broker recompressed the batch or set its timestamp."""
        waiting = self._unappended.get((broker, partition), [])
        send = next((each for each in waiting if each.header.crc == header.crc), None)
        send = send or next((each for each in waiting if _identity(each.header) == _identity(header)), None)
        if send is not None and not header.is_control:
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
        body = read_request_body(header, entry.payload, offset)
        request = Request(client=header.client_id or NO_CLIENT_ID, connection=connection, api_key=header.api_key, at_s=entry.at_s)
        self._seen.requests.append(request)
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
                self._seen.sends.append(send)
                self._unappended.setdefault((request.connection.broker, partition), []).append(send)
                self._add_trait(request.client, "idempotence", "on" if header.producer_id >= 0 else "off")
        request.partitions = tuple(pending.parts)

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
                    Delivery(client=request.client, partition=partition, at_s=at_s, start_offset=start_offset, end_offset=end_offset)
                )

    def _response(self, connection: Connection, entry: Entry) -> None:
        pending = self._take(connection, int.from_bytes(entry.payload[:4], "big", signed=True), entry.at_s)
        if pending is None:
            return
        key, version = pending.header.api_key, pending.header.api_version
        body: Any = read_message(APIS[key].response, version, entry.payload, read_response_header(entry.payload, key, version)[1])[0]
        pending.request.error = getattr(body, "error_code", 0)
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
                self._count_acquired(pending.request.client, body)
            case _ if not pending.request.error:
                self._group_response(pending, body)

    def _complete(self, pending: _Pending, partition: Partition, error: int) -> None:
        pending.request.error = pending.request.error or error
        part = pending.parts.get(partition)
        if part is not None:
            part.error = error
        if isinstance(part, Send):
            part.responded_s = pending.request.responded_s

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

    def _count_acquired(self, client: str, body: Any) -> None:
        totals = self._seen.shares.setdefault(client, ShareTotals())
        for each in (each for topic in body.responses for partition in topic.partitions for each in partition.acquired_records):
            count = each.last_offset - each.first_offset + 1
            totals.acquired += count
            totals.redelivered += count if each.delivery_count > 1 else 0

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
