"""Puts the trials of the brokers in order: the essential ones, and then the round that the rules generate."""

from __future__ import annotations

import attrs

from jepsen_like.application.cells import Cell
from jepsen_like.application.faults.broker_plan import BrokerPlan
from jepsen_like.application.faults.request_plan import RequestPlan
from jepsen_like.application.faults.role_plan import RolePlan
from jepsen_like.application.faults.role_table import BROKER_FAULTS, COORDINATOR_CRASHES, ELECTIONS, OUTAGES
from jepsen_like.application.faults.situations import RoundOptions
from jepsen_like.application.faults.trials import Trial, rotated
from jepsen_like.application.observations import Observations


class Round:
    """`number` counts from 0. Each further round of a long run makes the choices of the next seed."""

    def __init__(self, seen: Observations, options: RoundOptions, *, seed: int, number: int = 0, has_time_limit: bool = False) -> None:
        self._seed = seed + number
        self._number = number
        self._has_time_limit = has_time_limit
        self._brokers = BrokerPlan(seen, seed=self._seed, failover_s=options.failover_s)
        self._requests = RequestPlan(seen, options, seed=self._seed)
        self._roles = RolePlan(seen, options, seed=self._seed)

    def trials(self) -> list[Trial]:
        """Returns the default trials. With a time limit, the elections always come first, because there may be room for only a few."""
        crashes = self._roles.default_trials(COORDINATOR_CRASHES)
        first = [*self._brokers.repeated_trials(self._number), *crashes] if self._number else self._brokers.first_trials(crashes)
        parts = [
            [*self._roles.default_trials(ELECTIONS), *self._requests.default_trials()],
            self._roles.default_trials(BROKER_FAULTS),
            self._roles.default_trials(OUTAGES),
        ]
        return first + rotated(parts, seed=1 if self._has_time_limit else self._seed)

    def all_trials(self) -> list[Trial]:
        """Returns the trials of `--thorough`. The outages come last, because any other trial would have to wait after them."""
        trials = self.trials()
        trials += (attrs.evolve(trial, needs_thorough=True) for trial in (*self._requests.all_trials(), *self._roles.all_trials()))
        return sorted(trials, key=lambda trial: trial.has_outage)

    def cells(self) -> list[Cell]:
        return [*self._requests.cells(), *self._roles.cells()]

    def untested(self) -> list[str]:
        return self._roles.untested()
