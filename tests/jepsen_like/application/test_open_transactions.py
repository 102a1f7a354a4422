"""A transaction that a killed process has left open blocks the application, which must then not count as stuck."""

from __future__ import annotations

import math

import pytest

from jepsen_like.application.checks.progress import Backlog, is_stuck
from jepsen_like.application.open_transactions import blocked_until_s, has_open_transaction
from jepsen_like.application.thresholds import STUCK_S, TRANSACTION_ABORT_DELAY_S
from tests.jepsen_like.application.build import INVOICES, Run

TIMEOUT_S = 60


def killed_in_a_transaction() -> Run:
    run = Run()
    run.seen.healed_s = 15
    run.seen.transaction_timeouts_s["app"] = TIMEOUT_S
    run.send(5, "a", sequence=0, is_transactional=True, partition=INVOICES)
    run.restart(6)
    return run


def test_transaction_blocks_until_its_marker() -> None:
    run = killed_in_a_transaction()
    assert has_open_transaction(run.seen, 40)
    run.end_transaction(41, commits=True)
    assert blocked_until_s(run.seen, 50) == 41


def test_transaction_blocks_no_longer_than_its_timeout() -> None:
    assert blocked_until_s(killed_in_a_transaction().seen, 500) == 5 + TIMEOUT_S + TRANSACTION_ABORT_DELAY_S


def test_transaction_of_a_running_process_excuses_nothing() -> None:
    run = Run()
    run.send(5, "a", sequence=0, is_transactional=True, partition=INVOICES)
    assert blocked_until_s(run.seen, 10) == -math.inf


@pytest.mark.parametrize(("now_s", "expected"), [(15 + STUCK_S + 1, False), (65 + STUCK_S + 1, True)])
def test_backlog_is_stuck_only_after_the_transaction_has_ended(now_s: float, expected: bool) -> None:
    run = killed_in_a_transaction()
    run.end_transaction(65, commits=False)
    assert is_stuck(run.seen, Backlog(client="app", since_s=6, text=""), now_s) is expected


def test_process_that_ends_during_a_wait_does_not_prolong_it() -> None:
    assert blocked_until_s(killed_in_a_transaction().seen, 40, ended_before_s=5.5) == -math.inf
