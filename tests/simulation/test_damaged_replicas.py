"""Damage to one replica never destroys the records of an intact one, and the cluster reports and repairs the damaged replica."""

from __future__ import annotations

import pytest

from raftkafka.base.errors import ApiError, ErrorCode
from raftkafka.base.ids import NO_NODE
from raftkafka.base.rules import BROKEN_RULES_KEY, Rule
from raftkafka.storage.record_batch import Record, build_batch
from tests.simulation.damaged_cluster import DAMAGES, NODES, VALUES, DamagedCluster, overwrite, replace, segment

pytestmark = pytest.mark.slow

LIKE_KAFKA = {"like.kafka": "true", "broker.session.timeout.ms": "3000", "broker.heartbeat.interval.ms": "500"}
SHORT_LOGS = ["directory removed", "last batch removed"]


def assert_recovers(cluster: DamagedCluster, values: list[bytes] = VALUES, *, damage: str = "") -> None:
    """Asserts that all replicas end up with the records, unless node 1 starts later. Some damage of node 1 is found only by a read."""
    cluster.wait_until_healthy()
    cluster.read_and_report(1)
    cluster.wait_until_healthy()
    for node_id in cluster.partition.replicas:
        starts_later = node_id == 1 and damage == "first segment removed"
        assert cluster.values(node_id) == (values[4:] if starts_later else values)


@pytest.mark.parametrize("damage", DAMAGES)
def test_damaged_replica_returns_first_after_all_nodes_were_killed(damage: str) -> None:
    cluster = DamagedCluster((1, 2))
    cluster.kill(NODES)
    DAMAGES[damage](cluster.machine(1).disk)
    cluster.start(1, 3, run_ms=4_000)
    cluster.start(2)
    assert_recovers(cluster, damage=damage)


@pytest.mark.parametrize("damage", DAMAGES)
def test_last_leader_is_damaged_after_a_graceful_shutdown(damage: str) -> None:
    """With min.insync.replicas=1, the last leader is the only eligible replica, so only a comparison of logs finds the records."""
    cluster = DamagedCluster((1, 2), min_isr=1)
    cluster.stop([2])
    cluster.stop([1])
    DAMAGES[damage](cluster.machine(1).disk)
    cluster.start(1, run_ms=2_000)
    cluster.start(2)
    assert_recovers(cluster, damage=damage)


@pytest.mark.parametrize("damage", ["directory removed", "middle segment removed", "last segment removed", "header zeroed"])
def test_former_leader_makes_no_consumer_reset_its_position_at_any_step_of_the_repair(damage: str) -> None:
    cluster = DamagedCluster()
    cluster.stop([1])
    DAMAGES[damage](cluster.machine(1).disk)
    cluster.start(1)
    codes = set()

    def serves_consumer() -> bool:
        cluster.fetch(1, len(VALUES), lambda reply: codes.add(reply.results[0].error_code))
        return 1 in cluster.partition.isr and ErrorCode.NONE in codes

    cluster.wait(serves_consumer)
    assert_recovers(cluster)
    assert ErrorCode.OFFSET_OUT_OF_RANGE not in codes


@pytest.mark.parametrize("damage", [name for name in DAMAGES if name != "disk emptied"])
def test_leader_is_damaged_while_it_runs_and_restarts_at_once(damage: str) -> None:
    cluster = DamagedCluster((1, 2))
    DAMAGES[damage](cluster.machine(1).disk)
    cluster.kill([1, 2])
    cluster.start(1, run_ms=3_000)
    cluster.start(2)
    assert_recovers(cluster, damage=damage)


@pytest.mark.parametrize("damage", [*SHORT_LOGS, "disk emptied"])
def test_damaged_replica_returns_last_when_a_kill_counts_as_unclean(damage: str) -> None:
    """The intact replica leaves the ELR when it registers, and the damaged one is the last known leader."""
    cluster = DamagedCluster((1, 2), properties=LIKE_KAFKA)
    cluster.kill([2])
    cluster.wait(lambda: cluster.partition.isr == (1,))
    cluster.kill([1])
    DAMAGES[damage](cluster.machine(1).disk)
    cluster.start(2)
    cluster.wait(lambda: cluster.components(2).services.metadata.has_assumed_roles)
    cluster.start(1)
    assert_recovers(cluster, damage=damage)


