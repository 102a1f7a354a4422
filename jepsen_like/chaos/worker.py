"""The parts that all clients of a run share: their settings, their common state, and the worker thread."""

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
    """How the consumers of a run get their partitions."""

    ASSIGN = "assign"
    CLASSIC = "classic"
    CONSUMER = "consumer"
    SHARE = "share"

    @property
    def subscribe(self) -> bool:
        """Whether the workers subscribe as members of one group, instead of assigning partitions manually."""
        return self in (Consumers.CLASSIC, Consumers.CONSUMER)

    @property
    def protocol(self) -> str:
        """The `group.protocol` of the group members."""
        return "consumer" if self is Consumers.CONSUMER else "classic"

    @property
    def sentence(self) -> str:
        return _SENTENCES[self]


_SENTENCES = {
    Consumers.ASSIGN: "manual assignment",
    Consumers.CLASSIC: "members of a classic group",
    Consumers.CONSUMER: "members of a group with the consumer protocol",
    Consumers.SHARE: "manual assignment, plus a share group",
}


@attrs.frozen(kw_only=True)
class WorkloadSettings:
    """The number and kinds of clients in a run."""

    workers: int = 5
    transactional_workers: int = 2
    """The number of additional workers that write and copy in transactions."""
    partitions: int = 4
    consumers: Consumers = Consumers.ASSIGN
    operations_per_s: float = 60.0
    """The maximum rate of one worker."""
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
        """Whether the run has any workers."""
        return self.workers + self.transactional_workers > 0

    @property
    def keys(self) -> list[str]:
        return [key_of(partition) for partition in range(self.partitions)]


@attrs.define(eq=False)
class SharedState:
    """The state that all workers share: the next value, the next process number, and the highest known end offset of each key."""

    values: Iterator[int] = attrs.field(factory=lambda: itertools.count(1))
    processes: Iterator[int] = attrs.field(factory=itertools.count)
    ends: dict[str, int] = attrs.field(factory=dict)
    lock: threading.Lock = attrs.field(factory=threading.Lock)

    def note(self, seen: dict[str, int]) -> None:
        """Merges the end offsets that one process has seen."""
        with self.lock:
            for key, end in seen.items():
                self.ends[key] = max(self.ends.get(key, 0), end)


@attrs.frozen(kw_only=True)
class WorkerContext:
    """Everything that the workers of a run need."""

    seed: int
    client: Mapping[str, str]
    """The base librdkafka config for the cluster."""
    topic: str
    settings: WorkloadSettings
    known: SharedState
    recording: Recording
    stop: threading.Event


class Worker(threading.Thread):
    """A client thread, which runs one session after another until the run ends. `error` is the exception that ended it early, if any."""

    kind: ClassVar[str]

    def __init__(self, number: int, place: WorkerContext) -> None:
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
        """Runs one session after another until the run ends."""
        raise NotImplementedError
