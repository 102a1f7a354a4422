"""Finds the work that the application has not resumed since the last fault, and the lag of its groups.

A run waits until nothing is left, so these functions also see incomplete observations. A process that has exited has finished, and so has
a client that stopped before the first fault.

Read in this order:
- `backlog`: work that is left, and when it counts as stuck.
- `readings`: how far each group or consumer has read each partition. `clients` has facts about a client's process.
- `lag`: the consumers that run but are behind.
- `silent_consumers` and `silent_producers`: the clients that have stopped sending requests.
"""

from __future__ import annotations

from jepsen_like.application.checks.progress.backlog import Backlog, is_stuck, stuck_after_s
from jepsen_like.application.checks.progress.lag import GroupLag, group_lags, lagging_readers, unfinished_count, unread_input
from jepsen_like.application.checks.progress.readings import readings_of
from jepsen_like.application.checks.progress.silent_consumers import silent_consumers
from jepsen_like.application.checks.progress.silent_producers import silent_producers
from jepsen_like.application.logs import Logs
from jepsen_like.application.observations import Observations

__all__ = ["Backlog", "GroupLag", "backlogs", "group_lags", "is_stuck", "stuck_after_s", "unfinished_count"]


def backlogs(seen: Observations, logs: Logs) -> list[Backlog]:
    """Returns the work that is left."""
    readings = readings_of(seen, logs)
    found = list(silent_consumers(seen, logs, readings))
    # The lag of a silent consumer would report the same problem again.
    silent_clients = {backlog.client for backlog in found}
    for backlog in lagging_readers(seen, logs, readings):
        if backlog.client not in silent_clients:
            found.append(backlog)
    found.extend(unread_input(seen, logs))
    found.extend(silent_producers(seen, logs))
    return found
