"""The searches of single components pass on the broker as it is, and each fails soon when a bug is put into its component."""

from __future__ import annotations

from typing import Any

import pytest

from raftkafka.base.rules import NO_RULES, Rule, Rules
from raftkafka.group.classic_group import ClassicGroup
from raftkafka.simulation.components.raft.short_run import ShortRun
from raftkafka.simulation.search.searches import SEARCHES
from raftkafka.simulation.world import Violation
from raftkafka.storage.directories.log_directory import LogDirectory
from raftkafka.storage.producers import ProducerStates
from raftkafka.transaction.markers import MarkerQueue

pytestmark = pytest.mark.slow

COMPONENTS = ("log", "replication", "controller", "raft", "groups", "transactions", "shares", "fetch-sessions")


def first_failure(name: str, disabled_rules: Rules = NO_RULES, *, seeds: int = 150) -> Violation | None:
    for seed in range(seeds):
        try:
            SEARCHES[name].run(seed, disabled_rules)
        except Violation as violation:
            return violation
    return None


@pytest.mark.essential
@pytest.mark.parametrize("name", COMPONENTS)
def test_component_agrees_with_its_model(name: str) -> None:
    assert first_failure(name, seeds=15) is None


@pytest.mark.parametrize("seed", [564499538, 564499573])
def test_power_failure_after_a_kill_and_a_deletion_leaves_no_hole(seed: int) -> None:
    SEARCHES["log"].run(seed, NO_RULES)


def test_delete_records_waits_for_a_replica_that_pending_metadata_adds() -> None:
    SEARCHES["replication"].run(564498985, NO_RULES)


def test_follower_removes_a_partition_from_its_session_that_it_has_resumed_but_not_requested() -> None:
    SEARCHES["replication"].run(408708120, NO_RULES)


def test_replication_walk_does_not_unfence_a_broker_that_has_stopped() -> None:
    SEARCHES["replication"].run(564499946, NO_RULES)


@pytest.mark.parametrize("seed", [277085781, 277086029], ids=["the only batch of an epoch", "a snapshot before a removed marker"])
def test_compacted_log_recovers(seed: int) -> None:
    SEARCHES["log"].run(seed, NO_RULES)


@pytest.mark.parametrize("seed", [1774, 935740855], ids=["of an idle producer", "after a truncation during the move"])
def test_moved_log_remembers_deleted_batches_after_a_kill(seed: int) -> None:
    SEARCHES["log"].run(seed, NO_RULES)


def test_moved_log_may_forget_the_deleted_batch_of_a_fenced_producer() -> None:
    SEARCHES["log"].run(596774159, NO_RULES)


def test_kill_may_forget_the_deleted_batch_of_an_expired_producer() -> None:
    SEARCHES["log"].run(8389, NO_RULES)


def test_recovery_rewrites_the_snapshots_of_segments_without_producers() -> None:
    SEARCHES["log"].run(4862, NO_RULES)


def test_compaction_keeps_the_start_of_an_epoch_below_the_log_start_offset() -> None:
    SEARCHES["log"].run(8834, NO_RULES)


def test_power_failure_cannot_restore_only_a_truncated_segment() -> None:
    SEARCHES["log"].run(4917, NO_RULES)


def test_moved_log_does_not_inherit_the_high_watermark_of_a_deleted_topic() -> None:
    SEARCHES["replication"].run(482090439, NO_RULES)


def test_scan_clears_the_indexes_of_an_empty_active_segment() -> None:
    SEARCHES["log"].run(636809709, NO_RULES)


def test_shutdown_makes_a_snapshot_at_the_recovery_point_durable() -> None:
    SEARCHES["log"].run(636809078, NO_RULES)


def test_segment_that_a_recovery_has_set_aside_does_not_return_after_another_power_failure() -> None:
    SEARCHES["log"].run(679083890, NO_RULES)


def test_moved_log_without_records_survives_a_power_failure() -> None:
    SEARCHES["log"].run(300103563, NO_RULES)


def test_deleted_records_stay_deleted_after_two_shutdowns_and_a_power_failure() -> None:
    SEARCHES["log"].run(70692521, NO_RULES)


