"""Fetches and decodes records, for the console and the test API.

Invariant: a fetch is limited in size and in time, however large the topic is.
"""

from __future__ import annotations

import enum
from collections.abc import Mapping, Sequence

import attrs

from raftkafka.base.errors import CorruptRecord, ErrorCode
from raftkafka.base.ids import TopicPartition
from raftkafka.client.cluster import ClusterClient
from raftkafka.protocol.messages.fetch import FetchPartition, FetchRequest, FetchTopic, PartitionData
from raftkafka.storage.record_batch import ControlType, Record, batches, decode_records, read_end_transaction_marker

PARTITION_BYTES = 256 << 10


class Outcome(enum.StrEnum):
    """The outcome of the transaction that wrote a record."""

    COMMITTED = "committed"
    ABORTED = "aborted"
    PENDING = "pending"
    """The outcome is not known yet, because this transaction or an earlier one in the partition is still open."""


@attrs.frozen(kw_only=True)
class FetchedRecords:
    """The records that were fetched from one partition, and the offset for the next fetch."""

    records: Sequence[Record]
    next_offset: int
    last_stable_offset: int
    outcomes: Mapping[int, Outcome]
    """The outcome of each transactional record, by offset."""


async def read(
    cluster: ClusterClient,
    leader_id: int,
    topic_id: bytes,
    wanted: Mapping[TopicPartition, int],
    *,
    partition_bytes: int = PARTITION_BYTES,
    committed: bool = False,
) -> dict[TopicPartition, FetchedRecords]:
    """Fetches records from the given offsets. The partitions must belong to one topic and be led by this broker.

    The broker returns whole batches up to the size limit, and at least one batch. Partitions with an error are omitted from the result.
    With `committed` the fetch ends at the last stable offset. It still returns aborted records.
    """
    topic = next(iter(wanted)).topic
    partitions = [
        FetchPartition(partition=each.partition, fetch_offset=offset, partition_max_bytes=partition_bytes)
        for each, offset in wanted.items()
    ]
    request = FetchRequest(
        max_wait_ms=0,
        min_bytes=0,
        isolation_level=int(committed),
        max_bytes=partition_bytes * len(partitions),
        topics=[FetchTopic(topic=topic, topic_id=topic_id, partitions=partitions)],
    )
    response = await cluster.send(request, leader_id)
    return {
        each: _decode_partition(found, wanted[each], committed=committed)
        for topic_response in response.responses
        for found in topic_response.partitions
        if found.error_code == ErrorCode.NONE and (each := TopicPartition(topic, found.partition_index)) in wanted
    }


def _decode_partition(found: PartitionData, offset: int, *, committed: bool) -> FetchedRecords:
    """Decodes the records at or after the offset. Skips control batches and corrupt batches."""
    records: list[Record] = []
    outcomes: dict[int, Outcome] = {}
    unmarked: dict[int, list[int]] = {}  # by producer id, the offsets of the records that no transaction marker has followed yet
    marked_until: dict[int, int] = {}  # by producer id, the offset of the last transaction marker
    next_offset = offset
    data = found.records or b""
    for position, header in batches(data):
        next_offset = max(next_offset, header.next_offset)
        try:
            if not header.is_control:
                decoded = [record for record in decode_records(data, position) if record.offset >= offset]
                records += decoded
                if header.is_transactional:
                    unmarked.setdefault(header.producer_id, []).extend(record.offset for record in decoded)
            elif (marker := read_end_transaction_marker(data, position)) is not None:
                outcome = Outcome.ABORTED if marker.control_type is ControlType.ABORT else Outcome.COMMITTED
                outcomes |= dict.fromkeys(unmarked.pop(header.producer_id, ()), outcome)
                marked_until[header.producer_id] = header.base_offset
        except CorruptRecord:
            continue
    for producer_id, offsets in unmarked.items():  # their markers are beyond this fetch, or not written yet
        is_aborted = bool(offsets) and any(
            each.producer_id == producer_id and marked_until.get(producer_id, -1) < each.first_offset <= offsets[-1]
            for each in found.aborted_transactions or ()
        )
        outcomes |= dict.fromkeys(offsets, Outcome.PENDING if not committed else Outcome.ABORTED if is_aborted else Outcome.COMMITTED)
    return FetchedRecords(records=records, next_offset=next_offset, last_stable_offset=found.last_stable_offset, outcomes=outcomes)
