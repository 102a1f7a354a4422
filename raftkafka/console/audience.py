"""Tracks the open pages. The console puts load on the cluster only while at least one page is open."""

from __future__ import annotations

from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager

import trio

_LEAVING_S = 3.0
"""Background tasks keep running this long after the last page closes, so that a page reload does not restart them."""
_LOOK_ROUND_S = 0.5


class Audience:
    """Counts the open pages and runs the background tasks while there are any."""

    def __init__(self) -> None:
        self._count = 0
        self._somebody = trio.Event()

    @asynccontextmanager
    async def member(self) -> AsyncIterator[None]:
        """Counts one page as open until the block exits."""
        self._count += 1
        self._somebody.set()
        try:
            yield
        finally:
            self._count -= 1
            if not self._count:
                self._somebody = trio.Event()

    async def entertain(self, *works: Callable[[], Awaitable[None]]) -> None:
        """Starts the given endless tasks when a page opens, cancels them after the last page closes, and repeats."""
        while True:
            await self._somebody.wait()
            async with trio.open_nursery() as nursery:
                for work in works:
                    nursery.start_soon(work)
                await self._until_all_have_left()
                nursery.cancel_scope.cancel()

    async def _until_all_have_left(self) -> None:
        left_at = trio.current_time()
        while trio.current_time() - left_at < _LEAVING_S:
            await trio.sleep(_LOOK_ROUND_S)
            if self._count:
                left_at = trio.current_time()