@pytest.mark.parametrize("damage", [*SHORT_LOGS, "first segment removed"])
@pytest.mark.parametrize("is_graceful", [False, True], ids=["killed", "stopped"])
@pytest.mark.parametrize("moment", ["logs open", "roles assumed"])
def test_damaged_node_restarts_again_before_the_controller_knows(damage: str, is_graceful: bool, moment: str) -> None:
    cluster = DamagedCluster((1, 2), min_isr=1)
    cluster.stop([2])
    cluster.kill([1])
    DAMAGES[damage](cluster.machine(1).disk)
    cluster.machine(1).start()
    components = cluster.components(1)
    cluster.wait(lambda: components.logs.ready if moment == "logs open" else components.replicas.partition(cluster.key) is not None)
    (cluster.stop if is_graceful else cluster.kill)([1])
    cluster.start(1, run_ms=3_000)
    cluster.start(2)
    assert_recovers(cluster, damage=damage)


@pytest.mark.parametrize("is_graceful", [False, True], ids=["killed", "stopped"])
@pytest.mark.parametrize("damage", SHORT_LOGS)
def test_incomplete_log_costs_a_broker_only_the_eligibility_for_that_partition(damage: str, is_graceful: bool) -> None:
    """Node 2 stays down, so node 1 can lead a partition again only as a member of its ELR."""
    cluster = DamagedCluster((1, 2))
    intact_key = cluster.create_topic("intact", (2, 1), min_isr=2)
    cluster.wait(lambda: cluster.components(1).logs.get(intact_key) is not None)
    (cluster.stop if is_graceful else cluster.kill)([1])
    cluster.wait(lambda: cluster.registration(intact_key).elr == (1,))
    cluster.kill([2])
    DAMAGES[damage](cluster.machine(1).disk)
    cluster.start(1)
    cluster.wait(lambda: cluster.registration(intact_key).leader == 1)
    assert (cluster.partition.leader, cluster.partition.elr) == (NO_NODE, (2,))


@pytest.mark.parametrize("damage", [None, *SHORT_LOGS])
@pytest.mark.parametrize("first", [1, 2])
def test_two_of_three_nodes_recover_after_all_were_killed(damage: str | None, first: int) -> None:
    cluster = DamagedCluster()
    cluster.kill(NODES)
    if damage is not None:
        DAMAGES[damage](cluster.machine(1).disk)
    cluster.start(first, run_ms=500)
    cluster.start(3 - first, run_ms=8_000)
    cluster.produce(b"new")
    assert cluster.values(1) == cluster.values(2) == [*VALUES, b"new"]


@pytest.mark.parametrize("damage", SHORT_LOGS)
@pytest.mark.parametrize("is_graceful", [False, True], ids=["killed", "stopped"])
def test_damage_to_data_of_a_release_without_log_bounds(damage: str, is_graceful: bool) -> None:
    cluster = DamagedCluster((1, 2), min_isr=1)
    (cluster.stop if is_graceful else cluster.kill)([2, 1, 3])
    for node_id in NODES:
        DAMAGES["log-bounds removed"](cluster.machine(node_id).disk)
    DAMAGES[damage](cluster.machine(1).disk)
    cluster.start(1, 3, run_ms=4_000)
    cluster.start(2)
    assert_recovers(cluster)


@pytest.mark.parametrize("damages", [[], ["log-bounds removed"]], ids=["with log-bounds", "without log-bounds"])
@pytest.mark.parametrize("is_graceful", [False, True], ids=["killed", "stopped"])
def test_segment_is_missing_from_a_log_that_may_have_gaps(damages: list[str], is_graceful: bool) -> None:
    cluster = DamagedCluster((1, 2))
    cluster.log(1).note_gaps()
    cluster.stop([1])
    if not is_graceful:
        cluster.start(1, run_ms=2_000)  # The graceful shutdown has moved the recovery point past the segment.
        cluster.kill([1])
    for damage in ["middle segment removed", *damages]:
        DAMAGES[damage](cluster.machine(1).disk)
    cluster.start(1)
    assert_recovers(cluster)


