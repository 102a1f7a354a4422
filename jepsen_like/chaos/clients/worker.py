"""The parts that all clients of a run share: their settings, and the input and the context of a client process."""

from __future__ import annotations

import enum
import threading
from collections.abc import Iterator, Mapping
from random import Random
from typing import Any

import attrs

from jepsen_like.chaos.clients.keys import key_of
from jepsen_like.chaos.clients.tuning import DEFAULT_TIMEOUTS, SHORT_TIMEOUTS, Tuning
from jepsen_like.chaos.recording import OperationLog

STEADY_OPERATIONS_PER_S = 4.0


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
    pipelined_producers: int = 0
    """The number of additional idempotent producers that keep several requests in flight."""
    producers_without_retries: int = 0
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
    def interval_s(self) -> float:
        """The minimum time between two operations of a worker. In a steady load, the clients save CPU time by working in large batches."""
        return 1 / (STEADY_OPERATIONS_PER_S if self.is_steady else self.operations_per_s)

    @property
    def tuning(self) -> Tuning:
        return DEFAULT_TIMEOUTS if self.is_steady else SHORT_TIMEOUTS

    @property
    def has_clients(self) -> bool:
        """Whether the run has any workers."""
        return self.workers + self.transactional_workers + self.pipelined_producers > 0

    @property
    def keys(self) -> list[str]:
        return [key_of(partition) for partition in range(self.partitions)]


class ClientKind(enum.Enum):
    """What a client process does. The last four end by themselves, and the others run until the run stops them."""

    PLAIN = "worker"
    TRANSACTIONAL = "transactional worker"
    PIPELINED = "producer"
    WITHOUT_RETRIES = "producer without retries"
    SHARE = "share worker"
    CLASSIC_MEMBER = "classic member"
    CONSUMER_MEMBER = "consumer member"
    PROBE = "leader probe"
    CREATE_TOPICS = "topic creation"
    WARM_UP = "warm-up"
    READ_BACK = "final reader"
    DELETE_TOPICS = "topic deletion"


@attrs.frozen(kw_only=True)
class Target:
    """The cluster and the topic that the clients use."""

    client: Mapping[str, str]
    """The base librdkafka config for the cluster."""
    ports: Mapping[int, int]
    """The client port of each node, by node id."""
    directory: str
    """The cluster's directory, which has the credentials if the cluster is secured."""
    topic: str
    min_insync_replicas: str = ""
    """The value for the topics. By default, it is a majority of their replicas."""


@attrs.frozen(kw_only=True)
class ClientTask:
    """The input of one client process. Its values and process numbers are `first`, `first + step` and so on, which no other client uses."""

    kind: ClientKind
    number: int = 1
    seed: int
    target: Target
    settings: WorkloadSettings
    first: int
    step: int
    ends: Mapping[str, int] = attrs.field(factory=dict)
    """For the final reader: the offset up to which it must read each key."""

    @property
    def name(self) -> str:
        return f"{self.kind.value} {self.number}".replace(" ", "-")

    def as_json(self) -> dict[str, Any]:
        return attrs.asdict(self, value_serializer=lambda _, __, value: value.value if isinstance(value, enum.Enum) else value)

    @classmethod
    def from_json(cls, fields: dict[str, Any]) -> ClientTask:
        target, settings = fields.pop("target"), fields.pop("settings")
        target["ports"] = {int(node_id): port for node_id, port in target["ports"].items()}
        settings["consumers"] = Consumers(settings["consumers"])
        return cls(kind=ClientKind(fields.pop("kind")), target=Target(**target), settings=WorkloadSettings(**settings), **fields)


@attrs.frozen(kw_only=True)
class UniqueNumbers:
    """The values and the process numbers that a client may use."""

    values: Iterator[int]
    processes: Iterator[int]


@attrs.frozen(kw_only=True)
class WorkerContext:
    """Everything that a client needs inside its process."""

    task: ClientTask
    numbers: UniqueNumbers
    recording: OperationLog
    stop: threading.Event

    @property
    def client(self) -> Mapping[str, str]:
        return self.task.target.client

    @property
    def topic(self) -> str:
        return self.task.target.topic

    @property
    def settings(self) -> WorkloadSettings:
        return self.task.settings


class Worker:
    """A client that runs one session after another until the run ends."""

    def __init__(self, context: WorkerContext) -> None:
        self._context = context
        self._rng = Random(f"{context.task.kind.value} {context.task.number} {context.task.seed}")
