"""Tests the warnings that occur before the first fault."""

from __future__ import annotations

from jepsen_like.application import kinds
from jepsen_like.application.findings import Incident, attributed, findings_of
from jepsen_like.application.merged_warnings import with_merged_warnings


def test_first_rebalance_of_two_instances_gives_one_warning() -> None:
    noticed = [(kinds.REDELIVERED, "instance 1"), (kinds.REDELIVERED, "instance 2"), (kinds.RETRY_STORM, "instance 2")]
    incidents = [Incident(kind=kind, client=client, fault=None, at_s=1, example="") for kind, client in noticed]
    warnings = with_merged_warnings(findings_of(attributed(incidents, [])))
    assert [(warning.kind, len(warning.related)) for warning in warnings] == [(kinds.REDELIVERED, 1), (kinds.RETRY_STORM, 0)]
