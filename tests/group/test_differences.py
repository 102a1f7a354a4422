"""Where the group coordinator differs from Apache Kafka's, it does so also across a failover or a failed write."""

from __future__ import annotations

from raftkafka.base.errors import ErrorCode
from raftkafka.protocol.messages import alter_share_group_offsets as alter
from raftkafka.protocol.messages import describe_share_group_offsets as describe
from raftkafka.protocol.messages.leave_group import MemberIdentity
from tests.coordinator.fake_log import FakeLog
from tests.group.consumer.classic_member import Classic
from tests.group.consumer.members import Member, described, reconcile_all
from tests.group.consumer.test_conversion import classic_group
from tests.group.harness import World
from tests.group.share.test_members import ShareWorld, joined


def test_new_coordinator_requests_fast_heartbeats_only_from_a_group_that_is_not_stable() -> None:
    world = World()
    a, b = Member(world, "A"), Member(world, "B")
    a.join()
    world.advance(10)
    b.join()
    world.fail_over()
    assert b.send().value.heartbeat_interval_ms == 100
    reconcile_all(a, b, rounds=2)
    assert (len(a.has), len(b.has)) == (2, 2)
    world.fail_over()
    assert b.send().value.heartbeat_interval_ms == 5_000


def test_upgrade_during_a_rebalance_leaves_a_cooperative_member_its_partitions() -> None:
    world = World()
    old = Classic(world, cooperative=True)
    classic_group(world, old)
    world.join(old.member_id, protocols=old.protocols)
    new = Member(world, "N")
    assert (new.join(), new.has) == (ErrorCode.NONE, [])
    world.fail_over()
    assert (new.beat(), new.has) == (ErrorCode.NONE, [])


def test_downgrade_by_a_static_member_rebalances_while_partitions_are_moving() -> None:
    world = World()
    Member(world, "N", instance="one").join()
    world.advance(10)
    waiting, successor = Classic(world), Classic(world, instance="one")
    assert (waiting.join(), waiting.partitions) == (ErrorCode.NONE, [])
    world.fail_over()
    successor.join()
    for _ in range(3):
        waiting.beat()
        successor.beat()
    assert (len(waiting.partitions), sorted(waiting.partitions + successor.partitions)) == (2, [0, 1, 2, 3])


def test_rebalance_after_a_downgrade_survives_a_failover() -> None:
    world = World()
    old, new = Classic(world), Member(world, "N")
    classic_group(world, old)
    new.join()
    for _ in range(3):
        world.advance(10)
        old.beat()
        reconcile_all(new, rounds=1)
    assert len(old.partitions) == 2
    new.leave()
    world.fail_over()
    for _ in range(3):
        old.beat()
    assert old.partitions == [0, 1, 2, 3]
    generation = old.generation
    world.fail_over()
    assert (old.beat(), old.generation) == (ErrorCode.NONE, generation)


def test_classic_members_take_over_from_a_crashed_member_if_the_group_cannot_be_downgraded() -> None:
    world = World(group_consumer_migration_policy="upgrade")
    old, crashed = Classic(world), Member(world, "N")
    classic_group(world, old)
    crashed.join()
    for _ in range(10):
        assert old.beat() == ErrorCode.NONE
        world.advance(5_000)
    assert (old.beat(), old.partitions) == (ErrorCode.NONE, [0, 1, 2, 3])
    assert described(world).group_state == "Stable"


def test_rejected_request_neither_creates_nor_deletes_a_group() -> None:
    world = World()
    member = Member(world, "N")
    member.join()
    member.leave()
    assert world.join("stranger").value.error_code == ErrorCode.UNKNOWN_MEMBER_ID
    assert world.commit_code(1, group="new", metadata="x" * 5_000) == ErrorCode.OFFSET_METADATA_TOO_LARGE
    before = described(world), described(world, "new")
    assert (before[0].group_state, before[1].error_message) == ("Empty", "Group new not found.")
    world.fail_over()
    assert (described(world), described(world, "new")) == before


def test_oldest_member_succeeds_a_crashed_leader_and_a_removed_member_gets_its_sync_response() -> None:
    world = World()
    _, second, third = world.stable(3)
    rejoining = [world.join(member_id, protocols={"range": b"changed"}) for member_id in (third, second)]
    world.advance(10_001)
    assert [each.value.leader for each in rejoining] == [second, second]
    syncing = world.sync(third, rejoining[0].value.generation_id)
    world.leave(MemberIdentity(member_id=third))
    assert syncing.value.error_code == ErrorCode.UNKNOWN_MEMBER_ID


def test_static_replacement_stays_if_its_commit_times_out() -> None:
    log = FakeLog()
    world = World(log=log)
    first = world.join(instance="one")
    world.advance(0)
    member_id, generation = first.value.member_id, first.value.generation_id
    world.sync(member_id, generation, {member_id: b""}, instance="one")
    log.commits_at_once = False
    second = world.join(instance="one")
    world.advance(5_001)
    assert second.value.error_code == ErrorCode.COORDINATOR_NOT_AVAILABLE
    assert world.heartbeat(member_id, generation, instance="one") == ErrorCode.FENCED_INSTANCE_ID


def test_description_shows_a_member_that_a_failover_then_loses() -> None:
    log = FakeLog(commits_at_once=False)
    world = World(log=log)
    member = Member(world, "N")
    joining = member.send(**member.all_fields())
    assert [each.member_id for each in described(world).members] == ["N"]
    log.lose_uncommitted(0)
    world.fail_over()
    assert joining.value.error_code == ErrorCode.NOT_COORDINATOR
    assert described(world).error_code == ErrorCode.GROUP_ID_NOT_FOUND


def test_altered_share_offsets_get_a_new_state_epoch_from_a_new_coordinator() -> None:
    world = ShareWorld()
    (member,) = joined(world, "a")
    member.beat(epoch=-1)
    epoch = world.coordinator.table("g").shares["g"].epoch
    world.fail_over()
    partitions = [alter.AlterShareGroupOffsetsRequestPartition(partition_index=0, start_offset=5)]
    topics = [alter.AlterShareGroupOffsetsRequestTopic(topic_name="orders", partitions=partitions)]
    response = world.call(world.coordinator.alter_share_group_offsets, alter.AlterShareGroupOffsetsRequest(group_id="g", topics=topics), 0)
    world.respond()
    assert (response.value.error_code, max(world.states.values())) == (ErrorCode.NONE, epoch + 1)


def test_share_offsets_that_cannot_be_read_get_an_error() -> None:
    world = ShareWorld()
    joined(world, "a")
    world.coordinator.fetch_end_offsets = lambda keys, done: done({})
    request = describe.DescribeShareGroupOffsetsRequest(groups=[describe.DescribeShareGroupOffsetsRequestGroup(group_id="g", topics=None)])
    response = world.call(world.coordinator.describe_share_group_offsets, request, 1)
    world.respond(ErrorCode.COORDINATOR_NOT_AVAILABLE)
    assert {each.error_code for each in response.value.groups[0].topics[0].partitions} == {ErrorCode.COORDINATOR_NOT_AVAILABLE}
