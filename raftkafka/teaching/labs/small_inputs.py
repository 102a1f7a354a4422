"""The inputs with which the grader calls each decision function: all the smallest ones, and a fixed sample of wider ones.

Simulated runs rarely reach some situations, such as a quorum of four, a node with the id 0 or a sequence number that wraps around. These
calls reach them. `tests/teaching/labs/test_mutants.py` checks that they expose every small mistake.
"""

from __future__ import annotations

import functools
from collections.abc import Callable, Iterator, Mapping
from itertools import combinations, combinations_with_replacement, pairwise, permutations, product
from random import Random
from typing import Any

from raftkafka.decisions.partitions import MAX_SEQUENCE
from raftkafka.teaching.labs.calls import Batch, Call, parameters_of

Inputs = Iterator[tuple[Any, ...]]
"""Argument values, in the order of the function's parameters."""
WIDER_CALLS = 300
SHIFTED_CALLS = 150
SHIFT, LOG_SHIFT = 2_000, 300
"""Python shares the objects of small numbers, which hides an `is` that should be `==`. A log grows by its shift, and must stay short enough
for a solution that takes quadratic time."""


def small_calls(function: str) -> Iterator[Call]:
    """Yields the calls for one function, roughly from the smallest to the largest."""
    names, rng = parameters_of(function), Random(0)
    inputs = list(_INPUTS[function]())
    if function in _WIDER_INPUTS:
        inputs += [_WIDER_INPUTS[function](rng) for _ in range(WIDER_CALLS)]
    if function != "check_sequence":  # Its inputs have large numbers already.
        shifted = functools.partial(_shifted, LOG_SHIFT if "log" in names else SHIFT)
        inputs += [tuple(map(shifted, names, values)) for values in rng.choices(inputs, k=SHIFTED_CALLS)]
    for values in inputs:
        yield Call(function, dict(zip(names, values, strict=True)))


def _shifted(shift: int, name: str, value: Any) -> Any:
    """Adds `shift` to every id, term, index and offset in an argument, which keeps the situation the same."""
    if isinstance(value, dict):
        earlier = {0: 0} | dict.fromkeys(range(1, shift), 1) if name == "log" else {}
        return earlier | {key + shift: _shifted(shift, "", each) for key, each in value.items()}
    if isinstance(value, list):
        return [each + shift for each in value]
    return value if value in (None, -1) or name == "min_isr" else value + shift


def _logs(longest: int) -> Iterator[dict[int, int]]:
    for length in range(longest + 1):
        for terms in combinations_with_replacement((1, 2, 3), length):
            yield dict(enumerate((0, *terms)))


def _votes() -> Inputs:
    log_ends = [(0, 0), *product((1, 2), (1, 2, 3))]
    for theirs, ours, term, voted_for in product(log_ends, log_ends, (2, 3, 4), (None, 1, 2, 3)):
        yield 2, term, *theirs, 3, voted_for, *ours


def _wider_vote(rng: Random) -> tuple[Any, ...]:
    theirs, ours = ((term, rng.randint(1, 5) if term else 0) for term in rng.choices(range(5), k=2))
    current_term = ours[0] + rng.randrange(3)
    term = max(theirs[0] + 1, current_term + rng.choice((-2, -1, 0, 0, 0, 1, 2)))
    return rng.randrange(3), term, *theirs, current_term, rng.choice((None, 0, 1, 2)) if current_term else None, *ours


def _appends() -> Inputs:
    for log, leader in product(list(_logs(3)), list(_logs(3))):
        shared = [index for index in log if leader.get(index) == log[index]]
        if shared == list(range(len(shared))):  # The log matching property holds.
            for previous, end in combinations_with_replacement(leader, 2):
                yield log, len(log) - 1, previous, leader[previous], [leader[index] for index in range(previous + 1, end + 1)]


def _wider_append(rng: Random) -> tuple[Any, ...]:
    shared = [0, *sorted(rng.choices((1, 2, 4), k=rng.randrange(9)))]
    log, leader = ([*shared, *sorted(rng.choices(terms, k=rng.randrange(4)))] for terms in rng.sample(((5, 7), (6, 8)), 2))
    previous = rng.randrange(len(leader))
    return dict(enumerate(log)), len(log) - 1, previous, leader[previous], leader[previous + 1 :][: rng.randrange(12)]


def _commits() -> Inputs:
    for voters, terms in product((3, 1, 2, 4, 5), ((3, 3, 3), (1, 3, 3), (1, 2, 3))):
        for matches, commit_index in product(combinations_with_replacement(range(4), voters), (0, 1, 2)):
            yield commit_index, [*matches[1:], matches[0]], 3, dict(enumerate((0, *terms)))


def _wider_commit(rng: Random) -> tuple[Any, ...]:
    log = [0, *sorted(rng.choices((1, 2, 4, 4), k=rng.randrange(8)))]
    matches = [len(log) - 1, *rng.choices(range(len(log)), k=rng.randrange(7))]
    current_term = max(1, log[-1] + rng.choice((0, 0, 0, 1)))
    return rng.randrange(len(log)), rng.sample(matches, len(matches)), current_term, dict(enumerate(log))


