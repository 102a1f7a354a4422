"""OffsetCommit and OffsetFetch: the position of a group in each partition.

The coordinator accepts a commit from a member of the current generation (C2). If the group has no members, it also accepts a commit without
a generation, as sent by admin clients and by consumers with manual assignment. A commit to an unknown group creates a simple group.

A fetch returns only offsets whose records are committed in `__consumer_offsets`. With `require_stable` it first waits for pending writes,
and returns an error for offsets that an open transaction may change (KIP-447). If a topic was deleted and recreated under the same name,
offsets that were committed to the old topic are not returned.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Sequence
from typing import Any

from raftkafka.base.errors import ApiError, ErrorCode
from raftkafka.base.ids import NO_TOPIC_ID, PartitionKey, TopicId, TopicPartition
from raftkafka.base.rules import Rule
from raftkafka.coordinator.errors import client_error
from raftkafka.coordinator.partitions import java_string_length
from raftkafka.coordinator.records import CoordinatorRecord
from raftkafka.coordinator.timers import Instant
from raftkafka.group.classic_group import ClassicGroupState
from raftkafka.group.context import RequestContext, TopicResolver
from raftkafka.group.group_table import GroupTable
from raftkafka.group.rebalance import schedule_heartbeat
from raftkafka.group.records import CommittedOffset, offset_record
from raftkafka.protocol.messages.offset_commit import (
    OffsetCommitRequest,
    OffsetCommitRequestPartition,
    OffsetCommitResponse,
    OffsetCommitResponsePartition,
    OffsetCommitResponseTopic,
)
from raftkafka.protocol.messages.offset_fetch import (
    OffsetFetchRequestGroup,
    OffsetFetchResponseGroup,
    OffsetFetchResponsePartitions,
    OffsetFetchResponseTopics,
)
from raftkafka.protocol.messages.txn_offset_commit import TxnOffsetCommitRequestPartition, TxnOffsetCommitResponsePartition

FIRST_VERSION_WITH_TOPIC_IDS = 10
_FIRST_VERSION_WITH_GROUP_ID_NOT_FOUND = 9
_NO_OFFSET = -1

Commit = tuple[TopicPartition, TopicId, OffsetCommitRequestPartition, OffsetCommitResponsePartition]
TransactionalCommit = tuple[TopicPartition, TopicId, TxnOffsetCommitRequestPartition, TxnOffsetCommitResponsePartition]


def resolve_commits(request: OffsetCommitRequest, api_version: int, topics: TopicResolver) -> tuple[OffsetCommitResponse, list[Commit]]:
    """Returns the response, with an error for each unknown partition, and the commits of the partitions that exist."""
    response = OffsetCommitResponse()
    commits: list[Commit] = []
    for topic in request.topics:
        by_id = api_version >= FIRST_VERSION_WITH_TOPIC_IDS
        topic_id = TopicId(bytes(topic.topic_id)) if by_id else topics.id_of(topic.name)
        name = topics.name_of(TopicId(bytes(topic.topic_id))) if by_id else topic.name
        item = OffsetCommitResponseTopic(name=topic.name, topic_id=topic.topic_id)
        response.topics.append(item)
        for partition in topic.partitions:
            result = OffsetCommitResponsePartition(partition_index=partition.partition_index)
            item.partitions.append(result)
            if name is None:
                result.error_code = ErrorCode.UNKNOWN_TOPIC_ID
            elif topic_id is None or not 0 <= partition.partition_index < topics.partition_count(name):
                result.error_code = ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
            else:
                commits.append((TopicPartition(name, partition.partition_index), topic_id, partition, result))
    list_errors_first(response.topics)
    return response, commits


def list_errors_first(topics: list[Any]) -> None:
    """Orders the topics of a response as Kafka does: partitions with an error come first, and so do their topics."""
    topics[:] = [topic for topic in topics if topic.partitions]
    for topic in topics:
        topic.partitions.sort(key=lambda result: result.error_code == ErrorCode.NONE)
    topics.sort(key=lambda topic: topic.partitions[0].error_code == ErrorCode.NONE)


def fail_commits(commits: Iterable[Commit | TransactionalCommit], code: ErrorCode) -> None:
    """Sets this error code on every partition that has no error yet."""
    for _, _, _, result in commits:
        if result.error_code == ErrorCode.NONE:
            result.error_code = code


def commit(
    table: GroupTable,
    request: OffsetCommitRequest,
    commits: list[Commit],
    context: RequestContext,
    done: Callable[[], None],
    instant: Instant,
) -> None:
    """Handles OffsetCommit for existing partitions, and calls `done` when their error codes are final. An `ApiError` applies to all."""
    _validate_commit(table, request, commits, context.api_version, instant)
    expire_ms = -1 if request.retention_time_ms < 0 else instant.wall_ms + request.retention_time_ms
    records = list(commit_records(table, request.group_id, commits, instant, expire_ms=expire_ms))
    if not records:
        done()
        return

    def committed(error: ApiError | None, _: Instant) -> None:
        if error is not None:
            fail_commits(commits, client_error(error))
        done()

    table.append(records, committed, instant)


def _validate_commit(table: GroupTable, request: OffsetCommitRequest, commits: list[Commit], api_version: int, instant: Instant) -> None:
    """Raises `ApiError` unless the sender may commit. A commit also counts as a heartbeat of a classic member."""
    generation = request.generation_id_or_member_epoch
    table.reject_share_group(request.group_id)
    consumer_group = table.consumers.get(request.group_id)
    if consumer_group is not None:
        from raftkafka.group.consumer import offsets  # deferred to shorten startup

        partitions = writable_partitions(table, commits)
        offsets.validate_commit(table, consumer_group, request.member_id, epoch=generation, partitions=partitions, api_version=api_version)
        return
    group = table.find(request.group_id)
    if group is None:
        if generation < 0:
            return
        old_version = api_version < _FIRST_VERSION_WITH_GROUP_ID_NOT_FOUND
        raise ApiError(ErrorCode.ILLEGAL_GENERATION if old_version else ErrorCode.GROUP_ID_NOT_FOUND)
    if table.settings.unsafe_skips(Rule.FENCE_STALE_GENERATIONS):
        return
    if generation < 0 and group.state is ClassicGroupState.EMPTY:
        return
    if generation < 0 and not request.member_id and request.group_instance_id is None:
        raise ApiError(ErrorCode.UNKNOWN_MEMBER_ID)
    member = group.validate_member(request.member_id, request.group_instance_id)
    if generation != group.generation:
        raise ApiError(ErrorCode.ILLEGAL_GENERATION)
    if group.state is ClassicGroupState.COMPLETING_REBALANCE:
        raise ApiError(ErrorCode.REBALANCE_IN_PROGRESS)
    schedule_heartbeat(table, group, member, instant)


def writable_partitions(table: GroupTable, commits: Sequence[Commit | TransactionalCommit]) -> list[PartitionKey]:
    """Returns the partitions for which `commit_records` yields a record."""
    return [PartitionKey(topic_id, each.partition) for each, topic_id, wanted, _ in commits if _fits(table, wanted.committed_metadata)]


def _fits(table: GroupTable, metadata: str | None) -> bool:
    return java_string_length(metadata or "") <= table.settings.offset_metadata_max_bytes


def commit_records(
    table: GroupTable, group_id: str, commits: Sequence[Commit | TransactionalCommit], instant: Instant, *, expire_ms: int = -1
) -> Iterable[CoordinatorRecord]:
    """Yields the offset records for these commits. A commit whose metadata is too long gets an error code instead of a record."""
    for partition, topic_id, wanted, result in commits:
        if not _fits(table, wanted.committed_metadata):
            result.error_code = ErrorCode.OFFSET_METADATA_TOO_LARGE
            continue
        committed = CommittedOffset(
            offset=wanted.committed_offset,
            leader_epoch=wanted.committed_leader_epoch,
            metadata=wanted.committed_metadata or "",
            commit_timestamp_ms=instant.wall_ms,
            expire_timestamp_ms=expire_ms,
            topic_id=topic_id,
        )
        yield offset_record(group_id, partition.topic, partition.partition, committed)


def fetch(
    table: GroupTable,
    request: OffsetFetchRequestGroup,
    api_version: int,
    topics: TopicResolver,
    *,
    unstable: Collection[TopicPartition] = (),
) -> OffsetFetchResponseGroup:
    """Returns a group's committed offsets for the requested partitions, or for all partitions. A partition without an offset gets -1.

    A partition in `unstable`, whose offset a transaction may change, gets UNSTABLE_OFFSET_COMMIT (KIP-447).
    """
    consumer_group = table.consumers.get(request.group_id)
    if consumer_group is not None and not table.settings.unsafe_skips(Rule.FENCE_STALE_EPOCHS):
        from raftkafka.group.consumer import offsets  # deferred to shorten startup

        try:
            offsets.validate_fetch(consumer_group, request.member_id, epoch=request.member_epoch)
        except ApiError as error:
            return fail_fetch(request, error)
    response = _fetch(table, request, api_version, topics)
    if unstable:
        _reject_unstable(response, unstable, topics, by_id=api_version >= FIRST_VERSION_WITH_TOPIC_IDS)
    return response


def _reject_unstable(response: OffsetFetchResponseGroup, staged: Collection[TopicPartition], topics: TopicResolver, *, by_id: bool) -> None:
    """Sets UNSTABLE_OFFSET_COMMIT in the response for each partition that has an offset in an open transaction."""
    for topic in response.topics:
        name = topics.name_of(TopicId(bytes(topic.topic_id))) if by_id else topic.name
        for index, item in enumerate(topic.partitions):
            if TopicPartition(name or "", item.partition_index) in staged:
                topic.partitions[index] = no_offset(item.partition_index, ErrorCode.UNSTABLE_OFFSET_COMMIT)


def _fetch(table: GroupTable, request: OffsetFetchRequestGroup, api_version: int, topics: TopicResolver) -> OffsetFetchResponseGroup:
    by_id = api_version >= FIRST_VERSION_WITH_TOPIC_IDS
    response = OffsetFetchResponseGroup(group_id=request.group_id)
    if request.topics is None:
        response.topics = _all_offsets(table, request.group_id, topics, by_id=by_id)
        return response
    unknown = []
    for topic in request.topics:
        name = topics.name_of(TopicId(bytes(topic.topic_id))) if by_id else topic.name
        item = OffsetFetchResponseTopics(name=topic.name, topic_id=topic.topic_id)
        if name is None:
            item.partitions = [no_offset(partition, ErrorCode.UNKNOWN_TOPIC_ID) for partition in topic.partition_indexes]
            unknown.append(item)
        else:
            item.partitions = [_offset_of(table, request.group_id, TopicPartition(name, each), topics) for each in topic.partition_indexes]
            response.topics.append(item)
    response.topics += unknown  # Kafka lists the topics with errors last
    return response


def no_offset(partition: int, code: ErrorCode = ErrorCode.NONE) -> OffsetFetchResponsePartitions:
    """Returns the OffsetFetch result for a partition that has no committed offset, or that has an error."""
    return OffsetFetchResponsePartitions(partition_index=partition, committed_offset=_NO_OFFSET, metadata="", error_code=code)


def fail_fetch(request: OffsetFetchRequestGroup, error: ApiError) -> OffsetFetchResponseGroup:
    """Returns the error response for a group. Consumers before 3.9 cannot handle COORDINATOR_NOT_AVAILABLE here, so it becomes
    NOT_COORDINATOR.
    """
    code = client_error(error)
    if code is ErrorCode.COORDINATOR_NOT_AVAILABLE:
        code = ErrorCode.NOT_COORDINATOR
    topics = [
        OffsetFetchResponseTopics(
            name=topic.name, topic_id=topic.topic_id, partitions=[no_offset(partition, code) for partition in topic.partition_indexes]
        )
        for topic in request.topics or ()
    ]
    return OffsetFetchResponseGroup(group_id=request.group_id, topics=topics, error_code=code)


def _offset_of(table: GroupTable, group_id: str, partition: TopicPartition, topics: TopicResolver) -> OffsetFetchResponsePartitions:
    committed = table.state.committed_offset(group_id, partition)
    if committed is None or _is_of_another_topic(committed, partition.topic, topics):
        return no_offset(partition.partition)
    return _offset(partition.partition, committed)


def _offset(partition: int, committed: CommittedOffset) -> OffsetFetchResponsePartitions:
    return OffsetFetchResponsePartitions(
        partition_index=partition,
        committed_offset=committed.offset,
        committed_leader_epoch=committed.leader_epoch,
        metadata=committed.metadata,
    )


def _is_of_another_topic(committed: CommittedOffset, name: str, topics: TopicResolver) -> bool:
    """Returns whether the topic was deleted and recreated after the offset was committed."""
    return committed.topic_id != NO_TOPIC_ID and topics.id_of(name) not in (None, committed.topic_id)


def _all_offsets(table: GroupTable, group_id: str, topics: TopicResolver, *, by_id: bool) -> list[OffsetFetchResponseTopics]:
    results: dict[str, OffsetFetchResponseTopics] = {}
    for partition, committed in table.state.committed_offsets(group_id):
        topic_id = topics.id_of(partition.topic) or NO_TOPIC_ID
        if _is_of_another_topic(committed, partition.topic, topics) or (by_id and topic_id == NO_TOPIC_ID):
            continue
        item = results.get(partition.topic)
        if item is None:
            item = results[partition.topic] = OffsetFetchResponseTopics(name=partition.topic, topic_id=topic_id)
        item.partitions.append(_offset(partition.partition, committed))
    return list(results.values())
