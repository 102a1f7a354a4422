"""Damage to several replicas, or to the only one with a record, costs no readable record. What is lost needs the operator's consent."""

from __future__ import annotations

from itertools import permutations

import pytest

from raftkafka.base.errors import ApiError
from raftkafka.base.ids import NO_NODE
from raftkafka.protocol.api_keys import ApiKey
from raftkafka.storage.record_batch import Record, batches, build_batch
from tests.late_requests.coverage import covers
from tests.simulation.damaged_cluster import DAMAGES, DIRECTORY, NODES, VALUES, DamagedCluster, segment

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
    assert cluster.log(cluster.partition.leader).earliest_offset() == 4
    cluster.produce(b"new")
    cluster.start(order[2])
    assert_replicas_have(cluster, [*VALUES[4:], b"new"])


@pytest.mark.parametrize("is_graceful", [False, True], ids=["killed", "stopped"])
def test_replicas_that_are_damaged_in_different_places_repair_each_other(is_graceful: bool) -> None:
    cluster = DamagedCluster()
    (cluster.stop if is_graceful else cluster.kill)(NODES)
    damages = {1: ("first segment removed", "header zeroed"), 2: ("middle segment removed", "record corrupt"), 3: ("last segment removed",)}
    for node_id, names in damages.items():
        for name in names:
            DAMAGES[name](cluster.machine(node_id).disk)
    cluster.start(*NODES)
    assert_replicas_have(cluster, VALUES)


@pytest.mark.parametrize("damage", ["record corrupt", "first segment removed", "middle segment removed"])
def test_leader_with_a_hole_keeps_its_newer_records_and_fills_the_hole_from_a_stale_follower(damage: str) -> None:
    cluster = with_stale_follower()
    DAMAGES[damage](cluster.machine(1).disk)
    cluster.start(1, run_ms=2_000)
    cluster.read_and_report(1)
    assert cluster.partition.leader == 1
    cluster.start(2)
    assert_replicas_have(cluster, [*VALUES, b"new"])


def test_consumer_does_not_skip_records_that_a_stopped_replica_has() -> None:
    cluster = with_stale_follower()
    DAMAGES["middle segment removed"](cluster.machine(1).disk)
    cluster.start(1, run_ms=2_000)
    with pytest.raises(ApiError, match="offsets 4-7"):
        cluster.values(1)
    assert cluster.log(1).read(8, max_bytes=1 << 20).next_offset == 13


def test_new_follower_continues_after_a_hole_and_fills_it_when_the_intact_replica_returns() -> None:
    cluster = DamagedCluster(min_isr=1)
    cluster.stop([3])
    cluster.stop([2])
    cluster.stop([1])
    DAMAGES["middle segment removed"](cluster.machine(1).disk)
    DAMAGES["directory removed"](cluster.machine(2).disk)
    cluster.start(1, 2, run_ms=3_000)
    cluster.wait(lambda: 2 in cluster.partition.isr)
    cluster.kill([2])
    cluster.start(2, 3)
    assert_replicas_have(cluster, VALUES)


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


@covers(ApiKey.READ_REPLICA)
def test_hole_is_not_filled_with_the_records_of_a_diverged_replica() -> None:
    """Node 2 responds with records of an earlier leader epoch, as in a response from before its truncation."""
    cluster = DamagedCluster((2, 1), min_isr=1)
    cluster.stop([1])
    cluster.produce(b"diverged")
    cluster.stop([2])
    cluster.start(1, run_ms=2_000)
    cluster.elect_uncleanly()
    cluster.wait(lambda: cluster.components(1).replicas.partition(cluster.key).leader is not None)
    cluster.log(1).roll()
    cluster.produce(b"lost")
    cluster.log(1).roll()
    cluster.produce(b"new")
    cluster.stop([1])
    cluster.machine(1).disk.remove_externally(f"{DIRECTORY}/{12:020}.log")
    cluster.start(1, run_ms=2_000)
    cluster.start(2)
    assert_replicas_have(cluster, [*VALUES, b"new"])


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


@pytest.mark.parametrize("replicas", [(1,), NODES])
@pytest.mark.parametrize("missing", [(), (2, 3)], ids=["no gap", "gap before the restored segment"])
def test_restored_segment_does_not_hide_the_records_of_a_merged_one(replicas: tuple[int, ...], missing: tuple[int, ...]) -> None:
    """Compaction has merged three segments into the first one, and an operator puts the second one back."""
    cluster = DamagedCluster(replicas, min_isr=1)
    for node_id in replicas:
        cluster.log(node_id).roll()
    cluster.produce(b"new")
    cluster.stop(NODES)
    for node_id in replicas:
        disk = cluster.machine(node_id).disk
        data = b"".join(disk.read_file(segment(index)) for index in range(3))
        kept = [data[start : start + header.size_bytes] for start, header in batches(data) if header.base_offset not in missing]
        disk.replace_file(segment(0), b"".join(kept))
        disk.remove_externally(segment(2))
    for _ in range(2):
        cluster.start(*NODES, run_ms=3_000)
        assert_replicas_have(cluster, [*(value for offset, value in enumerate(VALUES) if offset not in missing), b"new"])
        cluster.stop(NODES)
