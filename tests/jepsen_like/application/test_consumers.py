"""Tests the checks of commits, redelivery and group membership, and that legitimate consumers get no finding."""

from __future__ import annotations

import attrs
import pytest

from jepsen_like.application.observations import MemberAction
from raftkafka.base.errors import ErrorCode
from raftkafka.protocol.api_keys import ApiKey
from tests.jepsen_like.application.build import Run

SKIP = {"commit-skips-records": 1}


@pytest.fixture
def run() -> Run:
    """The partition has ten records, and the group's member has fetched the first four."""
    run = Run()
    run.send(0.5, "abcdefghij", client="producer")
    run.join(1)
    run.fetch(2, 0, 4)
    return run


@pytest.mark.parametrize(("offset", "expected"), [(3, {}), (4, {}), (5, SKIP), (11, SKIP)])
def test_commit_may_reach_the_end_of_what_was_fetched(run: Run, offset: int, expected: dict[str, int]) -> None:
    run.commit(3, offset)
    run.fetch(4, 4, 10)
    run.fetch(5, 10)
    assert run.found() == expected


def test_commit_beyond_the_end_of_the_log_skips_future_records(run: Run) -> None:
    run.fetch(3, 4, 10)
    run.commit(4, 11)
    assert run.found() == SKIP


def test_commit_of_the_high_watermark_skips_records(run: Run) -> None:
    run.lookup(2.5, 10)
    run.commit(3, 10)
    assert run.found() == SKIP


def test_commit_at_which_the_group_resumes_is_no_seek_and_loses_records(run: Run) -> None:
    run.commit(2.5, 5)
    run.commit(3, 8)
    run.join(12, resumes_at=8, generation=2)
    run.fetch(13, 8, 10)
    (finding,) = run.verdict().findings
    assert finding.faults == [(run.fault, 1), (None, 1)]
    assert "never fetched 4 records" in finding.example


def test_fault_is_not_blamed_for_a_mistake_that_also_happens_without_it(run: Run) -> None:
    run.commit(3, 6)
    run.commit(11, 7)
    assert run.verdict().findings[0].needs_no_fault


@pytest.mark.parametrize("commits_first", [True, False])
def test_seek_may_be_committed(run: Run, commits_first: bool) -> None:
    if commits_first:
        run.commit(3, 8)
    run.fetch(4, 8)
    run.commit(5, 8)
    assert run.found() == {}


def test_transaction_marker_may_be_skipped(run: Run) -> None:
    run.fetch(3, 4, 10)
    run.commit(4, 11)
    run.fetch(5, 10, 11)
    assert run.found() == {}


def test_consumer_that_starts_at_the_latest_offset_may_commit_it_before_fetching() -> None:
    run = Run()
    run.send(0.5, "abc", client="producer")
    run.join(1)
    run.lookup(2, 3)
    run.commit(3, 3)
    assert run.found() == {}


@pytest.mark.parametrize("client", ["tool", "app"])
def test_tool_may_set_any_offset_even_under_the_client_id_of_a_member(run: Run, client: str) -> None:
    run.commit(3, 9, client=client, is_member=False)
    run.join(4, resumes_at=9, generation=2)
    run.commit(5, 9)
    assert run.found() == {}


def test_consumer_that_assigns_its_own_partitions_is_checked() -> None:
    run = Run()
    run.send(0.5, "abcdef", client="producer")
    run.fetch(2, 0, 2)
    run.commit(3, 5, is_member=False)
    assert run.found() == SKIP


@pytest.mark.parametrize(("offset", "expected"), [(4, {}), (6, SKIP)])
def test_transactional_commit_is_compared_with_the_fetches_of_the_group(run: Run, offset: int, expected: dict[str, int]) -> None:
    run.commit(3, offset, client="producer", is_transactional=True)
    assert run.found() == expected


def test_fetches_of_another_client_do_not_excuse_a_commit(run: Run) -> None:
    run.fetch(2.5, 0, 10, client="other")
    run.commit(3, 8)
    assert run.found() == SKIP


@pytest.mark.parametrize(("joined_s", "expected"), [(32, {}), (50, {"redelivered-after-rebalance": 2})])
def test_member_that_joins_again_after_its_pause_causes_no_warning(run: Run, joined_s: float, expected: dict[str, int]) -> None:
    run.commit(3, 4)
    run.seen.faults.append(attrs.evolve(run.fault, kind="pause-instance", at_s=20, until_s=30, instance=1))
    run.fetch(joined_s - 1, 4, 6)
    run.join(joined_s, resumes_at=4, generation=2, client="second")
    run.fetch(joined_s + 1, 4, 10, client="second")
    assert run.found() == expected


def test_rebalance_delivers_uncommitted_records_again_which_is_only_a_warning(run: Run) -> None:
    run.commit(3, 1)
    run.join(12, resumes_at=1, generation=2, client="second")
    run.fetch(13, 1, 2, client="second")
    run.fetch(14, 2, 10, client="second")
    verdict = run.verdict()
    (finding,) = verdict.findings
    assert (finding.kind.name, finding.client, finding.faults) == ("redelivered-after-rebalance", "second", [(run.fault, 3)])
    assert not verdict.criteria.fails(finding)


