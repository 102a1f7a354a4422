"""Damage to several replicas, or to the only one with a record, costs no readable record. What is lost needs the operator's consent."""

from __future__ import annotations

from itertools import permutations
from unittest import mock

import attrs
import pytest

from raftkafka.base.errors import ApiError, ErrorCode
from raftkafka.base.ids import NO_NODE
from raftkafka.controller.damage_control import decide_damage_marks
from raftkafka.controller.decision import Decision
from raftkafka.metadata.damage_marks import Mark
from raftkafka.replication.offset_queries import MAX_TIMESTAMP
from raftkafka.storage.checkpoints import OFFSET_GAPS_FILE
from raftkafka.storage.damage.state import LogDamage
from raftkafka.storage.record_batch import HEADER_SIZE, Record, batches, build_batch
from tests.simulation.damaged_cluster import DAMAGES, DIRECTORY, NODES, VALUES, DamagedCluster, overwrite, segment, shorten

pytestmark = pytest.mark.slow


def assert_replicas_have(cluster: DamagedCluster, values: list[bytes]) -> None:
    cluster.wait_until_healthy()
    for node_id in cluster.partition.replicas:
        cluster.read_and_report(node_id)
    cluster.wait_until_healthy()
    for node_id in cluster.partition.replicas:
        assert cluster.values(node_id) == values


def with_stale_follower() -> DamagedCluster:
    """Returns a stopped cluster in which only node 1 has the record `new`."""
    cluster = DamagedCluster((1, 2), min_isr=1)
    cluster.stop([2])
    cluster.produce(b"new")
    cluster.stop([1])
    return cluster


@pytest.mark.parametrize("order", list(permutations(NODES)))
def test_oldest_segment_is_deleted_on_every_replica(order: tuple[int, ...]) -> None:
    cluster = DamagedCluster()
    cluster.kill(NODES)
    for node_id in NODES:
        DAMAGES["first segment removed"](cluster.machine(node_id).disk)
    cluster.start(*order[:2], run_ms=5_000)
    assert cluster.consumed() == VALUES[4:]
    cluster.produce(b"new")
    cluster.start(order[2])
    assert_replicas_have(cluster, [*VALUES[4:], b"new"])


@pytest.mark.parametrize("is_graceful", [False, True], ids=["killed", "stopped"])
@pytest.mark.parametrize("is_compacted", [False, True], ids=["dense", "compacted"])
def test_replicas_that_are_damaged_in_different_places_keep_their_files_until_the_loss_is_accepted(
    is_graceful: bool, is_compacted: bool
) -> None:
    cluster = DamagedCluster((1, 2))
    if is_compacted:
        cluster.log(1).note_gaps()
    (cluster.stop if is_graceful else cluster.kill)(NODES)
    DAMAGES["first segment zeroed"](cluster.machine(1).disk)
    DAMAGES["middle segment removed"](cluster.machine(2).disk)
    files = [cluster.machine(node_id).disk.stored_bytes(segment(index)) for node_id in (1, 2) for index in range(2)]
    cluster.start(*NODES, run_ms=8_000)
    cluster.read_and_report(1)
    assert cluster.partition.damaged == (1, 2)
    cluster.move_leader(2)
    cluster.produce(b"new")
    assert cluster.consumed() == [*VALUES[:4], *VALUES[8:], b"new"]
    assert [cluster.machine(node_id).disk.stored_bytes(segment(index)) for node_id in (1, 2) for index in range(2)] == files

    cluster.elect_uncleanly()
    assert_replicas_have(cluster, [*VALUES[:4], *VALUES[8:], b"new"])
    assert all(value in cluster.strays(1) for value in VALUES[4:8])


def test_follower_keeps_its_log_if_the_leader_cannot_show_the_records() -> None:
    """No read has found the leader's corruption, so it seems intact. The follower has the only readable copy of that record."""
    cluster = DamagedCluster((1, 2))
    cluster.stop([2])
    DAMAGES["middle segment removed"](cluster.machine(2).disk)
    cluster.machine(1).disk.flip_bit(segment(2), HEADER_SIZE + 8)
    cluster.start(2, run_ms=5_000)
    assert cluster.partition.damaged == (1, 2)
    assert VALUES[8] in cluster.machine(2).disk.stored_bytes(segment(2))


@pytest.mark.parametrize("batch", [1, 3], ids=["in the middle", "last batch"])
@pytest.mark.parametrize("epoch", [b"\0\0\0\0", b"\0\4\0\2"], ids=["lower", "higher"])
@pytest.mark.parametrize("follower_damage", ["directory removed", "middle segment removed"])
def test_leader_finds_the_corrupt_leader_epoch_that_a_follower_cannot_pass(batch: int, epoch: bytes, follower_damage: str) -> None:
    cluster = DamagedCluster((1, 2), min_isr=1)
    cluster.move_leader(2)
    cluster.move_leader(1)
    cluster.log(1).roll()
    for value in VALUES[:4]:
        cluster.produce(value)
    cluster.stop([2])
    overwrite(3, batch=batch, position=12, data=epoch)(cluster.machine(1).disk)
    DAMAGES[follower_damage](cluster.machine(2).disk)
    cluster.start(2, run_ms=8_000)
    assert cluster.partition.damaged == (1, 2) and len(cluster.partition.isr) == 2
    assert sum("records-set-aside" in line for line in cluster.lines) <= 1


def test_corrupt_leader_epoch_of_the_last_batch_makes_no_follower_truncate() -> None:
    cluster = DamagedCluster((1, 2), min_isr=1)
    cluster.move_leader(2)
    cluster.move_leader(1)
    cluster.log(1).roll()
    for value in VALUES[:4]:
        cluster.produce(value)
    cluster.stop([2, 1])
    overwrite(3, batch=3, position=12, data=bytes(4))(cluster.machine(1).disk)
    cluster.start(1, 2)
    assert_replicas_have(cluster, [*VALUES, *VALUES[:4]])
    assert not cluster.has_logged(2, "log-truncated")


