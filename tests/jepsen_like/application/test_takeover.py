"""Tests when a paused instance may resume as a zombie."""

from __future__ import annotations

import pytest

from jepsen_like.application.faults.takeover import Takeover
from jepsen_like.application.observations import Client
from raftkafka.base.errors import ErrorCode
from tests.jepsen_like.application.build import Run

PAUSED_S = 20


def paused(committed: int | None) -> tuple[Run, Takeover]:
    """Instance 1 has fetched offsets 0 to 9."""
    run = Run()
    run.seen.clients["other"] = Client("app", 2)
    run.fetch(18, 0, 10)
    if committed is not None:
        run.commit(19, committed)
    return run, Takeover(run.seen, 1, PAUSED_S)


def test_successor_must_commit_records_that_the_paused_instance_holds() -> None:
    run, takeover = paused(committed=4)
    assert not takeover.has_begun(run.seen)
    run.fetch(27, 4, 30, client="other")
    assert takeover.has_begun(run.seen)
    assert not takeover.is_complete(run.seen, 40)
    run.commit(41, 4, client="other")
    run.commit(42, 8, client="other")
    run.seen.commits[-1].error = ErrorCode.REBALANCE_IN_PROGRESS
    assert not takeover.is_complete(run.seen, 43)
    run.commit(44, 8, client="other")
    assert takeover.is_complete(run.seen, 45)


@pytest.mark.parametrize("committed", [None, 10])
def test_fetch_is_enough_if_the_commits_show_no_unfinished_records(committed: int | None) -> None:
    run, takeover = paused(committed)
    assert not takeover.is_complete(run.seen, 26)
    run.fetch(27, 10, 30, client="other")
    assert [takeover.is_complete(run.seen, now_s) for now_s in (28, 29)] == [False, True]
