"""Runs all checks, and combines their results into a verdict with one section per client."""

from __future__ import annotations

import enum
import math
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence

import attrs

from jepsen_like.application import kinds
from jepsen_like.application.checks import progress, retries, transactions
from jepsen_like.application.checks.client_bugs import with_remedies_for_hangs
from jepsen_like.application.checks.consumers import check_consumers
from jepsen_like.application.checks.end_to_end import EndToEnd, Pipeline, Unfinished, check_end_to_end
from jepsen_like.application.checks.evidence import evidence_of
from jepsen_like.application.checks.lifecycle import check_processes, is_fenced_zombie
from jepsen_like.application.checks.members import check_members
from jepsen_like.application.checks.producers import check_producers, check_replicas
from jepsen_like.application.checks.stalls import check_stalls, measure_stalls
from jepsen_like.application.checks.storms import check_storms
from jepsen_like.application.client_sections import ClientSection, client_sections
from jepsen_like.application.findings import Finding, Incident, counted, fault_during, findings_of
from jepsen_like.application.kinds import Severity
from jepsen_like.application.logs import Logs, Outcome
from jepsen_like.application.observations import End, FaultSpan, Observations
from jepsen_like.application.settings import Guarantee, Output
from jepsen_like.application.thresholds import SETTLE_S
from raftkafka.base.errors import RETRIABLE, ErrorCode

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

_FINAL_ERROR = "--faults 'inject-error all api=Produce error=UNKNOWN_SERVER_ERROR times=1' --time 12 --allow application-crashed"
"""Not a default fault, because a correct application may exit or park the record. The short time keeps exits below the restart limit."""

_ALLOWED_BY_GUARANTEE = {
    Guarantee.AT_LEAST_ONCE: (kinds.DUPLICATED.name, kinds.COMMIT_OUTSIDE_TRANSACTION.name),
    Guarantee.AT_MOST_ONCE: tuple(
        each.name
        for each in (
            kinds.LOST_WITH_ACKS_0,
            kinds.LOST_WITH_ACKS_1,
            kinds.REJECTED_AND_DROPPED,
            kinds.ABORTED_INPUT_SKIPPED,
            kinds.COMMIT_SKIPS,
            kinds.COMMIT_OUTSIDE_TRANSACTION,
        )
    ),
    Guarantee.EXACTLY_ONCE: (),
}


class Result(enum.Enum):
    """The result of a run. It is unknown if no error was found, but the run could not have shown one."""

    PASSED = "passed"
    FAILED = "failed"
    UNKNOWN = "unknown"


@attrs.frozen(kw_only=True)
class Ending:
    """What the run knows apart from the observations."""

    pipeline: Pipeline | None = None
    verify_failure: str = ""
    doubts: Sequence[str] = ()
    """What went wrong with the run itself."""


@attrs.frozen(kw_only=True)
class Criteria:
    """What makes a run fail, and whether it is meaningless without a fault. `settings.Application` explains `allowed`."""

    max_outage_s: float | None = None
    fail_on: Severity = Severity.ERROR
    needs_faults: bool = True
    allowed: Sequence[tuple[str, str | None]] = ()
    usual_replicas: int = 3
    output: Output | None = None
    """Its guarantee allows some findings."""

    def fails(self, finding: Finding) -> bool:
        return not finding.allowed_by and (finding.kind.severity is Severity.ERROR or self.fail_on is Severity.WARNING)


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
    lags: Sequence[progress.GroupLag]
    doubts: Sequence[str]
    start_s: float
    end_s: float

    @property
    def exit_code(self) -> int:
        return {Result.PASSED: 0, Result.FAILED: 1, Result.UNKNOWN: 3}[self.result]


