"""Facts about a client that tell whether it is expected to work after the faults."""

from __future__ import annotations

import math
from collections import defaultdict
from collections.abc import Iterable

import attrs

from jepsen_like.application import thresholds
from jepsen_like.application.findings import fault_during
from jepsen_like.application.observations import End, Observations


@attrs.frozen(kw_only=True)
class Life:
    """A client id that was in use from `first_s` until `last_s`."""

    client: str
    first_s: float
    last_s: float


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


def is_replaced(seen: Observations, old: Life, alike: Iterable[Life]) -> bool:
    """Returns whether its instance continues a client's work under another client id. `alike` has the clients that do such work.

    Some libraries number their client ids, and Kafka Streams reuses the numbers. A successor therefore either began when the client
    ended, or has restored the number of clients that the instance had before the faults.
    """
    instance = seen.identity(old.client).instance
    others = [life for life in alike if life.client != old.client and seen.identity(life.client).instance == instance]
    survivors = [life for life in others if life.last_s > old.last_s]
    if any(life.first_s > old.last_s - thresholds.REPLACED_S for life in survivors):
        return True
    usual_count = sum(life.first_s < first_fault_s(seen) and not stopped_before_the_faults(seen, life.last_s) for life in (old, *others))
    return len(survivors) >= max(1, usual_count)


def topics_read(seen: Observations) -> defaultdict[str, set[str]]:
    """Returns the topics from which each client has received records."""
    topics: defaultdict[str, set[str]] = defaultdict(set)
    for delivery in seen.deliveries:
        topics[delivery.client].add(delivery.partition.topic)
    return topics
