"""Chooses the schedules to play, within a budget of steps, and shrinks one that fails.

A *feature* is a kind of step, or a value of one aspect of the cluster's state, such as how the logs differ. For each feature, the guide
remembers the cheapest sequence of moves that has reached it. Most schedules pick an aspect, replay the way to one of its rare features, and
continue from there with new moves. The guide thereby reaches states that are several unlikely moves away, and the states that it prefers
are those that are rare in this student's design.

Invariant: the schedules depend only on the student's file and the seed. A larger budget plays the same schedules first.
"""

from __future__ import annotations

import random
from collections.abc import Callable, Hashable, Iterator

import attrs

from raftkafka.teaching.labs.projects.run import ProjectRun
from raftkafka.teaching.labs.projects.search.budget import Budget, work_of
from raftkafka.teaching.labs.projects.search.player import Player
from raftkafka.teaching.labs.projects.search.schedule import MAX_BURST, MAX_MOVES, MOVE_COUNT, Schedule

FRESH_SHARE = 0.2
"""The share of schedules that start from nothing."""
FRESH_MOVES = 12
EXTRA_MOVES = 5
"""How many new moves follow the way to a rare feature."""
BURSTS = (6, 6, 12, 25)
"""The sizes of large writes for a design that sends all missing entries at once."""
SHRINK_STEPS = 100_000

Play = Callable[[Schedule, Callable[[Player], None]], tuple[ProjectRun, Player]]
"""Plays a schedule in a new run, and calls a function after each move."""


@attrs.define
class _Feature:
    """The cheapest known way to a feature, its cost in steps, and how often the feature was reached or chosen as a starting point."""

    schedule: Schedule
    cost: int
    visits: int = 0


class Guide:
    """The search of one stage."""

    def __init__(self, play: Play, seed: str) -> None:
        self._play = play
        self._rng = random.Random(seed)
        self._features: dict[str, dict[Hashable, _Feature]] = {}
        """The features of each aspect."""
        self._bursts: tuple[int, ...] = BURSTS

    def runs(self, budget: Budget, *, has_writes: bool) -> Iterator[tuple[Schedule, ProjectRun]]:
        """Plays schedules until the budget is used, and yields each with its run."""
        if has_writes:
            schedule, run = self._measure_batches()
            budget.charge(run)
            yield schedule, run
        while not budget.is_used:
            schedule, replayed_moves = self._next_schedule()
            run = self._explore(schedule, replayed_moves)
            budget.charge(run)
            yield schedule, run

    def _measure_batches(self) -> tuple[Schedule, ProjectRun]:
        schedule = Schedule(seed=0, burst=MAX_BURST)
        run, player = self._play(schedule, lambda player: None)
        batch = player.observer.largest_batch
        if batch + 3 <= MAX_BURST:
            self._bursts = (batch + 3, batch + 3, min(2 * batch + 3, MAX_BURST))
        return schedule, run

    def _next_schedule(self) -> tuple[Schedule, int]:
        """Returns a schedule, and how many of its moves were played before."""
        rng = self._rng
        features = rng.choice(list(self._features.values())) if self._features else {}
        starts = [feature for feature in features.values() if len(feature.schedule.moves) + EXTRA_MOVES <= MAX_MOVES]
        if not starts or rng.random() < FRESH_SHARE:
            return Schedule(seed=rng.randrange(1, 1000), burst=rng.choice(self._bursts), moves=self._new_moves(FRESH_MOVES)), 0
        (start,) = rng.choices(starts, weights=[1 / (feature.visits**2 * feature.cost) for feature in starts])
        start.visits += 1
        known = start.schedule
        return attrs.evolve(known, moves=known.moves + self._new_moves(EXTRA_MOVES)), len(known.moves)

    def _new_moves(self, count: int) -> tuple[int, ...]:
        return tuple(self._rng.randrange(MOVE_COUNT) for _ in range(count))

    def _explore(self, schedule: Schedule, replayed_moves: int) -> ProjectRun:
        """Plays a schedule, and records the features that its new moves reach."""

        def record(player: Player) -> None:
            if player.move_count > replayed_moves:
                way = attrs.evolve(schedule, moves=schedule.moves[: player.move_count])
                for aspect, value in player.situation().items():
                    self._reached(aspect, value, way, player.run.cost + 1)
                for signature in player.observer.signatures:
                    self._reached("steps", signature, way, player.run.cost + 1)
            player.observer.signatures.clear()

        run, _ = self._play(schedule, record)
        return run

    def _reached(self, aspect: str, value: Hashable, way: Schedule, cost: int) -> None:
        feature = self._features.setdefault(aspect, {}).setdefault(value, _Feature(way, cost))
        feature.visits += 1
        if cost < feature.cost:
            feature.schedule = way
            feature.cost = cost


def shrunk(schedule: Schedule, failed: ProjectRun, play: Play) -> Schedule:
    """Returns a schedule with fewer moves that fails in the same way."""
    steps = 0.0
    position = len(schedule.moves) - 1
    while position >= 0 and len(schedule.moves) > 1 and steps < SHRINK_STEPS:
        shorter = attrs.evolve(schedule, moves=schedule.moves[:position] + schedule.moves[position + 1 :])
        run, _ = play(shorter, lambda player: None)
        steps += work_of(run)
        if run.finding_keys == failed.finding_keys:
            schedule = shorter
        position -= 1
    return schedule
