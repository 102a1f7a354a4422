"""The verdict on a run, what it is made from, and the criteria by which findings fail a run."""

from __future__ import annotations

import enum
from collections.abc import Iterable, Mapping, Sequence

import attrs

from jepsen_like.application import kinds
from jepsen_like.application.cells import Cell, CellResult
from jepsen_like.application.checks.progress import GroupLag
from jepsen_like.application.checks.recoveries import Recovery
from jepsen_like.application.client_sections import ClientSection
from jepsen_like.application.diagnosis.broker_access import BrokerAccess
from jepsen_like.application.findings import Finding, counted
from jepsen_like.application.kinds import Kind, Severity
from jepsen_like.application.measurements import Measurements
from jepsen_like.application.observations import FaultSpan, Leadership
from jepsen_like.application.outputs.settings import Guarantee, Outputs
from jepsen_like.application.pipeline import Pipeline
from jepsen_like.application.selection import Allowance
from jepsen_like.application.setup_problems import SetupProblem
from jepsen_like.application.thresholds import LONG_STALL_S
from jepsen_like.application.trial_results import TrialResult

LIMITS = (
    "What the application did with a record. Fetched does not mean processed, so only a check of the output finds a commit before "
    "processing, and prefetched records that a rebalance discards count as delivered.",
    "Records that never reached a broker, and whether the application noticed an error response.",
    "Whether a response reached the application. A record counts as acknowledged once the broker has sent the response.",
    "Whether the application meant to send equal records, or to move its offsets. Only repeats after a failed attempt count as duplicates.",
    "Which of an instance's producers or consumers sent a request, if they share a client id. One can then hide the mistakes of another.",
    "Settings that are not sent to a broker, such as retries, backoffs and automatic commits.",
    "Side effects, such as database writes. Check them with --output-command or --verify.",
)
"""What a broker cannot know. Every report says so."""

_ALLOWED_BY_GUARANTEE = {
    Guarantee.AT_LEAST_ONCE: (kinds.DUPLICATED.name, kinds.COMMIT_OUTSIDE_TRANSACTION.name),
    Guarantee.AT_MOST_ONCE: (
        kinds.LOST_WITH_ACKS_0.name,
        kinds.LOST_WITH_ACKS_1.name,
        kinds.REJECTED_AND_DROPPED.name,
        kinds.ABORTED_INPUT_SKIPPED.name,
        kinds.COMMIT_SKIPS.name,
        kinds.COMMIT_OUTSIDE_TRANSACTION.name,
    ),
    Guarantee.EXACTLY_ONCE: (),
}


class Result(enum.Enum):
    """The result of a run. It is unknown if no error was found, but the run could not have shown one."""

    PASSED = "passed"
    FAILED = "failed"
    UNKNOWN = "unknown"

    @property
    def exit_code(self) -> int:
        return {Result.PASSED: 0, Result.FAILED: 1, Result.UNKNOWN: 3}[self]


def worst_of(results: Iterable[Result]) -> Result:
    return max(results, key=[Result.PASSED, Result.UNKNOWN, Result.FAILED].index)


def under_faults_text(survived_count: int) -> str:
    """Returns the end of a result's sentence. "Under 0 faults" would deny a fault that has ended the application."""
    return f" under {counted(survived_count, 'fault')}" if survived_count else ""


def with_long_stall(reason: str, stall_s: float) -> str:
    """Adds a stall of minutes to the verdict's line, because many readers of a passed run read nothing else."""
    if stall_s < LONG_STALL_S:
        return reason
    return (
        f"{reason} The application stalled for {stall_s:.0f} s although every partition had a leader; --max-outage 60 makes that an error."
    )


class Reason(enum.Enum):
    """Why a run has left something untested, which decides what that means for its result."""

    CUT_SHORT = enum.auto()
    """The run did not get to its normal end. It cannot pass, and cannot call a missing input lost."""
    UNMET = enum.auto()
    """The run had to test something, but could not. It cannot pass."""
    OPTIONAL = enum.auto()
    """The run can pass without it."""


@attrs.frozen
class Omission:
    """Something that a run has left untested. `text` is the sentence for the report."""

    reason: Reason
    text: str


