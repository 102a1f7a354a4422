"""A classic group: its members, their pending requests, and the protocol that they agree on.

The state of a rebalance exists only in memory. Only the `GroupMetadata` of the last generation survives a coordinator failover.

```
            first join                all joined or timed out            leader's sync committed
   Empty ──────────────▶ PreparingRebalance ──────────────▶ CompletingRebalance ──────────────▶ Stable
     ▲                      │  ▲      ▲                            │                              │
     └── no members left ───┘  │      └──── join, leave, expiry ───┘                              │
                               └───────────── join with a change, leave, expiry ─────────────────┘
   Dead: the group was removed, or the coordinator has moved
```

Invariants
- If the group has members, `leader` is one of them. Members are kept in the order in which they joined.
- A group instance id belongs to one member (C5).
- Only members of the current generation have an assignment in it (C1), and all of them support `protocol`.

Sources: KIP-134, KIP-345 (static members), KIP-394 (member id required to join), KIP-559, KIP-814; Apache Kafka's `ClassicGroup`.
"""

from __future__ import annotations

import enum
from collections.abc import Callable, Iterable
from functools import partial

import attrs

from raftkafka.base.errors import ApiError, ErrorCode
from raftkafka.group.consumer_protocol import CONSUMER_PROTOCOL_TYPE, subscribed_topics
from raftkafka.group.records import GroupMetadata, MemberMetadata
from raftkafka.protocol.messages.join_group import JoinGroupResponse, JoinGroupResponseMember
from raftkafka.protocol.messages.sync_group import SyncGroupResponse

UNKNOWN_MEMBER_ID = ""
NO_LEADER = ""

JoinDone = Callable[[JoinGroupResponse], None]
SyncDone = Callable[[SyncGroupResponse], None]
SendResponse = Callable[[], None]
"""A callback that sends a prepared response."""


class ClassicGroupState(enum.Enum):
    """The state of a classic group. The values are the names that DescribeGroups and ListGroups return."""

    EMPTY = "Empty"
    PREPARING_REBALANCE = "PreparingRebalance"
    COMPLETING_REBALANCE = "CompletingRebalance"
    STABLE = "Stable"
    DEAD = "Dead"


_ALLOWED_PREVIOUS = {
    ClassicGroupState.EMPTY: (ClassicGroupState.PREPARING_REBALANCE,),
    ClassicGroupState.PREPARING_REBALANCE: (
        ClassicGroupState.STABLE,
        ClassicGroupState.COMPLETING_REBALANCE,
        ClassicGroupState.EMPTY,
    ),
    ClassicGroupState.COMPLETING_REBALANCE: (ClassicGroupState.PREPARING_REBALANCE,),
    ClassicGroupState.STABLE: (ClassicGroupState.COMPLETING_REBALANCE,),
    ClassicGroupState.DEAD: tuple(ClassicGroupState),
}


@attrs.define(eq=False, kw_only=True)
class Member:
    """A member of a classic group. `protocols` maps each protocol name to the member's metadata, in its order of preference."""

    member_id: str
    group_instance_id: str | None
    client_id: str
    client_host: str
    rebalance_timeout_ms: int
    session_timeout_ms: int
    protocols: dict[str, bytes]
    assignment: bytes = b""
    is_new: bool = False
    """True until the member completes its first join. A new member can expire even while its JoinGroup is pending."""
    awaiting_join: JoinDone | None = None
    awaiting_sync: SyncDone | None = None

    @property
    def has_satisfied_heartbeat(self) -> bool:
        """Whether the member is excused from heartbeats because it is waiting for a JoinGroup or SyncGroup response."""
        return not self.is_new and (self.awaiting_join is not None or self.awaiting_sync is not None)

    def complete_join(self, response: JoinGroupResponse) -> None:
        """Responds to the member's pending JoinGroup request, if there is one."""
        for send in self.take_join_response(response):
            send()

    def reject_pending(self, code: ErrorCode, *, member_id: str | None = None) -> None:
        """Responds to the member's pending requests with an error. See `take_error_responses`."""
        for send in self.take_error_responses(code, member_id=member_id):
            send()

    def take_error_responses(self, code: ErrorCode, *, member_id: str | None = None) -> list[SendResponse]:
        """Detaches all pending requests, and returns the callbacks that reject them. JoinGroup gets `member_id`, or the member's own."""
        responses = self.take_join_response(join_error(self.member_id if member_id is None else member_id, code))
        return responses + self.take_sync_response(SyncGroupResponse(error_code=code))

    def take_sync_response(self, response: SyncGroupResponse) -> list[SendResponse]:
        """Detaches the pending SyncGroup request, if any, and returns the callback that responds to it. The caller must run it."""
        done, self.awaiting_sync = self.awaiting_sync, None
        return [] if done is None else [partial(done, response)]

    def take_join_response(self, response: JoinGroupResponse) -> list[SendResponse]:
        """Detaches the pending JoinGroup request, if any, and returns the callback that responds to it. The caller must run it."""
        done, self.awaiting_join = self.awaiting_join, None
        return [] if done is None else [partial(done, response)]


