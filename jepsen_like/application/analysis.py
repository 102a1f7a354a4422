"""Runs all checks, and combines their results into the verdict.

A run fails if it has a finding that the criteria do not allow. Otherwise it passes, unless there is a doubt.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence

import attrs

from jepsen_like.application import kinds
from jepsen_like.application.activity import since
from jepsen_like.application.chart_data import marks_of, used_leaderships
from jepsen_like.application.checks import progress, retries, transactions
from jepsen_like.application.checks.client_bugs import with_remedies_for_hangs
from jepsen_like.application.checks.connections import check_connections
from jepsen_like.application.checks.consumers import check_consumers
from jepsen_like.application.checks.end_to_end import Comparison, compare, has_keys
from jepsen_like.application.checks.evidence import NO_SURVIVOR, evidence_of
from jepsen_like.application.checks.lifecycle import check_processes
from jepsen_like.application.checks.losses import (
    FinalState,
    backlog_of,
    dropped_without_faults,
    find_losses,
    has_finished,
    overdue_after_s,
    suspected_losses,
    without_answered_by_output,
)
from jepsen_like.application.checks.members import check_members
from jepsen_like.application.checks.producers import check_producers, check_replicas
from jepsen_like.application.checks.recoveries import check_recoveries, longest_recoveries_s
from jepsen_like.application.checks.sample_doubts import late_outputs, sample_doubts
from jepsen_like.application.checks.stalls import check_stalls, measure_stalls
from jepsen_like.application.checks.storms import check_storms
from jepsen_like.application.client_sections import client_sections
from jepsen_like.application.coverage import tested_texts, untested_texts
from jepsen_like.application.diagnosis.causes import Diagnosis
from jepsen_like.application.diagnosis.setup_advice import no_output_advice, with_advice
from jepsen_like.application.findings import Finding, Incident, attributed, counted, counts_text, fault_before, findings_of
from jepsen_like.application.logs import Logs
from jepsen_like.application.merged_warnings import with_merged_warnings
from jepsen_like.application.observations import Observations, grouped, without_garbage_collection
from jepsen_like.application.open_transactions import has_open_transaction
from jepsen_like.application.pipeline import Traces
from jepsen_like.application.setup_problems import Symptom
from jepsen_like.application.thresholds import SETTLE_S
from jepsen_like.application.trial_results import cell_results, doubts_about, with_errors
from jepsen_like.application.verdict import Criteria, Ending, Reason, Result, Verdict, under_faults_text, with_long_stall


def analyze(seen: Observations, ending: Ending, criteria: Criteria) -> Verdict:
    """Returns the verdict on a run."""
    with without_garbage_collection():
        return _Analysis(seen, ending, criteria).verdict()


@attrs.frozen(kw_only=True)
class Suspected:
    """The errors that a run in progress seems to have, and the inputs that seem lost."""

    findings: Sequence[Finding] = ()
    lost_ids: Collection[str] = ()

    @property
    def titles(self) -> set[str]:
        return {finding.kind.title for finding in self.findings}


def suspect(seen: Observations, ending: Ending, criteria: Criteria) -> Suspected:
    """Applies the checks to a run that continues. `seen.healed_s` is the end of the latest fault, or infinite while one is active."""
    return _Analysis(seen, ending, criteria, is_in_progress=True).suspected()


class _Analysis:
    """Each `_check` method adds to the incidents, which become findings, or to the doubts."""

    def __init__(self, seen: Observations, ending: Ending, criteria: Criteria, *, is_in_progress: bool = False) -> None:
        self._seen = seen
        self._is_in_progress = is_in_progress
        self._ending = ending
        self._criteria = criteria
        self._logs = Logs(seen)
        self._incidents: list[Incident] = []
        self._doubts = [*ending.omitted(Reason.CUT_SHORT), *seen.gaps]

        self._traces = Traces(seen, self._logs, ending.pipeline) if ending.pipeline else None
        self._comparison: Comparison | None = None
        if self._traces is not None and (self._traces.appearances or is_in_progress):
            self._comparison = compare(seen, self._traces)
        self._is_output_complete = self._comparison is not None and not self._comparison.missing
        self._state = self._final_state()

    def verdict(self) -> Verdict:
        seen = self._seen
        ending = self._ending
        producers = check_producers(seen, self._logs)
        stalls = measure_stalls(seen)
        evidence = evidence_of(seen, stalls, needs_faults=self._criteria.needs_faults)

        self._check_outputs()
        if ending.setup_problem is None:  # How the processes ended is then part of that problem, and not a finding.
            self._incidents += check_processes(seen)
            self._incidents += check_members(seen)
            self._doubts += filter(None, [evidence.doubt])
        self._check_verify()
        self._check_progress()
        self._incidents += producers.incidents
        self._incidents += check_stalls(seen, stalls, max_outage_s=self._criteria.max_outage_s)
        self._incidents += check_recoveries(seen, ending.recoveries)
        self._check_requests(seen)
        self._doubts += ending.omitted(Reason.UNMET)
        if self._criteria.needs_faults:
            self._doubts += doubts_about(ending.trials)

        setup_problem = ending.setup_problem
        if setup_problem is not None:
            setup_problem = with_advice(setup_problem, seen, self._logs, self._traces, self._criteria)
            self._doubts.insert(0, setup_problem.summary)
        unmerged_findings = self._findings()
        findings = with_merged_warnings(unmerged_findings)
        if ending.has_failed_fast and not any(map(self._criteria.fails, findings)):
            self._doubts.insert(0, "--fail-fast ended the faults, but the final check did not confirm the suspicion. Run all faults.")
        clients = client_sections(seen, findings, stalls, producers.notes)
        result = self._result(findings)
        if result is Result.FAILED and NO_SURVIVOR in self._doubts:
            self._doubts.remove(NO_SURVIVOR)  # Its advice would mislead a user whose application has failed in its first fault.
        trials = [with_errors(trial, filter(self._criteria.fails, unmerged_findings)) for trial in ending.trials]
        recoveries_s = [recovery.took_s - recovery.usual_s for recovery in ending.recoveries if recovery.has_resumed]
        longest_stall_s = max([0.0, *recoveries_s, *(stall.to_notice_s for stall in stalls if stall.has_resumed)])
        if result is Result.UNKNOWN:
            reason = self._doubts.pop(0)
        else:
            counts = counts_text([finding.label for finding in findings])
            tested_faults = [fault for fault, tested_clients in evidence.tested.items() if tested_clients]
            reason = f"{counts} for {counted(len(clients), 'client')}{under_faults_text(len(tested_faults))}."
            reason = with_long_stall(reason, longest_stall_s)

        ordered_findings = [finding for finding in findings if finding.client is None]
        for section in clients:
            ordered_findings += section.findings
        return Verdict(
            result=result,
            reason=reason,
            criteria=self._criteria,
            findings=ordered_findings,
            clients=clients,
            faults=evidence.tested,
            tested=list(tested_texts(self._logs, evidence.tested, ending.pipeline, self._comparison)),
            untested=[
                *untested_texts(seen, self._logs, evidence.tested, self._traces, is_verified=ending.is_verified),
                *ending.omitted(Reason.OPTIONAL),
            ],
            lags=self._state.lags,
            doubts=self._doubts,
            start_s=seen.start_s,
            end_s=seen.end_s,
            measured=seen.measured,
            setup_problem=setup_problem,
            recoveries_s=longest_recoveries_s(seen, ending.recoveries),
            trials=trials,
            cells=cell_results(ending.cells, trials, seen.faults),
            longest_stall_s=longest_stall_s,
            leaderships=used_leaderships(seen),
            marks=marks_of(self._incidents, self._traces, self._comparison),
        )

    def suspected(self) -> Suspected:
        seen = self._seen
        traces = self._traces
        lost_ids = []
        if traces is not None and self._comparison is not None:
            diagnosis = Diagnosis(seen, self._logs, traces)
            if traces.pipeline.outputs.guarantee.forbids_loss:
                lost_ids = suspected_losses(seen, self._logs, traces, self._comparison)
                self._incidents += diagnosis.losses(lost_ids)
            self._check_repeats_and_order(traces, self._comparison, diagnosis)
        # The old events of a window lack their neighbors, such as the retry of a failed batch. They show a state, but prove no mistake.
        since_s = seen.complete_since_s
        recent = attrs.evolve(seen, sends=since(seen.sends, since_s), commits=since(seen.commits, since_s))
        self._incidents += check_processes(attrs.evolve(seen, processes=[each for each in seen.processes if each.until_s > since_s]))
        self._check_progress()
        self._incidents += check_producers(recent, self._logs).incidents
        self._incidents += check_recoveries(seen, self._ending.recoveries)
        self._check_requests(recent)
        errors = [finding for finding in self._findings() if self._criteria.fails(finding)]
        has_losses = any(finding.kind.name == kinds.NEVER_FETCHED.name for finding in errors)
        return Suspected(findings=errors, lost_ids=lost_ids if has_losses else ())

    def _result(self, findings: Sequence[Finding]) -> Result:
        if any(self._criteria.fails(finding) for finding in findings):
            return Result.FAILED
        return Result.UNKNOWN if self._doubts else Result.PASSED

    def _findings(self) -> list[Finding]:
        findings = []
        incidents = with_remedies_for_hangs(self._seen, attributed(self._incidents, self._seen.faults))
        for option, alike in grouped(incidents, self._allowance).items():
            for finding in findings_of(alike):
                allowed_by = option
                if not allowed_by and self._has_removed_duplicates(finding):
                    allowed_by = "the output, which shows that the application removes these duplicates"
                findings.append(attrs.evolve(finding, allowed_by=allowed_by))
        return sorted(findings, key=lambda finding: finding.kind.severity is kinds.Severity.WARNING)

    def _allowance(self, incident: Incident) -> str:
        client_id = None if incident.client is None else self._seen.identity(incident.client).client_id
        return self._criteria.allowance(incident.kind, client_id, incident.fault.trial if incident.fault else "")

    def _has_removed_duplicates(self, finding: Finding) -> bool:
        """Whether a producer's duplicates are only in topics that the application reads itself, and none of them has reached an output."""
        if finding.kind.name != kinds.DUPLICATED.name or self._traces is None or self._comparison is None or self._comparison.repeated:
            return False
        written = {send.partition.topic for send in self._seen.sends if send.client == finding.client}
        read = {delivery.partition.topic for delivery in self._seen.deliveries}
        return written <= read.difference(self._traces.pipeline.outputs.topics)

    def _final_state(self) -> FinalState:
        seen = self._seen
        is_cut_short = bool(seen.gaps or self._ending.is_cut_short or self._ending.setup_problem)
        # A run in progress asks only for the stuck work, and nothing is stuck until the cluster has been healthy for long enough.
        is_too_early = self._is_in_progress and seen.end_s - seen.healed_s < progress.stuck_after_s(seen)
        backlogs = [] if is_cut_short or is_too_early else progress.backlogs(seen, self._logs)
        if self._is_output_complete or self._ending.is_verified:
            backlogs = without_answered_by_output(seen, backlogs)
        stuck = [backlog for backlog in backlogs if not backlog.is_guess and progress.is_stuck(seen, backlog, seen.end_s)]
        slow = [backlog for backlog in backlogs if backlog not in stuck]
        lags = [] if self._is_in_progress else progress.group_lags(seen, self._logs)
        return FinalState(is_cut_short=is_cut_short or self._is_in_progress, stuck=stuck, slow=slow, lags=lags)

    # --- the outputs

    def _check_outputs(self) -> None:
        traces = self._traces
        comparison = self._comparison
        if traces is None:
            return
        if comparison is None:
            if self._ending.setup_problem is None and traces.fed:
                self._doubts.append(f"No input has reached the output. {no_output_advice(self._seen, self._logs, traces)}")
            return
        diagnosis = Diagnosis(self._seen, self._logs, traces)
        if self._ending.setup_problem is not None:
            self._check_sample(self._ending.setup_problem.symptom, traces, comparison, diagnosis)
            return
        self._check_losses(traces, comparison, diagnosis)
        self._doubts += sample_doubts(self._seen, traces)
        self._check_repeats_and_order(traces, comparison, diagnosis)

    def _check_repeats_and_order(self, traces: Traces, comparison: Comparison, diagnosis: Diagnosis) -> None:
        outputs = traces.pipeline.outputs
        # With a late output, every id looks repeated. The doubt about that output then stands in for the findings.
        if outputs.guarantee.forbids_repeats and not late_outputs(traces):
            self._incidents += diagnosis.repeats(comparison.repeated)
        if outputs.is_ordered:
            self._incidents += diagnosis.disorders(comparison.disorders)
            if not has_keys(traces):
                self._doubts.append("The order was not checked, because no input has a key. The input command must print `ID key=KEY`.")

    def _check_sample(self, symptom: Symptom, traces: Traces, comparison: Comparison, diagnosis: Diagnosis) -> None:
        """Adds what the sample proves if the run has stopped because of it. After any other setup problem, the outputs prove nothing."""
        match symptom:
            case Symptom.MISSING_OUTPUT if traces.pipeline.outputs.guarantee.forbids_loss:
                self._incidents += diagnosis.losses(dropped_without_faults(self._seen, self._logs, traces, comparison))
            case Symptom.REPEATED_OUTPUT:
                self._incidents += diagnosis.repeats(comparison.repeated)
            case Symptom.REORDERED_OUTPUT:
                self._incidents += diagnosis.disorders(comparison.disorders)

    def _check_losses(self, traces: Traces, comparison: Comparison, diagnosis: Diagnosis) -> None:
        seen = self._seen
        losses = find_losses(seen, self._logs, traces, comparison, self._state)
        if losses.doubt is not None:
            self._doubts.append(losses.doubt)
        if traces.pipeline.outputs.guarantee.forbids_loss:
            backlog = backlog_of(self._logs, traces, comparison)
            self._incidents += diagnosis.losses([record_id for record_id in losses.lost if record_id not in backlog])
            self._incidents += diagnosis.backlog([record_id for record_id in losses.lost if record_id in backlog])
            return
        # An application may lose inputs under this guarantee, but it must not stop working.
        after_faults = [record_id for record_id in comparison.required if traces.fed[record_id].sent_s > seen.healed_s]
        if after_faults and set(after_faults) <= set(losses.lost):
            self._incidents += diagnosis.stopped_output(after_faults[0], losses.lost)

    def _check_verify(self) -> None:
        failure = self._ending.verify_failure
        if not failure:
            return
        # An application that makes its own records always has some lag, because its input never ends.
        is_unfinished = bool(self._seen.inputs) and progress.unfinished_count(self._seen, self._logs) > 0
        is_blocked = has_open_transaction(self._seen, self._seen.end_s)
        if (is_unfinished or is_blocked) and not self._state.stuck:
            text = "The --verify command failed, but the application had not finished with its input. Raise --catch-up."
            self._doubts.append(f"{text} {failure}")
        else:
            self._incidents.append(Incident(kind=kinds.VERIFY_FAILED, client=None, fault=None, example=failure))

    # --- the clients

    def _check_progress(self) -> None:
        seen = self._seen
        for backlog in self._state.stuck:
            fault = fault_before(seen.faults, backlog.since_s, backlog.since_s + 1)
            self._incidents.append(
                Incident(
                    kind=kinds.STOPPED_WORKING,
                    client=backlog.client,
                    fault=fault,
                    at_s=backlog.since_s + overdue_after_s(seen),
                    example=backlog.text,
                )
            )
        for backlog in self._state.slow:
            has_resumed = backlog.is_lag and backlog.since_s >= seen.healed_s
            if backlog.is_guess:
                self._doubts.append(f"The brokers cannot tell whether {backlog.client} still works, so check an output. {backlog.text}")
            elif not has_resumed:
                self._doubts.append(f"{backlog.client} had not resumed when --catch-up was over. {backlog.text}")
        if has_finished(seen) and seen.faults and self._traces is None:
            self._doubts += self._unread_at_exit()

    def _unread_at_exit(self) -> Iterator[str]:
        """Yields what an application left unread when it exited with code 0. A batch job leaves only records that came at its very end."""
        for lag in self._state.lags:
            if lag.unfetched > self._logs.count_stored_after([lag.topic], self._seen.end_s - SETTLE_S):
                yield f"The application exited before group {lag.group} had fetched {counted(lag.unfetched, 'record')} of {lag.topic}."

    def _check_requests(self, seen: Observations) -> None:
        """Finds the mistakes that the requests alone reveal."""
        logs = self._logs
        pipeline = self._ending.pipeline
        # A complete output proves that records were sent again, and unlike the checks of the requests it does not need equal bytes.
        proven_topics: set[str] = set()
        if pipeline is not None and self._is_output_complete:
            proven_topics = {*pipeline.outputs.topics, *(delivery.partition.topic for delivery in seen.deliveries)}
        named_topics = None
        if pipeline is not None and pipeline.input.topic is not None:
            named_topics = (pipeline.input.topic, pipeline.outputs.topics)

        self._incidents += check_replicas(seen, usual=self._criteria.usual_replicas)
        if not self._state.is_cut_short:
            self._incidents += retries.check_dropped(seen, logs, except_topics=proven_topics)
        self._incidents += retries.check_order(seen, logs)
        self._incidents += transactions.check_aborted_input(seen, logs, except_topics=proven_topics)
        self._incidents += transactions.check_commits_outside(seen, logs, pipeline=named_topics)
        self._incidents += transactions.check_aborted_reads(seen, logs)
        self._incidents += check_consumers(seen)
        self._incidents += check_storms(seen)
        self._incidents += check_connections(seen)
