"""Tests what a run suspects while it continues, and how `--fail-fast` checks a suspicion."""

from __future__ import annotations

import contextlib
import math
import time
from types import SimpleNamespace

import attrs
import pytest

from jepsen_like.application import kinds
from jepsen_like.application.analysis import Suspected, suspect
from jepsen_like.application.faults.schedule import FaultSchedule
from jepsen_like.application.findings import Finding
from jepsen_like.application.live.watch import Course
from jepsen_like.application.observations import Observations, Partition
from jepsen_like.application.outputs.settings import Guarantee, Outputs
from jepsen_like.application.running import catch_up, fail_fast
from jepsen_like.application.running.fail_fast import FailedFast, FailFast
from jepsen_like.application.settings import Application
from jepsen_like.application.verdict import Criteria, Ending
from raftkafka.cluster.waiting import wait_until
from tests.jepsen_like.application.build import Run
from tests.jepsen_like.application.pipelines import IDS, ONCE, A, B, C, D, fetched_four, pipeline_of, write


def suspected_at(run: Run, now_s: float, guarantee: Guarantee = Guarantee.AT_LEAST_ONCE, **options) -> Suspected:
    run.seen.end_s = now_s
    pipeline = pipeline_of(run, guarantee, **options)
    return suspect(run.seen, Ending(pipeline=pipeline), Criteria(outputs=pipeline.outputs))


def titles(suspected: Suspected) -> list[str]:
    return [finding.kind.title for finding in suspected.findings]


def test_input_is_suspected_only_while_it_is_committed_and_overdue() -> None:
    run = fetched_four()
    write(run, 21, A, B)
    run.commit(22, 3)
    assert titles(suspected_at(run, 23)) == []
    assert suspected_at(run, 25).lost_ids == [C]
    assert titles(suspected_at(run, 25, Guarantee.AT_MOST_ONCE)) == []
    write(run, 26, C)
    assert titles(suspected_at(run, 27)) == []


def test_output_that_waits_for_its_transaction_marker_is_not_suspected() -> None:
    run = fetched_four()
    write(run, 21, *IDS, is_transactional=True, sequence=0)
    run.commit(22, 4)
    assert not suspected_at(run, 30).lost_ids
    run.end_transaction(31, commits=False)
    assert suspected_at(run, 32).lost_ids == list(IDS)


def test_input_that_waits_in_a_retry_topic_is_suspected_only_once_it_is_committed_there() -> None:
    retry = Partition("orders-retry", 0)
    run = fetched_four()
    write(run, 21, A, B, C)
    write(run, 21.5, D, partition=retry)
    run.commit(22, 4)
    run.seen.lookups.append(attrs.evolve(run.seen.lookups[0], partition=retry, group="retries"))
    assert not suspected_at(run, 30).lost_ids
    run.seen.commits.append(attrs.evolve(run.seen.commits[0], partition=retry, group="retries", offset=1, at_s=31))
    assert suspected_at(run, 35).lost_ids == [D]


def test_without_commits_an_input_is_suspected_when_a_much_later_one_has_overtaken_it() -> None:
    run = fetched_four()
    assert suspected_at(run, 30, lines=[[A], [B], [D]]).lost_ids == ()
    assert suspected_at(run, 30, lines=[[A], [B], [D]], fed={D: 5}).lost_ids == [C]


def test_input_whose_encoding_hides_its_id_is_suspected_only_when_the_records_of_its_time_are_committed() -> None:
    run = Run()
    run.feed(1, ["binary"] * 3)
    run.feed(5, ["binary"])
    write(run, 21, A, B, D)
    run.commit(22, 2)
    assert not suspected_at(run, 30, fed={D: 5}).lost_ids
    run.commit(31, 3)
    assert suspected_at(run, 35, fed={D: 5}).lost_ids == [C]


def test_repeat_is_suspected_only_if_the_guarantee_forbids_it() -> None:
    run = fetched_four()
    write(run, 21, *IDS)
    write(run, 22, D)
    assert (titles(suspected_at(run, 23, ONCE)), titles(suspected_at(run, 23))) == (["input-repeated"], [])


@pytest.mark.parametrize(("healed_s", "now_s", "expected"), [(25, 30, []), (25, 100, ["stopped-working"]), (math.inf, 100, [])])
def test_stall_is_suspected_on_a_healthy_cluster(healed_s: float, now_s: float, expected: list[str]) -> None:
    run = fetched_four()
    write(run, 21, A, B)
    run.feed(22, ["no id"])
    run.seen.healed_s = healed_s
    assert titles(suspected_at(run, now_s)) == expected


def test_records_that_the_run_has_not_kept_cause_no_suspicion() -> None:
    run = Run()
    run.send(10.1, "a", responds=False)
    run.send(11, "b", connection=2)
    for send in run.seen.sends:
        send.batch = b""
    assert titles(suspect(run.seen, Ending(), Criteria())) == []


