"""Tests which work counts as left after the faults, and when it counts as stuck."""

from __future__ import annotations

import math

import attrs
import pytest

from jepsen_like.application.checks.progress import Backlog, backlogs, is_stuck, stuck_after_s
from jepsen_like.application.logs import Logs
from jepsen_like.application.measurements import Measurements
from jepsen_like.application.observations import Client, MemberAction
from raftkafka.protocol.api_keys import ApiKey
from tests.jepsen_like.application.build import Run

FAULT_S = 70
HEALED_S = 80


def left(run: Run) -> list[Backlog]:
    return backlogs(run.seen, Logs(run.seen))


def prefetching(*, until_s: int, commit_interval_s: int | None, loop_dies_s: float = math.inf, is_member: bool = True) -> Run:
    """Returns a run with one record per second. The library fetches, sends heartbeats and commits even if the poll loop has died."""
    run = Run()
    run.seen.faults[:] = [attrs.evolve(run.fault, at_s=FAULT_S, until_s=HEALED_S)]
    run.seen.healed_s = HEALED_S
    run.seen.end_s = until_s
    run.seen.measured = Measurements(commit_interval_s=commit_interval_s)
    run.lookup(0.5, -1, group="g")
    for second in range(1, until_s):
        run.feed(second, "a")
        run.fetch(second + 0.1, second - 1, second)
        if commit_interval_s and second % commit_interval_s == 0:
            run.commit(second + 0.2, int(min(second, loop_dies_s)))
        if is_member:
            run.member(second + 0.3, MemberAction.CONTINUE)
    return run


@pytest.mark.parametrize("commit_interval_s", [5, 30, 60])
def test_group_whose_lag_only_grows_is_finally_stuck(commit_interval_s: int) -> None:
    run = prefetching(until_s=300, commit_interval_s=commit_interval_s, loop_dies_s=FAULT_S + 1)
    (backlog,) = left(run)
    assert "has not committed orders-0 beyond offset 71" in backlog.text
    assert backlog.topics == {"orders"}
    assert not backlog.is_guess
    assert is_stuck(run.seen, backlog, 300)


@pytest.mark.parametrize("commit_interval_s", [30, 60])
def test_group_that_commits_rarely_is_waited_for_and_never_stuck(commit_interval_s: int) -> None:
    assert left(prefetching(until_s=HEALED_S + 5, commit_interval_s=commit_interval_s))
    for now_s in range(HEALED_S + 5, 200, 5):
        run = prefetching(until_s=now_s, commit_interval_s=commit_interval_s)
        assert not any(is_stuck(run.seen, backlog, now_s) for backlog in left(run))
    assert not left(run)


def test_lag_of_a_group_that_never_commits_is_a_guess() -> None:
    run = prefetching(until_s=200, commit_interval_s=None)
    run.seen.measured = Measurements(commit_interval_s=1)  # of another group
    (backlog,) = left(run)
    assert backlog.is_guess
    assert not is_stuck(run.seen, backlog, HEALED_S + 60), "It may commit as rarely as Kafka Connect."
    assert is_stuck(run.seen, backlog, 200)


def test_consumer_that_only_names_a_group_need_not_commit() -> None:
    assert not left(prefetching(until_s=200, commit_interval_s=None, is_member=False))


@pytest.mark.parametrize("measured", [Measurements(start_s=20), Measurements(output_delay_s=20), Measurements(commit_interval_s=20)])
def test_slow_application_gets_more_time(measured: Measurements) -> None:
    run = Run()
    unmeasured_s = stuck_after_s(run.seen)
    run.seen.measured = measured
    assert stuck_after_s(run.seen) >= unmeasured_s + 20


@pytest.mark.parametrize(("took_s", "expected"), [(45, False), (1, True)])
def test_only_a_long_rebalance_excuses_a_backlog(took_s: float, expected: bool) -> None:
    run = Run()
    run.seen.healed_s = 15
    run.request(90 - took_s, ApiKey.JOIN_GROUP, took_s=took_s)
    assert is_stuck(run.seen, Backlog(client="app", since_s=12, text=""), 100) is expected


def without_group(fetches: dict[int, tuple[int, int]]) -> Run:
    """Returns a run with one record per second and a fault from 10 s to 15 s. `fetches` has the offsets fetched in each second."""
    run = Run()
    run.seen.healed_s = 15
    for second in range(1, 30):
        run.feed(second, "a")
        if second in fetches:
            run.fetch(second + 0.1, *fetches[second], client="reader")
    return run


@pytest.mark.parametrize(
    "fetches",
    [{12: (0, 12)}, {16: (0, 16)}, {2: (0, 2), 12: (2, 12)}, {11: (0, 5), 12: (5, 12)}],
    ids=["during the fault", "after the fault", "twice", "in two fetches"],
)
def test_consumer_that_loads_a_partition_and_rests_has_finished(fetches: dict[int, tuple[int, int]]) -> None:
    assert not left(without_group(fetches))


@pytest.mark.parametrize(
    "fetches",
    [{12: (0, 5)}, {second: (second - 1, second) for second in range(1, 12)}],
    ids=["before the end", "while it follows new records"],
)
def test_consumer_without_a_group_that_stops_at_a_fault_has_work_left(fetches: dict[int, tuple[int, int]]) -> None:
    (backlog,) = left(without_group(fetches))
    assert (backlog.client, backlog.topics) == ("reader", {"orders"})


def test_consumer_without_a_group_whose_process_started_during_the_fault_may_have_only_restored_a_state() -> None:
    run = without_group({14: (0, 5)})
    run.restart(10.5)
    assert not left(run)


@pytest.mark.parametrize(("earlier_writer", "has_work_left"), [("other", False), ("own", True)])
def test_standby_that_takes_over_the_partition_which_it_followed_has_finished(earlier_writer: str, has_work_left: bool) -> None:
    run = Run()
    run.seen.healed_s = 15
    run.seen.clients["other"] = Client("other", instance=2)
    for second in range(1, 12):
        run.send(second, "a", client=earlier_writer)
        run.fetch(second + 0.1, second - 1, second, client="reader")
    run.send(20, "a", client="own")
    assert any(backlog.client == "reader" for backlog in left(run)) == has_work_left


def test_backlog_of_a_producer_has_no_topics() -> None:
    run = Run()
    run.seen.healed_s = 15
    run.send(9, "a")
    run.send(11, "b", responds=False)
    (backlog,) = left(run)
    assert not backlog.topics
