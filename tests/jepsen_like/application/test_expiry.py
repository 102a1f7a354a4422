"""A start without committed offsets: when a run may inject it, and what real consumers do in it."""

from __future__ import annotations

import shlex
import sys
from pathlib import Path

import pytest

from jepsen_like.application.faults.expiry import final_offsets, reads_old_input, resetting_partitions
from tests.jepsen_like.application.build import ORDERS, Run
from tests.jepsen_like.application.test_cause_runs import TOPICS
from tests.jepsen_like.application.test_rules import round_of, service
from tests.jepsen_like.application.test_runs import report_of
from tests.jepsen_like.chaos.test_runs import chaos

TRIAL = "request/offset-reset"


@pytest.mark.parametrize(
    ("first_offset", "options", "is_planned"),
    [(-1, {}, True), (0, {}, False), (-1, {"may_crash": False}, False), (-1, {"may_change_load": False}, False)],
)
def test_only_a_service_that_has_reset_its_offsets_gets_the_trial(first_offset: int, options: dict, is_planned: bool) -> None:
    run = service()
    run.seen.lookups.clear()
    run.lookup(1, first_offset, group="g")
    run.lookup(1.1, 0)
    assert (TRIAL in [trial.name for trial in round_of(run, **options).trials()]) == is_planned


def test_offsets_are_final_when_all_input_is_committed() -> None:
    run = Run()
    run.feed(1, "abc")
    run.commit(2, 2)
    assert final_offsets(run.seen) == {}
    run.commit(3, 3, is_transactional=True)
    assert final_offsets(run.seen) == {}
    run.end_transaction(4, commits=True)
    assert final_offsets(run.seen) == {ORDERS: 3}


@pytest.mark.parametrize(("fetched_offsets", "expected"), [([3], False), ([0, 3], True), ([], None)])
def test_service_that_reads_its_input_again_keeps_it(fetched_offsets: list[int], expected: bool | None) -> None:
    run = Run()
    run.fetch(1, 0, 3)
    run.restart(20)
    for offset in fetched_offsets:
        run.fetch(22 + offset, offset)
    assert reads_old_input(run.seen, run.seen.processes[-1], {ORDERS: 3}) == expected


def test_reset_lasts_until_the_partition_is_fetched() -> None:
    run = Run()
    run.fetch(1, 3)
    run.restart(20)
    run.join(22)
    run.fetch(22.5, 0)
    run.lookup(23, 3)
    assert resetting_partitions(run.seen, run.seen.processes[-1], {ORDERS: 3})
    run.fetch(24, 3)
    assert not resetting_partitions(run.seen, run.seen.processes[-1], {ORDERS: 3})


def test_expired_offsets_do_not_make_a_later_seek_a_redelivery() -> None:
    run = Run()
    run.feed(0.5, "abcdef")
    run.join(1)
    run.fetch(2, 0, 3)
    run.commit(3, 3)
    run.join(22, generation=2)
    run.fetch(40, 3, 6)
    run.fetch(41, 4, 6)
    assert "redelivered-after-rebalance" not in run.found()


FROM_ZERO = "lambda _, own: consumer.assign([type(p)(p.topic, p.partition, max(p.offset, 0)) for p in consumer.committed(own)])"
CHANGES = {
    "latest": ("earliest", "latest"),
    "from-zero": (
        'consumer.subscribe(["orders"])',
        f'consumer.subscribe(["orders"], on_assign={FROM_ZERO})',
    ),
}


@pytest.mark.slow
@pytest.mark.cluster
@pytest.mark.parametrize("change", ["from-zero", pytest.param("latest", marks=pytest.mark.sweep)])
def test_list_offsets_fails_and_the_consumer_neither_skips_nor_repeats(tmp_path: Path, change: str) -> None:
    program = tmp_path / "service.py"
    program.write_text(Path(__file__).with_name("copy_service.py").read_text().replace(*CHANGES[change]))
    plan = tmp_path / "plan"
    plan.write_text("trial until-hit load=idle\n0 ms +0 inject-error all api=ListOffsets times=1\n0 ms +500 expire-offsets\n")
    done = chaos(tmp_path, "--run", shlex.join([sys.executable, str(program)]), *TOPICS, "--guarantee", "exactly-once", "--plan", str(plan))
    assert done.returncode == 0, done.stdout + done.stderr
    assert [fault["kind"] for fault in report_of(tmp_path)["faults"] if "ListOffsets" in fault["text"]]
