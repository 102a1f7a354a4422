"""Tests the output of `make cluster-status` for topics, and for offline partitions that wait for a node."""

from __future__ import annotations

import contextlib
import json
import os
import pty
import signal
import subprocess
from collections.abc import Sequence
from pathlib import Path

import attrs
import pytest

from raftkafka.base.program import program
from raftkafka.base.texts import phrase
from raftkafka.cluster.display import log_causes
from raftkafka.cluster.display.lost_records import holes_report, unclean_election_report
from raftkafka.cluster.display.status import describe, status_of
from raftkafka.cluster.display.topics_screen import MAX_LINES, partitions_report, waiting_report
from raftkafka.cluster.layout import ClusterLayout, new_layout, save_layout
from raftkafka.cluster.state.nodes import NodeHealth
from raftkafka.cluster.state.reports import FolderFindings
from raftkafka.cluster.view import PartitionView
from raftkafka.cluster.waiting import TIMEOUT_S
from raftkafka.protocol.messages.describe_failures import IS_BEING_EXAMINED, NotableLog, UnreadableOffsets
from tests.cluster.scenes import HEALTHY


def partition(topic: str, number: int, isr: tuple[int, ...]) -> PartitionView:
    return PartitionView(topic=topic, partition=number, leader_id=isr[0] if isr else -1, replicas=(1, 2, 3), isr=isr)


OFFSETS = [partition("__consumer_offsets", number, (1, 2, 3)) for number in range(50)]


