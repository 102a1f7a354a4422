"""A queue that runs the effects of one state machine strictly in order. A `Persist` blocks every effect that follows it.

Each state machine (the Raft node, each coordinator) has its own queue, so an fsync of the metadata log never delays a produce request.

Invariant: an effect pushed after a `Persist` is released only after `persisted(token)` was called for that `Persist`.
"""

from __future__ import annotations

from collections import deque
from typing import Generic, TypeVar

from raftkafka.base.disk import Persist

Effect = TypeVar("Effect")


class OrderedEffectQueue(Generic[Effect]):
    """Callers `push` effects in order and `take` those that may run now. Once a `Persist` is taken, the queue is blocked until `persisted`
    is called with its token.
    """

    def __init__(self) -> None:
        self._queue: deque[Effect | Persist] = deque()
        self._waiting_for: int | None = None

    def push(self, effect: Effect | Persist) -> None:
        """Adds an effect at the end."""
        self._queue.append(effect)

    def take(self) -> list[Effect | Persist]:
        """Returns the effects that may run now, in order, up to and including the next `Persist`."""
        taken: list[Effect | Persist] = []
        while self._queue and self._waiting_for is None:
            effect = self._queue.popleft()
            taken.append(effect)
            if isinstance(effect, Persist):
                self._waiting_for = effect.token
        return taken

    def persisted(self, token: int) -> None:
        """Records that the `Persist` with this token is durable, which releases the effects that follow it."""
        assert token == self._waiting_for, f"persisted {token}, but the queue waits for {self._waiting_for}"
        self._waiting_for = None
