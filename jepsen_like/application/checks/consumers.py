"""Finds commits beyond the fetched records or one below them, records that a rebalance delivered again, and offset resets.

A Fetch request does not name a group. So a group's *readers* are the client ids that joined it or read its offsets, and the group has
fetched what any of them has fetched. Where that is ambiguous, the checks report too little rather than too much.
"""

from __future__ import annotations

import math
from bisect import bisect_left, bisect_right
from collections.abc import Iterable, Iterator, Sequence
from itertools import accumulate, pairwise

import attrs

from jepsen_like.application import kinds
from jepsen_like.application.checks.members import rebalance_times
from jepsen_like.application.findings import Incident, counted, fault_during, without_coincidences
from jepsen_like.application.logs import Offsets, merged
from jepsen_like.application.observations import Commit, Delivery, Lookup, Observations, Partition, Position, grouped
from raftkafka.base.errors import ErrorCode

MIN_LOW_COMMITS = 6


@attrs.frozen(kw_only=True)
class _Reading:
    """What one group did in one partition. `resumes` are its readers' OffsetFetch results, and `listed` their ListOffsets results."""

    group: str
    partition: Partition
    commits: Sequence[Commit]
    positions: Sequence[Position]
    deliveries: Sequence[Delivery]
    resumes: Sequence[Lookup]
    listed: Sequence[Lookup]
    log: Offsets


@attrs.frozen
class _Skip:
    """A commit beyond the fetched records. One that has lost records makes the better example."""

    incident: Incident
    has_lost_records: bool


def check_consumers(seen: Observations) -> list[Incident]:
    """Checks every group in every partition."""
    joined = {(each.client, each.group) for each in seen.member_events}
    members = {client for client, _ in joined}
    commits = grouped((each for each in seen.commits if not each.error), lambda each: each.partition)
    positions = grouped(seen.positions, lambda each: each.partition)
    deliveries = grouped(seen.deliveries, lambda each: each.partition)
    lookups = grouped(seen.lookups, lambda each: each.partition)
    sends = grouped((*seen.inputs, *seen.sends), lambda each: each.partition)
    rebalances = rebalance_times(seen)
    skips: list[_Skip] = []
    others: list[Incident] = []
    readings: list[_Reading] = []
    for partition in sorted({*commits, *positions}):
        fetchers = {each.client for each in positions[partition]}
        users = {(each.client, each.group) for each in commits[partition]}
        users |= {(each.client, each.group) for each in lookups[partition] if each.group is not None}
        log = Offsets(sends[partition])
        for group in sorted({group for _, group in users}):
            readers = {client for client, each in users | joined if each == group}
            reading = _Reading(
                group=group,
                partition=partition,
                commits=[each for each in commits[partition] if each.group == group],
                positions=[each for each in positions[partition] if each.client in readers],
                deliveries=[each for each in deliveries[partition] if each.client in readers],
                resumes=[each for each in lookups[partition] if each.group == group],
                listed=[each for each in lookups[partition] if each.group is None and each.client in readers],
                log=log,
            )
            readings.append(reading)
            # A commit from outside the group comes from a tool, unless the client id reads partitions that it assigned to itself.
            skips += _skipping_commits(seen, reading, self_assigned=fetchers - members)
            if not any(client in readers & fetchers and each != group for client, each in users):
                others += _redeliveries(seen, reading, rebalances.get(group, []))
        others += _resets(seen, positions[partition])
    for of_group in grouped(readings, lambda each: each.group).values():
        others += _low_commits(seen, of_group)
    losses = [each.incident for each in skips if each.has_lost_records]
    return [*losses, *without_coincidences(each.incident for each in skips if not each.has_lost_records), *others]


class _Furthest:
    """The highest of some offsets up to each point in time."""

    def __init__(self, offsets: Iterable[tuple[float, int]]) -> None:
        ordered = sorted(offsets)
        self._times = [at_s for at_s, _ in ordered]
        self._highest = list(accumulate((offset for _, offset in ordered), max))

    def at(self, at_s: float) -> int:
        """Returns the highest offset so far, or -1 if there is none."""
        index = bisect_right(self._times, at_s)
        return self._highest[index - 1] if index else -1

    def reaches(self, offset: int) -> float:
        """Returns the first time with at least this offset, or infinity."""
        index = bisect_left(self._highest, offset)
        return self._times[index] if index < len(self._times) else math.inf


# Commits


def _skipping_commits(seen: Observations, reading: _Reading, *, self_assigned: set[str]) -> Iterator[_Skip]:
    """A consumer may commit any offset up to its position, which a seek or an offset reset moves as well as a delivery."""
    delivered = _Furthest((each.at_s, each.end_offset) for each in reading.deliveries)
    position = _Furthest((each.at_s, each.offset) for each in reading.positions if each.error != ErrorCode.OFFSET_OUT_OF_RANGE)
    resumed = _Furthest((each.at_s, each.offset) for each in reading.resumes)
    listed = _Furthest((each.at_s, each.offset) for each in reading.listed)
    end_offset = max(reading.log.end_offset, delivered.at(math.inf), listed.at(math.inf))
    for commit in reading.commits:
        if not (commit.is_member or commit.is_transactional or commit.client in self_assigned):
            continue
        fetched = max(delivered.at(commit.at_s), position.at(commit.at_s))
        if commit.offset <= max(0, fetched, resumed.at(commit.at_s)):
            continue
        if fetched < 0 and (commit.offset <= listed.at(commit.at_s) or not commit.is_member):
            continue  # the consumer chose where to start, or another client id fetches for it
        if not reading.log.count(fetched, commit.offset) and commit.offset <= end_offset:
            continue  # only transaction markers lie between
        jump_s = position.reaches(commit.offset)
        resumed_s = resumed.reaches(commit.offset)
        if jump_s < resumed_s and delivered.at(jump_s) < commit.offset:
            continue  # the consumer committed the target of a seek
        yield _skip(seen, reading, commit, fetched=max(0, fetched))


