"""The members of the group search, for the classic protocol and the consumer protocol. Each `poll` sends the member's next request.

Sources: KIP-62, KIP-345 (static members), KIP-429 (cooperative rebalances), KIP-848 (the consumer protocol).
"""

from __future__ import annotations

from collections.abc import Callable, Collection
from typing import Any

import attrs

from raftkafka.base.errors import ErrorCode
from raftkafka.base.ids import TopicId, random_id
from raftkafka.coordinator.timers import Instant
from raftkafka.group.coordinator import OFFSETS_TOPIC, GroupCoordinator
from raftkafka.protocol.messages.consumer_group_heartbeat import (
    ConsumerGroupHeartbeatRequest,
    ConsumerGroupHeartbeatResponse,
    TopicPartitions,
)
from raftkafka.protocol.messages.heartbeat import HeartbeatRequest, HeartbeatResponse
from raftkafka.protocol.messages.join_group import JoinGroupRequest, JoinGroupRequestProtocol, JoinGroupResponse
from raftkafka.protocol.messages.leave_group import LeaveGroupRequest, MemberIdentity
from raftkafka.protocol.messages.sync_group import SyncGroupRequest, SyncGroupRequestAssignment, SyncGroupResponse
from raftkafka.simulation.components.coordinator_host import PARTITION, CoordinatorHost
from raftkafka.simulation.components.walk import Walk
from raftkafka.simulation.workload.groups.assignor import assign_range, decode_assignment, encode_assignment, encode_subscription
from raftkafka.simulation.workload.metadata_cache import TopicAndPartition

SESSION_TIMEOUT_MS = 10_000
REBALANCE_TIMEOUT_MS = 15_000
HEARTBEAT_INTERVAL_MS = 3_000
LEAVE_EPOCH, STATIC_LEAVE_EPOCH = -1, -2
FORGOTTEN = (ErrorCode.UNKNOWN_MEMBER_ID, ErrorCode.FENCED_INSTANCE_ID, ErrorCode.FENCED_MEMBER_EPOCH, ErrorCode.GROUP_ID_NOT_FOUND)
"""The errors after which a member gives up its partitions, and joins as a new member."""


@attrs.frozen
class _Context:
    api_version: int
    instant: Instant
    client_id: str | None = "search"
    client_host: str = "/127.0.0.1"


class GroupWorld:
    """The topics of the cluster, and the way to the coordinator. It implements `TopicResolver`."""

    def __init__(self, walk: Walk, host: CoordinatorHost[GroupCoordinator]) -> None:
        self.walk = walk
        self.host = host
        self.counts: dict[str, int] = {}
        self.loses_responses = True
        self.mixes_protocols = False
        self._ids: dict[str, TopicId] = {}
        self._names_by_id: dict[TopicId, str] = {}
        self._names: Collection[str] = ()
        self._version = object()

    def call(self, handler: Callable[..., None], request: object, version: int, text: str, on_response: Callable[[Any], None]) -> None:
        """Passes a request to one of the coordinator's handlers."""
        handler(request, _Context(version, Instant(*self.host.time)), self.host.expect(text, on_response))

    def set_partition_count(self, name: str, count: int) -> None:
        """Creates a topic, adds partitions to it, or deletes it if the count is 0."""
        if not count:
            del self._ids[name], self.counts[name]
        else:
            self.counts[name] = count
            if name not in self._ids:
                self._ids[name] = TopicId(random_id(self.walk.rng))
                self._names_by_id[self._ids[name]] = name
        self._version = object()
        if list(self._names) != sorted(self._ids):
            self._names = tuple(sorted(self._ids))

    def name_of(self, topic_id: TopicId) -> str | None:
        name = self._names_by_id.get(topic_id)
        return name if name is not None and self._ids.get(name) == topic_id else None

    def id_of(self, name: str) -> TopicId | None:
        return self._ids.get(name)

    def partition_count(self, name: str) -> int:
        return 1 if name == OFFSETS_TOPIC else self.counts.get(name, 0)

    def names(self) -> Collection[str]:
        return self._names

    def version(self) -> object:
        return self._version


@attrs.define(eq=False, kw_only=True)
class Membership:
    """What a member process knows. `epoch` is the generation or the member epoch."""

    member_id: str = ""
    epoch: int = 0
    is_waiting: bool = False
    confirmed_ms: int | None = None
    """When the member sent the last request with which the coordinator confirmed it as a current member with this subscription."""

    def is_live(self, now_ms: int) -> bool:
        return self.confirmed_ms is not None and now_ms - self.confirmed_ms < SESSION_TIMEOUT_MS


