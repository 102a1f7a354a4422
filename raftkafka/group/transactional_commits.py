"""TxnOffsetCommit: offsets that take effect when their transaction commits (KIP-98).

Invariants
- The first offsets of a transaction are written only after the transaction coordinator confirms that the transaction includes this
  partition. Otherwise no marker would ever commit or abort them (rule T6). A marker that arrives in the meantime invalidates the
  confirmation.
- If the request names a member, that member must belong to the current generation (C2, KIP-447).

Sources: KIP-98, KIP-447 (members and generations), KIP-890 (verification), KIP-1319 (topic ids).
"""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING

from raftkafka.base.errors import ApiError, ErrorCode
from raftkafka.base.ids import NO_TOPIC_ID, TopicId, TopicPartition
from raftkafka.base.rules import Rule
from raftkafka.coordinator.errors import client_error
from raftkafka.coordinator.records import NO_PRODUCER, BatchProducer
from raftkafka.coordinator.timers import Instant
from raftkafka.coordinator.verification import VerificationGuard
from raftkafka.group.classic_group import ClassicGroupState
from raftkafka.group.commits import TransactionalCommit, commit_records, fail_commits, list_errors_first, writable_partitions
from raftkafka.group.context import TopicResolver
from raftkafka.group.group_table import GroupTable
from raftkafka.protocol.messages.txn_offset_commit import (
    TxnOffsetCommitRequest,
    TxnOffsetCommitResponse,
    TxnOffsetCommitResponsePartition,
    TxnOffsetCommitResponseTopic,
)

if TYPE_CHECKING:
    from raftkafka.group.consumer.consumer_group import ConsumerGroup

_FIRST_VERSION_WITH_LOAD_IN_PROGRESS = 2
_FIRST_VERSION_WITH_ABORTABLE = 4
_FIRST_VERSION_WITH_TOPIC_IDS = _FIRST_VERSION_WITH_GROUP_ERRORS = 6


def resolve(
    request: TxnOffsetCommitRequest, api_version: int, topics: TopicResolver
) -> tuple[TxnOffsetCommitResponse, list[TransactionalCommit]]:
    """Returns the response, with an error for each unknown partition, and the commits of the partitions that exist."""
    response = TxnOffsetCommitResponse()
    commits: list[TransactionalCommit] = []
    for topic in request.topics:
        name = topics.name_of(TopicId(bytes(topic.topic_id))) if api_version >= _FIRST_VERSION_WITH_TOPIC_IDS else topic.name
        item = TxnOffsetCommitResponseTopic(name=topic.name, topic_id=topic.topic_id)
        response.topics.append(item)
        for partition in topic.partitions:
            result = TxnOffsetCommitResponsePartition(partition_index=partition.partition_index)
            item.partitions.append(result)
            if name is None:
                result.error_code = ErrorCode.UNKNOWN_TOPIC_ID
            elif 0 <= partition.partition_index < topics.partition_count(name):
                commits.append((TopicPartition(name, partition.partition_index), topics.id_of(name) or NO_TOPIC_ID, partition, result))
            else:
                result.error_code = ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
    list_errors_first(response.topics)
    return response, commits


def error_for_version(code: ErrorCode, api_version: int) -> ErrorCode:
    """Replaces an error that a producer of this request version does not expect with the one that it handles."""
    if code is ErrorCode.PRODUCER_FENCED:  # KIP-588 added this error to other APIs, but to no version of this one
        return ErrorCode.INVALID_PRODUCER_EPOCH
    if code is ErrorCode.TRANSACTION_ABORTABLE and api_version < _FIRST_VERSION_WITH_ABORTABLE:
        return ErrorCode.INVALID_TXN_STATE
    if code is ErrorCode.COORDINATOR_LOAD_IN_PROGRESS and api_version < _FIRST_VERSION_WITH_LOAD_IN_PROGRESS:
        return ErrorCode.COORDINATOR_NOT_AVAILABLE  # KAFKA-7296
    if code is ErrorCode.STALE_MEMBER_EPOCH and api_version < _FIRST_VERSION_WITH_GROUP_ERRORS:
        return ErrorCode.ILLEGAL_GENERATION
    return code


