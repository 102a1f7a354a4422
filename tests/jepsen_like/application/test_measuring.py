"""Tests what a run measures without faults, and the input rate that it derives."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from types import SimpleNamespace

import pytest

from jepsen_like.application.inputs.ledger import FedInput
from jepsen_like.application.inputs.settings import Input, InputRecord
from jepsen_like.application.live.pacer import DEFAULT_PER_S, Pacer
from jepsen_like.application.live.rate import Progress, RateMeter
from jepsen_like.application.measuring import timing
from jepsen_like.application.observations import Client
from tests.jepsen_like.application.build import Run

STEP_S = 0.25


@pytest.mark.parametrize(
    ("commit_times", "expected_s"),
    [((), None), ((4,), None), ((4, 6), None), ((4, 6, 36), 30), ((6, 6.2, 6.5), 0.3), ((61,), 60), ((4, 34), 30)],
)
def test_commit_of_the_first_rebalance_is_no_interval(commit_times: tuple[float, ...], expected_s: float | None) -> None:
    run = Run()
    run.join(1)
    for offset, at_s in enumerate(commit_times, 1):
        run.commit(at_s, offset)
    assert timing.commit_interval_s(run.seen, "g", steady_s=5) == pytest.approx(expected_s)


@pytest.mark.parametrize(("interval_s", "expected_per_s"), [(0.25, 4), (0.026, 40), (0, 40)])
def test_input_command_that_is_too_slow_is_reported_with_its_own_rate(interval_s: float, expected_per_s: float) -> None:
    accepted = [FedInput(id="before", sent_s=1), *(FedInput(id="after", sent_s=10 + number * interval_s) for number in range(20))]
    assert timing.reached_rate(accepted, 40, since_s=5) == pytest.approx(expected_per_s)


def test_commit_that_repeats_an_offset_is_no_progress() -> None:
    run = Run()
    for at_s, offset in ((6, 1), (7, 1), (16, 2)):
        run.commit(at_s, offset)
    assert timing.commit_interval_s(run.seen, "g", steady_s=5) == 10


@pytest.mark.parametrize(("send_times", "expected_s"), [((15, 15.1), 30), ((6, 11, 16), 5), (range(6, 20), 1)])
def test_producer_that_was_seen_to_send_only_once_is_expected_at_each_commit(send_times: Sequence[float], expected_s: float) -> None:
    run = Run()
    for at_s in send_times:
        run.send(at_s, "a")
    assert timing.send_interval_s(run.seen, steady_s=5, now_s=20, commit_interval_s=30) == expected_s


def test_records_that_are_written_only_at_the_start_have_no_interval() -> None:
    run = Run()
    run.send(1, "a")
    assert timing.send_interval_s(run.seen, steady_s=5, now_s=20) is None
    run.send(6, "b")
    assert timing.send_interval_s(run.seen, steady_s=5, now_s=20) == 14


@pytest.mark.parametrize(("other_start", "expected"), [(0, True), (8, False)])
def test_rebalance_is_not_taken_for_two_instances_that_read_everything(other_start: int, expected: bool) -> None:
    run = Run()
    run.seen.clients["other"] = Client("app", 2)
    run.feed(1, "a" * 20)
    run.fetch(6, 0, 12)
    run.fetch(7, other_start, 20, client="other")
    assert timing.was_fetched_twice(run.seen, steady_s=5) is expected


class Pace:
    """Stands in for a feeder."""

    def set_pace(self, records_per_s: float, *, limit: int | None = None) -> None:
        self.records_per_s = records_per_s
        self.limit = limit


def simulate(service: Callable[[float, list[float], int], int], source: Input | None = None, seconds: float = 100) -> tuple[Pacer, float]:
    """Paces a service, which returns how many inputs are done at a time. Returns the pacer, and the final backlog."""
    pace = Pace()
    pacer = Pacer(pace, source or Input(topic="orders"), faults_s=100)
    pacer.adjust(Progress(0, 0, 0))
    fed_times: list[float] = []
    due = done = 0
    for step in range(1, int(seconds / STEP_S)):
        now_s = step * STEP_S
        due += pace.records_per_s * STEP_S
        fed_times += [now_s] * (int(due) - len(fed_times))
        done = min(len(fed_times), service(now_s, fed_times, done))
        pacer.adjust(Progress(now_s, len(fed_times), done))
    return pacer, len(fed_times) - done


@pytest.mark.parametrize(
    "service",
    [
        pytest.param(lambda now_s, fed, done: len(fed), id="quick"),
        pytest.param(lambda now_s, fed, done: sum(at_s <= now_s - 10 for at_s in fed), id="delayed"),
        pytest.param(lambda now_s, fed, done: len(fed) if now_s % 30 == 0 else done, id="batch every 30 s"),
        pytest.param(lambda now_s, fed, done: len(fed) // 500 * 500, id="batch of 500"),
        pytest.param(lambda now_s, fed, done: done if 1 < now_s < 8 else done + 40, id="stalled by a rebalance"),
    ],
)
def test_service_that_keeps_up_gets_the_default_rate(service) -> None:
    pacer, _ = simulate(service)
    assert (pacer.records_per_s, pacer.meter.is_keeping_up) == (DEFAULT_PER_S, True)


def test_service_that_delays_most_of_its_outputs_is_not_starved() -> None:
    def service(now_s: float, fed: list[float], done: int) -> int:
        return sum(number % 5 == 0 or at_s <= now_s - 10 for number, at_s in enumerate(fed))

    pacer, _ = simulate(service)
    assert pacer.records_per_s > DEFAULT_PER_S / 3


def test_slow_service_gets_less_than_it_sustains_and_works_off_its_backlog() -> None:
    pacer, backlog = simulate(lambda now_s, fed, done: done + 1)
    assert (pacer.meter.sustained_per_s, pacer.records_per_s, backlog) == (4, 2.4, 0)


def test_rate_of_the_user_is_kept() -> None:
    pacer, _ = simulate(lambda now_s, fed, done: done + 1, Input(topic="orders", records_per_s=20))
    assert (pacer.meter.sustained_per_s, pacer.records_per_s) == (4, 20)


def test_drain_ends_if_the_backlog_consists_of_dropped_inputs() -> None:
    meter = RateMeter()
    for at_s, accepted, done in ((1, 40, 10), (5, 200, 50), (6, 200, 51)):
        meter.observe(Progress(at_s, accepted, done), input_per_s=40)
    assert meter.is_draining
    meter.observe(Progress(30, 200, 51), input_per_s=40)
    assert not meter.is_draining


def test_batch_that_arrives_just_after_a_drain_has_begun_counts_for_the_rate() -> None:
    meter = RateMeter()
    for at_s, accepted, done in ((1, 40, 10), (5, 200, 20), (6, 202, 190), (9, 206, 190), (11, 208, 208)):
        meter.observe(Progress(at_s, accepted, done), input_per_s=1.5)
    assert meter.sustained_per_s > 40


def test_file_lasts_three_times_as_long_as_the_faults_were_expected_to(monkeypatch: pytest.MonkeyPatch) -> None:
    now_s = 0.0
    monkeypatch.setattr("jepsen_like.application.live.pacer.time", SimpleNamespace(time=lambda: now_s))
    pace = Pace()
    pacer = Pacer(pace, Input(topic="orders", records=[InputRecord(f"order-{number}") for number in range(1000)]), faults_s=100)
    pacer.begin_faults(usual_delay_s=0, faults_s=100)
    fed = 0.0
    while now_s < 300:
        pacer.adjust(Progress(now_s, accepted=int(fed), done=int(fed)))
        fed += pace.records_per_s
        now_s += 1
    assert fed < pace.limit - 10


def test_file_is_never_used_up_while_faults_are_repeated() -> None:
    source = Input(topic="orders", records=[InputRecord(f"order-{number}") for number in range(1000)], records_per_s=100)
    pace = Pace()
    pacer = Pacer(pace, source, faults_s=100)
    pacer.begin_faults(usual_delay_s=0, faults_s=100)
    pacer.adjust(Progress(0, accepted=870, done=870))
    assert (pace.records_per_s, pace.limit) == (2, 900)
