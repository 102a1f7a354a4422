"""Converts the members of a classic group to those of a consumer group, a few at a time. `upgrade` writes the result."""

from __future__ import annotations

from collections.abc import Iterable

from raftkafka.base.errors import ApiError, DecodeError, ErrorCode
from raftkafka.base.ids import PartitionKey
from raftkafka.base.scheduler import CooperativeTask, for_each
from raftkafka.coordinator.records import EncodedRecords
from raftkafka.group.classic_group import ClassicGroup
from raftkafka.group.classic_group import Member as ClassicMember
from raftkafka.group.consumer.changes import Change, encode
from raftkafka.group.consumer.consumer_group import ConsumerGroup
from raftkafka.group.consumer.values import ClassicProtocols, CurrentAssignment, Member
from raftkafka.group.consumer_protocol import keys_of, read_assignment, read_subscription
from raftkafka.group.context import TopicResolver
from raftkafka.group.modern.changes import CurrentAssignmentChange, MemberChange, TargetChange, removal_of_member
from raftkafka.group.modern.values import Partitions
from raftkafka.group.records import group_record

CLIENTS_ASSIGNORS = frozenset({"range", "roundrobin", "sticky", "cooperative-sticky"})
"""Client-side assignors whose user data can safely be dropped. librdkafka's sticky assignors store the previous assignment there."""
US_PER_MEMBER = 130
"""The estimated CPU time, in microseconds, to convert one member."""


def not_a_consumer_group(classic_group: ClassicGroup, reason: str) -> ApiError:
    return ApiError(
        ErrorCode.GROUP_ID_NOT_FOUND, f"Cannot upgrade classic group {classic_group.group_id} to consumer group because {reason}."
    )


class Upgrade:
    """The consumer group that is being prepared from one generation of a classic group."""

    def __init__(self, classic_group: ClassicGroup, topics: TopicResolver) -> None:
        self.group = ConsumerGroup(classic_group.group_id)
        self.records = EncodedRecords([group_record(classic_group.group_id, None)])
        self.is_running = False
        self.rejection: ApiError | None = None
        """The error that stopped the conversion, if any."""
        self._classic_group = classic_group
        self._generation = classic_group.generation
        self._topics = topics
        self._names = topics.names()
        self._seen: dict[str, tuple[dict[str, bytes], bytes]] = {}
        """The protocol metadata and the assignment that each member had when it was converted."""

    def is_current_for(self, classic_group: ClassicGroup) -> bool:
        """Returns whether this is the same group, still in the same generation, and no topic has been created or deleted."""
        return classic_group is self._classic_group and self._generation == classic_group.generation and self._names is self._topics.names()

    def changed_members(self) -> list[str]:
        """Returns the members that are not converted yet, or that have rejoined, been reassigned or left since their conversion."""
        members = self._classic_group.members
        new = [member_id for member_id, member in members.items() if not self._is_known(member)]
        return new + [member_id for member_id in self._seen if member_id not in members]

    def _is_known(self, member: ClassicMember) -> bool:
        protocols, assignment = self._seen.get(member.member_id, (None, b""))
        return protocols is member.protocols and assignment is member.assignment

    def convert_members(self) -> CooperativeTask:
        """Converts all members, and repeats this for members that change in the meantime."""
        self.is_running = True
        try:
            while self.is_current_for(self._classic_group) and (changed := self.changed_members()):
                yield from for_each(changed, self._convert_member, us_each=US_PER_MEMBER)
        except ApiError as error:
            self.rejection = error
        finally:
            self.is_running = False

    def _convert_member(self, member_id: str) -> None:
        """Converts one member in its current state. Raises `ApiError` if it cannot be a member of a consumer group."""
        member = self._classic_group.members.get(member_id)
        if member is None:
            self._seen.pop(member_id, None)
            self._put(*removal_of_member(member_id))
            return
        try:
            self._put(*self._changes(member))
        except DecodeError as error:
            raise not_a_consumer_group(self._classic_group, f"the metadata of member {member_id} cannot be converted: {error}") from None
        self._seen[member_id] = member.protocols, member.assignment

    def _put(self, *changes: Change) -> None:
        for change in changes:
            self.group.apply(change)
            self.records.add(encode(self.group.group_id, change))

    def _changes(self, member: ClassicMember) -> Iterable[Change]:
        subscription = read_subscription(member.protocols[self._classic_group.protocol or next(iter(member.protocols))])
        held = _partitions_of(member, self._topics, self._classic_group.protocol)
        described = Member(
            instance_id=member.group_instance_id,
            rack_id=subscription.rack_id,
            client_id=member.client_id,
            client_host=member.client_host,
            topics=tuple(sorted(set(subscription.topics))),
            rebalance_timeout_ms=member.rebalance_timeout_ms,
            classic=ClassicProtocols(session_timeout_ms=member.session_timeout_ms, protocols=tuple(member.protocols.items())),
        )
        return MemberChange(member.member_id, described), *self._assignment_changes(member.member_id, held)

    def _assignment_changes(self, member_id: str, held: Partitions) -> tuple[Change, Change]:
        epoch = self._generation
        current_assignment = CurrentAssignment(epoch=epoch, previous_epoch=epoch, assigned=dict.fromkeys(sorted(held), epoch))
        return TargetChange(member_id, held), CurrentAssignmentChange(member_id, current_assignment)

    def remove_duplicate_owners(self) -> None:
        """Keeps each partition only with its first owner, because the leader of a classic group can assign it to several members."""
        taken: set[PartitionKey] = set()
        for member_id in self._classic_group.members:
            held = self.group.target(member_id)
            if not taken.isdisjoint(held):
                self._put(*self._assignment_changes(member_id, held - taken))
            taken |= held


def _partitions_of(member: ClassicMember, topics: TopicResolver, assignor: str | None) -> Partitions:
    """Returns the partitions of a classic member. While it waits for an assignment, these are the ones that it reports as owned."""
    if not member.assignment:
        return keys_of(read_subscription(next(iter(member.protocols.values()))).owned_partitions, topics)
    assignment = read_assignment(member.assignment)
    if assignment.user_data and assignor not in CLIENTS_ASSIGNORS:
        raise DecodeError("its custom assignor stores user data in assignments")
    return keys_of(assignment.assigned_partitions, topics)
