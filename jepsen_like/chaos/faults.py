"""The faults that a chaos run can inject. Each is a function that injects the fault, and returns a description and an undo function.

To add a fault, write a function `(cluster, rng) -> ActiveFault` and list it in `FAULTS`. The `nemesis` calls it, waits, and undoes it.

Invariants
- All randomness comes from the given generator, so a seed always selects the same faults. Which node leads at that moment is up to the
  cluster.
- Except for "kill-all", a fault leaves a connected majority of nodes running, or at least overlapping majorities. So the guarantees of
  min.insync.replicas must hold, and the cluster should usually stay available.
"""

from __future__ import annotations

import difflib
from collections.abc import Callable, Mapping, Sequence
from random import Random

import attrs

from jepsen_like.chaos.proxy import Pair
from jepsen_like.chaos.systems import Cluster

MAX_DELAY_MS = 300
NO_FAULTS = "none"


class UnknownFault(ValueError):
    """There is no fault of this name. The message suggests the closest match."""


@attrs.frozen(kw_only=True)
class ActiveFault:
    """An injected fault: the affected nodes, a description, and the function that ends it."""

    nodes: Sequence[int]
    text: str
    undo: Callable[[], None]


Begin = Callable[[Cluster, Random], ActiveFault]


@attrs.frozen
class Fault:
    """A kind of fault. `duration_s` holds its minimum and maximum duration."""

    sentence: str
    begin: Begin
    duration_s: tuple[float, float] = (4.0, 10.0)


def faults_named(text: str) -> tuple[str, ...]:
    """Parses a comma-separated list of fault names. `NO_FAULTS` gives an empty list. Raises `UnknownFault` for an invalid name."""
    names = tuple(name.strip().lower() for name in text.split(",") if name.strip())
    if names == (NO_FAULTS,):
        return ()
    for name in names:
        if name not in FAULTS:
            near = difflib.get_close_matches(name, FAULTS, n=1, cutoff=0.5)
            hint = f"Did you mean {near[0]}? " if near else ""
            raise UnknownFault(f"there is no fault {name!r}. {hint}The faults are: {', '.join(FAULTS)}.")
    if not names:
        raise UnknownFault(f"no fault is named. The faults are: {', '.join(FAULTS)}.")
    return names


# --- choosing a target


def _victim(cluster: Cluster, rng: Random) -> tuple[int, str]:
    """Returns the id and a description of a random node, a partition leader, or the active controller."""
    kind = rng.choice(("any", "leader", "controller"))
    anyone = rng.choice(cluster.node_ids)
    place = rng.random()
    view = cluster.view() if kind != "any" else None
    if view is not None and kind == "controller" and view.quorum.leader_id in cluster.node_ids:
        return view.quorum.leader_id, f"node {view.quorum.leader_id}, the active controller"
    if view is not None and kind == "leader":
        led = [each for each in view.partitions if each.leader_id in cluster.node_ids and not each.topic.startswith("__")]
        if led:
            chosen = led[int(place * len(led))]
            return chosen.leader_id, f"node {chosen.leader_id}, which leads {chosen.topic}-{chosen.partition}"
    return anyone, f"node {anyone}"


# --- processes


def _kill(cluster: Cluster, rng: Random) -> ActiveFault:
    node_id, what = _victim(cluster, rng)
    cluster.kill([node_id])
    return ActiveFault(nodes=[node_id], text=f"kill {what}", undo=lambda: cluster.start([node_id]))


def _kill_all(cluster: Cluster, _rng: Random) -> ActiveFault:
    cluster.kill(cluster.node_ids)
    return ActiveFault(nodes=cluster.node_ids, text="kill all nodes at once", undo=lambda: cluster.start(cluster.node_ids))


def _pause(cluster: Cluster, rng: Random) -> ActiveFault:
    node_id, what = _victim(cluster, rng)
    cluster.pause([node_id])
    return ActiveFault(nodes=[node_id], text=f"pause {what}", undo=lambda: cluster.resume([node_id]))


def _stop(cluster: Cluster, rng: Random) -> ActiveFault:
    node_id, what = _victim(cluster, rng)
    cluster.stop([node_id])
    return ActiveFault(nodes=[node_id], text=f"gracefully shut down {what}", undo=lambda: cluster.start([node_id]))


def _rolling(cluster: Cluster, rng: Random) -> ActiveFault:
    """Stops the first node. The undo function starts it again, and then restarts the other nodes one at a time."""
    order = rng.sample(cluster.node_ids, len(cluster.node_ids))
    cluster.stop(order[:1])

    def undo() -> None:
        cluster.start(order[:1])
        for node_id in order[1:]:
            _wait_unfenced(cluster)
            cluster.stop([node_id])
            cluster.start([node_id])

    return ActiveFault(nodes=order, text=f"restart nodes {_list(order)} one after the other", undo=undo)


def _wait_unfenced(cluster: Cluster) -> None:
    from jepsen_like.chaos.systems import wait_until

    wait_until(cluster.is_healthy, timeout_s=30)


# --- the network


def _cut(cluster: Cluster, pairs: Sequence[Pair], nodes: Sequence[int], text: str) -> ActiveFault:
    cluster.shape(cuts=pairs)
    return ActiveFault(nodes=nodes, text=text, undo=cluster.shape)