def test_damaged_follower_keeps_what_a_leader_that_starts_later_lacks() -> None:
    cluster = DamagedCluster((1, 2))
    cluster.stop(NODES)
    DAMAGES["first segment removed"](cluster.machine(1).disk)
    DAMAGES["record corrupt"](cluster.machine(2).disk)
    cluster.start(*NODES, run_ms=3_000)
    cluster.read_and_report(2)
    cluster.world.run_for(3_000)
    assert cluster.log(2).log_start_offset == 0 and cluster.partition.isr == (1,)
    cluster.elect_uncleanly()
    assert_replicas_have(cluster, VALUES[4:])
    assert all(value in cluster.strays(2) for value in (VALUES[0], *VALUES[2:4]))


def test_repair_keeps_a_corrupt_batch_of_which_the_leader_has_only_the_hole() -> None:
    cluster = DamagedCluster((1,), min_isr=1)
    cluster.stop([1])
    DAMAGES["record corrupt"](cluster.machine(1).disk)
    cluster.start(1, run_ms=2_000)
    cluster.reassign(1, 2)
    cluster.wait(lambda: 2 in cluster.partition.isr)
    cluster.move_leader(2)
    cluster.elect_uncleanly()
    assert_replicas_have(cluster, [VALUES[0], *VALUES[2:]])
    assert b"re?ord-01" in cluster.strays(1)


def test_repair_keeps_corrupt_batches_from_before_the_start_of_the_leader() -> None:
    cluster = with_later_start_on_node_1(leader=1)
    cluster.stop([2])
    for batch in range(4):
        overwrite(0, batch=batch, position=HEADER_SIZE + 8, data=b"?")(cluster.machine(2).disk)
    cluster.start(2, run_ms=2_000)
    cluster.read_and_report(2)
    assert_replicas_have(cluster, [*VALUES[4:], b"new"])
    assert b"re?ord-01" in cluster.strays(2)


@pytest.mark.parametrize(
    ("damage", "served"),
    [("middle segment removed", VALUES[:4] + VALUES[8:]), ("record corrupt", [VALUES[0], b"re?ord-01", *VALUES[2:]])],
)
def test_partition_without_an_intact_replica_serves_what_apache_kafka_serves(damage: str, served: list[bytes]) -> None:
    cluster = with_stale_follower()
    DAMAGES[damage](cluster.machine(1).disk)
    cluster.start(1, run_ms=2_000)
    cluster.read_and_report(1)
    with pytest.raises(ApiError) as caught:  # The other replica may be about to return.
        cluster.consumed()
    assert caught.value.code is ErrorCode.KAFKA_STORAGE_ERROR
    cluster.world.run_for(6_000)
    cluster.produce(b"newer")
    assert cluster.consumed() == [*served, b"new", b"newer"]


def test_follower_lets_its_consumers_wait_for_an_intact_replica_as_long_as_the_leader_does() -> None:
    cluster = DamagedCluster()
    cluster.stop((3, 2, 1))
    for node_id in (1, 2):
        DAMAGES["middle segment removed"](cluster.machine(node_id).disk)
    cluster.start(1, 2, run_ms=4_000)
    assert set(cluster.partition.isr) == {1, 2}
    replicas = [cluster.components(node_id).replicas for node_id in (1, 2)]
    assert [each.serves_holes(each.hosted[cluster.key]) for each in replicas] == [False, False]
    cluster.world.run_for(6_000)
    assert [each.serves_holes(each.hosted[cluster.key]) for each in replicas] == [True, True]


def test_consumer_gets_a_corrupt_batch_and_skips_the_missing_ones_after_it() -> None:
    cluster = DamagedCluster((1,), min_isr=1)
    cluster.stop([1])
    overwrite(0, batch=3, position=HEADER_SIZE + 8, data=b"?")(cluster.machine(1).disk)
    DAMAGES["middle segment removed"](cluster.machine(1).disk)
    cluster.start(1, run_ms=3_000)
    assert cluster.consumed() == [*VALUES[:3], b"re?ord-03", *VALUES[8:]]


def test_consumer_gets_a_corrupt_batch_between_the_gaps_of_a_compacted_log() -> None:
    cluster = DamagedCluster((1,), min_isr=1)
    cluster.stop([1])
    disk = cluster.machine(1).disk
    overwrite(1, batch=1, position=HEADER_SIZE + 8, data=b"?")(disk)
    data = disk.read_file(segment(1))
    size_bytes = len(data) // 4
    disk.replace_file(segment(1), data[size_bytes : 2 * size_bytes] + data[3 * size_bytes :])
    disk.replace_file(f"{DIRECTORY}/{OFFSET_GAPS_FILE}", b"")
    cluster.start(1, run_ms=3_000)
    assert cluster.consumed() == [*VALUES[:4], b"re?ord-05", *VALUES[7:]]


def test_consumer_must_seek_past_bytes_that_are_no_batches() -> None:
    cluster = DamagedCluster((1,), min_isr=1)
    DAMAGES["header zeroed"](cluster.machine(1).disk)
    cluster.kill([1])
    cluster.start(1, run_ms=3_000)
    cluster.read_and_report(1)
    with pytest.raises(ApiError) as caught:
        cluster.consumed()
    assert caught.value.code is ErrorCode.CORRUPT_MESSAGE
    assert cluster.consumed(start_offset=6) == VALUES[6:]


