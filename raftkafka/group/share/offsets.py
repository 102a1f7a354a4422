"""The admin APIs for a share group's start offsets: DescribeShareGroupOffsets, AlterShareGroupOffsets and DeleteShareGroupOffsets.

Offsets can be changed only while the group is empty. A new start offset gets a new state epoch, which fences writes of the old state.

Sources: KIP-932, KIP-1226 (lag); Apache Kafka's GroupCoordinatorService.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping

from raftkafka.base.errors import ApiError, ErrorCode
from raftkafka.base.ids import NO_TOPIC_ID, PartitionKey, TopicId
from raftkafka.coordinator.errors import error_response, respond_on_commit
from raftkafka.coordinator.share_states import NO_START_OFFSET, ShareStateRequest, ShareStateResult, StateApi
from raftkafka.coordinator.timers import Instant
from raftkafka.group.group_table import GroupTable
from raftkafka.group.share import partition_states
from raftkafka.group.share.share_group import ShareGroup
from raftkafka.protocol.messages.alter_share_group_offsets import (
    AlterShareGroupOffsetsRequest,
    AlterShareGroupOffsetsResponse,
    AlterShareGroupOffsetsResponsePartition,
    AlterShareGroupOffsetsResponseTopic,
)
from raftkafka.protocol.messages.delete_share_group_offsets import (
    DeleteShareGroupOffsetsRequest,
    DeleteShareGroupOffsetsResponse,
    DeleteShareGroupOffsetsResponseTopic,
)
from raftkafka.protocol.messages.describe_share_group_offsets import (
    DescribeShareGroupOffsetsRequestGroup,
    DescribeShareGroupOffsetsResponseGroup,
    DescribeShareGroupOffsetsResponsePartition,
    DescribeShareGroupOffsetsResponseTopic,
)

UNKNOWN_LAG = -1
_UNKNOWN_PARTITION_MESSAGE = "This server does not host this topic-partition."


def describe(
    table: GroupTable,
    request: DescribeShareGroupOffsetsRequestGroup,
    done: Callable[[DescribeShareGroupOffsetsResponseGroup], None],
) -> None:
    """Responds with the start offset and the lag of the requested partitions. If none are named, it covers all that have state.

    Like OffsetFetch, this API reports an unknown group or topic as one without offsets, and not as an error.
    """
    group_id = request.group_id
    group = table.shares.get(group_id)
    response = DescribeShareGroupOffsetsResponseGroup(group_id=group_id)
    keys: list[PartitionKey] = []
    if request.topics is None and group is not None:
        initialized = {topic_id: topic for topic_id, topic in group.states.initialized.items() if table.topics.name_of(topic_id)}
        keys = sorted(PartitionKey(topic_id, number) for topic_id, topic in initialized.items() for number in topic.partitions)
    for topic in request.topics or ():
        topic_id = table.topics.id_of(topic.topic_name)
        if topic_id is not None:
            keys += [PartitionKey(topic_id, number) for number in topic.partitions]
            continue
        unknown = [
            DescribeShareGroupOffsetsResponsePartition(partition_index=number, start_offset=NO_START_OFFSET) for number in topic.partitions
        ]
        response.topics.append(DescribeShareGroupOffsetsResponseTopic(topic_name=topic.topic_name, partitions=unknown))

    def item(results: Mapping[PartitionKey, ShareStateResult], end_offsets: Mapping[PartitionKey, int]) -> None:
        known: dict[TopicId, DescribeShareGroupOffsetsResponseTopic] = {}
        for key in dict.fromkeys(keys):
            if key.topic_id not in known:
                name = table.topics.name_of(key.topic_id) or ""
                known[key.topic_id] = DescribeShareGroupOffsetsResponseTopic(topic_id=key.topic_id, topic_name=name)
            known[key.topic_id].partitions.append(_described(key, results, end_offsets))
        response.topics = [*known.values(), *response.topics]  # Kafka lists unknown topics last
        done(response)

    def summarized(_: GroupTable, results: Mapping[PartitionKey, ShareStateResult], __: Instant) -> None:
        table.fetch_end_offsets(list(results), lambda end_offsets: item(results, end_offsets))

    def failed(error: ApiError) -> None:
        done(error_response(DescribeShareGroupOffsetsResponseGroup, error, group_id=group_id))

    if keys:
        table.send_state_requests(StateApi.SUMMARIZE, group_id, dict.fromkeys(keys, ShareStateRequest()), summarized, failed)
    else:
        done(response)


def _described(
    key: PartitionKey, results: Mapping[PartitionKey, ShareStateResult], end_offsets: Mapping[PartitionKey, int]
) -> DescribeShareGroupOffsetsResponsePartition:
    item, end_offset = results[key], end_offsets.get(key)
    lag = UNKNOWN_LAG
    if item.start_offset >= 0 and end_offset is not None:
        lag = max(0, end_offset - item.start_offset - max(0, item.delivery_complete_count))
    return DescribeShareGroupOffsetsResponsePartition(
        partition_index=key.partition,
        start_offset=item.start_offset,
        leader_epoch=item.leader_epoch,
        lag=lag,
        error_code=item.error_code,
        error_message=item.error_message,
    )


def alter(
    table: GroupTable, request: AlterShareGroupOffsetsRequest, done: Callable[[AlterShareGroupOffsetsResponse], None], instant: Instant
) -> None:
    """Sets the group's start offsets, and creates the group if necessary. An `ApiError` applies to the whole request."""
    group = table.shares.get(request.group_id)
    if group is None and request.group_id in table.state.groups:
        raise table.not_found(request.group_id, "share")
    group = group or ShareGroup(request.group_id)
    _require_empty(group)
    response, start_offsets = AlterShareGroupOffsetsResponse(), dict[PartitionKey, int]()
    for topic in request.topics:
        topic_id = table.topics.id_of(topic.topic_name)
        count = table.topics.partition_count(topic.topic_name)
        item = AlterShareGroupOffsetsResponseTopic(topic_name=topic.topic_name, topic_id=topic_id or NO_TOPIC_ID)
        response.responses.append(item)
        for partition in topic.partitions:
            result = AlterShareGroupOffsetsResponsePartition(partition_index=partition.partition_index)
            item.partitions.append(result)
            if topic_id is None or not 0 <= partition.partition_index < count:
                result.error_code = ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
                result.error_message = _UNKNOWN_PARTITION_MESSAGE
            elif partition.start_offset < NO_START_OFFSET:
                result.error_code = ErrorCode.INVALID_REQUEST
                result.error_message = f"Start offset {partition.start_offset} is invalid. Use -1 or higher."
            else:
                start_offsets[PartitionKey(topic_id, partition.partition_index)] = partition.start_offset
    response.responses.sort(key=lambda item: item.topic_id != NO_TOPIC_ID)  # Kafka lists unknown topics first

    def initialized(error: ApiError | None) -> None:
        done(response if error is None else error_response(AlterShareGroupOffsetsResponse, error))

    if start_offsets:
        partition_states.initialize(table, group, start_offsets, initialized, instant, replaces_state=True)
    else:
        done(response)