def _both(a: int, others: Sequence[int]) -> list[Pair]:
    return [pair for b in others if b != a for pair in ((a, b), (b, a))]


def _isolate(cluster: Cluster, rng: Random) -> ActiveFault:
    node_id, what = _victim(cluster, rng)
    return _cut(cluster, _both(node_id, cluster.node_ids), [node_id], f"isolate {what}")


def _isolate_leader(cluster: Cluster, rng: Random) -> ActiveFault:
    anyone = rng.choice(cluster.node_ids)
    place = rng.random()
    view = cluster.view()
    led = sorted({each.leader_id for each in view.partitions if each.leader_id in cluster.node_ids}) if view else []
    node_id = led[int(place * len(led))] if led else anyone
    return _cut(cluster, _both(node_id, cluster.node_ids), [node_id], f"isolate node {node_id}, a partition leader")


def _pair(cluster: Cluster, rng: Random) -> ActiveFault:
    a, b = rng.sample(cluster.node_ids, 2) if len(cluster.node_ids) > 1 else (1, 1)
    return _cut(cluster, _both(a, [b]), [a, b], f"drop the traffic between nodes {a} and {b}; the others still reach both (a bridge)")


def _one_way(cluster: Cluster, rng: Random) -> ActiveFault:
    node_id, what = _victim(cluster, rng)
    others = [each for each in cluster.node_ids if each != node_id]
    if rng.random() < 0.5:
        others = others[: 1 + int(rng.random() * len(others))]
    if rng.random() < 0.5:
        pairs, text = [(node_id, each) for each in others], f"drop the outbound traffic to {_list(others)} of {what}"
    else:
        pairs, text = [(each, node_id) for each in others], f"drop the inbound traffic from {_list(others)} to {what}"
    return _cut(cluster, pairs, [node_id, *others], text)


def _ring(cluster: Cluster, rng: Random) -> ActiveFault:
    """Lets each node reach a different majority. With three nodes one link is dropped. With five, each node reaches its two neighbours."""
    order = rng.sample(cluster.node_ids, len(cluster.node_ids))
    count = len(order)
    reach = count // 2 // 2 + (count // 2) % 2
    pairs = [
        (order[i], order[j]) for i in range(count) for j in range(count) if i != j and min((i - j) % count, (j - i) % count) > max(1, reach)
    ]
    if not pairs:
        return _pair(cluster, rng)
    return _cut(cluster, pairs, order, f"a ring of majorities: {_list(order)}, each reaches its neighbours only")


def _halves(cluster: Cluster, rng: Random) -> ActiveFault:
    order = rng.sample(cluster.node_ids, len(cluster.node_ids))
    minority = sorted(order[: (len(order) - 1) // 2])
    majority = [each for each in cluster.node_ids if each not in minority]
    pairs = [pair for each in minority for pair in _both(each, majority)]
    return _cut(cluster, pairs, minority, f"isolate {_list(minority)} from {_list(majority)}")


_PARTITIONS: tuple[Begin, ...] = (_isolate, _isolate_leader, _pair, _one_way, _ring, _halves)


def _any_partition(cluster: Cluster, rng: Random) -> ActiveFault:
    return rng.choice(_PARTITIONS)(cluster, rng)


def _delay(cluster: Cluster, rng: Random) -> ActiveFault:
    node_id, what = _victim(cluster, rng)
    delays: dict[Pair, int] = {}
    for pair in _both(node_id, cluster.node_ids):
        delays[pair] = rng.randint(10, MAX_DELAY_MS)
    cluster.shape(delays_ms=delays)
    longest = max(delays.values(), default=0)
    return ActiveFault(nodes=[node_id], text=f"add up to {longest} ms of delay to the traffic of {what}", undo=cluster.shape)


def _list(node_ids: Sequence[int]) -> str:
    return ", ".join(map(str, node_ids))


FAULTS: Mapping[str, Fault] = {
    "kill": Fault("crash a node with SIGKILL (any, a partition leader, or the active controller), and restart it later", _kill),
    "kill-all": Fault("crash all nodes at once and restart them; the page cache survives", _kill_all, (1.0, 3.0)),
    "pause": Fault("pause a node with SIGSTOP, and resume it later", _pause, (3.0, 15.0)),
    "stop": Fault("shut a node down gracefully, and restart it later", _stop, (1.0, 6.0)),
    "rolling": Fault("restart every node gracefully, one after the other", _rolling, (1.0, 3.0)),
    "partition": Fault("one of the network partitions below, chosen at random each time", _any_partition, (5.0, 15.0)),
    "isolate": Fault("isolate a node from all others", _isolate, (5.0, 15.0)),
    "isolate-leader": Fault("isolate a partition leader from all others", _isolate_leader, (5.0, 15.0)),
    "bridge": Fault("drop the traffic between two nodes; the others reach both", _pair, (5.0, 15.0)),
    "one-way": Fault("drop only the outbound or only the inbound traffic of a node", _one_way, (5.0, 15.0)),
    "ring": Fault("let every node reach a different majority", _ring, (5.0, 15.0)),
    "halves": Fault("isolate a minority from the majority", _halves, (5.0, 15.0)),
    "delay": Fault(f"delay a node's traffic by 10 to {MAX_DELAY_MS} ms, differently on each link", _delay, (5.0, 15.0)),
}

DEFAULT_FAULTS = "kill,pause,stop,rolling,partition,delay,kill-all"
