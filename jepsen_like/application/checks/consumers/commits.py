"""Compares the offsets that a group committed with the records that it had fetched."""

from __future__ import annotations

import math
from bisect import bisect_left, bisect_right
from collections.abc import Iterable, Iterator, Sequence

from jepsen_like.application import kinds, thresholds
from jepsen_like.application.checks.consumers.history import GroupHistory
from jepsen_like.application.findings import Incident, counted, fault_during
from jepsen_like.application.logs import merged
from jepsen_like.application.observations import Commit, Observations
from raftkafka.base.errors import ErrorCode


def skipping_commits(seen: Observations, histories: Sequence[GroupHistory]) -> list[Incident]:
    """Finds the commits beyond the fetched records. Those that have lost records come first, because they make the better example.

    If the group later resumed at such a commit and missed records, the fault that made it resume is the cause.
    """
    with_loss = []
    without_loss = []
    for history in histories:
        for commit, fetched_offset in _commits_beyond_the_position(history):
            example = (
                f"At {seen.when(commit.at_s)}, it committed offset {commit.offset} of {history.partition} for group {history.group}, "
                f"but the next offset to fetch was {fetched_offset}."
            )
            resumed_s = _resumed_at_s(history, commit)
            missed = 0 if resumed_s is None else _count_never_fetched(history, start_offset=fetched_offset, end_offset=commit.offset)
            if resumed_s is not None and missed:
                example += f" At {seen.when(resumed_s)}, the group resumed at the commit, and it never fetched {counted(missed, 'record')}."
                with_loss.append(_skip_incident(seen, commit, example, until_s=resumed_s))
            else:
                without_loss.append(_skip_incident(seen, commit, example, until_s=commit.at_s))
    return [*with_loss, *without_loss]


def low_commits(seen: Observations, histories: Sequence[GroupHistory]) -> Iterator[Incident]:
    """Finds the commits of a group that commits the offset of its last record instead of the next offset.

    A consumer that only lags is rarely exactly one record behind, and some of its commits cover all that it has fetched.
    """
    one_behind: list[Commit] = []
    for history in histories:
        delivered = _HighestOffset((delivery.at_s, delivery.end_offset) for delivery in history.deliveries)
        delivery_ends = {delivery.end_offset for delivery in history.deliveries}
        for commit in history.commits:
            fetched_offset = delivered.at(commit.at_s)
            if fetched_offset < 0 or commit.offset <= history.deliveries[0].start_offset:
                continue  # the commit only sets where to start
            uncommitted = history.log.count(commit.offset, fetched_offset)
            if uncommitted == 0:
                return
            if uncommitted == 1 and commit.offset + 1 in delivery_ends:
                one_behind.append(commit)
    distinct_offsets = {(commit.partition, commit.offset) for commit in one_behind}
    if len(distinct_offsets) < thresholds.MIN_LOW_COMMITS:
        return
    for commit in one_behind:
        example = (
            f"At {seen.when(commit.at_s)}, it had fetched offset {commit.offset} of {commit.partition} and nothing after it, and "
            f"committed {commit.offset}. No commit of group {commit.group} ever covered the last fetched record."
        )
        yield Incident(kind=kinds.COMMIT_TOO_LOW, client=commit.client, fault=None, at_s=commit.at_s, example=example)


def _commits_beyond_the_position(history: GroupHistory) -> Iterator[tuple[Commit, int]]:
    """Yields each commit that skips records, with the next offset to fetch at that time.

    A consumer may commit any offset up to its position, which a seek or an offset reset moves as well as a delivery.
    """
    valid_positions = [position for position in history.positions if position.error != ErrorCode.OFFSET_OUT_OF_RANGE]
    requested = _HighestOffset((position.at_s, position.offset) for position in valid_positions)
    delivered = _HighestOffset((delivery.at_s, delivery.end_offset) for delivery in history.deliveries)
    resumed = _HighestOffset((lookup.at_s, lookup.offset) for lookup in history.resumes)
    listed = _HighestOffset((lookup.at_s, lookup.offset) for lookup in history.listed)
    log_end_offset = max(history.log.end_offset, delivered.at(math.inf), listed.at(math.inf))
    for commit in history.commits:
        if not (commit.is_member or commit.is_transactional or commit.client in history.self_assigned):
            continue  # a tool may set any offset
        fetched_offset = max(delivered.at(commit.at_s), requested.at(commit.at_s))
        if commit.offset <= max(0, fetched_offset, resumed.at(commit.at_s)):
            continue
        if fetched_offset < 0 and (commit.offset <= listed.at(commit.at_s) or not commit.is_member):
            continue  # the consumer chose where to start, or another client id fetches for it
        if not history.log.count(fetched_offset, commit.offset) and commit.offset <= log_end_offset:
            continue  # only transaction markers lie between
        jumped_s = requested.reached_s(commit.offset)
        if jumped_s < resumed.reached_s(commit.offset) and delivered.at(jumped_s) < commit.offset:
            continue  # the consumer committed the target of a seek
        yield commit, max(0, fetched_offset)


def _resumed_at_s(history: GroupHistory, commit: Commit) -> float | None:
    """Returns when the group first resumed at the offset of a commit, if it ever did."""
    for resume in history.resumes:
        if resume.offset == commit.offset and resume.at_s > commit.at_s:
            return resume.at_s
    return None


def _count_never_fetched(history: GroupHistory, *, start_offset: int, end_offset: int) -> int:
    count = history.log.count(start_offset, end_offset)
    for span_start, span_end in merged((delivery.start_offset, delivery.end_offset) for delivery in history.deliveries):
        count -= history.log.count(max(span_start, start_offset), min(span_end, end_offset))
    return count


def _skip_incident(seen: Observations, commit: Commit, example: str, *, until_s: float) -> Incident:
    fault = fault_during(seen.faults, commit.at_s, until_s)
    return Incident(kind=kinds.COMMIT_SKIPS, client=commit.client, fault=fault, at_s=until_s, example=example)


class _HighestOffset:
    """The highest of some offsets up to each point in time. It is built from pairs of a time and an offset."""

    def __init__(self, timed_offsets: Iterable[tuple[float, int]]) -> None:
        self._times_s: list[float] = []
        self._highest: list[int] = []
        highest = -1
        for at_s, offset in sorted(timed_offsets):
            highest = max(highest, offset)
            self._times_s.append(at_s)
            self._highest.append(highest)

    def at(self, at_s: float) -> int:
        """Returns the highest offset so far, or -1 if there is none."""
        index = bisect_right(self._times_s, at_s)
        return self._highest[index - 1] if index else -1

    def reached_s(self, offset: int) -> float:
        """Returns the first time with at least this offset, or infinity."""
        index = bisect_left(self._highest, offset)
        return self._times_s[index] if index < len(self._times_s) else math.inf
