"""What the brokers observed of an application's clients. Every check is a function of these values.

All times are Unix times of one host, and every list is in order of time. Offset ranges exclude their end.
"""

from __future__ import annotations

import enum
import math
from collections import defaultdict
from collections.abc import Callable, Hashable, Iterable, Sequence
from typing import NamedTuple, TypeVar

import attrs

from raftkafka.base.disk import Buffer
from raftkafka.base.errors import ErrorCode
from raftkafka.storage.record_batch import BatchHeader

T = TypeVar("T")
K = TypeVar("K", bound=Hashable)


class Partition(NamedTuple):
    """A partition. The topic id tells a topic from a deleted one of the same name."""

    topic: str
    number: int
    topic_id: bytes = b""

    def __str__(self) -> str:
        return f"{self.topic}-{self.number}"


class Broker(NamedTuple):
    """One process of a node. A restarted node is a new `Broker`."""

    node_id: int
    started_ns: int = 0


class Connection(NamedTuple):
    """A client's connection to a broker."""

    broker: Broker
    number: int


@attrs.define(kw_only=True)
class Request:
    """A request of any API. `error` is the first error code in its response."""

    client: str
    connection: Connection
    api_key: int
    at_s: float
    responded_s: float | None = None
    error: int = 0
    partitions: tuple[Partition, ...] = ()
    """The partitions of a Produce request."""


@attrs.define(kw_only=True, eq=False)
class Send:
    """One attempt to produce a batch."""

    client: str
    connection: Connection
    partition: Partition
    at_s: float
    acks: int
    header: BatchHeader
    batch: Buffer
    responded_s: float | None = None
    error: int = 0
    offset: int | None = None
    """The offset at which this attempt was appended. It is None if the broker rejected the batch or recognized it as a retry."""
    leader_epoch: int = -1

    @property
    def is_acknowledged(self) -> bool:
        return self.responded_s is not None and not self.error


@attrs.define(kw_only=True)
class Position:
    """A consumer fetched from this offset on one connection, from `at_s` until `until_s`."""

    client: str
    connection: Connection
    partition: Partition
    at_s: float
    until_s: float
    offset: int
    error: int = 0


@attrs.frozen(kw_only=True)
class Delivery:
    """A Fetch response held these offsets, including any transaction markers and aborted records among them."""

    client: str
    partition: Partition
    at_s: float
    start_offset: int
    end_offset: int


@attrs.frozen(kw_only=True)
class Lookup:
    """The offset that a client got from ListOffsets or, if `group` is set, from OffsetFetch. -1 means that nothing was committed."""

    client: str
    partition: Partition
    at_s: float
    offset: int
    group: str | None = None


@attrs.define(kw_only=True)
class Commit:
    """An offset commit. `is_member` is false for a tool, and for a consumer that assigns its own partitions."""

    client: str
    group: str
    partition: Partition
    at_s: float
    offset: int
    is_member: bool = True
    is_transactional: bool = False
    error: int = 0


class MemberAction(enum.Enum):
    """What a group member did. A member that lost its membership joins again, whereas a rebalance only changes its generation."""

    JOIN = "join"
    CONTINUE = "continue"
    LEAVE = "leave"


@attrs.frozen(kw_only=True)
class MemberEvent:
    """A group request that the coordinator accepted. `generation` is the member epoch in the consumer and share protocols."""

    client: str
    connection: Connection
    group: str
    member: str
    at_s: float
    action: MemberAction
    generation: int
    is_classic: bool = True
    is_static: bool = False


@attrs.define(kw_only=True, eq=False)
class Leadership:
    """A broker led a partition in one epoch. `epochs` holds the (epoch, start offset) pairs of its log when it took over."""

    partition: Partition
    broker: Broker
    epoch: int
    epochs: Sequence[Sequence[int]]
    at_s: float
    until_s: float = math.inf
    """The last time at which it could serve clients."""


@attrs.define(kw_only=True)
class ShareTotals:
    """The records that a member of a share group acquired, and how many of them had been delivered before."""

    acquired: int = 0
    redelivered: int = 0


@attrs.frozen(kw_only=True)
class FaultSpan:
    """An injected fault, from its start until the cluster had recovered from it."""

    kind: str
    text: str
    at_s: float
    until_s: float
    nodes: tuple[int, ...] = ()


@attrs.define(kw_only=True)
class Observations:
    """Everything that is known about a run. The application ran from `start_s`, until it exited or was told to stop at `end_s`."""

    start_s: float = 0.0
    end_s: float = math.inf
    faults: list[FaultSpan] = attrs.field(factory=list)
    traits: dict[str, dict[str, set[str]]] = attrs.field(factory=dict)
    """The settings that the requests reveal, by client id and name. Processes that share a client id may have different values."""
    requests: list[Request] = attrs.field(factory=list)
    sends: list[Send] = attrs.field(factory=list)
    positions: list[Position] = attrs.field(factory=list)
    deliveries: list[Delivery] = attrs.field(factory=list)
    lookups: list[Lookup] = attrs.field(factory=list)
    commits: list[Commit] = attrs.field(factory=list)
    member_events: list[MemberEvent] = attrs.field(factory=list)
    leaderships: list[Leadership] = attrs.field(factory=list)
    shares: dict[str, ShareTotals] = attrs.field(factory=dict)
    closed_s: dict[Connection, float] = attrs.field(factory=dict)
    """When connections were closed. Those of a killed broker are missing."""
    gaps: list[str] = attrs.field(factory=list)
    """The reasons why the observations are incomplete."""

    def when(self, at_s: float) -> str:
        """Returns a time as the reports show it: in seconds since the start of the application."""
        return f"{at_s - self.start_s:.2f} s"


def grouped(items: Iterable[T], key: Callable[[T], K]) -> defaultdict[K, list[T]]:
    """Groups items by a key, and keeps their order. An unknown key gives an empty list."""
    groups: defaultdict[K, list[T]] = defaultdict(list)
    for item in items:
        groups[key(item)].append(item)
    return groups


def error_name(code: int) -> str:
    """Returns Kafka's name of an error code."""
    return ErrorCode(code).name if code in ErrorCode._value2member_map_ else f"error {code}"
