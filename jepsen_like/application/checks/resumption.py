"""Tells whether the application has resumed all of its regular work since a time.

That it moves some records proves too little: a client may be stuck in one partition, or may never commit again, and the next fault or the
return of a broker would often cure it before the end of the run.
"""

from __future__ import annotations

import math
from collections import Counter
from collections.abc import Iterator, Sequence
from typing import NamedTuple

import attrs

from jepsen_like.application.activity import since
from jepsen_like.application.observations import Commit, Observations, Partition
from jepsen_like.application.thresholds import MIN_REGULAR_BATCHES


class InputTimes(NamedTuple):
    """When the run sent an input, and when it was done. That is infinite for an input that is not done."""

    sent_s: float
    done_s: float


class Activity(NamedTuple):
    """One part of the application's work, and when it resumed. That is infinite if it has not. `text` completes "it did not"."""

    text: str
    resumed_s: float
    is_due: bool = True
    """Whether the application is known to have such work. A producer whose last attempt has succeeded may simply have finished."""
    is_output: bool = False
    """Whether only a reading of the outputs shows this work."""


@attrs.frozen(kw_only=True)
class RegularWork:
    """What the application did all the time before the first fault."""

    fetched: frozenset[Partition]
    committed: frozenset[tuple[str, Partition]]
    """The groups, each with a partition."""
    written_topic: str | None
    """The busiest topic. Another one may get records only now and then, or only after a start."""


def regular_work_of(seen: Observations) -> RegularWork:
    """Returns the regular work. It leaves out the partitions that rarely get records, and those that are read only to restore a state."""
    first_fault_s = seen.faults[0].at_s if seen.faults else math.inf
    steady_s = seen.measured.steady_s
    inputs = Counter(send.partition for send in since(seen.inputs, steady_s) if send.at_s < first_fault_s)
    writes = Counter(send.partition for send in since(seen.sends, steady_s) if send.at_s < first_fault_s)
    busy = {partition for partition, count in (inputs + writes).items() if count >= MIN_REGULAR_BATCHES}

    committed = set()
    if seen.measured.commit_interval_s is not None:
        for commit in seen.commits:
            if commit.at_s < first_fault_s and commit.is_accepted and commit.partition in busy:
                committed.add((commit.group, commit.partition))
    delivered = {delivery.partition for delivery in seen.deliveries if delivery.at_s < first_fault_s}
    followed = inputs.keys() | {partition for _, partition in committed}
    return RegularWork(
        fetched=frozenset(busy & delivered & followed),
        committed=frozenset(committed),
        written_topic=next((partition.topic for partition, _ in writes.most_common(1) if partition in busy), None),
    )


def activities_since(seen: Observations, work: RegularWork, since_s: float) -> Iterator[Activity]:
    """Yields each part of the regular work. A partition counts only once it has new records."""
    sends = since(seen.sends, since_s)
    fed_s: dict[Partition, float] = {}
    for send in (*since(seen.inputs, since_s), *sends):
        if send.offset is not None:
            fed_s.setdefault(send.partition, send.at_s)

    def after_records(partition: Partition, times_s: Iterator[float]) -> float:
        """Returns the first of the times, less the time for which the partition had nothing new."""
        return next(times_s, math.inf) - (fed_s[partition] - since_s)

    deliveries = since(seen.deliveries, since_s)
    for partition in sorted(work.fetched & fed_s.keys()):
        fetch_times_s = (delivery.at_s for delivery in deliveries if delivery.partition == partition)
        yield Activity(f"fetch {partition}", after_records(partition, fetch_times_s))
    for group, partition in sorted(work.committed):
        if partition in fed_s:
            commit_times_s = _advancing_commit_times_s(seen, work, group, partition, since_s)
            yield Activity(f"commit {partition} for group {group}", after_records(partition, commit_times_s))
    if (topic := work.written_topic) is not None:
        write_times_s = (send.at_s for send in sends if send.partition.topic == topic and not send.has_failed)
        last_attempt = next(send for send in reversed(seen.sends) if send.partition.topic == topic)
        yield Activity(f"write to {topic}", next(write_times_s, math.inf), is_due=last_attempt.has_failed)


def processing_resumed_s(inputs: Sequence[InputTimes], since_s: float, *, count: int) -> float:
    """Returns when the application had finished `count` consecutive inputs, all of them after a time, or infinity.

    Consecutive inputs go to all partitions, so one blocked partition shows. An input that was lost for good only breaks one sequence.
    The time that the run needed to send the sequence does not count.
    """
    sequence: list[InputTimes] = []
    for times in inputs:
        if not since_s < times.done_s < math.inf:
            sequence.clear()
            continue
        sequence.append(times)
        if len(sequence) == count:
            longest_delay_s = max(each.done_s - max(each.sent_s, since_s) for each in sequence)
            return max(sequence[0].sent_s, since_s) + longest_delay_s
    return math.inf


def _advancing_commit_times_s(seen: Observations, work: RegularWork, group: str, partition: Partition, since_s: float) -> Iterator[float]:
    """Yields the times of the commits beyond the group's last offset before a time. A timer may repeat that offset for a hung consumer."""

    def is_own(commit: Commit) -> bool:
        # An application may choose a new group id at every start.
        is_same_or_new_group = commit.group == group or (commit.group, partition) not in work.committed
        return commit.is_accepted and commit.partition == partition and is_same_or_new_group

    earlier = (commit.offset for commit in reversed(seen.commits) if commit.at_s <= since_s and is_own(commit))
    last_offset = next(earlier, -1)
    return (commit.at_s for commit in since(seen.commits, since_s) if is_own(commit) and commit.offset > last_offset)
