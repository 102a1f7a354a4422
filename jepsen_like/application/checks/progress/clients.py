"""Facts about a client that tell whether it is expected to work after the faults."""

from __future__ import annotations

import math
from collections import defaultdict

from jepsen_like.application import thresholds
from jepsen_like.application.findings import fault_during
from jepsen_like.application.observations import End, Observations


def first_fault_s(seen: Observations) -> float:
    """Returns when the first fault began. In a run without faults, that is the time at which the run began to wait for its end."""
    return seen.faults[0].at_s if seen.faults else seen.healed_s


def stopped_before_the_faults(seen: Observations, last_s: float) -> bool:
    """Whether a client whose last request was at `last_s` had finished its work before any fault could stop it."""
    return last_s < first_fault_s(seen) - thresholds.REQUEST_GAP_S


def stopped_at_a_broker_fault(seen: Observations, client: str, last_s: float) -> bool:
    """Whether a fault of the brokers or the network was active at a client's last request, or began before its next one was due.

    A process that has started during that fault does not count, because it may just have finished to restore a state.
    """
    fault = fault_during(seen.faults, last_s, last_s + thresholds.REQUEST_GAP_S)
    return fault is not None and fault.instance is None and seen.process_of(client, last_s).at_s < fault.at_s


def runs_to_the_end(seen: Observations, client: str, at_s: float = math.inf) -> bool:
    """Whether the process in which the client ran at a time, by default its latest one, has lasted until the end of the run."""
    process = seen.process_of(client, at_s)
    return process.end is not End.EXITED and process.until_s >= seen.end_s


def may_replace(seen: Observations, new_client: str, old_client: str, *, new_began_s: float, old_ended_s: float) -> bool:
    """Whether a client began in the same instance when another one ended, or later. Some libraries number their client ids."""
    if new_client == old_client or seen.identity(new_client).instance != seen.identity(old_client).instance:
        return False
    return new_began_s > old_ended_s - thresholds.REPLACED_S


def topics_read(seen: Observations) -> defaultdict[str, set[str]]:
    """Returns the topics from which each client has received records."""
    topics: defaultdict[str, set[str]] = defaultdict(set)
    for delivery in seen.deliveries:
        topics[delivery.client].add(delivery.partition.topic)
    return topics
