"""Chooses the input rate of a run. An application needs steady work during the faults, but no backlog that takes minutes to clear."""

from __future__ import annotations

import math
import time

from jepsen_like.application.inputs.feeder import Feeder
from jepsen_like.application.inputs.settings import MAX_RECORDS, Input
from jepsen_like.application.live.rate import Progress, RateMeter

DEFAULT_PER_S = 40.0
LOAD_SHARE = 0.6
"""The share of its sustained rate that a slow application gets. It needs the rest to catch up after each fault."""
TRICKLE_SHARE = 0.2
"""The share of the rate that continues while the application works off a backlog. A sink may need more records to complete a batch."""
BACKLOG_LIMIT_S = 8.0
"""The input slows down while the output is this much further behind than usual."""
HELD_BACK_SHARE = 0.1
"""This share of a file is fed only after the last fault."""
LOW_PER_S = 0.2
"""Below this rate, a file is too short for any further fault that is not essential."""
RESERVE_S = 15.0
"""The inputs that are left are always spread over at least this long, and over half of the time that the faults have taken so far."""


class Pacer:
    """Sets the feeder's pace whenever `adjust` is called. `faults_s` is a first estimate of how long the faults take."""

    def __init__(self, feeder: Feeder, source: Input, *, faults_s: float) -> None:
        self.meter = RateMeter()
        self.records_per_s = source.records_per_s or DEFAULT_PER_S
        """The rate while the application has no backlog."""
        self._feeder = feeder
        self._source = source
        self._faults_s = faults_s
        self._faults_began_s: float | None = None
        self._usual_delay_s = 0.0
        self._resumed_s = -math.inf
        """When the latest pause ended. It is infinite during a pause."""
        self._limit = math.ceil(len(source.records) * (1 - HELD_BACK_SHARE)) if source.records else None

    @property
    def is_adjustable(self) -> bool:
        """Whether the rate may follow the application. The user's own rate does not, and a file must be fed completely."""
        return self._source.records_per_s is None and not self._source.records

    @property
    def is_measuring(self) -> bool:
        """Whether the number of inputs that are done still matters, which it does until the faults begin."""
        return self._faults_began_s is None

    @property
    def has_run_out(self) -> bool:
        """Whether a file has no more records for the faults."""
        return self._limit is not None and self._feeder.ledger.sent_count >= self._limit

    @property
    def is_running_low(self) -> bool:
        """Whether a file has so few records left that a wait for the next one would look like a stall of the application."""
        return self.has_run_out or (self._limit is not None and self.records_per_s < LOW_PER_S)

    def begin_faults(self, *, usual_delay_s: float, faults_s: float) -> None:
        """Ends the measurement of the rate. `usual_delay_s` is the time that an input needs to reach the output without faults."""
        self._faults_began_s = time.time()
        self._faults_s = faults_s
        self._usual_delay_s = usual_delay_s

    def adjust(self, progress: Progress, *, behind_s: float = 0.0) -> None:
        """Sets the pace. `behind_s` is the age that the newest input in the output had at the latest reading."""
        if self.is_measuring:
            self.meter.observe(progress, input_per_s=self.records_per_s)
            has_backlog = self.meter.is_draining
        else:
            has_backlog = min(behind_s, progress.at_s - self._resumed_s) > self._usual_delay_s + BACKLOG_LIMIT_S

        if self._limit is not None:
            self.records_per_s = self._rate_for(self._limit - progress.accepted)
        elif self._source.records_per_s is not None:
            self.records_per_s = self._rate_for(MAX_RECORDS - progress.accepted)
        elif self.is_adjustable and self.meter.sustained_per_s is not None:
            self.records_per_s = min(DEFAULT_PER_S, LOAD_SHARE * self.meter.sustained_per_s)
        share = TRICKLE_SHARE if has_backlog and self.is_adjustable else 1.0
        if self._resumed_s < math.inf:
            self._feeder.set_pace(share * self.records_per_s, limit=self._limit)

    @property
    def is_paused(self) -> bool:
        return self._resumed_s == math.inf

    def pause(self) -> None:
        """Stops the steady input until `resume`. The feeder still sends bursts."""
        self._resumed_s = math.inf
        self._feeder.set_pace(0.0, limit=self._limit)

    def resume(self) -> None:
        self._resumed_s = min(self._resumed_s, time.time())
        self._feeder.set_pace(self.records_per_s, limit=self._limit)

    def burst(self) -> None:
        """Feeds a second's worth of inputs at once, which keeps even a quick handler busy for a while."""
        self._feeder.burst(math.ceil(self.records_per_s))

    def _rate_for(self, remaining: int) -> float:
        """Returns the rate at which the remaining inputs last until the faults are over, however often they are repeated."""
        elapsed_s = 0.0 if self._faults_began_s is None else time.time() - self._faults_began_s
        reserve_s = max(RESERVE_S, elapsed_s / 2)
        remaining = max(1, remaining)
        if self._source.records_per_s is not None:
            return min(self._source.records_per_s, remaining / reserve_s)
        return remaining / (max(0.0, self._faults_s - elapsed_s) + reserve_s)
