"""Initializes the durable state of a share-partition before it is assigned, and deletes that state with the group.

Each operation has three steps: write the intent, send the request to the share coordinator, and write the result. If the group coordinator
fails over in between, its successor repeats the request. Existing state is left unchanged.

Source: KIP-932; Apache Kafka's GroupMetadataManager. Unlike Kafka, we retry a failed initialization with the next heartbeat.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping

import attrs

from raftkafka.base.errors import ApiError, ErrorCode
from raftkafka.base.ids import PartitionKey, TopicId
from raftkafka.coordinator.errors import client_error
from raftkafka.coordinator.share_states import NO_START_OFFSET, ShareStateRequest, ShareStateResult, StateApi
from raftkafka.coordinator.timers import Instant
from raftkafka.group.context import TopicResolver
from raftkafka.group.group_table import GroupTable
from raftkafka.group.modern.changes import EpochChange, by_topic
from raftkafka.group.share.changes import StatesChange
from raftkafka.group.share.share_group import ShareDraft, ShareGroup
from raftkafka.group.share.values import TopicStates

Topics = Mapping[TopicId, TopicStates]
Results = Mapping[PartitionKey, ShareStateResult]
DoneCallback = Callable[[ApiError | None], None]
"""A callback for when an operation is committed or has failed."""


def initialize_missing(table: GroupTable, group: ShareGroup, instant: Instant) -> None:
    """Starts to initialize the subscribed partitions that have no state, unless an initialization is already in progress."""
    missing = _missing(group, table.topics)
    if not missing or group.is_initializing:
        return
    initialize(table, group, dict.fromkeys(missing, NO_START_OFFSET), _ignore_result, instant)


def _ignore_result(error: ApiError | None) -> None:
    """Ignores the result. Members learn of new partitions from their next heartbeats."""


def initialize(
    table: GroupTable,
    group: ShareGroup,
    start_offsets: Mapping[PartitionKey, int],
    done: DoneCallback,
    instant: Instant,
    *,
    replaces_state: bool = False,
) -> None:
    """Initializes the state of these partitions, and calls `done` on commit or failure. `replaces_state` also resets existing state."""
    group_id = group.group_id

    def failed(error: ApiError) -> None:
        current = table.shares.get(group_id)
        if current is not None:
            current.is_initializing = False
        done(error)

    draft = ShareDraft(group)
    if replaces_state:
        draft.put(EpochChange(group.epoch + 1, group.metadata_hash))
    topics = _by_topic(start_offsets, table.topics)
    states = attrs.evolve(
        group.states,
        initializing=_with(group.states.initializing, topics),
        initialized=_without(group.states.initialized, start_offsets),
        deleting={topic_id: name for topic_id, name in group.states.deleting.items() if topic_id not in topics},
    )
    if states != group.states:
        draft.put(StatesChange(states))
    epoch = draft.group.epoch
    state_requests = {key: ShareStateRequest(state_epoch=epoch, start_offset=start_offset) for key, start_offset in start_offsets.items()}

    def on_intent_committed(error: ApiError | None, _: Instant) -> None:
        if error is not None:
            failed(error)
        else:
            table.send_state_requests(StateApi.INITIALIZE, group_id, state_requests, on_results, failed)

    def on_results(current: GroupTable, results: Results, later: Instant) -> None:
        _record_initialized(current, group_id, results, done, later)

    try:
        table.append(draft.records(), on_intent_committed, instant)
        table.shares[group_id].is_initializing = True
    except ApiError as error:
        failed(error)


def _record_initialized(table: GroupTable, group_id: str, results: Results, done: DoneCallback, instant: Instant) -> None:
    """Records which partitions are now initialized, so that they can be assigned."""
    group = table.shares.get(group_id)
    if group is None:
        done(ApiError(ErrorCode.GROUP_ID_NOT_FOUND))
        return
    group.is_initializing = False
    rejection = _first_error(results)
    begun = {key for key, result in results.items() if result.error_code is ErrorCode.NONE}
    if not begun:
        done(rejection)
        return
    states = attrs.evolve(
        group.states,
        initializing=_without(group.states.initializing, begun),
        initialized=_with(group.states.initialized, _by_topic(begun, table.topics)),
    )
    group.pacing.changed_ms = instant.now_ms
    table.append([group.record(StatesChange(states))], lambda error, _: done(error or rejection), instant)


def _first_error(results: Results) -> ApiError | None:
    """Returns the first error in the responses, if any."""
    failed = next((result for result in results.values() if result.error_code is not ErrorCode.NONE), None)
    return None if failed is None else ApiError(failed.error_code, failed.error_message or "")


def delete(
    table: GroupTable, group: ShareGroup, topics: Collection[TopicId], done: Callable[[ApiError | None, Instant], None], instant: Instant
) -> None:
    """Deletes the state of these topics, and calls `done` on commit or failure. Raises `ApiError` if the append fails."""
    group_id = group.group_id
    keys = sorted(key for key in group.states.known if key.topic_id in topics)
    for topic_id, name in group.states.deleting.items():
        if topic_id in topics:  # an earlier attempt failed halfway, and its leftover state would fence a new group with this id
            keys += [PartitionKey(topic_id, number) for number in range(table.topics.partition_count(name))]

    def failed(error: ApiError) -> None:
        done(error, instant)

    def on_intent_committed(error: ApiError | None, _: Instant) -> None:
        if error is not None:
            failed(error)
        else:
            table.send_state_requests(StateApi.DELETE, group_id, dict.fromkeys(keys, ShareStateRequest()), deleted, failed)

    def deleted(current: GroupTable, results: Results, later: Instant) -> None:
        known, rejection = current.shares.get(group_id), _first_error(results)
        if known is None or rejection is not None:
            done(rejection or ApiError(ErrorCode.GROUP_ID_NOT_FOUND), later)
            return
        left = {topic_id: name for topic_id, name in known.states.deleting.items() if topic_id not in topics}
        current.append([known.record(StatesChange(attrs.evolve(known.states, deleting=left)))], done, later)

    if not keys:
        table.after_commit(done, instant)
        return
    names = {topic_id: table.topics.name_of(topic_id) or "" for topic_id in topics}
    states = attrs.evolve(group.states.without(topics), deleting={**group.states.deleting, **names})
    table.append([group.record(StatesChange(states))], on_intent_committed, instant)


def delete_group(table: GroupTable, group_id: str, done: Callable[[ErrorCode], None], instant: Instant) -> None:
    """Deletes an empty share group and the state of all its partitions."""

    def on_deleted(error: ApiError | None, _: Instant) -> None:
        done(ErrorCode.NONE if error is None else client_error(error))

    def states_deleted(error: ApiError | None, later: Instant) -> None:
        group = table.shares.get(group_id)
        if error is None and group is not None and group.members:
            error = ApiError(ErrorCode.NON_EMPTY_GROUP)
        if error is not None or group is None:
            on_deleted(error, later)
            return
        draft = ShareDraft(group)
        draft.put(*group.removal())
        try:
            table.append(draft.records(), on_deleted, later)
        except ApiError as failure:
            on_deleted(failure, later)
        else:
            table.observe("groups-deleted", groups=group_id)

    group = table.shares[group_id]
    if group.members:
        done(ErrorCode.NON_EMPTY_GROUP)
        return
    try:
        delete(table, group, group.states.topic_ids, states_deleted, instant)
    except ApiError as error:
        on_deleted(error, instant)


def _missing(group: ShareGroup, topics: TopicResolver) -> list[PartitionKey]:
    """Returns the subscribed partitions whose state is not initialized."""
    missing: list[PartitionKey] = []
    for name in sorted(group.topics):
        topic_id = topics.id_of(name)
        if topic_id is None:
            continue
        known = group.states.initialized.get(topic_id)
        initialized = frozenset() if known is None else known.partitions
        count = topics.partition_count(name)
        if len(initialized) < count:
            missing += [PartitionKey(topic_id, number) for number in range(count) if number not in initialized]
    return missing


def _by_topic(keys: Collection[PartitionKey], topics: TopicResolver) -> dict[TopicId, TopicStates]:
    return {topic_id: TopicStates(topics.name_of(topic_id) or "", frozenset(numbers)) for topic_id, numbers in by_topic(keys).items()}


def _with(topics: Topics, more: Topics) -> dict[TopicId, TopicStates]:
    merged = dict(topics)
    for topic_id, (name, numbers) in more.items():
        merged[topic_id] = TopicStates(name, numbers | (merged[topic_id].partitions if topic_id in merged else frozenset()))
    return merged


def _without(topics: Topics, keys: Collection[PartitionKey]) -> dict[TopicId, TopicStates]:
    left = {
        topic_id: TopicStates(name, frozenset(number for number in numbers if PartitionKey(topic_id, number) not in keys))
        for topic_id, (name, numbers) in topics.items()
    }
    return {topic_id: topic for topic_id, topic in left.items() if topic.partitions}