@pytest.mark.parametrize("node_id", [1, 2], ids=["leader", "follower"])
@pytest.mark.parametrize("damage", ["first segment zeroed", "last batch removed"])
def test_running_replica_leaves_the_isr_and_fetches_again_without_a_restart(node_id: int, damage: str) -> None:
    cluster = DamagedCluster()
    DAMAGES[damage](cluster.machine(node_id).disk)
    assert not cluster.read_and_report(node_id)
    cluster.wait_until_healthy()
    assert cluster.values(node_id) == VALUES
    assert cluster.partition.leader != node_id and not cluster.strays(node_id)
    assert cluster.has_logged(node_id, "log-damaged") and cluster.has_logged(node_id, "log-repaired")
    cluster.produce(b"new")

    cluster.kill([node_id])
    cluster.start(node_id)
    assert_recovers(cluster, [*VALUES, b"new"])
    assert not cluster.has_logged(node_id, "log-rescanned")


@pytest.mark.parametrize("node_id", [1, 2], ids=["leader", "follower"])
def test_log_that_goes_offline_is_reported_and_returns_after_a_restart(node_id: int) -> None:
    cluster = DamagedCluster()
    DAMAGES["first segment zeroed"](cluster.machine(node_id).disk)
    cluster.take_offline(node_id)
    partition = cluster.partition
    assert partition.leader != NO_NODE and node_id not in (partition.leader, *partition.isr, *partition.elr)
    assert cluster.components(3).services.offline_replicas(partition, NODES) == [node_id]
    assert cluster.has_logged(node_id, "log-offline")
    cluster.produce(b"new")

    cluster.kill([node_id])
    cluster.start(node_id)
    assert_recovers(cluster, [*VALUES, b"new"])
    assert cluster.components(3).services.offline_replicas(cluster.partition, NODES) == []


@pytest.mark.parametrize(
    ("replicas", "node_id"), [(NODES, 1), (NODES, 3), ((1,), 1)], ids=["repaired replica", "other replica", "only replica"]
)
def test_disk_is_replaced_after_a_log_was_offline(replicas: tuple[int, ...], node_id: int) -> None:
    """The offline log makes the metadata name every replica's directory. The new disk has another id, and gets its logs in steps."""
    cluster = DamagedCluster(replicas, older_topics=30)
    cluster.take_offline(1)
    cluster.stop([1])
    cluster.start(1)
    cluster.wait_until_healthy()

    cluster.stop([node_id])
    DAMAGES["disk emptied"](cluster.machine(node_id).disk)
    cluster.start(node_id)
    assert_recovers(cluster, VALUES if len(replicas) > 1 else [])
    cluster.produce(b"new")


def test_removing_the_directory_repairs_a_corrupt_record_that_no_read_has_found() -> None:
    cluster = DamagedCluster()
    disk = cluster.machine(1).disk
    DAMAGES["record corrupt"](disk)
    cluster.stop([1])
    DAMAGES["directory removed"](disk)
    cluster.start(1)
    cluster.wait_until_healthy()
    assert cluster.values(1) == VALUES


def test_leader_gives_way_if_a_coordinator_reads_a_corrupt_batch_that_this_process_has_written() -> None:
    cluster = DamagedCluster()
    DAMAGES["record corrupt"](cluster.machine(1).disk)
    with pytest.raises(ApiError, match="wrong checksum"):
        cluster.components(1).replicas.read_local(cluster.key, 0, 1 << 20)
    cluster.wait(lambda: cluster.partition.leader != 1)
    assert_recovers(cluster)


def test_leader_finds_the_corrupt_record_that_a_follower_keeps_rejecting() -> None:
    cluster = DamagedCluster()
    cluster.stop([3])
    cluster.produce(b"record-12")
    disk = cluster.machine(1).disk
    path = cluster.log(1).segments.active.log_path
    disk.overwrite_externally(path, len(disk.stored_bytes(path)) - 2, b"?")
    cluster.start(3)
    cluster.wait(lambda: 3 in cluster.partition.isr)
    assert cluster.values(3) == [*VALUES, b"record-12"]


