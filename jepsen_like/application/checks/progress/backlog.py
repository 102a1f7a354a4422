"""Work that a client has not done, and the time after which it counts as stuck."""

from __future__ import annotations

import math

import attrs

from jepsen_like.application import thresholds
from jepsen_like.application.observations import Observations
from jepsen_like.application.open_transactions import blocked_until_s
from raftkafka.protocol.api_keys import ApiKey


@attrs.frozen(kw_only=True)
class Backlog:
    """Work that a client has not done. It last advanced at `since_s`."""

    client: str
    since_s: float
    text: str
    topics: frozenset[str] = frozenset()
    """The topics that the client reads. It is empty for a producer."""
    is_lag: bool = False
    """Whether a consumer is behind in one partition. It is false if the whole client has fallen silent."""
    is_uncommitted: bool = False
    """Whether the records were fetched, and only their commit is missing."""
    is_guess: bool = False
    """Whether the work may have been done unseen: the records were fetched, and the group is not known to commit them regularly."""
    busy_s: float = -math.inf
    """When the application last worked on its other backlogs. A slow consumer may finish one partition before it turns to the next."""


def stuck_after_s(seen: Observations) -> float:
    """Returns how long work must not advance on a healthy cluster to count as stuck.

    A correct application may need to back off, to start again, to process a record and to commit it, one after the other.
    """
    measured = seen.measured
    processing_s = measured.output_delay_s or 0.0
    committing_s = thresholds.STUCK_COMMIT_INTERVALS * (measured.commit_interval_s or 0.0)
    return thresholds.STUCK_S + measured.start_s + processing_s + committing_s


def is_stuck(seen: Observations, backlog: Backlog, now_s: float) -> bool:
    """Whether a backlog has not advanced for so long that waiting is useless."""
    limit_s = stuck_after_s(seen)
    if backlog.is_guess:
        limit_s = max(limit_s, thresholds.UNMEASURED_COMMIT_S)
    idle_since_s = max(backlog.since_s, backlog.busy_s, seen.healed_s, _end_of_long_join_s(seen, backlog, now_s))
    # The search for open transactions reads all batches, so it comes last.
    return now_s - idle_since_s >= limit_s and now_s - blocked_until_s(seen, now_s) >= limit_s


def _end_of_long_join_s(seen: Observations, backlog: Backlog, now_s: float) -> float:
    """Returns until when the client's latest JoinGroup request kept it from working, or minus infinity.

    A rebalance may wait for a lost member until its session expires, and the other members cannot work until then.
    """
    for request in reversed(seen.requests):
        if request.api_key == ApiKey.JOIN_GROUP and request.client == backlog.client:
            end_s = seen.waited_until_s(request, now_s)
            is_long = end_s - request.at_s > thresholds.LONG_JOIN_S
            return end_s if is_long and request.at_s >= backlog.since_s else -math.inf
    return -math.inf
