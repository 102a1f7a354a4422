"""OffsetCommit and OffsetFetch: the validation of commits (rule C2), and the responses in each version."""

from __future__ import annotations

from typing import Any

import pytest

from raftkafka.base.errors import ApiError, ErrorCode
from raftkafka.base.ids import TopicId
from raftkafka.protocol.messages.offset_commit import OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic
from raftkafka.protocol.messages.offset_fetch import (
    OffsetFetchRequest,
    OffsetFetchRequestGroup,
    OffsetFetchRequestTopic,
    OffsetFetchRequestTopics,
)
from tests.coordinator.fake_log import FakeLog
from tests.group.harness import World


def test_member_commits_and_any_client_fetches() -> None:
    world = World()
    (member,) = world.stable()
    assert world.commit_code(42, member_id=member, generation=1, metadata="m") == ErrorCode.NONE
    group = world.fetch_offsets({"orders": [0, 1], "clicks": [0]}).value.groups[0]
    assert [
        (topic.name, partition.partition_index, partition.committed_offset, partition.metadata, partition.committed_leader_epoch)
        for topic in group.topics
        for partition in topic.partitions
    ] == [("orders", 0, 42, "m", -1), ("orders", 1, -1, "", -1), ("clicks", 0, -1, "", -1)]


def test_commit_without_a_generation_makes_a_simple_group() -> None:
    world = World()
    assert world.commit_code(7, group="simple") == ErrorCode.NONE
    assert world.offset(group="simple") == 7
    classic_group = world.coordinator.table("simple").find("simple")
    assert classic_group is not None
    assert (classic_group.state.value, classic_group.protocol_type) == ("Empty", None)


def test_admin_commit_requires_an_empty_group() -> None:
    world = World()
    (member,) = world.stable()
    assert world.commit_code(7) == ErrorCode.UNKNOWN_MEMBER_ID
    world.advance(10_000)
    assert world.commit_code(7) == ErrorCode.NONE
    assert world.commit_code(7, member_id=member, generation=1) == ErrorCode.UNKNOWN_MEMBER_ID


@pytest.mark.parametrize(
    ("options", "code"),
    [
        ({"generation": 0}, ErrorCode.ILLEGAL_GENERATION),
        ({"generation": 2}, ErrorCode.ILLEGAL_GENERATION),
        ({"member_id": "nobody"}, ErrorCode.UNKNOWN_MEMBER_ID),
        ({"instance": "i"}, ErrorCode.UNKNOWN_MEMBER_ID),
        ({"group": "unknown"}, ErrorCode.GROUP_ID_NOT_FOUND),
        ({"group": "unknown", "version": 8}, ErrorCode.ILLEGAL_GENERATION),
        ({"metadata": "x" * 4_097}, ErrorCode.OFFSET_METADATA_TOO_LARGE),
        ({"metadata": "x" * 4_096}, ErrorCode.NONE),
        ({"metadata": "é" * 4_096}, ErrorCode.NONE),
        ({"metadata": "😀" * 2_048}, ErrorCode.NONE),
        ({"metadata": "😀" * 2_049}, ErrorCode.OFFSET_METADATA_TOO_LARGE),
        ({"metadata": None}, ErrorCode.NONE),
        ({"topic": "unknown"}, ErrorCode.UNKNOWN_TOPIC_OR_PARTITION),
        ({"topic": "unknown", "version": 10}, ErrorCode.UNKNOWN_TOPIC_ID),
        ({"partition": 4}, ErrorCode.UNKNOWN_TOPIC_OR_PARTITION),
        ({"partition": -1}, ErrorCode.UNKNOWN_TOPIC_OR_PARTITION),
        ({"version": 10}, ErrorCode.NONE),
    ],
)
def test_commit_error_codes(options: dict[str, Any], code: ErrorCode) -> None:
    world = World()
    (member,) = world.stable()
    assert world.commit_code(1, **{"member_id": member, "generation": 1, **options}) == code


