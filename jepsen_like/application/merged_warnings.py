"""Gives one warning for each event, however many checks and clients have noticed it.

An event is a fault, together with the other faults of its trial. An incident belongs to it only if the check itself tied the two together.
The remaining warnings of one kind become one too, because their advice is the same for every client.
Allowed warnings are merged only with each other, so the merging never changes the result of a run.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Hashable, Sequence
from typing import NamedTuple

import attrs

from jepsen_like.application import kinds
from jepsen_like.application.findings import Finding, Incident, finding_of
from jepsen_like.application.kinds import Severity

_PRECEDENCE = tuple(
    kind.name
    for kind in (
        kinds.OFFSET_RESET,
        kinds.EXITED_IN_OUTAGE,
        kinds.IGNORED_SIGTERM,
        kinds.SLOW_RECOVERY,
        kinds.SLOW_TO_NOTICE,
        kinds.MEMBER_VANISHED,
        kinds.REBALANCES,
        kinds.REDELIVERED,
    )
)
"""The warning with the largest effect on the application names the event. Other warnings follow these."""


class _Owner(NamedTuple):
    """Identifies one of the merged warnings."""

    kind: kinds.Kind
    allowed_by: str


def with_merged_warnings(findings: Sequence[Finding]) -> list[Finding]:
    """Moves each incident of a warning to the `related` findings of the warning that names its event."""
    errors = [finding for finding in findings if finding.kind.severity is Severity.ERROR]
    warnings = sorted((finding for finding in findings if finding.kind.severity is Severity.WARNING), key=_rank)
    owners: dict[Hashable, _Owner] = {}
    parts: defaultdict[_Owner, list[Finding]] = defaultdict(list)
    for warning in warnings:
        itself = _Owner(warning.kind, warning.allowed_by)
        by_owner: defaultdict[_Owner, list[Incident]] = defaultdict(list)
        for incident in warning.incidents:
            event = None if warning.needs_no_fault else _event_of(incident)
            owner = itself if event is None else owners.setdefault((event, bool(warning.allowed_by)), itself)
            by_owner[owner].append(incident)
        for owner, incidents in by_owner.items():
            parts[owner].append(attrs.evolve(finding_of(incidents), allowed_by=warning.allowed_by))
    return [*errors, *(attrs.evolve(first, related=others) for first, *others in parts.values())]


def _event_of(incident: Incident) -> Hashable | None:
    if incident.fault is None or incident.only_follows_fault:
        return None
    return incident.fault.trial or incident.fault


def _rank(warning: Finding) -> tuple[int, bool, int]:
    """Returns the sort key of a warning. A report explains only the first one of a kind, which should be the most serious."""
    name = warning.kind.name
    precedence = _PRECEDENCE.index(name) if name in _PRECEDENCE else len(_PRECEDENCE)
    return precedence, not warning.needs_no_fault, -warning.count
