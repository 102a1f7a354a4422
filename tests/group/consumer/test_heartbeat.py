"""Consumer groups (KIP-848): members join, hand over partitions incrementally, and leave."""

from __future__ import annotations

from functools import partial
from typing import Any

import pytest

from raftkafka.base.errors import ApiError, ErrorCode
from raftkafka.group.consumer.consumer_group import ConsumerGroup
from raftkafka.metadata.acls import AclResource, AclsImage, Operation, Pattern, Permission
from raftkafka.metadata.records import Acl
from raftkafka.protocol.messages.consumer_group_heartbeat import ConsumerGroupHeartbeatRequest
from raftkafka.protocol.messages.delete_groups import DeleteGroupsRequest
from raftkafka.protocol.messages.leave_group import MemberIdentity
from raftkafka.protocol.messages.list_groups import ListGroupsRequest
from raftkafka.protocol.messages.offset_fetch import OffsetFetchRequest, OffsetFetchRequestGroup
from raftkafka.security.authorizer import Authorizer, Client
from tests.coordinator.fake_log import FakeLog
from tests.group.consumer.members import Member, described, named, orders, reconcile_all
from tests.group.harness import World


@pytest.fixture
def world() -> World:
    return World()


def test_partition_moves_after_its_owner_confirms_the_revocation(world: World) -> None:
    """The example of KIP-848. Its epochs are one higher here, because a new group starts at epoch 1."""
    a, b = Member(world, "A"), Member(world, "B")
    assert a.join() == ErrorCode.NONE
    assert (a.epoch, a.has) == (2, orders(0, 1, 2, 3))
    world.advance(10)
    b.join()
    assert (b.epoch, b.has) == (3, [])
    a.beat()
    assert (a.epoch, a.has) == (2, orders(0, 1))
    b.beat()
    assert b.has == []
    assert world.commit_code(7, member_id="A", generation=2, partition=2) == ErrorCode.NONE
    a.confirm()
    assert a.epoch == 3
    b.beat()
    assert (b.epoch, b.has) == (3, orders(2, 3))
    assert described(world).group_state == "Stable"


def test_member_that_does_not_revoke_is_removed_after_the_rebalance_timeout(world: World) -> None:
    a, b = Member(world, "A"), Member(world, "B")
    a.join()
    world.advance(10)
    b.join()
    a.beat()
    for _ in range(5):  # A keeps sending heartbeats, but never confirms the revocation
        world.advance(11_900)
        assert (a.beat(), b.beat(), b.has) == (ErrorCode.NONE, ErrorCode.NONE, [])
    world.advance(1_000)
    assert a.beat() == ErrorCode.UNKNOWN_MEMBER_ID
    b.beat()
    assert b.has == orders(0, 1, 2, 3)


def test_partitions_are_reassigned_after_the_session_timeout(world: World) -> None:
    a, b = Member(world, "A"), Member(world, "B")
    a.join()
    world.advance(10)
    b.join()
    reconcile_all(a, b)
    world.advance(44_000)
    b.beat()
    assert b.has == orders(2, 3)
    world.advance(2_000)
    b.beat()
    assert b.has == orders(0, 1, 2, 3)
    assert a.beat() == ErrorCode.UNKNOWN_MEMBER_ID
    assert a.join() == ErrorCode.NONE


def test_member_recovers_from_a_lost_response(world: World) -> None:
    a, b = Member(world, "A"), Member(world, "B")
    a.join()
    world.advance(10)
    b.join()
    a.beat()
    a.send(topic_partitions=named(a.partitions))  # A is now at epoch 3, but the response is lost
    assert a.epoch == 2
    assert a.beat() == ErrorCode.FENCED_MEMBER_EPOCH  # the previous epoch is accepted only together with the owned partitions
    assert a.beat(**a.all_fields()) == ErrorCode.NONE
    assert (a.epoch, a.has) == (3, orders(0, 1))


def test_fenced_member_rejoins_with_the_same_id(world: World) -> None:
    """KAFKA-19233: the member rejoins with epoch 0, which is lower than its stored epoch."""
    a = Member(world, "A")
    a.join()
    a.epoch = 9
    assert a.beat() == ErrorCode.FENCED_MEMBER_EPOCH
    assert a.join() == ErrorCode.NONE
    assert a.has == orders(0, 1, 2, 3)


