"""Injects the faults of an application's run in several plans, and keeps one record of all of them."""

from __future__ import annotations

import threading
import time
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import Any

import attrs

from jepsen_like.application.observations import FaultSpan
from jepsen_like.chaos.nemesis import Nemesis, save_plan
from jepsen_like.chaos.reporting.progress import ProgressLine
from jepsen_like.chaos.run import ChaosError
from jepsen_like.html_page import printable
from raftkafka.base.atomic_files import write_atomically
from raftkafka.cluster.faults.active_fault import ActiveFault
from raftkafka.cluster.faults.plans import Step
from raftkafka.cluster.nodes import Nodes


class FaultSchedule:
    """It is also the history of its nemeses, which need only a clock. That starts at `start_s`, like the times in the reports."""

    def __init__(self, cluster: Nodes, actions: Mapping[str, Callable[[ActiveFault], None]], line: ProgressLine, *, start_s: float) -> None:
        self._cluster = cluster
        self._actions = actions
        self._line = line
        self._start_s = time.monotonic() - (time.time() - start_s)
        self._first_plan_s: float | None = None
        self._stop = threading.Event()
        self._nemeses: list[Nemesis] = []
        self._shown = 0

    def elapsed_s(self) -> float:
        return time.monotonic() - self._start_s

    def nemesis(self, fault: str, value: Mapping[str, Any]) -> None:
        pass

    def begin(self, plan: Sequence[Step]) -> None:
        """Starts a plan whose times count from now. The previous one must be complete."""
        steps = [attrs.evolve(each, at_s=self.elapsed_s() + each.at_s) for each in plan]
        self._first_plan_s = self._first_plan_s or time.time()
        self._nemeses.append(Nemesis(cluster=self._cluster, plan=steps, recording=self, stop=self._stop, actions=self._actions))
        self._shown = 0
        self._nemeses[-1].start()

    def is_complete(self) -> bool:
        """Displays the progress of the current plan, and returns whether it is complete. Raises `ChaosError`."""
        nemesis = self._nemeses[-1]
        is_complete = not nemesis.is_alive()
        for text in nemesis.log[self._shown :]:
            self._line.say(printable(text))
            self._shown += 1
        self._line.show(self.elapsed_s(), f"{self.elapsed_s():8.1f} s  active: {printable(nemesis.active_fault) or 'no fault'}")
        if nemesis.error is not None:
            raise ChaosError(f"the fault injection failed with {nemesis.error!r}") from nemesis.error
        return is_complete

    def heal(self) -> None:
        """Ends all faults, and starts all nodes."""
        self._stop.set()
        for nemesis in self._nemeses[-1:]:
            nemesis.join()
            nemesis.heal()

    @property
    def crashes(self) -> list[str]:
        return [text for each in self._nemeses for text in each.crashes]

    @property
    def skipped(self) -> list[str]:
        return [text for each in self._nemeses for text in each.skipped]

    def spans(self) -> list[FaultSpan]:
        """Returns the faults so far. One whose recovery was not observed lasts until now."""
        records = sorted((record for each in self._nemeses for record in each.records), key=lambda each: each.began_s)
        return [
            FaultSpan(
                kind=each.kind,
                text=each.text,
                at_s=each.began_s,
                until_s=each.recovered_s or time.time(),
                nodes=each.nodes,
                instance=each.instance,
                missed=each.missed,
            )
            for each in records
        ]

    def save(self, directory: Path) -> None:
        """Writes the fault log and the plan that replays it."""
        write_atomically(directory / "faults.txt", "".join(f"{printable(text)}\n" for each in self._nemeses for text in each.log))
        save_plan(directory, [record for each in self._nemeses for record in each.records], start_s=self._first_plan_s or 0.0)