class ClassicMember:
    """An eager member of the classic protocol. As the group's leader, it assigns ranges, and rejoins when the topics change."""

    def __init__(self, world: GroupWorld, name: str, *, group: str, instance_id: str | None) -> None:
        self.name, self.group, self.instance_id = name, group, instance_id
        self.topics: list[str] = []
        self._world = world
        self.restart()

    def restart(self) -> None:
        """Replaces the process, which does not leave the group."""
        self.membership = Membership()
        self.partitions: list[TopicAndPartition] = []
        self._must_join = True
        self._assignments: list[SyncGroupRequestAssignment] | None = None
        """What the member sends in its next SyncGroup request, or None if it has synced."""
        self._protocol: str | None = None
        self._assigned_version: object = None

    def subscribe(self, topics: list[str]) -> None:
        self.topics, self._must_join, self.membership.confirmed_ms = topics, True, None

    def poll(self) -> None:
        if self.membership.is_waiting:
            return
        if self._must_join or self._assigned_version not in (None, self._world.version()):
            self._join()
        elif self._assignments is not None:
            self._sync(self._assignments)
        else:
            request = HeartbeatRequest(generation_id=self.membership.epoch, **self._identity())
            self._call(self._world.host.coordinator.heartbeat, request, 4, "sends a heartbeat", self._heard)

    def leave(self) -> None:
        members = [MemberIdentity(member_id=self.membership.member_id, group_instance_id=self.instance_id)]
        self.restart()
        request = LeaveGroupRequest(group_id=self.group, members=members)
        self._world.call(self._world.host.coordinator.leave_group, request, 5, f"{self.name} leaves", lambda response: None)

    def _join(self) -> None:
        self._must_join = False
        self.partitions = []
        self._assignments = None
        self._assigned_version = None
        self.membership.confirmed_ms = None
        request = JoinGroupRequest(
            session_timeout_ms=SESSION_TIMEOUT_MS,
            rebalance_timeout_ms=REBALANCE_TIMEOUT_MS,
            protocol_type="consumer",
            protocols=[JoinGroupRequestProtocol(name="range", metadata=encode_subscription(self.topics, []))],
            **self._identity(),
        )
        self._call(self._world.host.coordinator.join_group, request, 9, f"joins for {self.topics}", self._joined)

    def _joined(self, response: JoinGroupResponse, sent_ms: int) -> None:
        membership = self.membership
        membership.member_id = response.member_id
        membership.epoch = response.generation_id
        self._protocol = response.protocol_name
        self._assignments = []
        if response.leader == membership.member_id:
            self._assigned_version = self._world.version() if not response.skip_assignment else object()
            assigned = assign_range({each.member_id: bytes(each.metadata) for each in response.members}, self._world.counts)
            self._assignments = [
                SyncGroupRequestAssignment(member_id=key, assignment=encode_assignment(own)) for key, own in assigned.items()
            ]

    def _sync(self, assignments: list[SyncGroupRequestAssignment]) -> None:
        request = SyncGroupRequest(
            generation_id=self.membership.epoch,
            protocol_type="consumer",
            protocol_name=self._protocol,
            assignments=assignments,
            **self._identity(),
        )
        self._call(self._world.host.coordinator.sync_group, request, 5, f"syncs generation {self.membership.epoch}", self._synced)

    def _synced(self, response: SyncGroupResponse, sent_ms: int) -> None:
        self._assignments, self.partitions = None, decode_assignment(bytes(response.assignment))
        self.membership.confirmed_ms = None if self._must_join else sent_ms

    def _heard(self, response: HeartbeatResponse, sent_ms: int) -> None:
        host = self._world.host
        if host.coordinator.active_table(PARTITION, host.leader_epoch) and not self._must_join:  # While loading, it confirms any heartbeat.
            self.membership.confirmed_ms = sent_ms

    def _identity(self) -> dict[str, Any]:
        return {"group_id": self.group, "member_id": self.membership.member_id, "group_instance_id": self.instance_id}

    def _call(self, handler: Callable[..., None], request: object, version: int, text: str, on_success: Callable[[Any, int], None]) -> None:
        membership, sent_ms = self.membership, self._world.host.now_ms
        membership.is_waiting = True

        def on_response(response: Any) -> None:
            membership.is_waiting = False
            if membership is not self.membership:
                return
            code = ErrorCode(response.error_code)
            if code is ErrorCode.NONE and not (self._world.loses_responses and self._world.walk.chance(0.05)):
                on_success(response, sent_ms)
                return
            self._world.walk.note(f"{self.name} gets {code.name if code else 'no response'}")
            if code in FORGOTTEN:
                self.restart()
            elif code is ErrorCode.MEMBER_ID_REQUIRED:
                membership.member_id = response.member_id
            if not isinstance(request, HeartbeatRequest) or code in (ErrorCode.REBALANCE_IN_PROGRESS, ErrorCode.ILLEGAL_GENERATION):
                self._must_join, self.partitions, membership.confirmed_ms = True, [], None

        self._world.call(handler, request, version, f"{self.name} {text}", on_response)


