"""Simulated clusters survive what operators do to their disks (`simulation.disk_cases`): a few seeds, and cases that once lost records."""

from __future__ import annotations

import pytest

from raftkafka.simulation.disk_cases.cases import (
    Action,
    Backup,
    Case,
    Damage,
    EndTransaction,
    MoveLeader,
    Operation,
    Place,
    Reassign,
    RestoreStrayLog,
    Shutdown,
    Start,
    Step,
    Stop,
    Wait,
    Write,
    WriteUncommitted,
)
from raftkafka.simulation.disk_cases.draw import draw_outages, draw_with_deletion, draw_with_prompt_reports, draw_with_sequel
from raftkafka.simulation.disk_cases.simulated import run_case, run_seed
from raftkafka.simulation.disk_cases.steps import CaseCluster

pytestmark = pytest.mark.slow

NODES = (1, 2, 3)
COMMIT = (Write(batch_count=1, producer=0), EndTransaction(producer=0, commits=True))


def run(*steps: Step, replicas: tuple[int, ...] = NODES, min_isr: int = 1) -> CaseCluster:
    return run_case(Case(seed=1, node_count=3, replicas=replicas, min_isr=min_isr, steps=steps, later_steps=COMMIT))


def run_saved_seed(seed: int) -> None:
    run_case(draw_with_prompt_reports(seed))


def shut_down(*node_ids: int) -> Stop:
    return Stop(node_ids=node_ids, shutdown=Shutdown.GRACEFUL)


def kill(*node_ids: int) -> Stop:
    return Stop(node_ids=node_ids, shutdown=Shutdown.KILL)


def start(*node_ids: int) -> Start:
    return Start(node_ids=node_ids)


@pytest.mark.parametrize(
    "seed", [5, 7, 10, 18, 23, 127, 185, 312, 70692095, 70692134, 70692144, 277084895, 581050821, 603746283, 699487457, 951667850]
)
def test_seed_passes(seed: int) -> None:
    run_case(draw_outages(seed))


@pytest.mark.parametrize("seed", [1179, 2951, 1000602, 1000786, 3015823, 3037155])
def test_seed_with_a_sequel_passes(seed: int) -> None:
    assert draw_with_sequel(seed) != draw_outages(seed)
    run_case(draw_with_sequel(seed))


