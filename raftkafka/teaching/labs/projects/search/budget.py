"""Decides when a search is over, and whether it was long enough to vouch for a solution.

The student's code determines what a schedule costs. So a budget of steps alone would give a wasteful solution a short search, in which its
mistakes stay hidden. The search therefore also counts schedules, and only a separate limit, which bounds its time, can cut it short.
"""

from __future__ import annotations

from raftkafka.teaching.labs.projects.run import ProjectRun

STEPS_PER_WANTED_SCHEDULE = 1_500
"""A search goes beyond its budget until it has one schedule for this many steps of the budget. Most designs need fewer steps than this."""
STEPS_PER_REQUIRED_SCHEDULE = 4_000
"""A search that reaches its limit with less than one schedule for this many steps of the budget was cut short."""
LIMIT_PER_SEED = 25_000
MIN_LIMIT = 150_000
"""Even the shortest search has room for a few schedules that reach the limit on the steps of one run."""
ITERATIONS_PER_STEP = 200
"""This many calls and loop iterations of the student's code take about as long as one step."""
LONG_LOOPS_SHARE = 0.25


class Budget:
    """The accounts of one search. It uses at least `steps` steps, and starts no schedule once its work has reached `limit`."""

    def __init__(self, steps: int, *, limit: int) -> None:
        self.schedules = 0
        """The schedules that have been played to their end."""
        self._required_schedules = steps // STEPS_PER_REQUIRED_SCHEDULE
        self._wanted_schedules = steps // STEPS_PER_WANTED_SCHEDULE
        self._wanted_steps = steps
        self._limit = limit
        self._steps = 0
        self._iterations = 0

    @classmethod
    def for_seeds(cls, seeds: int, *, steps_per_seed: int) -> Budget:
        """Returns the budget of a stage that has this many random runs."""
        return cls(steps_per_seed * seeds, limit=max(MIN_LIMIT, LIMIT_PER_SEED * seeds))

    def charge(self, run: ProjectRun) -> None:
        """Accounts for a schedule. The student's loops count only towards the limit, so they do not change which schedules are played."""
        self.schedules += not run.is_abandoned
        self._steps += run.cost + 1
        self._iterations += run.iterations

    @property
    def is_used(self) -> bool:
        """Whether the search must end."""
        return self._is_complete or self._steps + self._iterations / ITERATIONS_PER_STEP >= self._limit

    @property
    def is_cut_short(self) -> bool:
        """Whether the search has reached its limit too early to earn full points: with too few schedules, or because of long loops."""
        return self.is_used and not self._is_complete and (self.schedules < self._required_schedules or self.has_long_loops)

    @property
    def has_long_loops(self) -> bool:
        """Whether the student's own loops have used a large part of the limit."""
        return self._iterations / ITERATIONS_PER_STEP > LONG_LOOPS_SHARE * self._limit

    @property
    def _is_complete(self) -> bool:
        return self._steps >= self._wanted_steps and self.schedules >= self._wanted_schedules


def work_of(run: ProjectRun) -> float:
    """Returns a measure of the time that a run has taken, in steps. Unlike a clock, it is the same on every machine."""
    return run.cost + 1 + run.iterations / ITERATIONS_PER_STEP
