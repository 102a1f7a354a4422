"""A quorum in which several voters are damaged or copies keeps every readable entry, and loses none without the operator's consent."""

from __future__ import annotations

import itertools
import random
from typing import Any

import pytest

from raftkafka.base.errors import DiskError
from raftkafka.base.ids import NodeId
from raftkafka.raft import election
from raftkafka.raft.checkpoint import Checkpoint, encode_checkpoint
from raftkafka.raft.consent import RecoveryPlan, plan_recovery, recover
from raftkafka.raft.effects import LeadershipGained
from raftkafka.raft.frames import encode_file
from raftkafka.raft.roles import Leader
from raftkafka.raft.store import encode_initial_voters, ensure_directory_stamp
from raftkafka.simulation.disk import SimDisk
from tests.raft.test_rejoining import LOG_DAMAGE, Cluster, drop_last_frame, last_segment, started

Files = dict[str, bytes]
CHECKPOINT = "quorum-checkpoint"


def files_of(disk: SimDisk) -> Files:
    return {path: disk.read_file(path) for path in (*disk.files_in("raft"), CHECKPOINT) if disk.exists(path)}


def log_files_of(disk: SimDisk) -> Files:
    return {path: data for path, data in files_of(disk).items() if "/log-" in path or path.endswith("snapshot")}


def restore(disk: SimDisk, files: Files) -> None:
    disk.delete("raft")
    disk.delete(CHECKPOINT)
    disk.make_dir("raft")
    for path, data in files.items():
        disk.replace_file(path, data)


def values(cluster: Cluster) -> list[list[str]]:
    return [member.values for member in cluster.members.values() if member.driver is not None]


def has_leader(cluster: Cluster) -> bool:
    return any(member.driver is not None and isinstance(member.driver.state.role, Leader) for member in cluster.members.values())


def everyone(count: int) -> str:
    return " ".join(str(node_id) for node_id in range(1, count + 1))


def running(count: int) -> Cluster:
    return started(f"formatted-cluster {count}; live 3000")


def commit(cluster: Cluster, value: str) -> None:
    (leader,) = [node_id for node_id, each in cluster.members.items() if each.driver and isinstance(each.driver.state.role, Leader)]
    cluster.do(f"propose {leader} {value}; live 500")


def consent(cluster: Cluster, *, fails_after: int | None = None) -> RecoveryPlan:
    """Recovers the stopped voters, whose directories are brought together on one disk for that."""
    shared = SimDisk()
    for node_id, member in cluster.members.items():
        shared.make_dir(f"{node_id}/raft")
        for path, data in files_of(member.disk).items():
            shared.replace_file(f"{node_id}/{path}", data)
    directories = [f"{node_id}/raft" for node_id in cluster.members]
    plan = plan_recovery(shared, directories)
    if fails_after is not None:
        shared.capacity_bytes = fails_after
        try:
            recover(shared, plan)
        except DiskError:
            shared.capacity_bytes = None
    recover(shared, plan_recovery(shared, directories))
    for node_id, member in cluster.members.items():
        paths = [*shared.files_in(f"{node_id}/raft"), f"{node_id}/{CHECKPOINT}"]
        restore(member.disk, {path.partition("/")[2]: shared.read_file(path) for path in paths})
    return plan


def recorded_doubts(monkeypatch: pytest.MonkeyPatch) -> list[bool]:
    """Returns a list that gets, for each new leader, whether it may lack entries."""
    doubts = []

    def note_doubt(*fields: Any) -> LeadershipGained:
        gained = LeadershipGained(*fields)
        doubts.append(gained.may_lack_entries)
        return gained

    monkeypatch.setattr(election, "LeadershipGained", note_doubt)
    return doubts


# -- copies


@pytest.mark.parametrize("count", [1, 2, 3, 5])
@pytest.mark.parametrize("seed", range(8))
def test_copy_of_a_running_cluster_starts_whatever_the_order_of_its_files(count: int, seed: int) -> None:
    rng = random.Random(seed)
    cluster = running(count)
    commit(cluster, "before")
    copied = rng.sample(range(1, count + 1), rng.randint(1, count))
    pending = [(node_id, path) for node_id in copied for path in files_of(cluster.disk(node_id))]
    rng.shuffle(pending)
    backups: dict[int, Files] = {node_id: {} for node_id in copied}
    for node_id, path in pending:
        backups[node_id][path] = cluster.disk(node_id).read_file(path)
        if rng.random() < 0.15:
            cluster.do(f"kill {everyone(count)}; start {everyone(count)}; live 3000")
        commit(cluster, "during")
    everything = values(cluster)[0]
    cluster.do(f"kill {everyone(count)}")
    for node_id, files in backups.items():
        restore(cluster.disk(node_id), files)

    cluster.do(f"start {everyone(count)}; live 5000")
    commit(cluster, "after")
    first, *others = values(cluster)
    assert others == [first] * (count - 1) and (first[0], first[-1]) == ("before", "after")
    assert len(copied) == count or first == [*everything, "after"]
    assert not any(cluster.state(node_id).is_rejoining for node_id in cluster.members)