@pytest.mark.parametrize(
    "seed",
    [
        pytest.param(699487639, id="every file of the only complete replica is corrupt"),
        pytest.param(636808764, id="a segment with another replica's uncommitted batches follows a gap"),
        pytest.param(699487741, id="restored segments that do not reach the former start"),
        pytest.param(852919490, id="a backup replaces a directory with restored segments"),
        pytest.param(3470294, id="a corrupt leader epoch above the recovery point"),
        pytest.param(3470299, id="a kill, and a high base offset at the end of a compacted log"),
        pytest.param(3470413, id="a running broker keeps a shortened and removed segment open"),
        pytest.param(3470559, id="a transaction that is open again after a gap"),
        pytest.param(3470775, id="the list of accepted holes is lost"),
        pytest.param(951667757, id="a flipped bit that gives another topic id"),
        pytest.param(951668229, id="a power failure, and a zeroed entry of a transaction index"),
        pytest.param(951668479, id="a consent sets restored segments with a hole aside"),
        pytest.param(951668507, id="a kill after a scan has corrected the leader epochs"),
        pytest.param(951668688, id="a power failure before the first checkpoint, and no topic id"),
        pytest.param(407831523, id="files that come back after a loss that no node could notice"),
        pytest.param(29262022, id="the copy of a longer log that has lost an abort marker at its end"),
        pytest.param(851942319, id="a diverged segment after an acknowledged batch that has its offsets"),
        pytest.param(542091798, id="a removed leader that has not noticed the loss of the records which it keeps for the new replica"),
        pytest.param(4013337, id="a partition that is restored together with log-bounds"),
        pytest.param(79369005, id="a voter has run with a corrupt directory id, and gets the right one back"),
        pytest.param(769277222, id="a coordinator's verified read ends at an accepted hole"),
        pytest.param(7000030, id="a checkpointed high watermark beyond a lost end"),
        pytest.param(7000080, id="the checkpoints of a directory that has lost its only log"),
        pytest.param(249108716, id="a log has lost uncommitted records of an older epoch"),
        pytest.param(249108788, id="a power failure, and a flipped bit in a transaction index"),
        pytest.param(485017707, id="all segments are removed, and come back after a start"),
        pytest.param(485018149, id="zeros end just after the base offset of a batch"),
        pytest.param(485018096, id="a running node writes past the uncommitted segment of another one"),
        pytest.param(153381526, id="a flipped bit in a producer epoch"),
        pytest.param(153381494, id="a power failure loses the high watermark that decides between two logs"),
        pytest.param(153381516, id="a reassignment removes the last copy of records that were given up"),
        pytest.param(153381896, id="a corrupt producer id opens a transaction on a later leader"),
        pytest.param(403095131, id="a lost end comes back after its abort markers were written again"),
        pytest.param(373817989, id="a follower's last batch is corrupt after a graceful shutdown, and log-bounds is missing"),
        pytest.param(373818640, id="a move of a repaired log whose overlapped segment has the last intact copy of a batch"),
        pytest.param(996727397, id="a follower fetches a last batch again whose leader epoch is corrupt on the killed leader"),
        pytest.param(996727635, id="a quorum recovery that forgets the replacement of a leader without power"),
        pytest.param(9307297, id="an undo that rolls the metadata log of every voter back"),
        pytest.param(750317364, id="a power failure, and a corrupt last stable offset in a transaction index"),
        pytest.param(750317294, id="every voter loses its metadata segment, and most had lost power"),
        pytest.param(412290730, id="a backup replaces a corrupt segment of the running leader"),
        pytest.param(490913189, id="a corrupt marker offset in the last index entry of a restored stray log"),
    ],
)
def test_seed_that_once_failed(seed: int) -> None:
    run_case(draw_with_sequel(seed))


@pytest.mark.parametrize(
    "seed",
    [
        pytest.param(9200232, id="a corrupt index entry after a deleted hole"),
        pytest.param(9200477, id="a corrupt header that keeps a transaction open"),
        pytest.param(373817597, id="a transactional producer whose last batches are in a deleted hole"),
        pytest.param(526631467, id="a transactional producer whose batches were deleted before a replica started anew"),
        pytest.param(373817614, id="damage to deleted batches that an operator has restored"),
    ],
)
def test_seed_with_a_deletion_passes(seed: int) -> None:
    run_case(draw_with_deletion(seed))


@pytest.mark.parametrize(
    "seed",
    [
        pytest.param(123, id="a compacted log that diverges after a scan at startup"),
        pytest.param(1303, id="a compacted log that diverges after a kill during a round of the cleaner"),
    ],
)
def test_seed_with_stale_leaders_passes(seed: int) -> None:
    assert Action.ELECT_STALE_REPLICA in draw_with_prompt_reports(seed).steps
    run_saved_seed(seed)


@pytest.mark.parametrize(
    "seed",
    [
        pytest.param(5358, id="the other replica has the committed records"),
        pytest.param(5112, id="the other replica has lost the committed records"),
    ],
)
def test_seed_with_a_restored_tail_passes(seed: int) -> None:
    assert Action.COMMIT_TAIL in draw_with_prompt_reports(seed).steps
    run_saved_seed(seed)


@pytest.mark.parametrize(
    "seed",
    [
        pytest.param(5059, id="the node is killed before it has registered with the former disk"),
        pytest.param(13701, id="the former disk was last used before a power failure"),
    ],
)
def test_seed_with_former_files_passes(seed: int) -> None:
    assert Action.BRING_UP in draw_with_prompt_reports(seed).steps
    run_saved_seed(seed)


@pytest.mark.parametrize("seed", [417, 5, 31])
def test_follower_that_copies_a_hole_is_not_trusted_while_its_report_is_late(seed: int) -> None:
    run_seed(seed)


@pytest.mark.parametrize("seed", [445, 896])
def test_coordinator_waits_for_the_consent_if_another_damaged_replica_has_its_records(seed: int) -> None:
    run_seed(seed)


