"""The basic clients of a run. Each client process runs a series of sessions that randomly send, poll, assign and commit.

Source: the workload of Jepsen's Kafka tests (jepsen.tests.kafka): one to four sends per operation, polls, a new assignment in one of 64
operations, a crash about every thirty seconds, and a new process after every operation with an unknown outcome.

Invariants
- Values are unique, because each client has numbers of its own.
- A key is a partition. All processes send to all keys.
- All processes commit to one group, so its offsets behave like one register per key. A new process starts at the latest committed offsets.
"""

from __future__ import annotations

import time
from collections.abc import Mapping, Sequence

from jepsen_like.chaos.clients.session import Session
from jepsen_like.chaos.clients.worker import Worker, WorkerContext
from jepsen_like.chaos.recording import record_join

ASSIGN_ONE_IN = 64
CRASH_EVERY_S = 30.0
GROUP = "chaos"
FINAL_GROUP = "chaos-final"
_SHARES = (("send", 55), ("poll", 40), ("commit", 3), ("committed", 2))
FINAL_READ_S = 200.0
_SILENCE_S = 1.5


class PlainWorker(Worker):
    """A worker that does not use transactions."""

    def run(self) -> None:
        while not self._context.stop.is_set():
            session = self._session()
            self._run_session(session)
            session.crash()

    def _session(self) -> Session:
        settings = self._context.settings
        session = Session(self._context, group=GROUP, protocol=settings.consumers.protocol)
        if settings.consumers.subscribe:
            session.subscribe(settings.keys)
        else:
            committed = session.committed(settings.keys)
            session.assign({key: committed.get(key, 0) for key in self._some_keys()})
        return session

    def _run_session(self, session: Session) -> None:
        """Runs operations until the session breaks, its random lifetime is over, or the run ends."""
        rng = self._rng
        end_s = time.monotonic() + rng.uniform(0.5, 1.5) * CRASH_EVERY_S
        interval_s = self._context.settings.interval_s
        names, weights = [name for name, _ in _SHARES], [weight for _, weight in _SHARES]
        while not self._context.stop.is_set() and not session.broken and time.monotonic() < end_s:
            begin = time.monotonic()
            if not self._context.settings.consumers.subscribe and rng.randrange(ASSIGN_ONE_IN) == 0:
                self._reassign(session)
            else:
                self._operation(session, rng.choices(names, weights)[0])
            spare_s = interval_s - (time.monotonic() - begin)
            if spare_s > 0:
                self._context.stop.wait(spare_s)

    def _operation(self, session: Session, name: str) -> None:
        if name == "send":
            keys = self._context.settings.keys
            session.send([(self._rng.choice(keys), next(self._context.numbers.values)) for _ in range(self._rng.randint(1, 4))])
        elif name == "poll":
            session.poll()
        elif name == "commit":
            session.commit()
        else:
            session.committed(self._context.settings.keys)

    def _reassign(self, session: Session) -> None:
        """Assigns random keys. A retained key keeps its position. A new key starts at offset 0 or at the end that this process has seen."""
        positions = {}
        for key in self._some_keys():
            fresh = 0 if self._rng.random() < 0.5 else session.seen.get(key, 0)
            positions[key] = session.positions.get(key, fresh)
        session.assign(positions)

    def _some_keys(self) -> list[str]:
        keys = self._context.settings.keys
        return sorted(self._rng.sample(keys, self._rng.randint(max(1, len(keys) // 2), len(keys))))


def final_reads(context: WorkerContext, keys: Sequence[str]) -> str | None:
    """Reads every key from its beginning to beyond the highest known offset. On timeout, returns a sentence for the report.

    It continues until no more records arrive, because a send with an unknown outcome may have a higher offset. In a steady load, the
    checker reports a value that this consumer misses even if another consumer has read it before.
    """
    session = Session(context, group=FINAL_GROUP)
    if context.settings.is_steady:
        record_join(context.recording, session.process, FINAL_GROUP, keys)
    session.assign(dict.fromkeys(keys, 0))
    deadline = time.monotonic() + FINAL_READ_S
    silent_since = time.monotonic()
    try:
        while time.monotonic() < deadline:
            if session.poll(timeout_s=0.2):
                silent_since = time.monotonic()
            if not _unread(session, context.task.ends) and time.monotonic() - silent_since > _SILENCE_S:
                return None
        return (
            f"The final reader (process {session.process}, read_committed) did not finish within {FINAL_READ_S:.0f} s,"
            f" and received no record in the last {time.monotonic() - silent_since:.0f} s."
            f" Known offsets that it did not reach: {', '.join(_unread(session, context.task.ends)) or 'none'}."
        )
    finally:
        session.close()


def _unread(session: Session, ends: Mapping[str, int]) -> list[str]:
    """Describes each key whose highest known offset the session has not read yet."""
    return [
        f"{key} offset {end - 1} (position {position})"
        for key, end in sorted(ends.items())
        if (position := session.positions.get(key, 0)) < end
    ]