def test_reassignment_waits_while_its_source_is_damaged() -> None:
    cluster = DamagedCluster((1,), min_isr=1)
    cluster.stop([1])
    DAMAGES["middle segment removed"](cluster.machine(1).disk)
    cluster.start(1, run_ms=2_000)
    cluster.reassign(2)
    cluster.world.run_for(5_000)
    assert (cluster.partition.damaged, cluster.partition.removing_replicas) == ((1, 2), (1,))
    cluster.elect_uncleanly()
    cluster.wait(lambda: cluster.partition.replicas == (2,))
    assert_replicas_have(cluster, VALUES[:4] + VALUES[8:])


@pytest.mark.parametrize(("leader", "replicas"), [(1, (1, 3)), (1, (3,)), (1, (1,)), (2, (1,))])
def test_removed_replica_is_kept_if_another_one_starts_later(leader: int, replicas: tuple[int, ...]) -> None:
    cluster = with_later_start_on_node_1(leader=leader)
    cluster.reassign(*replicas)
    cluster.world.run_for(3_000)
    assert cluster.partition.replicas == replicas
    assert VALUES[0] in cluster.strays(2)


def test_leader_remembers_a_later_start_from_an_earlier_leader_epoch() -> None:
    cluster = with_later_start_on_node_1(leader=2)
    cluster.reassign(2, 1, 3)
    cluster.wait(lambda: 3 in cluster.partition.isr)
    cluster.machine(1).pause()
    for replicas in [(2, 1), (1,)]:
        cluster.reassign(*replicas)
        cluster.world.run_for(50)
    cluster.machine(1).resume()
    cluster.world.run_for(3_000)
    assert cluster.partition.replicas == (1,)
    assert VALUES[0] in cluster.strays(2)


@pytest.mark.parametrize("leader", [1, 2])
def test_removed_replica_that_starts_later_is_deleted(leader: int) -> None:
    cluster = with_later_start_on_node_1(leader=leader)
    cluster.reassign(2)
    cluster.world.run_for(3_000)
    assert cluster.components(1).logs.get(cluster.key) is None
    assert cluster.strays(1) == b""


def with_later_start_on_node_1(*, leader: int) -> DamagedCluster:
    cluster = DamagedCluster((1, 2), min_isr=1)
    cluster.stop([1])
    DAMAGES["first segment removed"](cluster.machine(1).disk)
    cluster.start(1)
    cluster.wait_until_healthy()
    cluster.move_leader(leader)
    cluster.produce(b"new")
    return cluster


def test_other_replicas_keep_the_records_that_the_leader_has_lost_at_its_start() -> None:
    cluster = DamagedCluster()
    cluster.stop([1])
    DAMAGES["first segment removed"](cluster.machine(1).disk)
    cluster.start(1)
    cluster.wait_until_healthy()
    cluster.move_leader(1)
    cluster.produce(b"new")
    assert [cluster.log(node_id).log_start_offset for node_id in NODES] == [4, 0, 0]
    cluster.delete_records(2)
    assert [cluster.log(node_id).log_start_offset for node_id in NODES] == [4, 2, 2]


def test_stale_follower_keeps_the_records_that_the_leader_has_lost_at_its_start() -> None:
    cluster = with_stale_follower()
    cluster.start(1, run_ms=2_000)
    cluster.log(1).roll()
    cluster.produce(b"newer")
    cluster.stop([1])
    for index in range(3):
        cluster.machine(1).disk.remove_externally(segment(index))
    cluster.start(1, 2)
    assert_replicas_have(cluster, [b"newer"])
    assert all(value in cluster.strays(2) for value in VALUES)


def test_follower_keeps_restored_segments_until_the_leader_deletes_records_again() -> None:
    cluster = DamagedCluster(properties={"log.retention.check.interval.ms": "200"})
    backup = cluster.machine(2).disk.read_file(segment(0))
    cluster.delete_records(4)
    assert not cluster.machine(2).disk.exists(segment(0))
    cluster.stop([2])
    cluster.delete_records(5)  # Each replica runs retention by itself, so the leader may start later than this follower did.
    cluster.machine(2).disk.replace_file(segment(0), backup)
    for _ in range(2):
        cluster.start(2, run_ms=2_000)
        cluster.produce(b"new")
        assert cluster.values(2)[:12] == VALUES
        cluster.kill([2])
    cluster.start(2, run_ms=2_000)
    cluster.delete_records(6)
    assert cluster.log(2).log_start_offset == 6


@pytest.mark.parametrize("is_graceful", [False, True], ids=["killed", "stopped"])
@pytest.mark.parametrize("offset", [2, 8, len(VALUES)], ids=["inside a segment", "whole segments", "the active segment"])
def test_operator_restores_deleted_records_whose_files_are_still_there(offset: int, is_graceful: bool) -> None:
    cluster = DamagedCluster()
    cluster.delete_records(offset)
    for node_id in NODES:
        (cluster.stop if is_graceful else cluster.kill)([node_id])
        cluster.machine(node_id).disk.replace_file(f"{DIRECTORY}/restored-segments", b"")
        cluster.start(node_id, run_ms=2_000)
        cluster.wait_until_healthy()
    cluster.produce(b"new")
    for node_id in NODES:
        cluster.move_leader(node_id)
        assert cluster.consumed() == [*VALUES, b"new"]