def test_leader_after_a_restore_passes_its_doubt_on_until_the_application_has_written(monkeypatch: pytest.MonkeyPatch) -> None:
    cluster = running(3)
    commit(cluster, "before")
    cluster.do("kill 1 2 3")
    for node_id in (1, 2, 3):
        restore(cluster.disk(node_id), files_of(cluster.disk(node_id)))
    doubts = recorded_doubts(monkeypatch)
    cluster.do("start 1 2 3; live 5000")
    assert not any(cluster.state(node_id).is_rejoining for node_id in cluster.members)
    cluster.do("kill 1 2 3; start 1 2 3; live 5000")
    commit(cluster, "after")
    cluster.do("kill 1 2 3; start 1 2 3; live 5000")
    assert doubts == [True, True, False]


def test_restored_voter_elects_no_leader_that_lacks_a_committed_entry() -> None:
    cluster = started("cluster 3; elect 1; propose 1 a; deliver")
    backup = files_of(cluster.disk(2))
    cluster.do("isolate 3; propose 1 b; deliver; kill 1 2; heal")
    restore(cluster.disk(2), backup)
    cluster.do("start 2; live 10000")
    assert not has_leader(cluster)
    cluster.do("start 1; live 10000")
    assert values(cluster) == [["a", "b"]] * 3


def test_restored_voter_does_not_vote_twice_in_an_epoch() -> None:
    cluster = started("cluster 3; elect 1")
    backup = files_of(cluster.disk(2))
    assert cluster.grants_vote(voter=2, candidate=1, epoch=2)
    cluster.do("kill 2")
    restore(cluster.disk(2), backup)
    cluster.do("start 2")
    assert not cluster.grants_vote(voter=2, candidate=3, epoch=2)


def test_copy_that_was_written_over_the_original_is_recognized() -> None:
    cluster = started("cluster 3; elect 1")
    cluster.disk(2).replace_file("meta.properties", b"node.id=2")
    cluster.do("propose 1 a; deliver; kill 2")
    cluster.disk(2).overwrite_externally("meta.properties", 0, b"node.id=2")
    assert "metadata-log-copied" in cluster.do("start 2")


@pytest.mark.parametrize("is_restored", [False, True])
@pytest.mark.parametrize("has_initial_voters", [False, True])
def test_backup_of_the_metadata_alone_is_recognized_although_the_checkpoint_keeps_its_inode(
    is_restored: bool, has_initial_voters: bool
) -> None:
    cluster = started("cluster 3; elect 1")
    disk = cluster.disk(2)
    if has_initial_voters:
        disk.replace_file("raft/initial-voters", encode_initial_voters({}))
    ensure_directory_stamp(disk, "raft")
    cluster.do("propose 1 a; deliver")
    backup = files_of(disk)
    cluster.do("propose 1 b; deliver; kill 2")
    if is_restored:
        disk.shorten_externally(CHECKPOINT, len(backup.pop(CHECKPOINT)))
        disk.delete("raft")
        disk.make_dir("raft")
        for path, data in backup.items():
            disk.replace_file(path, data)
    assert ("metadata-log-copied" in cluster.do("start 2")) is is_restored


def test_copy_without_any_entry_does_not_start_as_an_empty_cluster() -> None:
    cluster = started("cluster 1; propose 1 a; kill 1")
    restore(cluster.disk(1), {path: data for path, data in files_of(cluster.disk(1)).items() if "/log-" not in path})
    cluster.do("start 1; live 3000")
    assert not has_leader(cluster)


def test_voter_does_not_withdraw_its_pre_vote_for_a_rejoining_candidate() -> None:
    cluster = started("cluster 5; elect 2; propose 2 a; deliver; kill 1 2; remove 1 vote; start 1; pass 5000; timeout 1; timeout 3")
    assert "became-leader" in cluster.do("deliver")


# -- damage to several voters


