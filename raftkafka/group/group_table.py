"""What the operations on the groups of one partition work on: the replicated state, the machines of its live groups, timers, the log.

Invariants
- `machines` holds at most what `state` knows: a group is first written, then joined.
- A classic group without a machine is Empty; its machine is made when somebody asks for it.
- A consumer group of the new protocol has no machine: all of it is replicated.
"""

from __future__ import annotations

import random
from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import TYPE_CHECKING

import attrs

from raftkafka.base.errors import ApiError
from raftkafka.base.ids import PartitionKey
from raftkafka.base.slices import for_each
from raftkafka.coordinator.records import CoordinatorRecord
from raftkafka.coordinator.runtime import Committed, ShardHandle
from raftkafka.coordinator.share_states import Questions, StateAnswer, StateApi
from raftkafka.coordinator.timers import Instant
from raftkafka.coordinator.verification import Guards
from raftkafka.group.classic_group import Answer, ClassicGroup, ClassicGroupState
from raftkafka.group.context import TopicResolver
from raftkafka.group.records import GroupMetadata, group_record
from raftkafka.group.settings import ConsumerGroupSettings, GroupSettings, ShareGroupSettings
from raftkafka.group.state import GroupState
from raftkafka.group.turns import Turns

if TYPE_CHECKING:
    from raftkafka.group.consumer.consumer_group import ConsumerGroup
    from raftkafka.group.share.share_group import ShareGroup

ConsumerSettings = Callable[[str], ConsumerGroupSettings]
"""The settings in effect for a consumer group, by its id."""

StatesAnswered = Callable[["GroupTable", Mapping[PartitionKey, StateAnswer], Instant], None]
AskStatesOfGroup = Callable[[StateApi, str, Questions, StatesAnswered, Callable[[ApiError], None]], None]
"""Asks share coordinators about partitions of a group. What goes on then gets the table as it is by that time; the last argument is told
when this node does not coordinate the group any more."""

AskEndOffsets = Callable[[Sequence[PartitionKey], Callable[[Mapping[PartitionKey, int]], None]], None]
"""Asks the leaders of partitions where these end; one of which nobody can say it now is left out of the answer."""


@attrs.frozen(kw_only=True)
class ShareSupport:
    """What only share groups need."""

    settings: Callable[[str], ShareGroupSettings]
    """Those in effect for a share group, by its id."""
    ask_states: AskStatesOfGroup
    ask_end_offsets: AskEndOffsets


US_PER_WATCHED, US_PER_ANSWER = 5, 30
"""About how long it takes to start the timer of a member's session, and to answer one that waits."""


def _nothing(error: ApiError | None, instant: Instant) -> None:
    """For an append whose commit nobody waits for."""


class GroupTable:
    """The groups of one partition while this node coordinates them."""

    def __init__(
        self,
        *,
        handle: ShardHandle,
        settings: GroupSettings,
        consumer_settings: ConsumerSettings,
        topics: TopicResolver,
        turns: Turns,
        rng: random.Random,
        share: ShareSupport,
    ) -> None:
        self.state = GroupState()
        self.consumer_settings = consumer_settings
        self.share_settings = share.settings
        self.ask_states = share.ask_states
        self.ask_end_offsets = share.ask_end_offsets
        self.topics = topics
        self.machines: dict[str, ClassicGroup] = {}
        self.settings = settings
        self.rng = rng
        self.turns = turns
        self.now = handle.now
        self.timers = handle.timers
        self.work_on = handle.work_on
        self._tell = handle.tell
        self.guards: Guards = {}
        """Producers whose transaction was asked about before their first offsets in it."""
        self.append = handle.append
        self.end_transaction = handle.end_transaction
        self.has_open_transaction = handle.has_open_transaction
        self.after_commit = handle.after_commit
        self.observe = handle.observe

    @property
    def consumers(self) -> dict[str, ConsumerGroup]:
        """The consumer groups of the new protocol."""
        return self.state.consumers

    @property
    def shares(self) -> dict[str, ShareGroup]:
        """The share groups."""
        return self.state.shares

    def find(self, group_id: str) -> ClassicGroup | None:
        """The machine of a classic group that exists."""
        machine = self.look_at(group_id)
        if machine is not None:
            self.machines[group_id] = machine
        return machine

    def look_at(self, group_id: str) -> ClassicGroup | None:
        """A classic group that exists, to look at: none is kept that nobody has asked for."""
        machine = self.machines.get(group_id)
        if machine is None and group_id in self.state.groups and group_id not in self.consumers:
            machine = ClassicGroup(group_id, self.state.groups[group_id] or GroupMetadata())
        return machine

    def standing(self, group_id: str) -> ClassicGroup | ConsumerGroup | None:
        """A group of either kind, to look at."""
        return self.consumers.get(group_id) or self.look_at(group_id)

    def removal_of(self, group_id: str) -> list[CoordinatorRecord]:
        """What takes away a group of either kind, but for its offsets."""
        consumer_group = self.consumers.get(group_id)
        if consumer_group is None:
            return [group_record(group_id, None)]
        from raftkafka.group.consumer.changes import encode  # only who has such groups loads it

        return [encode(group_id, change) for change in consumer_group.removal()]

    def create(self, group_id: str, instant: Instant) -> ClassicGroup:
        """Writes a new Empty group; raises `ApiError` when the log refuses, and there is then no group."""
        assert group_id not in self.state.groups, "a group was created twice"
        metadata = GroupMetadata(state_timestamp_ms=instant.wall_ms)
        self.append([group_record(group_id, metadata)], _nothing, instant)
        machine = self.find(group_id)
        assert machine is not None, "a group record was replayed and there is no group"
        return machine

    def write(
        self, group: ClassicGroup, assignments: dict[str, bytes], committed: Committed, instant: Instant, *, outlives_session: bool = False
    ) -> None:
        """Writes the group's current generation with these assignments; raises `ApiError` when the log refuses."""
        self.append([group_record(group.group_id, group.metadata(assignments))], committed, instant, outlives_session=outlives_session)

    def write_tombstones(self, group_ids: Iterable[str], records: list[CoordinatorRecord], committed: Committed, instant: Instant) -> None:
        """Writes removals in these groups; the machines of those that are gone then go with them."""
        self.append(records, committed, instant)
        for group_id in group_ids:
            if group_id not in self.machines or group_id in self.state.groups:
                continue
            machine = self.machines.pop(group_id)
            machine.transition_to(ClassicGroupState.DEAD, instant.wall_ms)
            for member_id in machine.pending_members:
                self.timers.cancel(heartbeat_key(group_id, member_id))

    def answer_all(self, answers: Iterable[Answer]) -> None:
        """Gives answers that nothing can change any more: a few at a time when they are many."""
        self._tell(for_each(answers, lambda answer: answer(), us_each=US_PER_ANSWER))

    def report_refusal(self, group_id: str, error: ApiError) -> None:
        """Reports that the log refused a group's metadata outside of any request."""
        self.observe("group-write-refused", group=group_id, error=str(error))

    def reporting(self, group_id: str) -> Committed:
        """For a write that no request waits for: whether the log refused it is reported."""
        return lambda error, _: None if error is None else self.report_refusal(group_id, error)


def heartbeat_key(group_id: str, member_id: str) -> tuple[str, str, str]:
    """The timer of a member's session."""
    return ("heartbeat", group_id, member_id)


def join_key(group_id: str) -> tuple[str, str]:
    """The timer of a join phase."""
    return ("join", group_id)


def sync_key(group_id: str) -> tuple[str, str]:
    """The timer of the members that have yet to sync."""
    return ("sync", group_id)