@pytest.mark.parametrize("has_later_records", [False, True], ids=["the gap ends the log", "the leader has records after the gap"])
@pytest.mark.parametrize("gap_begins_an_epoch", [False, True], ids=["one epoch", "two epochs"])
def test_follower_keeps_the_restored_segments_that_the_leader_has_not_got_back(gap_begins_an_epoch: bool, has_later_records: bool) -> None:
    cluster = DamagedCluster((1, 2), min_isr=1, properties={"log.retention.check.interval.ms": "200"})
    values = list(VALUES)
    if gap_begins_an_epoch:
        cluster.move_leader(2)
        cluster.move_leader(1)
        cluster.produce(b"newer epoch")
        values.append(b"newer epoch")
    for node_id in (1, 2):
        cluster.log(node_id).roll()
    backup = {segment(index): cluster.machine(2).disk.read_file(segment(index)) for index in range(3)}
    cluster.delete_records(len(values))
    cluster.stop([2])
    if has_later_records:
        cluster.stop([1])
        cluster.start(1, run_ms=3_000)
        cluster.produce(b"later")
        values.append(b"later")
    cluster.stop([1])
    cluster.machine(1).disk.replace_file(segment(0), backup[segment(0)])
    for path, data in backup.items():
        cluster.machine(2).disk.replace_file(path, data)
    cluster.start(1, 2, run_ms=5_000)
    cluster.wait_until_healthy()
    assert cluster.partition.leader == 1
    cluster.produce(b"new")
    cluster.move_leader(2)
    assert cluster.consumed() == [*values, b"new"]
    cluster.wait_until_healthy()


def test_restored_log_with_a_hole_is_served_although_all_records_were_deleted() -> None:
    cluster = DamagedCluster(properties={"log.retention.check.interval.ms": "200"})
    for node_id in NODES:
        cluster.log(node_id).roll()
    backup = {segment(index): cluster.machine(2).disk.read_file(segment(index)) for index in (0, 2)}
    cluster.delete_records(len(VALUES))
    for node_id in reversed(NODES):
        cluster.stop([node_id])
        for path, data in backup.items():
            cluster.machine(node_id).disk.replace_file(path, data)
        cluster.start(node_id, run_ms=3_000)
        assert not cluster.strays(node_id)
    cluster.elect_uncleanly()
    assert_replicas_have(cluster, [*VALUES[:4], *VALUES[8:]])


def test_removed_follower_keeps_its_restored_segments() -> None:
    cluster = DamagedCluster(properties={"log.retention.check.interval.ms": "200"})
    backup = cluster.machine(2).disk.read_file(segment(0))
    cluster.delete_records(4)
    cluster.stop([2])
    cluster.machine(2).disk.replace_file(segment(0), backup)
    cluster.start(2, run_ms=2_000)
    cluster.reassign(1, 3)
    cluster.world.run_for(2_000)
    assert cluster.partition.replicas == (1, 3)
    assert VALUES[0] in cluster.strays(2)


def test_segments_that_were_only_moved_away_follow_a_deletion_that_their_node_has_missed() -> None:
    cluster = DamagedCluster()
    disk = cluster.machine(2).disk
    cluster.stop([2])
    disk.rename(segment(0), "parked")
    cluster.start(2, run_ms=2_000)
    cluster.stop([2])
    disk.rename("parked", segment(0))
    cluster.delete_records(2)
    cluster.start(2, run_ms=2_000)
    assert cluster.values(2) == VALUES[2:]


def test_cancelled_reassignment_keeps_the_copy_while_the_leader_is_damaged() -> None:
    cluster = DamagedCluster((1,), min_isr=1)
    cluster.stop([1])
    DAMAGES["middle segment removed"](cluster.machine(1).disk)
    cluster.start(1, run_ms=2_000)
    cluster.reassign(2)
    cluster.world.run_for(3_000)
    cluster.reassign()
    cluster.world.run_for(1_000)
    assert cluster.partition.replicas == (1,) and VALUES[0] in cluster.strays(2)


@pytest.mark.parametrize("restarts", [0, 1])
def test_restored_log_that_diverges_from_its_leader_is_set_aside(restarts: int) -> None:
    cluster = DamagedCluster((1, 2), min_isr=1)
    cluster.stop([2, 1])
    cluster.machine(2).disk.open(segment(2)).append([build_batch([Record(0, 1_000, None, b"restored")], base_offset=12, leader_epoch=0)])
    for _ in range(restarts):
        cluster.start(2, run_ms=3_000)
        cluster.kill([2])
    cluster.start(1, 2)
    assert_replicas_have(cluster, VALUES)
    assert b"restored" in cluster.strays(2)


def test_former_disk_that_diverges_from_its_leader_is_set_aside() -> None:
    cluster = DamagedCluster((1, 2), min_isr=1)
    cluster.stop([2])
    cluster.produce(b"only on the former disk")
    cluster.kill([1])
    disk = cluster.machine(1).disk
    own_names = [name for name in disk.list_dir("data") if name not in ("meta.properties", "__cluster_metadata-0", "quorum-checkpoint")]
    disk.make_dir("former")
    for name in own_names:
        disk.rename(f"data/{name}", f"former/{name}")
    cluster.start(1, 2, run_ms=6_000)
    assert cluster.partition.leader == 2
    cluster.stop([1])
    for name in own_names:
        disk.delete(f"data/{name}")
        disk.rename(f"former/{name}", f"data/{name}")
    disk.delete("data/.kafka_cleanshutdown")
    cluster.start(1)
    assert_replicas_have(cluster, VALUES)
    assert b"only on the former disk" in cluster.strays(1)


def test_ordinary_divergence_leaves_no_stray_log() -> None:
    cluster = DamagedCluster()
    replicas = cluster.components(1).replicas

    def append_and_crash(now_ms: int) -> None:
        cluster.kill([2, 3])
        replicas.append_local(cluster.key, build_batch([Record(0, 1_000, None, b"uncommitted")]), wall_ms=1_000, now_ms=now_ms)

    cluster._deliver(1, append_and_crash)
    cluster.kill([1])
    cluster.start(2, 3, run_ms=8_000)
    cluster.start(1)
    assert_replicas_have(cluster, VALUES)
    assert cluster.has_logged(1, "reason=diverged") and not cluster.strays(1)


