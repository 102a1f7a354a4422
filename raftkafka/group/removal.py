"""Deletes offsets and groups: on request (OffsetDelete, DeleteGroups), when a topic is deleted, or when their retention ends.

An offset expires `offsets.retention.minutes` after its group became Empty. The period starts at the commit instead if the group is a simple
group, or if a Stable group no longer subscribes to the topic. An Empty group is deleted with its last offset.

An offset in an open transaction prevents the expiry of the partition's offset and of the group. Explicit deletions still remove it, because
their tombstone comes later in the log.

Sources: KIP-211, KIP-496; Apache Kafka's `OffsetMetadataManager`.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from typing import TYPE_CHECKING, Union

from raftkafka.base.errors import ApiError, ErrorCode
from raftkafka.base.ids import NO_TOPIC_ID, TopicId, TopicPartition
from raftkafka.base.scheduler import STEP_US, CooperativeTask
from raftkafka.coordinator.errors import client_error, respond_on_commit
from raftkafka.coordinator.records import CoordinatorRecord
from raftkafka.coordinator.timers import Instant
from raftkafka.group.classic_group import ClassicGroup, ClassicGroupState
from raftkafka.group.commits import list_errors_first
from raftkafka.group.context import TopicResolver
from raftkafka.group.group_table import GroupTable
from raftkafka.group.records import CommittedOffset, offset_record
from raftkafka.protocol.messages.delete_groups import DeletableGroupResult
from raftkafka.protocol.messages.offset_delete import (
    OffsetDeleteRequest,
    OffsetDeleteResponse,
    OffsetDeleteResponsePartition,
    OffsetDeleteResponseTopic,
)

if TYPE_CHECKING:
    from raftkafka.group.consumer.consumer_group import ConsumerGroup

AnyGroup = Union[ClassicGroup, "ConsumerGroup"]

US_PER_GROUP, US_PER_OFFSET = 10, 5
"""The estimated CPU time, in microseconds, to check one group and one offset for removal."""


def delete_groups(table: GroupTable, group_ids: list[str], done: Callable[[list[DeletableGroupResult]], None], instant: Instant) -> None:
    """Deletes empty groups and their offsets. `done` gets one result per group when the tombstones are committed."""
    results = [DeletableGroupResult(group_id=group_id, error_code=_deletion_error(table, group_id)) for group_id in group_ids]
    deleted = dict.fromkeys(result.group_id for result in results if result.error_code == ErrorCode.NONE)
    records: list[CoordinatorRecord] = []
    for group_id in deleted:
        records += _tombstones(group_id, table.state.partitions(group_id))
        records += table.removal_of(group_id)

    def committed(error: ApiError | None, _: Instant) -> None:
        for result in results:
            if error is not None and result.group_id in deleted:
                result.error_code = client_error(error)
        done(results)

    if not records:
        done(results)
        return
    table.observe("groups-deleted", groups=", ".join(deleted))
    try:
        table.write_tombstones(deleted, records, committed, instant)
    except ApiError as error:
        committed(error, instant)


def _deletion_error(table: GroupTable, group_id: str) -> ErrorCode:
    group = table.consumers.get(group_id) or table.find(group_id)
    if group is None:
        return ErrorCode.GROUP_ID_NOT_FOUND
    is_empty = group.state is ClassicGroupState.EMPTY if isinstance(group, ClassicGroup) else group.is_empty
    return ErrorCode.NONE if is_empty else ErrorCode.NON_EMPTY_GROUP


def _tombstones(group_id: str, partitions: Iterable[TopicPartition]) -> list[CoordinatorRecord]:
    return [offset_record(group_id, partition.topic, partition.partition, None) for partition in partitions]


def delete_offsets(
    table: GroupTable,
    request: OffsetDeleteRequest,
    topics: TopicResolver,
    done: Callable[[OffsetDeleteResponse], None],
    instant: Instant,
) -> None:
    """Handles OffsetDelete. Offsets of subscribed topics cannot be deleted. An `ApiError` applies to the whole request."""
    group = table.consumers.get(request.group_id) or table.find(request.group_id)
    if group is None:
        raise ApiError(ErrorCode.GROUP_ID_NOT_FOUND)
    if isinstance(group, ClassicGroup) and group.state is not ClassicGroupState.EMPTY and not group.uses_consumer_protocol:
        raise ApiError(ErrorCode.NON_EMPTY_GROUP)
    response = OffsetDeleteResponse()
    for topic in request.topics:
        results = [OffsetDeleteResponsePartition(partition_index=each.partition_index) for each in topic.partitions]
        for result in results:
            if not 0 <= result.partition_index < topics.partition_count(topic.name):
                result.error_code = ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
        response.topics.append(OffsetDeleteResponseTopic(name=topic.name, partitions=results))
    list_errors_first(response.topics)
    removed: list[TopicPartition] = []
    for name, result in [(item.name, result) for item in response.topics for result in item.partitions if not result.error_code]:
        partition = TopicPartition(name, result.partition_index)
        if group.is_subscribed_to(name):
            result.error_code = ErrorCode.GROUP_SUBSCRIBED_TO_TOPIC
        elif _is_set(table, request.group_id, partition):
            removed.append(partition)
    if not removed:
        done(response)
        return
    records = _tombstones(request.group_id, dict.fromkeys(removed))
    table.write_tombstones([request.group_id], records, respond_on_commit(response, done), instant)


def _is_set(table: GroupTable, group_id: str, partition: TopicPartition) -> bool:
    """Returns whether the group has an offset for the partition, including one in an open transaction."""
    return table.state.offset(group_id, partition) is not None or partition in table.state.staged.partitions(group_id)


def remove_offsets_of_topics(table: GroupTable, topics: Mapping[str, TopicId]) -> CooperativeTask:
    """Removes the offsets of deleted topics. Offsets of a newer topic with the same name are kept."""

    def is_gone(group: AnyGroup, partition: TopicPartition) -> bool:
        if partition.topic not in topics:
            return False
        committed = table.state.offset(group.group_id, partition)
        return committed is None or committed.topic_id in (topics[partition.topic], NO_TOPIC_ID)

    return _remove(table, is_gone, "offsets-removed-with-topics")


def expire(table: GroupTable) -> CooperativeTask:
    """Removes the offsets and the empty groups whose retention has ended."""

    def is_expired(group: AnyGroup, partition: TopicPartition) -> bool:
        committed = table.state.offset(group.group_id, partition)
        is_staged = partition in table.state.staged.partitions(group.group_id)
        return committed is not None and not is_staged and _is_expired(table, group, partition.topic, committed, table.now())

    return _remove(table, is_expired, "offsets-expired", empty_groups=True)


def _remove(
    table: GroupTable,
    is_due: Callable[[AnyGroup, TopicPartition], bool],
    kind: str,
    *,
    empty_groups: bool = False,
) -> CooperativeTask:
    """Removes every offset that `is_due` selects. With `empty_groups`, it also removes empty groups that have no offsets left.

    Clients can commit, join and leave between two steps of this task, so each step writes its tombstones before it yields.
    """
    records: dict[str, list[CoordinatorRecord]] = {}
    count = spent_us = 0
    for group_id in list(table.state.groups):
        group = table.peek_any(group_id)
        partitions = table.state.partitions(group_id)
        for index, partition in enumerate(partitions, 1):
            if group is not None and is_due(group, partition):
                records.setdefault(group_id, []).append(offset_record(group_id, partition.topic, partition.partition, None))
            spent_us += US_PER_OFFSET
            if spent_us >= STEP_US // 2 and index < len(partitions):
                count += _write_in_background(table, records, table.now())
                records = {}
                yield spent_us
                spent_us = 0
                group = table.peek_any(group_id)  # a member may have joined, or the group may have been deleted
        is_empty = empty_groups and group is not None and group.is_empty
        if is_empty and len(records.get(group_id, ())) == len(table.state.partitions(group_id)):
            records.setdefault(group_id, []).extend(table.removal_of(group_id))
        spent_us += US_PER_GROUP
        if spent_us >= STEP_US // 2:
            count += _write_in_background(table, records, table.now())
            records = {}
            yield spent_us
            spent_us = 0
    count += _write_in_background(table, records, table.now())
    if count:
        table.observe(kind, tombstones=count)


def _is_expired(table: GroupTable, group: AnyGroup, topic: str, committed: CommittedOffset, instant: Instant) -> bool:
    since_ms = group.unused_since_ms(topic, committed.commit_timestamp_ms)
    if since_ms is None:
        return False
    if committed.expire_timestamp_ms >= 0:
        return instant.wall_ms >= committed.expire_timestamp_ms
    return instant.wall_ms - since_ms >= table.settings.offsets_retention_minutes * 60_000


def _write_in_background(table: GroupTable, records: Mapping[str, list[CoordinatorRecord]], instant: Instant) -> int:
    """Writes tombstones without waiting for the commit, and returns their number. After a failed append, the next expiry check retries."""

    def committed(error: ApiError | None, _: Instant) -> None:
        if error is not None:
            table.observe("tombstone-write-failed", error=str(error))

    if not records:
        return 0
    tombstones = [record for of_group in records.values() for record in of_group]
    try:
        table.write_tombstones(records, tombstones, committed, instant)
    except ApiError as error:
        committed(error, instant)
        return 0
    return len(tombstones)
