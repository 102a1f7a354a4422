"""The content of the reports, and the wording that they share."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence

import attrs

from jepsen_like.application.advised_settings import Traits
from jepsen_like.application.client_sections import ClientSection
from jepsen_like.application.findings import Finding, counted
from jepsen_like.application.kinds import Kind
from jepsen_like.application.libraries import lines_for
from jepsen_like.application.observations import FaultSpan
from jepsen_like.application.selection import Shard
from jepsen_like.application.short_plans import Faults, ShortPlan
from jepsen_like.application.trial_results import TrialResult, own_trials, untested_trial_texts
from jepsen_like.application.verdict import Verdict

MAX_FAULTS_SHOWN = 3
_COMMON_LIBRARIES = ("librdkafka", "java")
_NO_FAULT = "none is needed, because this happened before the first fault"
_UNKNOWN_FAULT = "unknown, because the run could check this only after the faults"
_OLDER_BROKERS = (
    "incomplete-metadata imitates older brokers, which could omit a topic after a restart. Apache Kafka 4 omits only a new topic. "
    "--skip incomplete-metadata leaves this fault out."
)
STALL_COLUMNS = ("at", "partition", "leader", "stall", "no leader", "to notice", "other", "fault")


@attrs.frozen(kw_only=True)
class Report:
    """A verdict with the facts of its run. `command` repeats the run, and `files` are the other files in the report directory."""

    verdict: Verdict
    version: str
    facts: Mapping[str, str]
    command: str
    seed: int | None = None
    shard: Shard | None = None
    files: Sequence[str] = ()
    was_interrupted: bool = False
    shortcuts: Sequence[str] = ()
    wrapper: str | None = None
    """The program that calls the client library for the user, if one was recognized."""
    all_faults: Faults = ()
    short_plans: Sequence[ShortPlan] = ()
    """One for each of the verdict's errors."""

    @property
    def trials(self) -> list[TrialResult]:
        return own_trials(self.verdict.trials)

    @property
    def untested(self) -> list[str]:
        return [*untested_trial_texts(self.trials), *self.verdict.untested]

    def short_plan(self, finding: Finding) -> ShortPlan | None:
        return next((plan for error, plan in zip(self.verdict.errors, self.short_plans, strict=False) if error is finding), None)

    def setup_lines(self) -> list[tuple[str, str]]:
        """Returns the labelled lines that explain a problem before the first fault, apart from the end of its log."""
        problem = self.verdict.setup_problem
        if problem is None:
            return []
        lines = [("Problem", problem.text), ("Last error", problem.last_error), ("Advice", problem.advice)]
        return [(label, text) for label, text in lines if text]

    def heading(self, finding: Finding) -> str:
        return f"{finding.label.upper()} {finding.kind.title}: {finding.summary}"

    def fault_text(self, fault: FaultSpan) -> str:
        trial = f" in {fault.trial}" if fault.trial else ""
        return f"{fault.kind} at {fault.at_s - self.verdict.start_s:.1f} s ({fault.text}){trial}"

    def details(self, finding: Finding) -> list[tuple[str, str]]:
        """Returns the labelled lines that explain a finding."""
        kind = finding.kind
        causes = self._cause_lines(finding)
        events = [(f"{at_s - self.verdict.start_s:.3f} s", text) for at_s, text in finding.timeline]
        advice = [
            ("Advice", kind.advice),
            *lines_for(kind.remedy, self.libraries(finding), wrapper=self.wrapper, traits=self.traits(finding)),
        ]
        allowed = [("Allowed", f"by {finding.allowed_by}")] if finding.allowed_by else []
        is_allowed_for_a_client = any(each.finding == kind.name and each.client_id is not None for each in self.verdict.criteria.allowed)
        if finding.client is None and not allowed and is_allowed_for_a_client:
            allowed = [("Not allowed", f"This finding belongs to the whole application, not to a client id. Use --allow {kind.name}.")]
        return [*causes, ("Example", finding.example), *events, *_related_lines(finding), *advice, *allowed]

    def _cause_lines(self, finding: Finding) -> list[tuple[str, str]]:
        """Returns the faults after which a finding began. Only an experiment makes the report speak of a cause."""
        plan = self.short_plan(finding)
        return [*self._began_lines(finding), *self._fault_notes(finding), *(_experiment_lines(plan) if plan else ())]

    def _fault_notes(self, finding: Finding) -> Iterator[tuple[str, str]]:
        plan = self.short_plan(finding)
        began_in_trial = any(fault is not None and fault.trial for fault, _ in finding.faults[:1])
        if plan is not None and plan.experiment is None and began_in_trial and len(plan.faults) > 1:
            yield "Note", f"That trial had {len(plan.faults)} faults, any of which may matter. --shrink separates them."
        if any(fault is not None and fault.kind == "incomplete-metadata" for fault, _ in finding.faults):
            yield "Note", _OLDER_BROKERS

    def _began_lines(self, finding: Finding) -> list[tuple[str, str]]:
        unit = finding.kind.unit or "time"
        label = "Also after" if finding.needs_no_fault else "Began after"
        without_fault = _NO_FAULT if finding.needs_no_fault else _UNKNOWN_FAULT
        faults = sorted(finding.faults, key=lambda share: finding.needs_no_fault and share[0] is not None)
        lines = []
        for fault, count in faults[:MAX_FAULTS_SHOWN]:
            share = f": {counted(count, unit)}" if len(finding.faults) > 1 else ""
            lines.append((label, self.fault_text(fault) + share) if fault else ("Fault", without_fault + share))
        if len(finding.faults) > MAX_FAULTS_SHOWN:
            lines.append((label, f"{counted(len(finding.faults) - MAX_FAULTS_SHOWN, 'further fault')}, which report.json lists"))
        return lines

    def libraries(self, finding: Finding) -> Sequence[str]:
        """Returns the libraries whose settings a finding's advice shows."""
        libraries = [library for section in self._advised_clients(finding) for library in section.advised_libraries]
        return list(dict.fromkeys(libraries)) or _COMMON_LIBRARIES

    def traits(self, finding: Finding) -> Mapping[str, Traits]:
        """Returns the settings that the brokers saw of a finding's clients, by their library."""
        traits: dict[str, dict[str, set[str]]] = {}
        for section in self._advised_clients(finding):
            for library in section.advised_libraries or _COMMON_LIBRARIES:
                for name, values in section.settings.items():
                    traits.setdefault(library, {}).setdefault(name, set()).update(values)
        return traits

    def _advised_clients(self, finding: Finding) -> list[ClientSection]:
        clients = {each.client for each in (finding, *finding.related)}
        sections = [section for section in self.verdict.clients if None in clients or section.client in clients]
        # A client without records, such as the admin client of Kafka Streams, does not tell how the application is configured.
        return [section for section in sections if section.totals] or sections

    def kinds_of(self, section: ClientSection) -> list[Kind]:
        """Returns the kinds of a client's findings, including those that another warning lists."""
        related = [each for finding in self.verdict.findings for each in finding.related if each.client == section.client]
        return list(dict.fromkeys(finding.kind for finding in (*section.findings, *related)))

    def fault_lines(self) -> list[tuple[str, str]]:
        """Returns each fault with the application's recovery time, and marks those that no affected client has worked through."""
        lines = []
        for number, (fault, clients) in enumerate(self.verdict.faults.items(), 1):
            text = self.fault_text(fault)
            if fault in self.verdict.recoveries_s:
                text += f"; the application recovered in {self.verdict.recoveries_s[fault]:.1f} s"
            if not clients:
                text += "; not counted as tested"
            lines.append((f"Fault {number}", text))
        return lines

    def coverage_lines(self) -> list[tuple[str, str]]:
        """Returns what was tested, what was not, how the run saved time, and the final lag of each group."""
        verdict = self.verdict
        lags = (
            f"Group {each.group} in {each.topic}: {counted(each.uncommitted, 'record')} not committed, "
            f"{each.unfetched:,} of them not fetched."
            for each in verdict.lags
        )
        return [
            *(("Tested", each) for each in verdict.tested),
            *(("Not tested", each) for each in self.untested),
            *(("Shortcut", each) for each in self.shortcuts),
            *(("Final lag", each) for each in lags),
        ]

    def stall_rows(self, section: ClientSection) -> list[tuple[str, ...]]:
        """Returns the cells under `STALL_COLUMNS`."""
        return [
            (
                f"{each.changed_s - self.verdict.start_s:.1f} s",
                str(each.partition),
                f"{each.old_leader} to {each.new_leader}",
                f"{'' if each.has_resumed else 'over '}{each.total_s:.2f} s",
                *(f"{seconds:.2f} s" for seconds in (each.without_leader_s, each.to_notice_s, each.other_s)),
                each.fault.kind if each.fault else "none",
            )
            for each in section.stalls
        ]


