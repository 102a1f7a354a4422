"""Searches the group coordinator: members of both protocols, offset commits in and outside transactions, deletions, expiry and failovers.

It checks that no partition has two owners, that fetched offsets follow from the committed log, that every deleted offset had a reason, and
that the state equals the log. At the end, the groups must become stable, and stay so across a failover.

Sources: KIP-211 (offset expiry), KIP-447 (stable offsets), KIP-496 (OffsetDelete), KIP-848.
"""

from __future__ import annotations

import random
from collections.abc import Callable
from typing import Any

from raftkafka.base.ids import TopicPartition
from raftkafka.base.rules import Rules
from raftkafka.config.broker import BrokerSettings
from raftkafka.config.group import GroupConfig
from raftkafka.coordinator.records import LogEntry, LogRecord, TransactionEnd
from raftkafka.group.coordinator import GroupCoordinator
from raftkafka.group.records import CommittedOffset, decode_offset, is_offset_key, read_offset
from raftkafka.group.state import GroupState
from raftkafka.protocol.messages.delete_groups import DeleteGroupsRequest
from raftkafka.protocol.messages.offset_commit import OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic
from raftkafka.protocol.messages.offset_delete import OffsetDeleteRequest, OffsetDeleteRequestPartition, OffsetDeleteRequestTopic
from raftkafka.protocol.messages.offset_fetch import OffsetFetchRequest, OffsetFetchRequestGroup, OffsetFetchRequestTopics
from raftkafka.protocol.messages.txn_offset_commit import (
    TxnOffsetCommitRequest,
    TxnOffsetCommitRequestPartition,
    TxnOffsetCommitRequestTopic,
)
from raftkafka.simulation.components.coordinator_host import PARTITION, CoordinatorHost
from raftkafka.simulation.components.group_members import (
    HEARTBEAT_INTERVAL_MS,
    REBALANCE_TIMEOUT_MS,
    SESSION_TIMEOUT_MS,
    ClassicMember,
    ConsumerMember,
    GroupWorld,
    Member,
)
from raftkafka.simulation.components.walk import Walk, require, require_equal
from raftkafka.simulation.invariants.load_checker import contents_of, replay

STEPS = 150
TOPICS = ("orders", "clicks")
PRODUCER_IDS = (1, 2)
RETENTION_MS = 60_000
EXPIRY_INTERVAL_MS = 7_000
SETTLING_MS = 6 * (SESSION_TIMEOUT_MS + REBALANCE_TIMEOUT_MS)
NO_OFFSET = -1
STATE_CHECK_SHARE = 0.03
MEMBER_KINDS: tuple[list[type[Member]], ...] = ([ClassicMember], [ConsumerMember], [ClassicMember, ConsumerMember])

OffsetKey = tuple[str, TopicPartition]


def run_seed(seed: int, disabled_rules: Rules) -> None:
    """Runs one seed. Raises `Violation` if the coordinator is wrong, or if a group does not become stable."""
    walk = Walk("groups", seed)
    with walk.running():
        search = GroupSearch(walk, disabled_rules)
        walk.run(search.operations(), search.check, steps=STEPS)
        search.settle()


