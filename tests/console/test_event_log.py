"""Tests the event log entries that are derived from consecutive cluster snapshots."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

import attrs
import pytest

from raftkafka.console.handlers import BadRequest
from raftkafka.console.polling.event_log import MERGE_WINDOW_MS, EventLog
from tests.cluster.scenes import HEALTHY, Scene, partition


def logged(*scenes: Scene) -> list[dict[str, Any]]:
    entries: list[dict[str, Any]] = []

    def on_change(event_log: Sequence[Any]) -> None:
        entries[:] = event_log

    event_log = EventLog(on_change)
    snapshot = None
    for scene in scenes:
        snapshot = scene.snapshot(previous=snapshot)
        event_log.observe(snapshot)
    return [{key: value for key, value in entry.items() if key not in ("id", "since")} for entry in entries]


def test_unchanged_cluster_logs_nothing() -> None:
    assert logged(HEALTHY, attrs.evolve(HEALTHY, at_ms=2_000)) == []


def test_leader_failure_and_recovery_are_logged() -> None:
    gone = attrs.evolve(HEALTHY.kill(2), at_ms=2_000)
    moved = attrs.evolve(gone, at_ms=2_100, partitions=(partition(0, 3, [1, 3]), partition(1, 2), partition(2, 3, [1, 3])))
    moved_too = attrs.evolve(moved, at_ms=2_200, partitions=(partition(0, 3, [1, 3]), partition(1, 1, [1, 3]), partition(2, 3, [1, 3])))
    back = attrs.evolve(HEALTHY, at_ms=9_000, partitions=moved_too.partitions)
    whole = attrs.evolve(HEALTHY, at_ms=9_500)
    well_still, still_away = attrs.evolve(HEALTHY, at_ms=1_900), attrs.evolve(moved_too, at_ms=8_900)
    assert logged(HEALTHY, well_still, gone, moved, moved_too, still_away, back, whole) == [
        {"at": 2_000, "key": "node.down", "node": 2},
        {"at": 2_100, "key": "leaders.moved", "count": 2, "seconds": 0.3},
        {"at": 2_100, "key": "isr.left", "nodes": [2]},
        {"at": 9_000, "key": "node.up", "node": 2},
        {"at": 9_500, "key": "leaders.moved", "count": 2, "seconds": 0.5},
        {"at": 9_500, "key": "isr.joined", "nodes": [2]},
        {"at": 9_500, "key": "whole", "seconds": 7.5},
    ]


def test_change_after_the_merge_window_gets_a_new_entry() -> None:
    first = attrs.evolve(HEALTHY, at_ms=2_000, partitions=(partition(0, 1), partition(1, 2), partition(2, 3)))
    second = attrs.evolve(HEALTHY, at_ms=2_001 + MERGE_WINDOW_MS, partitions=(partition(0, 1), partition(1, 1), partition(2, 3)))
    assert [entry["count"] for entry in logged(HEALTHY, first, second)] == [1, 1]


def test_leader_move_time_is_measured_from_the_previous_snapshot() -> None:
    gone = HEALTHY.kill(2)
    both = attrs.evolve(gone, at_ms=1_200, partitions=(partition(0, 3, [1, 3]), partition(1, 1, [1, 3]), partition(2, 3, [1, 3])))
    assert logged(HEALTHY, both)[1] == {"at": 1_200, "key": "leaders.moved", "count": 2, "seconds": 0.2}


def test_leader_move_is_not_timed_from_a_fault_of_another_node() -> None:
    fault = attrs.evolve(HEALTHY.kill(1), at_ms=1_100, controller=2, epoch=2)
    quiet = attrs.evolve(fault, at_ms=6_000)
    balanced = attrs.evolve(fault, at_ms=6_100, partitions=(partition(0, 3), *HEALTHY.partitions[1:]))
    assert logged(HEALTHY, fault, quiet, balanced)[-1] == {"at": 6_100, "key": "leaders.moved", "count": 1, "seconds": 0.1}


def test_failover_is_timed_from_its_fault_and_not_merged_with_other_moves() -> None:
    paused = attrs.evolve(HEALTHY.pause(3), at_ms=1_100)
    quiet = attrs.evolve(paused, at_ms=3_900)
    failover = attrs.evolve(paused, at_ms=4_000, partitions=(*HEALTHY.partitions[:2], partition(2, 1, [1, 2])))
    balanced = attrs.evolve(paused, at_ms=4_200, partitions=(partition(0, 1), *failover.partitions[1:]))
    moves = [each for each in logged(HEALTHY, paused, quiet, failover, balanced) if each["key"] == "leaders.moved"]
    assert [(each["count"], each["seconds"]) for each in moves] == [(1, 3.0), (1, 0.2)]


def test_leaders_of_internal_topics_are_not_counted() -> None:
    before, after = (attrs.evolve(partition(0, leader), topic="__consumer_offsets") for leader in (1, 2))
    assert logged(attrs.evolve(HEALTHY, partitions=(before,)), attrs.evolve(HEALTHY, at_ms=2_000, partitions=(after,))) == []


def test_short_acknowledgement_gap_is_logged_only_after_a_fault() -> None:
    entries: list[Any] = []

    def on_change(event_log: Sequence[Any]) -> None:
        entries[:] = event_log

    event_log = EventLog(on_change)
    event_log.load("console-demo", [0.0, 0.15])
    assert entries == []
    with event_log.user_action("kill", node=2):
        pass
    event_log.load("console-demo", [0.0, 0.15])
    assert (entries[1]["partition"], entries[1]["seconds"]) == ("console-demo-1", 0.15)


def test_loss_and_election_of_the_controller_are_logged() -> None:
    nobody = attrs.evolve(HEALTHY, at_ms=2_000, controller=-1)
    elected = attrs.evolve(HEALTHY, at_ms=3_000, controller=3, epoch=2)
    assert logged(HEALTHY, nobody, elected) == [
        {"at": 2_000, "key": "quorum.none"},
        {"at": 3_000, "key": "quorum.leader", "node": 3, "epoch": 2},
    ]


def test_log_does_not_start_before_a_quorum_leader_is_known() -> None:
    silent = attrs.evolve(HEALTHY, controller=-1, partitions=())
    assert logged(silent, HEALTHY) == []


def test_user_action_is_logged_on_completion_with_its_start_time() -> None:
    entries: list[Any] = []

    def on_change(event_log: Sequence[Any]) -> None:
        entries[:] = event_log

    event_log = EventLog(on_change)
    event_log.observe(HEALTHY.snapshot())
    with event_log.user_action("kill", node=2, delay=None):
        assert entries == []
        event_log.observe(attrs.evolve(HEALTHY.kill(2), at_ms=2**62).snapshot())
    assert [(each["key"], each["node"]) for each in entries] == [("did.kill", 2), ("node.down", 2)]
    assert "delay" not in entries[0]


def test_failed_action_is_neither_logged_nor_treated_as_a_cause() -> None:
    entries: list[Any] = []

    def on_change(event_log: Sequence[Any]) -> None:
        entries[:] = event_log

    event_log = EventLog(on_change)
    event_log.observe(HEALTHY.snapshot())
    with pytest.raises(BadRequest), event_log.user_action("kill", node=2):
        raise BadRequest("Node 2 is not running.")
    assert entries == []
    event_log.observe(attrs.evolve(HEALTHY, at_ms=100_000).snapshot())
    event_log.observe(attrs.evolve(HEALTHY, at_ms=100_100, partitions=(partition(0, 1), *HEALTHY.partitions[1:])).snapshot())
    assert entries[0]["seconds"] == 0.1, "measured from the previous snapshot, not from the failed action"


def test_loss_of_the_quorum_announces_no_recovery_and_fences_no_node() -> None:
    isolated = attrs.evolve(HEALTHY.isolate(3).settled(), at_ms=2_000)
    lost = attrs.evolve(isolated.kill(2), at_ms=5_000, controller=-1)
    only_the_stale_node = attrs.evolve(lost.kill(1), at_ms=6_000, cuts=frozenset())
    later = [(entry["key"], entry.get("node")) for entry in logged(HEALTHY, isolated, lost, only_the_stale_node) if entry["at"] > 2_000]
    assert later == [("node.down", 2), ("quorum.none", None), ("node.down", 1)]


def test_isolated_node_is_logged_once_and_is_up_only_with_a_controller() -> None:
    isolated = attrs.evolve(HEALTHY.isolate(3), at_ms=2_000)
    healed = attrs.evolve(HEALTHY, at_ms=4_000, controller=-1)
    scenes = (HEALTHY, isolated, attrs.evolve(isolated.settled(), at_ms=3_000), healed, attrs.evolve(HEALTHY, at_ms=5_000))
    entries = [(entry["at"], entry["key"]) for entry in logged(*scenes) if entry["key"].startswith(("node.", "whole"))]
    assert entries == [(2_000, "node.isolated"), (5_000, "node.up"), (5_000, "whole")]


def test_controller_that_returns_in_its_epoch_was_not_elected() -> None:
    nobody = attrs.evolve(HEALTHY, at_ms=2_000, controller=-1)
    assert logged(HEALTHY, nobody, attrs.evolve(HEALTHY, at_ms=3_000)) == [
        {"at": 2_000, "key": "quorum.none"},
        {"at": 3_000, "key": "quorum.back", "node": 1, "epoch": 1},
    ]


def isr_entries(*states: tuple[Sequence[int], Sequence[int]]) -> list[tuple[str, list[int]]]:
    """Returns the entries about the ISR of a partition that has these replicas and ISRs in turn."""
    scenes = [attrs.evolve(HEALTHY, partitions=(partition(0, isr[0], isr, replicas=replicas),)) for replicas, isr in states]
    return [(entry["key"], entry["nodes"]) for entry in logged(*scenes) if entry["key"].startswith("isr.")]


def test_replica_that_a_reassignment_adds_or_removes_is_no_isr_event() -> None:
    assert isr_entries(([2], [2]), ([1], [1])) == []
    assert isr_entries(([2], [2]), ([1, 2], [2]), ([2, 1], [2]), ([1], [1])) == []


def test_added_replica_that_fails_later_leaves_and_rejoins_the_isr() -> None:
    lagging, in_sync = ([2, 1], [2]), ([2, 1], [2, 1])
    assert isr_entries(([2], [2]), lagging, in_sync, lagging, in_sync) == [("isr.left", [1]), ("isr.joined", [1])]
