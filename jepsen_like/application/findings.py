"""What a check reports, and how a finding is attributed to a fault."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Iterator, Sequence

import attrs

from jepsen_like.application.kinds import Kind, Severity
from jepsen_like.application.observations import FaultSpan, grouped
from raftkafka.faults.kinds import KINDS
from raftkafka.storage.record_batch import Record

AFTER_RECOVERY_S = 1.0
"""Clients react to a fault for a little longer than the cluster needs to recover from it."""
_SHOWN_BYTES = 40


Timeline = Sequence[tuple[float, str]]
"""The events in the life of one record, each with its time."""


@attrs.frozen(kw_only=True)
class Incident:
    """One occurrence that a check has found. `client` is None if it concerns the whole application."""

    kind: Kind
    client: str | None
    fault: FaultSpan | None
    example: str
    count: int = 1
    timeline: Timeline = ()


@attrs.frozen(kw_only=True)
class Finding:
    """All incidents of one kind and client. `faults` holds the count for each fault, and None stands for no fault."""

    kind: Kind
    client: str | None
    count: int
    faults: Sequence[tuple[FaultSpan | None, int]]
    example: str
    timeline: Timeline = ()
    allowed_by: str = ""
    """The option that keeps this finding from failing the run, if any."""

    @property
    def label(self) -> str:
        return "allowed" if self.allowed_by else self.kind.severity.value

    @property
    def summary(self) -> str:
        return f"{counted(self.count, self.kind.unit)} {self.kind.summary}" if self.kind.unit else self.kind.summary


def findings_of(incidents: Iterable[Incident]) -> list[Finding]:
    """Merges incidents into findings, with errors first. The example is the first incident."""
    findings = []
    for (kind, client), group in grouped(incidents, lambda each: (each.kind, each.client)).items():
        counts: Counter[FaultSpan | None] = Counter()
        for each in group:
            counts[each.fault] += each.count
        findings.append(
            Finding(
                kind=kind,
                client=client,
                count=counts.total(),
                faults=list(counts.items()),
                example=group[0].example,
                timeline=group[0].timeline,
            )
        )
    return sorted(findings, key=lambda each: each.kind.severity is Severity.WARNING)


def fault_during(faults: Sequence[FaultSpan], begin_s: float, end_s: float) -> FaultSpan | None:
    """Returns the fault that explains a period: the latest one that was active at its start, or else the first one that began within it."""
    return next(iter(_candidates(faults, begin_s, end_s)), None)


def cause_of_leader_change(faults: Sequence[FaultSpan], at_s: float, *, old_leader: int) -> FaultSpan | None:
    """Among overlapping faults, prefers one that affects the old leader. A fault of clients or their connections moves no leader."""
    candidates = [each for each in _candidates(faults, at_s, at_s) if not KINDS[each.kind].targets_clients and each.instance is None]
    return min(candidates, key=lambda each: (each.until_s < at_s, old_leader not in each.nodes), default=None)


def cause_of_retry(faults: Sequence[FaultSpan], begin_s: float, end_s: float, *, node_id: int) -> FaultSpan | None:
    """Among overlapping faults, prefers one that affects the node's responses."""
    candidates = _candidates(faults, begin_s, end_s)
    return min(
        candidates, key=lambda each: (each.until_s < begin_s, node_id not in each.nodes, not KINDS[each.kind].targets_clients), default=None
    )


def without_coincidences(incidents: Iterable[Incident]) -> Iterator[Incident]:
    """If a client makes a mistake while the cluster is healthy, the faults that were active at other times are not its cause."""
    for own in grouped(incidents, lambda each: each.client).values():
        needs_fault = all(each.fault is not None for each in own)
        yield from (each if needs_fault else attrs.evolve(each, fault=None) for each in own)


def _candidates(faults: Sequence[FaultSpan], begin_s: float, end_s: float) -> list[FaultSpan]:
    active = [each for each in faults if each.at_s <= begin_s <= each.until_s]
    later = [each for each in faults if begin_s < each.at_s <= end_s]
    recent = [each for each in faults if each.until_s < begin_s <= each.until_s + AFTER_RECOVERY_S]
    return [*reversed(active), *later, *reversed(recent)]


def described(records: Sequence[Record]) -> str:
    """Returns the start of the first record's key and value, in parentheses."""
    fields = [(name, data) for each in records[:1] for name, data in (("key", each.key), ("value", each.value)) if data is not None]
    shown = [f"{name} {repr(bytes(data[:_SHOWN_BYTES]))[1:]}{'...' if len(data) > _SHOWN_BYTES else ''}" for name, data in fields]
    return f" ({', '.join(shown)})" if shown else ""


def counted(count: int, unit: str) -> str:
    """Returns, for example, `1 record` or `1,200 records`."""
    return f"{count:,} {unit}{'' if count == 1 else 's'}"
