"""The basic clients of a run. Each thread runs a series of sessions that randomly send, poll, assign and commit.

Source: the workload of Jepsen's Kafka tests (jepsen.tests.kafka): one to four sends per operation, polls, a new assignment in one of 64
operations, a crash about every thirty seconds, and a new process after every operation with an unknown outcome.

Invariants
- Values are unique, because all workers share one counter.
- A key is a partition. All processes send to all keys.
- All processes commit to one group, so its offsets behave like one register per key. A new process starts at the latest committed offsets.
"""

from __future__ import annotations

import threading
import time
from collections.abc import Mapping, Sequence

from jepsen_like.chaos.recording import Recording
from jepsen_like.chaos.session import Session
from jepsen_like.chaos.worker import SharedState, Worker

ASSIGN_ONE_IN = 64
CRASH_EVERY_S = 30.0
GROUP = "chaos"
FINAL_GROUP = "chaos-final"
_SHARES = (("send", 55), ("poll", 40), ("commit", 3), ("committed", 2))
FINAL_READ_S = 200.0
_SILENCE_S = 1.5


class PlainWorker(Worker):
    """A worker that does not use transactions."""

    kind = "worker"

    def _work(self) -> None:
        while not self._place.stop.is_set():
            session = self._session()
            self._run_session(session)
            self._place.known.note(session.seen)
            session.crash()

    def _session(self) -> Session:
        settings = self._place.settings
        session = new_session(
            known=self._place.known,
            client=self._place.client,
            topic=self._place.topic,
            group=GROUP,
            protocol=settings.consumers.protocol,
            recording=self._place.recording,
        )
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
        interval_s = 1 / self._place.settings.operations_per_s
        names, weights = [name for name, _ in _SHARES], [weight for _, weight in _SHARES]
        while not self._place.stop.is_set() and not session.broken and time.monotonic() < end_s:
            begin = time.monotonic()
            if not self._place.settings.consumers.subscribe and rng.randrange(ASSIGN_ONE_IN) == 0:
                self._reassign(session)
            else:
                self._operation(session, rng.choices(names, weights)[0])
            spare_s = interval_s - (time.monotonic() - begin)
            if spare_s > 0:
                self._place.stop.wait(spare_s)

    def _operation(self, session: Session, name: str) -> None:
        if name == "send":
            keys = self._place.settings.keys
            session.send([(self._rng.choice(keys), next(self._place.known.values)) for _ in range(self._rng.randint(1, 4))])
        elif name == "poll":
            session.poll()
        elif name == "commit":
            session.commit()
        else:
            session.committed(self._place.settings.keys)

    def _reassign(self, session: Session) -> None:
        """Assigns random keys. A retained key keeps its position. A new key starts at offset 0 or at the end that this process has seen."""
        positions = {}
        for key in self._some_keys():
            fresh = 0 if self._rng.random() < 0.5 else session.seen.get(key, 0)
            positions[key] = session.positions.get(key, fresh)
        session.assign(positions)

    def _some_keys(self) -> list[str]:
        keys = self._place.settings.keys
        return sorted(self._rng.sample(keys, self._rng.randint(max(1, len(keys) // 2), len(keys))))


def new_session(
    *, known: SharedState, client: Mapping[str, str], topic: str, group: str, recording: Recording, protocol: str = "classic"
) -> Session:
    """Returns a session with a new process number."""
    process = next(known.processes)
    return Session(process=process, client=client, topic=topic, group=group, protocol=protocol, recording=recording)


def final_reads(
    *,
    known: SharedState,
    client: Mapping[str, str],
    topic: str,
    keys: Sequence[str],
    recording: Recording,
    stop: threading.Event,
    must_read_all: bool = False,
) -> bool:
    """Reads every key from its beginning to beyond the highest known offset. Returns false on timeout.

    It continues until no more records arrive, because a send with an unknown outcome may have a higher offset. With `must_read_all`, the
    checker reports a value that this consumer misses even if another consumer has read it before.
    """
    session = new_session(known=known, client=client, topic=topic, group=FINAL_GROUP, recording=recording)
    if must_read_all:
        recording.join(session.process, FINAL_GROUP, keys)
    session.assign(dict.fromkeys(keys, 0))
    deadline = time.monotonic() + FINAL_READ_S
    silent_since = time.monotonic()
    try:
        while time.monotonic() < deadline and not stop.is_set():
            if session.poll(timeout_s=0.2):
                silent_since = time.monotonic()
            past_all = all(session.positions.get(key, 0) >= end for key, end in known.ends.items())
            if past_all and time.monotonic() - silent_since > _SILENCE_S:
                return True
        return False
    finally:
        session.close()
