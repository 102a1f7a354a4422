"""Reads records of partitions over the console's own client.

Invariant: what is read is limited by bytes, by records and by time, however large the topic is.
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
class Portion:
    """What one partition gave: the records from an offset on, and where to read on."""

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
) -> dict[TopicPartition, Portion]:
    """The records from these offsets on, all of one topic and of partitions that this broker leads: whole batches of so many bytes, one at
    least. Partitions that it refuses are missing."""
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
        each: _portion(found, wanted[each])
        for answered in response.responses
        for found in answered.partitions
        if found.error_code == ErrorCode.NONE and (each := TopicPartition(topic, found.partition_index)) in wanted
    }


def _portion(found: PartitionData, offset: int) -> Portion:
    """The records of whole batches that are not before the offset. What no consumer could read is passed over."""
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
    return Portion(records=records, next_offset=next_offset, end_offset=found.high_watermark)
