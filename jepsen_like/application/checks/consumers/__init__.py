"""Finds commits beyond the fetched records or one below them, records that a rebalance delivered again, and offset resets.

Read in this order:
- `history`: what a group did in a partition.
- `commits`: the commits that are too high or too low.
- `rewinds`: the redeliveries after a rebalance, and the offset resets.
"""

from __future__ import annotations

from jepsen_like.application.checks.consumers.commits import low_commits, skipping_commits
from jepsen_like.application.checks.consumers.history import group_histories
from jepsen_like.application.checks.consumers.rewinds import offset_resets, redeliveries, resets_after_errors
from jepsen_like.application.checks.members import rebalance_times
from jepsen_like.application.findings import Incident
from jepsen_like.application.observations import Observations, grouped


def check_consumers(seen: Observations) -> list[Incident]:
    """Checks every group in every partition."""
    histories = group_histories(seen)
    rebalances = rebalance_times(seen)
    incidents = skipping_commits(seen, histories)
    for history in histories:
        incidents.extend(redeliveries(seen, history, rebalances.get(history.group, [])))
    incidents.extend(offset_resets(seen))
    incidents.extend(resets_after_errors(seen))
    for histories_of_group in grouped(histories, lambda history: history.group).values():
        incidents.extend(low_commits(seen, histories_of_group))
    return incidents
