"""Tests the comparison of the input and the output, and the causes and timelines that it gives."""

from __future__ import annotations

from collections.abc import Sequence

import pytest

from jepsen_like.application.measurements import Measurements
from jepsen_like.application.observations import Client, FaultSpan, Partition, Process
from jepsen_like.application.outputs.settings import Guarantee
from jepsen_like.application.running.catch_up import patience_s
from jepsen_like.application.verdict import Result
from tests.jepsen_like.application.build import Run
from tests.jepsen_like.application.pipelines import IDS, ONCE, A, B, C, D, causes, fetched_four, verdict, write


@pytest.fixture
def run() -> Run:
    return fetched_four()


def test_complete_output_passes(run: Run) -> None:
    write(run, 21, *IDS)
    run.commit(22, 4)
    found = verdict(run, ONCE, is_ordered=True)
    assert (found.result, "4 input records: 0 missing and 0 repeated" in found.tested[1]) == (Result.PASSED, True)


def test_lost_record_has_its_cause_and_its_timeline(run: Run) -> None:
    write(run, 21, A, B)
    write(run, 21.5, C, stored=False, responds=False)
    run.commit(22, 4)
    run.restart(23)
    run.join(25, resumes_at=4, generation=2)
    found = verdict(run)
    assert causes(found) == {"input-lost committed-before-acknowledgement": 1, "input-lost committed-before-processing": 1}
    assert [text for _, text in found.findings[0].timeline if "kill node" not in text] == [
        "The run produced it at offset 2 of orders-0.",
        "app fetched it.",
        "app sent its output to invoices-0, and got no response.",
        "app committed offset 4 of orders-0.",
        "Fault: kill instance 1.",
        "Instance 1 was killed.",
        "app resumed orders-0 at offset 4.",
    ]
    assert verdict(run, Guarantee.AT_MOST_ONCE).result is Result.PASSED


@pytest.mark.parametrize("output_delay_s", [1, 45, 120])
def test_run_waits_long_enough_to_call_an_input_lost(run: Run, output_delay_s: float) -> None:
    write(run, 21, A, B, C)
    run.commit(22, 4)
    run.seen.measured = Measurements(output_delay_s=output_delay_s)
    run.seen.healed_s = 15
    run.seen.output_grew_s = 21
    run.seen.end_s = 21 + patience_s(run.seen)
    assert causes(verdict(run)) == {"input-lost committed-before-processing": 1}


@pytest.mark.parametrize(("created_s", "cause"), [(21.9, "committed-before-acknowledgement"), (22.1, "committed-before-processing")])
def test_timestamp_tells_a_missing_flush_from_a_commit_that_came_first(run: Run, created_s: float, cause: str) -> None:
    write(run, 21, A, B, C)
    run.commit(22, 4)
    write(run, 22.5, D, created_s=[created_s], stored=False, responds=False)
    run.restart(23)
    assert causes(verdict(run)) == {f"input-lost {cause}": 1}


def test_repeat_within_transactions_is_blamed_on_what_survived_an_abort(run: Run) -> None:
    write(run, 21, D, sequence=0, is_transactional=True)
    run.end_transaction(21.1, commits=False)
    run.fetch(22, 3, 4)
    write(run, 23, A, B, C, D, D, sequence=1, is_transactional=True)
    run.commit(23.1, 4, is_transactional=True)
    run.end_transaction(23.2, commits=True)
    assert causes(verdict(run, ONCE)) == {"input-repeated kept-after-abort": 1}


def test_repeat_of_a_committed_transaction_is_not_blamed_on_an_abort(run: Run) -> None:
    write(run, 21, A, B, C, D, sequence=0, is_transactional=True)
    run.commit(21.1, 4, is_transactional=True)
    run.end_transaction(21.2, commits=True)
    run.fetch(22, 3, 4)
    write(run, 23, D, sequence=4, is_transactional=True)
    run.end_transaction(23.2, commits=True)
    assert causes(verdict(run, ONCE)) == {"input-repeated reprocessed": 1}


def test_timeline_shows_the_kill_at_the_end_of_a_long_outage(run: Run) -> None:
    write(run, 21, A, B, D)
    write(run, 21.5, C, stored=False, responds=False)
    run.commit(22, 4)
    run.restart(60)
    run.seen.faults[-1] = FaultSpan(kind="kill-instance-in-outage", text="an outage", at_s=21.2, until_s=62, instance=1)
    assert (60, "Instance 1 was killed.") in verdict(run).findings[0].timeline


def test_output_with_a_reused_sequence_is_lost_although_it_was_acknowledged(run: Run) -> None:
    write(run, 21, A, B, sequence=0)
    write(run, 21.2, C, sequence=2, responds=False)
    write(run, 21.4, D, sequence=2, stored=False)
    run.commit(22, 4)
    found = verdict(run)
    assert causes(found) == {"input-lost sequence-reused": 1, "acknowledged-records-lost sequence-reused": 1}
    assert any("took it for a retry of offset 2" in text for each in found.findings for _, text in each.timeline)


def test_aborted_output_is_lost(run: Run) -> None:
    for at_s, ids, commits in ((21, (A, B, C), True), (22, (D,), False)):
        write(run, at_s, *ids, sequence=0, is_transactional=True)
        run.commit(at_s + 0.1, 4, is_transactional=True)
        run.end_transaction(at_s + 0.2, commits=commits)
    assert causes(verdict(run)) == {"input-lost output-aborted": 1}


