"""A broker that runs on a copy of its files is not elected merely because it was the last leader."""

from __future__ import annotations

import pytest

from raftkafka.base.ids import NO_NODE, NodeId
from raftkafka.protocol.messages.create_partitions import CreatePartitionsRequest, CreatePartitionsTopic
from tests.controller.test_unclean_recovery import report
from tests.controller.world import World


@pytest.fixture
def world() -> World:
    """A cluster whose brokers are down. Broker 1 was the last leader, and the only one that is still eligible."""
    world = World(min_insync_replicas=1).join(1, 2)
    world.create("t", [(1, 2)])
    world.kill(2)
    world.kill(1)
    return world


@pytest.mark.parametrize("has_started_before", [False, True])
def test_copy_of_the_last_leader_makes_the_controller_compare_logs(world: World, has_started_before: bool) -> None:
    if has_started_before:
        world.register(1)
    world.register(1, is_copy=True)
    report(world, 1, end_offset=10)
    assert world.partition("t").leader == NO_NODE
    world.register(2)
    world.heartbeat(2)
    report(world, 1, end_offset=10)
    report(world, 2, end_offset=100)
    assert world.partition("t").leader == 2


@pytest.mark.parametrize("lists_last_process", [False, True])
def test_last_leader_leads_at_once_only_if_its_files_list_its_last_process(world: World, lists_last_process: bool) -> None:
    last_id = world.image.brokers[NodeId(1)].incarnation_id
    world.register(1, earlier_incarnations=(b"x" * 16, last_id) if lists_last_process else (b"x" * 16,))
    world.heartbeat(1)
    assert world.partition("t").leader == (1 if lists_last_process else NO_NODE)


@pytest.mark.parametrize(
    ("listed", "files", "stays_eligible"),
    [
        (b"AB", "intact", True),
        (b"AB", "incomplete", False),
        (b"AB", "copied", False),
        (b"A", "intact", False),
        (b"B", "intact", False),
        (b"AC", "intact", False),
    ],
)
def test_broker_stays_eligible_if_its_last_process_has_missed_the_response_to_its_registration(listed, files, stays_eligible):
    world = World(min_insync_replicas=2).join(2, 3)
    known_epoch = world.register(1, incarnation=b"A" * 16).broker_epoch
    world.heartbeat(1)
    world.create("t", [(1, 2, 3)])
    for node_id in (3, 1, 2):
        world.kill(node_id)
    world.register(1, incarnation=b"B" * 16, previous_epoch=known_epoch)
    earlier_ids = tuple(bytes([letter]) * 16 for letter in listed)
    previous_epoch = -1 if files == "incomplete" else known_epoch
    world.register(1, previous_epoch=previous_epoch, is_copy=files == "copied", earlier_incarnations=earlier_ids)
    assert (1 in world.partition("t").elr) == stays_eligible


@pytest.mark.parametrize(("earlier_ids", "leader"), [((b"x" * 16,), NO_NODE), ((), 1)], ids=["other process", "earlier release"])
def test_same_broker_epoch_from_other_metadata_is_no_clean_restart(world: World, earlier_ids, leader) -> None:
    """The broker has run with a backup of the metadata, and may have turned its logs into stray logs."""
    world.register(1, previous_epoch=world.image.brokers[NodeId(1)].broker_epoch, earlier_incarnations=earlier_ids)
    world.heartbeat(1)
    assert world.partition("t").leader == leader


def test_copy_with_the_current_broker_epoch_leads_at_once(world: World) -> None:
    world.register(1, previous_epoch=world.image.brokers[NodeId(1)].broker_epoch, is_copy=True)
    world.heartbeat(1)
    assert world.partition("t").leader == 1


def test_last_leader_leads_at_once_after_a_power_failure(world: World) -> None:
    # After a power failure, a broker has its own files, but no broker epoch from a graceful shutdown.
    world.register(1, previous_epoch=-1, is_copy=False)
    world.heartbeat(1)
    assert world.partition("t").leader == 1


def test_producer_ids_that_a_restored_metadata_log_may_lack_are_skipped(world: World) -> None:
    world.register(1)
    assert world.image.next_producer_id == 0
    world.register(1, is_copy=True)
    assert world.image.next_producer_id > 1_000_000


def test_second_restore_of_the_same_metadata_gives_out_other_producer_ids(world: World) -> None:
    backup = world.image
    first_ids = set()
    for epoch in (2, 3):
        world.controller.gained_leadership(epoch, backup, world.now_ms)
        world.controller.distrust_metadata(world.now_ms)
        first_ids.add(world.controller.pending.next_producer_id)
    assert len(first_ids) == 2


def test_outdated_metadata_elects_no_member_of_the_isr_without_a_comparison() -> None:
    world = World().join(1, 2, 3)
    world.create("t", [(1, 2, 3)])
    world.create("single", [(1,)])
    next_producer_id = world.image.next_producer_id
    world.controller.distrust_metadata(world.now_ms)
    world.commit()
    world.heartbeat(1)
    assert world.partition("t").awaits_log_comparison and world.partition("t").last_known_elr == (2, 3, 1)
    assert world.partition("single").leader == 1
    assert world.image.next_producer_id > next_producer_id


def test_outdated_metadata_leaves_out_the_leader_epochs_that_may_be_in_use() -> None:
    """A replica that returns after an unclean election would otherwise not notice that its log diverges."""
    world = World().join(1, 2, 3)
    world.create("t", [(1, 2, 3)])
    world.create("single", [(1,)])
    world.controller.distrust_metadata(world.now_ms)
    world.commit()
    assert world.partition("t").leader_epoch >= 500 and world.partition("single").leader_epoch >= 500


@pytest.mark.parametrize("is_outdated", [False, True])
def test_added_partition_leaves_out_the_leader_epochs_of_a_lost_one(is_outdated: bool) -> None:
    world = World().join(1)
    world.create("t", [(1,)])
    if is_outdated:
        world.controller.distrust_metadata(world.now_ms)
        world.commit()
    world.call(CreatePartitionsRequest(topics=[CreatePartitionsTopic(name="t", count=2, assignments=None)]))
    assert world.partition("t", 1).leader_epoch == (world.partition("t", 0).leader_epoch if is_outdated else 0)


@pytest.mark.parametrize("is_outdated", [False, True])
def test_response_to_a_repeated_registration_also_says_whether_the_files_are_outdated(world: World, is_outdated: bool) -> None:
    listed_id = b"x" * 16 if is_outdated else world.image.brokers[NodeId(1)].incarnation_id
    for _ in range(2):
        assert world.register(1, incarnation=b"n" * 16, earlier_incarnations=(listed_id,)).has_outdated_files is is_outdated
