"""Measures the cost of an operation without a clock."""

from __future__ import annotations

import sys
from collections.abc import Callable
from typing import Any


def executed_lines(operation: Callable[[], object]) -> int:
    """Returns how many lines of Python the operation executes. Every iteration of a loop or a comprehension counts."""
    count = 0

    def trace(frame: object, event: str, argument: object) -> Any:
        nonlocal count
        count += event == "line"
        return trace

    previous = sys.gettrace()
    sys.settrace(trace)
    try:
        operation()
    finally:
        sys.settrace(previous)
    return count