def test_partition_pending_revocation_stays_owned_when_the_target_changes(world: World) -> None:
    """KAFKA-16147: B leaves before A has revoked the partitions that were meant for B."""
    a, b, c = Member(world, "A"), Member(world, "B"), Member(world, "C")
    a.join()
    world.advance(10)
    b.join()
    a.beat()
    assert a.has == orders(0, 1)
    b.leave()
    world.advance(10)
    c.join()
    for _ in range(3):
        world.advance(10)
        c.beat()
        assert c.has == []
    a.confirm()
    reconcile_all(a, c)
    assert sorted(a.has + c.has) == orders(0, 1, 2, 3)


def test_five_members_that_start_together_are_stable_within_a_second(world: World) -> None:
    members = [Member(world, name) for name in "ABCDE"]
    world.topics.change("orders", 10)
    for member in members:
        assert member.join() == ErrorCode.NONE
        world.advance(1)
    interval_ms = members[0].send().value.heartbeat_interval_ms
    assert interval_ms <= 100
    reconcile_all(*members, rounds=5)
    assert [len(member.has) for member in members] == [2] * 5
    world.advance(20_000)
    assert members[0].send().value.heartbeat_interval_ms == 5_000


def test_reconciliation_continues_after_a_failover(world: World) -> None:
    a, b = Member(world, "A"), Member(world, "B")
    a.join()
    world.advance(10)
    b.join()
    a.beat()
    world.fail_over()
    b.beat()
    assert b.has == []
    a.confirm()
    world.fail_over()
    reconcile_all(a, b)
    assert (a.has, b.has) == (orders(0, 1), orders(2, 3))


def test_failed_append_leaves_the_group_unchanged() -> None:
    log = FakeLog()
    world = World(log=log)
    a, b = Member(world, "A"), Member(world, "B")
    a.join()
    log.refusal = ApiError(ErrorCode.NOT_ENOUGH_REPLICAS)
    assert b.join() == ErrorCode.COORDINATOR_NOT_AVAILABLE
    log.refusal = None
    assert [member.member_id for member in described(world).members] == ["A"]
    assert b.join() == ErrorCode.NONE


def test_response_waits_for_the_commit() -> None:
    log = FakeLog(commits_at_once=False)
    world = World(log=log)
    a = Member(world, "A")
    joining = a.send(**a.all_fields())
    asking = a.send(member_epoch=2)
    assert not joining and not asking  # the second request writes nothing, but its response depends on uncommitted state
    world.commit()
    assert joining.value.member_epoch == asking.value.member_epoch == 2


def test_a_full_heartbeat_with_only_a_regular_expression_gets_the_assignment(world: World) -> None:
    a = Member(world, "A", regex="ord.*")
    assert a.join(subscribed_topic_names=None) == ErrorCode.NONE
    assert a.send(**{**a.all_fields(), "subscribed_topic_names": None}).value.assignment is not None


def test_a_stored_group_that_started_at_epoch_0_keeps_its_epochs(world: World, monkeypatch: pytest.MonkeyPatch) -> None:
    """Earlier releases gave the first member epoch 1."""
    monkeypatch.setattr("raftkafka.group.consumer.upgrade.ConsumerGroup", partial(ConsumerGroup, epoch=0, target_epoch=0))
    a, b = Member(world, "A"), Member(world, "B")
    a.join()
    monkeypatch.undo()
    world.fail_over()
    assert a.beat() == ErrorCode.NONE
    assert (a.epoch, a.has) == (1, orders(0, 1, 2, 3))
    b.join()
    reconcile_all(a, b)
    assert (a.epoch, a.has, b.epoch, b.has) == (2, orders(0, 1), 2, orders(2, 3))


# --- rejected requests


@pytest.mark.parametrize("member_id", ["", " "])
def test_kip_1082_a_member_id_is_required_from_version_1_on(world: World, member_id: str) -> None:
    assert Member(world, member_id).join() == ErrorCode.INVALID_REQUEST


