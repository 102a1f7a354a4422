"""Fetches records with the console's own Kafka client.

Invariant: a fetch is limited in size and in time, however large the topic is.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence

import attrs

from raftkafka.base.errors import CorruptRecord, ErrorCode
from raftkafka.base.ids import TopicPartition
from raftkafka.client.cluster import ClusterClient
from raftkafka.protocol.messages.fetch import FetchPartition, FetchRequest, FetchTopic, PartitionData
from raftkafka.storage.record_batch import Record, batches, decode_records

MAX_WAIT_MS = 100
PARTITION_BYTES = 256 << 10


@attrs.frozen(kw_only=True)
class FetchedRecords:
    """The records that were fetched from one partition, and the offset for the next fetch."""

    records: Sequence[Record]
    next_offset: int
    end_offset: int


async def read(
    cluster: ClusterClient,
    leader_id: int,
    topic_id: bytes,
    wanted: Mapping[TopicPartition, int],
    *,
    partition_bytes: int = PARTITION_BYTES,
) -> dict[TopicPartition, FetchedRecords]:
    """Fetches records from the given offsets. The partitions must belong to one topic and be led by this broker.

    The broker returns whole batches up to the size limit, and at least one batch. Partitions with an error are omitted from the result.
    """
    topic = next(iter(wanted)).topic
    partitions = [
        FetchPartition(partition=each.partition, fetch_offset=offset, partition_max_bytes=partition_bytes)
        for each, offset in wanted.items()
    ]
    request = FetchRequest(
        max_wait_ms=MAX_WAIT_MS,
        min_bytes=1,
        max_bytes=partition_bytes * len(partitions),
        topics=[FetchTopic(topic=topic, topic_id=topic_id, partitions=partitions)],
    )
    response = await cluster.send(request, leader_id)
    return {
        each: _decode_partition(found, wanted[each])
        for topic_response in response.responses
        for found in topic_response.partitions
        if found.error_code == ErrorCode.NONE and (each := TopicPartition(topic, found.partition_index)) in wanted
    }


def _decode_partition(found: PartitionData, offset: int) -> FetchedRecords:
    """Decodes the records at or after the offset. Skips control batches and corrupt batches."""
    records: list[Record] = []
    next_offset = offset
    data = found.records or b""
    for position, header in batches(data):
        next_offset = max(next_offset, header.next_offset)
        if header.is_control:
            continue
        try:
            records += [record for record in decode_records(data, position) if record.offset >= offset]
        except CorruptRecord:
            continue
    return FetchedRecords(records=records, next_offset=next_offset, end_offset=found.high_watermark)
