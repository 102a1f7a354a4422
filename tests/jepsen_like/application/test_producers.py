"""Tests the search for lost and duplicated records, and that legitimate producers get no finding."""

from __future__ import annotations

import pytest

from jepsen_like.application import kinds, thresholds
from jepsen_like.application.observations import FaultSpan, Partition
from raftkafka.base.errors import ErrorCode
from tests.jepsen_like.application.build import ORDERS, Run


@pytest.mark.parametrize(("acks", "kind"), [(1, kinds.LOST_WITH_ACKS_1), (-1, kinds.LOST_WITH_ACKS_ALL), (0, kinds.LOST_WITH_ACKS_0)])
def test_truncated_records_are_lost_and_the_advice_depends_on_acks(acks: int, kind: kinds.Kind) -> None:
    run = Run()
    run.send(5, "ab", acks=acks)
    run.send(10.1, "cde", acks=acks)
    run.elect(11, 2, keeps=2)
    run.send(12, "fgh", acks=acks)
    (finding,) = run.verdict().findings
    assert (finding.kind, finding.count, finding.faults) == (kind, 3, [(run.fault, 3)])
    assert "offset 2 of orders-0 (value 'c')" in finding.example


def test_truncated_record_without_an_acknowledgement_is_not_an_acknowledged_loss() -> None:
    run = Run()
    run.send(10.1, "a", responds=False)
    run.elect(11, 2, keeps=0)
    assert run.found() == {"rejected-records-dropped": 1}


def test_truncated_record_that_the_client_sent_again_is_neither_lost_nor_duplicated() -> None:
    run = Run()
    run.send(10.1, "a", acks=1)
    run.elect(11, 2, keeps=0)
    run.send(12, "a", acks=1)
    assert run.found() == {}


def test_record_that_returns_with_its_old_leader_is_not_lost() -> None:
    run = Run()
    run.send(5, "ab", acks=1)
    run.elect(11, 2, keeps=0)
    run.elect(12, 1, lost_s=11.5, epochs=[(0, 0), (2, 2)])
    assert run.found() == {}


def test_retention_is_not_a_loss_and_does_not_hide_one() -> None:
    run = Run()
    run.send(5, "ab", acks=1)
    run.send(10.1, "c", acks=1)
    run.elect(11, 2, keeps=2)
    run.send(12, "def", acks=1)
    run.elect(30, 3, lost_s=30, epochs=[(2, 5)])
    assert run.found() == {"acknowledged-records-lost": 1}


def test_rejected_batch_with_acks_0_is_lost() -> None:
    run = Run()
    run.send(11, "ab", acks=0, stored=False)
    assert run.found() == {"unacknowledged-records-lost": 2}


@pytest.mark.parametrize("created_s", [(11, 11, 12), (12, 12, 12)], ids=["same timestamps", "new timestamps"])
def test_retry_in_a_larger_batch_is_a_duplicate(created_s: tuple[float, ...]) -> None:
    run = Run()
    run.send(11, "ab", responds=False)
    run.send(12, "abc", created_s=created_s, connection=2)
    (finding,) = run.verdict().findings
    assert (finding.kind, finding.faults) == (kinds.DUPLICATED, [(run.fault, 2)])
    assert "stored offset 0" in finding.example
    assert "stored at offset 2" in finding.example


def test_each_extra_copy_counts_once() -> None:
    run = Run()
    for attempt in range(3):
        run.send(11 + attempt, "a", responds=attempt == 2, connection=attempt)
    assert run.found() == {"duplicated-by-retry": 2}


@pytest.mark.parametrize(("stored", "expected"), [(True, {"duplicated-by-retry": 1}), (False, {})])
def test_retry_after_an_error_is_a_duplicate_only_if_the_first_attempt_was_stored(stored: bool, expected: dict[str, int]) -> None:
    run = Run()
    run.send(11, "a", error=ErrorCode.REQUEST_TIMED_OUT, stored=stored)
    run.send(12, "a")
    assert run.found() == expected


def test_retry_after_an_acknowledgement_that_came_too_late_is_a_duplicate() -> None:
    run = Run()
    run.send(11, "a")
    run.send(13, "a", connection=2)
    assert run.found() == {"duplicated-by-retry": 1}


def test_retry_that_the_broker_recognizes_is_no_duplicate_even_if_an_equal_record_follows() -> None:
    run = Run()
    run.send(11, "a", sequence=0, responds=False)
    run.send(12, "a", sequence=0, stored=False, connection=2)
    run.send(13, "a", sequence=1, connection=2)
    assert run.found() == {}


def test_idempotent_producer_that_sends_again_is_not_told_to_enable_idempotence() -> None:
    run = Run()
    run.send(11, "a", sequence=0, responds=False)
    run.send(12, "a", sequence=1, connection=2)
    assert [each.kind for each in run.verdict().findings] == [kinds.RESENT]


def test_repeated_transaction_is_no_duplicate() -> None:
    run = Run()
    run.send(11, "a", sequence=0, responds=False, is_transactional=True)
    run.send(12, "a", sequence=1, connection=2, is_transactional=True)
    assert run.found() == {}


def test_processes_that_share_a_client_id_may_send_equal_records() -> None:
    run = Run()
    for second, value in enumerate("abcdefgh", 9):
        run.send(second, value, connection=1)
        run.send(second + 0.0001, value, connection=2)
    assert run.found() == {}