def test_the_coordinator_generates_the_member_id_in_version_0(world: World) -> None:
    request = ConsumerGroupHeartbeatRequest(group_id="g", member_id="", **Member(world, "").all_fields())
    response = world.call(world.coordinator.consumer_group_heartbeat, request, 0).value
    assert response.error_code == ErrorCode.NONE and response.member_id


@pytest.mark.parametrize(
    ("fields", "code"),
    [
        ({"rebalance_timeout_ms": -1}, ErrorCode.INVALID_REQUEST),
        ({"topic_partitions": None}, ErrorCode.INVALID_REQUEST),
        ({"subscribed_topic_names": None}, ErrorCode.INVALID_REQUEST),
        ({"instance_id": ""}, ErrorCode.INVALID_REQUEST),
        ({"rack_id": ""}, ErrorCode.INVALID_REQUEST),
        ({"group_id": ""}, ErrorCode.INVALID_REQUEST),
        ({"member_epoch": -3}, ErrorCode.INVALID_REQUEST),
        ({"member_epoch": -2}, ErrorCode.INVALID_REQUEST),
        ({"member_epoch": 3}, ErrorCode.GROUP_ID_NOT_FOUND),
        ({"server_assignor": "sticky"}, ErrorCode.UNSUPPORTED_ASSIGNOR),
        ({"subscribed_topic_regex": "(?=a)b"}, ErrorCode.INVALID_REGULAR_EXPRESSION),
    ],
)
def test_invalid_requests_get_specific_errors(world: World, fields: dict[str, Any], code: ErrorCode) -> None:
    assert Member(world, "A").join(**fields) == code
    assert world.coordinator.table("g").state.groups == {}


def test_full_group_rejects_every_unknown_member_id() -> None:
    world = World(group_consumer_max_size=1)
    first = Member(world, "A", instance="one")
    first.join()
    assert Member(world, "B").join() == ErrorCode.GROUP_MAX_SIZE_REACHED
    assert Member(world, "B").beat(member_epoch=2) == ErrorCode.GROUP_MAX_SIZE_REACHED
    first.leave(-2)
    assert Member(world, "C", instance="one").join() == ErrorCode.GROUP_MAX_SIZE_REACHED
    assert first.join() == ErrorCode.NONE


# --- static members


def test_a_static_member_restarts_without_a_new_epoch(world: World) -> None:
    a, b = Member(world, "A", instance="one"), Member(world, "B")
    a.join()
    world.advance(10)
    b.join()
    reconcile_all(a, b)
    epoch, had = described(world).group_epoch, a.has
    for name in "XA":
        assert Member(world, name, instance="one").join() == ErrorCode.UNRELEASED_INSTANCE_ID
    a.leave(-2)
    b.beat()
    assert b.has == orders(2, 3)
    again = Member(world, "A2", instance="one")
    assert again.join() == ErrorCode.NONE
    assert (again.has, described(world).group_epoch) == (had, epoch)
    assert a.beat() == ErrorCode.FENCED_INSTANCE_ID


def test_an_administrator_removes_a_static_member(world: World) -> None:
    a, b = Member(world, "A", instance="one"), Member(world, "B")
    a.join()
    world.advance(10)
    b.join()
    reconcile_all(a, b)
    left = world.leave(MemberIdentity(member_id="", group_instance_id="one"))
    assert left.value.members[0].error_code == ErrorCode.NONE
    b.beat()
    assert b.has == orders(0, 1, 2, 3)


# --- topics


@pytest.mark.parametrize("regex", ["nothing-.*", ""])
def test_subscription_to_nothing_leaves_a_new_group_at_its_initial_epoch(world: World, regex: str) -> None:
    a = Member(world, "A", regex=regex)
    assert (a.join(), a.epoch) == (ErrorCode.NONE, 1)
    world.fail_over()
    assert (a.beat(), a.epoch, described(world).group_epoch) == (ErrorCode.NONE, 1, 1)