@attrs.define(kw_only=True)
class Ending:
    """What the run knows apart from the observations."""

    pipeline: Pipeline | None = None
    setup_problem: SetupProblem | None = None
    is_verified: bool = False
    verify_failure: str = ""
    omissions: list[Omission] = attrs.field(factory=list)
    recoveries: list[Recovery] = attrs.field(factory=list)
    trials: list[TrialResult] = attrs.field(factory=list)
    cells: Sequence[Cell] = ()
    """Everything that the rules could test of this application."""
    has_failed_fast: bool = False
    """Whether a suspicion has ended the faults early."""

    @property
    def is_cut_short(self) -> bool:
        return bool(self.omitted(Reason.CUT_SHORT))

    def omit(self, reason: Reason, *texts: str) -> None:
        self.omissions += (Omission(reason, text) for text in texts)

    def omitted(self, reason: Reason) -> list[str]:
        """Returns the different sentences of the omissions that have this reason."""
        return list(dict.fromkeys(omission.text for omission in self.omissions if omission.reason is reason))


@attrs.frozen(kw_only=True)
class Criteria:
    """What makes a run fail, and whether it is meaningless without a fault."""

    max_outage_s: float | None = None
    fail_on: Severity = Severity.ERROR
    needs_faults: bool = True
    allowed: Sequence[Allowance] = ()
    usual_replicas: int = 3
    input_topic: str | None = None
    broker_access: BrokerAccess = attrs.field(factory=BrokerAccess)
    outputs: Outputs | None = None
    """Their guarantee allows some findings."""

    def fails(self, finding: Finding) -> bool:
        """Whether a finding fails the run."""
        if finding.allowed_by:
            return False
        return finding.kind.severity is Severity.ERROR or self.fail_on is Severity.WARNING

    def allowance(self, kind: Kind, client_id: str | None, trial_name: str = "") -> str:
        """Returns the option that allows findings of this kind and client in a trial, or an empty string."""
        name = kind.name
        for allowed in self.allowed:
            if allowed.finding in (name, kind.title) and allowed.client_id in (None, client_id) and allowed.covers_trial(trial_name):
                return "--allow"
        if self.outputs is None:
            return ""
        if name in _ALLOWED_BY_GUARANTEE[self.outputs.guarantee]:
            return f"--guarantee {self.outputs.guarantee.value}"
        if name == kinds.REORDERED_BY_RETRY.name and not self.outputs.is_ordered:
            return "a guarantee without --ordered"
        return ""


@attrs.frozen(kw_only=True)
class Verdict:
    """The result of the analysis. `findings` holds those of the whole application, and then those of every client."""

    result: Result
    reason: str
    criteria: Criteria
    findings: Sequence[Finding]
    clients: Sequence[ClientSection]
    faults: Mapping[FaultSpan, Sequence[str]]
    """Each fault, with the clients that it has tested."""
    tested: Sequence[str]
    untested: Sequence[str]
    lags: Sequence[GroupLag]
    doubts: Sequence[str]
    """The reasons why the run cannot pass, apart from its findings and from `reason`."""
    start_s: float
    end_s: float
    measured: Measurements = attrs.field(factory=Measurements)
    setup_problem: SetupProblem | None = None
    recoveries_s: Mapping[FaultSpan, float] = attrs.field(factory=dict)
    """The longest time that the application needed to resume all its work after each fault for which the run has seen it do so."""
    trials: Sequence[TrialResult] = ()
    cells: Mapping[Cell, CellResult] = attrs.field(factory=dict)
    longest_stall_s: float = 0.0
    """The longest stall that ended by itself, without the time for which a partition had no leader."""
    leaderships: Sequence[Leadership] = ()
    marks: Mapping[str, Sequence[float]] = attrs.field(factory=dict)
    """`chart_data` explains these two."""

    @property
    def errors(self) -> list[Finding]:
        """The findings that fail the run. A backlog comes last, because another error usually says why the application has stopped."""
        return sorted(filter(self.criteria.fails, self.findings), key=lambda finding: finding.kind.is_backlog)

    @property
    def exit_code(self) -> int:
        return self.result.exit_code
