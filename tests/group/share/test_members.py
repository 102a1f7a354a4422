"""Share group membership: members join, get assignments and leave. A partition's state is initialized before it is assigned."""

from __future__ import annotations

from typing import Any

import pytest

from raftkafka.base.errors import ErrorCode
from raftkafka.base.ids import PartitionKey
from raftkafka.coordinator.share_states import ResultsCallback, ShareStateRequests, ShareStateResult, StateApi
from raftkafka.coordinator.timers import Instant
from raftkafka.group.coordinator import OFFSETS_TOPIC
from raftkafka.protocol.messages.delete_groups import DeleteGroupsRequest
from raftkafka.protocol.messages.list_groups import ListGroupsRequest
from raftkafka.protocol.messages.share_group_describe import ShareGroupDescribeRequest
from raftkafka.protocol.messages.share_group_heartbeat import ShareGroupHeartbeatRequest
from tests.group.harness import Topics, World
from tests.group.steps import short_steps


class ShareWorld(World):
    """A world with fake share coordinators that respond when the test tells them to."""

    def __init__(self, **settings: Any) -> None:
        super().__init__(**settings)
        self.requests: list[tuple[StateApi, ShareStateRequests, ResultsCallback]] = []
        self.states: dict[PartitionKey, int] = {}
        self.coordinator.send_share_state_requests = self._ask

    def _ask(self, api: StateApi, group_id: str, state_requests: ShareStateRequests, on_results: ResultsCallback) -> None:
        self.requests.append((api, state_requests, on_results))

    def respond(self, code: ErrorCode = ErrorCode.NONE) -> list[StateApi]:
        """Responds to all pending requests, and returns their APIs."""
        requested, self.requests = self.requests, []
        for api, state_requests, on_results in requested:
            if code is ErrorCode.NONE and api is StateApi.INITIALIZE:
                self.states.update({key: question.state_epoch for key, question in state_requests.items()})
            elif code is ErrorCode.NONE and api is StateApi.DELETE:
                self.states = {key: epoch for key, epoch in self.states.items() if key not in state_requests}
            on_results(dict.fromkeys(state_requests, ShareStateResult(error_code=code)), Instant(*self.time))
        return [api for api, _, _ in requested]

    def fail_over(self) -> None:
        super().fail_over()
        self.coordinator.send_share_state_requests = self._ask


class Member:
    def __init__(self, world: ShareWorld, name: str, *, group: str = "g") -> None:
        self.world, self.name, self.group = world, name, group
        self.epoch = 0
        self.reads: list[int] = []

    def beat(self, *topics: str, epoch: int | None = None) -> int:
        self.world.advance(10)  # the coordinator limits how often it computes a target assignment
        request = ShareGroupHeartbeatRequest(
            group_id=self.group,
            member_id=self.name,
            member_epoch=self.epoch if epoch is None else epoch,
            subscribed_topic_names=list(topics) or None,
        )
        response = self.world.call(self.world.coordinator.share_group_heartbeat, request, 1).value
        if not response.error_code:
            self.epoch = response.member_epoch
            if response.assignment is not None:
                self.reads = sorted(number for topic in response.assignment.topic_partitions for number in topic.partitions)
        return int(response.error_code)


@pytest.fixture
def world() -> ShareWorld:
    return ShareWorld()


def joined(world: ShareWorld, *names: str) -> list[Member]:
    """Returns members that have their final assignments for the four partitions of `orders`."""
    members = [Member(world, name) for name in names]
    for member in members:
        assert member.beat("orders") == ErrorCode.NONE
    world.respond()
    for member in members:
        world.advance(1_000)
        assert member.beat() == ErrorCode.NONE
    for member in members:
        member.beat()
    return members


def test_partitions_are_assigned_once_their_state_is_initialized(world: ShareWorld) -> None:
    a = Member(world, "a")
    a.beat("orders")
    assert (a.epoch, a.reads) == (2, [])
    assert world.respond(ErrorCode.COORDINATOR_NOT_AVAILABLE) == [StateApi.INITIALIZE]
    a.beat()
    assert a.reads == []
    assert world.respond() == [StateApi.INITIALIZE]
    a.beat()
    assert a.reads == [0, 1, 2, 3]
    a.beat()
    assert world.requests == []


def test_partitions_are_assigned_round_robin_also_after_a_failover(world: ShareWorld) -> None:
    members = joined(world, "a", "b", "c")
    assert [member.reads for member in members] == [[0, 3], [1], [2]]
    assert members[0].beat(epoch=-1) == ErrorCode.NONE
    world.fail_over()
    for member in members[1:]:
        member.beat()
    assert [member.reads for member in members[1:]] == [[0, 2], [1, 3]]