def _low_commits(seen: Observations, readings: Sequence[_Reading]) -> Iterator[Incident]:
    """A consumer that only lags is rarely exactly one record behind, and some of its commits cover all that it has fetched."""
    low: list[Commit] = []
    for reading in readings:
        delivered = _Furthest((each.at_s, each.end_offset) for each in reading.deliveries)
        ends = {each.end_offset for each in reading.deliveries}
        for commit in reading.commits:
            fetched = delivered.at(commit.at_s)
            if fetched < 0 or commit.offset <= reading.deliveries[0].start_offset:
                continue
            behind = reading.log.count(commit.offset, fetched)
            if not behind:
                return
            if behind == 1 and commit.offset + 1 in ends:
                low.append(commit)
    if len({(each.partition, each.offset) for each in low}) >= MIN_LOW_COMMITS:
        for each in low:
            example = f"At {seen.when(each.at_s)}, it had fetched offset {each.offset} of {each.partition} and nothing after it, and "
            example += f"committed {each.offset}. No commit of group {each.group} ever covered the last fetched record."
            yield Incident(kind=kinds.COMMIT_TOO_LOW, client=each.client, fault=None, example=example)


def _skip(seen: Observations, reading: _Reading, commit: Commit, *, fetched: int) -> _Skip:
    """If the group later resumed at the commit and missed records, the fault that made it resume is the cause."""
    example = (
        f"At {seen.when(commit.at_s)}, it committed offset {commit.offset} of {reading.partition} for group {reading.group}, "
        f"but the next offset to fetch was {fetched}."
    )
    resume = next((each for each in reading.resumes if each.offset == commit.offset and each.at_s > commit.at_s), None)
    missed = _never_fetched(reading, fetched, commit.offset) if resume is not None else 0
    until_s = commit.at_s
    if resume is not None and missed:
        until_s = resume.at_s
        example += f" At {seen.when(resume.at_s)}, the group resumed at the commit, and it never fetched {counted(missed, 'record')}."
    fault = fault_during(seen.faults, commit.at_s, until_s)
    return _Skip(Incident(kind=kinds.COMMIT_SKIPS, client=commit.client, fault=fault, example=example), has_lost_records=missed > 0)


def _never_fetched(reading: _Reading, start_offset: int, end_offset: int) -> int:
    spans = merged((each.start_offset, each.end_offset) for each in reading.deliveries)
    fetched = sum(reading.log.count(max(start, start_offset), min(end, end_offset)) for start, end in spans)
    return reading.log.count(start_offset, end_offset) - fetched


# Redelivery


def _redeliveries(seen: Observations, reading: _Reading, rebalances_s: Sequence[float]) -> Iterator[Incident]:
    """Finds where the group went back to its committed offset after a rebalance. Going back to any other offset is a seek."""
    if not reading.resumes:
        return
    deliveries = [each for each in reading.deliveries if each.at_s >= reading.resumes[0].at_s]
    resume_times = [each.at_s for each in reading.resumes]
    for index, (before, after) in enumerate(pairwise(deliveries), 1):
        if after.start_offset >= before.end_offset:
            continue
        resume = reading.resumes[bisect_right(resume_times, after.at_s) - 1]
        rebalance = bisect_right(rebalances_s, resume.at_s)
        # A fetch that was in flight during the rebalance may complete after it.
        since_s = deliveries[index - 2].at_s if index > 1 else reading.resumes[0].at_s
        if not rebalance or rebalances_s[rebalance - 1] <= since_s or resume.offset not in (-1, after.start_offset):
            continue
        if _was_rewound(reading.commits, resume) or seen.has_instance_fault(before.at_s, after.at_s):
            continue
        end_offset = min(before.end_offset, max(each.end_offset for each in deliveries[index:]))
        if count := reading.log.count(after.start_offset, end_offset):
            committed = "had committed nothing" if resume.offset < 0 else f"had committed only offset {resume.offset}"
            yield Incident(
                kind=kinds.REDELIVERED,
                client=after.client,
                fault=fault_during(seen.faults, before.at_s, after.at_s),
                count=count,
                example=f"Group {reading.group} had fetched {reading.partition} up to offset {before.end_offset}, but {committed}. "
                f"After the rebalance at {seen.when(rebalances_s[rebalance - 1])}, it fetched {counted(count, 'record')} again.",
            )


def _was_rewound(commits: Sequence[Commit], resume: Lookup) -> bool:
    """Whether a tool set the offset at which the group resumed."""
    last = next((each for each in reversed(commits) if each.at_s <= resume.at_s), None)
    return last is not None and not last.is_member and not last.is_transactional


def _resets(seen: Observations, positions: Sequence[Position]) -> Iterator[Incident]:
    for own in grouped(positions, lambda each: (each.client, each.connection)).values():
        for before, after in pairwise(own):
            if before.error == ErrorCode.OFFSET_OUT_OF_RANGE and after.offset != before.offset:
                yield Incident(
                    kind=kinds.OFFSET_RESET,
                    client=before.client,
                    fault=fault_during(seen.faults, before.at_s, before.at_s),
                    example=f"At {seen.when(before.at_s)}, offset {before.offset} of {before.partition} was out of range, "
                    f"and the consumer continued at offset {after.offset}.",
                )
