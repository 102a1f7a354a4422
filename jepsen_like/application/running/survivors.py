"""Finds instances that continue after their command has ended, as a container does whose client has exited."""

from __future__ import annotations

import time
from collections.abc import Sequence

from jepsen_like.application.live.watch import Watch
from jepsen_like.application.observations import End, Observations, Process, Request
from jepsen_like.application.thresholds import GRACE_S, REQUEST_GAP_S
from raftkafka.cluster.waiting import poll_until

_RECENT_S = 5.0
"""Only a connection that was used this shortly before the shutdown counts. A broker that was killed has left no record of closing one."""
_POLL_S = 0.2


def mark_survivors(watch: Watch, processes: Sequence[Process]) -> None:
    """Waits until the stopped processes have closed their connections, and marks each one that sends requests instead."""
    commands_ended_s = time.time()
    stopped = [process for process in processes if process.end is End.STOPPED]

    def have_all_disconnected() -> bool:
        with watch.now() as seen:
            return not any(_requests_on_open_connections(seen, process) for process in stopped)

    if poll_until(have_all_disconnected, timeout_s=GRACE_S, interval_s=_POLL_S):
        return
    with watch.now() as seen:
        for process in stopped:
            requests = _requests_on_open_connections(seen, process)
            process.has_survived = any(request.at_s > commands_ended_s + REQUEST_GAP_S for request in requests)


def _requests_on_open_connections(seen: Observations, process: Process) -> list[Request]:
    recent = (request for request in seen.requests if request.at_s > process.until_s - _RECENT_S)
    return [request for request in recent if request.connection.instance == process.instance and request.connection not in seen.closed_s]