@pytest.mark.parametrize("damage", ["record corrupt", "middle segment removed"])
def test_leader_with_a_hole_keeps_its_newer_records_and_is_repaired_from_a_stale_follower(damage: str) -> None:
    cluster = with_stale_follower()
    DAMAGES[damage](cluster.machine(1).disk)
    cluster.start(1, run_ms=2_000)
    cluster.read_and_report(1)
    assert cluster.partition.leader == 1
    cluster.start(2)
    assert_replicas_have(cluster, [*VALUES, b"new"])


def test_new_follower_that_copies_a_hole_is_damaged_until_the_intact_replica_returns() -> None:
    cluster = DamagedCluster(min_isr=1)
    cluster.stop([3])
    cluster.stop([2])
    cluster.stop([1])
    DAMAGES["middle segment removed"](cluster.machine(1).disk)
    DAMAGES["directory removed"](cluster.machine(2).disk)
    cluster.start(1, 2, run_ms=3_000)
    cluster.wait(lambda: 2 in cluster.partition.isr)
    assert cluster.partition.damaged == (1, 2)
    cluster.kill([2])
    cluster.start(2, 3)
    assert_replicas_have(cluster, VALUES)


def test_follower_that_has_copied_a_hole_waits_for_its_mark_in_a_new_leader_epoch_too(monkeypatch: pytest.MonkeyPatch) -> None:
    """It would otherwise join the ISR as an intact replica, and a reassignment could delete the one that really is."""

    def delay_marks_of_node_2(image, request, settings):
        return Decision() if request.node_id == 2 else decide_damage_marks(image, request, settings)

    cluster = DamagedCluster(min_isr=1)
    for node_id in (3, 2, 1):
        cluster.stop([node_id])
    DAMAGES["middle segment removed"](cluster.machine(1).disk)
    DAMAGES["directory removed"](cluster.machine(2).disk)
    with monkeypatch.context() as patch:
        patch.setattr("raftkafka.controller.cluster_control.decide_damage_marks", delay_marks_of_node_2)
        cluster.start(1, 2, run_ms=3_000)
        assert cluster.log(2).damage.is_damaged
        cluster.stop([1])
        cluster.start(1, run_ms=5_000)
        assert (cluster.partition.isr, cluster.partition.damaged) == ((1,), (1,))
    cluster.wait(lambda: 2 in cluster.partition.isr)
    assert cluster.partition.damaged == (1, 2)


def test_follower_that_has_copied_a_hole_waits_for_its_mark_under_an_unmarked_leader_too(monkeypatch: pytest.MonkeyPatch) -> None:
    """The next leader cannot show the records either, but the controller does not know that yet."""

    def mark_only_node_1(image, request, settings):
        return decide_damage_marks(image, request, settings) if request.node_id == 1 else Decision()

    cluster = DamagedCluster(min_isr=1)
    for node_id in (3, 2, 1):
        cluster.stop([node_id])
    DAMAGES["middle segment removed"](cluster.machine(1).disk)
    DAMAGES["directory removed"](cluster.machine(2).disk)
    overwrite(1, batch=1, position=HEADER_SIZE + 8, data=b"?")(cluster.machine(3).disk)
    with monkeypatch.context() as patch:
        patch.setattr("raftkafka.controller.cluster_control.decide_damage_marks", mark_only_node_1)
        cluster.start(1, 2, run_ms=3_000)
        cluster.start(3, run_ms=5_000)
        assert cluster.log(2).damage.is_damaged
        assert (cluster.partition.leader, cluster.partition.isr) == (3, (3,))
    cluster.wait(lambda: 2 in cluster.partition.isr)
    assert cluster.partition.damaged == (1, 2, 3)


@pytest.mark.parametrize("damage", ["directory removed", "last segment removed"])
def test_stale_follower_is_elected_only_with_consent(damage: str) -> None:
    cluster = with_stale_follower()
    DAMAGES[damage](cluster.machine(1).disk)
    cluster.start(1, 2, run_ms=5_000)
    assert cluster.partition.leader == NO_NODE
    for restart in (cluster.kill, cluster.stop):  # The evidence must survive a restart.
        restart([1])
        cluster.start(1, run_ms=5_000)
        assert cluster.partition.leader == NO_NODE
    cluster.elect_uncleanly()
    assert_replicas_have(cluster, VALUES)

    cluster.stop([2])
    cluster.stop([1])
    cluster.start(1, run_ms=3_000)
    assert cluster.partition.leader == 1, "the accepted loss still counts against the replica"


def with_diverged_follower(restart: str) -> DamagedCluster:
    """Returns a stopped cluster. Node 1 has two uncommitted records where node 2, the last leader, has acknowledged one."""
    cluster = DamagedCluster((1, 2), min_isr=1)
    for _ in range(2):
        batch = build_batch([Record(0, 1_000, None, b"uncommitted")])
        cluster.log(1).append_as_leader(batch, leader_epoch=cluster.partition.leader_epoch, wall_ms=1_000)
    cluster.kill([1])
    cluster.wait(lambda: cluster.partition.isr == (2,))
    cluster.world.run_for(1_000)
    cluster.produce(b"new")
    getattr(cluster, restart)([2])
    return cluster


@pytest.mark.parametrize("restart", ["kill", "stop"])
@pytest.mark.parametrize("damage", ["directory removed", "last segment removed", "last segment of the other replica"])
def test_diverged_follower_is_elected_only_with_consent(damage: str, restart: str) -> None:
    cluster = with_diverged_follower(restart)
    disk = cluster.machine(2).disk
    original = {path: disk.read_file(path) for path in disk.files_in(DIRECTORY)}
    if damage in DAMAGES:
        DAMAGES[damage](disk)
    else:
        disk.replace_file(segment(2), cluster.machine(1).disk.stored_bytes(segment(2)))
    cluster.start(1, 2, run_ms=8_000)
    assert cluster.partition.leader == NO_NODE
    getattr(cluster, restart)([2])
    cluster.start(2, run_ms=8_000)
    assert cluster.partition.leader == NO_NODE

    getattr(cluster, restart)([2])
    for path, data in original.items():
        disk.replace_file(path, data)
    cluster.start(2)
    assert_replicas_have(cluster, [*VALUES, b"new"])


