"""Converts a classic group to a consumer group when the first member that uses the consumer protocol joins.

Every member keeps its partitions, and the generation becomes the group epoch. Members with a pending JoinGroup or SyncGroup are told to
rejoin. `group.consumer.migration.policy` may forbid the upgrade, but an empty group is converted regardless of the policy.

The members are converted a few at a time. Meanwhile a large group keeps working as a classic group, and the joining member gets
COORDINATOR_LOAD_IN_PROGRESS. When that member retries, the prepared records are written in one short step.

Sources: KIP-848; Apache Kafka's GroupMetadataManager and ConsumerGroup.fromClassicGroup.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from raftkafka.base.errors import ApiError, DecodeError, ErrorCode
from raftkafka.base.ids import PartitionKey, partition_keys
from raftkafka.base.slices import Work, for_each
from raftkafka.coordinator.records import EncodedRecords
from raftkafka.group.classic_group import Answer, ClassicGroup, ClassicGroupState
from raftkafka.group.classic_group import Member as ClassicMember
from raftkafka.group.consumer.changes import Change, EpochChange, HoldingChange, MemberChange, TargetChange, TargetEpochChange, encode
from raftkafka.group.consumer.consumer_group import ConsumerGroup, removal_of_member
from raftkafka.group.consumer.draft import Draft
from raftkafka.group.consumer.values import ClassicProtocols, Holding, Member, Partitions
from raftkafka.group.consumer_protocol import CONSUMER_PROTOCOL_TYPE, read_assignment, read_subscription
from raftkafka.group.context import TopicResolver
from raftkafka.group.group_table import GroupTable, heartbeat_key, join_key, sync_key
from raftkafka.group.records import group_record
from raftkafka.protocol.messages.consumer_protocol import AssignedTopicPartition, OwnedTopicPartition
from raftkafka.protocol.messages.join_group import JoinGroupResponse
from raftkafka.protocol.messages.sync_group import SyncGroupResponse

CLIENTS_ASSIGNORS = frozenset({"range", "roundrobin", "sticky", "cooperative-sticky"})
"""Client-side assignors whose user data can safely be dropped. librdkafka's sticky assignors store the previous assignment there."""

US_PER_MEMBER = 130
"""The estimated CPU time, in microseconds, to convert one member."""


def open_for_join(table: GroupTable, group_id: str) -> Draft:
    """Returns a draft of the consumer group to join. It creates the group, or upgrades a classic group, if necessary.

    Raises GROUP_ID_NOT_FOUND if a classic group with members cannot be upgraded, and COORDINATOR_LOAD_IN_PROGRESS while the upgrade of a
    large group is being prepared.
    """
    group = table.consumers.get(group_id)
    if group is not None:
        return Draft(group)
    machine = table.find(group_id)
    if machine is not None and machine.state is not ClassicGroupState.EMPTY:
        return _upgraded(table, machine)
    is_written = table.state.groups.get(group_id) is not None
    return Draft(ConsumerGroup(group_id), first=EncodedRecords([group_record(group_id, None)]) if is_written else None)


def _upgraded(table: GroupTable, machine: ClassicGroup) -> Draft:
    refusal = _refusal(table, machine)
    if refusal:
        raise _not_a_consumer_group(machine, refusal)
    upgrade = machine.upgrade
    if upgrade is None or not upgrade.is_of(machine):
        upgrade = machine.upgrade = Upgrade(machine, table.topics)
    if not upgrade.is_under_way:
        table.work_on(upgrade.go_on(), at_once=True)
    if upgrade.refusal is not None:
        machine.upgrade = None  # the group may have changed by the next attempt
        raise upgrade.refusal
    if upgrade.changed_members():
        raise ApiError(ErrorCode.COORDINATOR_LOAD_IN_PROGRESS, f"Group {machine.group_id} is about to become a consumer group.")
    upgrade.give_each_partition_once()
    draft = Draft(upgrade.group, first=upgrade.records)
    draft.put(EpochChange(machine.generation), TargetEpochChange(machine.generation))
    return draft


def _refusal(table: GroupTable, machine: ClassicGroup) -> str:
    settings = table.consumer_settings(machine.group_id)
    if not settings.migration_policy.allows_upgrade:
        return "group.consumer.migration.policy does not allow that it becomes one"
    if machine.protocol_type != CONSUMER_PROTOCOL_TYPE:
        return f"its members are no consumers, but {machine.protocol_type}"
    if len(machine.members) > settings.max_size:
        return "it has more members than group.consumer.max.size"
    return ""


def _not_a_consumer_group(machine: ClassicGroup, why: str) -> ApiError:
    return ApiError(ErrorCode.GROUP_ID_NOT_FOUND, f"Group {machine.group_id} is not a consumer group: {why}.")