@pytest.mark.parametrize("damage", LOG_DAMAGE)
@pytest.mark.parametrize(("count", "damaged"), [(2, (2,)), (3, (1, 2))])
def test_quorum_recovers_by_itself_if_one_voter_has_every_entry(count: int, damaged: tuple[int, ...], damage: str) -> None:
    snapshots = "; ".join(f"snapshot {node_id}" for node_id in damaged)
    cluster = started(f"cluster {count}; elect 1; propose 1 a; deliver; {snapshots}; propose 1 b; deliver; kill {everyone(count)}")
    for node_id in damaged:
        LOG_DAMAGE[damage](cluster.disk(node_id))
    cluster.do(f"start {everyone(count)}; live 10000; kill {everyone(count)}; start {everyone(count)}")
    assert not any(cluster.state(node_id).is_rejoining for node_id in cluster.members)
    cluster.do("live 5000")
    assert values(cluster) == [["a", "b"]] * count


def test_quorum_without_any_vote_file_recovers_by_itself() -> None:
    cluster = started("cluster 3; elect 1; propose 1 a; deliver; kill 1 2 3; remove 1 vote; remove 2 vote; remove 3 vote")
    cluster.do("start 1 2; live 5000")
    assert not has_leader(cluster)
    cluster.do("start 3; live 5000")
    assert values(cluster) == [["a"]] * 3


def test_leader_waits_for_voters_that_need_long_to_rejoin() -> None:
    cluster = started("cluster 3; elect 1; propose 1 a; deliver; kill 1 2 3; remove 2 vote; remove 3 vote; start 1 2 3; elect 1; live 3000")
    assert (cluster.state(1).epoch, values(cluster)) == (2, [["a"]] * 3)


@pytest.mark.parametrize("fails_after", [None, *range(0, 1_000, 70)])
def test_entry_that_no_voter_can_read_is_lost_only_with_consent(fails_after: int | None) -> None:
    cluster = started("cluster 3; elect 1; propose 1 a; deliver; isolate 3; propose 1 b; propose 1 c; deliver; kill 1 2 3; heal")
    drop_last_frame(cluster.disk(1))
    cluster.disk(2).remove_externally(last_segment(cluster.disk(2)))
    before = [log_files_of(member.disk) for member in cluster.members.values()]
    for _ in range(2):
        cluster.do("start 1 2 3; live 5000")
        assert not has_leader(cluster)
        cluster.do("kill 1 2 3")
    assert [log_files_of(member.disk) for member in cluster.members.values()] == before

    assert "from offset 3 on (at least 1 entry)" in consent(cluster, fails_after=fails_after).describe_loss()
    cluster.do("start 1 2 3; live 5000")
    assert values(cluster) == [["a", "b"]] * 3


@pytest.mark.parametrize("damaged", [(1, 2), (1, 2, 3)])
def test_first_leader_after_the_consent_knows_that_it_may_lack_entries(damaged: tuple[int, ...], monkeypatch: pytest.MonkeyPatch) -> None:
    cluster = started("cluster 3; elect 1; propose 1 a; deliver; isolate 3; propose 1 b; deliver; kill 1 2 3; heal")
    for node_id in damaged:
        drop_last_frame(cluster.disk(node_id))
    consent(cluster)
    doubts = recorded_doubts(monkeypatch)
    cluster.do("start 1 2 3; live 5000")
    commit(cluster, "after")
    cluster.do("kill 1 2 3; start 1 2 3; live 5000")
    assert doubts == [True, False]
    assert values(cluster) == [["a", "after"]] * 3


def test_intact_voter_that_lags_is_not_elected_without_consent() -> None:
    cluster = started("cluster 3; elect 1; isolate 3; propose 1 a; deliver; kill 1 2 3; heal")
    for node_id in (1, 2):
        drop_last_frame(cluster.disk(node_id))
    cluster.do("start 1 2 3; live 5000")
    assert not has_leader(cluster)


def test_missing_segment_no_longer_counts_after_the_voter_has_rejoined() -> None:
    cluster = started("cluster 3; elect 1; kill 2; start 2; propose 1 a; live 500; kill 2; start 2; propose 1 b; live 500; kill 2")
    _, middle, _ = log_files_of(cluster.disk(2))
    cluster.disk(2).remove_externally(middle)
    cluster.do("start 2; live 1000; kill 2; start 2")
    assert (cluster.state(2).is_rejoining, cluster.state(2).log.end_offset) == (False, 3)


def test_readable_entries_after_a_corrupt_one_are_not_dropped_from_a_copy() -> None:
    cluster = started("cluster 1; propose 1 a; propose 1 b; propose 1 c; kill 1")
    restore(cluster.disk(1), files_of(cluster.disk(1)))
    cluster.do("damage 1 log 40; start 1; live 3000")
    assert not has_leader(cluster)