def producer_of(request: TxnOffsetCommitRequest) -> BatchProducer:
    """Returns the producer id and epoch of the request."""
    return BatchProducer(request.producer_id, request.producer_epoch)


def verification_guard(table: GroupTable, request: TxnOffsetCommitRequest) -> VerificationGuard | None:
    """Returns a guard if the transaction must be verified first, and None otherwise. The caller passes the guard to `commit`."""
    if table.has_open_transaction(producer_of(request)):
        return None
    guard = table.guards.get(request.producer_id)
    if guard is None or guard.producer_epoch != request.producer_epoch:
        guard = table.guards[request.producer_id] = VerificationGuard(request.producer_epoch)
    return guard


def commit(
    table: GroupTable,
    request: TxnOffsetCommitRequest,
    api_version: int,
    commits: list[TransactionalCommit],
    guard: VerificationGuard | None,
    done: Callable[[], None],
    instant: Instant,
) -> None:
    """Writes the offsets of existing partitions, and calls `done` when their error codes are final. An `ApiError` applies to all."""
    producer = producer_of(request)
    if guard is not None and table.guards.get(request.producer_id) is not guard and not table.has_open_transaction(producer):
        raise ApiError(ErrorCode.INVALID_TXN_STATE, "The transaction ended while it was being verified.")
    _validate(table, request, api_version, commits)
    records = list(commit_records(table, request.group_id, commits, instant))
    if not records:
        done()
        return

    def committed(error: ApiError | None, _: Instant) -> None:
        if error is not None:
            fail_commits(commits, client_error(error))
        done()

    if table.settings.unsafe_skips(Rule.OFFSETS_WITH_TRANSACTION):
        producer = NO_PRODUCER  # the offsets then take effect immediately, even if the transaction aborts
    table.append(records, committed, instant, producer=producer)
    table.guards.pop(request.producer_id, None)


def _validate(table: GroupTable, request: TxnOffsetCommitRequest, api_version: int, commits: list[TransactionalCommit]) -> None:
    """Raises `ApiError` unless the sender may commit. A commit during a rebalance is allowed if it has the current generation."""
    table.reject_share_group(request.group_id)
    consumer_group = table.consumers.get(request.group_id)
    if consumer_group is not None:
        _validate_in_consumer_group(table, consumer_group, request, commits)
        return
    group = table.find(request.group_id)
    if group is None:
        if request.generation_id >= 0:
            raise ApiError(
                ErrorCode.GROUP_ID_NOT_FOUND if api_version >= _FIRST_VERSION_WITH_GROUP_ERRORS else ErrorCode.ILLEGAL_GENERATION
            )
        return
    if table.settings.unsafe_skips(Rule.FENCE_STALE_GENERATIONS):
        return
    if request.generation_id < 0 and not request.member_id and request.group_instance_id is None:
        return  # clients from before KIP-447 do not identify their member
    if request.generation_id < 0 and group.state is ClassicGroupState.EMPTY:
        return  # a consumer that assigns partitions to itself may still have a group.instance.id
    group.validate_member(request.member_id, request.group_instance_id)
    if request.generation_id != group.generation:
        raise ApiError(ErrorCode.ILLEGAL_GENERATION)


def _validate_in_consumer_group(
    table: GroupTable, group: ConsumerGroup, request: TxnOffsetCommitRequest, commits: list[TransactionalCommit]
) -> None:
    """Validates the member as OffsetCommit does. Producers from before KIP-447 name no member, and are not validated."""
    from raftkafka.group.consumer import offsets  # deferred to shorten startup

    if request.generation_id == -1 and not request.member_id and request.group_instance_id is None:
        return
    partitions = writable_partitions(table, commits)
    offsets.validate_commit(table, group, request.member_id, epoch=request.generation_id, partitions=partitions)
