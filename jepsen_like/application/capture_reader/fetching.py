"""Reads from which offsets the consumers fetched, and which records they received."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Sequence
from typing import Any

from jepsen_like.application.capture_reader.leaders import Topics
from jepsen_like.application.capture_reader.pending import Pending
from jepsen_like.application.observations import Connection, Delivery, Observations, Partition, Position, ShareTotals


class FetchReader:
    """Adds the positions and deliveries to the observations."""

    def __init__(self, seen: Observations, topics: Topics) -> None:
        self._seen = seen
        self._topics = topics
        self._sessions: defaultdict[Connection, dict[Partition, Position]] = defaultdict(dict)
        """The partitions in the fetch session of each connection."""

    def read_request(self, pending: Pending) -> None:
        """Adds a position for each partition whose offset has changed, and extends the others of the fetch session."""
        request = pending.request
        session = self._sessions[request.connection]
        offsets = self._listed_offsets(pending.body)
        # An incremental fetch (KIP-227) lists only the partitions whose offset has changed, and a full fetch lists all.
        is_incremental = pending.body.session_epoch > 0
        removed = self._forgotten_partitions(pending.body) if is_incremental else session.keys() - offsets.keys()
        for partition in removed:
            session.pop(partition, None)
        for partition, offset in offsets.items():
            previous = session.get(partition)
            if previous is None or previous.offset != offset or previous.error:
                position = Position(
                    client=request.client,
                    connection=request.connection,
                    partition=partition,
                    at_s=request.at_s,
                    until_s=request.at_s,
                    offset=offset,
                )
                session[partition] = position
                self._seen.positions.append(position)
        for position in session.values():
            position.until_s = request.at_s + pending.body.max_wait_ms / 1000

    def read_response(self, pending: Pending, at_s: float, error: int, parts: Sequence[Sequence[Any]]) -> None:
        """Adds a delivery for each partition with records. The capture holds only the offset ranges of a Fetch response."""
        session = self._sessions[pending.request.connection]
        pending.note_error(error)
        if not error:
            for answered in session.values():
                answered.answered_s = at_s
        for name, topic_id, number, partition_error, start_offset, end_offset in parts:
            pending.note_error(partition_error)
            partition = self._topics.partition(name, topic_id, number)
            position = session.get(partition)
            if position is not None:
                position.error = position.error or partition_error
                if position.offset < end_offset:  # the first batch may begin before the requested offset
                    start_offset = max(start_offset, position.offset)
            has_records = end_offset >= 0
            if has_records:
                delivery = Delivery(
                    client=pending.request.client,
                    partition=partition,
                    at_s=at_s,
                    start_offset=start_offset,
                    end_offset=end_offset,
                    is_read_committed=bool(pending.body.isolation_level),
                )
                self._seen.deliveries.append(delivery)

    def read_share_response(self, pending: Pending, response: Any, at_s: float) -> None:
        """Adds a delivery for each range of records that a member of a share group acquired."""
        self._seen.shares.setdefault(pending.request.client, ShareTotals())
        for topic in response.responses:
            for part in topic.partitions:
                partition = self._topics.partition_by_id(topic.topic_id, part.partition_index)
                pending.note_error(part.error_code or part.acknowledge_error_code)
                for acquired in part.acquired_records:
                    self._add_acquired(pending, partition, acquired, at_s)

    def read_acknowledge_response(self, pending: Pending, response: Any) -> None:
        """Notes the errors of a ShareAcknowledge response."""
        for topic in response.responses:
            for part in topic.partitions:
                pending.note_error(part.error_code)

    def close(self, connection: Connection) -> None:
        """Forgets the fetch session of a connection."""
        self._sessions.pop(connection, None)

    def _listed_offsets(self, body: Any) -> dict[Partition, int]:
        offsets = {}
        for topic in body.topics:
            for part in topic.partitions:
                offsets[self._topics.partition(topic.topic, topic.topic_id, part.partition)] = part.fetch_offset
        return offsets

    def _forgotten_partitions(self, body: Any) -> set[Partition]:
        forgotten = set()
        for topic in body.forgotten_topics_data:
            for number in topic.partitions:
                forgotten.add(self._topics.partition(topic.topic, topic.topic_id, number))
        return forgotten

    def _add_acquired(self, pending: Pending, partition: Partition, acquired: Any, at_s: float) -> None:
        client = pending.request.client
        count = acquired.last_offset - acquired.first_offset + 1
        totals = self._seen.shares[client]
        totals.acquired += count
        if acquired.delivery_count > 1:
            totals.redelivered += count
        delivery = Delivery(
            client=client,
            partition=partition,
            at_s=at_s,
            start_offset=acquired.first_offset,
            end_offset=acquired.last_offset + 1,
            # A share group's isolation level is a config of the group, so it cannot be the client's mistake.
            is_read_committed=True,
            share_group=pending.body.group_id,
        )
        self._seen.deliveries.append(delivery)