@pytest.fixture
def layout(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> ClusterLayout:
    monkeypatch.setenv("RAFTKAFKA_HOME", str(tmp_path))
    return new_layout(name="other", node_count=3, first_port=20_092)


def test_report_names_out_of_sync_replicas() -> None:
    report = partitions_report([partition("t", 0, (1, 2, 3)), partition("t", 1, (2, 3))])
    assert "(broker 1 out of sync)" in report
    assert "1 topic, 2 partitions: node 1 leads 1, node 2 leads 1" in report


def test_user_topics_come_first_and_internal_topics_take_one_line() -> None:
    lines = partitions_report([*OFFSETS, partition("orders", 0, (1, 2, 3)), partition("orders", 1, (2, 1, 3))]).splitlines()
    assert [line.split()[:3] for line in lines[1:4]] == [["orders", "0", "1"], ["orders", "1", "2"], ["__consumer_offsets", "0-49", "1"]]
    assert "2 topics, 52 partitions: node 1 leads 51, node 2 leads 1" in lines


def test_large_report_has_one_line_per_topic_and_per_unhealthy_partition() -> None:
    many = [partition(topic, number, (1, 2, 3)) for topic in ("a", "b") for number in range(500)]
    assert [line.split()[:2] for line in partitions_report(many).splitlines()[:3]] == [
        ["TOPIC", "PARTITION"],
        ["a", "0-499"],
        ["b", "0-499"],
    ]
    lines = partitions_report([*many, partition("b", 500, ()), *OFFSETS[:-1], partition("__consumer_offsets", 49, (2, 3))]).splitlines()
    assert [line.split()[0:2] for line in lines if line.endswith(("  offline", "out of sync)"))] == [["b", "500"]]
    topics = [partition(f"t{number:04}", 0, (1, 2, 3)) for number in range(1000)]
    assert len(partitions_report(topics).splitlines()) < MAX_LINES + 10


def test_report_of_a_node_that_is_down_fits_on_a_screen_unless_everything_is_requested() -> None:
    internal = [partition(topic, number, (1, 3)) for topic in ("__consumer_offsets", "__transaction_state") for number in range(50)]
    own = [partition(f"t{number:03}", 0, (1, 2, 3) if number < 90 else (1, 3)) for number in range(100)]
    lines = partitions_report([*internal, *own]).splitlines()
    assert len(lines) < 30
    assert lines[1].startswith("t090"), "unhealthy topics come first"
    assert [line.split()[-2:] for line in lines if line.startswith("__")] == [["50", "under-replicated"]] * 2
    assert "unhealthy partitions: 110 under-replicated" in lines
    assert partitions_report([*internal, *own], everything=True).count("(broker 2 out of sync)") == 110


def test_status_shows_the_last_error_of_the_latest_run_when_no_node_responds(
    layout: ClusterLayout, monkeypatch: pytest.MonkeyPatch
) -> None:
    failed = "2026-01-01T00:00:00.0Z error   [node 1] fatal-error kind=DiskError\nraftkafka: No space left on device\n"
    restarted = "2026-01-01T00:00:01.0Z info    [node 3] listening addresses=x\n"
    for node, text in zip(layout.nodes, (failed, restarted + failed, failed + restarted), strict=True):
        node.directory.mkdir(parents=True)
        node.log_path.write_text(text)
    assert "\n\nnodes 1,2: the last error is: No space left on device\n\nNo node responds" in status_of(layout).text
    monkeypatch.setattr(log_causes, "FULL_BYTES", 1 << 80)
    assert "node 3: its disk is full" in status_of(layout).text


def test_every_node_state_has_the_word_of_the_console() -> None:
    assert [state.word for state in NodeHealth] == [phrase(f"console.node.{state}") for state in NodeHealth]


def test_offline_partition_report_names_the_eligible_node_and_unclean_election(layout: ClusterLayout) -> None:
    eligible = attrs.evolve(partition("orders", 0, ()), elr=(3,))
    scene = attrs.evolve(HEALTHY.kill(3).settled(), partitions=(eligible, partition("orders", 1, (1, 2))))
    output = describe(layout, scene.snapshot()).text
    assert "orders-0 has no leader and waits for node 3" in output
    assert "Run:\n  make start NODE=3 NAME=other\n" in output
    assert "--bootstrap-server 127.0.0.1:20092,127.0.0.1:20093 --election-type unclean" in output
    assert "It would lose:\n- orders-0: any record that node 1 lacks.\n" in output
    assert "missed an earlier unclean election" in output


def test_loss_of_a_damaged_leader_includes_the_older_records_of_a_damaged_follower(layout: ClusterLayout) -> None:
    damaged = attrs.evolve(partition("orders", 0, (1, 2)), replicas=(1, 2))
    view = attrs.evolve(HEALTHY, partitions=(damaged,)).snapshot().view
    leader = NotableLog(start_offset=15, end_offset=40, holes=[UnreadableOffsets(start_offset=25, end_offset=30)])
    follower = NotableLog(start_offset=0, end_offset=40, holes=[UnreadableOffsets(start_offset=10, end_offset=15)])
    output = unclean_election_report(layout, view, {damaged.key: {1: leader, 2: follower}}, everything=False)
    assert "the offsets 25 to 29" in output
    assert "also lacks the offsets 0 to 14, whose records move to a stray log on node 2" in output


def test_follower_whose_hole_is_within_the_leaders_log_keeps_its_older_records(layout: ClusterLayout) -> None:
    damaged = attrs.evolve(partition("orders", 0, (1, 2)), replicas=(1, 2))
    view = attrs.evolve(HEALTHY, partitions=(damaged,)).snapshot().view
    leader = NotableLog(start_offset=15, end_offset=40, holes=[UnreadableOffsets(start_offset=25, end_offset=30)])
    follower = NotableLog(start_offset=0, end_offset=40, holes=[UnreadableOffsets(start_offset=15, end_offset=20)])
    output = unclean_election_report(layout, view, {damaged.key: {1: leader, 2: follower}}, everything=False)
    assert "also lacks the offsets 0 to 14, whose records stay on node 2 unless the topic is compacted" in output


def test_status_offers_no_consent_while_the_leader_examines_its_log(layout: ClusterLayout) -> None:
    damaged = attrs.evolve(partition("orders", 0, (1,)), replicas=(1,))
    view = attrs.evolve(HEALTHY, partitions=(damaged,)).snapshot().view
    holes = [UnreadableOffsets(start_offset=3, end_offset=4)]
    logs = {damaged.key: {1: NotableLog(end_offset=40, holes=holes, availability=IS_BEING_EXAMINED)}}
    assert "may find more" in holes_report(view, logs, everything=False)
    assert unclean_election_report(layout, view, logs, everything=False) == ""


def test_status_doubts_the_end_of_a_log_that_has_lost_a_leader_epoch(layout: ClusterLayout) -> None:
    """The checkpointed high watermark is that of the files which a backup has replaced."""
    offline = attrs.evolve(partition("orders", 0, ()), replicas=(1, 3), elr=(3,))
    view = attrs.evolve(HEALTHY.kill(3).settled(), partitions=(offline,)).snapshot().view
    log = NotableLog(end_offset=41, last_epoch=0, expected_end_offset=51, expected_last_epoch=2)
    assert "may be uncommitted" in unclean_election_report(layout, view, {offline.key: {1: log}}, everything=False)


def test_loss_of_an_election_includes_a_log_that_ends_before_the_elected_one_starts(layout: ClusterLayout) -> None:
    offline = attrs.evolve(partition("orders", 0, ()), replicas=(1, 2, 3), elr=(3,))
    view = attrs.evolve(HEALTHY.kill(3).settled(), partitions=(offline,)).snapshot().view

    def report(end_offset: int) -> str:
        logs = {1: NotableLog(start_offset=60, end_offset=69, last_epoch=1), 2: NotableLog(end_offset=end_offset, last_epoch=0)}
        return unclean_election_report(layout, view, {offline.key: logs}, everything=False)

    assert "Node 2 would give up the offsets 0 to 44" in report(45)
    assert "would give up" not in report(65)


def test_status_names_the_loss_if_another_damaged_replica_leads_by_the_time_of_the_election(layout: ClusterLayout) -> None:
    damaged = attrs.evolve(partition("orders", 0, (1, 2)), replicas=(1, 2))
    view = attrs.evolve(HEALTHY, partitions=(damaged,)).snapshot().view
    logs = {
        node_id: NotableLog(end_offset=50, holes=[UnreadableOffsets(start_offset=start_offset, end_offset=start_offset + 10)])
        for node_id, start_offset in ((1, 10), (2, 30))
    }
    output = unclean_election_report(layout, view, {damaged.key: logs}, everything=False)
    assert (
        "the offsets 10 to 19, which consumers then skip. If node 2 leads by then, consumers skip the offsets 30 to 39 instead." in output
    )


@pytest.mark.parametrize(
    ("topic", "replicas", "waits"), [("__consumer_offsets", (1, 2), True), ("__consumer_offsets", (1,), False), ("orders", (1, 2), False)]
)
def test_status_says_that_a_coordinator_waits_at_a_hole(topic: str, replicas: tuple[int, ...], waits: bool) -> None:
    damaged = attrs.evolve(partition(topic, 0, replicas), replicas=replicas)
    view = attrs.evolve(HEALTHY, partitions=(damaged,)).snapshot().view
    log = NotableLog(end_offset=40, holes=[UnreadableOffsets(start_offset=10, end_offset=20)])
    report = holes_report(view, {damaged.key: dict.fromkeys(replicas, log)}, everything=False)
    assert ("Its coordinator cannot load the partition" in report) == waits


def test_full_status_lists_every_hole() -> None:
    damaged = attrs.evolve(partition("orders", 0, (1,)), replicas=(1,))
    view = attrs.evolve(HEALTHY, partitions=(damaged,)).snapshot().view
    holes = [UnreadableOffsets(start_offset=offset, end_offset=offset + 1) for offset in range(0, 14, 2)]
    logs = {damaged.key: {1: NotableLog(end_offset=40, holes=holes)}}
    assert "the offsets 0, 2, 4, 6, 8 and 2 more." in holes_report(view, logs, everything=False)
    assert "the offsets 0, 2, 4, 6, 8, 10, 12." in holes_report(view, logs, everything=True)


def test_report_does_not_suggest_starting_a_running_node(layout: ClusterLayout) -> None:
    eligible = attrs.evolve(partition("orders", 0, ()), replicas=(2, 3), elr=(2, 3))
    scene = attrs.evolve(HEALTHY.kill(2), fenced=frozenset({2, 3}), partitions=(eligible,))
    output = describe(layout, scene.snapshot()).text
    assert "node 2 or node 3" in output
    assert output.endswith("Run:\n  make start NODE=2 NAME=other"), "no other replica is running, so an unclean election cannot help"


def test_status_without_a_quorum_says_what_is_unknown(layout: ClusterLayout) -> None:
    status = describe(layout, HEALTHY.isolate(1).kill(2).snapshot())
    assert "The leaders and ISRs of 3 partitions are unknown." in status.text
    assert status.text.endswith("Run:\n  make heal NAME=other\n  make start NODE=2 NAME=other")
    assert (status.answered, json.loads(status.line)) == (False, {"cluster": "other", "well": False, "view": None})


def test_status_does_not_list_a_killed_node_as_in_sync_before_the_controller_has_noticed(layout: ClusterLayout) -> None:
    assert describe(layout, HEALTHY.kill(3).snapshot()).text.count("(broker 3 out of sync)") == 2


def test_status_names_a_fault_that_has_not_been_undone(layout: ClusterLayout) -> None:
    status = describe(layout, attrs.evolve(HEALTHY, findings=FolderFindings(pending_faults=("elect an out-of-sync replica",))).snapshot())
    assert status.text.endswith("have not been undone:\n- elect an out-of-sync replica\n\nRun:\n  make heal NAME=other")
    assert not json.loads(status.line)["well"]


def test_waiting_report_is_empty_when_all_partitions_have_leaders() -> None:
    assert waiting_report(OFFSETS) == ""


def watched(*options: str, until: str, times: int) -> tuple[str, int]:
    """Runs `status --watch` in a terminal until it has printed `until` `times` times, then sends Ctrl-C. Returns output and exit code."""
    screen, terminal = pty.openpty()
    command: Sequence[str] = program("cluster", "status", "--name", "other", "--watch", "0.2", *options)
    with subprocess.Popen(command, stdout=terminal, stderr=terminal, env={**os.environ, "TERM": "xterm", "COLUMNS": "200"}) as process:
        os.close(terminal)
        seen = b""
        try:
            while seen.count(until.encode()) < times:
                seen += os.read(screen, 1 << 16)
            process.send_signal(signal.SIGINT)
            with contextlib.suppress(OSError):  # Linux signals the end of the output with an error
                while more := os.read(screen, 1 << 16):
                    seen += more
            code = process.wait(timeout=TIMEOUT_S)  # on macOS a process cannot exit until its terminal output has been read
        finally:
            process.kill()
            os.close(screen)
    return seen.decode(), code


@pytest.mark.slow
def test_watch_redraws_in_place_until_control_c(layout: ClusterLayout) -> None:
    save_layout(layout)
    text, code = watched(until="No node responds, because all nodes are down", times=3)
    assert code == 0
    assert text.count("\x1b[?1049h") == text.count("\x1b[?1049l") == 1, "the terminal must be restored"
    assert "Traceback" not in text
    assert "interrupted" not in text


@pytest.mark.slow
def test_watch_with_json_prints_one_line_per_update(layout: ClusterLayout) -> None:
    save_layout(layout)
    text, code = watched("--json", until='{"cluster": "other", "well": false, "view": null}\r\n', times=3)
    assert code == 0
    assert text.replace("^C", "").replace('{"cluster": "other", "well": false, "view": null}\r\n', "") == ""


def test_partitions_of_a_leader_that_does_not_respond_are_offline(layout: ClusterLayout) -> None:
    text = describe(layout, attrs.evolve(HEALTHY, silent=frozenset({2})).snapshot()).text
    assert "3 partitions: node 3 leads 1\nunhealthy partitions: 2 offline" in text
    assert "Node 2 does not respond to clients, but is still the leader of 2 partitions." in text
