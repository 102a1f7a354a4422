"""Runs the random operations of one seed of a component search.

Each seed draws its own weight for every operation, and leaves some out, so that a rare sequence is frequent in some seeds.

Source: Groce et al., "Swarm Testing" (2012).
"""

from __future__ import annotations

import random
from collections import deque
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager

from raftkafka.simulation.codecs import deterministic_codecs
from raftkafka.simulation.limits import draw_limits, shrunk_limits
from raftkafka.simulation.world import Violation

REPORTED_LINES = 25
WEIGHT_FACTORS = (0, 1, 1, 1, 4)
ALWAYS = 5
"""An operation with at least this weight is in every seed, because the others have nothing to work on without it."""


class Walk:
    """The random numbers of one seed, and the description of its latest operations."""

    def __init__(self, name: str, seed: int) -> None:
        self.rng = random.Random(f"{seed}/{name}")
        self.limits = draw_limits(f"{seed}/{name}")
        self.lines: deque[str] = deque(maxlen=REPORTED_LINES)
        self._step = 0

    @contextmanager
    def running(self) -> Iterator[None]:
        """Applies the seed's limits, and adds the latest operations to any exception."""
        try:
            with deterministic_codecs(), shrunk_limits(self.limits):
                yield
        except Exception as error:
            error.add_note("\n  ".join(["The last operations were:", *self.lines]))
            raise

    def run(self, operations: Mapping[Callable[[], None], float], check: Callable[[], None], *, steps: int) -> None:
        """Runs operations with about these weights, and calls `check` after each."""
        weights = [weight * (self.rng.choice(WEIGHT_FACTORS) or int(weight >= ALWAYS)) for weight in operations.values()]
        for operation in self.rng.choices(list(operations), weights, k=steps):
            self._step += 1
            operation()
            check()

    def note(self, text: str) -> None:
        """Describes the current operation or its result."""
        self.lines.append(f"{self._step}: {text}")

    def chance(self, probability: float) -> bool:
        return self.rng.random() < probability


def require(condition: object, check: str, text: str) -> None:
    """Raises `Violation` unless the condition holds. `check` is the short name of the failed check."""
    if not condition:
        raise Violation(text, invariant=check)


def require_equal(actual: object, expected: object, check: str, subject: str) -> None:
    """Raises `Violation` unless the component and its model agree on a value. For two mappings, it names the first key that differs."""
    if actual == expected:
        return
    if isinstance(actual, Mapping) and isinstance(expected, Mapping):
        for key in {**expected, **actual}:
            require_equal(actual.get(key, "missing"), expected.get(key, "missing"), check, f"{subject}: {key}")
    raise Violation(f"{subject} is {actual}, but must be {expected}", invariant=check)
