"""A consumer group becomes a classic group again, when the last member of the new protocol has gone and the others have reached one epoch.

It is of that generation, and rebalances so that it has a leader. Apache Kafka does not wait for the epoch: members that are behind then
lose what they have, and read again what they had not committed. `group.consumer.migration.policy` may forbid it: the group then stays as it
is. An empty one becomes a classic group whatever that says.

What a large group is to become is worked out between all else, and written in one step if nothing has changed meanwhile; else that begins
anew. Until then it is a consumer group, whose members keep what they have.

Sources: KIP-848; Apache Kafka's GroupMetadataManager and ClassicGroup.fromConsumerGroup.
"""

from __future__ import annotations

from collections.abc import Generator

import attrs

from raftkafka.base.errors import ApiError
from raftkafka.base.slices import ALONE, AT_ONCE_US, Work, for_each, run_through
from raftkafka.coordinator.records import EncodedRecords
from raftkafka.coordinator.runtime import Committed
from raftkafka.coordinator.timers import Instant
from raftkafka.group.classic_group import ClassicGroup
from raftkafka.group.classic_group import Member as ClassicMember
from raftkafka.group.consumer.changes import Change, encode
from raftkafka.group.consumer.consumer_group import ConsumerGroup
from raftkafka.group.consumer.values import ClassicProtocols, Member
from raftkafka.group.consumer.watch import cancel_timers
from raftkafka.group.consumer_protocol import CONSUMER_PROTOCOL_TYPE, write_assignment
from raftkafka.group.context import TopicResolver
from raftkafka.group.group_table import GroupTable
from raftkafka.group.rebalance import prepare_rebalance, watch_members
from raftkafka.group.records import GroupMetadata, group_record

US_PER_MEMBER, US_PER_REMOVAL = 40, 8
"""About how long it takes to describe a member as a classic one, and to encode a record that takes away what there is of it."""
US_PER_WRITTEN = 8
"""About how long it takes, for each member, to put the new group together, and to write it in the place of the old one."""


def end(table: GroupTable, group: ConsumerGroup, instant: Instant) -> None:
    """Takes away an empty consumer group, so that a classic one can have its place; its offsets stay. Raises `ApiError`."""
    assert group.is_empty, "a group was taken away with members in it"
    table.append([encode(group.group_id, change) for change in group.removal()], lambda error, _: None, instant)


def becomes_classic(table: GroupTable, group: ConsumerGroup) -> bool:
    """Whether only classic members are in the group, have all reached its epoch, and may be a classic group."""
    return (
        group.has_only_classic_members
        and table.consumer_settings(group.group_id).migration_policy.allows_downgrade
        and len(group.members) <= table.settings.max_size
        and group.epoch == group.target_epoch
        and all(group.holding(member_id).is_at(group.epoch) for member_id in group.members)
        and bool(_common_protocols(group))
    )


def _common_protocols(group: ConsumerGroup) -> set[str]:
    return set.intersection(*({name for name, _ in _classic(member).protocols} for member in group.members.values()))


def takes_long(group: ConsumerGroup) -> bool:
    """Whether it takes too long for one step to convert the group."""
    return (US_PER_MEMBER + 3 * US_PER_REMOVAL) * len(group.members) > AT_ONCE_US


def convert_in_bits(table: GroupTable, group: ConsumerGroup, why: str) -> None:
    """Begins to make a large group that `becomes_classic` one, unless that is under way."""
    if not group.pace.is_converting:
        group.pace.is_converting = True
        table.work_on(_convert_in_bits(table, group, why))


def _convert_in_bits(table: GroupTable, group: ConsumerGroup, why: str) -> Work:
    try:
        while table.consumers.get(group.group_id) is group and becomes_classic(table, group):
            seen = group.copy()
            successor = yield from _successor(seen, seen, table.topics, table.now())
            yield ALONE
            if group == seen:
                _succeed(table, group, successor, why, table.reporting(group.group_id), table.now())
                yield US_PER_WRITTEN * len(seen.members)
                return
    except ApiError as error:
        table.report_refusal(group.group_id, error)  # the next heartbeat begins anew
    finally:
        group.pace.is_converting = False


def convert_to_classic(
    table: GroupTable, group: ConsumerGroup, after: ConsumerGroup, why: str, committed: Committed, instant: Instant
) -> None:
    """Makes the members that are left (`after`) a classic group, which rebalances. Raises `ApiError` when the log refuses."""
    _succeed(table, group, run_through(_successor(group, after, table.topics, instant)), why, committed, instant)


@attrs.frozen
class _Successor:
    """The classic group, and the records that put it in the place of the consumer group."""

    machine: ClassicGroup
    records: EncodedRecords


def _successor(group: ConsumerGroup, after: ConsumerGroup, topics: TopicResolver, instant: Instant) -> Generator[int, None, _Successor]:
    draft = ClassicGroup(group.group_id, GroupMetadata(protocol_type=CONSUMER_PROTOCOL_TYPE, generation=after.epoch))
    records = EncodedRecords()

    def remove(change: Change) -> None:
        records.add(encode(group.group_id, change))

    def add(member_id: str) -> None:
        draft.add(_as_classic_member(after, member_id, topics))

    yield from for_each(group.removal(), remove, us_each=US_PER_REMOVAL)
    yield from for_each(sorted(after.members), add, us_each=US_PER_MEMBER)
    yield ALONE
    draft.protocol = draft.select_protocol()
    draft.state_timestamp_ms = instant.wall_ms
    metadata = draft.metadata({member.member_id: member.assignment for member in draft.members.values()})
    records.add(group_record(group.group_id, metadata))
    machine = ClassicGroup(group.group_id, metadata)
    for member_id, member in machine.members.items():
        member.protocols = draft.members[member_id].protocols
    yield US_PER_WRITTEN * len(after.members)
    return _Successor(machine, records)


def _succeed(table: GroupTable, group: ConsumerGroup, successor: _Successor, why: str, committed: Committed, instant: Instant) -> None:
    machine = successor.machine
    member_ids = list(group.members)
    table.append(successor.records, committed, instant)
    table.machines[group.group_id] = machine
    for member_id in member_ids:
        cancel_timers(table, group.group_id, member_id)
    table.observe("group-is-classic", group=group.group_id, generation=machine.generation, members=len(machine.members))
    prepare_rebalance(table, machine, f"the group has become a classic one: {why}", instant)
    table.work_on(watch_members(table, machine))


def _as_classic_member(group: ConsumerGroup, member_id: str, topics: TopicResolver) -> ClassicMember:
    member = group.members[member_id]
    classic = _classic(member)
    return ClassicMember(
        member_id=member_id,
        group_instance_id=member.instance_id,
        client_id=member.client_id,
        client_host=member.client_host,
        rebalance_timeout_ms=member.rebalance_timeout_ms,
        session_timeout_ms=classic.session_timeout_ms,
        protocols=dict(classic.protocols),
        assignment=write_assignment(group.holding(member_id).assigned, topics, classic.protocols[0][1]),
    )


def _classic(member: Member) -> ClassicProtocols:
    assert member.classic is not None, "a member of the new protocol is in a group that becomes a classic one"
    return member.classic
