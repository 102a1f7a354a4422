"""What the coordinator of a share group, and the leaders of its partitions, ask the share coordinator: it keeps their durable state.

A *share-partition* is a partition as one share group reads it. Its state is where the group begins to read (`start_offset`) and what became
of the records behind that. The state has an epoch, given when it is initialized, and knows the newest leader that has read it: who lives in
an older epoch of either cannot write any more.

Source: KIP-932 (the five APIs of `StateApi`, which differ in the fields that they use of `StateQuestion` and `StateAnswer`).
"""

from __future__ import annotations

import enum
from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import NamedTuple

import attrs

from raftkafka.base.errors import ErrorCode
from raftkafka.base.ids import PartitionKey, id_to_text
from raftkafka.coordinator.timers import Instant

SHARE_STATE_TOPIC = "__share_group_state"

NO_START_OFFSET = -1
"""Nobody has read the share-partition yet: its first leader finds out where to begin."""


class DeliveryState(enum.IntEnum):
    """What became of a record. ACQUIRED is never written: a new leader hands the record out again."""

    AVAILABLE = 0
    ACQUIRED = 1
    ACKNOWLEDGED = 2
    ARCHIVED = 4
    """It is not delivered any more: it was rejected, or delivered too often, or there is no such record."""

    @property
    def is_final(self) -> bool:
        return self in (DeliveryState.ACKNOWLEDGED, DeliveryState.ARCHIVED)


class ShareKey(NamedTuple):
    """A share-partition. Its text decides who coordinates it."""

    group_id: str
    partition: PartitionKey

    def __str__(self) -> str:
        return f"{self.group_id}:{id_to_text(self.partition.topic_id)}:{self.partition.partition}"


class StateBatch(NamedTuple):
    """Neighbouring records of the same fate; `end_offset` is exclusive."""

    first_offset: int
    end_offset: int
    state: DeliveryState
    delivery_count: int


class StateApi(enum.IntEnum):
    """The values are Kafka's API keys."""

    INITIALIZE = 83
    """Begins a state with this epoch and start offset, in place of an older one."""
    READ = 84
    """Tells all to the leader of this epoch; leaders before it can write no more."""
    WRITE = 85
    """Takes over a start offset, and what became of some of the records behind it."""
    DELETE = 86
    SUMMARIZE = 87
    """Tells where the share-partition begins, and how many records behind that are done with."""


@attrs.frozen(kw_only=True)
class StateQuestion:
    """About one share-partition."""

    state_epoch: int = 0
    leader_epoch: int = 0
    start_offset: int = NO_START_OFFSET
    delivery_complete_count: int = -1
    state_batches: Sequence[StateBatch] = ()


@attrs.frozen(kw_only=True)
class StateAnswer:
    """Of one share-partition."""

    error_code: ErrorCode = ErrorCode.NONE
    error_message: str | None = None
    state_epoch: int = 0
    leader_epoch: int = 0
    start_offset: int = NO_START_OFFSET
    delivery_complete_count: int = -1
    state_batches: Sequence[StateBatch] = ()


Questions = Mapping[PartitionKey, StateQuestion]
Answered = Callable[[Mapping[PartitionKey, StateAnswer], Instant], None]

AskStates = Callable[[StateApi, str, Questions, Answered], None]
"""Asks about partitions of a group. There is an answer for each, all at once, after this has returned; COORDINATOR_NOT_AVAILABLE: nobody
answered in time, and nobody knows whether it was done."""


def complete_count(batches: Iterable[StateBatch]) -> int:
    """How many offsets are done with, as far as Kafka's 32 bits can say: those that compaction has left out count too."""
    return min(sum(batch.end_offset - batch.first_offset for batch in batches if batch.state.is_final), 2**31 - 1)