def delete(
    table: GroupTable, request: DeleteShareGroupOffsetsRequest, done: Callable[[DeleteShareGroupOffsetsResponse], None], instant: Instant
) -> None:
    """Deletes the group's start offsets for these topics. An `ApiError` applies to the whole request."""
    group = table.shares.get(request.group_id)
    if group is None:
        raise table.not_found(request.group_id, "share")
    _require_empty(group)
    response, topic_ids = DeleteShareGroupOffsetsResponse(), set[TopicId]()
    for topic in request.topics:
        topic_id = table.topics.id_of(topic.topic_name)
        result = DeleteShareGroupOffsetsResponseTopic(topic_name=topic.topic_name)
        response.responses.append(result)
        if topic_id is not None and topic_id in group.states.topic_ids:
            result.topic_id = topic_id
            topic_ids.add(topic_id)
        else:
            result.error_code = ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
            result.error_message = _UNKNOWN_PARTITION_MESSAGE if topic_id is None else "There is no offset information to delete."
    response.responses.sort(key=lambda result: result.error_code != ErrorCode.NONE)  # Kafka lists errors last

    partition_states.delete(table, group, topic_ids, respond_on_commit(response, done), instant)


def _require_empty(group: ShareGroup) -> None:
    if group.members:
        raise ApiError(ErrorCode.NON_EMPTY_GROUP, "The group is not empty.")
