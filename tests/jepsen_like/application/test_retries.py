"""Tests the checks of failed attempts, of transactions and of replication factors."""

from __future__ import annotations

from typing import Any

import attrs
import pytest

from jepsen_like.application.verdict import Criteria
from raftkafka.base.errors import ErrorCode
from tests.jepsen_like.application.build import INVOICES, Run

REJECTED: dict[str, Any] = {"error": ErrorCode.NOT_ENOUGH_REPLICAS, "stored": False}


def test_rejected_records_must_be_sent_again_to_any_topic() -> None:
    run = Run()
    run.send(11, "abc", **REJECTED)
    run.send(12, "a")
    run.send(13, "b", partition=INVOICES)
    assert run.found() == {"rejected-records-dropped": 1}


@pytest.mark.parametrize(("killed_s", "expected"), [(12.5, {}), (20, {"rejected-records-dropped": 1})])
def test_producer_that_is_killed_before_its_retry_has_dropped_nothing(killed_s: float, expected: dict[str, int]) -> None:
    run = Run()
    run.send(11, "a", **REJECTED)
    run.send(12, "b")
    run.restart(killed_s)
    assert run.found() == expected


@pytest.mark.parametrize(("keys", "expected"), [((b"k", b"k"), {"reordered-by-retry": 1}), ((b"k", b"other"), {}), ((None, None), {})])
def test_retry_reorders_only_the_records_of_one_key(keys: tuple[bytes | None, bytes | None], expected: dict[str, int]) -> None:
    run = Run()
    run.send(11, "a", key=keys[0], **REJECTED)
    run.send(11.1, "b", key=keys[1])
    run.send(11.2, "a", key=keys[0])
    assert run.found() == expected


def test_retries_in_their_order_reorder_nothing() -> None:
    run = Run()
    for at_s, value, failure in ((11, "a", REJECTED), (11.1, "b", REJECTED), (11.2, "a", {}), (11.3, "b", {})):
        run.send(at_s, value, key=b"k", **failure)
    assert run.found() == {}


@pytest.mark.parametrize(("replicas", "usual", "expected"), [(1, 3, ["error"]), (2, 3, ["warning"]), (3, 5, []), (1, 1, [])])
def test_topic_needs_the_usual_number_of_replicas(replicas: int, usual: int, expected: list[str]) -> None:
    run = Run()
    run.leader.replicas = replicas
    run.send(1, "a")
    assert [each.label for each in run.verdict(criteria=Criteria(usual_replicas=usual)).findings] == expected


def transact(run: Run, at_s: float, values: str, offset: int, *, commits: bool = True) -> None:
    run.send(at_s, values, sequence=0, is_transactional=True, partition=INVOICES)
    run.commit(at_s + 0.1, offset, is_transactional=True)
    run.end_transaction(at_s + 0.2, commits=commits)


def aborting() -> Run:
    """The first of two input records was processed in a transaction that was aborted."""
    run = Run()
    run.feed(0.5, "ab")
    run.join(1)
    run.fetch(5, 0, 2)
    transact(run, 6, "A", 1, commits=False)
    return run


def test_abort_without_a_rewind_skips_input() -> None:
    run = aborting()
    transact(run, 7, "B", 2)
    assert run.found() == {"aborted-input-skipped": 1}


@pytest.mark.parametrize(("rewinds", "values", "offset"), [(True, "XY", 2), (False, "AB", 2), (False, "X", 1)])
def test_abort_is_repaired_by_a_rewind_or_by_the_same_output_or_offsets(rewinds: bool, values: str, offset: int) -> None:
    run = aborting()
    if rewinds:
        run.fetch(6.5, 0, 2)
    transact(run, 7, values, offset)
    assert run.found() == {}


@pytest.mark.parametrize(("is_read_committed", "expected"), [(True, {}), (False, {"aborted-records-delivered": 2})])
def test_only_a_read_uncommitted_consumer_gets_aborted_records(is_read_committed: bool, expected: dict[str, int]) -> None:
    run = Run()
    for at_s, commits in ((1, True), (2, False)):
        run.send(at_s, "ab", sequence=0, is_transactional=True)
        run.end_transaction(at_s + 0.1, commits=commits, partition=run.leader.partition)
    run.fetch(3, 0, 6, client="reader")
    run.seen.deliveries[0] = attrs.evolve(run.seen.deliveries[0], is_read_committed=is_read_committed)
    assert run.found() == expected


@pytest.mark.parametrize(("commits_every", "expected"), [(1, {"commit-outside-transaction": 19}), (5, {})])
def test_plain_commits_belong_to_transactions_only_if_they_alternate(commits_every: int, expected: dict[str, int]) -> None:
    run = Run()
    run.join(0.5)
    for number in range(1, 21):
        run.feed(number, "a")
        run.fetch(number + 0.1, number - 1, number)
        run.send(number + 0.2, "A", sequence=number, is_transactional=True, partition=INVOICES)
        run.end_transaction(number + 0.3, commits=True)
        if number % commits_every == 0:
            run.commit(number + 0.4, number)
    assert run.found() == expected


@pytest.mark.parametrize(("sequence", "responds"), [(0, False), (0, True), (-1, False)])
def test_record_that_its_first_attempt_stored_is_not_reordered_by_a_later_repeat(sequence: int, responds: bool) -> None:
    def numbered(offset: int) -> int:
        return sequence + offset if sequence >= 0 else -1

    run = Run()
    run.send(11, "a", key=b"k", sequence=sequence, responds=responds)
    run.send(11.5, "a", key=b"k", sequence=sequence, responds=False, stored=False)
    run.send(13, "b", key=b"k", sequence=numbered(1))
    run.send(20, "a", key=b"k", sequence=numbered(2))
    assert "reordered-by-retry" not in run.found()


@pytest.mark.parametrize(("epoch", "expected"), [(0, {}), (1, {"aborted-input-skipped": 1})])
def test_rejected_batch_aborts_nothing_if_its_producer_had_begun_a_newer_epoch(epoch: int, expected: dict[str, int]) -> None:
    run = aborting()
    transact(run, 7, "A", 1)
    run.send(12, "A", sequence=0, is_transactional=True, partition=INVOICES, **REJECTED)
    transact(run, 13, "B", 2)
    for send, producer_epoch in zip(run.seen.sends, (0, 1, epoch, 1), strict=True):
        send.header = send.header._replace(producer_epoch=producer_epoch)
    assert run.found() == expected