class ConsumerMember:
    """A member of the consumer protocol. It sends all fields only when they may have changed for the coordinator."""

    def __init__(self, world: GroupWorld, name: str, *, group: str, instance_id: str | None) -> None:
        self.name, self.group, self.instance_id = name, group, instance_id
        self.topics: list[str] = []
        self._world = world
        self._uses_regex = world.walk.chance(0.2)
        self._process_count = 0
        self._owned: list[TopicPartitions] = []
        self.restart()

    @property
    def partitions(self) -> list[TopicAndPartition]:
        named = ((self._world.name_of(TopicId(each.topic_id)), each.partitions) for each in self._owned)
        return [(topic, index) for topic, indexes in named if topic is not None for index in indexes]

    def restart(self) -> None:
        """Replaces the process, which does not leave the group."""
        self._process_count += 1
        self._rejoin(f"{self.name}-{self._process_count}")

    def subscribe(self, topics: list[str]) -> None:
        self.topics, self._sends_all, self.membership.confirmed_ms = topics, True, None

    def poll(self) -> None:
        membership = self.membership
        sent_ms = self._world.host.now_ms
        topics = self.topics
        if membership.is_waiting:
            return
        membership.is_waiting = True
        request = self._request(membership.epoch)
        if self._sends_all:
            request.rebalance_timeout_ms, request.topic_partitions = REBALANCE_TIMEOUT_MS, self._owned
            # As in Apache Kafka, a member that upgrades a rebalancing group must subscribe to something, or partitions stay unassigned.
            has_only_regex = self._uses_regex and not self._world.mixes_protocols
            request.subscribed_topic_names = [] if has_only_regex else topics
            request.subscribed_topic_regex = "|".join(topics) if self._uses_regex else None
        self._sends_all = False

        def on_response(response: ConsumerGroupHeartbeatResponse) -> None:
            membership.is_waiting = False
            code = ErrorCode(response.error_code)
            if membership is not self.membership:
                return
            if code is not ErrorCode.NONE or (self._world.loses_responses and self._world.walk.chance(0.05)):
                self._world.walk.note(f"{self.name} gets {code.name if code else 'no response'}")
                self._sends_all = True
                if code in FORGOTTEN:
                    self._rejoin(membership.member_id)
                return
            membership.epoch = response.member_epoch
            membership.confirmed_ms = sent_ms if topics is self.topics else None
            if response.assignment is not None:
                self._owned = [
                    TopicPartitions(topic_id=each.topic_id, partitions=each.partitions) for each in response.assignment.topic_partitions
                ]
                self._sends_all = True
                self._world.walk.note(f"{self.name} gets {self.partitions} in epoch {membership.epoch}")

        text = f"{self.name} sends a heartbeat in epoch {membership.epoch}"
        self._world.call(self._world.host.coordinator.consumer_group_heartbeat, request, 1, text, on_response)

    def leave(self) -> None:
        request = self._request(STATIC_LEAVE_EPOCH if self.instance_id is not None and self._world.walk.chance(0.7) else LEAVE_EPOCH)
        self.restart()
        text = f"{self.name} leaves with epoch {request.member_epoch}"
        self._world.call(self._world.host.coordinator.consumer_group_heartbeat, request, 1, text, lambda response: None)

    def _rejoin(self, member_id: str) -> None:
        self.membership = Membership(member_id=member_id)
        self._owned = []
        self._sends_all = True

    def _request(self, epoch: int) -> ConsumerGroupHeartbeatRequest:
        return ConsumerGroupHeartbeatRequest(
            group_id=self.group, member_id=self.membership.member_id, member_epoch=epoch, instance_id=self.instance_id
        )


Member = ClassicMember | ConsumerMember
