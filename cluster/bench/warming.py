"""Repeats a load until its cost stops falling. A JVM needs minutes to compile its hot paths, and is many times slower until then."""

from __future__ import annotations

import statistics
import time
from collections.abc import Callable, Sequence
from typing import Generic, TypeVar

import attrs

MIN_SAMPLES = 6
TOLERANCE = 0.03
"""A cost that has fallen by less than this fraction counts as level."""

T = TypeVar("T")


@attrs.frozen
class Warm(Generic[T]):
    samples: list[T]
    """The last third of the samples."""
    seconds: float
    is_level: bool
    """False if the time limit ended the warm-up."""


def has_stopped_falling(costs: Sequence[float]) -> bool:
    """Compares the last third of the costs with the third before it.

    The thirds grow with the warm-up. Windows of a fixed length would mistake a slow but long decline for noise.
    """
    if len(costs) < MIN_SAMPLES:
        return False
    third = len(costs) // 3
    return statistics.median(costs[-third:]) >= (1 - TOLERANCE) * statistics.median(costs[-2 * third : -third])


def warm_up(sample: Callable[[], T], cost: Callable[[T], float], *, limit_s: float, at_least_s: float = 0) -> Warm[T]:
    """Takes samples until their cost is level and `at_least_s` has passed, or until the time limit has passed."""
    begin = time.monotonic()
    samples: list[T] = []
    while True:
        samples.append(sample())
        seconds, is_level = time.monotonic() - begin, has_stopped_falling([cost(each) for each in samples])
        if (is_level and seconds >= at_least_s) or seconds >= limit_s:
            return Warm(samples[-max(1, len(samples) // 3) :], seconds, is_level)
