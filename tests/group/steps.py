"""Measures the cost of a coordinator's steps in Python function calls, which does not depend on the speed or load of the host."""

from __future__ import annotations

import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from types import FrameType
from typing import Any

from tests.group.harness import World

CALLS_IN_5_MS = 25_000
"""The approximate number of function calls that take 5 ms."""

REQUESTS = (
    "consumer_group_describe",
    "consumer_group_heartbeat",
    "heartbeat",
    "join_group",
    "leave_group",
    "share_group_describe",
    "share_group_heartbeat",
    "sync_group",
)


@contextmanager
def short_steps(world: World) -> Iterator[None]:
    """Asserts that no step of the coordinator inside the block takes longer than about 5 ms."""
    with counted_steps(world) as counts:
        yield
    too_long = {name: count for name, count in counts.items() if count > CALLS_IN_5_MS}
    assert not too_long, f"calls in the longest step: {too_long}"


@contextmanager
def counted_steps(world: World) -> Iterator[dict[str, int]]:
    """Collects the number of function calls in the longest step of each kind inside the block."""
    counts: dict[str, int] = {}

    def counted(name: str, step: Callable[..., Any]) -> Callable[..., Any]:
        def run(*args: Any, **kwargs: Any) -> Any:
            count = 0

            def called(frame: FrameType, event: str, _: object) -> None:
                nonlocal count
                count += event == "call"

            sys.setprofile(called)
            try:
                return step(*args, **kwargs)
            finally:
                sys.setprofile(None)
                counts[name] = max(counts.get(name, 0), count)

        return run

    steps = [(world.coordinator, name) for name in (*REQUESTS, "tick", "high_watermark_advanced")] + [(world.scheduler, "run")]
    for part, name in steps:
        setattr(part, name, counted(name, getattr(part, name)))
    try:
        yield counts
    finally:
        for part, name in steps:
            delattr(part, name)
