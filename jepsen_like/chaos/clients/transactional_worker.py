"""The transactional clients of a run. Each client process has one transactional id, and runs a series of sessions with it.

A session that crashes leaves its transaction open, and its successor aborts it. Some sessions become zombies: they try to commit after
their successor has taken over, and must be fenced.
"""

from __future__ import annotations

import time
from collections.abc import Sequence

from jepsen_like.chaos.clients.keys import COPIES
from jepsen_like.chaos.clients.transactions import TransactionalSession
from jepsen_like.chaos.clients.worker import Worker, WorkerContext

CRASH_EVERY_S = 20.0
COPY_KEYS = tuple(f"{COPIES}-{partition}" for partition in range(2))
_ABORT_ONE_IN = 8
_RETRY_S = 0.2


class TransactionalWorker(Worker):
    """Runs the sessions of one transactional id."""

    def __init__(self, context: WorkerContext) -> None:
        super().__init__(context)
        self._transactional_id = transactional_id_of(context.topic, context.task.number)

    def run(self) -> None:
        session = self._session()
        while not self._context.stop.is_set():
            self._run_session(session)
            successor = None if session.broken or self._context.stop.is_set() else self._leave_a_zombie(session)
            session.crash()
            session = successor or self._session()
        session.crash()

    def _session(self) -> TransactionalSession:
        """Returns the next session. Retries until it has initialized the transactional id, or the run ends."""
        settings = self._context.settings
        while True:
            session = TransactionalSession(
                self._context, transactional_id=self._transactional_id, protocol=settings.consumers.protocol, tuning=settings.tuning
            )
            if session.open() or self._context.stop.wait(_RETRY_S):
                return session
            session.crash()

    def _run_session(self, session: TransactionalSession) -> None:
        end_s = time.monotonic() + self._rng.uniform(0.5, 1.5) * CRASH_EVERY_S
        interval_s = self._context.settings.interval_s
        while not self._context.stop.is_set() and not session.broken and time.monotonic() < end_s:
            begin = time.monotonic()
            aborts = self._rng.randrange(_ABORT_ONE_IN) == 0
            if self._rng.random() < 0.5:
                session.write(self._values(self._context.settings.keys, self._rng.randint(1, 4)), aborts=aborts)
            else:
                session.copy(self._values(COPY_KEYS, self._rng.randint(1, 2)), aborts=aborts)
            self._context.stop.wait(max(0.0, interval_s - (time.monotonic() - begin)))

    def _leave_a_zombie(self, session: TransactionalSession) -> TransactionalSession:
        """Runs a session's last transaction, and starts its successor just before the commit. Returns the successor."""
        successors: list[TransactionalSession] = []

        def take_over() -> None:
            successors.append(self._session())
            session.is_fenced = not successors[0].broken

        session.write(self._values(self._context.settings.keys, 2), aborts=False, before_end=take_over)
        return successors[0] if successors else self._session()

    def _values(self, keys: Sequence[str], count: int) -> list[tuple[str, int]]:
        return [(self._rng.choice(keys), next(self._context.numbers.values)) for _ in range(count)]


def transactional_id_of(topic: str, number: int) -> str:
    """Returns the transactional id that all sessions of a worker use."""
    return f"{topic}-{number}"


def end_transactions(context: WorkerContext) -> list[str]:
    """Initializes every worker's transactional id, which completes any open transaction. Returns the ids for which that failed."""
    failed = []
    for number in range(1, context.settings.transactional_workers + 1):
        transactional_id = transactional_id_of(context.topic, number)
        session = TransactionalSession(context, transactional_id=transactional_id)
        if not session.open():
            failed.append(transactional_id)
        session.crash()
    return failed