@pytest.mark.parametrize(
    ("name", "rule"),
    [
        ("log", Rule.REPLICATE_PRODUCER_STATE),
        ("log", Rule.KEEP_TOMBSTONES),
        ("log", Rule.CLEAN_BELOW_HIGH_WATERMARK),
        ("controller", Rule.REQUIRE_BROKER_EPOCH),
        ("controller", Rule.EXCLUDE_UNCLEAN_FROM_ELR),
        ("controller", Rule.RESPOND_AFTER_COMMIT),
        ("groups", Rule.WAIT_FOR_REVOCATION),
        ("groups", Rule.OFFSETS_WITH_TRANSACTION),
        ("groups", Rule.FENCE_STALE_GENERATIONS),
        ("transactions", Rule.DECIDE_BEFORE_MARKERS),
        ("transactions", Rule.REJECT_STALE_END_TXN),
        ("transactions", Rule.FENCE_OLDER_EPOCH),
        ("shares", Rule.WRITE_ACKNOWLEDGEMENTS),
        ("shares", Rule.WRITE_SHARE_START),
        ("shares", Rule.COUNT_RELEASES),
    ],
    ids=lambda each: getattr(each, "value", each),
)
def test_search_finds_a_disabled_safety_rule(name: str, rule: Rule) -> None:
    assert first_failure(name, frozenset({rule})) is not None


@pytest.mark.essential
def test_raft_search_finds_the_broken_commit_rule_within_thirty_seeds() -> None:
    failure = first_failure("raft", frozenset({Rule.COMMIT_ONLY_OWN_EPOCH}), seeds=30)
    assert failure is not None and failure.invariant == "Q12 commit-own-epoch"


