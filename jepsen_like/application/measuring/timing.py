"""Computes the application's timing from what the brokers observed without faults. `steady_s` is when all instances were at work."""

from __future__ import annotations

import statistics
from bisect import bisect_right
from collections.abc import Sequence
from itertools import pairwise

from jepsen_like.application.activity import DATA_KEYS, ClientEvent, instance_of, since
from jepsen_like.application.inputs.ledger import FedInput
from jepsen_like.application.observations import Commit, Observations, Partition, grouped
from jepsen_like.application.thresholds import KEEPING_UP_SHARE, ONE_COMMIT_SUFFICES_S, STEADY_PRODUCER_S


def start_time_s(seen: Observations) -> float:
    """Returns how long the slowest instance needed from its start to its first attempt to produce or to consume."""
    start_times = []
    for process in seen.processes:
        attempts = [
            request.at_s for request in seen.requests if request.api_key in DATA_KEYS and request.connection.instance == process.instance
        ]
        if attempts:
            start_times.append(attempts[0] - process.at_s)
    return max(start_times, default=0.0)


def groups_with_offsets(seen: Observations) -> set[str]:
    """Returns the groups that have asked for their offsets in a partition from which records were then fetched."""
    fetched = {delivery.partition for delivery in seen.deliveries}
    return {lookup.group for lookup in seen.lookups if lookup.group and lookup.partition in fetched}


def commit_interval_s(seen: Observations, group: str, steady_s: float) -> float | None:
    """Returns the longest time between two commits of a member of the group, or None if it is not known yet.

    A commit before `steady_s` may be due to a rebalance. So the interval is known after two later commits, or after one that was long in
    coming, which saves a whole interval for a slow group.
    """
    intervals: list[float] = []
    for client, commits in grouped(_advancing_commits(seen, group), lambda commit: commit.client).items():
        times = sorted({commit.at_s for commit in commits})
        steady_times = [at_s for at_s in times if at_s > steady_s]
        if len(steady_times) > 1:
            intervals += (after_s - before_s for before_s, after_s in pairwise(steady_times))
        elif steady_times and steady_times[0] - steady_s > ONE_COMMIT_SUFFICES_S:
            first_request_s = next(request.at_s for request in seen.requests if request.client == client)
            previous_s = times[-2] if len(times) > 1 else first_request_s
            intervals.append(steady_times[0] - previous_s)
    return max(intervals, default=None)


def send_interval_s(seen: Observations, steady_s: float, now_s: float, *, commit_interval_s: float | None = None) -> float | None:
    """Returns the longest time in which the application produced nothing, or None if it has not produced since `steady_s`.

    Kafka Streams, for example, writes its aggregates only when it commits. The measurement may end after a single such burst of each
    instance, which shows no whole interval. The commit interval is then the better estimate.
    """
    times = sorted(send.at_s for send in since(seen.sends, steady_s))
    if not times:
        return None
    longest_s = _longest_gap_s([steady_s, *times, now_s])
    by_instance = grouped(since(seen.sends, steady_s), lambda send: instance_of(seen, send))
    has_whole_interval = any(_longest_gap_s([send.at_s for send in sends]) >= STEADY_PRODUCER_S for sends in by_instance.values())
    if longest_s < STEADY_PRODUCER_S or has_whole_interval:
        return longest_s
    return max(longest_s, commit_interval_s or 0.0)


def _longest_gap_s(times: Sequence[float]) -> float:
    return max((after_s - before_s for before_s, after_s in pairwise(times)), default=0.0)


def handling_s(seen: Observations, steady_s: float) -> float | None:
    """Returns the median time from a fetch of records to the next output or commit of the same instance."""
    reactions: list[ClientEvent] = [*since(seen.sends, steady_s), *since(seen.commits, steady_s)]
    by_instance = grouped(reactions, lambda event: instance_of(seen, event))
    reaction_times = {instance: sorted(event.at_s for event in events) for instance, events in by_instance.items()}
    durations = []
    for delivery in since(seen.deliveries, steady_s):
        times: Sequence[float] = reaction_times.get(instance_of(seen, delivery), ())
        index = bisect_right(times, delivery.at_s)
        if index < len(times):
            durations.append(times[index] - delivery.at_s)
    return statistics.median(durations) if durations else None


def reached_rate(accepted: Sequence[FedInput], chosen_per_s: float, *, since_s: float) -> float:
    """Returns the rate of the inputs that were sent since a time, or the chosen rate if they have kept up with it."""
    times = [fed.sent_s for fed in accepted if fed.sent_s >= since_s]
    if not times or max(times) == min(times):
        return chosen_per_s
    reached_per_s = (len(times) - 1) / (max(times) - min(times))
    return reached_per_s if reached_per_s < KEEPING_UP_SHARE * chosen_per_s else chosen_per_s


def was_fetched_twice(seen: Observations, steady_s: float) -> bool:
    """Whether most inputs went to several instances, as they do if each instance has a group of its own. A rebalance repeats only a few."""
    input_partitions = {send.partition for send in seen.inputs}
    readers: dict[tuple[Partition, int], set[int]] = {}
    for delivery in since(seen.deliveries, steady_s):
        if delivery.partition in input_partitions:
            for offset in range(delivery.start_offset, delivery.end_offset):
                readers.setdefault((delivery.partition, offset), set()).add(instance_of(seen, delivery))
    shared_count = sum(len(instances) > 1 for instances in readers.values())
    return shared_count > len(readers) / 2


def _advancing_commits(seen: Observations, group: str) -> list[Commit]:
    """Returns the group's accepted commits without those that repeat an offset."""
    committed: dict[Partition, int] = {}
    advancing = []
    for commit in seen.commits:
        if commit.group == group and commit.is_accepted and commit.offset > committed.get(commit.partition, 0):
            committed[commit.partition] = commit.offset
            advancing.append(commit)
    return advancing
