"""Finds the transactions that a process has left open when it ended.

The run never aborts one, because the application may still commit it, as Flink does when it recovers. Until a transaction ends, it blocks
`read_committed` consumers and the group whose offsets it holds, so the application must not count as stuck in that time.
"""

from __future__ import annotations

import math

from jepsen_like.application.activity import ClientEvent
from jepsen_like.application.observations import Observations, grouped
from jepsen_like.application.thresholds import TRANSACTION_ABORT_DELAY_S


def blocked_until_s(seen: Observations, now_s: float, *, ended_before_s: float = math.inf) -> float:
    """Returns the last time at which an ended process had an open transaction, or minus infinity. That is `now_s` while one is open."""
    until_s = -math.inf
    markers = grouped(seen.markers, lambda marker: marker.producer_id)
    for producer_id, write in _last_transactional_writes(seen).items():
        process = seen.process_of(write.client, write.at_s)
        if process.until_s >= min(now_s, ended_before_s):
            continue
        marker_times = (marker.at_s for marker in markers[producer_id] if marker.at_s > write.at_s)
        timeout_s = seen.transaction_timeouts_s.get(write.client, 0.0)
        ended_s = min(next(marker_times, now_s), write.at_s + timeout_s + TRANSACTION_ABORT_DELAY_S, now_s)
        if ended_s > process.until_s:
            until_s = max(until_s, ended_s)
    return until_s


def has_open_transaction(seen: Observations, now_s: float) -> bool:
    """Returns whether an ended process still has an open transaction."""
    return blocked_until_s(seen, now_s) == now_s


def _last_transactional_writes(seen: Observations) -> dict[int, ClientEvent]:
    """Returns the last batch or offset commit that each producer id has added to a transaction."""
    writes: dict[int, ClientEvent] = {}
    for send in seen.sends:
        if send.header.is_transactional and send.offset is not None:
            writes[send.header.producer_id] = send
    for commit in seen.commits:
        if commit.is_transactional and commit.is_accepted:
            writes[commit.producer_id] = max(commit, writes.get(commit.producer_id, commit), key=lambda write: write.at_s)
    return writes
