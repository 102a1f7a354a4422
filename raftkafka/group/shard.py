"""The groups of one partition as a shard of the coordinator runtime: loading them, starting their timers, and unloading them."""

from __future__ import annotations

from collections.abc import Mapping

from raftkafka.base.errors import ErrorCode
from raftkafka.base.ids import TopicId
from raftkafka.base.scheduler import CooperativeTask
from raftkafka.coordinator.timers import Instant
from raftkafka.group.classic_group import ClassicGroupState, SendResponse
from raftkafka.group.group_table import GroupTable
from raftkafka.group.rebalance import prepare_rebalance, schedule_heartbeat, start_session_timers
from raftkafka.group.removal import expire, remove_offsets_of_topics

_EXPIRY_KEY = ("expiry",)

US_PER_GROUP, US_PER_RESTORED_MEMBER = 20, 2
"""The estimated CPU time, in microseconds, to restore one group and one member after loading."""


class GroupShard:
    """Implements `coordinator.runtime.Shard`. Group operations act on its `table`."""

    def __init__(self, table: GroupTable) -> None:
        self.table = table
        self.load = table.state.load
        self.load_transactional = table.state.load_transactional
        self.replay = table.state.replay
        self.committed = table.state.committed
        self.free_memory = table.state.free_memory

    def begin(self, instant: Instant) -> CooperativeTask:
        """Gives every member a full session timeout. Rebalances each classic group that is too large, or whose record names no leader."""
        table = self.table
        yield from table.state.finish_loading()
        for group_id in [group_id for group_id, metadata in table.state.groups.items() if metadata is not None and metadata.members]:
            group = table.find(group_id)
            assert group is not None, "a loaded classic group was not found"
            yield US_PER_GROUP + US_PER_RESTORED_MEMBER * len(group.members)
            yield from start_session_timers(table, group)
            if len(group.members) > table.settings.group_max_size:
                prepare_rebalance(table, group, "the group is larger than group.max.size", table.now())
            elif (stored := table.state.groups.get(group_id)) is not None and stored.leader is None:
                prepare_rebalance(table, group, "the group has not rebalanced since its downgrade", table.now())
        for consumer_group in list(table.consumers.values()):
            from raftkafka.group.consumer.member_timers import start_timers_after_load  # deferred to shorten startup

            yield US_PER_GROUP
            yield from start_timers_after_load(table, consumer_group)
        for share_group in list(table.shares.values()):
            from raftkafka.group.share.heartbeat import start_timers_after_load as start_share_timers  # deferred to shorten startup

            yield US_PER_GROUP
            yield from start_share_timers(table, share_group)
        if table.state.unreadable_count:
            table.observe("group-records-unreadable", count=table.state.unreadable_count)
        table.run_periodically(_EXPIRY_KEY, table.settings.offsets_retention_check_interval_ms, lambda: expire(table), instant)

    def release_parked(self, instant: Instant) -> None:
        """Rejects parked JoinGroup and SyncGroup requests. Their members stay in the group, and can send them again."""
        responses: list[SendResponse] = []
        for group in self.table.classic_groups.values():
            for member in group.members.values():
                if member.awaiting_join is not None or member.awaiting_sync is not None:
                    responses += member.take_error_responses(ErrorCode.NOT_COORDINATOR)
                    # A member sends no heartbeats while it is parked, so its session timer may have run out already.
                    schedule_heartbeat(self.table, group, member, instant)
        self.table.respond_all(responses)

    def end(self, instant: Instant) -> None:
        """Responds to all parked requests with NOT_COORDINATOR, and discards the in-memory classic groups."""
        for group in self.table.classic_groups.values():
            group.transition_to(ClassicGroupState.DEAD, instant.wall_ms)
            for member in group.members.values():
                member.reject_pending(ErrorCode.NOT_COORDINATOR)
        self.table.classic_groups.clear()
        self.table.upgrades.clear()
        self.table.guards.clear()

    def remove_offsets_of_topics(self, topics: Mapping[str, TopicId]) -> None:
        """Starts a background task that removes the offsets of deleted topics."""
        self.table.run_task(remove_offsets_of_topics(self.table, topics))