def test_regex_subscription_follows_topic_creation_and_deletion(world: World) -> None:
    a = Member(world, "A", regex="ord.*")
    a.join()
    assert (a.epoch, a.has) == (1, []), "the expression is resolved after the first response"
    a.beat()
    assert (a.epoch, a.has) == (2, orders(0, 1, 2, 3))
    world.fail_over()
    world.topics.change("ordinary", 1)
    reconcile_all(a, rounds=2)
    assert sorted(a.has) == ["orders-0", "orders-1", "orders-2", "orders-3", "ordinary-0"]
    world.topics.change("orders", 0)
    world.advance(10)
    a.beat()
    a.confirm()
    assert a.has == ["ordinary-0"]
    a.beat(subscribed_topic_names=["clicks"], subscribed_topic_regex="")
    a.confirm()
    reconcile_all(a)
    assert a.has == ["clicks-0", "clicks-1"]


def test_partitions_move_when_their_owner_changes_to_a_regex_that_matches_nothing(world: World) -> None:
    a, b = Member(world, "A", regex="ord.*"), Member(world, "B", regex="ord.*")
    a.join()
    b.join()
    reconcile_all(a, b)
    assert a.has and b.has
    a.beat(subscribed_topic_regex="nothing-.*")
    a.confirm()
    reconcile_all(a, b, rounds=20)
    assert (a.has, sorted(b.has)) == ([], orders(0, 1, 2, 3))


class TopicAcls:
    """A mutable set of topic ACLs."""

    def __init__(self) -> None:
        self.image = AclsImage()
        self._authorizer = Authorizer(acls=lambda: self.image, super_users=[], allow_if_no_acl=False)

    def allow(self, user: str, *topics: str) -> Client:
        """Allows the user to read exactly these topics."""
        others = [rule for rule in self.image.rules if rule.principal != f"User:{user}"]
        own = [Acl(AclResource.TOPIC, topic, Pattern.LITERAL, f"User:{user}", "*", Operation.READ, Permission.ALLOW) for topic in topics]
        self.image = AclsImage(rules=dict.fromkeys([*others, *own]))
        return Client(self._authorizer, f"User:{user}", "/127.0.0.1")


def test_regex_matches_only_authorized_topics(world: World) -> None:
    rules, a = TopicAcls(), Member(world, "A", regex=".*")
    a.client = rules.allow("alice", "orders")
    a.join()
    reconcile_all(a)
    assert a.has == orders(0, 1, 2, 3)
    rules.allow("alice", "orders", "clicks")
    reconcile_all(a)
    assert sorted(a.has) == ["clicks-0", "clicks-1", *orders(0, 1, 2, 3)]
    rules.allow("alice", "clicks")
    reconcile_all(a)
    assert sorted(a.has) == ["clicks-0", "clicks-1"]


def test_acl_change_during_a_failover_takes_effect(world: World) -> None:
    rules, a = TopicAcls(), Member(world, "A", regex=".*")
    a.client = rules.allow("alice", "orders")
    a.join()
    world.commit()
    rules.allow("alice", "clicks")
    world.fail_over()
    reconcile_all(a)
    assert sorted(a.has) == ["clicks-0", "clicks-1"]


def test_regex_is_not_restricted_by_the_acls_of_other_members(world: World) -> None:
    rules, a, b = TopicAcls(), Member(world, "A", regex="cl.*"), Member(world, "B", regex="ord.*")
    a.client, b.client = rules.allow("alice", "clicks"), rules.allow("bob", "orders")
    for member in (a, b):
        member.join()
    world.topics.change("another", 1)
    reconcile_all(a, b)
    assert (a.has, b.has) == (["clicks-0", "clicks-1"], orders(0, 1, 2, 3))


def test_new_acl_takes_effect_for_a_topic_that_the_group_already_consumes(world: World) -> None:
    rules, a, b = TopicAcls(), Member(world, "A", "orders"), Member(world, "B", regex="ord.*")
    a.client, b.client = rules.allow("alice", "orders"), rules.allow("bob")
    for member in (a, b):
        member.join()
    reconcile_all(a, b)
    assert len(a.has) == 4
    rules.allow("bob", "orders")
    reconcile_all(a, b)
    assert (len(a.has), len(b.has)) == (2, 2)