def test_partition_that_waits_for_consent_returns_when_the_files_are_restored() -> None:
    cluster = with_stale_follower()
    disk = cluster.machine(1).disk
    original = disk.read_file(segment(2))
    DAMAGES["last segment removed"](disk)
    cluster.start(1, 2, run_ms=5_000)
    cluster.stop([1])
    disk.replace_file(segment(2), original)
    cluster.start(1)
    assert_replicas_have(cluster, [*VALUES, b"new"])


def test_leader_hands_over_when_its_only_copy_of_an_uncommitted_record_is_corrupt() -> None:
    cluster = DamagedCluster()
    replicas, disk = cluster.components(1).replicas, cluster.machine(1).disk

    def append_and_damage(now_ms: int) -> None:
        replicas.append_local(cluster.key, build_batch([Record(0, 1_000, None, b"uncommitted")]), wall_ms=1_000, now_ms=now_ms)
        disk.overwrite_externally(segment(2), len(disk.stored_bytes(segment(2))) - 2, b"?")

    cluster._deliver(1, append_and_damage)
    cluster.wait(lambda: cluster.partition.leader != 1)
    assert_replicas_have(cluster, VALUES)
    assert [cluster.log(node_id).log_end_offset for node_id in NODES] == [len(VALUES)] * 3


@pytest.mark.parametrize("restart", ["kill", "stop"])
@pytest.mark.parametrize("is_known", [False, True], ids=["found by the follower", "found before"])
@pytest.mark.parametrize("first_lost", [len(VALUES) - 2, len(VALUES) + 1], ids=["partly committed", "uncommitted"])
def test_eligible_replica_takes_over_instead_of_copying_an_uncommitted_hole(first_lost: int, is_known: bool, restart: str) -> None:
    cluster = DamagedCluster((1, 2))
    getattr(cluster, restart)([2])
    cluster.wait(lambda: cluster.partition.elr == (2,))
    for _ in range(3):
        batch = build_batch([Record(0, 1_000, None, b"uncommitted")])
        cluster.log(1).append_as_leader(batch, leader_epoch=cluster.partition.leader_epoch, wall_ms=1_000)
    disk = cluster.machine(1).disk
    positions = {header.base_offset: position for position, header in batches(disk.stored_bytes(segment(2)))}
    disk.overwrite_externally(segment(2), positions[first_lost], bytes(positions[len(VALUES) + 2] - positions[first_lost]))
    if is_known:
        cluster.log(1).damage.suspect("a read has found corrupt data")
        cluster.world.run_for(10_000)
        assert (cluster.partition.leader, cluster.partition.damaged) == (1, (1,))
    cluster.start(2)
    cluster.wait(lambda: cluster.partition.leader == 2)
    committed_count = max(first_lost, len(VALUES))
    assert_replicas_have(cluster, [*VALUES, b"uncommitted"][:committed_count])
    assert b"uncommitted" in cluster.strays(1), "a producer with acks=1 has got a success for the batch after the hole"


def test_replica_that_release_0_5_0_left_offline_in_the_metadata_returns() -> None:
    cluster = DamagedCluster((1,), min_isr=1)
    cluster.take_offline(1)
    assert cluster.partition.leader == NO_NODE
    cluster.stop([1])
    cluster.start(1)
    assert_replicas_have(cluster, VALUES)


@pytest.mark.parametrize("replicas", [(1,), NODES])
def test_restored_log_with_later_leader_epochs_than_its_partition_is_served(replicas: tuple[int, ...]) -> None:
    cluster = DamagedCluster(replicas, min_isr=1)
    cluster.stop(NODES)
    restored = build_batch([Record(0, 1_000, None, b"restored")], base_offset=len(VALUES), leader_epoch=50)
    for node_id in replicas:
        cluster.machine(node_id).disk.open(segment(2)).append([restored])
    cluster.start(*NODES, run_ms=3_000)
    cluster.produce(b"new")
    assert cluster.partition.leader_epoch > 50
    assert_replicas_have(cluster, [*VALUES, b"restored", b"new"])
    assert not any("log-truncated partition=t-0" in line for line in cluster.lines)


def test_restored_segment_that_hides_the_records_of_a_merged_one_is_repaired() -> None:
    """Compaction has merged three segments into the first one, and an operator puts the second one back."""
    cluster = DamagedCluster()
    cluster.log(1).roll()
    cluster.produce(b"new")
    cluster.stop(NODES)
    disk = cluster.machine(1).disk
    disk.replace_file(segment(0), b"".join(disk.read_file(segment(index)) for index in range(3)))
    disk.remove_externally(segment(2))
    for _ in range(2):
        cluster.start(*NODES, run_ms=3_000)
        assert_replicas_have(cluster, [*VALUES, b"new"])
        cluster.stop(NODES)


def test_segment_with_a_hole_expires_no_earlier_than_the_next_intact_one() -> None:
    """The lost records may have been the newest of their segment, and the intact replicas follow what the leader deletes."""
    cluster = DamagedCluster((1,), min_isr=1)
    cluster.stop([1])
    shorten(1, batches_left=1.5)(cluster.machine(1).disk)
    cluster.start(1, run_ms=3_000)
    log = cluster.log(1)
    log.segments.active.max_timestamp = 5_000
    config = attrs.evolve(log.config, retention_ms=2_000)
    holes = log.damage.unaccepted_holes
    assert log.segments.expired(config, wall_ms=4_000, high_watermark=len(VALUES), log_start_offset=0, holes=holes) == 1
    assert log.segments.expired(config, wall_ms=8_000, high_watermark=len(VALUES), log_start_offset=0, holes=holes) == len(log.segments)