def test_log_search_finds_producers_that_never_expire(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(ProducerStates, "expire", lambda *arguments: 0)
    failure = first_failure("log")
    assert failure is not None and failure.invariant == "producer-expiry"


def test_log_search_finds_a_checkpointed_offset_that_a_recreated_topic_inherits(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(LogDirectory, "not_written", lambda directory, path: None)
    failure = first_failure("log")
    assert failure is not None and "the topic is deleted and created again" in failure.__notes__[0]


def test_group_search_finds_offsets_that_expire_while_the_group_reads(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(ClassicGroup, "unused_since_ms", lambda group, topic, committed_ms: committed_ms)
    failure = first_failure("groups")
    assert failure is not None and failure.invariant.startswith("offset-")


def test_transaction_search_finds_markers_that_are_not_retried(monkeypatch: pytest.MonkeyPatch) -> None:
    def give_up(queue: MarkerQueue, completion: Any, partition: Any) -> None:
        del completion.remaining[partition]

    monkeypatch.setattr(MarkerQueue, "_try_later", give_up)
    failure = first_failure("transactions")
    assert failure is not None and "no marker" in failure.text


def test_failure_repeats_with_its_seed_and_lists_the_last_operations() -> None:
    first, second = (first_failure("controller", frozenset({Rule.EXCLUDE_UNCLEAN_FROM_ELR})) for _ in range(2))
    assert first is not None and second is not None
    assert (first.text, first.__notes__) == (second.text, second.__notes__)
    assert "registers after an unclean shutdown" in first.__notes__[0]


def test_restarted_broker_of_the_replication_search_does_not_repeat_its_directory_names() -> None:
    """In this seed two processes of one broker each set a log of the same partition aside, under a random name."""
    SEARCHES["replication"].run(231576970, NO_RULES)


def test_group_that_an_abort_removes_does_not_stay_in_memory() -> None:
    """In this seed a group has only the offsets of an open transaction. It is looked up, the transaction aborts, and a member joins."""
    SEARCHES["groups"].run(231577353, NO_RULES)


@pytest.mark.parametrize("seed", [913157421, 852919647], ids=["just after a downgrade", "between two batches that remove a member"])
def test_every_partition_gets_an_owner_after_a_coordinator_change(seed: int) -> None:
    SEARCHES["groups"].run(seed, NO_RULES)


def test_group_search_avoids_the_upgrade_after_which_apache_kafka_leaves_partitions_unassigned() -> None:
    SEARCHES["groups"].run(174412685, NO_RULES)


def test_static_member_that_restarts_during_a_background_assignment_gets_its_partitions() -> None:
    SEARCHES["groups"].run(542092402, NO_RULES)


def test_entries_after_an_installed_snapshot_still_count_as_durable() -> None:
    """In this seed a restarted follower installs a snapshot before its first fsync, and keeps the entries after that snapshot."""
    SEARCHES["raft"].run(21441056, NO_RULES)


def test_removed_leader_may_transfer_its_leadership_before_it_resigns() -> None:
    """In this seed the target of the transfer is not the successor that the leader would have named at its resignation."""
    SEARCHES["raft"].run(166871844, NO_RULES)


def test_follower_may_keep_diverging_records_at_offsets_that_the_leader_has_deleted() -> None:
    """In this seed a follower joins the ISR after an unclean election, one response before it learns the leader's log start offset."""
    SEARCHES["replication"].run(699487857, NO_RULES)


def test_empty_follower_may_restart_at_the_batch_of_a_leader_that_has_missed_a_deletion() -> None:
    SEARCHES["replication"].run(174410225, NO_RULES)


def test_delete_records_may_succeed_while_its_topic_is_deleted() -> None:
    SEARCHES["replication"].run(227379015, NO_RULES)


def test_log_that_restarted_at_a_lower_offset_keeps_that_start_after_a_power_failure() -> None:
    """In this seed a former leader restarts its log after an unclean election, and loses power before its next checkpoint."""
    SEARCHES["replication"].run(352359058, NO_RULES)


def test_max_timestamp_survives_a_power_failure_after_a_roll_at_the_recovery_point() -> None:
    SEARCHES["log"].run(407831982, NO_RULES)


def test_abort_entry_of_an_interrupted_truncation_is_dropped() -> None:
    SEARCHES["log"].run(121050237, NO_RULES)


def test_transaction_index_that_a_recovery_has_rewritten_survives_a_power_failure() -> None:
    """In this seed a recovered log ends at its recovery point and rolls there. The power fails again before the next flush."""
    SEARCHES["log"].run(29262316, NO_RULES)


def test_truncation_by_a_recovery_survives_a_power_failure() -> None:
    """In this seed a torn batch is truncated at the recovery point. The log rolls there, and the broker is killed before its next flush."""
    SEARCHES["log"].run(868184373, NO_RULES)


def test_move_keeps_no_batch_of_a_source_that_restarts_at_its_end() -> None:
    """In this seed such a batch opened a transaction again after a kill."""
    SEARCHES["log"].run(427679337, NO_RULES)


def test_converted_group_assigns_no_partition_of_a_deleted_topic() -> None:
    """In this seed the topic is created again with fewer partitions, just before the conversion of the classic group."""
    SEARCHES["groups"].run(526631872, NO_RULES)


def test_scan_drops_a_removed_segment_that_a_power_failure_has_brought_back() -> None:
    """In this seed the segment begins exactly where the new batches end, and only its older leader epoch gives it away."""
    SEARCHES["log"].run(931371192, NO_RULES)


def test_recovery_from_the_oldest_snapshot_reopens_no_deleted_transaction() -> None:
    SEARCHES["log"].run(903186278, NO_RULES)


@pytest.mark.parametrize("seed", [365871265, 365871852])
def test_election_of_a_single_voter_counts_only_once_its_vote_is_durable(seed: int) -> None:
    """In these seeds a power failure undoes such an election before any message has left the node."""
    SEARCHES["raft"].run(seed, NO_RULES)


def test_moved_log_recognizes_the_retry_of_a_deleted_batch() -> None:
    """In this seed the log is restarted before the move, so only its deleted batches show the producer's earlier sequence numbers."""
    SEARCHES["log"].run(365870307, NO_RULES)


def test_kill_after_a_truncation_does_not_bring_the_former_high_watermark_back() -> None:
    SEARCHES["replication"].run(755374688, NO_RULES)


def test_quorum_can_need_a_lost_voter_if_an_addition_was_interrupted() -> None:
    """This seed shows a limit that docs/reference/configuration.md states. The search still reports such seeds."""
    run = ShortRun(61604755)
    with pytest.raises(Violation, match="has not recovered"):
        run.run()
    former_leader, added = run.nodes[3].state, run.nodes[4].state
    assert run.nodes[1].lost_disks and list(former_leader.voters) == [1, 2, 3, 4]
    assert added.log.last_epoch > former_leader.log.last_epoch and not added.may_campaign
