"""Runs a blocking call in a worker thread under Trio or asyncio. Each library is imported only when the caller uses it."""

from __future__ import annotations

import sys
from collections.abc import Callable
from typing import TypeVar

T = TypeVar("T")


async def in_thread(work: Callable[[], T]) -> T:
    """Runs a function in a thread, under Trio or asyncio. A cancelled caller waits until the function has returned."""
    if _is_in_trio():
        import trio

        return await trio.to_thread.run_sync(work)
    import asyncio

    running = asyncio.ensure_future(asyncio.to_thread(work))
    try:
        return await asyncio.shield(running)
    except asyncio.CancelledError:
        await asyncio.wait([running])
        raise


def _is_in_trio() -> bool:
    """Checks without importing Trio, which cannot be imported after gevent or eventlet has patched `select`."""
    if "trio" not in sys.modules:
        return False
    try:
        sys.modules["trio"].lowlevel.current_task()
    except RuntimeError:
        return False
    return True