def test_seek_and_repeated_fetch_are_no_redelivery(run: Run) -> None:
    run.fetch(3, 4, 6)
    run.fetch(4, 6, 8)
    run.fetch(5, 6, 8)
    run.fetch(6, 0, 8)
    assert run.found() == {}


def test_rewind_by_a_tool_is_no_redelivery(run: Run) -> None:
    run.commit(3, 0, client="tool", is_member=False)
    run.join(4, resumes_at=0, generation=2)
    run.fetch(5, 0, 4)
    assert run.found() == {}


def test_second_group_under_the_same_client_id_is_no_redelivery(run: Run) -> None:
    run.join(3, generation=2)
    run.lookup(3.5, -1, group="other")
    run.fetch(4, 0, 4)
    assert run.found() == {}


def test_offset_reset_is_reported(run: Run) -> None:
    run.fetch(3, 4, error=ErrorCode.OFFSET_OUT_OF_RANGE)
    run.fetch(4, 10)
    run.commit(5, 10)
    assert run.found() == {"offset-reset": 1}


@pytest.mark.parametrize(
    ("retried_s", "listed_offset", "fetched_offset", "is_reset"),
    [(20, 0, 0, True), (20, 10, 10, True), (4.5, 0, 0, False), (20, 10, 3, False), (20, 4, 4, False), (20, 3, 3, False)],
    ids=["earliest", "latest", "seek-after-retry", "lag-only", "reached-by-reading", "nothing-to-read"],
)
def test_reset_after_failed_offset_fetch(run: Run, retried_s: float, listed_offset: int, fetched_offset: int, is_reset: bool) -> None:
    run.commit(3, 3)
    run.request(4, ApiKey.OFFSET_FETCH, error=ErrorCode.NOT_COORDINATOR)
    run.request(retried_s, ApiKey.OFFSET_FETCH)
    run.lookup(5, listed_offset, group=None)
    run.fetch(6, fetched_offset)
    assert ("offset-reset" in run.found()) == is_reset


def test_later_seek_is_not_blamed_on_a_failed_offset_fetch(run: Run) -> None:
    run.commit(3, 4)
    run.request(4, ApiKey.OFFSET_FETCH, error=ErrorCode.NOT_COORDINATOR)
    run.fetch(5, 4)
    run.lookup(20, 0, group=None)
    run.fetch(21, 0)
    assert "offset-reset" not in run.found()


@pytest.mark.parametrize(("is_static", "expected"), [(False, {"repeated-rebalances": 4}), (True, {})])
def test_member_that_keeps_rejoining_causes_repeated_rebalances(is_static: bool, expected: dict[str, int]) -> None:
    run = Run()
    for number in range(5):
        run.member(10 * number, MemberAction.JOIN, f"m{number}", number, is_static=is_static)
        run.member(10 * number + 5, MemberAction.LEAVE, f"m{number}")
    assert run.found() == expected


def test_group_may_grow_and_shrink() -> None:
    run = Run()
    for number in range(6):
        run.member(6 * number, MemberAction.JOIN, f"m{number}", number)
        for earlier in range(number):
            run.member(6 * number, MemberAction.CONTINUE, f"m{earlier}", number)
    for number in range(6):
        run.member(40 + 6 * number, MemberAction.LEAVE, f"m{number}")
    assert run.found() == {}


def test_generations_with_the_same_members_are_repeated_rebalances() -> None:
    run = Run()
    run.member(1, MemberAction.JOIN)
    for generation in range(2, 5):
        run.member(10 * generation, MemberAction.CONTINUE, generation=generation)
    assert run.found() == {"repeated-rebalances": 3}


@pytest.mark.parametrize(
    ("last_action", "closed_s", "expected"),
    [(MemberAction.CONTINUE, 30, {"member-crashed": 1}), (MemberAction.LEAVE, 30, {}), (MemberAction.CONTINUE, 99, {})],
)
def test_member_that_disconnects_without_leaving_has_crashed(last_action: MemberAction, closed_s: float, expected: dict[str, int]) -> None:
    run = Run()
    run.member(1, MemberAction.JOIN)
    run.seen.closed_s[run.member(29, last_action)] = closed_s
    assert run.found() == expected


@pytest.mark.parametrize(("behind", "expected"), [([1] * 8, {"commit-too-low": 8}), ([1] * 7 + [0], {}), ([1] * 3, {}), ([2] * 8, {})])
def test_commits_are_too_low_only_if_none_ever_covers_the_last_record(behind: list[int], expected: dict[str, int]) -> None:
    run = Run()
    run.join(1)
    for number, each in enumerate(behind, 1):
        run.feed(1 + number, "abc")
        run.fetch(1.1 + number, 3 * number - 3, 3 * number)
        run.commit(1.2 + number, 3 * number - each)
    assert run.found() == expected
