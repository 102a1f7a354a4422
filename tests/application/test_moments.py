"""Tests when a fault of an instance recognizes the moment at which it is aimed."""

from __future__ import annotations

import pytest

from jepsen_like.application.observations import Process
from jepsen_like.application.running.instance_faults import _has_fallen_silent, _has_fetched_after_commit, _moment
from raftkafka.protocol.api_keys import ApiKey
from tests.application.build import Run


@pytest.mark.parametrize("moment", ["commit", "output"])
@pytest.mark.parametrize(
    ("at_s", "has_response", "has_come"), [(19, False, False), (20.5, True, False), (20.5, False, True), (22, False, True)]
)
def test_commit_counts_from_when_the_first_broker_holds_it_back(moment: str, at_s: float, has_response: bool, has_come: bool) -> None:
    run = Run()
    run.request(at_s, ApiKey.OFFSET_COMMIT)
    if not has_response:
        run.seen.requests[-1].responded_s = None
    assert _moment(moment, 1, 20, 21, produces=False)(run.seen) is has_come


def test_graceful_stop_waits_for_records_after_a_new_commit() -> None:
    run = Run()
    assert _has_fetched_after_commit(run.seen, 1, 20)
    run.commit(19, 1)
    run.fetch(20.5, 1, 2)
    run.commit(21, 2)
    assert not _has_fetched_after_commit(run.seen, 1, 20)
    run.fetch(21.1, 2, 3)
    assert _has_fetched_after_commit(run.seen, 1, 20)


def test_only_a_process_that_has_worked_and_waits_for_nothing_is_silent() -> None:
    run = Run()
    run.fetch(10, 0, 1)
    run.request(21, ApiKey.HEARTBEAT)
    resumed, restarted = Process(instance=1, at_s=0), Process(instance=1, at_s=20)
    assert not _has_fallen_silent(run.seen, resumed, 20, now_s=40)
    assert _has_fallen_silent(run.seen, resumed, 20, now_s=42)
    assert not _has_fallen_silent(run.seen, restarted, 20, now_s=42)
    run.seen.requests[-1].responded_s = None
    assert not _has_fallen_silent(run.seen, resumed, 20, now_s=42)
    run.seen.closed_s[run.seen.requests[-1].connection] = 21.5
    assert _has_fallen_silent(run.seen, resumed, 20, now_s=42)