def analyze(seen: Observations, ending: Ending, criteria: Criteria) -> Verdict:
    """Returns the verdict on a run."""
    logs, pipeline = Logs(seen), ending.pipeline
    is_cut_short = bool(seen.gaps or ending.doubts)
    backlogs = [] if is_cut_short else progress.backlogs(seen, logs)
    guesses = [backlog for backlog in backlogs if backlog.is_guess]
    backlogs = [backlog for backlog in backlogs if not backlog.is_guess]
    stuck = [each for each in backlogs if progress.is_stuck(seen, each, seen.end_s)]
    slow = [each for each in backlogs if each not in stuck]
    lags = progress.group_lags(seen, logs)
    outputs = check_end_to_end(seen, logs, pipeline, unfinished=_unfinished(seen, ending, stuck, slow, lags)) if pipeline else EndToEnd()
    # A check of the output knows better than the brokers whether records were sent again, because it does not need equal bytes.
    complete = (
        {pipeline.output.topic or "", *(each.partition.topic for each in seen.deliveries)} if pipeline and outputs.is_complete else set()
    )
    producers, stalls = check_producers(seen, logs), measure_stalls(seen)
    incidents = [
        *outputs.incidents,
        *check_processes(seen),
        *([Incident(kind=kinds.VERIFY_FAILED, client=None, fault=None, example=ending.verify_failure)] if ending.verify_failure else []),
        *check_replicas(seen, usual=criteria.usual_replicas),
        *(_stopped(seen, each) for each in stuck),
        *producers.incidents,
        *([] if is_cut_short else retries.check_dropped(seen, logs, except_topics=complete)),
        *retries.check_order(seen, logs),
        *transactions.check_aborted_input(seen, logs, except_topics=complete),
        *transactions.check_commits_outside(
            seen, logs, pipeline=(pipeline.input.topic, [pipeline.output.topic or ""]) if pipeline else None
        ),
        *transactions.check_aborted_reads(seen, logs),
        *check_consumers(seen),
        *check_members(seen),
        *check_stalls(seen, stalls, max_outage_s=criteria.max_outage_s),
        *check_storms(seen),
    ]
    incidents = list(with_remedies_for_hangs(seen, incidents))
    found = [attrs.evolve(each, allowed_by=_allowed_by(seen, each, criteria)) for each in findings_of(incidents)]
    clients = client_sections(seen, found, stalls, producers.notes)
    evidence = evidence_of(seen, needs_faults=criteria.needs_faults)
    doubts = [*ending.doubts, *seen.gaps, *outputs.doubts, *_unread_at_exit(seen, logs, lags, pipeline)]
    if evidence.doubt is not None and (seen.faults or not outputs.doubts):  # Without an output, the faults do not begin.
        doubts.append(evidence.doubt)
    doubts += (
        f"{each.client} had not resumed when --catch-up was over. {each.text}"
        for each in slow
        if not each.is_lag or each.since_s < seen.healed_s
    )
    if not outputs.is_complete:
        doubts += (backlog.text for backlog in guesses)
    tested_faults = sum(map(bool, evidence.tested.values()))
    reason = f"{_counts(found)} for {counted(len(clients), 'client')} under {counted(tested_faults, 'fault')}."
    if any(map(criteria.fails, found)):
        result = Result.FAILED
    elif doubts:
        result, reason = Result.UNKNOWN, doubts.pop(0)
    else:
        result = Result.PASSED
    return Verdict(
        result=result,
        reason=reason,
        criteria=criteria,
        findings=[*(each for each in found if each.client is None), *(each for section in clients for each in section.findings)],
        clients=clients,
        faults=evidence.tested,
        tested=list(_tested(seen, logs, evidence.tested, pipeline, outputs)),
        untested=[*evidence.untested, *_untested(seen, logs, pipeline)],
        lags=lags,
        doubts=doubts,
        start_s=seen.start_s,
        end_s=seen.end_s,
    )


def _counts(found: Sequence[Finding]) -> str:
    labels = Counter(each.label for each in found)
    text = f"{counted(labels['error'], 'error')} and {counted(labels['warning'], 'warning')}"
    return (
        f"{text.replace(' and ', ', ')} and {counted(labels['allowed'], 'allowed finding')}"
        if labels["allowed"]
        else text
        if found
        else "No findings"
    )


def _stopped(seen: Observations, backlog: progress.Backlog) -> Incident:
    fault = fault_during(seen.faults, backlog.since_s, backlog.since_s + 1)
    return Incident(kind=kinds.STOPPED_WORKING, client=backlog.client, fault=fault, example=backlog.text)