def test_replica_with_a_corrupt_batch_that_the_others_have_compacted_away_may_need_the_consent() -> None:
    run_saved_seed(427678593)


def test_high_watermark_of_an_equal_log_proves_that_a_diverging_tail_was_never_committed() -> None:
    run_saved_seed(789546603)


def test_tombstone_whose_corrupt_base_offset_lies_in_a_gap_is_not_an_invented_record() -> None:
    run_saved_seed(576197715)


def test_uncommitted_tail_may_replace_records_that_were_removed_together_with_log_bounds() -> None:
    run_saved_seed(134846004)


def test_segment_below_the_log_start_offset_stays_if_it_hides_later_records() -> None:
    run_saved_seed(700740444)


def test_operator_repeats_a_reassignment_that_no_controller_has_accepted() -> None:
    run_saved_seed(602532331)


def test_reassignment_may_remove_records_that_have_come_back_after_the_consent() -> None:
    run_saved_seed(526631412)


def test_partition_and_log_bounds_of_a_killed_process_are_restored() -> None:
    run_saved_seed(209448221)


def test_node_whose_directory_was_removed_halts_between_two_batches_of_one_step() -> None:
    run_saved_seed(326175324)


def test_gaps_of_a_compacted_log_are_holes_without_the_file_that_explains_them() -> None:
    run_saved_seed(326174991)


def test_voter_notices_an_older_metadata_log_after_a_power_failure() -> None:
    run_saved_seed(326174857)


def test_marker_of_the_new_leader_reuses_an_offset_whose_loss_no_node_could_notice() -> None:
    run_saved_seed(698313114)


def test_deletion_among_restored_records_ends_the_protection_of_the_others() -> None:
    run_saved_seed(698313293)


@pytest.mark.parametrize("seed", [44, 203, 503])
def test_eligible_replica_replaces_a_leader_whose_uncommitted_batches_are_corrupt(seed: int) -> None:
    assert any(isinstance(step, WriteUncommitted) and not step.isolates for step in draw_with_prompt_reports(seed).steps)
    run_saved_seed(seed)


def test_backup_of_a_running_log_may_lack_the_epoch_of_its_last_batch() -> None:
    run_saved_seed(159405579)


def test_follower_waits_for_consent_if_a_leader_with_removed_files_starts_later() -> None:
    run_saved_seed(636808816)


def test_seed_repeats_its_run() -> None:
    first: list[str] = []
    second: list[str] = []
    for lines in (first, second):
        run_case(draw_with_prompt_reports(7), sink=lines.append)
    assert first == second


def test_later_segments_survive_the_removal_of_the_oldest_one_from_every_replica() -> None:
    removals = [Damage(node_id=node_id, operation=Operation.REMOVE, place=Place.SEGMENT_WITH_INDEXES) for node_id in NODES]
    assert not run(Write(batch_count=15), kill(*NODES), *removals, start(2, 3), Wait(duration_ms=2_000), start(1)).consents


def test_stale_follower_does_not_replace_a_leader_with_one_corrupt_batch() -> None:
    stale = (Write(batch_count=5), shut_down(2), Action.WAIT_UNTIL_HEALTHY, Write(batch_count=10))
    corruption = Damage(node_id=1, operation=Operation.FLIP_BIT, place=Place.SEGMENT, where=0.1)
    assert not run(*stale, shut_down(1), corruption, start(1), Wait(duration_ms=5_000), Action.READ, start(2), replicas=(1, 2)).consents


def test_corrupt_batch_before_an_abort_marker_leaves_the_transaction_aborted() -> None:
    aborted = (Write(batch_count=1, producer=0), Write(batch_count=3), EndTransaction(producer=0, commits=False), Write(batch_count=8))
    corruption = Damage(node_id=1, operation=Operation.FLIP_BIT, place=Place.SEGMENT, where=0.4)
    noticing = (start(1), Wait(duration_ms=5_000), Action.READ, shut_down(1), start(1))
    run(*aborted, shut_down(1), corruption, *noticing, replicas=(1,))


