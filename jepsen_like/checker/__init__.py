"""Checks a history of client operations on a log for anomalies. It is independent of the system under test.

    verdict = check(read_history("history.jsonl"))
    verdict.outcome       VALID, INVALID or UNKNOWN
    verdict.anomalies     the violations; `verdict.allowed` holds the anomalies that this workload permits

Read `verdict` first, which runs all checks. `operations` and `version_orders` build the indexes that the checks share, and `values` has the
result types. Each other module checks one kind of anomaly or computes one statistic.

Source: docs/chaos/checker.md.
"""

from jepsen_like.checker.values import Anomaly, Availability, Lag, Outage, Outcome, Verdict
from jepsen_like.checker.verdict import check

__all__ = ["Anomaly", "Availability", "Lag", "Outage", "Outcome", "Verdict", "check"]
