"""Finds the rate that an application sustains, from how many of its inputs have reached the output over time.

The meter compares only moments at which the output has just grown. An application that writes a batch every 30 s, or that delays each
record, then has the same rate as its input, and only one that really falls behind has a lower rate.
"""

from __future__ import annotations

from typing import NamedTuple

from jepsen_like.application.thresholds import DRAIN_PATIENCE_S, KEEPING_UP_SHARE, RATE_WINDOW_S, SMALL_BACKLOG_S


class Progress(NamedTuple):
    """How many inputs were accepted until a time, and how many of those were done."""

    at_s: float
    accepted: int
    done: int

    @property
    def backlog(self) -> int:
        return self.accepted - self.done


class RateMeter:
    """Watches the progress. When the application falls behind, the meter `is_draining` until the backlog is worked off.

    That happens at most once. A delayed output falls behind for a while whenever the rate rises, so each new round would lower it.
    """

    def __init__(self) -> None:
        self.sustained_per_s: float | None = None
        """The application's rate while it had a backlog. It is None as long as the application has kept up."""
        self.is_keeping_up = False
        self._advances: list[Progress] = []
        self._drain_start: Progress | None = None
        self._lowest: Progress | None = None
        """The smallest backlog during the drain."""

    @property
    def is_draining(self) -> bool:
        return self._drain_start is not None

    def observe(self, progress: Progress, *, input_per_s: float) -> None:
        """Takes the latest progress. `input_per_s` is the rate that the run intends to feed once there is no backlog."""
        is_backlog_small = progress.backlog <= max(1.0, SMALL_BACKLOG_S * input_per_s)
        if self.is_draining:
            self._observe_drain(progress, is_backlog_small)
        elif self.sustained_per_s is None and progress.done > (self._advances[-1].done if self._advances else 0):
            self._observe_advance(progress, is_backlog_small)

    def _observe_advance(self, progress: Progress, is_backlog_small: bool) -> None:
        start = self._window_start(progress)
        self._advances.append(progress)
        if is_backlog_small or start is None:
            self.is_keeping_up = is_backlog_small
            return
        self.is_keeping_up = progress.done - start.done >= KEEPING_UP_SHARE * (progress.accepted - start.accepted)
        if not self.is_keeping_up:
            self.sustained_per_s = _rate(start, progress)
            self._drain_start = progress
            self._lowest = progress

    def _observe_drain(self, progress: Progress, is_backlog_small: bool) -> None:
        assert self._drain_start is not None and self._lowest is not None and self.sustained_per_s is not None
        if progress.backlog < self._lowest.backlog:
            self._lowest = progress
        # A stall, or a delay of only some of the outputs, looks like a low rate at first. So the best window of the drain counts.
        if progress.done > self._advances[-1].done:
            if (start := self._window_start(progress)) is not None:
                self.sustained_per_s = max(self.sustained_per_s, _rate(start, progress))
            self._advances.append(progress)
        if is_backlog_small or progress.at_s - self._drain_start.at_s >= RATE_WINDOW_S:
            self.sustained_per_s = max(self.sustained_per_s, _rate(self._drain_start, progress))
        # A backlog that stops shrinking consists of inputs that the application has dropped.
        has_stopped_shrinking = progress.at_s - self._lowest.at_s > DRAIN_PATIENCE_S
        if is_backlog_small or has_stopped_shrinking:
            self._drain_start = None
            self.is_keeping_up = True

    def _window_start(self, end: Progress) -> Progress | None:
        """Returns the latest advance that is at least a window before another one."""
        return next((advance for advance in reversed(self._advances) if advance.at_s <= end.at_s - RATE_WINDOW_S), None)


def _rate(start: Progress, end: Progress) -> float:
    return (end.done - start.done) / (end.at_s - start.at_s)