class ClassicGroup:
    """The in-memory state of a classic group. The modules `rebalance`, `joining`, `syncing` and `leaving` drive its transitions."""

    def __init__(self, group_id: str, metadata: GroupMetadata) -> None:
        self.group_id = group_id
        self.state = ClassicGroupState.STABLE if metadata.members else ClassicGroupState.EMPTY
        self.previous_state = ClassicGroupState.DEAD
        self.state_timestamp_ms = metadata.state_timestamp_ms
        self.generation = metadata.generation
        self.protocol_type = metadata.protocol_type or None
        self.protocol = metadata.protocol
        self.leader = metadata.leader
        self.members: dict[str, Member] = {}
        self.static_members: dict[str, str] = {}
        self.pending_members: dict[str, None] = {}
        """Member ids that the coordinator has issued, but that no client has joined with yet (KIP-394)."""
        self.pending_sync: dict[str, None] = {}
        """Members of this generation that have not sent SyncGroup yet."""
        self.new_member_added = False
        for member in metadata.members:
            self.add(_restored(member, metadata.protocol or ""))
        if metadata.leader is not None and metadata.leader in self.members:
            self.leader = metadata.leader
        self.subscribed_topics = self._subscribed_topics()

    # --- members

    def add(self, member: Member) -> None:
        """Adds a new member. The first member becomes the leader."""
        if member.group_instance_id is not None:
            assert member.group_instance_id not in self.static_members, "a static member was added twice"
            self.static_members[member.group_instance_id] = member.member_id
        if self.leader not in self.members:
            self.leader = member.member_id
        self.members[member.member_id] = member
        self.pending_members.pop(member.member_id, None)

    def remove(self, member_id: str) -> None:
        """Removes a member or a pending member. If it was the leader, another member becomes the leader."""
        member = self.members.pop(member_id, None)
        if member is not None and member.group_instance_id is not None:
            self.static_members.pop(member.group_instance_id, None)
        if self.leader == member_id:
            self.leader = next(iter(self.members), None)
        self.pending_members.pop(member_id, None)
        self.pending_sync.pop(member_id, None)

    def replace_static_member(self, old_member_id: str, new_member_id: str) -> Member:
        """Replaces a static member with its new incarnation, and fences the old member id (KIP-345)."""
        old = self.members[old_member_id]
        old.reject_pending(ErrorCode.FENCED_INSTANCE_ID)
        new = attrs.evolve(old, member_id=new_member_id, is_new=False, awaiting_join=None, awaiting_sync=None)
        self.members = {new_member_id if key == old_member_id else key: value for key, value in self.members.items()}
        self.members[new_member_id] = new
        assert new.group_instance_id is not None
        self.static_members[new.group_instance_id] = new_member_id
        if self.leader == old_member_id:
            self.leader = new_member_id
        if old_member_id in self.pending_sync:
            del self.pending_sync[old_member_id]
            self.pending_sync[new_member_id] = None
        return new

    def validate_member(self, member_id: str, group_instance_id: str | None) -> Member:
        """Returns the member that a request names. Raises UNKNOWN_MEMBER_ID or FENCED_INSTANCE_ID."""
        if group_instance_id is not None:
            owner = self.static_members.get(group_instance_id)
            if owner is None:
                raise ApiError(ErrorCode.UNKNOWN_MEMBER_ID)
            if owner != member_id:
                raise ApiError(ErrorCode.FENCED_INSTANCE_ID)
        member = self.members.get(member_id)
        if member is None:
            raise ApiError(ErrorCode.UNKNOWN_MEMBER_ID)
        return member

    def accepts(self, member_id: str, max_size: int) -> bool:
        """Returns whether this member may join without exceeding the maximum group size. Existing members may stay."""
        match self.state:
            case ClassicGroupState.EMPTY | ClassicGroupState.DEAD:
                return True
            case ClassicGroupState.PREPARING_REBALANCE:
                # Count only members that have already rejoined. If the limit was lowered, this evicts the members that rejoin last.
                member = self.members.get(member_id)
                return (member is not None and member.awaiting_join is not None) or self.awaiting_join_count < max_size
            case _:
                return member_id in self.members or len(self.members) < max_size

    @property
    def awaiting_join_count(self) -> int:
        """The number of members with a pending JoinGroup request."""
        return sum(member.awaiting_join is not None for member in self.members.values())

    @property
    def has_all_members_joined(self) -> bool:
        """Whether every member, including the pending ones, has sent JoinGroup."""
        return not self.pending_members and all(member.awaiting_join is not None for member in self.members.values())

    @property
    def rebalance_timeout_ms(self) -> int:
        """The longest rebalance timeout of any member."""
        return max((member.rebalance_timeout_ms for member in self.members.values()), default=0)

    def is_leader(self, member_id: str) -> bool:
        """Whether this member computes the assignment."""
        return self.leader == member_id

    # --- protocols

    @property
    def uses_consumer_protocol(self) -> bool:
        """Whether its members are consumers (and not Connect workers, for instance)."""
        return self.protocol_type == CONSUMER_PROTOCOL_TYPE

    def supports(self, protocol_type: str, protocols: Iterable[str]) -> bool:
        """Returns whether a member with these protocols is compatible with the group.

        A group without members accepts any protocol name. This also happens during a rebalance, if the last member has left while the group
        still waits for pending members.
        """
        names = set(protocols)
        if self.state is ClassicGroupState.EMPTY:
            return bool(protocol_type) and bool(names)
        return self.protocol_type == protocol_type and bool(names.intersection(self._candidates()) if self.members else names)

    def _candidates(self) -> list[str]:
        """Returns the protocols that every member supports, in the first member's order of preference."""
        members = list(self.members.values())
        if not members:
            return []
        return [name for name in members[0].protocols if all(name in member.protocols for member in members[1:])]

    def select_protocol(self) -> str:
        """Returns the protocol that most members prefer among those that all members support."""
        candidates = self._candidates()
        votes = dict.fromkeys(candidates, 0)
        for member in self.members.values():
            votes[next(name for name in member.protocols if name in votes)] += 1
        return max(candidates, key=lambda name: votes[name])

    def is_subscribed_to(self, topic: str) -> bool:
        """Returns whether a member subscribes to the topic. If the consumers' subscriptions cannot be parsed, every topic counts."""
        if self.subscribed_topics is None:
            return self.uses_consumer_protocol
        return topic in self.subscribed_topics

    @property
    def is_empty(self) -> bool:
        """Whether the group has no members and no pending members."""
        return self.state is ClassicGroupState.EMPTY and not self.pending_members

    def unused_since_ms(self, topic: str, committed_ms: int) -> int | None:
        """Returns the wall-clock time at which the retention period of an offset in the topic began, or None if it may still be in use."""
        if self.protocol_type is None:
            return committed_ms
        if self.state is ClassicGroupState.EMPTY:
            return self.state_timestamp_ms if self.state_timestamp_ms >= 0 else committed_ms
        # The offset can expire only if we know for certain that no member subscribes to the topic.
        is_known = self.uses_consumer_protocol and self.state is ClassicGroupState.STABLE and self.subscribed_topics is not None
        return committed_ms if is_known and topic not in (self.subscribed_topics or ()) else None

    def _subscribed_topics(self) -> frozenset[str] | None:
        if not self.uses_consumer_protocol:
            return None
        if not self.members:
            return frozenset()
        if self.protocol is None:
            return None
        return subscribed_topics(member.protocols[self.protocol] for member in self.members.values())

    # --- transitions

    def transition_to(self, state: ClassicGroupState, wall_ms: int) -> None:
        """Changes the state. An invalid transition is a bug and fails an assertion."""
        assert self.state in _ALLOWED_PREVIOUS[state], f"group {self.group_id} cannot go from {self.state.value} to {state.value}"
        self.previous_state = self.state
        self.state = state
        self.state_timestamp_ms = wall_ms

    @property
    def can_rebalance(self) -> bool:
        """Whether a rebalance can begin now. False if the group is already preparing one, or is dead."""
        return self.state in _ALLOWED_PREVIOUS[ClassicGroupState.PREPARING_REBALANCE]

    def next_generation(self, wall_ms: int) -> None:
        """Ends the join phase: starts a new generation with the current members and selects their protocol."""
        self.generation = self.generation + 1 if self.generation < 2**31 - 1 else 1
        self.protocol = self.select_protocol() if self.members else None
        self.subscribed_topics = self._subscribed_topics()
        self.transition_to(ClassicGroupState.COMPLETING_REBALANCE if self.members else ClassicGroupState.EMPTY, wall_ms)
        self.pending_sync.clear()

    def elect_joined_leader(self) -> bool:
        """Ensures that the leader is a member that has rejoined. Returns False if no member has rejoined."""
        leader = self.members.get(self.leader or "")
        if leader is None:
            return False
        if leader.awaiting_join is None:
            joined = next((member for member in self.members.values() if member.awaiting_join is not None), None)
            if joined is None:
                return False
            self.leader = joined.member_id
        return True

    # --- records and responses

    def metadata(self, assignments: dict[str, bytes]) -> GroupMetadata:
        """Returns the current generation with these assignments, in the form that is written to the log."""
        return GroupMetadata(
            protocol_type=self.protocol_type or "",
            generation=self.generation,
            protocol=self.protocol,
            leader=self.leader,
            state_timestamp_ms=self.state_timestamp_ms,
            members=tuple(
                MemberMetadata(
                    member_id=member.member_id,
                    group_instance_id=member.group_instance_id,
                    client_id=member.client_id,
                    client_host=member.client_host,
                    rebalance_timeout_ms=member.rebalance_timeout_ms,
                    session_timeout_ms=member.session_timeout_ms,
                    subscription=member.protocols[self.protocol or ""],
                    assignment=assignments.get(member.member_id, b""),
                )
                for member in self.members.values()
            ),
        )

    def join_response(self, member_id: str, *, with_members: bool, skip_assignment: bool = False) -> JoinGroupResponse:
        """Returns the JoinGroup response that tells a member about the current generation."""
        members = [
            JoinGroupResponseMember(
                member_id=member.member_id,
                group_instance_id=member.group_instance_id,
                metadata=member.protocols[self.protocol or ""],
            )
            for member in (self.members.values() if with_members else ())
        ]
        return JoinGroupResponse(
            generation_id=self.generation,
            protocol_type=self.protocol_type,
            protocol_name=self.protocol,
            leader=self.leader or NO_LEADER,
            skip_assignment=skip_assignment,
            member_id=member_id,
            members=members,
        )

    def sync_response(self, member: Member) -> SyncGroupResponse:
        """Returns the SyncGroup response with the member's assignment in the current generation."""
        return SyncGroupResponse(protocol_type=self.protocol_type, protocol_name=self.protocol, assignment=member.assignment)


def join_error(member_id: str, code: ErrorCode) -> JoinGroupResponse:
    """Returns an error response. The protocol name is empty because it is not nullable before version 7."""
    return JoinGroupResponse(error_code=code, member_id=member_id, protocol_name="")


def _restored(member: MemberMetadata, protocol: str) -> Member:
    return Member(
        member_id=member.member_id,
        group_instance_id=member.group_instance_id,
        client_id=member.client_id,
        client_host=member.client_host,
        rebalance_timeout_ms=member.rebalance_timeout_ms,
        session_timeout_ms=member.session_timeout_ms,
        protocols={protocol: member.subscription},
        assignment=member.assignment,
    )