def test_uncommitted_input_is_lost_only_if_the_application_had_time(run: Run) -> None:
    write(run, 21, A, B)
    run.feed(22, ["no id"])
    run.seen.healed_s = 30
    assert causes(verdict(run)) == {"input-lost never-committed": 2, "stopped-working": 1}
    run.seen.healed_s = 90
    assert (verdict(run).result, "still catching up" in verdict(run).reason) == (Result.UNKNOWN, True)


def test_reprocessing_is_an_error_unless_the_guarantee_allows_it(run: Run) -> None:
    write(run, 21, *IDS)
    run.restart(22)
    run.fetch(24, 3, 4)
    write(run, 25, D)
    assert (causes(verdict(run, ONCE)), causes(verdict(run))) == ({"input-repeated reprocessed": 1}, {})


def test_zombie_is_named_as_the_cause(run: Run) -> None:
    run.seen.clients["other"] = Client("app", 2)
    run.seen.processes += [Process(instance=1, at_s=0, pauses=[(21.5, 30)]), Process(instance=2, at_s=0)]
    write(run, 21, A, B, C)
    run.fetch(25, 3, 4, client="other")
    write(run, 26, D, client="other")
    write(run, 31, D)
    assert causes(verdict(run, ONCE)) == {"input-repeated zombie": 1}


def test_duplicated_input_must_be_in_the_output_once(run: Run) -> None:
    run.feed(21, [B])
    lines = [[each] for each in (*IDS, B)]
    assert causes(verdict(run, ONCE, lines=lines, has_duplicates=True)) == {"input-repeated duplicate-input": 1}
    assert causes(verdict(run, ONCE, lines=lines[:4], has_duplicates=True)) == {}


@pytest.mark.parametrize(("order", "expected"), [((A, B, C, B, D), {}), ((A, C, D, B), {"input-reordered overtaken": 1})])
def test_order_is_that_of_the_first_occurrences(run: Run, order: Sequence[str], expected: dict[str, int]) -> None:
    assert causes(verdict(run, lines=[[each] for each in order], is_ordered=True)) == expected


def test_key_in_two_partitions_has_no_order(run: Run) -> None:
    write(run, 21, A, B, C)
    write(run, 22, D, partition=Partition("invoices", 1))
    assert causes(verdict(run, is_ordered=True)) == {"input-reordered other-partition": 1}


def test_output_without_any_id_is_unknown(run: Run) -> None:
    found = verdict(run, ONCE, lines=[[], []])
    assert (found.result, "No line of the output command" in found.reason) == (Result.UNKNOWN, True)


def test_ids_in_one_line_are_checked_for_repeats(run: Run) -> None:
    assert verdict(run, ONCE, lines=[IDS], sample=[A]).result is Result.PASSED
    assert causes(verdict(run, ONCE, lines=[[*IDS, D]], sample=[A])) == {"input-repeated retry": 1}
    unmeasured = verdict(run, ONCE, lines=[[*IDS, D]])
    assert (unmeasured.result, "cannot tell whether those are repeats" in unmeasured.reason) == (Result.UNKNOWN, True)


def test_input_before_the_first_position_is_not_lost() -> None:
    run = Run()
    run.feed(1, IDS)
    run.seen.healed_s = 15
    run.lookup(2, 2)
    run.fetch(3, 2, 4)
    assert causes(verdict(run, lines=[[C], [D]])) == {}
    run.seen.lookups.clear()
    assert causes(verdict(run, lines=[[C], [D]])) == {"input-lost never-fetched": 2}


def test_input_at_an_offset_that_was_fetched_before_a_truncation_was_skipped() -> None:
    run = Run()
    run.feed(5, IDS)
    run.seen.healed_s = 15
    run.fetch(3, 0, 2)
    run.fetch(6, 2, 4)
    assert causes(verdict(run, lines=[[C], [D]])) == {"input-lost skipped-after-truncation": 2}


def test_sink_that_has_not_flushed_or_committed_is_unknown(run: Run) -> None:
    run.seen.healed_s = 15
    found = verdict(run, lines=[[A], [B]])
    assert (found.result, "had not committed them" in found.reason) == (Result.UNKNOWN, True)
    assert causes(verdict(run, lines=[[A], [D]])) == {"input-lost never-committed": 2}


def test_at_most_once_needs_output_after_the_faults(run: Run) -> None:
    run.seen.healed_s = 15
    late = "900000005"
    run.feed(30, [late])
    run.fetch(31, 4, 5)
    run.commit(32, 5)
    assert causes(verdict(run, Guarantee.AT_MOST_ONCE, lines=[[late]], fed={late: 30})) == {}
    assert causes(verdict(run, Guarantee.AT_MOST_ONCE, lines=[[D]], fed={late: 30})) == {"stopped-working no-output": 1}


def test_dead_letter_is_named_as_such(run: Run) -> None:
    write(run, 21, A, B, C)
    write(run, 21.5, D, partition=Partition("orders.DLT", 0))
    run.commit(22, 4)
    assert causes(verdict(run)) == {"input-lost other-topic": 1}