def test_follower_is_repaired_after_an_earlier_loss_was_accepted() -> None:
    cluster = DamagedCluster((1, 2), min_isr=1)
    cluster.stop([2, 1])
    for node_id in (1, 2):
        DAMAGES["middle segment removed"](cluster.machine(node_id).disk)
    cluster.start(1, 2, run_ms=5_000)
    cluster.elect_uncleanly()
    cluster.wait_until_healthy()
    cluster.stop([2])
    overwrite(0, batch=1, position=HEADER_SIZE, data=b"?")(cluster.machine(2).disk)
    DAMAGES["log-bounds removed"](cluster.machine(2).disk)
    cluster.start(2)
    assert_replicas_have(cluster, VALUES[:4] + VALUES[8:])
    assert cluster.strays(2) == b""


def test_compacted_replica_that_missed_the_consent_keeps_the_records_of_the_accepted_hole() -> None:
    cluster = DamagedCluster((1, 2), min_isr=1)
    for node_id in (1, 2):
        cluster.log(node_id).note_gaps()
    cluster.stop([2, 1])
    DAMAGES["middle segment removed"](cluster.machine(1).disk)
    DAMAGES["first segment zeroed"](cluster.machine(2).disk)
    cluster.start(1, run_ms=5_000)
    cluster.elect_uncleanly()
    cluster.wait(lambda: not cluster.log(1).damage.is_damaged)
    cluster.start(2, run_ms=5_000)
    assert VALUES[4] in cluster.machine(2).disk.stored_bytes(segment(1))
    cluster.elect_uncleanly()
    assert_replicas_have(cluster, VALUES[:4] + VALUES[8:])
    assert VALUES[4] in cluster.strays(2)


def test_reassignment_keeps_a_damaged_replica_that_has_records_which_the_leader_lacks() -> None:
    cluster = DamagedCluster((1, 2))
    cluster.stop(NODES)
    DAMAGES["first segment removed"](cluster.machine(1).disk)
    DAMAGES["record corrupt"](cluster.machine(2).disk)
    cluster.start(*NODES, run_ms=3_000)
    cluster.read_and_report(2)
    cluster.world.run_for(3_000)
    cluster.reassign(1, 3)
    cluster.world.run_for(3_000)
    assert cluster.partition.replicas == (1, 3)
    assert VALUES[0] in cluster.strays(2)


def test_repair_that_truncates_at_the_later_start_of_the_leader_keeps_the_older_records() -> None:
    cluster = DamagedCluster((1, 2), min_isr=1)
    cluster.move_leader(2)
    cluster.move_leader(1)
    for node_id in (1, 2):
        cluster.log(node_id).roll()
    for value in VALUES[:4]:
        cluster.produce(value)
    cluster.stop([2, 1])
    for index in range(3):
        cluster.machine(1).disk.remove_externally(segment(index))
    cluster.machine(2).disk.flip_bit(segment(3), HEADER_SIZE + 8)
    cluster.start(1, 2, run_ms=3_000)
    cluster.read_and_report(2)
    cluster.wait_until_healthy()
    assert cluster.values(2) == [*VALUES, *VALUES[:4]]


def test_reassignment_keeps_an_offline_log() -> None:
    cluster = DamagedCluster((1, 2), min_isr=1)
    cluster.stop([2, 1])
    DAMAGES["first segment removed"](cluster.machine(1).disk)
    cluster.machine(2).disk.failing = {segment(1)}
    cluster.start(1, 2, run_ms=3_000)
    assert cluster.log(2).offline_reason is not None
    cluster.machine(2).disk.failing = set()
    cluster.reassign(1, 3)
    cluster.world.run_for(3_000)
    assert cluster.partition.replicas == (1, 3)
    assert VALUES[0] in cluster.strays(2)


def test_damaged_follower_keeps_its_prefix_if_the_leader_starts_at_the_end_of_its_hole() -> None:
    cluster = DamagedCluster((1, 2))
    cluster.stop(NODES)
    for damage in ("first segment removed", "middle segment removed"):
        DAMAGES[damage](cluster.machine(1).disk)
    DAMAGES["middle segment removed"](cluster.machine(2).disk)
    cluster.start(*NODES, run_ms=6_000)
    assert cluster.log(2).log_start_offset == 0 and cluster.strays(2) == b""
    cluster.elect_uncleanly()
    assert_replicas_have(cluster, VALUES[8:])
    assert VALUES[0] in cluster.strays(2)


@pytest.mark.parametrize("returns_first", [False, True], ids=["after the consent", "before the consent"])
def test_follower_that_ends_inside_an_accepted_hole_fetches_the_whole_hole(returns_first: bool) -> None:
    """Only the whole hole has all the transaction markers that the follower needs."""
    cluster = DamagedCluster((1, 2), min_isr=1)
    cluster.stop([2])
    cluster.produce(b"lost")
    cluster.log(1).roll()
    cluster.produce(b"last")
    cluster.stop([1])
    DAMAGES["last segment removed"](cluster.machine(1).disk)
    cluster.start(1, *([2] if returns_first else []), run_ms=6_000)
    cluster.elect_uncleanly()
    cluster.wait(lambda: not cluster.log(1).damage.is_damaged)
    cluster.start(*([] if returns_first else [2]))
    assert_replicas_have(cluster, [*VALUES[:8], b"last"])
    assert all(value in cluster.strays(2) for value in VALUES[8:])