class GroupSearch:
    """A group coordinator, its members and its other clients."""

    def __init__(self, walk: Walk, disabled_rules: Rules) -> None:
        self._walk = walk
        self._rng = rng = walk.rng
        self._settings = BrokerSettings(
            disabled_rules=disabled_rules,
            group_initial_rebalance_delay_ms=rng.choice((0, 3_000)),
            offsets_retention_minutes=RETENTION_MS // 60_000,
            offsets_retention_check_interval_ms=EXPIRY_INTERVAL_MS,
        )
        self._host = host = CoordinatorHost(walk, self._make_coordinator)
        self._world = GroupWorld(walk, host)
        for topic in TOPICS:
            self._world.set_partition_count(topic, rng.randint(1, 4))
        self._groups = rng.choice((["g"], ["g"], ["g", "h"]))
        self._kinds = rng.choice(MEMBER_KINDS)
        self._world.mixes_protocols = len(self._kinds) > 1
        self._members: list[Member] = []
        for number in range(rng.randint(1, 4)):
            instance_id = f"instance-{number}" if walk.chance(0.35) else None
            self._members.append(
                rng.choice(self._kinds)(self._world, f"m{number}", group=rng.choice(self._groups), instance_id=instance_id)
            )
            self._members[-1].subscribe([TOPICS[0]])
        self._stopped: set[Member] = set()
        self._offset_count = 0
        self._offsets: dict[OffsetKey, list[LogRecord]] = {}
        """The records of each offset, including tombstones and transactional records."""
        self._markers: list[TransactionEnd] = []
        self._deleting: str | None = None
        """The group whose offsets an operator is deleting in the current call."""
        self._used_ms: dict[str, int] = {}
        """When each group last had a confirmed member."""
        self._has_changed_subscriptions = False
        host.on_append, host.on_truncation = self._check_record, self._forget_truncated
        host.start()

    def operations(self) -> dict[Callable[[], None], float]:
        return {
            **self._host.operations(),
            self._poll: 25,
            self._run_normally: 5,
            self._pass_time: 2,
            self._restart_member: 1.5,
            self._stop_member: 1.5,
            self._subscribe: 1,
            self._change_topic: 1,
            self._commit: 5,
            self._commit_as_zombie: 1,
            self._commit_in_transaction: 3,
            self._end_transaction: 2,
            self._fetch: 5,
            self._delete: 1,
        }

    def check(self) -> None:
        """Checks that no two members own a partition, and sometimes the coordinator's state."""
        owners: dict[object, Member] = {}
        for member in self._members:
            membership = member.membership
            if not membership.is_live(self._host.now_ms):
                continue
            # In a classic group, a member learns of a rebalance only with its next heartbeat.
            generation = membership.epoch if isinstance(member, ClassicMember) else None
            self._used_ms[member.group] = max(self._used_ms.get(member.group, 0), membership.confirmed_ms or 0)
            for partition in member.partitions:
                other = owners.setdefault((member.group, generation, partition), member)
                require(other is member, "one-owner", f"{member.name} and {other.name} both own {partition}")
        if self._walk.chance(STATE_CHECK_SHARE):
            self._check_state()

    def settle(self) -> None:
        """Lets the members work without faults. They must share all partitions, and a failover must not disturb them."""
        self._walk.note("the faults end")
        self._world.loses_responses = False
        for _ in range(SETTLING_MS // HEARTBEAT_INTERVAL_MS):
            self._run_for(HEARTBEAT_INTERVAL_MS)
            if not self._unsettled():
                break
        self._run_for(SESSION_TIMEOUT_MS + REBALANCE_TIMEOUT_MS + 2 * HEARTBEAT_INTERVAL_MS)  # Members without partitions may still expire.
        require(not self._unsettled(), "progress", f"a group has not become stable: {self._unsettled()}")
        before = self._epochs()
        self._host.fail_over()
        self._run_for(SESSION_TIMEOUT_MS + 2 * HEARTBEAT_INTERVAL_MS)
        require_equal(self._epochs(), before, "stability", "in a stable group after a failover, the (member id, epoch, partitions) of")
        # As in Apache Kafka, a member's repeated JoinGroup or SyncGroup request replaces the earlier one, which gets no response.
        unanswered = [text for text in self._host.unanswered.values() if " joins " not in text and " syncs " not in text]
        require(not unanswered, "responses", f"the coordinator never responded to {unanswered}")
        self._check_state()
        self._check_members()

    def _make_coordinator(self) -> GroupCoordinator:
        config = GroupConfig(consumer_session_timeout_ms=SESSION_TIMEOUT_MS, consumer_heartbeat_interval_ms=HEARTBEAT_INTERVAL_MS)
        return GroupCoordinator(
            log=self._host,
            topics=self._world,
            scheduler=self._host.scheduler,
            settings=self._settings,
            rng=random.Random(self._rng.getrandbits(32)),
            group_config=lambda group_id: config,
            session_lost=lambda now_ms: self._host.is_session_lost,
        )

    # Members

    def _running(self) -> list[Member]:
        return [member for member in self._members if member not in self._stopped]

    def _poll(self) -> None:
        if running := self._running():
            self._rng.choice(running).poll()

    def _run_normally(self) -> None:
        self._run_for(self._rng.choice((1, 1, 1, 1, 2, 4, 24)) * HEARTBEAT_INTERVAL_MS)

    def _run_for(self, duration_ms: int) -> None:
        """Lets time pass while the running members poll. One that is not yet confirmed does not wait for its next heartbeat."""
        for _ in range(duration_ms // HEARTBEAT_INTERVAL_MS):
            self._host.settle()
            self._host.advance(HEARTBEAT_INTERVAL_MS)
            for attempt in range(3):
                for member in self._running():
                    if attempt == 0 or member.membership.confirmed_ms is None:
                        member.poll()
                self._host.settle()
            self.check()

    def _pass_time(self) -> None:
        duration_ms = self._rng.choice((50, 1_000, 6_000, 12_000, 50_000))
        self._walk.note(f"{duration_ms} ms pass")
        self._host.advance(duration_ms, settles=self._walk.chance(0.7))

    def _restart_member(self) -> None:
        member = self._rng.choice(self._members)
        self._walk.note(f"{member.name} restarts")
        self._stopped.discard(member)
        member.restart()

    def _stop_member(self) -> None:
        member = self._rng.choice(self._members)
        self._stopped.add(member)
        if self._walk.chance(0.6):
            member.leave()
        else:
            self._walk.note(f"{member.name} crashes")
            member.restart()

    def _subscribe(self) -> None:
        member = self._rng.choice(self._members)
        if isinstance(member, ConsumerMember) or member.instance_id is None:  # As in Kafka, a static classic member cannot rely on it.
            self._has_changed_subscriptions = True
            member.subscribe(self._rng.sample(TOPICS, self._rng.randint(1, 2)))
            self._walk.note(f"{member.name} subscribes to {member.topics}")

    def _change_topic(self) -> None:
        world, topic = self._world, self._rng.choice(TOPICS)
        topic_id = world.id_of(topic)
        count = 0 if topic in world.counts and self._walk.chance(0.3) else world.partition_count(topic) + 1
        self._walk.note(f"topic {topic} has {count} partitions")
        world.set_partition_count(topic, count)
        if not count and topic_id is not None:
            self._host.coordinator.topics_deleted({topic: topic_id}, *self._host.time)

    def _unsettled(self) -> str:
        """Returns why a group does not have exactly one running owner for each subscribed partition, or an empty string."""
        for group in self._groups:
            members = [member for member in self._running() if member.group == group]
            wanted = {
                (topic, index) for member in members for topic in member.topics for index in range(self._world.partition_count(topic))
            }
            owned = [partition for member in members for partition in member.partitions if partition[0] in member.topics]
            if sorted(owned) != sorted(wanted) or not all(member.membership.is_live(self._host.now_ms) for member in members):
                return f"the members of {group} own { {member.name: member.partitions for member in members} } of {sorted(wanted)}"
        return ""

    def _epochs(self) -> dict[str, object]:
        return {member.name: (member.membership.member_id, member.membership.epoch, member.partitions) for member in self._running()}

    def _check_members(self) -> None:
        """Checks that the coordinator has removed every member whose process is gone."""
        for group_id in self._groups:
            table = self._host.coordinator.table(group_id)
            group = table.consumers.get(group_id) or table.find(group_id)
            expected = sorted(member.membership.member_id for member in self._running() if member.group == group_id)
            require_equal(sorted(() if group is None else group.members), expected, "members", f"the list of members of {group_id}")

    def _check_state(self) -> None:
        table = self._host.coordinator.active_table(PARTITION, self._host.leader_epoch)
        if table is not None:
            logged = replay(GroupState(), self._host.entries)
            require_equal(
                contents_of(table.state), contents_of(logged), "coordinator-state", "compared with the log, the coordinator's state"
            )

    # Offsets

    def _draw_key(self) -> OffsetKey:
        return self._rng.choice(self._groups), TopicPartition(self._rng.choice((TOPICS[0], *TOPICS)), self._rng.choice((0, 0, 1)))

    def _commit(self) -> None:
        (group, partition), member = self._draw_key(), self._rng.choice(self._members)
        if self._walk.chance(0.8):
            self._send_commit((member.group, partition), member.membership.member_id, member.membership.epoch, member.instance_id)
        else:
            self._send_commit((group, partition), "", -1, None)

    def _commit_as_zombie(self) -> None:
        """Commits with a generation of a classic group that a later one has replaced."""
        member = self._rng.choice(self._members)
        current = member.membership
        if self._kinds == [ClassicMember] and current.is_live(self._host.now_ms) and current.epoch > 1:
            key = member.group, self._draw_key()[1]
            self._send_commit(key, current.member_id, current.epoch - 1, member.instance_id, is_stale=True)

    def _send_commit(self, key: OffsetKey, member_id: str, epoch: int, instance_id: str | None, *, is_stale: bool = False) -> None:
        group, (topic, index) = key
        self._offset_count += 1
        offset = self._offset_count
        partitions = [OffsetCommitRequestPartition(partition_index=index, committed_offset=offset)]
        request = OffsetCommitRequest(
            group_id=group,
            generation_id_or_member_epoch=epoch,
            member_id=member_id,
            group_instance_id=instance_id,
            topics=[OffsetCommitRequestTopic(name=topic, partitions=partitions)],
        )
        text = f"{member_id or 'an operator'} commits {offset} for {group} {topic}-{index} in epoch {epoch}"
        self._world.call(self._host.coordinator.offset_commit, request, 9, text, self._commit_check(key, offset, is_stale=is_stale))

    def _commit_check(self, key: OffsetKey, offset: int, *, producer_id: int = -1, is_stale: bool = False) -> Callable[[Any], None]:
        def check(response: Any) -> None:
            if not response.topics[0].partitions[0].error_code:
                require(not is_stale, "stale-commit", f"offset {offset} was accepted from an earlier generation")
                records = [each for each in self._offsets.get(key, ()) if each.offset < self._host.committed_end]
                committed = [(each.producer_id, value.offset) for each in records if (value := _value_of(each)) is not None]
                require(
                    (producer_id, offset) in committed, "responses", f"no committed record has offset {offset} of producer {producer_id}"
                )

        return check

    def _commit_in_transaction(self) -> None:
        group, (topic, index) = key = self._draw_key()
        self._offset_count += 1
        producer_id, offset = self._rng.choice(PRODUCER_IDS), self._offset_count
        partitions = [TxnOffsetCommitRequestPartition(partition_index=index, committed_offset=offset)]
        request = TxnOffsetCommitRequest(
            transactional_id="t",
            group_id=group,
            producer_id=producer_id,
            topics=[TxnOffsetCommitRequestTopic(name=topic, partitions=partitions)],
        )
        text = f"producer {producer_id} commits {offset} for {group} {topic}-{index} in its transaction"
        self._world.call(
            self._host.coordinator.txn_offset_commit, request, 3, text, self._commit_check(key, offset, producer_id=producer_id)
        )

    def _end_transaction(self) -> None:
        producer_id, commits, (now_ms, wall_ms) = self._rng.choice(PRODUCER_IDS), self._walk.chance(0.6), self._host.time
        self._host.coordinator.end_transaction(
            PARTITION,
            producer_id=producer_id,
            producer_epoch=0,
            commits=commits,
            coordinator_epoch=0,
            has_own_epoch=False,
            done=self._host.expect(f"producer {producer_id} {'commits' if commits else 'aborts'}", lambda error: None),
            now_ms=now_ms,
            wall_ms=wall_ms,
        )

    def _fetch(self) -> None:
        """Fetches an offset, which must follow from the log at some high watermark between the request and its response."""
        group, (topic, index) = key = self._draw_key()
        since = self._host.committed_end
        is_stable = self._walk.chance(0.5)
        text = f"a client fetches the {'stable ' if is_stable else ''}offset of {group} {topic}-{index}"

        def check(response: Any) -> None:
            if response.groups[0].error_code:
                return
            result = response.groups[0].topics[0].partitions[0]
            if result.error_code:
                return
            states = [self._offset_at(key, end) for end in range(since, self._host.committed_end + 1)]
            allowed = [NO_OFFSET if value is None else value.offset for value, is_pending in states if not (is_stable and is_pending)]
            allowed += [NO_OFFSET for value, _ in states if value is not None and value.topic_id != self._world.id_of(topic)]
            require(
                result.committed_offset in allowed, "fetched-offset", f"{text} and gets {result.committed_offset}, not one of {allowed}"
            )

        topics = [OffsetFetchRequestTopics(name=topic, partition_indexes=[index])]
        request = OffsetFetchRequest(groups=[OffsetFetchRequestGroup(group_id=group, topics=topics)], require_stable=is_stable)
        self._world.call(self._host.coordinator.offset_fetch, request, 9, text, check)

    def _delete(self) -> None:
        group, (topic, index) = self._draw_key()
        self._deleting, coordinator = group, self._host.coordinator
        if self._walk.chance(0.5):
            self._world.call(coordinator.delete_groups, DeleteGroupsRequest(groups_names=[group]), 2, f"{group} is deleted", lambda _: None)
        else:
            topics = [OffsetDeleteRequestTopic(name=topic, partitions=[OffsetDeleteRequestPartition(partition_index=index)])]
            text = f"the offset of {group} {topic}-{index} is deleted"
            self._world.call(coordinator.offset_delete, OffsetDeleteRequest(group_id=group, topics=topics), 0, text, lambda _: None)
        self._deleting = None

    def _offset_at(self, key: OffsetKey, end_offset: int) -> tuple[CommittedOffset | None, bool]:
        """Returns an offset according to the log below `end_offset`, and whether an open transaction is about to replace it."""
        is_pending = False
        for record in reversed(self._offsets.get(key, ())):
            if record.offset >= end_offset:
                continue
            if record.producer_id < 0:
                return _value_of(record), is_pending
            ends = (each for each in self._markers if each.producer_id == record.producer_id and record.offset < each.offset < end_offset)
            marker = next(ends, None)
            if marker is None:
                is_pending = True
            elif marker.commits:
                return _value_of(record), is_pending
        return None, is_pending

    def _forget_truncated(self) -> None:
        end_offset = len(self._host.entries)
        self._markers = [each for each in self._markers if each.offset < end_offset]
        self._offsets = {key: [each for each in records if each.offset < end_offset] for key, records in self._offsets.items()}

    def _check_record(self, entry: LogEntry) -> None:
        if isinstance(entry, TransactionEnd):
            self._markers.append(entry)
        elif is_offset_key(entry.key):
            group, partition, value = read_offset(entry.key, entry.value)
            if value is None:
                self._check_tombstone(group, partition, entry.offset)
            self._offsets.setdefault((group, partition), []).append(entry)

    def _check_tombstone(self, group: str, partition: TopicPartition, end_offset: int) -> None:
        """Checks that the coordinator may delete an offset now."""
        name = f"the offset of {group} {partition.topic}-{partition.partition}"
        self._walk.note(f"the log gets a tombstone for {name}")
        value, is_pending = self._offset_at((group, partition), end_offset)
        if value is None or value.topic_id != self._world.id_of(partition.topic):
            return
        now_ms, wall_ms = self._host.time
        for member in self._members:
            is_reader = member.group == group and partition.topic in member.topics and member.membership.is_live(now_ms)
            require(not is_reader, "offset-deletion", f"{name} was deleted while {member.name} subscribes to the topic")
        if self._deleting != group:
            require(not is_pending, "offset-expiry", f"{name} has expired during a transaction that commits it")
            # As in Apache Kafka, the retention of an empty classic group counts from when it became empty, whatever is committed later.
            is_old = wall_ms - value.commit_timestamp_ms >= RETENTION_MS
            is_unused = now_ms - self._used_ms.get(group, 0) >= RETENTION_MS
            is_due = is_old or (is_unused and ClassicMember in self._kinds)
            require(is_due, "offset-expiry", f"{name} has expired before its retention")
            if self._kinds == [ClassicMember] and partition.topic == TOPICS[0] and not self._has_changed_subscriptions:
                require(is_unused, "offset-expiry", f"{name} has expired, although its group had a member within the retention")


def _value_of(record: LogRecord) -> CommittedOffset | None:
    return None if record.value is None else decode_offset(record.value)
