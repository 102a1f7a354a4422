"""Bumps the epoch of a consumer group or share group, and writes its target assignment. The caller supplies the assignor."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from itertools import islice
from typing import Any

import xxhash

from raftkafka.base.errors import ApiError
from raftkafka.base.scheduler import CooperativeTask, run_to_completion
from raftkafka.coordinator.runtime import ignore_result
from raftkafka.coordinator.timers import Instant
from raftkafka.group.context import TopicResolver
from raftkafka.group.group_table import GroupTable
from raftkafka.group.modern.changes import EpochChange, TargetChange, TargetEpochChange
from raftkafka.group.modern.draft import Draft
from raftkafka.group.modern.group import G, ModernGroup
from raftkafka.group.modern.values import Assigning, Partitions

US_PER_TARGET = 40
"""The estimated CPU time, in microseconds, to write one member's target assignment."""
TARGETS_AT_ONCE = 20
"""The number of member targets that one step writes."""


def update_group_epoch(draft: Draft[G, Any], topics: TopicResolver, *, changed: bool, prune: Callable[[], None]) -> None:
    """Bumps the group epoch if the group has `changed`, or if the metadata of its subscribed topics has changed.

    `prune` first removes the entries that such a change may have made obsolete.
    """
    group = draft.group
    if not changed and group.pacing.seen_topics is topics.version():
        return
    prune()
    seen = metadata_hash(group.topics, topics)
    if changed or seen != group.metadata_hash:
        draft.put(EpochChange(group.epoch + 1, seen))


def metadata_hash(wanted: Iterable[str], topics: TopicResolver) -> int:
    """Returns a signed 64-bit hash that changes when a subscribed topic is created, deleted, recreated or gains partitions.

    It is 0 if none of the topics exists, as for a new group.
    """
    existing = [topic_id + topics.partition_count(name).to_bytes(4) for name in sorted(wanted) if (topic_id := topics.id_of(name))]
    value = xxhash.xxh3_64_intdigest(b"".join(existing)) if existing else 0
    return value - (1 << 64) if value >> 63 else value


def assign_now(draft: Draft[G, Any], assigning: Assigning, instant: Instant) -> None:
    """Runs an assignor to completion, and adds its result to the draft as the target assignment of the current group epoch."""
    draft.put(*_changed(draft.group, run_to_completion(assigning)), TargetEpochChange(draft.group.epoch, instant.wall_ms))


def assign_in_background(
    table: GroupTable, group: ModernGroup[Any, Any], assignor: Callable[[], Assigning], report: Callable[[], None], *, overhead_us: int = 0
) -> None:
    """Starts a task that computes the target assignment of a large group, unless one is running. Members keep their old targets meanwhile.

    The task writes the members' targets a few at a time, and writes the target epoch last. Until then, old and new targets are mixed. That
    can cause an unnecessary move but is safe, because a partition of a consumer group stays with its owner until it is revoked. After a
    failover, the new coordinator computes the targets again. `overhead_us` is added to the estimated time for comparing the targets.
    """
    if not group.pacing.is_assigning:
        group.pacing.is_assigning = True
        table.run_task(_assign_in_steps(table, group, assignor, report, overhead_us))


def _assign_in_steps(
    table: GroupTable, group: ModernGroup[Any, Any], assignor: Callable[[], Assigning], report: Callable[[], None], overhead_us: int
) -> CooperativeTask:
    epoch, pacing = group.epoch, group.pacing
    try:
        targets = yield from assignor()
        changes = (change for change in _changed(group, targets) if change.member_id in group.members)
        yield overhead_us + len(targets)
        # Stop early if the group was deleted, or became small enough for a heartbeat to assign it.
        while table.modern_group(group.group_id) is group and group.target_epoch < epoch:
            some: Sequence[TargetChange | TargetEpochChange] = list(islice(changes, TARGETS_AT_ONCE))
            if not some:
                # A static member that replaces another one bumps no epoch, and may have missed its target. The next heartbeat starts anew.
                if group.epoch == epoch and not targets.keys() <= group.members.keys():
                    return
                some = [TargetEpochChange(epoch, table.now().wall_ms)]
            table.append([group.record(change) for change in some], ignore_result, table.now())
            yield US_PER_TARGET * len(some)
        pacing.assigned_ms = pacing.changed_ms = table.now().now_ms
        report()
    except ApiError as error:
        table.report_write_failure(group.group_id, error)  # the next heartbeat starts the task again
    finally:
        pacing.is_assigning = False


def _changed(group: ModernGroup[Any, Any], targets: Mapping[str, Partitions]) -> list[TargetChange]:
    return [TargetChange(member_id, partitions) for member_id, partitions in targets.items() if group.targets.get(member_id) != partitions]
