"""Every small input of each decision function that can occur in a cluster.

Simulated runs rarely reach some situations, such as a quorum of four or a sequence number that wraps around. These calls reach them all.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from itertools import combinations, combinations_with_replacement, pairwise, permutations, product
from typing import Any

from raftkafka.decisions.partitions import MAX_SEQUENCE
from raftkafka.teaching.labs.calls import Batch, Call, parameters_of

Inputs = Iterator[tuple[Any, ...]]
"""Argument values, in the order of the function's parameters."""


def small_calls(function: str) -> Iterator[Call]:
    """Yields the calls for one function, roughly from the smallest to the largest."""
    names = parameters_of(function)
    for values in _INPUTS[function]():
        yield Call(function, dict(zip(names, values, strict=True)))


def _logs(longest: int) -> Iterator[dict[int, int]]:
    for length in range(longest + 1):
        for terms in combinations_with_replacement((1, 2, 3), length):
            yield dict(enumerate((0, *terms)))


def _votes() -> Inputs:
    log_ends = [(0, 0), *product((1, 2), (1, 2, 3))]
    for theirs, ours, term, voted_for in product(log_ends, log_ends, (2, 3, 4), (None, 1, 2, 3)):
        yield 2, term, *theirs, 3, voted_for, *ours


def _appends() -> Inputs:
    for log, leader in product(list(_logs(3)), list(_logs(3))):
        shared = [index for index in log if leader.get(index) == log[index]]
        if shared == list(range(len(shared))):  # The log matching property holds.
            for previous, end in combinations_with_replacement(leader, 2):
                yield log, len(log) - 1, previous, leader[previous], [leader[index] for index in range(previous + 1, end + 1)]


def _commits() -> Inputs:
    for voters, terms in product((3, 1, 2, 4, 5), ((3, 3, 3), (1, 3, 3), (1, 2, 3))):
        for matches, commit_index in product(combinations_with_replacement(range(4), voters), (0, 1, 2)):
            yield commit_index, [*matches[1:], matches[0]], 3, dict(enumerate((0, *terms)))


def _high_watermarks() -> Inputs:
    isrs = [[1, 2, 3], [1, 2], [3, 1], [1]]
    for isr, maximal, second, third, high_watermark, min_isr in product(isrs, isrs, (2, 3, 5, -1), (2, 3, 5, 1, -1), (2, 3), (2, 1, 3)):
        if set(isr) <= set(maximal):
            yield high_watermark, {1: 5, 2: second, 3: third}, isr, sorted(maximal), min_isr


def _lags() -> Inputs:
    for leader_end, missing, max_lag_ms, share in product((1_000, 10_000_000), (0, 1, 900, 1_001), (1_000, 30_000), (0, 0.5, 1, 1.01, 99)):
        yield leader_end - missing, leader_end, int(max_lag_ms * share), max_lag_ms


def _joins() -> Inputs:
    return product(range(5), repeat=3)


def _elections() -> Inputs:
    for count, places in product((3, 2, 1, 0), product(("isr", "elr", "out"), repeat=3)):
        isr, elr = ([replica for replica, place in enumerate(places) if place == wanted] for wanted in ("isr", "elr"))
        for live in permutations(range(3), count):  # 0 is a valid broker id.
            yield list(live), isr, elr


def _truncations() -> Inputs:
    for count in (1, 2, 3):
        for epochs, later_starts, end in product(combinations(range(4), count), combinations((2, 4, 6), count - 1), (4, 6)):
            starts = dict(zip(epochs, (0, *later_starts), strict=True))
            for leader_epoch, leader_end, high_watermark in product(range(epochs[-1] + 1), (1, 2, 3, 4, 7), (0, 1)):
                is_diverged = leader_epoch < epochs[-1] or leader_end < end
                if is_diverged and starts[epochs[-1]] <= end and (high_watermark == 0 or leader_epoch >= epochs[0]):
                    yield starts, end, high_watermark, leader_epoch, leader_end


def _sequences() -> Inputs:
    for first, count in product((0, 20, MAX_SEQUENCE - 2), range(6)):
        bounds = [first + each for each in (0, 1, 3, 4, 7, 8)[: count + 1]]
        recent = [Batch(start & MAX_SEQUENCE, (end - 1) & MAX_SEQUENCE) for start, end in pairwise(bounds)]
        for base, size in product(range(max(0, first - 2), bounds[-1] + 3), (1, 2, 3)):
            batch = Batch(base & MAX_SEQUENCE, (base + size - 1) & MAX_SEQUENCE)
            # A producer never changes a batch that it retries, so a batch cannot share only one of its ends with a recent one.
            if batch in recent or all(each.base_sequence != batch[0] and each.last_sequence != batch[1] for each in recent):
                yield *batch, recent


_INPUTS: Mapping[str, Callable[[], Inputs]] = {
    "grant_vote": _votes,
    "check_append": _appends,
    "advance_commit_index": _commits,
    "advance_high_watermark": _high_watermarks,
    "is_lagging": _lags,
    "may_join_isr": _joins,
    "elect_leader": _elections,
    "truncation_offset": _truncations,
    "check_sequence": _sequences,
}
