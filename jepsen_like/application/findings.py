"""What a check reports, and how a finding is attributed to a fault."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Sequence

import attrs

from jepsen_like.application.kinds import Kind, Severity
from jepsen_like.application.observations import FaultSpan, grouped
from jepsen_like.application.thresholds import AFTER_RECOVERY_S
from raftkafka.base.disk import Buffer
from raftkafka.faults.kinds import KINDS
from raftkafka.storage.record_batch import Record

_SHOWN_BYTES = 40

Timeline = Sequence[tuple[float, str]]
"""The events in the life of one record, each with its time."""


@attrs.frozen(kw_only=True)
class Incident:
    """One occurrence that a check has found. `client` is None if it concerns the whole application."""

    kind: Kind
    client: str | None
    fault: FaultSpan | None
    """The fault that the check ties it to. If there is none, `attributed` decides by `at_s`."""
    at_s: float | None = None
    """A time by which it had certainly happened. It is None if the check could not have seen it before the end of the run."""
    example: str
    count: int = 1
    timeline: Timeline = ()
    sent_s: float | None = None
    """When the records that it concerns were sent."""
    needs_no_fault: bool = False
    only_follows_fault: bool = False
    """Whether nothing but the order in time connects it with its fault. Only `attributed` sets these two fields."""


@attrs.frozen(kw_only=True)
class Finding:
    """All incidents of one kind and client.

    `faults` holds the count for each fault after which incidents began, and the example belongs to the first. None stands for
    the time before the first fault if the finding `needs_no_fault`, and for an unknown time otherwise.
    """

    kind: Kind
    client: str | None
    count: int
    faults: Sequence[tuple[FaultSpan | None, int]]
    example: str
    timeline: Timeline = ()
    allowed_by: str = ""
    """The option that keeps this finding from failing the run, if any."""
    needs_no_fault: bool = False
    incidents: Sequence[Incident] = attrs.field(default=(), eq=False, repr=False)
    related: Sequence[Finding] = ()
    """The other warnings about the same events, and the same warning of other clients."""

    @property
    def label(self) -> str:
        """The word that a report puts before the finding: `error`, `warning` or `allowed`."""
        return "allowed" if self.allowed_by else self.kind.severity.value

    @property
    def summary(self) -> str:
        return f"{counted(self.count, self.kind.unit)} {self.kind.summary}" if self.kind.unit else self.kind.summary


def attributed(incidents: Iterable[Incident], faults: Sequence[FaultSpan]) -> Iterator[Incident]:
    """Decides what a report says about the incidents that their checks have tied to no fault.

    Only an incident before the first fault shows that no fault is needed, because the effects of a fault can outlast it by any time.
    """
    for incident in incidents:
        if incident.fault is not None or (incident.at_s is None and faults):
            yield incident
        elif incident.at_s is not None and (earlier := fault_before(faults, incident.at_s)) is not None:
            yield attrs.evolve(incident, fault=earlier, only_follows_fault=True)
        else:
            yield attrs.evolve(incident, needs_no_fault=True)


def finding_of(incidents: Sequence[Incident]) -> Finding:
    """Merges incidents of one kind and client. The example is the first incident."""
    first = incidents[0]
    counts_by_fault: Counter[FaultSpan | None] = Counter()
    for incident in incidents:
        counts_by_fault[incident.fault] += incident.count
    return Finding(
        kind=first.kind,
        client=first.client,
        count=counts_by_fault.total(),
        faults=list(counts_by_fault.items()),
        example=first.example,
        timeline=first.timeline,
        needs_no_fault=any(incident.needs_no_fault for incident in incidents),
        incidents=incidents,
    )


def findings_of(incidents: Iterable[Incident]) -> list[Finding]:
    """Merges incidents into findings, with errors first."""
    findings = map(finding_of, grouped(incidents, lambda incident: (incident.kind, incident.client)).values())
    return sorted(findings, key=lambda finding: finding.kind.severity is Severity.WARNING)


def fault_during(faults: Sequence[FaultSpan], begin_s: float, end_s: float) -> FaultSpan | None:
    """Returns the fault that explains a period: the latest one that was active at its start, or else the first one that began within it."""
    candidates = _candidates(faults, begin_s, end_s)
    return candidates[0] if candidates else None


def fault_before(faults: Sequence[FaultSpan], begin_s: float, end_s: float | None = None) -> FaultSpan | None:
    """Returns the fault after which something began. It is None only for a moment or a period before the first fault."""
    latest = next((fault for fault in reversed(faults) if fault.at_s <= begin_s), None)
    return fault_during(faults, begin_s, begin_s if end_s is None else end_s) or latest


def cause_of_leader_change(faults: Sequence[FaultSpan], at_s: float, *, old_leader: int) -> FaultSpan | None:
    """Returns the fault that explains a leader change. Among overlapping faults, it prefers one that affects the old leader."""
    # A fault of clients, their connections or their processes moves no leader.
    cluster_faults = [fault for fault in faults if fault.instance is None and not KINDS[fault.kind].targets_clients]
    candidates = _candidates(cluster_faults, at_s, at_s)
    candidates = _prefer(candidates, lambda fault: fault.until_s >= at_s)
    candidates = _prefer(candidates, lambda fault: old_leader in fault.nodes)
    return candidates[0] if candidates else None


def cause_of_retry(faults: Sequence[FaultSpan], begin_s: float, end_s: float, *, node_id: int) -> FaultSpan | None:
    """Returns the fault that explains a retry. Among overlapping faults, it prefers one that affects the node's responses."""
    candidates = _candidates(faults, begin_s, end_s)
    candidates = _prefer(candidates, lambda fault: fault.until_s >= begin_s)
    candidates = _prefer(candidates, lambda fault: node_id in fault.nodes)
    candidates = _prefer(candidates, lambda fault: KINDS[fault.kind].targets_clients)
    return candidates[0] if candidates else None


