"""Random calls of each decision function, and the answers that its task allows.

Both are written from the tasks, and share no code with the grader's inputs and contracts. The calls have more nodes, longer logs and a
wider range of numbers than the grader's.
"""

from __future__ import annotations

import json
from itertools import accumulate, pairwise
from random import Random
from types import SimpleNamespace
from typing import Any

from raftkafka.teaching.labs.calls import Batch, Call, parameters_of


def large_calls(function: str, count: int) -> list[Call]:
    rng, calls = Random(function), []
    for _ in range(count):
        values = _distinct(_GENERATORS[function](rng))
        calls.append(Call(function, dict(zip(parameters_of(function), values, strict=True))))
    return calls


def allowed_answers(call: Call) -> list[Any]:
    """Returns the product's answer, and the others that the task calls correct."""
    given, answers = SimpleNamespace(**call.arguments), [call.standard_answer()]
    match call.function:
        case "grant_vote" if (given.voted_for, given.current_term) == (given.candidate_id, given.candidate_term):
            answers += [True, False]
        case "is_lagging" if given.ms_since_caught_up == given.max_lag_ms and given.follower_end_offset < given.leader_end_offset:
            answers += [True, False]
        case "elect_leader":
            answers += [each for each in given.live_replicas if each in (given.isr or given.elr)]
        case "truncation_offset":
            starts, end = given.epoch_start_offsets, given.log_end_offset
            for offset in range(min(starts.values()), end):
                if offset >= given.leader_end_offset or max(epoch for epoch in starts if starts[epoch] <= offset) > given.leader_epoch:
                    answers.append(offset)
            if starts[max(starts)] == end and max(starts) > given.leader_epoch:
                answers.append(end)
    return answers


def _distinct(value: Any) -> Any:
    """Returns a copy in which equal large numbers are different objects, as they are after a node has decoded them."""
    if isinstance(value, dict):
        return {_distinct(key): _distinct(each) for key, each in value.items()}
    if isinstance(value, Batch):
        return Batch(*map(_distinct, value))
    return list(map(_distinct, value)) if isinstance(value, list | tuple) else json.loads(str(value).replace("None", "null"))


def _start(rng: Random) -> int:
    return rng.choice((0, 0, 0, 7, 5_000))


def _ids(rng: Random, most: int) -> list[int]:
    start = _start(rng)
    return rng.sample(range(start, start + 9), rng.randint(1, most))


def _some(rng: Random, values: list[int]) -> list[int]:
    return rng.sample(values, rng.randint(0, len(values)))


def _terms(rng: Random, first: int, count: int) -> list[int]:
    return list(accumulate((rng.choice((0, 0, 1, 2)) for _ in range(count)), initial=first))[1:]


def _log(rng: Random) -> list[int]:
    first = _start(rng) + 1
    return [0, *[first] * rng.choice((0,) * 30 + (500,)), *_terms(rng, first, rng.randrange(10))]


def _vote(rng: Random) -> tuple[Any, ...]:
    ids, term, index = _ids(rng, 3), _start(rng), _start(rng)
    theirs, ours = (rng.choice(((0, 0), *[(term + rng.randint(1, 3), index + rng.randint(1, 6))] * 4)) for _ in range(2))
    current = ours[0] + rng.randrange(4)
    candidate = max(theirs[0] + 1, current + rng.randint(-2, 2))
    return rng.choice(ids), candidate, *theirs, current, rng.choice((None, *ids)) if current else None, *ours


def _append(rng: Random) -> tuple[Any, ...]:
    common = _log(rng)
    ours, theirs = ([*common, *(2 * (common[-1] + each) + side for each in _terms(rng, 1, rng.randrange(4)))] for side in (0, 1))
    previous = rng.randrange(max(0, len(theirs) - 12), len(theirs))
    return dict(enumerate(ours)), len(ours) - 1, previous, theirs[previous], theirs[previous + 1 :][: rng.randrange(12)]


def _commit(rng: Random) -> tuple[Any, ...]:
    log = _log(rng)
    commit_index, *matches = (rng.choice((0, *range(len(log))[-8:])) for _ in range(rng.randint(2, 10)))
    return commit_index, matches, max(1, log[-1] + rng.choice((0, 0, 0, 1))), dict(enumerate(log))


def _high_watermark(rng: Random) -> tuple[Any, ...]:
    (leader, *followers), start = _ids(rng, 7), _start(rng)
    end = start + rng.randrange(9)
    ends = {leader: end} | {each: rng.choice((-1, end, *range(start, end + 1))) for each in followers}
    joined = _some(rng, followers)
    isr = [leader, *_some(rng, joined)]
    return rng.randint(start, end), dict(sorted(ends.items())), rng.sample(isr, len(isr)), sorted((leader, *joined)), rng.randint(1, 4)


def _lag(rng: Random) -> tuple[Any, ...]:
    end, limit = _start(rng) + rng.randrange(5), rng.choice((100, 550, 10_000, 30_000))
    follower = rng.choice((-1, 0, end, end - 1, rng.randint(0, end)))
    return follower, end, rng.choice((0, limit - 1, limit, limit + 1, rng.randrange(3 * limit))), limit


def _join(rng: Random) -> tuple[Any, ...]:
    start = _start(rng)
    return tuple(rng.choice((0, *range(start, start + 8))) for _ in range(3))


def _election(rng: Random) -> tuple[Any, ...]:
    ids = _ids(rng, 7)
    isr = _some(rng, ids) if rng.random() < 0.6 else []
    return _some(rng, ids), isr, _some(rng, [each for each in ids if each not in isr])


def _truncation(rng: Random) -> tuple[Any, ...]:
    first_epoch, first = _start(rng), _start(rng)
    epochs = sorted(rng.sample(range(first_epoch, first_epoch + 10), rng.randint(1, 7)))
    starts = dict(zip(epochs, accumulate((rng.randint(1, 3) for _ in epochs), initial=first), strict=False))
    end, leader_epoch = starts[epochs[-1]] + rng.randrange(4), rng.randint(first_epoch, epochs[-1])
    leader_end = rng.randint(first, end + 3)
    if leader_epoch == epochs[-1] and leader_end >= end:  # The logs do not diverge.
        return _truncation(rng)
    common_end = min(end, leader_end, *(start for epoch, start in starts.items() if epoch > leader_epoch))
    return starts, end, rng.randint(first, common_end), leader_epoch, leader_end


def _sequence(rng: Random) -> tuple[Any, ...]:
    first = rng.choice((0, 0, 1, 250, 2**16 - 5, 2**30 - 5, 2**31 - rng.randint(1, 12)))
    bounds = list(accumulate((rng.randint(1, 4) for _ in range(rng.randint(0, 5))), initial=first))
    recent = [Batch(start % 2**31, (end - 1) % 2**31) for start, end in pairwise(bounds)]
    base = rng.choice((0, bounds[-1], *bounds, rng.randint(first - 4, bounds[-1] + 4)))
    return *rng.choice([(base % 2**31, (base + rng.randrange(6)) % 2**31)] * 6 + recent), recent


_GENERATORS = {
    "grant_vote": _vote,
    "check_append": _append,
    "advance_commit_index": _commit,
    "advance_high_watermark": _high_watermark,
    "is_lagging": _lag,
    "may_join_isr": _join,
    "elect_leader": _election,
    "truncation_offset": _truncation,
    "check_sequence": _sequence,
}
