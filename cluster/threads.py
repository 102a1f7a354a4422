"""A background thread that the main thread can wait for, also after Ctrl-C."""

from __future__ import annotations

import threading
from collections.abc import Callable, Iterable


class BackgroundThread(threading.Thread):
    """A daemon thread whose `is_alive` and `join` stay correct after a `KeyboardInterrupt`.

    Before Python 3.13, an interrupt inside `Thread.is_alive` or `Thread.join` marks a running thread as ended. The cleanup after Ctrl-C
    would then skip that thread. Use this class for a thread that the main thread polls or joins.
    """

    def __init__(self, target: Callable[..., object], *, name: str, args: Iterable[object] = ()) -> None:
        super().__init__(target=target, args=args, name=name, daemon=True)
        self._has_ended = threading.Event()

    def run(self) -> None:
        try:
            super().run()
        finally:
            self._has_ended.set()

    def is_alive(self) -> bool:
        return self.ident is not None and not self._has_ended.is_set()

    def join(self, timeout: float | None = None) -> None:
        """Waits until the thread's function has returned. A thread that was never started needs no wait."""
        if self.is_alive():
            self._has_ended.wait(timeout)