def _has_finished(seen: Observations) -> bool:
    """Whether the application ended the run by exiting without an error."""
    last = {each.instance: each for each in seen.processes}.values()
    return bool(last) and all(each.end is End.EXITED and not each.exit_code and not is_fenced_zombie(seen, each) for each in last)


def _unfinished(
    seen: Observations,
    ending: Ending,
    stuck: Sequence[progress.Backlog],
    slow: Sequence[progress.Backlog],
    lags: Sequence[progress.GroupLag],
) -> Unfinished | None:
    written = {each.partition.topic for each in seen.sends}
    has_later_stages = any(each.uncommitted and each.topic in written for each in lags)
    if ending.doubts or seen.healed_s == math.inf:
        reason = "the run did not get to its normal end."
    elif _has_finished(seen):
        reason = f"the application exited at {seen.when(seen.end_s)}. Let it work until it gets SIGTERM."
    elif stuck or any(each.end is End.EXITED for each in {each.instance: each for each in seen.processes}.values()):
        return None
    elif slow:
        reason = "the application was still catching up. Lower --input-rate, or raise --catch-up."
    else:
        reason = "the application had not committed them, so a restart would process them. Let it write its output sooner, or on SIGTERM."
        return Unfinished(reason=reason, is_working=False)
    return Unfinished(reason=reason, has_later_stages=has_later_stages)


def _unread_at_exit(seen: Observations, logs: Logs, lags: Sequence[progress.GroupLag], pipeline: Pipeline | None) -> Iterator[str]:
    """A batch job that has finished leaves nothing unread. A service that gives up with exit code 0 does."""
    if _has_finished(seen) and seen.faults and pipeline is None:
        for lag in lags:
            recent = (each for sends in logs.stored.values() for each in sends if each.at_s > seen.end_s - SETTLE_S)
            if lag.unfetched > sum(each.header.record_count for each in recent if each.partition.topic == lag.topic):
                yield f"The application exited before group {lag.group} had fetched {counted(lag.unfetched, 'record')} of {lag.topic}."


def _allowed_by(seen: Observations, finding: Finding, criteria: Criteria) -> str:
    name, client_id = finding.kind.name, finding.client and seen.identity(finding.client).client_id
    if (name, None) in criteria.allowed or (name, client_id) in criteria.allowed:
        return "--allow"
    if criteria.output is not None and name in _ALLOWED_BY_GUARANTEE[criteria.output.guarantee]:
        return f"--guarantee {criteria.output.guarantee.value}"
    if criteria.output is not None and name == kinds.REORDERED_BY_RETRY.name and not criteria.output.is_ordered:
        return "a guarantee without --ordered"
    return ""


def _tested(
    seen: Observations, logs: Logs, faults: Mapping[FaultSpan, Sequence[str]], pipeline: Pipeline | None, outputs: EndToEnd
) -> Iterator[str]:
    if names := list(dict.fromkeys(fault.kind for fault, clients in faults.items() if clients)):
        yield f"Working through {counted(sum(map(bool, faults.values())), 'fault')}: {', '.join(names)}."
    if pipeline is not None and outputs.summary:
        yield f"Processing {pipeline.output.guarantee}{', in order per key' if pipeline.output.is_ordered else ''}. {outputs.summary}."
    if Outcome.ABORTED in logs.outcomes.values():
        yield "An aborted transaction."


def _untested(seen: Observations, logs: Logs, pipeline: Pipeline | None) -> Iterator[str]:
    if pipeline is None and seen.deliveries:
        yield "Whether the fetched records were processed. That needs --input-topic, and --output-topic or --output-command."
    if not seen.faults:
        return
    if not any(each.instance for each in seen.faults):
        yield "Crashes of the application. The default faults include them with --instances or --input-topic."
    elif seen.member_events and all(each.instance == 1 for each in seen.processes):
        yield "A zombie whose partitions another instance has taken over. That needs --instances 2."
    if any(each.header.is_transactional for each in seen.sends) and Outcome.ABORTED not in logs.outcomes.values():
        yield "Records in an aborted transaction."
    errors = {each.error for each in seen.sends if not each.header.is_transactional}
    if errors and errors <= {ErrorCode.NONE, *RETRIABLE}:
        yield f"A Produce error that is not retriable. That needs another run with {_FINAL_ERROR}."
