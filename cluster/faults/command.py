"""`raftkafka cluster inject`: runs a fault or a plan on a cluster from `raftkafka cluster up`, and prints what happens.

Invariant: when the command ends, even by Ctrl-C or SIGTERM, its faults are removed. Only a `wall-clock-jump` stays until `cluster heal`.
If the command is killed, `cluster heal` undoes its faults from the journal.
"""

from __future__ import annotations

import signal
import threading
import time
from collections.abc import Callable, Sequence

from raftkafka.cluster.faults.active_fault import FaultRecord
from raftkafka.cluster.faults.injector import Injector
from raftkafka.cluster.faults.journal import Journal
from raftkafka.cluster.faults.plans import KAFKA_FAILOVER_S, Step
from raftkafka.cluster.faults.runner import PlanRunner
from raftkafka.cluster.folder.node_files import settings_of
from raftkafka.cluster.hints import advise
from raftkafka.cluster.layout import ClusterError, ClusterLayout
from raftkafka.cluster.nodes import Nodes
from raftkafka.cluster.options.settings import is_like_kafka
from raftkafka.launcher import fault_signal_ignored


def inject(layout: ClusterLayout, steps: Sequence[Step], *, say: Callable[[str], None]) -> None:
    """Executes the steps. Raises `ClusterError` if one failed or has not recovered, or if none could be injected."""
    stop = threading.Event()
    printer = _Printer(say, stop)
    injector = Injector(Nodes(layout), journal=Journal(layout.directory), on_begin=printer.began)
    if not injector.responsive_nodes():
        raise ClusterError(f"no node of cluster {layout.name} is running. Start it with `{advise(layout.name, 'cluster')}`.")
    injector.excuse_unhealthy_nodes()
    handlers = {number: signal.signal(number, lambda *_: stop.set()) for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)}
    try:
        with fault_signal_ignored():
            PlanRunner(injector, printer, stop=stop).run(steps)
    finally:
        injector.remove(injector.faults)
        for number, handler in handlers.items():
            signal.signal(number, handler)
    if injector.conditions.clock_offsets_ms:
        say(f"The wall clock stays shifted until `{advise(layout.name, 'heal')}`.")
    if printer.has_failed or not (printer.has_begun or stop.is_set()):
        raise ClusterError(f"not every fault {'was completed and has recovered' if printer.has_begun else 'could be injected'}.")


def failover_s(layout: ClusterLayout) -> float:
    """Returns the time by which a scenario's failures must be lengthened, so that this cluster detects them."""
    return KAFKA_FAILOVER_S if is_like_kafka(settings_of(layout.nodes[0])) else 0.0


class _Printer:
    """Implements `runner.Observer`."""

    def __init__(self, say: Callable[[str], None], stop: threading.Event) -> None:
        self.has_begun = self.has_failed = False
        self._say = say
        self._stop = stop
        self._start_s = time.monotonic()

    def began(self, record: FaultRecord) -> None:
        self.has_begun = True
        self._line(record.beginning)

    def before_step(self) -> None:
        pass

    def failed(self, step: Step, error: ClusterError, *, has_begun: bool) -> None:
        self.has_failed |= has_begun
        self._line(f"{step.fault.kind}: {'not completed' if has_begun else 'skipped'}: {error}")

    def over(self, record: FaultRecord) -> None:
        self.has_failed |= record.recovered_s is None and not self._stop.is_set()
        self._line(record.outcome)

    def _line(self, text: str) -> None:
        try:
            self._say(f"{time.monotonic() - self._start_s:5.1f} s  {text}")
        except OSError:  # The reader has closed the pipe, but the fault must still be removed.
            self._stop.set()