def _candidates(faults: Sequence[FaultSpan], begin_s: float, end_s: float) -> list[FaultSpan]:
    """Returns the faults that may explain a period, the most likely one first."""
    active = [fault for fault in faults if fault.at_s <= begin_s <= fault.until_s]
    later = [fault for fault in faults if begin_s < fault.at_s <= end_s]
    just_ended = [fault for fault in faults if fault.until_s < begin_s <= fault.until_s + AFTER_RECOVERY_S]
    return [*reversed(active), *later, *reversed(just_ended)]


def _prefer(faults: list[FaultSpan], is_preferred: Callable[[FaultSpan], bool]) -> list[FaultSpan]:
    """Returns the preferred faults, or all of them if none is preferred."""
    return [fault for fault in faults if is_preferred(fault)] or faults


def described(records: Sequence[Record]) -> str:
    """Returns the start of the first record's key and value, in parentheses. It is empty if there is nothing to show."""
    if not records:
        return ""
    first = records[0]
    fields = []
    if first.key is not None:
        fields.append(f"key {_quoted_start(first.key)}")
    if first.value is not None:
        fields.append(f"value {_quoted_start(first.value)}")
    return f" ({', '.join(fields)})" if fields else ""


def _quoted_start(data: Buffer) -> str:
    quoted = repr(bytes(data[:_SHOWN_BYTES])).removeprefix("b")
    return f"{quoted}..." if len(data) > _SHOWN_BYTES else quoted


def counted(count: int, unit: str) -> str:
    """Returns, for example, `1 record` or `1,200 records`."""
    return f"{count:,} {unit}{'' if count == 1 else 's'}"


def counts_text(finding_labels: Sequence[str]) -> str:
    """Returns, for example, `1 error and 2 warnings`."""
    if not finding_labels:
        return "No findings"
    labels = Counter(finding_labels)
    errors = counted(labels["error"], "error")
    warnings = counted(labels["warning"], "warning")
    if labels["allowed"]:
        return f"{errors}, {warnings} and {counted(labels['allowed'], 'allowed finding')}"
    return f"{errors} and {warnings}"
