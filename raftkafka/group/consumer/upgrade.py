"""Converts a classic group to a consumer group when the first member that uses the consumer protocol joins.

Every member keeps its partitions, and the generation becomes the group epoch. Members with a pending JoinGroup or SyncGroup are told to
rejoin. `group.consumer.migration.policy` may forbid the upgrade, but an empty group is converted regardless of the policy.

The members are converted a few at a time. Meanwhile a large group keeps working as a classic group, and the joining member gets
COORDINATOR_LOAD_IN_PROGRESS. When that member retries, the prepared records are written in one short step.

Sources: KIP-848; Apache Kafka's GroupMetadataManager and ConsumerGroup.fromClassicGroup.
"""

from __future__ import annotations

from raftkafka.base.errors import ApiError, ErrorCode
from raftkafka.coordinator.records import EncodedRecords
from raftkafka.group.classic_group import ClassicGroup, ClassicGroupState, SendResponse
from raftkafka.group.consumer.consumer_group import ConsumerDraft, ConsumerGroup
from raftkafka.group.consumer.upgrade_plan import Upgrade, not_a_consumer_group
from raftkafka.group.consumer_protocol import CONSUMER_PROTOCOL_TYPE
from raftkafka.group.group_table import GroupTable, heartbeat_key, join_key, sync_key
from raftkafka.group.modern.changes import EpochChange, TargetEpochChange
from raftkafka.group.modern.target import metadata_hash
from raftkafka.group.modern.values import INITIAL_GROUP_EPOCH
from raftkafka.group.records import group_record


def open_for_join(table: GroupTable, group_id: str) -> ConsumerDraft:
    """Returns a draft of the consumer group to join. It creates the group, or upgrades a classic group, if necessary.

    Raises GROUP_ID_NOT_FOUND if a classic group with members cannot be upgraded, and COORDINATOR_LOAD_IN_PROGRESS while the upgrade of a
    large group is being prepared.
    """
    group = table.consumers.get(group_id)
    if group is not None:
        return ConsumerDraft(group)
    classic_group = table.find(group_id)
    if classic_group is not None and classic_group.state is not ClassicGroupState.EMPTY:
        return _upgraded(table, classic_group)
    is_written = table.state.groups.get(group_id) is not None
    return ConsumerDraft(ConsumerGroup(group_id), first=EncodedRecords([group_record(group_id, None)]) if is_written else None)


def _upgraded(table: GroupTable, classic_group: ClassicGroup) -> ConsumerDraft:
    rejection = _rejection(table, classic_group)
    if rejection:
        raise not_a_consumer_group(classic_group, rejection)
    upgrade = table.upgrades.get(classic_group.group_id)
    if upgrade is None or not upgrade.is_current_for(classic_group):
        upgrade = table.upgrades[classic_group.group_id] = Upgrade(classic_group, table.topics)
    if not upgrade.is_running:
        table.run_task(upgrade.convert_members(), at_once=True)
    if upgrade.rejection is not None:
        del table.upgrades[classic_group.group_id]  # the group may have changed by the next attempt
        raise upgrade.rejection
    if upgrade.changed_members():
        raise ApiError(
            ErrorCode.COORDINATOR_LOAD_IN_PROGRESS,
            f"Group {classic_group.group_id} is being upgraded to a consumer group. Retry the request.",
        )
    upgrade.remove_duplicate_owners()
    draft = ConsumerDraft(upgrade.group, first=upgrade.records)
    epoch = max(classic_group.generation, INITIAL_GROUP_EPOCH)  # the group may not have completed its first rebalance
    draft.put(EpochChange(epoch, metadata_hash(upgrade.group.topics, table.topics)), TargetEpochChange(classic_group.generation))
    return draft


def _rejection(table: GroupTable, classic_group: ClassicGroup) -> str:
    if table.settings.group_consumer_migration_policy.lower() not in ("upgrade", "bidirectional"):
        return "online upgrade is disabled"
    if classic_group.protocol_type != CONSUMER_PROTOCOL_TYPE:
        return "the group does not use the consumer embedded protocol"
    if len(classic_group.members) > table.settings.group_consumer_max_size:
        return "the group size exceeds the consumer group maximum size"
    return ""


def retire_classic_group(table: GroupTable, group_id: str) -> None:
    """Discards the in-memory state of an upgraded classic group, and tells members with pending requests to rejoin."""
    classic_group = table.discard_classic_group(group_id)
    if classic_group is None:
        return
    for key in (join_key(group_id), sync_key(group_id)):
        table.timers.cancel(key)
    for member_id in (*classic_group.members, *classic_group.pending_members):
        table.timers.cancel(heartbeat_key(group_id, member_id))
    responses: list[SendResponse] = []
    for member in classic_group.members.values():
        responses += member.take_error_responses(ErrorCode.REBALANCE_IN_PROGRESS)
    table.respond_all(responses)
