"""The default faults for an application, aimed at the partitions, groups and transactions that it uses.

Random faults rarely expose a weak producer: followers on one machine are hardly ever behind, and a request is hardly ever in flight. So
a run begins by rejecting requests and dropping responses, aborting transactions, and crashing a leader whose followers lag, and each
coordinator. It repeats the drop and the crashes between the seed's other faults.
"""

from __future__ import annotations

import itertools
import math
import re
from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from random import Random

import attrs

from jepsen_like.application.observations import Observations, Partition, Send, grouped
from raftkafka.cluster.faults.plans import MAX_STEPS, Step
from raftkafka.faults.kinds import Runtime
from raftkafka.faults.parser import parse_fault

SESSION_TIMEOUT_MS = 2_500
"""The brokers' session timeout. It lets a leader that has lost its followers acknowledge records for longer than `LAG_MS`."""
LAG_MS = 1_500
"""Long enough to catch a producer that sends one batch per second, such as Apache Kafka's console producer."""
QUIET_S = 1.0
MAX_CRASHES_PER_ROUND = 3
OTHERS_PER_ROUND = 3
DOWN_S = 0.3
REJECTING_S = 2.5
MAX_AIMED_CLIENTS = 3
COMMIT_CRASHES = 3
"""The brokers cannot hold back an output that goes elsewhere. A single crash may come just when the application's buffer is empty."""
_RECENT_S = 1.2
_RUNNING_S = 4.0
"""A client id that has sent nothing for this long may belong to a process that the run has killed."""

_Timed = tuple[str, float]
"""A fault and its duration in seconds."""


def first_faults(seen: Observations, *, seed: int, failover_s: float = 0.0) -> tuple[Step, ...]:
    """Returns the faults that every run gets. `failover_s` is added to faults that the cluster detects only by a timeout."""
    rng = Random(f"first faults {seed}")
    rejections = _rejections(seen, rng)
    faults = [*_aborts(seen), *_against_producers(seen, rng, failover_s), *_coordinator_crashes(seen, failover_s)]
    return (*rejections, *_steps(faults, rng, from_s=REJECTING_S + QUIET_S if rejections else 0.0, until_s=math.inf))


def instance_faults(seen: Observations, *, seed: int) -> tuple[Step, ...]:
    """Returns the faults of instances. The pause is last, because a restart would revive a client that it has stopped."""
    rng = Random(f"instance faults {seed}")
    has_transactions = any(each.header.is_transactional for each in seen.sends)
    commits_alone = any(not each.is_transactional for each in seen.commits) or (
        seen.member_events and not has_transactions and not seen.shares
    )
    faults = ["kill-instance at=commit"] * (1 if seen.sends else COMMIT_CRASHES) + ["kill-instance at=output"] if commits_alone else []
    if has_transactions:
        faults.append("kill-instance at=transaction")
    elif not faults:
        faults.append("kill-instance at=fetch" if seen.shares else "kill-instance")
    faults += ["kill-instance at=rebalance" if seen.member_events else "restart-instance"]
    ordered = [*rng.sample(faults, len(faults)), "pause-instance at=fetch" if seen.member_events else "pause-instance"]
    steps = _steps(((each, DOWN_S) for each in ordered), rng, from_s=0.0, until_s=math.inf)
    return (*steps[:-1], attrs.evolve(steps[-1], duration_s=DOWN_S if seen.member_events else 3.0))


def further_faults(seen: Observations, *, seed: int, time_s: float, failover_s: float = 0.0) -> tuple[Step, ...]:
    """Returns the faults for the rest of the run. They are planned later, so that they also reach clients that were slow to start."""
    rng = Random(f"further faults {seed}")
    silent_s = SESSION_TIMEOUT_MS / 1000 + 1 + failover_s
    others = [("pause {}", silent_s), ("isolate {}", silent_s), ("stop {}", 1.0)]
    shuffled = itertools.cycle([*rng.sample(others, len(others)), *_coordinator_crashes(seen, failover_s)])
    leaders = _leaders(seen)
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
        steps.append(_step(text, from_s, duration_s, rng, lane=0))
        from_s += duration_s + QUIET_S
    return tuple(steps)


def _step(text: str, at_s: float, duration_s: float, rng: Random, *, lane: int | None) -> Step:
    return Step(at_s=at_s, duration_s=duration_s, fault=parse_fault(text, Runtime.APPLICATION), seed=rng.randrange(1 << 32), lane=lane)


def _rejections(seen: Observations, rng: Random) -> list[Step]:
    """Rejects single requests while the responses are slow, so that later requests are in flight and can overtake the retries."""
    clients = _client_options(seen, seen.sends)
    slow = [_step("delay-responses all 400 ms api=Produce", 0.0, REJECTING_S, rng, lane=None)] if clients else []
    rejected = "inject-error all api=Produce error=NOT_ENOUGH_REPLICAS times=1"
    return slow + [_step(f"{rejected} {client}", at_s, 1.0, rng, lane=None) for at_s in (0.2, 1.3) for client in clients]


def _aborts(seen: Observations) -> list[_Timed]:
    """Returns errors after which a transaction must abort. Those of a mere producer leave records behind that a consumer must skip."""
    sends = [each for each in seen.sends if each.header.is_transactional]
    commits = [each for each in seen.commits if each.is_transactional]
    faults = [
        f"inject-error all api=Produce topic={sends[-1].partition.topic} error=UNKNOWN_SERVER_ERROR times=1 {client}"
        + ("" if commits else " execute=true")
        for client in _client_options(seen, sends[-1:])
    ]
    if any(each.is_member for each in commits):
        faults.append("inject-error all api=TxnOffsetCommit error=ILLEGAL_GENERATION times=1")
    return [(each, 1.5) for each in faults]


def _coordinator_crashes(seen: Observations, failover_s: float) -> list[_Timed]:
    used = {"group": bool(seen.member_events), "transaction": any(each.header.is_transactional for each in seen.sends)}
    return [(f"kill {name}-coordinator", 1.5 + failover_s) for name, is_used in used.items() if is_used]


def _client_options(seen: Observations, sends: Sequence[Send]) -> list[str]:
    """Returns the option that selects each of the busiest client ids. It is empty for an id that a plan cannot hold."""
    recent = (each for each in sends if each.at_s > sends[-1].at_s - _RUNNING_S)
    ids = Counter(seen.identity(each.client).client_id for each in recent).most_common(MAX_AIMED_CLIENTS)
    return list(dict.fromkeys(f"client={each}" if re.fullmatch(r"[\w.:/@-]{1,200}", each) else "" for each, _ in ids))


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