class Scene:
    """A run with a clock of its own. `suspected_at` says what is suspected at each time."""

    def __init__(self, monkeypatch: pytest.MonkeyPatch, suspected_at) -> None:
        self.now_s = 0.0
        self.notes: list[str] = []
        self._suspected_at = suspected_at
        monkeypatch.setattr(fail_fast, "time", SimpleNamespace(time=lambda: self.now_s))

    @property
    def current(self) -> Suspected:
        return self._suspected_at(self.now_s)

    def recall(self) -> None:
        pass

    def look_at_whole_run(self) -> None:
        pass

    def sleep(self, seconds: float, *, doing: str) -> None:
        self.now_s += seconds

    def now(self):
        return contextlib.nullcontext(Observations())

    def note(self, text: str) -> None:
        self.notes.append(text)

    def check(self, catch_up_s: float | None) -> None:
        FailFast(Application(command="app", catch_up_s=catch_up_s), self, self, self).run()


def suspicion(kind: kinds.Kind, *lost_ids: str) -> Suspected:
    return Suspected(findings=[Finding(kind=kind, client=None, count=1, faults=[(None, 1)], example="")], lost_ids=lost_ids)


@pytest.mark.parametrize(("catch_up_s", "waited_s"), [(None, 60), (10, 10), (200, 200)])
def test_loss_gets_the_whole_time_for_late_output(monkeypatch: pytest.MonkeyPatch, catch_up_s: float | None, waited_s: float) -> None:
    scene = Scene(monkeypatch, lambda _: suspicion(kinds.NEVER_FETCHED, A))
    with pytest.raises(FailedFast) as ended:
        scene.check(catch_up_s)
    assert (scene.now_s, ended.value.awaited_s) == (waited_s, 0)


def test_faults_continue_when_the_output_was_only_late_although_later_ones_are_late_too(monkeypatch: pytest.MonkeyPatch) -> None:
    scene = Scene(monkeypatch, lambda now_s: suspicion(kinds.NEVER_FETCHED, A if now_s < 8 else B))
    scene.check(10)
    assert (scene.now_s, "the faults continue" in scene.notes[-1]) == (8, True)


def test_duplicate_ends_the_faults_without_using_up_the_time_for_late_output(monkeypatch: pytest.MonkeyPatch) -> None:
    scene = Scene(monkeypatch, lambda _: suspicion(kinds.DUPLICATED))
    with pytest.raises(FailedFast) as ended:
        scene.check(None)
    assert (scene.now_s, ended.value.awaited_s) == (3, -math.inf)


def test_run_that_has_ended_early_does_not_pass() -> None:
    run = fetched_four()
    write(run, 21, *IDS)
    run.commit(22, 4)
    found = run.verdict(Ending(pipeline=pipeline_of(run), has_failed_fast=True))
    assert (found.exit_code, "--fail-fast" in found.reason) == (3, True)


def test_plan_advances_although_a_new_suspicion_is_always_due(monkeypatch: pytest.MonkeyPatch) -> None:
    def execute(_plan, elapsed_s) -> None:
        wait_until(lambda: elapsed_s() > 0.3)

    def wait(is_done, **_) -> None:
        while not is_done():
            time.sleep(0.01)

    nemesis = SimpleNamespace(execute=execute, faults=[], records=[], log=[], skipped=[], error=None)
    monkeypatch.setattr("jepsen_like.application.faults.schedule.Nemesis", lambda **_: nemesis)
    checks = []
    schedule = FaultSchedule(None, {}, SimpleNamespace(course=Course(), polling=contextlib.nullcontext, wait=wait))

    def check() -> None:
        checks.append(time.time())
        assert len(checks) < 4, "the plan does not advance"

    schedule.follow([], between=SimpleNamespace(is_due=True, run=check))
    assert checks


def test_final_check_waits_until_the_output_has_rested_but_not_for_the_awaited_loss(monkeypatch: pytest.MonkeyPatch) -> None:
    scene = Scene(monkeypatch, None)
    scene.now_s = 100.0
    scene.course = Course()
    scene.now = lambda: contextlib.nullcontext(Observations(output_grew_s=scene.course.output_grew_s))
    monkeypatch.setattr(catch_up, "time", SimpleNamespace(time=lambda: scene.now_s))
    lost = SimpleNamespace(sent_s=10)
    in_flight = SimpleNamespace(sent_s=99)
    outputs = Outputs(topics=["invoices"])
    flow = SimpleNamespace(outputs=outputs, refresh=lambda: None, awaited=lambda *_: [lost, in_flight] if scene.now_s < 101 else [lost])
    catch_up.CatchUp(Application(command="app", outputs=outputs), scene, flow, awaited_s=40).wait()
    assert (scene.course.output_grew_s, scene.now_s) == (101, 103.5)