def test_equal_records_without_a_retry_are_no_duplicates() -> None:
    run = Run()
    run.send(1, "x")
    run.send(2, "x")
    run.send(11, "x", responds=False)
    run.send(12, "x", created_s=[11], connection=2)
    verdict = run.verdict()
    assert not verdict.findings
    assert "1 record could not be checked" in verdict.clients[0].notes[0]


def test_retry_of_equal_records_is_recognized_by_its_timestamps() -> None:
    run = Run()
    run.send(11, "xx", created_s=[10.9, 11], responds=False)
    run.send(12, "xxx", created_s=[10.9, 11, 12], connection=2)
    assert run.found() == {"duplicated-by-retry": 2}


def test_above_the_limit_the_records_after_a_failure_are_still_compared(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(thresholds, "MAX_COMPARED_RECORDS", 3)
    run = Run()
    run.send(1, "pqrs")
    run.send(11, "a", responds=False)
    run.send(12, "ab", connection=2)
    verdict = run.verdict()
    assert [each.count for each in verdict.findings] == [1]
    assert "Only 3 of its records" in verdict.clients[0].notes[0]


def test_among_overlapping_faults_each_finding_names_the_one_that_can_cause_it() -> None:
    run = Run()
    targets = {"kill": (1,), "drop-response": (1, 2, 3), "slow-disk": (3,)}
    run.seen.faults = [FaultSpan(kind=kind, text="", at_s=10, until_s=15, nodes=nodes) for kind, nodes in targets.items()]
    run.send(10.1, "a", acks=1, responds=False)
    run.send(10.2, "a", acks=1, connection=2)
    run.send(10.3, "b", acks=1, connection=2)
    run.elect(11, 2, keeps=2)
    causes = {each.kind.name: fault.kind for each in run.verdict().findings for fault, _ in each.faults if fault}
    assert causes == {"acknowledged-records-lost": "kill", "duplicated-by-retry": "drop-response"}


def test_retry_in_another_partition_duplicates_a_record_and_loses_the_next() -> None:
    run = Run()
    run.send(11, "a", sequence=0, responds=False)
    run.send(12, "a", sequence=0, connection=2, partition=Partition("orders", 1))
    run.send(13, "b", sequence=0, stored=False, connection=2)
    found = {each.kind: each for each in run.verdict().findings}
    assert {kind: each.count for kind, each in found.items()} == {kinds.SEQUENCE_REUSED: 1, kinds.RESENT: 1}
    assert "orders-0 (value 'b') with the sequence number of offset 0 (value 'a')" in found[kinds.SEQUENCE_REUSED].example


def test_record_with_a_reused_sequence_is_not_lost_if_its_retry_was_stored() -> None:
    run = Run()
    run.send(5, "ab", sequence=0)
    run.send(11, "cd", sequence=0, stored=False)
    run.send(13, "d", sequence=2, connection=2)
    assert run.found() == {"acknowledged-records-lost": 1}


def test_equal_records_that_are_no_retries_do_not_hide_a_reused_sequence() -> None:
    run = Run()
    run.send(1, "b", sequence=0)
    run.send(2, "a", sequence=1)
    run.send(3, "b", sequence=1, stored=False)
    run.send(4, "b", sequence=2)
    assert run.found() == {"acknowledged-records-lost": 1}


@pytest.mark.parametrize("created_s", [11, 13], ids=["same timestamp", "new timestamp"])
@pytest.mark.parametrize(("commits", "expected"), [(True, [kinds.SEQUENCE_REUSED_AFTER_ABORT]), (False, [])])
def test_sequence_of_an_aborted_record_loses_a_record_of_a_committed_transaction(
    created_s: float, commits: bool, expected: list[kinds.Kind]
) -> None:
    run = Run()
    run.send(11, "a", sequence=0, responds=False, is_transactional=True)
    run.end_transaction(12, commits=False, partition=ORDERS)
    run.send(13, "a", sequence=0, created_s=[created_s], stored=False, is_transactional=True)
    run.end_transaction(14, commits=commits, partition=ORDERS)
    assert [each.kind for each in run.verdict().findings] == expected


def test_late_retry_of_an_aborted_batch_is_not_a_loss_if_its_records_were_sent_again() -> None:
    run = Run()
    run.send(5, "a", sequence=0, responds=False, is_transactional=True)
    run.end_transaction(6, commits=False, partition=ORDERS)
    run.send(7, "a", sequence=1, is_transactional=True, connection=2)
    run.send(8, "a", sequence=0, created_s=[5], stored=False, is_transactional=True)
    run.end_transaction(9, commits=True, partition=ORDERS)
    assert run.found() == {}


def test_retry_that_a_former_leader_appended_is_not_a_loss() -> None:
    run = Run()
    run.elect(11, 2, keeps=0)
    run.send(12, "a", sequence=0, responds=False)
    run.send(13, "a", sequence=0, responds=False, connection=2)
    run.seen.sends[-1].offset, run.seen.sends[-1].leader_epoch = 0, 0
    run.send(14, "a", sequence=0, stored=False, connection=3)
    assert run.found() == {}


def test_truncated_record_is_lost_if_only_its_retry_was_acknowledged() -> None:
    run = Run()
    run.send(10.1, "a", sequence=0, responds=False)
    run.send(10.5, "a", sequence=0, stored=False, connection=2)
    run.elect(11, 2, keeps=0)
    (finding,) = run.verdict().findings
    assert (finding.kind, finding.count, finding.example[:10]) == (kinds.LOST_WITH_ACKS_ALL, 1, "At 10.50 s")