def test_regex_must_match_the_whole_topic_name(world: World) -> None:
    a = Member(world, "A", regex="^ord")
    a.join()
    assert a.has == []


def test_new_partitions_and_late_topics_are_assigned(world: World) -> None:
    a = Member(world, "A", "orders", "later")
    a.join()
    world.advance(10)
    world.topics.change("orders", 5)
    a.beat()
    assert a.has == orders(0, 1, 2, 3, 4)
    world.advance(10)
    world.topics.change("later", 1)
    a.beat()
    assert len(a.has) == 6


# --- offsets


def test_commit_with_an_old_epoch_is_accepted_only_for_retained_partitions(world: World) -> None:
    a, b = Member(world, "A"), Member(world, "B")
    a.join()
    world.advance(10)
    b.join()
    reconcile_all(a, b)
    assert world.commit_code(1, member_id="A", generation=3, partition=0) == ErrorCode.NONE
    assert world.commit_code(1, member_id="A", generation=2, partition=0) == ErrorCode.NONE  # A has owned this partition since epoch 2
    assert world.commit_code(1, member_id="A", generation=2, partition=3) == ErrorCode.STALE_MEMBER_EPOCH
    assert world.commit_code(1, member_id="B", generation=2, partition=3) == ErrorCode.STALE_MEMBER_EPOCH
    assert world.commit_code(1, member_id="A", generation=3, version=8) == ErrorCode.UNSUPPORTED_VERSION
    assert world.commit_code(1) == ErrorCode.UNKNOWN_MEMBER_ID
    a.leave()
    b.leave()
    assert world.commit_code(5) == ErrorCode.NONE


def test_offset_fetch_requires_the_current_member_epoch(world: World) -> None:
    a = Member(world, "A")
    a.join()

    def code(member_id: str | None, epoch: int) -> int:
        groups = [OffsetFetchRequestGroup(group_id="g", member_id=member_id, member_epoch=epoch, topics=None)]
        found: int = world.call(world.coordinator.offset_fetch, OffsetFetchRequest(groups=groups), 9).value.groups[0].error_code
        return found

    assert [code("A", 2), code("A", 1), code(None, -1)] == [ErrorCode.NONE, ErrorCode.STALE_MEMBER_EPOCH, ErrorCode.NONE]


# --- administration


@pytest.mark.parametrize("identity", [{"member_id": "A"}, {"group_instance_id": "i"}, {"member_id": "A", "group_instance_id": "i"}])
def test_an_administrator_removes_a_member_with_leave_group(world: World, identity: dict[str, Any]) -> None:
    a, b = Member(world, "A", instance="i"), Member(world, "B")
    a.join()
    b.join()
    reconcile_all(a, b)
    results = world.leave(MemberIdentity(**identity), MemberIdentity(member_id="nobody")).value.members
    assert [result.error_code for result in results] == [ErrorCode.NONE, ErrorCode.UNKNOWN_MEMBER_ID]
    assert a.beat() == ErrorCode.UNKNOWN_MEMBER_ID
    reconcile_all(b)
    assert b.has == orders(0, 1, 2, 3)


def test_groups_are_listed_by_type_and_deleted_when_empty(world: World) -> None:
    a = Member(world, "A")
    a.join()
    world.commit_code(3, member_id="A", generation=1)

    def listed(**filters: list[str]) -> list[tuple[str, str, str]]:
        groups = world.call(world.coordinator.list_groups, ListGroupsRequest(**filters), 5).value.groups
        return [(group.group_id, group.group_type, group.group_state) for group in groups]

    assert listed(types_filter=["Consumer"]) == listed(states_filter=["stable"]) == [("g", "consumer", "Stable")]
    assert listed(types_filter=["classic"]) == []
    delete = DeleteGroupsRequest(groups_names=["g"])
    assert world.call(world.coordinator.delete_groups, delete, 2).value.results[0].error_code == ErrorCode.NON_EMPTY_GROUP
    a.leave()
    assert world.call(world.coordinator.delete_groups, delete, 2).value.results[0].error_code == ErrorCode.NONE
    assert world.coordinator.table("g").state.groups == {}
    assert described(world).error_code == ErrorCode.GROUP_ID_NOT_FOUND