def test_commit_during_a_rebalance() -> None:
    """A member may commit until the new generation starts. After that it must first get its assignment."""
    world = World()
    (first,) = world.stable()
    second = world.new_id()
    world.join(second)
    assert world.commit_code(3, member_id=first, generation=1) == ErrorCode.NONE
    world.join(first)
    assert world.commit_code(4, member_id=first, generation=2) == ErrorCode.REBALANCE_IN_PROGRESS


def test_offset_is_acknowledged_and_visible_only_after_its_record_is_committed() -> None:
    log = FakeLog()
    world = World(log=log)
    world.commit_code(1)
    log.commits_at_once = False
    second, third = world.commit_offset(2), world.commit_offset(3)
    stable = world.fetch_offsets({"orders": [0]}, require_stable=True)
    assert (bool(second), bool(third), bool(stable)) == (False, False, False)
    assert world.offset() == 1, "an uncommitted offset is not visible"
    world.commit()
    assert second.value.topics[0].partitions[0].error_code == ErrorCode.NONE
    assert third
    assert stable.value.groups[0].topics[0].partitions[0].committed_offset == 3
    assert world.offset() == 3


def test_failover_loses_an_uncommitted_offset_and_fails_its_request() -> None:
    log = FakeLog()
    world = World(log=log)
    world.commit_code(1)
    log.commits_at_once = False
    waiting = world.commit_offset(2)
    fetching = world.fetch_offsets({"orders": [0]}, require_stable=True)
    log.lose_uncommitted(0)
    world.fail_over()
    assert waiting.value.topics[0].partitions[0].error_code == ErrorCode.NOT_COORDINATOR
    assert fetching.value.groups[0].error_code == ErrorCode.NOT_COORDINATOR
    assert world.offset() == 1


def test_commit_times_out() -> None:
    log = FakeLog(commits_at_once=False)
    world = World(log=log)
    waiting = world.commit_offset(2)
    stable = world.fetch_offsets({"orders": [0]}, require_stable=True)
    world.advance(5_000)
    assert waiting.value.topics[0].partitions[0].error_code == ErrorCode.COORDINATOR_NOT_AVAILABLE
    assert stable.value.groups[0].error_code == ErrorCode.NOT_COORDINATOR, "consumers before 3.9 handle no other error here"
    world.commit()
    assert world.offset() == 2, "a commit that timed out may still take effect"


def test_commit_fails_when_the_append_fails() -> None:
    log = FakeLog()
    world = World(log=log)
    log.refusal = ApiError(ErrorCode.NOT_ENOUGH_REPLICAS)
    assert world.commit_code(1) == ErrorCode.COORDINATOR_NOT_AVAILABLE
    assert world.offset() == -1


@pytest.mark.parametrize("version", range(1, 8))
def test_fetch_of_one_group_in_old_versions(version: int) -> None:
    world = World()
    world.commit_code(5)
    requested = [OffsetFetchRequestTopic(name="orders", partition_indexes=[0, 1])]
    response = world.call(world.coordinator.offset_fetch, OffsetFetchRequest(group_id="g", topics=requested), version).value
    assert [partition.committed_offset for partition in response.topics[0].partitions] == [5, -1]


def test_fetch_of_all_topics() -> None:
    world = World()
    world.commit_code(5, topic="orders", partition=3)
    world.commit_code(6, topic="orders", partition=1)
    world.commit_code(7, topic="clicks")
    for version in (8, 9, 10):
        group = world.fetch_offsets(None, version=version).value.groups[0]
        assert [[each.committed_offset for each in topic.partitions] for topic in group.topics] == [[7], [6, 5]]
    old = world.call(world.coordinator.offset_fetch, OffsetFetchRequest(group_id="g", topics=None), 7).value
    assert [topic.name for topic in old.topics] == ["clicks", "orders"]
    assert world.fetch_offsets(None, group="unknown").value.groups[0].topics == []


