"""The facts about a run that are not in its history, and the two verdicts of a run: safety and availability.

A cluster that rejects every request is safe, so neither verdict implies the other. The run passes only if both do.
"""

from __future__ import annotations

import enum
from collections.abc import Mapping

import attrs

from jepsen_like.chaos.reporting.availability_monitor import Sample
from jepsen_like.chaos.reporting.node_events import NodeEvent
from jepsen_like.checker import Outage, Outcome, Verdict
from jepsen_like.checker.verdict import ONLY_AFTER_FINAL_READS


@attrs.define(eq=False, kw_only=True)
class Report:
    """The facts about a run that are not in its history. `notes` and `fault_log` grow during the run."""

    options: Mapping[str, str]
    version: str
    settings: Mapping[str, str]
    notes: list[str] = attrs.field(factory=list)
    fault_log: list[str] = attrs.field(factory=list)
    crashes: list[str] = attrs.field(factory=list)
    seed: int
    command: str = ""
    """The command that repeats the run."""
    has_own_clients: bool = True
    is_healthy: bool = True
    """Whether the cluster became healthy again after the last fault."""
    max_outage_s: float | None = None
    unread_reason: str | None = None
    """Why the final reads could not be completed, if they could not."""
    samples: list[Sample] = attrs.field(factory=list)
    """The partition samples of an existing cluster."""
    outages: tuple[Outage, ...] = ()
    """The outages that the clients saw or, in a run without clients, that the samples show."""
    unprovoked_fencings: list[NodeEvent] = attrs.field(factory=list)
    """The fencings after the warm-up of a run without faults."""


class Status(enum.Enum):
    """The result of a run, or of one of its two verdicts."""

    PASSED = "passed"
    FAILED = "failed"
    UNKNOWN = "unknown"
    NOT_CHECKED = "not checked"


@attrs.frozen
class Finding:
    """A status and the sentences that explain it."""

    status: Status
    reason: str


@attrs.frozen(kw_only=True)
class Verdicts:
    """Both verdicts of a run."""

    safety: Finding
    availability: Finding

    @property
    def status(self) -> Status:
        both = (self.safety.status, self.availability.status)
        return next((status for status in (Status.FAILED, Status.UNKNOWN, Status.PASSED) if status in both), Status.NOT_CHECKED)

    @property
    def exit_code(self) -> int:
        return {Status.PASSED: 0, Status.NOT_CHECKED: 0, Status.FAILED: 1, Status.UNKNOWN: 3}[self.status]


def verdicts_of(report: Report, verdict: Verdict) -> Verdicts:
    """Combines the checker's verdict with what the run observed."""
    return Verdicts(safety=_safety(report, verdict), availability=_availability(report))


def _safety(report: Report, verdict: Verdict) -> Finding:
    if not report.has_own_clients:
        return Finding(Status.NOT_CHECKED, "The run had no clients of its own, and did not observe yours.")
    if report.unread_reason is not None and all(each.kind in ONLY_AFTER_FINAL_READS for each in verdict.anomalies):
        return Finding(
            Status.UNKNOWN,
            f"The records were not read back, because {report.unread_reason} A lost record cannot be told from an unread one. "
            "The other checks found no anomaly. Repeat the run to get a verdict.",
        )
    if verdict.outcome is Outcome.UNKNOWN:
        advice = "The nodes' logs may say why. If faults were active all the time, try a longer --time or fewer faults."
        return Finding(Status.UNKNOWN, f"{verdict.reason} {advice}")
    status = Status.PASSED if verdict.outcome is Outcome.VALID else Status.FAILED
    return Finding(status, f"The history is {verdict.outcome.value}. {verdict.reason}")


def _availability(report: Report) -> Finding:
    longest = max(report.outages, key=lambda outage: outage.seconds, default=None)
    limit_s = report.max_outage_s
    measured = f"The longest outage was {longest}." if longest else f"No outage lasted {min(1.0, limit_s or 1.0):g} s."
    if report.crashes:
        return Finding(Status.FAILED, f"A node exited unexpectedly. {measured}")
    if not report.is_healthy:
        return Finding(Status.FAILED, f"The cluster did not recover after the last fault. {measured}")
    if report.unprovoked_fencings:
        return Finding(Status.FAILED, f"A broker was fenced at {report.unprovoked_fencings[0].at_s:.0f} s although no fault was injected.")
    if limit_s is None:
        return Finding(Status.NOT_CHECKED, f"{measured} Set a limit with --max-outage.")
    if too_long := sum(outage.seconds > limit_s for outage in report.outages):
        return Finding(Status.FAILED, f"{measured} Outages over the limit of {limit_s:g} s: {too_long}.")
    return Finding(Status.PASSED, f"{measured} The limit is {limit_s:g} s.")
