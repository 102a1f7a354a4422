"""What the clients of a run have in common: how many there are and how they work, what they know of each other, and their thread."""

from __future__ import annotations

import enum
import itertools
import threading
from collections.abc import Iterator, Mapping
from random import Random
from typing import ClassVar

import attrs

from jepsen_like.chaos.recording import Recording
from jepsen_like.chaos.session import key_of
from jepsen_like.chaos.tuning import DEFAULT_TIMEOUTS, SHORT_TIMEOUTS, Tuning


class Consumers(enum.Enum):
    """How the consumers of a run come by what they read."""

    ASSIGN = "assign"
    CLASSIC = "classic"
    CONSUMER = "consumer"
    SHARE = "share"

    @property
    def subscribe(self) -> bool:
        """Whether the workers are members of one group and get their keys from it, in place of assigning them."""
        return self in (Consumers.CLASSIC, Consumers.CONSUMER)

    @property
    def protocol(self) -> str:
        """That of whoever is in a group."""
        return "consumer" if self is Consumers.CONSUMER else "classic"

    @property
    def sentence(self) -> str:
        return _SENTENCES[self]


_SENTENCES = {
    Consumers.ASSIGN: "assign their keys",
    Consumers.CLASSIC: "members of a classic group",
    Consumers.CONSUMER: "members of a group of the new protocol",
    Consumers.SHARE: "assign their keys, beside the members of a share group",
}


@attrs.frozen(kw_only=True)
class WorkloadSettings:
    """What the clients of a run are."""

    workers: int = 5
    transactional_workers: int = 2
    """Beside the others: they write, and copy, in transactions."""
    partitions: int = 4
    consumers: Consumers = Consumers.ASSIGN
    operations_per_s: float = 60.0
    """The most that one worker does."""
    steady_records_per_s: float = 0.0
    """If positive, the workers are pipelined producers that send at this rate together (see `steady`)."""

    @property
    def is_steady(self) -> bool:
        return self.steady_records_per_s > 0

    @property
    def tuning(self) -> Tuning:
        return DEFAULT_TIMEOUTS if self.is_steady else SHORT_TIMEOUTS

    @property
    def has_clients(self) -> bool:
        """Whether anybody works."""
        return self.workers + self.transactional_workers > 0

    @property
    def keys(self) -> list[str]:
        return [key_of(partition) for partition in range(self.partitions)]


@attrs.define(eq=False)
class Known:
    """What all workers together know: the next value, the next process number, and the end of each key."""

    values: Iterator[int] = attrs.field(factory=lambda: itertools.count(1))
    processes: Iterator[int] = attrs.field(factory=itertools.count)
    ends: dict[str, int] = attrs.field(factory=dict)
    lock: threading.Lock = attrs.field(factory=threading.Lock)

    def note(self, seen: dict[str, int]) -> None:
        """Takes over what a process has seen of ends."""
        with self.lock:
            for key, end in seen.items():
                self.ends[key] = max(self.ends.get(key, 0), end)


@attrs.frozen(kw_only=True)
class Workplace:
    """What all clients of a run work with."""

    seed: int
    client: Mapping[str, str]
    """What a client of librdkafka needs to reach the cluster."""
    topic: str
    settings: WorkloadSettings
    known: Known
    recording: Recording
    stop: threading.Event


class Worker(threading.Thread):
    """A client: one process after another, until the run ends. `error` is what ended it too early, if anything did."""

    kind: ClassVar[str]

    def __init__(self, number: int, place: Workplace) -> None:
        super().__init__(name=f"{self.kind}-{number}".replace(" ", "-"), daemon=True)
        self.error: BaseException | None = None
        self._place = place
        self._rng = Random(f"{self.kind} {number} {place.seed}")

    def run(self) -> None:
        try:
            self._work()
        except BaseException as error:
            self.error = error

    def _work(self) -> None:
        """One session after another until the run ends."""
        raise NotImplementedError
