"""Two leaders in one epoch, the order of pipelined sends, outages, and the explanation of an unknown result."""

from __future__ import annotations

import pytest

from jepsen_like.checker import Outcome
from jepsen_like.history import OpType
from tests.jepsen_like.checker.build import Script

SECOND_NS = 1_000_000_000


def probe(script: Script, offset: int, *, node_id: int, epoch: int, key: str = "x") -> Script:
    return script.op(9, "probe", [["send", key, offset]], [["send", key, [offset, offset]], ["leader", key, node_id, epoch]])


def wait(script: Script, seconds: int) -> Script:
    script.now_ns += seconds * SECOND_NS
    return script


@pytest.mark.parametrize(("node_id", "epoch", "kinds"), [(1, 4, set()), (2, 5, set()), (2, 4, {"two-leaders"})])
def test_only_one_node_may_acknowledge_in_an_epoch(node_id: int, epoch: int, kinds: set[str]) -> None:
    script = probe(probe(Script(), 0, node_id=1, epoch=4), 1, node_id=node_id, epoch=epoch)
    assert script.poll(1, (0, 0), (1, 1)).kinds() == kinds


def test_partitions_have_separate_epochs() -> None:
    assert probe(probe(Script(), 0, node_id=1, epoch=4), 0, node_id=2, epoch=4, key="y").kinds() == set()


@pytest.mark.parametrize(("second_producer", "kinds"), [(7, {"nonmonotonic-pipelined-send"}), (8, set())])
def test_overlapping_sends_of_one_producer_must_keep_their_order(second_producer: int, kinds: set[str]) -> None:
    script = Script()
    first, second = script.begin(1, "send", [["send", "x", 10]]), script.begin(2, "send", [["send", "x", 11]])
    script.end(second, [["send", "x", [0, 11]], ["producer", second_producer]]).end(first, [["send", "x", [1, 10]], ["producer", 7]])
    assert script.poll(3, (0, 11), (1, 10)).kinds() == kinds


def test_outage_of_one_partition_is_found_although_another_and_the_probe_are_served() -> None:
    script = Script().send(1, (0, 0)).nemesis("pause", "begin").send(1, (None, 100), type=OpType.INFO)
    for second in range(1, 75):
        probe(wait(script, 1), second, node_id=1, epoch=0).send(2, (second, second), key="y")
    (outage,) = script.nemesis("pause", "end").send(3, (75, 75)).verdict().outages
    assert (outage.subject, round(outage.seconds), outage.fault) == ("x", 74, "pause")


def test_time_in_which_no_client_sends_is_no_outage() -> None:
    assert wait(Script().send(1, (0, 0)), 30).send(1, (1, 1)).verdict().outages == ()


def test_outage_that_never_ends_lasts_to_the_end_of_the_history() -> None:
    script = Script().send(1, (0, 0))
    script.begin(1, "send", [["send", "x", 1]])
    assert [round(outage.seconds) for outage in wait(script, 30).poll(2, (0, 0)).verdict().outages] == [30]


def test_unfinished_send_of_a_killed_client_is_no_outage() -> None:
    script = Script()
    script.begin(1, "send", [["send", "x", 9]])
    assert wait(script.send(2, (0, 0)), 30).poll(3, (0, 0)).verdict().outages == ()


def test_unknown_result_says_what_became_of_the_attempts() -> None:
    script = Script()
    script.recorder.complete(script.begin(1, "send", [["send", "x", 1]]), time_ns=script.now_ns, type=OpType.INFO, value=None, error="LATE")
    script.begin(2, "send", [["send", "x", 2]])
    verdict = script.verdict()
    assert verdict.outcome is Outcome.UNKNOWN
    assert verdict.reason.endswith("Of 2 attempts, 1 ended with LATE, 1 never completed.")
    assert Script().send(1, (0, 0)).verdict().reason.endswith("No client began a poll.")