def test_new_coordinator_repeats_an_unfinished_initialization(world: ShareWorld) -> None:
    a = Member(world, "a")
    a.beat("orders")
    world.fail_over()
    world.requests.clear()  # the request to the share coordinator is lost
    a.beat()
    assert world.respond() == [StateApi.INITIALIZE]
    a.beat()
    assert a.reads == [0, 1, 2, 3]
    world.fail_over()
    assert a.beat() == ErrorCode.NONE
    assert world.requests == []
    world.advance(46_000)
    assert a.beat() == ErrorCode.UNKNOWN_MEMBER_ID


def test_assignment_follows_added_partitions_and_topic_deletion(world: ShareWorld) -> None:
    (a,) = joined(world, "a")
    world.topics.change("orders", 6)
    a.beat()
    assert world.respond() == [StateApi.INITIALIZE]
    a.beat()
    assert a.reads == [0, 1, 2, 3, 4, 5]
    world.topics.change("orders", 0)
    world.advance(1_000)
    a.beat()
    assert a.reads == []


def test_wrong_member_epoch_is_fenced(world: ShareWorld) -> None:
    (a,) = joined(world, "a")
    before = a.epoch
    assert a.beat("clicks") == ErrorCode.NONE
    assert a.epoch == before + 1
    assert a.beat(epoch=before) == ErrorCode.NONE  # the member has missed a response
    assert a.beat(epoch=before - 1) == ErrorCode.FENCED_MEMBER_EPOCH
    assert a.beat(epoch=a.epoch + 1) == ErrorCode.FENCED_MEMBER_EPOCH
    assert Member(world, "b").beat(epoch=3) == ErrorCode.UNKNOWN_MEMBER_ID
    assert Member(world, "a", group="other").beat(epoch=3) == ErrorCode.GROUP_ID_NOT_FOUND
    assert Member(world, "a").beat() == ErrorCode.INVALID_REQUEST


def test_group_id_belongs_to_one_group_type(world: ShareWorld) -> None:
    joined(world, "a")
    assert world.join(group="g").value.error_code == ErrorCode.INCONSISTENT_GROUP_PROTOCOL
    assert world.commit_code(3, group="g") == ErrorCode.GROUP_ID_NOT_FOUND
    world.stable(group="classic")
    assert Member(world, "a", group="classic").beat("orders") == ErrorCode.GROUP_ID_NOT_FOUND
    listed = world.call(world.coordinator.list_groups, ListGroupsRequest(types_filter=["share"]), 5).value.groups
    assert [(group.group_id, group.group_state, group.protocol_type) for group in listed] == [("g", "Stable", "share")]


def test_deleting_a_group_deletes_its_partition_state(world: ShareWorld) -> None:
    (a,) = joined(world, "a")

    def delete() -> Any:
        return world.call(world.coordinator.delete_groups, DeleteGroupsRequest(groups_names=["g"]), 2)

    assert delete().value.results[0].error_code == ErrorCode.NON_EMPTY_GROUP
    a.beat(epoch=-1)
    response = delete()
    assert not response and world.states
    assert world.respond() == [StateApi.DELETE]
    assert response.value.results[0].error_code == ErrorCode.NONE
    assert not world.states
    described = world.call(world.coordinator.share_group_describe, ShareGroupDescribeRequest(group_ids=["g"]), 1).value.groups
    assert described[0].error_code == ErrorCode.GROUP_ID_NOT_FOUND
    world.fail_over()
    assert not world.call(world.coordinator.list_groups, ListGroupsRequest(), 5).value.groups


def test_state_is_deleted_in_an_order_that_does_not_depend_on_hashes() -> None:
    world = ShareWorld(topics=Topics({OFFSETS_TOPIC: 1, "orders": 20}))
    (a,) = joined(world, "a")
    a.beat(epoch=-1)
    world.call(world.coordinator.delete_groups, DeleteGroupsRequest(groups_names=["g"]), 2)
    ((_, state_requests, _),) = world.requests
    assert [key.partition for key in state_requests] == list(range(20))


@pytest.mark.slow
def test_large_group_is_assigned_in_short_steps() -> None:
    world = ShareWorld(topics=Topics({OFFSETS_TOPIC: 1, "orders": 1_000}))
    members = [Member(world, f"m{number:03}") for number in range(200)]
    Member(world, "first", group="other").beat("orders")
    with short_steps(world):
        for member in members:
            assert member.beat("orders") == ErrorCode.NONE
        for _ in range(4):
            world.respond()
            world.advance(1_000)
            for member in members:
                assert member.beat() == ErrorCode.NONE
    assert sorted(number for member in members for number in member.reads) == list(range(1_000))