def damage_any_file(disk: SimDisk, rng: random.Random) -> None:
    paths = [path for path in disk.files_in("raft") if disk.stored_bytes(path) and not path.endswith(("rejoining", "initial-voters"))]
    if paths:
        path = rng.choice(paths)
        position = rng.randrange(len(disk.stored_bytes(path)))
        rng.choice(
            [disk.remove_externally, lambda path: disk.shorten_externally(path, position), lambda path: disk.flip_bit(path, position)]
        )(path)


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(60))
def test_random_damage_loses_no_committed_entry_without_consent(seed: int) -> None:
    """The logs have snapshots, several segments and truncated entries. Any number of voters is damaged, several times."""
    rng = random.Random(seed)
    cluster = running(3)
    for round_number in range(4):
        for step in range(3):
            commit(cluster, f"{round_number}.{step}")
            leader = cluster.state(1).leader_id
            cluster.do(
                rng.choice(
                    [
                        f"snapshot {rng.randint(1, 3)}",
                        f"isolate {leader}; propose {leader} stale; live 4000; heal; live 1000",
                        "kill 2; start 2; live 4000",
                    ]
                )
            )
        committed = values(cluster)[0]
        cluster.do("kill 1 2 3")
        for _ in range(rng.randint(1, 4)):
            damage_any_file(cluster.disk(rng.randint(1, 3)), rng)
        cluster.do("start 1 2 3; live 4000; kill 1 2 3; start 1 2 3; live 4000")
        if has_leader(cluster):
            assert values(cluster) == [committed] * 3
            continue
        cluster.do("kill 1 2 3")
        plans = [plan_recovery(member.disk, ["raft"]) for member in cluster.members.values()]
        if not any(plan.end_offset for plan in plans):
            return
        plan = consent(cluster)
        assert plan.end_offset < plan.required_end_offset
        cluster.do("start 1 2 3; live 4000")
        assert has_leader(cluster) and values(cluster) == [values(cluster)[0]] * 3


# -- a mark does not outlive the damage


@pytest.mark.parametrize(("damage", "count"), list(itertools.product([*LOG_DAMAGE, "vote removed"], [1, 3])))
def test_voter_counts_again_when_its_files_are_put_back(damage: str, count: int) -> None:
    cluster = running(count)
    commit(cluster, "a")
    cluster.do("snapshot 1")
    commit(cluster, "b")
    cluster.do(f"kill {everyone(count)}")
    disk = cluster.disk(1)
    original = files_of(disk)
    if damage == "directory removed":  # A copy of the whole directory may be a backup, so only the original counts.
        disk.rename("raft", "parked")
        cluster.do("start 1; live 3000; kill 1")
        disk.delete("raft")
        disk.rename("parked", "raft")
    else:
        LOG_DAMAGE.get(damage, lambda disk: disk.remove_externally("raft/vote"))(disk)
        changed = {path: data for path, data in original.items() if disk.stored_bytes(path) != data}
        cluster.do("start 1; live 3000; kill 1")
        for path, data in changed.items():
            disk.replace_file(path, data)

    cluster.do(f"start {everyone(min(count, 2))}; live 5000")
    assert values(cluster) == [["a", "b"]] * min(count, 2)
    assert not disk.exists("raft/rejoining")


def set_aside_as_release_0_5_0(disk: SimDisk) -> None:
    for path in log_files_of(disk):
        disk.rename(path, path.replace("raft/", "raft/damaged-"))
    disk.replace_file("raft/rejoining", b"raft: the log ends at offset 3, but was durable up to offset 4\n")
    disk.replace_file("raft/vote", encode_file(1, None))
    disk.replace_file(CHECKPOINT, encode_checkpoint(Checkpoint(epoch=1, sequence=0, end_offset=0)))


@pytest.mark.parametrize("is_put_back", [False, True])
def test_logs_that_release_0_5_0_has_set_aside_are_used_again(is_put_back: bool) -> None:
    cluster = started("cluster 3; elect 1; propose 1 a; deliver; snapshot 1; propose 1 b; deliver; kill 1 2 3")
    for member in cluster.members.values():
        original = log_files_of(member.disk)
        set_aside_as_release_0_5_0(member.disk)
        for path, data in original.items() if is_put_back else ():
            member.disk.replace_file(path, data)
    cluster.do("start 1 2 3; live 5000")
    assert values(cluster) == [["a", "b"]] * 3
    assert not cluster.members[NodeId(1)].disk.exists("raft/rejoining")
