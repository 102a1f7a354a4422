"""Follows the clients' connections, and hands each request and its response to the reader of their API."""

from __future__ import annotations

import math
from collections import defaultdict
from collections.abc import Mapping
from typing import Any

import msgpack

from jepsen_like.application import thresholds
from jepsen_like.application.capture_reader.fetching import FetchReader
from jepsen_like.application.capture_reader.groups import GroupReader
from jepsen_like.application.capture_reader.leaders import LeaderReader, Topics
from jepsen_like.application.capture_reader.offsets import OffsetReader
from jepsen_like.application.capture_reader.pending import Pending
from jepsen_like.application.capture_reader.producing import ProduceReader
from jepsen_like.application.observations import THE_RUN, Broker, Client, Connection, Observations, Rejection, Request
from jepsen_like.application.traits import traits_of
from raftkafka.base.capture_file import Entry, EntryKind
from raftkafka.base.errors import CorruptRecord, DecodeError
from raftkafka.protocol.api_keys import ApiKey
from raftkafka.protocol.framing import read_message, read_request_body, read_request_header, read_response_header
from raftkafka.protocol.registry import APIS

NO_CLIENT_ID = "(no client id)"
_WITHOUT_RESPONSE = (ApiKey.API_VERSIONS, ApiKey.METADATA, ApiKey.FIND_COORDINATOR)
"""The APIs whose responses the brokers do not record."""
_COUNTED = frozenset({EntryKind.REQUEST, EntryKind.REJECTED})
"""The entries after which the reader compares the number of items with the limit."""


