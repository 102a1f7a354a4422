"""The nemesis (Jepsen's term for the fault injector): a random plan from a seed, and a thread that executes and records it.

Invariants
- The same seed, faults and duration give the same plan. One fault is active at a time, with a quiet period between faults.
- Every fault in the list occurs once before any is repeated.
- `heal` leaves every node running and the network intact, whichever fault was active.
"""

from __future__ import annotations

import threading
from collections.abc import Sequence
from random import Random

import attrs

from jepsen_like.chaos.faults import FAULTS, ActiveFault
from jepsen_like.chaos.recording import Recording
from jepsen_like.chaos.systems import Cluster

FIRST_AFTER_S = 5.0
QUIET_S = (2.0, 6.0)
QUIET_AT_THE_END_S = 3.0


@attrs.frozen(kw_only=True)
class PlannedFault:
    """A fault that starts `at_s` after the start of the run and lasts `duration_s`. `seed` selects its target."""

    at_s: float
    duration_s: float
    fault: str
    seed: int


def plan_faults(*, seed: int, faults: Sequence[str], time_s: float, interval_s: float | None = None) -> tuple[PlannedFault, ...]:
    """Returns the faults for a run of `time_s` seconds, in order of time. A very short run still gets one shortened fault.

    With `interval_s`, a fault begins in the middle of each interval and ends within it.
    """
    rng = Random(f"nemesis {seed}")
    planned: list[PlannedFault] = []
    bag: list[str] = []
    at_s = min(FIRST_AFTER_S, time_s / 4) if interval_s is None else min(interval_s, time_s) / 2
    end_s = time_s - min(QUIET_AT_THE_END_S, time_s / 4)
    while faults and at_s < end_s:
        if not bag:
            bag = rng.sample(list(faults), len(faults))
        fault = bag.pop()
        duration_s = min(rng.uniform(*FAULTS[fault].duration_s), end_s - at_s)
        if interval_s is not None:
            duration_s = min(duration_s, interval_s / 2)
        planned.append(PlannedFault(at_s=round(at_s, 1), duration_s=round(duration_s, 1), fault=fault, seed=rng.randrange(1 << 32)))
        at_s += duration_s + rng.uniform(*QUIET_S) if interval_s is None else interval_s
    return tuple(planned)


class Nemesis(threading.Thread):
    """Executes a fault plan.

    `active_fault` describes the current fault for the progress line, and `log` lists all actions. `crashes` lists the nodes that exited
    unexpectedly, which the history does not show.
    """

    def __init__(self, *, cluster: Cluster, plan: Sequence[PlannedFault], recording: Recording, stop: threading.Event) -> None:
        super().__init__(name="nemesis", daemon=True)
        self.active_fault = ""
        self.log: list[str] = []
        self.crashes: list[str] = []
        self.error: BaseException | None = None
        self._cluster = cluster
        self._plan = plan
        self._recording = recording
        self._stop_event = stop

    def run(self) -> None:
        """Injects the faults one after the other, until the plan is complete or the run ends."""
        try:
            late_s = 0.0
            for planned in self._plan:
                if self._wait_until(planned.at_s + late_s):
                    return
                self._one(planned)
                # A fault that overran postpones the later ones, which preserves the quiet periods.
                late_s = max(late_s, self._recording.elapsed_s() - planned.at_s - planned.duration_s)
        except BaseException as error:
            self.error = error

    def heal(self) -> None:
        """Removes all faults and starts all nodes. Call it at the end of a run, after the thread has finished."""
        self.restart_crashed()
        self._cluster.shape()
        self._cluster.resume(self._cluster.node_ids)
        self._cluster.start(self._cluster.node_ids)
        self.active_fault = ""
        self.note("heal: all nodes are running and connected")
        self._recording.nemesis("heal", {"fault": "heal", "nodes": self._cluster.node_ids, "phase": "end"})

    def _one(self, planned: PlannedFault) -> None:
        self.restart_crashed()
        fault = FAULTS[planned.fault]
        self.active_fault = planned.fault
        # The start is recorded before the injection, so that any delay it causes is attributed to this fault.
        self._recording.nemesis(planned.fault, {"fault": planned.fault, "nodes": [], "phase": "begin"})
        begun = fault.begin(self._cluster, Random(planned.seed))
        self.active_fault = begun.text
        self.note(f"{planned.fault}: {begun.text}")
        self._stop_event.wait(planned.duration_s)
        self._end(planned, begun)

    def restart_crashed(self) -> None:
        """Reports and restarts nodes that exited unexpectedly. Between faults, every node should be running."""
        for node_id in self._cluster.dead():
            self.crashes.append(
                f"Node {node_id} exited unexpectedly before {self._recording.elapsed_s():.0f} s; node{node_id}.log may say why."
            )
            self.note(f"node {node_id} exited unexpectedly; restarting it")
            self._cluster.start([node_id])

    def _end(self, planned: PlannedFault, begun: ActiveFault) -> None:
        begun.undo()
        self.note(f"{planned.fault}: over")
        value = {"fault": planned.fault, "nodes": list(begun.nodes), "phase": "end", "text": begun.text}
        self._recording.nemesis(planned.fault, value)
        self.active_fault = ""

    def _wait_until(self, at_s: float) -> bool:
        """Waits until this time of the run. Returns true if the run was stopped first."""
        return self._stop_event.wait(max(0.0, at_s - self._recording.elapsed_s()))

    def note(self, text: str) -> None:
        """Appends a line to the fault log."""
        self.log.append(f"{self._recording.elapsed_s():8.1f} s  {text}")