def test_consent_does_not_cover_the_holes_of_a_follower_that_leads_later() -> None:
    cluster = DamagedCluster((1, 2), min_isr=1)
    cluster.stop([2, 1])
    DAMAGES["middle segment removed"](cluster.machine(1).disk)
    DAMAGES["first segment zeroed"](cluster.machine(2).disk)
    cluster.start(1, 2, run_ms=5_000)
    cluster.stop([2])
    cluster.elect_uncleanly()
    cluster.wait(lambda: not cluster.log(1).damage.is_damaged)
    cluster.kill([1])
    cluster.start(2, run_ms=15_000)
    cluster.elect_uncleanly()
    cluster.world.run_for(3_000)
    assert cluster.partition.leader == 2 and cluster.log(2).damage.is_damaged


def test_consent_does_not_cover_the_holes_that_the_next_process_finds() -> None:
    cluster = DamagedCluster((1,), min_isr=1)
    cluster.stop([1])
    DAMAGES["middle segment removed"](cluster.machine(1).disk)
    cluster.start(1, run_ms=5_000)
    with mock.patch.object(LogDamage, "accept_loss"):  # The process exits before it has stored the consent.
        cluster.elect_uncleanly()
        cluster.world.run_for(1_000)
        assert cluster.partition.marks == ((1, Mark.LOSS_ACCEPTED),)
        cluster.kill([1])
    DAMAGES["first segment zeroed"](cluster.machine(1).disk)
    cluster.start(1, run_ms=8_000)
    assert cluster.partition.leader == 1 and cluster.log(1).damage.is_damaged
    cluster.elect_uncleanly()
    assert_replicas_have(cluster, VALUES[8:])


def test_follower_remembers_its_lost_end_until_a_leader_responds() -> None:
    """The metadata names a dead leader until its session expires."""
    cluster = DamagedCluster((1, 2))
    cluster.kill(NODES)
    DAMAGES["last batch removed"](cluster.machine(2).disk)
    cluster.start(2, 3, run_ms=6_000)
    assert cluster.log(2).damage.expected_end_offset == len(VALUES)
    cluster.start(1)
    assert_replicas_have(cluster, VALUES)
    assert cluster.log(2).damage.expected_end_offset == 0


def test_consumer_waits_before_a_hole_while_an_intact_replica_may_return() -> None:
    """The hole may have the marker that aborts an earlier record, or the timestamp that a lookup requests."""
    cluster = with_stale_follower()
    DAMAGES["middle segment removed"](cluster.machine(1).disk)
    cluster.start(1, run_ms=2_000)
    replicas = cluster.components(1).replicas
    partition = replicas.led_partition(cluster.key)
    with pytest.raises(ApiError, match="cannot read"):
        replicas.read_led(partition, 0, end_offset=1, max_bytes=1 << 20)
    for timestamp in (1_000, MAX_TIMESTAMP):
        with pytest.raises(ApiError, match="cannot read"):
            replicas.list_offsets(cluster.key, timestamp, current_leader_epoch=-1, isolation_level=0, replica_id=-1)
    assert cluster.consumed(start_offset=8) == [*VALUES[8:], b"new"]


@pytest.mark.parametrize(("batch", "position", "data"), [(0, 7, b"\x1c"), (1, 7, b"\x0c"), (1, HEADER_SIZE + 8, b"?")])
def test_running_leader_finds_the_damage_near_the_start_of_an_epoch(batch: int, position: int, data: bytes) -> None:
    """The follower rejects the first batch of the epoch too, if the second one contradicts it or is corrupt."""
    cluster = DamagedCluster(min_isr=1)
    cluster.stop([3])
    cluster.move_leader(2)
    cluster.log(2).roll()
    for number in range(4):
        cluster.produce(b"record-%d" % (50 + number))
    overwrite(3, batch=batch, position=position, data=data)(cluster.machine(2).disk)
    cluster.start(3)
    cluster.wait(lambda: cluster.has_logged(2, "log-repaired"))
    assert_replicas_have(cluster, [*VALUES, *(b"record-%d" % (50 + number) for number in range(4))])


@pytest.mark.parametrize(("batch", "wrong_offset"), [(3, 9), (3, 1), (1, 9), (0, 2)])
def test_new_replica_skips_no_record_after_a_corrupt_base_offset_on_the_running_leader(batch: int, wrong_offset: int) -> None:
    """No later batch contradicts the last one of a response."""
    cluster = DamagedCluster((1,), min_isr=1)
    overwrite(0, batch=batch, position=7, data=bytes([wrong_offset]))(cluster.machine(1).disk)
    cluster.reassign(2)
    cluster.world.run_for(5_000)
    assert 1 in cluster.partition.damaged
    cluster.elect_uncleanly()
    cluster.wait(lambda: cluster.partition.replicas == (2,))
    assert_replicas_have(cluster, VALUES[:batch] + VALUES[batch + 1 :])


@pytest.mark.parametrize("wrong_offset", [1, 7])
def test_compacted_follower_keeps_a_record_whose_base_offset_is_corrupt_on_the_running_leader(wrong_offset: int) -> None:
    cluster = DamagedCluster((1, 2), min_isr=1)
    cluster.log(2).note_gaps()
    cluster.stop([2])
    overwrite(2, batch=1, position=HEADER_SIZE + 8, data=b"?")(cluster.machine(2).disk)
    overwrite(1, batch=1, position=7, data=bytes([wrong_offset]))(cluster.machine(1).disk)
    intact = cluster.machine(2).disk.stored_bytes(segment(1))
    cluster.start(2, run_ms=5_000)
    assert 1 in cluster.partition.damaged
    assert cluster.machine(2).disk.stored_bytes(segment(1)) == intact
