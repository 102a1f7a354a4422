"""Finds where a consumer's position jumped without a seek: back to the committed offset after a rebalance, or by an offset reset."""

from __future__ import annotations

import math
from bisect import bisect_right
from collections.abc import Iterator, Sequence
from itertools import accumulate, pairwise

from jepsen_like.application import kinds
from jepsen_like.application.activity import between, has_run_disturbed_groups
from jepsen_like.application.checks.consumers.history import GroupHistory
from jepsen_like.application.findings import Incident, counted, fault_during
from jepsen_like.application.observations import Commit, Lookup, Observations, Position, error_name, grouped
from raftkafka.base.errors import ErrorCode
from raftkafka.protocol.api_keys import ApiKey

_NOTHING_COMMITTED = -1


def redeliveries(seen: Observations, history: GroupHistory, rebalances_s: Sequence[float]) -> Iterator[Incident]:
    """Finds where the group went back to its committed offset after a rebalance. Going back to any other offset is a seek."""
    if history.is_ambiguous or not history.resumes:
        return
    began_s = history.resumes[0].at_s
    deliveries = [delivery for delivery in history.deliveries if delivery.at_s >= began_s]
    highest_from = list(accumulate((delivery.end_offset for delivery in reversed(deliveries)), max))[::-1]
    for index, (before, after) in enumerate(pairwise(deliveries), start=1):
        if after.start_offset >= before.end_offset:
            continue
        resume = _last_resume(history, after.at_s)
        has_committed = any(commit.is_accepted and commit.at_s < resume.at_s for commit in history.commits)
        is_new_group = resume.offset == _NOTHING_COMMITTED and not has_committed
        if not (is_new_group or resume.offset == after.start_offset) or _was_set_by_a_tool(history.commits, resume):
            continue
        # A fetch that was in flight during the rebalance may complete after it, so the rebalance may precede `before` too.
        earliest_s = deliveries[index - 2].at_s if index > 1 else began_s
        rebalance_s = _last_between(rebalances_s, after_s=earliest_s, until_s=resume.at_s)
        if rebalance_s is None or has_run_disturbed_groups(seen, before.at_s, after.at_s):
            continue
        refetched_offset = highest_from[index]
        count = history.log.count(after.start_offset, min(before.end_offset, refetched_offset))
        if not count:
            continue
        committed = "had committed nothing" if resume.offset < 0 else f"had committed only offset {resume.offset}"
        yield Incident(
            kind=kinds.REDELIVERED,
            client=after.client,
            fault=fault_during(seen.faults, before.at_s, after.at_s),
            at_s=after.at_s,
            count=count,
            example=f"Group {history.group} had fetched {history.partition} up to offset {before.end_offset}, but {committed}. "
            f"After the rebalance at {seen.when(rebalance_s)}, it fetched {counted(count, 'record')} again.",
        )


def offset_resets(seen: Observations) -> Iterator[Incident]:
    """Finds where a consumer continued at another offset because its own was out of range."""
    by_partition = sorted(seen.positions, key=lambda position: position.partition)
    for positions in grouped(by_partition, lambda position: (position.partition, position.client, position.connection)).values():
        for before, after in pairwise(positions):
            if before.error == ErrorCode.OFFSET_OUT_OF_RANGE and after.offset != before.offset:
                yield Incident(
                    kind=kinds.OFFSET_RESET,
                    client=before.client,
                    fault=fault_during(seen.faults, before.at_s, before.at_s),
                    at_s=before.at_s,
                    example=f"At {seen.when(before.at_s)}, offset {before.offset} of {before.partition} was out of range, "
                    f"and the consumer continued at offset {after.offset}.",
                )


def resets_after_errors(seen: Observations) -> Iterator[Incident]:
    """Finds where a consumer left its committed offset after a failed OffsetFetch request, instead of repeating that request."""
    offset_fetches = [request for request in seen.requests if request.api_key == ApiKey.OFFSET_FETCH]
    for client, requests in grouped(offset_fetches, lambda request: request.client).items():
        next_times_s = [*(request.at_s for request in requests[1:]), math.inf]
        for request, next_s in zip(requests, next_times_s, strict=True):
            if not request.error:
                continue
            jumps = _jumps_to_listed_offsets(seen, client, request.at_s, next_s)
            if not jumps:
                continue
            commits = [commit for commit in between(seen.commits, -math.inf, request.at_s) if commit.is_accepted]
            groups = {lookup.group for lookup in seen.lookups if lookup.client == client}
            groups |= {event.group for event in seen.member_events if event.client == client}
            committed = {commit.partition: commit.offset for commit in commits if commit.group in groups}
            for jump in jumps:
                if committed.get(jump.partition, jump.offset) != jump.offset:
                    yield Incident(
                        kind=kinds.RESET_AFTER_ERROR,
                        client=client,
                        fault=fault_during(seen.faults, request.at_s, request.at_s),
                        at_s=request.at_s,
                        example=f"At {seen.when(request.at_s)}, OffsetFetch got {error_name(request.error)}. The consumer then continued "
                        f"at offset {jump.offset} of {jump.partition}, although the committed offset was {committed[jump.partition]}.",
                    )


def _jumps_to_listed_offsets(seen: Observations, client: str, begin_s: float, end_s: float) -> list[Position]:
    """Returns the first positions of a period that a client had got from ListOffsets, and had not reached by reading."""
    lookups = [lookup for lookup in between(seen.lookups, begin_s, end_s) if lookup.client == client]
    listed = {(lookup.partition, lookup.offset) for lookup in lookups if lookup.group is None}
    if not listed:
        return []
    listed -= {(delivery.partition, delivery.end_offset) for delivery in seen.deliveries if delivery.client == client}
    positions = [position for position in between(seen.positions, begin_s, end_s) if position.client == client]
    first_positions = [own[0] for own in grouped(positions, lambda position: position.partition).values()]
    return [position for position in first_positions if (position.partition, position.offset) in listed]


def _last_resume(history: GroupHistory, until_s: float) -> Lookup:
    index = bisect_right(history.resumes, until_s, key=lambda resume: resume.at_s)
    return history.resumes[index - 1]


def _last_between(times_s: Sequence[float], *, after_s: float, until_s: float) -> float | None:
    """Returns the last of some sorted times that is later than `after_s` and no later than `until_s`."""
    index = bisect_right(times_s, until_s)
    if index and times_s[index - 1] > after_s:
        return times_s[index - 1]
    return None


def _was_set_by_a_tool(commits: Sequence[Commit], resume: Lookup) -> bool:
    """Whether the offset at which the group resumed was committed from outside the group."""
    index = bisect_right(commits, resume.at_s, key=lambda commit: commit.at_s)
    return index > 0 and not commits[index - 1].is_member and not commits[index - 1].is_transactional
