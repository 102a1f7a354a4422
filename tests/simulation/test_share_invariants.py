"""The conditions under which an acquisition lock counts as held, and the check that a share group has consumed every record."""

from __future__ import annotations

import pytest

from raftkafka.simulation.invariants import shares
from raftkafka.simulation.workload.share_book import NO_LEADERSHIP, ShareBook
from tests.simulation.share_cases import SLOT, given


@pytest.mark.parametrize("before", [{"is_held": False}, {"locked_until_us": 20_000}, {"node_id": 2}, {"leadership": 2}])
def test_a_lock_ends_with_a_word_or_its_time_or_its_leader(before: dict[str, object]) -> None:
    shares.one_holder_of_a_record(5, given(**before), given(who="c2"), 3, 20_000)


def test_a_lock_ends_with_its_connection() -> None:
    held = given()
    held.side.peer.open = False
    shares.one_holder_of_a_record(5, held, given(who="c2"), 3, 20_000)


def test_who_does_not_lead_may_have_lost_its_locks() -> None:
    shares.one_holder_of_a_record(5, given(leadership=NO_LEADERSHIP), given(leadership=NO_LEADERSHIP), NO_LEADERSHIP, 20_000)


def test_a_broker_that_may_have_begun_anew_counts_anew() -> None:
    before = given()
    before.side.peer.open = False
    shares.every_delivery_counts(5, before, given(who="c2"), 3)
    shares.every_delivery_counts(5, given(), given(who="c2", node_id=2), 3)
    shares.every_delivery_counts(5, given(leadership=NO_LEADERSHIP), given(leadership=NO_LEADERSHIP), NO_LEADERSHIP)


def test_every_record_is_read_in_the_end() -> None:
    book, log = ShareBook(), {SLOT: [(0, 7), (1, 8), (3, 9)]}
    book.done_with(SLOT, [0, 3], 0, is_certain=True)
    assert book.unread(log, {}) == ["jobs-0 from offset 1"]
    book.done_with(SLOT, [1], 0, is_certain=False)
    assert not book.unread(log, {})


def test_a_group_that_comes_late_reads_on_from_the_first_record_that_anybody_was_given() -> None:
    book, log = ShareBook(reads_everything=False), {SLOT: [(0, 7), (5, 8), (6, 9)]}
    assert not book.unread(log, {})
    book.given(given(records=[(6, 9)]), 0)
    book.done_with(SLOT, [6], 0, is_certain=True)
    assert not book.unread(log, {})
    book.given(given(records=[(5, 8)]), 0)
    assert book.unread(log, {}) == ["jobs-0 from offset 5"]
    assert not book.unread(log, {"jobs-0": 6}), "retention has taken it"