class CaptureReader:
    """Takes the entries of all files in order of time.

    `instances` maps the name of a listener to the instance that uses it. Without it, every client belongs to one instance. Requests after
    `until_s` are left out, because they are not the application's.
    """

    def __init__(self, instances: Mapping[str, int] | None = None, *, until_s: float = math.inf) -> None:
        self._instances = instances
        self._until_s = until_s
        self._seen = Observations()
        self._open: dict[tuple[Broker, int], Connection] = {}
        """The open connections, by their broker and number."""
        self._pending: defaultdict[Connection, dict[int, Pending]] = defaultdict(dict)
        """The requests without a response, by connection and correlation id."""
        self._client_names: dict[Client, str] = {}
        topics = Topics()
        self._leaders = LeaderReader(self._seen, topics)
        self._producing = ProduceReader(self._seen, topics)
        self._fetching = FetchReader(self._seen, topics)
        self._offsets = OffsetReader(self._seen, topics)
        self._groups = GroupReader(self._seen)

    def read(self, broker: Broker, entry: Entry) -> None:
        """Adds what one entry of a broker's file shows to the observations."""
        try:
            self._read_entry(broker, entry)
        except (DecodeError, CorruptRecord):
            return
        if entry.kind in _COUNTED and entry.at_s < self._until_s and self._seen.item_count > thresholds.MAX_OBSERVATIONS:
            self._until_s = entry.at_s
            self._seen.gaps.append(
                f"The run passed the limit of {thresholds.MAX_OBSERVATIONS:,} requests, batches and offsets, so the rest of it was not "
                "analyzed. Lower the application's rate or --time, or let it send larger batches."
            )

    def observations(self) -> Observations:
        """Returns what was read so far."""
        self._leaders.end_replaced_leaderships()
        return self._seen

    def forget_unanswered(self, before_s: float) -> None:
        """Lets go of the old requests with acks=0. They get no response, and would keep their batches until their connection closes."""
        for of_connection in self._pending.values():
            for correlation_id, pending in list(of_connection.items()):
                if pending.request.at_s < before_s and any(not send.acks for send in pending.sends.values()):
                    self._producing.abandon(of_connection.pop(correlation_id))

    def _read_entry(self, broker: Broker, entry: Entry) -> None:
        connection = self._open.get((broker, entry.connection)) or Connection(broker, entry.connection)
        match entry.kind:
            case EntryKind.OPENED if entry.at_s <= self._until_s:
                self._read_opened(broker, entry)
            case EntryKind.REQUEST if entry.at_s <= self._until_s:
                self._read_request(connection, entry)
            case EntryKind.OTHER_REQUEST if connection.instance != THE_RUN:
                self._seen.other_api_keys.add(msgpack.unpackb(entry.payload))
            case EntryKind.RESPONSE:
                self._read_response(connection, entry)
            case EntryKind.FETCH_RESPONSE:
                self._read_fetch_response(connection, entry)
            case EntryKind.CLOSED:
                self._read_closed(broker, entry)
            case EntryKind.REJECTED if entry.at_s <= self._until_s:
                self._read_rejected(broker, entry)
            case EntryKind.LEADING:
                self._leaders.read_leading(broker, entry)
            case EntryKind.RESIGNED:
                self._leaders.read_resigned(broker, entry)
            case EntryKind.SERVING:
                self._leaders.read_serving(broker, entry)
            case EntryKind.APPENDED:
                keeps_markers = entry.at_s <= self._until_s + thresholds.LATE_MARKERS_S
                self._producing.read_appended(broker, entry, keeps_markers=keeps_markers)
            case EntryKind.STOPPED:
                self._seen.gaps.append(f"Node {broker.node_id} stopped recording: {str(entry.payload, 'utf-8')}.")
                self._until_s = min(self._until_s, entry.at_s)

    # Connections

    def _read_opened(self, broker: Broker, entry: Entry) -> None:
        instance = self._instance_of(str(entry.payload, "utf-8"))
        self._open[broker, entry.connection] = Connection(broker, entry.connection, instance)

    def _read_rejected(self, broker: Broker, entry: Entry) -> None:
        listener, reason = msgpack.unpackb(entry.payload)
        if self._instance_of(listener) != THE_RUN:
            self._seen.rejections.append(Rejection(at_s=entry.at_s, node_id=broker.node_id, reason=reason))

    def _instance_of(self, listener: str) -> int:
        return 1 if self._instances is None else self._instances.get(listener, THE_RUN)

    def _read_closed(self, broker: Broker, entry: Entry) -> None:
        connection = self._open.pop((broker, entry.connection), None)
        if connection is None:
            return
        self._seen.closed_s[connection] = entry.at_s
        self._fetching.close(connection)
        for pending in self._pending.pop(connection, {}).values():
            self._producing.abandon(pending)

    # Requests

    def _read_request(self, connection: Connection, entry: Entry) -> None:
        header, body_offset = read_request_header(entry.payload)
        is_from_the_run = connection.instance == THE_RUN
        if is_from_the_run and header.api_key != ApiKey.PRODUCE:
            return
        body = read_request_body(header, entry.payload, body_offset)
        client = self._name_of(Client(header.client_id or NO_CLIENT_ID, connection.instance))
        request = Request(client=client, connection=connection, api_key=header.api_key, at_s=entry.at_s)
        if not is_from_the_run:
            self._seen.requests.append(request)
            self._seen.last_request_s[connection] = entry.at_s
        pending = Pending(request=request, header=header, body=body)
        self._note_settings(pending)
        self._read_request_body(pending)
        if header.api_key not in _WITHOUT_RESPONSE:
            self._pending[connection][header.correlation_id] = pending

    def _read_request_body(self, pending: Pending) -> None:
        match pending.header.api_key:
            case ApiKey.PRODUCE:
                self._producing.read_request(pending)
                for send in pending.sends.values():
                    self._add_trait(send.client, "idempotence", "on" if send.header.producer_id >= 0 else "off")
            case ApiKey.METADATA:
                self._seen.named_topics.update(topic.name for topic in pending.body.topics or () if topic.name)
            case ApiKey.FETCH:
                self._fetching.read_request(pending)
            case ApiKey.OFFSET_COMMIT | ApiKey.TXN_OFFSET_COMMIT:
                self._offsets.read_commit_request(pending)
            case ApiKey.LEAVE_GROUP:
                self._groups.read_leave_request(pending)
            case ApiKey.CONSUMER_GROUP_HEARTBEAT | ApiKey.SHARE_GROUP_HEARTBEAT:
                self._groups.read_group_heartbeat_request(pending)

    def _name_of(self, client: Client) -> str:
        """Returns the name by which the observations refer to a client. It includes the instance if the client id may be ambiguous."""
        name = self._client_names.get(client)
        if name is None:
            is_only_instance = client.instance != THE_RUN and len(self._instances or ()) <= 1
            name = client.client_id if is_only_instance else f"{client.client_id} (instance {client.instance})"
            self._client_names[client] = name
            self._seen.clients[name] = client
        return name

    def _note_settings(self, pending: Pending) -> None:
        """Notes what a request reveals about its client: the API version, the transaction timeout, and other settings."""
        request = pending.request
        versions = self._seen.versions.setdefault(request.client, {})
        versions.setdefault(request.api_key, set()).add(pending.header.api_version)
        if request.api_key == ApiKey.INIT_PRODUCER_ID and pending.body.transactional_id:
            timeouts_s = self._seen.transaction_timeouts_s
            timeouts_s[request.client] = max(pending.body.transaction_timeout_ms / 1000, timeouts_s.get(request.client, 0.0))
        if request.api_key in (ApiKey.FETCH, ApiKey.LIST_OFFSETS):
            partitions = (partition for topic in pending.body.topics for partition in topic.partitions)
            if any(partition.current_leader_epoch >= 0 for partition in partitions):
                self._seen.api_keys_with_epochs.add(request.api_key)
        for name, value in traits_of(request.api_key, pending.body):
            self._add_trait(request.client, name, value)

    def _add_trait(self, client: str, name: str, value: str) -> None:
        traits = self._seen.traits.setdefault(client, {})
        traits.setdefault(name, set()).add(value)

    # Responses

    def _take_request(self, connection: Connection, correlation_id: int, at_s: float) -> Pending | None:
        """Returns the request that a response answers, and marks it as answered. It is None if the request was left out."""
        pending = self._pending.get(connection, {}).pop(correlation_id, None)
        if pending is not None:
            pending.request.responded_s = at_s
            self._producing.finish(pending)
        return pending

    def _read_fetch_response(self, connection: Connection, entry: Entry) -> None:
        correlation_id, error, parts = msgpack.unpackb(entry.payload)
        pending = self._take_request(connection, correlation_id, entry.at_s)
        if pending is not None:
            self._fetching.read_response(pending, entry.at_s, error, parts)

    def _read_response(self, connection: Connection, entry: Entry) -> None:
        # The rest of the header depends on the request's API and version.
        correlation_id = int.from_bytes(entry.payload[:4], "big", signed=True)
        pending = self._take_request(connection, correlation_id, entry.at_s)
        if pending is None:
            return
        api_key = pending.header.api_key
        api_version = pending.header.api_version
        _, body_offset = read_response_header(entry.payload, api_key, api_version)
        response: Any
        response, _ = read_message(APIS[api_key].response, api_version, entry.payload, body_offset)
        pending.note_error(getattr(response, "error_code", 0))
        self._read_response_body(pending, response, entry.at_s)

    def _read_response_body(self, pending: Pending, response: Any, at_s: float) -> None:
        match pending.header.api_key:
            case ApiKey.PRODUCE:
                self._producing.read_response(pending, response)
            case ApiKey.SHARE_FETCH:
                self._fetching.read_share_response(pending, response, at_s)
            case ApiKey.SHARE_ACKNOWLEDGE:
                self._fetching.read_acknowledge_response(pending, response)
            case ApiKey.OFFSET_COMMIT | ApiKey.TXN_OFFSET_COMMIT:
                self._offsets.read_commit_response(pending, response)
            case ApiKey.LIST_OFFSETS:
                self._offsets.read_list_offsets_response(pending, response, at_s)
            case ApiKey.OFFSET_FETCH:
                self._offsets.read_offset_fetch_response(pending, response, at_s)
            case ApiKey.JOIN_GROUP:
                self._groups.read_join_response(pending, response, at_s)
            case ApiKey.HEARTBEAT:
                self._groups.read_heartbeat_response(pending, response)
            case ApiKey.CONSUMER_GROUP_HEARTBEAT | ApiKey.SHARE_GROUP_HEARTBEAT:
                self._groups.read_group_heartbeat_response(pending, response, at_s)
