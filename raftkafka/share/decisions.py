"""Computes the share coordinator's response and new state for one request about one share-partition.

A request with an older state epoch or leader epoch is rejected. This is enough to fence an old leader, because a new leader's epoch is
written before it receives the state.

Source: KIP-932; Apache Kafka's ShareCoordinatorShard. Unlike in Kafka, a repeated INITIALIZE changes nothing, so a retry after a lost
response cannot rewind a group that has begun to consume.
"""

from __future__ import annotations

from typing import NamedTuple, assert_never

import attrs

from raftkafka.base.errors import ErrorCode
from raftkafka.coordinator.share_states import (
    NO_EPOCH,
    NO_START_OFFSET,
    DeliveryState,
    ShareStateRequest,
    ShareStateResult,
    StateApi,
    StateBatch,
    complete_count,
)
from raftkafka.share.runs import Runs
from raftkafka.share.state_records import ShareState


class Decision(NamedTuple):
    """A response and the resulting state. The state is the same object as before if nothing needs to be written."""

    result: ShareStateResult
    state: ShareState | None


def decide(api: StateApi, known: ShareState | None, state_request: ShareStateRequest, wall_ms: int) -> Decision:
    """Handles a request for a share-partition whose current state is `known`."""
    if state_request.start_offset < NO_START_OFFSET:
        return _rejection(known, ErrorCode.INVALID_REQUEST, f"Start offset {state_request.start_offset} is invalid. Use -1 or higher.")
    match api:
        case StateApi.INITIALIZE:
            return _initialize(known, state_request, wall_ms)
        case StateApi.READ:
            return _read(known, state_request, wall_ms)
        case StateApi.WRITE:
            return _write(known, state_request, wall_ms)
        case StateApi.DELETE:
            return Decision(ShareStateResult(), None)
        case StateApi.SUMMARIZE:
            return Decision(ShareStateResult() if known is None else _summary(known), known)
        case _:
            assert_never(api)


def _rejection(known: ShareState | None, code: ErrorCode, message: str) -> Decision:
    return Decision(ShareStateResult(error_code=code, error_message=message), known)


def _initialize(known: ShareState | None, state_request: ShareStateRequest, wall_ms: int) -> Decision:
    if known is not None and state_request.state_epoch < known.state_epoch:
        return _rejection(known, ErrorCode.FENCED_STATE_EPOCH, f"The state epoch is older than the current one, {known.state_epoch}.")
    if known is not None and state_request.state_epoch == known.state_epoch:
        return Decision(ShareStateResult(), known)
    leader_epoch = NO_EPOCH if known is None else known.leader_epoch
    state = ShareState(
        state_epoch=state_request.state_epoch,
        leader_epoch=leader_epoch,
        start_offset=state_request.start_offset,
        created_ms=wall_ms,
        written_ms=wall_ms,
    )
    return Decision(ShareStateResult(), state)


def _read(known: ShareState | None, state_request: ShareStateRequest, wall_ms: int) -> Decision:
    if known is None:
        return _rejection(None, ErrorCode.GROUP_ID_NOT_FOUND, "The share-partition has not been initialized.")
    if state_request.leader_epoch < known.leader_epoch:
        return _rejection(known, ErrorCode.FENCED_LEADER_EPOCH, f"The leader epoch is older than the current one, {known.leader_epoch}.")
    result = attrs.evolve(_summary(known), state_batches=known.state_batches)
    if state_request.leader_epoch == known.leader_epoch:
        return Decision(result, known)
    return Decision(result, _changed(known, wall_ms, leader_epoch=state_request.leader_epoch))


def _write(known: ShareState | None, state_request: ShareStateRequest, wall_ms: int) -> Decision:
    if known is None:
        return _rejection(None, ErrorCode.INVALID_REQUEST, "The share-partition has not been initialized.")
    if state_request.leader_epoch < known.leader_epoch:
        return _rejection(known, ErrorCode.FENCED_LEADER_EPOCH, f"The leader epoch is older than the current one, {known.leader_epoch}.")
    if state_request.state_epoch < known.state_epoch:
        return _rejection(known, ErrorCode.FENCED_STATE_EPOCH, f"The state epoch is older than the current one, {known.state_epoch}.")
    # A leader reads the state before it writes. If it has not read this state, it writes for a deleted group that had the same id.
    if state_request.share_coordinator_epoch != NO_EPOCH and state_request.leader_epoch != known.leader_epoch:
        return _rejection(known, ErrorCode.FENCED_STATE_EPOCH, "The state was deleted and initialized again since the leader read it.")
    start_offset = known.start_offset if state_request.start_offset == NO_START_OFFSET else state_request.start_offset
    batches = _merged(start_offset, (*known.state_batches, *state_request.state_batches))
    state = _changed(
        known,
        wall_ms,
        leader_epoch=state_request.leader_epoch,
        start_offset=start_offset,
        state_batches=batches,
        delivery_complete_count=complete_count(batches),
    )
    return Decision(ShareStateResult(), state)


def _merged(start_offset: int, batches: tuple[StateBatch, ...]) -> tuple[StateBatch, ...]:
    """Merges batches into a contiguous sequence from the start offset. Later batches override earlier ones."""
    runs: Runs[tuple[DeliveryState, int]] = Runs(start_offset)
    for batch in batches:
        first_offset = max(batch.first_offset, start_offset)
        if first_offset > runs.end_offset:
            runs.put(runs.end_offset, first_offset, (DeliveryState.AVAILABLE, 0))
        runs.put(first_offset, batch.end_offset, (batch.state, batch.delivery_count))
    return tuple(StateBatch(run.first_offset, run.end_offset, *run.value) for run in runs)


def _summary(state: ShareState) -> ShareStateResult:
    return ShareStateResult(
        state_epoch=state.state_epoch,
        leader_epoch=max(state.leader_epoch, 0),  # Apache Kafka reports 0 until a leader has read the state.
        start_offset=state.start_offset,
        delivery_complete_count=state.delivery_complete_count,
    )


def _changed(state: ShareState, wall_ms: int, **changes: object) -> ShareState:
    return attrs.evolve(state, **changes, snapshot_epoch=state.snapshot_epoch + 1, written_ms=wall_ms)  # type: ignore[arg-type]