def test_fetch_by_topic_id() -> None:
    world = World()
    world.commit_code(5, version=10)
    group = world.fetch_offsets({"orders": [0], "unknown": [1]}, version=10).value.groups[0]
    assert group.topics[0].topic_id == world.topics.id_of("orders")
    assert [(topic.partitions[0].committed_offset, topic.partitions[0].error_code) for topic in group.topics] == [
        (5, ErrorCode.NONE),
        (-1, ErrorCode.UNKNOWN_TOPIC_ID),
    ]


def test_recreated_topic_does_not_inherit_offsets() -> None:
    world = World()
    world.commit_code(5)
    world.topics.ids["orders"] = type(world.topics.ids["orders"])(bytes([99] * 16))
    world.fail_over()  # no coordinator has seen the deletion
    assert world.offset() == -1
    assert world.fetch_offsets(None).value.groups[0].topics == []
    world.commit_code(1)
    assert world.offset() == 1


@pytest.mark.parametrize("version", [1, 2, 7])
def test_old_fetch_versions_report_not_coordinator(version: int) -> None:
    """Before version 2 the response has no top-level error code, so each partition carries it."""
    world = World()
    world.coordinator.resigned(0, *world.time)
    requested = [OffsetFetchRequestTopic(name="orders", partition_indexes=[0])]
    response = world.call(world.coordinator.offset_fetch, OffsetFetchRequest(group_id="g", topics=requested), version).value
    if version >= 2:
        assert response.error_code == ErrorCode.NOT_COORDINATOR
    else:
        assert response.topics[0].partitions[0].error_code == ErrorCode.NOT_COORDINATOR


def test_fetch_of_several_groups_of_several_coordinators() -> None:
    """Each group gets its own result, in the order of the request."""
    world = World(partitions=3)
    names = [f"g{number}" for number in range(6)]
    for number, name in enumerate(names):
        world.commit_code(number, group=name)
    world.coordinator.resigned(1, *world.time)
    requested = [OffsetFetchRequestTopics(name="orders", partition_indexes=[0])]
    request = OffsetFetchRequest(groups=[OffsetFetchRequestGroup(group_id=name, topics=requested) for name in names])
    groups = world.call(world.coordinator.offset_fetch, request, 8).value.groups
    assert [group.group_id for group in groups] == names
    assert {group.error_code for group in groups} == {ErrorCode.NONE, ErrorCode.NOT_COORDINATOR}
    for number, group in enumerate(groups):
        if group.error_code == ErrorCode.NONE:
            assert group.topics[0].partitions[0].committed_offset == number
    empty = world.call(world.coordinator.offset_fetch, OffsetFetchRequest(), 8).value
    assert empty.groups == []


def test_fetch_by_id_keeps_the_order_of_the_request_but_lists_unknown_ids_last() -> None:
    world = World()
    for name in ("a", "z"):
        world.topics.change(name, 1)
    (group,) = world.fetch_offsets({"unknown": [0], "z": [0], "orders": [2, 1], "a": [0]}, version=10).value.groups
    assert [world.topics.name_of(TopicId(topic.topic_id)) for topic in group.topics] == ["z", "orders", "a", None]
    assert [partition.partition_index for partition in group.topics[1].partitions] == [2, 1]


def test_unknown_partitions_and_their_topics_come_first() -> None:
    world = World()
    wanted = {"clicks": [0], "orders": [0, 9], "missing": [0]}
    topics = [
        OffsetCommitRequestTopic(name=name, partitions=[OffsetCommitRequestPartition(partition_index=index) for index in indexes])
        for name, indexes in wanted.items()
    ]
    response = world.call(world.coordinator.offset_commit, OffsetCommitRequest(group_id="g", topics=topics), 9).value
    listed = [(topic.name, [each.partition_index for each in topic.partitions]) for topic in response.topics]
    assert listed == [("orders", [9, 0]), ("missing", [0]), ("clicks", [0])]
