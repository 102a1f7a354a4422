"""Injects faults into real processes from a script in the simulator's plan format, for example `1200 ms +300 kill n2`.

Faults may overlap, as in the simulator. A node restarts when the last fault that keeps it down has ended, and the active network faults are
combined.

Invariant: faults that would need root privileges (power loss, disk failure, clock skew, withheld bytes) are rejected before anything is
started. They are never replaced by an approximation.
"""

from __future__ import annotations

import heapq
import random
import threading
from collections.abc import Callable, Iterator, Mapping, Sequence
from itertools import pairwise

import attrs

from jepsen_like.chaos.nemesis import Nemesis
from jepsen_like.chaos.proxy import Pair
from jepsen_like.chaos.recording import Recording
from jepsen_like.chaos.systems import Cluster

AFTER_THE_LAST_S = 5.0
"""A scripted run continues for this long after its last fault."""


class UnsupportedFault(ValueError):
    """A fault in the script cannot be injected into real processes."""


@attrs.frozen(kw_only=True)
class Step:
    """One fault of a script. `nodes` is empty if it affects all nodes. `text` is its line in the script."""

    at_s: float
    duration_s: float
    fault: str
    nodes: tuple[int, ...] = ()
    amount: int = 0
    text: str = ""


@attrs.frozen(kw_only=True)
class Effect:
    """The conditions that a fault maintains while it is active."""

    down: frozenset[int] = frozenset()
    paused: frozenset[int] = frozenset()
    cuts: frozenset[Pair] = frozenset()
    delays_ms: Mapping[Pair, int] = attrs.field(factory=dict)


# --- the faults; each is resolved against the cluster's state when it starts


def _kill(cluster: Cluster, step: Step) -> Effect:
    victims = step.nodes or tuple(cluster.node_ids)
    cluster.kill(victims)
    return Effect(down=frozenset(victims))


def _stop(cluster: Cluster, step: Step) -> Effect:
    cluster.stop(step.nodes)
    return Effect(down=frozenset(step.nodes))


def _pause(cluster: Cluster, step: Step) -> Effect:
    cluster.pause(step.nodes)
    return Effect(paused=frozenset(step.nodes))


def _isolated(cluster: Cluster, inside: Sequence[int]) -> Effect:
    """Isolates these nodes, which still reach each other, from all other nodes."""
    return Effect(cuts=_both_ways([(node, other) for node in inside for other in cluster.node_ids if other not in inside]))


def _isolate_leader(cluster: Cluster, step: Step) -> Effect:
    """Isolates a partition leader. `amount` is an index into the partitions that currently have a leader."""
    view = cluster.view()
    leaders = [each.leader_id for each in view.partitions if each.leader_id >= 0] if view is not None else []
    return _isolated(cluster, [leaders[step.amount % len(leaders)]] if leaders else [])


def _isolate_controller(cluster: Cluster, _step: Step) -> Effect:
    view = cluster.view()
    return _isolated(cluster, [view.quorum.leader_id] if view is not None and view.quorum.leader_id >= 0 else [])


def _ring(cluster: Cluster, step: Step) -> Effect:
    """Lets each node reach only its two neighbours. `amount` seeds the order of the ring."""
    order = list(cluster.node_ids)
    random.Random(step.amount).shuffle(order)
    near = _both_ways([*pairwise(order), (order[-1], order[0])])
    return Effect(cuts=frozenset((one, other) for one in order for other in order if one != other and (one, other) not in near))


def _bridge(cluster: Cluster, step: Step) -> Effect:
    """Splits the other nodes into two halves that reach the bridge node, but not each other."""
    others = [each for each in cluster.node_ids if each not in step.nodes]
    half = len(others) // 2
    return Effect(cuts=_both_ways([(one, other) for one in others[:half] for other in others[half:]]))


def _from(cluster: Cluster, step: Step) -> frozenset[Pair]:
    """Returns all outbound links of the step's node."""
    return frozenset((step.nodes[0], other) for other in cluster.node_ids if other != step.nodes[0])


def _both_ways(pairs: Sequence[Pair]) -> frozenset[Pair]:
    return frozenset(pair for one, other in pairs for pair in ((one, other), (other, one)))


SCRIPTED_FAULTS: Mapping[str, Callable[[Cluster, Step], Effect]] = {
    "kill": _kill,
    "kill-all": _kill,
    "stop": _stop,
    "pause": _pause,
    "cut": lambda _, step: Effect(cuts=_both_ways([(step.nodes[0], step.nodes[1])])),
    "cut-one-way": lambda _, step: Effect(cuts=frozenset({(step.nodes[0], step.nodes[1])})),
    "slow-network": lambda _, step: Effect(delays_ms={(step.nodes[0], step.nodes[1]): step.amount}),
    "isolate": lambda cluster, step: _isolated(cluster, step.nodes),
    "isolate-in": lambda cluster, step: Effect(cuts=frozenset((other, one) for one, other in _from(cluster, step))),
    "isolate-out": lambda cluster, step: Effect(cuts=_from(cluster, step)),
    "isolate-leader": _isolate_leader,
    "isolate-controller": _isolate_controller,
    "minority": lambda cluster, step: _isolated(cluster, step.nodes),
    "ring": _ring,
    "bridge": _bridge,
}
"""The simulator's faults that also work on real processes. `rolling-restart` is expanded into a stop of each node."""