def _high_watermarks() -> Inputs:
    isrs = [[1, 2, 3], [1, 2], [3, 1], [1]]
    for isr, maximal, second, third, high_watermark, min_isr in product(isrs, isrs, (2, 3, 5, -1), (2, 3, 5, 1, -1), (2, 3), (2, 1, 3)):
        if set(isr) <= set(maximal):
            yield high_watermark, {1: 5, 2: second, 3: third}, isr, sorted(maximal), min_isr


def _wider_high_watermark(rng: Random) -> tuple[Any, ...]:
    replicas, end = rng.sample(range(8), rng.randint(1, 7)), rng.randrange(7)
    maximal = replicas[: rng.randint(1, len(replicas))]
    isr = maximal[: rng.randint(max(1, len(maximal) - 2), len(maximal))]
    ends = dict.fromkeys(sorted(replicas), end) | {each: rng.randint(-1, end) for each in replicas[1:] if rng.random() < 0.3}
    return rng.randint(0, end // 2), ends, rng.sample(isr, len(isr)), sorted(maximal), rng.randint(1, len(isr) + 1)


def _lags() -> Inputs:
    for leader_end, limit in product((1_000, 0, 1, 2, 3, 10_000_000), (1_000, 30_000, 300)):
        ends = sorted({-1, 0, leader_end // 10, leader_end - 1, leader_end}, reverse=True)
        for follower_end, ms in product(ends, (0, limit // 2, limit - 1, limit, limit + 1, limit * 99)):
            yield follower_end, leader_end, ms, limit


def _joins() -> Inputs:
    return product(range(5), repeat=3)


def _elections() -> Inputs:
    for count, places in product((3, 2, 1, 0), product(("isr", "elr", "out"), repeat=3)):
        isr, elr = ([replica for replica, place in enumerate(places) if place == wanted] for wanted in ("isr", "elr"))
        for live in permutations(range(3), count):  # 0 is a valid broker id.
            yield list(live), isr, elr


def _wider_election(rng: Random) -> tuple[Any, ...]:
    replicas, eligible = rng.sample(range(8), 7), rng.randint(1, 7)
    live = replicas[eligible - 1 :] if rng.random() < 0.7 else replicas[rng.randrange(8) :]  # Often only one of them can be elected.
    isr, elr = rng.sample(replicas[:eligible], eligible), replicas[eligible:][: rng.randrange(3)]
    return rng.sample(live, len(live)), *rng.choice(((isr, elr), ([], isr)))


def _truncations() -> Inputs:
    for count in (1, 2, 3):
        for epochs, later_starts, end in product(combinations(range(4), count), combinations((2, 4, 6), count - 1), (4, 6)):
            starts = dict(zip(epochs, (0, *later_starts), strict=True))
            for leader_epoch, leader_end, high_watermark in product(range(epochs[-1] + 1), (1, 2, 3, 4, 7), (0, 1)):
                is_diverged = leader_epoch < epochs[-1] or leader_end < end
                if is_diverged and starts[epochs[-1]] <= end and (high_watermark == 0 or leader_epoch >= epochs[0]):
                    yield starts, end, high_watermark, leader_epoch, leader_end


def _wider_truncation(rng: Random) -> tuple[Any, ...]:
    epochs = sorted(rng.sample(range(9), rng.randint(1, 7)))
    starts = dict(zip(epochs, (0, *sorted(rng.sample(range(1, 10), len(epochs) - 1))), strict=True))
    leader_epoch = rng.randint(0, epochs[-1])
    end = starts[epochs[-1]] + rng.randint(leader_epoch == epochs[-1], 2)  # The last epoch may be empty if the leader lacks it.
    leader_end = rng.randrange(end if leader_epoch == epochs[-1] else end + 3)
    shared_end = min(end, leader_end, *(start for epoch, start in starts.items() if epoch > leader_epoch))
    return starts, end, rng.randint(0, shared_end), leader_epoch, leader_end


def _sequences() -> Inputs:
    for first, count in product((0, 20, MAX_SEQUENCE - 2, MAX_SEQUENCE - 1), range(6)):
        bounds = [first + each for each in (0, 1, 3, 4, 7, 8)[: count + 1]]
        recent = [Batch(start & MAX_SEQUENCE, (end - 1) & MAX_SEQUENCE) for start, end in pairwise(bounds)]
        for base, size in product(sorted({0, *range(max(0, first - 2), bounds[-1] + 3)}), (1, 2, 3, 4)):
            yield base & MAX_SEQUENCE, (base + size - 1) & MAX_SEQUENCE, recent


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
_WIDER_INPUTS: Mapping[str, Callable[[Random], tuple[Any, ...]]] = {
    "grant_vote": _wider_vote,
    "check_append": _wider_append,
    "advance_commit_index": _wider_commit,
    "advance_high_watermark": _wider_high_watermark,
    "elect_leader": _wider_election,
    "truncation_offset": _wider_truncation,
}
