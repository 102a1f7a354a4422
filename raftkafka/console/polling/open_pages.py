"""Tracks the open pages. The console puts load on the cluster only while at least one page is open."""

from __future__ import annotations

from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager

import trio

_GRACE_PERIOD_S = 3.0
"""Background tasks keep running this long after the last page closes, so that a page reload does not restart them."""
_CHECK_INTERVAL_S = 0.5


class OpenPages:
    """Counts the open pages and runs the background tasks while there are any."""

    def __init__(self) -> None:
        self._count = 0
        self._any_open = trio.Event()

    @asynccontextmanager
    async def track(self) -> AsyncIterator[None]:
        """Counts one page as open until the block exits."""
        self._count += 1
        self._any_open.set()
        try:
            yield
        finally:
            self._count -= 1
            if not self._count:
                self._any_open = trio.Event()

    async def run_while_open(self, *background_tasks: Callable[[], Awaitable[None]]) -> None:
        """Starts the given endless tasks when a page opens, cancels them after the last page closes, and repeats."""
        while True:
            await self._any_open.wait()
            async with trio.open_nursery() as nursery:
                for work in background_tasks:
                    nursery.start_soon(work)
                await self._wait_until_all_closed()
                nursery.cancel_scope.cancel()

    async def _wait_until_all_closed(self) -> None:
        left_at = trio.current_time()
        while trio.current_time() - left_at < _GRACE_PERIOD_S:
            await trio.sleep(_CHECK_INTERVAL_S)
            if self._count:
                left_at = trio.current_time()
