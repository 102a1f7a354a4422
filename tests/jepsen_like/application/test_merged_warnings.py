"""Tests how the warnings of several clients are merged."""

from __future__ import annotations

import attrs

from jepsen_like.application import kinds
from jepsen_like.application.findings import Incident, attributed, findings_of
from jepsen_like.application.merged_warnings import with_merged_warnings
from jepsen_like.application.trial_results import TrialOutcome, TrialResult
from jepsen_like.application.verdict import Criteria, Ending
from raftkafka.base.errors import ErrorCode
from tests.jepsen_like.application.build import Run


def test_first_rebalance_of_two_instances_gives_one_warning() -> None:
    noticed = [(kinds.REDELIVERED, "instance 1"), (kinds.REDELIVERED, "instance 2"), (kinds.RETRY_STORM, "instance 2")]
    incidents = [Incident(kind=kind, client=client, fault=None, at_s=1, example="") for kind, client in noticed]
    warnings = with_merged_warnings(findings_of(attributed(incidents, [])))
    assert [(warning.kind, len(warning.related)) for warning in warnings] == [(kinds.REDELIVERED, 1), (kinds.RETRY_STORM, 0)]


def test_clients_share_one_warning_that_still_fails_each_of_its_trials() -> None:
    run = Run()
    run.seen.faults.clear()
    trials = []
    for at_s, client in ((10, "first"), (30, "second")):
        run.seen.faults.append(attrs.evolve(run.fault, at_s=at_s, until_s=at_s + 5, trial=client))
        trials.append(TrialResult(name=client, purpose="", is_essential=False, outcome=TrialOutcome.RECOVERED, recovery_s=1))
        run.fetch(at_s + 1, 50, client=client, error=ErrorCode.OFFSET_OUT_OF_RANGE)
        run.fetch(at_s + 2, 0, client=client)
    verdict = run.verdict(Ending(trials=trials), Criteria(fail_on=kinds.Severity.WARNING))
    [warning] = verdict.findings
    assert [each.client for each in (warning, *warning.related)] == ["first", "second"]
    assert [trial.errors for trial in verdict.trials] == [["offset-reset"], ["offset-reset"]]