@pytest.mark.parametrize(
    ("damage", "kept"),
    [
        ("directory removed", []),
        ("last batch removed", VALUES[:11]),
        ("last segment cut inside a batch", VALUES[:9]),
        ("first segment removed", VALUES[4:]),
        ("middle segment removed", VALUES[:4] + VALUES[8:]),
        ("first segment zeroed", VALUES[4:]),
        ("header zeroed", VALUES[:5] + VALUES[6:]),
        ("record corrupt", VALUES[:1] + VALUES[2:]),
        ("partition.metadata removed", VALUES),
        ("partition.metadata corrupt", VALUES),
    ],
)
@pytest.mark.parametrize("is_graceful", [False, True], ids=["killed", "stopped"])
def test_only_replica_comes_back_with_what_it_has_and_says_so(damage: str, kept: list[bytes], is_graceful: bool) -> None:
    cluster = DamagedCluster((1,), min_isr=1)
    (cluster.stop if is_graceful else cluster.kill)([1])
    DAMAGES[damage](cluster.machine(1).disk)
    cluster.start(1, run_ms=2_000)
    cluster.read_and_report(1)
    cluster.world.run_for(100)  # The status offers the election only after the scan.
    cluster.elect_uncleanly()
    assert_recovers(cluster, kept)
    assert any(cluster.has_logged(1, event) for event in ("log-incomplete", "records-lost", "log-ignored", "instead of 0"))
    cluster.produce(b"new")
    for end in (cluster.kill, cluster.stop):
        end([1])
        cluster.start(1)
        assert_recovers(cluster, [*kept, b"new"])


def test_without_verification_the_intact_replica_loses_its_records() -> None:
    cluster = DamagedCluster((1, 2), properties={BROKEN_RULES_KEY: Rule.VERIFY_LOGS.value})
    cluster.kill(NODES)
    DAMAGES["directory removed"](cluster.machine(1).disk)
    cluster.start(1, 3, run_ms=4_000)
    cluster.start(2)
    cluster.wait_until_healthy()
    assert cluster.values(2) == []


def test_without_reports_an_offline_leader_keeps_its_partition() -> None:
    cluster = DamagedCluster(properties={BROKEN_RULES_KEY: Rule.REPORT_OFFLINE_REPLICAS.value})
    DAMAGES["first segment zeroed"](cluster.machine(1).disk)
    assert not cluster.read_and_report(1)
    assert (cluster.partition.leader, cluster.partition.isr) == (1, NODES)


@pytest.mark.parametrize("epochs", [[0, 0, 0, 0], [2, 1, 2, 2]], ids=["readable", "in a hole"])
def test_repair_keeps_the_batches_of_another_history_as_a_stray_log(epochs: list[int]) -> None:
    cluster = DamagedCluster()
    cluster.move_leader(2)
    cluster.move_leader(1)
    for _ in range(2):
        cluster.log(1).roll()
        for value in VALUES[:4]:
            cluster.produce(value)
    cluster.stop([1])
    restored = [
        build_batch([Record(0, 1_000, None, b"other")], base_offset=offset, leader_epoch=epoch)
        for offset, epoch in enumerate(epochs, start=len(VALUES))
    ]
    for damage in (replace(segment(3), b"".join(restored)), DAMAGES["middle segment removed"]):
        damage(cluster.machine(1).disk)
    cluster.start(1)
    assert_recovers(cluster, [*VALUES, *VALUES[:4], *VALUES[:4]])
    assert cluster.strays(1).count(b"other") == len(epochs)


@pytest.mark.parametrize("position", [15, 17], ids=["leader epoch", "checksum"])
def test_repair_keeps_no_copy_of_a_batch_with_one_corrupt_field(position: int) -> None:
    cluster = DamagedCluster()
    cluster.stop([1])
    for damage in (overwrite(2, batch=1, position=position, data=b"\x07"), DAMAGES["middle segment removed"]):
        damage(cluster.machine(1).disk)
    cluster.start(1)
    assert_recovers(cluster)
    assert not cluster.strays(1)
