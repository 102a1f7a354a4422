"""Converts a consumer group back to a classic group when only classic members remain.

The group epoch becomes the generation, so a member that has not reached that epoch gets ILLEGAL_GENERATION and loses its partitions.
`group.consumer.migration.policy` may forbid the downgrade, and the group then stays a consumer group. An empty group is converted
regardless of the policy.

A classic group usually rebalances after the downgrade. Its record then names no leader, so that a new coordinator starts the rebalance
again. No other trace of the departed member is left in the log.

For a large group, a background task prepares the records and writes them in one step. It starts over if the group has changed in the
meantime. Until the write, the group is still a consumer group and its members keep their partitions.

Sources: KIP-848; Apache Kafka's GroupMetadataManager and ClassicGroup.fromConsumerGroup.
"""

from __future__ import annotations

from collections.abc import Generator

import attrs

from raftkafka.base.errors import ApiError
from raftkafka.base.scheduler import INLINE_BUDGET_US, LONG_STEP_NEXT, CooperativeTask, for_each, run_to_completion
from raftkafka.coordinator.records import EncodedRecords
from raftkafka.coordinator.runtime import Committed, ignore_result
from raftkafka.coordinator.timers import Instant
from raftkafka.group.classic_group import ClassicGroup
from raftkafka.group.classic_group import Member as ClassicMember
from raftkafka.group.consumer.changes import Change, encode
from raftkafka.group.consumer.consumer_group import ConsumerGroup
from raftkafka.group.consumer.timer_keys import cancel_timers
from raftkafka.group.consumer.values import ClassicProtocols, Member
from raftkafka.group.consumer_protocol import CONSUMER_PROTOCOL_TYPE, write_assignment
from raftkafka.group.context import TopicResolver
from raftkafka.group.group_table import GroupTable
from raftkafka.group.rebalance import prepare_rebalance, start_session_timers
from raftkafka.group.records import GroupMetadata, group_record

US_PER_MEMBER, US_PER_REMOVAL = 40, 8
"""The estimated CPU time, in microseconds, to convert one member and to encode one tombstone."""
US_PER_WRITTEN = 8
"""The estimated CPU time per member, in microseconds, to build the classic group and to write it."""


def delete_empty_group(table: GroupTable, group: ConsumerGroup, instant: Instant) -> None:
    """Deletes an empty consumer group so that a classic group can take its id. Its offsets are kept. Raises `ApiError`."""
    assert group.is_empty, "a consumer group was deleted while it had members"
    table.append([encode(group.group_id, change) for change in group.removal()], ignore_result, instant)


def can_downgrade(table: GroupTable, group: ConsumerGroup) -> bool:
    """Returns whether the group has only classic members, and a downgrade is allowed."""
    return (
        group.has_only_classic_members
        and table.settings.group_consumer_migration_policy.lower() in ("downgrade", "bidirectional")
        and len(group.members) <= table.settings.group_max_size
    )


def is_large_downgrade(group: ConsumerGroup) -> bool:
    """Returns whether the conversion is too slow for a single step."""
    return (US_PER_MEMBER + 3 * US_PER_REMOVAL) * len(group.members) > INLINE_BUDGET_US


def start_downgrade_task(table: GroupTable, group: ConsumerGroup, reason: str) -> None:
    """Starts the background task that downgrades a large group, unless it is already running."""
    if not group.pacing.is_converting:
        group.pacing.is_converting = True
        table.run_task(_downgrade_in_steps(table, group, reason))


def _downgrade_in_steps(table: GroupTable, group: ConsumerGroup, reason: str) -> CooperativeTask:
    try:
        while table.consumers.get(group.group_id) is group and can_downgrade(table, group):
            seen = group.copy()
            successor = yield from _prepare_downgrade(seen, seen, table.topics, table.now(), rebalances=True)
            yield LONG_STEP_NEXT
            if group == seen:
                _write_downgrade(table, group, successor, reason, table.reporting(group.group_id), table.now())
                yield US_PER_WRITTEN * len(seen.members)
                return
    except ApiError as error:
        table.report_write_failure(group.group_id, error)  # the next heartbeat starts the conversion again
    finally:
        group.pacing.is_converting = False


def convert_to_classic(
    table: GroupTable, group: ConsumerGroup, after: ConsumerGroup, reason: str | None, committed: Committed, instant: Instant
) -> None:
    """Converts the remaining members (`after`) to a classic group, which rebalances if there is a `reason`. Raises `ApiError`."""
    successor = run_to_completion(_prepare_downgrade(group, after, table.topics, instant, rebalances=reason is not None))
    _write_downgrade(table, group, successor, reason, committed, instant)


@attrs.frozen
class _Downgrade:
    """The new classic group, and the records that replace the consumer group with it."""

    classic_group: ClassicGroup
    records: EncodedRecords


def _prepare_downgrade(
    group: ConsumerGroup, after: ConsumerGroup, topics: TopicResolver, instant: Instant, *, rebalances: bool
) -> Generator[int, None, _Downgrade]:
    draft = ClassicGroup(group.group_id, GroupMetadata(protocol_type=CONSUMER_PROTOCOL_TYPE, generation=after.epoch))
    records = EncodedRecords()

    def remove(change: Change) -> None:
        records.add(encode(group.group_id, change))

    def add(member_id: str) -> None:
        draft.add(_as_classic_member(after, member_id, topics))

    yield from for_each(group.removal(), remove, us_each=US_PER_REMOVAL)
    yield from for_each(sorted(after.members), add, us_each=US_PER_MEMBER)
    yield LONG_STEP_NEXT
    draft.protocol = draft.select_protocol()
    draft.state_timestamp_ms = instant.wall_ms
    metadata = draft.metadata({member.member_id: member.assignment for member in draft.members.values()})
    records.add(group_record(group.group_id, attrs.evolve(metadata, leader=None) if rebalances else metadata))
    classic_group = ClassicGroup(group.group_id, metadata)
    for member_id, member in classic_group.members.items():
        member.protocols = draft.members[member_id].protocols
    yield US_PER_WRITTEN * len(after.members)
    return _Downgrade(classic_group, records)


def _write_downgrade(
    table: GroupTable, group: ConsumerGroup, successor: _Downgrade, reason: str | None, committed: Committed, instant: Instant
) -> None:
    classic_group = successor.classic_group
    member_ids = list(group.members)
    table.append(successor.records, committed, instant)
    table.classic_groups[group.group_id] = classic_group
    for member_id in member_ids:
        cancel_timers(table, group.group_id, member_id)
    table.observe(
        "group-downgraded-to-classic", group=group.group_id, generation=classic_group.generation, members=len(classic_group.members)
    )
    if reason is not None:
        prepare_rebalance(table, classic_group, f"downgraded to a classic group: {reason}", instant)
    table.run_task(start_session_timers(table, classic_group))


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
        assignment=write_assignment(group.target(member_id), topics, classic.protocols[0][1]),
    )


def _classic(member: Member) -> ClassicProtocols:
    assert member.classic is not None, "a group is being downgraded while a member uses the consumer protocol"
    return member.classic
