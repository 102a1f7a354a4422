"""Finds duplicates in a list."""

from __future__ import annotations

from collections import Counter
from collections.abc import Hashable, Iterable
from typing import TypeVar

Value = TypeVar("Value", bound=Hashable)


def repeated(values: Iterable[Value]) -> list[Value]:
    """Returns each value that occurs more than once, in order of first occurrence."""
    return [value for value, count in Counter(values).items() if count > 1]