class Upgrade:
    """The consumer group that is being prepared from one generation of a classic group."""

    def __init__(self, machine: ClassicGroup, topics: TopicResolver) -> None:
        self.group = ConsumerGroup(machine.group_id)
        self.records = EncodedRecords([group_record(machine.group_id, None)])
        self.is_under_way = False
        self.refusal: ApiError | None = None
        """The error that stopped the conversion, if any."""
        self._machine = machine
        self._generation = machine.generation
        self._topics = topics
        self._names = topics.names()
        self._seen: dict[str, tuple[dict[str, bytes], bytes]] = {}
        """The protocol metadata and the assignment that each member had when it was converted."""

    def is_of(self, machine: ClassicGroup) -> bool:
        """Returns whether the group is still in the same generation, and no topic has been created or deleted."""
        return self._generation == machine.generation and self._names is self._topics.names()

    def changed_members(self) -> list[str]:
        """Returns the members that are not converted yet, or that have rejoined, been reassigned or left since their conversion."""
        members = self._machine.members
        new = [member_id for member_id, member in members.items() if not self._is_known(member)]
        return new + [member_id for member_id in self._seen if member_id not in members]

    def _is_known(self, member: ClassicMember) -> bool:
        protocols, assignment = self._seen.get(member.member_id, (None, b""))
        return protocols is member.protocols and assignment is member.assignment

    def go_on(self) -> Work:
        """Converts all members, and repeats this for members that change in the meantime."""
        self.is_under_way = True
        try:
            while self.is_of(self._machine) and (changed := self.changed_members()):
                yield from for_each(changed, self._take_over, us_each=US_PER_MEMBER)
        except ApiError as error:
            self.refusal = error
        finally:
            self.is_under_way = False

    def _take_over(self, member_id: str) -> None:
        """Converts one member in its current state. Raises `ApiError` if it cannot be a member of a consumer group."""
        member = self._machine.members.get(member_id)
        if member is None:
            self._seen.pop(member_id, None)
            self._put(*removal_of_member(member_id))
            return
        try:
            self._put(*self._changes(member))
        except DecodeError as error:
            raise _not_a_consumer_group(self._machine, f"the metadata of {member_id} cannot be read: {error}") from None
        self._seen[member_id] = member.protocols, member.assignment

    def _put(self, *changes: Change) -> None:
        for change in changes:
            self.group.apply(change)
            self.records.add(encode(self.group.group_id, change))

    def _changes(self, member: ClassicMember) -> Iterable[Change]:
        subscription = read_subscription(member.protocols[self._machine.protocol or next(iter(member.protocols))])
        held = frozenset(_partitions_of(member, self._topics, self._machine.protocol))
        described = Member(
            instance_id=member.group_instance_id,
            rack_id=subscription.rack_id,
            client_id=member.client_id,
            client_host=member.client_host,
            topics=tuple(sorted(set(subscription.topics))),
            rebalance_timeout_ms=member.rebalance_timeout_ms,
            classic=ClassicProtocols(session_timeout_ms=member.session_timeout_ms, protocols=tuple(member.protocols.items())),
        )
        return MemberChange(member.member_id, described), *self._having(member.member_id, held)

    def _having(self, member_id: str, held: Partitions) -> tuple[Change, Change]:
        epoch = self._generation
        holding = Holding(epoch=epoch, previous_epoch=epoch, assigned=dict.fromkeys(sorted(held), epoch))
        return TargetChange(member_id, held), HoldingChange(member_id, holding)

    def give_each_partition_once(self) -> None:
        """Keeps each partition only with its first owner, because the leader of a classic group can assign it to several members."""
        taken: set[PartitionKey] = set()
        for member_id in self._machine.members:
            held = self.group.target(member_id)
            if not taken.isdisjoint(held):
                self._put(*self._having(member_id, held - taken))
            taken |= held


def _partitions_of(member: ClassicMember, topics: TopicResolver, assignor: str | None) -> list[PartitionKey]:
    """Returns the partitions of a classic member. While it waits for an assignment, these are the ones that it reports as owned."""
    found: Sequence[AssignedTopicPartition | OwnedTopicPartition]
    if member.assignment:
        assignment = read_assignment(member.assignment)
        if assignment.user_data and assignor not in CLIENTS_ASSIGNORS:
            raise DecodeError("its assignor puts data of its own into assignments")
        found = assignment.assigned_partitions
    else:
        found = read_subscription(next(iter(member.protocols.values()))).owned_partitions
    return [
        partition
        for topic in found
        if (topic_id := topics.id_of(topic.topic)) is not None
        for partition in partition_keys(topic_id, topic.partitions)
    ]


def retire_machine(table: GroupTable, group_id: str) -> None:
    """Discards the in-memory state of an upgraded classic group, and tells members with pending requests to rejoin."""
    machine = table.machines.pop(group_id, None)
    if machine is None:
        return
    for key in (join_key(group_id), sync_key(group_id)):
        table.timers.cancel(key)
    for member_id in (*machine.members, *machine.pending_members):
        table.timers.cancel(heartbeat_key(group_id, member_id))
    answers: list[Answer] = []
    for member in machine.members.values():
        code = ErrorCode.REBALANCE_IN_PROGRESS
        answers += member.answers_to_join(JoinGroupResponse(error_code=code, member_id=member.member_id, protocol_name=""))
        answers += member.answers_to_sync(SyncGroupResponse(error_code=code))
    table.answer_all(answers)