def steps_of(script: Sequence[Step], *, node_ids: Sequence[int]) -> tuple[Step, ...]:
    """Returns the script's steps in order of time, with each rolling restart expanded into `stop` steps.

    Raises `UnsupportedFault` if a step names an unknown node, or a fault that only the simulator supports.
    """
    steps: list[Step] = []
    for step in script:
        missing = [node_id for node_id in step.nodes if node_id not in node_ids]
        if missing:
            raise UnsupportedFault(f"{step.text!r}: the cluster has no node {missing[0]}. Its nodes are {', '.join(map(str, node_ids))}.")
        if step.fault == "rolling-restart":
            steps += _rolling(step, node_ids)
        elif step.fault in SCRIPTED_FAULTS:
            steps.append(step)
        else:
            raise UnsupportedFault(
                f"{step.text!r}: {step.fault} works only in the simulator. "
                f"Real processes support {', '.join(SCRIPTED_FAULTS)} and rolling-restart."
            )
    return tuple(sorted(steps, key=lambda step: step.at_s))


def _rolling(step: Step, node_ids: Sequence[int]) -> Iterator[Step]:
    """Stops each node in turn for `amount` ms, with an equally long quiet period in between."""
    each_s = step.amount / 1000
    for index, node_id in enumerate(node_ids):
        after_s = 2 * index * each_s
        if after_s < step.duration_s:
            duration_s = min(each_s, step.duration_s - after_s)
            yield attrs.evolve(step, at_s=step.at_s + after_s, duration_s=duration_s, fault="stop", nodes=(node_id,))


class ScriptedNemesis(threading.Thread):
    """Executes a script. It has the same interface as `Nemesis`."""

    def __init__(self, *, cluster: Cluster, steps: Sequence[Step], recording: Recording, stop: threading.Event) -> None:
        super().__init__(name="script", daemon=True)
        self.error: BaseException | None = None
        self._nemesis = Nemesis(cluster=cluster, plan=(), recording=recording, stop=stop)
        self._cluster = cluster
        self._steps = steps
        self._recording = recording
        self._stop_event = stop
        self._active: dict[int, tuple[Step, Effect]] = {}
        self.heal = self._nemesis.heal
        self.log = self._nemesis.log
        self.crashes = self._nemesis.crashes

    @property
    def active_fault(self) -> str:
        return ", ".join(step.text for step, _ in list(self._active.values()))

    def run(self) -> None:
        """Starts and ends each step at its time, until all steps are complete or the run ends."""
        moments = [(step.at_s, number, True) for number, step in enumerate(self._steps)]
        heapq.heapify(moments)
        try:
            while moments:
                at_s, number, begins = heapq.heappop(moments)
                if self._stop_event.wait(max(0.0, at_s - self._recording.elapsed_s())):
                    return
                if begins:
                    heapq.heappush(moments, (at_s + self._steps[number].duration_s, number, False))
                    self._begin(number)
                else:
                    self._end(number)
        except BaseException as error:
            self.error = error

    def _begin(self, number: int) -> None:
        step = self._steps[number]
        if not any(effect.down for _, effect in self._active.values()):
            self._nemesis.restart_crashed()
        self._recording.nemesis(step.fault, {"fault": step.fault, "nodes": list(step.nodes), "phase": "begin"})
        self._active[number] = (step, SCRIPTED_FAULTS[step.fault](self._cluster, step))
        self._shape()
        self._nemesis.note(step.text)

    def _end(self, number: int) -> None:
        step, effect = self._active.pop(number)
        held = [other for _, other in self._active.values()]
        self._cluster.resume(sorted(effect.paused.difference(*(other.paused for other in held))))
        self._cluster.start(sorted(effect.down.difference(*(other.down for other in held))))
        self._shape()
        self._nemesis.note(f"{step.text}: over")
        value = {"fault": step.fault, "nodes": list(step.nodes), "phase": "end", "text": step.text}
        self._recording.nemesis(step.fault, value)

    def _shape(self) -> None:
        """Applies the combined network faults of all active steps."""
        effects = [effect for _, effect in self._active.values()]
        delays: dict[Pair, int] = {}
        for effect in effects:
            delays.update(effect.delays_ms)
        cuts = frozenset[Pair]().union(*(effect.cuts for effect in effects))
        if cuts != self._cluster.cuts or delays != self._cluster.delays_ms:
            self._cluster.shape(cuts=cuts, delays_ms=delays)
