"""Reads the attempts to produce, and the batches and transaction markers that the leaders appended."""

from __future__ import annotations

from collections import defaultdict, deque
from collections.abc import Collection
from typing import Any

import msgpack

from jepsen_like.application.capture_reader.leaders import Topics
from jepsen_like.application.capture_reader.pending import Pending
from jepsen_like.application.observations import THE_RUN, Broker, Marker, Observations, Partition, Send
from raftkafka.base.capture_file import Entry
from raftkafka.storage.record_batch import HEADER_SIZE, BatchHeader, ControlType, read_end_transaction_marker, read_header, with_header

_MAX_ABANDONED_ATTEMPTS = 100
"""For each partition of a broker. A broker appends such a batch within moments or never, so only the latest ones matter."""


class ProduceReader:
    """Adds the sends, the run's own inputs and the markers to the observations."""

    def __init__(self, seen: Observations, topics: Topics) -> None:
        self._seen = seen
        self._topics = topics
        self._unappended: defaultdict[tuple[Broker, Partition], list[Send]] = defaultdict(list)
        """The attempts that a broker has received, and may still append."""
        self._abandoned: defaultdict[tuple[Broker, Partition], deque[Send]] = defaultdict(lambda: deque(maxlen=_MAX_ABANDONED_ATTEMPTS))
        """The attempts whose connection has closed. The broker may still append one, such as a batch that waited for its transaction."""
        self._partition_lists: dict[tuple[Partition, ...], tuple[Partition, ...]] = {}
        """Requests for the same partitions share one tuple, which saves memory."""

    def read_request(self, pending: Pending) -> None:
        """Adds an attempt for each batch of a Produce request."""
        request = pending.request
        sends = self._seen.inputs if request.connection.instance == THE_RUN else self._seen.sends
        for topic in pending.body.topic_data:
            for part in topic.partition_data:
                if part.records is None or len(part.records) < HEADER_SIZE:
                    continue
                partition = self._topics.partition(topic.name, topic.topic_id, part.index)
                send = Send(
                    client=request.client,
                    connection=request.connection,
                    partition=partition,
                    at_s=request.at_s,
                    acks=pending.body.acks,
                    header=read_header(part.records),
                    batch=part.records,
                )
                sends.append(send)
                pending.sends[partition] = send
                self._unappended[request.connection.broker, partition].append(send)
        partitions = tuple(pending.sends)
        request.partitions = self._partition_lists.setdefault(partitions, partitions)
        pending.body = None  # With acks=0, the request stays pending until its connection closes.

    def read_response(self, pending: Pending, response: Any) -> None:
        """Completes the attempts of a request with their error codes."""
        for topic in response.responses:
            for part in topic.partition_responses:
                pending.note_error(part.error_code)
                send = pending.sends.get(self._topics.partition(topic.name, topic.topic_id, part.index))
                if send is not None:
                    send.error = part.error_code
                    send.responded_s = pending.request.responded_s

    def read_appended(self, broker: Broker, entry: Entry, *, keeps_markers: bool) -> None:
        """Gives each appended batch's offset to the attempt that it came from, or adds it as a marker."""
        topic_id, number, batches = msgpack.unpackb(entry.payload)
        partition = self._topics.partition_by_id(topic_id, number)
        for batch in batches:
            header = read_header(batch)
            if not header.is_control:
                self._note_offset(broker, partition, header)
            elif keeps_markers:
                self._add_marker(partition, header, batch, entry.at_s)

    def finish(self, pending: Pending) -> None:
        """Notes that the batches of a request no longer wait to be appended."""
        for send in pending.sends.values():
            if send.offset is None:
                self._unappended[send.connection.broker, send.partition].remove(send)

    def abandon(self, pending: Pending) -> None:
        """Notes that the connection of a request has closed before its response."""
        self.finish(pending)
        for send in pending.sends.values():
            if send.offset is None:
                self._abandoned[send.connection.broker, send.partition].append(send)

    def _note_offset(self, broker: Broker, partition: Partition, header: BatchHeader) -> None:
        waiting = self._unappended[broker, partition]
        abandoned = self._abandoned[broker, partition]
        if (send := _origin_of(header, waiting)) is not None:
            waiting.remove(send)
        elif (send := _origin_of(header, abandoned)) is not None:
            abandoned.remove(send)
        elif (send := next((each for each in waiting if _identity(each.header) == _identity(header)), None)) is not None:
            waiting.remove(send)  # The broker has replaced both the compression and the timestamps.
        else:
            return
        send.offset = header.base_offset
        send.leader_epoch = header.partition_leader_epoch

    def _add_marker(self, partition: Partition, header: BatchHeader, batch: bytes, at_s: float) -> None:
        end_of_transaction = read_end_transaction_marker(batch)
        if end_of_transaction is None:
            return
        marker = Marker(
            partition=partition,
            at_s=at_s,
            offset=header.base_offset,
            leader_epoch=header.partition_leader_epoch,
            producer_id=header.producer_id,
            is_commit=end_of_transaction.control_type is ControlType.COMMIT,
        )
        self._seen.markers.append(marker)


def _origin_of(appended: BatchHeader, sends: Collection[Send]) -> Send | None:
    """Returns the attempt that a batch came from. The others may be attempts that the broker is about to reject, or holds back.

    The checksum differs if the broker has changed the header, as it does for every batch of sarama, which sets no largest timestamp.
    """
    for send in sends:
        if send.header.crc == appended.crc:
            return send
    similar = [send for send in sends if _identity(send.header) == _identity(appended)]
    for send in similar:
        if send.batch and read_header(with_header(send.batch[HEADER_SIZE:], appended)).crc == appended.crc:
            return send
    # The broker has recompressed the records, so only their time is left to tell the batches of plain producers apart.
    return next((send for send in similar if send.header.base_timestamp == appended.base_timestamp), None)


def _identity(header: BatchHeader) -> tuple[int, int, int]:
    """Returns the fields that no broker changes. They are unique only for an idempotent producer."""
    return header.producer_id, header.base_sequence, header.record_count
