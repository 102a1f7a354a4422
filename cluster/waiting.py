"""Waits for a condition by polling it. The cluster tools, chaos runs and the tests all use these functions."""

from __future__ import annotations

import inspect
import time
from collections.abc import Callable
from typing import TypeVar

from raftkafka.cluster.layout import ClusterError

T = TypeVar("T")

TIMEOUT_S = 120.0
"""The default timeout. It is long enough for a very busy machine, and only turns a hang into an error."""
INTERVAL_S = 0.05


def poll_until(probe: Callable[[], T], *, timeout_s: float, interval_s: float = INTERVAL_S) -> T:
    """Calls `probe` until its result is true or the timeout has passed, and returns the last result."""
    deadline = time.monotonic() + timeout_s
    while not (result := probe()) and time.monotonic() < deadline:
        time.sleep(interval_s)
    return result


def wait_until(
    probe: Callable[[], T | None], *, what: str = "a condition", timeout_s: float = TIMEOUT_S, interval_s: float = INTERVAL_S
) -> T:
    """Like `poll_until`, but a timeout raises a `ClusterError` that names `what`."""
    if result := poll_until(probe, timeout_s=timeout_s, interval_s=interval_s):
        return result
    raise _timed_out(what, timeout_s)


async def async_wait_until(
    probe: Callable[[], object], *, what: str = "a condition", timeout_s: float = TIMEOUT_S, interval_s: float = 0.005
) -> None:
    """The form of `wait_until` for Trio. `probe` may be an async function."""
    import trio  # Most cluster commands start faster without it.

    deadline = trio.current_time() + timeout_s
    while not (await result if inspect.isawaitable(result := probe()) else result):
        if trio.current_time() >= deadline:
            raise _timed_out(what, timeout_s)
        await trio.sleep(interval_s)


def _timed_out(what: str, timeout_s: float) -> ClusterError:
    return ClusterError(f"timed out after {timeout_s:g} s waiting for {what}.")
