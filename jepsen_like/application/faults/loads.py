"""The rule "every load": pauses the input for a trial, and sends its last inputs or its burst."""

from __future__ import annotations

import contextlib
import time
from collections.abc import Iterator

from jepsen_like.application import thresholds
from jepsen_like.application.checks.pauses import Pause, member_instances
from jepsen_like.application.faults.trials import Load
from jepsen_like.application.inputs.ledger import FedInput
from jepsen_like.application.inputs.pace import BURST_S
from jepsen_like.application.live.flow import Flow
from jepsen_like.application.live.pacer import TRICKLE_SHARE
from jepsen_like.application.live.watch import Watch

BURST_COUNTS = (100, 400, 1_600)
"""The application gets a larger burst only if it has processed the smaller one within `QUICK_BURST_S`."""
QUICK_BURST_S = 1.5
MAX_FAILED_DRAINS = 2
"""An application that keeps its last inputs this often in a row, without any fault, writes only full batches."""


class Loads:
    """Within `prepared`, call `meet_fault` once the fault is in effect."""

    def __init__(self, watch: Watch, flow: Flow | None) -> None:
        self.pause: Pause | None = None
        """The pause of the input that is in progress."""
        self._failed_drains = 0
        self._watch = watch
        self._flow = flow
        self._load = Load.BUSY
        self._last_inputs: list[FedInput] = []
        self._burst_count: int | None = None

    def supports(self, load: Load) -> bool:
        return load is Load.BUSY or self._flow is not None

    @contextlib.contextmanager
    def prepared(self, load: Load) -> Iterator[None]:
        """Lets the application become idle, unless the load is steady. The steady input continues after the block."""
        self._load = load
        flow = self._flow
        if flow is None or load is Load.BUSY:
            yield
            return
        flow.pacer.pause()
        try:
            # The first inputs may happen to complete a batch, but then one more cannot.
            is_output_due = self._try_to_process(flow, 0) and self._try_to_process(flow, 1)
            self._failed_drains = 0 if is_output_due else self._failed_drains + 1
            if load is Load.BURST and self._burst_count is None:
                self._burst_count = self._measure_burst_count(flow)
            with self._watch.now() as seen:
                self.pause = Pause(idle_s=time.time(), is_output_due=is_output_due, members=member_instances(seen, time.time()))
            yield
        finally:
            self.resume()

    def meet_fault(self) -> None:
        if self._flow is None:
            return
        if self._load is Load.LAST_RECORD:
            # Each partition gets records that meet the fault, and others that wait behind them.
            self._flow.feeder.burst(thresholds.RESUMED_INPUT_COUNT)
            time.sleep(BURST_S)
            self._flow.feeder.burst(thresholds.RESUMED_INPUT_COUNT)
        elif self._load is Load.BURST and self._burst_count is not None:
            self._flow.feeder.burst(self._burst_count, is_padded=True)

    def resume(self) -> None:
        if self._flow is None:
            return
        if self.pause is not None:
            self._last_inputs = self._flow.feeder.ledger.since(self.pause.idle_s) if self.pause.is_output_due else []
        self.pause = None
        self._flow.pacer.resume()

    def are_last_inputs_missing(self) -> bool:
        """Returns whether the output still lacks an accepted input of the latest pause."""
        return self._flow is not None and any(fed.accepted_s is not None for fed in self._flow.missing(self._last_inputs))

    def _measure_burst_count(self, flow: Flow) -> int:
        """Returns the size of a burst that takes the application only a few seconds."""
        measured = self._watch.course.measured
        if flow.input.records or measured.sustained_per_s is not None or flow.pacer.records_per_s < thresholds.RESUMED_INPUT_COUNT:
            return 2 * thresholds.RESUMED_INPUT_COUNT
        for count in BURST_COUNTS[:-1]:
            began_s = time.time()
            if not self._try_to_process(flow, count) or time.time() - began_s > QUICK_BURST_S:
                return count
        return BURST_COUNTS[-1]

    def _try_to_process(self, flow: Flow, count: int) -> bool:
        """Sends some inputs, and returns whether the latest ones reach the output without further input."""
        if self._failed_drains >= MAX_FAILED_DRAINS or flow.outputs is None or not flow.outputs.guarantee.forbids_loss:
            self._watch.sleep(thresholds.IN_FLIGHT_S, doing="letting the application become idle")
            return False
        ledger = flow.feeder.ledger
        recent_s = time.time() - (0.0 if count else thresholds.REACTION_S + 1 / (TRICKLE_SHARE * flow.pacer.records_per_s))
        wanted_count = ledger.sent_count + count
        flow.feeder.burst(count)

        def is_done() -> bool:
            if ledger.sent_count < wanted_count:
                return False
            inputs = ledger.since(recent_s)
            awaited = [fed for fed in inputs if fed.accepted_s is not None or time.time() < fed.sent_s + thresholds.IN_FLIGHT_S]
            missing = flow.missing(awaited)
            if missing:
                flow.hurry()
            return not missing

        delay_s = thresholds.OUTPUT_DELAY_FACTOR * (self._watch.course.measured.output_delay_s or 0.0)
        return self._watch.wait(is_done, timeout_s=thresholds.SLOW_NOTICE_S + delay_s, doing="letting the application become idle")
