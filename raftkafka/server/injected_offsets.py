"""The responses of a broker on which a group's offsets have expired, together with the records before them (`fault_injection`).

Invariant: whatever its `auto.offset.reset` is, a consumer continues at the offset that it had committed. Nothing is deleted.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence

from raftkafka.base.disk import Buffer
from raftkafka.base.errors import ErrorCode
from raftkafka.protocol.api_keys import ApiKey
from raftkafka.protocol.framing import encode_response
from raftkafka.protocol.messages.fetch import FetchRequest, FetchResponse, PartitionData
from raftkafka.protocol.messages.list_offsets import ListOffsetsResponse
from raftkafka.protocol.messages.offset_fetch import OffsetFetchResponse
from raftkafka.server.injected_errors import ClientRequest, TopicKey, key_of

_UNKNOWN = -1
Offsets = Mapping[tuple[str, int], int]


def altered_offsets(request: ClientRequest, served: Sequence[Buffer], *, expired: Offsets, name_of: Callable[[TopicKey], str]) -> bytes:
    """Returns the node's response to an OffsetFetch, ListOffsets or Fetch request, as `FaultRule` describes it."""
    response = request.decoded(served)
    if request.header.api_key == ApiKey.OFFSET_FETCH:
        _hide_commits(response, expired, name_of)
    elif request.header.api_key == ApiKey.FETCH:
        _reject_old_offsets(request.body, response, expired, name_of)
    else:
        _list_empty_logs(response, expired)
    return encode_response(request.header, response)


def _hide_commits(response: OffsetFetchResponse, expired: Offsets, name_of: Callable[[TopicKey], str]) -> None:
    old_format = [(topic.name, each) for topic in response.topics for each in topic.partitions]
    topics = [topic for group in response.groups for topic in group.topics]
    new_format = [(name_of(key_of(topic)), each) for topic in topics for each in topic.partitions]
    for name, partition in old_format + new_format:
        if partition.committed_offset == expired.get((name, partition.partition_index)):
            partition.committed_offset = _UNKNOWN
            partition.committed_leader_epoch = _UNKNOWN
            partition.metadata = ""


def _list_empty_logs(response: ListOffsetsResponse, expired: Offsets) -> None:
    for topic in response.topics:
        for partition in topic.partitions:
            offset = expired.get((topic.name, partition.partition_index))
            if offset is not None and partition.offset not in (offset, _UNKNOWN):
                partition.offset = offset
                partition.leader_epoch = _UNKNOWN  # The epoch of another offset would look like a truncation.


def _reject_old_offsets(request: FetchRequest, response: FetchResponse, expired: Offsets, name_of: Callable[[TopicKey], str]) -> None:
    out_of_range = set()
    for requested in request.topics:
        name = name_of(key_of(requested))
        for partition in requested.partitions:
            if partition.fetch_offset < expired.get((name, partition.partition), 0):
                out_of_range.add((name, partition.partition))
    for topic in response.responses:
        name = name_of(key_of(topic))
        for position, result in enumerate(topic.partitions):
            if (name, result.partition_index) in out_of_range and not result.error_code:
                topic.partitions[position] = PartitionData(
                    partition_index=result.partition_index, error_code=ErrorCode.OFFSET_OUT_OF_RANGE, high_watermark=_UNKNOWN, records=b""
                )