def _related_lines(finding: Finding) -> Iterator[tuple[str, str]]:
    for related in finding.related:
        label = "Same warning" if related.kind == finding.kind else "Same event"
        yield label, f"{related.kind.title} of {related.client or 'the application'}: {related.summary}"


def _experiment_lines(plan: ShortPlan) -> list[tuple[str, str]]:
    experiment = plan.experiment
    if experiment is None:
        return []
    conclusive = experiment.tries - experiment.inconclusive
    if not conclusive:
        return [("Experiment", f"The cause is unknown, because none of the {experiment.tries} tries could test the short plan.")]
    others = f" ({experiment.inconclusive} more proved nothing)" if experiment.inconclusive else ""
    share = f"{experiment.reproduced} of {conclusive} tries{others}"
    if not experiment.reproduced:
        return [("Experiment", f"No plan reproduced the error, so its cause is unknown. The short plan had it in {share}.")]
    if not plan.faults:
        return [("Experiment", f"No fault is needed. The error occurred in {share} without faults.")]
    texts = "; ".join(fault.text for fault in plan.faults[:MAX_FAULTS_SHOWN])
    if len(plan.faults) > MAX_FAULTS_SHOWN:
        texts += f"; and {len(plan.faults) - MAX_FAULTS_SHOWN} more"
    if experiment.needs_faults:
        return [("Cause", f"{texts}. That alone reproduced the error in {share}, and a try without faults passed.")]
    return [("Experiment", f"{texts}. That alone reproduced the error in {share}.")]


def client_facts(section: ClientSection) -> list[tuple[str, str]]:
    """Returns the labelled lines that describe a client."""
    lines = [
        ("Settings", "; ".join(f"{name} {' and '.join(values)}" for name, values in section.settings.items())),
        ("Activity", "; ".join(f"{name} {count:,}" for name, count in section.totals.items()) or "no records"),
        ("Responses", ", ".join(f"{count:,} {name}" for name, count in section.errors.items())),
        *(("Note", note) for note in section.notes),
    ]
    return [(label, text) for label, text in lines if text]
