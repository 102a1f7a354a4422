"""The requests that group coordinators and partition leaders send to the share coordinator, which stores share-partition state.

A *share-partition* is a partition as one share group consumes it. Its state is the start offset and the delivery state of the records after
it. The state has a state epoch, which is set at initialization, and the epoch of the latest leader that has read it. The share coordinator
rejects a write if either of its epochs is older.

Source: KIP-932. The five APIs of `StateApi` use different fields of the same request and response classes.
"""

from __future__ import annotations

import enum
from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import NamedTuple

import attrs

from raftkafka.base.errors import ErrorCode
from raftkafka.base.ids import PartitionKey, id_to_text
from raftkafka.coordinator.timers import Instant
from raftkafka.protocol.api_keys import ApiKey

SHARE_STATE_TOPIC = "__share_group_state"

NO_EPOCH = -1
"""The coordinator epoch of a request that carries none, and the leader epoch of a state that no leader has read."""
NO_START_OFFSET = -1
"""The group has not consumed the share-partition yet. Its first leader determines the start offset."""


class DeliveryState(enum.IntEnum):
    """The delivery state of a record. ACQUIRED is never written, so a new leader delivers such a record again."""

    AVAILABLE = 0
    ACQUIRED = 1
    ACKNOWLEDGED = 2
    ARCHIVED = 4
    """The record is no longer delivered: it was rejected, reached the delivery limit, or does not exist."""

    @property
    def is_final(self) -> bool:
        return self in (DeliveryState.ACKNOWLEDGED, DeliveryState.ARCHIVED)


class ShareKey(NamedTuple):
    """Identifies a share-partition. The hash of its string form selects the share coordinator."""

    group_id: str
    partition: PartitionKey

    def __str__(self) -> str:
        return f"{self.group_id}:{id_to_text(self.partition.topic_id)}:{self.partition.partition}"


class StateBatch(NamedTuple):
    """Consecutive records with the same state and delivery count. `end_offset` is exclusive."""

    first_offset: int
    end_offset: int
    state: DeliveryState
    delivery_count: int


class StateApi(enum.IntEnum):
    """The APIs of the share coordinator. The values are Kafka's API keys."""

    INITIALIZE = ApiKey.INITIALIZE_SHARE_GROUP_STATE
    """Creates the state with this state epoch and start offset, replacing any older state."""
    READ = ApiKey.READ_SHARE_GROUP_STATE
    """Returns the full state to a partition leader, and fences leaders with older epochs."""
    WRITE = ApiKey.WRITE_SHARE_GROUP_STATE
    """Updates the start offset and the state of some records after it."""
    DELETE = ApiKey.DELETE_SHARE_GROUP_STATE
    SUMMARIZE = ApiKey.READ_SHARE_GROUP_STATE_SUMMARY
    """Returns the start offset, and the number of records after it whose delivery is complete."""


@attrs.frozen(kw_only=True)
class ShareStateRequest:
    """The part of a share coordinator request that concerns one share-partition."""

    state_epoch: int = 0
    leader_epoch: int = 0
    start_offset: int = NO_START_OFFSET
    delivery_complete_count: int = -1
    state_batches: Sequence[StateBatch] = ()
    share_coordinator_epoch: int = NO_EPOCH
    group_coordinator_epoch: int = NO_EPOCH
    """The leader epochs of the two coordinators when the request was sent. See `broker.coordinators.share_state_fence`."""


@attrs.frozen(kw_only=True)
class ShareStateResult:
    """The part of a share coordinator response that concerns one share-partition."""

    error_code: ErrorCode = ErrorCode.NONE
    error_message: str | None = None
    state_epoch: int = 0
    leader_epoch: int = 0
    start_offset: int = NO_START_OFFSET
    delivery_complete_count: int = -1
    state_batches: Sequence[StateBatch] = ()


ShareStateRequests = Mapping[PartitionKey, ShareStateRequest]
ResultsCallback = Callable[[Mapping[PartitionKey, ShareStateResult], Instant], None]

SendStateRequests = Callable[[StateApi, str, ShareStateRequests, ResultsCallback], None]
"""Sends a request about a group's partitions. The callback runs once, after this returns, with a response for each partition.
COORDINATOR_NOT_AVAILABLE means that the request timed out and that its outcome is unknown.
"""


def complete_count(batches: Iterable[StateBatch]) -> int:
    """Returns the number of offsets whose delivery is complete, capped at the int32 maximum. Offsets removed by compaction count too."""
    return min(sum(batch.end_offset - batch.first_offset for batch in batches if batch.state.is_final), 2**31 - 1)