def test_cluster_starts_from_a_backup_during_which_the_metadata_changed() -> None:
    backup = (Backup(share=0.25), MoveLeader(node_id=2), Backup())
    restores = [Damage(node_id=node_id, operation=Operation.RESTORE, place=Place.NODE) for node_id in NODES]
    assert not run(Write(batch_count=8), *backup, kill(*NODES), *restores, start(*NODES)).consents


def test_operator_must_accept_a_hole_that_every_replica_has() -> None:
    removals = [Damage(node_id=node_id, operation=Operation.REMOVE, place=Place.SEGMENT, which=0.5) for node_id in NODES]
    assert run(Write(batch_count=15), shut_down(*NODES), *removals, start(*NODES)).consents == ["t"]


def test_lower_replication_factor_waits_for_the_repair_of_the_replica_that_stays() -> None:
    removal = Damage(node_id=2, operation=Operation.REMOVE, place=Place.SEGMENT, which=0.3)
    outage = (shut_down(2), removal, start(2), Wait(duration_ms=1_000))
    assert not run(Write(batch_count=30), Action.THROTTLE, *outage, Reassign(node_ids=(2,)), replicas=(1, 2)).consents


def test_repair_fits_on_a_nearly_full_disk() -> None:
    corruption = Damage(node_id=1, operation=Operation.FLIP_BIT, place=Place.SEGMENT, where=0.5)
    assert not run(Write(batch_count=15), shut_down(1), corruption, Action.FILL_DISKS, start(1)).consents


def test_expired_segments_are_served_by_the_follower_that_gets_them_back() -> None:
    put_back = Damage(node_id=2, operation=Operation.PUT_BACK, place=Place.PARTITION)
    finished = run(Write(batch_count=20), Backup(), Action.EXPIRE, shut_down(2), put_back, start(2))
    assert min(finished.ledger.expected)[0] == 0


def test_stray_log_of_one_node_restores_a_deleted_topic() -> None:
    assert not run(Write(batch_count=8), MoveLeader(node_id=2), Write(batch_count=8), RestoreStrayLog(node_id=3)).consents


def test_restored_voters_elect_no_replica_that_had_left_the_isr() -> None:
    """Node 1 misses the later writes, and only node 2 has them. The two voters that knew this get their older metadata back."""
    writes = (Write(batch_count=3), Backup(), kill(1), Action.WAIT_UNTIL_HEALTHY, Write(batch_count=8))
    restores = (
        Damage(node_id=3, operation=Operation.RESTORE, place=Place.NODE),
        Damage(node_id=2, operation=Operation.RESTORE, place=Place.METADATA_LOG),
        Damage(node_id=2, operation=Operation.RESTORE, place=Place.NODE_CHECKPOINT, which=0.5),
    )
    finished = run(*writes, shut_down(2, 3), *restores, start(*NODES), replicas=(1, 2))
    assert "      data/quorum-checkpoint" in finished.story and not finished.consents


def test_node_from_a_snapshot_does_not_truncate_an_intact_replica() -> None:
    writes = (Write(batch_count=3), Backup(), Write(batch_count=8))
    restore = Damage(node_id=1, operation=Operation.RESTORE, place=Place.NODE)
    starts = (start(1), Wait(duration_ms=6_000), start(2))
    assert not run(*writes, shut_down(2), kill(1), restore, *starts, replicas=(1, 2), min_isr=2).consents


def test_follower_gets_past_a_batch_whose_length_has_grown_under_the_running_leader() -> None:
    """The batch looks like a partial one. In a fetch session, the leader learns only from a repeated request that the follower is stuck."""
    corruption = Damage(node_id=1, operation=Operation.FLIP_HEADER_BIT, place=Place.SEGMENT, which=0.999, where=0.9900405)
    finished = run(Write(batch_count=2), shut_down(2), Action.WAIT_UNTIL_HEALTHY, Write(batch_count=2), corruption, start(2))
    assert any("(its byte 10)" in line for line in finished.story) and not finished.consents


def test_live_backup_with_an_abort_after_its_end_does_not_delay_an_intact_replica() -> None:
    run_seed(636617126, frozenset())


def test_consumer_waits_until_the_followers_have_copied_a_log_with_a_hole() -> None:
    run_seed(755374363, frozenset())
