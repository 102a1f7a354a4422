"""The default faults for an application, aimed at the partitions, groups and transactions that it uses.

Random faults rarely expose a weak producer: followers on one machine are hardly ever behind, and a request is hardly ever in flight. So
a run begins by dropping Produce responses and by crashing a leader whose followers lag, and repeats that between the seed's other faults.
"""

from __future__ import annotations

import itertools
import math
from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from random import Random

from jepsen_like.application.observations import Observations, Partition, grouped
from raftkafka.cluster.faults.plans import MAX_STEPS, Step
from raftkafka.faults.parser import parse_fault

SESSION_TIMEOUT_MS = 2_500
"""The brokers' session timeout. It lets a leader that has lost its followers acknowledge records for longer than `LAG_MS`."""
LAG_MS = 1_500
"""Long enough to catch a producer that sends one batch per second, such as Apache Kafka's console producer."""
QUIET_S = 1.0
MAX_CRASHES_PER_ROUND = 3
OTHERS_PER_ROUND = 2
_RECENT_S = 1.2

_Timed = tuple[str, float]
"""A fault and its duration in seconds."""


def first_faults(seen: Observations, *, seed: int, failover_s: float = 0.0) -> tuple[Step, ...]:
    """Returns the faults that expose weak producers. `failover_s` is added to faults that the cluster detects only by a timeout."""
    rng = Random(f"first faults {seed}")
    return _steps(_against_producers(seen, rng, failover_s), rng, from_s=0.0, until_s=math.inf)


def further_faults(seen: Observations, *, seed: int, time_s: float, failover_s: float = 0.0) -> tuple[Step, ...]:
    """Returns the faults for the rest of the run. They are planned later, so that they also reach clients that were slow to start."""
    rng = Random(f"further faults {seed}")
    silent_s = SESSION_TIMEOUT_MS / 1000 + 1 + failover_s
    others = [("pause {}", silent_s), ("isolate {}", silent_s), ("stop {}", 1.0)]
    if seen.member_events:
        others.append(("kill group-coordinator", 1.5 + failover_s))
    if any(each.header.is_transactional for each in seen.sends):
        others.append(("kill transaction-coordinator", 1.5 + failover_s))
    shuffled, leaders = itertools.cycle(rng.sample(others, len(others))), _leaders(seen)
    against_producers = _against_producers(seen, rng, failover_s)

    def rounds() -> Iterator[_Timed]:
        while True:
            yield from ((text.format(rng.choice(leaders)), seconds) for text, seconds in itertools.islice(shuffled, OTHERS_PER_ROUND))
            yield from reversed(against_producers)

    return _steps(rounds(), rng, from_s=QUIET_S, until_s=time_s)


def _steps(faults: Iterable[_Timed], rng: Random, *, from_s: float, until_s: float) -> tuple[Step, ...]:
    steps: list[Step] = []
    for text, duration_s in itertools.islice(faults, MAX_STEPS):
        if from_s >= until_s:
            break
        steps.append(Step(at_s=from_s, duration_s=duration_s, fault=parse_fault(text), seed=rng.randrange(1 << 32), lane=0))
        from_s += duration_s + QUIET_S
    return tuple(steps)


def _against_producers(seen: Observations, rng: Random, failover_s: float) -> list[_Timed]:
    targets = [_leader_of(each) for each in _weakly_acknowledged(seen)[:MAX_CRASHES_PER_ROUND]] or [rng.choice(_leaders(seen))]
    crashes = [(f"kill-with-lag {each} {LAG_MS} ms", LAG_MS / 1000 + 1.5 + failover_s) for each in targets]
    return [("drop-response all api=Produce", 1.5), *crashes] if seen.sends else crashes


def _leaders(seen: Observations) -> list[str]:
    used = {each.partition for each in seen.sends} | {each.partition for each in seen.positions}
    return [_leader_of(each) for each in sorted(used & {each.partition for each in seen.leaderships})] or ["leader"]


def _weakly_acknowledged(seen: Observations) -> Sequence[Partition]:
    """Returns the busiest recent partition of each client that does not use acks=all, but only one partition of each leader."""
    chosen: dict[int, Partition] = {}
    for sends in grouped((each for each in seen.sends if each.acks != -1 and each.offset is not None), lambda each: each.client).values():
        recent = Counter((each.connection.broker.node_id, each.partition) for each in sends if each.at_s >= sends[-1].at_s - _RECENT_S)
        if not any(node_id in chosen for node_id, _ in recent):
            node_id, partition = recent.most_common(1)[0][0]
            chosen[node_id] = partition
    return sorted(chosen.values())


def _leader_of(partition: Partition) -> str:
    return f"leader:{partition.topic}:{partition.number}"
