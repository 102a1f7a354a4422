"""Finds the followers from which the application fetches (KIP-392)."""

from __future__ import annotations

from collections import Counter

from jepsen_like.application.activity import since
from jepsen_like.application.faults.recovery import current_leaderships
from jepsen_like.application.observations import Observations


def consumer_racks(seen: Observations) -> set[str]:
    """Returns the racks that the application's consumers have named in their Fetch requests."""
    return {rack for traits in seen.traits.values() for rack in traits.get("rack", ())}


def serving_follower(seen: Observations, since_s: float) -> int | None:
    """Returns the node that has served the most fetches as a follower since a time, after which no leader may have changed."""
    leaders = {leadership.partition: leadership.broker.node_id for leadership in current_leaderships(seen)}
    counts: Counter[int] = Counter()
    for position in since(seen.positions, since_s):
        node_id = position.connection.broker.node_id
        was_served = position.answered_s > since_s and not position.error
        if was_served and leaders.get(position.partition, node_id) != node_id:
            counts[node_id] += 1
    return next((node_id for node_id, _ in counts.most_common(1)), None)
