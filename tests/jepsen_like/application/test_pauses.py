"""Tests what the run expects of an application while its input is paused."""

from __future__ import annotations

import contextlib
from types import SimpleNamespace

import attrs
import pytest
import time_machine

from jepsen_like.application.checks.pauses import Pause
from jepsen_like.application.checks.recovery_state import InputState
from jepsen_like.application.faults.loads import Loads
from jepsen_like.application.faults.trials import Load
from jepsen_like.application.inputs.ledger import FedInput, Ledger
from jepsen_like.application.inputs.settings import InputRecord
from jepsen_like.application.live.watch import Course
from jepsen_like.application.outputs.settings import Outputs
from jepsen_like.application.verdict import Result
from raftkafka.base.errors import ErrorCode
from raftkafka.protocol.api_keys import ApiKey
from tests.jepsen_like.application.build import Run
from tests.jepsen_like.application.test_recovery import copying
from tests.jepsen_like.application.test_recovery_state import PAST_THE_LIMIT_S, state_after


def missing_work(*, accepted_s=11, output_s=14, heartbeat_error=0, is_output_due=True, commits=False) -> str:
    run = copying()
    run.feed(13, "z")
    if commits:
        run.commit(14, run.end_offset)
    run.request(15, ApiKey.HEARTBEAT, error=heartbeat_error)
    inputs = InputState(fed=[FedInput(id="last", sent_s=10.5, accepted_s=accepted_s)], output_s={"last": output_s})
    state = state_after(PAST_THE_LIMIT_S, run, inputs, pause=Pause(idle_s=9, is_output_due=is_output_due, members=frozenset([1])))
    return "" if state.has_resumed else state.slowest_activity


def test_member_must_keep_its_heartbeats() -> None:
    assert missing_work() == ""
    assert "heartbeats of instance 1" in missing_work(heartbeat_error=ErrorCode.NOT_COORDINATOR)


def test_only_an_accepted_input_must_reach_the_output() -> None:
    assert "last inputs" in missing_work(output_s=None)
    assert missing_work(output_s=None, accepted_s=None) == ""
    assert missing_work(output_s=None, is_output_due=False) == ""


def test_committed_input_without_output_is_a_loss_and_no_stall() -> None:
    assert missing_work(output_s=None, commits=True) == ""


def test_fault_counts_although_the_run_had_paused_the_input_for_long() -> None:
    run = Run()
    run.seen.faults = [attrs.evolve(run.fault, at_s=30, until_s=35, is_confirmed=True)]
    run.send(1, "a")
    run.send(50, "b")
    assert run.verdict().result is Result.PASSED


@pytest.mark.parametrize(("batch_size", "earlier_count", "is_due"), [(1, 10, True), (10, 10, False), (10, 9, False), (2, 4, False)])
def test_service_that_writes_only_full_batches_owes_no_output(batch_size: int, earlier_count: int, is_due: bool) -> None:
    ledger = Ledger()

    def send(count: int) -> None:
        for number in range(ledger.sent_count, ledger.sent_count + count):
            ledger.add(InputRecord(f"{number:09}"))
            ledger.accept(f"{number:09}")

    flow = SimpleNamespace(
        outputs=Outputs(),
        feeder=SimpleNamespace(ledger=ledger, burst=send),
        pacer=SimpleNamespace(pause=lambda: None, resume=lambda: None, records_per_s=1),
        missing=lambda inputs: [fed for fed in inputs if int(fed.id) >= ledger.sent_count // batch_size * batch_size],
        hurry=lambda: None,
    )
    watch = SimpleNamespace(course=Course(), now=lambda: contextlib.nullcontext(copying().seen), wait=lambda is_done, **_: is_done())
    loads = Loads(watch, flow)
    with time_machine.travel(100, tick=False) as clock:
        send(earlier_count)
        clock.shift(0.9)
        with loads.prepared(Load.LAST_RECORD):
            assert loads.pause.is_output_due is is_due
