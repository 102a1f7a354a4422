"""What the chart of a report shows apart from the faults and the clients: the leaders, and the records that went wrong."""

from __future__ import annotations

from collections.abc import Iterable

from jepsen_like.application import kinds
from jepsen_like.application.checks.end_to_end import Comparison
from jepsen_like.application.findings import Incident
from jepsen_like.application.observations import Leadership, Observations
from jepsen_like.application.pipeline import Traces

LOST = "lost"
BACKLOG = "backlog"
REPEATED = "repeated"

_MARKS_BY_TITLE = {
    kinds.NEVER_FETCHED.title: LOST,
    kinds.LOST_WITH_ACKS_0.title: LOST,
    kinds.LOST_WITH_ACKS_1.title: LOST,
    kinds.BACKLOG_TITLE: BACKLOG,
    kinds.DUPLICATED.title: REPEATED,
}


def used_leaderships(seen: Observations) -> list[Leadership]:
    """Returns the leaderships of the partitions that the application has written or read."""
    used = {send.partition for send in seen.sends} | {position.partition for position in seen.positions}
    return [leadership for leadership in seen.leaderships if leadership.partition in used]


def marks_of(incidents: Iterable[Incident], traces: Traces | None, comparison: Comparison | None) -> dict[str, list[float]]:
    """Returns when the records of each kind of mark were sent. Repeats are marked even if the guarantee allows them."""
    marks: dict[str, list[float]] = {LOST: [], BACKLOG: [], REPEATED: []}
    for incident in incidents:
        if incident.sent_s is not None and incident.kind.title in _MARKS_BY_TITLE:
            marks[_MARKS_BY_TITLE[incident.kind.title]].append(incident.sent_s)
    if traces is not None and comparison is not None:
        marks[REPEATED] += (traces.fed[record_id].sent_s for record_id in comparison.repeated)
    return {name: times for name, times in marks.items() if times}
